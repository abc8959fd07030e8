//! The service that other nodes call: each call becomes an event of the control thread.

#[allow(clippy::all, clippy::pedantic, unused_qualifications, unreachable_pub, reason = "written by tonic-build")]
mod generated {
    include!(concat!(env!("OUT_DIR"), "/chronik.cluster.v1.Peer.rs"));
}

pub(crate) use generated::peer_client::PeerClient;
pub(crate) use generated::peer_server::{Peer, PeerServer};

use std::net::TcpListener;
use std::pin::Pin;
use std::sync::Arc;

use arc_swap::ArcSwap;
use chronik_consensus::Message;
use chronik_security::nodes::{Incoming, Transport};
use chronik_state::metadata::Image;
use tokio::sync::{mpsc, oneshot};
use tokio_stream::StreamExt;
use tonic::{Request, Response, Status, Streaming, async_trait};

use super::snapshots;
use super::transport::Connections;
use crate::cluster::events::{Call, Event, TierEvent};
use crate::messages::*;

/// The largest message between nodes: a snapshot of the metadata of a very large cluster.
pub(crate) const MESSAGE_BYTES_MAX: usize = 256 << 20;
/// Calls of one connection at a time. Each transaction may have one call that waits for a commit.
const CALLS_MAX: usize = 4096;

/// See the module.
#[derive(Clone)]
pub(crate) struct Service {
    pub(crate) events: mpsc::UnboundedSender<Event>,
    /// Batches of the Raft group's messages. Bounded: a peer that sends faster than they are taken waits, as far as its connection goes.
    pub raft: mpsc::Sender<Vec<Message>>,
    /// The cluster that this node belongs to.
    pub cluster_id: String,
    /// This node, as a member of the Raft group.
    pub raft_id: u64,
    /// The image that this node has committed and applied.
    pub known: Arc<ArcSwap<Image>>,
}

impl Service {
    /// A node of another cluster has nothing to say here, whatever address it was given.
    #[allow(clippy::result_large_err, reason = "tonic's own error, as all of this service's")]
    fn check_cluster(&self, theirs: &str) -> Result<(), Status> {
        if theirs == self.cluster_id {
            return Ok(());
        }
        let ours = &self.cluster_id;
        Err(Status::permission_denied(format!("this node belongs to cluster {ours}, the sender to cluster {theirs}")))
    }

    /// Another member may have been here before: who looks for that one is to look elsewhere.
    #[allow(clippy::result_large_err, reason = "tonic's own error, as all of this service's")]
    fn check_meant(&self, messages: &[Message]) -> Result<(), Status> {
        match messages.iter().all(|message| message.to == self.raft_id) {
            true => Ok(()),
            false => Err(Status::not_found("the message is for another member of the Raft group")),
        }
    }

    /// What such a node means may be something else.
    #[allow(clippy::result_large_err, reason = "tonic's own error, as all of this service's")]
    fn check_version(theirs: u32) -> Result<(), Status> {
        not_understood(theirs).map_or(Ok(()), |text| Err(Status::failed_precondition(text)))
    }

    /// One that does not understand what the cluster has finalized: it would not read what it is sent, and others not what it writes.
    #[allow(clippy::result_large_err, reason = "tonic's own error, as all of this service's")]
    fn check_levels(&self, levels: Option<Levels>, program: &str) -> Result<(), Status> {
        let checked = self.known.load().check_levels(Levels::of_sender(levels), program);
        checked.map_err(|error| Status::failed_precondition(error.to_string()))
    }

    async fn ask<Q, A>(&self, request: Request<Q>, event: impl FnOnce(Call<Q, A>) -> Event) -> Result<Response<A>, Status> {
        let (answer, answered) = oneshot::channel();
        let call = Call { request: request.into_inner(), answer };
        self.events.send(event(call)).map_err(|_| stops())?;
        answered.await.map(Response::new).map_err(|_| stops())
    }
}

fn stops() -> Status {
    Status::unavailable("the node is stopping, or could not answer")
}

#[async_trait]
impl Peer for Service {
    async fn introduce(&self, request: Request<IntroduceRequest>) -> Result<Response<IntroduceResponse>, Status> {
        self.ask(request, Event::Introduce).await
    }

