//! A replica deletes only the local records that it has just found in the store, and uploads a lost segment again (ADR 0127).

use alloc::collections::BTreeMap;

use super::{LocalLog, SegmentId, Span, TieredLog, TieredSegment};
use crate::ids::{Offset, TimestampMs};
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

    /// Returns the range that a replica uploads for a lost segment, if it has all records of that which are not deleted.
    pub fn replacement(&self, segment: &TieredSegment, local: LocalLog<'_>, stable_offset: Offset) -> Option<Span> {
        let span = Span::of(segment).rest_from(self.start_offset())?;
        let is_whole = local.start_offset <= span.base_offset || !upheld(Rule::ReplacementsAreWhole);
        let is_same = self.agrees_before(span.end_offset, local) || !upheld(Rule::ReplacementsHaveTheSameHistory);
        (is_whole && is_same && span.end_offset <= stable_offset.min(local.end_offset)).then_some(span)
    }
}

/// The segments of one partition that a replica has to look for.
#[derive(Debug, Default)]
pub struct PendingChecks {
    /// Local retention would delete the records before this offset.
    expired_until: Offset,
    /// The last segment of them that the store has shown.
    found: Option<SegmentId>,
    /// A segment that may have lost an object, and the time of the next attempt if the replica has failed to upload it.
    suspects: BTreeMap<SegmentId, Option<TimestampMs>>,
    /// The expired segments before this offset have been suspects.
    suspected_until: Offset,
}

/// The records of a segment from `offset` to its end. Only a replica with the whole segment can upload it again, so it looks
/// for all of them before it deletes the first.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SegmentCheck {
    pub segment: TieredSegment,
    pub offset: Offset,
    /// A listing is not enough.
    pub is_suspect: bool,
    /// Local retention waits for the result.
    is_expired: bool,
}

impl PendingChecks {
    /// Returns the argument of [`TieredLog::checked_until`].
    pub fn found(&self) -> Option<SegmentId> {
        self.found
    }

    /// Returns whether the replica keeps records that the store has lost.
    pub fn has_last_copy(&self) -> bool {
        self.suspects.values().any(Option::is_some)
    }

    /// Returns whether no result waits for its deletion, and no suspect for a retry.
    pub fn is_idle(&self) -> bool {
        self.found.is_none() && self.suspects.is_empty()
    }

    /// Local retention has used the results so far, and waits for the records before `unchecked_until`.
    pub fn on_deletion(&mut self, unchecked_until: Option<Offset>) {
        (self.expired_until, self.found) = (unchecked_until.unwrap_or(0), None);
    }

    /// A read or a listing has missed an object of the segment.
    pub fn suspect(&mut self, id: SegmentId) {
        self.suspects.entry(id).or_default();
        self.found = self.found.filter(|found| found.base_offset < id.base_offset);
    }

    /// Returns the next check that is due.
    pub fn next(&mut self, log: &TieredLog, local: LocalLog<'_>, now_ms: TimestampMs) -> Option<SegmentCheck> {
        let start_offset = local.start_offset.max(log.start_offset());
        let is_local =
            |segment: &TieredSegment| start_offset < segment.end_offset && segment.end_offset <= local.end_offset;
        self.suspects.retain(|id, _| log.segment(*id).is_some_and(is_local));
        let from = start_offset.max(log.checked_until(self.found));
        let expired = log.segments_from(from).next().filter(|_| from < self.expired_until);
        let is_due =
            |segment: &&TieredSegment| self.suspects.get(&segment.id).is_none_or(|at| at.is_none_or(|at| at <= now_ms));
        let segment =
            *expired.into_iter().chain(self.suspects.keys().filter_map(|id| log.segment(*id))).find(is_due)?;
        let (is_suspect, is_expired) = (self.suspects.contains_key(&segment.id), expired == Some(&segment));
        Some(SegmentCheck { segment, offset: start_offset.max(segment.id.base_offset), is_suspect, is_expired })
    }

    /// The store has shown the records, perhaps after their upload.
    pub fn on_found(&mut self, check: &SegmentCheck) {
        let id = check.segment.id;
        if check.is_suspect {
            self.suspects.remove(&id);
        }
        if check.is_expired && self.suspects.first_key_value().is_none_or(|(first, _)| *first > id) {
            self.found = Some(id);
        }
    }

    /// The replica has failed to upload a lost segment. It goes on with the expired ones behind that, which may be lost too.
    pub fn on_last_copy(&mut self, check: &SegmentCheck, log: &TieredLog, retry_ms: TimestampMs) {
        self.suspect(check.segment.id);
        self.suspects.insert(check.segment.id, Some(retry_ms));
        let (from, until) = (check.segment.end_offset.max(self.suspected_until), self.expired_until);
        for later in log.segments_from(from).take_while(|later| later.id.base_offset < until) {
            self.suspects.entry(later.id).or_default();
            self.suspected_until = later.end_offset;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::partition::epochs::LeaderEpochs;

    fn id(base_offset: Offset) -> SegmentId {
        SegmentId::new(base_offset, 0, 1)
    }

    /// Returns the bases of the segments that a replica checks at `now_ms`, if it cannot upload those of `lost`.
    fn run(pending: &mut PendingChecks, now_ms: TimestampMs, lost: &[Offset]) -> Vec<Offset> {
        let (mut log, epochs) = (TieredLog::default(), LeaderEpochs::default());
        for base in [0, 10, 20, 30, 40] {
            log.push(TieredSegment { id: id(base), end_offset: base + 10, ..Default::default() }, &[]);
        }
        let local = LocalLog { start_offset: 15, end_offset: 60, high_watermark: 60, epochs: &epochs };
        Vec::from_iter(core::iter::from_fn(|| {
            let check = pending.next(&log, local, now_ms)?;
            match lost.contains(&check.segment.id.base_offset) {
                true => pending.on_last_copy(&check, &log, now_ms + 10),
                false => pending.on_found(&check),
            }
            Some(check.segment.id.base_offset)
        }))
    }

    #[test]
    fn a_last_copy_holds_the_deletion_but_not_the_checks_behind_it() {
        let mut pending = PendingChecks::default();
        pending.on_deletion(Some(35));
        assert_eq!((run(&mut pending, 0, &[10]), pending.found()), (vec![10, 20, 30], None));
        assert_eq!([run(&mut pending, 9, &[10]), run(&mut pending, 10, &[10])], [vec![], vec![10]]);
        assert!(pending.has_last_copy());
        assert_eq!((run(&mut pending, 20, &[]), pending.found()), (vec![10, 20, 30], Some(id(30))));
        assert!(!pending.has_last_copy());
    }

    #[test]
    fn a_suspect_ends_an_earlier_result_unless_it_has_left_the_disk() {
        let mut pending = PendingChecks::default();
        pending.on_deletion(Some(30));
        run(&mut pending, 0, &[]);
        pending.suspect(id(20));
        assert_eq!((run(&mut pending, 0, &[20]), pending.found()), (vec![10, 20], Some(id(10))));
        let mut pending = PendingChecks::default();
        [0, 40].into_iter().for_each(|base| pending.suspect(id(base)));
        assert_eq!((run(&mut pending, 0, &[]), pending.is_idle()), (vec![40], true));
    }

    #[test]
    fn a_copy_with_a_filler_has_to_have_the_size_of_its_segment() {
        let segment = TieredSegment { bytes: 9, ..Default::default() };
        let copies = [(9, true), (8, true), (8, false)].map(|(bytes, has_filler)| LocalCopy { bytes, has_filler });
        assert_eq!(copies.map(|copy| copy.is_whole(&segment)), [true, false, true]);
    }
}
