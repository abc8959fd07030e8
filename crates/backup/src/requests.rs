//! The failures of the requests to the cluster.

use chronik_client::Cluster;
use chronik_command::connection::Failure;
use chronik_transfer::TransferError;

/// Repeats `attempt` until the timeout of the command while the cluster is unhealthy, or a node does not know a new topic yet.
pub(super) async fn patiently<T>(
    cluster: &Cluster,
    attempt: impl AsyncFn() -> Result<T, Failure>,
) -> Result<T, Failure> {
    chronik_transfer::patiently(cluster, attempt).await
}

/// Returns a failure that [`patiently`] retries.
pub(super) fn not_yet(what: &str) -> Failure {
    TransferError::NotYet(what.to_owned()).into()
}

/// Turns the error code of a response into a failure. `action` completes "cannot …".
pub(super) fn check(action: &str, code: i16, message: Option<&str>) -> Result<(), Failure> {
    Ok(chronik_transfer::check(action, code, message)?)
}
