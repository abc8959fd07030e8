//! Requests to the transaction coordinator, its replies, and the markers that it sends.

use alloc::string::{String, ToString};

use super::{Partitions, Producer, Transaction, TransactionState};
use crate::ids::ProducerId;

/// The id and epoch with which the producer goes on.
pub type Reply = Result<Producer, TransactionError>;

/// InitProducerId.
#[derive(Clone, Debug)]
pub struct InitRequest {
    pub transactional_id: String,
    pub timeout_ms: i32,
    /// A running producer asks for a new epoch (KIP-360). None: a new producer fences all earlier ones.
    pub expected: Option<Producer>,
    /// See [`TransactionError::NeedsProducerId`].
    pub unused_producer_id: Option<ProducerId>,
}

/// AddPartitionsToTxn.
#[derive(Clone, Debug)]
pub struct AddRequest {
    pub transactional_id: String,
    pub producer: Producer,
    pub partitions: Partitions,
}

/// EndTxn.
#[derive(Clone, Debug)]
pub struct EndRequest {
    pub transactional_id: String,
    pub producer: Producer,
    pub commit: bool,
    /// Transaction version 2: the next transaction has a new epoch.
    pub bumps_epoch: bool,
    /// See [`TransactionError::NeedsProducerId`].
    pub unused_producer_id: Option<ProducerId>,
}

/// The markers of one transaction. Their coordinator epoch is the leader epoch of the shard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Markers {
    pub transactional_id: String,
    pub producer: Producer,
    pub commit: bool,
    /// 2 if the epoch is higher than that of the transaction's records, else 0.
    pub transaction_version: i8,
    pub partitions: Partitions,
}

impl Markers {
    pub(super) fn of(transactional_id: &str, prepared: &Transaction) -> Self {
        Markers {
            transactional_id: transactional_id.to_string(),
            producer: prepared.producer,
            commit: prepared.state == TransactionState::PrepareCommit,
            transaction_version: if prepared.has_bumped_epoch { 2 } else { 0 },
            partitions: prepared.partitions.clone(),
        }
    }
}

/// Why a request is refused. All but the first have the names of Kafka's errors.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransactionError {
    /// The driver has to allocate a producer id, and to repeat the request with it.
    NeedsProducerId,
    /// The markers of the last transaction are being written; the client retries.
    ConcurrentTransactions,
    CoordinatorNotAvailable,
    InvalidProducerIdMapping,
    InvalidTransactionTimeout,
    InvalidTxnState,
    NotCoordinator,
    ProducerFenced,
}
