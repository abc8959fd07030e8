//! This node's role in a partition, as the metadata assigns it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI32, AtomicI64, AtomicU32, AtomicU64, Ordering};
use std::time::Duration;

use chronik_runtime::clock::steady_ms;
use chronik_state::ids::{BrokerId, LeaderEpoch, Offset};
use chronik_state::link::Cut;
use chronik_state::metadata::configs::SyncPolicy;
use chronik_state::metadata::record::NO_LEADER;
use chronik_state::metadata::survey::LogReport;
use chronik_state::partition::follower::{Follower, Following as Begins};
use chronik_state::partition::leader::{AgreedPartition, Election, Leader, Proposal, Standing};
use chronik_state::stores::CatchUp;
use parking_lot::MutexGuard;

use super::deferred::{Pace, RoleWait};
use super::follow::Following;
use super::leader_events::NO_PROPOSAL;
use super::queue::ReplicationQueue;
use super::{Aftermath, Link, Partition};

/// Not in any leadership yet.
const NO_EPOCH: LeaderEpoch = -1;
/// A role that cannot change for so long counts as stuck.
const STUCK_AFTER: Duration = Duration::from_secs(1);

pub(super) enum Role {
    Leader(Leader),
    Follower(Box<Following>),
    /// Nobody leads, or nobody that this node knows of.
    Nobody {
        leader_epoch: LeaderEpoch,
        durable_end_offset: Offset,
        /// The log is being prepared for the next role: see [`Partition::without_role`].
        is_at_disk: bool,
        /// The metadata has a later role, which waits for the disk: see [`Role::end`].
        is_behind: bool,
    },
}

/// The leader and the replicas of a partition, as the metadata has them.
pub struct Assignment<'a> {
    /// This node.
    pub broker_id: BrokerId,
    /// Its incarnation.
    pub broker_epoch: i64,
    /// The leader, or [`NO_LEADER`].
    pub leader: BrokerId,
    pub agreed: AgreedPartition,
    /// A follower may truncate committed records of earlier leader epochs only.
    pub unclean_epoch: LeaderEpoch,
    /// The records that `link reverse` has given up.
    pub cut: Option<Cut>,
    /// For partitions with several replicas.
    pub queue: &'a Arc<ReplicationQueue>,
}

impl Assignment<'_> {
    /// Whether the role depends on the source from which the log was copied.
    fn needs_copy_source(&self) -> bool {
        let in_sync = &self.agreed.in_sync;
        if self.leader == self.broker_id {
            in_sync.len() == 1
        } else {
            self.leader != NO_LEADER && !in_sync.contains(&self.broker_id)
        }
    }
}

impl Role {
    /// Of a log that has just been opened.
    pub(super) fn unassigned(durable_end_offset: Offset) -> Self {
        Role::nobody(NO_EPOCH, durable_end_offset)
    }

    fn nobody(leader_epoch: LeaderEpoch, durable_end_offset: Offset) -> Self {
        Role::Nobody { leader_epoch, durable_end_offset, is_at_disk: false, is_behind: false }
    }

    /// Leaves a replica that serves no request, sends no message, reports no log and begins no step. A running step goes on.
    pub(super) fn end(&mut self) {
        let (leader_epoch, durable_end_offset) = (self.leader_epoch(), self.durable_end_offset());
        match self {
            Role::Follower(following) if following.is_at_disk => following.end(),
            Role::Nobody { is_behind, .. } => *is_behind = true,
            _ => *self = Role::Nobody { leader_epoch, durable_end_offset, is_at_disk: false, is_behind: true },
        }
    }

    /// No role follows this one. The caller has found that no step runs.
    pub(super) fn retire(&mut self) {
        *self = Role::nobody(LeaderEpoch::MAX, self.durable_end_offset());
    }

    pub(super) fn leader_epoch(&self) -> LeaderEpoch {
        match self {
            Role::Leader(leader) => leader.leader_epoch(),
            Role::Follower(following) => following.follower.leader_epoch(),
            Role::Nobody { leader_epoch, .. } => *leader_epoch,
        }
    }

    /// Whether [`Partition::without_role`] is running a step.
    pub(super) fn is_at_disk(&self) -> bool {
        match self {
            Role::Leader(_) => false,
            Role::Follower(following) => following.is_at_disk,
            Role::Nobody { is_at_disk, .. } => *is_at_disk,
        }
    }

