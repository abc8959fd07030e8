//! The limits and retries of the requests to a cluster.

use std::collections::BTreeMap;

use chronik_client::{Cluster, ClusterError, ErrorCode, OffsetQuery, Retry, Topic, Topics};
use futures_util::future::LocalBoxFuture;

use crate::error::{OperationError, not_yet};

/// The parts of a large question that one node is asked at a time. Its threads answer some while this one decodes another.
pub(crate) const IN_FLIGHT_MAX: usize = 4;

/// An error code with the broker's words, by the name of a topic or group.
pub type Answers = BTreeMap<String, (i16, Option<String>)>;

/// How long a broker may take for a change: a little less than the command, so that its answer arrives.
pub fn timeout_ms(cluster: &Cluster) -> i32 {
    i32::try_from(cluster.time_left().as_millis() * 9 / 10).unwrap_or(i32::MAX)
}

/// An error that [`patiently`] can judge.
pub trait MayPass {
    /// Returns whether the cluster is unhealthy, or a node does not know a new topic yet.
    fn may_pass(&self) -> bool;
}

impl MayPass for OperationError {
    fn may_pass(&self) -> bool {
        let is_unknown = matches!(self.code(), Some(ErrorCode::UnknownTopicOrPartition | ErrorCode::UnknownTopicId));
        let is_gone = matches!(self, OperationError::Cluster(ClusterError::UnknownBroker(_)));
        self.is_unavailable() || is_unknown || is_gone
    }
}

/// Repeats `attempt` until the total timeout of the client, while its error may pass.
pub async fn patiently<T, E: MayPass>(cluster: &Cluster, attempt: impl AsyncFn() -> Result<T, E>) -> Result<T, E> {
    let mut retry = Retry::within(cluster.settings().total_timeout);
    loop {
        let attempt: LocalBoxFuture<'_, _> = Box::pin(attempt());
        let result = attempt.await;
        if !result.as_ref().is_err_and(E::may_pass) || retry.is_over() {
            return result;
        }
        retry.pause().await;
    }
}

/// A cluster that does not serve an API, as before an upgrade is finalized, has none of its data.
pub fn if_served<T>(response: Result<T, ClusterError>) -> Result<Option<T>, OperationError> {
    match response {
        Err(ClusterError::Version { served: None, .. }) => Ok(None),
        response => Ok(Some(response?)),
    }
}

/// Returns an offset for each partition of the topics.
pub async fn offsets(
    cluster: &Cluster,
    topics: &[Topic],
    query: OffsetQuery,
) -> Result<BTreeMap<(String, i32), i64>, OperationError> {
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
    ask: impl AsyncFn(i32) -> Result<Vec<T>, OperationError>,
) -> Result<Vec<T>, OperationError> {
    let view = async || {
        let mut metadata = cluster.metadata(Topics::Named(&[internal_topic])).await?;
        let partitions = metadata.topics.remove(internal_topic).into_iter().flat_map(|topic| topic.partitions);
        let leaders: Vec<_> = partitions.map(|partition| (partition.leader, partition.leader_epoch)).collect();
        Ok::<_, OperationError>((metadata.brokers, leaders))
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
