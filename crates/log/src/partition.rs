//! One partition's log: where its records are, from the oldest segment to the tail in memory.
//!
//! ```text
//!  log start                        segments end              log end
//!     │  sealed │ sealed │ active      │  tail (chunks of the write-ahead log)  │
//!     ▼─────────┴────────┴─────────────▼────────────────────────────────────────▼
//!       .log + .index, opened on first touch      materialise() moves it left
//! ```
//!
//! State in one struct, behind one lock; what happens to it is in the files of this module, by event. Appends and fetches
//! take that lock on threads that serve many partitions, so background work makes no file call under it (ADR 0095).

use std::collections::VecDeque;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU8, Ordering};
use std::sync::{Arc, Weak};

use chronik_state::ids::{LeaderEpoch, LogId, Offset, TimestampMs};
use chronik_state::partition::epochs::{EpochEnd, LeaderEpochs};
use chronik_state::partition::producers::{LateBeginnings, Producers};
use parking_lot::Mutex;

use crate::checkpoint::ActiveRow;
use crate::chunk::ChunkSlice;
use crate::partition::shared::Shared;
use crate::wal::{Lsn, SyncClass};
use adopt::ReplayedEnd;
use index::IndexBuilder;
use reference::Referring;
use segment::{Bounds, ReadContext, SegmentView};

mod aborted;
mod adopt;
mod append;
mod behind;
mod compact;
mod cut;
pub(crate) mod departure;
mod displaced;
mod empty;
mod files;
mod index;
mod inventory;
mod lost;
mod materialise;
mod memory_read;
mod mend;
mod open;
mod page_cache;
mod read;
mod recover;
mod reference;
mod repair;
mod reset;
mod retain;
mod roll;
mod segment;
mod segments_lock;
mod set_aside;
pub(crate) mod shared;
mod sizes;
mod tier;
mod time;
mod transactions;

pub use append::{Append, Appended, Replicate};
pub use behind::Behind;
pub use compact::{Compact, CompactError, Compacted, Discarder, SegmentCopy, Throttle};
pub use empty::NonEmptyBatches;
pub use inventory::Inspected;
pub use memory_read::MemoryRead;
pub use mend::{Checked, MendError, Place};
pub use repair::RepairTerms;
pub(crate) use cut::Prune;
pub(crate) use files::OpenFiles;
pub(crate) use recover::{Captured, sync_captured};
pub use read::{FileRange, Piece, ReadOutcome, ReadRequest};
pub(crate) use adopt::Verifier;
pub(crate) use segment::Segment;
pub use time::{TimestampOffset, first_in_batch};
pub use transactions::Admission;

/// What a topic's configuration says about its logs. Names as Kafka's topic configs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogConfig {
    /// `segment.bytes`: a segment that would grow beyond it is followed by a new one.
    pub segment_bytes: u64,
    /// `segment.ms`: so is one whose first batch is older than the next by more, by the records' time; by the node's, if it has none.
    pub segment_ms: i64,
    /// `retention.ms`: segments whose newest record is older are deleted; −1 for never. Records without a time are as old as their file.
    pub retention_ms: i64,
    /// `retention.bytes`: the oldest segments are deleted while the rest, which may be nothing, is at least this large; −1 for never.
    pub retention_bytes: i64,
    /// `cleanup.policy` contains `delete`.
    pub delete: bool,
    /// `message.timestamp.type=LogAppendTime`: the broker's time goes over the producer's.
    pub log_append_time: bool,
}

impl LogConfig {
    /// Of a log that is found at a start, until somebody says what its topic is configured to: it keeps everything.
    pub(crate) fn untold() -> Self {
        LogConfig { delete: false, ..LogConfig::default() }
    }
}

impl Default for LogConfig {
    fn default() -> Self {
        LogConfig {
            segment_bytes: 1 << 30,
            segment_ms: 7 * 24 * 3_600_000,
            retention_ms: 7 * 24 * 3_600_000,
            retention_bytes: -1,
            delete: true,
            log_append_time: false,
        }
    }
}

/// See the module.
pub struct PartitionLog {
    id: LogId,
    /// Itself, for a list of those with something to do.
    this: Weak<PartitionLog>,
    shared: Arc<Shared>,
    log_start: AtomicI64,
    log_end: AtomicI64,
    high_watermark: AtomicI64,
    /// Set before the log's end passes the first transactional batch. Until then the last stable offset needs no lock.
    has_transactions: AtomicBool,
    /// Held while the transactions are read from the log again, and while segments are rewritten.
    rebuilder: Mutex<()>,
    /// Held while compaction, a truncation or a deletion changes names in the directory; after the checkpointer, before `upkeep`.
    swapper: Mutex<()>,
    /// Held by background work on the segments, before the locks of rounds. See `segments_lock.rs`.
    upkeep: Mutex<()>,
    /// Counts the threads for which the log takes no new references.
    suspensions: AtomicU8,
    /// Held by whoever changes segments, before `state`. Only a round waits for it without [`Self::lock_segments`].
    segments_writer: Mutex<()>,
    /// Held while a closed log's files are looked at or removed; after `segments_writer`, before `state`.
    opener: Mutex<()>,
    state: Mutex<State>,
}