    fn set_at_disk(&mut self, value: bool) {
        match self {
            Role::Leader(_) => unreachable!("a leader would append meanwhile"),
            Role::Follower(following) => following.is_at_disk = value,
            Role::Nobody { is_at_disk, .. } => *is_at_disk = value,
        }
    }

    /// Returns the follower that the caller has found in this role. It stays during [`Partition::without_role`].
    pub(super) fn still_following(&mut self) -> &mut Following {
        let Role::Follower(following) = self else { unreachable!("a change of the role waits for the step") };
        following
    }

    /// Whether this is what the metadata says by now.
    fn is(&self, assignment: &Assignment<'_>) -> bool {
        let same_leader = match self {
            Role::Leader(_) => assignment.leader == assignment.broker_id,
            Role::Follower(following) => assignment.leader == following.leader && !following.has_ended(),
            Role::Nobody { is_at_disk, is_behind, .. } => assignment.leader == NO_LEADER && !*is_at_disk && !*is_behind,
        };
        same_leader && self.leader_epoch() == assignment.agreed.leader_epoch
    }

    fn durable_end_offset(&self) -> Offset {
        match self {
            Role::Leader(leader) => leader.durable_end_offset(),
            Role::Follower(following) => following.follower.durable_end_offset(),
            Role::Nobody { durable_end_offset, .. } => *durable_end_offset,
        }
    }
}

impl Partition {
    /// Takes the role that the metadata assigns, or keeps the current one. A leadership that has ended does not come
    /// back, and its waiters are woken.
    pub fn assign(self: &Arc<Self>, assignment: Assignment<'_>) {
        self.assign_at(assignment, Pace::Blocks);
    }

    /// As [`Partition::assign`]. If `pace` defers the role, the old one has ended, and the caller assigns again after the wait.
    pub(crate) fn assign_at(self: &Arc<Self>, assignment: Assignment<'_>, pace: Pace) -> Option<RoleWait> {
        let was_alone = self.link.get().is_none();
        if assignment.agreed.replicas.len() > 1 {
            // The first frames of a new replica may come before `set_catch_up`. They too are synced, and pause without space.
            let catch_up = (!assignment.agreed.in_sync.contains(&assignment.broker_id)).then_some(CatchUp::Spare);
            self.link.get_or_init(|| Box::new(Link { catch_up: catch_up.into(), ..Link::to(assignment.queue) }));
        }
        if assignment.needs_copy_source() {
            // The first call reads a file.
            let _ = self.copy_source();
        }
        let mut role = self.role.lock();
        if matches!(pace, Pace::Blocks) && !role.is(&assignment) {
            self.await_disk(&mut role);
        }
        // A partition without a leader keeps its leader epoch when it is reversed.
        let goes_on = role.is(&assignment) && (assignment.cut.is_none() || assignment.leader != NO_LEADER);
        if !goes_on && let Some(wait) = self.defer(&mut role, &assignment, pace) {
            drop(role);
            self.finish(Aftermath { wake: true, ready: true, propose: None });
            return Some(wait);
        }
        let after = if goes_on {
            match &mut *role {
                Role::Leader(leader) => {
                    if let Some(link) = self.link.get().filter(|_| was_alone) {
                        // What was appended until now says so only when it is on the disk.
                        leader.on_log_end(self.log.log_end_offset(), steady_ms());
                        link.led_from_epoch.store(leader.leader_epoch(), Ordering::Relaxed);
                    }
                    let effects = leader.on_partition(assignment.agreed, steady_ms());
                    self.carry_out(&role, effects)
                }
                _ => Aftermath::default(),
            }
        } else if role.leader_epoch() <= assignment.agreed.leader_epoch {
            let propose = self.take(&mut role, assignment, pace);
            self.show(&role);
            Aftermath { wake: true, ready: true, propose }
        } else {
            Aftermath::default()
        };
        drop(role);
        self.finish(after);
        if goes_on && was_alone && self.link.get().is_some() {
            // It gets its first follower: how long that may lag is of interest from now on.
            self.configure(Arc::clone(&self.settings()));
        }
        None
    }

    /// This node is no replica of it any more, or it is gone.
    pub fn retire(self: &Arc<Self>) {
        let mut role = self.role.lock();
        self.await_disk(&mut role);
        role.retire();
        drop(role);
        self.finish(Aftermath { wake: true, ready: true, propose: None });
    }

