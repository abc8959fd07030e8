//! Writes the records of a backup to the leaders, from where each log ends.

mod parts;

use bytes::Bytes;
use chronik_client::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use chronik_client::messages::produce_request::{PartitionProduceData, TopicProduceData};
use chronik_client::messages::{DeleteRecordsRequest, DeleteRecordsResponse, ProduceRequest, ProduceResponse};
use chronik_client::{Cluster, OffsetQuery, To, Uuid, Versions, message};
use chronik_operations::offsets;
use chronik_tier::backup::{BackupError, Chunk, Partition, Replay, Repository, Topic};
use futures_util::{StreamExt, TryStreamExt, stream};

use super::foreign_ids::ForeignIds;
use super::open_transactions::Notes;
use super::retention::{Ages, newest_batch_ms, oldest_batch_ms};
use super::tail::Tail;
use crate::budget::Budget;
use crate::chain::Chain;
use crate::error::Error;
use crate::point::{LogKey, parse_id};
use crate::progress::{Observer, Progress};
use crate::requests::{check, not_yet, patiently};

/// This version names a topic by its ID.
const PRODUCE: Versions = Versions::new(13, 13);
const TIMEOUT_MS: i32 = 15_000;

/// A partition that is being restored.
struct Target<'a> {
    cluster: &'a Cluster,
    topic: &'a Topic,
    /// In the cluster. `topic` has the ID in the backup.
    topic_id: Uuid,
    index: i32,
    saved: &'a Partition,
    /// The end of the log before this run.
    first_offset: i64,
    /// The leader at that time.
    first_leader: Option<i32>,
    foreign_ids: &'a ForeignIds,
    notes: &'a Notes<'a>,
}

/// Returns when all records are committed. `created` has the order of `topics`.
pub(super) async fn restore(
    cluster: &Cluster,
    repository: &Repository,
    (topics, created): (&[Topic], &[chronik_client::Topic]),
    tail: &Tail,
    foreign_ids: &ForeignIds,
    budget: &Budget,
    observer: &dyn Observer,
) -> Result<Ages, Error> {
    let ends = patiently(cluster, async || Ok(offsets(cluster, created, OffsetQuery::LATEST).await?)).await?;
    let (notes, mut targets) = (Notes::new(cluster), Vec::new());
    for (topic, created) in topics.iter().zip(created) {
        for (index, saved) in (0..).zip(&topic.partitions) {
            let first_offset = ends[&(topic.name.clone(), index)];
            let first_leader = created.partition(index).and_then(|partition| partition.leader);
            targets.push(Target {
                cluster,
                topic,
                topic_id: created.id,
                index,
                saved,
                first_offset,
                first_leader,
                foreign_ids,
                notes: &notes,
            });
        }
    }
    let progress = Progress::default();
    progress.revise(0, targets.iter().flat_map(Target::chunks).map(|chunk| chunk.size_bytes).sum());
    progress.revise(0, tail.parts.iter().map(|part| part.name.size_bytes).sum());
    let work = async {
        let fills = stream::iter(&targets).map(|target| target.fill(repository, tail, budget, &progress));
        let (chain, filled) = (Chain::new(repository), fills.buffer_unordered(budget.parallel).try_collect().await);
        match (filled, tail.adoption_number) {
            (Err(Error::Repository(cause)), Some(number)) => Err(chain.broken(number, cause).await),
            (filled, _) => parts::write(&chain, tail, filled?, &notes, budget, &progress).await,
        }
    };
    let ages = progress.during(observer, Box::pin(work)).await;
    notes.warn(observer).await;
    let ages = ages?;
    patiently(cluster, async || {
        let ends = offsets(cluster, created, OffsetQuery::LATEST).await?;
        match targets.iter().find(|target| ends[&(target.topic.name.clone(), target.index)] != target.saved.end_offset)
        {
            Some(target) => {
                Err(not_yet(&format!("{} does not end at offset {}", target.name(), target.saved.end_offset)))
            }
            None => Ok(()),
        }
    })
    .await?;
    let raised = targets.iter().filter(|target| target.saved.start_offset > 0).map(Target::raise_start);
    stream::iter(raised).buffer_unordered(budget.parallel).try_collect().await.map(|()| ages)
}

impl<'a> Target<'a> {
    fn open_transaction(&self, replay: &Replay) -> Option<(&'a Topic, i32, i64)> {
        replay.first_open_offset().map(|offset| (self.topic, self.index, offset))
    }

    fn name(&self) -> String {
        format!("{}-{}", self.topic.name, self.index)
    }

    fn key(&self) -> LogKey {
        (parse_id(&self.topic.id), self.index)
    }

