//! Reads ACLs and quotas.

use chronik_client::messages::{DescribeAclsRequest, DescribeClientQuotasRequest};
use chronik_client::{Cluster, ErrorCode, To, Versions, message};
use chronik_state::access::acl;
pub use chronik_tier::backup::{Acl, Quota};

use crate::requests::{TransferError, check, if_served};

/// The versions of the APIs for ACLs.
pub const ACLS: Versions = Versions::new(1, 3);
/// The versions of the APIs for quotas.
pub const QUOTAS: Versions = Versions::new(0, 1);
/// Matches everything in a filter of ACLs.
const ANY: i8 = 1;

/// Returns all ACLs; none if the cluster has no authorizer.
pub async fn read_acls(cluster: &Cluster) -> Result<Vec<Acl>, TransferError> {
    Ok(read_enforced_acls(cluster).await?.unwrap_or_default())
}

/// Returns all ACLs; `None` if the broker that answers has no authorizer.
pub async fn read_enforced_acls(cluster: &Cluster) -> Result<Option<Vec<Acl>>, TransferError> {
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
        return Ok(None);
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
    Ok(Some(acls.collect()))
}

/// Returns an ACL as this server stores it; `None` if it has a type or an operation that this server lacks.
pub fn known_acl(read: &Acl) -> Option<acl::Acl> {
    Some(acl::Acl {
        principal: read.principal.clone(),
        resource_type: acl::ResourceType::from_code(read.resource_type)?,
        pattern_type: acl::PatternType::from_code(read.pattern_type)?,
        name: read.resource_name.clone(),
        host: read.host.clone(),
        operation: acl::Operation::from_code(read.operation)?,
        permission: acl::Permission::from_code(read.permission_type)?,
    })
}

/// Returns all quotas.
pub async fn read_quotas(cluster: &Cluster) -> Result<Vec<Quota>, TransferError> {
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
