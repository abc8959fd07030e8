//! Runs the work of a task until it is interrupted, or until its lease on the store ends.

use std::pin::pin;
use std::time::Duration;

use chronik_tier::backup::{BackupError, Lease, Purpose, Repository};
use futures_util::future::LocalBoxFuture;
use tokio::time::timeout;

use crate::error::Error;
use crate::progress::Observer;

/// An interrupted task waits so long for the lease that it has asked for, to release it.
const ACQUIRE_PATIENCE: Duration = Duration::from_secs(5);
const BUSY_RETRIES: u32 = 5;
const BUSY_PAUSE: Duration = Duration::from_secs(2);

/// Runs `work` with the key of a lease, which is also released after an interruption. It stays while a change may still take effect: a late
/// deletion could hit a chunk of the next backup, and a late manifest could name chunks that a deletion has found unused.
pub(crate) async fn with_lease<'w, T>(
    repository: &Repository,
    purpose: Purpose,
    work: impl FnOnce(String) -> LocalBoxFuture<'w, Result<T, Error>>,
    observer: &dyn Observer,
) -> Result<T, Error> {
    let mut interrupted = observer.interrupted();
    let mut lease = acquire(repository, purpose, &mut interrupted).await?;
    let (unsettled, work) = (repository.store.unsettled_changes(), work(lease.key().to_owned()));
    let result = tokio::select! {
        biased;
        error = lease.keep() => Err(error.into()),
        () = interrupted => Err(Error::Interrupted),
        result = work => result,
    };
    match purpose {
        _ if repository.store.unsettled_changes() == unsettled => lease.release().await,
        Purpose::Delete => observer.remark(
            "note: the store has not answered a deletion and may still carry it out, so `backup create` and the bases of a \
             journal wait ten minutes",
        ),
        Purpose::Create => {
            observer.remark("note: the store may still show the manifest later, so deletions of backups wait ten minutes");
        }
    }
    result
}

/// A backup waits a little, so that the short expiry of a journal does not fail a scheduled job.
async fn acquire<'a>(
    repository: &'a Repository,
    purpose: Purpose,
    interrupted: &mut LocalBoxFuture<'_, ()>,
) -> Result<Lease<'a>, Error> {
    let mut retries = if matches!(purpose, Purpose::Create) { BUSY_RETRIES } else { 0 };
    loop {
        let mut writing = pin!(Lease::write(&repository.store, purpose));
        let lease = tokio::select! {
            // First, or a signal would end the process after it has written the lease.
            biased;
            () = &mut *interrupted => {
                if let Ok(Ok(lease)) = timeout(ACQUIRE_PATIENCE, writing).await {
                    lease.release().await;
                }
                return Err(Error::Interrupted);
            }
            written = &mut writing => written?,
        };
        let checked = tokio::select! {
            biased;
            () = &mut *interrupted => Err(Error::Interrupted),
            checked = lease.check_others() => checked.map_err(Error::from),
        };
        let Err(error) = checked else { return Ok(lease) };
        lease.release().await;
        match error {
            Error::Repository(BackupError::Busy(_)) if retries > 0 => retries -= 1,
            error => return Err(error),
        }
        if timeout(BUSY_PAUSE, &mut *interrupted).await.is_ok() {
            return Err(Error::Interrupted);
        }
    }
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
