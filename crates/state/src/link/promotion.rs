//! The planned opening of one mirror, which loses no record.
//!
//! ```text
//!   copy keeps up ──▶ source closed ──▶ copy reaches its end ──▶ group offsets copied ──▶ the same ends once more ──▶ open
//! ```

use alloc::collections::{BTreeSet, VecDeque};
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;
use core::ops::Range;

use super::mirror::MirrorPartition;
use crate::ids::{LeaderEpoch, Offset, PartitionIndex, TimestampMs};
use crate::rule::{Rule, upheld};

/// The time for which the ends of a source that cannot be made read-only have to stand still.
pub const QUIET_MS: i64 = 3_000;
/// A promotion that keeps its source closed for longer is a problem.
pub const CLOSED_MS_MAX: i64 = 10_000;
/// An open source is closed only while the copy is at most so far behind it, and would take at most so long to reach its end.
const CLOSING_LAG_MS: i64 = 3_000;

/// Whether the source refuses producers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fence {
    /// The leader of each partition has shown `chronik.read.only`, before its end was read.
    Confirmed,
    /// The source has that config, and a leader does not show it yet.
    Pending,
    /// The source lacks that config, or is a mirror itself. The operator stops the producers.
    Unavailable,
}

/// One partition on both sides.
#[derive(Debug, Clone, Copy)]
pub struct PartitionEnds<'a> {
    /// The epoch of the source's leader, and its log end offset. That includes open transactions and uncommitted records.
    pub source: Option<(LeaderEpoch, Offset)>,
    /// The high watermark of the mirror, and its leader's [`Copier::checked_epoch`](super::Copier::checked_epoch).
    pub copy: Option<(Offset, Option<LeaderEpoch>)>,
    pub stored: &'a MirrorPartition,
}

/// A partition with a whole copy, and a leader on each side.
struct Position {
    end_offset: Offset,
    high_watermark: Offset,
    /// The copy was compared with the present leader of the source.
    is_checked: bool,
}

/// The reason why a mirror does not open yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Obstacle {
    FenceIsPending,
    Diverged(PartitionIndex),
    /// It is stale, or has missed offsets.
    Incomplete(PartitionIndex),
    NoSourceLeader(PartitionIndex),
    NoLeader(PartitionIndex),
    /// The offsets that are left, in all partitions.
    Behind(i64),
    /// The same at an open source: those that it had a moment ago, or all if the copy is too slow for them.
    Backlog(i64),
    Unchecked(PartitionIndex),
    SourceIsWritten,
}

/// The next step of a promotion.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Next {
    Wait(Obstacle),
    /// Copy the offsets of the groups, call [`Promotion::on_offsets_copied`], and read the ends again.
    CopyOffsets,
    Open,
}

/// The state of a promotion on the metadata leader. Its successor begins anew.
#[derive(Debug, Clone, Default)]
pub struct Promotion {
    /// The source's ends that the copy has reached, and the time since which they stand.
    ends: Option<(Vec<Offset>, TimestampMs)>,
    has_offsets: bool,
}

/// The first stage of a promotion. Neither cluster accepts records once the source is closed, so the copy first has to show
/// that it keeps up with the source's producers.
#[derive(Debug, Clone, Default)]
pub struct Closing {
    /// By partition.
    recent: Vec<RecentEnds>,
    /// The groups and partitions that have had an offset in an open transaction at each look.
    pending: Option<BTreeSet<(String, PartitionIndex)>>,
}

/// The last readings of one partition, oldest first.
#[derive(Debug, Clone, Default)]
struct RecentEnds(VecDeque<Reading>);

#[derive(Debug, Clone, Copy)]
struct Reading {
    time_ms: TimestampMs,
    end_offset: Offset,
    /// That of the copy, if it has a leader.
    high_watermark: Option<Offset>,
}

impl Promotion {
    /// Takes one reading of all partitions of the source, by their indexes.
    pub fn on_ends(&mut self, fence: Fence, partitions: &[PartitionEnds<'_>], now_ms: TimestampMs) -> Next {
        let ends = match reached_ends(fence, partitions) {
            Ok(ends) => ends,
            Err(obstacle) => {
                *self = Promotion::default();
                return Next::Wait(obstacle);
            }
        };
        if self.ends.as_ref().is_none_or(|(before, _)| *before != ends) {
            *self = Promotion { ends: Some((ends, now_ms)), has_offsets: false };
        }
        let is_recent = self.ends.as_ref().is_some_and(|(_, since_ms)| now_ms - since_ms < QUIET_MS);
        match self.has_offsets || !upheld(Rule::PromotionCopiesOffsets) {
            _ if fence == Fence::Unavailable && is_recent && upheld(Rule::SourceEndStandsStill) => {
                Next::Wait(Obstacle::SourceIsWritten)
            }
            true => Next::Open,
            false => Next::CopyOffsets,
        }
    }

    /// The offsets of the groups were read after [`Next::CopyOffsets`], and are committed here.
    pub fn on_offsets_copied(&mut self) {
        self.has_offsets = true;
    }
}

impl Closing {
    /// Takes the offsets that transactions have at the source, and returns a group whose transaction has not been seen to end.
    /// Applications that commit all the time are never all between two transactions, and stop when their input does.
    pub fn on_pending_offsets(&mut self, mut found: BTreeSet<(String, PartitionIndex)>) -> Option<&str> {
        found.retain(|offset| self.pending.as_ref().is_none_or(|before| before.contains(offset)));
        self.pending.insert(found).first().map(|(group, _)| group.as_str())
    }

