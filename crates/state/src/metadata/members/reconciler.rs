//! Takes the next small step of all changes that the image describes.
//!
//! The plan and the timers are not stored. A new metadata leader plans again from the image, and each step is one entry
//! of the metadata log, so a stop or a crash can interrupt the work at any point.

use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::{LEVEL, Plan, PlannedMove};
use crate::ids::{BrokerId, LogId};
use crate::metadata::elect::Edit;
use crate::metadata::fitness::{DamagedReplicas, LastCopies, MAY_KEEP_ANY};
use crate::metadata::record::{BrokerRecord, MoveOriginRecord, NO_LEADER, RebalanceRecord, Record, Transition};
use crate::metadata::{Controller, Decision, Image, Partition};
use crate::rule::{Rule, upheld};

/// A node receives at most so many replicas at a time.
const INCOMING_REPLICAS_MAX: usize = 32;
/// A node starts to receive no further replica while those on their way have this size.
const INCOMING_BYTES_MAX: u64 = 256 << 20;
/// Records of moves in one step.
const STEP_RECORDS_MAX: usize = 2000;
/// Work that a plan has left undone is planned again after this time: a disk may have more room by then. Planning
/// takes longer with more partitions, so every ten of them add a millisecond.
const REPLAN_AFTER_MS: i64 = 5000;

/// The times for which a node may be fenced without consequences.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Timeouts {
    /// Until an observer takes its vote.
    pub replace_voter_ms: i64,
    /// Until its replicas are restored on other nodes; none for never.
    pub restore_copies_ms: Option<i64>,
}

/// The result of a step that belongs in the log of the node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Milestone {
    Joined(BrokerId),
    Replaced(BrokerId),
    Removed(BrokerId),
    /// Its replicas are restored on other nodes from now on.
    Away(BrokerId),
    /// It is back, and so will its replicas be.
    Returning(BrokerId),
    Returned(BrokerId),
    /// A rebalance has ended, with the topics that it moved.
    Rebalanced(Vec<Arc<str>>),
    /// The move of a partition is cancelled, because it would delete the last copy on this node.
    MoveCancelled(LogId, BrokerId),
}

/// The state of one node. Every node calls [`Reconciler::observe`], and the metadata leader also the rest.
#[derive(Debug, Clone)]
pub struct Reconciler {
    timeouts: Timeouts,
    /// A replacement changes the directory, and starts the time again.
    fenced_since_ms: BTreeMap<BrokerId, (Option<u64>, i64)>,
    execution: Option<Execution>,
    damaged: DamagedReplicas,
    last_copies: LastCopies,
    awaiting_checks: BTreeSet<BrokerId>,
}

#[derive(Debug, Clone)]
struct Execution {
    /// The plan without its moves.
    plan: Plan,
    planned_at_ms: i64,
    waiting: VecDeque<PlannedMove>,
    started: Vec<PlannedMove>,
    /// A partition has changed since the plan was made, so that its move was dropped or cancelled.
    is_incomplete: bool,
}

type Step = Decision<Option<Milestone>>;

impl Reconciler {
    pub fn new(timeouts: Timeouts) -> Self {
        let (damaged, last_copies, awaiting_checks) = Default::default();
        Reconciler {
            timeouts,
            fenced_since_ms: BTreeMap::new(),
            execution: None,
            damaged,
            last_copies,
            awaiting_checks,
        }
    }

    /// Notes since when nodes are fenced. `now_ms` is of a monotonic clock.
    pub fn observe(&mut self, image: &Image, now_ms: i64) {
        let since = |broker: &Arc<BrokerRecord>| {
            let known = self.fenced_since_ms.get(&broker.id).filter(|(directory, _)| *directory == broker.raft_id());
            (broker.id, known.copied().unwrap_or((broker.raft_id(), now_ms)))
        };
        self.fenced_since_ms = image.brokers().filter(|broker| broker.fenced).map(since).collect();
    }

    /// Takes the present reports of damage. A move that would keep only such replicas waits for their repair.
    pub fn note_damaged(&mut self, damaged: DamagedReplicas) {
        self.damaged = damaged;
    }

    /// Takes the present reports of last copies. A move that would delete one waits for its upload.
    pub fn note_last_copies(&mut self, last_copies: LastCopies) {
        self.last_copies = last_copies;
    }

