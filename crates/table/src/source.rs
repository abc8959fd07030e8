//! Reads a topic as a `read_committed` client, with the node's own rights and without a listener.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::BytesMut;
use chronik_client::local::{Exchange, node_address};
use chronik_client::{OffsetQuery, code_text};
use chronik_state::backup::RESTORE_CONFIG;
use chronik_state::ids::{BrokerId, LeaderEpoch, Offset, TopicId};
use chronik_state::metadata::schemas::SCHEMAS_TOPIC;
use chronik_state::metadata::{Image, Partition, Topic};
use chronik_wire::links::{self, LinkQuery, LinkReport};
use chronik_wire::messages::fetch_request::{FetchPartition, FetchTopic};
use chronik_wire::messages::fetch_response::PartitionData;
use chronik_wire::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use chronik_wire::messages::offset_for_leader_epoch_request::{OffsetForLeaderPartition, OffsetForLeaderTopic};
use chronik_wire::messages::{
    DescribeClusterRequest, FetchRequest, KafkaDecode, KafkaEncode, ListOffsetsRequest, OffsetForLeaderEpochRequest,
    RequestResponsePair,
};
use chronik_wire::{ErrorCode, Uuid, decode_response, encode_request, message};
use futures_util::future::join_all;

const TIMEOUT: Duration = Duration::from_secs(10);
const CLIENT_ID: &str = "chronik-table";
const READ_UNCOMMITTED: i8 = 0;
const READ_COMMITTED: i8 = 1;
/// A link that keeps up gets an answer of its source within this time.
const SOURCE_SILENCE_MS_MAX: u64 = 2000;
const SOURCE_PAUSE: Duration = Duration::from_millis(100);
/// Kafka's id of a tool that inspects a log. It gets the batches as stored, so each offset has its true leader epoch.
const DEBUGGING_CONSUMER_ID: i32 = -2;
/// The first version that names a topic by its id.
const FETCH_VERSION: i16 = 13;
const LIST_OFFSETS_VERSION: i16 = 5;
const EPOCH_END_VERSION: i16 = 3;
const DESCRIBE_CLUSTER_VERSION: i16 = 2;
/// Tiered records have to be loaded, and a follower learns the high watermark after its leader.
const WAIT_MS_MAX: i32 = 500;
const LENGTH_BYTES: usize = 4;
/// Each probe of a partition holds one batch.
const PROBES_AT_ONCE: usize = 8;

/// For each partition, an offset or the reason why it is unknown.
pub(crate) type Offsets = Vec<Result<Offset, String>>;

pub(crate) struct Source(pub(crate) Arc<dyn Exchange>);

impl Source {
    /// Asks the leaders. The latest offset is the last stable offset.
    pub(crate) async fn offsets(&self, topic: &Topic, query: OffsetQuery) -> Offsets {
        self.list_offsets(topic, query, READ_COMMITTED).await
    }

    /// Asks the leaders for the ends that include open transactions and the records behind them.
    pub(crate) async fn high_watermarks(&self, topic: &Topic) -> Offsets {
        self.list_offsets(topic, OffsetQuery::LATEST, READ_UNCOMMITTED).await
    }

    /// Asks the leader for the offset after all epochs before `epoch`. It is the log start offset if these were deleted.
    pub(crate) async fn epoch_start(&self, topic: &Topic, index: usize, epoch: LeaderEpoch) -> Result<Offset, String> {
        let silent = || unreadable(index, "it has no leader that answers");
        let partition = topic.partitions.get(&(index as i32)).filter(|it| it.leader >= 0).ok_or_else(silent)?;
        let partitions = vec![message!(OffsetForLeaderPartition {
            partition: index as i32,
            current_leader_epoch: partition.leader_epoch,
            leader_epoch: epoch - 1,
        })];
        let topics = vec![message!(OffsetForLeaderTopic { topic: (*topic.name).into(), partitions })];
        let request = message!(OffsetForLeaderEpochRequest { replica_id: -1, topics });
        let response = self.ask(partition.leader, request, EPOCH_END_VERSION).await.ok_or_else(silent)?;
        let answer = response.topics.first().and_then(|topic| topic.partitions.first()).ok_or_else(silent)?;
        match answer.error_code {
            0 if answer.end_offset >= 0 => Ok(answer.end_offset),
            0 => Err(silent()),
            code => Err(unreadable(index, &code_text(code, None))),
        }
    }

