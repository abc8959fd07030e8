//! The places of the records to send, in an order that depends only on these records. So one number says how far a request has
//! come, and any node can continue it.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use chronik_client::records::Record;
use chronik_query::{Extent, Hit, PartitionId};
use hyper::StatusCode;
use serde::{Deserialize, Serialize};

use crate::api::Problem;

const RECORDS_MAX: usize = 1_000_000;
/// The records that are in memory together. A larger record is a chunk of its own.
const CHUNK_RECORDS_MAX: usize = 10_000;
const CHUNK_BYTES_MAX: usize = 8 << 20;

pub(super) struct Plan {
    /// Sorted by partition.
    sources: Vec<Extent>,
    entries: Vec<Entry>,
    chunk_ends: Vec<usize>,
    /// The sum of the hashes of all records with their targets.
    digest: u64,
}

#[derive(Clone, Copy)]
pub(super) struct Entry {
    timestamp_ms: i64,
    source: u32,
    offset: i64,
    size_bytes: u32,
    /// The router's number for the topic.
    pub(super) target: u32,
    pub(super) partition: i32,
}

/// The time from which a query counts, and the resolved `from` and `to`.
#[derive(Clone, Copy, Deserialize, Serialize)]
pub(super) struct Times(pub(super) i64, pub(super) Option<i64>, pub(super) Option<i64>);

/// Lets a later request select the same records. It grants no right.
pub(super) struct Token {
    pub(super) times: Times,
    pub(super) digest: u64,
    /// The start and the end of the offsets, by topic and partition.
    offsets: BTreeMap<String, BTreeMap<i32, (i64, i64)>>,
}

impl Plan {
    pub(super) fn new(mut sources: Vec<Extent>) -> Plan {
        sources.sort_by(|left, right| left.partition.cmp(&right.partition));
        Plan { sources, entries: Vec::new(), chunk_ends: Vec::new(), digest: 0 }
    }

    /// Adds `hit`, which is to be written as `record` to a partition of `topic`.
    pub(super) fn add(
        &mut self,
        hit: &Hit,
        record: &Record<'_>,
        (target, partition): (u32, i32),
        topic: &str,
    ) -> Result<(), Problem> {
        if self.entries.len() == RECORDS_MAX {
            let detail = format!("the search has more than {RECORDS_MAX} hits");
            return Err(Problem::new(StatusCode::CONFLICT, "TOO_MANY_RECORDS", detail)
                .fix("divide it by time, or with `partition:0` or `offset:<1000000` in the query"));
        }
        let (timestamp_ms, offset, id) = (hit.place.timestamp, hit.place.offset, &hit.place.partition);
        let source = self.sources.binary_search_by(|extent| extent.partition.cmp(id)).map_err(|_| changed())?;
        let mut hasher = DefaultHasher::new();
        (self.sources[source].topic_id, id.partition, offset, topic, partition, record.key, record.value)
            .hash(&mut hasher);
        record.headers.iter().for_each(|header| (header.key, header.value).hash(&mut hasher));
        self.digest = self.digest.wrapping_add(hasher.finish());
        let (source, size_bytes) = (source as u32, hit.size_bytes() as u32);
        self.entries.push(Entry { timestamp_ms, source, offset, size_bytes, target, partition });
        Ok(())
    }

