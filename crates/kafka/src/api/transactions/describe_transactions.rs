//! DescribeTransactions (key 65): the state of transactional ids (KIP-664). Version 0.

use std::collections::BTreeSet;

use chronik_coordinator::transaction;
use chronik_runtime::turn::Turns;
use chronik_wire::messages::describe_transactions_response::{TopicData, TransactionState};
use chronik_wire::messages::{DescribeTransactionsRequest, DescribeTransactionsResponse};
use chronik_wire::{ErrorCode, message};

use super::TransactionApis;
use crate::authorizer::{Operation, Resource};
use crate::errors::BadRequest;
use crate::reply::Reply;
use crate::request::{Request, serves};

serves!(DescribeTransactions, TransactionApis, InHandler);

async fn handle(request: Request<'_, TransactionApis>) -> Result<Reply, BadRequest> {
    let body: DescribeTransactionsRequest = request.decode_large().await?;
    let (mut transaction_states, mut seen, mut turns) = (Vec::new(), BTreeSet::new(), Turns::default());
    // A repeated id is answered once, so that a small request cannot cause a huge response.
    for id in body.transactional_ids.iter().filter(|id| seen.insert(id.as_str())) {
        let mut state =
            describe(&request, id).await.unwrap_or_else(|code| message!(TransactionState { error_code: code.code() }));
        state.transactional_id = id.clone();
        transaction_states.push(state);
        turns.step().await;
    }
    request.reply_large(message!(DescribeTransactionsResponse { transaction_states }), seen.len()).await
}

async fn describe(request: &Request<'_, TransactionApis>, id: &str) -> Result<TransactionState, ErrorCode> {
    request.check(Operation::Describe, Resource::TransactionalId(id))?;
    transaction::check_id(id)?;
    let found = request
        .apis
        .transaction_coordinator
        .look(request.thread(), id, |machine| machine.transactions.get(id).cloned())
        .await?;
    let found = found.ok_or(ErrorCode::TransactionalIdNotFound)?;
    let visible = found.partitions.into_iter().filter(|(topic, _)| request.access().sees_topic(topic));
    let topics = visible.map(|(topic, partitions)| {
        message!(TopicData { topic: topic.into(), partitions: partitions.into_iter().collect() })
    });
    Ok(message!(TransactionState {
        transaction_state: found.state.name().into(),
        transaction_timeout_ms: found.timeout_ms,
        transaction_start_time_ms: found.start_ms,
        producer_id: found.producer.id,
        producer_epoch: found.producer.epoch,
        topics: topics.collect(),
    }))
}
