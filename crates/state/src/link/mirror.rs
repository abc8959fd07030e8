//! The metadata of links: mirrors, their partitions, and the ACLs and quotas that links have created.

use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::access::acl::Acl;
use crate::access::quota::Entity;
use crate::clock::is_ahead;
use crate::ids::{LeaderEpoch, LogId, Offset, TimestampMs, TopicId};
use crate::metadata::SharedMap;
use crate::metadata::record::Record;
use crate::partition::epochs::EpochEnd;
use crate::rule::{Rule, upheld};

/// The topic of another cluster that a mirror copies.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Source {
    /// The name of the link in the configuration.
    pub link: String,
    pub cluster_id: String,
    pub topic: String,
    pub topic_id: TopicId,
}

/// A topic that is a mirror, or was one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Mirror {
    pub source: Source,
    pub phase: Phase,
    /// The start of the phase. It grows with each phase and across a reversal, so it tells which of two topics has opened last.
    pub since_ms: TimestampMs,
    /// Its source has ended its compaction. It lacks the removed records, which a restore of the source may bring back.
    pub was_compacted: bool,
    /// Its source was opened from this cluster, and has a copy of this cluster's schema registry.
    pub source_has_registry_copy: bool,
    /// Its source may have records whose schema IDs are not those of the copied registry.
    pub has_foreign_ids: bool,
    /// Its promotion was cancelled, and may have left the source read-only.
    pub may_have_closed_source: bool,
}

/// The stage in the life of a mirror.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Phase {
    Copying,
    Paused,
    /// It is copied, and opens when it is complete.
    Promoting,
    /// It accepts producers, and has all records of its source.
    Promoted,
    /// It accepts producers, and may lack records of its source.
    FailedOver,
}

impl Phase {
    /// In the order of their numbers in the metadata log.
    pub const ALL: [Phase; 5] = [Phase::Copying, Phase::Paused, Phase::Promoting, Phase::Promoted, Phase::FailedOver];

    /// Returns whether the topic is no mirror any more.
    pub fn is_open(self) -> bool {
        matches!(self, Phase::Promoted | Phase::FailedOver)
    }

    /// Returns whether its leaders fetch from the source.
    pub fn copies(self) -> bool {
        matches!(self, Phase::Copying | Phase::Promoting)
    }
}

/// From `start_offset` on, the leader of `leader_epoch` has appended batches that the source wrote in `source_epoch`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Mark {
    pub leader_epoch: LeaderEpoch,
    pub start_offset: Offset,
    /// −1 for batches without an epoch, which cannot be checked.
    pub source_epoch: LeaderEpoch,
    /// False if the source has only reached these offsets in that epoch, and may have written nothing in it.
    pub has_batches: bool,
}

impl Mark {
    /// Compares a copy that ends under this mark with the source's end of [`Mark::source_epoch`]. Returns an offset from which
    /// the two differ, or `None` if the source continues the copy.
    pub fn divergence(&self, end_offset: Offset, source: Option<EpochEnd>) -> Option<Offset> {
        let Some(source) = source else { return Some(self.start_offset) };
        if self.has_batches && source.epoch != self.source_epoch && upheld(Rule::SourceHasTheCopiedEpoch) {
            return Some(self.start_offset.min(source.end_offset));
        }
        (source.end_offset < end_offset && upheld(Rule::SourceReachesTheCopy)).then_some(source.end_offset)
    }
}

/// The records that `link reverse` has dropped: those from `offset` on that were written before `leader_epoch`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Cut {
    pub offset: Offset,
    pub leader_epoch: LeaderEpoch,
}

impl Cut {
    /// Returns the offset to which a replica truncates its log before it takes a role, if it still has such records.
    pub fn truncation(
        self,
        log: core::ops::Range<Offset>,
        epoch_at: impl FnOnce(Offset) -> Option<LeaderEpoch>,
    ) -> Option<Offset> {
        let first = self.offset.max(log.start);
        let is_old =
            || epoch_at(first).is_none_or(|epoch| epoch < self.leader_epoch) || !upheld(Rule::CutSparesNewRecords);
        (first < log.end && upheld(Rule::EveryReplicaCutsItsTail) && is_old()).then_some(first)
    }
}

