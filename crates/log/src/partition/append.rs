//! Appending: a batch gets its offsets and its place in the write-ahead log, in one step under the log's lock.

use std::sync::Arc;

use chronik_state::ids::{LeaderEpoch, Offset, ProducerId, TimestampMs};
use chronik_state::partition::producers::{self, ProducerMemory, Verdict};
use chronik_state::partition::stream::BatchBounds;

use super::reference::Incoming;
use super::transactions::{Admission, ProducerEntry};
use super::{PartitionLog, State, TailBatch};
use crate::batch::{self, ValidBatch};
use crate::disk::BLOCK_BYTES;
use crate::errors::AppendError;
use crate::mutation::Mutation;
use crate::records::filler;
use crate::wal::entry::EntryKind;
use crate::wal::{Lsn, NewEntry, SyncClass};

/// How a leader appends.
#[derive(Debug, Clone, Copy)]
pub struct Append {
    /// The leader's epoch, written into the batch.
    pub leader_epoch: LeaderEpoch,
    /// The node's time.
    pub now_ms: TimestampMs,
    /// When the append counts as acknowledged.
    pub sync: SyncClass,
    /// The node's own metadata may use the space that is kept for it when the disk is full.
    pub privileged: bool,
}

/// How a follower appends.
#[derive(Debug, Clone, Copy)]
pub struct Replicate {
    /// The node's time.
    pub now_ms: TimestampMs,
    /// When the append counts as confirmed.
    pub sync: SyncClass,
    /// It may use the space that is kept for the node's metadata when the disk is full.
    pub privileged: bool,
    /// The replica is behind the high watermark, so no producer waits for it. Its batches are written once.
    pub catches_up: bool,
}

/// What of a batch is given to it as it is appended.
struct Assigned {
    base_offset: Offset,
    leader_epoch: LeaderEpoch,
    times: Times,
    catches_up: bool,
}

/// The clock that a batch's times come from: its producer's or the broker's.
#[derive(Clone, Copy)]
enum Times {
    /// As its header says.
    AsWritten,
    /// The producer's, of which this is the newest.
    Created(TimestampMs),
    /// The broker's: this one.
    Appended(TimestampMs),
}

/// What an append did.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Appended {
    /// Offset of the batch's first record.
    pub base_offset: Offset,
    /// Offset of its last.
    pub last_offset: Offset,
    /// The batch is acknowledged when `durable_lsn` (or `written_lsn`, for [`SyncClass::Interval`]) reaches this.
    pub lsn: Lsn,
    /// It is written to its segment only, or follows such a batch of its log. If not, it need not wait for those of other logs:
    /// [`Storage::entries_lsn`](crate::Storage::entries_lsn) is enough.
    pub needs_segments: bool,
    /// No reference of its log before `lsn` ends later than this. The batch is durable once its entry is, and `durable_lsn` has
    /// reached this.
    pub reference_lsn: Lsn,
    /// The broker's time that was put into the batch; −1 where the producer's stands.
    pub log_append_time_ms: TimestampMs,
    /// The producer had sent it before; offsets are those of the first time (KIP-98).
    pub duplicate: bool,
}

impl PartitionLog {
    /// Appends a batch as the partition's leader. It can be read at once, and is acknowledged by position: see
    /// [`Appended::lsn`]. A batch of an idempotent producer is checked against what that producer wrote before.
    pub fn append(&self, batch: ValidBatch<'_>, append: Append) -> Result<Appended, AppendError> {
        self.append_checked(batch, batch.max_timestamp(), append, Admission::Trusted)
    }

    /// As [`PartitionLog::append`], for a batch whose newest record was found to be of `max_timestamp`: where its header says
    /// something else, or that the times are the broker's, the stored one is put right.
    pub fn append_checked(
        &self,
        batch: ValidBatch<'_>,
        max_timestamp: TimestampMs,
        append: Append,
        admission: Admission,
    ) -> Result<Appended, AppendError> {
        let mut state = self.state.lock();
        if state.deleted {
            return Err(AppendError::Deleted);
        }
        let producer = ProducerEntry::of(&batch);
        if let Admission::Marker(marker) = &admission {
            state.producers.check_marker(marker)?;
        }
        if let Some(ProducerEntry::Batch(producer)) = &producer {
            if let Verdict::Duplicate(original) = state.producers.check(producer)? {
                return Ok(state.duplicate(original, self.needs_segments(&state, append.sync)));
            }
            if let Admission::Guarded(guard) = admission {
                state.producers.check_guard(producer, guard)?;
            }
            let is_known = state.producers.knows(producer.producer_id);
            if !is_known
                && !state.late_beginnings.take_reservation(producer.producer_id)
                && let Err(error) = self.shared.producer_memory().admit(producer, state.producers.len())
            {
                state.late_beginnings.refuse(producer);
                return Err(error.into());
            }
            state.late_beginnings.check(producer, is_known)?;
        }
        self.refuse_if_full(append.privileged)?;
        let times = if state.config.log_append_time {
            Times::Appended(append.now_ms)
        } else if max_timestamp != batch.max_timestamp() || batch.has_log_append_time() {
            Times::Created(max_timestamp)
        } else {
            Times::AsWritten
        };
        let assigned = Assigned {
            base_offset: self.log_end_offset(),
            leader_epoch: append.leader_epoch,
            times,
            catches_up: false,
        };
        self.append_new(&mut state, batch, producer, append, assigned)
    }

