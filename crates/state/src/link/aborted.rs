//! Tells the committed batches of a `read_committed` fetch from the aborted ones, as a consumer does (KIP-98).

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use crate::ids::{Offset, ProducerId};
use crate::rule::{Rule, upheld};

/// The part of a batch in a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BatchKind {
    Plain,
    Transactional(ProducerId),
    /// An abort marker.
    Abort(ProducerId),
    /// Any other control batch.
    Control,
}

/// Follows the batches of one response.
#[derive(Debug)]
pub struct AbortedFilter {
    /// The aborted transactions that have not begun yet, the next one last.
    ahead: Vec<(Offset, ProducerId)>,
    aborting: BTreeSet<ProducerId>,
}

impl AbortedFilter {
    /// Takes the first offset and the producer of each aborted transaction in the response.
    pub fn new(mut aborted: Vec<(Offset, ProducerId)>) -> AbortedFilter {
        aborted.sort_unstable_by(|a, b| b.cmp(a));
        AbortedFilter { ahead: aborted, aborting: BTreeSet::new() }
    }

    /// Returns whether the next batch has records for consumers.
    pub fn keeps(&mut self, kind: BatchKind, last_offset: Offset) -> bool {
        while let Some((_, producer)) = self.ahead.pop_if(|(first_offset, _)| *first_offset <= last_offset) {
            self.aborting.insert(producer);
        }
        match kind {
            BatchKind::Plain => true,
            BatchKind::Transactional(producer) => {
                !self.aborting.contains(&producer) || !upheld(Rule::AbortedBatchesAreDropped)
            }
            BatchKind::Abort(producer) => {
                self.aborting.remove(&producer);
                false
            }
            BatchKind::Control => false,
        }
    }
}
