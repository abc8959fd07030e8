//! The failures of the requests to the cluster.

use std::time::Duration;

use chronik_client::Cluster;
use chronik_operations::OperationError;

use crate::error::Error;

const BRIEF_TIMEOUT: Duration = Duration::from_secs(5);

/// Asks a question without whose answer the command can go on, as when a node is down. It takes nothing of the command's timeout.
pub(super) async fn briefly<T>(cluster: &Cluster, question: impl AsyncFnOnce(&Cluster) -> T) -> T {
    cluster.restart_deadline();
    let answer = question(&cluster.with_total_timeout(BRIEF_TIMEOUT)).await;
    cluster.restart_deadline();
    answer
}

/// Repeats `attempt` until the timeout of the command while the cluster is unhealthy, or a node does not know a new topic yet.
pub(super) async fn patiently<T>(cluster: &Cluster, attempt: impl AsyncFn() -> Result<T, Error>) -> Result<T, Error> {
    chronik_operations::patiently(cluster, attempt).await
}

/// Returns a failure that [`patiently`] retries.
pub(super) fn not_yet(what: &str) -> Error {
    OperationError::NotYet(what.to_owned()).into()
}

/// Turns the error code of a response into a failure. `action` completes "cannot …".
pub(super) fn check(action: &str, code: i16, message: Option<&str>) -> Result<(), Error> {
    Ok(chronik_operations::check(action, code, message)?)
}