    /// Returns the place of a producer's batch if the log has it already. It appends nothing.
    pub fn find_duplicate(&self, batch: &ValidBatch<'_>, sync: SyncClass) -> Option<Appended> {
        let Some(ProducerEntry::Batch(producer)) = ProducerEntry::of(batch) else { return None };
        let state = self.state.lock();
        let Ok(Verdict::Duplicate(original)) = state.producers.check(&producer) else { return None };
        (!state.deleted).then(|| state.duplicate(original, self.needs_segments(&state, sync)))
    }

    /// Lets the next batch of a new producer be appended although the memory for producers is full, if `admits` says so.
    pub fn reserve_producer(&self, producer_id: ProducerId, admits: impl FnOnce(ProducerMemory) -> bool) {
        let (mut state, memory) = (self.state.lock(), self.shared.producer_memory());
        if memory.is_full() && !state.producers.knows(producer_id) && admits(memory) {
            state.late_beginnings.reserve(producer_id);
        }
    }

    /// Appends a batch as a follower: as the leader wrote it, with its offset, epoch and time. What its producer wrote before
    /// is noted, not asked about: the leader did that. A log has no gaps: a filler covers the offsets before a batch that leaves one.
    ///
    /// # Panics
    /// If the batch begins before the log's end, or more than 2³¹ offsets after it; but the first batch of an empty log may reach over its start.
    pub fn append_replica(&self, batch: ValidBatch<'_>, replicate: Replicate) -> Result<Appended, AppendError> {
        let mut state = self.state.lock();
        if state.deleted {
            return Err(AppendError::Deleted);
        }
        let (start, end) = (self.log_start_offset(), self.log_end_offset());
        let (base_offset, last_offset) = (batch.base_offset(), batch.last_offset());
        let follows = base_offset >= end || (start == end && last_offset >= end);
        assert!(follows, "offsets {base_offset} to {last_offset} do not follow a log from {start} to {end}");
        self.refuse_if_full(replicate.privileged)?;
        let Replicate { now_ms, sync, privileged, catches_up } = replicate;
        // A follower in the in-sync set has a backlog too if the high watermark stands still.
        if catches_up || (privileged && self.disk_is_filling()) {
            self.shared.count_catch_up(batch.bytes().len() as u64);
        }
        let leader_epoch = batch.leader_epoch();
        let append = Append { leader_epoch, now_ms, sync, privileged };
        if base_offset > end {
            let epoch = state.epochs.epoch_at(end - 1).unwrap_or(leader_epoch);
            let filler = filler(BatchBounds { base_offset: end, last_offset: base_offset - 1, epoch });
            let assigned = Assigned { base_offset: end, leader_epoch: epoch, times: Times::AsWritten, catches_up };
            self.append_new(&mut state, filler.as_valid(), None, append, assigned)?;
        }
        let assigned = Assigned { base_offset, leader_epoch, times: Times::AsWritten, catches_up };
        let producer = ProducerEntry::of(&batch);
        self.append_new(&mut state, batch, producer, append, assigned)
    }

    fn refuse_if_full(&self, privileged: bool) -> Result<(), AppendError> {
        if self.shared.is_full() && !privileged {
            return Err(AppendError::Full);
        }
        Ok(())
    }

