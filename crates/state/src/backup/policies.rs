//! Chooses the backups that a rotation keeps around a change of `cleanup.policy`, which may be a mistake.
//!
//! The last backup under the old policy stays. The cleanup may begin only later, so for each partition the last one that has all
//! records of its successor stays too. So does the one that shows a cleanup, because later ones may no longer have those offsets.
//! The last backup of a topic also proves the change, once the topic is deleted.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use crate::rule::{Rule, upheld};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Cleanup {
    Compaction,
    Retention,
}

impl Cleanup {
    pub const ALL: [Cleanup; 2] = [Cleanup::Compaction, Cleanup::Retention];

    /// Returns its word in `cleanup.policy`.
    pub fn word(self) -> &'static str {
        if self == Cleanup::Compaction { "compact" } else { "delete" }
    }
}

/// A cleanup that a topic has had since the backup with this index.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Change {
    pub index: usize,
    pub cleanup: Cleanup,
}

/// A topic in one backup.
#[derive(Debug, Clone)]
pub struct SavedTopic {
    /// The index of the backup. Later backups have higher ones.
    pub index: usize,
    /// `None` in the backup of an early version, which has no policy.
    pub cleanups: Option<BTreeSet<Cleanup>>,
    pub partitions: usize,
    pub has_had_records: bool,
}

/// A partition from which a cleanup may have removed records between two backups.
#[derive(Debug, Clone, Copy)]
pub struct Doubt {
    pub cleanup: Cleanup,
    pub partition: usize,
    /// The cleanup is pending there, so a damaged chunk may hide its work.
    pub is_expected: bool,
}

/// By partition, whether it is certain that a cleanup has removed records. Partitions that have lost none are absent.
pub type Cleaned = BTreeMap<usize, bool>;

/// The backups of one topic so far.
#[derive(Debug)]
pub struct PolicyHistory {
    last: SavedTopic,
    /// By cleanup, its last change, and the partitions in which it has shown since the first backup after that.
    pending: BTreeMap<Cleanup, (Change, BTreeSet<usize>)>,
}

impl SavedTopic {
    fn has(&self, cleanup: Cleanup) -> Option<bool> {
        self.cleanups.as_ref().map(|cleanups| cleanups.contains(&cleanup))
    }
}

impl PolicyHistory {
    pub fn new(first: SavedTopic) -> PolicyHistory {
        PolicyHistory { last: first, pending: BTreeMap::new() }
    }

    /// Returns the index of the last backup.
    pub fn index(&self) -> usize {
        self.last.index
    }

    /// Returns the pending cleanups. If the last backup `is_expired`, it adds those that a policy may have had only until the next.
    pub fn doubts(&self, is_expired: bool) -> impl Iterator<Item = Doubt> {
        Cleanup::ALL.into_iter().flat_map(move |cleanup| {
            let may_be_unseen =
                is_expired && self.last.has(cleanup) == Some(false) && upheld(Rule::UnseenPoliciesKeepBackups);
            (0..self.last.partitions).filter_map(move |partition| {
                let is_expected = self.pending.get(&cleanup).is_some_and(|(_, done)| !done.contains(&partition));
                (is_expected || may_be_unseen).then_some(Doubt { cleanup, partition, is_expected })
            })
        })
    }

    /// Takes the next backup, and the answers to the [doubts](Self::doubts). Returns the backups that stay, each with its reason.
    pub fn advance(&mut self, next: SavedTopic, mut cleaned: impl FnMut(Cleanup) -> Cleaned) -> Vec<(usize, Change)> {
        let (mut kept, before) = (Vec::new(), self.last.index);
        let mut keep = |change: Change, shows_loss: bool| {
            kept.push((before, change));
            kept.extend((shows_loss && upheld(Rule::CleanupsKeepTheirProof)).then_some((next.index, change)));
        };
        for cleanup in Cleanup::ALL {
            let cleaned = cleaned(cleanup);
            if let Some((change, done)) = self.pending.get_mut(&cleanup)
                && cleaned.keys().any(|partition| !done.contains(partition))
                && upheld(Rule::LateCleanupsKeepBackups)
            {
                keep(*change, true);
                done.extend(cleaned.iter().filter_map(|(partition, is_certain)| is_certain.then_some(partition)));
            }
            let is_set = next.has(cleanup) == Some(true) && next.has_had_records;
            let may_begin = !cleaned.is_empty() || (is_set && upheld(Rule::NewPoliciesKeepBackups));
            if may_begin && self.last.has(cleanup) == Some(false) {
                let change = Change { index: before, cleanup };
                keep(change, !cleaned.is_empty());
                self.pending.insert(cleanup, (change, BTreeSet::new()));
            }
        }
        self.last = next;
        kept
    }

    /// Returns the reasons for which the last backup stays.
    pub fn finish(&self) -> impl Iterator<Item = (usize, Change)> {
        let is_open = |done: &BTreeSet<usize>| done.len() < self.last.partitions;
        let pending = self.pending.values().filter(move |(_, done)| is_open(done));
        let pending = pending.filter(|_| upheld(Rule::DeletedTopicsKeepTheirChange));
        pending.map(|(change, _)| (self.last.index, *change))
    }
}
