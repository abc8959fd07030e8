//! Passes the events of replication to the leader's state machine: requests, acks, ticks and the controller's answers.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use chronik_runtime::clock::steady_ms;
use chronik_state::partition::leader::{Effects, Leader, Outcome, Proof};
use chronik_state::partition::stream::{Ack, Answer, Replicate, SessionId, Verdict};

use super::role::Role;
use super::{Link, Partition};

/// The value of `Link::lost_proposal` while no proposal is lost.
pub(super) const NO_PROPOSAL: i32 = -1;

impl Partition {
    /// Answers a follower's request for a session. `may_probe`: all nodes understand probes.
    pub(crate) fn on_replicate(self: &Arc<Self>, asked: &Replicate, may_probe: bool) -> Answer {
        let mut role = self.role.lock();
        let (answer, effects) = match &mut *role {
            Role::Leader(leader) => {
                leader.on_log_start(self.log.log_start_offset());
                let id = asked.broker_id;
                let is_in_sync = leader.in_sync().any(|member| member == id);
                let is_awaited = leader.confirmed(id).is_none() && is_in_sync;
                if !may_probe {
                    leader.end_probes();
                } else if !is_in_sync && self.settings().tier.is_none() {
                    // It may have missed a DeleteRecords, also one of an earlier leader.
                    leader.probe(Proof::LogStart, steady_ms());
                }
                let (answer, effects) = leader.on_replicate(asked, &self.epochs(), steady_ms());
                if is_awaited && matches!(answer.verdict, Verdict::Stream(_)) {
                    self.count_discovery();
                }
                (answer, effects)
            }
            role => {
                let is_over = role.leader_epoch() > asked.leader_epoch;
                (asked.answer(if is_over { Verdict::Fenced } else { Verdict::UnknownEpoch }), Effects::default())
            }
        };
        let after = self.carry_out(&role, effects);
        drop(role);
        self.finish(after);
        answer
    }

    /// Counts the time that an in-sync follower took to find this leader.
    fn count_discovery(&self) {
        let Some(link) = self.link.get() else { return };
        let took_ms = steady_ms().saturating_sub(link.led_since_ms.load(Ordering::Relaxed));
        link.queue.discovery.observe(Duration::from_millis(took_ms.max(0).unsigned_abs()));
    }

    /// Applies a follower's ack. Returns whether the caller has to call [`Partition::wake_readers`].
    #[must_use]
    pub(crate) fn on_ack(self: &Arc<Self>, ack: impl FnOnce(&Leader) -> Option<Ack>, now_ms: i64) -> bool {
        let mut role = self.role.lock();
        let Role::Leader(leader) = &mut *role else { return false };
        let Some(ack) = ack(leader) else { return false };
        let effects = leader.on_ack(ack, now_ms);
        if !effects.ended.is_empty() && ack != Ack::leaving(ack.session) {
            tracing::warn!(partition = %self.id, ?ack, "a follower confirmed records that were not sent to \
                it, or an older offset than before: restarting its replication session");
        }
        let mut after = self.carry_out(&role, effects);
        drop(role);
        let wakes = std::mem::take(&mut after.wake);
        self.finish(after);
        wakes
    }

    /// Ends a session that its connection can no longer serve.
    pub(crate) fn on_session_lost(self: &Arc<Self>, session: SessionId) {
        self.change(|role| match role {
            Role::Leader(leader) => leader.on_session_lost(session, steady_ms()),
            _ => Effects::default(),
        });
    }

    /// Notes a DeleteRecords, before the log start moves.
    pub fn on_delete_records(&self, end_offset: i64) {
        self.used.get_or_init(Box::default).deleted_end_offset.fetch_max(end_offset, Ordering::AcqRel);
    }

    /// Returns the highest offset of a DeleteRecords that this replica has served since it was opened, or 0.
    pub fn deleted_end_offset(&self) -> i64 {
        self.used.get().map_or(0, |used| used.deleted_end_offset.load(Ordering::Acquire))
    }

    /// Sends the followers the log start offset at once, after it has moved.
    pub fn on_log_start(self: &Arc<Self>) {
        self.wake_readers();
        let Some(link) = self.link.get() else { return };
        if let Role::Leader(leader) = &mut *self.role.lock() {
            leader.on_log_start(self.log.log_start_offset());
        }
        self.is_ready(link);
    }

    /// Runs the timers of the partition, and repeats lost probes and proposals.
    pub(super) fn on_tick(self: &Arc<Self>, link: &Link) {
        self.confirm_rest();
        let lost = link.lost_proposal.swap(NO_PROPOSAL, Ordering::AcqRel);
        let mut repeats_probes = false;
        self.change(|role| {
            let Role::Leader(leader) = role else { return Effects::default() };
            repeats_probes = leader.repeat_probes();
            leader.on_log_start(self.log.log_start_offset());
            let mut effects = leader.on_tick(steady_ms());
            if let Some(end_offset) = self.log.durable_end_offset() {
                let more = leader.on_durable(end_offset, steady_ms());
                effects.high_watermark_advanced = more.high_watermark_advanced.or(effects.high_watermark_advanced);
            }
            if lost != NO_PROPOSAL {
                effects.propose = leader.on_proposal_lost(lost).propose.or(effects.propose);
            }
            effects
        });
        if link.told_log_start.swap(self.log.log_start_offset(), Ordering::AcqRel) < self.log.log_start_offset()
            || repeats_probes
        {
            self.is_ready(link);
        }
    }

    /// Applies the controller's answer to the proposal for `partition_epoch`. Without an answer, the next tick proposes again.
    pub(crate) fn on_outcome(self: &Arc<Self>, partition_epoch: i32, outcome: Option<Outcome>) {
        let Some(outcome) = outcome else {
            self.link.get().into_iter().for_each(|link| link.lost_proposal.store(partition_epoch, Ordering::Release));
            return;
        };
        self.change(|role| match role {
            Role::Leader(leader) => leader.on_outcome(partition_epoch, outcome, steady_ms()),
            _ => Effects::default(),
        });
    }
}
