//! Gives a log the batches of another replica, and fetches the rest of a segment that has to be copied.

use chronik_log::batch::batches;
use chronik_log::{CompactError, MendError, PartitionLog, Place, RepairTerms, SegmentCopy};
use chronik_runtime::clock::now_ms;
use chronik_state::ids::{LeaderEpoch, Offset};
use chronik_state::partition::compaction::CopySource;

use super::RepairHandles;
use super::peer::{Answer, Records};
use super::source::Source;

/// One step of a repair from one source.
pub(super) struct Transfer<'a> {
    pub(super) handles: &'a RepairHandles,
    pub(super) log: &'a PartitionLog,
    pub(super) source: &'a Source,
    pub(super) leader_epoch: LeaderEpoch,
    /// See [`RepairTerms::shared_end_offset`].
    pub(super) shared_end_offset: Offset,
}

impl Transfer<'_> {
    /// Repairs the damage at `place`. `records` are the batches that the replica has there.
    pub(super) async fn repair(&self, place: Place, records: &Records) -> Result<(), MendError> {
        let Transfer { handles, log, shared_end_offset, .. } = *self;
        let terms = RepairTerms {
            is_topic_compacted: handles.partitions.partition(log.id()).is_some_and(|known| known.settings().compact),
            allows_compaction: handles.metadata.image().allows_compaction(),
            shared_end_offset,
            now_ms: now_ms(),
        };
        let Some(copy) = log.repair(place, &records.bytes, terms)? else { return Ok(()) };
        match self.complete(copy, records).await {
            Err(CompactError::Interrupted) => log.repair_without_copy(place, &records.bytes, terms),
            completed => Ok(completed?),
        }
    }

    async fn complete(&self, mut copy: SegmentCopy<'_>, first: &Records) -> Result<(), CompactError> {
        let mut source = self.source_of(first);
        while let Some(offset) = copy.next_offset() {
            match self.source.fetch(self.handles, self.log, offset).await {
                Answer::Records(records) => {
                    copy.extend(&records.bytes)?;
                    source = self.source_of(&records).or(source);
                }
                Answer::None => return Err(CompactError::Unlike),
                Answer::Behind | Answer::Later => return Err(CompactError::Interrupted),
            }
        }
        if let Some(source) = source {
            self.log.note_copy_source(source, true, now_ms())?;
        }
        copy.finish()
    }

    fn source_of(&self, records: &Records) -> Option<CopySource> {
        let is_compacted = batches(&records.bytes).flatten().any(|batch| batch.is_compacted());
        is_compacted.then_some(CopySource { end_offset: records.high_watermark, leader_epoch: self.leader_epoch })
    }
}
