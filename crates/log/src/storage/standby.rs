//! Makes room for appends while a background call has stalled (ADR 0123). The caller has the clock, and decides when one has.

use std::sync::atomic::Ordering;

use chronik_state::ids::{LogId, TimestampMs};
use parking_lot::Mutex;

use super::Storage;
use crate::errors::{Fatal, UpkeepError};
use crate::options::TAIL_PASSES;

impl Storage {
    /// Returns whether the tails hold so much that a pass is due, however many logs they have. Takes no lock.
    pub fn tails_are_filling(&self) -> bool {
        self.shared.tail_memory() >= self.shared.tail_memory_max() / TAIL_PASSES
    }

    /// Returns whether the referred batches have reached the same part of their limits. Takes no lock.
    pub fn references_are_filling(&self) -> bool {
        self.shared.references_fill(TAIL_PASSES)
    }

    /// Returns a number that grows whenever a pass or a checkpoint has moved a tail.
    pub fn upkeep_steps(&self) -> u64 {
        self.shared.stalls.upkeep_steps.load(Ordering::Relaxed)
    }

    /// Returns the numbers of the open write and the open sync of referred batches, unless a producer needs that sync.
    pub fn background_segment_calls(&self) -> [Option<u64>; 2] {
        if self.shared.is_awaited() { [None; 2] } else { self.shared.open_segment_calls() }
    }

    /// Notes which of these calls have stalled. Until they end, a log with durable references does not wait for them.
    pub fn note_stalled_segment_calls(&self, calls: [Option<u64>; 2]) {
        for (call, noted) in calls.into_iter().zip(&self.shared.stalls.segment_calls) {
            noted.store(call.unwrap_or(0), Ordering::Relaxed);
        }
    }

    /// Notes whether the stall of upkeep has become a hang. No log has more room than the others then.
    pub fn note_upkeep_hang(&self, hangs: bool) {
        self.shared.stalls.upkeep_hangs.store(hangs, Ordering::Relaxed);
    }

    /// Syncs the other segments and the write-ahead log, in place of a sync that has stalled in one segment.
    ///
    /// # Errors
    /// A sync has failed, and the storage has stopped.
    pub fn sync_beside_stall(&self) -> Result<(), Fatal> {
        self.shared.wal.check()?;
        self.shared.sync_segments_beside_stall()?;
        self.shared.wal.sync_all().map(drop)
    }

    /// Returns whether the write-ahead log needs the early sync of [`Storage::flush`], which would wait for a stalled call.
    pub fn wants_flush_beside_stall(&self) -> bool {
        self.has_unflushed_entries() && self.shared.bypasses_rounds()
    }

    /// Returns whether the tails that are not set aside have used half of their room. Takes no lock.
    pub fn wants_standby_pass(&self) -> bool {
        let (shared, set_aside_bytes) = (&self.shared, self.shared.set_aside_bytes());
        let room_bytes = shared.tail_memory_max_beside_stall().saturating_sub(set_aside_bytes);
        shared.since_start().0 > set_aside_bytes + room_bytes / 2 && !shared.is_full()
    }

    /// Moves all tails without a lock that upkeep may hold. A log whose segments are in use has its tail set aside instead.
    ///
    /// # Errors
    /// As those of [`Storage::upkeep`].
    pub fn standby_pass(&self, now_ms: TimestampMs) -> Result<(), UpkeepError> {
        let (shared, copied) = (&self.shared, Mutex::new(Vec::new()));
        let placed = shared.wal.placed_bytes();
        // The pass makes room for entries that a power cut would take as long as the earlier ones are not durable.
        self.sync_beside_stall()?;
        // A stalled pass has taken its logs from the list of those with a tail.
        let mut logs = self.log_list(self.log_ids());
        logs.retain(|log| log.tail_bytes() > 0);
        let moved = shared.write_side_by_side(&logs, shared.options.writer_threads, &|log| {
            if !log.try_materialise(now_ms)? {
                let copied_lsn = shared.stalls.set_aside.lock().get(&log.id()).copied().unwrap_or(0);
                let end_lsn = log.last_lsn();
                log.set_tail_aside(copied_lsn, end_lsn);
                copied.lock().push((log.id(), end_lsn));
            }
            Ok(())
        });
        shared.stalls.set_aside.lock().extend(copied.into_inner());
        self.count_set_aside();
        moved?;
        shared.moved_at.fetch_max(placed, Ordering::Relaxed);
        self.limit_memory(now_ms);
        Ok(())
    }

    /// Returns whether batches of this log wait for a stalled call, so that it may lack room while others have some.
    pub fn has_stalled(&self, log: LogId) -> bool {
        self.is_set_aside(log)
            || self.shared.bypasses_rounds() && self.log(log).is_some_and(|log| log.has_stalled_references())
    }

    pub(super) fn is_set_aside(&self, log: LogId) -> bool {
        self.shared.set_aside_bytes() > 0 && self.shared.stalls.set_aside.lock().contains_key(&log)
    }

    /// Counts these batches again, and forgets the logs that have none left.
    pub(super) fn count_set_aside(&self) {
        let (mut logs, mut total_bytes) = (self.shared.stalls.set_aside.lock(), 0);
        logs.retain(|id, lsn| {
            let Some(log) = self.log(*id) else { return false };
            let bytes = log.tail_bytes_up_to(*lsn);
            total_bytes += bytes;
            bytes > 0
        });
        self.shared.stalls.set_aside_bytes.store(total_bytes, Ordering::Relaxed);
    }
}
