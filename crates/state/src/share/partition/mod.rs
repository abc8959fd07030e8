//! A share partition: the delivery state of one partition for one share group, kept by the partition's leader.
//!
//! ```text
//!              acquire                 accept
//! Available ────────────▶ Acquired ────────────▶ Acknowledged
//!     ▲                     │  │       reject
//!     └─────────────────────┘  └───────────────▶ Archived
//!      release, lock expiry, end of the session (Archived at the delivery limit)
//! ```

mod acknowledge;
mod acquire;
#[cfg(test)]
mod tests;

use alloc::collections::VecDeque;

pub use acknowledge::{AcknowledgeError, AcknowledgeType, Acknowledgement};
pub use acquire::{Acquired, Acquisition, LogBatch};

use super::{DeliveryState, Holder, Progress};
use crate::ids::Offset;
use crate::metadata::configs::ShareGroupSettings;

/// The records in flight. Times are milliseconds of a clock that does not run backwards.
#[derive(Debug)]
pub struct SharePartition {
    start_offset: Offset,
    /// One slot for each offset from the start offset on. The first is never complete.
    window: VecDeque<Slot>,
    version: u64,
    counts: Counts,
}

/// Records by the event that they had.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub struct Counts {
    pub delivered: u64,
    pub accepted: u64,
    pub released: u64,
    pub rejected: u64,
    pub renewed: u64,
    pub expired: u64,
    /// Archived at the delivery limit.
    pub exhausted: u64,
}

#[derive(Clone, Copy, Debug)]
struct Slot {
    state: DeliveryState,
    /// Only on an available record.
    lock: Option<Lock>,
    delivery_count: i16,
    /// The size of the run of records that this one was first delivered in, and how many of them follow it.
    run_records: u16,
    run_records_after: u16,
}

#[derive(Clone, Copy, Debug)]
struct Lock {
    holder: Holder,
    deadline_ms: i64,
}

impl SharePartition {
    /// Continues from stored progress. No record is locked.
    pub fn restore(progress: &Progress) -> Self {
        let start_offset = progress.start_offset();
        let mut partition =
            SharePartition { start_offset, window: VecDeque::new(), version: 0, counts: Counts::default() };
        for range in progress.ranges() {
            for offset in range.first_offset..=range.last_offset {
                let slot = partition.slot_mut(offset);
                (slot.state, slot.delivery_count) = (range.state, range.delivery_count);
                slot.set_run(offset, range.first_offset, range.last_offset);
            }
        }
        partition.advance();
        partition
    }

    /// Returns the state to store. A delivery that has not ended is not counted.
    pub fn progress(&self) -> Progress {
        let stored = |slot: &Slot| (slot.state, slot.delivery_count - i16::from(slot.lock.is_some()));
        Progress::of_offsets(self.start_offset, self.window.iter().map(stored))
    }

    /// Starts at 0 and grows whenever [`SharePartition::progress`] changes.
    pub fn version(&self) -> u64 {
        self.version
    }

    /// Returns the events since the last call.
    pub fn take_counts(&mut self) -> Counts {
        core::mem::take(&mut self.counts)
    }

    /// Returns the number of locked records.
    pub fn locked_records(&self) -> usize {
        self.window.iter().filter(|slot| slot.lock.is_some()).count()
    }

    /// Returns the time at which the next lock expires.
    pub fn next_deadline_ms(&self) -> Option<i64> {
        self.window.iter().filter_map(|slot| Some(slot.lock?.deadline_ms)).min()
    }

    /// Releases the records whose locks have expired.
    pub fn expire_locks(&mut self, settings: &ShareGroupSettings, now_ms: i64) {
        self.counts.expired += self.release_where(settings, |lock| lock.deadline_ms <= now_ms);
    }

    /// Releases the records of a member whose session has ended.
    pub fn release_all(&mut self, holder: Holder, settings: &ShareGroupSettings) {
        self.counts.released += self.release_where(settings, |lock| lock.holder == holder);
    }

    /// Moves the start offset forward to `offset`: the log has no records before it.
    pub fn skip_to(&mut self, offset: Offset) {
        if offset > self.start_offset {
            self.window.drain(..self.index(offset).min(self.window.len()));
            self.start_offset = offset;
            self.version += 1;
            self.advance();
        }
    }

    fn release_where(&mut self, settings: &ShareGroupSettings, ends: impl Fn(Lock) -> bool) -> u64 {
        let mut released = 0;
        for slot in self.window.iter_mut().filter(|slot| slot.lock.is_some_and(&ends)) {
            slot.release(settings, &mut self.counts);
            released += 1;
        }
        self.version += released;
        self.advance();
        released
    }

    /// Moves the start offset past the complete records.
    fn advance(&mut self) {
        let complete = self.window.iter().take_while(|slot| slot.is_complete()).count();
        self.window.drain(..complete);
        self.start_offset += complete as i64;
        if self.window.is_empty() {
            self.window.shrink_to_fit();
        }
    }

    fn end_offset(&self) -> Offset {
        self.start_offset + self.window.len() as i64
    }

    fn index(&self, offset: Offset) -> usize {
        usize::try_from(offset - self.start_offset).unwrap_or(usize::MAX)
    }

    fn slot(&self, offset: Offset) -> Slot {
        self.window.get(self.index(offset)).copied().unwrap_or(Slot::UNDELIVERED)
    }

    /// Extends the window to `offset` if necessary.
    fn slot_mut(&mut self, offset: Offset) -> &mut Slot {
        let index = self.index(offset);
        if index >= self.window.len() {
            self.window.resize(index + 1, Slot::UNDELIVERED);
        }
        &mut self.window[index]
    }
}

impl Slot {
    const UNDELIVERED: Slot =
        Slot { state: DeliveryState::Available, lock: None, delivery_count: 0, run_records: 0, run_records_after: 0 };

    fn is_complete(&self) -> bool {
        self.state != DeliveryState::Available
    }

    fn is_free(&self) -> bool {
        !self.is_complete() && self.lock.is_none()
    }

    fn complete(&mut self, state: DeliveryState) {
        (self.state, self.lock) = (state, None);
    }

    fn release(&mut self, settings: &ShareGroupSettings, counts: &mut Counts) {
        self.lock = None;
        if self.delivery_count >= settings.delivery_count_limit {
            self.state = DeliveryState::Archived;
            counts.exhausted += 1;
        }
    }

    fn set_run(&mut self, offset: Offset, first_offset: Offset, last_offset: Offset) {
        self.run_records = u16::try_from(last_offset - first_offset + 1).unwrap_or(u16::MAX);
        self.run_records_after = u16::try_from(last_offset - offset).unwrap_or(u16::MAX);
    }
}

impl Lock {
    fn new(holder: Holder, settings: &ShareGroupSettings, now_ms: i64) -> Self {
        Lock { holder, deadline_ms: now_ms + i64::from(settings.record_lock_duration_ms) }
    }
}

impl core::ops::AddAssign for Counts {
    fn add_assign(&mut self, more: Counts) {
        self.delivered += more.delivered;
        self.accepted += more.accepted;
        self.released += more.released;
        self.rejected += more.rejected;
        self.renewed += more.renewed;
        self.expired += more.expired;
        self.exhausted += more.exhausted;
    }
}
