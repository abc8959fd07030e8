//! Chooses the offset commits that the audit trail records.
//!
//! A tool that resets a group commits without being a member. So does a consumer that assigns its own partitions, but that
//! one keeps committing. The trail has the first commits of each series.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, Hash, RandomState};

const RECORDED_COMMITS: u32 = 10;
/// A pause of this length ends a series.
const PAUSE_MS: i64 = 600_000;
const SERIES_MAX: usize = 65_536;

/// For each series, its commits and the time of the last one. Keys are hashes, because clients choose the names.
#[derive(Default)]
pub(super) struct Commits {
    hasher: RandomState,
    series: BTreeMap<u64, (u32, i64)>,
}

impl Commits {
    /// Counts a commit, and tells whether it is one of the first of its series. A full table forgets any series.
    pub(super) fn is_among_first(&mut self, series: impl Hash, now_ms: i64) -> bool {
        let key = self.hasher.hash_one(series);
        if self.series.len() >= SERIES_MAX && !self.series.contains_key(&key) {
            let next = self.series.range(key..).next().or(self.series.first_key_value()).map(|(key, _)| *key);
            self.series.remove(&next.expect("the table is full"));
        }
        let (count, last_ms) = self.series.entry(key).or_insert((0, now_ms));
        *count = if now_ms - *last_ms >= PAUSE_MS { 1 } else { count.saturating_add(1) };
        *last_ms = now_ms;
        *count <= RECORDED_COMMITS
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_series_is_recorded_at_its_start_and_after_a_pause() {
        let mut commits = Commits::default();
        let recorded = (0..100).filter(|number| commits.is_among_first("consumer", number * (PAUSE_MS - 1))).count();
        assert_eq!(recorded, RECORDED_COMMITS as usize);
        assert!(commits.is_among_first("tool", 99 * PAUSE_MS) && commits.is_among_first("consumer", 100 * PAUSE_MS));
        assert!((0..SERIES_MAX + 10).all(|series| commits.is_among_first(series, 0)));
        assert_eq!(commits.series.len(), SERIES_MAX);
    }
}
