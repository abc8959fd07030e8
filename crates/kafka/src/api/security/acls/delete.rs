//! DeleteAcls (key 31). Versions 1 to 3. An invalid filter fails alone; each other filter lists the ACLs that it matched.

use chronik_state::access::acl::Acl;
use chronik_wire::messages::delete_acls_request::DeleteAclsFilter;
use chronik_wire::messages::delete_acls_response::{DeleteAclsFilterResult, DeleteAclsMatchingAcl};
use chronik_wire::messages::{DeleteAclsRequest, DeleteAclsResponse};
use chronik_wire::{ErrorCode, StrBytes, message};

use super::{check_enabled, filter};
use crate::api::security::SecurityApis;
use crate::errors::{BadRequest, Failure};
use crate::reply::Reply;
use crate::request::{Request, serves};

serves!(DeleteAcls, SecurityApis, Cluster(Alter));

async fn handle(request: Request<'_, SecurityApis>) -> Result<Reply, BadRequest> {
    let body: DeleteAclsRequest = request.decode_large().await?;
    let results = delete(&request, &body.filters).await;
    let filter_results = results.unwrap_or_else(|failure| vec![failed(failure); body.filters.len()]);
    let items = filter_results.iter().map(|result| 1 + result.matching_acls.len()).sum();
    request.reply_large(message!(DeleteAclsResponse { filter_results }), items).await
}

fn denied(request: &Request<'_, SecurityApis>) -> Result<Reply, BadRequest> {
    let body: DeleteAclsRequest = request.decode()?;
    let filter_results = vec![failed(ErrorCode::ClusterAuthorizationFailed.into()); body.filters.len()];
    request.reply(&message!(DeleteAclsResponse { filter_results }))
}

async fn delete(
    request: &Request<'_, SecurityApis>,
    filters: &[DeleteAclsFilter],
) -> Result<Vec<DeleteAclsFilterResult>, Failure> {
    check_enabled(request)?;
    let parsed: Vec<_> = filters.iter().map(filter).collect();
    let valid: Vec<_> = parsed.iter().flatten().copied().collect();
    let deleted = request.apis.metadata.submit(request.thread(), |controller| controller.delete_acls(&valid)).await??;
    for acl in deleted.iter().flatten() {
        tracing::info!(acl = acl.to_string(), by = request.access().principal(), "ACL deleted");
    }
    let mut results = deleted.into_iter().map(|acls| {
        message!(DeleteAclsFilterResult {
            error_message: None,
            matching_acls: acls.into_iter().map(matching).collect()
        })
    });
    Ok(parsed.into_iter().filter_map(|parsed| parsed.err().map(failed).or_else(|| results.next())).collect())
}

fn matching(acl: Acl) -> DeleteAclsMatchingAcl {
    message!(DeleteAclsMatchingAcl {
        error_message: None,
        resource_type: acl.resource_type.code(),
        resource_name: acl.name.into(),
        pattern_type: acl.pattern_type.code(),
        principal: acl.principal.into(),
        host: acl.host.into(),
        operation: acl.operation.code(),
        permission_type: acl.permission.code(),
    })
}

fn failed(Failure { code, message }: Failure) -> DeleteAclsFilterResult {
    message!(DeleteAclsFilterResult { error_code: code.code(), error_message: message.map(StrBytes::from) })
}
