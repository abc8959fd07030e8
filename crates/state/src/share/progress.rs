//! The durable part of a share partition: the outcome of each delivery that has ended.
//!
//! ```text
//!   start offset          window offset
//!   v                     v
//!   W . . . D . . . . W . A . W . . A          W waits   D awaits its dead letter
//!   '----- parked ------' '--- ranges ---'     A available   . complete
//! ```
//! The window moves past a record that waits or awaits its dead letter, so that it holds up no other. Such a record is
//! *parked*. All other offsets before the window are complete.

use alloc::vec::Vec;
use core::cmp::Reverse;

use super::{PARKED_RECORDS_MAX, WINDOW_OFFSETS_MAX};
use crate::ids::{OFFSET_MAX, Offset, TimestampMs};
use crate::rule::{Rule, upheld};

/// The stored state of a record, from the least to the most advanced. Locks are not stored: an acquired record counts
/// as available.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum DeliveryState {
    Available,
    /// A member accepted the record.
    Acknowledged,
    /// The group has given the record up, and its dead letter is not written yet (KIP-1191).
    Archiving(Cause),
    /// The record was given up, or is not for consumers.
    Archived,
}

/// Why a group has given a record up.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Cause {
    Rejected,
    /// It reached the delivery limit.
    Exhausted,
    /// A delivery had failed, and retention deleted the record before the next one.
    Deleted,
}

/// The stored state of one record.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Status {
    pub state: DeliveryState,
    pub delivery_count: i16,
    /// The time since the Unix epoch until which an available record waits, or 0.
    pub due_ms: TimestampMs,
}

/// Consecutive offsets with the same status.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct StateRange {
    pub first_offset: Offset,
    /// Inclusive.
    pub last_offset: Offset,
    pub status: Status,
}

/// How far a share group has processed a partition.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Progress {
    parked: Vec<(Offset, Status)>,
    window_offset: Offset,
    ranges: Vec<StateRange>,
    dead_count: i64,
    loss: Loss,
}

/// The offsets that left the log before the group had finished them. All numbers only grow, until a reset.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub struct Loss {
    /// Counted by the leader.
    pub deleted: i64,
    /// The value of `deleted` when an operator last accepted the loss.
    pub accepted: i64,
    /// Follows the last record that was locked when the leader counted. Such a record is counted only if it fails.
    pub counted_offset: Offset,
    /// No leader counts the offsets from `counted_offset` to this one: they were counted, or hold no job.
    pub counted_end_offset: Offset,
}

impl Loss {
    /// Returns the number of deleted offsets that the status reports.
    pub fn unaccepted(self) -> i64 {
        self.deleted.saturating_sub(self.accepted).max(0)
    }

    fn merged(self, other: Loss) -> Loss {
        Loss {
            deleted: self.deleted.max(other.deleted),
            accepted: self.accepted.max(other.accepted),
            counted_offset: self.counted_offset.max(other.counted_offset),
            counted_end_offset: self.counted_end_offset.max(other.counted_end_offset),
        }
    }
}

impl DeliveryState {
    /// True if nothing remains to be done for the record.
    pub fn is_complete(self) -> bool {
        matches!(self, DeliveryState::Acknowledged | DeliveryState::Archived)
    }

    /// True if the record awaits its dead letter.
    pub fn is_archiving(self) -> bool {
        matches!(self, DeliveryState::Archiving(_))
    }
}

impl Status {
    const UNDELIVERED: Status = Status { state: DeliveryState::Available, delivery_count: 0, due_ms: 0 };

    /// True if the record waits for its next delivery.
    pub fn is_waiting(self) -> bool {
        self.due_ms != 0
    }

    /// A wait that has ended is more advanced than one that goes on.
    fn most_advanced(self, other: Status) -> Status {
        core::cmp::max_by_key(self, other, |status| (status.state, status.delivery_count, Reverse(status.due_ms)))
    }

    fn is_valid(self) -> bool {
        self.delivery_count >= 0 && self.due_ms >= 0 && (self.state == DeliveryState::Available || !self.is_waiting())
    }
}

