//! Verification: a batch opens a transaction only if the coordinator knows that the partition is part of it (KIP-890).
//!
//! The leader takes a [`Guard`], asks the coordinator, and appends with the guard. The transaction may end between the answer and the
//! append. The guard names the producer's last marker, so the append notices that, and the leader stores nothing for a question.

use super::{NO_MARKER, ProducerBatch, ProducerError, ProducerState, Producers};
use crate::ids::{Offset, ProducerEpoch, ProducerId};
use crate::rule::{Rule, upheld};

/// The state of a producer before its coordinator was asked.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Guard {
    producer: (ProducerId, ProducerEpoch),
    marker_offset: Offset,
    bumps_epoch: bool,
}

impl Producers {
    /// The guard for a transactional batch, or `None` if its transaction is open here and the coordinator need not be asked.
    /// `bumps_epoch`: the producer uses transaction version 2, where each transaction has an epoch of its own.
    pub fn begin_verification(&self, batch: &ProducerBatch, bumps_epoch: bool) -> Result<Option<Guard>, ProducerError> {
        let mut guard =
            Guard { producer: (batch.producer_id, batch.producer_epoch), marker_offset: NO_MARKER, bumps_epoch };
        let Some(state) = self.states.get(&batch.producer_id) else { return Ok(Some(guard)) };
        state.check_epoch(batch.producer_id, batch.producer_epoch)?;
        // With version 2 the marker of the previous transaction may still arrive, and the marker of this one fences by its epoch.
        if !bumps_epoch && upheld(Rule::MarkersCancelVerifications) {
            guard.marker_offset = state.marker_offset;
        }
        let is_open = state.transaction_first_offset.is_some() && state.producer_epoch == batch.producer_epoch;
        Ok((!is_open).then_some(guard))
    }

    /// Checks that a transactional batch continues an open transaction, or that its guard is still valid.
    pub fn check_guard(&self, batch: &ProducerBatch, guard: Option<Guard>) -> Result<(), ProducerError> {
        if !batch.is_transactional {
            return Ok(());
        }
        let ProducerBatch { producer_id, producer_epoch: epoch, first_sequence: found, .. } = *batch;
        let bumps_epoch = guard.is_some_and(|guard| guard.bumps_epoch);
        if self.begin_verification(batch, bumps_epoch)?.is_some_and(|current| Some(current) != guard) {
            return Err(ProducerError::NotInTransaction { producer_id });
        }
        // The coordinator has confirmed a later epoch, so the marker of the open transaction is lost, or has gone to a newer leader.
        let hangs = |state: &ProducerState| state.transaction_first_offset.is_some() && state.producer_epoch < epoch;
        if self.states.get(&producer_id).is_some_and(|state| hangs(state)) && upheld(Rule::NewEpochsJoinNoTransaction) {
            return Err(ProducerError::LacksMarker { producer_id });
        }
        if bumps_epoch && found > 0 && !self.knows(producer_id) {
            return Err(ProducerError::NewEpochNotAtZero { producer_id, epoch, found });
        }
        Ok(())
    }
}
