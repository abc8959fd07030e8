//! Routes a request to its handler, or to the node that has to serve it.
//!
//! Dispatch needs no socket: its inputs are a request frame and the context of its sender.

pub mod group_forwarding;
pub mod origin;

use std::rc::Rc;

use bytes::Bytes;
use chronik_controller::client::is_for_leader;
use chronik_wire::{ApiKey, FrameError};

use crate::api::table;
use crate::authorizer::Resource;
use crate::context::ConnectionContext;
use crate::errors::BadRequest;
use crate::reply::Reply;
use crate::request::apis::KafkaApis;
use crate::request::{Request, Rule};
use origin::origin_of;

/// Tells whether `frame` is a produce request, which `api::produce` serves without a copy.
pub(crate) fn is_produce(frame: &[u8]) -> bool {
    frame.starts_with(&ApiKey::Produce.code().to_be_bytes())
}

/// Serves any request but Produce, with the rights of the caller on `connection`. Forwards it if another node has to serve it.
///
/// `frame` starts with the request header, behind the length.
///
/// # Errors
/// The request gets no response, and its connection has to be closed.
pub(crate) async fn serve(apis: &Rc<KafkaApis>, connection: &mut ConnectionContext, frame: Bytes) -> Result<Reply, BadRequest> {
    if !apis.cluster_client.is_in_cluster() {
        return serve_alone(apis, connection, frame).await;
    }
    let (header, _) = chronik_wire::Request::split(&frame)?;
    if !is_for_leader(header.api_key) {
        return serve_locally(apis, connection, frame).await;
    }
    if let Some(answer) = apis.cluster_client.forward(&frame, origin_of(apis, connection)).await {
        return Ok(Reply::Bytes(answer));
    }
    let reply = serve_locally(apis, connection, frame).await?;
    apis.cluster_client.until_applied_by_all().await;
    Ok(reply)
}

async fn serve_alone(apis: &Rc<KafkaApis>, connection: &mut ConnectionContext, frame: Bytes) -> Result<Reply, BadRequest> {
    if apis.config.follows() {
        let api = chronik_wire::Request::split(&frame)?.0.api_key;
        if group_forwarding::is_for_coordinator(api)
            && let Some(answer) = group_forwarding::ask_leader(apis, connection, &frame).await
            // Asked for all the same: that is when the leader makes the topic of the groups.
            && api != ApiKey::FindCoordinator
        {
            return Ok(Reply::Bytes(answer));
        }
    }
    serve_locally(apis, connection, frame).await
}

/// Like [`serve`], but never forwards the request.
///
/// # Errors
/// As for [`serve`].
pub async fn serve_locally(
    apis: &Rc<KafkaApis>,
    connection: &mut ConnectionContext,
    frame: Bytes,
) -> Result<Reply, BadRequest> {
    let inner = chronik_wire::Request::parse(frame)?;
    let (api_key, api_version) = (inner.header.api_key, inner.header.api_version);
    let level = table::level_of(api_key);
    let is_allowed = level == 0 || level <= apis.metadata.image().chronik_version();
    let api = table::api(api_key).filter(|_| is_allowed).ok_or(FrameError::UnsupportedVersion { api_key, api_version })?;
    let request = Request::new(apis, connection, inner);
    tracing::trace!(api = ?api_key, version = api_version, client = request.client_id(), "request");
    if !matches!(api.rule, Rule::Open) {
        request.apis.authorizer.until_current(request.connection).await?;
    }
    request.begin_audit();
    if let Rule::Cluster { operation, denied } = api.rule
        && !request.apis.authorizer.may(request.connection, operation, Resource::Cluster)
    {
        return denied(&request);
    }
    (api.serve)(request).await
}