impl Progress {
    /// Returns `None` unless the ranges are in order, disjoint and within the window that begins at a valid offset.
    pub fn new(window_offset: Offset, ranges: Vec<StateRange>) -> Option<Self> {
        if !(0..OFFSET_MAX).contains(&window_offset) {
            return None;
        }
        let mut free = window_offset..window_offset + WINDOW_OFFSETS_MAX as i64;
        for range in &ranges {
            let fits =
                free.contains(&range.first_offset) && (range.first_offset..free.end).contains(&range.last_offset);
            if !fits || !range.status.is_valid() {
                return None;
            }
            free.start = range.last_offset + 1;
        }
        Some(Progress { parked: Vec::new(), window_offset, ranges, dead_count: 0, loss: Loss::default() })
    }

    /// Returns `None` unless the records are few enough, in order, before the window and not complete.
    pub fn with_parked(self, parked: Vec<(Offset, Status)>) -> Option<Self> {
        let fits = |&(offset, status): &(Offset, Status)| {
            (0..self.window_offset).contains(&offset) && status.is_valid() && !status.state.is_complete()
        };
        let is_valid = parked.len() <= PARKED_RECORDS_MAX
            && parked.is_sorted_by(|one, next| one.0 < next.0)
            && parked.iter().all(fits);
        is_valid.then_some(Progress { parked, ..self })
    }

    /// Replaces [`Progress::dead_count`].
    pub fn with_dead_count(self, dead_count: i64) -> Self {
        Progress { dead_count: dead_count.max(0), ..self }
    }

    /// Replaces [`Progress::loss`].
    pub fn with_loss(self, loss: Loss) -> Self {
        Progress { loss, ..self }
    }

    /// Returns the progress with its loss accepted. Merged with a later one, it accepts no later deletion.
    pub fn with_accepted_loss(self) -> Self {
        let loss = Loss { accepted: self.loss.deleted, ..self.loss };
        self.with_loss(loss)
    }

    /// Returns the progress in a log that has lost its records from `end_offset` on. New records take these offsets.
    pub fn truncated(mut self, end_offset: Offset) -> Self {
        self.parked.retain(|(offset, _)| *offset < end_offset);
        self.ranges.retain(|range| range.first_offset < end_offset);
        self.ranges.iter_mut().for_each(|range| range.last_offset = range.last_offset.min(end_offset - 1));
        for offset in [&mut self.window_offset, &mut self.loss.counted_offset, &mut self.loss.counted_end_offset] {
            *offset = end_offset.min(*offset);
        }
        self
    }

    /// Builds the progress from the parked records, and the status of each offset from `window_offset` on.
    pub(super) fn of_offsets(
        parked: Vec<(Offset, Status)>,
        window_offset: Offset,
        offsets: impl Iterator<Item = Status>,
    ) -> Self {
        let mut progress = Progress { parked, window_offset, ranges: Vec::new(), dead_count: 0, loss: Loss::default() };
        for (offset, status) in (window_offset..).zip(offsets) {
            match progress.ranges.last_mut() {
                _ if status == Status::UNDELIVERED => {}
                None if status.state.is_complete() && offset == progress.window_offset => progress.window_offset += 1,
                Some(last) if (last.last_offset + 1, last.status) == (offset, status) => last.last_offset = offset,
                _ => progress.ranges.push(StateRange { first_offset: offset, last_offset: offset, status }),
            }
        }
        progress
    }

    /// All records before this offset are complete.
    pub fn start_offset(&self) -> Offset {
        self.parked.first().map_or(self.window_offset, |(offset, _)| *offset)
    }

    /// Before this offset, only the parked records are not complete.
    pub fn window_offset(&self) -> Offset {
        self.window_offset
    }

    /// In the order of their offsets.
    pub fn parked(&self) -> &[(Offset, Status)] {
        &self.parked
    }

