//! The records that a former source gives up when it becomes the mirror of the topic that was opened from it.

use core::ops::Range;

use super::command::Kept;
use super::mirror::Mark;
use crate::ids::{LeaderEpoch, Offset};
use crate::partition::epochs::EpochEnd;
use crate::rule::{Rule, upheld};

/// A partition of the opened topic.
#[derive(Debug, Clone, Copy)]
pub struct OpenedPartition {
    pub start_offset: Offset,
    /// Its end of the epoch before [`opened_epoch`](super::MirrorPartition::opened_epoch): the end of the copied records.
    pub copied: EpochEnd,
    /// The [`last_mark`](super::MirrorPartition::last_mark) of these records.
    pub mark: Option<Mark>,
}

/// The same partition of the former source.
#[derive(Debug, Clone)]
pub struct FormerPartition {
    pub leader_epoch: LeaderEpoch,
    /// From its log start to its log end offset.
    pub offsets: Range<Offset>,
    /// Its end of the mark's `source_epoch`.
    pub marked: Option<EpochEnd>,
    /// It is compacted or tiered, so a truncation cannot restore its earlier state.
    pub is_rewritten: bool,
    /// A transaction is open, or a marker stands at or after the end of the copied records.
    pub has_transactions_in_tail: bool,
    /// The first offset of a transaction that its restore has dropped.
    pub first_dropped_offset: Option<Offset>,
}

/// The result for one partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartitionReversal {
    /// The offsets of the former source whose records the opened topic may lack.
    pub dropped: Range<Offset>,
    /// `None` if the topic has to be copied again.
    pub kept: Option<Kept>,
}

/// Compares the two sides of a partition. `opened` is `None` if only the former source has the partition.
pub fn plan_reversal(opened: Option<OpenedPartition>, former: &FormerPartition) -> PartitionReversal {
    let Range { start, end } = former.offsets;
    let copied_again = |from: Offset| PartitionReversal { dropped: from.clamp(start, end.max(start))..end, kept: None };
    let Some(OpenedPartition { start_offset, copied, mark }) = opened else { return copied_again(start) };
    let offset = copied.end_offset;
    // A log that starts there has forgotten where its copied records ended.
    if offset > 0 && offset <= start_offset && upheld(Rule::ReversalNeedsTheOpeningOffset) {
        return copied_again(start);
    }
    if offset > 0 && upheld(Rule::ReversalChecksTheCopy) {
        let Some(mark) = mark else { return copied_again(start) };
        if let Some(divergence) = mark.divergence(offset, former.marked) {
            let is_exact = mark.has_batches && former.marked.is_some_and(|marked| marked.epoch == mark.source_epoch);
            return copied_again(if is_exact && divergence > mark.start_offset { divergence } else { start });
        }
    }
    let cannot_truncate = offset < end && former.is_rewritten && upheld(Rule::RewrittenLogsAreCopiedAgain);
    // A truncation that takes a marker would leave its transaction open for ever.
    let splits_transaction = former.has_transactions_in_tail && upheld(Rule::SplitTransactionsAreCopiedAgain);
    // A mark with batches shows that the records were copied from the restored topic itself.
    let lacks_transaction =
        former.first_dropped_offset.is_some_and(|first| first < offset) && mark.is_some_and(|mark| !mark.has_batches);
    if cannot_truncate || splits_transaction || lacks_transaction || !(start..=end).contains(&offset) {
        return copied_again(offset);
    }
    let kept = Kept { offset, source_epoch: copied.epoch, leader_epoch: former.leader_epoch };
    PartitionReversal { dropped: offset..end, kept: Some(kept) }
}
