//! The rules that keep a rebuild from deleting the last copy of a table's rows.

use super::{KeyScope, OpenFlaws, Phase, Table, Tables};
use crate::ids::TimestampMs;
use crate::rule::{Rule, upheld};

/// The time in which a rebuilt table has been complete and [sound](Table::is_sound).
#[derive(Debug, Clone, Copy)]
pub struct Probation {
    pub since_ms: TimestampMs,
    /// By a clock that cannot be set.
    pub elapsed_ms: i64,
    /// The beginning of the last check that has found all files whole.
    pub checked_ms: Option<TimestampMs>,
}

impl Tables {
    /// Returns whether a table has rows and would be written again. Its topic and its schemas then have to be readable.
    pub fn has_rows_to_replace(&self, name: &str) -> bool {
        self.is_enabled(name)
            && self.table(name).is_some_and(|table| table.head.totals.rows > 0)
            && upheld(Rule::RebuildsNeedTheTopic)
    }
}

impl Table {
    /// Returns whether the table has no trouble, and no missing or wrong rows that an operator has not acknowledged.
    pub fn is_sound(&self, key_scope: KeyScope) -> bool {
        let has_all_rows = self.missed_offsets() == 0 && self.open_flaws(key_scope) == OpenFlaws::default();
        (self.phase == Phase::Running && self.reason().is_none() && has_all_rows)
            || !upheld(Rule::OnlySoundTablesReplace)
    }

    /// Returns whether the tables that this one has replaced may be deleted. A table without a snapshot has no file to check.
    pub fn has_passed(&self, probation: Probation, retention_ms: i64) -> bool {
        let is_checked = self.head.sequence == 0 || probation.checked_ms.is_some_and(|ms| ms >= probation.since_ms);
        (probation.elapsed_ms >= retention_ms && is_checked) || !upheld(Rule::ReplacedTablesOutlastACheck)
    }
}

/// Returns whether a replaced table has an object that is newer than its mark: another cluster has taken it over, or a user
/// writes it. All times are those of the store.
pub fn is_written_since(marked_ms: TimestampMs, mut modified_ms: impl Iterator<Item = TimestampMs>) -> bool {
    modified_ms.any(|ms| ms > marked_ms) && upheld(Rule::WrittenTablesStay)
}
