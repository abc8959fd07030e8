//! Reads and writes users, ACLs and quotas. A restore adds to those of the cluster, and replaces none.

use chronik_client::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use chronik_client::messages::create_acls_request::AclCreation;
use chronik_client::messages::{
    AlterClientQuotasRequest, AlterUserScramCredentialsRequest, CreateAclsRequest, DescribeAclsRequest,
    DescribeClientQuotasRequest, DescribeUserScramCredentialsRequest,
};
use chronik_client::stored_users::{StoredCredential, StoredUsers};
use chronik_client::{Cluster, ClusterError, ErrorCode, To, Versions, message};
use chronik_command::connection::Failure;
use chronik_command::exit::Exit;
use chronik_tier::backup::{Acl, Credential, Quota};

use super::failure;
use super::requests::check;

const ITEMS_PER_REQUEST: usize = 500;
const USERS: Versions = Versions::new(0, 0);
const ACLS: Versions = Versions::new(1, 3);
const QUOTAS: Versions = Versions::new(0, 1);
/// Matches everything in a filter of ACLs.
const ANY: i8 = 1;

pub(super) async fn read_users(cluster: &Cluster) -> Result<Vec<Credential>, Failure> {
    let request = message!(DescribeUserScramCredentialsRequest {
        users: None,
        unknown_tagged_fields: StoredUsers::default().to_fields()
    });
    let Some(response) = if_served(cluster.ask(To::Any, &request, USERS, |_| 0).await)? else { return Ok(Vec::new()) };
    check("export the users", response.error_code, response.error_message.as_deref())?;
    let users = StoredUsers::from_fields(&response.unknown_tagged_fields)
        .or(response.results.is_empty().then(Default::default));
    let saved = |StoredCredential { user, mechanism, iterations, salt, stored_key, server_key }| Credential {
        user,
        mechanism,
        iterations,
        salt,
        stored_key,
        server_key,
    };
    Ok(users.ok_or_else(credentials_refused)?.credentials.into_iter().map(saved).collect())
}

pub(super) async fn restore_users(cluster: &Cluster, saved: &[Credential]) -> Result<(), Failure> {
    // The credentials of a user travel together, because the cluster leaves an existing user alone.
    for users in saved.chunk_by(|a, b| a.user == b.user).collect::<Vec<_>>().chunks(ITEMS_PER_REQUEST) {
        let stored = |Credential { user, mechanism, iterations, salt, stored_key, server_key }| StoredCredential {
            user,
            mechanism,
            iterations,
            salt,
            stored_key,
            server_key,
        };
        let unknown_tagged_fields =
            StoredUsers { credentials: users.concat().into_iter().map(stored).collect() }.to_fields();
        let response = cluster
            .ask(To::Any, &message!(AlterUserScramCredentialsRequest { unknown_tagged_fields }), USERS, |_| 0)
            .await?;
        // There is no result from a broker that ignores the field, or that denies the whole API.
        let result = response.results.first().ok_or_else(credentials_refused)?;
        check("restore the users", result.error_code, result.error_message.as_deref())?;
    }
    Ok(())
}

pub(super) async fn read_acls(cluster: &Cluster) -> Result<Vec<Acl>, Failure> {
    let request = message!(DescribeAclsRequest {
        resource_type_filter: ANY,
        resource_name_filter: None,
        pattern_type_filter: ANY,
        principal_filter: None,
        host_filter: None,
        operation: ANY,
        permission_type: ANY,
    });
    let response = if_served(cluster.ask(To::Any, &request, ACLS, |_| 0).await)?;
    let Some(response) = response.filter(|response| response.error_code != ErrorCode::SecurityDisabled.code()) else {
        return Ok(Vec::new());
    };
    check("read the ACLs", response.error_code, response.error_message.as_deref())?;
    let acls = response.resources.iter().flat_map(|resource| {
        resource.acls.iter().map(|acl| Acl {
            resource_type: resource.resource_type,
            resource_name: resource.resource_name.to_string(),
            pattern_type: resource.pattern_type,
            principal: acl.principal.to_string(),
            host: acl.host.to_string(),
            operation: acl.operation,
            permission_type: acl.permission_type,
        })
    });
    Ok(acls.collect())
}

