//! EndTxn (key 26): commits or aborts a transaction. Versions 0 to 5.
//!
//! The response is sent when the decision is committed; the markers follow. Version 5 bumps the epoch (KIP-890).

use chronik_coordinator::transaction;
use chronik_state::transaction::{EndRequest, Producer};
use chronik_wire::message;
use chronik_wire::messages::{EndTxnRequest, EndTxnResponse};

use super::TransactionApis;
use crate::authorizer::{Operation, Resource};
use crate::errors::{BadRequest, Failure};
use crate::reply::Reply;
use crate::request::{Request, serves};

serves!(EndTxn, TransactionApis, InHandler);

const PRODUCER_FENCED_VERSION: i16 = 2;
const EPOCH_BUMP_VERSION: i16 = 5;

async fn handle(request: Request<'_, TransactionApis>) -> Result<Reply, BadRequest> {
    let body: EndTxnRequest = request.decode()?;
    if let Err(error) = request.check(Operation::Write, Resource::TransactionalId(&body.transactional_id)) {
        return request.reply(&message!(EndTxnResponse { error_code: error.code() }));
    }
    let bumps_epoch = request.version() >= EPOCH_BUMP_VERSION;
    let end = |unused_producer_id| EndRequest {
        transactional_id: body.transactional_id.to_string(),
        producer: Producer { id: body.producer_id, epoch: body.producer_epoch },
        commit: body.committed,
        bumps_epoch,
        unused_producer_id,
    };
    let ended = request
        .apis
        .transaction_coordinator
        .submit(request.thread(), &body.transactional_id, &|transactions, ticket, now, unused_id| {
            transactions.on_end(ticket, &end(unused_id), now)
        })
        .await
        .map_err(|error| Failure::from(error).code);
    if body.committed && ended.is_ok() {
        request.apis.transaction_coordinator.holds.pass_response().await;
    }
    let error_code =
        ended.err().map_or(0, |code| transaction::code_for(code, request.version() >= PRODUCER_FENCED_VERSION).code());
    let next = ended.ok().filter(|_| bumps_epoch).unwrap_or(Producer::NONE);
    request.reply(&message!(EndTxnResponse { error_code, producer_id: next.id, producer_epoch: next.epoch }))
}
