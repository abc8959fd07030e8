//! The wrong rows of a running table are a problem of the cluster, until they are gone or acknowledged (ADR 0091).
//!
//! An acknowledgement holds for the snapshots so far. A count would not do: a new bad row could hide behind one that was replaced.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::{KeyScope, KeyStamp, Kind, Phase, Progress, Table, TableRecord, TableSettings};
use crate::clock::is_ahead;
use crate::ids::{BrokerId, TimestampMs};
use crate::metadata::Image;
use crate::metadata::record::Record;
use crate::rule::{Rule, upheld};

/// Ends the line of a table whose files a node cannot reach.
pub(crate) const OUTSIDE_URL: &str = "lies outside `tables.url`";

/// The facts about a table's wrong rows that the metadata have from level 13 on.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Flaws {
    /// No snapshot with a higher sequence number has added a bad row that is still there; 0 if it is unknown.
    pub bad_sequence: i64,
    /// The same for doubled and stale rows.
    pub stale_sequence: i64,
    /// The rows that the first copy may have taken from an older record of their key, at most.
    pub guessed_rows: u64,
    /// Version 0.13 has written rows of a kind in which it made mistakes.
    pub has_old_rows: bool,
    /// The columns that may have the values of a field that has given up its name.
    pub mixed_columns: u64,
    /// The columns whose field may have further values in another.
    pub split_columns: u64,
}

/// The flaws that no operator has acknowledged.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct OpenFlaws {
    /// All bad rows, if any of them is new.
    pub bad_rows: u64,
    /// The same for stale rows.
    pub stale_rows: u64,
    pub guessed_rows: u64,
    pub has_old_rows: bool,
    pub may_mix_fields: bool,
    pub may_split_fields: bool,
}

impl OpenFlaws {
    /// Returns the words that follow the name of the table in the status; `None` without a flaw.
    pub fn summary(self) -> Option<String> {
        let OpenFlaws { bad_rows, stale_rows, guessed_rows, has_old_rows, may_mix_fields, may_split_fields } = self;
        let parts = [
            (bad_rows > 0).then(|| format!("bad rows ({bad_rows})")),
            (stale_rows > 0).then(|| format!("doubled or stale rows (up to {stale_rows})")),
            (guessed_rows > 0).then(|| format!("rows whose order is a guess (up to {guessed_rows})")),
            has_old_rows.then(|| "rows that version 0.13 may have written wrongly".into()),
            may_mix_fields.then(|| "a column that may mix two fields".into()),
            may_split_fields.then(|| "two columns for one field".into()),
        ];
        let parts = Vec::from_iter(parts.into_iter().flatten());
        (!parts.is_empty()).then(|| format!("has {}", parts.join(", and ")))
    }
}

impl Progress {
    /// Notes that the next snapshot adds a bad row.
    pub fn note_bad_row(&mut self) {
        self.bad_sequence = self.sequence.saturating_add(1);
    }

    /// Notes that the next snapshot has a further doubled or stale row.
    pub fn note_stale_row(&mut self) {
        self.stale_sequence = self.sequence.saturating_add(1);
    }

    /// Counts rows of which the first copy cannot be sure that they have the newest record of their key. `u64::MAX` means all.
    pub fn guess_order(&mut self, rows: u64) {
        if self.is_first_copy && self.mode.is_upsert() {
            self.note_guess(self.guessed_rows.saturating_add(rows));
        }
    }

    fn note_guess(&mut self, all_rows: u64) {
        (self.has_guessed_order, self.guessed_rows) = (true, all_rows);
        self.guessed_sequence = self.sequence.saturating_add(1);
    }

    /// Notes that the first copy has met offsets without records. With the scope `auto` they may have replaced or deleted the
    /// [doubtful rows](Table::doubtful_rows) of the table before a rebuild, which this one then has without a trace.
    pub fn guess_after_gap(&mut self, key_scope: KeyScope) {
        match key_scope {
            KeyScope::Topic => self.guess_order(u64::MAX),
            KeyScope::Auto if self.guessed_rows > 0 => self.guess_order(0),
            KeyScope::Auto | KeyScope::Partition => {}
        }
    }

