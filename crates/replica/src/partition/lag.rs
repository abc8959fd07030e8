//! The lag of a consumer group in a partition.
//!
//! A consumer commits the offset after the last record that it got. Transaction markers, aborted records and empty batches
//! may follow there, which it never commits. So the lag begins at the first record after these.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use chronik_controller::messages::OffsetLag;
use chronik_log::ReadRequest;
use chronik_log::batch::batches;
use chronik_log::disk::{IoClass, from_cache_only};
use chronik_runtime::clock::now_ms;
use chronik_runtime::readers::on_reader_thread;
use chronik_state::ids::{LeaderEpoch, LogId, Offset};
use chronik_state::partition::producers::AbortedRanges;
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::Partition;
use super::registry::PartitionRegistry;

/// So many offsets at the end of a log may all be markers: one for each producer whose transaction ended there.
const MARKERS_MAX: i64 = 256;
/// A step reads so much. A larger batch is neither a marker nor empty.
const STEP_BYTES: usize = 4096;
const STEPS_ON_EVENT_LOOP: usize = 2;
const STEPS_ON_READER: usize = 4096;
const READ_WITHIN: Duration = Duration::from_millis(500);
const SEARCHES_KEPT: usize = 8;

/// A disk that hangs keeps these permits, and delays no further scrape.
static DISK_READS: Semaphore = Semaphore::const_new(4);

/// The last searches that needed the disk, so that idle groups cost no further reads.
#[derive(Default)]
pub(super) struct Searches(Mutex<VecDeque<Search>>);

/// A search for the first record at or after `from`.
#[derive(Clone, Copy)]
struct Search {
    /// In another epoch, the log may have been truncated.
    leader_epoch: LeaderEpoch,
    from: Offset,
    /// No record lies before this offset.
    reached: Offset,
    /// A record lies there, and no abort can take it away.
    is_final: bool,
}

impl PartitionRegistry {
    /// Returns [`Partition::group_lag_as_leader`], and unknown without a replica.
    pub async fn group_lag_as_leader(&self, log: LogId, offset: Offset) -> OffsetLag {
        let Some(partition) = self.partition(log) else { return OffsetLag::default() };
        partition.group_lag_as_leader(offset).await
    }
}

impl Partition {
    /// The lag of a group that has committed `offset`, by what this replica has. It is unknown if the log cannot be read in time.
    pub async fn group_lag(self: &Arc<Self>, offset: Offset) -> OffsetLag {
        // Records that were deleted meanwhile cannot be read any more.
        let (from, end_offset) = (offset.max(self.start_offset()), self.high_watermark());
        let Some(next) = self.first_record(from, end_offset).await else { return OffsetLag::default() };
        let records = end_offset.saturating_sub(next).max(0).unsigned_abs();
        let rest = if records > 0 { self.behind(next) } else { Default::default() };
        let age_ms = rest.since_ms.map_or(0, |since_ms| (now_ms() - since_ms).max(0).unsigned_abs());
        let is_beyond_end = offset > self.log.log_end_offset();
        OffsetLag { is_known: true, records, bytes: rest.bytes, age_ms, is_beyond_end }
    }

    /// The same, and unknown where this node does not lead the partition, or does not know its high watermark yet.
    pub async fn group_lag_as_leader(self: &Arc<Self>, offset: Offset) -> OffsetLag {
        let knows = self.epoch_as_leader().is_some() && self.high_watermark_is_known();
        if knows { self.group_lag(offset).await } else { OffsetLag::default() }
    }

    /// Returns the offset at which the lag begins. Only a group that may have no lag is worth a read from the disk.
    async fn first_record(self: &Arc<Self>, from: Offset, end_offset: Offset) -> Option<Offset> {
        if from >= end_offset || from < self.log.log_start_offset() {
            return Some(from);
        }
        let (has_transactions, ends_with_abort) = self.log.with_producers(|producers| {
            let aborted = producers.aborted(end_offset - MARKERS_MAX, end_offset).next();
            (producers.aborted_index().is_some(), aborted.is_some())
        });
        // A mirror has empty batches in the place of aborted transactions.
        let may_be_none = end_offset - from <= MARKERS_MAX || ends_with_abort || self.settings().mirror_link.is_some();
        if !may_be_none && !has_transactions {
            return Some(from);
        }
        let leader_epoch = self.leader_epoch();
        let is_same = move |search: &Search| (search.leader_epoch, search.from) == (leader_epoch, from);
        let kept = self.used.get().and_then(|used| used.searches.0.lock().iter().copied().find(is_same));
        let mut search = kept.unwrap_or(Search { leader_epoch, from, reached: from, is_final: false });
        if from_cache_only(|| self.search(&mut search, end_offset, STEPS_ON_EVENT_LOOP)).is_some() || !may_be_none {
            return Some(search.reached);
        }
        let (partition, permit) = (Arc::clone(self), DISK_READS.try_acquire().ok()?);
        let read = on_reader_thread(IoClass::ColdRead, move || {
            let (_permit, found) = (permit, partition.search(&mut search, end_offset, STEPS_ON_READER));
            let mut kept = partition.used.get_or_init(Box::default).searches.0.lock();
            kept.retain(|other| !is_same(other));
            kept.truncate(SEARCHES_KEPT - 1);
            kept.push_front(search);
            found
        });
        Box::pin(timeout(READ_WITHIN, read)).await.ok()?
    }

    /// Continues a search, and returns the offset of the record, or the end. Returns none if a read fails or the steps are used up.
    fn search(&self, search: &mut Search, end_offset: Offset, steps: usize) -> Option<Offset> {
        let stable_offset = self.log.last_stable_offset(end_offset);
        for _ in 0..steps {
            if search.is_final || search.reached >= end_offset {
                return Some(search.reached);
            }
            let offset = search.reached;
            let at_least_one = !self.log.aborted_transactions(offset, offset + 1).ok()?.is_empty();
            let request = ReadRequest { offset, max_bytes: STEP_BYTES, end_offset, at_least_one, now_ms: now_ms() };
            let (outcome, aborted) = self.log.read_with_aborted(request).ok()?;
            let (bytes, aborted) = (outcome.to_vec().ok()?, AbortedRanges::new(aborted));
            for batch in batches(&bytes) {
                let batch = batch.ok()?;
                let is_aborted = aborted.contains(batch.producer_id(), batch.base_offset());
                if !batch.is_control() && batch.record_count() > 0 && !is_aborted {
                    break;
                }
                search.reached = batch.last_offset() + 1;
            }
            if bytes.is_empty() || search.reached < outcome.next_offset {
                search.is_final = search.reached < stable_offset;
                return Some(search.reached);
            }
        }
        None
    }
}
