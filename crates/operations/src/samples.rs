//! Tells by samples of its records whether a partition is still the one that was copied. This replaces topic ids and leader
//! epochs where a source has none (ADR 0070).

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::ops::Range;

use chronik_client::messages::fetch_request::{FetchPartition, FetchTopic};
use chronik_client::messages::fetch_response::PartitionData;
use chronik_client::messages::{FetchRequest, FetchResponse};
use chronik_client::records::{BatchError, Batches, modernize};
use chronik_client::{Cluster, ErrorCode, OffsetQuery, To, message};

use crate::error::{OperationError, check, not_yet};
use crate::old_kafka::{DEBUGGING_REPLICA, FETCH_BY_NAME};

const SAMPLE_BYTES: i32 = 64 << 10;
const SAMPLE_RECORDS_MAX: usize = 1024;
const UNPACKED_BYTES_MAX: usize = 256 << 20;
/// A comparison begins so many offsets before the end of the copy, and multiplies that distance until it finds a common offset.
const DISTANCE: i64 = 16;
const SAMPLES_PER_DISTANCE: usize = 16;

/// The result of a comparison.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Likeness {
    Same,
    /// The logs differ at this offset, and perhaps before it.
    Differs(i64),
    /// Retention or compaction has left no offset with a record in both logs.
    Unknown,
}

/// A partition of a cluster.
#[derive(Clone, Copy)]
pub struct Log<'a> {
    pub cluster: &'a Cluster,
    pub topic: &'a str,
    pub partition: i32,
}

/// The digests of all records within `offsets`.
#[derive(Debug)]
pub struct Sample {
    offsets: Range<i64>,
    records: BTreeMap<i64, Digest>,
}

#[derive(Debug)]
struct Digest {
    hash: u64,
    /// It is no tombstone and belongs to no transaction, so a copy keeps it until its key gets another record.
    is_lasting: bool,
    /// It may be a marker or aborted, and then has a gap in a mirror.
    is_transactional: bool,
}

/// Compares the committed records of a copy with its source, as near to the end of the copy as both have records.
pub async fn compare(copy: Log<'_>, source: Log<'_>) -> Result<Likeness, OperationError> {
    let end = copy.offset(OffsetQuery::LATEST).await?;
    if let Some(source_end) = source.end_before(end).await? {
        return Ok(Likeness::Differs(source_end));
    }
    let start = copy.offset(OffsetQuery::EARLIEST).await?.max(source.offset(OffsetQuery::EARLIEST).await?);
    let (mut until, mut distance, mut foreign) = (end, DISTANCE, None);
    while until > start {
        let from = end.saturating_sub(distance).max(start);
        let (mut next, mut is_same) = (from, false);
        for _ in 0..SAMPLES_PER_DISTANCE {
            let (ours, theirs) = (copy.sample(next..until).await?, source.sample(next..until).await?);
            match ours.compare(&theirs) {
                Likeness::Same => is_same = true,
                Likeness::Unknown => foreign = foreign.or(ours.first_missing(&theirs)),
                differs => return Ok(differs),
            }
            next = ours.offsets.end.min(theirs.offsets.end);
            if next >= until {
                break;
            }
        }
        if is_same {
            return Ok(Likeness::Same);
        }
        (until, distance) = (from, distance.saturating_mul(DISTANCE));
    }
    // A source that has compacted the end of the copy away has also removed each record that the copy has compacted.
    Ok(foreign.map_or(Likeness::Unknown, Likeness::Differs))
}

/// Returns an offset at which only the copy has a record. It compares all records from `from` on, or else samples near the end.
///
/// The source must reach the end of the copy. A link stores the records of transactions as plain ones; the others are from before a
/// reversal.
pub async fn find_dropped(copy: Log<'_>, source: Log<'_>, from: Option<i64>) -> Result<Option<i64>, OperationError> {
    let mut until = copy.offset(OffsetQuery::LATEST).await?;
    let start = copy.offset(OffsetQuery::EARLIEST).await?.max(source.offset(OffsetQuery::EARLIEST).await?);
    let (starts, samples_max) = match from {
        Some(offset) => (vec![offset], usize::MAX),
        None => ([1, 2, 3].map(|power| until.saturating_sub(DISTANCE.pow(power))).into(), SAMPLES_PER_DISTANCE),
    };
    for from in starts.into_iter().map(|offset| offset.max(start)) {
        let mut next = from;
        for _ in 0..samples_max {
            if next >= until {
                break;
            }
            let (ours, theirs) = (copy.sample(next..until).await?, source.sample(next..until).await?);
            if let Some(offset) = theirs.first_lacked(&ours, |digest| !digest.is_transactional) {
                return Ok(Some(offset));
            }
            next = ours.offsets.end.min(theirs.offsets.end);
        }
        until = from;
    }
    Ok(None)
}

