//! Chooses between overwriting damaged batches and, in a compacted log, copying the rest of their segment.

use bytes::Bytes;
use chronik_log::batch::batches;
use chronik_log::{CompactError, MendError, PartitionLog, Place, UpkeepError};

use super::peer::{self, Answer, Route};
use crate::node::{Node, now_ms};

/// Repairs the damage at `place`. `records` are the batches that the replica on `route` has there.
pub(super) async fn repair(
    node: &Node,
    log: &PartitionLog,
    place: Place,
    route: &Route,
    records: Bytes,
) -> Result<(), MendError> {
    let is_allowed = node.metadata.image().allows_compaction();
    let is_source_compacted = batches(&records).flatten().any(|batch| batch.is_compacted());
    let may_differ = (is_allowed
        && node.partitions.partition(log.id()).is_some_and(|partition| partition.settings().compact))
        || log.compacted_end_offset()? > 0
        || is_source_compacted;
    if !may_differ {
        match log.mend(place, &records, now_ms()) {
            // This replica may have copied a compacted log before the policy was changed.
            Err(MendError::Unlike) if is_allowed => {}
            mended => return mended,
        }
    }
    match copy(node, log, place, route, &records).await {
        Ok(()) => Ok(()),
        // The log cannot be opened because its active segment is damaged, which no pass of this replica has rewritten.
        Err(CompactError::Read(_)) => log.mend(place, &records, now_ms()),
        // The segment may end with records that the leader lacks, which a follower truncates only after its repair. Batches that
        // neither replica has compacted are equal, so the damaged ones alone can be replaced.
        Err(CompactError::Interrupted) if !is_source_compacted && log.compacted_end_offset()? <= place.offset => {
            match log.mend(place, &records, now_ms()) {
                Err(MendError::Unlike) => Err(MendError::Postponed(CompactError::Interrupted)),
                mended => mended,
            }
        }
        Err(CompactError::Unlike | CompactError::SegmentTooLarge) => Err(MendError::Unlike),
        Err(CompactError::Write(UpkeepError::Fatal(fatal))) => Err(fatal.into()),
        Err(error) => Err(MendError::Postponed(error)),
    }
}

async fn copy(
    node: &Node,
    log: &PartitionLog,
    place: Place,
    route: &Route,
    records: &[u8],
) -> Result<(), CompactError> {
    let mut copy = log.copy_segment(place, now_ms())?;
    if copy.next_offset().is_some() {
        copy.extend(records)?;
    }
    while let Some(offset) = copy.next_offset() {
        match peer::fetch(node, route, log.id(), offset).await {
            Ok(Answer::Records(records)) => copy.extend(&records)?,
            Ok(Answer::None) => return Err(CompactError::Unlike),
            Ok(Answer::Later) | Err(_) => return Err(CompactError::Interrupted),
        }
    }
    copy.finish()
}
