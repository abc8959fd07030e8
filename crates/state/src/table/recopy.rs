//! A mirror that has lost records gets them from its link again, at the same offsets. Its table needs no second rows for them.
//!
//! ```text
//!  table            a b c d        it has noted `d`
//!  restored mirror  a b            the table waits
//!  later            a b c d e      it finds `d` again, and goes on at `e`
//! ```
//! The source may have lost records too, and then has others at these offsets. So the table goes on only after that comparison.

use super::{Position, Progress};
use crate::ids::{LeaderEpoch, Offset, TimestampMs};
use crate::rule::{Rule, upheld};

/// The last record that a table has read from a partition of a mirror.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LastRecord {
    pub offset: Offset,
    pub timestamp_ms: TimestampMs,
    /// Of its key and its value.
    pub hash: u32,
}

/// A partition whose leader has found that its log parts from the table.
#[derive(Debug, Clone, Copy)]
pub struct PartedLog {
    pub leader_epoch: LeaderEpoch,
    pub end_offset: Offset,
    pub is_mirror: bool,
    /// `None` while the link has no answer of its source.
    pub source_end: Option<Offset>,
}

/// The next step of a table with such a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Recopy {
    /// The link may still bring the records of the table.
    Await,
    /// Read the log from this record up to the table's position, and pass the result to [`Progress::pass_recopy`].
    Compare(LastRecord),
    /// The records are lost.
    Truncated,
}

impl Progress {
    /// Returns whether the leader has to be asked although its log ends at the table's position. The link may have filled it again.
    pub fn may_be_recopied(&self, partition: usize, leader_epoch: LeaderEpoch) -> bool {
        self.last_records.contains_key(&(partition as i32))
            && self.positions.get(partition).is_some_and(|position| position.epoch < leader_epoch)
            && upheld(Rule::RecopiedRecordsAreCompared)
    }

    pub fn recopy(&self, partition: usize, log: PartedLog) -> Recopy {
        let Position { offset, epoch, .. } = self.positions[partition];
        let Some(last) = self.last_records.get(&(partition as i32)).filter(|last| last.offset < offset) else {
            return Recopy::Truncated;
        };
        if log.end_offset >= offset {
            return Recopy::Compare(*last);
        }
        // In the table's own epoch, the leader would see no difference once the log has grown, and nothing would be compared.
        let is_compared_later = epoch < log.leader_epoch || !upheld(Rule::RecopiedRecordsAreCompared);
        let may_return = log.is_mirror && log.source_end.is_none_or(|end| end >= offset);
        if may_return && is_compared_later { Recopy::Await } else { Recopy::Truncated }
    }

    /// Takes the last record that the log has before the table's position, and the leader epoch of the offset before that
    /// position. Returns whether the table goes on.
    pub fn pass_recopy(&mut self, partition: usize, found: LastRecord, epoch: LeaderEpoch) -> bool {
        let is_same =
            self.last_records.get(&(partition as i32)) == Some(&found) || !upheld(Rule::RecopiedRecordsAreCompared);
        if is_same {
            self.positions[partition].epoch = epoch;
        }
        is_same
    }
}