/// Returns a fetch without a session, whose response has at least the batch at `fetch_offset`.
pub fn request(topic: &str, partition: i32, fetch_offset: i64, max_bytes: i32) -> FetchRequest {
    let partitions = vec![message!(FetchPartition { partition, fetch_offset, partition_max_bytes: max_bytes })];
    let topics = vec![message!(FetchTopic { topic: topic.into(), partitions })];
    message!(FetchRequest { replica_id: DEBUGGING_REPLICA, max_wait_ms: 500, min_bytes: 1, max_bytes, topics })
}

/// Returns the partition in the response to a [`request`].
pub fn answer(response: &FetchResponse) -> Option<&PartitionData> {
    response.responses.first()?.partitions.first()
}

impl Log<'_> {
    /// Returns a sample of the last records; `None` if the log is empty.
    pub async fn last_sample(self) -> Result<Option<Sample>, OperationError> {
        let end = self.offset(OffsetQuery::LATEST).await?;
        let start = self.offset(OffsetQuery::EARLIEST).await?.max(end.saturating_sub(DISTANCE));
        if start < end { self.sample(start..end).await.map(Some) } else { Ok(None) }
    }

    /// Compares the log with an earlier sample of it.
    pub async fn compare_with(self, earlier: &Sample) -> Result<Likeness, OperationError> {
        if let Some(end) = self.end_before(earlier.offsets.end).await? {
            return Ok(Likeness::Differs(end));
        }
        let left = self.offset(OffsetQuery::EARLIEST).await?.max(earlier.offsets.start)..earlier.offsets.end;
        Ok(if left.is_empty() { Likeness::Unknown } else { earlier.compare(&self.sample(left).await?) })
    }

    /// Returns the end of the log if it lies before `offset`.
    async fn end_before(self, offset: i64) -> Result<Option<i64>, OperationError> {
        let high_watermark = self.offset(OffsetQuery::LATEST).await?;
        // The high watermark of a new leader may be behind its log.
        let is_short = high_watermark < offset && self.fetch(offset).await?.is_none();
        Ok(is_short.then_some(high_watermark))
    }

    /// Reads at least the first of `offsets`, which the log must have reached.
    async fn sample(self, offsets: Range<i64>) -> Result<Sample, OperationError> {
        let (name, start) = (self.name(), offsets.start);
        let records = self.fetch(start).await?.and_then(|found| found.records).unwrap_or_default();
        match modernize(&records).and_then(|batches| Sample::of(&batches, offsets)) {
            Ok(sample) if !sample.offsets.is_empty() => Ok(sample),
            Ok(_) => Err(not_yet(&format!("the leader of {name} returns no records at offset {start}"))),
            Err(error) => Err(not_yet(&format!("cannot compare the records of {name}: {error}"))),
        }
    }

    /// Returns `None` if the offset is out of range.
    async fn fetch(self, offset: i64) -> Result<Option<PartitionData>, OperationError> {
        let Log { cluster, topic, partition } = self;
        let code = |response: &FetchResponse| answer(response).map_or(response.error_code, |found| found.error_code);
        let request = request(topic, partition, offset, SAMPLE_BYTES);
        let response = cluster.ask(To::Leader { topic, partition }, &request, FETCH_BY_NAME, code).await?;
        if code(&response) == ErrorCode::OffsetOutOfRange.code() {
            return Ok(None);
        }
        check(&format!("read {} at offset {offset}", self.name()), code(&response), None)?;
        Ok(Some(answer(&response).cloned().unwrap_or_default()))
    }

    /// Asks the leader for one offset.
    pub async fn offset(self, query: OffsetQuery) -> Result<i64, OperationError> {
        let wanted = [((self.topic.to_owned(), self.partition), query)];
        let listed = self.cluster.offsets(wanted.into()).await.into_values().next().transpose()?;
        listed.and_then(|listed| listed.offset).ok_or_else(|| not_yet("a leader reports no offset"))
    }

    fn name(self) -> String {
        format!("{}-{}", self.topic, self.partition)
    }
}

