//! Decides when a replica changes to another store of its node (KIP-113, ADR 0105).
//!
//! ```text
//!             the copy has caught up,          the metadata has the closing,
//!             and the partition can spare it   and the old log is synced
//!   copying ─────────────────────────▶ closed ─────────────────────────▶ the rest is copied, and the ledger
//!   (open)                            (a leader has drained)             switches; then the replica returns
//! ```
//! For its partition, the switch is a short, clean stop of the replica. A move that fails returns with the old log.

use alloc::vec::Vec;
use core::ops::Range;

use super::{Ledger, StoreId};
use crate::ids::{BrokerId, LogId, Offset};
use crate::metadata::Partition;
use crate::metadata::record::NO_LEADER;
use crate::partition::epochs::LeaderEpochs;
use crate::rule::{Rule, upheld};

/// After a round that was this small or this short, the rest is copied while the replica is closed.
const LAST_ROUND_BYTES: u64 = 64 << 10;
const LAST_ROUND_MS: u64 = 500;

/// Returns whether the copy is close enough to the log, by the round that has just copied all that the log had.
pub fn has_caught_up(round_bytes: u64, round_ms: u64) -> bool {
    round_bytes <= LAST_ROUND_BYTES || round_ms <= LAST_ROUND_MS
}

/// Returns whether the partition can spare this replica for a moment, or waiting would not help.
pub fn may_close(partition: &Partition, own: BrokerId) -> bool {
    let others = partition.in_sync.iter().filter(|id| **id != own).count();
    let is_complete = partition.in_sync.len() == partition.replicas.len();
    let is_spared = !partition.relies_on(own) || others >= partition.required_in_sync().max(1) || is_complete;
    is_open(partition, own) && (is_spared || !upheld(Rule::SwitchesWaitForReplicas))
}

/// The same for a replica whose disk takes no records from a leader. The writes that a wait would protect fail already, so one
/// other replica in sync is enough. Without it, an unclean election could choose one that lacks records.
pub fn may_close_on_full_disk(partition: &Partition, own: BrokerId) -> bool {
    may_close(partition, own) || (is_open(partition, own) && partition.in_sync.iter().any(|id| *id != own))
}

fn is_open(partition: &Partition, own: BrokerId) -> bool {
    partition.leader != NO_LEADER && !partition.offline.contains(&own)
}

/// Returns whether a closed replica may open again, in either store.
///
/// A leader that was closed has forgotten its proposals, so it needs the new leader epoch that its closing begins.
pub fn may_reopen(partition: &Partition, own: BrokerId) -> bool {
    partition.offline.contains(&own) && partition.leader != own || !upheld(Rule::SwitchesAwaitTheFailure)
}

/// The records that one store has of a replica.
#[derive(Debug, Clone, Default)]
pub struct HeldCopy {
    pub epochs: LeaderEpochs,
    pub start_offset: Offset,
    pub end_offset: Offset,
    /// No leader may have truncated the records before it: the high watermark, or the end of the only replica.
    pub committed_offset: Offset,
    /// The base offsets of its damaged and missing segments.
    pub damaged: Vec<Offset>,
    /// The offsets that `repair` has given up.
    pub given_up: Vec<Range<Offset>>,
}

impl HeldCopy {
    /// Returns whether this old copy, which a move or a rebuild has left, may have records that the `present` one
    /// lacks. It is not deleted then. `present` is `None` while its store is offline.
    pub fn may_exceed(&self, present: Option<&HeldCopy>) -> bool {
        present.is_none_or(|present| {
            let last_epoch = |copy: &HeldCopy| copy.epochs.epoch_at(copy.end_offset - 1);
            let is_longer = self.end_offset > present.end_offset && last_epoch(self) >= last_epoch(present);
            let is_damaged = present.damaged.iter().any(|base| *base < self.end_offset && !self.damaged.contains(base));
            let has_had = |lost: &Range<Offset>| {
                lost.start < self.end_offset
                    && lost.end > self.start_offset.max(present.start_offset)
                    && !self.given_up.contains(lost)
            };
            is_longer
                || is_damaged
                || present.given_up.iter().any(has_had)
                || (self.has_diverged(present) && upheld(Rule::OldCopiesAreCompared))
        })
    }

