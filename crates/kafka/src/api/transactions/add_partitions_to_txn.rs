//! AddPartitionsToTxn (key 24): names the partitions of a transaction before they get its records. Versions 0 to 5.
//!
//! Clients of transaction version 1 send versions up to 3. From version 4 on the leader of a partition sends it (KIP-890).

use chronik_coordinator::transaction;
use chronik_runtime::turn::Turns;
use chronik_state::metadata::topic_name;
use chronik_state::transaction::Producer;
use chronik_wire::messages::add_partitions_to_txn_request::AddPartitionsToTxnTransaction;
use chronik_wire::messages::add_partitions_to_txn_response::{
    AddPartitionsToTxnPartitionResult, AddPartitionsToTxnResult, AddPartitionsToTxnTopicResult,
};
use chronik_wire::messages::{AddPartitionsToTxnRequest, AddPartitionsToTxnResponse};
use chronik_wire::{ErrorCode, message};

use super::TransactionApis;
use crate::authorizer::{Operation, Resource};
use crate::errors::BadRequest;
use crate::reply::Reply;
use crate::request::{Request, serves};

serves!(AddPartitionsToTxn, TransactionApis, InHandler);

const PRODUCER_FENCED_VERSION: i16 = 2;
const SEVERAL_TRANSACTIONS_VERSION: i16 = 4;

async fn handle(request: Request<'_, TransactionApis>) -> Result<Reply, BadRequest> {
    let body: AddPartitionsToTxnRequest = request.decode_large().await?;
    let mut response = message!(AddPartitionsToTxnResponse {});
    if request.version() < SEVERAL_TRANSACTIONS_VERSION {
        let only = message!(AddPartitionsToTxnTransaction {
            transactional_id: body.v3_and_below_transactional_id,
            producer_id: body.v3_and_below_producer_id,
            producer_epoch: body.v3_and_below_producer_epoch,
            topics: body.v3_and_below_topics,
        });
        response.results_by_topic_v3_and_below = add(&request, &only).await;
    } else if let Err(error) = request.check(Operation::ClusterAction, Resource::Cluster) {
        return request.reply(&message!(AddPartitionsToTxnResponse { error_code: error.code() }));
    }
    let mut turns = Turns::default();
    for asked in body.transactions {
        let topic_results = add(&request, &asked).await;
        response
            .results_by_transaction
            .push(message!(AddPartitionsToTxnResult { transactional_id: asked.transactional_id, topic_results }));
        turns.step().await;
    }
    request.reply(&response)
}

async fn add(
    request: &Request<'_, TransactionApis>,
    asked: &AddPartitionsToTxnTransaction,
) -> Vec<AddPartitionsToTxnTopicResult> {
    let producer = Producer { id: asked.producer_id, epoch: asked.producer_epoch };
    let partitions: Vec<_> = asked
        .topics
        .iter()
        .flat_map(|topic| topic.partitions.iter().map(|index| (topic.name.as_str(), *index)))
        .collect();
    let codes = match denials(request, asked) {
        Some(codes) => codes,
        None => {
            request
                .apis
                .transaction_coordinator
                .add_partitions(request.thread(), &asked.transactional_id, producer, &partitions, asked.verify_only)
                .await
        }
    };
    let mut results = partitions.iter().zip(codes).map(|((_, index), code)| {
        let partition_error_code = transaction::code_for(code, request.version() >= PRODUCER_FENCED_VERSION).code();
        message!(AddPartitionsToTxnPartitionResult { partition_index: *index, partition_error_code })
    });
    let topics = asked.topics.iter().map(|topic| {
        let results_by_partition = results.by_ref().take(topic.partitions.len()).collect();
        message!(AddPartitionsToTxnTopicResult { name: topic.name.clone(), results_by_partition })
    });
    topics.collect()
}

/// Returns one code for each partition if a producer lacks a right, or a topic takes no records. It never has a right for an
/// internal topic. The marker of an added partition would move the end of a read-only log, which a promotion waits for.
fn denials(request: &Request<'_, TransactionApis>, asked: &AddPartitionsToTxnTransaction) -> Option<Vec<ErrorCode>> {
    if request.version() >= SEVERAL_TRANSACTIONS_VERSION {
        return None;
    }
    let of_id = request.check(Operation::Write, Resource::TransactionalId(&asked.transactional_id));
    let (image, mut codes) = (request.apis.metadata.image(), Vec::new());
    for topic in &asked.topics {
        let found = image.topic(&topic.name);
        let stores_schemas = found.is_some_and(|found| found.stores_schemas());
        let checked = of_id.and_then(|()| match topic_name::is_internal(&topic.name) || stores_schemas {
            true => Err(ErrorCode::TopicAuthorizationFailed),
            false => request.check(Operation::Write, Resource::Topic(&topic.name)),
        });
        let refusal = found.is_some_and(|found| found.is_read_only()).then_some(ErrorCode::PolicyViolation);
        let code = checked.err().or(refusal).unwrap_or(ErrorCode::OperationNotAttempted);
        codes.resize(codes.len() + topic.partitions.len(), code);
    }
    (of_id.is_err() || codes.iter().any(|code| *code != ErrorCode::OperationNotAttempted)).then_some(codes)
}
