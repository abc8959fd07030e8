//! A replica deletes only the local records that it has just found in the store, and uploads a lost segment again (ADR 0127).

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::ops::Range;

use super::{LocalLog, SegmentId, Span, TieredLog, TieredSegment};
use crate::ids::{BrokerId, LogId, Offset, TimestampMs};
use crate::metadata::Image;
use crate::metadata::fitness::{KEEPS_NOTHING, MAY_KEEP_ANY};
use crate::metadata::record::BrokerRecord;
use crate::rule::{Rule, upheld};

/// The words by which the status knows the error of a replica that keeps lost records.
pub const MAY_HAVE_LAST_COPY: &str = "may have the last copy";
/// The same for the error of a replica that lacks them.
pub const MAY_BE_UPLOADED: &str = "A replica that has them uploads them again";
/// The same for the error of a node that misses the segment of another.
pub const LACKS_SEGMENT_OF: &str = "its store lacks the newest segment of";
/// The same for the error of a node that keeps a log which is no replica any more.
pub const KEEPS_OLD_COPY: &str = "the old copy in";
/// The pause before a replica checks a lost segment again.
pub const RECHECK_MS: i64 = 15_000;
/// That pause doubles up to so many times while the replica fails to upload the segment, because each attempt reads all of it.
const DOUBLINGS_MAX: u32 = 4;

/// The records of a segment that a replica has read from its disk, before it uploads them again.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct LocalCopy {
    /// The size of their batches.
    pub bytes: u64,
    /// A batch without records stands for more than markers and aborted records, so it may stand for given-up offsets.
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

    /// Returns the end of a loss that reaches `end_offset`, with the following segments that neither the store nor the disk has.
    pub fn lost_until(&self, end_offset: Offset, local_start: Offset, is_listed: impl Fn(SegmentId) -> bool) -> Offset {
        let is_lost = |segment: &&TieredSegment| segment.end_offset <= local_start && !is_listed(segment.id);
        self.segments_from(end_offset).take_while(is_lost).last().map_or(end_offset, |last| last.end_offset)
    }

    /// Returns the end of a replica's committed records. One that has only copied from the store has got no high watermark yet.
    pub fn committed_until(&self, local: LocalLog<'_>) -> Offset {
        let tiered_end = self.end_offset().min(local.end_offset);
        if self.agrees_before(tiered_end, local) { tiered_end.max(local.high_watermark) } else { local.high_watermark }
    }

    /// Returns whether a log that is no replica any more has tiered records that the node's `present` copy lacks.
    pub fn needs_check(&self, old: Range<Offset>, present_start: Option<Offset>) -> bool {
        old.start.max(self.start_offset()) < old.end.min(self.end_offset()).min(present_start.unwrap_or(Offset::MAX))
    }

    /// Returns the offset at which a node cuts the `old` log of a removed replica while the store is away. An outage fills the disks
    /// with records that are not uploaded, and no other replica has deleted those.
    pub fn end_in_outage(&self, old: Range<Offset>) -> Option<Offset> {
        (old.start < self.end_offset() && self.end_offset() < old.end).then(|| self.end_offset())
    }

    /// Returns the range that a replica uploads for a lost segment, if it has all records of that which are not deleted.
    pub fn replacement(&self, segment: &TieredSegment, local: LocalLog<'_>, stable_offset: Offset) -> Option<Span> {
        let span = Span::of(segment).rest_from(self.start_offset())?;
        let is_whole = local.start_offset <= span.base_offset || !upheld(Rule::ReplacementsAreWhole);
        let is_same = self.agrees_before(span.end_offset, local) || !upheld(Rule::ReplacementsHaveTheSameHistory);
        (is_whole && is_same && span.end_offset <= stable_offset.min(local.end_offset)).then_some(span)
    }
}

impl Image {
    /// Returns whether a node is down, and its logs may have records that the store has lost.
    pub fn is_down_with_tiered_logs(&self, node: &BrokerRecord) -> bool {
        node.fenced && node.raft_id().is_some() && self.tier().has_segments()
    }

