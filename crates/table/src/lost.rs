//! Keeps the rows of an upsert table from filling placeholders once it continues past lost records (ADR 0087).
//!
//! Such records leave no gap, because new ones take their offsets. A row shows only its partition and offset, so a new row below
//! the highest earlier offset is doubted too.

use chronik_state::backup::Lineage;
use chronik_state::ids::Offset;
use chronik_state::metadata::Topic;
use chronik_state::table::{KeyScope, Position, Progress};

use crate::error::Trouble;
use crate::open::OpenTable;
use crate::progress;
use crate::source::Offsets;

/// The logs of a topic at the start of a turn.
pub(crate) struct Logs<'a> {
    pub(crate) topic: &'a Topic,
    pub(crate) stable_ends: &'a Offsets,
    pub(crate) high_watermarks: &'a [Offset],
}

impl OpenTable<'_> {
    /// Doubts the rows if the load has moved the table to another topic or to lower offsets, or if the node has taken it over
    /// from another copy. It has to precede the turn's first commit, which stores the new offsets.
    pub(crate) fn doubt_other_history(&mut self, logs: &Logs<'_>) -> Result<(), Trouble> {
        if !self.progress.mode.is_upsert() {
            return Ok(());
        }
        let Some(found) = progress::find(&self.loaded.metadata) else { return Ok(()) };
        let stored = found.snapshot.unwrap_or(found.property);
        let is_other_topic = stored.topic_id != logs.topic.id;
        if is_other_topic {
            let row_ends = (0..).zip(stored.positions.iter().map(|position| position.offset));
            for (partition, end) in row_ends.chain(stored.doubted_ends) {
                doubt_before(&mut self.progress, partition, end);
            }
        }
        let is_restored = Lineage::of(&logs.topic.configs).is_some_and(|lineage| lineage.topic_id == stored.topic_id);
        let lost = if (is_other_topic && is_restored) || self.context.taken_tables.borrow().contains(&self.record.id) {
            Vec::from_iter(0..logs.stable_ends.len())
        } else {
            let pairs = self.progress.positions.iter().zip(&stored.positions).enumerate();
            pairs.filter(|(_, (own, earlier))| own.offset < earlier.offset).map(|(index, _)| index).collect()
        };
        logs.doubt(&mut self.progress, &stored.positions, &lost)
    }
}

impl Logs<'_> {
    /// Doubts the rows of the `lost` partitions, and with the key scope `topic` those of all. `earlier` are the positions before
    /// the loss. Its offset is unknown, so each record up to the present end may precede it.
    pub(crate) fn doubt(&self, progress: &mut Progress, earlier: &[Position], lost: &[usize]) -> Result<(), Trouble> {
        if lost.is_empty() || !progress.mode.is_upsert() {
            return Ok(());
        }
        let keys_move = KeyScope::of(&self.topic.configs) == KeyScope::Topic;
        for (index, end) in self.stable_ends.iter().enumerate().filter(|(index, _)| keys_move || lost.contains(index)) {
            let end =
                end.clone().map_err(|reason| Trouble::Wait(format!("partition {index} cannot be read: {reason}")))?;
            let written = self.high_watermarks.get(index).copied().unwrap_or(0);
            let read = earlier.get(index).map_or(0, |position| position.offset);
            doubt_before(progress, index as i32, end.max(written).max(read));
        }
        Ok(())
    }
}

fn doubt_before(progress: &mut Progress, partition: i32, end: Offset) {
    if end > progress.doubted_ends.get(&partition).copied().unwrap_or(0) {
        progress.doubted_ends.insert(partition, end);
    }
}
