//! Gives the pipelined batches behind a refused one its retriable error ([`chronik_state::partition::producers::Refusals`]).

use chronik_log::batch::BatchView;
use chronik_state::ids::LogId;
use chronik_state::partition::producers::BatchPlace;
use chronik_wire::ErrorCode;

use crate::context::ConnectionContext;
use crate::errors::Failure;

const FOLLOWS_REFUSAL: &str =
    "An earlier batch of this producer was refused with this error. Send both again, in their order.";

/// Returns the error for the `records` that a partition has not taken.
#[cold]
pub(super) fn settle(connection: &ConnectionContext, log: LogId, records: Option<&[u8]>, failure: Failure) -> Failure {
    let Some(batch) =
        records.and_then(|records| BatchView::parse(records).ok()).filter(|batch| batch.producer_id() >= 0)
    else {
        return failure;
    };
    let (producer_id, producer_epoch) = (batch.producer_id(), batch.producer_epoch());
    let place = BatchPlace { log, producer_id, producer_epoch, first_sequence: batch.base_sequence() };
    let mut refusals = connection.refused_batches.borrow_mut();
    if failure.code == ErrorCode::OutOfOrderSequenceNumber {
        return refusals
            .follow(place)
            .map_or(failure, |code| Failure { code, message: Some(FOLLOWS_REFUSAL.to_owned()) });
    }
    // Some clients give a corrupt batch up, and would do so with the next ones.
    if failure.code.is_retriable() && failure.code != ErrorCode::CorruptMessage {
        refusals.note(place, failure.code);
    }
    failure
}
