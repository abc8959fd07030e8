//! AlterReplicaLogDirs (key 34): replicas move between the directories of this node. Versions 1 and 2.
//!
//! A move goes on in the background, and DescribeLogDirs shows it. Naming the replica's present directory cancels it, unless
//! that is cordoned. Of two places for one partition the last holds. Errors, each for its partition: LOG_DIR_NOT_FOUND,
//! UNKNOWN_TOPIC_OR_PARTITION, REPLICA_NOT_AVAILABLE (this node has no open replica, so Kafka's tool asks again),
//! KAFKA_STORAGE_ERROR (the target is offline or lacks the space), INVALID_REPLICA_ASSIGNMENT (it is cordoned),
//! POLICY_VIOLATION (below level 13, or with read-only followers), INVALID_TOPIC_EXCEPTION (the replica stays, and no directory
//! of Kafka's could bear its name while it is filled).
//!
//! KIP-113, KIP-1066.

use std::collections::BTreeMap;

use chronik_replica::partition::Partition;
use chronik_replica::partition::registry::LookupError;
use chronik_runtime::stores::{DirectoryState, Store, Stores};
use chronik_state::metadata::Image;
use chronik_wire::messages::alter_replica_log_dirs_response::{
    AlterReplicaLogDirPartitionResult, AlterReplicaLogDirTopicResult,
};
use chronik_wire::messages::{AlterReplicaLogDirsRequest, AlterReplicaLogDirsResponse};
use chronik_wire::{ErrorCode, StrBytes, message};

use super::PartitionApis;
use crate::authorizer::{Operation, Resource};
use crate::errors::BadRequest;
use crate::reply::Reply;
use crate::request::{Request, serves};

serves!(AlterReplicaLogDirs, PartitionApis, InHandler);

async fn handle(request: Request<'_, PartitionApis>) -> Result<Reply, BadRequest> {
    let body: AlterReplicaLogDirsRequest = request.decode()?;
    let (apis, stores) = (request.apis, request.thread().stores());
    let (image, own) = (apis.metadata.image(), stores.states());
    let allowed = request.check(Operation::Alter, Resource::Cluster);
    let results = moves(&body).into_iter().map(|(topic, partitions)| {
        let partitions = partitions.into_iter().map(|(partition_index, path)| {
            let to = own.iter().find(|directory| directory.name == path.as_str());
            let moved = allowed.err().unwrap_or_else(|| moved(apis, stores, &image, to, (topic, partition_index)));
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
    apis: &PartitionApis,
    stores: &Stores,
    image: &Image,
    to: Option<&DirectoryState<'_>>,
    (topic, index): (&StrBytes, i32),
) -> ErrorCode {
    let replica = apis.partitions.find_replica(image, topic, index);
    let target = to.map(|directory| &directory.store);
    // Kafka refuses a cordoned directory before it looks for the replica.
    if matches!(target, Some(Ok(target)) if stores.directories.is_cordoned(target.index)) {
        return ErrorCode::InvalidReplicaAssignment;
    }
    if let (Some(Ok(target)), Ok(replica)) = (target, &replica) {
        if replica.store != target.index {
            return request_move(apis, stores, image, replica, target);
        }
        stores.moves.cancel(replica.id);
    }
    match (target, replica) {
        _ if format!("{}-{index}", topic.as_str()).len() + FUTURE_BYTES > FILE_NAME_BYTES_MAX => {
            ErrorCode::InvalidTopicException
        }
        (None, _) => ErrorCode::LogDirNotFound,
        (Some(Err(_)), _) => ErrorCode::KafkaStorageError,
        (Some(Ok(_)), Ok(_)) => ErrorCode::None,
        (Some(Ok(_)), Err(LookupError::UnknownPartition)) => ErrorCode::UnknownTopicOrPartition,
        (Some(Ok(_)), Err(_)) => ErrorCode::ReplicaNotAvailable,
    }
}

fn request_move(
    apis: &PartitionApis,
    stores: &Stores,
    image: &Image,
    replica: &Partition,
    target: &Store,
) -> ErrorCode {
    let is_requested = stores.moves.of(replica.id).is_some_and(|known| known.target == target.index);
    let space = stores.directories.open[usize::from(target.index)].space();
    let needed_bytes = replica.log.size_bytes().saturating_add(apis.config.reserve_for_moves_bytes());
    if !apis.config.moves_between_disks(image) {
        ErrorCode::PolicyViolation
    } else if !is_requested
        && space.is_some_and(|space| space.usable_bytes < needed_bytes || !target.storage.takes_moves(&space))
    {
        ErrorCode::KafkaStorageError
    } else {
        stores.moves.request(replica.id, target.index);
        ErrorCode::None
    }
}
