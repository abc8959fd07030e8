//! A table continues with the topic that was restored from its own (ADR 0083).

use super::{Found, Position, Progress};
use crate::backup::Lineage;
use crate::metadata::Topic;
use crate::rule::{Rule, upheld};

impl Found {
    /// Moves the progress to `topic`, if that was restored from the table's topic.
    ///
    /// Each position gets the leader epoch that ends with the restored records. A table with rows beyond them then stops as
    /// after a truncation, also when new records have taken their offsets.
    #[must_use]
    pub fn inherited_by(mut self, topic: &Topic) -> Found {
        let Some(lineage) = Lineage::of(&topic.configs) else { return self };
        let is_inherited = |progress: &&mut Progress| progress.topic_id == lineage.topic_id;
        for progress in self.snapshot.iter_mut().chain([&mut self.property]).filter(is_inherited) {
            let positions = progress.positions.iter().enumerate().map_while(|(index, position)| {
                let epoch =
                    if upheld(Rule::TablesCheckTheRestoredEnd) { lineage.last_epoch(index)? } else { position.epoch };
                // A restore replaces markers, so the last batch cannot be compared.
                Some(Position { epoch: if position.offset > 0 { epoch } else { -1 }, batch_ms: -1, ..*position })
            });
            (progress.positions, progress.topic_id) = (positions.collect(), topic.id);
            progress.unclean_epochs = None;
            progress.runs.clear();
        }
        self
    }
}