    /// Returns for each running node the last segment of one partition that it leads: one that `is_wanted`, or else that with the
    /// newest records.
    ///
    /// Those without a replica on `viewer` come first, because that node may have uploaded the others again into a store of its own.
    pub fn newest_tiered_segments(
        &self,
        viewer: BrokerId,
        mut is_wanted: impl FnMut(LogId, SegmentId) -> bool,
    ) -> BTreeMap<BrokerId, (LogId, TieredSegment)> {
        let mut newest = BTreeMap::new();
        for (log, partition) in self.partitions().filter(|(_, partition)| self.is_active(partition.leader)) {
            let Some(last) = self.tier().log(log).and_then(|tiered| tiered.segment_before(tiered.end_offset())) else {
                continue;
            };
            let rank = (is_wanted(log, last.id), !partition.replicas.contains(&viewer), last.newest_ms);
            if newest.get(&partition.leader).is_none_or(|(known, _)| *known < rank) {
                newest.insert(partition.leader, (rank, (log, *last)));
            }
        }
        newest.into_iter().map(|(leader, (_, segment))| (leader, segment)).collect()
    }
}

/// Returns the pause before the next check of a loss.
pub fn recheck_ms(failed_uploads: u32) -> i64 {
    RECHECK_MS << failed_uploads.min(DOUBLINGS_MAX)
}

/// The segments of one partition that a replica has to look for.
#[derive(Debug, Default)]
pub struct PendingChecks {
    /// Local retention would delete the records before this offset.
    expired_until: Offset,
    /// The last segment of them that the store has shown, with its end offset.
    found: Option<(SegmentId, Offset)>,
    /// The segments that may have lost an object, by their end offsets.
    suspects: BTreeMap<Offset, Suspect>,
}

#[derive(Debug, Clone, Copy, Default)]
struct Suspect {
    /// See [`SegmentCheck::missed_offset`].
    missed_offset: Option<Offset>,
    /// The time of the next check, once a check has confirmed the loss.
    retry_ms: Option<TimestampMs>,
    failed_uploads: u32,
    /// See [`TieredLog::last_copy_from`].
    last_copy_from: Option<Offset>,
}

/// The records of a segment from `offset` to its end. Only a replica with the whole segment can upload it again, so it looks
/// for all of them before it deletes the first.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SegmentCheck {
    pub segment: TieredSegment,
    pub offset: Offset,
    /// The start of the partition.
    pub start_offset: Offset,
    /// A node has failed to read this record, which may be deleted by now. The check begins with it, and a listing is not enough.
    pub missed_offset: Option<Offset>,
    /// The replica has the end of the segment on its disk.
    pub is_local: bool,
    /// Local retention waits for the result.
    is_expired: bool,
}

impl TieredLog {
    /// Returns the checks of a follower that is about to drop its log: those of all segments of which it has records.
    pub fn checks_before_restart(&self, local: LocalLog<'_>) -> Vec<SegmentCheck> {
        let check = |segment: &TieredSegment| {
            let offset = self.last_copy_from(segment, &(segment.id.base_offset..segment.end_offset), local)?;
            Some(SegmentCheck { offset, is_local: segment.end_offset <= local.end_offset, ..self.whole_check(segment) })
        };
        let segments = self.segments_from(local.start_offset);
        segments.take_while(|segment| segment.id.base_offset < local.end_offset).filter_map(check).collect()
    }

    /// Returns the check of all records of a segment that are not deleted, for a node that uploads none of them.
    pub fn whole_check(&self, segment: &TieredSegment) -> SegmentCheck {
        let start_offset = self.start_offset();
        let offset = segment.id.base_offset.max(start_offset);
        SegmentCheck {
            segment: *segment,
            offset,
            start_offset,
            missed_offset: None,
            is_local: false,
            is_expired: false,
        }
    }

    /// Returns the first offset of `segment` on the disk of a replica, if that has one of the `lost` records.
    pub fn last_copy_from(&self, segment: &TieredSegment, lost: &Range<Offset>, local: LocalLog<'_>) -> Option<Offset> {
        let from = segment.id.base_offset.max(local.start_offset).max(self.start_offset());
        let until = lost.end.min(local.end_offset);
        (from.max(lost.start) < until && self.agrees_before(until, local)).then_some(from)
    }
}

impl PendingChecks {
    /// Returns the argument of [`TieredLog::checked_until`] for a replica whose disk begins at `local_start`.
    pub fn found(&self, local_start: Offset) -> Option<SegmentId> {
        let first_suspect = self.suspects.range(local_start + 1..).next().map_or(Offset::MAX, |(end, _)| *end);
        self.found.filter(|(_, end_offset)| *end_offset < first_suspect).map(|(id, _)| id)
    }

