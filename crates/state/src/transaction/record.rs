//! The stored state of a transactional id.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;

use crate::ids::{PartitionIndex, ProducerEpoch, ProducerId, TimestampMs};

/// Partitions by the name of their topic.
pub type Partitions = BTreeMap<String, BTreeSet<PartitionIndex>>;

/// A producer id with an epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Producer {
    pub id: ProducerId,
    pub epoch: ProducerEpoch,
}

impl Producer {
    /// Stands for an absent producer in requests and records.
    pub const NONE: Producer = Producer { id: -1, epoch: -1 };
}

/// The value of a record of `__transaction_state`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Transaction {
    pub producer: Producer,
    /// The producer before the last epoch bump, if the bump has not fenced it: it may have missed the response.
    pub previous: Option<Producer>,
    /// The id that replaces one with exhausted epochs when the markers are committed.
    pub next_producer_id: Option<ProducerId>,
    pub timeout_ms: i32,
    pub state: TransactionState,
    /// Empty unless the state is ongoing or prepared.
    pub partitions: Partitions,
    /// The time at which the first partition was added, or −1.
    pub start_ms: TimestampMs,
    pub update_ms: TimestampMs,
    /// The last decision has bumped the epoch, so its markers are of transaction version 2.
    pub has_bumped_epoch: bool,
}

/// The numbers are those of Kafka's records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransactionState {
    Empty = 0,
    Ongoing = 1,
    PrepareCommit = 2,
    PrepareAbort = 3,
    CompleteCommit = 4,
    CompleteAbort = 5,
}

impl TransactionState {
    /// In the order of their numbers.
    pub const ALL: [Self; 6] = [
        Self::Empty,
        Self::Ongoing,
        Self::PrepareCommit,
        Self::PrepareAbort,
        Self::CompleteCommit,
        Self::CompleteAbort,
    ];

    /// Returns the name in Kafka's protocol.
    pub fn name(self) -> &'static str {
        ["Empty", "Ongoing", "PrepareCommit", "PrepareAbort", "CompleteCommit", "CompleteAbort"][self as usize]
    }

    /// The transaction is decided, and its markers are being written.
    pub fn is_prepared(self) -> bool {
        matches!(self, Self::PrepareCommit | Self::PrepareAbort)
    }

    /// Returns whether the last transaction commits, if that is decided.
    pub fn commits(self) -> Option<bool> {
        match self {
            Self::Empty | Self::Ongoing => None,
            Self::PrepareCommit | Self::CompleteCommit => Some(true),
            Self::PrepareAbort | Self::CompleteAbort => Some(false),
        }
    }
}
