//! The versions and requests for reading Kafka 2.4 to 3.9 (ADR 0070).

use chronik_client::messages::ListOffsetsRequest;
use chronik_client::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use chronik_client::{ApiKey, Cluster, ClusterError, OffsetQuery, Partition, To, Versions, message};

use crate::error::{OperationError, check, not_yet};

/// These versions of Fetch name a topic by its id, so they never read another topic of the same name (Kafka 3.1).
pub const FETCH_BY_ID: Versions = Versions::new(13, 14);
pub const FETCH_BY_NAME: Versions = Versions::new(11, 12);
/// Only a broker that can write the message formats 0 and 1 serves these versions of Fetch (KIP-896).
pub const FETCH_BEFORE_KAFKA_4: Versions = Versions::new(0, 3);
/// With this replica id a broker returns batches as they are stored, and lists the log end in the place of the high watermark.
pub(crate) const DEBUGGING_REPLICA: i32 = -2;

/// Returns whether the cluster serves one of these versions.
pub async fn serves(cluster: &Cluster, api: ApiKey, versions: Versions) -> Result<bool, OperationError> {
    match cluster.version(api, versions).await {
        Ok(_) => Ok(true),
        Err(ClusterError::Version { .. }) => Ok(false),
        Err(error) => Err(error.into()),
    }
}

/// Returns whether the cluster is a Kafka from before `api`. Unlike a Chronik without the API, it may have the data of that API.
pub async fn predates(cluster: &Cluster, api: ApiKey) -> Result<bool, OperationError> {
    Ok(!serves(cluster, api, Versions::new(0, i16::MAX)).await?
        && serves(cluster, ApiKey::Fetch, FETCH_BEFORE_KAFKA_4).await?)
}

/// Returns whether the cluster is a Kafka 4.0, which has group configs and cannot list them (KIP-1142).
pub async fn hides_group_configs(cluster: &Cluster) -> Result<bool, OperationError> {
    Ok(serves(cluster, ApiKey::ListConfigResources, Versions::new(0, 0)).await?
        && !serves(cluster, ApiKey::ListConfigResources, Versions::new(1, 1)).await?
        && !serves(cluster, ApiKey::Fetch, FETCH_BEFORE_KAFKA_4).await?)
}

/// Returns the log end offset of a partition that keeps no leader epochs, as with the message formats 0 and 1.
pub async fn log_end(cluster: &Cluster, topic: &str, partition: &Partition) -> Result<i64, OperationError> {
    let leader = partition.leader.ok_or_else(|| not_yet("a partition has no leader"))?;
    let partitions = vec![message!(ListOffsetsPartition {
        partition_index: partition.index,
        current_leader_epoch: partition.leader_epoch,
        timestamp: OffsetQuery::LATEST.0,
    })];
    let topics = vec![message!(ListOffsetsTopic { name: topic.into(), partitions })];
    let request = message!(ListOffsetsRequest { replica_id: DEBUGGING_REPLICA, topics });
    let response = cluster.ask(To::Broker(leader), &request, Versions::new(4, 7), |_| 0).await?;
    let found = response.topics.first().and_then(|topic| topic.partitions.first());
    let found = found.ok_or_else(|| not_yet("a leader leaves out a partition"))?;
    check(&format!("read the end of {topic}-{}", partition.index), found.error_code, None).map(|()| found.offset)
}
