//! The steps of a repair: the choice between overwriting (`mend.rs`) and copying (`compact/copy.rs`), and the files around both.

use std::sync::Arc;

use chronik_state::ids::{Offset, TimestampMs};
use chronik_state::partition::compaction::SPAN_MAX;
use chronik_state::partition::damage::{CopySource, OverwriteFailure, Repair, RepairMethod};

use super::index::{ENTRY_BYTES, IndexBuilder};
use super::mend::Extent;
use super::segment::{Bounds, Segment};
use super::{CompactError, MendError, PartitionLog, Place, SegmentCopy};
use crate::batch::{BatchView, batches};
use crate::disk::is_bad_sector;
use crate::errors::{ReadError, UpkeepError};

/// The facts about a repair that the log does not know.
#[derive(Debug, Clone, Copy)]
pub struct RepairTerms {
    /// `cleanup.policy` contains `compact`.
    pub is_topic_compacted: bool,
    /// `chronik.version` allows compaction.
    pub allows_compaction: bool,
    /// The leader has no or other records from this offset on; `Offset::MAX` if that is unknown.
    pub shared_end_offset: Offset,
    /// The node's time.
    pub now_ms: TimestampMs,
}

fn overwrite_failure(error: &MendError) -> Option<OverwriteFailure> {
    match error {
        MendError::Unlike => Some(OverwriteFailure::Unlike),
        MendError::Read(ReadError::Io { source, .. }) if is_bad_sector(source) => Some(OverwriteFailure::BadSector),
        _ => None,
    }
}

impl PartitionLog {
    /// Returns the offset from which a repair at `place` needs batches. Other replicas do not serve deleted records.
    pub fn needed_offset(&self, place: Place) -> Offset {
        place.offset.max(self.log_start_offset())
    }