    /// Fails with the reason unless a new table could begin to read each partition of a topic, also in tiered storage.
    pub(crate) async fn check_readable(&self, image: &Image, name: &str) -> Result<(), String> {
        let Some(topic) = image.topic(name) else { return Ok(()) };
        if topic.configs.contains_key(RESTORE_CONFIG) {
            return Err("its restore has not ended".to_owned());
        }
        let schemas = image.topic(SCHEMAS_TOPIC).filter(|schemas| schemas.stores_schemas());
        if schemas.is_some_and(|schemas| schemas.partitions.values().any(|partition| partition.leader < 0)) {
            return Err(format!("{SCHEMAS_TOPIC} has no leader"));
        }
        let starts = self.offsets(topic, OffsetQuery::EARLIEST).await;
        let ends = self.offsets(topic, OffsetQuery::LATEST).await;
        let mut filled = Vec::new();
        for (index, (start, end)) in starts.into_iter().zip(ends).enumerate() {
            match (start, end) {
                (Ok(start), Ok(end)) => filled.extend((start < end).then_some((index, start))),
                (Err(reason), _) | (_, Err(reason)) => return Err(unreadable(index, &reason)),
            }
        }
        for some in filled.chunks(PROBES_AT_ONCE) {
            let probes = Vec::from_iter(some.iter().map(|&(index, start)| self.probe(topic, index, start)));
            join_all(probes).await.into_iter().collect::<Result<(), String>>()?;
        }
        Ok(())
    }

    /// Fetches the batch at `offset` from the leader.
    async fn probe(&self, topic: &Topic, index: usize, offset: Offset) -> Result<(), String> {
        let Some(partition) = topic.partitions.get(&(index as i32)) else { return Ok(()) };
        let began = Instant::now();
        loop {
            let wanted = message!(FetchPartition {
                partition: index as i32,
                current_leader_epoch: partition.leader_epoch,
                fetch_offset: offset,
                last_fetched_epoch: -1,
                partition_max_bytes: 1,
            });
            let reason = match self.fetch(partition.leader, topic.id, vec![wanted], 1).await.remove(&index) {
                // Retention has just moved the start.
                Some(answer) if answer.error_code == ErrorCode::OffsetOutOfRange.code() => return Ok(()),
                Some(answer) if answer.error_code != 0 => code_text(answer.error_code, None),
                Some(answer) if answer.records.as_ref().is_some_and(|records| !records.is_empty()) => return Ok(()),
                _ => "its leader sends no records".to_owned(),
            };
            if began.elapsed() >= TIMEOUT {
                return Err(unreadable(index, &reason));
            }
            tokio::time::sleep(SOURCE_PAUSE).await;
        }
    }

    /// Returns the high watermarks, and for a mirror those of its source, as of now or later; `None` unless all are known.
    pub(crate) async fn written_offsets(&self, topic: &Topic) -> Option<Vec<Offset>> {
        if topic.mirror_link().is_none() {
            return self.high_watermarks(topic).await.into_iter().map(Result::ok).collect();
        }
        let began = Instant::now();
        loop {
            // An earlier answer of the source would hide the records that a slow partition has got since.
            let waited_ms = began.elapsed().as_millis() as u64;
            let ends = self.source_ends(topic).await?;
            if ends.iter().all(|(_, silence_ms)| *silence_ms <= waited_ms) {
                return Some(ends.into_iter().map(|(end, _)| end).collect());
            }
            tokio::time::sleep(SOURCE_PAUSE).await;
        }
    }

    /// Returns the end of each partition at the source of a mirror, with the age of that answer; `None` if one is silent.
    pub(crate) async fn source_ends(&self, topic: &Topic) -> Option<Vec<(Offset, u64)>> {
        let leaders =
            BTreeSet::from_iter(topic.partitions.values().map(|partition| partition.leader).filter(|id| *id >= 0));
        let reports = join_all(leaders.into_iter().map(|leader| self.link_report(leader))).await;
        let mirrors =
            reports.into_iter().flatten().flat_map(|report| report.topics).filter(|it| it.name == *topic.name);
        let mut offsets = vec![None; topic.partitions.len()];
        for copy in mirrors.flat_map(|mirror| mirror.partitions) {
            if let Some(offset) = offsets.get_mut(copy.index as usize) {
                *offset = copy.source_end_offset.zip(copy.silence_ms.filter(|ms| *ms <= SOURCE_SILENCE_MS_MAX));
            }
        }
        offsets.into_iter().collect()
    }

