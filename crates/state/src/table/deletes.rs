//! The rules of position deletes. A delete names a file and a row in it, so it holds only while the row stays there.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::rule::{Rule, upheld};

/// The positions of the deleted rows, by data file.
pub type DeadRows<File> = BTreeMap<File, Vec<u64>>;

/// Returns whether the places of keys, which a writer has kept from one snapshot, hold in the current one.
pub fn are_keys_current(kept_snapshot_id: i64, current_snapshot_id: Option<i64>) -> bool {
    current_snapshot_id == Some(kept_snapshot_id) || !upheld(Rule::KeysBelongToOneSnapshot)
}

/// Removes the deletes of a file that is merged, and returns the positions that the merge leaves out.
pub fn take_merged_deletes<File: Ord>(dead: &mut DeadRows<File>, file: &File) -> Vec<u64> {
    dead.remove(file).filter(|_| upheld(Rule::MergesLeaveOutDeadRows)).unwrap_or_default()
}

/// Returns the deletes that a rewrite commits in the place of all earlier ones.
pub fn remaining_deletes<File: Ord>(mut dead: DeadRows<File>, may_stay: impl Fn(&File) -> bool) -> DeadRows<File> {
    dead.retain(|file, _| may_stay(file) && upheld(Rule::RewritesKeepOtherDeletes));
    dead
}
