//! Kafka requests from one node to another, such as transaction markers. They use the gRPC connection between the
//! nodes, because the advertised address of a node may be reachable for clients only.

use std::rc::Rc;

use bytes::{Bytes, BytesMut};
use chronik_state::ids::BrokerId;
use chronik_wire::messages::{KafkaDecode, KafkaEncode, RequestResponsePair};
use thiserror::Error;
use tokio::sync::oneshot;

use super::ClusterClient;
use crate::cluster::events::Event;
use crate::handlers::RequestHandler;
use crate::messages::{Origin, RelayError};

/// Bytes of the length before a frame.
const LENGTH_BYTES: usize = 4;

/// No response arrived. The node may have served the request nevertheless.
#[derive(Clone, Copy, Debug, Error)]
#[error("node {0} did not answer")]
pub struct PeerError(BrokerId);

impl ClusterClient {
    /// Sends a Kafka request to node `to`. If that is this node, `local` serves it. Needs level 4.
    pub async fn ask<Q>(
        &self,
        local: Rc<dyn RequestHandler>,
        to: BrokerId,
        request: &Q,
        version: i16,
    ) -> Result<Q::Response, PeerError>
    where
        Q: RequestResponsePair<Response: KafkaDecode> + KafkaEncode,
    {
        let mut buffer = BytesMut::new();
        chronik_wire::encode_request(&mut buffer, 0, None, request, version).map_err(|_| PeerError(to))?;
        let frame = self.exchange(local, to, buffer.freeze().slice(LENGTH_BYTES..)).await;
        let frame = frame.filter(|frame| frame.len() > LENGTH_BYTES).ok_or(PeerError(to))?;
        let (_, response) =
            chronik_wire::decode_response(frame.slice(LENGTH_BYTES..), version).map_err(|_| PeerError(to))?;
        Ok(response)
    }

    async fn exchange(&self, local: Rc<dyn RequestHandler>, to: BrokerId, frame: Bytes) -> Option<Bytes> {
        if to == self.config.node_id {
            return local.serve(Origin::of_node(), frame).await;
        }
        self.exchange_with_other(to, frame).await
    }

    /// Like [`ClusterClient::exchange_with_other`], for any API and with the rights of `origin`.
    pub async fn relay(&self, to: BrokerId, origin: Origin, frame: Bytes) -> Result<Bytes, RelayError> {
        let (tell, told) = oneshot::channel();
        let cluster = self.cluster.as_ref().ok_or(RelayError::NoAnswer)?;
        cluster.events.send(Event::Relay { to, origin, frame, tell }).map_err(|_| RelayError::NoAnswer)?;
        let frame = told.await.unwrap_or(Err(RelayError::NoAnswer))?;
        (frame.len() > LENGTH_BYTES).then_some(frame).ok_or(RelayError::NoAnswer)
    }

    /// Sends a request without its length to another node, from any thread. The response has its length.
    pub async fn exchange_with_other(&self, to: BrokerId, frame: Bytes) -> Option<Bytes> {
        let (tell, told) = oneshot::channel();
        self.cluster.as_ref()?.events.send(Event::AskPeer { to, frame, tell }).ok()?;
        told.await.ok()?
    }
}