    async fn list_offsets(&self, topic: &Topic, query: OffsetQuery, isolation_level: i8) -> Offsets {
        let mut by_leader: BTreeMap<BrokerId, Vec<ListOffsetsPartition>> = BTreeMap::new();
        for (index, partition) in topic.partitions.iter().filter(|(_, partition)| partition.leader >= 0) {
            by_leader.entry(partition.leader).or_default().push(message!(ListOffsetsPartition {
                partition_index: *index,
                current_leader_epoch: partition.leader_epoch,
                timestamp: query.0,
            }));
        }
        let mut questions = Vec::new();
        for (leader, partitions) in by_leader {
            let topics = vec![message!(ListOffsetsTopic { name: (*topic.name).into(), partitions })];
            let request = message!(ListOffsetsRequest { replica_id: -1, isolation_level, topics });
            questions.push(self.ask(leader, request, LIST_OFFSETS_VERSION));
        }
        let responses = join_all(questions).await;
        let mut offsets = vec![Err("it has no leader that answers".to_owned()); topic.partitions.len()];
        for answer in
            responses.into_iter().flatten().flat_map(|response| response.topics).flat_map(|topic| topic.partitions)
        {
            if let Some(offset) = offsets.get_mut(answer.partition_index as usize) {
                *offset =
                    if answer.error_code == 0 { Ok(answer.offset) } else { Err(code_text(answer.error_code, None)) };
            }
        }
        offsets
    }

    /// Returns the answers by partition; none if the node does not answer.
    pub(crate) async fn fetch(
        &self,
        node: BrokerId,
        topic: TopicId,
        partitions: Vec<FetchPartition>,
        max_bytes: i32,
    ) -> BTreeMap<usize, PartitionData> {
        let topics = vec![message!(FetchTopic { topic_id: Uuid::from_bytes(topic.0), partitions })];
        let request = message!(FetchRequest {
            replica_id: DEBUGGING_CONSUMER_ID,
            max_wait_ms: WAIT_MS_MAX,
            min_bytes: 1,
            max_bytes,
            isolation_level: READ_COMMITTED,
            session_epoch: -1,
            topics,
        });
        let topics = self.ask(node, request, FETCH_VERSION).await.into_iter().flat_map(|response| response.responses);
        topics.flat_map(|topic| topic.partitions).map(|answer| (answer.partition_index as usize, answer)).collect()
    }

    /// Returns a node's view of the links.
    pub(crate) async fn link_report(&self, node: BrokerId) -> Option<LinkReport> {
        let request =
            message!(DescribeClusterRequest { unknown_tagged_fields: links::to_fields(&LinkQuery::default()) });
        links::from_fields(&self.ask(node, request, DESCRIBE_CLUSTER_VERSION).await?.unknown_tagged_fields)
    }

    async fn ask<Q>(&self, node: BrokerId, request: Q, version: i16) -> Option<Q::Response>
    where
        Q: RequestResponsePair<Response: KafkaDecode> + KafkaEncode,
    {
        let mut buffer = BytesMut::new();
        encode_request(&mut buffer, 0, Some(CLIENT_ID), &request, version).ok()?;
        let response = self.0.exchange(&node_address(node), buffer.freeze().slice(LENGTH_BYTES..));
        let frame = tokio::time::timeout(TIMEOUT, response).await.ok()?.ok()?;
        decode_response(frame.slice(LENGTH_BYTES..), version).ok().map(|(_, response)| response)
    }
}

pub(crate) fn unreadable(index: usize, reason: &str) -> String {
    format!("partition {index} cannot be read: {reason}")
}

/// Returns the in-sync replica from which node `own` reads: itself, one in its site and rack, or the leader.
pub(crate) fn nearest_replica(image: &Image, partition: &Partition, own: BrokerId) -> BrokerId {
    let site = |id| image.broker(id).and_then(|broker| broker.site.as_ref()).map(|site| &site.local);
    let rack = |id| image.broker(id).and_then(|broker| broker.rack.as_ref());
    let distance = |&id: &BrokerId| (id != own, site(id) != site(own), rack(id) != rack(own), id != partition.leader);
    partition.in_sync.iter().copied().min_by_key(distance).unwrap_or(partition.leader)
}
