//! Attempts at one question, with growing pauses, until a total timeout.

use tokio::time::{Instant, timeout_at};

use crate::{ClusterError, Retry};

pub(super) struct Attempts {
    start: Instant,
    retry: Retry,
    last: Option<ClusterError>,
}

impl Attempts {
    pub(super) fn new(start: Instant, retry: Retry) -> Attempts {
        Attempts { start, retry, last: None }
    }

    /// Runs one attempt. Returns what came of the question, or none after a pause if it is to be tried again.
    pub(super) async fn run<T>(
        &mut self,
        attempt: impl Future<Output = Result<T, ClusterError>>,
    ) -> Option<Result<T, ClusterError>> {
        match timeout_at(self.retry.deadline, attempt).await {
            Ok(Err(error)) if error.is_transient() => self.last = Some(error),
            Ok(result) => return Some(result),
            Err(_) => {}
        }
        if self.retry.is_over() {
            let last = Box::new(self.last.take().unwrap_or(ClusterError::Silent));
            return Some(Err(ClusterError::TimedOut { waited: self.start.elapsed(), last }));
        }
        self.retry.pause().await;
        None
    }
}
