//! The copy of one partition, by its leader in one leader epoch.
//!
//! ```text
//!   CheckEpoch ──▶ Fetch ──▶ Commit (marks, missed offsets) ──▶ Append ──▶ Fetch …
//!       ▲            │ out of range
//!       └─ FindStart ◀┘
//! ```
//! The copy grows only from a source leader that was found to continue it. That check needs the source's leader epoch of the
//! last copied batch, which a [`Mark`] has committed before the batch was appended.

use alloc::vec::Vec;
use core::ops::Range;

use super::mirror::{Mark, MirrorPartition};
use crate::clock::is_ahead;
use crate::ids::{LeaderEpoch, OFFSET_MAX, Offset, TimestampMs};
use crate::partition::compaction::{Expiry, RetentionWatch, UNWATCHED_MS_MAX};
use crate::partition::epochs::EpochEnd;
use crate::rule::{Rule, upheld};

/// The source epochs in one append. The rest of the response is fetched again.
const NEW_MARKS_MAX: usize = 8;
/// The marks that stay beside that of the last committed batch, for a log that an unclean election shortens.
const OLD_MARKS_KEPT: usize = 4;
/// With more marks, a new one waits until the log is committed and the old ones can go.
const MARKS_MAX: usize = 32;
/// The most offsets that one append covers. Each 2³¹ offsets cost a segment, even without records.
const STEP_OFFSETS_MAX: i64 = 1 << 34;
/// No real log has a longer gap.
const GAP_OFFSETS_MAX: i64 = 1 << 42;
/// The bounds of the interval at which [`MirrorPartition::complete_ms`] is stored.
const STORE_EVERY_MS: Range<i64> = 2_000..600_000;

/// The log of the mirror partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LocalLog {
    pub start_offset: Offset,
    pub end_offset: Offset,
    pub high_watermark: Offset,
    /// The leader epoch of the offset before `end_offset`, if the log has it.
    pub last_epoch: Option<LeaderEpoch>,
}

/// The next request to the source's leader. Each carries that leader's epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    /// None: the partition has diverged.
    Stop,
    /// None: this leader is older than the copy.
    AwaitSourceLeader,
    /// None, before this state is committed.
    Diverged(Offset),
    /// OffsetForLeaderEpoch for this epoch.
    CheckEpoch(LeaderEpoch),
    /// ListOffsets for the log start.
    FindStart,
    /// A `read_committed` fetch from the copied topic, and no later one of its name.
    Fetch(Offset),
}

/// One whole batch of a response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SourceBatch {
    pub offsets: Range<Offset>,
    pub leader_epoch: LeaderEpoch,
    /// It has records, and is neither aborted nor a marker.
    pub is_kept: bool,
    /// It has fewer records than offsets, and stands for more than markers and aborted records.
    pub is_thinned: bool,
}

/// A successful response to [`Step::Fetch`].
#[derive(Debug, Clone, Copy)]
pub struct Fetched<'a> {
    /// The offset and the leader epoch of the request, and the time at which it was sent.
    pub offset: Offset,
    pub source_epoch: LeaderEpoch,
    pub requested_ms: TimestampMs,
    pub log_start_offset: Offset,
    /// Compaction ends here.
    pub last_stable_offset: Offset,
    pub high_watermark: Offset,
    pub batches: &'a [SourceBatch],
    /// The source's answer after a response that [`shows_gaps`](SourceBatch::shows_gaps). Apache Kafka gives none.
    pub expiry: Option<Expiry>,
}

impl SourceBatch {
    /// Returns whether the source has removed records among those that it has sent from `offset` on.
    pub fn shows_gaps(batches: &[SourceBatch], mut offset: Offset) -> bool {
        batches
            .iter()
            .any(|batch| batch.offsets.start > core::mem::replace(&mut offset, batch.offsets.end) || batch.is_thinned)
    }
}

/// A part of an append. Each begins where the one before it ends.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Write {
    /// Offsets without records.
    Filler(Range<Offset>),
    /// The records of the response's batch with this index, from `start_offset` on.
    Batch { index: usize, start_offset: Offset },
}

