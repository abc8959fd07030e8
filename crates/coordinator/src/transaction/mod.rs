//! The transaction coordinator: drives [`chronik_state::transaction`] on `__transaction_state`.

pub(crate) mod codec;
mod hold;
mod machine;
mod markers;
#[cfg(test)]
mod tests;
mod verify;

use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use chronik_controller::client::ClusterClient;
use chronik_controller::metadata::Metadata;
use chronik_runtime::settings::Settings;
use chronik_state::group::Ticket;
use chronik_state::ids::{BrokerId, PartitionIndex, ProducerId, TimestampMs};
use chronik_state::transaction::{AddRequest, Effects, Partitions, Producer, TransactionError, Transactions};
use chronik_wire::ErrorCode;

use self::machine::TransactionContext;
use crate::error::CoordinatorError;
use crate::runtime::{CoordinatorRuntime, RuntimeHandles};
use crate::thread::ThreadContext;
pub use hold::Holds;
pub use machine::TransactionMachine;

/// How long a request waits for the markers of the previous transaction before it gets CONCURRENT_TRANSACTIONS.
const MARKERS_WAIT: Duration = Duration::from_millis(500);

/// Coordinates the transactional ids whose partition of `__transaction_state` this node leads, and sends their markers.
/// Queries reach a transaction through the methods of [`CoordinatorRuntime`].
pub struct TransactionCoordinator {
    pub holds: Arc<Holds>,
    runtime: CoordinatorRuntime<TransactionMachine>,
    node_id: BrokerId,
    metadata: Arc<Metadata>,
    client: Arc<ClusterClient>,
}

impl Deref for TransactionCoordinator {
    type Target = CoordinatorRuntime<TransactionMachine>;

    fn deref(&self) -> &CoordinatorRuntime<TransactionMachine> {
        &self.runtime
    }
}

impl TransactionCoordinator {
    pub fn new(handles: RuntimeHandles, settings: Arc<Settings>, client: Arc<ClusterClient>) -> Self {
        let (node_id, metadata) = (handles.config.node_id, Arc::clone(&handles.metadata));
        let holds = Arc::new(Holds::default());
        let context = TransactionContext {
            settings,
            metadata: Arc::clone(&metadata),
            client: Arc::clone(&client),
            holds: Arc::clone(&holds),
        };
        TransactionCoordinator { holds, runtime: CoordinatorRuntime::new(handles, context), node_id, metadata, client }
    }

    /// Feeds InitProducerId or EndTxn to the machine of `transactional_id`. `event` gets an unused producer id if it has asked for one.
    pub async fn submit(
        &self,
        thread: &ThreadContext,
        transactional_id: &str,
        event: &dyn Fn(&Transactions, Ticket, TimestampMs, Option<ProducerId>) -> Effects,
    ) -> Result<Producer, CoordinatorError> {
        self.wait_for_markers(thread, transactional_id).await?;
        let mut unused_id = None;
        loop {
            let event =
                |machine: &mut TransactionMachine, ticket, now| event(&machine.transactions, ticket, now, unused_id);
            match self.ask(thread, transactional_id, event).await? {
                Err(TransactionError::NeedsProducerId) if unused_id.is_none() => {
                    unused_id =
                        Some(self.metadata.next_producer_id(thread).await.map_err(CoordinatorError::ProducerId)?);
                }
                reply => return Ok(reply.map_err(error_code)?),
            }
        }
    }

    /// A busy producer begins a transaction before the markers of the last are committed. A retry would cost its backoff.
    async fn wait_for_markers(&self, thread: &ThreadContext, transactional_id: &str) -> Result<(), ErrorCode> {
        check_id(transactional_id)?;
        let shard = self.shard_of(thread, transactional_id).await?;
        if let (Some(mut completion), _) = shard.look(|machine| machine.completion(transactional_id))? {
            let _ = tokio::time::timeout(MARKERS_WAIT, completion.changed()).await;
        }
        Ok(())
    }

