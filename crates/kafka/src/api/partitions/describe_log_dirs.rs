//! DescribeLogDirs (key 35): how much room partitions take. Versions 1 to 5.
//!
//! One directory, this node's data directory. All partitions on it (null), or those asked for that exist; sizes are of all
//! record batches, those still in memory included. From version 4 on the size and free space of its file system (KIP-827).
//!
//! KIP-113.

use chronik_replica::partition::registry::PartitionRegistry;
use chronik_runtime::config::Config;
use chronik_runtime::turn::Turns;
use chronik_state::ids::LogId;
use chronik_state::metadata::Topic;
use chronik_wire::messages::describe_log_dirs_response::{
    DescribeLogDirsPartition, DescribeLogDirsResult, DescribeLogDirsTopic,
};
use chronik_wire::messages::{DescribeLogDirsRequest, DescribeLogDirsResponse};
use chronik_wire::{ErrorCode, StrBytes, message};

use super::PartitionApis;
use crate::errors::BadRequest;
use crate::reply::Reply;
use crate::request::{Request, serves};

serves!(DescribeLogDirs, PartitionApis, Cluster(Describe));

async fn handle(request: Request<'_, PartitionApis>) -> Result<Reply, BadRequest> {
    let body: DescribeLogDirsRequest = request.decode()?;
    let apis = request.apis;
    let mut result =
        message!(DescribeLogDirsResult { log_dir: directory(&apis.config), topics: topics(apis, &body).await });
    if request.version() >= 4 {
        match apis.storage.disk_space() {
            Ok(space) => {
                result.total_bytes = signed(space.total_bytes);
                result.usable_bytes = signed(space.usable_bytes);
            }
            // Left at −1, unknown.
            Err(error) => tracing::warn!("cannot determine the size of the file system of the data directory: {error}"),
        }
    }
    request.reply(&message!(DescribeLogDirsResponse { results: vec![result] }))
}

fn denied(request: &Request<'_, PartitionApis>) -> Result<Reply, BadRequest> {
    let error_code = ErrorCode::ClusterAuthorizationFailed.code();
    request.reply(&message!(DescribeLogDirsResponse { error_code }))
}

/// The one directory, as clients are told of it.
pub(crate) fn directory(config: &Config) -> StrBytes {
    config.absolute_data_dir().to_string_lossy().into_owned().into()
}

async fn topics(apis: &PartitionApis, body: &DescribeLogDirsRequest) -> Vec<DescribeLogDirsTopic> {
    let image = apis.metadata.image();
    let (mut topics, mut turns) = (Vec::new(), Turns::default());
    match &body.topics {
        None => {
            for topic in image.topics() {
                topics.push(
                    described(&apis.partitions, topic, topic.partitions.iter().map(|(index, _)| *index), &mut turns)
                        .await,
                );
            }
        }
        Some(asked) => {
            for asked in asked {
                if let Some(topic) = image.topic(&asked.topic) {
                    topics.push(described(&apis.partitions, topic, asked.partitions.iter().copied(), &mut turns).await);
                }
            }
        }
    }
    topics.retain(|topic| !topic.partitions.is_empty());
    topics
}

async fn described(
    partitions: &PartitionRegistry,
    topic: &Topic,
    indexes: impl Iterator<Item = i32>,
    turns: &mut Turns,
) -> DescribeLogDirsTopic {
    let mut here = Vec::new();
    for partition_index in indexes {
        if let Some(partition) = partitions.partition(LogId { topic: topic.id, partition: partition_index }) {
            let partition_size = signed(partition.log.size_bytes());
            here.push(message!(DescribeLogDirsPartition { partition_index, partition_size }));
        }
        turns.step().await;
    }
    message!(DescribeLogDirsTopic { name: StrBytes::from(&*topic.name), partitions: here })
}

fn signed(bytes: u64) -> i64 {
    i64::try_from(bytes).unwrap_or(i64::MAX)
}
