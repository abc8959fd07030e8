//! Keeps a replaced coordinator from answering with old state (ADR 0042).
//!
//! A record that is appended after a request has arrived, and then committed, proves that the node still led. A request that
//! appends nothing gets the same proof from a probe: one round trip to the followers, without a write.

use chronik_replica::partition::probe::PendingProbe;
use chronik_state::ids::Offset;
use chronik_state::partition::leader::Proof;
use chronik_wire::ErrorCode;

use super::{COMMIT_TIMEOUT, Machine, Shard, Shared};

/// The conditions under which an answer may be sent.
pub(crate) struct Barrier<'a, M: Machine> {
    shard: &'a Shard<M>,
    /// The log must be committed up to here.
    end_offset: Offset,
    probing: Option<PendingProbe>,
}

impl<M: Machine> Shard<M> {
    /// Returns the end of the log, which a request notes when it arrives.
    pub fn log_end_offset(&self) -> Offset {
        self.partition.log.log_end_offset()
    }

    /// Waits for a limited time until the log is committed up to `end_offset`.
    pub(crate) async fn committed_in_time(&self, end_offset: Offset) -> Result<(), ErrorCode> {
        tokio::select! {
            biased;
            committed = self.committed(end_offset) => Ok(committed?),
            () = tokio::time::sleep(COMMIT_TIMEOUT), if self.partition.is_replicated() => Err(ErrorCode::CoordinatorNotAvailable),
            // Nothing will be committed any more.
            () = self.shared.shutdown.failed() => Err(ErrorCode::NotCoordinator),
        }
    }

    /// Returns the barrier of an answer that depends on the log up to `end_offset`. The log ended at `arrival_offset` when the
    /// request arrived.
    pub(crate) fn barrier(&self, arrival_offset: Offset, end_offset: Offset, proof: Proof) -> Barrier<'_, M> {
        let Shared { config, metadata, .. } = &*self.shared;
        let has_elections = self.partition.is_replicated() && config.one_leader.is_none();
        let needs_probe = end_offset <= arrival_offset && has_elections && metadata.image().is_level_6();
        Barrier {
            shard: self,
            end_offset,
            probing: needs_probe.then(|| self.partition.probe(proof, self.leader_epoch)),
        }
    }
}

impl<M: Machine> Barrier<'_, M> {
    /// Waits for a limited time until the answer is committed and known to be current.
    pub(crate) async fn pass(self) -> Result<(), ErrorCode> {
        self.shard.committed_in_time(self.end_offset).await?;
        let Some(probing) = self.probing else { return Ok(()) };
        let mut stopping = self.shard.shared.shutdown.stopping();
        tokio::select! {
            biased;
            proven = probing.proven() => proven.map_err(|_| ErrorCode::NotCoordinator),
            () = tokio::time::sleep(COMMIT_TIMEOUT) => Err(ErrorCode::CoordinatorNotAvailable),
            _ = stopping.wait_for(|stopping| *stopping) => Err(ErrorCode::NotCoordinator),
        }
    }
}
