//! Decides whether a stored point may stand for the time that a restore was asked for (ADR 0083).

use crate::clock::age_ms;
use crate::ids::TimestampMs;

/// Two points may lie so many intervals apart while the writer misses none.
const USUAL_INTERVALS: i64 = 3;
const USUAL_MS_MIN: i64 = 3_000;
/// Beyond two intervals. The status calls a backup behind after the same time.
const TOLERATED_MS: i64 = 10_000;

/// The time for which changes may be missing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shortfall {
    /// No point is missing.
    Usual,
    /// The restore goes on, and ends as incomplete.
    Short,
    /// The restore stops, and leaves the choice to the operator.
    Long,
}

impl Shortfall {
    /// `known_ms` is the last time at which the cluster was found in the stored state. A backup has the interval 0.
    pub fn of(wanted_ms: TimestampMs, known_ms: TimestampMs, interval_ms: i64) -> Shortfall {
        let missing_ms = wanted_ms.saturating_sub(known_ms);
        if missing_ms <= interval_ms.saturating_mul(USUAL_INTERVALS).max(USUAL_MS_MIN) {
            Shortfall::Usual
        } else if missing_ms <= interval_ms.saturating_mul(2).saturating_add(TOLERATED_MS) {
            Shortfall::Short
        } else {
            Shortfall::Long
        }
    }

    /// Returns whether a writer that last had all records at `caught_up_ms` has missed no point until `now_ms`.
    pub fn is_recent(caught_up_ms: TimestampMs, now_ms: TimestampMs, interval_ms: i64) -> bool {
        Shortfall::of(age_ms(caught_up_ms, now_ms), 0, interval_ms) == Shortfall::Usual
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backup::journal::{CHOICE_MS, Head, Start};

    #[test]
    fn a_point_stands_for_a_few_intervals() {
        let found = [i64::MIN, 3_000, 3_001, 12_000, 12_001].map(|wanted_ms| Shortfall::of(wanted_ms, 0, 1_000));
        assert_eq!(found, [Shortfall::Usual, Shortfall::Usual, Shortfall::Short, Shortfall::Short, Shortfall::Long]);
        assert_eq!(Shortfall::of(180_000, 0, 60_000), Shortfall::Usual);
        let are_recent = [-4_000, -2_000, 2_000, 86_400_000].map(|time_ms| Shortfall::is_recent(time_ms, 0, 1_000));
        assert_eq!(are_recent, [false, true, true, false]);
    }

    #[test]
    fn a_start_gives_up_no_minute_of_entries_without_a_base() {
        let mut exact = Head::default().next(1);
        exact.adopt("base", 0);
        exact.mark(true, 1);
        let start = |head: &Head| Start::of(Some(head), "third");
        // The second cluster was lost during its restore, so it had no clients.
        assert_eq!(start(&exact.seal("second", true, 9 * CHOICE_MS)), Start::TakeOver);
        let served = exact.seal("second", true, 2).next(CHOICE_MS);
        assert_eq!([start(&served), start(&served.next(CHOICE_MS + 2))], [Start::TakeOver, Start::NeedsChoice]);
    }
}
