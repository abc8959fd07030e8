//! The decisions of a replica: what to upload, what to delete, and where its log goes on.

use super::{TierSettings, TieredLog, TieredSegment};
use crate::ids::{Offset, TimestampMs};
use crate::partition::epochs::LeaderEpochs;
use crate::rule::{Rule, upheld};

/// An active segment up to this size stays whatever `local.retention.bytes` is, so that a low limit makes no tiny objects.
const ACTIVE_KEPT_BYTES: u64 = 1 << 20;

/// The records on the disk of a replica.
#[derive(Debug, Clone, Copy)]
pub struct LocalLog<'a> {
    pub start_offset: Offset,
    pub end_offset: Offset,
    pub high_watermark: Offset,
    pub epochs: &'a LeaderEpochs,
}

/// A range of records that is uploaded or deleted as a whole.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Span {
    pub base_offset: Offset,
    pub end_offset: Offset,
    pub bytes: u64,
    /// The time from which retention counts; −1 if unknown.
    pub newest_ms: TimestampMs,
}

/// The age and size up to which records are kept; `None` is no limit.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Retention {
    pub ms: Option<u64>,
    pub bytes: Option<u64>,
}

/// How a follower gets tiered records that it lacks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CatchUp {
    /// It copies from the store, from the end of its log on.
    Continue,
    /// It first drops its log, which then begins at this offset with the producers of the segment before.
    RestartAt(Offset),
}

impl Span {
    /// Returns the part from `offset` on, with an estimated size.
    pub fn rest_from(&self, offset: Offset) -> Option<Span> {
        let base_offset = self.base_offset.max(offset);
        let length_from = |from: Offset| u128::from(self.end_offset.abs_diff(from));
        (base_offset < self.end_offset).then(|| {
            let bytes = u128::from(self.bytes) * length_from(base_offset) / length_from(self.base_offset);
            Span { base_offset, bytes: bytes as u64, ..*self }
        })
    }

    /// Returns the range of a tiered segment.
    pub fn of(segment: &TieredSegment) -> Span {
        let TieredSegment { id, end_offset, bytes, newest_ms, .. } = *segment;
        Span { base_offset: id.base_offset, end_offset, bytes, newest_ms }
    }
}

impl Retention {
    /// Returns whether the active segment alone is above the limit of bytes.
    pub fn is_exceeded_by(self, active: &Span) -> bool {
        self.bytes.is_some_and(|kept| active.bytes > kept.max(ACTIVE_KEPT_BYTES))
    }

    /// Returns the end of the oldest `spans` that are not kept and end at or before `limit`; 0 if there are none.
    fn expired_until(
        self,
        spans: impl Iterator<Item = Span>,
        mut bytes: u64,
        limit: Offset,
        now_ms: TimestampMs,
    ) -> Offset {
        let expired = spans.take_while(|span| {
            bytes = bytes.saturating_sub(span.bytes);
            span.end_offset <= limit && (self.is_too_old(span, now_ms) || self.bytes.is_some_and(|kept| bytes >= kept))
        });
        expired.last().map_or(0, |span| span.end_offset)
    }

    fn is_too_old(self, span: &Span, now_ms: TimestampMs) -> bool {
        let age_ms = u64::try_from(now_ms.saturating_sub(span.newest_ms)).unwrap_or(0);
        span.newest_ms >= 0 && self.ms.is_some_and(|kept_ms| age_ms > kept_ms)
    }
}

impl TierSettings {
    /// Returns whether local retention would delete the active segment, so that it has to be uploaded unsealed.
    pub fn is_due(&self, active: &Span, now_ms: TimestampMs) -> bool {
        self.local.is_exceeded_by(active) || self.local.expired_until([*active].into_iter(), 0, Offset::MAX, now_ms) > 0
    }
}

/// Returns the rest of the first of `files` that has records from `offset` on, if all its transactions have ended.
pub fn next_upload(files: &[Span], offset: Offset, last_stable_offset: Offset) -> Option<Span> {
    let next = files.iter().find_map(|file| file.rest_from(offset))?;
    (next.end_offset <= last_stable_offset || !upheld(Rule::OnlyStableRecordsAreTiered)).then_some(next)
}