    /// Adds partitions to the producer's transaction, all or none, or only verifies that they are in it. Returns one code
    /// for each partition.
    pub async fn add_partitions(
        &self,
        thread: &ThreadContext,
        transactional_id: &str,
        producer: Producer,
        partitions: &[(&str, PartitionIndex)],
        verify_only: bool,
    ) -> Vec<ErrorCode> {
        let image = self.metadata.image();
        let exists = |(topic, index): &(&str, PartitionIndex)| {
            image.topic(topic).is_some_and(|topic| topic.partitions.contains_key(index))
        };
        if !partitions.iter().all(exists) {
            let code =
                |exists| if exists { ErrorCode::OperationNotAttempted } else { ErrorCode::UnknownTopicOrPartition };
            return partitions.iter().map(exists).map(code).collect();
        }
        let all = |code| vec![code; partitions.len()];
        if verify_only {
            return self.verify_partitions(thread, transactional_id, producer, partitions).await.unwrap_or_else(all);
        }
        let mut request =
            AddRequest { transactional_id: transactional_id.to_owned(), producer, partitions: Partitions::new() };
        for run in partitions.chunk_by(|one, next| one.0 == next.0) {
            request.partitions.entry(run[0].0.to_owned()).or_default().extend(run.iter().map(|(_, index)| index));
        }
        let added = async {
            self.wait_for_markers(thread, transactional_id).await?;
            let event =
                |machine: &mut TransactionMachine, ticket, now| machine.transactions.on_add(ticket, &request, now);
            self.ask(thread, transactional_id, event).await?.map_err(error_code)
        };
        all(added.await.err().unwrap_or(ErrorCode::None))
    }

    async fn verify_partitions(
        &self,
        thread: &ThreadContext,
        transactional_id: &str,
        producer: Producer,
        partitions: &[(&str, PartitionIndex)],
    ) -> Result<Vec<ErrorCode>, ErrorCode> {
        check_id(transactional_id)?;
        let verify = |machine: &TransactionMachine| {
            let added = machine.transactions.verify(transactional_id, producer).map_err(error_code)?;
            let code = |(topic, index): &(&str, PartitionIndex)| match added.get(*topic) {
                Some(added) if added.contains(index) => ErrorCode::None,
                _ => ErrorCode::TransactionAbortable,
            };
            Ok(partitions.iter().map(code).collect())
        };
        self.look(thread, transactional_id, verify).await?
    }
}

/// Fails if the id is empty or too long: the key of a record stores its length in 16 bits.
pub fn check_id(transactional_id: &str) -> Result<(), ErrorCode> {
    if (1..=i16::MAX as usize).contains(&transactional_id.len()) { Ok(()) } else { Err(ErrorCode::InvalidRequest) }
}

/// Replaces PRODUCER_FENCED for a request version from before KIP-588.
pub fn code_for(code: ErrorCode, knows_producer_fenced: bool) -> ErrorCode {
    if code == ErrorCode::ProducerFenced && !knows_producer_fenced { ErrorCode::InvalidProducerEpoch } else { code }
}

fn error_code(error: TransactionError) -> ErrorCode {
    match error {
        TransactionError::ConcurrentTransactions => ErrorCode::ConcurrentTransactions,
        TransactionError::CoordinatorNotAvailable | TransactionError::NeedsProducerId => {
            ErrorCode::CoordinatorNotAvailable
        }
        TransactionError::InvalidProducerIdMapping => ErrorCode::InvalidProducerIdMapping,
        TransactionError::InvalidTransactionTimeout => ErrorCode::InvalidTransactionTimeout,
        TransactionError::InvalidTxnState => ErrorCode::InvalidTxnState,
        TransactionError::NotCoordinator => ErrorCode::NotCoordinator,
        TransactionError::ProducerFenced => ErrorCode::ProducerFenced,
    }
}
