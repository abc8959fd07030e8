//! DescribeLogDirs (key 35): how much room partitions take. Versions 1 to 5.
//!
//! Each directory of this node; an offline one has KAFKA_STORAGE_ERROR (KIP-112).
//! All partitions on it (null), or those asked for that exist; sizes are of all
//! record batches, those still in memory included. From version 4 on the size and free space of its file system (KIP-827).
//! A replica that moves is listed in its target too, as a future replica with its lag. Version 5 names cordoned directories.
//!
//! KIP-113, KIP-1066.

use std::sync::Arc;

use chronik_log::PartitionLog;
use chronik_replica::partition::registry::PartitionRegistry;
use chronik_runtime::commit::disk_shortage;
use chronik_runtime::stores::{DirectoryState, StoreIndex, Stores};
use chronik_runtime::turn::Turns;
use chronik_state::ids::LogId;
use chronik_state::metadata::Topic;
use chronik_wire::catch_up_space::{bytes_for_moves, with_bytes_for_moves, with_paused_replicas};
use chronik_wire::lost_records::of_lost_records;
use chronik_wire::messages::describe_log_dirs_response::{
    DescribeLogDirsPartition, DescribeLogDirsResult, DescribeLogDirsTopic,
};
use chronik_wire::messages::{DescribeLogDirsRequest, DescribeLogDirsResponse};
use chronik_wire::no_space::with_no_space;
use chronik_wire::offline_reason::of_offline_reason;
use chronik_wire::old_copies::{with_old_copies, with_unchecked_copy};
use chronik_wire::repeated_space::of_repeated_space;
use chronik_wire::{ErrorCode, StrBytes, message, with_disk_silence};

use super::PartitionApis;
use crate::errors::BadRequest;
use crate::reply::Reply;
use crate::request::{Request, serves};

serves!(DescribeLogDirs, PartitionApis, Cluster(Describe));

async fn handle(request: Request<'_, PartitionApis>) -> Result<Reply, BadRequest> {
    let body: DescribeLogDirsRequest = request.decode()?;
    let (stores, mut results) = (request.thread().stores(), Vec::new());
    for DirectoryState { name, store, space } in stores.states() {
        let mut result = message!(DescribeLogDirsResult { log_dir: name.into() });
        match store {
            Ok(store) => {
                result.topics = topics(request.apis, stores, &body, store.index).await;
                result.is_cordoned = request.version() >= 5 && stores.directories.is_cordoned(store.index);
                if request.version() >= 4 && stores.repeats_space(store) {
                    result.unknown_tagged_fields = of_repeated_space();
                }
                // A check that fails has entered its copy below before this mark ends.
                if result.is_cordoned && stores.has_unchecked_copy(store) {
                    result.unknown_tagged_fields = with_unchecked_copy(&result.unknown_tagged_fields);
                }
                if let Some((count, example)) = stores.old_copies(store).filter(|_| request.version() >= 2) {
                    result.unknown_tagged_fields = with_old_copies(&result.unknown_tagged_fields, count, &example);
                }
                let paused = request.apis.partitions.paused_in(store, &request.apis.metadata.image());
                if let Some((count, example)) = paused.filter(|_| request.version() >= 2) {
                    result.unknown_tagged_fields = with_paused_replicas(&result.unknown_tagged_fields, count, &example);
                }
                if let Some(silent_ms) = store.silent_ms.lock().filter(|_| request.version() >= 2) {
                    result.unknown_tagged_fields = with_disk_silence(&result.unknown_tagged_fields, silent_ms);
                }
                // A write has found no space or no inode.
                let shortage = disk_shortage(&store.storage, request.apis.config.disk_reserve_bytes);
                if request.version() >= 2 && shortage.is_some_and(|found| found.free_bytes >= found.reserve_bytes) {
                    result.unknown_tagged_fields = with_no_space(&result.unknown_tagged_fields);
                }
            }
            Err(reason) => {
                result.error_code = ErrorCode::KafkaStorageError.code();
                if request.version() >= 2 {
                    result.unknown_tagged_fields = of_offline_reason(&reason);
                }
            }
        }
        // Otherwise they are left at −1, unknown.
        if let Some(space) = space.filter(|_| request.version() >= 4) {
            (result.total_bytes, result.usable_bytes) = (signed(space.total_bytes), signed(space.usable_bytes));
        }
        results.push(result);
    }
    let mut response = message!(DescribeLogDirsResponse { results });
    if let Some(lost) = stores.lost_records().filter(|_| request.version() >= 2) {
        response.unknown_tagged_fields = of_lost_records(stores.first().path.join(lost.file()).display().to_string());
    }
    if bytes_for_moves(&body.unknown_tagged_fields).is_some() {
        let of_disks = stores.bytes_for_moves(request.apis.config.reserve_for_moves_bytes());
        response.unknown_tagged_fields = with_bytes_for_moves(&response.unknown_tagged_fields, &of_disks);
    }
    request.reply(&response)
}

