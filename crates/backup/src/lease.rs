//! Runs the work of a command until Ctrl-C, or until its lease on the store ends.

use chronik_command::connection::Failure;
use chronik_command::exit::Exit;
use chronik_command::interrupt::interrupted;
use chronik_tier::backup::{Lease, Purpose, Repository};
use futures_util::future::LocalBoxFuture;

use super::failure;

/// Runs `work` under a lease, which is also released after Ctrl-C.
pub(crate) async fn with_lease<T>(
    repository: &Repository,
    purpose: Purpose,
    work: LocalBoxFuture<'_, Result<T, Failure>>,
) -> Result<T, Failure> {
    let mut lease = Lease::acquire(&repository.store, purpose).await?;
    let result = tokio::select! {
        biased;
        error = lease.keep() => Err(error.into()),
        result = until_interrupted(work) => result,
    };
    lease.release().await;
    result
}

pub(crate) async fn until_interrupted<T>(work: LocalBoxFuture<'_, Result<T, Failure>>) -> Result<T, Failure> {
    tokio::select! {
        Ok(()) = interrupted() => Err(failure(Exit::Interrupted, "interrupted", "repeat the command")),
        result = work => result,
    }
}
