//! Reads one partition of the cluster.

use std::ops::Range;

use bytes::Bytes;
use chronik_client::messages::fetch_request::{FetchPartition, FetchTopic};
use chronik_client::messages::{FetchRequest, FetchResponse};
use chronik_client::records::modernize;
use chronik_client::{Cluster, ClusterError, ErrorCode, OffsetQuery, To, Uuid, message};
use chronik_log::batch::batches;
use chronik_operations::old_kafka::{FETCH_BY_ID, FETCH_BY_NAME};
use chronik_operations::{ErrorKind, backup_query, refusal};
use chronik_state::partition::compaction::Expiry;
use chronik_tier::backup::{Chunk, ChunkWriter, LastBatch, Partition, Topic};
use futures_util::future::LocalBoxFuture;

use crate::error::Error;
use crate::point::parse_id;
use crate::requests::{check, not_yet, patiently};

/// With this replica id a fetch returns the batches as they are stored, so that each keeps its checksum (ADR 0043).
pub(crate) const AS_STORED: i32 = -2;
const SAMPLE_BYTES: i32 = 64 << 10;
pub(super) const FETCH_BYTES: i32 = 2 << 20;

#[derive(Clone, Copy)]
pub(super) struct Source<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) topic: &'a Topic,
    pub(super) index: i32,
    pub(super) naming: Naming,
}

/// The way in which a fetch names the topic.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Naming {
    Id,
    /// The topic has an ID, but only in the metadata: Kafka 2.8 and 3.0.
    Name,
    /// The topic has no ID.
    NameOnly,
}

pub(super) struct Fetched {
    /// At least one batch.
    pub(super) records: Bytes,
    pub(super) high_watermark: i64,
}

