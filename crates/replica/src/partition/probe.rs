//! Probes of one partition: a request on the leader waits for echoes, and a follower prepares them (ADR 0042).

use std::sync::Arc;
use std::time::Duration;

use chronik_runtime::clock::steady_ms;
use chronik_runtime::reactor::Position;
use chronik_state::ids::{BrokerId, LeaderEpoch, Offset};
use chronik_state::partition::leader::{Effects, Proof};
use chronik_state::partition::stream::SessionId;

use super::role::Role;
use super::{Aftermath, Partition, PartitionWatch};

/// A change of the in-sync set can complete a proof, and wakes no waiter.
const CHECK_EVERY: Duration = Duration::from_millis(50);

/// A probe of the followers whose echoes the leader waits for.
pub struct PendingProbe {
    partition: Arc<Partition>,
    proof: Proof,
    /// The leadership that has to last.
    since_epoch: LeaderEpoch,
    /// The leader epoch and the number of the probe. The same leader numbers its probes anew in each epoch.
    sent: Option<(LeaderEpoch, u64)>,
}

/// The leadership ended before the followers had echoed.
#[derive(Debug)]
pub struct NotLeader;

/// Whether a follower can echo a probe.
pub(crate) enum Readiness {
    Ready,
    /// When the write-ahead log has reached this position.
    At(Position),
    /// The log lacks records before the log start, may be reset at this moment, or its disk is full.
    Later,
    SessionOver,
}

impl Partition {
    /// Probes the followers of the leadership that began in `since_epoch`. Needs level 6.
    pub fn probe(self: &Arc<Self>, proof: Proof, since_epoch: LeaderEpoch) -> PendingProbe {
        let mut probing = PendingProbe { partition: Arc::clone(self), proof, since_epoch, sent: None };
        probing.check();
        probing
    }

    pub(crate) fn on_echo(self: &Arc<Self>, session: SessionId, number: u64) {
        self.change(|role| match role {
            Role::Leader(leader) => leader.on_echo(session, number, steady_ms()),
            _ => Effects::default(),
        });
        self.waiters.wake_all();
    }

    /// Raises the log start of a follower to that of a probe from `peer`.
    pub(crate) fn prepare_echo(&self, peer: BrokerId, session: SessionId, log_start_offset: Offset) -> Readiness {
        let mut role = self.role.lock();
        let Role::Follower(following) = &mut *role else { return Readiness::SessionOver };
        if following.leader != peer || following.follower.session() != Some(session) {
            return Readiness::SessionOver;
        }
        if log_start_offset == 0 {
            return Readiness::Ready;
        }
        if following.is_at_disk || self.log.log_end_offset() < log_start_offset {
            return Readiness::Later;
        }
        let Ok(lsn) = self.log.advance_log_start(log_start_offset) else { return Readiness::Later };
        following.follower.on_log_start(log_start_offset);
        self.show(&role);
        self.wake_readers();
        let needs_segments = self.log.needs_segments_before(lsn);
        Readiness::At(Position::synced(self.store, lsn, needs_segments))
    }
}

impl PendingProbe {
    /// Returns when the echoes give the proof. The caller limits the time.
    pub async fn proven(mut self) -> Result<(), NotLeader> {
        let partition = Arc::clone(&self.partition);
        let waiting = PartitionWatch::begin(&partition);
        loop {
            if let Some(outcome) = self.check() {
                return outcome;
            }
            let _ = tokio::time::timeout(CHECK_EVERY, waiting.changed()).await;
        }
    }

    /// Sends the probe if this leader epoch has not seen it. Returns none while echoes are missing.
    fn check(&mut self) -> Option<Result<(), NotLeader>> {
        let partition = &self.partition;
        let mut role = partition.role.lock();
        let lasts = partition.is_led_since(&role, self.since_epoch);
        let (true, Role::Leader(leader)) = (lasts, &mut *role) else { return Some(Err(NotLeader)) };
        leader.on_log_start(partition.log.log_start_offset());
        let sent = self.sent.filter(|(epoch, _)| *epoch == leader.leader_epoch());
        let number = sent.map_or_else(|| leader.probe(self.proof, steady_ms()), |(_, number)| number);
        self.sent = Some((leader.leader_epoch(), number));
        let is_proven = leader.is_proven(self.proof, number);
        drop(role);
        partition.finish(Aftermath { ready: sent.is_none(), ..Aftermath::default() });
        is_proven.then_some(Ok(()))
    }
}
