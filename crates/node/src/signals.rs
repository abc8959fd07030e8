//! The signals that stop a node, or the nodes of `start --dev`.

use std::io;
use std::time::{Duration, Instant};

use tokio::signal::unix::{Signal, SignalKind, signal};

/// The signals by which a system ends a process: SIGTERM, and SIGHUP where that means the same.
pub struct Terminate {
    terminate: Signal,
    hangup: Option<Signal>,
    repeats: Repeats,
}

/// Tells a second SIGTERM from a copy of the first: `timeout` sends one to its child, and one to its process group.
#[derive(Default)]
struct Repeats {
    first: Option<Instant>,
}

/// Installs the handlers, and returns those signals and SIGINT.
///
/// # Errors
/// The system refuses a handler.
pub fn stop_signals(stops_on_hangup: bool) -> io::Result<(Terminate, Signal)> {
    let hangup = stops_on_hangup.then(|| signal(SignalKind::hangup())).transpose()?;
    Ok((
        Terminate { terminate: signal(SignalKind::terminate())?, hangup, repeats: Repeats::default() },
        signal(SignalKind::interrupt())?,
    ))
}

impl Terminate {
    /// Returns the name of the next one. SIGHUP counts once: a closing terminal sends it to its shell, which sends it on.
    pub async fn recv(&mut self) -> &'static str {
        let Terminate { terminate, hangup, repeats } = self;
        let terminated = async { while terminate.recv().await.is_some() && repeats.is_copy(Instant::now()) {} };
        let closed = async {
            match hangup.as_mut() {
                Some(hangup) => hangup.recv().await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            () = terminated => "SIGTERM",
            _ = closed => {
                *hangup = None;
                "SIGHUP"
            }
        }
    }
}

impl Repeats {
    const WITHIN: Duration = Duration::from_secs(1);

    fn is_copy(&mut self, now: Instant) -> bool {
        let is_copy = self.first.is_some_and(|first| now.duration_since(first) < Self::WITHIN);
        self.first.get_or_insert(now);
        is_copy
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sigterm_right_after_the_first_is_its_copy() {
        let (mut repeats, start) = (Repeats::default(), Instant::now());
        let copies = [0, 2, 999, 1000].map(|after_ms| repeats.is_copy(start + Duration::from_millis(after_ms)));
        assert_eq!(copies, [false, true, true, false]);
    }
}