    /// In the order of their offsets. An offset of the window that is in no range has not been delivered.
    pub fn ranges(&self) -> &[StateRange] {
        &self.ranges
    }

    /// Returns the number of records that the group has given up and archived, since its last reset.
    pub fn dead_count(&self) -> i64 {
        self.dead_count
    }

    /// Returns the unfinished offsets that were deleted since the group's last reset.
    pub fn loss(&self) -> Loss {
        self.loss
    }

    /// Returns the number of complete offsets after the start offset (KIP-1226).
    pub fn complete_count(&self) -> i64 {
        let between_parked = self.window_offset - self.start_offset() - self.parked.len() as i64;
        between_parked + self.count(|status| status.state.is_complete())
    }

    /// Returns the first offset that may still be delivered, and the number of later ones that will not be.
    pub fn first_deliverable(&self) -> (Offset, i64) {
        let mut available =
            self.parked.iter().filter(|(_, status)| status.state == DeliveryState::Available).peekable();
        let offset = available.peek().map_or(self.window_offset, |(offset, _)| *offset);
        let ended = self.ranges.iter().filter(|range| range.status.state != DeliveryState::Available);
        let in_window: i64 = ended.map(|range| range.last_offset - range.first_offset + 1).sum();
        (offset, self.window_offset - offset - available.count() as i64 + in_window)
    }

    /// Returns the number of records that wait for their next delivery.
    pub fn waiting_count(&self) -> i64 {
        self.count(Status::is_waiting)
    }

    /// Returns the number of records that await their dead letter.
    pub fn archiving_count(&self) -> i64 {
        self.count(|status| status.state.is_archiving())
    }

    /// True if the leader has work to do, even without a member.
    pub fn has_pending(&self) -> bool {
        self.count(|status| status.is_waiting() || status.state.is_archiving()) > 0
    }

    /// Returns the more advanced status of each offset, so that a late or repeated write undoes nothing.
    pub fn merged(&self, other: &Progress) -> Progress {
        let (behind, ahead) = if self.window_offset <= other.window_offset { (self, other) } else { (other, self) };
        let merge_parked = |&(offset, status): &(Offset, Status)| match behind.status_if_open(offset) {
            Some(known) => Some((offset, status.most_advanced(known))),
            None => (!upheld(Rule::LateWritesReviveNoRecord)).then_some((offset, status)),
        };
        let (window_offset, mut offsets) = (ahead.window_offset, Vec::new());
        for range in self.ranges.iter().chain(&other.ranges).filter(|range| range.last_offset >= window_offset) {
            let first = (range.first_offset - window_offset).max(0) as usize;
            let end = (range.last_offset - window_offset) as usize + 1;
            offsets.resize(end.max(offsets.len()), Status::UNDELIVERED);
            for known in &mut offsets[first..end] {
                *known = range.status.most_advanced(*known);
            }
        }
        let parked = ahead.parked.iter().filter_map(merge_parked).collect();
        Progress::of_offsets(parked, window_offset, offsets.into_iter())
            .with_dead_count(self.dead_count.max(other.dead_count))
            .with_loss(self.loss.merged(other.loss))
    }

    /// Returns `None` for a complete offset.
    fn status_if_open(&self, offset: Offset) -> Option<Status> {
        if offset < self.window_offset {
            let index = self.parked.binary_search_by_key(&offset, |(offset, _)| *offset).ok()?;
            return Some(self.parked[index].1);
        }
        let range = self.ranges.get(self.ranges.partition_point(|range| range.last_offset < offset));
        let status =
            range.filter(|range| range.first_offset <= offset).map_or(Status::UNDELIVERED, |range| range.status);
        (!status.state.is_complete()).then_some(status)
    }

    fn count(&self, counts: impl Fn(Status) -> bool) -> i64 {
        let ranges = self.ranges.iter().filter(|range| counts(range.status));
        let in_window: i64 = ranges.map(|range| range.last_offset - range.first_offset + 1).sum();
        in_window + self.parked.iter().filter(|(_, status)| counts(*status)).count() as i64
    }
}
