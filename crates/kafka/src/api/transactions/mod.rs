//! The APIs of idempotent and transactional producers.

pub(crate) mod add_offsets_to_txn;
pub(crate) mod add_partitions_to_txn;
mod backup_query;
pub(crate) mod describe_transactions;
pub(crate) mod end_txn;
pub(crate) mod init_producer_id;
pub(crate) mod list_transactions;
pub(crate) mod txn_offset_commit;
pub(crate) mod write_txn_markers;

use std::ops::Range;
use std::sync::{Arc, OnceLock};

use chronik_controller::metadata::Metadata;
use chronik_coordinator::groups::GroupCoordinator;
use chronik_coordinator::internal_topic::InternalTopicManager;
use chronik_coordinator::transaction::TransactionCoordinator;
use chronik_replica::partition::registry::PartitionRegistry;
use chronik_runtime::config::Config;
use chronik_runtime::shutdown::Shutdown;
use chronik_state::ids::{LogId, Offset};
use chronik_wire::backup::{JournalStatus, RestoreOutcome};

type GivenUp = Vec<(LogId, Range<Offset>)>;

/// The parts that the handlers of the transaction APIs use.
pub struct TransactionApis {
    /// The configuration at the start.
    pub config: Arc<Config>,
    /// Ends the requests that wait.
    pub shutdown: Arc<Shutdown>,
    /// The metadata of the cluster.
    pub metadata: Arc<Metadata>,
    /// The replicas on this node.
    pub partitions: Arc<PartitionRegistry>,
    /// Creates the coordinators' topics.
    pub internal_topics: Arc<InternalTopicManager>,
    /// Keeps the members and offsets of groups.
    pub group_coordinator: Arc<GroupCoordinator>,
    /// Keeps the transactions.
    pub transaction_coordinator: Arc<TransactionCoordinator>,
    /// Returns the offsets that `repair` has given up on this node.
    pub given_up_offsets: Box<dyn Fn() -> GivenUp + Send + Sync>,
    /// A node with a continuous backup sets it before the first request.
    pub journal: OnceLock<Arc<dyn crate::journal::JournalService>>,
    /// Describes the continuous backup. A node that has one sets it before the first request.
    pub journal_status: OnceLock<Box<dyn Fn() -> JournalStatus + Send + Sync>>,
    /// The node sets it before the first request.
    pub restore_outcome: OnceLock<Box<dyn Fn() -> Option<RestoreOutcome> + Send + Sync>>,
}
