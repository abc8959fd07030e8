//! CreateAcls (key 30). Versions 1 to 3. An invalid ACL fails alone; the others are created together.

use chronik_state::access::acl::{Acl, Operation, PatternType, Permission, ResourceType};
use chronik_wire::messages::create_acls_request::AclCreation;
use chronik_wire::messages::create_acls_response::AclCreationResult;
use chronik_wire::messages::{CreateAclsRequest, CreateAclsResponse};
use chronik_wire::{ErrorCode, StrBytes, message};

use super::{check_enabled, known};
use crate::api::security::SecurityApis;
use crate::context::Caller;
use crate::errors::{BadRequest, Failure};
use crate::reply::Reply;
use crate::request::{Request, serves};

serves!(CreateAcls, SecurityApis, Cluster(Alter));

async fn handle(request: Request<'_, SecurityApis>) -> Result<Reply, BadRequest> {
    let body: CreateAclsRequest = request.decode_large().await?;
    let results = create(&request, &body.creations).await;
    let results = results.unwrap_or_else(|failure| vec![result(Some(failure)); body.creations.len()]);
    request.reply_large(message!(CreateAclsResponse { results }), body.creations.len()).await
}

fn denied(request: &Request<'_, SecurityApis>) -> Result<Reply, BadRequest> {
    let body: CreateAclsRequest = request.decode()?;
    let results = vec![result(Some(ErrorCode::ClusterAuthorizationFailed.into())); body.creations.len()];
    request.reply(&message!(CreateAclsResponse { results }))
}

async fn create(
    request: &Request<'_, SecurityApis>,
    creations: &[AclCreation],
) -> Result<Vec<AclCreationResult>, Failure> {
    // An automatic restore brings disabled ACLs back. A node without an explicit `acl.enabled = false` would begin to enforce them.
    let config = &request.apis.config;
    let is_restore = request.connection.caller == Caller::Node && config.backup.is_some();
    if !(is_restore && config.security.ignores_stored_acls) {
        check_enabled(request)?;
    }
    let parsed: Vec<_> = creations.iter().map(parse).collect();
    let valid: Vec<&Acl> = parsed.iter().flatten().collect();
    request.apis.metadata.submit(request.thread(), |controller| controller.create_acls(&valid)).await??;
    for acl in valid {
        tracing::info!(acl = acl.to_string(), by = request.access().principal(), "ACL created");
    }
    Ok(parsed.into_iter().map(|parsed| result(parsed.err())).collect())
}

fn parse(sent: &AclCreation) -> Result<Acl, Failure> {
    let acl = Acl {
        principal: sent.principal.to_string(),
        resource_type: known("resource type", sent.resource_type, ResourceType::from_code)?,
        pattern_type: known("pattern type", sent.resource_pattern_type, PatternType::from_code)?,
        name: sent.resource_name.to_string(),
        host: sent.host.to_string(),
        operation: known("operation", sent.operation, Operation::from_code)?,
        permission: known("permission type", sent.permission_type, Permission::from_code)?,
    };
    acl.validate()?;
    Ok(acl)
}

fn result(failure: Option<Failure>) -> AclCreationResult {
    let Failure { code, message } = failure.unwrap_or(ErrorCode::None.into());
    message!(AclCreationResult { error_code: code.code(), error_message: message.map(StrBytes::from) })
}
