//! DescribeAcls, CreateAcls and DeleteAcls. Every broker takes them.

use std::collections::BTreeSet;

use chronik_client::backup::{self, Action, BackupQuery};
use chronik_client::messages::create_acls_request::AclCreation;
use chronik_client::messages::delete_acls_request::DeleteAclsFilter;
use chronik_client::messages::{
    CreateAclsRequest, CreateAclsResponse, DeleteAclsRequest, DeleteAclsResponse, DescribeAclsRequest,
    DescribeAclsResponse,
};
use chronik_client::{Cluster, ClusterError, ErrorCode, To, Versions, message};
use chronik_state::access::acl::{Acl, AclFilter, CHANGES_MAX, Operation, PatternType, Permission, ResourceType};
use chronik_state::backup::exposure::AclMode;
use chronik_tier::backup::Acl as RawAcl;

use crate::{OperationError, if_served, refusal};

/// The versions of the APIs for ACLs.
pub const VERSIONS: Versions = Versions::new(1, 3);
const WITH_TAGGED_FIELDS: Versions = Versions::new(2, 3);
/// A filter with this principal keeps a response small.
const NO_PRINCIPAL: &str = "User:";

/// The ACLs of a cluster.
pub struct Described {
    pub acls: BTreeSet<Acl>,
    /// Further ACLs have a resource type or an operation that this version does not know.
    pub has_unknown: bool,
}

/// Returns all ACLs of the cluster.
pub async fn describe(cluster: &Cluster) -> Result<Described, OperationError> {
    parse_all(&ask(cluster, None).await?)
}

/// Returns the ACLs of one principal, or all; none if the broker has ACLs disabled.
pub async fn describe_if_enabled(
    cluster: &Cluster,
    principal: Option<&str>,
) -> Result<Option<Described>, OperationError> {
    let response = ask(cluster, principal).await?;
    (response.error_code != ErrorCode::SecurityDisabled.code()).then(|| parse_all(&response)).transpose()
}

/// Returns all ACLs with the codes of the protocol; none if the cluster has no authorizer.
pub async fn read_acls(cluster: &Cluster) -> Result<Vec<RawAcl>, OperationError> {
    Ok(read_enforced_acls(cluster).await?.unwrap_or_default())
}

/// The same; `None` if the broker that answers has no authorizer.
pub async fn read_enforced_acls(cluster: &Cluster) -> Result<Option<Vec<RawAcl>>, OperationError> {
    let (acls, is_enabled) = raw_answer(ask(cluster, None).await)?;
    Ok(is_enabled.then_some(acls))
}

/// Returns all ACLs, and whether the broker enforces them. Only Chronik 0.18 or later lists disabled ACLs, and tells of `acl.log_only`.
pub async fn read_stored(cluster: &Cluster) -> Result<(Vec<RawAcl>, bool), OperationError> {
    raw_answer(ask_for_stored(cluster, To::Any, None).await)
}

/// Returns whether a broker has ACLs disabled, only logs their denials, or enforces them.
pub async fn mode_of(cluster: &Cluster, broker: i32) -> Result<AclMode, OperationError> {
    let (to, principal) = (To::Broker(broker), Some(NO_PRINCIPAL));
    match raw_answer(ask_for_stored(cluster, to, principal).await) {
        Ok((_, false)) => {}
        Err(error) if !error.is_denied() => return Err(error),
        _ => return Ok(AclMode::Enforced),
    }
    let (_, is_enabled) = raw_answer(send(cluster, to, &request(principal), VERSIONS).await)?;
    Ok(if is_enabled { AclMode::LogOnly } else { AclMode::Disabled })
}

/// Returns an ACL as this server stores it; `None` if it has a type or an operation that this server lacks.
pub fn known_acl(read: &RawAcl) -> Option<Acl> {
    Some(Acl {
        principal: read.principal.clone(),
        resource_type: ResourceType::from_code(read.resource_type)?,
        pattern_type: PatternType::from_code(read.pattern_type)?,
        name: read.resource_name.clone(),
        host: read.host.clone(),
        operation: Operation::from_code(read.operation)?,
        permission: Permission::from_code(read.permission_type)?,
    })
}

async fn ask(cluster: &Cluster, principal: Option<&str>) -> Result<DescribeAclsResponse, ClusterError> {
    send(cluster, To::Any, &request(principal), VERSIONS).await
}

async fn ask_for_stored(
    cluster: &Cluster,
    to: To<'_>,
    principal: Option<&str>,
) -> Result<DescribeAclsResponse, ClusterError> {
    let mut tagged = request(principal);
    tagged.unknown_tagged_fields =
        backup::to_fields(&BackupQuery { action: Action::Status.into(), ..BackupQuery::default() });
    match send(cluster, to, &tagged, WITH_TAGGED_FIELDS).await {
        Err(ClusterError::Version { .. }) => send(cluster, to, &request(principal), VERSIONS).await,
        response => response,
    }
}

