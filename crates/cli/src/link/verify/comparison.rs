//! Decides which records of two logs differ. Does no I/O.

use std::collections::HashMap;
use std::hash::{BuildHasher, Hash, Hasher, RandomState};
use std::sync::LazyLock;

use chronik_client::records::Record;

/// The differences of a topic that are named.
pub(super) const NAMED_MAX: usize = 5;

/// Its key is random, so no producer can choose two values with one hash.
static HASHER: LazyLock<RandomState> = LazyLock::new(RandomState::new);

/// A record, with hashes in the place of its bytes.
#[derive(Clone, Copy, Debug)]
pub(super) struct Digest {
    pub(super) offset: i64,
    timestamp_ms: i64,
    key: Option<u64>,
    value: Option<u64>,
    headers: u64,
}

impl Digest {
    pub(super) fn of(record: &Record<'_>) -> Digest {
        let mut headers = HASHER.build_hasher();
        record.headers.iter().for_each(|header| (header.key, header.value).hash(&mut headers));
        let [key, value] = [record.key, record.value].map(|bytes| bytes.map(|bytes| HASHER.hash_one(bytes)));
        Digest { offset: record.offset, timestamp_ms: record.timestamp_ms, key, value, headers: headers.finish() }
    }
}

/// The result of a comparison.
#[derive(Debug, Default)]
pub(super) struct Findings {
    pub(super) equal_records: u64,
    /// Those that compaction has removed from one side only.
    pub(super) compacted_records: u64,
    pub(super) differences: usize,
    /// The first differences, each as a sentence.
    pub(super) first: Vec<String>,
}

impl Findings {
    pub(super) fn differ(&mut self, text: impl FnOnce() -> String) {
        self.differences += 1;
        if self.first.len() < NAMED_MAX {
            self.first.push(text());
        }
    }

    pub(super) fn add(&mut self, other: Findings) {
        self.equal_records += other.equal_records;
        self.compacted_records += other.compacted_records;
        self.differences += other.differences;
        self.first.extend(other.first);
        self.first.truncate(NAMED_MAX);
    }
}

/// The side that has a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Holder {
    Copy,
    Source,
}

/// The comparison of one partition. It takes records in the order of their offsets.
pub(super) struct Comparison<'a> {
    partition: i32,
    /// Before this offset, compaction may have removed a record from one side.
    compacted_until: i64,
    /// By key: the records that only one side has, until a later record replaces them.
    doubtful: HashMap<u64, (i64, Holder)>,
    findings: &'a mut Findings,
}

impl<'a> Comparison<'a> {
    pub(super) fn new(partition: i32, compacted_until: i64, findings: &'a mut Findings) -> Comparison<'a> {
        Comparison { partition, compacted_until, doubtful: HashMap::new(), findings }
    }

    pub(super) fn doubtful(&self) -> usize {
        self.doubtful.len()
    }

    /// Takes an offset that both sides have.
    pub(super) fn both(&mut self, copy: Digest, source: Digest) {
        self.later(copy);
        let parts = [
            ("timestamp", copy.timestamp_ms != source.timestamp_ms),
            ("key", copy.key != source.key),
            ("value", copy.value != source.value),
            ("headers", copy.headers != source.headers),
        ];
        let differing: Vec<&str> = parts.into_iter().filter_map(|(name, differs)| differs.then_some(name)).collect();
        if differing.is_empty() {
            self.findings.equal_records += 1;
            return;
        }
        let partition = self.partition;
        self.findings.differ(|| {
            format!("partition {partition}, offset {}: the records differ in {}", copy.offset, differing.join(", "))
        });
    }

    /// Takes an offset that only one side has.
    pub(super) fn only(&mut self, holder: Holder, record: Digest) {
        if record.offset >= self.compacted_until {
            return self.lacks(record.offset, holder);
        }
        match (record.key, record.value) {
            (Some(key), Some(_)) => {
                self.later(record);
                self.doubtful.insert(key, (record.offset, holder));
            }
            (key, _) => {
                self.findings.compacted_records += 1;
                // A side that has a value and lacks its tombstone has missed the deletion.
                if key.and_then(|key| self.doubtful.get(&key)).is_some_and(|(_, earlier)| *earlier == holder) {
                    self.later(record);
                }
            }
        }
    }

    /// Takes a record of either side that follows all doubtful ones.
    pub(super) fn later(&mut self, record: Digest) {
        if record.key.is_some_and(|key| self.doubtful.remove(&key).is_some()) {
            self.findings.compacted_records += 1;
        }
    }

    /// Counts the doubtful records as differences: no later record has their keys.
    pub(super) fn settle(&mut self) {
        let mut left: Vec<_> = self.doubtful.drain().map(|(_, record)| record).collect();
        left.sort_unstable();
        left.into_iter().for_each(|(offset, holder)| self.lacks(offset, holder));
    }

    fn lacks(&mut self, offset: i64, holder: Holder) {
        let (partition, side) = (self.partition, if holder == Holder::Source { "the source" } else { "this cluster" });
        self.findings.differ(|| format!("partition {partition}, offset {offset}: only {side} has a record"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(offset: i64, key: &str, value: Option<&str>) -> Digest {
        Digest::of(&Record { offset, key: Some(key.as_bytes()), value: value.map(str::as_bytes), ..Record::default() })
    }

    fn differences(compacted_until: i64, steps: impl FnOnce(&mut Comparison<'_>)) -> Vec<String> {
        let mut findings = Findings::default();
        let mut comparison = Comparison::new(0, compacted_until, &mut findings);
        steps(&mut comparison);
        comparison.settle();
        findings.first
    }

    #[test]
    fn an_empty_value_is_not_a_tombstone() {
        let found = differences(0, |comparison| comparison.both(record(3, "a", Some("")), record(3, "a", None)));
        assert_eq!(found, ["partition 0, offset 3: the records differ in value"]);
    }

    #[test]
    fn compaction_explains_only_replaced_records_and_tombstones() {
        let steps = |comparison: &mut Comparison<'_>| {
            comparison.only(Holder::Copy, record(0, "replaced", Some("1")));
            comparison.only(Holder::Source, record(1, "lost", Some("1")));
            comparison.only(Holder::Copy, record(2, "deleted", Some("1")));
            comparison.only(Holder::Copy, record(3, "deleted", None));
            comparison.both(record(4, "replaced", Some("2")), record(4, "replaced", Some("2")));
        };
        assert_eq!(differences(5, steps), ["partition 0, offset 1: only the source has a record"]);
        assert_eq!(differences(0, steps).len(), 4);
    }

    #[test]
    fn a_copy_that_has_missed_a_tombstone_differs() {
        let found = differences(2, |comparison| {
            comparison.only(Holder::Copy, record(0, "a", Some("1")));
            comparison.only(Holder::Source, record(1, "a", None));
        });
        assert_eq!(found, ["partition 0, offset 0: only this cluster has a record"]);
    }
}
