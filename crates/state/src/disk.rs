//! Does a node's disk still answer?
//!
//! A disk that fails says so. One that hangs says nothing: the write is open for as long as it takes, and the node lives on beside it. A
//! node lives for the others only while its disk does.

pub mod commits;
pub mod schedule;
mod window;

use crate::rule::{Rule, upheld};

/// A write that is open for this part of the limit keeps others waiting.
const SLOW_PART: i64 = 4;

/// What is seen of the writes to a node's log, one after the other.
#[derive(Debug, Clone)]
pub struct DiskWatch {
    limit_ms: i64,
    look_ms_max: i64,
    looked_ms: i64,
    /// The write that was open at the last look, and for how long it has been seen to be.
    open: Option<(u64, i64)>,
}

impl DiskWatch {
    /// A write may be open for `limit_ms`: as long as a node may be silent. It is to be looked every `look_ms`; a process that did not run for longer
    /// than twice that did not see what the disk did meanwhile.
    pub fn new(limit_ms: i64, look_ms: i64, now_ms: i64) -> Self {
        DiskWatch { limit_ms, look_ms_max: 2 * look_ms, looked_ms: now_ms, open: None }
    }

    /// `open`: the number of the write or sync that is under way, none if there is none. For how long the disk has not answered, if that is too
    /// long; nothing for one that is merely slow: each write is counted for itself.
    pub fn look(&mut self, open: Option<u64>, now_ms: i64) -> Option<i64> {
        let passed_ms = (now_ms - self.looked_ms).clamp(0, self.look_ms_max);
        self.looked_ms = now_ms;
        let Some(number) = open else {
            self.open = None;
            return None;
        };
        let is_same = |seen: &(u64, i64)| seen.0 == number || !upheld(Rule::SlowDisksAnswer);
        // One that began since the last look has been open for less than that.
        let open_ms = self.open.filter(is_same).map_or(0, |(_, open_ms)| open_ms + passed_ms);
        self.open = Some((number, open_ms));
        (open_ms > self.limit_ms).then_some(open_ms)
    }

    /// Returns the time for which the write of the last look has been open.
    pub fn open_ms(&self) -> Option<i64> {
        self.open.map(|(_, open_ms)| open_ms)
    }

    /// True once the open write may have kept a thread from its work that says that the node lives: from then on the thread that watches the disk
    /// says so, until the disk counts as hanging. A session that ended before that would hand over what only this node has.
    pub fn is_slow(&self) -> bool {
        self.open.is_some_and(|(_, open_ms)| open_ms > self.limit_ms / SLOW_PART)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Looks every 100 ms; the first moment at which the disk is found not to answer.
    fn first_alarm(open_at: impl Fn(i64) -> Option<u64>, until_ms: i64) -> Option<i64> {
        let mut watch = DiskWatch::new(3_000, 100, 0);
        (1..until_ms / 100).map(|look| look * 100).find(|now_ms| watch.look(open_at(*now_ms), *now_ms).is_some())
    }

    #[test]
    fn a_write_that_is_open_for_longer_than_a_session_is_an_alarm() {
        assert_eq!(first_alarm(|now_ms| (now_ms >= 500).then_some(7), 60_000), Some(500 + 3_100));
    }

    #[test]
    fn a_disk_is_slow_before_it_counts_as_hanging() {
        let mut watch = DiskWatch::new(3_000, 100, 0);
        let slow_since = (1..40).map(|look| look * 100).find(|now_ms| watch.look(Some(1), *now_ms).is_some() || watch.is_slow());
        assert_eq!(slow_since, Some(900), "well before a session of 3 s ends");
        watch.look(None, 1_000);
        assert!(!watch.is_slow());
    }

    #[test]
    fn a_disk_that_is_slow_and_always_busy_is_none() {
        // Each write takes 2.9 s, and the next one begins at once.
        assert_eq!(first_alarm(|now_ms| Some((now_ms / 2_900) as u64), 600_000), None);
        assert_eq!(first_alarm(|_| None, 600_000), None);
    }

    #[test]
    fn a_process_that_stood_still_has_not_waited_for_its_disk() {
        let mut watch = DiskWatch::new(3_000, 100, 0);
        assert_eq!(watch.look(Some(1), 100), None);
        assert_eq!(watch.look(Some(1), 60_000), None);
        assert_eq!(watch.look(None, 60_100), None);
    }

    #[test]
    fn it_answers_again_as_soon_as_the_write_ends() {
        let mut watch = DiskWatch::new(200, 100, 0);
        let silent: Vec<_> = (1..6).map(|look| watch.look(Some(1), look * 100)).collect();
        assert_eq!(silent, [None, None, None, Some(300), Some(400)]);
        assert_eq!(watch.look(Some(2), 600), None);
    }
}