async fn send(
    cluster: &Cluster,
    to: To<'_>,
    request: &DescribeAclsRequest,
    versions: Versions,
) -> Result<DescribeAclsResponse, ClusterError> {
    cluster.ask(to, request, versions, |response| response.error_code).await
}

fn request(principal: Option<&str>) -> DescribeAclsRequest {
    message!(DescribeAclsRequest {
        resource_type_filter: AclFilter::ANY,
        resource_name_filter: None,
        pattern_type_filter: AclFilter::ANY,
        principal_filter: principal.map(Into::into),
        host_filter: None,
        operation: AclFilter::ANY,
        permission_type: AclFilter::ANY,
    })
}

/// Returns the ACLs of a response, and false if it says SECURITY_DISABLED or the broker lacks the API.
fn raw_answer(response: Result<DescribeAclsResponse, ClusterError>) -> Result<(Vec<RawAcl>, bool), OperationError> {
    let Some(response) = if_served(response)? else { return Ok((Vec::new(), false)) };
    let is_enabled = response.error_code != ErrorCode::SecurityDisabled.code();
    if is_enabled {
        crate::check("read the ACLs", response.error_code, response.error_message.as_deref())?;
    }
    Ok((raw_acls(&response), is_enabled))
}

fn parse_all(response: &DescribeAclsResponse) -> Result<Described, OperationError> {
    check("the ACLs cannot be listed", response.error_code, response.error_message.as_deref())?;
    let acls: Vec<_> = raw_acls(response).iter().map(known_acl).collect();
    Ok(Described { has_unknown: acls.contains(&None), acls: acls.into_iter().flatten().collect() })
}

pub async fn create(cluster: &Cluster, acls: &[&Acl]) -> Result<(), OperationError> {
    for part in acls.chunks(CHANGES_MAX) {
        let request = message!(CreateAclsRequest { creations: part.iter().copied().map(creation).collect() });
        let code = |response: &CreateAclsResponse| response.results.first().map_or(0, |result| result.error_code);
        for result in cluster.ask(To::Any, &request, VERSIONS, code).await?.results {
            check("an ACL was not added", result.error_code, result.error_message.as_deref())?;
        }
    }
    Ok(())
}

/// Each filter matches one ACL, so that an ACL that was added after the confirmation stays.
pub async fn delete(cluster: &Cluster, acls: &[&Acl]) -> Result<(), OperationError> {
    for part in acls.chunks(CHANGES_MAX) {
        let request = message!(DeleteAclsRequest { filters: part.iter().copied().map(exact_filter).collect() });
        let code =
            |response: &DeleteAclsResponse| response.filter_results.first().map_or(0, |result| result.error_code);
        for result in cluster.ask(To::Any, &request, VERSIONS, code).await?.filter_results {
            let of_acls = result.matching_acls.into_iter().map(|acl| (acl.error_code, acl.error_message));
            for (code, message) in of_acls.chain([(result.error_code, result.error_message)]) {
                check("an ACL was not removed", code, message.as_deref())?;
            }
        }
    }
    Ok(())
}

fn check(what: &str, code: i16, message: Option<&str>) -> Result<(), OperationError> {
    if code == 0 { Ok(()) } else { Err(refusal(what.to_owned(), code, message)) }
}

fn raw_acls(response: &DescribeAclsResponse) -> Vec<RawAcl> {
    let acls = response.resources.iter().flat_map(|resource| {
        resource.acls.iter().map(|acl| RawAcl {
            resource_type: resource.resource_type,
            resource_name: resource.resource_name.to_string(),
            pattern_type: resource.pattern_type,
            principal: acl.principal.to_string(),
            host: acl.host.to_string(),
            operation: acl.operation,
            permission_type: acl.permission_type,
        })
    });
    acls.collect()
}

fn creation(acl: &Acl) -> AclCreation {
    message!(AclCreation {
        resource_type: acl.resource_type.code(),
        resource_name: acl.name.as_str().into(),
        resource_pattern_type: acl.pattern_type.code(),
        principal: acl.principal.as_str().into(),
        host: acl.host.as_str().into(),
        operation: acl.operation.code(),
        permission_type: acl.permission.code(),
    })
}

fn exact_filter(acl: &Acl) -> DeleteAclsFilter {
    let acl = creation(acl);
    message!(DeleteAclsFilter {
        resource_type_filter: acl.resource_type,
        resource_name_filter: Some(acl.resource_name),
        pattern_type_filter: acl.resource_pattern_type,
        principal_filter: Some(acl.principal),
        host_filter: Some(acl.host),
        operation: acl.operation,
        permission_type: acl.permission_type,
    })
}
