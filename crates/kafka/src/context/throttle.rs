//! The quota state of one connection: its request time, and the end of its mute.

use std::cell::Cell;
use std::future::poll_fn;
use std::pin::Pin;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

/// The end of a mute, and the generation of the quotas that caused it.
pub(crate) type Mute = (Instant, u64);

/// Shared by the task of a connection and its requests.
#[derive(Default)]
pub(crate) struct Throttle {
    /// The end of the mute, and the generation of the quotas that caused it.
    mute: Cell<Option<Mute>>,
    /// Set while the task runs, if there are client quotas.
    running_since: Cell<Option<Instant>>,
    /// The running time that no request was charged with yet.
    busy: Cell<Duration>,
    /// The connection has sent a fetch under a quota.
    has_fetched: Cell<bool>,
}

impl Throttle {
    /// Runs the task of the connection and measures the time that it holds its thread. Waiting does not count.
    pub(crate) async fn measure<F: Future>(&self, has_quotas: impl Fn() -> bool, mut task: Pin<&mut F>) -> F::Output {
        let poll = poll_fn(|context| {
            self.running_since.set(has_quotas().then(Instant::now));
            let polled = task.as_mut().poll(context);
            if let Some(since) = self.running_since.take() {
                self.busy.set(self.busy.get() + since.elapsed());
            }
            polled
        });
        poll.await
    }

    /// Tells whether the next request has to wait for [`Throttle::unmuted`].
    pub(crate) fn is_muted(&self, now: Instant) -> bool {
        self.mute.get().is_some_and(|(end, _)| now < end)
    }

    /// Returns when the throttle time has passed or the quotas have changed.
    pub(crate) async fn unmuted(&self, generation: &watch::Sender<u64>) {
        if let Some((end, cause)) = self.mute.take() {
            let _ = timeout_at(end, generation.subscribe().wait_for(|generation| *generation != cause)).await;
        }
    }

    pub(crate) fn mute(&self, throttle_ms: u32, generation: u64) {
        self.mute
            .set((throttle_ms > 0).then(|| (Instant::now() + Duration::from_millis(throttle_ms.into()), generation)));
    }

    /// Returns true for the first fetch of the connection under a quota.
    pub(crate) fn begin_fetching(&self) -> bool {
        !self.has_fetched.replace(true)
    }

    /// Returns the running time since the last call.
    pub(crate) fn take_busy(&self) -> Duration {
        let now = Instant::now();
        self.busy.take() + self.running_since.replace(Some(now)).map_or(Duration::ZERO, |since| now - since)
    }

    /// Returns the last mute, which may be over.
    pub(crate) fn current_mute(&self) -> Option<Mute> {
        self.mute.get()
    }

    /// Takes over the mute of another connection.
    pub(crate) fn set_mute(&self, mute: Option<Mute>) {
        self.mute.set(mute);
    }
}
