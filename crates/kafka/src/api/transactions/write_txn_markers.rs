//! WriteTxnMarkers (key 27): ends transactions in the partitions that this node leads. Versions 1 and 2.
//!
//! Sent by transaction coordinators, and by `kafka-transactions.sh abort`. All markers are appended first, so that they share a sync.
//! The response leaves when each of them is committed or has failed. KIP-98, KIP-664, KIP-1228 (transaction version, v2).

use std::sync::Arc;
use std::time::Duration;

use chronik_coordinator::error::CoordinatorError;
use chronik_coordinator::thread::ThreadContext;
use chronik_replica::partition::append::AppendInfo;
use chronik_replica::partition::{Partition, PartitionWatch};
use chronik_runtime::clock::now_ms;
use chronik_runtime::reactor::Position;
use chronik_runtime::task;
use chronik_runtime::turn::Turns;
use chronik_state::metadata::{Image, topic_name};
use chronik_state::partition::producers::Marker;
use chronik_wire::messages::write_txn_markers_request::WritableTxnMarker;
use chronik_wire::messages::write_txn_markers_response::{
    WritableTxnMarkerPartitionResult, WritableTxnMarkerResult, WritableTxnMarkerTopicResult,
};
use chronik_wire::messages::{WriteTxnMarkersRequest, WriteTxnMarkersResponse};
use chronik_wire::{ErrorCode, message};
use tokio::task::JoinHandle;
use tokio::time::Instant;

use super::TransactionApis;
use crate::authorizer::{Operation, Resource};
use crate::errors::{self, BadRequest, Failure};
use crate::reply::Reply;
use crate::request::{Request, serves};

serves!(WriteTxnMarkers, TransactionApis, InHandler);

/// Kafka's `request.timeout.ms`.
const TIMEOUT: Duration = Duration::from_secs(30);
/// A request has at most so many markers under way, which bounds its memory.
const PENDING_MAX: usize = 1024;

/// A marker on its way to being committed.
enum Pending {
    /// A mirror has refused the records of the transaction, and a marker would take an offset of its source.
    Needless,
    Appended(Arc<Partition>, AppendInfo),
    /// The group coordinator writes it, because it also ends the transaction's offsets.
    Offsets(JoinHandle<Result<(), ErrorCode>>),
}

async fn handle(request: Request<'_, TransactionApis>) -> Result<Reply, BadRequest> {
    let body: WriteTxnMarkersRequest = request.decode_large().await?;
    let count = body.markers.iter().flat_map(|marker| &marker.topics).map(|topic| topic.partition_indexes.len()).sum();
    let codes =
        match request.access().check_unless_on_cluster(Operation::ClusterAction, Operation::Alter, Resource::Cluster) {
            Ok(()) => write_all(request.apis, request.thread(), &body.markers).await,
            Err(error) => vec![error; count],
        };
    let mut codes = codes.into_iter();
    let markers = body.markers.iter().map(|marker| {
        let topics = marker.topics.iter().map(|topic| {
            let partitions = topic.partition_indexes.iter().zip(&mut codes).map(|(index, code)| {
                message!(WritableTxnMarkerPartitionResult { partition_index: *index, error_code: code.code() })
            });
            message!(WritableTxnMarkerTopicResult { name: topic.name.clone(), partitions: partitions.collect() })
        });
        message!(WritableTxnMarkerResult { producer_id: marker.producer_id, topics: topics.collect() })
    });
    request.reply_large(message!(WriteTxnMarkersResponse { markers: markers.collect() }), count).await
}

/// One code for each partition, in the order of the request.
async fn write_all(apis: &TransactionApis, thread: &ThreadContext, markers: &[WritableTxnMarker]) -> Vec<ErrorCode> {
    let (image, deadline) = (apis.metadata.image(), Instant::now() + TIMEOUT);
    let topics = markers.iter().flat_map(|sent| sent.topics.iter().map(move |topic| (marker(sent), topic)));
    let mut targets = topics
        .flat_map(|(marker, topic)| topic.partition_indexes.iter().map(move |index| (marker, &topic.name, *index)));
    let (mut codes, mut turns) = (Vec::new(), Turns::default());
    loop {
        let is_late = Instant::now() >= deadline;
        let begun = targets.by_ref().take(PENDING_MAX).map(|(marker, topic, index)| match is_late {
            true => Err(ErrorCode::RequestTimedOut),
            false => begin(apis, thread, &image, marker, topic, index),
        });
        let begun: Vec<_> = begun.collect();
        if begun.is_empty() {
            return codes;
        }
        for pending in begun {
            let result = match pending {
                Ok(Pending::Appended(partition, taken)) => {
                    match synced(thread, &partition, taken.position, deadline).await {
                        Ok(()) => committed(apis, &partition, taken, deadline).await,
                        failed => failed,
                    }
                }
                Ok(Pending::Needless) => Ok(()),
                Ok(Pending::Offsets(task)) => task.await.unwrap_or(Err(ErrorCode::NotLeaderOrFollower)),
                Err(code) => Err(code),
            };
            codes.push(result.err().unwrap_or(ErrorCode::None));
            turns.step().await;
        }
    }
}

fn marker(sent: &WritableTxnMarker) -> Marker {
    Marker {
        producer_id: sent.producer_id,
        producer_epoch: sent.producer_epoch,
        coordinator_epoch: sent.coordinator_epoch,
        commit: sent.transaction_result,
        transaction_version: sent.transaction_version,
    }
}