/// The result of a response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Plan {
    /// Commit this state of the partition. Then pass the same response again, or fetch again.
    Commit(MirrorPartition),
    /// Append these, perhaps none.
    Append(Vec<Write>),
    /// Drop the response, and fetch again when the log is committed.
    AwaitCommit,
    /// No log has the offset that the response gives to a batch, or to its start.
    Impossible(Offset),
}

/// The state of a copy that ends with its leader epoch.
#[derive(Debug, Clone)]
pub struct Copier {
    leader_epoch: LeaderEpoch,
    /// The epoch of the source leader that continues the copy.
    checked_epoch: Option<LeaderEpoch>,
    is_out_of_range: bool,
    /// The start of the source, where that is beyond the copy. ListOffsets names no topic id, so a fetch has to confirm it.
    source_start: Offset,
    /// A report with this revision may be on its way.
    proposed_revision: u64,
    /// The time of the last fetch for an empty log.
    empty_ms: TimestampMs,
    reached_ms: TimestampMs,
    /// A high watermark of the source that the copy has not reached, and its time.
    target: Option<(Offset, TimestampMs)>,
    retention: RetentionWatch,
    /// An earlier metadata leader would drop [`MirrorPartition::has_open_gaps`], and the copy would wait for it in vain.
    stores_open_gaps: bool,
    /// The records that have caused the passed gaps lie before this offset.
    gaps_closed_at: Option<Offset>,
}

impl Copier {
    pub fn new(leader_epoch: LeaderEpoch) -> Copier {
        Copier {
            leader_epoch,
            checked_epoch: None,
            is_out_of_range: false,
            source_start: 0,
            proposed_revision: 0,
            empty_ms: 0,
            reached_ms: 0,
            target: None,
            retention: RetentionWatch::default(),
            stores_open_gaps: false,
            gaps_closed_at: None,
        }
    }

    /// Takes the present level of this cluster's `chronik.version`.
    pub fn on_level(&mut self, level: i16) {
        self.stores_open_gaps = level >= 14;
    }

    /// Returns the local leader epoch, in which all appends and reports are made.
    pub fn leader_epoch(&self) -> LeaderEpoch {
        self.leader_epoch
    }

    /// Returns the epoch of the source leader that was found to continue the copy.
    pub fn checked_epoch(&self) -> Option<LeaderEpoch> {
        self.checked_epoch
    }

    /// Returns a time at which the source had no record that the copy lacks; 0 until it has reached an end of the source.
    pub fn reached_ms(&self, stored: &MirrorPartition) -> TimestampMs {
        self.reached_ms.max(stored.reached_ms())
    }

    /// Returns the next request to the source leader of `source_epoch`.
    pub fn step(&mut self, stored: &MirrorPartition, log: LocalLog, source_epoch: LeaderEpoch) -> Step {
        if stored.diverged_at.is_some() {
            self.checked_epoch = None;
            return Step::Stop;
        }
        if self.is_out_of_range {
            return Step::FindStart;
        }
        let is_checked = |epoch| epoch == source_epoch || !upheld(Rule::NewSourceLeaderIsChecked);
        if !self.checked_epoch.is_some_and(is_checked) && log.end_offset > 0 {
            let is_older = stored.marks.iter().any(|mark| source_epoch < mark.source_epoch);
            match stored.last_mark(log.end_offset, log.last_epoch) {
                None => return Step::Diverged(log.start_offset),
                Some(_) if is_older && upheld(Rule::OldSourceLeaderIsNotBelieved) => return Step::AwaitSourceLeader,
                Some(mark) if mark.source_epoch >= 0 => return Step::CheckEpoch(mark.source_epoch),
                Some(_) => {}
            }
        }
        self.checked_epoch = Some(source_epoch);
        Step::Fetch(log.end_offset.max(self.source_start))
    }

    /// The connection to the source has ended.
    pub fn on_disconnect(&mut self) {
        (self.checked_epoch, self.source_start) = (None, 0);
    }

