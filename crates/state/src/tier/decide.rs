//! The metadata leader's decision on a change that the leader of a partition asks for.

use alloc::vec::Vec;

use super::{Root, TierRecord, TieredSegment, is_enabled};
use crate::ids::{LeaderEpoch, LogId, Offset, TopicId};
use crate::metadata::record::Record;
use crate::metadata::{Controller, Decision};
use crate::partition::epochs::EpochStart;
use crate::rule::{Rule, upheld};

/// A request of the leader of a partition. It may be repeated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Change {
    pub log: LogId,
    pub leader_epoch: LeaderEpoch,
    pub action: Action,
}

/// See [`Change`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Action {
    /// Gives the topic a generation, which uploads need for their names.
    Open,
    /// Commits an upload, all of whose objects the store has confirmed.
    Append { generation: u64, store_id: u64, segment: TieredSegment, epochs: Vec<EpochStart> },
    /// Deletes the records before an offset that is not above the high watermark.
    DeleteBefore(Offset),
}

/// The result of an attempt to change a tiered log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    /// The attempt failed before the change was sent.
    NotSent,
    Committed,
    Refused,
    /// The change may still be committed.
    Unanswered,
}

impl Outcome {
    /// Returns whether the uploader may delete its objects. Otherwise they are left to the [collector](super::collect).
    pub fn frees_objects(self) -> bool {
        self == Outcome::NotSent || (self == Outcome::Unanswered && !upheld(Rule::UnansweredCommitsKeepObjects))
    }
}

impl Controller {
    /// Decides a change at `next_offset` of the metadata log.
    pub fn alter_tier(&self, change: &Change, next_offset: Offset) -> Decision<Outcome> {
        let records = self.tier_records(change, next_offset);
        let reply = if records.is_some() { Outcome::Committed } else { Outcome::Refused };
        Decision { records: records.into_iter().flatten().map(Record::Tier).collect(), reply }
    }

    fn tier_records(&self, change: &Change, next_offset: Offset) -> Option<Vec<TierRecord>> {
        let (log, catalog) = (change.log, self.image().tier());
        let topic = self.image().topic_by_id(log.topic).filter(|topic| is_enabled(&topic.configs))?;
        if topic.partitions.get(&log.partition)?.leader_epoch != change.leader_epoch && upheld(Rule::UploadsAreFenced) {
            return None;
        }
        let tiered = catalog.log(log).cloned().unwrap_or_default();
        let mut records = self.open_tiered_topic(topic.id, next_offset);
        match change.action {
            Action::DeleteBefore(offset) if offset > tiered.start_offset() => {
                records.push(TierRecord::Start { log, offset });
            }
            Action::Append { generation, store_id, segment, ref epochs } if !tiered.contains(segment.id) => {
                let root = catalog.root()?;
                let is_outdated =
                    catalog.generation(topic.id)? != generation && upheld(Rule::UploadsNameTheirGeneration);
                let overlaps = segment.id.base_offset < tiered.end_offset() && upheld(Rule::TieredOffsetsOnlyGrow);
                let is_elsewhere =
                    root.store_id != store_id && catalog.has_segments() && upheld(Rule::OneStorePerCluster);
                if is_outdated || overlaps || is_elsewhere {
                    return None;
                }
                records
                    .extend((root.store_id != store_id).then(|| TierRecord::Root(Root { store_id, ..root.clone() })));
                records.push(TierRecord::Segment { log, segment, epochs: epochs.clone() });
            }
            Action::Open | Action::DeleteBefore(_) | Action::Append { .. } => {}
        }
        Some(records)
    }

    fn open_tiered_topic(&self, topic: TopicId, next_offset: Offset) -> Vec<TierRecord> {
        let catalog = self.image().tier();
        if catalog.generation(topic).is_some() {
            return Vec::new();
        }
        let directory = self.image().cluster_id().unwrap_or_default().into();
        // Promotions without a root count too: the former leaders have the same directory and may still run.
        let owner_epoch = self.image().succession().len().saturating_sub(1) as u32;
        let root = catalog.root().cloned().unwrap_or(Root { directory, owner_epoch, ..Root::default() });
        // The offset keeps generations growing over a downgrade, which forgets the root.
        let generation = root.last_generation.saturating_add(1).max(next_offset.unsigned_abs());
        Vec::from([
            TierRecord::Root(Root { last_generation: generation, ..root }),
            TierRecord::Topic { topic, generation },
        ])
    }
}
