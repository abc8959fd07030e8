//! Finds offsets that an operator has given up here, although another replica has them: it was away, or got its file back.
//!
//! The segment then counts as damaged, so this replica gives up the lead, and no move keeps only it. The records are not copied
//! back, because the log has forgotten which of them were aborted.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::{Duration, Instant};

use chronik_log::batch::batches;
use chronik_log::{PartitionLog, ReadRequest};
use chronik_runtime::clock::now_ms;
use chronik_state::ids::{BrokerId, LogId, Offset};

use super::peer::Answer;
use super::{RepairHandles, source};

const INTERVAL: Duration = Duration::from_secs(1);

/// A replica that has a record which this one has given up.
pub(super) struct Holder {
    pub(super) node_id: BrokerId,
    pub(super) offset: Offset,
}

/// An in-sync replica cannot be asked now.
pub(super) struct NoAnswer;

/// Asks the in-sync replicas after each change of their partition.
pub(super) struct Watch {
    /// `None` without such offsets. Only a stopped node gets any.
    pub(super) next_at: Option<Instant>,
    asked_in_epoch: BTreeMap<LogId, i32>,
}

impl Watch {
    pub(super) fn new() -> Watch {
        Watch { next_at: Some(Instant::now() + INTERVAL), asked_in_epoch: BTreeMap::new() }
    }

    pub(super) async fn step(&mut self, handles: &RepairHandles) {
        if self.next_at.is_none_or(|next_at| Instant::now() < next_at) {
            return;
        }
        let (storage, image) = (&handles.storage, handles.metadata.image());
        for (id, offsets) in storage.given_up_offsets() {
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
            let (Ok(holder), Ok(bases)) = (find_holder(handles, &log).await, log.segments(now_ms())) else { continue };
            self.asked_in_epoch.insert(id, epoch);
            if let Some(base) = holder.and_then(|holder| bases.into_iter().rfind(|base| *base <= holder.offset)) {
                storage.note_damaged(id, base);
            }
        }
        // A stale entry only costs a question.
        let _ = storage.save_damaged_segments();
        self.next_at = (!storage.given_up_offsets().is_empty()).then(|| Instant::now() + INTERVAL);
    }
}

pub(super) async fn find_holder(handles: &RepairHandles, log: &PartitionLog) -> Result<Option<Holder>, NoAnswer> {
    let (image, mut found) = (handles.metadata.image(), Ok(None));
    let Some(partition) = image.partition(log.id().topic, log.id().partition) else { return found };
    for (_, offsets) in handles.storage.given_up_offsets().into_iter().filter(|(id, _)| *id == log.id()) {
        let offsets = offsets.start.max(log.log_start_offset())..offsets.end;
        for node_id in partition.in_sync.iter().copied().filter(|id| *id != handles.config.node_id) {
            match source::ask_replica(handles, node_id, log, offsets.start).await {
                Some((Answer::Records(records), _)) => {
                    if let Some(offset) =
                        first_record(&records.bytes, &offsets).filter(|offset| is_empty_at(log, *offset))
                    {
                        return Ok(Some(Holder { node_id, offset }));
                    }
                }
                Some((Answer::None | Answer::Behind, _)) => {}
                Some((Answer::Later, _)) | None => found = Err(NoAnswer),
            }
        }
    }
    found
}

/// Returns the first of `offsets` that lies in a batch with records of a producer.
fn first_record(bytes: &[u8], offsets: &Range<Offset>) -> Option<Offset> {
    let filled = batches(bytes).flatten().filter(|batch| batch.record_count() > 0 && !batch.is_control());
    let mut later = filled.filter(|batch| batch.last_offset() >= offsets.start);
    later.next().map(|batch| batch.base_offset().max(offsets.start)).filter(|offset| offsets.contains(offset))
}

/// The log may have been truncated, and filled again.
fn is_empty_at(log: &PartitionLog, offset: Offset) -> bool {
    let request = ReadRequest { offset, max_bytes: 1, end_offset: Offset::MAX, at_least_one: true, now_ms: now_ms() };
    let bytes = log.read(request).ok().and_then(|outcome| outcome.to_vec().ok());
    bytes.is_some_and(|bytes| batches(&bytes).flatten().next().is_some_and(|batch| batch.record_count() == 0))
}
