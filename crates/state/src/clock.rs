//! Judges a time that another clock has stored, or this one before it was corrected.

use crate::ids::TimestampMs;

/// Clocks that work differ by less.
pub const SKEW_MS_MAX: i64 = 60_000;

/// Returns whether a past event has a time in the future. Such a time proves nothing, and must not outrank later ones.
pub fn is_ahead(time_ms: TimestampMs, now_ms: TimestampMs) -> bool {
    time_ms > now_ms.saturating_add(SKEW_MS_MAX)
}

/// Returns the time since a past event. One that [is ahead](is_ahead) may have any age, and gets the highest.
pub fn age_ms(time_ms: TimestampMs, now_ms: TimestampMs) -> i64 {
    if is_ahead(time_ms, now_ms) { i64::MAX } else { now_ms.saturating_sub(time_ms) }
}