    /// Takes the answer to [`Step::CheckEpoch`]; `None` if the source knows no such epoch. Returns the offset of a divergence.
    pub fn on_epoch_end(
        &mut self,
        stored: &MirrorPartition,
        log: LocalLog,
        source_epoch: LeaderEpoch,
        end: Option<EpochEnd>,
    ) -> Option<Offset> {
        let mark = stored.last_mark(log.end_offset, log.last_epoch);
        let divergence = mark.map_or(Some(log.start_offset), |mark| mark.divergence(log.end_offset, end));
        self.checked_epoch = divergence.is_none().then_some(source_epoch);
        divergence
    }

    /// Returns the state to commit after a divergence at `offset`.
    pub fn diverged(&mut self, stored: &MirrorPartition, offset: Offset) -> MirrorPartition {
        self.propose(MirrorPartition { diverged_at: Some(offset), is_doubted: false, ..stored.clone() })
    }

    /// A fetch has failed with OFFSET_OUT_OF_RANGE.
    pub fn on_out_of_range(&mut self) {
        (self.is_out_of_range, self.checked_epoch) = (true, None);
    }

    /// Takes the answer to [`Step::FindStart`].
    pub fn on_start(&mut self, start_offset: Offset) {
        (self.is_out_of_range, self.source_start) = (false, start_offset);
    }

    /// Notes the high watermark of the log, which may have reached an earlier end of the source.
    pub fn on_high_watermark(&mut self, high_watermark: Offset) {
        if let Some((_, time_ms)) = self.target.take_if(|(offset, _)| *offset <= high_watermark) {
            self.reached_ms = self.reached_ms.max(time_ms);
        }
    }

    /// Returns the offset before which the mirror deletes its records, after a fetch has reported `source_start`.
    pub fn deletion(stored: &MirrorPartition, log: LocalLog, source_start: Offset) -> Option<Offset> {
        let offset = source_start.min(log.high_watermark);
        let is_sound = !stored.is_doubted && stored.diverged_at.is_none();
        (offset > log.start_offset && is_sound && upheld(Rule::LogStartFollowsTheSource)).then_some(offset)
    }

    /// Decides on a response. `tombstones_ms` is `delete.retention.ms` of a compacted topic.
    pub fn on_fetched(
        &mut self,
        stored: &MirrorPartition,
        log: LocalLog,
        fetched: Fetched<'_>,
        tombstones_ms: Option<i64>,
        now_ms: TimestampMs,
    ) -> Plan {
        if fetched.offset > log.end_offset.max(fetched.log_start_offset) && upheld(Rule::FetchConfirmsTheStart) {
            self.source_start = 0;
            return Plan::Append(Vec::new());
        }
        if stored.is_doubted && (log.start_offset + 1..=fetched.log_start_offset).contains(&log.end_offset) {
            // The copy may be the last one of its records, and would delete them all.
            self.checked_epoch = None;
            return Plan::Commit(
                self.propose(MirrorPartition { diverged_at: Some(log.start_offset), ..stored.clone() }),
            );
        }
        self.forget_times_ahead(now_ms);
        self.note_source_end(log, fetched);
        let layout = match Layout::of(self.leader_epoch, log.end_offset, fetched) {
            Ok(layout) => layout,
            Err(offset) => return Plan::Impossible(offset),
        };
        let mut next = MirrorPartition { is_doubted: false, ..stored.as_of(now_ms) };
        if fetched.offset > log.end_offset.max(stored.missed_until) && upheld(Rule::MissedOffsetsAreReported) {
            // The records that were gone before the first fetch are no loss.
            let missed = fetched.offset - log.end_offset.max(stored.missed_until);
            next.missed_offsets = next.missed_offsets.saturating_add(if stored.complete_ms > 0 { missed } else { 0 });
            next.missed_until = fetched.offset;
        }
        let reached_ms = self.reached_ms(&next);
        let complete_ms = next.complete_ms.max(self.empty_ms).max(reached_ms).max(1);
        // A first copy meets gaps of any age, so they are no sign of compaction during a pause.
        let pause_ms_max = match stored.is_doubted {
            _ if reached_ms == 0 => i64::MAX,
            // A restore forgets the tombstones that have expired, however quick it is.
            true => -1,
            false => UNWATCHED_MS_MAX,
        };
        self.note_gaps(&mut next, log, fetched, layout.shows_compaction && tombstones_ms.is_some());
        let lowest_ms = self.retention.note(tombstones_ms, complete_ms, pause_ms_max, now_ms);
        let kept_ms = if fetched.expiry.is_some() { tombstones_ms } else { lowest_ms };
        let is_late = kept_ms.is_some_and(|kept_ms| now_ms.saturating_sub(complete_ms) > kept_ms);
        let has_keys = log.start_offset < log.end_offset;
        next.is_stale |= is_late && has_keys && layout.shows_compaction && upheld(Rule::LateGapsAreStale);
        let began_ms = (reached_ms < complete_ms).then_some(complete_ms);
        let is_missed = fetched.expiry.is_some_and(|expiry| expiry.is_missed(fetched.offset, began_ms, now_ms));
        next.is_stale |= is_missed && has_keys && fetched.log_start_offset < log.end_offset;
        let interval_ms = tombstones_ms.map_or(i64::MAX, |kept_ms| kept_ms / 4);
        let are_times_due = stored.complete_ms == 0
            || (stored.reached_ms() == 0 && reached_ms > 0)
            || complete_ms - stored.complete_ms >= interval_ms.clamp(STORE_EVERY_MS.start, STORE_EVERY_MS.end);
        if !layout.writes.is_empty() && !self.mark(&mut next, log, fetched.source_epoch, &layout.marks) {
            return Plan::AwaitCommit;
        }
        // A report without an answer could still be committed, and describe batches that were never appended.
        let is_pending = stored.revision < self.proposed_revision && upheld(Rule::UnansweredReportsAreAwaited);
        if next != *stored || are_times_due || is_pending {
            (next.complete_ms, next.earlier_reached_ms) =
                (complete_ms, (reached_ms < complete_ms).then_some(reached_ms));
            return Plan::Commit(self.propose(next));
        }
        Plan::Append(layout.writes)
    }

