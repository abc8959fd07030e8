//! Transactions in a partition: verification, markers and the last stable offset. The rules are in
//! [`chronik_state::partition::producers`].

use std::sync::Arc;

use chronik_log::Admission;
use chronik_log::batch::ValidBatch;
use chronik_log::disk::{IoClass, as_class};
use chronik_log::records::marker_batch;
use chronik_runtime::clock::now_ms;
use chronik_runtime::readers::is_background_reader;
use chronik_state::ids::{LeaderEpoch, Offset, ProducerEpoch, ProducerId};
use chronik_state::partition::producers::{Guard, Marker, ProducerBatch};

use super::Partition;
use super::append::{AppendInfo, ProduceError, Terms};

impl Partition {
    /// The exclusive end of the records that a `read_committed` consumer may get.
    pub fn last_stable_offset(&self) -> Offset {
        self.log.last_stable_offset(self.high_watermark())
    }

    /// For how long the oldest transaction has been open, if there is one and this node leads.
    pub fn transaction_age_ms(&self) -> Option<u64> {
        let open = self.log.oldest_open_transaction().filter(|_| self.epoch_as_leader().is_some())?;
        Some(u64::try_from(now_ms().saturating_sub(open.start_ms)).unwrap_or(0))
    }

    /// The guard to append with after the coordinator has confirmed the transaction, or `None` if the transaction is open here.
    /// `first_sequence` is −1 for a batch of the group coordinator. `bumps_epoch`: the request uses transaction version 2.
    pub fn begin_verification(
        &self,
        producer_id: ProducerId,
        producer_epoch: ProducerEpoch,
        first_sequence: i32,
        bumps_epoch: bool,
    ) -> Result<Option<Guard>, ProduceError> {
        self.epoch_as_leader().filter(|_| !self.rebuilds_transactions()).ok_or(ProduceError::NotLeader)?;
        let batch = ProducerBatch {
            producer_id,
            producer_epoch,
            first_sequence,
            last_sequence: first_sequence,
            is_transactional: true,
        };
        let guard = self.log.begin_verification(&batch, bumps_epoch)?;
        // The coordinator would add the partition, and each abort of a producer that retries would move the end of a closed log.
        if guard.is_some() {
            super::append::check_writable(&self.settings(), false)?;
        }
        Ok(guard)
    }

    /// As [`Partition::append_internal`], for a batch without a sequence that belongs to a producer's transaction.
    pub fn append_internal_transactional(
        self: &Arc<Self>,
        batch: ValidBatch<'_>,
        now_ms: i64,
        leader_epoch: LeaderEpoch,
        guard: Option<Guard>,
    ) -> Result<AppendInfo, ProduceError> {
        let terms = Terms { privileged: false, leader_epoch: Some(leader_epoch), admission: Admission::Guarded(guard) };
        self.append_on_terms(batch, now_ms, terms)
    }

    /// Appends a marker as for acks=all, also while the disk is full. With `leader_epoch`, only in that leadership.
    pub fn append_marker(
        self: &Arc<Self>,
        marker: Marker,
        now_ms: i64,
        leader_epoch: Option<LeaderEpoch>,
    ) -> Result<AppendInfo, ProduceError> {
        // A wrong producer epoch would refuse the marker for good. A marker would take an offset of a restored record.
        if self.rebuilds_transactions() || self.settings().is_restoring {
            return Err(ProduceError::NotLeader);
        }
        let terms = Terms { privileged: true, leader_epoch, admission: Admission::Marker(marker) };
        self.append_on_terms(marker_batch(&marker, now_ms).as_valid(), now_ms, terms)
    }

    /// True while the open and aborted transactions are unknown. Another thread then reads them from the log.
    pub fn rebuilds_transactions(&self) -> bool {
        let is_needed = self.log.transactions_need_rebuild();
        // Damaged records have to be repaired first. A background reader leaves the start to the client's next request.
        if is_needed && !self.log.has_damage() && !self.log.is_rebuilding_transactions() && !is_background_reader() {
            let log = Arc::clone(&self.log);
            let rebuild = move || match as_class(IoClass::ColdRead, || log.rebuild_transactions(now_ms())) {
                Ok(true) => tracing::info!(partition = %log.id(), "rebuilt the index of aborted transactions"),
                Ok(false) => {}
                Err(error) => {
                    tracing::error!(partition = %log.id(), "the index of aborted transactions cannot be rebuilt: {error}")
                }
            };
            // If the thread cannot start, the next call tries again.
            let _ = std::thread::Builder::new().name("transactions".to_owned()).spawn(rebuild);
        }
        is_needed
    }
}
