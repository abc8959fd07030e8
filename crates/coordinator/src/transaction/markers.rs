//! Writes the markers of a decided transaction to the leaders of its partitions, until all are committed.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use chronik_state::ids::BrokerId;
use chronik_state::metadata::Image;
use chronik_state::transaction::{Markers, Partitions};
use chronik_wire::messages::write_txn_markers_request::{WritableTxnMarker, WritableTxnMarkerTopic};
use chronik_wire::messages::{WriteTxnMarkersRequest, WriteTxnMarkersResponse};
use chronik_wire::{ErrorCode, message};
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::TransactionMachine;
use super::hold::Passage;
use crate::runtime::Shard;
use crate::thread::ThreadContext;

/// The version of WriteTxnMarkers that names the transaction version (KIP-1228).
const VERSION: i16 = 2;
const PAUSE_MIN: Duration = Duration::from_millis(5);
const PAUSE_MAX: Duration = Duration::from_millis(250);
/// The coordinator logs a warning after this many attempts, which take at least ten seconds.
const ATTEMPTS_UNTIL_WARNING: u64 = 45;

/// Ends early if the machine that has decided is dropped, which closes `completion`. Its successor starts again.
pub(super) async fn complete(
    thread: ThreadContext,
    shard: Arc<Shard<TransactionMachine>>,
    markers: Markers,
    mut passage: Option<Passage>,
    mut completion: watch::Receiver<()>,
) {
    let work = async {
        // A decision that is not committed may be reversed by the next coordinator.
        shard.committed(shard.look(|_| ())?.1).await?;
        if let Some(passage) = &mut passage {
            passage.started().await;
        }
        write_all(&thread, &shard, &markers).await;
        let now = shard.now_ms();
        shard.tell(&thread, now, |machine| machine.on_markers_committed(&markers, now))
    };
    tokio::select! {
        biased;
        _ = completion.changed() => {}
        _ = work => {}
    }
}

async fn write_all(thread: &ThreadContext, shard: &Shard<TransactionMachine>, markers: &Markers) {
    let (mut missing, mut pause) = (markers.partitions.clone(), PAUSE_MIN);
    for attempt in 1_u64.. {
        let image = shard.context().metadata.image();
        forget_deleted(&mut missing, &image, shard);
        let mut calls = JoinSet::new();
        for (leader, partitions) in by_leader(&missing, &image) {
            let (thread, request) = (thread.clone(), request(markers, shard.leader_epoch, partitions));
            let client = Arc::clone(&shard.context().client);
            calls.spawn_local(async move { thread.ask_node(&client, leader, &request, VERSION).await });
        }
        let mut refusal = None;
        for response in calls.join_all().await.iter().flatten() {
            refusal = forget_written(&mut missing, response).or(refusal);
        }
        missing.retain(|_, partitions| !partitions.is_empty());
        let Some((topic, partitions)) = missing.first_key_value() else { return };
        if attempt == ATTEMPTS_UNTIL_WARNING {
            tracing::warn!(
                transactional_id = markers.transactional_id,
                topic,
                partition = partitions.first(),
                error_code = refusal,
                "a transaction cannot complete because a partition does not commit its marker; see chronik-server cluster status"
            );
        }
        tokio::time::sleep(pause).await;
        pause = (2 * pause).min(PAUSE_MAX);
    }
}

/// Only metadata that names this coordinator is certain to have every topic that an earlier coordinator has accepted.
fn forget_deleted(missing: &mut Partitions, image: &Image, shard: &Shard<TransactionMachine>) {
    let own = image
        .topic_by_id(shard.partition.id.topic)
        .and_then(|topic| topic.partitions.get(&shard.partition.id.partition));
    if own.is_some_and(|own| own.leader_epoch >= shard.leader_epoch) {
        for (name, partitions) in missing {
            partitions.retain(|index| image.topic(name).is_some_and(|topic| topic.partitions.contains_key(index)));
        }
    }
}

fn by_leader<'a>(missing: &'a Partitions, image: &Image) -> BTreeMap<BrokerId, BTreeMap<&'a str, Vec<i32>>> {
    let mut leaders: BTreeMap<_, BTreeMap<_, Vec<_>>> = BTreeMap::new();
    for (name, partitions) in missing {
        let Some(topic) = image.topic(name) else { continue };
        for index in partitions {
            if let Some(partition) = topic.partitions.get(index).filter(|partition| partition.leader >= 0) {
                leaders.entry(partition.leader).or_default().entry(name.as_str()).or_default().push(*index);
            }
        }
    }
    leaders
}

fn request(markers: &Markers, coordinator_epoch: i32, partitions: BTreeMap<&str, Vec<i32>>) -> WriteTxnMarkersRequest {
    let topic = |(name, partition_indexes): (&str, _)| {
        message!(WritableTxnMarkerTopic { name: name.into(), partition_indexes })
    };
    let marker = message!(WritableTxnMarker {
        producer_id: markers.producer.id,
        producer_epoch: markers.producer.epoch,
        transaction_result: markers.commit,
        topics: partitions.into_iter().map(topic).collect(),
        coordinator_epoch,
        transaction_version: markers.transaction_version,
    });
    message!(WriteTxnMarkersRequest { markers: vec![marker] })
}

/// Returns the error code of a marker that has to be sent again.
fn forget_written(missing: &mut Partitions, response: &WriteTxnMarkersResponse) -> Option<i16> {
    let (marker, mut refusal) = (response.markers.first()?, None);
    for topic in &marker.topics {
        let Some(partitions) = missing.get_mut(topic.name.as_str()) else { continue };
        for partition in &topic.partitions {
            match ErrorCode::from_code(partition.error_code) {
                Some(ErrorCode::None) => {}
                // A retry cannot succeed. Usually a later coordinator has written this marker.
                Some(ErrorCode::InvalidProducerEpoch) => tracing::warn!(
                    producer_id = marker.producer_id,
                    topic = topic.name.as_str(),
                    partition = partition.partition_index,
                    "skipped a transaction marker because the partition has a later epoch of the producer"
                ),
                _ => {
                    refusal = Some(partition.error_code);
                    continue;
                }
            }
            partitions.remove(&partition.partition_index);
        }
    }
    refusal
}