    /// Merges the sources by time, each in the order of its offsets. Within a chunk, the records of one target stand together.
    pub(super) fn order<'a>(&mut self, name_of: impl Fn(u32) -> &'a str) {
        self.entries.sort_unstable_by_key(|entry| (entry.source, entry.offset));
        for source in self.entries.chunk_by_mut(|left, right| left.source == right.source) {
            // Timestamps need not rise with offsets.
            let mut latest_ms = i64::MIN;
            for entry in source {
                latest_ms = latest_ms.max(entry.timestamp_ms);
                entry.timestamp_ms = latest_ms;
            }
        }
        self.entries.sort_unstable_by_key(Entry::rank);
        let mut start = 0;
        while start < self.entries.len() {
            let mut bytes = 0;
            let fitting = self.entries[start..].iter().take(CHUNK_RECORDS_MAX).take_while(|entry| {
                bytes += entry.size_bytes as usize;
                bytes <= CHUNK_BYTES_MAX
            });
            let end = start + fitting.count().max(1);
            self.entries[start..end].sort_by_key(|entry| (name_of(entry.target), entry.partition));
            self.chunk_ends.push(end);
            start = end;
        }
    }

    pub(super) fn count(&self) -> usize {
        self.entries.len()
    }

    /// Returns the number of records for each target and partition, without the first `skip`.
    pub(super) fn counts(&self, skip: usize) -> BTreeMap<(u32, i32), usize> {
        let mut counts = BTreeMap::new();
        for entry in &self.entries[skip..] {
            *counts.entry((entry.target, entry.partition)).or_insert(0) += 1;
        }
        counts
    }

    /// Returns the chunks without the first `skip` records.
    pub(super) fn chunks(&self, skip: usize) -> impl Iterator<Item = &[Entry]> {
        let mut start = skip;
        let ends = self.chunk_ends.iter().copied().filter(move |end| *end > skip);
        ends.map(move |end| &self.entries[std::mem::replace(&mut start, end)..end])
    }

    /// Returns the oldest `count` records of the first chunk.
    pub(super) fn first(&self, skip: usize, count: usize) -> Vec<Entry> {
        let mut entries = self.chunks(skip).next().unwrap_or_default().to_vec();
        entries.sort_unstable_by_key(Entry::rank);
        entries.truncate(count);
        entries
    }

    pub(super) fn source_of(&self, entry: &Entry) -> (PartitionId, i64) {
        (self.sources[entry.source as usize].partition.clone(), entry.offset)
    }

    /// Returns the smallest extents that have all of `entries`.
    pub(super) fn extents(&self, entries: &[Entry]) -> Vec<Extent> {
        let mut ranges = BTreeMap::<u32, (i64, i64)>::new();
        for entry in entries {
            let (first, last) = ranges.entry(entry.source).or_insert((entry.offset, entry.offset));
            (*first, *last) = (entry.offset.min(*first), entry.offset.max(*last));
        }
        let extents = ranges.into_iter().map(|(source, (first, last))| Extent {
            offsets: first..last + 1,
            ..self.sources[source as usize].clone()
        });
        extents.collect()
    }

    pub(super) fn token(&self, times: Times) -> Token {
        let mut token = Token { times, digest: self.digest, offsets: BTreeMap::new() };
        for Extent { partition: id, offsets, .. } in self.extents(&self.entries) {
            token.offsets.entry(id.topic.to_string()).or_default().insert(id.partition, (offsets.start, offsets.end));
        }
        token
    }
}

impl Entry {
    fn rank(&self) -> (i64, u32, i64) {
        (self.timestamp_ms, self.source, self.offset)
    }
}

impl Token {
    pub(super) fn encode(&self) -> String {
        let json = serde_json::to_vec(&(self.times, self.digest, &self.offsets));
        BASE64_URL_SAFE_NO_PAD.encode(json.expect("the keys are strings and numbers"))
    }

    pub(super) fn decode(text: &str) -> Result<Token, Problem> {
        let json = BASE64_URL_SAFE_NO_PAD.decode(text).unwrap_or_default();
        let damaged = |_| Problem::bad_request("the plan is damaged").fix("pass the plan of the preview unchanged");
        let (times, digest, offsets) = serde_json::from_slice(&json).map_err(damaged)?;
        Ok(Token { times, digest, offsets })
    }

    /// Returns the part of `extent` in which the plan has records.
    pub(super) fn narrow(&self, extent: Extent) -> Option<Extent> {
        let (start, end) = *self.offsets.get(&*extent.partition.topic)?.get(&extent.partition.partition)?;
        Some(Extent { offsets: start.max(extent.offsets.start)..end.min(extent.offsets.end), ..extent })
    }
}

pub(super) fn changed() -> Problem {
    let detail = "the records differ from the preview: some were deleted or can no longer be read, a target has new partitions, or the request is another one";
    Problem::new(StatusCode::CONFLICT, "PLAN_CHANGED", detail)
        .title("the preview is out of date")
        .fix("make a new preview; if some records were already sent, leave them out of the query")
}