impl Sample {
    fn of(batches: &[u8], wanted: Range<i64>) -> Result<Sample, BatchError> {
        let mut sample = Sample { offsets: wanted.start..wanted.start, records: BTreeMap::new() };
        for batch in Batches::new(batches) {
            if sample.offsets.end >= wanted.end {
                break;
            }
            let batch = batch?;
            sample.offsets.end = batch.next_offset().min(wanted.end);
            if batch.base_offset() >= wanted.end || batch.record_count() == 0 {
                continue;
            }
            let unpacked = batch.unpack_within(UNPACKED_BYTES_MAX)?;
            for record in batch.records(&unpacked) {
                let record = record?;
                if !wanted.contains(&record.offset) {
                    continue;
                }
                if sample.records.len() == SAMPLE_RECORDS_MAX {
                    sample.offsets.end = record.offset;
                    return Ok(sample);
                }
                let mut hasher = DefaultHasher::new();
                record.hash(&mut hasher);
                let is_transactional = batch.is_transactional();
                let is_lasting = record.value.is_some() && !is_transactional;
                sample.records.insert(record.offset, Digest { hash: hasher.finish(), is_lasting, is_transactional });
            }
        }
        Ok(sample)
    }

    fn compare(&self, other: &Sample) -> Likeness {
        let mut likeness = Likeness::Unknown;
        for (offset, ours) in &self.records {
            match other.records.get(offset) {
                Some(theirs) if theirs.hash != ours.hash => return Likeness::Differs(*offset),
                Some(_) => likeness = Likeness::Same,
                None => {}
            }
        }
        likeness
    }

    /// Returns the offset of the first lasting record of `other` that this log lacks.
    fn first_missing(&self, other: &Sample) -> Option<i64> {
        self.first_lacked(other, |digest| digest.is_lasting)
    }

    fn first_lacked(&self, other: &Sample, counts: fn(&Digest) -> bool) -> Option<i64> {
        let mut counted = other.records.iter().filter(|(_, digest)| counts(digest)).map(|(offset, _)| *offset);
        counted.find(|offset| self.offsets.contains(offset) && !self.records.contains_key(offset))
    }
}

#[cfg(test)]
mod tests {
    use chronik_client::records::{BatchBuilder, Compression, Record};

    use super::*;

    /// Takes the offset and the value of each record; an empty value is a tombstone.
    fn sample(records: &[(i64, &str)]) -> Sample {
        let batches = records.iter().flat_map(|(offset, value)| {
            let mut builder = BatchBuilder::default();
            builder.push(&Record { value: (!value.is_empty()).then_some(value.as_bytes()), ..Record::default() });
            let mut batch = builder.seal(Compression::None).finish(-1, -1, -1);
            batch[..8].copy_from_slice(&offset.to_be_bytes());
            batch
        });
        Sample::of(&batches.collect::<Vec<u8>>(), 0..10).unwrap()
    }

    #[test]
    fn only_offsets_with_a_record_in_both_logs_are_evidence() {
        let copy = sample(&[(1, "a"), (4, "b"), (5, "c")]);
        assert_eq!(copy.compare(&sample(&[(0, "x"), (4, "b")])), Likeness::Same);
        assert_eq!(copy.compare(&sample(&[(4, "b"), (5, "x")])), Likeness::Differs(5));
        assert_eq!(copy.compare(&sample(&[(2, "a"), (12, "c")])), Likeness::Unknown);
    }

    #[test]
    fn a_tombstone_and_a_record_beyond_the_sample_are_not_missing() {
        let copy = sample(&[(1, "a"), (5, "c")]);
        assert_eq!(copy.first_missing(&sample(&[(2, ""), (6, "x")])), None);
        assert_eq!(copy.first_missing(&sample(&[(2, ""), (3, "x")])), Some(3));
    }
}