    fn append_new(
        &self,
        state: &mut State,
        batch: ValidBatch<'_>,
        producer: Option<ProducerEntry>,
        append: Append,
        assigned: Assigned,
    ) -> Result<Appended, AppendError> {
        let Assigned { base_offset, leader_epoch, times, catches_up } = assigned;
        let assign = |bytes: &mut [u8]| {
            batch::assign(bytes, base_offset, leader_epoch);
            match times {
                Times::AsWritten => {}
                Times::Created(max_timestamp) => batch::stamp_create_time(bytes, max_timestamp),
                Times::Appended(now_ms) => batch::stamp_log_append_time(bytes, now_ms),
            }
        };
        self.mark_dirty(state);
        let last_offset = base_offset + i64::from(batch.last_offset_delta());
        let max_timestamp = match times {
            Times::AsWritten => batch.max_timestamp(),
            Times::Created(timestamp) | Times::Appended(timestamp) => timestamp,
        };
        let incoming = Incoming { bytes: batch.bytes().len() as u64, last_offset, max_timestamp, catches_up };
        // Replay needs the record of a marker, and a reference has only the header.
        let segment = if batch.is_control() { None } else { self.segment_for(state, &incoming, &append) };
        let overtakes = self.shared.options.lacks(Mutation::SmallBeforeLarge);
        let referred = match segment {
            Some(segment) => self.append_reference(state, segment, &batch, &incoming, assign, &append)?,
            None => None,
        };
        let needs_segments = referred.is_some() || (self.needs_segments(state, append.sync) && !overtakes);
        let ignores_reference = self.shared.options.lacks(Mutation::OwnReferenceIgnored) && referred.is_none();
        let written = match referred {
            Some(written) => written,
            None => {
                let entry = NewEntry {
                    kind: EntryKind::Batch,
                    log: self.id,
                    now_ms: append.now_ms,
                    payload_bytes: batch.bytes().len(),
                    class: append.sync,
                    privileged: append.privileged,
                    lies_at: self.lies_at(state, batch.bytes().len()),
                };
                let reserved = self.shared.wal.reserve(&entry)?;
                self.count_if_trailing(state, incoming.bytes);
                self.shared.wal.write(reserved, &entry, batch.bytes(), assign)
            }
        };
        let tail_batch = TailBatch {
            bytes: written.payload,
            position: state.next_position(),
            base_offset,
            last_offset,
            max_timestamp,
            appended_ms: append.now_ms,
            end_lsn: written.end_lsn,
        };
        state.touched_ms = append.now_ms;
        self.take_in(state, tail_batch, leader_epoch, producer);
        let log_append_time_ms = if let Times::Appended(now_ms) = times { now_ms } else { -1 };
        Ok(Appended {
            base_offset,
            last_offset,
            lsn: written.end_lsn,
            needs_segments,
            reference_lsn: if ignores_reference { 0 } else { state.referring.last_lsn },
            log_append_time_ms,
            duplicate: false,
        })
    }

    /// Where in a disk block the next batch will begin once it is in a segment, if it is large enough for that to matter
    /// and no segment is begun before: whole blocks of it are then written to the segment from where they lie.
    pub(super) fn lies_at(&self, state: &State, bytes: usize) -> Option<u16> {
        (bytes >= self.shared.options.aligned_batch_bytes).then_some((state.tail_end() % BLOCK_BYTES as u64) as u16)
    }

    /// What a batch changes, whether it was just appended or is replayed.
    pub(super) fn take_in(
        &self,
        state: &mut State,
        batch: TailBatch,
        epoch: LeaderEpoch,
        producer: Option<ProducerEntry>,
    ) {
        self.note_batch(state, &batch, epoch, producer);
        self.push_tail(state, batch);
    }

    pub(super) fn push_tail(&self, state: &mut State, batch: TailBatch) {
        let bytes = batch.bytes.len() as u64;
        state.tail_bytes += bytes;
        state.tail.push_back(batch);
        let newly_ripe = !std::mem::replace(&mut state.ripe, true);
        self.shared.note_tail(self.id, bytes, newly_ripe);
    }

    pub(super) fn note_batch(
        &self,
        state: &mut State,
        batch: &TailBatch,
        epoch: LeaderEpoch,
        producer: Option<ProducerEntry>,
    ) {
        if state.epochs.latest().is_none_or(|latest| latest.epoch != epoch) && epoch >= 0 {
            // What lies before the log's start is no part of it: cut back to there, the log knows this epoch no more.
            Arc::make_mut(&mut state.epochs).assign(epoch, batch.base_offset.max(self.log_start_offset()));
        }
        if let Some(producer) = producer {
            let appended = producers::Appended {
                base_offset: batch.base_offset,
                last_offset: batch.last_offset,
                timestamp: batch.max_timestamp,
            };
            self.apply_entry(&mut state.producers, producer, appended, batch.appended_ms);
            self.count_producers(state);
        }
        state.last_lsn = batch.end_lsn;
        self.set_log_end(batch.last_offset + 1);
    }
}