impl Source<'_> {
    pub(super) fn name(self) -> String {
        format!("{}-{}", self.topic.name, self.index)
    }

    /// Fetches at an offset that was below the high watermark. Returns `None` if the log no longer has it.
    pub(super) async fn fetch(self, fetch_offset: i64, max_bytes: i32) -> Result<Option<Fetched>, Error> {
        let partitions =
            vec![message!(FetchPartition { partition: self.index, fetch_offset, partition_max_bytes: max_bytes })];
        let (topic, versions) = match self.naming {
            Naming::Id => (message!(FetchTopic { topic_id: self.topic_id(), partitions }), FETCH_BY_ID),
            _ => (message!(FetchTopic { topic: self.topic.name.as_str().into(), partitions }), FETCH_BY_NAME),
        };
        let topics = vec![topic];
        let request =
            message!(FetchRequest { replica_id: AS_STORED, max_wait_ms: 500, min_bytes: 1, max_bytes, topics });
        let code = |response: &FetchResponse| {
            response
                .responses
                .first()
                .and_then(|topic| topic.partitions.first())
                .map_or(response.error_code, |found| found.error_code)
        };
        let attempt = async || {
            let leader = To::Leader { topic: &self.topic.name, partition: self.index };
            let action = format!("read {} at offset {fetch_offset}", self.name());
            let named = |error: ClusterError| match error.cause() {
                ClusterError::Refused { code, message, .. } => {
                    refusal(format!("cannot {action}"), *code, message.as_deref())
                }
                _ => error.into(),
            };
            let mut response = self.cluster.ask(leader, &request, versions, code).await.map_err(named)?;
            if code(&response) == ErrorCode::OffsetOutOfRange.code() {
                return Ok(None);
            }
            check(&action, code(&response), None)?;
            let found = response.responses.pop().and_then(|mut topic| topic.partitions.pop()).unwrap_or_default();
            // The leader is new, or is loading tiered records.
            let empty =
                || not_yet(&format!("the leader of {} returns no records at offset {fetch_offset}", self.name()));
            let records = found.records.filter(|records| !records.is_empty()).ok_or_else(empty)?;
            let records = modernize(&records).map_err(|error| Error::UnreadableBatch {
                partition: self.name(),
                offset: fetch_offset,
                reason: error.to_string(),
            })?;
            Ok::<_, Error>(Some(Fetched { records, high_watermark: found.high_watermark }))
        };
        patiently(self.cluster, async || match attempt().await {
            // This ends the retries.
            Err(Error::Cluster(error)) if error.kind() == ErrorKind::NotFound && self.is_deleted().await => {
                Ok(Err(error.into()))
            }
            result => result.map(Ok),
        })
        .await?
    }

    /// Returns whether the log has another batch in the place of this one, as after an unclean election.
    pub(super) async fn has_replaced(self, batch: LastBatch) -> Result<bool, Error> {
        match self.fetch(batch.last_offset, 1).await? {
            Some(fetched) => Ok(LastBatch::of(&fetched.records) != Some(batch)),
            None => Ok(self.start_offset().await? <= batch.last_offset),
        }
    }

    /// Returns whether the log ends before a saved batch, or has other records in its place.
    pub(super) async fn has_lost(self, saved: LastBatch) -> Result<bool, Error> {
        let Partition { start_offset, end_offset, .. } = self.topic.partitions[self.index as usize];
        // Another backup may have ended after the point of this one.
        if saved.last_offset >= end_offset && saved.last_offset >= self.offset(OffsetQuery::LATEST).await? {
            return Ok(true);
        }
        let fetched = if saved.last_offset < start_offset { None } else { self.fetch(saved.last_offset, 1).await? };
        let found = fetched.as_ref().and_then(|fetched| batches(&fetched.records).next()?.ok());
        Ok(found.is_some_and(|found| saved.is_replaced_by(&found)))
    }

    /// Returns the chunk that a copy of these offsets would begin with, or `None` if the log no longer has them.
    pub(super) async fn read_chunk(
        self,
        offsets: Range<i64>,
        size_bytes: u64,
    ) -> Result<Option<(Chunk, Bytes)>, Error> {
        let max_bytes = i32::try_from(size_bytes).map_or(FETCH_BYTES, |bytes| bytes.clamp(SAMPLE_BYTES, FETCH_BYTES));
        let mut writer = ChunkWriter::new(offsets.start);
        while !writer.is_full() && writer.next_offset() < offsets.end {
            let offset = writer.next_offset();
            let Some(mut fetched) = self.fetch(offset, max_bytes).await? else { return Ok(None) };
            writer.append(&mut fetched.records, offsets.end).map_err(|error| Error::UnreadableBatch {
                partition: self.name(),
                offset,
                reason: error.to_string(),
            })?;
        }
        Ok(writer.take())
    }

    /// Returns the leader's facts about removed tombstones and markers, if it keeps any.
    pub(super) async fn expiry(self) -> Result<Option<Expiry>, Error> {
        let leader = To::Leader { topic: &self.topic.name, partition: self.index };
        let log = (parse_id(&self.topic.id), self.index);
        let expiries = Box::pin(backup_query::expiries(self.cluster, leader, &[log])).await?;
        Ok(expiries.and_then(|mut expiries| expiries.remove(&log)))
    }

    /// Fetches, and if compaction has removed records of the response, returns the expiry of the replica that has sent it.
    pub(super) async fn fetch_with_expiry(
        self,
        fetch_offset: i64,
        max_bytes: i32,
    ) -> Result<Option<(Fetched, Option<Expiry>)>, Error> {
        let known_leader = || self.cluster.known_leader(&self.topic.name, self.index).and_then(Result::ok);
        loop {
            let leader = known_leader();
            let Some(fetched) = self.fetch(fetch_offset, max_bytes).await? else { return Ok(None) };
            if !batches(&fetched.records).flatten().any(|batch| batch.is_compacted()) {
                return Ok(Some((fetched, None)));
            }
            let expiry = self.expiry().await?;
            // Each replica compacts by itself, so the answer of a successor says nothing about these batches.
            if leader.is_some() && leader == known_leader() {
                return Ok(Some((fetched, expiry)));
            }
        }
    }

    pub(super) async fn start_offset(self) -> Result<i64, Error> {
        self.offset(OffsetQuery::EARLIEST).await
    }

    async fn offset(self, query: OffsetQuery) -> Result<i64, Error> {
        let wanted = [((self.topic.name.clone(), self.index), query)];
        let listed = self.cluster.offsets(wanted.into()).await.into_values().next().transpose()?;
        Ok(listed.and_then(|listed| listed.offset).unwrap_or_default())
    }

    /// Estimates the size of a range from samples. No API tells it, and the size of the log omits tiered segments.
    pub(super) async fn estimate_bytes(self, mut offsets: Range<i64>, samples: i64) -> Result<u64, Error> {
        let mut total_bytes = 0.0;
        for samples_left in (1..=samples).rev() {
            if offsets.is_empty() {
                break;
            }
            let mut step = (offsets.end - offsets.start) / samples_left;
            let records =
                self.fetch(offsets.start, SAMPLE_BYTES).await?.map(|fetched| fetched.records).unwrap_or_default();
            let sample: Vec<_> = batches(&records).flatten().collect();
            if let Some((first, last)) = sample.first().zip(sample.last()) {
                step = step.max(offsets.end.min(last.last_offset() + 1) - offsets.start);
                let bytes: usize = sample.iter().map(|batch| batch.bytes().len()).sum();
                total_bytes += bytes as f64 * step as f64 / (last.last_offset() + 1 - first.base_offset()) as f64;
            }
            offsets.start += step;
        }
        Ok(total_bytes as u64)
    }

    /// Returns `None` if `work` fails because the topic was deleted.
    pub(super) async fn unless_deleted<T>(
        self,
        work: LocalBoxFuture<'_, Result<T, Error>>,
    ) -> Result<Option<T>, Error> {
        match work.await {
            Err(Error::Cluster(error)) if error.kind() == ErrorKind::NotFound => {
                let confirm = async || if self.is_deleted().await { Ok(None) } else { Err(not_yet(&error.summary())) };
                patiently(self.cluster, confirm).await
            }
            Err(Error::Truncated { .. }) if self.naming == Naming::Name && self.is_deleted().await => Ok(None),
            result => result.map(Some),
        }
    }

    /// Returns the error for a log that no longer has the copied records.
    pub(super) fn truncated(self) -> Error {
        match self.naming {
            Naming::NameOnly => Error::Replaced { partition: self.name() },
            _ => Error::Truncated { partition: self.name() },
        }
    }

    /// Returns whether the metadata has the topic, with the same ID if it had one.
    pub(super) async fn is_listed(self) -> Result<bool, Error> {
        match self.cluster.topic(&self.topic.name).await {
            Err(ClusterError::UnknownTopic(_)) => Ok(false),
            found => Ok(found?.id == self.topic_id() || self.naming == Naming::NameOnly),
        }
    }

    async fn is_deleted(self) -> bool {
        matches!(self.is_listed().await, Ok(false))
    }

    fn topic_id(self) -> Uuid {
        Uuid::from_bytes(u128::from_str_radix(&self.topic.id, 16).unwrap_or_default().to_be_bytes())
    }
}