    /// Returns whether a call to the disk holds the role, as a truncation does on a disk that hangs.
    pub(crate) fn is_stuck(&self) -> bool {
        let Some(mut role) = self.role.try_lock_for(STUCK_AFTER) else { return true };
        if let Some(used) = self.used.get() {
            used.role_freed.wait_while_for(&mut role, |role| role.is_at_disk(), STUCK_AFTER);
        }
        role.is_at_disk()
    }

    /// Runs a step that waits for the disk without the lock of the role, which threads take that serve many partitions (ADR 0109).
    ///
    /// The role is no leader's, and runs no other step. Until the step ends, the role stays, and the replica appends nothing,
    /// takes no answer, and makes no request. A follower may lose its connection or its session meanwhile.
    pub(super) fn without_role<T>(&self, role: &mut MutexGuard<'_, Role>, step: impl FnOnce() -> T) -> T {
        let used = self.used.get_or_init(Box::default);
        role.set_at_disk(true);
        let done = MutexGuard::unlocked(role, || {
            #[cfg(test)]
            super::tests::meanwhile();
            step()
        });
        role.set_at_disk(false);
        used.role_freed.notify_all();
        done
    }

    /// Waits for the end of such a step. The next role, for example, begins where the log ends.
    pub(super) fn await_disk(&self, role: &mut MutexGuard<'_, Role>) {
        if let Some(used) = self.used.get() {
            used.role_freed.wait_while(role, |role| role.is_at_disk());
        }
    }

    /// Describes the log for an election, if the partition has no leader here. The log does not change until it has one.
    pub fn report_log(&self) -> Option<LogReport> {
        let role = self.role.lock();
        let Role::Nobody { leader_epoch, durable_end_offset, is_at_disk: false, is_behind: false } = *role else {
            return None;
        };
        let (log_start_offset, log_end_offset) = (self.log.log_start_offset(), self.log.log_end_offset());
        let end_offset = match self.settings().confirms() {
            SyncPolicy::Commit => self.log.durable_end_offset().unwrap_or(durable_end_offset),
            SyncPolicy::Interval => log_end_offset,
        };
        let offsets = log_start_offset..end_offset.clamp(log_start_offset, log_end_offset);
        let awaits_sync = offsets.end < log_end_offset;
        Some(LogReport {
            awaits_sync,
            ..LogReport::of(leader_epoch, offsets, &self.log.epochs(), self.log.is_damaged())
        })
    }

    /// Brokers came, went, or were fenced.
    pub fn on_brokers(self: &Arc<Self>, standing: impl Fn(BrokerId) -> Option<Standing>) {
        self.change(|role| match role {
            Role::Leader(leader) => leader.on_brokers(standing, steady_ms()),
            _ => Default::default(),
        });
    }

    /// Whether [`Partition::prepare_log`] waits for the disk, and `role` may end before that. A leader that only gets a new epoch
    /// keeps its role, and leaves its batches to their round.
    pub(super) fn prepares_at_disk(&self, role: &Role, assignment: &Assignment<'_>) -> bool {
        if self.tail_offset(assignment.cut).is_some() {
            return true;
        }
        let writes = || self.settings().confirms() == SyncPolicy::Interval && self.log.has_unwritten_references();
        let ends_copy = || assignment.agreed.in_sync.len() == 1 && self.has_incomplete_copy();
        assignment.leader == assignment.broker_id
            && (self.tier_restart().is_some() || ends_copy() || !matches!(role, Role::Leader(_)) && writes())
    }

    /// Changes the log as the next role needs it. Returns the leader, which is none after a failure, and the new end of a
    /// restarted log. `is_leader`: the present role is a leader's, and it lasts until the next one begins.
    pub(super) fn prepare_log(&self, assignment: &Assignment<'_>, is_leader: bool) -> (BrokerId, Option<Offset>) {
        if let Err(error) = self.cut_tail(assignment.cut) {
            tracing::error!(partition = %self.id, "the replica stays offline until this node restarts: its log cannot be truncated: {error}");
            return (NO_LEADER, None);
        }
        if assignment.leader != assignment.broker_id {
            return (assignment.leader, None);
        }
        let restarted = match self.continue_tier() {
            Ok(restarted) => restarted,
            Err(error) => {
                tracing::error!(partition = %self.id, "the partition stays offline until this node restarts: {error}");
                return (NO_LEADER, None);
            }
        };
        if !is_leader && self.settings().confirms() == SyncPolicy::Interval {
            // A new leader counts its whole log as written. A disk that fails here has stopped the storage.
            let _ = self.log.write_references();
        }
        if assignment.agreed.in_sync.len() == 1 {
            self.end_copying();
        }
        (assignment.leader, restarted)
    }

