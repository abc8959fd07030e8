//! A time limit for all questions of a client together, beside the total timeout of each.

use std::time::Duration;

use tokio::time::Instant;

use super::Cluster;
use super::attempts::Attempts;
use crate::Retry;

#[derive(Clone, Copy, Debug)]
pub(super) struct Deadline {
    since: Instant,
    limit: Duration,
}

impl Cluster {
    /// Ends all questions of this client and its clones one total timeout after `since`.
    pub fn set_deadline(&self, since: Instant) {
        self.known().deadline = Some(Deadline { since, limit: self.settings.total_timeout });
    }

    /// Starts the time of the deadline again, for example after a prompt.
    pub fn restart_deadline(&self) {
        if let Some(deadline) = &mut self.known().deadline {
            deadline.since = Instant::now();
        }
    }

    /// Removes the deadline, for work whose duration depends on the amount of data.
    pub fn lift_deadline(&self) {
        self.known().deadline = None;
    }

    /// Returns the longest time for a question that begins now.
    pub fn time_left(&self) -> Duration {
        let left = self.known().deadline.map(|deadline| deadline.limit.saturating_sub(deadline.since.elapsed()));
        left.unwrap_or(Duration::MAX).min(self.settings.total_timeout)
    }

    pub(super) fn attempts(&self) -> Attempts {
        let since = self.known().deadline.map_or_else(Instant::now, |deadline| deadline.since);
        Attempts::new(since, Retry::within(self.time_left()))
    }
}
