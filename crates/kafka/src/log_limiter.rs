//! Log lines for what may happen to thousands of connections: the first is logged at once, the others are counted and summed up.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use chronik_runtime::task::spawn_local;
use tracing::warn;

/// How often a sum is logged, as long as there is anything to add.
const INTERVAL: Duration = Duration::from_secs(60);

/// Failed logins differ in cause and user, so this many of each interval get a line of their own.
const FAILED_LOGINS_LOGGED: u64 = 30;

/// The counted events, each kind for itself.
#[derive(Clone, Copy, Debug)]
pub enum Event {
    /// The limit of connections is reached.
    Refused,
    /// The address of a connection has reached a limit.
    AddressRefused,
    /// A client begins with a TLS handshake.
    Tls,
    /// A client asks for a SASL mechanism.
    Sasl,
    /// A TLS handshake or a login fails.
    FailedLogin,
}

/// Limits the log lines about refused connections and failed logins, for all threads of a node.
#[derive(Default)]
pub struct LogLimiter([Tally; 5]);

/// One kind of event.
#[derive(Default)]
struct Tally {
    /// One was logged, and the next sum is due.
    is_open: AtomicBool,
    /// How many came since.
    more: AtomicU64,
}

impl Tally {
    /// Counts an event. True if it is to be logged, and [`Tally::sum`] to be called after the interval.
    fn begins(&self) -> bool {
        let begins = !self.is_open.swap(true, Ordering::AcqRel);
        if !begins {
            self.more.fetch_add(1, Ordering::Relaxed);
        }
        begins
    }

    /// How many events were counted and not logged since the last call. None if there were none: the next is logged by itself.
    fn sum(&self) -> Option<u64> {
        let more = self.more.swap(0, Ordering::Relaxed);
        if more == 0 {
            self.is_open.store(false, Ordering::Release);
        }
        (more > 0).then_some(more)
    }
}

impl LogLimiter {
    /// Counts an event on a thread that runs the node's tasks. `log` writes the line if it is the first for a while.
    pub fn count(self: &Arc<Self>, event: Event, log: impl FnOnce()) {
        let tally = &self.0[event as usize];
        if !tally.begins() {
            if matches!(event, Event::FailedLogin) && tally.more.load(Ordering::Relaxed) < FAILED_LOGINS_LOGGED {
                log();
            }
            return;
        }
        log();
        let limiter = Arc::clone(self);
        spawn_local(async move {
            loop {
                tokio::time::sleep(INTERVAL).await;
                let Some(more) = limiter.0[event as usize].sum() else { return };
                match event {
                    Event::Refused => {
                        warn!(more, "connections refused in the last minute: the limit of connections is reached")
                    }
                    Event::AddressRefused => {
                        warn!(more, "connections refused in the last minute by a limit of their address")
                    }
                    Event::Tls => warn!(more, "connections closed in the last minute because of a TLS handshake"),
                    Event::FailedLogin => {
                        warn!(more, "authentications failed in the last minute; log level debug shows each")
                    }
                    Event::Sasl => warn!(more, "SASL handshakes rejected in the last minute"),
                }
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_event_is_logged_and_the_others_are_summed_up() {
        let tally = Tally::default();
        assert_eq!((0..1000).filter(|_| tally.begins()).count(), 1);
        assert_eq!(tally.sum(), Some(999));
        assert!(!tally.begins());
        assert_eq!((tally.sum(), tally.sum()), (Some(1), None));
        assert!(tally.begins());
    }
}
