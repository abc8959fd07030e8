//! Retries and error codes of the requests to a cluster.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use chronik_client::{Cluster, ClusterError, ErrorCode, OffsetQuery, Topic, Topics, code_text};
use futures_util::future::LocalBoxFuture;

const PAUSE_MIN: Duration = Duration::from_millis(10);
const PAUSE_MAX: Duration = Duration::from_millis(500);

/// The reason why a cluster has not answered, or has not made a change.
#[derive(Clone, Debug, thiserror::Error)]
pub enum TransferError {
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    /// A response has an error code. `action` completes "cannot …".
    #[error("cannot {action}: {}", code_text(*code, message.as_deref()))]
    Refused { action: String, code: i16, message: Option<String> },
    /// The cluster is changing, and may answer in a moment.
    #[error("{0}")]
    NotYet(String),
    /// The offsets of this group cannot be written.
    #[error("group `{0}` has members")]
    HasMembers(String),
}

impl TransferError {
    /// Returns the error code of the broker, if it gave one.
    pub fn code(&self) -> Option<ErrorCode> {
        match self {
            TransferError::Cluster(error) => error.code(),
            TransferError::Refused { code, .. } => ErrorCode::from_code(*code),
            TransferError::NotYet(_) | TransferError::HasMembers(_) => None,
        }
    }

    /// Returns whether the cluster lacks a leader, a coordinator or replicas at the moment.
    pub fn is_unavailable(&self) -> bool {
        use ErrorCode::*;
        let codes = [
            NotEnoughReplicas,
            NotEnoughReplicasAfterAppend,
            RequestTimedOut,
            ThrottlingQuotaExceeded,
            NotController,
            NotCoordinator,
            CoordinatorNotAvailable,
            CoordinatorLoadInProgress,
            UnstableOffsetCommit,
        ];
        matches!(self, TransferError::NotYet(_)) || self.code().is_some_and(|code| codes.contains(&code))
    }

    /// Returns whether the cluster refuses the login, or a right.
    pub fn is_denied(&self) -> bool {
        use ErrorCode::*;
        let codes = [TopicAuthorizationFailed, GroupAuthorizationFailed, ClusterAuthorizationFailed];
        matches!(self, TransferError::Cluster(error) if error.is_locked_out())
            || self.code().is_some_and(|code| codes.contains(&code))
    }
}

/// An error that [`patiently`] can judge.
pub trait MayPass {
    /// Returns whether the cluster is unhealthy, or a node does not know a new topic yet.
    fn may_pass(&self) -> bool;
}

impl MayPass for TransferError {
    fn may_pass(&self) -> bool {
        let is_unknown = matches!(self.code(), Some(ErrorCode::UnknownTopicOrPartition | ErrorCode::UnknownTopicId));
        let is_gone = matches!(self, TransferError::Cluster(ClusterError::UnknownBroker(_)));
        self.is_unavailable() || is_unknown || is_gone
    }
}

/// Repeats `attempt` until the total timeout of the client, while its error may pass.
pub async fn patiently<T, E: MayPass>(cluster: &Cluster, attempt: impl AsyncFn() -> Result<T, E>) -> Result<T, E> {
    let (began, mut pause) = (Instant::now(), PAUSE_MIN);
    loop {
        let attempt: LocalBoxFuture<'_, _> = Box::pin(attempt());
        let result = attempt.await;
        if !result.as_ref().is_err_and(E::may_pass) || began.elapsed() >= cluster.settings().total_timeout {
            return result;
        }
        tokio::time::sleep(pause).await;
        pause = (2 * pause).min(PAUSE_MAX);
    }
}

/// Turns the error code of a response into an error. `action` completes "cannot …".
pub fn check(action: &str, code: i16, message: Option<&str>) -> Result<(), TransferError> {
    match code {
        0 => Ok(()),
        _ => Err(TransferError::Refused { action: action.to_owned(), code, message: message.map(str::to_owned) }),
    }
}

/// A cluster that does not serve an API, as before an upgrade is finalized, has none of its data.
pub fn if_served<T>(response: Result<T, ClusterError>) -> Result<Option<T>, TransferError> {
    match response {
        Err(ClusterError::Version { served: None, .. }) => Ok(None),
        response => Ok(Some(response?)),
    }
}

pub(crate) fn not_yet(what: &str) -> TransferError {
    TransferError::NotYet(what.to_owned())
}

/// Returns an offset for each partition of the topics.
pub async fn offsets(
    cluster: &Cluster,
    topics: &[Topic],
    query: OffsetQuery,
) -> Result<BTreeMap<(String, i32), i64>, TransferError> {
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
pub async fn ask_coordinators<T>(
    cluster: &Cluster,
    internal_topic: &str,
    ask: impl AsyncFn(i32) -> Result<Vec<T>, TransferError>,
) -> Result<Vec<T>, TransferError> {
    let view = async || {
        let mut metadata = cluster.metadata(Topics::Named(&[internal_topic])).await?;
        let partitions = metadata.topics.remove(internal_topic).into_iter().flat_map(|topic| topic.partitions);
        let leaders: Vec<_> = partitions.map(|partition| (partition.leader, partition.leader_epoch)).collect();
        Ok::<_, TransferError>((metadata.brokers, leaders))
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