    /// Takes the nodes that have yet to find the tiered records of their logs in the store. They stay members until then.
    pub fn note_awaiting_checks(&mut self, nodes: BTreeSet<BrokerId>) {
        self.awaiting_checks = nodes;
    }

    /// Returns the nodes whose votes go to observers.
    pub fn gone(&self, now_ms: i64) -> Vec<BrokerId> {
        let fenced = self.fenced_since_ms.keys().copied();
        fenced.filter(|id| self.is_fenced_for(*id, self.timeouts.replace_voter_ms, now_ms)).collect()
    }

    /// Returns whether the caller has to make a [`plan`](super::plan()) before the next step.
    pub fn needs_plan(&self, image: &Image, now_ms: i64) -> bool {
        let has_work = image.rebalance().is_active || image.brokers().any(|broker| moves_replicas(broker));
        has_work
            && self.current(image).is_none_or(|execution| {
                let is_old = now_ms - execution.planned_at_ms >= REPLAN_AFTER_MS + image.partition_count() as i64 / 10;
                // A complete rebalance is not planned twice: with growing partitions it might never end.
                let is_final = image.rebalance().is_active && execution.completes_rebalance();
                is_old && !is_final && (execution.waiting.is_empty() || image.own_moves().next().is_none())
            })
    }

    /// Carries out this plan from now on.
    pub fn set_plan(&mut self, mut plan: Plan, now_ms: i64) {
        let waiting = core::mem::take(&mut plan.moves).into();
        self.execution =
            Some(Execution { plan, planned_at_ms: now_ms, waiting, started: Vec::new(), is_incomplete: false });
    }

    /// Drops the plan, because this node does not lead the metadata or a step was not committed.
    pub fn forget_plan(&mut self) {
        self.execution = None;
    }

    /// Returns the part of the plan that has not been started, if the plan still fits the image.
    pub fn remaining(&self, image: &Image) -> Option<Plan> {
        let execution = self.current(image)?;
        Some(Plan { moves: execution.waiting.iter().cloned().collect(), ..execution.plan.clone() })
    }

    /// Decides the next step. `voters`: the Raft ids that vote, or none while a change of the Raft group is pending.
    pub fn step(&mut self, controller: &Controller, voters: Option<&[u64]>, avoided: &[BrokerId], now_ms: i64) -> Step {
        let image = controller.image();
        let plain = |records| Decision { records, reply: None };
        if image.chronik_version() < LEVEL {
            return plain(Vec::new());
        }
        self.observe(image, now_ms);
        if let Some(step) = self.last_copies.keys().find_map(|(log, _)| self.cancel_for_last_copy(image, *log)) {
            return step;
        }
        if let Some(execution) = self.execution.as_mut().filter(|execution| execution.waiting.is_empty()) {
            execution.is_incomplete |= execution.has_cancelled_move(image);
        }
        if let Some(step) = image.brokers().find_map(|broker| self.advance(image, broker, voters, now_ms)) {
            return with_preferred_leaders(controller, step, avoided);
        }
        if image.active_brokers().any(|broker| broker.is_leaving()) {
            let drained = controller.drain_leaders(avoided);
            if drained.reply > 0 {
                return plain(drained.records);
            }
        }
        if let Some(execution) = self.execution.as_mut().filter(|execution| execution.plan.fits(image)) {
            if !execution.waiting.is_empty() {
                return plain(execution.start_moves(image, &self.damaged, &self.last_copies));
            }
            if image.rebalance().is_active && execution.completes_rebalance() && image.own_moves().next().is_none() {
                self.execution = None;
                return with_preferred_leaders(controller, end_rebalance(image), avoided);
            }
        } else {
            self.execution = None;
        }
        plain(clean_up(image))
    }

    /// The store may lose records after a move has begun.
    fn cancel_for_last_copy(&self, image: &Image, log: LogId) -> Option<Step> {
        let partition = image.partition(log.topic, log.partition).filter(|partition| partition.moving.is_some())?;
        let id = partition.dropped_last_copy(log, &Vec::from_iter(partition.target()), &self.last_copies)?;
        // A running replica is about to report, and the move waits for that.
        if self.last_copies.get(&(log, id)) == Some(&MAY_KEEP_ANY) && image.is_active(id) {
            return None;
        }
        let mut edit = Edit::of(partition);
        let is_cancelled = partition.may_return(log, &self.damaged, &self.last_copies) && edit.call_off_move();
        let record = edit.into_record(log).filter(|_| is_cancelled)?;
        Some(Decision { records: Vec::from([record]), reply: Some(Milestone::MoveCancelled(log, id)) })
    }

