//! The requests of tiering between nodes: changes of tiered logs, and metadata snapshots that go through the store.

use chronik_metadata_raft::codec::TierChange;
use chronik_runtime::metrics::Rpc;
use chronik_state::tier::{Change, Outcome};

use super::{Control, Leader, lifecycle};
use crate::cluster::events::{Call, TierEvent};
use crate::messages::{AlterTierRequest, AlterTierResponse, VERSION};

pub(super) async fn serve(control: &Control, event: TierEvent) {
    match event {
        TierEvent::Send(Call { request, answer }) => _ = answer.send(send(control, request).await),
        TierEvent::Decide(Call { request, answer }) => _ = answer.send(decide(control, request.change).await),
        TierEvent::StoreSnapshot(Call { request: (index, data), answer }) => {
            _ = answer.send(control.snapshots.store(index, data).await);
        }
        TierEvent::LoadSnapshot(Call { request, answer }) => _ = answer.send(control.snapshots.load(request).await),
    }
}

async fn send(control: &Control, change: TierChange) -> Option<AlterTierResponse> {
    match control.leader_for_clients() {
        Leader::Me => Some(decide(control, change).await),
        Leader::Other(mut client) => {
            let request = AlterTierRequest { version: VERSION, cluster_id: control.cluster.cluster_id.clone(), change };
            lifecycle::asked(control, Rpc::AlterTier, client.alter_tier(request)).await
        }
        Leader::Nobody => None,
    }
}

async fn decide(control: &Control, change: TierChange) -> AlterTierResponse {
    let outcome = match Change::try_from(change) {
        Ok(change) => control.metadata.alter_tier(&control.reactor, &change).await,
        Err(_) => Outcome::Refused,
    };
    let is_committed = (outcome != Outcome::Unanswered).then_some(outcome == Outcome::Committed);
    AlterTierResponse { is_committed, applied_index: control.metadata.lock_raft().await.applied_index() }
}