/// The stored state of one partition of a mirror. The progress of the copy is the end of its log.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct MirrorPartition {
    /// Counts the changes, so that a late report changes nothing.
    pub revision: u64,
    /// The recent ones, oldest first.
    pub marks: Vec<Mark>,
    /// The source has other records than the copy from this offset on, or earlier. The copy stands still.
    pub diverged_at: Option<Offset>,
    /// The source was restored, or had diverged, and has not shown since that it continues the copy. It cannot once it has
    /// deleted all copied offsets: it then gives its log start as the end of each old epoch.
    pub is_doubted: bool,
    /// The copy has passed a gap of compaction, and may lack the later record that has caused it. A restore of the source may drop
    /// that record, and fill the gap. It is set from level 14 on.
    pub has_open_gaps: bool,
    /// The offsets that the source deleted before they were copied, since the last `link resume`.
    pub missed_offsets: i64,
    /// The end of the last run of such offsets.
    pub missed_until: Offset,
    /// The source may have removed tombstones before they were copied.
    pub is_stale: bool,
    /// At this time the copy was empty, or had reached the source's end. It has missed no tombstone from before. 0 before the
    /// first fetch.
    pub complete_ms: TimestampMs,
    /// The result of [`MirrorPartition::reached_ms`], if that differs from `complete_ms`.
    pub earlier_reached_ms: Option<TimestampMs>,
    /// The first leader epoch whose records come from producers. The epochs before it end at the opening offset.
    pub opened_epoch: Option<LeaderEpoch>,
    pub cut: Option<Cut>,
}

impl MirrorPartition {
    /// Ends the detail of a worse trouble of a stale copy, because `link resume` accepts both.
    pub const ALSO_STALE: &str = "; the copy may also have keys that the source has deleted";

    /// Stands for a time that has passed, and is earlier than any real one.
    pub const UNKNOWN_MS: TimestampMs = 1;

    /// Returns a time at which the source had no record that the copy lacks; 0 until the copy has reached an end of the source.
    pub fn reached_ms(&self) -> TimestampMs {
        self.earlier_reached_ms.unwrap_or(self.complete_ms)
    }

    /// Returns the partition with [`MirrorPartition::UNKNOWN_MS`] in place of its times that [are ahead](is_ahead).
    #[must_use]
    pub fn as_of(&self, now_ms: TimestampMs) -> MirrorPartition {
        let known = |time_ms| if is_ahead(time_ms, now_ms) { Self::UNKNOWN_MS } else { time_ms };
        let (complete_ms, earlier_reached_ms) = (known(self.complete_ms), self.earlier_reached_ms.map(known));
        MirrorPartition { complete_ms, earlier_reached_ms, ..self.clone() }
    }

    /// Returns the mark of the last batch of a log. `last_epoch` is that of the batch, if the log still has it.
    ///
    /// A leader may have committed marks whose batches never reached its successor, so marks of later leaders do not count.
    pub fn last_mark(&self, end_offset: Offset, last_epoch: Option<LeaderEpoch>) -> Option<Mark> {
        let last_epoch = last_epoch.filter(|_| upheld(Rule::MarksBelongToTheirLeader)).unwrap_or(LeaderEpoch::MAX);
        self.marks.iter().rev().find(|mark| mark.leader_epoch <= last_epoch && mark.start_offset < end_offset).copied()
    }
}

/// A change of [`Links`]. `None` removes the entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LinkRecord {
    Mirror {
        topic: TopicId,
        mirror: Option<Mirror>,
    },
    Partition {
        log: LogId,
        partition: Option<MirrorPartition>,
    },
    /// A link has created the ACL as a copy from the cluster with this id.
    Acl {
        acl: Acl,
        cluster_id: Option<String>,
    },
    /// The same for the quotas of an entity.
    Quota {
        entity: Entity,
        cluster_id: Option<String>,
    },
}

/// The part of the metadata that links keep.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Links {
    mirrors: SharedMap<TopicId, Arc<Mirror>>,
    partitions: SharedMap<LogId, Arc<MirrorPartition>>,
    pub(super) acls: SharedMap<Acl, Arc<str>>,
    pub(super) quotas: SharedMap<Entity, Arc<str>>,
}

