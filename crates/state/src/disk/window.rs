//! The limit of background bytes in flight, steered by the latency of commits (ADR 0048).
//!
//! A late commit shrinks the budget at once, and commits in time widen it slowly, so that about one in fifty is late. Below
//! the smallest useful window the budget becomes pauses between requests. Without commits, the budget follows the
//! duration of the background transfers, so that the first commit after a quiet time does not find a long queue.

const WINDOW_BYTES_MIN: u64 = 256 << 10;
const WINDOW_BYTES_MAX: u64 = 8 << 20;
/// Background work keeps a quarter of the time, however late commits are.
const BUDGET_BYTES_MIN: u64 = WINDOW_BYTES_MIN / 4;
const PAUSE_US_MAX: u64 = 20_000;
/// The budget while producers would otherwise wait for background work, and how long one such notice counts.
const HURRIED_BYTES_MIN: u64 = 1 << 20;
const HURRY_US: u64 = 200_000;
/// A transfer should take no longer.
const TRANSFER_US_MAX: u64 = 8_000;
/// Commits steer the budget for so long after the last one.
const STEERS_FOR_US: u64 = 1_000_000;
/// A commit is late after three times the shortest latency and this margin, which covers the wake-up of a thread.
const LATE_MARGIN_US: u64 = 500;

/// See the module.
#[derive(Debug)]
pub(super) struct Window {
    budget_bytes: u64,
    /// The budget has delayed or cut a request since it last grew. An unused budget does not grow.
    is_limiting: bool,
    /// The shortest latency of commits. Commits without background work let it creep up, so that it follows a disk that becomes slower.
    shortest_us: Option<u64>,
    /// About the 97th percentile of the commits that met no background work.
    undisturbed_us: u64,
    steered_until_us: u64,
    hurried_until_us: u64,
    /// Requests that began earlier say nothing about the present budget.
    shrunk_us: u64,
}

impl Default for Window {
    fn default() -> Self {
        Window {
            budget_bytes: WINDOW_BYTES_MIN,
            is_limiting: false,
            shortest_us: None,
            undisturbed_us: 0,
            steered_until_us: 0,
            hurried_until_us: 0,
            shrunk_us: 0,
        }
    }
}

impl Window {
    pub(super) fn bytes(&self) -> u64 {
        self.budget_bytes.max(WINDOW_BYTES_MIN)
    }

    /// Returns the pause after a request that took `took_us`.
    pub(super) fn pause_us(&self, took_us: u64) -> u64 {
        (took_us * WINDOW_BYTES_MIN.saturating_sub(self.budget_bytes) / self.budget_bytes).min(PAUSE_US_MAX)
    }

    pub(super) fn note_limiting(&mut self) {
        self.is_limiting = true;
    }

    pub(super) fn hurry(&mut self, now_us: u64) {
        self.hurried_until_us = now_us + HURRY_US;
        self.budget_bytes = self.budget_bytes.max(HURRIED_BYTES_MIN);
    }

    pub(super) fn on_commit(&mut self, took_us: u64, is_disturbed: bool, now_us: u64) {
        let creep = |shortest_us| if is_disturbed { shortest_us } else { shortest_us + shortest_us / 16 + 1 };
        let shortest_us = self.shortest_us.map_or(took_us, creep).min(took_us);
        self.shortest_us = Some(shortest_us);
        self.steered_until_us = now_us + STEERS_FOR_US;
        if !is_disturbed {
            let usual_us = self.undisturbed_us.max(shortest_us);
            self.undisturbed_us =
                if took_us > usual_us { usual_us + usual_us / 16 + 1 } else { usual_us - usual_us.div_ceil(512) };
            return;
        }
        if now_us < self.hurried_until_us {
            return;
        }
        // A disk whose latency varies by itself would otherwise stop all background work.
        let late_us = (3 * shortest_us + LATE_MARGIN_US).max(self.undisturbed_us * 5 / 4);
        if took_us > late_us {
            self.shrink(late_us, took_us, BUDGET_BYTES_MIN, now_us);
        } else {
            self.grow(256);
        }
    }

    pub(super) fn on_cached_write(&mut self, took_us: u64, is_disturbed: bool, now_us: u64) {
        self.steered_until_us = now_us + STEERS_FOR_US;
        if !is_disturbed || now_us < self.hurried_until_us {
            return;
        }
        if took_us > LATE_MARGIN_US {
            // Pauses would not help: the journal takes its time also on an idle disk.
            self.shrink(LATE_MARGIN_US, took_us, self.budget_bytes.min(WINDOW_BYTES_MIN), now_us);
        } else {
            self.grow(1024);
        }
    }

    pub(super) fn on_transfer(&mut self, took_us: u64, now_us: u64) {
        let is_hurried = now_us < self.hurried_until_us;
        if now_us < self.steered_until_us && !is_hurried {
            return;
        }
        let bytes_min = if is_hurried { HURRIED_BYTES_MIN } else { WINDOW_BYTES_MIN };
        self.budget_bytes = self.budget_bytes.max(bytes_min);
        if took_us > TRANSFER_US_MAX {
            self.shrink(TRANSFER_US_MAX, took_us, bytes_min, now_us);
        } else {
            self.grow(16);
        }
    }

    /// Shrinks the budget in proportion to the delay: by an eighth at least, and to a quarter at most.
    fn shrink(&mut self, wanted_us: u64, took_us: u64, bytes_min: u64, now_us: u64) {
        if now_us.saturating_sub(took_us) < self.shrunk_us {
            return;
        }
        let bytes = (self.budget_bytes * wanted_us / took_us).clamp(self.budget_bytes / 4, self.budget_bytes * 7 / 8);
        (self.budget_bytes, self.shrunk_us) = (bytes.max(bytes_min), now_us);
    }

    fn grow(&mut self, divisor: u64) {
        if core::mem::take(&mut self.is_limiting) {
            self.budget_bytes = (self.budget_bytes + self.budget_bytes / divisor).min(WINDOW_BYTES_MAX);
        }
    }
}
