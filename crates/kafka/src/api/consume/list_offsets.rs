//! ListOffsets (key 2): the offset that belongs to a time, or to an end of the log. Versions 1 to 11.
//!
//! Timestamps from 0 on ask for the first record that is as young or younger. Below 0 they mean: −1 the end that readers may
//! see, −2 the start, −3 the youngest record (version 7 on, KIP-734), −4 the start on this node's disk (version 8 on, KIP-405),
//! −5 the newest offset in tiered storage (version 9 on, KIP-1005), −6 the first that is not there yet (version 11 on,
//! KIP-1023); for a topic that is not tiered, −4 is the start, and −5 and −6 are none. Others, and these in earlier versions,
//! are UNSUPPORTED_VERSION. Where there is no such record, offset and timestamp are −1.
//!
//! Who does not lead is NOT_LEADER_OR_FOLLOWER; who leads and does not know yet how far the leader before came, OFFSET_NOT_AVAILABLE
//! (before version 5 LEADER_NOT_AVAILABLE, KIP-207) for −1 and for what is not found. A leader epoch that is not this leader's is FENCED_LEADER_EPOCH or UNKNOWN_LEADER_EPOCH (version 4 on, KIP-320). A partition
//! named twice is INVALID_REQUEST, answered once. read_committed (version 2 on, KIP-98) sees the log up to the last
//! stable offset. For replica id −2 the −1 means the end of the replica that this node has.

use std::collections::BTreeSet;

use chronik_log::disk::{IoClass, from_cache_only};
use chronik_log::TimestampOffset;
use chronik_replica::cleaner::{ANY_REPLICA, CLEAN_OFFSET};
use chronik_replica::partition::Partition;
use chronik_replica::tier::TimestampSearch;
use chronik_runtime::readers::on_reader_thread;
use chronik_runtime::turn::Turns;
use chronik_state::health::TierStatus;
use chronik_state::ids::Offset;
use chronik_state::metadata::Image;
use chronik_wire::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use chronik_wire::messages::list_offsets_response::{ListOffsetsPartitionResponse, ListOffsetsTopicResponse};
use chronik_wire::messages::{ListOffsetsRequest, ListOffsetsResponse};
use chronik_wire::{Activity, ActivityQuery, ErrorCode, StrBytes, message};
use futures_util::StreamExt;
use futures_util::stream::FuturesOrdered;
use rustc_hash::FxHashSet;
use tokio::time::Instant;

use super::{ConsumeApis, activity};
use crate::authorizer::{Access, Operation, Resource};
use crate::errors::{self, BadRequest};
use crate::reply::Reply;
use crate::request::{Request, serves};

serves!(ListOffsets, ConsumeApis, InHandler);

const LATEST: i64 = -1;
const EARLIEST: i64 = -2;
const MAX_TIMESTAMP: i64 = -3;
const EARLIEST_LOCAL: i64 = -4;
const LATEST_TIERED: i64 = -5;
const EARLIEST_PENDING_UPLOAD: i64 = -6;


const TAGGED_FIELDS_VERSION: i16 = 6;

/// No offset, no timestamp.
const NONE: i64 = -1;

async fn handle(request: Request<'_, ConsumeApis>) -> Result<Reply, BadRequest> {
    let body: ListOffsetsRequest = request.decode_large().await?;
    let image = request.apis.metadata.image();
    let lookup = Lookup {
        apis: request.apis,
        access: request.access(),
        image: &image,
        version: request.version(),
        isolation_known: matches!(body.isolation_level, 0 | 1),
        read_committed: body.isolation_level == 1,
        repeated: repeated(&body.topics),
        any_replica: body.replica_id == ANY_REPLICA,
        is_small: body.topics.iter().map(|topic| topic.partitions.len()).sum::<usize>() <= activity::SEARCHED_PARTITIONS_MAX,
        began: Instant::now(),
    };
    let topics = lookup.topics(&body.topics).await;
    let partitions = topics.iter().map(|topic| topic.partitions.len()).sum();
    request.reply_large(message!(ListOffsetsResponse { topics }), partitions).await
}

/// The partitions that a request names more than once.
fn repeated(topics: &[ListOffsetsTopic]) -> FxHashSet<(&str, i32)> {
    let mut seen = FxHashSet::default();
    let all = topics
        .iter()
        .flat_map(|topic| topic.partitions.iter().map(|partition| (topic.name.as_str(), partition.partition_index)));
    all.filter(|partition| !seen.insert(*partition)).collect()
}

