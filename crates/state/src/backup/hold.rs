//! The hold: a node finishes the markers of the commits that it has begun, and begins no others for a moment.
//!
//! ```text
//!   hold ──no commit is writing──▶ granted ──release──▶ unbroken, if no commit began in between
//! ```
//! While the holds of all coordinators are granted, each transaction has all of its commit markers or none. Aborts need no hold:
//! a restore treats an open transaction as aborted. The time only bounds the delay of commits, and proves nothing.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use crate::ids::TimestampMs;
use crate::rule::{Rule, upheld};

/// The time of a hold, unless the caller asks for another.
pub const HOLD_MS: i64 = 100;
/// The longest hold that a node grants.
pub const HOLD_MS_MAX: i64 = 5_000;
/// A node forgets older holds, whose callers have died.
const HOLDS_MAX: usize = 16;
/// After failures, up to 2⁴ − 1 points are taken without a hold.
const DOUBLINGS_MAX: u32 = 4;

/// The holds and the commit markers of all transaction coordinators on one node.
#[derive(Debug, Default)]
pub struct MarkerGate {
    holds: VecDeque<Hold>,
    holds_total: u64,
    /// The commits that have not started.
    waiting: Vec<Arrival>,
    /// The commits up to this place may be acknowledged. No hold delays them any more.
    acknowledged: Arrival,
    /// The commits whose markers are being written.
    writing: usize,
    started_total: u64,
}

/// The place of a commit among the holds. It waits for no later hold, so overlapping holds cannot starve it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Arrival(u64);

#[derive(Debug)]
struct Hold {
    token: u64,
    number: u64,
    until_ms: TimestampMs,
    /// The value of `started_total` when the hold was granted.
    granted_at: Option<u64>,
}

/// Spaces the holds of one caller while they fail.
#[derive(Debug, Default)]
pub struct HoldBackoff {
    failures: u32,
    points_to_skip: u32,
}

impl MarkerGate {
    /// Begins a hold, and returns the time at which it ends.
    pub fn hold(&mut self, token: u64, duration_ms: i64, now_ms: TimestampMs) -> TimestampMs {
        self.release(token);
        if self.holds.len() == HOLDS_MAX {
            self.holds.pop_front();
        }
        let until_ms = now_ms + duration_ms.clamp(0, HOLD_MS_MAX);
        self.holds.push_back(Hold { token, number: self.holds_total, until_ms, granted_at: None });
        self.holds_total += 1;
        until_ms
    }

    /// Grants a hold if no commit is writing. The driver has loaded all coordinators for which it is to count.
    pub fn grant(&mut self, token: u64) -> bool {
        let owes_markers = self.waiting.iter().any(|arrival| *arrival <= self.acknowledged);
        if owes_markers && upheld(Rule::HoldsWaitForAcknowledgedCommits) {
            return false;
        }
        let is_quiet = self.writing == 0 || !upheld(Rule::HoldsWaitForMarkers);
        let Some(hold) = self.holds.iter_mut().find(|hold| hold.token == token && is_quiet) else { return false };
        hold.granted_at.get_or_insert(self.started_total);
        true
    }

    /// Ends a hold. Returns whether it was granted, and no commit has begun since.
    pub fn release(&mut self, token: u64) -> bool {
        let position = self.holds.iter().position(|hold| hold.token == token);
        let granted_at = position.and_then(|position| self.holds.remove(position)?.granted_at);
        granted_at.is_some_and(|count| count == self.started_total || !upheld(Rule::HoldsAreConfirmed))
    }

    /// A commit is decided. One that `is_inherited` from an earlier coordinator may have markers already, and waits for no hold.
    pub fn arrive(&mut self, is_inherited: bool) -> Arrival {
        let arrival = if is_inherited && upheld(Rule::InheritedMarkersCount) { Arrival(0) } else { self.place() };
        self.waiting.push(arrival);
        arrival
    }

    /// Returns the place of a response that is ready now.
    pub fn place(&self) -> Arrival {
        Arrival(self.holds_total)
    }

    /// Lets a commit write its markers, or returns the time until which it waits at most.
    pub fn start(&mut self, arrival: Arrival, now_ms: TimestampMs) -> Result<(), TimestampMs> {
        self.pass(arrival, now_ms)?;
        self.stop_waiting(arrival);
        self.writing += 1;
        Ok(())
    }

    /// The same for the response to a commit, after which its producer may commit an offset or delete its input.
    pub fn acknowledge(&mut self, arrival: Arrival, now_ms: TimestampMs) -> Result<(), TimestampMs> {
        if upheld(Rule::ResponsesWaitForTheHold) {
            self.pass(arrival, now_ms)?;
        }
        self.acknowledged = self.acknowledged.max(arrival);
        Ok(())
    }

    /// The markers of a started commit are committed, or its coordinator has resigned.
    pub fn finish(&mut self) {
        self.writing -= 1;
    }

    /// Forgets a commit that has not started. The driver calls it when the coordinator resigns.
    pub fn stop_waiting(&mut self, arrival: Arrival) {
        if let Some(position) = self.waiting.iter().rposition(|other| *other == arrival) {
            self.waiting.swap_remove(position);
        }
    }

    /// Breaks the granted holds, unless an earlier hold still lasts.
    fn pass(&mut self, arrival: Arrival, now_ms: TimestampMs) -> Result<(), TimestampMs> {
        let until_ms = self.holds.iter().filter(|hold| hold.number < arrival.0).map(|hold| hold.until_ms).max();
        if let Some(until_ms) = until_ms.filter(|until_ms| now_ms < *until_ms || !upheld(Rule::HoldsEndByThemselves)) {
            return Err(until_ms);
        }
        self.started_total += 1;
        Ok(())
    }
}

impl HoldBackoff {
    /// Returns the time of the next hold. One of 0 ms delays nothing, and is unbroken if no transaction commits.
    pub fn next_ms(&self, hold_ms: i64) -> i64 {
        if self.points_to_skip > 0 && upheld(Rule::FailedHoldsBackOff) { 0 } else { hold_ms }
    }

    /// Takes the outcome of the point for which [`HoldBackoff::next_ms`] was asked.
    pub fn on_point(&mut self, is_unbroken: bool) {
        if is_unbroken {
            *self = HoldBackoff::default();
        } else if self.points_to_skip > 0 {
            self.points_to_skip -= 1;
        } else {
            self.points_to_skip = (1 << self.failures) - 1;
            self.failures = (self.failures + 1).min(DOUBLINGS_MAX);
        }
    }
}
