//! How long a partition waits after failures in a row.

use std::time::Duration;

use tokio::time::Instant;

use crate::retry::{PAUSE_MAX, PAUSE_MIN};

/// Failures since the last success. Each doubles the pause before the next attempt.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Backoff(Option<Failing>);

#[derive(Clone, Copy, Debug)]
struct Failing {
    since: Instant,
    retry_at: Instant,
    pause: Duration,
}

impl Backoff {
    /// Notes a failure, and returns for how long there has been nothing else.
    pub(crate) fn fail(&mut self, now: Instant) -> Duration {
        let pause = self.0.map_or(PAUSE_MIN, |failing| (failing.pause * 2).min(PAUSE_MAX));
        let since = self.0.map_or(now, |failing| failing.since);
        self.0 = Some(Failing { since, retry_at: now + pause, pause });
        now - since
    }

    /// Notes that an attempt has been unanswered since `since`, so that this time counts when it fails.
    pub(crate) fn backdate(&mut self, since: Instant) {
        self.0.get_or_insert(Failing { since, retry_at: since, pause: PAUSE_MIN / 2 });
    }

    /// Returns how much of `limit` the failures have left.
    pub(crate) fn time_left(&self, now: Instant, limit: Duration) -> Duration {
        self.0.map_or(limit, |failing| limit.saturating_sub(now - failing.since))
    }

    pub(crate) fn succeed(&mut self) {
        self.0 = None;
    }

    /// When the next attempt is due; none if it is due anyway.
    pub(crate) fn retry_at(&self) -> Option<Instant> {
        self.0.map(|failing| failing.retry_at)
    }

    pub(crate) fn is_due(&self, now: Instant) -> bool {
        self.retry_at().is_none_or(|retry_at| retry_at <= now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_wait_for_the_first_failure_counts() {
        let (mut backoff, start, second) = (Backoff::default(), Instant::now(), Duration::from_secs(1));
        backoff.backdate(start);
        assert_eq!(backoff.fail(start + 4 * second), 4 * second);
        assert_eq!(backoff.retry_at(), Some(start + 4 * second + PAUSE_MIN));
        backoff.backdate(start + 5 * second);
        assert_eq!(backoff.time_left(start + 6 * second, 8 * second), 2 * second);
    }

    #[test]
    fn pauses_grow_up_to_a_limit() {
        let (mut backoff, start) = (Backoff::default(), Instant::now());
        let mut now = start;
        assert!(backoff.is_due(now));
        for expected_ms in [50, 100, 200, 400, 800, 1000, 1000] {
            assert_eq!(backoff.fail(now), now - start);
            let next = backoff.retry_at().expect("it waits");
            assert_eq!((next - now).as_millis(), expected_ms);
            assert!(!backoff.is_due(now) && backoff.is_due(next));
            now = next;
        }
        backoff.succeed();
        assert_eq!(backoff.fail(now), Duration::ZERO);
    }
}
