//! Chooses the store of each replica, and the next step for a replica whose store is offline.

use alloc::collections::BTreeMap;

use super::{FIRST_STORE_ID, Ledger, StoreId};
use crate::ids::{BrokerId, LeaderEpoch, LogId, Offset};
use crate::metadata::offline::{ReplicaChange, ReplicaEvent};
use crate::metadata::record::NO_LEADER;
use crate::metadata::{Image, Partition};
use crate::rule::{Rule, upheld};

/// A store that is open and has not failed.
#[derive(Debug, Clone, Copy)]
pub struct OnlineStore {
    pub id: StoreId,
    /// Its number in this run of the node.
    pub index: u8,
    /// False for a `data_dir` that `data_dirs` does not list.
    pub takes_replicas: bool,
    /// It gets a replica only if no other store can (`cordoned.log.dirs`, KIP-1066).
    pub is_cordoned: bool,
    pub is_full: bool,
    pub free_bytes: u64,
}

/// The state in which a node has to keep a replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    /// It takes its role, with its log in the store of this index.
    Open(u8),
    /// It has no role and reports to no election. The node asks for this change, if for any.
    Closed(Option<ReplicaChange>),
}

impl Ledger {
    /// Chooses among the `copies` of a replica that a start has found, each with its last epoch and its end offset. The
    /// node deletes the others. Returns whether the ledger has to be saved.
    pub fn adopt(
        &mut self,
        log: LogId,
        partition: &Partition,
        own: BrokerId,
        copies: &[(StoreId, (Option<LeaderEpoch>, Offset))],
    ) -> bool {
        let placed = self.replicas.get(&log).copied();
        // A failed disk is back before the rebuild has ended. Its copy is the last whole one if the others are lost next.
        // The start has a new broker epoch, so no confirmation of the rebuild can make the replica count later.
        let may_change = !partition.relies_on(own) && upheld(Rule::UnfinishedRebuildsGiveWay);
        // A store that returns from a stall brings no new broker epoch, so its copy replaces none.
        let may_replace = |id: &StoreId| placed.is_none_or(|placed| placed == *id) || !self.returned.contains(id);
        let longest =
            copies.iter().filter(|(id, _)| may_replace(id)).max_by_key(|(id, end)| (*end, Some(*id) == placed));
        let chosen = longest.filter(|_| placed.is_none() || may_change);
        chosen.is_some_and(|(id, _)| self.replicas.insert(log, *id) != Some(*id))
    }

    /// Chooses the latest of the `copies` of a replica, after the ledger may have lost a move. It keeps a store that is not `open`.
    pub fn adopt_latest(
        &mut self,
        log: LogId,
        open: &[StoreId],
        copies: &[(StoreId, (Option<LeaderEpoch>, Offset))],
    ) -> bool {
        let Some(placed) = self.replicas.get_mut(&log).filter(|placed| open.contains(placed)) else { return false };
        let latest = copies.iter().max_by_key(|(id, end)| (*end, id == placed)).map_or(*placed, |(id, _)| *id);
        core::mem::replace(placed, latest) != latest
    }

    /// Gives a store to those of `logs` that are new, or may be rebuilt. Returns whether the ledger has to be saved.
    pub fn place(&mut self, image: &Image, own: BrokerId, logs: &[LogId], online: &[OnlineStore]) -> bool {
        let (mut totals, mut of_topics, mut has_changed) = (None, BTreeMap::new(), false);
        for log in logs {
            let partition = image.partition(log.topic, log.partition).filter(|held| held.replicas.contains(&own));
            if !partition.is_some_and(|partition| self.needs_store(*log, partition, own, online)) {
                continue;
            }
            let totals = totals.get_or_insert_with(|| count(self.replicas.iter()));
            let topic = LogId { partition: 0, ..*log }..=LogId { partition: i32::MAX, ..*log };
            let of_topic = of_topics.entry(log.topic).or_insert_with(|| count(self.replicas.range(topic)));
            // A replica that is rebuilt or moves here brings its records, so space counts more than the spread of its topic.
            let moving = partition.and_then(|partition| partition.moving.as_deref());
            let has_records = self.replicas.contains_key(log) || moving.is_some_and(|it| it.adding.contains(&own));
            let load = |store: &&OnlineStore| {
                let [of_topic, total] =
                    [&*of_topic, &*totals].map(|counts| counts.get(&store.id).copied().unwrap_or(0));
                // New replicas take no space yet, so the free space alone would send all small topics to one disk.
                (
                    store.is_cordoned,
                    store.is_full,
                    if has_records { 0 } else { of_topic },
                    u64::MAX - store.free_bytes / (total + 1),
                )
            };
            // Below level 11 the node can go back to a version that knows only `data_dir`.
            let takes = |store: &&OnlineStore| {
                if image.is_level_11() { store.takes_replicas } else { store.id == FIRST_STORE_ID }
            };
            if let Some(store) = online.iter().filter(takes).min_by_key(load) {
                *of_topic.entry(store.id).or_default() += 1;
                *totals.entry(store.id).or_default() += 1;
                self.replicas.insert(*log, store.id);
                has_changed = true;
            }
        }
        has_changed && upheld(Rule::PlacementPrecedesRecords)
    }