    /// Returns whether a check has found a loss that no upload has mended.
    pub fn has_loss(&self) -> bool {
        self.suspects.values().any(|suspect| suspect.retry_ms.is_some())
    }

    /// Returns the offset from which the replica keeps records that the store has lost.
    pub fn last_copy_from(&self) -> Option<Offset> {
        self.suspects.values().find_map(|suspect| suspect.last_copy_from)
    }

    /// Returns the offset that the replica reports during a loss. Until it has checked its other segments, it may keep any.
    pub fn report(&self) -> Option<Offset> {
        let is_checking = self.suspects.values().any(|suspect| suspect.retry_ms.is_none());
        let kept = if is_checking { MAY_KEEP_ANY } else { self.last_copy_from().unwrap_or(KEEPS_NOTHING) };
        self.has_loss().then_some(kept)
    }

    /// Returns whether a node has missed a record that no check has found since.
    pub fn has_missed_record(&self) -> bool {
        self.suspects.values().any(|suspect| suspect.missed_offset.is_some())
    }

    /// Returns that record of a segment.
    pub fn missed_offset(&self, segment: &TieredSegment) -> Option<Offset> {
        self.suspects.get(&segment.end_offset)?.missed_offset
    }

    /// Returns whether no result waits for its deletion, and no suspect for a retry.
    pub fn is_idle(&self) -> bool {
        self.found.is_none() && self.suspects.is_empty()
    }

    /// Local retention has used the results so far, and waits for the records before `unchecked_until`.
    pub fn on_deletion(&mut self, unchecked_until: Option<Offset>) {
        (self.expired_until, self.found) = (unchecked_until.unwrap_or(0), None);
    }

    /// A node has missed the record at `offset` of the segment.
    pub fn suspect(&mut self, segment: &TieredSegment, offset: Offset) {
        self.suspects.entry(segment.end_offset).or_default().missed_offset.get_or_insert(offset);
    }

    /// Returns the next check that is due. Of the suspects that the disk lacks, the replica watches only the first.
    pub fn next(&mut self, log: &TieredLog, local: LocalLog<'_>, now_ms: TimestampMs) -> Option<SegmentCheck> {
        let (start_offset, mut has_other) = (local.start_offset.max(log.start_offset()), false);
        let is_local = |end_offset: Offset| start_offset < end_offset && end_offset <= local.end_offset;
        self.suspects.retain(|end, suspect| {
            let is_kept = is_local(*end) || suspect.last_copy_from.is_some();
            log.segment_before(*end).is_some() && (is_kept || !core::mem::replace(&mut has_other, true))
        });
        let from = start_offset.max(log.checked_until(self.found(start_offset)));
        let expired = log.segments_from(from).next().filter(|_| from < self.expired_until);
        let suspect = |segment: &TieredSegment| self.suspects.get(&segment.end_offset).copied().unwrap_or_default();
        let candidates = expired.into_iter().chain(self.suspects.keys().filter_map(|end| log.segment_before(*end)));
        let due = candidates.filter(|segment| suspect(segment).retry_ms.is_none_or(|at| at <= now_ms));
        let segment = *due.min_by_key(|segment| suspect(segment).retry_ms)?;
        let (is_local, is_expired) = (is_local(segment.end_offset), expired == Some(&segment));
        let offset = segment.id.base_offset.max(if is_local { start_offset } else { log.start_offset() });
        let missed_offset = suspect(&segment).missed_offset;
        Some(SegmentCheck { segment, offset, start_offset: log.start_offset(), missed_offset, is_local, is_expired })
    }

    /// The store has shown the records, perhaps after their upload.
    pub fn on_found(&mut self, check: &SegmentCheck) {
        let TieredSegment { id, end_offset, .. } = check.segment;
        // A read may have failed during a check that only listed the objects.
        if self.suspects.get(&end_offset).is_some_and(|it| it.missed_offset.is_some() == check.missed_offset.is_some())
        {
            self.suspects.remove(&end_offset);
        }
        if check.is_expired {
            self.found = Some((id, end_offset));
        }
    }

    /// The replica has uploaded a lost segment again.
    pub fn on_mended(&mut self, check: &SegmentCheck, log: &TieredLog, local: LocalLog<'_>) {
        self.suspect_others(check, log, local);
        self.on_found(check);
    }

