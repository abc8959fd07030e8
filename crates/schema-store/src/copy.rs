//! This node's copy of the registry, and the position in the log that it reflects.

use chronik_log::batch::{self, BatchView};
use chronik_log::records;
use chronik_schema_registry::{BATCH_BYTES_MAX, InvalidRecord, Options, Registry};
use chronik_state::ids::{LeaderEpoch, Offset, TopicId};

use crate::messages::LogResponse;

/// Identifies all records before an offset. The offset alone does not: a deleted and restored topic has another id, and a log
/// that has lost records has another leader epoch there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Position {
    pub(crate) topic: TopicId,
    pub(crate) end_offset: Offset,
    /// The leader epoch of the offset before `end_offset`, or −1.
    pub(crate) last_epoch: LeaderEpoch,
}

impl Position {
    pub(crate) fn start_of(topic: TopicId) -> Self {
        Position { topic, end_offset: 0, last_epoch: -1 }
    }

    pub(crate) fn after(self, page: &LogResponse) -> Self {
        Position { end_offset: page.end_offset, last_epoch: page.last_epoch, ..self }
    }
}

pub(crate) struct LocalCopy {
    pub(crate) registry: Registry,
    /// `None` while the cluster has no topic.
    pub(crate) position: Option<Position>,
}

impl LocalCopy {
    pub(crate) fn empty(options: &Options, topic: Option<TopicId>) -> Self {
        LocalCopy { registry: Registry::new(options.clone()), position: topic.map(Position::start_of) }
    }

    pub(crate) fn topic(&self) -> Option<TopicId> {
        self.position.map(|position| position.topic)
    }

    /// Applies the batches that follow the position. After an error the position stays, so that no append succeeds.
    pub(crate) fn apply(&mut self, page: &LogResponse) -> Result<(), InvalidRecord> {
        for batch in batch::batches(&page.batches) {
            let batch = batch.and_then(BatchView::verify).map_err(|error| self.invalid(error))?;
            if !batch.is_control() && batch.record_count() > 0 {
                let bytes = records::decompress(&batch, 2 * BATCH_BYTES_MAX).map_err(|error| self.invalid(error))?;
                for record in records::read_from(&batch, &bytes) {
                    let record = record.map_err(|error| self.invalid(error))?;
                    self.registry.apply(record.offset, record.key.unwrap_or_default(), record.value)?;
                }
            }
        }
        self.registry.skip_to(page.end_offset);
        self.position = self.position.map(|position| position.after(page));
        Ok(())
    }

    fn invalid(&self, cause: impl ToString) -> InvalidRecord {
        InvalidRecord { offset: self.registry.end_offset(), cause: cause.to_string() }
    }
}
