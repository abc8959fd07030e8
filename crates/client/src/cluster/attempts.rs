//! Attempts at one question, with growing pauses, until a total timeout.

use std::time::Duration;

use tokio::time::{Instant, sleep, timeout_at};

use crate::ClusterError;

pub(super) const BACKOFF_MIN: Duration = Duration::from_millis(50);
pub(super) const BACKOFF_MAX: Duration = Duration::from_secs(1);

pub(super) struct Attempts {
    start: Instant,
    deadline: Instant,
    pause: Duration,
    last: Option<ClusterError>,
}

impl Attempts {
    pub(super) fn new(start: Instant, deadline: Instant) -> Attempts {
        Attempts { start, deadline, pause: BACKOFF_MIN, last: None }
    }

    /// Runs one attempt. Returns what came of the question, or none after a pause if it is to be tried again.
    pub(super) async fn run<T>(
        &mut self,
        attempt: impl Future<Output = Result<T, ClusterError>>,
    ) -> Option<Result<T, ClusterError>> {
        match timeout_at(self.deadline, attempt).await {
            Ok(Err(error)) if error.is_transient() => self.last = Some(error),
            Ok(result) => return Some(result),
            Err(_) => {}
        }
        if Instant::now() + self.pause >= self.deadline {
            let last = Box::new(self.last.take().unwrap_or(ClusterError::Silent));
            return Some(Err(ClusterError::TimedOut { waited: self.start.elapsed(), last }));
        }
        sleep(self.pause).await;
        self.pause = (self.pause * 2).min(BACKOFF_MAX);
        None
    }
}