    /// Takes one step with `records`, the batches of another replica from the [needed offset](Self::needed_offset) on. The caller
    /// completes a returned copy, and then checks the segment again.
    ///
    /// # Errors
    /// [`MendError`]
    pub fn repair(
        &self,
        place: Place,
        records: &[u8],
        terms: RepairTerms,
    ) -> Result<Option<SegmentCopy<'_>>, MendError> {
        let first = batches(records).next().and_then(Result::ok).ok_or(MendError::Unlike)?;
        if self.epoch_at(self.needed_offset(place)).is_some_and(|epoch| epoch != first.leader_epoch()) {
            return Err(MendError::Unlike);
        }
        let method = self.repair_of(place, records, terms)?.method();
        if self.split(place, (method != RepairMethod::Copy).then_some(&first), terms.now_ms)? {
            return Ok(None);
        }
        let source = if method == RepairMethod::Copy {
            CopySource::OtherReplica
        } else {
            let Err(error) = self.mend(place, records, terms.now_ms) else { return Ok(None) };
            overwrite_failure(&error).and_then(|failure| method.copy_after(failure)).ok_or(error)?
        };
        let mut copy = self.copy_segment(place, terms.now_ms)?;
        copy.keeps_intact = source == CopySource::OwnWhereIntact;
        copy.end_before(terms.shared_end_offset);
        if copy.next_offset().is_some() {
            copy.extend(records)?;
        }
        Ok(Some(copy))
    }

    /// Overwrites only the damaged batches, after their copy could not be completed.
    ///
    /// # Errors
    /// [`MendError::Postponed`] if the replicas differ there.
    pub fn repair_without_copy(&self, place: Place, records: &[u8], terms: RepairTerms) -> Result<(), MendError> {
        let may_overwrite = self.repair_of(place, records, terms)?.may_overwrite();
        match may_overwrite.then(|| self.mend(place, records, terms.now_ms)) {
            None | Some(Err(MendError::Unlike)) => Err(MendError::Postponed(CompactError::Interrupted)),
            Some(mended) => mended,
        }
    }

    /// Gives a repaired segment its index back, and counts its bytes again.
    ///
    /// # Errors
    /// The segment cannot be read.
    pub fn finish_repair(&self, base: Offset, now_ms: TimestampMs) -> Result<(), ReadError> {
        let _writer = self.lock_segments();
        let _rewriting = self.rewriting();
        let Some(Extent { segment, end, length, is_sealed, context }) = self.extent(base, now_ms)? else {
            return Ok(());
        };
        let has_index = match is_sealed {
            true => {
                segment.known_bounds().is_some_and(|known| known.end == end && known.index_length > ENTRY_BYTES as u64)
            }
            false => !self.state.lock().roll_next,
        };
        let expected = Bounds { length, index_length: 0, end, max_timestamp: -1 };
        let rebuilt = (!has_index).then(|| segment.rebuild_index(expected, is_sealed, &context)).transpose()?;
        let mut state = self.state.lock();
        let sizes = self.measure_segments(&mut state, Offset::MIN, now_ms);
        let state = &mut *state;
        if let Some((active, rebuilt)) = state.active.as_mut().zip(rebuilt).filter(|_| !is_sealed) {
            (active.index_length, active.max_timestamp) = (rebuilt.index_length, rebuilt.max_timestamp);
            state.index = Some(IndexBuilder::new(base, context.index_interval_bytes, rebuilt.max_timestamp));
        }
        self.mark_dirty(state);
        self.note_segments(state, &sizes, now_ms);
        Ok(())
    }

    /// Returns the file and the fault at a damaged `place` in words, and the end offset of its segment.
    pub fn describe_damage(&self, place: Place, now_ms: TimestampMs) -> Option<(String, Offset)> {
        let Extent { segment, end, length, context, .. } = self.extent(place.base, now_ms).ok()??;
        let stop = length.min(place.position + 1);
        let verified = segment
            .length(context.disk.as_ref())
            .and_then(|_| segment.verify(place.position, stop, length, &context, place.offset, |_| {}));
        let path = segment.path().display();
        let ends_early = |_| {
            format!(
                "{path} ends too early or its successor is missing: offsets {} to {} are in no file",
                place.offset,
                end - 1
            )
        };
        Some((verified.map_or_else(|error| error.to_string(), ends_early), end))
    }

    /// Whether `batch` may extend a segment that ends at `position`.
    pub(super) fn fits_into(&self, extent: &Extent, position: u64, batch: &BatchView<'_>) -> bool {
        position + batch.bytes().len() as u64 <= self.state.lock().segment_bytes_max()
            && batch.last_offset() - extent.segment.base <= SPAN_MAX
    }

    fn repair_of(&self, place: Place, records: &[u8], terms: RepairTerms) -> Result<Repair, ReadError> {
        Ok(Repair {
            offset: place.offset,
            source_offset: batches(records).flatten().next().map_or(place.offset, |first| first.base_offset()),
            is_source_compacted: batches(records).flatten().any(|batch| batch.is_compacted()),
            log_start_offset: self.log_start_offset(),
            compacted_end_offset: self.compacted_end_offset()?,
            is_topic_compacted: terms.is_topic_compacted,
            allows_compaction: terms.allows_compaction,
        })
    }

    /// Begins a new, damaged segment at `place` if an intact file ends there and `next` does not fit into it.
    fn split(&self, place: Place, next: Option<&BatchView<'_>>, now_ms: TimestampMs) -> Result<bool, MendError> {
        // A swap or a pass would rely on the list of segments.
        let _rebuilder = self.rebuilder.try_lock().ok_or(CompactError::Interrupted)?;
        let _writer = self.lock_segments();
        let Some(extent) = self.extent(place.base, now_ms)? else { return Ok(false) };
        let ends_there =
            extent.is_sealed && place.position > 0 && place.position == extent.length && place.offset < extent.end;
        if !ends_there || next.is_some_and(|next| self.fits_into(&extent, place.position, next)) {
            return Ok(false);
        }
        extent.segment.check_cut(place.position, place.offset, &extent.context).map_err(|_| MendError::Moved)?;
        let segment = Arc::new(Segment::new(&self.directory(), place.offset, &self.shared.open_files));
        self.ensure_file(&segment)?;
        if let Some(opened) = self.state.lock().opened.as_mut() {
            opened.sealed.insert(opened.sealed.partition_point(|sealed| sealed.base < place.offset), segment);
        }
        self.shared.damages.note(self.id, place.offset);
        Ok(true)
    }
}

impl From<CompactError> for MendError {
    fn from(error: CompactError) -> Self {
        match error {
            CompactError::Unlike | CompactError::SegmentTooLarge => MendError::Unlike,
            CompactError::Read(error) => MendError::Read(error),
            CompactError::Write(UpkeepError::Fatal(fatal)) => MendError::Fatal(fatal),
            error => MendError::Postponed(error),
        }
    }
}
