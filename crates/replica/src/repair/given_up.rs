//! Finds offsets that an operator has given up on this node, although another replica has them: its node was down, or got the file back.
//!
//! The segment then counts as damaged, so this replica gives up the lead, and no move keeps only it. The node does not copy the
//! records back, because the log has forgotten which of them were aborted.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::{Duration, Instant};

use chronik_log::batch::batches;
use chronik_log::{PartitionLog, ReadRequest};
use chronik_runtime::clock::now_ms;
use chronik_state::ids::{BrokerId, LogId, Offset};
use chronik_state::partition::damage::is_needed_despite_loss;

use super::peer::Answer;
use super::{RepairHandles, others, source};

const INTERVAL: Duration = Duration::from_secs(1);

/// A replica that has a record which this one has given up.
pub(super) struct Holder {
    pub(super) node_id: BrokerId,
    pub(super) offset: Offset,
}

/// An in-sync replica does not answer, or the one on which this node has found the records.
pub(super) struct NoAnswer;

/// Asks the other replicas after each change of their partition.
pub(super) struct Watch {
    /// `None` while the store has no given-up offsets.
    pub(super) next_at: Option<Instant>,
    asked_in_epoch: BTreeMap<LogId, i32>,
}

impl Watch {
    pub(super) fn new() -> Watch {
        Watch { next_at: Some(Instant::now() + INTERVAL), asked_in_epoch: BTreeMap::new() }
    }

    pub(super) async fn step(&mut self, handles: &RepairHandles) {
        if self.next_at.is_some_and(|next_at| Instant::now() < next_at) {
            return;
        }
        let (storage, image) = (&handles.storage, handles.metadata.image());
        let all = storage.given_up_offsets();
        self.asked_in_epoch.retain(|asked, _| all.iter().any(|(id, _)| id == asked));
        for (id, offsets) in all {
            let Some(log) = storage.log(id).filter(|log| log.log_start_offset() < offsets.end) else {
                storage.set_given_up(id, offsets, false);
                continue;
            };
            let Some(epoch) = image.partition(id.topic, id.partition).map(|held| held.partition_epoch) else {
                continue;
            };
            if self.asked_in_epoch.get(&id) == Some(&epoch) {
                continue;
            }
            let (Ok(holder), Ok(bases)) = (find_holder(handles, &log, None).await, log.segments(now_ms())) else {
                continue;
            };
            self.asked_in_epoch.insert(id, epoch);
            if let Some(base) = holder.and_then(|holder| bases.into_iter().rfind(|base| *base <= holder.offset)) {
                storage.note_damaged(id, base);
            }
        }
        // If the write fails, the next start asks the replicas once more.
        let _ = storage.save_damaged_segments();
        self.next_at = (!storage.given_up_offsets().is_empty()).then(|| Instant::now() + INTERVAL);
    }
}

/// Returns a replica that has given-up records; none while writes wait for this replica.
pub(super) async fn find_holder(
    handles: &RepairHandles,
    log: &PartitionLog,
    known: Option<BrokerId>,
) -> Result<Option<Holder>, NoAnswer> {
    let (image, own, mut found) = (handles.metadata.image(), handles.config.node_id, Ok(None));
    let partition = image.partition(log.id().topic, log.id().partition);
    let Some(partition) = partition.filter(|partition| !is_needed_despite_loss(partition, own)) else { return found };
    for (_, offsets) in handles.storage.given_up_offsets().into_iter().filter(|(id, _)| *id == log.id()) {
        let offsets = offsets.start.max(log.log_start_offset())..offsets.end;
        for node_id in others(partition, own) {
            match source::ask_replica(handles, node_id, log, offsets.start).await {
                Some((Answer::Records(records), _)) => {
                    if let Some(offset) = first_lacking(log, &records.bytes, &offsets) {
                        return Ok(Some(Holder { node_id, offset }));
                    }
                }
                Some((Answer::Later, _)) | None if partition.in_sync.contains(&node_id) || known == Some(node_id) => {
                    found = Err(NoAnswer)
                }
                _ => {}
            }
        }
    }
    found
}

/// Returns the first of `offsets` at which `bytes` have a record that the log lacks. A diverged replica's batch has another epoch.
fn first_lacking(log: &PartitionLog, bytes: &[u8], offsets: &Range<Offset>) -> Option<Offset> {
    let mut filled = batches(bytes).flatten().filter(|batch| batch.record_count() > 0 && !batch.is_control());
    let batch = filled.find(|batch| batch.last_offset() >= offsets.start)?;
    let offset = batch.base_offset().max(offsets.start);
    let is_same = offsets.contains(&offset) && log.epoch_at(offset).is_none_or(|epoch| epoch == batch.leader_epoch());
    (is_same && is_empty_at(log, offset)).then_some(offset)
}

/// A follower may have truncated its log, and copied these offsets again.
fn is_empty_at(log: &PartitionLog, offset: Offset) -> bool {
    let request = ReadRequest { offset, max_bytes: 1, end_offset: Offset::MAX, at_least_one: true, now_ms: now_ms() };
    let bytes = log.read(request).ok().and_then(|outcome| outcome.to_vec().ok());
    bytes.is_some_and(|bytes| batches(&bytes).flatten().next().is_some_and(|batch| batch.record_count() == 0))
}