/// What was found of one partition.
#[derive(Default)]
struct Found {
    offset: Offset,
    timestamp_ms: i64,
    leader_epoch: i32,
    /// Records of the replica are damaged. Told with the offset, and only to who asks for a replica, whoever leads.
    is_damaged: bool,
    /// Of the oldest open transaction, for the same requests.
    transaction_age_ms: Option<u64>,
    tier: Option<TierStatus>,
    /// Only for a request with an [`ActivityQuery`].
    activity: Option<Activity>,
}

struct Lookup<'a> {
    apis: &'a ConsumeApis,
    access: Access<'a>,
    image: &'a Image,
    version: i16,
    isolation_known: bool,
    read_committed: bool,
    repeated: FxHashSet<(&'a str, i32)>,
    any_replica: bool,
    /// The activity of its partitions may be read from files.
    is_small: bool,
    began: Instant,
}

impl Lookup<'_> {
    /// Lookups that wait for the object store overlap.
    async fn topics(&self, topics: &[ListOffsetsTopic]) -> Vec<ListOffsetsTopicResponse> {
        let respond = |topic: &ListOffsetsTopic| message!(ListOffsetsTopicResponse { name: topic.name.clone() });
        let mut responses: Vec<_> = topics.iter().map(respond).collect();
        let parallel = self.apis.tier.concurrency();
        let (mut running, mut turns) = (FuturesOrdered::new(), Turns::default());
        for (number, topic) in topics.iter().enumerate() {
            let allowed = self.access.check(Operation::Describe, Resource::Topic(&topic.name));
            let mut answered = BTreeSet::new();
            for partition in topic.partitions.iter().filter(|partition| answered.insert(partition.partition_index)) {
                running.push_back(async move {
                    let found = match allowed {
                        Ok(()) => self.partition(&topic.name, partition).await,
                        Err(error) => Err(error),
                    };
                    (number, self.response(partition, found))
                });
                if running.len() >= parallel
                    && let Some((number, response)) = running.next().await
                {
                    responses[number].partitions.push(response);
                }
                turns.step().await;
            }
        }
        while let Some((number, response)) = running.next().await {
            responses[number].partitions.push(response);
        }
        responses
    }

    async fn partition(&self, topic: &StrBytes, asked: &ListOffsetsPartition) -> Result<Option<Found>, ErrorCode> {
        if self.repeated.contains(&(topic.as_str(), asked.partition_index)) {
            return Err(ErrorCode::InvalidRequest);
        }
        if self.any_replica && asked.timestamp == CLEAN_OFFSET {
            let partition = self.apis.partitions.find_replica(self.image, topic, asked.partition_index).map_err(errors::lookup)?;
            partition.check_epoch(asked.current_leader_epoch).map_err(|error| errors::fetch(&error))?;
            let log = std::sync::Arc::clone(&partition.log);
            let offset = match from_cache_only(|| log.clean_offset()) {
                Err(error) if error.would_block() => on_reader_thread(IoClass::ColdRead, move || log.clean_offset()).await,
                known => known,
            };
            let offset = offset.map_err(|_| ErrorCode::KafkaStorageError)?;
            return Ok(Some(Found { offset, timestamp_ms: NONE, leader_epoch: partition.leader_epoch(), ..Found::default() }));
        }
        if !is_known(asked.timestamp, self.version) {
            return Err(ErrorCode::UnsupportedVersion);
        }
        if !self.isolation_known {
            return Err(ErrorCode::UnknownServerError);
        }
        if self.any_replica && asked.timestamp == LATEST {
            let partition = self.apis.partitions.find_replica(self.image, topic, asked.partition_index).map_err(errors::lookup)?;
            let (offset, leader_epoch) = (partition.log.log_end_offset(), partition.leader_epoch());
            let (is_damaged, transaction_age_ms) = (partition.log.has_damage(), partition.transaction_age_ms());
            // A failure names the object store and quotes its answer.
            let tier = self.apis.tier.status(&partition);
            let tier = tier.filter(|_| self.access.allows(Operation::Describe, Resource::Cluster));
            return Ok(Some(Found { offset, timestamp_ms: NONE, leader_epoch, is_damaged, transaction_age_ms, tier, activity: None }));
        }
        let partition = self.apis.partitions.find_readable(self.image, topic, asked.partition_index).map_err(errors::lookup)?;
        partition.check_epoch(asked.current_leader_epoch).map_err(|error| errors::fetch(&error))?;
        if self.read_committed && partition.rebuilds_transactions() {
            return Err(ErrorCode::LeaderNotAvailable);
        }
        let mut found = find(self, &partition, asked.timestamp).await?;
        let query = ActivityQuery::from_fields(&asked.unknown_tagged_fields).filter(|_| asked.timestamp == LATEST);
        if let Some((found, query)) = found.as_mut().zip(query) {
            let shows_size = self.access.allows(Operation::Describe, Resource::Cluster);
            let described = activity::describe(&self.apis.tier, &partition, &query, found.offset, shows_size, self.is_small);
            found.activity = Some(Box::pin(described).await);
        }
        Ok(found)
    }

    fn response(
        &self,
        asked: &ListOffsetsPartition,
        found: Result<Option<Found>, ErrorCode>,
    ) -> ListOffsetsPartitionResponse {
        let mut response = message!(ListOffsetsPartitionResponse { partition_index: asked.partition_index });
        match found {
            Ok(Some(found)) => {
                response.offset = found.offset;
                response.timestamp = found.timestamp_ms;
                if found.is_damaged {
                    response.error_code = ErrorCode::CorruptMessage.code();
                }
                if let Some(age_ms) = found.transaction_age_ms.filter(|_| self.version >= TAGGED_FIELDS_VERSION) {
                    response.unknown_tagged_fields = chronik_wire::of_transaction_age(age_ms);
                }
                if let Some(TierStatus { lag_bytes, lag_ms, error }) = found.tier.filter(|_| self.version >= TAGGED_FIELDS_VERSION) {
                    let fields = &mut response.unknown_tagged_fields;
                    *fields = chronik_wire::with_tier_status(fields, lag_bytes, lag_ms, error.as_deref());
                }
                if let Some(activity) = found.activity {
                    response.unknown_tagged_fields = activity.to_fields();
                }
                if self.version >= 4 {
                    response.leader_epoch = found.leader_epoch;
                }
            }
            Ok(None) => {}
            Err(error) => response.error_code = error.code(),
        }
        response
    }
}

