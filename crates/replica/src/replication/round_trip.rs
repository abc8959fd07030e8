//! Measures the round trip to a node of another site, with one ping at a time on the connection for records.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

const SAMPLES_KEPT: usize = 30;

#[derive(Default)]
pub(super) struct Pings {
    /// A ping of the leader, or the follower's answer, waits to be sent.
    is_due: bool,
    sent_at: Option<Instant>,
    samples: VecDeque<Duration>,
}

impl Pings {
    /// Asks for a ping, unless one is on its way.
    pub(super) fn request(&mut self) {
        self.is_due = self.sent_at.is_none();
    }

    /// Returns whether a ping is to be sent. Only a leader `is_timed`.
    pub(super) fn take_due(&mut self, is_timed: bool) -> bool {
        let is_due = std::mem::take(&mut self.is_due);
        if is_due && is_timed {
            self.sent_at = Some(Instant::now());
        }
        is_due
    }

    pub(super) fn on_answer(&mut self) {
        if let Some(sent_at) = self.sent_at.take() {
            self.samples.push_front(sent_at.elapsed());
            self.samples.truncate(SAMPLES_KEPT);
        }
    }

    /// Returns the shortest recent round trip: the longer ones have waited behind records.
    pub(super) fn round_trip(&self) -> Option<Duration> {
        self.samples.iter().min().copied()
    }
}
