//! Offsets of many partitions at once: one request to each leader.

use std::collections::BTreeMap;

use chronik_wire::messages::{ListOffsetsRequest, ListOffsetsResponse, list_offsets_request};
use chronik_wire::{ApiKey, ErrorCode, Versions, message};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};

use super::{Cluster, Metadata, To, Topics, refused_topic};
use crate::{ClusterError, Retry};

/// Version 7 brought [`OffsetQuery::MAX_TIMESTAMP`].
const LIST_OFFSETS: Versions = Versions::new(1, 7);

/// The record that is looked for in a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OffsetQuery(pub i64);

impl OffsetQuery {
    /// The first record that is still there.
    pub const EARLIEST: OffsetQuery = OffsetQuery(-2);
    /// The offset that the next record will have.
    pub const LATEST: OffsetQuery = OffsetQuery(-1);
    /// The record with the highest timestamp.
    pub const MAX_TIMESTAMP: OffsetQuery = OffsetQuery(-3);

    /// The first record with this timestamp, in ms, or a later one.
    pub const fn at(timestamp_ms: i64) -> OffsetQuery {
        // Negative numbers are the special queries above.
        OffsetQuery(if timestamp_ms < 0 { 0 } else { timestamp_ms })
    }
}

/// Offset and time of the record that a leader found; none if it has no such record.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ListedOffset {
    pub offset: Option<i64>,
    pub timestamp_ms: Option<i64>,
}

type Offsets = BTreeMap<(String, i32), Result<ListedOffset, ClusterError>>;

impl Cluster {
    /// Looks up an offset in each of these partitions, named by topic and index. An error concerns its partition alone;
    /// partitions without a leader are asked for until the total timeout.
    pub async fn offsets(&self, wanted: BTreeMap<(String, i32), OffsetQuery>) -> Offsets {
        let mut retry = Retry::within(self.time_left());
        let (mut open, mut found) = (wanted, Offsets::new());
        loop {
            let answers = self.offsets_once(&open, retry.deadline).await;
            let is_over = retry.is_over();
            for (partition, answer) in answers {
                match &answer {
                    Err(error) if error.is_transient() && !is_over => {
                        self.forget(To::Leader { topic: &partition.0, partition: partition.1 });
                    }
                    _ => {
                        open.remove(&partition);
                        found.insert(partition, answer);
                    }
                }
            }
            if open.is_empty() {
                return found;
            }
            retry.pause().await;
        }
    }

    /// Asks each leader once, all at the same time. Has an answer for every partition.
    async fn offsets_once(&self, wanted: &BTreeMap<(String, i32), OffsetQuery>, deadline: Instant) -> Offsets {
        let mut found = Offsets::new();
        let learning = self.learn_leaders(wanted.keys().map(|(topic, _)| topic.as_str()));
        let learned = timeout_at(deadline, learning).await.unwrap_or(Err(ClusterError::Silent));
        let leader = |(topic, index): &(String, i32)| {
            self.known_leader(topic, *index).unwrap_or_else(|| match &learned {
                Ok(metadata) if metadata.refused.contains_key(topic) => Err(refused_topic(topic, metadata)),
                // Another question has made the client forget the topic since.
                Ok(_) => Err(ClusterError::NoLeader { topic: topic.clone(), partition: *index }),
                Err(error) => Err(error.clone()),
            })
        };
        let mut by_leader: BTreeMap<i32, BTreeMap<(String, i32), OffsetQuery>> = BTreeMap::new();
        for (partition, query) in wanted {
            match leader(partition) {
                Ok(leader) => drop(by_leader.entry(leader).or_default().insert(partition.clone(), *query)),
                Err(error) => drop(found.insert(partition.clone(), Err(error))),
            }
        }
        let mut questions = JoinSet::new();
        for (leader, wanted) in by_leader {
            let cluster = self.clone();
            questions.spawn(async move { cluster.offsets_at(leader, wanted, deadline).await });
        }
        for answers in questions.join_all().await {
            found.extend(answers);
        }
        found
    }

