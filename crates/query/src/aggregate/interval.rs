//! The bars of a histogram.

use crate::time::{self, DAY_MS};

/// The bars of a histogram without a given interval.
const AUTOMATIC_BARS_MAX: i64 = 120;

/// The automatic intervals; after these they double. Each divides the next, so bars are joined without an error.
const ROUND_INTERVALS_MS: [i64; 16] = [
    1, 10, 100, 1000, 5000, 10_000, 30_000, 60_000, 300_000, 600_000, 1_800_000, 3_600_000, 10_800_000, 21_600_000,
    43_200_000, DAY_MS,
];

/// `shift_ms` moves the start of each bar, for a time zone or the day on which a week begins.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Interval {
    Automatic,
    Fixed { length_ms: i64, shift_ms: i64 },
    Months { count: i64, shift_ms: i64 },
}

impl Interval {
    /// Returns the start of the bar that is `bars` after the one with `time_ms`; `None` outside the calendar.
    pub(crate) fn start(self, time_ms: i64, bars: i64) -> Option<i64> {
        match self {
            Self::Automatic => None,
            Self::Fixed { length_ms, shift_ms } => {
                let (length, shift) = (i128::from(length_ms), i128::from(shift_ms));
                let start = ((i128::from(time_ms) - shift).div_euclid(length) + i128::from(bars)) * length + shift;
                start.max(i64::MIN.into()).try_into().ok()
            }
            Self::Months { count, shift_ms } => {
                let month = (time::month_of(time_ms.checked_sub(shift_ms)?)?.div_euclid(count) + bars) * count;
                time::month_start(month)?.checked_add(shift_ms)
            }
        }
    }
}

/// Returns the start of the automatic bar of this length that contains `time_ms`.
pub(super) fn round_start(time_ms: i64, length_ms: i64) -> i64 {
    time_ms.saturating_sub(time_ms.rem_euclid(length_ms))
}

/// Returns the shortest automatic interval, not below `least_ms`, whose bars reach from `first_ms` to `last_ms`.
pub(super) fn round_interval_ms(least_ms: i64, first_ms: i64, last_ms: i64) -> i64 {
    let longest = DAY_MS << 35;
    let mut lengths = ROUND_INTERVALS_MS.into_iter().chain((1..35).map(|doublings| DAY_MS << doublings));
    let fits =
        |length: i64| last_ms.div_euclid(length).saturating_sub(first_ms.div_euclid(length)) < AUTOMATIC_BARS_MAX;
    lengths.find(|&length| length >= least_ms && fits(length)).unwrap_or(longest)
}
