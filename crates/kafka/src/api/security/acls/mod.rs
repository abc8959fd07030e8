//! The APIs for ACLs (KIP-140), and the conversions that they have in common. They answer SECURITY_DISABLED while ACLs are
//! disabled, and INVALID_REQUEST to an unknown number in an enumeration.

pub(crate) mod create;
pub(crate) mod delete;
pub(crate) mod describe;

use chronik_state::access::acl::{AclFilter, NameMatch, Operation, Permission, ResourceType};
use chronik_wire::ErrorCode;
use chronik_wire::messages::delete_acls_request::DeleteAclsFilter;

use super::SecurityApis;
use crate::errors::Failure;
use crate::request::Request;

fn check_enabled(request: &Request<'_, SecurityApis>) -> Result<(), Failure> {
    let config = &request.apis.config;
    if request.apis.authorizer.is_enabled() {
        return Ok(());
    }
    // Tools recognize Kafka's first words.
    let message = format!(
        "No Authorizer is configured on node {}. Set `enabled` or `super_users` in [acl] on all nodes.",
        config.node_id
    );
    Err(Failure { code: ErrorCode::SecurityDisabled, message: Some(message) })
}

fn filter(sent: &DeleteAclsFilter) -> Result<AclFilter<'_>, Failure> {
    Ok(AclFilter {
        resource_type: known_or_any("resource type", sent.resource_type_filter, ResourceType::from_code)?,
        name: sent.resource_name_filter.as_deref(),
        name_match: known("pattern type", sent.pattern_type_filter, NameMatch::from_code)?,
        principal: sent.principal_filter.as_deref(),
        host: sent.host_filter.as_deref(),
        operation: known_or_any("operation", sent.operation, Operation::from_code)?,
        permission: known_or_any("permission type", sent.permission_type, Permission::from_code)?,
    })
}

fn known<T>(field: &str, code: i8, from_code: fn(i8) -> Option<T>) -> Result<T, Failure> {
    let invalid = || Failure { code: ErrorCode::InvalidRequest, message: Some(format!("Invalid {field} {code}.")) };
    from_code(code).ok_or_else(invalid)
}

fn known_or_any<T>(field: &str, code: i8, from_code: fn(i8) -> Option<T>) -> Result<Option<T>, Failure> {
    (code != AclFilter::ANY).then(|| known(field, code, from_code)).transpose()
}