    /// Returns the end of the records from `offset` on that this copy has in common with the `present` one, which can take them
    /// for its damaged ones. Within one leader epoch, an offset has one record.
    pub fn shared_end(&self, present: &HeldCopy, offset: Offset) -> Option<Offset> {
        let epoch = self.epochs.epoch_at(offset).filter(|own| present.epochs.epoch_at(offset) == Some(*own))?;
        let end_in = |copy: &HeldCopy| Some(copy.epochs.end_offset_for(epoch, copy.end_offset)?.end_offset);
        Some(end_in(self)?.min(end_in(present)?)).filter(|end| (self.start_offset..*end).contains(&offset))
    }

    /// Returns whether `present` lacks the last committed record of this copy, other than by retention.
    fn has_diverged(&self, present: &HeldCopy) -> bool {
        let last = self.committed_offset - 1;
        // An earlier epoch proves nothing: a replica does not learn an epoch whose batches compaction has removed.
        let is_replaced = self.epochs.epoch_at(last).is_some_and(|own| present.epochs.epoch_at(last) > Some(own));
        last >= self.start_offset.max(present.start_offset) && (last >= present.end_offset || is_replaced)
    }
}

impl Ledger {
    /// Gives the closed replica to the store `to`, which durably has all of its log. Returns false if the ledger has
    /// meanwhile taken it from `from`: the copy is then that of a former log.
    pub fn switch(&mut self, log: LogId, from: StoreId, to: StoreId) -> bool {
        let is_meant = self.switching == Some(log) && self.replicas.get(&log) == Some(&from);
        if is_meant {
            self.replicas.insert(log, to);
        }
        is_meant
    }

    /// Returns whether the replica has to stay closed for its switch.
    pub(super) fn is_switching(&self, log: LogId) -> bool {
        self.switching == Some(log) && upheld(Rule::SwitchingReplicasStayClosed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_old_copy_stays_while_the_present_one_may_lack_its_records() {
        let copy = |epoch, end_offset, damaged: &[Offset]| {
            let mut epochs = LeaderEpochs::default();
            epochs.assign(2, 0);
            if epoch > 2 {
                epochs.assign(epoch, 8);
            }
            HeldCopy {
                epochs,
                start_offset: 0,
                end_offset,
                committed_offset: 8,
                damaged: damaged.to_vec(),
                given_up: Vec::new(),
            }
        };
        let old = copy(2, 10, &[4]);
        assert!(old.may_exceed(None));
        for present in [HeldCopy::default(), copy(2, 9, &[]), copy(3, 20, &[0, 4])] {
            assert!(old.may_exceed(Some(&present)), "{present:?}");
        }
        for present in [copy(2, 10, &[4]), copy(3, 9, &[]), copy(3, 20, &[10])] {
            assert!(!old.may_exceed(Some(&present)), "{present:?}");
        }
        let repaired = |lost: Range<Offset>, start_offset| HeldCopy {
            given_up: Vec::from([lost]),
            start_offset,
            ..copy(2, 20, &[])
        };
        let keeps =
            [repaired(3..4, 0), repaired(3..4, 4), repaired(10..12, 0)].map(|present| old.may_exceed(Some(&present)));
        assert_eq!(keeps, [true, false, false]);
        let ends =
            [(2, 3), (3, 3), (3, 8), (2, 10)].map(|(epoch, offset)| old.shared_end(&copy(epoch, 20, &[]), offset));
        assert_eq!(ends, [Some(10), Some(8), None, None]);
        let committed = HeldCopy { committed_offset: 10, ..old };
        assert!(committed.may_exceed(Some(&copy(3, 9, &[]))) && committed.may_exceed(Some(&copy(3, 20, &[]))));
        assert!(!committed.may_exceed(Some(&HeldCopy { start_offset: 10, ..copy(3, 20, &[]) })));
    }
}