    fn leader(&self) -> To<'_> {
        To::Leader { topic: &self.topic.name, partition: self.index }
    }

    fn chunks(&self) -> impl Iterator<Item = &Chunk> {
        self.saved.chunks.iter().filter(|chunk| chunk.end_offset.min(self.saved.end_offset) > self.first_offset)
    }

    /// Looks for foreign schema IDs in those of the `batches` that an earlier run has written. It did not keep its findings.
    fn examine_earlier(&self, batches: &[u8]) {
        self.foreign_ids.examine_saved(&self.topic.name, batches, self.saved.start_offset..self.first_offset);
    }

    async fn examine_earlier_chunks(&self, repository: &Repository, tail: &Tail, budget: &Budget) -> Result<(), Error> {
        let is_wanted =
            |chunk: &&Chunk| chunk.start_offset < self.first_offset && self.foreign_ids.is_open(&self.topic.name);
        for chunk in self.saved.chunks.iter().filter(is_wanted) {
            let _memory = budget.for_chunk(chunk.size_bytes).await;
            let key = chunk.key(tail.chunk_id(self.topic), self.index);
            self.examine_earlier(&repository.read_chunk(&key, chunk).await?);
        }
        Ok(())
    }

    /// Downloads each chunk while the one before it is written. Also returns the timestamps of the oldest and the newest batch.
    async fn fill(
        &self,
        repository: &Repository,
        tail: &Tail,
        budget: &Budget,
        progress: &Progress,
    ) -> Result<(&Self, Replay, i64, Option<i64>), Error> {
        Box::pin(self.examine_earlier_chunks(repository, tail, budget)).await?;
        let mut replay = Replay::new(self.saved, self.saved.end_offset, self.first_offset);
        tail.logs.get(&self.key()).into_iter().for_each(|log| replay.add_markers(&log.markers));
        let (mut requests, mut oldest_ms) = (Vec::new(), i64::MAX);
        let earlier =
            self.saved.chunks.iter().filter(|chunk| chunk.end_offset.min(self.saved.end_offset) <= self.first_offset);
        let mut newest_ms = None;
        for chunk in earlier {
            // The manifest has the time of the whole chunk, also of its part after `--until`.
            newest_ms = newest_ms.max(match chunk.end_offset > self.saved.end_offset {
                true => {
                    let _memory = budget.for_chunk(chunk.size_bytes).await;
                    let key = chunk.key(tail.chunk_id(self.topic), self.index);
                    newest_batch_ms(&repository.read_chunk(&key, chunk).await?, self.saved)
                }
                false => Some(chunk.max_timestamp_ms),
            });
        }
        let _memory = budget.for_copy(self.chunks().map(|chunk| chunk.size_bytes).sum()).await;
        for chunk in self.chunks() {
            let key = chunk.key(tail.chunk_id(self.topic), self.index);
            let download = async { Ok(repository.read_chunk(&key, chunk).await?) };
            let (bytes, ()) = tokio::try_join!(download, self.produce(requests))?;
            requests = replay.requests(&bytes).map_err(|error| BackupError::damaged(&key, error))?;
            Box::pin(self.notes.add(Vec::from_iter(self.open_transaction(&replay)))).await?;
            oldest_ms = oldest_ms.min(oldest_batch_ms(&bytes, self.saved));
            newest_ms = newest_ms.max(newest_batch_ms(&bytes, self.saved));
            progress.advance(chunk.size_bytes);
        }
        self.produce(requests).await.map(|()| (self, replay, oldest_ms, newest_ms))
    }

    async fn produce(&self, requests: Vec<Bytes>) -> Result<(), Error> {
        let result = |response: &ProduceResponse| {
            let found = response.responses.first().and_then(|topic| topic.partition_responses.first());
            found.map_or((-1, None), |found| (found.error_code, found.error_message.clone()))
        };
        for records in requests {
            self.foreign_ids.examine(&self.topic.name, &records);
            let partition_data = vec![message!(PartitionProduceData { index: self.index, records: Some(records) })];
            let topic_data = vec![message!(TopicProduceData { topic_id: self.topic_id, partition_data })];
            let request = message!(ProduceRequest { acks: -1, timeout_ms: TIMEOUT_MS, topic_data });
            patiently(self.cluster, async || {
                let (code, message) =
                    result(&self.cluster.ask(self.leader(), &request, PRODUCE, |response| result(response).0).await?);
                check(&format!("write to {}", self.name()), code, message.as_deref())
            })
            .await?;
        }
        Ok(())
    }

    /// Deletes the fillers before the start offset.
    async fn raise_start(&self) -> Result<(), Error> {
        let partitions =
            vec![message!(DeleteRecordsPartition { partition_index: self.index, offset: self.saved.start_offset })];
        let topics = vec![message!(DeleteRecordsTopic { name: self.topic.name.as_str().into(), partitions })];
        let request = message!(DeleteRecordsRequest { topics, timeout_ms: TIMEOUT_MS });
        let code = |response: &DeleteRecordsResponse| {
            response.topics.first().and_then(|topic| topic.partitions.first()).map_or(-1, |found| found.error_code)
        };
        patiently(self.cluster, async || {
            match code(&self.cluster.ask(self.leader(), &request, Versions::new(0, 2), code).await?) {
                code if code == chronik_client::ErrorCode::OffsetOutOfRange.code() => {
                    Err(not_yet(&format!("the new leader of {} has not reached its start offset", self.name())))
                }
                code => check(&format!("set the start offset of {}", self.name()), code, None),
            }
        })
        .await
    }
}