    async fn raft(&self, request: Request<Streaming<RaftRequest>>) -> Result<Response<RaftResponse>, Status> {
        let mut stream = request.into_inner();
        let mut is_known = false;
        while let Some(batch) = stream.next().await {
            let batch = batch?;
            if !std::mem::replace(&mut is_known, true) {
                Self::check_version(batch.version)?;
                self.check_cluster(&batch.cluster_id)?;
                self.check_levels(batch.levels, "")?;
                self.check_meant(&batch.messages)?;
            }
            if let Some((first, sender)) = batch.messages.first().zip(batch.sender)
                && self.known.load().broker(sender.node_id).is_none_or(|broker| broker.raft_id() != Some(first.from))
            {
                self.events.send(Event::UnknownSender { id: first.from, sender }).map_err(|_| stops())?;
            }
            self.raft.send(batch.messages).await.map_err(|_| stops())?;
        }
        Ok(Response::new(RaftResponse {}))
    }

    async fn snapshot(&self, request: Request<SnapshotRequest>) -> Result<Response<SnapshotResponse>, Status> {
        let request = request.into_inner();
        Self::check_version(request.version)?;
        self.check_cluster(&request.cluster_id)?;
        let request = snapshots::resolve(&self.events, request).await;
        let request = request.ok_or_else(|| Status::unavailable("the snapshot cannot be read from the object store"))?;
        let message = request.message.ok_or_else(|| Status::invalid_argument("no message"))?;
        self.raft.send(vec![message]).await.map_err(|_| stops())?;
        Ok(Response::new(SnapshotResponse {}))
    }

    async fn register(&self, request: Request<RegisterRequest>) -> Result<Response<RegisterResponse>, Status> {
        Self::check_version(request.get_ref().version)?;
        let from = request.get_ref().from.as_ref();
        self.check_levels(from.and_then(|from| from.levels), from.map_or("", |from| from.program.as_str()))?;
        self.ask(request, Event::Register).await
    }

    async fn heartbeat(&self, request: Request<HeartbeatRequest>) -> Result<Response<HeartbeatResponse>, Status> {
        Self::check_version(request.get_ref().version)?;
        if let Some(cluster_id) = &request.get_ref().cluster_id {
            self.check_cluster(cluster_id)?;
        }
        self.ask(request, Event::Heartbeat).await
    }

    async fn alter_partitions(
        &self,
        request: Request<AlterPartitionsRequest>,
    ) -> Result<Response<AlterPartitionsResponse>, Status> {
        Self::check_version(request.get_ref().version)?;
        self.ask(request, Event::AlterPartitions).await
    }

    async fn allocate_producer_ids(
        &self,
        request: Request<AllocateProducerIdsRequest>,
    ) -> Result<Response<AllocateProducerIdsResponse>, Status> {
        Self::check_version(request.get_ref().version)?;
        self.ask(request, Event::AllocateProducerIds).await
    }

    async fn forward(&self, request: Request<ForwardRequest>) -> Result<Response<ForwardResponse>, Status> {
        Self::check_version(request.get_ref().version)?;
        if let Some(addressee) = &request.get_ref().addressee {
            self.check_cluster(&addressee.cluster_id)?;
        }
        self.ask(request, Event::Forwarded).await
    }

    async fn alter_tier(&self, request: Request<AlterTierRequest>) -> Result<Response<AlterTierResponse>, Status> {
        Self::check_version(request.get_ref().version)?;
        self.check_cluster(&request.get_ref().cluster_id)?;
        self.ask(request, |call| Event::Tier(TierEvent::Decide(call))).await
    }

    async fn drain(&self, request: Request<DrainRequest>) -> Result<Response<DrainResponse>, Status> {
        Self::check_version(request.get_ref().version)?;
        self.check_cluster(&request.get_ref().cluster_id)?;
        self.ask(request, Event::Drain).await
    }

    async fn group_lags(&self, request: Request<GroupLagsRequest>) -> Result<Response<GroupLagsResponse>, Status> {
        Self::check_version(request.get_ref().version)?;
        self.ask(request, Event::GroupLags).await
    }

    async fn share_state(&self, request: Request<ShareStateRequest>) -> Result<Response<ShareStateResponse>, Status> {
        Self::check_version(request.get_ref().version)?;
        self.check_cluster(&request.get_ref().cluster_id)?;
        self.ask(request, Event::ShareState).await
    }

