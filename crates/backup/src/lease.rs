//! Runs the work of a task until it is interrupted, or until its lease on the store ends.

use chronik_tier::backup::{Lease, Purpose, Repository};
use futures_util::future::LocalBoxFuture;

use crate::error::Error;
use crate::progress::Observer;

/// Runs `work` under a lease, which is also released after an interruption.
pub(crate) async fn with_lease<T>(
    repository: &Repository,
    purpose: Purpose,
    work: LocalBoxFuture<'_, Result<T, Error>>,
    observer: &dyn Observer,
) -> Result<T, Error> {
    let mut lease = Lease::acquire(&repository.store, purpose).await?;
    let result = tokio::select! {
        biased;
        error = lease.keep() => Err(error.into()),
        result = until_interrupted(work, observer) => result,
    };
    lease.release().await;
    result
}

pub(crate) async fn until_interrupted<T>(
    work: LocalBoxFuture<'_, Result<T, Error>>,
    observer: &dyn Observer,
) -> Result<T, Error> {
    tokio::select! {
        () = observer.interrupted() => Err(Error::Interrupted),
        result = work => result,
    }
}