    /// After a first loss the replica checks all segments on its disk, because the same cause may have taken them too.
    fn suspect_others(&mut self, check: &SegmentCheck, log: &TieredLog, local: LocalLog<'_>) {
        if self.has_loss() || self.suspects.values().any(|suspect| suspect.missed_offset.is_none()) {
            return;
        }
        let local = log.segments_from(local.start_offset).take_while(|segment| segment.end_offset <= local.end_offset);
        for segment in local.filter(|segment| **segment != check.segment) {
            self.suspects.entry(segment.end_offset).or_default();
        }
    }

    /// The store lacks the record at `offset` with the others of `lost`, and the replica has not uploaded them.
    pub fn on_loss(
        &mut self,
        check: &SegmentCheck,
        offset: Offset,
        lost: &Range<Offset>,
        log: &TieredLog,
        local: LocalLog<'_>,
        now_ms: TimestampMs,
    ) {
        self.suspect_others(check, log, local);
        let suspect = self.suspects.entry(check.segment.end_offset).or_default();
        let retry_ms = Some(now_ms + recheck_ms(suspect.failed_uploads));
        let failed_uploads = if check.is_local { suspect.failed_uploads + 1 } else { 0 };
        let last_copy_from = log.last_copy_from(&check.segment, lost, local);
        *suspect = Suspect { missed_offset: Some(offset), retry_ms, failed_uploads, last_copy_from };
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::partition::epochs::{EpochStart, LeaderEpochs};

    fn segment(base: Offset) -> TieredSegment {
        TieredSegment { id: SegmentId::new(base, 0, 1), end_offset: base + 10, ..Default::default() }
    }

    fn six_segments() -> (TieredLog, LeaderEpochs) {
        let mut log = TieredLog::default();
        (0..6).for_each(|number| log.push(segment(number * 10), &[]));
        (log, LeaderEpochs::default())
    }

    fn local(epochs: &LeaderEpochs) -> LocalLog<'_> {
        LocalLog { start_offset: 25, end_offset: 60, high_watermark: 60, epochs }
    }

    #[test]
    fn the_note_of_a_segment_is_no_check_of_it() {
        let (mut log, mut epochs, mut pending) = <(TieredLog, LeaderEpochs, PendingChecks)>::default();
        epochs.assign(0, 0);
        (0..6).for_each(|number| log.push(segment(number * 10), &[EpochStart { epoch: 0, start_offset: 0 }]));
        (0..6).for_each(|number| pending.suspect(&segment(number * 10), number * 10));
        let check = pending.next(&log, local(&epochs), 0).unwrap();
        pending.on_loss(&check, 0, &(0..10), &log, local(&epochs), 0);
        assert_eq!(pending.report(), Some(MAY_KEEP_ANY));
        while let Some(check) = pending.next(&log, local(&epochs), 0) {
            pending.on_loss(&check, check.offset, &(check.offset..check.segment.end_offset), &log, local(&epochs), 0);
        }
        assert_eq!(pending.report(), Some(25));
    }

    #[test]
    fn a_replica_may_keep_any_record_until_it_has_checked_all() {
        let ((log, epochs), mut pending) = (six_segments(), PendingChecks::default());
        pending.suspect(&segment(0), 5);
        let check = pending.next(&log, local(&epochs), 0).unwrap();
        assert_eq!(pending.report(), None);
        pending.on_loss(&check, 5, &(0..10), &log, local(&epochs), 0);
        assert_eq!(pending.report(), Some(MAY_KEEP_ANY));
        run(&mut pending, 0, &[]);
        assert_eq!(pending.report(), Some(KEEPS_NOTHING));
    }

    /// Returns the bases of the segments that a replica checks at `now_ms`, if it cannot upload those of `lost`. Then follows
    /// the base of the last one that it may delete.
    fn run(pending: &mut PendingChecks, now_ms: TimestampMs, lost: &[Offset]) -> (Vec<Offset>, Option<Offset>) {
        let (log, epochs) = six_segments();
        let local = local(&epochs);
        let checked = Vec::from_iter(core::iter::from_fn(|| {
            let check = pending.next(&log, local, now_ms)?;
            match lost.contains(&check.segment.id.base_offset) {
                true => pending.on_loss(
                    &check,
                    check.offset,
                    &(check.offset..check.segment.end_offset),
                    &log,
                    local,
                    now_ms,
                ),
                false => pending.on_found(&check),
            }
            Some(check.segment.id.base_offset)
        }));
        (checked, pending.found(25).map(|id| id.base_offset))
    }

