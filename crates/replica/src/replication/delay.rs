//! Measures how long one follower takes to confirm records. One frame at a time is timed, so the cost does not grow with the load.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use chronik_state::ids::{LogId, Offset};

/// Ticks that are remembered, and how many of the latest ones with records count.
const TICKS_KEPT: usize = 30;
const TICKS_COUNTED: usize = 9;
/// Fewer ticks with records give no result: one pause does not make a follower slow.
const TICKS_MIN: usize = 3;
/// The session of a frame may end before its confirmation.
const ABANDON_AFTER: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(super) struct ConfirmationDelay {
    /// The partition and the end of the timed frame, and when it was sent.
    timed: Option<(LogId, Offset, Instant)>,
    longest: Option<Duration>,
    /// The longest delay of each tick, the latest first.
    ticks: VecDeque<Option<Duration>>,
}

impl ConfirmationDelay {
    pub(super) fn on_sent(&mut self, id: LogId, end_offset: Offset) {
        self.timed.get_or_insert_with(|| (id, end_offset, Instant::now()));
    }

    /// Returns the delay if this confirms the timed frame.
    pub(super) fn on_confirmed(&mut self, id: LogId, end_offset: Offset) -> Option<Duration> {
        let (_, _, sent_at) = self.timed.take_if(|(timed, end, _)| *timed == id && *end <= end_offset)?;
        Some(sent_at.elapsed())
    }

    pub(super) fn record(&mut self, delay: Duration) {
        self.longest = self.longest.max(Some(delay));
    }

    /// Ends a tick. Returns the median of the longest delays of the latest ticks.
    pub(super) fn on_tick(&mut self) -> Option<Duration> {
        self.timed.take_if(|(_, _, sent_at)| sent_at.elapsed() > ABANDON_AFTER);
        self.ticks.push_front(self.longest.take());
        self.ticks.truncate(TICKS_KEPT);
        let mut delays: Vec<Duration> = self.ticks.iter().flatten().take(TICKS_COUNTED).copied().collect();
        delays.sort_unstable();
        (delays.len() >= TICKS_MIN).then(|| delays[(delays.len() - 1) / 2])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_pauses_count_and_a_single_one_does_not() {
        let mut delay = ConfirmationDelay::default();
        let mut tick = |delays_ms: &[u64]| {
            delays_ms.iter().for_each(|ms| delay.record(Duration::from_millis(*ms)));
            delay.on_tick().map(|delay| delay.as_millis())
        };
        assert_eq!([tick(&[1]), tick(&[900]), tick(&[2])], [None, None, Some(2)]);
        assert_eq!([tick(&[1, 200, 1]), tick(&[200, 1])], [Some(2), Some(200)]);
        assert_eq!((0..TICKS_KEPT).map(|_| tick(&[])).fold(None, |_, last| last), None, "an idle follower");
    }
}
