//! Decides when a node that reaches no metadata leader sends its clients away (ADR 0024).
//!
//! Others lead what it led, and it cannot say who. A client that knows no other node would ask it again and again.

use std::time::Duration;

use tokio::time::Instant;

/// They may come back: by chance, or because there is nobody else. So it is done again, and ever more seldom, but so often.
const AGAIN_WITHIN: Duration = Duration::from_secs(60);

/// The time since a metadata leader answered.
pub(super) struct IsolationTimer {
    first: Duration,
    pause: Duration,
    due: Instant,
    looked: Instant,
}

impl IsolationTimer {
    /// Answered now. Who hears nothing for `session_timeout` is given up by the others, who then have as long to find new leaders.
    pub(super) fn after(session_timeout: Duration, answered: Instant) -> Self {
        let first = 2 * session_timeout;
        IsolationTimer { first, pause: first, due: answered + first, looked: answered }
    }

    /// Answered again.
    pub(super) fn answered(&mut self, now: Instant) {
        (self.pause, self.due, self.looked) = (self.first, now + self.first, now);
    }

    /// Whether clients are to go now. To be asked several times in a session: a process that stood still has not asked anybody meanwhile.
    pub(super) fn is_due(&mut self, now: Instant) -> bool {
        if now.duration_since(self.looked) > self.first / 2 {
            self.answered(now);
        }
        self.looked = now;
        let is_due = now >= self.due;
        if is_due {
            self.pause = (2 * self.pause).min(AGAIN_WITHIN.max(self.first));
            self.due = now + self.pause;
        }
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The seconds in which clients are to go, of those in which it is asked.
    fn due_in(isolation: &mut IsolationTimer, begun: Instant, seconds: std::ops::Range<u64>) -> Vec<u64> {
        seconds.filter(|second| isolation.is_due(begun + Duration::from_secs(*second))).collect()
    }

    #[test]
    fn clients_go_after_two_sessions_and_ever_more_seldom() {
        let begun = Instant::now();
        let mut isolation = IsolationTimer::after(Duration::from_secs(3), begun);
        assert_eq!(due_in(&mut isolation, begun, 0..200), [6, 18, 42, 90, 150]);
        isolation.answered(begun + Duration::from_secs(200));
        assert_eq!(due_in(&mut isolation, begun, 200..220), [206, 218]);
    }

    #[test]
    fn a_process_that_stood_still_asks_first() {
        let begun = Instant::now();
        let mut isolation = IsolationTimer::after(Duration::from_secs(3), begun);
        assert_eq!(due_in(&mut isolation, begun, 0..5), [0_u64; 0]);
        assert_eq!(due_in(&mut isolation, begun, 60..70), [66]);
    }
}