    #[test]
    fn a_last_copy_holds_the_deletion_but_not_the_checks_behind_it() {
        let mut pending = PendingChecks::default();
        pending.on_deletion(Some(45));
        assert_eq!(run(&mut pending, 0, &[20]), (vec![20, 30, 40, 50], None));
        assert_eq!(
            [RECHECK_MS - 1, RECHECK_MS, 3 * RECHECK_MS - 1].map(|now_ms| run(&mut pending, now_ms, &[20]).0),
            [vec![], vec![20], vec![]]
        );
        assert!(pending.has_loss());
        assert_eq!(run(&mut pending, 3 * RECHECK_MS, &[]), (vec![20, 30, 40], Some(40)));
        assert!(!pending.has_loss());
    }

    #[test]
    fn a_suspect_on_the_disk_ends_an_earlier_result() {
        let mut pending = PendingChecks::default();
        pending.on_deletion(Some(40));
        assert_eq!(run(&mut pending, 0, &[]), (vec![20, 30], Some(30)));
        pending.suspect(&segment(30), 33);
        assert_eq!(run(&mut pending, 0, &[30]), (vec![20, 30, 20, 40, 50], Some(20)));
    }

    #[test]
    fn a_replica_watches_the_first_loss_before_its_disk_and_goes_on_deleting() {
        let mut pending = PendingChecks::default();
        [0, 10].into_iter().for_each(|base| pending.suspect(&segment(base), base));
        assert_eq!(run(&mut pending, 0, &[0, 10]), (vec![0, 20, 30, 40, 50], None));
        pending.on_deletion(Some(30));
        assert_eq!(run(&mut pending, RECHECK_MS, &[0, 10]), (vec![20, 0], Some(20)));
    }

    #[test]
    fn a_mended_loss_makes_the_replica_check_its_other_segments_once() {
        let (mut pending, (log, epochs)) = (PendingChecks::default(), six_segments());
        pending.suspect(&segment(30), 33);
        let mended = Vec::from_iter(
            core::iter::from_fn(|| {
                let check = pending.next(&log, local(&epochs), 0)?;
                pending.on_mended(&check, &log, local(&epochs));
                Some(check.segment.id.base_offset)
            })
            .take(9),
        );
        assert_eq!(mended, [30, 20, 40, 50]);
    }

    #[test]
    fn a_follower_checks_each_segment_of_which_it_has_a_record() {
        let (mut log, mut epochs, mut diverged) =
            (TieredLog::default(), LeaderEpochs::default(), LeaderEpochs::default());
        epochs.assign(1, 0);
        (0..6).for_each(|number| log.push(segment(number * 10), epochs.entries()));
        diverged.assign(1, 0);
        diverged.assign(2, 42);
        let checks = |epochs| {
            let checks = log.checks_before_restart(LocalLog { end_offset: 45, ..local(epochs) });
            Vec::from_iter(checks.iter().map(|check| (check.offset, check.is_local)))
        };
        assert_eq!(checks(&epochs), [(25, true), (30, true), (40, false)]);
        assert_eq!(checks(&diverged), [(25, true), (30, true)]);
        let committed = |epochs| log.committed_until(LocalLog { end_offset: 45, high_watermark: 25, ..local(epochs) });
        assert_eq!([committed(&epochs), committed(&diverged)], [45, 25]);
        let kept =
            |base, lost| log.last_copy_from(&segment(base), &lost, LocalLog { end_offset: 45, ..local(&epochs) });
        assert_eq!(
            [kept(20, 20..25), kept(20, 24..26), kept(40, 44..50), kept(40, 45..50)],
            [None, Some(25), Some(40), None]
        );
    }

    #[test]
    fn a_loss_reaches_to_the_next_segment_in_the_store_or_on_the_disk() {
        let (log, _) = six_segments();
        let until =
            |end_offset, local_start, listed| log.lost_until(end_offset, local_start, |id| id.base_offset == listed);
        assert_eq!([until(10, 60, 30), until(10, 45, 50), until(10, 60, 10), until(15, 60, 10)], [30, 40, 10, 15]);
    }

    #[test]
    fn a_copy_with_a_filler_has_to_have_the_size_of_its_segment() {
        let segment = TieredSegment { bytes: 9, ..Default::default() };
        let copies = [(9, true), (8, true), (8, false)].map(|(bytes, has_filler)| LocalCopy { bytes, has_filler });
        assert_eq!(copies.map(|copy| copy.is_whole(&segment)), [true, false, true]);
    }
}
