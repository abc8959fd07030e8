//! A replica deletes only the local records that it has just found in the store, and uploads a lost segment again (ADR 0127).

use core::ops::Range;

use super::{LocalLog, SegmentId, Span, TieredLog, TieredSegment};
use crate::ids::Offset;
use crate::rule::{Rule, upheld};

/// The records of a segment that a replica has read from its disk, before it uploads them again.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct LocalCopy {
    /// The size of their batches.
    pub bytes: u64,
    /// A batch has no records, like one that stands for given-up offsets.
    pub has_filler: bool,
}

impl LocalCopy {
    /// Returns whether the copy lacks no record that `segment` had.
    pub fn is_whole(self, segment: &TieredSegment) -> bool {
        !self.has_filler || self.bytes == segment.bytes
    }
}

impl TieredLog {
    /// Returns the offset before which a replica may delete local records. It has found them in the store up to the end
    /// of the segment `found`.
    pub fn checked_until(&self, found: Option<SegmentId>) -> Offset {
        let end_offset = found.and_then(|id| self.segment(id)).map_or(0, |segment| segment.end_offset);
        if upheld(Rule::DeletionsCheckTheStore) { end_offset.max(self.start_offset()) } else { Offset::MAX }
    }

    /// Returns the next records that a replica looks for before it deletes `offsets`. They reach to the end of their segment,
    /// because only a replica with the whole segment can upload it again.
    pub fn next_check(&self, offsets: Range<Offset>, found: Option<SegmentId>) -> Option<(&TieredSegment, Offset)> {
        let from = offsets.start.max(self.checked_until(found));
        self.segments_from(from).next().filter(|_| from < offsets.end).map(|segment| (segment, from))
    }

    /// Returns the range that a replica uploads for a lost segment, if it has all records of that which are not deleted.
    pub fn replacement(&self, segment: &TieredSegment, local: LocalLog<'_>, stable_offset: Offset) -> Option<Span> {
        let span = Span::of(segment).rest_from(self.start_offset())?;
        let is_whole = local.start_offset <= span.base_offset || !upheld(Rule::ReplacementsAreWhole);
        let is_same = self.agrees_before(span.end_offset, local) || !upheld(Rule::ReplacementsHaveTheSameHistory);
        (is_whole && is_same && span.end_offset <= stable_offset.min(local.end_offset)).then_some(span)
    }
}
