//! AddOffsetsToTxn (key 25): adds the partition that stores the offsets of a group to a transaction. Versions 0 to 4.

use chronik_coordinator::internal_topic::OFFSETS;
use chronik_coordinator::transaction;
use chronik_state::transaction::Producer;
use chronik_wire::messages::{AddOffsetsToTxnRequest, AddOffsetsToTxnResponse};
use chronik_wire::{ErrorCode, message};

use super::TransactionApis;
use super::txn_offset_commit::check_access;
use crate::errors::BadRequest;
use crate::reply::Reply;
use crate::request::{Request, serves};

serves!(AddOffsetsToTxn, TransactionApis, InHandler);

const PRODUCER_FENCED_VERSION: i16 = 2;

async fn handle(request: Request<'_, TransactionApis>) -> Result<Reply, BadRequest> {
    let body: AddOffsetsToTxnRequest = request.decode()?;
    let code = match check_access(&request, &body.transactional_id, &body.group_id) {
        Ok(()) => add(&request, &body).await.unwrap_or(ErrorCode::CoordinatorNotAvailable),
        Err(code) => code,
    };
    let error_code = transaction::code_for(code, request.version() >= PRODUCER_FENCED_VERSION).code();
    request.reply(&message!(AddOffsetsToTxnResponse { error_code }))
}

async fn add(request: &Request<'_, TransactionApis>, body: &AddOffsetsToTxnRequest) -> Option<ErrorCode> {
    // The client looks for the coordinator of the group only after this request.
    request.apis.internal_topics.ensure(request.thread(), &OFFSETS).await.ok()?;
    let partition = [(OFFSETS.name, OFFSETS.log_of(&request.apis.metadata.image(), &body.group_id)?.partition)];
    let producer = Producer { id: body.producer_id, epoch: body.producer_epoch };
    request
        .apis
        .transaction_coordinator
        .add_partitions(request.thread(), &body.transactional_id, producer, &partition, false)
        .await
        .pop()
}