    fn note_gaps(&mut self, next: &mut MirrorPartition, log: LocalLog, fetched: Fetched<'_>, passes_gap: bool) {
        if passes_gap {
            self.gaps_closed_at = Some(fetched.last_stable_offset);
            next.has_open_gaps |= self.stores_open_gaps;
        } else if next.has_open_gaps {
            next.has_open_gaps = log.high_watermark < *self.gaps_closed_at.get_or_insert(fetched.last_stable_offset);
        }
    }

    fn forget_times_ahead(&mut self, now_ms: TimestampMs) {
        self.target.take_if(|(_, time_ms)| is_ahead(*time_ms, now_ms));
        for time_ms in [&mut self.reached_ms, &mut self.empty_ms].into_iter().filter(|it| is_ahead(**it, now_ms)) {
            *time_ms = 0;
        }
    }

    fn note_source_end(&mut self, log: LocalLog, fetched: Fetched<'_>) {
        if log.start_offset == log.end_offset {
            // The copy has no key whose tombstone it could miss.
            self.empty_ms = self.empty_ms.max(fetched.requested_ms);
        }
        if fetched.log_start_offset == fetched.high_watermark {
            // The source has no record that the copy could lack.
            self.reached_ms = self.reached_ms.max(fetched.requested_ms);
        }
        self.on_high_watermark(log.high_watermark);
        self.target.get_or_insert((fetched.high_watermark, fetched.requested_ms));
        self.on_high_watermark(log.high_watermark);
    }