fn begin(
    apis: &TransactionApis,
    thread: &ThreadContext,
    image: &Image,
    marker: Marker,
    topic: &str,
    index: i32,
) -> Result<Pending, ErrorCode> {
    let partition = apis.partitions.find_leader(image, topic, index).map_err(errors::lookup)?;
    if topic == topic_name::CONSUMER_OFFSETS {
        let (coordinator, thread) = (Arc::clone(&apis.group_coordinator), thread.clone());
        let write = async move { coordinator.write_marker(&thread, partition.id, marker).await.map_err(offsets_error) };
        return Ok(Pending::Offsets(task::spawn_local(write)));
    }
    if partition.settings().mirror_link.is_some() {
        return Ok(Pending::Needless);
    }
    let taken = partition.append_marker(marker, now_ms(), None).map_err(|refused| Failure::from(refused).code)?;
    thread.confirm_at(taken.position, &partition, taken.end_offset);
    Ok(Pending::Appended(partition, taken))
}

/// The sender of a marker looks for the leader of a partition, not for a coordinator.
fn offsets_error(error: CoordinatorError) -> ErrorCode {
    match Failure::from(error).code {
        ErrorCode::CoordinatorLoadInProgress | ErrorCode::CoordinatorNotAvailable | ErrorCode::NotCoordinator => {
            ErrorCode::NotLeaderOrFollower
        }
        code => code,
    }
}

/// Waits for the sync of a marker on a node with several disks, also with `sync = "interval"`. A power cut could otherwise
/// lose it and keep the coordinator's completion on another disk, and the transaction would stay open.
async fn synced(
    thread: &ThreadContext,
    partition: &Partition,
    position: Position,
    deadline: Instant,
) -> Result<(), ErrorCode> {
    let reactor = thread.reactor();
    if position.durable || reactor.stores().others().is_empty() {
        return Ok(());
    }
    let synced = tokio::time::timeout_at(deadline, reactor.until_synced(durable_position(partition, position))).await;
    synced.map_err(|_| ErrorCode::RequestTimedOut)?.map_err(|_| ErrorCode::NotLeaderOrFollower)
}

/// Returns the position at which a marker survives a power cut. Its own position ignores large batches that are written and not
/// synced, and a torn one would take the marker with it.
fn durable_position(partition: &Partition, marker: Position) -> Position {
    Position::synced(marker.store, marker.lsn, partition.log.needs_segments_before(marker.lsn))
}

async fn committed(
    apis: &TransactionApis,
    partition: &Partition,
    taken: AppendInfo,
    deadline: Instant,
) -> Result<(), ErrorCode> {
    let waiting = PartitionWatch::begin(partition);
    let mut stopping = apis.shutdown.stopping();
    loop {
        if let Some(result) = partition.committed(taken.end_offset, taken.leader_epoch) {
            return result.map_err(|error| Failure::from(error).code);
        }
        tokio::select! {
            () = waiting.changed() => {}
            () = tokio::time::sleep_until(deadline) => return Err(ErrorCode::RequestTimedOut),
            _ = stopping.wait_for(|stopping| *stopping) => return Err(ErrorCode::NotLeaderOrFollower),
        }
    }
}

#[cfg(test)]
mod tests {
    use chronik_log::records::BatchBuilder;
    use chronik_state::ids::{LogId, TopicId};
    use chronik_state::metadata::{CreatableTopic, CreateTopics};

    use super::*;
    use crate::testing::on_fixture;

    #[test]
    fn a_marker_is_durable_only_with_the_written_large_batches_before_it() {
        on_fixture(&tempfile::tempdir().unwrap(), async |fixture| {
            let (topic, storage) = (TopicId([7; 16]), &fixture.storage);
            let creatable = CreatableTopic {
                name: "t".to_owned(),
                topic_id: topic,
                partitions: 1,
                replication_factor: 1,
                assignments: Vec::new(),
                configs: vec![("chronik.sync".to_owned(), Some("interval".to_owned()))],
            };
            let command = CreateTopics { topics: vec![creatable], validate_only: false };
            fixture.metadata.submit(&fixture.thread, |controller| controller.create_topics(&command)).await.unwrap();
            let partition = fixture.partitions.partition(LogId { topic, partition: 0 }).unwrap();
            storage.allow_references(true);
            let mut builder = BatchBuilder::new();
            builder.record(now_ms(), None, Some(&vec![7; 700_000]), &[]);
            let (large, leader_epoch) = (builder.build(), partition.epoch_as_leader().unwrap());
            // The first batch of a log gets its segment space.
            for is_referred in [false, true] {
                let taken = partition.append_internal(large.as_valid(), now_ms(), false, leader_epoch).unwrap();
                assert_eq!(taken.position.needs_segments, is_referred);
                storage.commit_segments(false, now_ms()).unwrap();
            }
            let marker = Marker {
                producer_id: 7,
                producer_epoch: 0,
                coordinator_epoch: 0,
                commit: true,
                transaction_version: 0,
            };
            let written = partition.append_marker(marker, now_ms(), None).unwrap().position;
            assert!(!written.durable && !written.needs_segments);
            let durable = durable_position(&partition, written);

            storage.ask_for_sync(written.lsn);
            storage.commit().unwrap();
            assert!(storage.entries_lsn(true) >= written.lsn);
            assert!(!fixture.thread.reached(durable), "the large batch is not synced");
            tokio::time::timeout(TIMEOUT, fixture.thread.until_synced(durable)).await.unwrap().unwrap();
            assert!(storage.durable_lsn() >= written.lsn);
        });
    }
}
