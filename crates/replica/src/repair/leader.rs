//! Compares a damaged log with the leader's. Records that the leader has deleted, or never had, need no repair.

use chronik_log::PartitionLog;
use chronik_state::ids::Offset;
use chronik_state::partition::damage::shared_end_offset;

use super::{RepairHandles, peer};

/// Returns the offset from which this replica will truncate its log; `Offset::MAX` if there is none, or the leader does not answer.
/// Also adopts the leader's log start offset, which a follower does not learn while it waits for its repair.
pub(super) async fn compare(handles: &RepairHandles, log: &PartitionLog) -> Offset {
    let (image, id, mut shared) = (handles.metadata.image(), log.id(), Offset::MAX);
    let followed =
        image.partition(id.topic, id.partition).filter(|partition| partition.leader != handles.config.node_id);
    let Some((partition, leader)) = followed.and_then(|partition| Some((partition, image.broker(partition.leader)?)))
    else {
        return shared;
    };
    let (epochs, mut end_offset) = (log.epochs(), log.log_end_offset());
    for route in peer::routes(handles, leader).await {
        while let Some(last_epoch) = epochs.epoch_at(end_offset - 1) {
            let asked = peer::compare(handles, &route, id, partition.leader_epoch, (last_epoch, end_offset)).await;
            let Some(compared) = asked else { break };
            let earlier = compared.diverging.map(|leader| shared_end_offset(&epochs, end_offset, leader));
            let Some(earlier) = earlier.filter(|earlier| *earlier < end_offset) else {
                // On a full disk the next attempt does it.
                let _ = log.advance_log_start(compared.log_start_offset.min(end_offset));
                return shared;
            };
            (shared, end_offset) = (earlier, earlier);
        }
    }
    shared
}
