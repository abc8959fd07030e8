//! Bounds the lines that clients can cause without changing anything, and counts the rest by their source.
//!
//! A source is a principal at an address.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, RandomState};
use std::net::IpAddr;

use chronik_state::access::acl::{Operation, Resource};

/// The period of all limits.
pub(super) const WINDOW_MS: i64 = 10_000;
const LINES_PER_SOURCE_MAX: u32 = 100;
/// Beyond this, a source gets only its first line.
const LINES_MAX: u32 = 1000;
const SOURCES_MAX: usize = 1000;

/// The budget of one kind of lines. Keys are hashes, because clients choose the names.
#[derive(Default)]
pub(super) struct Budget {
    hasher: RandomState,
    window: Window,
    left_out: BTreeMap<u64, LeftOut>,
    left_out_of_other_sources: u64,
}

#[derive(Default)]
struct Window {
    end_ms: i64,
    lines: u32,
    lines_by_source: BTreeMap<u64, u32>,
    denials: BTreeSet<u64>,
}

/// The lines of a source that were not written. Without an address it sums up the sources beyond the limit.
#[derive(Debug, PartialEq)]
pub(super) struct LeftOut {
    pub(super) principal: Option<String>,
    pub(super) address: Option<IpAddr>,
    pub(super) count: u64,
}

impl Budget {
    /// Tells whether a line is written, and counts it otherwise. A source has one line in a window for each `denied` right.
    pub(super) fn admit(
        &mut self,
        principal: Option<&str>,
        address: IpAddr,
        denied: Option<(Operation, Resource<'_>)>,
        now_ms: i64,
    ) -> bool {
        if now_ms >= self.window.end_ms {
            self.window = Window { end_ms: now_ms + WINDOW_MS, ..Window::default() };
        }
        let source = self.hasher.hash_one((principal, address));
        if self.window.admit(source, denied.map(|denied| self.hasher.hash_one((source, denied)))) {
            return true;
        }
        if self.left_out.len() < SOURCES_MAX || self.left_out.contains_key(&source) {
            let first = || LeftOut { principal: principal.map(str::to_owned), address: Some(address), count: 0 };
            self.left_out.entry(source).or_insert_with(first).count += 1;
        } else {
            self.left_out_of_other_sources += 1;
        }
        false
    }

    /// Returns the counts since the last call.
    pub(super) fn take_left_out(&mut self) -> Vec<LeftOut> {
        let count = std::mem::take(&mut self.left_out_of_other_sources);
        let others = (count > 0).then_some(LeftOut { principal: None, address: None, count });
        std::mem::take(&mut self.left_out).into_values().chain(others).collect()
    }
}

impl Window {
    fn admit(&mut self, source: u64, denial: Option<u64>) -> bool {
        let has_room = match self.lines_by_source.get(&source) {
            Some(lines) => *lines < LINES_PER_SOURCE_MAX && self.lines < LINES_MAX,
            None => self.lines_by_source.len() < SOURCES_MAX,
        };
        if !has_room || denial.is_some_and(|denial| !self.denials.insert(denial)) {
            return false;
        }
        self.lines += 1;
        *self.lines_by_source.entry(source).or_default() += 1;
        true
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    fn deny(budget: &mut Budget, host: u32, topic: u32, now_ms: i64) -> bool {
        let topic = topic.to_string();
        budget.admit(
            Some("User:a"),
            Ipv4Addr::from(host).into(),
            Some((Operation::Read, Resource::Topic(&topic))),
            now_ms,
        )
    }

    #[test]
    fn a_flood_hides_no_other_source_and_is_counted() {
        let mut budget = Budget::default();
        let written = (0..5000).filter(|topic| deny(&mut budget, 1, topic / 2, 0)).count();
        assert_eq!(written, LINES_PER_SOURCE_MAX as usize);
        assert!(deny(&mut budget, 2, 0, 1));
        let (principal, address) = (Some("User:a".to_owned()), Some(Ipv4Addr::from(1).into()));
        assert_eq!(budget.take_left_out(), [LeftOut { principal, address, count: 4900 }]);
        assert!(deny(&mut budget, 1, 0, WINDOW_MS), "the next window has a new budget");
        assert_eq!(budget.take_left_out(), []);
    }

    #[test]
    fn many_sources_take_bounded_memory_and_every_line_is_written_or_counted() {
        let mut budget = Budget::default();
        let written = (0..50_000).filter(|number| deny(&mut budget, number / 10, *number, 0)).count();
        assert!(written <= LINES_MAX as usize + SOURCES_MAX && budget.window.denials.len() == written);
        let left_out = budget.take_left_out();
        assert_eq!(left_out.len(), SOURCES_MAX + 1);
        assert_eq!(left_out.iter().map(|source| source.count).sum::<u64>(), 50_000 - written as u64);
    }
}