    fn current(&self, image: &Image) -> Option<&Execution> {
        self.execution.as_ref().filter(|execution| execution.plan.fits(image))
    }

    fn is_fenced_for(&self, id: BrokerId, duration_ms: i64, now_ms: i64) -> bool {
        self.fenced_since_ms.get(&id).is_some_and(|(_, since_ms)| now_ms - since_ms >= duration_ms)
    }

    /// Returns the step that takes a node to its next transition, if that is due.
    fn advance(&self, image: &Image, broker: &BrokerRecord, voters: Option<&[u64]>, now_ms: i64) -> Option<Step> {
        let id = broker.id;
        let rebalance = Record::Rebalance(RebalanceRecord { is_active: true, ..image.rebalance() });
        let is_overdue =
            broker.fenced && self.timeouts.restore_copies_ms.is_some_and(|ms| self.is_fenced_for(id, ms, now_ms));
        let (records, milestone) = match broker.transition {
            Some(Transition::Joining) if broker.may_lead() => {
                (Vec::from([broker.with_transition(None), rebalance]), Milestone::Joined(id))
            }
            Some(Transition::Replacing) if broker.may_lead() && !image.partitions().any(|(_, held)| lags(held, id)) => {
                (Vec::from([broker.with_transition(None), rebalance]), Milestone::Replaced(id))
            }
            Some(Transition::Leaving { .. }) => {
                // Other nodes find a voter by its broker record, and may need its vote.
                let votes = voters.is_none_or(|voters| broker.raft_id().is_some_and(|own| voters.contains(&own)));
                if (votes && upheld(Rule::UnregisteredAfterItsVote))
                    || (image.has_replicas_on(id) && upheld(Rule::UnregisteredAfterItsReplicas))
                    || self.awaiting_checks.contains(&id)
                {
                    return None;
                }
                (Vec::from([Record::UnregisterBroker(id), rebalance]), Milestone::Removed(id))
            }
            Some(Transition::Away) if broker.may_lead() => {
                (Vec::from([broker.with_transition(Some(Transition::Returning))]), Milestone::Returning(id))
            }
            None | Some(Transition::Returning | Transition::Replacing) if is_overdue => {
                (Vec::from([broker.with_transition(Some(Transition::Away))]), Milestone::Away(id))
            }
            Some(Transition::Returning) if broker.may_lead() => {
                let is_started = self.current(image).is_some_and(|plan| plan.waiting.is_empty() && !plan.is_incomplete);
                if !is_started || image.own_moves().any(|(_, moved)| moved.replicas.contains(&id)) {
                    return None;
                }
                (Vec::from([broker.with_transition(None)]), Milestone::Returned(id))
            }
            _ => return None,
        };
        Some(Decision { records, reply: Some(milestone) })
    }
}

impl Execution {
    fn completes_rebalance(&self) -> bool {
        self.plan.waits_for.is_empty() && self.plan.stranded_replicas == 0 && !self.is_incomplete
    }

    /// An operator can cancel a change and start it again between two steps. The plan then still fits the image.
    fn has_cancelled_move(&self, image: &Image) -> bool {
        self.started.iter().any(|started| {
            let partition = image.partition(started.log.topic, started.log.partition);
            partition.is_some_and(|held| {
                held.target().count() != started.to.len() || held.target().any(|id| !started.to.contains(&id))
            })
        })
    }

