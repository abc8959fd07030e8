//! Decides when a node that reaches no metadata leader counts as isolated, and when it disconnects its clients (ADR 0024).
//!
//! Other nodes may lead its partitions, and it cannot name them. A client that is connected to no other node would keep asking it.

use std::time::Duration;

use tokio::time::Instant;

/// The longest pause between two disconnections. A client may return by chance, or because no other node runs.
const AGAIN_WITHIN: Duration = Duration::from_secs(60);

/// The time since a metadata leader answered.
pub(super) struct IsolationTimer {
    session_timeout: Duration,
    /// The pause before `due`; none until the node is isolated.
    pause: Option<Duration>,
    due: Instant,
    looked: Instant,
}

impl IsolationTimer {
    /// The other nodes fence this one after `session_timeout`, and then have half as long to elect new leaders.
    pub(super) fn after(session_timeout: Duration, answered: Instant) -> Self {
        IsolationTimer { session_timeout, pause: None, due: answered + session_timeout * 3 / 2, looked: answered }
    }

    /// Restarts the timer.
    pub(super) fn answered(&mut self, now: Instant) {
        *self = IsolationTimer::after(self.session_timeout, now);
    }

    /// Returns whether a disconnection has been due since the last answer.
    pub(super) fn is_isolated(&self) -> bool {
        self.pause.is_some()
    }

    /// Returns whether to disconnect the clients. Call it several times per session timeout: after a longer gap the process was
    /// suspended, and has sent no heartbeats.
    pub(super) fn is_due(&mut self, now: Instant) -> bool {
        if now.duration_since(self.looked) > self.session_timeout {
            self.answered(now);
        }
        self.looked = now;
        let is_due = now >= self.due;
        if is_due {
            // The first pause is short: librdkafka may need one disconnection to connect to another node, and one to ask it.
            let pause = self.pause.map_or(self.session_timeout / 3, |pause| 2 * pause);
            let pause = pause.min(AGAIN_WITHIN.max(self.session_timeout));
            (self.pause, self.due) = (Some(pause), now + pause);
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
    fn disconnections_begin_after_one_and_a_half_sessions_and_their_pauses_double() {
        let begun = Instant::now();
        let mut isolation = IsolationTimer::after(Duration::from_secs(3), begun);
        assert_eq!(due_in(&mut isolation, begun, 0..200), [5, 6, 8, 12, 20, 36, 68, 128, 188]);
        assert!(isolation.is_isolated());
        isolation.answered(begun + Duration::from_secs(200));
        assert!(!isolation.is_isolated());
        assert_eq!(due_in(&mut isolation, begun, 200..210), [205, 206, 208]);
    }

    #[test]
    fn a_process_that_stood_still_asks_first() {
        let begun = Instant::now();
        let mut isolation = IsolationTimer::after(Duration::from_secs(3), begun);
        assert_eq!(due_in(&mut isolation, begun, 0..5), [0_u64; 0]);
        assert_eq!(due_in(&mut isolation, begun, 60..66), [65]);
    }
}
