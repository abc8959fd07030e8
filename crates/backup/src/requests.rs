//! The failures of the requests to the cluster.

use chronik_client::Cluster;
use chronik_operations::OperationError;

use crate::error::Error;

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
