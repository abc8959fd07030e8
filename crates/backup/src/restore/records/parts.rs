//! Writes the records of the journal's parts. A part has little of each partition, so a request carries many partitions.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;
use chronik_client::messages::ProduceRequest;
use chronik_client::messages::produce_request::{PartitionProduceData, TopicProduceData};
use chronik_client::{To, message};
use chronik_log::batch::batches;
use chronik_tier::backup::journal::{PartPlace, slices};
use chronik_tier::backup::{BackupError, Replay};
use futures_util::{StreamExt, TryStreamExt, stream};
use tokio::sync::mpsc;

use super::{PRODUCE, TIMEOUT_MS, Target};
use crate::budget::Budget;
use crate::chain::Chain;
use crate::error::Error;
use crate::point::LogKey;
use crate::progress::Progress;
use crate::restore::open_transactions::Notes;
use crate::restore::retention::{Ages, chunk_bytes};
use crate::restore::tail::Tail;

/// The records of all partitions are collected up to this size, and then written.
const COLLECTED_BYTES: usize = 16 << 20;
const REQUEST_BYTES: usize = 2 << 20;
const PARALLEL_REQUESTS: usize = 8;

/// A partition whose chunks are written.
struct Log<'a> {
    target: &'a Target<'a>,
    replay: Replay,
    /// Earlier batches are in the base, or were collected.
    next_offset: i64,
    collected: Vec<u8>,
    /// The timestamp of the oldest batch, in the chunks or collected.
    oldest_ms: i64,
    /// That of the newest batch, also if an earlier run has written it.
    newest_ms: Option<i64>,
    /// The size of the chunks and of the collected batches, above the start offset.
    bytes: u64,
}

/// The records of one partition in a request.
type Piece<'a> = (&'a Target<'a>, Bytes);

/// Continues each replay up to the end of its partition.
pub(super) async fn write<'a>(
    chain: &Chain<'_>,
    tail: &Tail,
    replays: Vec<(&'a Target<'a>, Replay, i64, Option<i64>)>,
    notes: &Notes<'a>,
    budget: &Budget,
    progress: &Progress,
) -> Result<Ages, Error> {
    let mut logs = BTreeMap::new();
    for (target, replay, oldest_ms, newest_ms) in replays {
        let next_offset = tail.logs.get(&target.key()).map_or(0, |log| log.first_offset).max(target.first_offset);
        logs.insert(
            target.key(),
            Log {
                target,
                replay,
                next_offset,
                collected: Vec::new(),
                oldest_ms,
                newest_ms,
                bytes: chunk_bytes(target.saved),
            },
        );
    }
    let (sender, mut downloaded) = mpsc::unbounded_channel();
    let download = async move {
        let reads = stream::iter(&tail.parts).map(|place| async move {
            let memory = budget.for_chunk(place.name.size_bytes).await;
            (place, chain.journal.read_part(place).await, memory)
        });
        let mut reads = Box::pin(reads.buffered(budget.parallel));
        while let Some(read) = reads.next().await {
            let _ = sender.send(read);
        }
        Ok(())
    };
    let upload = async {
        let mut collected_bytes = 0;
        for left in (0..tail.parts.len()).rev() {
            let Some((place, read, memory)) = downloaded.recv().await else { break };
            match read.and_then(|part| collect(&mut logs, tail, place, &part)) {
                Ok(bytes) => collected_bytes += bytes,
                Err(cause) => return Err(chain.broken(place.number, cause).await),
            }
            drop(memory);
            if collected_bytes >= COLLECTED_BYTES || left == 0 {
                let requests = take_requests(&mut logs, place)?;
                let open = logs.values().filter_map(|log| log.target.open_transaction(&log.replay)).collect();
                Box::pin(notes.add(open)).await?;
                produce(requests).await?;
                collected_bytes = 0;
            }
            progress.advance(place.name.size_bytes);
        }
        Ok::<_, Error>(())
    };
    tokio::try_join!(download, upload)?;
    let mut ages = Ages::default();
    for log in logs.values() {
        let topic = log.target.topic;
        let oldest_ms = ages.oldest_ms.entry(topic.id.clone()).or_insert(i64::MAX);
        // A batch without a timestamp does not expire by it.
        *oldest_ms = if log.oldest_ms > 0 { log.oldest_ms.min(*oldest_ms) } else { *oldest_ms };
        let bytes_max = ages.bytes_max.entry(topic.id.clone()).or_default();
        *bytes_max = log.bytes.max(*bytes_max);
        let newest_ms = log.newest_ms.max(ages.newest_ms.get(&topic.id).copied());
        ages.newest_ms.extend(newest_ms.map(|time_ms| (topic.id.clone(), time_ms)));
    }
    produce(logs.into_values().map(|log| (log.target, log.replay.finish().into())).collect()).await.map(|()| ages)
}

