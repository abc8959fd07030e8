//! Lets the requests of streaming producers share a commit (ADR 0007).
//!
//! A producer with a few requests in flight sends the next ones as soon as it has its responses. If a commit begins with the
//! first of them, the others need a second one, and the two groups stay apart from then on. So the next commit waits briefly
//! for as many bytes as were in flight. It stops waiting for producers that send at their own pace.
//!
//! No choice here can lose a record: each only trades latency against processor time.

use super::commits::{BRIEF_BYTES, STREAMING_BYTES_MIN};

/// The longest wait after the end of a commit.
pub const WAIT_US_MAX: u64 = 2_000;
/// With so many bytes in flight, commits gain little from being larger, and need their overlap.
const IN_FLIGHT_BYTES_MAX: u64 = BRIEF_BYTES;

/// A wait in vain outweighs so many that save a commit.
const MISS_WEIGHT: u32 = 4;
/// At this balance commits do not wait for a while. The pause doubles until so many waits in a row have saved one.
const BALANCE_MAX: u32 = 32;
const PAUSE_US_MIN: u64 = 100_000;
const PAUSE_US_MAX: u64 = 10_000_000;

/// The effect of a reactor's request for a commit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Request {
    /// The reactor has to ask a commit thread.
    Refused,
    /// The gathering thread commits again within [`WAIT_US_MAX`] of the end of its commit.
    Deferred,
    /// The wait is over, and the reactor has to wake the gathering thread.
    Completes,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Phase {
    #[default]
    Off,
    Committing,
    Waiting {
        expected_bytes: u64,
    },
    Ready {
        /// The wait has joined requests that came apart, and so has saved a commit.
        has_gathered: bool,
    },
}

/// See the module. One thread at a time calls [`Gathering::begin`], [`Gathering::end_commit`] and [`Gathering::end`].
#[derive(Debug, Default)]
pub struct Gathering {
    phase: Phase,
    has_request: bool,
    /// The most that was unwritten at a request during the commit. Once that has ended, answered producers add to it again.
    in_flight_bytes: u64,
    balance: u32,
    hits: u32,
    pause_us: u64,
    paused_until_us: u64,
}

impl Gathering {
    /// Returns whether the thread that begins a commit now gathers the next one.
    pub fn begin(&mut self, now_us: u64) -> bool {
        let begins = self.phase == Phase::Off && now_us >= self.paused_until_us;
        if begins {
            (self.phase, self.in_flight_bytes) = (Phase::Committing, 0);
        }
        begins
    }

    /// Notes a request for a commit. `unwritten_bytes` wait or are in a commit; with none, the entries are in the page cache
    /// and need only a sync. `has_small_entry`: one of them is below [`STREAMING_BYTES_MIN`].
    pub fn request(&mut self, unwritten_bytes: u64, has_small_entry: bool) -> Request {
        self.in_flight_bytes = self.in_flight_bytes.max(unwritten_bytes);
        let is_urgent = has_small_entry || !(1..IN_FLIGHT_BYTES_MAX).contains(&unwritten_bytes);
        let request = match self.phase {
            Phase::Off => Request::Refused,
            Phase::Committing if is_urgent => Request::Refused,
            Phase::Waiting { expected_bytes } if is_urgent || unwritten_bytes >= expected_bytes => {
                self.phase = Phase::Ready { has_gathered: self.has_request && unwritten_bytes >= expected_bytes };
                Request::Completes
            }
            Phase::Committing | Phase::Waiting { .. } | Phase::Ready { .. } => Request::Deferred,
        };
        self.has_request |= request != Request::Refused;
        request
    }

    /// Notes the end of the commit, behind which `unwritten_bytes` have come.
    pub fn end_commit(&mut self, committed_bytes: u64, unwritten_bytes: u64, now_us: u64) {
        let in_flight_bytes = self.in_flight_bytes.max(committed_bytes);
        // Batches vary in size.
        let expected_bytes = in_flight_bytes - in_flight_bytes / 8;
        let is_worth = committed_bytes >= STREAMING_BYTES_MIN && unwritten_bytes < expected_bytes;
        self.phase = Phase::Off;
        if in_flight_bytes >= IN_FLIGHT_BYTES_MAX {
            self.note_miss(now_us);
        } else if is_worth {
            self.phase = Phase::Waiting { expected_bytes };
        }
    }

    /// Returns whether the gathering thread should go on waiting, up to [`WAIT_US_MAX`].
    pub fn waits(&self) -> bool {
        matches!(self.phase, Phase::Waiting { .. })
    }

    /// Ends the wait. Returns whether the thread has taken over a request, and so has to commit again.
    pub fn end(&mut self, now_us: u64) -> bool {
        match core::mem::take(&mut self.phase) {
            Phase::Waiting { .. } => self.note_miss(now_us),
            Phase::Ready { has_gathered: true } => {
                (self.balance, self.hits) = (self.balance.saturating_sub(1), self.hits.saturating_add(1));
                if self.hits >= BALANCE_MAX {
                    self.pause_us = 0;
                }
            }
            Phase::Off | Phase::Committing | Phase::Ready { has_gathered: false } => {}
        }
        core::mem::take(&mut self.has_request)
    }

    fn note_miss(&mut self, now_us: u64) {
        (self.balance, self.hits) = (self.balance + MISS_WEIGHT, 0);
        if self.balance >= BALANCE_MAX {
            self.pause_us = (2 * self.pause_us).clamp(PAUSE_US_MIN, PAUSE_US_MAX);
            (self.balance, self.paused_until_us) = (0, now_us + self.pause_us);
        }
    }
}
