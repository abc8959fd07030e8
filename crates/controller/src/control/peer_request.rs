//! Sends and serves the Kafka requests between nodes.

use std::rc::Rc;

use bytes::Bytes;
use chronik_runtime::metrics::Rpc;
use chronik_state::ids::BrokerId;

use super::{Control, lifecycle};
use crate::messages::{Addressee, ForwardRequest, ForwardResponse, Origin, RelayError, VERSION};
use crate::rpc::transport::connect_failure;

pub(super) async fn send(control: &Control, to: BrokerId, frame: Bytes) -> Option<Bytes> {
    let mut client = control.peer(to)?;
    let addressee = Addressee { cluster_id: control.cluster.cluster_id.clone(), node_id: Some(to) };
    let request = ForwardRequest { version: VERSION, frame, addressee: Some(addressee), ..ForwardRequest::default() };
    Some(lifecycle::asked(control, Rpc::PeerRequest, client.forward(request)).await?.frame)
}

/// Answers with an empty frame if the request is malformed or meant for another node.
pub(super) async fn answer(control: &Control, to: BrokerId, frame: Bytes) -> ForwardResponse {
    let frame =
        if to == control.node_config.node_id { control.serve_request(Origin::of_node(), frame).await } else { None };
    ForwardResponse { frame: frame.unwrap_or_default(), ..ForwardResponse::default() }
}

/// Sends the request of an HTTP caller. A node before version 0.10 would serve `frame` with the rights of a node, so that
/// field stays empty.
pub(super) async fn relay(control: &Control, to: BrokerId, origin: Origin, frame: Bytes) -> Result<Bytes, RelayError> {
    let mut client = control.peer(to).ok_or_else(|| RelayError::Unreachable("its address is unknown".to_owned()))?;
    let request = ForwardRequest {
        version: VERSION,
        frame: Bytes::new(),
        addressee: Some(Addressee { cluster_id: control.cluster.cluster_id.clone(), node_id: Some(to) }),
        origin: Some(origin),
        restricted_frame: Some(frame),
    };
    let mut unreachable = None;
    let call = async { client.forward(request).await.inspect_err(|status| unreachable = connect_failure(status)) };
    let response = lifecycle::asked(control, Rpc::PeerRequest, call).await;
    match response {
        None => Err(unreachable.map_or(RelayError::NoAnswer, RelayError::Unreachable)),
        Some(response) if response.requires_login => Err(RelayError::LoginRequired),
        Some(response) if response.frame.is_empty() && !response.is_relayed => Err(RelayError::OlderVersion),
        Some(response) => Ok(response.frame),
    }
}

/// Like [`answer`], with the rights and quotas of `origin`. The relaying node does not know that this one demands a login.
pub(super) async fn answer_relayed(control: &Control, to: BrokerId, origin: Origin, frame: Bytes) -> ForwardResponse {
    let requires_login = origin.is_anonymous() && control.node_config.api_authenticates();
    let frame = match to == control.node_config.node_id && !requires_login {
        true => Rc::clone(&control.local_connections).serve(origin, frame).await,
        false => None,
    };
    ForwardResponse { frame: frame.unwrap_or_default(), is_relayed: true, requires_login, ..ForwardResponse::default() }
}
