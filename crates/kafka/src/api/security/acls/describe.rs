//! DescribeAcls (key 29): the ACLs that match a filter, as this node knows them. Versions 1 to 3.
//!
//! A request with the tagged field of a backup also gets the ACLs that this node stores but does not enforce, beside SECURITY_DISABLED.

use std::collections::BTreeMap;

use chronik_runtime::blocking::on_another_thread;
use chronik_state::access::acl::Acls;
use chronik_wire::backup::{self, BackupQuery};
use chronik_wire::messages::delete_acls_request::DeleteAclsFilter;
use chronik_wire::messages::describe_acls_response::{AclDescription, DescribeAclsResource};
use chronik_wire::messages::{DescribeAclsRequest, DescribeAclsResponse};
use chronik_wire::{ErrorCode, StrBytes, message};

use super::{check_enabled, filter};
use crate::api::security::SecurityApis;
use crate::errors::{BadRequest, Failure};
use crate::reply::Reply;
use crate::request::{Request, serves};

serves!(DescribeAcls, SecurityApis, Cluster(Describe));

async fn handle(request: Request<'_, SecurityApis>) -> Result<Reply, BadRequest> {
    let body: DescribeAclsRequest = request.decode()?;
    let is_of_backup = backup::from_fields::<BackupQuery>(&body.unknown_tagged_fields).is_some();
    if !is_of_backup && let Err(failure) = check_enabled(&request) {
        return request.reply(&failed(failure));
    }
    let image = request.apis.metadata.image();
    let mut response = on_another_thread(move || describe(image.acls(), body)).await.unwrap_or_else(failed);
    if is_of_backup && response.error_code == 0 && !request.apis.authorizer.is_enforced() {
        response.error_code = ErrorCode::SecurityDisabled.code();
    }
    let items = response.resources.iter().map(|resource| resource.acls.len()).sum();
    request.reply_large(response, items).await
}

fn denied(request: &Request<'_, SecurityApis>) -> Result<Reply, BadRequest> {
    request.reply(&failed(ErrorCode::ClusterAuthorizationFailed.into()))
}

fn describe(acls: &Acls, body: DescribeAclsRequest) -> Result<DescribeAclsResponse, Failure> {
    let sent = message!(DeleteAclsFilter {
        resource_type_filter: body.resource_type_filter,
        resource_name_filter: body.resource_name_filter,
        pattern_type_filter: body.pattern_type_filter,
        principal_filter: body.principal_filter,
        host_filter: body.host_filter,
        operation: body.operation,
        permission_type: body.permission_type,
    });
    let mut by_pattern = BTreeMap::<_, Vec<_>>::new();
    for acl in acls.select(&filter(&sent)?) {
        let pattern = (acl.resource_type.code(), acl.name.as_str(), acl.pattern_type.code());
        by_pattern.entry(pattern).or_default().push(message!(AclDescription {
            principal: acl.principal.as_str().into(),
            host: acl.host.as_str().into(),
            operation: acl.operation.code(),
            permission_type: acl.permission.code(),
        }));
    }
    let resources = by_pattern.into_iter().map(|((resource_type, name, pattern_type), acls)| {
        message!(DescribeAclsResource { resource_type, resource_name: name.into(), pattern_type, acls })
    });
    Ok(message!(DescribeAclsResponse { resources: resources.collect() }))
}

fn failed(Failure { code, message }: Failure) -> DescribeAclsResponse {
    message!(DescribeAclsResponse { error_code: code.code(), error_message: message.map(StrBytes::from) })
}