struct State {
    config: LogConfig,
    epochs: Arc<LeaderEpochs>,
    producers: Producers,
    /// Their part of `Shared::producers`.
    counted_producers: u32,
    late_beginnings: LateBeginnings,
    /// Identifies the files of the aborted index that were kept when the others were last removed.
    aborted_files_checksum: u32,
    /// Counts truncations and resets, so that work outside the lock notices them.
    truncations: u16,
    /// The last batches in segments, still in memory for those who read close behind the end. May be emptied at any time.
    recent: VecDeque<TailBatch>,
    tail: VecDeque<TailBatch>,
    tail_bytes: u64,
    /// Where the log's last entry in the write-ahead log ends.
    last_lsn: Lsn,
    /// Where its last change of the log's start does.
    log_start_lsn: Lsn,
    /// Entries before this were in the row that the log was opened from.
    row_lsn: Lsn,
    /// One past the last record in segments.
    segments_end: Offset,
    /// Bytes of all segments.
    segments_bytes: u64,
    /// When the newest record of the oldest segment was written, by its own time if it has one; −1 if nobody has looked yet.
    oldest_max_timestamp: TimestampMs,
    active: Option<ActiveRow>,
    /// Newest time of the active segment's first batch, once it is needed: the segment's end is a matter of it.
    first_timestamp: Option<TimestampMs>,
    /// Which batches of the active segment get an index entry; set whenever `opened` has an active segment.
    index: Option<IndexBuilder>,
    /// The next batch opens a new segment whatever the size of this one.
    roll_next: bool,
    /// The active segments that were written back since the last inspection, which reports them.
    restored: u8,
    opened: Option<Opened>,
    /// It was cut since its row in the checkpoint: replay would cut it again, and look at the segments to do so.
    cut: bool,
    /// Where the segments end by the last replayed entry that says so, until the files are looked at: it says it all, as what lies before it
    /// was never touched again.
    replayed_end: Option<Box<ReplayedEnd>>,
    /// Written since the last checkpoint.
    unsynced: Vec<Arc<Segment>>,
    referring: Referring,
    compaction: Option<Box<compact::Compaction>>,
    /// It has changed since its row in the checkpoint, and is on the list of those that have.
    dirty: bool,
    /// It is on the list of those whose tail is to be moved to segments.
    ripe: bool,
    /// Last append or read, for closing what nobody uses.
    touched_ms: TimestampMs,
    deleted: bool,
}

/// The segments of a log somebody has touched.
#[derive(Clone)]
struct Opened {
    /// Before the log's start: never read again, to be removed.
    stale: Vec<Arc<Segment>>,
    sealed: VecDeque<Arc<Segment>>,
    active: Option<Arc<Segment>>,
}

/// A batch that is in no segment yet.
#[derive(Clone)]
struct TailBatch {
    bytes: ChunkSlice,
    /// Bytes of the batches before it, of those that were in memory when it came.
    position: u64,
    base_offset: Offset,
    last_offset: Offset,
    max_timestamp: TimestampMs,
    appended_ms: TimestampMs,
    end_lsn: Lsn,
}

impl PartitionLog {
    pub(crate) fn new(id: LogId, config: LogConfig, shared: Arc<Shared>) -> Arc<Self> {
        Arc::new_cyclic(|this| PartitionLog {
            id,
            this: Weak::clone(this),
            shared,
            log_start: AtomicI64::new(0),
            log_end: AtomicI64::new(0),
            high_watermark: AtomicI64::new(0),
            has_transactions: AtomicBool::new(false),
            rebuilder: Mutex::new(()),
            swapper: Mutex::new(()),
            upkeep: Mutex::new(()),
            suspensions: AtomicU8::new(0),
            segments_writer: Mutex::new(()),
            opener: Mutex::new(()),
            state: Mutex::new(State::empty(config)),
        })
    }

    /// Which log this is.
    pub fn id(&self) -> LogId {
        self.id
    }

    /// Offset of the first record that may be read (KIP-107).
    pub fn log_start_offset(&self) -> Offset {
        self.log_start.load(Ordering::Acquire)
    }

    /// Offset of the next record to be appended.
    pub fn log_end_offset(&self) -> Offset {
        self.log_end.load(Ordering::Acquire)
    }

    /// The high watermark that was last noted; after a start, the one of the last checkpoint, within the log's bounds.
    pub fn high_watermark(&self) -> Offset {
        self.high_watermark.load(Ordering::Acquire)
    }

