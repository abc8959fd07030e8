//! The transaction coordinator: drives [`chronik_state::transaction`] on `__transaction_state`.

mod codec;
mod machine;
mod markers;
pub(crate) mod verify;

use std::rc::Rc;
use std::time::Duration;

use chronik_state::group::Ticket;
use chronik_state::ids::{PartitionIndex, ProducerId, TimestampMs};
use chronik_state::transaction::{AddRequest, Effects, Partitions, Producer, TransactionError, Transactions};
use chronik_wire::ErrorCode;

use crate::kafka::dispatch::errors::Failure;
use crate::kafka::net::reactor::Reactor;
pub(crate) use machine::TransactionMachine;

/// How long a request waits for the markers of the previous transaction before it gets CONCURRENT_TRANSACTIONS.
const MARKERS_WAIT: Duration = Duration::from_millis(500);

/// Feeds a request to the coordinator of `transactional_id`. `event` gets an unused producer id if it has asked for one.
pub(crate) async fn ask(
    reactor: &Rc<Reactor>,
    transactional_id: &str,
    event: &dyn Fn(&Transactions, Ticket, TimestampMs, Option<ProducerId>) -> Effects,
) -> Result<Producer, ErrorCode> {
    check_id(transactional_id)?;
    let (node, mut unused_id) = (&reactor.node, None);
    // A busy producer begins a transaction before the markers of the last are committed. A retry would cost its backoff.
    let shard = node.transactions.shard_of(reactor, transactional_id).await?;
    if let (Some(mut completion), _) = shard.look(|machine| machine.completion(transactional_id))? {
        let _ = tokio::time::timeout(MARKERS_WAIT, completion.changed()).await;
    }
    loop {
        let event =
            |machine: &mut TransactionMachine, ticket, now| event(&machine.transactions, ticket, now, unused_id);
        match node.transactions.ask(reactor, transactional_id, event).await? {
            Err(TransactionError::NeedsProducerId) if unused_id.is_none() => {
                unused_id =
                    Some(node.metadata.next_producer_id(reactor).await.map_err(|error| Failure::from(error).code)?);
            }
            reply => return reply.map_err(error_code),
        }
    }
}

/// Adds partitions to the producer's transaction, all or none, or only verifies that they are in it. Returns one code
/// for each partition.
pub(crate) async fn add_partitions(
    reactor: &Rc<Reactor>,
    transactional_id: &str,
    producer: Producer,
    partitions: &[(&str, PartitionIndex)],
    verify_only: bool,
) -> Vec<ErrorCode> {
    let image = reactor.node.metadata.image();
    let exists = |(topic, index): &(&str, PartitionIndex)| {
        image.topic(topic).is_some_and(|topic| topic.partitions.contains_key(index))
    };
    if !partitions.iter().all(exists) {
        let code = |exists| if exists { ErrorCode::OperationNotAttempted } else { ErrorCode::UnknownTopicOrPartition };
        return partitions.iter().map(exists).map(code).collect();
    }
    let all = |code| vec![code; partitions.len()];
    if verify_only {
        return verify_partitions(reactor, transactional_id, producer, partitions).await.unwrap_or_else(all);
    }
    let mut request =
        AddRequest { transactional_id: transactional_id.to_owned(), producer, partitions: Partitions::new() };
    for run in partitions.chunk_by(|one, next| one.0 == next.0) {
        request.partitions.entry(run[0].0.to_owned()).or_default().extend(run.iter().map(|(_, index)| index));
    }
    let added =
        ask(reactor, transactional_id, &|transactions, ticket, now, _| transactions.on_add(ticket, &request, now))
            .await;
    all(added.err().unwrap_or(ErrorCode::None))
}

async fn verify_partitions(
    reactor: &Rc<Reactor>,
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
    reactor.node.transactions.look(reactor, transactional_id, verify).await?
}

/// The key of a record stores the length of the id in 16 bits.
pub(crate) fn check_id(transactional_id: &str) -> Result<(), ErrorCode> {
    if (1..=i16::MAX as usize).contains(&transactional_id.len()) { Ok(()) } else { Err(ErrorCode::InvalidRequest) }
}

/// Replaces PRODUCER_FENCED for a request version from before KIP-588.
pub(crate) fn code_for(code: ErrorCode, knows_producer_fenced: bool) -> ErrorCode {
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
