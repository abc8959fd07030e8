//! Tells whether a replica could commit records as the leader, by the nodes' reports of their links and disks.
//!
//! The present leader is judged by the cuts that have lasted, and a candidate by all reported ones. So a candidate is
//! never fitter than it will be as the leader, and leadership does not move back and forth while the reports stay.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use crate::ids::{BrokerId, LogId, Offset, TimestampMs};
use crate::metadata::hearing::{Hearing, unheard};
use crate::metadata::record::BrokerRecord;
use crate::metadata::{Image, Partition};
use crate::rule::{Rule, upheld};

/// The replicas that have reported damaged records. They stay in sync where their partitions cannot spare them.
pub type DamagedReplicas = BTreeSet<(LogId, BrokerId)>;

/// The replicas that keep records which the object store has lost, each with the offset from which it keeps them.
pub type LastCopies = BTreeMap<(LogId, BrokerId), Offset>;

/// The offset in the report of a replica that knows of a loss, and has none of its records.
pub const KEEPS_NOTHING: Offset = Offset::MAX;
/// The offset of a stopped or returning replica, which may have any of them.
pub const MAY_KEEP_ANY: Offset = -1;

/// How well a replica can lead its partition, in ascending order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fitness {
    /// Its disk is full, or it reaches fewer replicas with free space than a commit needs.
    CannotCommit,
    /// It can commit, but most nodes do not hear it.
    Unheard,
    /// No report speaks against it.
    Fit,
}

/// The nodes' latest reports of their links and disks. The metadata leader keeps them in memory.
#[derive(Debug, Clone, Default)]
pub struct Conditions {
    hearing: BTreeMap<BrokerId, Hearing>,
    full: BTreeSet<BrokerId>,
    /// The replicas on the full disks of nodes that have several.
    full_replicas: BTreeMap<BrokerId, BTreeSet<LogId>>,
    /// The nodes whose followers take records even on a full disk, because half of its reserve is left.
    with_reserve: BTreeSet<BrokerId>,
    damaged: DamagedReplicas,
    last_copies: LastCopies,
    /// The nodes whose logs may have records that the object store has yet to show.
    unchecked: BTreeSet<BrokerId>,
    /// Those of these logs that are no replica any more.
    old_copies: BTreeSet<(LogId, BrokerId)>,
    /// The nodes that have said which of their replicas are damaged, if any.
    damage_reporters: BTreeSet<BrokerId>,
    /// The time since which the records of one active node do not reach another.
    cuts: BTreeMap<(BrokerId, BrokerId), TimestampMs>,
    /// The nodes that most others do not hear.
    unheard: Vec<BrokerId>,
    /// The cuts that have lasted.
    lasting: BTreeSet<(BrokerId, BrokerId)>,
    /// A lasting cut or a full disk has come or gone since leaders were last replaced.
    has_changed: bool,
}

impl Conditions {
    /// Notes the report in a heartbeat. A node of version 0.1 reports no `hearing`, and is silent on idle connections.
    pub fn note(&mut self, id: BrokerId, hearing: Option<Hearing>, is_full: bool) {
        match hearing {
            Some(hearing) => self.hearing.insert(id, hearing),
            None => self.hearing.remove(&id),
        };
        self.has_changed |= if is_full { self.full.insert(id) } else { self.full.remove(&id) };
    }

    /// Notes the replicas on the full disks of a node whose other disks take records.
    pub fn note_full_replicas(&mut self, id: BrokerId, logs: BTreeSet<LogId>) {
        self.has_changed |= self.full_replicas.remove(&id).unwrap_or_default() != logs;
        if !logs.is_empty() {
            self.full_replicas.insert(id, logs);
        }
    }

    /// Notes whether each full disk of a node still takes the records of followers. Call it after its other reports.
    pub fn note_reserve(&mut self, id: BrokerId, has_reserve: bool) {
        let has_reserve = has_reserve && self.full().any(|full| full == id);
        self.has_changed |= if has_reserve { self.with_reserve.insert(id) } else { self.with_reserve.remove(&id) };
    }

    /// Notes all replicas of a node that have damaged records.
    pub fn note_damaged(&mut self, id: BrokerId, logs: impl Iterator<Item = LogId>) {
        self.damaged.retain(|(_, node)| *node != id);
        self.damaged.extend(logs.map(|log| (log, id)));
        self.damage_reporters.insert(id);
    }

