//! The pauses between the attempts at one request or task, until a deadline.

use std::time::Duration;

use tokio::time::{Instant, sleep};

pub(crate) const PAUSE_MIN: Duration = Duration::from_millis(50);
pub(crate) const PAUSE_MAX: Duration = Duration::from_secs(1);

/// Doubles the pause after each attempt. The caller decides which errors are worth another one.
#[derive(Debug)]
pub struct Retry {
    pub(crate) deadline: Instant,
    pause: Duration,
}

impl Retry {
    /// Allows attempts for `limit` from now.
    pub fn within(limit: Duration) -> Retry {
        Retry { deadline: Instant::now() + limit, pause: PAUSE_MIN }
    }

    /// Returns whether the next pause would reach the deadline.
    pub fn is_over(&self) -> bool {
        Instant::now() + self.pause >= self.deadline
    }

    /// Waits until the next attempt is due.
    pub async fn pause(&mut self) {
        sleep(self.pause).await;
        self.pause = (self.pause * 2).min(PAUSE_MAX);
    }
}