fn denied(request: &Request<'_, PartitionApis>) -> Result<Reply, BadRequest> {
    let error_code = ErrorCode::ClusterAuthorizationFailed.code();
    request.reply(&message!(DescribeLogDirsResponse { error_code }))
}

async fn topics(
    apis: &PartitionApis,
    stores: &Stores,
    body: &DescribeLogDirsRequest,
    store: StoreIndex,
) -> Vec<DescribeLogDirsTopic> {
    let image = apis.metadata.image();
    let (mut topics, mut turns) = (Vec::new(), Turns::default());
    match &body.topics {
        None => {
            for topic in image.topics() {
                topics.push(
                    described(
                        &apis.partitions,
                        stores,
                        store,
                        topic,
                        topic.partitions.iter().map(|(index, _)| *index),
                        &mut turns,
                    )
                    .await,
                );
            }
        }
        Some(asked) => {
            for asked in asked {
                if let Some(topic) = image.topic(&asked.topic) {
                    topics.push(
                        described(&apis.partitions, stores, store, topic, asked.partitions.iter().copied(), &mut turns)
                            .await,
                    );
                }
            }
        }
    }
    topics.retain(|topic| !topic.partitions.is_empty());
    topics
}

async fn described(
    partitions: &PartitionRegistry,
    stores: &Stores,
    store: StoreIndex,
    topic: &Topic,
    indexes: impl Iterator<Item = i32>,
    turns: &mut Turns,
) -> DescribeLogDirsTopic {
    let mut here = Vec::new();
    for partition_index in indexes {
        let id = LogId { topic: topic.id, partition: partition_index };
        // The move is read first: it ends after the replica has changed its store.
        let future = stores.moves.of(id).filter(|known| known.target == store);
        match (current(partitions, stores, id), future) {
            (Some((index, log)), _) if index == store => {
                let partition_size = signed(log.size_bytes());
                here.push(message!(DescribeLogDirsPartition { partition_index, partition_size }));
            }
            (Some((_, log)), Some(future)) => {
                let (partition_size, end_offset) = (signed(future.size_bytes), future.end_offset.unwrap_or(0));
                let offset_lag = (log.log_end_offset() - end_offset.max(log.log_start_offset())).max(0);
                let is_future_key = true;
                here.push(message!(DescribeLogDirsPartition {
                    partition_index,
                    partition_size,
                    offset_lag,
                    is_future_key
                }));
            }
            _ => {}
        }
        turns.step().await;
    }
    message!(DescribeLogDirsTopic { name: StrBytes::from(&*topic.name), partitions: here })
}

/// Returns the store and the log of a replica. One that is closed counts too, so that its directory does not look empty.
fn current(partitions: &PartitionRegistry, stores: &Stores, id: LogId) -> Option<(StoreIndex, Arc<PartitionLog>)> {
    let open = partitions.partition(id).map(|partition| (partition.store, Arc::clone(&partition.log)));
    open.or_else(|| {
        let mut copies = stores.online().filter_map(|store| Some((store.index, store.storage.log(id)?)));
        copies.find(|(index, _)| stores.directories.keeps(*index, id))
    })
}

fn signed(bytes: u64) -> i64 {
    i64::try_from(bytes).unwrap_or(i64::MAX)
}
