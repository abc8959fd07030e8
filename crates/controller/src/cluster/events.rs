//! The queue of the control thread.

use bytes::Bytes;
use chronik_metadata_raft::codec::TierChange;
use chronik_state::ids::BrokerId;
use chronik_state::metadata::ProducerIdBlock;
use chronik_state::metadata::handover::Handover;
use chronik_wire::members::{MemberCommand, MemberReport};
use tokio::sync::{mpsc, oneshot};

use crate::messages::*;

pub(crate) type Events = mpsc::UnboundedSender<Event>;

/// A call that waits for its answer.
pub(crate) struct Call<Q, A> {
    pub request: Q,
    pub answer: oneshot::Sender<A>,
}

/// A request or a change of a connection that the control thread handles.
pub(crate) enum Event {
    Introduce(Call<IntroduceRequest, IntroduceResponse>),
    Register(Call<RegisterRequest, RegisterResponse>),
    Heartbeat(Call<HeartbeatRequest, HeartbeatResponse>),
    AlterPartitions(Call<AlterPartitionsRequest, AlterPartitionsResponse>),
    AllocateProducerIds(Call<AllocateProducerIdsRequest, AllocateProducerIdsResponse>),
    /// A client's request that came from another node.
    Forwarded(Call<ForwardRequest, ForwardResponse>),
    /// The metadata leader is about to end leaderships of this node.
    Drain(Call<DrainRequest, DrainResponse>),
    /// This node is about to end these leaderships, which are sorted.
    AwaitDrains(Call<Vec<Handover>, ()>),
    /// Another node coordinates groups that read partitions of this node.
    GroupLags(Call<GroupLagsRequest, GroupLagsResponse>),
    /// Another node has a query for the share coordinator on this node.
    ShareState(Call<ShareStateRequest, ShareStateResponse>),
    /// This node has a query for the share coordinator on another node.
    AskShareState {
        to: BrokerId,
        request: ShareStateRequest,
        tell: oneshot::Sender<Option<ShareStateResponse>>,
    },
    /// Another node has a search for the partitions that this node leads.
    Search(Call<SearchRequest, SearchResponse>),
    /// This node has a search for the partitions of another node.
    AskSearch {
        to: BrokerId,
        call: Call<SearchRequest, SearchResponse>,
    },
    /// The metadata leader asks for the sizes of the replicas on this node.
    ReplicaSizes(Call<ReplicaSizesRequest, ReplicaSizesResponse>),
    Tier(TierEvent),
    /// An operator changes or lists the members.
    MemberCommand(Call<MemberCommand, MemberReport>),
    /// Raft messages come from a member that the metadata of this node does not name.
    UnknownSender {
        id: u64,
        sender: Sender,
    },
    /// A connection broke, or could not be made; refused: no process listens there.
    LinkDown {
        id: u64,
        refused: bool,
    },
    SnapshotSent {
        id: u64,
        arrived: bool,
    },
    /// A member does not listen to this node.
    Denied {
        id: u64,
        because: Denied,
        why: String,
    },
    /// The metadata knows other brokers, or others of their addresses.
    BrokersChanged,
    /// A client's request of this node.
    Forward {
        request: ForwardRequest,
        tell: oneshot::Sender<ForwardResponse>,
    },
    /// This node coordinates groups that read partitions of another one.
    AskGroupLags {
        leader: BrokerId,
        request: GroupLagsRequest,
        tell: oneshot::Sender<GroupLagsResponse>,
    },
    /// This node has a Kafka request for another node.
    AskPeer {
        to: BrokerId,
        frame: Bytes,
        tell: oneshot::Sender<Option<Bytes>>,
    },
    /// An HTTP caller of this node has a Kafka request for another node.
    Relay {
        to: BrokerId,
        origin: crate::messages::Origin,
        frame: Bytes,
        tell: oneshot::Sender<Result<Bytes, RelayError>>,
    },
    /// This node needs producer ids.
    Allocate {
        tell: oneshot::Sender<ProducerIdBlock>,
    },
    /// This node wants to stop.
    Leave {
        tell: oneshot::Sender<()>,
    },
}

/// Why another node does not listen to this one.
#[derive(Clone, Copy)]
pub(crate) enum Denied {
    OtherCluster,
    OtherVersion,
}

/// Work for the control thread.
pub(crate) enum TierEvent {
    /// A change from this node.
    Send(Call<TierChange, Option<AlterTierResponse>>),
    /// A change from another node.
    Decide(Call<AlterTierRequest, AlterTierResponse>),
    StoreSnapshot(Call<(u64, Bytes), Option<StoredSnapshot>>),
    LoadSnapshot(Call<StoredSnapshot, Option<Bytes>>),
}

/// Queues a tiering event, and waits for its answer.
pub(crate) async fn call_tier<Q, A>(
    events: &Events,
    request: Q,
    event: fn(Call<Q, Option<A>>) -> TierEvent,
) -> Option<A> {
    let (answer, answered) = oneshot::channel();
    events.send(Event::Tier(event(Call { request, answer }))).ok()?;
    answered.await.ok()?
}
