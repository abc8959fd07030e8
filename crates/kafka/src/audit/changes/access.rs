//! Changes of users, ACLs and quotas.

use std::collections::BTreeMap;
use std::fmt::Display;

use chronik_security::sasl::Mechanism;
use chronik_security::scram::Hash;
use chronik_state::access::acl::{Operation, PatternType, Permission, ResourceType};
use chronik_wire::messages::{
    AlterClientQuotasRequest, AlterClientQuotasResponse, AlterUserScramCredentialsRequest,
    AlterUserScramCredentialsResponse, CreateAclsRequest, CreateAclsResponse, DeleteAclsRequest, DeleteAclsResponse,
};
use chronik_wire::stored_users::StoredUsers;

use super::Exchange;

pub(super) fn users(exchange: &Exchange<'_>) {
    let Some(body) = exchange.body::<AlterUserScramCredentialsRequest>() else { return };
    let response = exchange.response::<AlterUserScramCredentialsResponse>();
    let results = response.into_iter().flat_map(|response| &response.results);
    let codes: BTreeMap<_, _> = results.map(|result| (result.user.as_str(), result.error_code)).collect();
    let record = |action, user: &str, mechanism: i8, code: Option<&i16>| {
        let name = Hash::from_code(mechanism).map_or("unknown", |hash| Mechanism::Scram(hash).name());
        exchange.record(action, ("User", user), code.copied(), &|| format!("mechanism={name}"));
    };
    if let Some(stored) = StoredUsers::from_fields(&body.unknown_tagged_fields) {
        // A restore has one result for all users.
        for credential in &stored.credentials {
            let mechanism = i8::try_from(credential.mechanism).unwrap_or_default();
            record("ImportCredential", &credential.user, mechanism, codes.values().next());
        }
        return;
    }
    for deletion in &body.deletions {
        record("DeleteCredential", &deletion.name, deletion.mechanism, codes.get(deletion.name.as_str()));
    }
    for upsertion in &body.upsertions {
        record("SetCredential", &upsertion.name, upsertion.mechanism, codes.get(upsertion.name.as_str()));
    }
}

pub(super) fn create_acls(exchange: &Exchange<'_>) {
    let Some(body) = exchange.body::<CreateAclsRequest>() else { return };
    // The response has the order of the request.
    let mut results = exchange.response::<CreateAclsResponse>().into_iter().flat_map(|response| &response.results);
    for acl in &body.creations {
        exchange.record("CreateAcl", ("Acl", &acl.principal), results.next().map(|result| result.error_code), &|| {
            let codes = [acl.permission_type, acl.operation, acl.resource_type, acl.resource_pattern_type];
            acl_text(codes, &acl.host, &acl.resource_name)
        });
    }
}

/// A filter that succeeds has a line for each ACL that it has deleted, and any other one a line of its own.
pub(super) fn delete_acls(exchange: &Exchange<'_>) {
    let Some(body) = exchange.body::<DeleteAclsRequest>() else { return };
    // The response has the order of the request.
    let mut results = exchange.response::<DeleteAclsResponse>().into_iter().flat_map(|all| &all.filter_results);
    for filter in &body.filters {
        let result = results.next();
        let code = result.map(|result| result.error_code);
        for acl in result.into_iter().flat_map(|result| &result.matching_acls) {
            exchange.record("DeleteAcl", ("Acl", &acl.principal), code, &|| {
                let codes = [acl.permission_type, acl.operation, acl.resource_type, acl.pattern_type];
                acl_text(codes, &acl.host, &acl.resource_name)
            });
        }
        if code != Some(0) {
            exchange.record("DeleteAcl", ("Acl", filter.principal_filter.as_deref().unwrap_or(ANY)), code, &|| {
                let codes =
                    [filter.permission_type, filter.operation, filter.resource_type_filter, filter.pattern_type_filter];
                let (host, name) = (filter.host_filter.as_deref(), filter.resource_name_filter.as_deref());
                acl_text(codes, host.unwrap_or(ANY), name.unwrap_or(ANY))
            });
        }
    }
}

pub(super) fn quotas(exchange: &Exchange<'_>) {
    let Some(body) = exchange.body::<AlterClientQuotasRequest>().filter(|body| !body.validate_only) else { return };
    // The response has the order of the request.
    let mut results = exchange.response::<AlterClientQuotasResponse>().into_iter().flat_map(|all| &all.entries);
    for entry in &body.entries {
        let parts = entry.entity.iter().map(|part| {
            format!("{}={}", part.entity_type.as_str(), part.entity_name.as_deref().unwrap_or("<default>"))
        });
        let entity = parts.collect::<Vec<_>>().join(",");
        exchange.record("AlterQuotas", ("Quota", &entity), results.next().map(|result| result.error_code), &|| {
            let changes = entry.ops.iter().map(|change| match change.remove {
                true => format!("delete {}", change.key.as_str()),
                false => format!("set {}={}", change.key.as_str(), change.value),
            });
            changes.collect::<Vec<_>>().join("; ")
        });
    }
}

/// Stands for a part of a filter that matches everything, and for an invalid number.
const ANY: &str = "Any";

fn acl_text([permission, operation, resource_type, pattern_type]: [i8; 4], host: &str, name: &str) -> String {
    fn named(value: Option<impl Display>) -> String {
        value.map_or_else(|| ANY.to_owned(), |value| value.to_string())
    }
    format!(
        "{} {} from {host} on {}:{}:{name}",
        named(Permission::from_code(permission)),
        named(Operation::from_code(operation)),
        named(ResourceType::from_code(resource_type)),
        named(PatternType::from_code(pattern_type)),
    )
}
