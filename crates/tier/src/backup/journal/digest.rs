//! A digest: the parts, offsets and markers of the entries between two full ones.
//!
//! A restore needs all markers before its first record. Digests give them without a request for each entry.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{PartName, StoredEntry};

#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Digest {
    /// The checksum of the full entry before them.
    pub previous: String,
    /// The number, the length of the line, and the parts of each entry.
    pub(super) parts: Vec<(u64, u64, Vec<PartName>)>,
    /// By the ID of the topic.
    pub topics: BTreeMap<String, TopicDigest>,
}

#[derive(Clone, Default, Serialize, Deserialize)]
pub struct TopicDigest {
    /// The entries with records of the topic.
    pub numbers: Vec<u64>,
    /// By the index of the partition.
    pub logs: BTreeMap<i32, LogDigest>,
}

#[derive(Clone, Default, Serialize, Deserialize)]
pub struct LogDigest {
    /// The parts have the batches from here to the end without a hole.
    pub from_offset: i64,
    pub end_offset: i64,
    /// By producer, the offset and result of the last marker in each run with one result.
    pub markers: BTreeMap<i64, Vec<(i64, bool)>>,
}

impl Digest {
    /// Adds the next entry. A full one begins a new digest.
    pub fn add(&mut self, stored: &StoredEntry) {
        let (entry, number) = (&stored.entry, stored.entry.head.number);
        if entry.is_full() {
            *self = Digest { previous: stored.checksum.clone(), ..Digest::default() };
            return;
        }
        self.parts.push((number, stored.line_bytes, entry.parts.clone()));
        for (id, changes) in &entry.logs {
            let topic = self.topics.entry(id.clone()).or_default();
            topic.numbers.extend(changes.iter().any(|change| change.end_offset > change.from_offset).then_some(number));
            for change in changes {
                let log = topic.logs.entry(change.index).or_default();
                if change.from_offset > log.end_offset {
                    log.from_offset = change.from_offset;
                }
                log.end_offset = log.end_offset.max(change.end_offset);
                for (producer_id, offset, is_commit) in &change.markers {
                    let markers = log.markers.entry(*producer_id).or_default();
                    markers.pop_if(|(_, was_commit)| *was_commit == *is_commit);
                    markers.push((*offset, *is_commit));
                }
            }
        }
    }
}