    /// Returns the active nodes whose damage is unknown, as in the first moments of a metadata leader.
    pub fn unreported<'a>(&'a self, image: &'a Image) -> impl Iterator<Item = BrokerId> {
        image.active_brokers().map(|broker| broker.id).filter(|id| !self.damage_reporters.contains(id))
    }

    /// Returns the damaged replicas by the last report of each node.
    pub fn damaged(&self) -> &DamagedReplicas {
        &self.damaged
    }

    /// Notes all replicas of a node that know of a loss in the object store.
    pub fn note_last_copies(&mut self, id: BrokerId, logs: impl Iterator<Item = (LogId, Offset)>) {
        self.last_copies.retain(|(_, node), _| *node != id);
        self.last_copies.extend(logs.map(|(log, offset)| ((log, id), offset)));
    }

    /// Notes whether the removal of a node has to wait for the checks of its logs.
    pub fn note_awaited_checks(&mut self, id: BrokerId, awaits_checks: bool) {
        _ = if awaits_checks { self.unchecked.insert(id) } else { self.unchecked.remove(&id) };
    }

    /// Notes all logs that a node keeps beyond its replicas, until the object store has shown their records.
    pub fn note_old_copies(&mut self, id: BrokerId, logs: impl Iterator<Item = LogId>) {
        self.old_copies.retain(|(_, node)| *node != id);
        self.old_copies.extend(logs.map(|log| (log, id)));
    }

    /// Returns the leaving nodes whose removal waits for those checks. A stopped one waits until it returns or its directory is retired.
    pub fn awaiting_checks(&self, image: &Image) -> BTreeSet<BrokerId> {
        let is_checking = |node: &BrokerRecord| !node.fenced && self.unchecked.contains(&node.id);
        let leaving = image.brokers().filter(|node| node.is_leaving());
        leaving.filter(|node| is_checking(node) || image.is_down_with_tiered_logs(node)).map(|node| node.id).collect()
    }

    /// Returns the reported last copies. In a partition with a known loss, it adds the replicas that cannot have checked their logs,
    /// and the nodes with old copies.
    pub fn last_copies(&self, image: &Image) -> LastCopies {
        let mut copies = LastCopies::new();
        let runs = |id: BrokerId| image.broker(id).is_some_and(|node| !node.fenced);
        let has_directory = |id: BrokerId| image.broker(id).is_some_and(|node| node.raft_id().is_some());
        for (&(log, id), &from) in &self.last_copies {
            let Some(partition) = image.partition(log.topic, log.partition) else { continue };
            // A stopped node may have been the only one to know of the loss.
            let is_deleted = image.tier().log(log).is_some_and(|tiered| from < tiered.start_offset());
            let is_kept = from == MAY_KEEP_ANY || (from != KEEPS_NOTHING && !is_deleted);
            if runs(id) || (is_kept && has_directory(id) && partition.replicas.contains(&id)) {
                // Also a replica in sync may keep more than its leader, as while the store refuses it.
                // If only a stopped node has reported, the loss may have ended, and no other will report it.
                let is_confirmed = runs(id);
                let has_checked = |id: BrokerId| {
                    let is_trusted =
                        !is_confirmed && (partition.in_sync.contains(&id) || partition.adding().contains(&id));
                    runs(id) && (is_trusted || self.last_copies.contains_key(&(log, id)))
                };
                // A new replica may have copied the records before the store lost them.
                let adding = partition.adding().iter().copied().filter(|id| runs(*id));
                let unchecked = partition.original().chain(adding).filter(|id| !has_checked(*id) && has_directory(*id));
                copies.extend(unchecked.map(|id| ((log, id), MAY_KEEP_ANY)));
                let keepers = self.old_copies.range((log, BrokerId::MIN)..=(log, BrokerId::MAX));
                let keepers = keepers.filter(|(_, id)| has_directory(*id) && !partition.replicas.contains(id));
                copies.extend(keepers.map(|old| (*old, MAY_KEEP_ANY)));
                copies.extend((runs(id) && from != KEEPS_NOTHING).then_some(((log, id), from)));
            }
        }
        copies
    }

    /// Brings the cuts up to date. A cut has lasted after `patience_ms`, within which the reports of all nodes arrive.
    pub fn review(&mut self, image: &Image, patience_ms: i64, now_ms: TimestampMs) {
        let counts = |id: &BrokerId| image.is_active(*id) && self.hearing.contains_key(id);
        let reported = self.hearing.iter().flat_map(|(to, hearing)| hearing.unheard.iter().map(|from| (*from, *to)));
        let cuts = reported.filter(|(from, to)| counts(from) && counts(to));
        self.cuts = cuts.map(|cut| (cut, self.cuts.get(&cut).copied().unwrap_or(now_ms))).collect();
        self.full.retain(|id| image.broker(*id).is_some());
        self.full_replicas.retain(|id, _| image.broker(*id).is_some());
        self.with_reserve.retain(|id| image.broker(*id).is_some());
        self.damaged.retain(|(_, id)| image.broker(*id).is_some());
        self.unheard.clear();
        if !self.cuts.is_empty() && upheld(Rule::UnheardLeadNothing) {
            self.unheard = unheard(&Vec::from_iter(image.active_brokers().map(|broker| broker.id)), &self.hearing);
        }
        let lasting = self.cuts.iter().filter(|(_, since_ms)| now_ms - **since_ms >= patience_ms);
        let before = core::mem::replace(&mut self.lasting, lasting.map(|(cut, _)| *cut).collect());
        self.has_changed |= before != self.lasting;
    }

    /// Returns the conditions for one call of `Controller::replace_unfit_leaders`; none if no node reports a fault.
    pub fn for_replacement(&mut self) -> Option<Conditions> {
        let conditions = self.has_faults().then(|| self.clone());
        self.has_changed = false;
        conditions
    }

    /// Returns the nodes to which no leadership is moved for balance: those with a full disk, those whose records do not
    /// reach a node that gets the records of others, and those that would have to give a partition back.
    pub fn avoided(&self, image: &Image) -> Vec<BrokerId> {
        let hears_others = |id: &BrokerId| self.hearing.get(id).is_some_and(|hearing| hearing.heard > 0);
        let unheard = self.cuts.keys().filter(|(_, to)| hears_others(to)).map(|(from, _)| from);
        let mut avoided = BTreeSet::from_iter(unheard.copied().chain(self.full()));
        for (log, partition) in image.partitions().take_while(|_| !self.cuts.is_empty()) {
            let present = self.of_candidate(image, log, partition, partition.leader);
            avoided
                .extend(partition.in_sync.iter().filter(|id| self.of_candidate(image, log, partition, **id) < present));
        }
        avoided.into_iter().collect()
    }

    /// Returns the links, as sender and receiver, on which no records arrive.
    pub fn cuts(&self) -> impl Iterator<Item = (BrokerId, BrokerId)> {
        self.cuts.keys().copied()
    }

    /// Returns the nodes that have too little free space to take records.
    pub fn full(&self) -> impl Iterator<Item = BrokerId> {
        self.full.iter().chain(self.full_replicas.keys()).copied()
    }

    pub(super) fn of_leader(&self, image: &Image, log: LogId, partition: &Partition) -> Fitness {
        self.fitness(image, log, partition, partition.leader, |to| self.lasting.contains(&(partition.leader, to)))
    }

    pub(super) fn of_candidate(&self, image: &Image, log: LogId, partition: &Partition, id: BrokerId) -> Fitness {
        self.fitness(image, log, partition, id, |to| self.cuts.contains_key(&(id, to)))
    }

    /// Returns whether the leader can commit its last records on all in-sync replicas, which a planned handover needs.
    pub(super) fn allow_handover(&self, log: LogId, partition: &Partition) -> bool {
        let mut followers = partition.in_sync.iter().filter(|id| **id != partition.leader);
        partition.in_sync.len() >= partition.required_in_sync()
            && followers.all(|id| !self.cuts.contains_key(&(partition.leader, *id)) && !self.is_full(*id, log))
    }

    pub(super) fn have_changed(&self) -> bool {
        self.has_changed
    }

    fn is_full(&self, id: BrokerId, log: LogId) -> bool {
        self.full.contains(&id) || self.full_replicas.get(&id).is_some_and(|logs| logs.contains(&log))
    }

    fn has_faults(&self) -> bool {
        !self.cuts.is_empty() || self.full().next().is_some()
    }

    fn fitness(
        &self,
        image: &Image,
        log: LogId,
        partition: &Partition,
        id: BrokerId,
        is_cut: impl Fn(BrokerId) -> bool,
    ) -> Fitness {
        if !self.has_faults() {
            return Fitness::Fit;
        }
        let is_cut = |to: BrokerId| is_cut(to) && upheld(Rule::CutOffLeadersGiveWay);
        let may_use_reserve = |node: BrokerId| node != id && self.with_reserve.contains(&node);
        let is_full = |node| self.is_full(node, log) && !may_use_reserve(node) && upheld(Rule::FullLeadersGiveWay);
        let confirms = |replica: BrokerId| image.is_online(partition, replica) && !is_full(replica) && !is_cut(replica);
        // As `Leader::counted_in_sync`: with quorum commit, the replicas from before a move or those after it commit.
        let commits_without = |others: &[BrokerId], is_majority_needed: bool| {
            let side = partition.replicas.iter().filter(|replica| !others.contains(replica));
            let copies = side.clone().filter(|replica| confirms(**replica)).count();
            copies >= partition.required_in_sync() && (2 * copies > side.count() || !is_majority_needed)
        };
        let commits = match partition.moving.as_deref().filter(|_| partition.quorum.is_wanted) {
            Some(moving) => commits_without(&moving.adding, true) || commits_without(&moving.removing, true),
            None => commits_without(&[], false),
        };
        if !confirms(id) || !commits {
            Fitness::CannotCommit
        } else if self.unheard.contains(&id) {
            Fitness::Unheard
        } else {
            Fitness::Fit
        }
    }
}
