//! Drives the node's [`MarkerGate`]: commits wait for holds, and holds for commits.

use std::sync::Arc;
use std::time::Duration;

use chronik_runtime::clock::steady_ms;
use chronik_state::backup::hold::{Arrival, MarkerGate};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::timeout;

/// The holds of all transaction coordinators of a node.
#[derive(Default)]
pub struct Holds {
    gate: Mutex<MarkerGate>,
    released: Notify,
    finished: Notify,
}

/// The passage of one commit through the gate. Dropping it ends the passage.
pub(super) struct Passage {
    holds: Arc<Holds>,
    arrival: Arrival,
    has_started: bool,
}

impl Holds {
    /// Begins a hold, and returns whether it was granted within its time. The coordinators must be loaded.
    pub async fn hold(&self, token: u64, duration_ms: i64) -> bool {
        let until_ms = self.gate.lock().hold(token, duration_ms, steady_ms());
        loop {
            let finished = self.finished.notified();
            if self.gate.lock().grant(token) {
                return true;
            }
            if steady_ms() >= until_ms {
                return false;
            }
            let _ = timeout(time_until(until_ms), finished).await;
        }
    }

    /// Returns when a commit may be acknowledged. Its producer may then commit an offset or delete its input, and no exact
    /// point may have that without the commit. So the response passes the gate like the markers.
    pub async fn pass_response(&self) {
        let arrival = self.gate.lock().place();
        self.pass(|gate| gate.acknowledge(arrival, steady_ms())).await;
    }

    /// See [`MarkerGate::release`].
    pub fn release(&self, token: u64) -> bool {
        let is_unbroken = self.gate.lock().release(token);
        self.released.notify_waiters();
        is_unbroken
    }

    /// Repeats `attempt` after each release, and at the time that it returns.
    async fn pass(&self, attempt: impl Fn(&mut MarkerGate) -> Result<(), i64>) {
        loop {
            let released = self.released.notified();
            let passed = attempt(&mut self.gate.lock());
            let Err(until_ms) = passed else { return };
            let _ = timeout(time_until(until_ms), released).await;
        }
    }
}

impl Passage {
    /// Starts at once if it may, so that an inherited commit counts before its coordinator is loaded.
    pub(super) fn begin(holds: &Arc<Holds>, is_inherited: bool) -> Passage {
        let mut gate = holds.gate.lock();
        let arrival = gate.arrive(is_inherited);
        Passage { holds: Arc::clone(holds), arrival, has_started: gate.start(arrival, steady_ms()).is_ok() }
    }

    /// Returns when the markers may be written.
    pub(super) async fn started(&mut self) {
        if !self.has_started {
            self.holds.pass(|gate| gate.start(self.arrival, steady_ms())).await;
            self.has_started = true;
        }
    }
}

impl Drop for Passage {
    fn drop(&mut self) {
        if self.has_started {
            self.holds.gate.lock().finish();
        } else {
            self.holds.gate.lock().stop_waiting(self.arrival);
        }
        self.holds.finished.notify_waiters();
    }
}

fn time_until(time_ms: i64) -> Duration {
    Duration::from_millis((time_ms - steady_ms()).max(1) as u64)
}