    /// Notes the high watermark for the next checkpoint and for retention, which never passes it.
    pub fn note_high_watermark(&self, offset: Offset) {
        self.high_watermark.store(offset, Ordering::Release);
    }

    /// Raises the high watermark to the end. The next checkpoint has it, even if nothing else of the log has changed.
    pub fn declare_committed(&self) {
        self.note_high_watermark(self.log_end_offset());
        self.mark_dirty(&mut self.state.lock());
    }

    /// Puts a changed topic configuration into effect.
    pub fn update_config(&self, config: LogConfig) {
        self.state.lock().config = config;
    }

    /// The configuration in effect.
    pub fn config(&self) -> LogConfig {
        self.state.lock().config.clone()
    }

    /// Bytes of all batches, those in memory included.
    pub fn size_bytes(&self) -> u64 {
        let state = self.state.lock();
        state.segments_bytes + state.tail_bytes
    }

    /// Notes that this node leads in `epoch` from the log's end on, before it answers anyone (KIP-101). Not durable
    /// by itself: the first batch of the epoch is.
    pub fn begin_epoch(&self, epoch: LeaderEpoch) {
        let mut state = self.state.lock();
        Arc::make_mut(&mut state.epochs).assign(epoch, self.log_end_offset());
        state.late_beginnings.clear();
    }

    /// The node leads no more: epochs in which it wrote nothing are of no interest to whom it follows.
    pub fn forget_empty_epochs(&self) {
        let mut state = self.state.lock();
        let end_offset = self.log_end_offset();
        if state.epochs.latest().is_some_and(|latest| latest.start_offset >= end_offset) {
            Arc::make_mut(&mut state.epochs).truncate_from_end(end_offset);
        }
    }

    /// Where `epoch` ends in this log (KIP-320); `None` where that is undefined.
    pub fn epoch_end_offset(&self, epoch: LeaderEpoch) -> Option<EpochEnd> {
        self.state.lock().epochs.end_offset_for(epoch, self.log_end_offset())
    }

    /// The epoch in which the record at `offset` was written.
    pub fn epoch_at(&self, offset: Offset) -> Option<LeaderEpoch> {
        self.state.lock().epochs.epoch_at(offset)
    }

    /// The epoch of the newest record; `None` while there never was one.
    pub fn last_epoch(&self) -> Option<LeaderEpoch> {
        self.state.lock().epochs.latest().map(|entry| entry.epoch)
    }

    /// All epochs of which records are known.
    pub fn epochs(&self) -> Arc<LeaderEpochs> {
        Arc::clone(&self.state.lock().epochs)
    }

    /// What is known of the idempotent producers (DescribeProducers).
    pub fn with_producers<T>(&self, view: impl FnOnce(&Producers) -> T) -> T {
        view(&self.state.lock().producers)
    }

    /// Forgets producers idle for `expiration_ms` (`producer.id.expiration.ms`); returns how many.
    pub fn expire_producers(&self, now_ms: TimestampMs, expiration_ms: i64) -> usize {
        let state = &mut *self.state.lock();
        state.late_beginnings.expire(state.producers.idle(now_ms, expiration_ms));
        let expired = state.producers.expire(now_ms, expiration_ms);
        self.count_producers(state);
        expired
    }

    /// Returns the directory of its segments.
    pub fn directory(&self) -> PathBuf {
        self.shared.directory_of(self.id)
    }

    fn context(&self, state: &State, now_ms: TimestampMs) -> ReadContext {
        ReadContext {
            disk: Arc::clone(&self.shared.disk),
            pool: Arc::clone(&self.shared.pool),
            epochs: Arc::clone(&state.epochs),
            truncations: state.truncations,
            index_interval_bytes: self.shared.options.index_interval_bytes,
            now_ms,
        }
    }

    /// Tells the size of the next append of a replica that is out of sync, before it asks whether it has to pause.
    pub fn expect_catch_up(&self, bytes: u64) {
        self.shared.expect_catch_up(bytes);
    }

    /// Returns whether a replica that is out of sync has to pause. Takes no lock.
    pub fn lacks_catch_up_space(&self, catch_up: chronik_state::stores::CatchUp) -> bool {
        self.shared.lacks_catch_up_space(catch_up)
    }

    /// See [`Storage::is_scarce`](crate::Storage::is_scarce).
    pub fn space_is_scarce(&self) -> bool {
        self.shared.is_scarce()
    }

    /// The log's end, if all before it is on the disk: nothing that was appended waits for a sync.
    pub fn durable_end_offset(&self) -> Option<Offset> {
        let state = self.state.lock();
        let is_durable = state.last_lsn <= self.shared.wal.durable_lsn() && !self.needs_segments(&state, SyncClass::Commit);
        is_durable.then(|| self.log_end_offset())
    }

