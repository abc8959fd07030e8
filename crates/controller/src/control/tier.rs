//! The requests of tiering between nodes: changes of tiered logs, and metadata snapshots that go through the store.

use std::time::Duration;

use bytes::Bytes;
use chronik_metadata_raft::codec::TierChange;
use chronik_runtime::metrics::Rpc;
use chronik_state::tier::{Change, Outcome};
use prost::Message;
use tokio::sync::{mpsc, oneshot};

use super::lifecycle;
use crate::controller::cluster::Cluster;
use crate::controller::control::{Control, Event, Leader};
use crate::controller::messages::{SnapshotRequest, VERSION};
use crate::controller::rpc::service::Call;
use crate::replica::tier::snapshot::{self, StoredSnapshot};

/// How long the sender of a committed change waits until it has applied it.
const APPLY_TIMEOUT: Duration = Duration::from_secs(5);

/// The leader of a partition asks the metadata leader for a change. From level 5 on.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct AlterTierRequest {
    #[prost(uint32, tag = "1")]
    pub(crate) version: u32,
    #[prost(string, tag = "2")]
    pub(crate) cluster_id: String,
    #[prost(message, required, tag = "3")]
    change: TierChange,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct AlterTierResponse {
    /// False if the change was refused; absent if its fate is unknown.
    #[prost(bool, optional, tag = "1")]
    is_committed: Option<bool>,
    #[prost(uint64, tag = "2")]
    applied_index: u64,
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

type Events = mpsc::UnboundedSender<Event>;

impl Cluster {
    /// Sends a change to the metadata leader, from any thread.
    pub(crate) async fn alter_tier(&self, change: &Change) -> Outcome {
        let response = call(&self.events, change.into(), TierEvent::Send).await.unwrap_or_default();
        self.until_applied(response.applied_index, APPLY_TIMEOUT).await;
        match response.is_committed.filter(|_| *self.applied.borrow() >= response.applied_index) {
            Some(true) => Outcome::Committed,
            Some(false) => Outcome::Refused,
            None => Outcome::Unanswered,
        }
    }
}

pub(super) async fn serve(control: &Control, event: TierEvent) {
    let node = control.node();
    match event {
        TierEvent::Send(Call { request, answer }) => _ = answer.send(send(control, request).await),
        TierEvent::Decide(Call { request, answer }) => _ = answer.send(decide(control, request.change).await),
        TierEvent::StoreSnapshot(Call { request: (index, data), answer }) => {
            _ = answer.send(snapshot::store(node, index, data).await);
        }
        TierEvent::LoadSnapshot(Call { request, answer }) => _ = answer.send(snapshot::load(node, request).await),
    }
}

/// Returns the request with the name of its snapshot in the place of the bytes, if the store has taken them.
pub(crate) async fn by_reference(events: &Events, request: &SnapshotRequest) -> Option<SnapshotRequest> {
    let mut request = request.clone();
    let snapshot = request.message.as_mut()?.snapshot.as_mut()?;
    let contents = (snapshot.metadata.as_ref()?.index, std::mem::take(&mut snapshot.data));
    request.stored = Some(call(events, contents, TierEvent::StoreSnapshot).await?);
    Some(request)
}

/// The inverse of [`by_reference`]. A request that has its bytes is returned as it is.
pub(crate) async fn resolve(events: &Events, mut request: SnapshotRequest) -> Option<SnapshotRequest> {
    if let Some(stored) = request.stored {
        request.message.as_mut()?.snapshot.as_mut()?.data = call(events, stored, TierEvent::LoadSnapshot).await?;
    }
    Some(request)
}

async fn call<Q, A>(events: &Events, request: Q, event: fn(Call<Q, Option<A>>) -> TierEvent) -> Option<A> {
    let (answer, answered) = oneshot::channel();
    events.send(Event::Tier(event(Call { request, answer }))).ok()?;
    answered.await.ok()?
}

async fn send(control: &Control, change: TierChange) -> Option<AlterTierResponse> {
    match control.leader_for_clients() {
        Leader::Me => Some(decide(control, change).await),
        Leader::Other(mut client) => {
            let request = AlterTierRequest { version: VERSION, cluster_id: control.node().cluster_id.clone(), change };
            lifecycle::asked(control, Rpc::AlterTier, client.alter_tier(request)).await
        }
        Leader::Nobody => None,
    }
}

async fn decide(control: &Control, change: TierChange) -> AlterTierResponse {
    let outcome = match Change::try_from(change) {
        Ok(change) => crate::replica::tier::decide(&control.reactor, &change).await,
        Err(_) => Outcome::Refused,
    };
    let is_committed = (outcome != Outcome::Unanswered).then_some(outcome == Outcome::Committed);
    AlterTierResponse { is_committed, applied_index: control.node().metadata.quiet().await.applied_index() }
}
