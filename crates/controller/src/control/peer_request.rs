//! Kafka requests from one node to another, such as transaction markers. They use the gRPC connection between the
//! nodes, because the advertised address of a node may be reachable for clients only.

use std::rc::Rc;

use bytes::{Bytes, BytesMut};
use chronik_runtime::metrics::Rpc;
use chronik_state::ids::BrokerId;
use chronik_wire::messages::{KafkaDecode, KafkaEncode, RequestResponsePair};
use thiserror::Error;
use tokio::sync::oneshot;

use super::lifecycle;
use crate::controller::control::{Control, Event};
use crate::controller::messages::{Addressee, ForwardRequest, ForwardResponse, VERSION};
use crate::kafka::dispatch::origin::Origin;
use crate::kafka::dispatch::{self, Reply};
use crate::kafka::net::reactor::Reactor;
use crate::node::Node;

/// Bytes of the length before a frame.
const LENGTH_BYTES: usize = 4;

/// No response arrived. The node may have served the request nevertheless.
#[derive(Clone, Copy, Debug, Error)]
#[error("node {0} did not answer")]
pub(crate) struct PeerError(BrokerId);

/// Serves `request` on node `to`, which may be this node. Needs level 4.
pub(crate) async fn ask<Q>(
    reactor: &Rc<Reactor>,
    to: BrokerId,
    request: &Q,
    version: i16,
) -> Result<Q::Response, PeerError>
where
    Q: RequestResponsePair<Response: KafkaDecode> + KafkaEncode,
{
    let mut buffer = BytesMut::new();
    chronik_wire::encode_request(&mut buffer, 0, None, request, version).map_err(|_| PeerError(to))?;
    let frame = exchange(reactor, to, buffer.freeze().slice(LENGTH_BYTES..)).await;
    let frame = frame.filter(|frame| frame.len() > LENGTH_BYTES).ok_or(PeerError(to))?;
    let (_, response) =
        chronik_wire::decode_response(frame.slice(LENGTH_BYTES..), version).map_err(|_| PeerError(to))?;
    Ok(response)
}

async fn exchange(reactor: &Rc<Reactor>, to: BrokerId, frame: Bytes) -> Option<Bytes> {
    if to == reactor.node.config.node_id {
        return serve(reactor, &Origin::of_node(), frame).await;
    }
    exchange_with_other(&reactor.node, to, frame).await
}

/// Sends a request without its length to another node, from any thread. The response has its length.
pub(crate) async fn exchange_with_other(node: &Node, to: BrokerId, frame: Bytes) -> Option<Bytes> {
    let (tell, told) = oneshot::channel();
    node.cluster.as_ref()?.events.send(Event::AskPeer { to, frame, tell }).ok()?;
    told.await.ok()?
}

pub(super) async fn send(control: &Control, to: BrokerId, frame: Bytes) -> Option<Bytes> {
    let mut client = control.peer(to)?;
    let addressee = Addressee { cluster_id: control.node().cluster_id.clone(), node_id: Some(to) };
    let request = ForwardRequest { version: VERSION, frame, addressee: Some(addressee), ..ForwardRequest::default() };
    Some(lifecycle::asked(control, Rpc::PeerRequest, client.forward(request)).await?.frame)
}

/// Answers with an empty frame if the request is malformed or meant for another node.
pub(super) async fn answer(control: &Control, to: BrokerId, frame: Bytes) -> ForwardResponse {
    let frame = if to == control.node().config.node_id {
        serve(&control.reactor, &Origin::of_node(), frame).await
    } else {
        None
    };
    ForwardResponse { frame: frame.unwrap_or_default(), ..ForwardResponse::default() }
}

/// Serves a request that came without a client connection.
pub(super) async fn serve(reactor: &Rc<Reactor>, origin: &Origin, frame: Bytes) -> Option<Bytes> {
    match dispatch::serve_here(reactor, &mut origin.connection(), frame).await {
        Ok(Reply::Bytes(frame)) => Some(frame),
        Ok(Reply::Runs(_)) | Err(_) => None,
    }
}
