//! Looks into large compressed batches on threads apart from the reactors, which serve others meanwhile.
//!
//! A megabyte is decompressed where it was read: a hand-off costs about as much. What is larger, or is to be compressed anew, comes
//! here, one request of a connection at a time, so that its answers keep their order.

use std::collections::VecDeque;
use std::sync::Arc;

use chronik_replica::partition::append::ProduceError;
use chronik_replica::partition::validate::Validated;

use super::buffer::Loan;
use crate::api::produce::{self, ProduceApis};

/// Looks into the batches of the lent request, from the one behind the first `answered` on. Given up, it ends after the next batch.
pub(crate) async fn examine(
    apis: &ProduceApis,
    loan: Loan,
    answered: usize,
) -> (Loan, VecDeque<Result<Validated, ProduceError>>) {
    let wanted = Arc::new(());
    let is_wanted = Arc::downgrade(&wanted);
    let (metadata, partitions) = (Arc::clone(&apis.metadata), Arc::clone(&apis.partitions));
    let schemas = apis.schemas.clone();
    let work = move || {
        let examined =
            produce::examine_rest(&metadata, &partitions, schemas.as_deref(), loan.frame(), answered, || {
                is_wanted.strong_count() > 0
            });
        (loan, examined)
    };
    apis.blocking.run(work).await
}
