//! Counts the membership changes of a run.

use std::fmt;

/// An event that is counted.
#[derive(Debug, Clone, Copy)]
pub(super) enum Counted {
    Joined,
    Removed,
    Forced,
    Cancelled,
    Replaced,
    Away,
    Returned,
    Rebalanced,
    Refused,
    Promoted,
    Demoted,
    RetiredStart,
    RemovedStop,
    FullRestart,
}

/// In the order of [`Counted`].
const NAMES: [&str; 14] = [
    "nodes joined",
    "nodes removed",
    "removals forced",
    "removals cancelled",
    "nodes replaced",
    "nodes away for too long",
    "nodes got their replicas back",
    "rebalances",
    "commands refused",
    "promotions proposed",
    "demotions proposed",
    "starts of retired directories",
    "stops of former members",
    "restarts of all nodes",
];

/// The number of membership events of each kind.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct MemberCounts([u64; NAMES.len()]);

impl MemberCounts {
    /// Returns whether each kind of event has happened.
    pub fn has_every_kind(&self) -> bool {
        !self.0.contains(&0)
    }

    pub(super) fn count(&mut self, event: Counted) {
        self.0[event as usize] += 1;
    }

    pub(super) fn add(&mut self, other: &MemberCounts) {
        self.0.iter_mut().zip(other.0).for_each(|(total, count)| *total += count);
    }
}

impl fmt::Display for MemberCounts {
    /// Writes a comma before each count that is not zero.
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut counts = self.0.iter().zip(NAMES).filter(|(count, _)| **count > 0);
        counts.try_for_each(|(count, name)| write!(formatter, ", {count} {name}"))
    }
}
