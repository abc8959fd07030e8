//! One writer of the journal: its right to write, the order of its requests, and its lag.

use alloc::string::String;

use super::journal::Head;
use crate::ids::TimestampMs;
use crate::rule::{Rule, upheld};

/// The state of a writer during one term.
#[derive(Clone, Debug, Default)]
pub struct Writer {
    cluster_id: String,
    term: i32,
    id: u64,
    knows_head: bool,
    has_written: bool,
    parts_in_flight: usize,
    covered_ms: Option<TimestampMs>,
}

/// The reason why a writer leaves a journal alone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    OtherCluster,
    /// A later metadata leader, or a copy of this cluster.
    OtherWriter,
}

impl Writer {
    pub fn new(cluster_id: &str, term: i32, id: u64) -> Writer {
        Writer { cluster_id: cluster_id.into(), term, id, ..Writer::default() }
    }

    /// Returns whether the journal has to be read before the next point is taken.
    pub fn must_read(&self) -> bool {
        !self.knows_head
    }

    /// Takes the last entry of the journal.
    pub fn on_read(&mut self, head: &Head) -> Result<(), Refusal> {
        let is_displaced = self.has_written && head.term == self.term && ![0, self.id].contains(&head.writer_id);
        if head.number > 0 && head.cluster_id != self.cluster_id && upheld(Rule::JournalsNeedATakeover) {
            return Err(Refusal::OtherCluster);
        }
        if (head.term > self.term || is_displaced) && upheld(Rule::OneWriterOfTheJournal) {
            return Err(Refusal::OtherWriter);
        }
        (self.knows_head, self.parts_in_flight) = (true, 0);
        let stored_ms = head.exact_number.map(|_| head.exact_ms);
        self.covered_ms = stored_ms.map(|stored_ms| self.covered_ms.unwrap_or(stored_ms));
        Ok(())
    }

    /// Returns the head of this writer's next entry.
    pub fn next(&self, head: &Head, time_ms: TimestampMs) -> Head {
        // One writer begins a second journal if its first is deleted.
        let journal_id = if head.journal_id == 0 { self.id ^ time_ms as u64 } else { head.journal_id };
        Head {
            journal_id,
            cluster_id: self.cluster_id.clone(),
            term: self.term,
            writer_id: self.id,
            ..head.next(time_ms)
        }
    }

    pub fn on_part_sent(&mut self) {
        self.parts_in_flight += 1;
    }

    pub fn on_part_stored(&mut self) {
        self.parts_in_flight -= 1;
    }

    pub fn may_write_entry(&self) -> bool {
        self.parts_in_flight == 0 || !upheld(Rule::EntriesFollowTheirParts)
    }

    /// A request has failed, or the number of the entry was taken. The store may have the entry all the same.
    pub fn on_failure(&mut self) {
        self.knows_head &= !upheld(Rule::FailedEntriesAreReadBack);
    }

    /// The store has `head`, which is the state of the point that was begun at `began_ms`.
    pub fn on_stored(&mut self, head: &Head, is_exact: bool, began_ms: TimestampMs) {
        self.has_written |= head.writer_id == self.id;
        if (is_exact && head.is_exact()) || !upheld(Rule::LagCountsRestorablePoints) {
            self.covered_ms = Some(began_ms);
        }
    }

    /// Returns the time before which a restore has every committed record. The lag is its age.
    pub fn covered_ms(&self) -> Option<TimestampMs> {
        self.covered_ms
    }
}