    fn start_moves(&mut self, image: &Image, damaged: &DamagedReplicas, last_copies: &LastCopies) -> Vec<Record> {
        let mut incoming: BTreeMap<BrokerId, (usize, u64)> = BTreeMap::new();
        let count = |incoming: &mut BTreeMap<BrokerId, (usize, u64)>, id: BrokerId, bytes: u64| {
            let (replicas, total_bytes) = incoming.entry(id).or_default();
            (*replicas, *total_bytes) = (*replicas + 1, *total_bytes + bytes);
        };
        for (log, partition) in image.own_moves() {
            let bytes = self.plan.bytes_in_flight.get(&log).copied().unwrap_or(0);
            partition
                .adding()
                .iter()
                .filter(|id| lags(partition, **id))
                .for_each(|id| count(&mut incoming, *id, bytes));
        }
        let mut records = Vec::new();
        self.waiting.retain(|planned| {
            let is_full =
                |(replicas, bytes): &(usize, u64)| *replicas >= INCOMING_REPLICAS_MAX || *bytes >= INCOMING_BYTES_MAX;
            if records.len() >= STEP_RECORDS_MAX || planned.added().any(|id| incoming.get(&id).is_some_and(is_full)) {
                return true;
            }
            let log = planned.log;
            let Some(partition) = image.partition(log.topic, log.partition) else { return false };
            if !partition.target().eq(planned.from.iter().copied()) && upheld(Rule::StalePlansAreDropped) {
                self.is_incomplete = true;
                return false;
            }
            let has_log = |id: &BrokerId| image.broker(*id).is_some_and(|node| node.raft_id().is_some());
            let drops_log = partition.replicas.iter().any(|id| !planned.to.contains(id) && has_log(id));
            let drops_last_copy = partition.dropped_last_copy(log, &planned.to, last_copies).is_some();
            if drops_last_copy || (drops_log && partition.keeps_only_damaged(log, &planned.to, damaged)) {
                return true;
            }
            planned.added().for_each(|id| count(&mut incoming, id, planned.bytes));
            self.plan.bytes_in_flight.insert(log, planned.bytes);
            if image.move_origin(log).is_none() {
                records.push(Record::MoveOrigin(MoveOriginRecord { log, replicas: planned.from.clone() }));
            }
            let mut edit = Edit::of(partition);
            match drops_log {
                true => edit.reassign_unattended(&planned.to),
                false => {
                    edit.reassign(&planned.to);
                    edit.note_verified();
                }
            }
            records.extend(edit.into_record(log));
            self.started.push(planned.clone());
            false
        });
        records
    }
}

/// Returns whether a replica is catching up with a leader.
pub(super) fn lags(partition: &Partition, id: BrokerId) -> bool {
    partition.leader != NO_LEADER && partition.replicas.contains(&id) && !partition.in_sync.contains(&id)
}

fn moves_replicas(broker: &BrokerRecord) -> bool {
    matches!(broker.transition, Some(Transition::Leaving { .. } | Transition::Away | Transition::Returning))
}

/// Elects the preferred replicas in a step after which all replicas are in their places.
fn with_preferred_leaders(controller: &Controller, mut step: Step, avoided: &[BrokerId]) -> Step {
    if matches!(step.reply, Some(Milestone::Returned(_) | Milestone::Rebalanced(_))) {
        step.records.extend(controller.rebalance_leaders(avoided).records);
    }
    step
}

fn end_rebalance(image: &Image) -> Step {
    let topics = image.move_origins().filter_map(|(log, _)| image.topic_by_id(log.topic));
    let mut names: Vec<Arc<str>> = topics.map(|topic| Arc::clone(&topic.name)).collect();
    names.dedup();
    let ended = RebalanceRecord { is_active: false, copies: 0, ..image.rebalance() };
    Decision { records: Vec::from([Record::Rebalance(ended)]), reply: Some(Milestone::Rebalanced(names)) }
}

/// Forgets the origins and the throttle of finished work. Then the image fits a lower `chronik.version` again.
fn clean_up(image: &Image) -> Vec<Record> {
    if image.rebalance().is_active {
        return Vec::new();
    }
    let may_return = |id: &BrokerId| image.broker(*id).is_some_and(|broker| moves_replicas(broker));
    let moves = |log: LogId| image.partition(log.topic, log.partition).is_some_and(|held| held.moving.is_some());
    let finished = image.move_origins().filter(|(log, origin)| !origin.iter().any(may_return) && !moves(*log));
    let forget = |(log, _)| Record::MoveOrigin(MoveOriginRecord { log, replicas: Vec::new() });
    let mut records: Vec<Record> = finished.take(STEP_RECORDS_MAX).map(forget).collect();
    if !image.has_member_changes() && image.rebalance() != RebalanceRecord::default() {
        records.push(Record::Rebalance(RebalanceRecord::default()));
    }
    records
}
