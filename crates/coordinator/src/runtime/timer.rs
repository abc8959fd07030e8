//! The clock of a coordinator, and the alarm of the task that handles its deadlines.

use std::sync::atomic::{AtomicI64, Ordering};

use chronik_runtime::clock::now_ms;
use chronik_state::ids::TimestampMs;
use tokio::sync::Notify;
use tokio::time::{Duration, Instant};

/// No deadline.
pub(super) const NEVER: TimestampMs = TimestampMs::MAX;

/// Connects the shards of a coordinator to its timer task.
pub(super) struct Timer {
    pub(super) clock: Clock,
    /// The time until which the timer task sleeps.
    pub(super) alarm: AtomicI64,
    /// Wakes the timer task for an earlier deadline.
    pub(super) earlier: Notify,
}

impl Timer {
    pub(super) fn start() -> Self {
        Timer { clock: Clock::start(), alarm: AtomicI64::new(NEVER), earlier: Notify::new() }
    }

    pub(super) fn set_alarm(&self, deadline: TimestampMs) {
        if deadline < self.alarm.load(Ordering::SeqCst) {
            self.earlier.notify_one();
        }
    }
}

/// The wall clock as it stood when the node started, moving steadily since: a clock that is set forward must not end
/// every member's session at once, nor one set back keep dead members for hours.
pub(super) struct Clock {
    started_at: Instant,
    started_at_ms: TimestampMs,
}

impl Clock {
    fn start() -> Self {
        Clock { started_at: Instant::now(), started_at_ms: now_ms() }
    }

    pub(super) fn now_ms(&self) -> TimestampMs {
        self.started_at_ms + self.started_at.elapsed().as_millis() as i64
    }

    pub(super) fn instant(&self, timestamp_ms: TimestampMs) -> Instant {
        self.started_at + Duration::from_millis(timestamp_ms.saturating_sub(self.started_at_ms).max(0).unsigned_abs())
    }
}