impl Links {
    /// Returns the entry of a topic that is a mirror, or was one.
    pub fn mirror(&self, topic: TopicId) -> Option<&Arc<Mirror>> {
        self.mirrors.get(&topic)
    }

    /// Returns all such entries.
    pub fn mirrors(&self) -> impl Iterator<Item = (TopicId, &Arc<Mirror>)> {
        self.mirrors.iter().map(|(topic, mirror)| (*topic, mirror))
    }

    /// Returns the state of a partition, which is empty before its first fetch.
    pub fn partition(&self, log: LogId) -> &MirrorPartition {
        static NEW: MirrorPartition = MirrorPartition {
            revision: 0,
            marks: Vec::new(),
            diverged_at: None,
            missed_offsets: 0,
            missed_until: 0,
            is_doubted: false,
            has_open_gaps: false,
            is_stale: false,
            complete_ms: 0,
            earlier_reached_ms: None,
            opened_epoch: None,
            cut: None,
        };
        self.partitions.get(&log).map_or(&NEW, |partition| partition)
    }

    pub(crate) fn apply(&mut self, record: &Record) {
        match record {
            Record::Link(LinkRecord::Mirror { topic, mirror }) => {
                set(&mut self.mirrors, topic, mirror.clone().map(Arc::new));
            }
            Record::Link(LinkRecord::Partition { log, partition }) => {
                set(&mut self.partitions, log, partition.clone().map(Arc::new));
            }
            Record::Link(LinkRecord::Acl { acl, cluster_id }) => {
                set(&mut self.acls, acl, cluster_id.as_deref().map(Arc::from));
            }
            Record::Link(LinkRecord::Quota { entity, cluster_id }) => {
                set(&mut self.quotas, entity, cluster_id.as_deref().map(Arc::from));
            }
            Record::RemoveTopic(removed) if self.mirrors.remove(&removed.topic_id).is_some() => {
                let from = self.partitions.iter_from(&LogId { topic: removed.topic_id, partition: 0 });
                let logs: Vec<LogId> =
                    from.map(|(log, _)| *log).take_while(|log| log.topic == removed.topic_id).collect();
                logs.iter().for_each(|log| _ = self.partitions.remove(log));
            }
            _ => {}
        }
    }

    /// Appends the records that make these links equal to `after`.
    pub(crate) fn records_towards(&self, after: &Links, records: &mut Vec<Record>) {
        let mirrors = changes(&self.mirrors, &after.mirrors)
            .map(|(topic, mirror)| LinkRecord::Mirror { topic, mirror: mirror.cloned() });
        let partitions = changes(&self.partitions, &after.partitions)
            .map(|(log, partition)| LinkRecord::Partition { log, partition: partition.cloned() });
        let acls =
            changes(&self.acls, &after.acls).map(|(acl, id)| LinkRecord::Acl { acl, cluster_id: id.map(Into::into) });
        let quotas = changes(&self.quotas, &after.quotas)
            .map(|(entity, id)| LinkRecord::Quota { entity, cluster_id: id.map(Into::into) });
        records.extend(mirrors.chain(partitions).chain(acls).chain(quotas).map(Record::Link));
    }
}

fn set<K: Ord + Clone, V: Clone>(map: &mut SharedMap<K, V>, key: &K, value: Option<V>) {
    match value {
        Some(value) => map.insert(key.clone(), value),
        None => map.remove(key),
    };
}

fn changes<'a, K: Ord + Clone, V: PartialEq + ?Sized>(
    before: &'a SharedMap<K, Arc<V>>,
    after: &'a SharedMap<K, Arc<V>>,
) -> impl Iterator<Item = (K, Option<&'a V>)> {
    let removed = before.iter().filter(|(key, _)| !after.contains_key(*key)).map(|(key, _)| (key.clone(), None));
    let changed = after.iter().filter(|(key, value)| before.get(*key) != Some(*value));
    removed.chain(changed.map(|(key, value)| (key.clone(), Some(&**value))))
}
