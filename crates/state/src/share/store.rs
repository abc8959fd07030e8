//! One shard of the share coordinator: the progress of the groups in one partition of `__share_group_state`.
//!
//! Each record holds the whole state of one share partition, so compaction keeps one record for each. The driver asks
//! for a decision, appends and applies it, and answers with the stored entry when the log is committed. A leader whose
//! [`Epochs`] differ from those in the answer is fenced.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;

use super::Progress;
use crate::ids::{LeaderEpoch, LogId, Offset, TopicId};
use crate::metadata::Image;

/// The right to write the progress of a share partition.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub struct Epochs {
    /// Changes when the progress is created or reset.
    pub state: i32,
    /// The newest leadership of the partition that has claimed the progress.
    pub leader: LeaderEpoch,
}

/// The stored state of one share partition.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Entry {
    pub epochs: Epochs,
    pub progress: Progress,
    /// The start offset is still the one that `share.auto.offset.reset` chose, and no delivery has ended.
    pub is_initial: bool,
    /// The number of partitions that the topic had when the group first read it. `None` in entries of version 0.7.
    pub first_partition_count: Option<i32>,
}

/// The last election that may have lost committed records of a partition. New records take their offsets.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct UncleanElection {
    pub leader_epoch: LeaderEpoch,
    /// The end of the earlier epochs in the leader's log.
    pub offset: Offset,
}

impl Image {
    /// Returns the epoch of the last [`UncleanElection`] of a partition, or 0. A mirror copies its lost records again, so other
    /// records take their offsets only from its opening on.
    pub fn epoch_of_reused_offsets(&self, log: LogId) -> LeaderEpoch {
        let unclean_epoch = self.partition(log.topic, log.partition).map_or(0, |partition| partition.unclean_epoch);
        match self.links().mirror(log.topic).filter(|_| unclean_epoch > 0) {
            None => unclean_epoch,
            Some(mirror) if mirror.phase.is_open() => {
                self.links().partition(log).opened_epoch.unwrap_or(0).max(unclean_epoch)
            }
            Some(_) => 0,
        }
    }
}

/// The coordinator's metadata of a partition.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub struct PartitionFacts {
    /// The present number of partitions of the topic.
    pub partition_count: i32,
    /// See [`Image::epoch_of_reused_offsets`].
    pub unclean_epoch: LeaderEpoch,
}

/// A request about one share partition.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Command {
    /// A leader reads the progress and fences earlier leaders. `initial` is stored if there is no progress. A partition
    /// that was added after the group first read the topic starts at offset 0, also without `initial` (KAFKA-20742).
    /// Progress from before the `unclean` election goes back to its offset.
    Claim {
        leader_epoch: LeaderEpoch,
        unclean: Option<UncleanElection>,
        initial: Option<Progress>,
    },
    Write {
        epochs: Epochs,
        progress: Progress,
    },
    /// An operator replaces the progress.
    Reset(Progress),
    Delete,
}

/// A record of the log.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StateRecord {
    pub group_id: String,
    pub partition: LogId,
    /// `None` is a tombstone.
    pub entry: Option<Entry>,
}

/// The entries by group and partition.
#[derive(Default, PartialEq, Eq, Debug)]
pub struct ShareStore {
    groups: BTreeMap<String, BTreeMap<LogId, Entry>>,
}

impl ShareStore {
    /// Returns the record that carries out `command`, or `None` if the command is fenced or changes nothing.
    ///
    /// A new state epoch is taken from `log_end_offset`, so that it also differs from that of a deleted entry.
    pub fn decide(
        &self,
        group_id: &str,
        partition: LogId,
        command: &Command,
        log_end_offset: Offset,
        PartitionFacts { partition_count, unclean_epoch }: PartitionFacts,
    ) -> Option<StateRecord> {
        let known_count = self.first_partition_count(group_id, partition);
        let is_added = known_count.is_some_and(|count| partition.partition >= count);
        let first_partition_count = known_count.or(Some(partition_count.max(partition.partition.saturating_add(1))));
        let create = |progress: &Progress, leader, is_initial| Entry {
            epochs: Epochs { state: log_end_offset as i32 & i32::MAX, leader },
            progress: progress.clone(),
            is_initial,
            first_partition_count,
        };
        let stored = self.entry(group_id, partition);
        let entry = match (command, stored) {
            (Command::Claim { leader_epoch, .. }, None) if is_added => {
                Some(create(&Progress::new(0, Vec::new())?, *leader_epoch, true))
            }
            (Command::Claim { leader_epoch, initial, .. }, None) => {
                Some(create(initial.as_ref()?, *leader_epoch, true))
            }
            (Command::Claim { leader_epoch, unclean, .. }, Some(stored)) => {
                let progress = match unclean.filter(|unclean| stored.epochs.leader < unclean.leader_epoch) {
                    Some(unclean) => stored.progress.clone().truncated(unclean.offset),
                    None => stored.progress.clone(),
                };
                let epochs = Epochs { leader: stored.epochs.leader.max(*leader_epoch), ..stored.epochs };
                Some(Entry { epochs, progress, first_partition_count, ..*stored })
            }
            (Command::Write { epochs, progress }, Some(stored)) if *epochs == stored.epochs => {
                let progress = stored.progress.merged(progress);
                Some(Entry { epochs: *epochs, progress, is_initial: false, first_partition_count })
            }
            (Command::Write { .. }, _) => return None,
            // A reset names the present records, so no claim cuts it for an earlier election.
            (Command::Reset(progress), _) => Some(create(progress, unclean_epoch, false)),
            (Command::Delete, _) => None,
        };
        (entry.as_ref() != stored).then(|| StateRecord { group_id: group_id.into(), partition, entry })
    }

