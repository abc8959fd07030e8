//! Tells the acknowledged bad and doubled rows of a table from later ones, so that the report ends when the later ones are gone
//! (ADR 0091).
//!
//! A merge mixes the rows of all snapshots, so only their offsets tell them apart. A wrong answer would hide a wrong row: a
//! table has no baseline wherever a new flaw can get an earlier offset.

use alloc::vec::Vec;

use super::{Phase, Progress, Table};
use crate::ids::Offset;

/// The figures of the last snapshot whose wrong rows were all acknowledged, while a later one has further ones.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Baseline {
    pub sequence: i64,
    pub offsets: Vec<Offset>,
    pub bad_rows: u64,
    pub doubled_rows: u64,
    pub undeleted_rows: u64,
    pub bad_sequence: i64,
    pub stale_sequence: i64,
}

/// A flaw that a row shows by itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RowFlaw {
    Bad,
    Doubled,
}

impl Baseline {
    /// Returns whether the table has got the row of this record since.
    pub fn precedes(&self, partition: i32, offset: Offset) -> bool {
        let end = usize::try_from(partition).ok().and_then(|index| self.offsets.get(index));
        end.is_none_or(|end| offset >= *end)
    }
}

impl Progress {
    /// Takes, keeps or drops the baseline for a commit that follows `before`. `has_changed_rows`: this commit or another
    /// program may have given a flaw to a row that keeps its offset.
    pub fn keep_baseline(&mut self, before: &Progress, record: &Table, has_changed_rows: bool) {
        let is_open = |of: &Progress| of.bad_sequence.max(of.stale_sequence) > record.acknowledged_sequence;
        // After a truncation or with another topic, offsets come a second time.
        let offsets_grow = record.phase == Phase::Running
            && record.head.topic_id == self.topic_id
            && before.positions.iter().zip(&self.positions).all(|(before, now)| before.offset <= now.offset);
        if record.acknowledged_sequence == 0 || has_changed_rows || !offsets_grow || !is_open(self) {
            self.baseline = None;
        } else if !is_open(before) {
            self.baseline = before.as_baseline();
        }
    }

    fn as_baseline(&self) -> Option<Baseline> {
        let Progress { sequence, bad_rows, doubled_rows, undeleted_rows, bad_sequence, stale_sequence, .. } = *self;
        (bad_rows.max(doubled_rows).max(undeleted_rows) > 0).then(|| {
            let offsets = self.positions.iter().map(|position| position.offset).collect();
            Baseline { sequence, offsets, bad_rows, doubled_rows, undeleted_rows, bad_sequence, stale_sequence }
        })
    }

    /// Returns the baseline if the counts allow that all reported rows with this flaw are older. The rows have to prove it.
    pub fn baseline_to_compare(&self, flaw: RowFlaw) -> Option<&Baseline> {
        self.baseline.as_ref().filter(|old| match flaw {
            RowFlaw::Bad => self.bad_sequence > old.bad_sequence && (1..=old.bad_rows).contains(&self.bad_rows),
            RowFlaw::Doubled => {
                self.stale_sequence > old.stale_sequence
                    && self.undeleted_rows == old.undeleted_rows
                    && self.doubled_rows <= old.doubled_rows
                    && self.doubled_rows.max(self.undeleted_rows) > 0
            }
        })
    }

    /// Notes that no row with this flaw follows the baseline.
    pub fn return_to_baseline(&mut self, flaw: RowFlaw) {
        let Some(&Baseline { bad_sequence, stale_sequence, .. }) = self.baseline_to_compare(flaw) else { return };
        match flaw {
            RowFlaw::Bad => self.bad_sequence = bad_sequence,
            RowFlaw::Doubled => self.stale_sequence = stale_sequence,
        }
    }

    /// Returns the figures of which one changes whenever a bad or doubled row goes.
    pub fn row_flaws(&self) -> ([u64; 2], [i64; 2]) {
        ([self.bad_rows, self.doubled_rows], [self.bad_sequence, self.stale_sequence])
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::*;
    use crate::ids::TopicId;
    use crate::table::Position;

    fn acknowledged() -> (Progress, Table) {
        let progress = Progress {
            positions: vec![Position::first(10, 10)],
            sequence: 4,
            bad_rows: 1,
            bad_sequence: 2,
            doubled_rows: 1,
            stale_sequence: 3,
            ..Progress::default()
        };
        (progress, Table { acknowledged_sequence: 4, ..Table::default() })
    }

    /// Commits one more record.
    fn next(before: &Progress, record: &Table, change: impl FnOnce(&mut Progress)) -> Progress {
        let mut progress = before.clone();
        progress.positions[0].offset += 1;
        change(&mut progress);
        progress.keep_baseline(before, record, false);
        Progress { sequence: before.sequence + 1, ..progress }
    }

    fn add_bad_row(progress: &mut Progress) {
        progress.note_bad_row();
        progress.bad_rows += 1;
    }

    #[test]
    fn the_report_returns_to_the_acknowledged_rows() {
        let (first, record) = acknowledged();
        assert_eq!(next(&first, &record, |_| {}).baseline, None);
        let open = next(&next(&first, &record, add_bad_row), &record, add_bad_row);
        assert_eq!(open.baseline_to_compare(RowFlaw::Bad), None, "there are more rows than before");
        let mut mended = next(&open, &record, |progress| progress.bad_rows = 1);
        let baseline = mended.baseline_to_compare(RowFlaw::Bad).unwrap();
        assert_eq!(
            [(0, 9), (0, 10), (1, 0)].map(|(index, offset)| baseline.precedes(index, offset)),
            [false, true, true]
        );
        mended.return_to_baseline(RowFlaw::Bad);
        assert_eq!((mended.bad_sequence, next(&mended, &record, |_| {}).baseline), (2, None));
    }

    #[test]
    fn a_row_that_a_tombstone_has_missed_keeps_the_report() {
        let (first, record) = acknowledged();
        for (undeleted_rows, stale_sequence) in [(0, 3), (1, 5)] {
            let mut progress = next(&first, &record, |progress| {
                progress.note_stale_row();
                progress.count_undeleted(undeleted_rows);
            });
            progress.return_to_baseline(RowFlaw::Doubled);
            assert_eq!(progress.stale_sequence, stale_sequence);
        }
    }

    #[test]
    fn there_is_no_baseline_where_a_new_flaw_can_have_an_earlier_offset() {
        let (first, record) = acknowledged();
        let open = next(&first, &record, add_bad_row);
        assert!(open.baseline.is_some());
        for before in [&first, &open] {
            let resuming = Table { phase: Phase::Resuming, ..record.clone() };
            assert_eq!(next(before, &resuming, add_bad_row).baseline, None);
            for change in
                [|it: &mut Progress| it.topic_id = TopicId([1; 16]), |it: &mut Progress| it.positions[0].offset = 5]
            {
                let changed = next(before, &record, |progress| {
                    add_bad_row(progress);
                    change(progress);
                });
                assert_eq!((&changed.baseline, next(&changed, &record, add_bad_row).baseline), (&None, None));
            }
            let mut rewritten = next(before, &record, add_bad_row);
            rewritten.keep_baseline(before, &record, true);
            assert_eq!(rewritten.baseline, None);
        }
    }
}