impl TieredLog {
    /// Returns the new start of the partition, if `retention` deletes anything of the store and the leader's `files`.
    pub fn expired_until(
        &self,
        retention: Retention,
        local: LocalLog<'_>,
        files: &[Span],
        now_ms: TimestampMs,
    ) -> Option<Offset> {
        let untiered = || files.iter().filter_map(|file| file.rest_from(self.end_offset()));
        let bytes = self.bytes() + untiered().map(|span| span.bytes).sum::<u64>();
        let spans = self.segments_from(0).map(Span::of).chain(untiered());
        let offset = retention.expired_until(spans, bytes, local.high_watermark, now_ms);
        (offset > self.readable_from(local.start_offset)).then_some(offset)
    }

    /// Returns the offset before which a replica deletes its own `files`, once it has [checked](Self::checked_until) the store.
    pub fn local_start(
        &self,
        retention: Retention,
        local: LocalLog<'_>,
        files: &[Span],
        now_ms: TimestampMs,
    ) -> Offset {
        // Its epochs are the only evidence that a log has diverged.
        if !self.is_continued_by(local) {
            return local.start_offset;
        }
        let bytes = files.iter().map(|file| file.bytes).sum();
        let limit = self.end_offset().min(local.high_watermark);
        let expired = match files.last() {
            Some(active) if retention.is_exceeded_by(active) && active.end_offset <= limit => active.end_offset,
            _ => retention.expired_until(files.iter().copied(), bytes, limit, now_ms),
        };
        expired.max(self.start_offset().min(local.high_watermark)).max(local.start_offset)
    }

    /// Returns the offset at which a new leader restarts its log, if it was elected without the tiered records.
    pub fn leader_restart(&self, local: LocalLog<'_>) -> Option<Offset> {
        (!self.is_continued_by(local) && upheld(Rule::LeadersContinueTheTier)).then_some(self.end_offset())
    }

    /// Returns whether a follower lacks a whole segment, and so asks the store before its leader.
    pub fn is_far_ahead_of(&self, local: LocalLog<'_>) -> bool {
        self.segment_before(self.end_offset()).is_some_and(|last| local.end_offset <= last.id.base_offset)
    }

    /// Plans the copy for a follower. It skips the segments that local `retention` would delete at once, unless they reach beyond
    /// `leader_start`: the leader may keep these on its disk because the store has lost them.
    pub fn catch_up(
        &self,
        retention: Retention,
        local: LocalLog<'_>,
        leader_start: Offset,
        now_ms: TimestampMs,
    ) -> Option<CatchUp> {
        if local.end_offset >= self.end_offset() || self.segment_count() == 0 {
            return None;
        }
        // A timestamp in the future says nothing about the age, and must not make the follower copy all later segments.
        let undated = |span: Span| if span.newest_ms > now_ms { Span { newest_ms: 0, ..span } } else { span };
        let spans = self.segments_from(0).map(Span::of).map(undated);
        let expired = retention.expired_until(spans, self.bytes(), leader_start, now_ms);
        let kept_from = expired.max(self.start_offset());
        let is_prefix = self.agrees_before(local.end_offset, local) || !upheld(Rule::CopiesContinueOneHistory);
        Some(if is_prefix && local.end_offset > kept_from { CatchUp::Continue } else { CatchUp::RestartAt(kept_from) })
    }

    fn is_continued_by(&self, local: LocalLog<'_>) -> bool {
        let end_offset = self.end_offset();
        let overlaps = self.segment_count() > 0 && local.start_offset < end_offset;
        local.end_offset >= end_offset && (!overlaps || self.agrees_before(end_offset, local))
    }

    /// Two logs with the same epoch at an offset have the same records up to there (KIP-101).
    pub(super) fn agrees_before(&self, offset: Offset, local: LocalLog<'_>) -> bool {
        local.epochs.epoch_at(offset - 1).is_some_and(|epoch| self.epochs().epoch_at(offset - 1) == Some(epoch))
    }
}