    fn first_partition_count(&self, group_id: &str, partition: LogId) -> Option<i32> {
        let of_topic = LogId { partition: 0, ..partition }..=LogId { partition: i32::MAX, ..partition };
        self.groups.get(group_id)?.range(of_topic).find_map(|(_, entry)| entry.first_partition_count)
    }

    /// Applies a record that is in the log.
    pub fn apply(&mut self, StateRecord { group_id, partition, entry }: StateRecord) {
        if let Some(entry) = entry {
            self.groups.entry(group_id).or_default().insert(partition, entry);
        } else if let Some(entries) = self.groups.get_mut(&group_id) {
            entries.remove(&partition);
            if entries.is_empty() {
                self.groups.remove(&group_id);
            }
        }
    }

    /// Returns the state of one share partition.
    pub fn entry(&self, group_id: &str, partition: LogId) -> Option<&Entry> {
        self.groups.get(group_id)?.get(&partition)
    }

    /// Returns the entries of one group.
    pub fn entries_of(&self, group_id: &str) -> BTreeMap<LogId, Entry> {
        self.groups.get(group_id).cloned().unwrap_or_default()
    }

    /// Returns each group with its entries.
    pub fn groups(&self) -> impl Iterator<Item = (&str, &BTreeMap<LogId, Entry>)> {
        self.groups.iter().map(|(group_id, entries)| (group_id.as_str(), entries))
    }

    /// Returns all entries, in the order of groups and partitions.
    pub fn entries(&self) -> impl Iterator<Item = (&str, LogId, &Entry)> {
        self.groups
            .iter()
            .flat_map(|(group_id, entries)| entries.iter().map(|(id, entry)| (group_id.as_str(), *id, entry)))
    }
}

/// Returns the entries that a claim would create for the added partitions that the group of `entries` has not read yet.
/// Their records are its jobs already. `partition_count` returns the present number of partitions of a topic.
pub fn unread_entries(
    entries: &BTreeMap<LogId, Entry>,
    partition_count: impl Fn(TopicId) -> i32,
) -> Vec<(LogId, Entry)> {
    let first_counts: BTreeMap<TopicId, i32> =
        entries.iter().rev().filter_map(|(id, entry)| Some((id.topic, entry.first_partition_count?))).collect();
    let mut unread = Vec::new();
    let Some(progress) = Progress::new(0, Vec::new()) else { return unread };
    for (topic, first_count) in first_counts {
        let added = (first_count..partition_count(topic)).map(|partition| LogId { topic, partition });
        let (epochs, first_partition_count) = (Epochs::default(), Some(first_count));
        let entry = Entry { epochs, progress: progress.clone(), is_initial: true, first_partition_count };
        unread.extend(added.filter(|id| !entries.contains_key(id)).map(|id| (id, entry.clone())));
    }
    unread
}

#[cfg(test)]
mod tests {
    use super::*;

    const PARTITION: LogId = LogId::METADATA;

    #[derive(Default)]
    struct Shard {
        store: ShareStore,
        log: Vec<StateRecord>,
        unclean_epoch: LeaderEpoch,
    }

    fn among(partition_count: i32) -> PartitionFacts {
        PartitionFacts { partition_count, unclean_epoch: 0 }
    }

    impl Shard {
        fn run(&mut self, command: Command) -> Option<(Epochs, Offset)> {
            let facts = PartitionFacts { unclean_epoch: self.unclean_epoch, ..among(1) };
            if let Some(record) = self.store.decide("g", PARTITION, &command, self.log.len() as i64, facts) {
                self.log.push(record.clone());
                self.store.apply(record.clone());
                let mut compacted = ShareStore::default();
                compacted.apply(record);
                assert_eq!(compacted, self.store, "the last record alone must restore the state");
            }
            self.store.entry("g", PARTITION).map(|entry| (entry.epochs, entry.progress.start_offset()))
        }

