//! The part of the metadata image that lists the contents of the object store, and its records.

use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::{TieredLog, TieredSegment};
use crate::ids::{LogId, Offset, PartitionIndex, TopicId};
use crate::metadata::SharedMap;
use crate::metadata::record::Record;
use crate::partition::epochs::EpochStart;

/// One change of the [`Catalog`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TierRecord {
    /// Replaces the root.
    Root(Root),
    /// Forgets the segments of a topic. Later ones belong to `generation`; 0 means that tiering is switched off.
    Topic { topic: TopicId, generation: u64 },
    /// Appends a segment, with the leader epochs that begin in it.
    Segment { log: LogId, segment: TieredSegment, epochs: Vec<EpochStart> },
    /// Deletes the records before `offset`, in the store and on the replicas.
    Start { log: LogId, offset: Offset },
}

/// The place of a cluster in the store.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Root {
    /// The cluster id at the first use. A recovery does not change it.
    pub directory: String,
    /// The [id of the store](super::owner::Owner) that has the segments; 0 before the first one.
    pub store_id: u64,
    /// Counts recoveries and promotions, after each of which the former cluster may still run.
    pub owner_epoch: u32,
    /// The highest generation that a topic has had.
    pub last_generation: u64,
}

/// The tiered logs of all partitions.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Catalog {
    root: Option<Arc<Root>>,
    topics: SharedMap<TopicId, TieredTopic>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct TieredTopic {
    generation: u64,
    logs: SharedMap<PartitionIndex, Arc<TieredLog>>,
}

impl Catalog {
    /// Returns `None` if the cluster has never used tiering.
    pub fn root(&self) -> Option<&Root> {
        self.root.as_deref()
    }

    /// Returns the number that names the topic's directory until tiering is switched off or the topic is deleted.
    pub fn generation(&self, topic: TopicId) -> Option<u64> {
        self.topics.get(&topic).map(|topic| topic.generation)
    }

    /// Returns the number of topics that have a generation.
    pub fn topic_count(&self) -> usize {
        self.topics.len()
    }

    /// Returns `None` before the first upload or deletion.
    pub fn log(&self, id: LogId) -> Option<&Arc<TieredLog>> {
        self.topics.get(&id.topic)?.logs.get(&id.partition)
    }

    /// Returns whether the store has any committed segment.
    pub fn has_segments(&self) -> bool {
        self.topics.values().flat_map(|topic| topic.logs.values()).any(|log| log.segment_count() > 0)
    }

    /// Returns the record by which a recovered cluster or a promoted follower supersedes the former owner.
    pub(crate) fn next_owner(&self) -> Option<Record> {
        let root = self.root()?;
        Some(Record::Tier(TierRecord::Root(Root { owner_epoch: root.owner_epoch.saturating_add(1), ..root.clone() })))
    }

    /// Applies any record of the metadata log.
    pub(crate) fn apply(&mut self, record: &Record) {
        match record {
            Record::Tier(record) => self.apply_own(record),
            Record::RemoveTopic(removed) => _ = self.topics.remove(&removed.topic_id),
            _ if record.finalizes().is_some_and(|level| level < 5) => *self = Catalog::default(),
            _ => {}
        }
    }

    /// Appends the records that turn this catalog into `after`, once `records` are applied.
    pub(crate) fn records_towards(&self, after: &Catalog, records: &mut Vec<Record>) {
        let mut before = self.clone();
        records.iter().for_each(|record| before.apply(record));
        let mut own = Vec::from_iter(after.root().filter(|_| before.root != after.root).cloned().map(TierRecord::Root));
        let closed = before.topics.iter().filter(|(topic, _)| !after.topics.contains_key(*topic));
        own.extend(closed.map(|(topic, _)| TierRecord::Topic { topic: *topic, generation: 0 }));
        for (id, topic) in after.topics.iter() {
            let added = before.topics.get(id).map(|known| topic.records_since(*id, Some(known))).unwrap_or_default();
            added.iter().for_each(|record| before.apply_own(record));
            if before.topics.get(id) == Some(topic) {
                own.extend(added);
            } else {
                own.push(TierRecord::Topic { topic: *id, generation: topic.generation });
                own.extend(topic.records_since(*id, None));
            }
        }
        records.extend(own.into_iter().map(Record::Tier));
    }

    fn apply_own(&mut self, record: &TierRecord) {
        match record {
            TierRecord::Root(root) => self.root = Some(Arc::new(root.clone())),
            TierRecord::Topic { topic, generation: 0 } => _ = self.topics.remove(topic),
            TierRecord::Topic { topic, generation } => {
                self.topics.insert(*topic, TieredTopic { generation: *generation, logs: SharedMap::default() });
            }
            TierRecord::Segment { log, segment, epochs } => self.edit(*log, |log| log.push(*segment, epochs)),
            TierRecord::Start { log, offset } => self.edit(*log, |log| log.delete_before(*offset)),
        }
    }

    fn edit(&mut self, id: LogId, change: impl FnOnce(&mut TieredLog)) {
        let Some(topic) = self.topics.get_mut(&id.topic) else { return };
        let mut log = topic.logs.remove(&id.partition).unwrap_or_default();
        change(Arc::make_mut(&mut log));
        topic.logs.insert(id.partition, log);
    }
}

impl TieredTopic {
    fn records_since(&self, topic: TopicId, known: Option<&TieredTopic>) -> Vec<TierRecord> {
        let mut records = Vec::new();
        for (partition, tiered) in self.logs.iter() {
            let log = LogId { topic, partition: *partition };
            let known = known.and_then(|known| known.logs.get(partition));
            let mut from = known.map_or(0, |known| known.end_offset());
            let epochs = tiered.epochs().entries();
            let count_before = |offset| epochs.partition_point(|entry| entry.start_offset < offset);
            for segment in tiered.segments_from(from) {
                let epochs = epochs[count_before(from)..count_before(segment.end_offset)].to_vec();
                records.push(TierRecord::Segment { log, segment: *segment, epochs });
                from = segment.end_offset;
            }
            if known.is_none_or(|known| known.start_offset() != tiered.start_offset()) {
                records.push(TierRecord::Start { log, offset: tiered.start_offset() });
            }
        }
        records
    }
}
