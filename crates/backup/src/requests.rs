//! Retries and error codes of the requests to the cluster.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use chronik_client::{Cluster, ErrorCode, OffsetQuery, Topic, Topics};
use chronik_command::broker_error::refusal;
use chronik_command::connection::Failure;
use chronik_command::exit::Exit;
use chronik_command::text::escaped;
use futures_util::future::LocalBoxFuture;

use super::failure;

const PAUSE_MIN: Duration = Duration::from_millis(10);
const PAUSE_MAX: Duration = Duration::from_millis(500);

/// Repeats `attempt` until the timeout of the command while the cluster is unhealthy, or a node does not know a new topic yet.
pub(super) async fn patiently<T>(
    cluster: &Cluster,
    attempt: impl AsyncFn() -> Result<T, Failure>,
) -> Result<T, Failure> {
    let (began, mut pause) = (Instant::now(), PAUSE_MIN);
    loop {
        let attempt: LocalBoxFuture<'_, _> = Box::pin(attempt());
        let result = attempt.await;
        let may_pass = result.as_ref().is_err_and(|failure| matches!(failure.exit, Exit::Unhealthy | Exit::NotFound));
        if !may_pass || began.elapsed() >= cluster.settings().total_timeout {
            return result;
        }
        tokio::time::sleep(pause).await;
        pause = (2 * pause).min(PAUSE_MAX);
    }
}

/// Returns a failure that [`patiently`] retries.
pub(super) fn not_yet(what: &str) -> Failure {
    failure(Exit::Unhealthy, what, "look at chronik-server cluster status, and repeat the command")
}

/// Turns the error code of a response into a failure. `action` completes "cannot …".
pub(super) fn check(action: &str, code: i16, message: Option<&str>) -> Result<(), Failure> {
    use ErrorCode::*;
    let refused = || refusal(format!("cannot {}", escaped(action)), code, message);
    match ErrorCode::from_code(code) {
        Some(None) => Ok(()),
        Some(
            NotEnoughReplicas
            | NotEnoughReplicasAfterAppend
            | RequestTimedOut
            | ThrottlingQuotaExceeded
            | NotController
            | NotCoordinator
            | CoordinatorNotAvailable
            | CoordinatorLoadInProgress,
        ) => Err(Failure { exit: Exit::Unhealthy, ..refused() }),
        _ => Err(refused()),
    }
}

/// Returns an offset for each partition of the topics.
pub(super) async fn offsets(
    cluster: &Cluster,
    topics: &[Topic],
    query: OffsetQuery,
) -> Result<BTreeMap<(String, i32), i64>, Failure> {
    let wanted = topics
        .iter()
        .flat_map(|topic| topic.partitions.iter().map(|partition| ((topic.name.clone(), partition.index), query)));
    let found = cluster.offsets(wanted.collect()).await.into_iter();
    found
        .map(|(partition, listed)| {
            Ok((partition, listed?.offset.ok_or_else(|| not_yet("a leader reports no offset"))?))
        })
        .collect()
}

/// Collects what the coordinators of an internal topic list. The answers are complete only if no coordinator changed meanwhile.
pub(super) async fn ask_coordinators<T>(
    cluster: &Cluster,
    internal_topic: &str,
    ask: impl AsyncFn(i32) -> Result<Vec<T>, Failure>,
) -> Result<Vec<T>, Failure> {
    let view = async || {
        let mut metadata = cluster.metadata(Topics::Named(&[internal_topic])).await?;
        let partitions = metadata.topics.remove(internal_topic).into_iter().flat_map(|topic| topic.partitions);
        let leaders: Vec<_> = partitions.map(|partition| (partition.leader, partition.leader_epoch)).collect();
        Ok::<_, Failure>((metadata.brokers, leaders))
    };
    patiently(cluster, async || {
        let (before, mut listed) = (view().await?, Vec::new());
        for id in before.0.keys() {
            listed.extend(ask(*id).await?);
        }
        match before.1.iter().all(|(leader, _)| leader.is_some()) && view().await? == before {
            true => Ok(listed),
            false => Err(not_yet(&format!("a partition of {internal_topic} has no stable leader"))),
        }
    })
    .await
}