    /// Takes a record and the recent one of its key. In different partitions, equal timestamps give no order. Nor do those
    /// by which the key has left an added partition for a lower one: the clocks may disagree, and then also for all other keys.
    pub fn guess_move(&mut self, last: KeyStamp, stamp: KeyStamp) {
        let (earlier, later) = if last.follows(stamp) { (stamp, last) } else { (last, stamp) };
        let rows = if self.moves_against_growth(earlier, later) {
            u64::MAX
        } else if last.partition != stamp.partition && (self.is_first_copy || last.timestamp_ms == stamp.timestamp_ms) {
            1
        } else {
            return;
        };
        let open_rows = if self.has_guessed_order { self.guessed_rows } else { 0 };
        self.note_guess(open_rows.saturating_add(rows));
    }

    /// Keeps the inherited [doubtful rows](Table::doubtful_rows) for the next rebuild, if this table cannot report them. Call it
    /// before the first commit.
    pub fn keep_doubts(&mut self, key_scope: KeyScope) {
        if !self.mode.is_upsert() || key_scope == KeyScope::Partition {
            self.superseded_records = self.superseded_records.max(core::mem::take(&mut self.guessed_rows));
        }
    }

    /// Counts records whose key has a later record in another partition.
    pub fn count_superseded(&mut self, records: usize) {
        self.superseded_records = self.superseded_records.saturating_add(records as u64);
    }

    /// Returns the flaws for the metadata, without those of the columns.
    pub fn flaws(&self) -> Flaws {
        Flaws {
            bad_sequence: self.bad_sequence,
            stale_sequence: self.stale_sequence,
            guessed_rows: self.guessed_rows.min(self.rows),
            has_old_rows: self.has_old_rows == Some(true),
            mixed_columns: 0,
            split_columns: 0,
        }
    }
}

impl Table {
    /// Returns whether the writer has no trouble that holds up its rows.
    pub fn gets_rows(&self) -> bool {
        let beside_rows = [Kind::Unguarded, Kind::Unchecked, Kind::EarlyExpiry];
        self.reason().is_none() || beside_rows.into_iter().any(|kind| self.has_trouble(kind))
    }

    /// Returns whether retention may have gone by a clock that was ahead, as a commit from the future shows.
    pub fn may_have_expired_early(&self, settings: TableSettings, now_ms: TimestampMs) -> bool {
        settings.retention_ms.is_some() && is_ahead(self.head.committed_ms, now_ms)
    }

    /// Returns the stale rows, which the key scope `partition` accepts.
    pub fn stale_rows(&self, key_scope: KeyScope) -> u64 {
        if key_scope == KeyScope::Partition { 0 } else { self.head.totals.stale_rows }
    }

    /// Returns the rows that may have an older record of their key, until an operator acknowledges them.
    pub fn guessed_rows(&self) -> u64 {
        let totals = &self.head.totals;
        match totals.flaws.guessed_rows {
            _ if !totals.has_guessed_order => 0,
            // Version 0.14 did not count them.
            0 => totals.rows,
            counted => counted,
        }
    }

    /// Returns the rows that a rebuild cannot find again once the topic has lost records: the reported ones, and the
    /// [superseded records](Progress::superseded_records), whose tombstones expire with any other scope than `topic`.
    pub fn doubtful_rows(&self, superseded_records: u64) -> u64 {
        let OpenFlaws { stale_rows, guessed_rows, .. } = self.open_flaws(KeyScope::Auto);
        // A first copy that has not ended may still meet the gap for its inherited ones.
        let is_first_copy = self.head.complete_ms == 0 && self.acknowledged_sequence == 0;
        let guessed_rows =
            if is_first_copy { guessed_rows.max(self.head.totals.flaws.guessed_rows) } else { guessed_rows };
        stale_rows.saturating_add(guessed_rows).saturating_add(superseded_records)
    }