    /// Makes the marks of `next` cover an append. Returns false if there are too many.
    fn mark(&self, next: &mut MirrorPartition, log: LocalLog, source_epoch: LeaderEpoch, runs: &[Mark]) -> bool {
        let mut marks = next.marks.clone();
        marks.retain(|mark| mark.leader_epoch != self.leader_epoch || mark.start_offset < log.end_offset);
        let kept = marks.len();
        if marks.iter().chain(runs).all(|mark| mark.source_epoch < source_epoch) {
            // A mark without offsets records the leader that has served older batches. A deposed one may lack them.
            let (leader_epoch, start_offset) = (self.leader_epoch, log.end_offset);
            marks.push(Mark { leader_epoch, start_offset, source_epoch, has_batches: false });
        }
        for run in runs {
            if !marks.last().is_some_and(|last| continues(last, run)) {
                marks.push(*run);
            }
        }
        if marks == next.marks || (!next.marks.is_empty() && !upheld(Rule::MarksPrecedeTheirBatches)) {
            return true;
        }
        if log.high_watermark == log.end_offset {
            let last = next.last_mark(log.end_offset, log.last_epoch);
            let position = marks[..kept].iter().rposition(|mark| Some(*mark) == last);
            // An empty log does not show which marks are old. A replica with the uncommitted batches of any can be elected.
            let spared = if log.start_offset < log.end_offset { OLD_MARKS_KEPT } else { MARKS_MAX };
            let mut old = marks.drain(..position.unwrap_or(kept).saturating_sub(spared)).collect::<Vec<_>>();
            old.retain(|old| marks.iter().all(|mark| mark.source_epoch < old.source_epoch));
            marks.splice(..0, old.into_iter().max_by_key(|old| old.source_epoch));
        } else if marks.len() > MARKS_MAX {
            return false;
        }
        next.marks = marks;
        true
    }

    fn propose(&mut self, mut next: MirrorPartition) -> MirrorPartition {
        next.revision += 1;
        self.proposed_revision = next.revision;
        next
    }
}

fn continues(last: &Mark, run: &Mark) -> bool {
    (last.leader_epoch, last.source_epoch, last.has_batches) == (run.leader_epoch, run.source_epoch, run.has_batches)
}

/// The writes for a response, and one mark for each run of them.
#[derive(Default)]
struct Layout {
    writes: Vec<Write>,
    marks: Vec<Mark>,
    /// The source has removed records between those of the response.
    shows_compaction: bool,
}

impl Layout {
    /// The error is an offset that no log has.
    fn of(leader_epoch: LeaderEpoch, log_end_offset: Offset, fetched: Fetched<'_>) -> Result<Layout, Offset> {
        let (mut layout, mut end_offset) = (Layout::default(), log_end_offset);
        let limit = log_end_offset + STEP_OFFSETS_MAX;
        let is_possible =
            |offset: Offset| offset < OFFSET_MAX && offset.saturating_sub(log_end_offset) <= GAP_OFFSETS_MAX;
        let mark = |start_offset, source_epoch: LeaderEpoch, has_batches| Mark {
            leader_epoch,
            start_offset,
            source_epoch: source_epoch.max(-1),
            has_batches,
        };
        if fetched.offset > end_offset {
            if !is_possible(fetched.offset) {
                return Err(fetched.offset);
            }
            layout.marks.push(mark(end_offset, fetched.source_epoch, false));
            layout.fill(end_offset..fetched.offset.min(limit));
            end_offset = fetched.offset.min(limit);
        }
        for (index, batch) in fetched.batches.iter().enumerate() {
            if !is_possible(batch.offsets.end) {
                return Err(batch.offsets.start);
            }
            if batch.offsets.end <= end_offset {
                continue;
            }
            let run = mark(end_offset, batch.leader_epoch, true);
            let is_new = !layout.marks.last().is_some_and(|last| continues(last, &run));
            if end_offset >= limit || (is_new && layout.marks.len() == NEW_MARKS_MAX) {
                break;
            }
            layout.marks.extend(is_new.then_some(run));
            layout.shows_compaction |= batch.is_thinned || batch.offsets.start > end_offset;
            let start_offset = batch.offsets.start.max(end_offset);
            layout.fill(end_offset..start_offset.min(limit));
            match batch.is_kept {
                _ if start_offset > limit => break,
                true => layout.writes.push(Write::Batch { index, start_offset }),
                false => layout.fill(start_offset..batch.offsets.end),
            }
            end_offset = batch.offsets.end;
        }
        Ok(layout)
    }

    /// Joins the offsets to a filler before them. A truncation of the log never falls into a filler of another mark.
    fn fill(&mut self, offsets: Range<Offset>) {
        let begins_run = self.marks.last().is_some_and(|mark| mark.start_offset == offsets.start);
        match self.writes.last_mut() {
            _ if offsets.is_empty() => {}
            Some(Write::Filler(before)) if !begins_run => before.end = offsets.end,
            _ => self.writes.push(Write::Filler(offsets)),
        }
    }
}
