//! Keeps a pass within the rate that the operator has set. The disk's scheduler keeps it out of the way of commits.

use std::time::{Duration, Instant};

pub(super) struct Pace {
    /// `log.cleaner.io.max.bytes.per.second`
    pub(super) bytes_per_second_max: Option<u64>,
    /// When the current step was allowed to begin.
    pub(super) allowed_at: Instant,
}

impl Pace {
    /// A changed rate ends the pause that the old one has asked for.
    pub(super) fn set_rate(&mut self, bytes_per_second_max: Option<u64>, now: Instant) {
        if std::mem::replace(&mut self.bytes_per_second_max, bytes_per_second_max) != bytes_per_second_max {
            self.allowed_at = self.allowed_at.min(now);
        }
    }

    pub(super) fn after_step(&mut self, bytes: u64, now: Instant) {
        let seconds_min = self.bytes_per_second_max.map_or(0.0, |rate| bytes as f64 / rate.max(1) as f64);
        self.allowed_at = now.max(self.allowed_at + Duration::from_secs_f64(seconds_min));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pass_pauses_for_its_throttle() {
        let began = Instant::now();
        for (bytes_per_second_max, took_ms, pause_ms) in [(None, 5, 0), (Some(1000), 5, 995), (Some(1000), 1200, 0)] {
            let now = began + Duration::from_millis(took_ms);
            let mut pace = Pace { bytes_per_second_max, allowed_at: began };
            pace.after_step(1000, now);
            assert_eq!(pace.allowed_at - now, Duration::from_millis(pause_ms));
        }
    }
}