    /// One request for the topics that are not known, instead of one for each.
    async fn learn_leaders<'a>(&self, topics: impl Iterator<Item = &'a str>) -> Result<Metadata, ClusterError> {
        let mut unknown: Vec<&str> = {
            let known = self.known();
            topics.filter(|topic| !known.metadata.topics.contains_key(*topic)).collect()
        };
        unknown.dedup();
        if unknown.is_empty() {
            return Ok(Metadata::default());
        }
        let mut metadata = self.fetch_metadata(Topics::Named(&unknown)).await?;
        for name in unknown.into_iter().filter(|name| !metadata.topics.contains_key(*name)) {
            metadata.refused.entry(name.to_owned()).or_insert(ErrorCode::UnknownTopicOrPartition.code());
        }
        Ok(metadata)
    }

    async fn offsets_at(
        &self,
        leader: i32,
        wanted: BTreeMap<(String, i32), OffsetQuery>,
        deadline: Instant,
    ) -> Offsets {
        match timeout_at(deadline, self.ask_offsets(leader, &wanted)).await.unwrap_or(Err(ClusterError::Silent)) {
            Ok((address, response)) => answers(&address, &response, wanted),
            Err(error) => failed(&error, wanted),
        }
    }

    async fn ask_offsets(
        &self,
        leader: i32,
        wanted: &BTreeMap<(String, i32), OffsetQuery>,
    ) -> Result<(String, ListOffsetsResponse), ClusterError> {
        let mut node = self.reach_broker(leader).await?;
        let response = node.ask(&request(wanted), LIST_OFFSETS).await?;
        let address = node.address().to_owned();
        self.shared.idle.put(node);
        Ok((address, response))
    }
}

fn request(wanted: &BTreeMap<(String, i32), OffsetQuery>) -> ListOffsetsRequest {
    let mut topics: BTreeMap<&str, Vec<_>> = BTreeMap::new();
    for ((topic, partition), query) in wanted {
        topics.entry(topic).or_default().push(message!(list_offsets_request::ListOffsetsPartition {
            partition_index: *partition,
            current_leader_epoch: -1,
            timestamp: query.0,
        }));
    }
    let topics = topics
        .into_iter()
        .map(|(name, partitions)| message!(list_offsets_request::ListOffsetsTopic { name: name.into(), partitions }));
    message!(ListOffsetsRequest { replica_id: -1, topics: topics.collect() })
}

fn answers(address: &str, response: &ListOffsetsResponse, wanted: BTreeMap<(String, i32), OffsetQuery>) -> Offsets {
    let told = response.topics.iter().flat_map(|topic| {
        topic.partitions.iter().map(|partition| ((topic.name.to_string(), partition.partition_index), partition))
    });
    let told: BTreeMap<_, _> = told.collect();
    let answer = |partition: &(String, i32)| {
        let refused = |code| {
            let api = ApiKey::ListOffsets;
            ClusterError::Refused { api, address: address.to_owned(), code, message: None }
        };
        let answer = told.get(partition).ok_or_else(|| refused(ErrorCode::UnknownServerError.code()))?;
        if answer.error_code != ErrorCode::None.code() {
            return Err(refused(answer.error_code));
        }
        let known = |number: i64| (number >= 0).then_some(number);
        Ok(ListedOffset { offset: known(answer.offset), timestamp_ms: known(answer.timestamp) })
    };
    wanted
        .into_keys()
        .map(|partition| {
            let answer = answer(&partition);
            (partition, answer)
        })
        .collect()
}

/// The same error for each partition that was asked for.
fn failed(error: &ClusterError, wanted: BTreeMap<(String, i32), OffsetQuery>) -> Offsets {
    wanted.into_keys().map(|partition| (partition, Err(error.clone()))).collect()
}
