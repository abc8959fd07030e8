//! Decides when a pass may take its next step.

use std::time::{Duration, Instant};

use chronik_log::Lsn;

/// A step that takes longer has kept the disk busy, or has waited for it.
const SLOW_STEP: Duration = Duration::from_millis(1);
const PAUSE_MAX: Duration = Duration::from_millis(20);

pub(super) struct Pace {
    /// `log.cleaner.io.max.bytes.per.second`
    pub(super) bytes_per_second_max: Option<u64>,
    /// When the current step was allowed to begin.
    pub(super) allowed_at: Instant,
    /// The end of the write-ahead log after the previous step.
    pub(super) lsn: Lsn,
}

impl Pace {
    /// A changed rate ends the pause that the old one has asked for.
    pub(super) fn set_rate(&mut self, bytes_per_second_max: Option<u64>, now: Instant) {
        if std::mem::replace(&mut self.bytes_per_second_max, bytes_per_second_max) != bytes_per_second_max {
            self.allowed_at = self.allowed_at.min(now);
        }
    }

    /// While producers write, a slow step is followed by a pause of the same length, in which their commits catch up.
    pub(super) fn after_step(&mut self, bytes: u64, lsn: Lsn, now: Instant) {
        let took = now.saturating_duration_since(self.allowed_at);
        let has_producers = std::mem::replace(&mut self.lsn, lsn) != lsn;
        let pause = if has_producers && took > SLOW_STEP { took.min(PAUSE_MAX) } else { Duration::ZERO };
        let seconds_min = self.bytes_per_second_max.map_or(0.0, |rate| bytes as f64 / rate.max(1) as f64);
        self.allowed_at = (now + pause).max(self.allowed_at + Duration::from_secs_f64(seconds_min));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pass_pauses_for_producers_and_for_its_throttle() {
        let began = Instant::now();
        for (bytes_per_second_max, lsn, took_ms, pause_ms) in
            [(None, 0, 5, 0), (None, 1, 1, 0), (None, 1, 5, 5), (None, 1, 900, 20), (Some(1000), 0, 5, 995)]
        {
            let now = began + Duration::from_millis(took_ms);
            let mut pace = Pace { bytes_per_second_max, allowed_at: began, lsn: 0 };
            pace.after_step(1000, lsn, now);
            assert_eq!(pace.allowed_at - now, Duration::from_millis(pause_ms));
        }
    }
}