/// Whether the version knows what this timestamp means.
fn is_known(timestamp: i64, version: i16) -> bool {
    match timestamp {
        EARLIEST.. => true,
        MAX_TIMESTAMP => version >= 7,
        EARLIEST_LOCAL => version >= 8,
        LATEST_TIERED => version >= 9,
        EARLIEST_PENDING_UPLOAD => version >= 11,
        _ => false,
    }
}

async fn find(lookup: &Lookup<'_>, partition: &Partition, timestamp: i64) -> Result<Option<Found>, ErrorCode> {
    let Lookup { apis, version, read_committed, began, .. } = *lookup;
    // Until it knows how far an earlier leader came, a new one must not say that there is no more (KIP-207). Before the high
    // watermark is read: one that is known then is known of that one.
    let end = match (partition.high_watermark_is_known(), version) {
        (true, _) => Ok(None),
        (false, 5..) => Err(ErrorCode::OffsetNotAvailable),
        (false, _) => Err(ErrorCode::LeaderNotAvailable),
    };
    let end_offset = if read_committed { partition.last_stable_offset() } else { partition.high_watermark() };
    let search = match timestamp {
        LATEST => {
            end?;
            let leader_epoch = partition.leader_epoch();
            return Ok(Some(Found { offset: end_offset, timestamp_ms: NONE, leader_epoch, ..Found::default() }));
        }
        EARLIEST => return Ok(Some(at(partition, partition.start_offset()))),
        EARLIEST_LOCAL => return Ok(Some(at(partition, partition.log.log_start_offset().max(partition.start_offset())))),
        LATEST_TIERED => {
            let tiered = partition.tiered_log();
            return Ok((tiered.segment_count() > 0).then(|| at(partition, tiered.end_offset() - 1)));
        }
        EARLIEST_PENDING_UPLOAD => return Ok(partition.settings().tier.map(|_| at(partition, partition.first_untiered_offset()))),
        MAX_TIMESTAMP => TimestampSearch::Newest,
        timestamp => TimestampSearch::Since(timestamp),
    };
    match apis.tier.find_by_time(partition, search, end_offset, began).await.map_err(|error| errors::fetch(&error))? {
        Some(record) => Ok(Some(found(record))),
        None => end,
    }
}

fn at(partition: &Partition, offset: Offset) -> Found {
    let leader_epoch = partition.epochs().epoch_at(offset).unwrap_or_else(|| partition.leader_epoch());
    Found { offset, timestamp_ms: NONE, leader_epoch, ..Found::default() }
}

fn found(record: TimestampOffset) -> Found {
    Found { offset: record.offset, timestamp_ms: record.timestamp_ms, leader_epoch: record.leader_epoch, ..Found::default() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_version_knows_its_timestamps() {
        // As Apache Kafka 4.3 answers: the lowest timestamp that is not UNSUPPORTED_VERSION.
        for (version, lowest) in [(1, -2), (6, -2), (7, -3), (8, -4), (9, -5), (10, -5), (11, -6)] {
            assert!(is_known(lowest, version), "v{version}");
            assert!(!is_known(lowest - 1, version), "v{version}");
            assert!(is_known(0, version) && is_known(i64::MAX, version));
        }
    }
}
