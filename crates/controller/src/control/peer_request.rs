//! Sends and serves the Kafka requests between nodes.

use bytes::Bytes;
use chronik_runtime::metrics::Rpc;
use chronik_state::ids::BrokerId;

use super::{Control, lifecycle};
use crate::messages::{Addressee, ForwardRequest, ForwardResponse, Origin, VERSION};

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