    fn take(&self, role: &mut MutexGuard<'_, Role>, assignment: Assignment<'_>, pace: Pace) -> Option<Proposal> {
        let (leader, restarted) = if let Some(leader) = pace.leader_after_failure(&assignment) {
            (leader, None)
        } else if self.prepares_at_disk(role, &assignment) {
            **role = Role::nobody(role.leader_epoch(), role.durable_end_offset());
            self.without_role(role, || self.prepare_log(&assignment, false))
        } else {
            self.prepare_log(&assignment, matches!(**role, Role::Leader(_)))
        };
        let role = &mut **role;
        let Assignment { broker_id, broker_epoch, agreed, unclean_epoch, .. } = assignment;
        let (log_start_offset, log_end_offset) = (self.log.log_start_offset(), self.log.log_end_offset());
        let durable_end_offset = restarted.unwrap_or(role.durable_end_offset().min(log_end_offset));
        let leader_epoch = agreed.leader_epoch;
        let high_watermark = self.log.high_watermark();
        if leader == broker_id {
            // Before anyone is answered: an epoch without a record still ends the one before it.
            self.log.begin_epoch(leader_epoch);
            let election = Election {
                broker_id,
                broker_epoch,
                leader_epoch,
                partition_epoch: agreed.partition_epoch,
                replicas: agreed.replicas,
                in_sync: agreed.in_sync,
                copies: agreed.copies,
                min_in_sync_replicas: agreed.min_in_sync_replicas,
                quorum: agreed.quorum,
                log_start_offset,
                log_end_offset,
                durable_end_offset,
                high_watermark,
                rules: self.rules(&self.settings()),
                now_ms: steady_ms(),
            };
            let (leader, effects) = match &*role {
                // The confirmations of these batches are still to come.
                Role::Leader(leader) if self.log.has_unwritten_references() => leader.elect_again(election),
                _ => Leader::elect(election),
            };
            if let Some(link) = self.link.get() {
                link.led_since_ms.store(steady_ms(), Ordering::Relaxed);
                if !matches!(role, Role::Leader(_)) {
                    link.led_from_epoch.store(leader_epoch, Ordering::Relaxed);
                    *link.drain.lock() = Default::default();
                }
            }
            *role = Role::Leader(leader);
            return effects.propose;
        }
        *role = if leader == NO_LEADER {
            Role::nobody(leader_epoch, durable_end_offset)
        } else {
            // Else its leader would have it cut, and wait for its disk, where there is nothing to cut.
            self.log.forget_empty_epochs();
            let begins = Begins {
                broker_id,
                broker_epoch,
                leader_epoch,
                log_start_offset,
                log_end_offset,
                durable_end_offset,
                high_watermark,
            };
            let mut following = Following::of(leader, Follower::follow(begins), unclean_epoch);
            if !agreed.in_sync.contains(&broker_id) {
                following.copying = self.begin_copying(leader_epoch);
            }
            if self.log.is_damaged() && !agreed.in_sync.contains(&broker_id) {
                following.withdraw();
            }
            self.turn_to_store(&mut following, None);
            Role::Follower(Box::new(following))
        };
        None
    }
}

impl Link {
    fn to(queue: &Arc<ReplicationQueue>) -> Self {
        Link {
            queue: Arc::clone(queue),
            ready_on: AtomicU32::new(0),
            advanced_on: AtomicU32::new(0),
            is_unsettled: AtomicBool::new(false),
            has_redirected: AtomicBool::new(false),
            throttled_move: Default::default(),
            moving: Default::default(),
            catch_up: Default::default(),
            drain: Default::default(),
            stalled_batch: Default::default(),
            cut_lsn: AtomicU64::new(0),
            lost_proposal: AtomicI32::new(NO_PROPOSAL),
            told_log_start: AtomicI64::new(0),
            led_since_ms: AtomicI64::new(0),
            sent_away: std::array::from_fn(|_| AtomicI64::new(super::NOBODY_SENT)),
            led_from_epoch: AtomicI32::new(LeaderEpoch::MAX),
        }
    }
}
