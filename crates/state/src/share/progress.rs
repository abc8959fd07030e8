//! The durable part of a share partition: the start offset, and the outcome of each delivery after it that has ended.

use alloc::vec::Vec;

use super::WINDOW_OFFSETS_MAX;
use crate::ids::{OFFSET_MAX, Offset};

/// The stored state of a record. Locks are not stored: an acquired record counts as available.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum DeliveryState {
    Available = 0,
    /// A member accepted the record.
    Acknowledged = 2,
    /// The record was rejected, reached the delivery limit, or is not for consumers.
    Archived = 4,
}

/// Consecutive offsets with the same state and delivery count.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct StateRange {
    pub first_offset: Offset,
    /// Inclusive.
    pub last_offset: Offset,
    pub state: DeliveryState,
    pub delivery_count: i16,
}

/// How far a share group has processed a partition.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Progress {
    start_offset: Offset,
    ranges: Vec<StateRange>,
}

impl DeliveryState {
    /// Returns the state with this number in Kafka's records and requests.
    pub fn from_code(code: i8) -> Option<Self> {
        [Self::Available, Self::Acknowledged, Self::Archived].into_iter().find(|state| *state as i8 == code)
    }
}

impl Progress {
    /// Returns `None` unless the ranges are in order, disjoint and within the window after a valid start offset.
    pub fn new(start_offset: Offset, ranges: Vec<StateRange>) -> Option<Self> {
        if !(0..OFFSET_MAX).contains(&start_offset) {
            return None;
        }
        let mut free = start_offset..start_offset + WINDOW_OFFSETS_MAX as i64;
        for range in &ranges {
            let fits =
                free.contains(&range.first_offset) && (range.first_offset..free.end).contains(&range.last_offset);
            if !fits || range.delivery_count < 0 {
                return None;
            }
            free.start = range.last_offset + 1;
        }
        Some(Progress { start_offset, ranges })
    }

    /// Builds the progress from the state and delivery count of each offset from `start_offset` on.
    pub(super) fn of_offsets(start_offset: Offset, offsets: impl Iterator<Item = (DeliveryState, i16)>) -> Self {
        let mut progress = Progress { start_offset, ranges: Vec::new() };
        for (offset, (state, delivery_count)) in (start_offset..).zip(offsets) {
            match progress.ranges.last_mut() {
                _ if (state, delivery_count) == UNDELIVERED => {}
                None if state != DeliveryState::Available && offset == progress.start_offset => {
                    progress.start_offset += 1;
                }
                Some(last)
                    if (last.last_offset + 1, last.state, last.delivery_count) == (offset, state, delivery_count) =>
                {
                    last.last_offset = offset;
                }
                _ => progress.ranges.push(StateRange {
                    first_offset: offset,
                    last_offset: offset,
                    state,
                    delivery_count,
                }),
            }
        }
        progress
    }

    /// No record before this offset is delivered again.
    pub fn start_offset(&self) -> Offset {
        self.start_offset
    }

    /// In the order of their offsets. An offset that is in no range has not been delivered.
    pub fn ranges(&self) -> &[StateRange] {
        &self.ranges
    }

    /// Returns the number of offsets after the start offset that are not delivered again (KIP-1226).
    pub fn complete_count(&self) -> i32 {
        let complete = self.ranges.iter().filter(|range| range.state != DeliveryState::Available);
        complete.map(|range| (range.last_offset - range.first_offset + 1) as i32).sum()
    }

    /// Returns the more advanced state of each offset, so that a late or repeated write undoes nothing.
    pub fn merged(&self, other: &Progress) -> Progress {
        let start_offset = self.start_offset.max(other.start_offset);
        let mut offsets = Vec::new();
        for range in self.ranges.iter().chain(&other.ranges).filter(|range| range.last_offset >= start_offset) {
            let first = (range.first_offset - start_offset).max(0) as usize;
            let end = (range.last_offset - start_offset) as usize + 1;
            offsets.resize(end.max(offsets.len()), UNDELIVERED);
            for known in &mut offsets[first..end] {
                *known = (range.state, range.delivery_count).max(*known);
            }
        }
        Progress::of_offsets(start_offset, offsets.into_iter())
    }
}

const UNDELIVERED: (DeliveryState, i16) = (DeliveryState::Available, 0);
