//! AlterReplicaLogDirs (key 34): replicas move between the directories of this node. Versions 1 and 2.
//!
//! Replicas do not move here: to stay is no error, and another directory gets POLICY_VIOLATION, or KAFKA_STORAGE_ERROR if it is offline.
//! Of two places for one partition the last holds. Errors,
//! each for its partition: LOG_DIR_NOT_FOUND (any other path), UNKNOWN_TOPIC_OR_PARTITION, INVALID_TOPIC_EXCEPTION (no
//! directory of Kafka's could bear the name while it is filled).
//!
//! KIP-113.

use std::collections::BTreeMap;

use chronik_replica::partition::registry::PartitionRegistry;
use chronik_runtime::stores::DirectoryState;
use chronik_state::metadata::Image;
use chronik_wire::messages::alter_replica_log_dirs_response::{
    AlterReplicaLogDirPartitionResult, AlterReplicaLogDirTopicResult,
};
use chronik_wire::messages::{AlterReplicaLogDirsRequest, AlterReplicaLogDirsResponse};
use chronik_wire::{ErrorCode, StrBytes, message};

use super::PartitionApis;
use crate::authorizer::{Operation, Resource};
use crate::errors::{self, BadRequest};
use crate::reply::Reply;
use crate::request::{Request, serves};

serves!(AlterReplicaLogDirs, PartitionApis, InHandler);

async fn handle(request: Request<'_, PartitionApis>) -> Result<Reply, BadRequest> {
    let body: AlterReplicaLogDirsRequest = request.decode()?;
    let (apis, own) = (request.apis, request.thread().stores().states());
    let image = apis.metadata.image();
    let allowed = request.check(Operation::Alter, Resource::Cluster);
    let results = moves(&body).into_iter().map(|(topic, partitions)| {
        let partitions = partitions.into_iter().map(|(partition_index, path)| {
            let to = own.iter().find(|directory| directory.name == path.as_str());
            let moved = allowed.err().unwrap_or_else(|| moved(&apis.partitions, &image, to, topic, partition_index));
            message!(AlterReplicaLogDirPartitionResult { partition_index, error_code: moved.code() })
        });
        message!(AlterReplicaLogDirTopicResult { topic_name: topic.clone(), partitions: partitions.collect() })
    });
    request.reply(&message!(AlterReplicaLogDirsResponse { results: results.collect() }))
}

/// Where the partitions of each topic are to go, topics in the order of the request.
fn moves(body: &AlterReplicaLogDirsRequest) -> Vec<(&StrBytes, BTreeMap<i32, &StrBytes>)> {
    let mut moves: Vec<(&StrBytes, BTreeMap<i32, &StrBytes>)> = Vec::new();
    let mut places = BTreeMap::new();
    for (path, topic) in body.dirs.iter().flat_map(|dir| dir.topics.iter().map(|topic| (&dir.path, topic))) {
        let place = *places.entry(topic.name.as_str()).or_insert_with(|| {
            moves.push((&topic.name, BTreeMap::new()));
            moves.len() - 1
        });
        moves[place].1.extend(topic.partitions.iter().map(|index| (*index, path)));
    }
    moves.retain(|(_, partitions)| !partitions.is_empty());
    moves
}

/// The longest name of a file, and what Kafka writes behind the topic and its partition: a point, 32 digits, `-future`.
const FILE_NAME_BYTES_MAX: usize = 255;
const FUTURE_BYTES: usize = 1 + 32 + "-future".len();

fn moved(
    partitions: &PartitionRegistry,
    image: &Image,
    to: Option<&DirectoryState<'_>>,
    topic: &StrBytes,
    index: i32,
) -> ErrorCode {
    match to.map(|directory| &directory.store) {
        _ if format!("{}-{index}", topic.as_str()).len() + FUTURE_BYTES > FILE_NAME_BYTES_MAX => {
            ErrorCode::InvalidTopicException
        }
        Some(Ok(store)) if partitions.find_replica(image, topic, index).is_ok_and(|held| held.store != store.index) => {
            ErrorCode::PolicyViolation
        }
        Some(Ok(_)) => partitions.find_leader(image, topic, index).err().map(errors::lookup).unwrap_or_default(),
        Some(Err(_)) => ErrorCode::KafkaStorageError,
        None => ErrorCode::LogDirNotFound,
    }
}