    async fn search(&self, request: Request<SearchRequest>) -> Result<Response<SearchResponse>, Status> {
        Self::check_version(request.get_ref().version)?;
        self.check_cluster(&request.get_ref().cluster_id)?;
        self.ask(request, Event::Search).await
    }

    async fn replica_sizes(&self, request: Request<ReplicaSizesRequest>) -> Result<Response<ReplicaSizesResponse>, Status> {
        Self::check_version(request.get_ref().version)?;
        self.ask(request, Event::ReplicaSizes).await
    }
}

/// Gives all services one type, so that tonic's server is compiled once.
#[async_trait]
impl Peer for Box<dyn Peer> {
    async fn introduce(&self, request: Request<IntroduceRequest>) -> Result<Response<IntroduceResponse>, Status> {
        (**self).introduce(request).await
    }

    async fn raft(&self, request: Request<Streaming<RaftRequest>>) -> Result<Response<RaftResponse>, Status> {
        (**self).raft(request).await
    }

    async fn snapshot(&self, request: Request<SnapshotRequest>) -> Result<Response<SnapshotResponse>, Status> {
        (**self).snapshot(request).await
    }

    async fn register(&self, request: Request<RegisterRequest>) -> Result<Response<RegisterResponse>, Status> {
        (**self).register(request).await
    }

    async fn heartbeat(&self, request: Request<HeartbeatRequest>) -> Result<Response<HeartbeatResponse>, Status> {
        (**self).heartbeat(request).await
    }

    async fn alter_partitions(
        &self,
        request: Request<AlterPartitionsRequest>,
    ) -> Result<Response<AlterPartitionsResponse>, Status> {
        (**self).alter_partitions(request).await
    }

    async fn allocate_producer_ids(
        &self,
        request: Request<AllocateProducerIdsRequest>,
    ) -> Result<Response<AllocateProducerIdsResponse>, Status> {
        (**self).allocate_producer_ids(request).await
    }

    async fn forward(&self, request: Request<ForwardRequest>) -> Result<Response<ForwardResponse>, Status> {
        (**self).forward(request).await
    }

    async fn alter_tier(&self, request: Request<AlterTierRequest>) -> Result<Response<AlterTierResponse>, Status> {
        (**self).alter_tier(request).await
    }

    async fn drain(&self, request: Request<DrainRequest>) -> Result<Response<DrainResponse>, Status> {
        (**self).drain(request).await
    }

    async fn group_lags(&self, request: Request<GroupLagsRequest>) -> Result<Response<GroupLagsResponse>, Status> {
        (**self).group_lags(request).await
    }

    async fn share_state(&self, request: Request<ShareStateRequest>) -> Result<Response<ShareStateResponse>, Status> {
        (**self).share_state(request).await
    }

    async fn search(&self, request: Request<SearchRequest>) -> Result<Response<SearchResponse>, Status> {
        (**self).search(request).await
    }

    async fn replica_sizes(&self, request: Request<ReplicaSizesRequest>) -> Result<Response<ReplicaSizesResponse>, Status> {
        (**self).replica_sizes(request).await
    }
}

/// Serves `service` on `listener` until `stopped`. What goes wrong with one connection is that one's misfortune.
pub(crate) async fn serve(service: impl Peer, transport: Arc<Transport>, listener: TcpListener, stopped: impl Future<Output = ()> + Send) -> Result<(), tonic::transport::Error> {
    let incoming = Connections(Incoming::new(&transport, listener).expect("a listener that was bound by this process"));
    let service: Box<dyn Peer> = Box::new(service);
    let stopped: Pin<Box<dyn Future<Output = ()> + Send>> = Box::pin(stopped);
    let server = PeerServer::new(service).max_decoding_message_size(MESSAGE_BYTES_MAX).max_encoding_message_size(MESSAGE_BYTES_MAX);
    tonic::transport::Server::builder()
        .concurrency_limit_per_connection(CALLS_MAX)
        .max_concurrent_streams(Some(CALLS_MAX as u32))
        .http2_keepalive_interval(Some(KEEPALIVE))
        .http2_keepalive_timeout(Some(KEEPALIVE))
        .serve_with_incoming_shutdown(server, incoming, stopped)
        .await
}

/// A peer that does not answer to this is gone.
pub(crate) const KEEPALIVE: std::time::Duration = std::time::Duration::from_secs(2);