impl State {
    /// The answer to a batch that is in the log already: durable when the log's last entry is, if not before.
    fn duplicate(&self, original: producers::Appended, needs_segments: bool) -> Appended {
        let in_tail = self.tail.binary_search_by_key(&original.base_offset, |batch| batch.base_offset);
        let lsn = in_tail.map_or(self.last_lsn, |index| self.tail[index].end_lsn);
        Appended {
            base_offset: original.base_offset,
            last_offset: original.last_offset,
            lsn,
            needs_segments,
            reference_lsn: self.referring.last_lsn.min(lsn),
            log_append_time_ms: if self.config.log_append_time { original.timestamp } else { -1 },
            duplicate: true,
        }
    }
}

#[cfg(test)]
mod tests {
    use chronik_state::ids::{LogId, TopicId};

    use super::*;
    use crate::batch::BatchView;
    use crate::disk::RealDisk;
    use crate::records::BatchBuilder;
    use crate::{LogConfig, Storage, StorageOptions};

    const APPEND: Append = Append { leader_epoch: 1, now_ms: 1, sync: SyncClass::Commit, privileged: false };

    fn log(directory: &std::path::Path) -> (Arc<Storage>, Arc<PartitionLog>) {
        let (storage, _) = Storage::open(Arc::new(RealDisk), StorageOptions::new(directory), 0).unwrap();
        let log = storage.create(LogId { topic: TopicId([7; 16]), partition: 0 }, LogConfig::default()).unwrap();
        (storage, log)
    }

    #[test]
    fn the_stored_header_says_the_newest_time_and_whose_it_is() {
        let directory = tempfile::tempdir().unwrap();
        let (_storage, log) = log(directory.path());
        let mut builder = BatchBuilder::new();
        [5_000, 9_000, 7_000].into_iter().for_each(|time| builder.record(time, None, None, &[]));
        let built = builder.build();
        for (attributes, said) in [(0, 9_000), (0, 5_000), (0, 1 << 40), (batch::LOG_APPEND_TIME_BIT as u8, 9_000)] {
            let mut bytes = built.bytes().to_vec();
            bytes[22] = attributes;
            bytes[35..43].copy_from_slice(&i64::to_be_bytes(said));
            batch::seal(&mut bytes);
            let sent = BatchView::parse(&bytes).unwrap().verify().unwrap();
            let appended = log.append_checked(sent, 9_000, APPEND, Admission::Trusted).unwrap();
            let stored = log.state.lock().tail.back().expect("just appended").clone();
            let view = BatchView::parse(&stored.bytes).unwrap().verify().unwrap();
            assert_eq!((view.max_timestamp(), view.attributes(), stored.max_timestamp), (9_000, 0, 9_000));
            assert_eq!(log.max_timestamp(appended.last_offset + 1).unwrap().unwrap().offset, 1);
        }
    }

    #[test]
    fn a_record_is_found_by_its_time_however_large_its_batch_unpacks() {
        use crate::records::{Codec, Rules, rebuild};
        let directory = tempfile::tempdir().unwrap();
        let (_storage, log) = log(directory.path());
        let mut builder = BatchBuilder::new();
        let value = vec![0; 1 << 20];
        (0..70).for_each(|time| builder.record(time, None, Some(&value), &[]));
        let rules = Rules { timestamps: 0..=100, key_required: false, unpacked_bytes_max: usize::MAX };
        let (packed, _) = rebuild(&builder.build().as_valid(), &rules, Codec::Zstd(1), usize::MAX).unwrap();
        log.append(packed.as_valid(), APPEND).unwrap();
        for time in [3, 68] {
            let found = log.offset_for_timestamp(time, 70).unwrap().unwrap();
            assert_eq!((found.offset, found.timestamp_ms), (time, time));
        }
    }

    #[test]
    fn large_batches_lie_in_memory_as_they_will_in_their_segment() {
        let directory = tempfile::tempdir().unwrap();
        let (storage, log) = log(directory.path());
        let mut position = 0;
        for bytes in [100, 40_000, 33_000, 7, 100_000, 40_001] {
            let mut builder = BatchBuilder::new();
            builder.record(1, None, Some(&vec![bytes as u8; bytes]), &[]);
            log.append(builder.build().as_valid(), APPEND).unwrap();
            let batch = log.state.lock().tail.back().expect("just appended").clone();
            let memory_at = batch.bytes.as_ptr().addr() % BLOCK_BYTES;
            assert_eq!(
                memory_at == position % BLOCK_BYTES,
                bytes >= 32 << 10,
                "a batch of {bytes} bytes at {position}"
            );
            position += batch.bytes.len();
            if bytes == 33_000 {
                storage.upkeep(2, true).unwrap();
                assert!(log.state.lock().tail.is_empty());
            }
        }
    }
}
