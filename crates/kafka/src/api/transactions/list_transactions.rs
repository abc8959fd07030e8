//! ListTransactions (key 66): the transactional ids that this node coordinates. Versions 0 to 2.
//!
//! KIP-664, KIP-994 (filter by duration, v1), KIP-1152 (filter by an RE2 pattern, v2).

use std::collections::BTreeSet;
use std::time::Instant;

use chronik_coordinator::pattern::Pattern;
use chronik_coordinator::transaction::TransactionMachine;
use chronik_state::transaction::{Transaction, TransactionState as State};
use chronik_wire::messages::list_transactions_response::TransactionState;
use chronik_wire::messages::{ListTransactionsRequest, ListTransactionsResponse};
use chronik_wire::{ErrorCode, message};

use super::TransactionApis;
use crate::api::common::matching::on_pattern_thread;
use crate::authorizer::{Operation, Resource};
use crate::errors::BadRequest;
use crate::reply::Reply;
use crate::request::{Request, serves};

serves!(ListTransactions, TransactionApis, InHandler);

/// Valid filters that match nothing, because no record has these states.
const TRANSIENT_STATES: [&str; 2] = ["Dead", "PrepareEpochFence"];

async fn handle(request: Request<'_, TransactionApis>) -> Result<Reply, BadRequest> {
    let body: ListTransactionsRequest = request.decode_large().await?;
    if let Some(query) = chronik_wire::backup::from_fields(&body.unknown_tagged_fields) {
        return request.reply(&Box::pin(super::backup_query::serve(&request, query)).await);
    }
    let mut response = match list(&request, &body).await {
        Ok(transaction_states) => message!(ListTransactionsResponse { transaction_states }),
        Err(code) => message!(ListTransactionsResponse { error_code: code.code() }),
    };
    let is_known = |name: &str| State::ALL.map(State::name).contains(&name) || TRANSIENT_STATES.contains(&name);
    response.unknown_state_filters = body.state_filters.into_iter().filter(|name| !is_known(name)).collect();
    let items = response.transaction_states.len();
    request.reply_large(response, items).await
}

async fn list(
    request: &Request<'_, TransactionApis>,
    body: &ListTransactionsRequest,
) -> Result<Vec<TransactionState>, ErrorCode> {
    let runtime = &request.apis.transaction_coordinator;
    let states: BTreeSet<_> = body.state_filters.iter().map(|name| name.as_str()).collect();
    let producers: BTreeSet<_> = body.producer_id_filters.iter().collect();
    let now = runtime.now_ms();
    let is_wanted = |(_, found): &(&str, &Transaction)| {
        (states.is_empty() || states.contains(found.state.name()))
            && (producers.is_empty() || producers.contains(&found.producer.id))
            && (body.duration_filter < 0 || now - found.start_ms > body.duration_filter)
    };
    let listing = |(id, found): (&str, &Transaction)| {
        let transaction_state = found.state.name().into();
        message!(TransactionState { transactional_id: id.into(), producer_id: found.producer.id, transaction_state })
    };
    let of_shard =
        |machine: &TransactionMachine| machine.transactions.iter().filter(is_wanted).map(listing).collect::<Vec<_>>();
    let listed = runtime.look_everywhere(request.thread(), of_shard).await?.into_iter().flatten();
    let listed = listed.filter(|state| {
        request.access().allows(Operation::Describe, Resource::TransactionalId(&state.transactional_id))
    });
    let Some(pattern) = body.transactional_id_pattern.clone().filter(|pattern| !pattern.is_empty()) else {
        return Ok(listed.collect());
    };
    let listed: Vec<_> = listed.collect();
    on_pattern_thread(move |deadline| {
        let id_bytes_max = listed.iter().map(|state| state.transactional_id.len()).max().unwrap_or(0);
        let pattern = Pattern::compile_for(&pattern, id_bytes_max).map_err(|_| ErrorCode::InvalidRegularExpression)?;
        let in_time = listed.into_iter().take_while(|_| Instant::now() < deadline);
        let matching = in_time.filter(|state| pattern.matches(&state.transactional_id)).collect();
        if Instant::now() < deadline { Ok(matching) } else { Err(ErrorCode::RequestTimedOut) }
    })
    .await
}
