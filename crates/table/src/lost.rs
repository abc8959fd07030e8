//! Gets the offsets by which an upsert table keeps its placeholders from values before lost records (ADR 0087).

use chronik_state::ids::Offset;
use chronik_state::metadata::Topic;
use chronik_state::table::{KeyScope, LogHistory, Position, Progress};

use crate::error::Trouble;
use crate::open::OpenTable;
use crate::progress;
use crate::source::{Offsets, Source, unreadable};

/// The logs of a topic at the start of a turn.
pub(crate) struct Logs<'a> {
    pub(crate) topic: &'a Topic,
    pub(crate) stable_ends: &'a Offsets,
    pub(crate) high_watermarks: &'a [Offset],
}

impl OpenTable<'_> {
    /// Doubts the rows if the load has moved the table to another topic or to lower offsets. It has to precede the turn's
    /// first commit, which stores the new offsets.
    pub(crate) fn doubt_other_history(&mut self, logs: &Logs<'_>) -> Result<(), Trouble> {
        let Some(found) = progress::find(&self.loaded.metadata) else { return Ok(()) };
        let stored = found.snapshot.unwrap_or(found.property);
        let mut lost = self.progress.leave_history(&stored, logs.topic);
        // The original may have taken records after its last beat.
        if self.context.moved_tables.borrow().contains(&self.record.id) {
            lost.extend(0..logs.stable_ends.len());
        }
        logs.doubt(&mut self.progress, &stored.positions, &lost)
    }
}

impl Logs<'_> {
    /// See [`Progress::doubt_lost`].
    pub(crate) fn doubt(&self, progress: &mut Progress, earlier: &[Position], lost: &[usize]) -> Result<(), Trouble> {
        progress.doubt_lost(lost, earlier, &self.ends(), self.keys_move()).map_err(Trouble::Wait)
    }

    /// Asks the leaders for the offsets of the losses that are new to the table. It has to precede the reading.
    pub(crate) async fn locate_losses(
        &self,
        source: &Source,
        histories: &[LogHistory],
        progress: &mut Progress,
    ) -> Result<(), Trouble> {
        let moving_ends: Result<Vec<Offset>, String> =
            if self.keys_move() { self.ends().into_iter().collect() } else { Ok(Vec::new()) };
        for (index, (history, end)) in histories.iter().zip(self.stable_ends).enumerate() {
            let Some(epoch) = progress.unlocated_loss(index, history) else { continue };
            let moving_ends = moving_ends.clone().map_err(Trouble::Wait)?;
            // A partition without an end is not read in this turn.
            if end.is_ok() {
                let start = source.epoch_start(self.topic, index, epoch).await.map_err(Trouble::Wait)?;
                progress.locate_loss(index, history, start, &moving_ends);
            }
        }
        Ok(())
    }

    /// Returns the ends that include open transactions.
    fn ends(&self) -> Offsets {
        let ends = self.stable_ends.iter().enumerate().map(|(index, end)| match end {
            Ok(end) => Ok(self.high_watermarks.get(index).copied().unwrap_or(0).max(*end)),
            Err(reason) => Err(unreadable(index, reason)),
        });
        ends.collect()
    }

    fn keys_move(&self) -> bool {
        KeyScope::of(&self.topic.configs) == KeyScope::Topic
    }
}