/// Returns the bytes that the restored partitions have in a part.
fn collect(
    logs: &mut BTreeMap<LogKey, Log<'_>>,
    tail: &Tail,
    place: &PartPlace,
    part: &[u8],
) -> Result<usize, BackupError> {
    let mut bytes = 0;
    for slice in slices(part).ok_or_else(|| BackupError::damaged(&place.key, "it ends inside a slice"))? {
        let topic_id = tail.new_ids.get(&slice.topic_id).copied().unwrap_or(slice.topic_id);
        let Some(log) = logs.get_mut(&(topic_id, slice.partition)) else { continue };
        log.target.examine_earlier(slice.batches);
        for batch in batches(slice.batches) {
            let batch = batch.map_err(|error| BackupError::damaged(&place.key, error))?;
            log.newest_ms = log.newest_ms.max(Some(batch.max_timestamp()));
            if batch.last_offset() >= log.next_offset && (batch.record_count() > 0 || batch.filler_time().is_some()) {
                log.next_offset = batch.last_offset().saturating_add(1);
                if batch.max_timestamp() > 0 {
                    log.oldest_ms = log.oldest_ms.min(batch.max_timestamp());
                }
                if batch.base_offset() >= log.target.saved.start_offset {
                    log.bytes += batch.bytes().len() as u64;
                }
                log.collected.extend_from_slice(batch.bytes());
                bytes += batch.bytes().len();
            }
        }
    }
    Ok(bytes)
}

fn take_requests<'a>(
    logs: &mut BTreeMap<LogKey, Log<'a>>,
    last: &PartPlace,
) -> Result<Vec<(&'a Target<'a>, VecDeque<Bytes>)>, BackupError> {
    let requests = logs.values_mut().filter(|log| !log.collected.is_empty()).map(|log| {
        let requests = log.replay.requests(&std::mem::take(&mut log.collected));
        let damaged = |error| {
            BackupError::damaged(&last.key, format!("a batch of {} in it or before it: {error}", log.target.name()))
        };
        Ok((log.target, requests.map_err(damaged)?.into()))
    });
    requests.collect()
}

/// Sends the first records of all partitions, then their second ones, and so on.
async fn produce<'a>(mut queues: Vec<(&'a Target<'a>, VecDeque<Bytes>)>) -> Result<(), Error> {
    queues.sort_by_key(|(target, _)| target.first_leader);
    loop {
        let (mut requests, mut bytes) = (Vec::<Vec<Piece<'a>>>::new(), 0);
        for (target, records) in queues.iter_mut().filter_map(|(target, queue)| Some((*target, queue.pop_front()?))) {
            bytes += records.len();
            match requests
                .last_mut()
                .filter(|pieces| pieces[0].0.first_leader == target.first_leader && bytes <= REQUEST_BYTES)
            {
                Some(pieces) => pieces.push((target, records)),
                None => {
                    bytes = records.len();
                    requests.push(vec![(target, records)]);
                }
            }
        }
        if requests.is_empty() {
            return Ok(());
        }
        stream::iter(requests).map(produce_together).buffer_unordered(PARALLEL_REQUESTS).try_collect::<()>().await?;
    }
}

/// The partitions for which the common request fails are written one by one, which finds their leaders.
async fn produce_together(pieces: Vec<Piece<'_>>) -> Result<(), Error> {
    pieces.iter().for_each(|(target, records)| target.foreign_ids.examine(&target.topic.name, records));
    let topic_data = pieces.chunk_by(|one, next| one.0.topic_id == next.0.topic_id).map(|run| {
        let data = run.iter().map(|(target, records)| {
            message!(PartitionProduceData { index: target.index, records: Some(records.clone()) })
        });
        message!(TopicProduceData { topic_id: run[0].0.topic_id, partition_data: data.collect() })
    });
    let request = message!(ProduceRequest { acks: -1, timeout_ms: TIMEOUT_MS, topic_data: topic_data.collect() });
    let (cluster, leader): (_, To<'_>) = (pieces[0].0.cluster, pieces[0].0.leader());
    let mut written = BTreeSet::new();
    for topic in cluster.ask(leader, &request, PRODUCE, |_| 0).await.unwrap_or_default().responses {
        let accepted = topic.partition_responses.iter().filter(|partition| partition.error_code == 0);
        written.extend(accepted.map(|partition| (topic.topic_id.to_bytes(), partition.index)));
    }
    let rest = pieces.iter().filter(|(target, _)| !written.contains(&(target.topic_id.to_bytes(), target.index)));
    let singles = stream::iter(rest).map(|(target, records)| target.produce(vec![records.clone()]));
    singles.buffer_unordered(PARALLEL_REQUESTS).try_collect().await
}
