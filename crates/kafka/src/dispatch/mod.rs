//! Routes a request to its handler, or to the node that has to serve it.
//!
//! Dispatch needs no socket: its inputs are a request frame and the context of its sender.

pub(crate) mod of_groups;
pub(crate) mod origin;

use std::rc::Rc;

use bytes::Bytes;
use chronik_wire::{ApiKey, FrameError};

use crate::controller::client::is_for_leader;
use crate::kafka::api::table;
use crate::kafka::authorizer::Resource;
use crate::kafka::errors::BadRequest;
use crate::kafka::net::reactor::Reactor;
use crate::kafka::request::Rule;
use origin::origin_of;
pub(crate) use crate::kafka::context::{Caller, Connection};
pub(crate) use crate::kafka::{errors, reply::Reply, request::Request};

/// True for a produce request, whose bytes are used where they lie.
pub(crate) fn is_produce(frame: &[u8]) -> bool {
    frame.starts_with(&ApiKey::Produce.code().to_be_bytes())
}

/// Serves any request but Produce.
pub(crate) async fn serve(reactor: &Rc<Reactor>, connection: &mut Connection, frame: Bytes) -> Result<Reply, BadRequest> {
    if !reactor.node.cluster_client.is_in_cluster() {
        return serve_alone(reactor, connection, frame).await;
    }
    let (header, _) = chronik_wire::Request::split(&frame)?;
    if !is_for_leader(header.api_key) {
        return serve_here(reactor, connection, frame).await;
    }
    if let Some(answer) = reactor.node.cluster_client.forward(&frame, origin_of(&reactor.node, connection)).await {
        return Ok(Reply::Bytes(answer));
    }
    let reply = serve_here(reactor, connection, frame).await?;
    reactor.node.cluster_client.until_seen().await;
    Ok(reply)
}

async fn serve_alone(reactor: &Rc<Reactor>, connection: &mut Connection, frame: Bytes) -> Result<Reply, BadRequest> {
    if reactor.node.config.follows() {
        let api = chronik_wire::Request::split(&frame)?.0.api_key;
        if of_groups::is_for_coordinator(api)
            && let Some(answer) = of_groups::ask_leader(&reactor.node, connection, &frame).await
            // Asked for all the same: that is when the leader makes the topic of the groups.
            && api != ApiKey::FindCoordinator
        {
            return Ok(Reply::Bytes(answer));
        }
    }
    serve_here(reactor, connection, frame).await
}

/// The same, without passing it on.
pub(crate) async fn serve_here(
    reactor: &Rc<Reactor>,
    connection: &mut Connection,
    frame: Bytes,
) -> Result<Reply, BadRequest> {
    let inner = chronik_wire::Request::parse(frame)?;
    let (api_key, api_version) = (inner.header.api_key, inner.header.api_version);
    let level = table::level_of(api_key);
    let is_allowed = level == 0 || level <= reactor.node.metadata.image().chronik_version();
    let api = table::api(api_key).filter(|_| is_allowed).ok_or(FrameError::UnsupportedVersion { api_key, api_version })?;
    let request = Request::new(reactor, connection, inner);
    tracing::trace!(api = ?api_key, version = api_version, client = request.client_id(), "request");
    if !matches!(api.rule, Rule::Open) {
        request.node().authorizer.until_current(request.connection).await?;
    }
    request.begin_audit();
    if let Rule::Cluster { operation, denied } = api.rule
        && !request.node().authorizer.may(request.connection, operation, Resource::Cluster)
    {
        return denied(&request);
    }
    (api.serve)(request).await
}
