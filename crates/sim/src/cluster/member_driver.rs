//! Drives the membership machines of one process, as `crates/controller/src/control/members` does in the server.

use std::collections::BTreeMap;

use chronik_state::ids::{BrokerId, TimestampMs};
use chronik_state::metadata::members::{Command, Milestone, Plan, QuorumChange, Reconciler, Sizes, Timeouts, plan};
use chronik_state::metadata::{Controller, Image};

use super::member_counts::Counted;
use super::places::place_of;
use super::requests::{Asker, Decided, Reply, SESSION_MS};
use super::seat::Seat;

/// The membership state of a process.
pub(super) struct MemberDriver {
    reconciler: Reconciler,
    voters_max: usize,
    /// The server plans on another thread, so a plan is used one step after it was made.
    planned: Option<Plan>,
    /// The time of the last Raft message from each member.
    pub(super) contacts: BTreeMap<u64, TimestampMs>,
}

impl MemberDriver {
    pub(super) fn new(timeouts: Timeouts, voters_max: usize) -> Self {
        MemberDriver { reconciler: Reconciler::new(timeouts), voters_max, planned: None, contacts: BTreeMap::new() }
    }

    pub(super) fn forget_plan(&mut self) {
        self.planned = None;
        self.reconciler.forget_plan();
    }
}

impl Seat {
    /// Proposes the next change of the Raft group and the next step of the reconciler. Returns the former.
    pub(super) fn reconcile(&mut self, has_joined: bool, now_ms: TimestampMs) -> Option<QuorumChange> {
        let driver = self.members.as_mut()?;
        let image = self.raft.applied();
        if has_joined {
            driver.reconciler.observe(image, now_ms);
        }
        if self.raft.decider().is_none() {
            driver.forget_plan();
            return None;
        }
        if let Some(planned) = driver.planned.take() {
            driver.reconciler.set_plan(planned, now_ms);
        } else if driver.reconciler.needs_plan(image, now_ms) {
            driver.planned = Some(plan(image, &sizes(image)));
            return None;
        }
        let change = self.raft.reconcile_quorum(driver.voters_max, &driver.reconciler.gone(now_ms));
        let voters = self.raft.quorum().map(|quorum| quorum.voters);
        let step = driver.reconciler.step(self.raft.decider()?, voters.as_deref(), &[], now_ms);
        if !step.records.is_empty() {
            self.propose(&step.records, Asker::Client, Some(Reply::Stepped(step.reply.and_then(counted))));
        }
        change
    }

    /// Checks a command against the committed image, and decides upon it.
    pub(super) fn decide_command(&self, command: &Command, now_ms: TimestampMs) -> Option<Decided> {
        let (controller, image) = (self.raft.decider()?, self.raft.applied());
        let heard = |image: &Image| -> Vec<BrokerId> {
            let nodes = image.brokers().filter(|node| node.raft_id().is_some_and(|id| self.has_heard(id, now_ms)));
            nodes.map(|node| node.id).collect()
        };
        let committed = Controller::new(Default::default(), image.clone());
        let decision = controller.change_members(command, None, &heard(controller.image()));
        if committed.preflight(command, &heard(image), &sizes(image)).is_err() || decision.reply.is_err() {
            return Some((Vec::new(), Some(Reply::Commanded(Counted::Refused))));
        }
        let counted = match command {
            _ if decision.records.is_empty() => None,
            Command::RemoveNode { force: true, .. } => Some(Counted::Forced),
            Command::CancelRemoval { .. } => Some(Counted::Cancelled),
            _ => None,
        };
        Some((decision.records, counted.map(Reply::Commanded)))
    }

    /// Returns whether the member is this one, or has sent a Raft message within a session.
    pub(super) fn has_heard(&self, raft_id: u64, now_ms: TimestampMs) -> bool {
        let heard_ms = self.members.as_ref().and_then(|driver| driver.contacts.get(&raft_id));
        raft_id == self.raft.member.id() || heard_ms.is_some_and(|heard_ms| now_ms - heard_ms <= SESSION_MS)
    }

    /// Returns whether the address of a member is known, from its broker record or from a recent message.
    pub(super) fn has_address_of(&self, raft_id: u64, now_ms: TimestampMs) -> bool {
        self.members.is_none()
            || self.has_heard(raft_id, now_ms)
            || self.raft.applied().brokers().any(|node| node.raft_id() == Some(raft_id))
    }
}

/// Pretends that partitions are large and uneven, so that a plan takes several steps.
fn sizes(image: &Image) -> Sizes {
    let bytes = image.partitions().map(|(log, _)| (log, (place_of(log.topic, log.partition) as u64 % 4) << 27));
    Sizes { partition_bytes: bytes.collect(), ..Sizes::default() }
}

fn counted(milestone: Milestone) -> Option<Counted> {
    match milestone {
        Milestone::Joined(_) => Some(Counted::Joined),
        Milestone::Replaced(_) => Some(Counted::Replaced),
        Milestone::Removed(_) => Some(Counted::Removed),
        Milestone::Away(_) => Some(Counted::Away),
        Milestone::Returning(_) | Milestone::MoveCancelled(..) => None,
        Milestone::Returned(_) => Some(Counted::Returned),
        Milestone::Rebalanced(_) => Some(Counted::Rebalanced),
    }
}