    /// Returns the step for a replica, after [`Ledger::place`].
    pub fn step(&self, log: LogId, partition: &Partition, own: BrokerId, online: &[OnlineStore]) -> Step {
        let store = self.store_of(log, online);
        match (self.is_switching(log), store) {
            (true, Some(_)) if partition.leader != own && partition.offline.contains(&own) => Step::Closed(None),
            (true, Some(_)) => Step::closed(log, partition, Some(ReplicaEvent::Close)),
            (true, None) => Step::of(log, partition, own, None, false),
            (false, _) => {
                let has_target = online.iter().any(|store| store.takes_replicas) && !self.is_awaited(log);
                Step::of(log, partition, own, store, has_target)
            }
        }
    }

    /// Returns whether a store keeps its old copy of a replica that is being rebuilt in another one. That copy may be
    /// the last whole one if the other nodes are lost next, and the next start then chooses it.
    pub fn keeps_spare(&self, store: StoreId, partition: &Partition, own: BrokerId) -> bool {
        self.returned.contains(&store) && !partition.relies_on(own)
    }

    fn is_awaited(&self, log: LogId) -> bool {
        self.replicas.get(&log).is_some_and(|id| self.awaited.contains(id))
    }

    fn store_of(&self, log: LogId, online: &[OnlineStore]) -> Option<u8> {
        let id = self.replicas.get(&log)?;
        online.iter().find(|store| store.id == *id).map(|store| store.index)
    }

    fn needs_store(&self, log: LogId, partition: &Partition, own: BrokerId, online: &[OnlineStore]) -> bool {
        let is_released = !partition.relies_on(own) || !upheld(Rule::RebuildsAwaitTheRelease);
        let is_rebuilt =
            partition.offline.contains(&own) && is_released && partition.leader != NO_LEADER && !self.is_awaited(log);
        let starts_empty = is_rebuilt || partition.is_given_up_on(own) || !upheld(Rule::MissingStoreIsNoEmptyLog);
        !self.replicas.contains_key(&log) || starts_empty && self.store_of(log, online).is_none()
    }
}

impl Step {
    /// Returns the step for a replica in the online `store`, or in none. With `has_target` it could be rebuilt.
    ///
    /// A replica stays closed while its node sees it as offline. The node's image may be behind, and a replica that had
    /// rejoined meanwhile would be started empty when its new store fails too.
    pub fn of(log: LogId, partition: &Partition, own: BrokerId, store: Option<u8>, has_target: bool) -> Step {
        let was_closed = partition.trusts_end_of(own) && upheld(Rule::ClosedReplicasStillFail);
        let event = match (partition.offline.contains(&own), store) {
            (false, Some(index)) => return Step::Open(index),
            (true, Some(_)) => Some(ReplicaEvent::Return),
            (true, None) if partition.leader != own && !was_closed => {
                (has_target && partition.can_release(own)).then_some(ReplicaEvent::Release)
            }
            (_, None) => Some(ReplicaEvent::Fail),
        };
        Step::closed(log, partition, event)
    }

    fn closed(log: LogId, partition: &Partition, event: Option<ReplicaEvent>) -> Step {
        Step::Closed(event.map(|event| ReplicaChange { log, partition_epoch: partition.partition_epoch, event }))
    }
}

fn count<'a>(replicas: impl Iterator<Item = (&'a LogId, &'a StoreId)>) -> BTreeMap<StoreId, u64> {
    let mut counts = BTreeMap::new();
    replicas.for_each(|(_, id)| *counts.entry(*id).or_default() += 1);
    counts
}
