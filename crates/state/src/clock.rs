//! Judges a time that another clock has stored, or this one before it was corrected.

use crate::ids::TimestampMs;

/// Clocks that work differ by less.
pub const SKEW_MS_MAX: i64 = 60_000;

/// Returns whether a past event has a time in the future. Such a time proves nothing, and must not outrank later ones.
pub fn is_ahead(time_ms: TimestampMs, now_ms: TimestampMs) -> bool {
    time_ms > now_ms.saturating_add(SKEW_MS_MAX)
}

/// Returns the offset of another clock if most of the others differ from this one. Then this one may be wrong.
pub fn outvoting_offset_ms(offsets_ms: &[i64]) -> Option<i64> {
    let differing = || offsets_ms.iter().copied().filter(|offset_ms| offset_ms.saturating_abs() > SKEW_MS_MAX);
    differing().next().filter(|_| 2 * differing().count() > offsets_ms.len())
}

/// Returns the time since a past event. One that [is ahead](is_ahead) may have any age, and gets the highest.
pub fn age_ms(time_ms: TimestampMs, now_ms: TimestampMs) -> i64 {
    if is_ahead(time_ms, now_ms) { i64::MAX } else { now_ms.saturating_sub(time_ms) }
}

#[cfg(test)]
mod tests {
    use super::outvoting_offset_ms;

    #[test]
    fn only_a_majority_outvotes_a_clock() {
        assert_eq!(outvoting_offset_ms(&[]), None);
        assert_eq!(outvoting_offset_ms(&[90_000, 5, -60_000]), None);
        assert_eq!(outvoting_offset_ms(&[5, -90_000]), None);
        assert_eq!(outvoting_offset_ms(&[-90_000]), Some(-90_000));
        assert_eq!(outvoting_offset_ms(&[0, 90_000, 90_000]), Some(90_000));
    }
}