pub(super) async fn restore_acls(cluster: &Cluster, saved: &[Acl]) -> Result<(), Failure> {
    let creation = |acl: &Acl| {
        message!(AclCreation {
            resource_type: acl.resource_type,
            resource_name: acl.resource_name.as_str().into(),
            resource_pattern_type: acl.pattern_type,
            principal: acl.principal.as_str().into(),
            host: acl.host.as_str().into(),
            operation: acl.operation,
            permission_type: acl.permission_type,
        })
    };
    let mut creations: Vec<_> = saved.iter().map(creation).collect();
    // Denials (2) before permissions (3), so that an interrupted restore allows no more than a complete one.
    creations.sort_by_key(|creation| creation.permission_type);
    for creations in creations.chunks(ITEMS_PER_REQUEST) {
        let request = message!(CreateAclsRequest { creations: creations.to_vec() });
        for result in cluster.ask(To::Any, &request, ACLS, |_| 0).await?.results {
            check("restore the ACLs", result.error_code, result.error_message.as_deref())?;
        }
    }
    Ok(())
}

pub(super) async fn read_quotas(cluster: &Cluster) -> Result<Vec<Quota>, Failure> {
    let response = cluster.ask(To::Any, &message!(DescribeClientQuotasRequest {}), QUOTAS, |_| 0).await;
    let Some(response) = if_served(response)? else { return Ok(Vec::new()) };
    check("read the quotas", response.error_code, response.error_message.as_deref())?;
    let quotas = response.entries.iter().flatten().map(|entry| {
        let entity = entry
            .entity
            .iter()
            .map(|part| (part.entity_type.to_string(), part.entity_name.as_deref().map(str::to_owned)));
        Quota {
            entity: entity.collect(),
            values: entry.values.iter().map(|value| (value.key.to_string(), value.value)).collect(),
        }
    });
    Ok(quotas.collect())
}

pub(super) async fn restore_quotas(cluster: &Cluster, saved: &[Quota]) -> Result<(), Failure> {
    let existing: std::collections::BTreeSet<_> =
        read_quotas(cluster).await?.into_iter().map(|quota| quota.entity).collect();
    let entries = saved.iter().filter(|quota| !existing.contains(&quota.entity)).map(|quota| {
        let entity = quota.entity.iter().map(|(kind, name)| {
            message!(EntityData { entity_type: kind.as_str().into(), entity_name: name.as_deref().map(Into::into) })
        });
        let ops = quota.values.iter().map(|(key, value)| message!(OpData { key: key.as_str().into(), value: *value }));
        message!(EntryData { entity: entity.collect(), ops: ops.collect() })
    });
    for entries in entries.collect::<Vec<_>>().chunks(ITEMS_PER_REQUEST) {
        let request = message!(AlterClientQuotasRequest { entries: entries.to_vec() });
        for result in cluster.ask(To::Any, &request, QUOTAS, |_| 0).await?.entries {
            check("restore the quotas", result.error_code, result.error_message.as_deref())?;
        }
    }
    Ok(())
}

/// A cluster that does not serve an API, as before an upgrade is finalized, has none of its data.
pub(super) fn if_served<T>(response: Result<T, ClusterError>) -> Result<Option<T>, Failure> {
    match response {
        Err(ClusterError::Version { served: None, .. }) => Ok(None),
        response => Ok(Some(response?)),
    }
}

fn credentials_refused() -> Failure {
    failure(
        Exit::Denied,
        "the cluster does not export or import SCRAM credentials",
        "only Chronik does, and only for super users",
    )
}