    /// Takes one reading of all partitions, and returns the reason why the source stays open.
    pub fn on_ends(&mut self, partitions: &[PartitionEnds<'_>], now_ms: TimestampMs) -> Result<(), Obstacle> {
        self.recent.resize_with(partitions.len(), RecentEnds::default);
        self.recent.iter_mut().zip(partitions).for_each(|(recent, partition)| recent.note(partition, now_ms));
        let (mut behind, mut left, mut copied, mut unchecked) = (0_i64, 0_i64, 0_i64, None);
        let between = |start: Offset, end: Offset| end.saturating_sub(start).max(0);
        for ((index, partition), recent) in (0..).zip(partitions).zip(&self.recent) {
            let Position { end_offset, high_watermark, is_checked } = partition.position(index)?;
            let (earlier_end, earlier_copy) =
                (recent.0.front().map(|it| it.end_offset), recent.0.iter().find_map(|it| it.high_watermark));
            // The source may have been truncated since.
            behind = behind.saturating_add(between(high_watermark, end_offset.min(earlier_end.unwrap_or(end_offset))));
            left = left.saturating_add(between(high_watermark, end_offset));
            copied = copied.saturating_add(between(earlier_copy.unwrap_or(high_watermark), high_watermark));
            unchecked = unchecked.or((!is_checked).then_some(index));
        }
        match unchecked {
            _ if behind > 0 => Err(Obstacle::Backlog(behind)),
            Some(index) => Err(Obstacle::Unchecked(index)),
            // A burst can be recent, and still take long to copy.
            None if left > copied => Err(Obstacle::Backlog(left)),
            None => Ok(()),
        }
    }
}

impl RecentEnds {
    /// Keeps the reading before this one whatever its age: no copy reaches the present end of a source with steady producers.
    fn note(&mut self, partition: &PartitionEnds<'_>, time_ms: TimestampMs) {
        let Some((_, end_offset)) = partition.source else { return self.0.clear() };
        while self.0.len() > 1 && time_ms - self.0[0].time_ms > CLOSING_LAG_MS {
            self.0.pop_front();
        }
        self.0.push_back(Reading { time_ms, end_offset, high_watermark: partition.copy.map(|(offset, _)| offset) });
    }
}

impl PartitionEnds<'_> {
    fn position(&self, index: PartitionIndex) -> Result<Position, Obstacle> {
        if self.stored.diverged_at.is_some() {
            return Err(Obstacle::Diverged(index));
        }
        if (self.stored.is_stale || self.stored.missed_offsets > 0) && upheld(Rule::PromotionNeedsAWholeCopy) {
            return Err(Obstacle::Incomplete(index));
        }
        let (source_epoch, end_offset) = self.source.ok_or(Obstacle::NoSourceLeader(index))?;
        let (high_watermark, checked_epoch) = self.copy.ok_or(Obstacle::NoLeader(index))?;
        Ok(Position { end_offset, high_watermark, is_checked: checked_epoch == Some(source_epoch) })
    }
}

fn reached_ends(fence: Fence, partitions: &[PartitionEnds<'_>]) -> Result<Vec<Offset>, Obstacle> {
    if fence == Fence::Pending && upheld(Rule::PromotionWaitsForTheFence) {
        return Err(Obstacle::FenceIsPending);
    }
    let (mut ends, mut behind, mut unchecked) = (Vec::new(), 0_i64, None);
    for (index, partition) in (0..).zip(partitions) {
        let Position { end_offset, high_watermark, is_checked } = partition.position(index)?;
        behind = behind.saturating_add(end_offset.saturating_sub(high_watermark).max(0));
        if (!is_checked || high_watermark > end_offset) && upheld(Rule::PromotionWaitsForTheCheck) {
            unchecked.get_or_insert(index);
        }
        ends.push(end_offset);
    }
    match unchecked {
        _ if behind > 0 && upheld(Rule::PromotionWaitsForTheEnd) => Err(Obstacle::Behind(behind)),
        Some(index) => Err(Obstacle::Unchecked(index)),
        None => Ok(ends),
    }
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Obstacle::FenceIsPending => write!(f, "the source has not made the topic read-only yet"),
            Obstacle::Diverged(index) => write!(f, "partition {index} has diverged from its source"),
            Obstacle::Incomplete(index) => write!(f, "partition {index} is stale or has missed offsets"),
            Obstacle::NoSourceLeader(index) => write!(f, "the source's leader of partition {index} does not answer"),
            Obstacle::NoLeader(index) => write!(f, "partition {index} has no leader here that copies it"),
            Obstacle::Behind(offsets) => {
                write!(
                    f,
                    "{offsets} offsets are not copied yet; stop the producers, let their transactions end, or raise the link's throttle"
                )
            }
            Obstacle::Backlog(offsets) => write!(
                f,
                "{offsets} offsets are not copied yet; if that lasts, stop the producers that are faster than the copy, raise the link's throttle, or look for \
                 an open transaction or missing replicas at the source"
            ),
            Obstacle::Unchecked(index) => write!(f, "partition {index} is being compared with its source's leader"),
            Obstacle::SourceIsWritten => write!(f, "the source's end has to stand still for {} s", QUIET_MS / 1000),
        }
    }
}

/// Returns the offsets at the start of a source that its copy has deleted. The caller reads the copy's start first.
pub fn missing_head(copy_start: Offset, source_start: Offset) -> Option<Range<Offset>> {
    (0..copy_start).contains(&source_start).then_some(source_start..copy_start)
}

/// Returns the offset that a group gets on a mirror. One beyond the copy would skip the first records after a failover.
pub fn copied_group_offset(committed: Offset, high_watermark: Offset) -> Offset {
    match upheld(Rule::GroupOffsetsStayWithinTheCopy) {
        true => crate::backup::restored_group_offset(committed, high_watermark),
        false => committed,
    }
}