        fn claim(&mut self, leader_epoch: LeaderEpoch) -> Epochs {
            self.run(Command::Claim { leader_epoch, unclean: None, initial: Some(at(10)) }).unwrap().0
        }

        fn write(&mut self, epochs: Epochs, offset: Offset) -> Option<Offset> {
            self.run(Command::Write { epochs, progress: at(offset) }).map(|(_, offset)| offset)
        }
    }

    fn at(offset: Offset) -> Progress {
        Progress::new(offset, Vec::new()).unwrap()
    }

    #[test]
    fn a_new_leader_fences_the_old_one() {
        let mut shard = Shard::default();
        assert_eq!(shard.run(Command::Claim { leader_epoch: 1, unclean: None, initial: None }), None);
        let old = shard.claim(1);
        assert_eq!(shard.write(old, 20), Some(20));
        let new = shard.claim(2);
        assert_eq!((shard.claim(1), shard.write(old, 30)), (new, Some(20)));
        assert_eq!((shard.write(new, 40), shard.write(new, 35)), (Some(40), Some(40)));
        assert_eq!(shard.log.len(), 4);
    }

    #[test]
    fn progress_from_before_an_unclean_election_goes_back_once() {
        let claim = |shard: &mut Shard, leader_epoch, offset| {
            let unclean = Some(UncleanElection { leader_epoch: shard.unclean_epoch, offset });
            shard.run(Command::Claim { leader_epoch, unclean, initial: None }).unwrap()
        };
        let mut shard = Shard::default();
        let old = shard.claim(1);
        shard.write(old, 50);
        shard.unclean_epoch = 2;
        let (new, start_offset) = claim(&mut shard, 3, 20);
        assert_eq!((start_offset, shard.write(old, 50), shard.write(new, 30)), (20, Some(20), Some(30)));
        assert_eq!(claim(&mut shard, 4, 20).1, 30);
        shard.unclean_epoch = 5;
        assert_eq!(claim(&mut shard, 5, 40).1, 30, "the group was behind the loss");
        shard.unclean_epoch = 6;
        shard.run(Command::Reset(at(70)));
        assert_eq!(claim(&mut shard, 6, 0).1, 70, "a later reset stands");
    }

    #[test]
    fn only_partitions_that_were_added_after_the_first_read_start_at_0() {
        let start = |store: &mut ShareStore, group_id, partition, partition_count| {
            let (id, claim) = (
                LogId { partition, ..PARTITION },
                Command::Claim { leader_epoch: 0, unclean: None, initial: Some(at(10)) },
            );
            store
                .decide(group_id, id, &claim, 0, among(partition_count))
                .into_iter()
                .for_each(|record| store.apply(record));
            store.entry(group_id, id).unwrap().progress.start_offset()
        };
        let mut store = ShareStore::default();
        assert_eq!(
            [(1, 2), (3, 4), (0, 4), (2, 4)].map(|(index, count)| start(&mut store, "g", index, count)),
            [10, 0, 10, 0]
        );
        assert_eq!(start(&mut store, "later", 3, 4), 10);
        // An entry of version 0.7 gets the count with its next claim.
        let (partition, entry) = (LogId { partition: 3, ..PARTITION }, store.entries_of("later").into_values().next());
        let entry = entry.map(|entry| Entry { first_partition_count: None, ..entry });
        store.apply(StateRecord { group_id: "old".into(), partition, entry });
        assert_eq!([(3, 4), (0, 5), (4, 5)].map(|(index, count)| start(&mut store, "old", index, count)), [10, 10, 0]);
    }

    #[test]
    fn an_added_partition_has_a_position_before_its_first_fetch() {
        let mut store = ShareStore::default();
        let mut claim = |partition, initial, partition_count| {
            let (id, command) =
                (LogId { partition, ..PARTITION }, Command::Claim { leader_epoch: 0, unclean: None, initial });
            let record = store.decide("g", id, &command, 0, among(partition_count)).unwrap();
            store.apply(record);
            let unread = unread_entries(&store.entries_of("g"), |_| 4);
            Vec::from_iter(unread.iter().map(|(id, entry)| (id.partition, entry.progress.start_offset())))
        };
        assert_eq!(claim(0, Some(at(10)), 2), [(2, 0), (3, 0)]);
        assert_eq!(claim(2, None, 4), [(3, 0)]);
    }

    #[test]
    fn a_late_write_undoes_neither_a_reset_nor_a_deletion() {
        let mut shard = Shard::default();
        let first = shard.claim(0);
        shard.run(Command::Reset(at(3)));
        assert_eq!(shard.write(first, 20), Some(3));
        let second = shard.claim(0);
        shard.run(Command::Delete);
        assert_eq!(shard.write(second, 20), None);
        shard.claim(0);
        assert_eq!((shard.write(first, 20), shard.write(second, 20)), (Some(10), Some(10)));
    }
}
