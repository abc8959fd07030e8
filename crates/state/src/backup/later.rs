//! Decides which later backups a restore compares with its point, and what they have beyond it (ADR 0083).

use alloc::collections::BTreeSet;
use alloc::string::String;
use core::ops::Range;

use super::order::Order;
use super::restored_group_offset;
use crate::ids::{Offset, TimestampMs};

/// The summary of a backup.
#[derive(Clone, Copy, Debug)]
pub struct Candidate<'a> {
    pub cluster_id: &'a str,
    pub selection: &'a [String],
    pub skipped: &'a [String],
    pub point_ms: TimestampMs,
    pub is_base: bool,
    pub is_complete: bool,
}

/// A walk through the backups of a store, newest first. Those of another cluster count too: it may be the successor of the point's.
pub struct Search<'a> {
    cluster_id: &'a str,
    point_ms: TimestampMs,
    /// The newest complete backup of a scope stands for the earlier ones.
    scopes: BTreeSet<(&'a str, &'a [String], &'a [String])>,
}

impl<'a> Search<'a> {
    pub fn after(cluster_id: &'a str, point_ms: TimestampMs) -> Search<'a> {
        Search { cluster_id, point_ms, scopes: BTreeSet::new() }
    }

    /// Returns whether the manifest of the backup has to be read.
    pub fn wants(&self, backup: Candidate<'a>) -> bool {
        let is_known = self.scopes.contains(&(backup.cluster_id, backup.selection, backup.skipped));
        backup.point_ms > self.point_ms && !backup.is_base && !is_known
    }

    /// Returns whether the backup is later than the point. The offsets of two clusters do not tell that.
    pub fn on_read(&mut self, backup: Candidate<'a>, order: Order) -> bool {
        if backup.is_complete {
            self.scopes.insert((backup.cluster_id, backup.selection, backup.skipped));
        }
        backup.cluster_id != self.cluster_id || order != Order::Journal
    }
}

/// Returns whether a partition with these `offsets` has records after the end that it has at the point.
pub fn has_later_records(offsets: &Range<Offset>, end_at_point: Option<Offset>) -> bool {
    offsets.end > end_at_point.unwrap_or(0).max(offsets.start)
}

/// Returns whether a group would continue elsewhere by a `later` offset. After a reset that is a lower one.
pub fn has_moved(at_point: Option<Offset>, later: Offset, end_at_point: Offset) -> bool {
    at_point.map(|offset| restored_group_offset(offset, end_at_point))
        != Some(restored_group_offset(later, end_at_point))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_complete_backup_with_the_same_parts_stands_for_earlier_ones() {
        let groups = [String::from("groups")];
        let whole =
            Candidate { cluster_id: "a", selection: &[], skipped: &[], point_ms: 2, is_base: false, is_complete: true };
        let mut search = Search::after("a", 1);
        assert!(search.on_read(Candidate { is_complete: false, ..whole }, Order::Unknown));
        assert!(search.on_read(Candidate { skipped: &groups, ..whole }, Order::Backup));
        assert!(search.on_read(Candidate { cluster_id: "b", ..whole }, Order::Journal));
        assert!(search.wants(whole));
        assert!(!search.on_read(whole, Order::Journal));
        assert!(!search.wants(whole));
    }

    #[test]
    fn a_group_moves_only_within_the_restored_records() {
        let moves = [(None, 0), (Some(3), 5), (Some(3), 1), (Some(3), 3), (Some(5), 9)];
        assert_eq!(moves.map(|(at_point, later)| has_moved(at_point, later, 5)), [true, true, true, false, false]);
    }
}
