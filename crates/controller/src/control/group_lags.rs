//! The lag of consumer groups in partitions that the node of their coordinator does not lead: at each scrape of its metrics it asks every
//! leader once, for all groups together.

use chronik_runtime::clock::now_ms;
use chronik_runtime::metrics::Rpc;
use chronik_runtime::turn::Turns;
use chronik_state::ids::{BrokerId, LogId, Offset, TopicId};
use tokio::sync::oneshot;

use super::lifecycle;
use crate::controller::cluster::Cluster;
use crate::controller::control::{Control, Event};
use crate::controller::messages::*;
use crate::node::Node;
use crate::replica::partition::Partition;

impl OffsetLag {
    /// The lag of a group that has committed `offset`, by what this replica has.
    pub(crate) fn of_replica(held: &Partition, offset: Offset) -> Self {
        // Records that were deleted meanwhile cannot be read any more.
        let next = offset.max(held.start_offset());
        let records = held.high_watermark().saturating_sub(next).max(0).unsigned_abs();
        let rest = if records > 0 { held.behind(next) } else { Default::default() };
        let age_ms = rest.since_ms.map_or(0, |since_ms| (now_ms() - since_ms).max(0).unsigned_abs());
        OffsetLag { is_known: true, records, bytes: rest.bytes, age_ms }
    }

    /// The same, and unknown where this node does not lead the partition, or does not know its high watermark yet.
    pub(crate) fn of_leader(held: &Partition, offset: Offset) -> Self {
        let knows = held.leads_in().is_some() && held.high_watermark_is_known();
        if knows { OffsetLag::of_replica(held, offset) } else { OffsetLag::default() }
    }
}

impl Cluster {
    /// Asks `leader` from any thread. The receiver ends without a value if there is no answer.
    pub(crate) fn ask_group_lags(
        &self,
        leader: BrokerId,
        topics: Vec<CommittedOffsets>,
    ) -> oneshot::Receiver<GroupLagsResponse> {
        let (tell, told) = oneshot::channel();
        let request = GroupLagsRequest { version: VERSION, topics };
        // The control thread has ended if the event cannot be sent, and `tell` is gone with it.
        let _ = self.events.send(Event::AskGroupLags { leader, request, tell });
        told
    }
}

pub(super) async fn ask(control: &Control, leader: BrokerId, request: GroupLagsRequest) -> Option<GroupLagsResponse> {
    let mut client = control.peer(leader)?;
    lifecycle::asked(control, Rpc::GroupLags, client.group_lags(request)).await
}

pub(super) async fn answer(node: &Node, request: GroupLagsRequest) -> GroupLagsResponse {
    let (mut lags, mut turns) = (Vec::new(), Turns::default());
    for asked in &request.topics {
        let topic = asked.topic_id.as_slice().try_into().ok().map(TopicId);
        for (partition, offset) in asked.partitions.iter().zip(&asked.offsets) {
            let held = topic.and_then(|topic| node.partitions.partition(LogId { topic, partition: *partition }));
            lags.push(held.map_or_else(OffsetLag::default, |held| OffsetLag::of_leader(&held, *offset)));
            turns.step().await;
        }
    }
    GroupLagsResponse { lags }
}