    /// Returns the flaws that need an operator.
    pub fn open_flaws(&self, key_scope: KeyScope) -> OpenFlaws {
        let (totals, acknowledged) = (&self.head.totals, self.acknowledged_sequence);
        let is_new =
            |sequence: i64| acknowledged == 0 || (sequence > acknowledged && upheld(Rule::NewFlawsAreReported));
        let has_new_stale_rows = is_new(totals.flaws.stale_sequence) || self.has_unseen_stale_rows;
        OpenFlaws {
            bad_rows: if is_new(totals.flaws.bad_sequence) { totals.bad_rows } else { 0 },
            stale_rows: if has_new_stale_rows { self.stale_rows(key_scope) } else { 0 },
            guessed_rows: self.guessed_rows(),
            has_old_rows: totals.flaws.has_old_rows && acknowledged == 0,
            may_mix_fields: totals.flaws.mixed_columns > 0 && acknowledged == 0,
            may_split_fields: totals.flaws.split_columns > 0 && acknowledged == 0,
        }
    }

    /// Acknowledges the wrong rows that the status shows with this key scope.
    pub(super) fn acknowledge_rows(&mut self, key_scope: KeyScope) {
        self.has_unseen_stale_rows = self.open_flaws(KeyScope::Auto).stale_rows > self.stale_rows(key_scope);
        self.acknowledged_sequence = self.head.sequence;
    }

    pub(crate) fn needs_level_13(&self) -> bool {
        self.acknowledged_sequence != 0 || self.head.totals.flaws != Flaws::default()
    }
}

impl Image {
    /// Returns the open flaws of a running table. Below level 13 it has none, because they could not be acknowledged.
    pub fn open_table_flaws(&self, name: &str) -> OpenFlaws {
        let table = self.tables().table(name).filter(|table| table.phase == Phase::Running && self.is_level_13());
        let settings = self.topic(name).and_then(|topic| TableSettings::of(&topic.configs));
        table.zip(settings).map(|(table, settings)| table.open_flaws(settings.key_scope)).unwrap_or_default()
    }

    /// Returns a line for each table that needs an operator. Those that lack records come first.
    pub fn table_troubles(&self) -> Vec<String> {
        let mut lines = Vec::from_iter(self.tables().troubles());
        for name in self.tables().names() {
            if self.tables().table(name).is_some_and(|table| table.gets_rows() && table.missed_offsets() == 0) {
                lines.extend(self.open_table_flaws(name).summary().map(|summary| format!("{name} {summary}")));
            }
        }
        lines
    }

    /// Adds to [`Image::table_troubles`] the working tables whose files a node cannot reach. Their writer has another `tables.url`.
    pub fn table_troubles_on(&self, node_id: BrokerId, is_elsewhere: impl Fn(&str) -> bool) -> Vec<String> {
        let mut lines = self.table_troubles();
        for name in self.tables().names().into_iter().filter(|name| self.tables().is_enabled(name)) {
            let table = self.tables().table(name).filter(|table| table.reason().is_none());
            if table.is_some_and(|table| is_elsewhere(&table.head.metadata_location)) {
                lines.push(format!("{name} on node {node_id} {OUTSIDE_URL}"));
            }
        }
        lines
    }

    /// Returns the records that remove the fields of level 13 from all tables.
    pub(crate) fn drop_table_flaws(&self) -> Vec<Record> {
        let without = |name: &str| {
            let mut table = Table::clone(self.tables().table(name).filter(|table| table.needs_level_13())?);
            (table.acknowledged_sequence, table.head.totals.flaws) = (0, Flaws::default());
            table.has_unseen_stale_rows = false;
            Some(Record::Table(TableRecord { name: name.into(), table: Some(table.into()) }))
        };
        self.tables().names().into_iter().filter_map(|name| without(name)).collect()
    }
}