    /// Where the log's last entry in the write-ahead log ends.
    pub fn last_lsn(&self) -> Lsn {
        self.state.lock().last_lsn
    }

    /// Returns whether the storage of this log is durable up to `lsn`.
    pub fn is_durable_at(&self, lsn: Lsn) -> bool {
        lsn <= self.shared.durable_lsn()
    }

    /// Updates the node's count. Rare changes, such as a truncation, leave that to the log's next row.
    fn count_producers(&self, state: &mut State) {
        let (before, now) = (state.counted_producers as usize, state.producers.len());
        if now != before {
            state.counted_producers = now as u32;
            self.shared.producers.fetch_add(now.wrapping_sub(before), Ordering::Relaxed);
        }
    }

    fn set_log_end(&self, offset: Offset) {
        self.log_end.store(offset, Ordering::Release);
    }

    /// Puts the log on the list of those that need a new row. Before its entry gets a place in the write-ahead log:
    /// a checkpoint that starts behind that place must find the log on the list.
    fn mark_dirty(&self, state: &mut State) {
        if !state.dirty {
            state.dirty = true;
            self.shared.note_dirty(self.id);
        }
    }
}

impl Drop for PartitionLog {
    fn drop(&mut self) {
        self.shared.producers.fetch_sub(self.state.get_mut().counted_producers as usize, Ordering::Relaxed);
    }
}

impl State {
    fn empty(config: LogConfig) -> Self {
        State {
            config,
            epochs: Arc::default(),
            producers: Producers::default(),
            counted_producers: 0,
            late_beginnings: LateBeginnings::default(),
            aborted_files_checksum: 0,
            truncations: 0,
            recent: VecDeque::new(),
            tail: VecDeque::new(),
            tail_bytes: 0,
            last_lsn: 0,
            log_start_lsn: 0,
            row_lsn: 0,
            segments_end: 0,
            segments_bytes: 0,
            oldest_max_timestamp: -1,
            active: None,
            first_timestamp: None,
            index: None,
            roll_next: false,
            restored: 0,
            opened: None,
            cut: false,
            replayed_end: None,
            unsynced: Vec::new(),
            referring: Referring::default(),
            compaction: None,
            dirty: false,
            ripe: false,
            touched_ms: 0,
            deleted: false,
        }
    }

    /// The `position` of the next batch.
    fn next_position(&self) -> u64 {
        self.tail.back().or(self.recent.back()).map_or(0, |last| last.position + last.bytes.len() as u64)
    }

    /// Where the tail will end in the active segment, if no other segment is begun before.
    fn tail_end(&self) -> u64 {
        self.active.map_or(0, |active| active.length) + self.tail_bytes
    }

    fn active_segment(&self) -> Option<&Arc<Segment>> {
        self.opened.as_ref()?.active.as_ref()
    }

    fn active_bounds(&self) -> Option<Bounds> {
        let active = self.active?;
        Some(Bounds {
            length: active.length,
            index_length: active.index_length,
            end: self.segments_end,
            max_timestamp: active.max_timestamp,
        })
    }
}

impl Opened {
    /// The bases of all segments, oldest first.
    fn all(&self) -> impl DoubleEndedIterator<Item = &Arc<Segment>> {
        self.sealed.iter().chain(self.active.iter())
    }

    /// The segment that holds `offset`, and where the one after it begins.
    fn holding(&self, offset: Offset) -> Option<(Arc<Segment>, Option<Offset>)> {
        let after = self.sealed.partition_point(|segment| segment.base <= offset);
        if let Some(active) = self.active.as_ref().filter(|active| active.base <= offset) {
            return Some((Arc::clone(active), None));
        }
        let segment = self.sealed.get(after.checked_sub(1)?)?;
        let next = self.sealed.get(after).or(self.active.as_ref());
        Some((Arc::clone(segment), next.map(|next| next.base)))
    }
}

impl SegmentView {
    /// A sealed segment ends where the next begins; the active one where the log's state says.
    fn of(segment: Arc<Segment>, next_base: Option<Offset>, active: Option<Bounds>, context: &ReadContext) -> Result<Self, crate::errors::ReadError> {
        let bounds = match (next_base, active) {
            (Some(next_base), _) => segment.sealed_bounds(next_base, context)?,
            (None, Some(bounds)) => bounds,
            (None, None) => {
                segment.known_bounds().ok_or_else(|| segment.corrupt(0, "the log does not know where it ends"))?
            }
        };
        Ok(SegmentView { segment, bounds })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Ten thousand logs that nobody touches are ten megabytes at most, the map that holds them and all.
    #[test]
    fn a_log_nobody_touches_is_small() {
        assert!(size_of::<PartitionLog>() <= 768, "{} bytes", size_of::<PartitionLog>());
    }
}
