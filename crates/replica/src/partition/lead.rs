//! A leader's work for its followers: it answers who asks to be fed, cuts frames from its log, and hears how far they are.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use chronik_log::ReadError;
use chronik_log::batch::batches;
use chronik_runtime::clock::steady_ms;
use chronik_state::ids::{BrokerId, LeaderEpoch, Offset};
use chronik_state::partition::leader::{Effects, Lag, NotEnoughReplicas, Outcome, Probe, Proof};
use chronik_state::partition::stream::{Ack, Answer, Frame, Replicate, SessionId, Verdict};
use thiserror::Error;

use super::append::ProduceError;
use super::load_frame::{FrameLoad, FrameLoads, LoadKind};
use super::role::Role;
use super::{Link, NOBODY_SENT, Partition};

/// A session as the connection sees it that carries it.
pub(crate) struct Fed {
    session: SessionId,
    told_high_watermark: Offset,
    told_log_start_offset: Offset,
    /// Where each frame ends that is on its way, and its bytes.
    on_the_way: VecDeque<(Offset, usize)>,
    bytes_on_the_way: usize,
    /// Bytes that the session may have on the way: sent, and not confirmed.
    window_bytes: usize,
    load: Option<FrameLoad>,
}

impl Fed {
    pub(crate) fn by(session: SessionId, window_bytes: usize) -> Self {
        Fed {
            session,
            told_high_watermark: -1,
            told_log_start_offset: -1,
            on_the_way: VecDeque::new(),
            bytes_on_the_way: 0,
            window_bytes,
            load: None,
        }
    }

    pub(crate) fn session(&self) -> SessionId {
        self.session
    }

    pub(crate) fn bytes_on_the_way(&self) -> usize {
        self.bytes_on_the_way
    }

    /// What was sent up to `end_offset` has come. True if that makes room for what had none.
    pub(crate) fn has_come(&mut self, end_offset: Offset) -> bool {
        let was_full = !self.has_room();
        while let Some((_, bytes)) = self.on_the_way.front().copied().filter(|(end, _)| *end <= end_offset) {
            self.on_the_way.pop_front();
            self.bytes_on_the_way -= bytes;
        }
        was_full && self.has_room()
    }

    fn has_room(&self) -> bool {
        self.bytes_on_the_way < self.window_bytes
    }

    fn sent(&mut self, frame: &Frame, bytes: usize) {
        self.told_high_watermark = frame.high_watermark;
        self.told_log_start_offset = frame.log_start_offset;
        if let Some(last) = frame.batches.last() {
            self.on_the_way.push_back((last.last_offset + 1, bytes));
            self.bytes_on_the_way += bytes;
        }
    }
}

/// What there is to send in a session.
pub(crate) enum Shipment {
    /// A frame and its batches; there may be more.
    Frame(Frame, Vec<u8>),
    /// A probe, which needs no room; there may be more.
    Probe(Probe),
    /// Nothing, or nothing for which there is room.
    Nothing,
    /// The session is over.
    Over,
}

/// The reason why appended records cannot be acknowledged with acks=all.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum NotCommitted {
    #[error("another broker has become the leader of the partition")]
    NotLeader,
    #[error("the records were appended, but {0}")]
    NotEnoughReplicas(#[from] NotEnoughReplicas),
    #[error("not all in-sync replicas confirmed the records in time")]
    TimedOut,
}

impl Partition {
    /// Checks that this node leads, and that the in-sync set is large enough for a write with acks=all.
    pub(crate) fn check_in_sync(&self) -> Result<(), ProduceError> {
        match &*self.role.lock() {
            Role::Leader(leader) => Ok(leader.check_in_sync()?),
            _ => Err(ProduceError::NotLeader),
        }
    }

    /// Returns whether this node has led without interruption since `leader_epoch`. The epoch also changes when a replica is removed.
    pub fn leads_since(&self, leader_epoch: LeaderEpoch) -> bool {
        self.is_led_since(&self.role.lock(), leader_epoch)
    }

    /// The same, for who holds the role's lock, under which it is written since when.
    pub(super) fn is_led_since(&self, role: &Role, leader_epoch: LeaderEpoch) -> bool {
        let led_from_epoch = self.link.get().map_or(LeaderEpoch::MAX, |link| link.led_from_epoch.load(Ordering::Relaxed));
        matches!(role, Role::Leader(leader) if leader.leader_epoch() == leader_epoch || leader_epoch >= led_from_epoch)
    }

    /// Returns whether the records before `end_offset`, appended in `leader_epoch`, are committed; `None` while that is undecided.
    pub fn committed(&self, end_offset: Offset, leader_epoch: LeaderEpoch) -> Option<Result<(), NotCommitted>> {
        let role = self.role.lock();
        match &*role {
            // Nobody has to send again because a replica went.
            Role::Leader(leader) if self.is_led_since(&role, leader_epoch) => {
                let reached = leader.high_watermark() >= end_offset;
                reached.then(|| leader.check_in_sync_after_append().map_err(NotCommitted::from))
            }
            _ => Some(Err(NotCommitted::NotLeader)),
        }
    }

    /// Marks the partition as stalled until the records before `end_offset`, appended in `leader_epoch`, are decided.
    pub fn stall(&self, end_offset: Offset, leader_epoch: LeaderEpoch) {
        if let Some(link) = self.link.get() {
            *link.stalled_batch.lock() = Some((end_offset, leader_epoch));
        }
    }

    /// Returns whether the records of the last [`Partition::stall`] are still undecided.
    pub fn is_stalled(&self) -> bool {
        let batch = self.link.get().and_then(|link| *link.stalled_batch.lock());
        batch.is_some_and(|(end_offset, leader_epoch)| self.committed(end_offset, leader_epoch).is_none())
    }

    /// Returns whether records wait for other replicas.
    pub fn is_replicated(&self) -> bool {
        self.link.get().is_some()
    }

    /// Is what `follower` gets from here to be bounded (KIP-73)? Not once it is in sync, or may be: everybody waits for it then.
    pub fn is_throttled(&self, own_id: BrokerId, follower: BrokerId) -> bool {
        let is_added = self.link.get().is_some_and(|link| link.throttled_move.load().iter().any(|moving| moving.adding.contains(&follower)));
        (is_added || self.settings().throttled.contains(self.id.partition, own_id)) && self.is_out_of_sync(follower)
    }

    /// Returns whether this node leads, and no write waits for `follower`.
    pub(super) fn is_out_of_sync(&self, follower: BrokerId) -> bool {
        matches!(&*self.role.lock(), Role::Leader(leader) if leader.maximal_in_sync().all(|member| member != follower))
    }

    /// The in-sync followers that hold the record at `offset`, with how far they are (KIP-392); none if this node does not lead.
    pub fn in_sync_followers_at(&self, offset: Offset) -> Vec<(BrokerId, Offset)> {
        let Role::Leader(leader) = &*self.role.lock() else { return Vec::new() };
        let known = |id: BrokerId| Some((id, leader.confirmed(id)?.written));
        leader.in_sync().skip(1).filter_map(known).filter(|(_, end)| *end >= offset).collect()
    }

    /// Returns whether a consumer of `offset` may be redirected to `follower`. A consumer that has just been redirected and has
    /// come back is not: the log of that follower may begin later, and the consumer would alternate between the two.
    pub fn may_redirect(&self, follower: BrokerId, offset: Offset) -> bool {
        let Some(link) = self.link.get() else { return true };
        link.has_redirected.store(true, Ordering::Relaxed);
        let reader = offset.wrapping_mul(0x9e37_79b9).wrapping_add(follower.into());
        let last = &link.sent_away[reader.unsigned_abs() as usize % link.sent_away.len()];
        let has_come_back = last.swap(reader, Ordering::Relaxed) == reader;
        if has_come_back {
            last.store(NOBODY_SENT, Ordering::Relaxed);
        }
        !has_come_back
    }

    /// Returns the lag of each follower that has confirmed anything, if this node leads.
    pub fn lags(&self) -> Vec<(BrokerId, Lag)> {
        let Role::Leader(leader) = &*self.role.lock() else { return Vec::new() };
        let now_ms = steady_ms();
        leader.followers().filter_map(|id| Some((id, leader.lag_of(id, now_ms)?))).collect()
    }

    /// A follower asks to be fed. `may_probe`: all nodes understand probes.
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

    /// A follower that the set counts on has found this leader.
    fn count_discovery(&self) {
        let Some(link) = self.link.get() else { return };
        let took_ms = steady_ms().saturating_sub(link.led_since_ms.load(Ordering::Relaxed));
        link.queue.discovery.observe(Duration::from_millis(took_ms.max(0).unsigned_abs()));
    }

    /// A follower says how far it is.
    pub(crate) fn on_ack(self: &Arc<Self>, ack: Ack) {
        self.change(|role| match role {
            Role::Leader(leader) => {
                let effects = leader.on_ack(ack, steady_ms());
                if !effects.ended.is_empty() {
                    tracing::warn!(partition = %self.id, ?ack, "a follower confirmed records that were not sent to \
                        it, or an older offset than before: restarting its replication session");
                }
                effects
            }
            _ => Effects::default(),
        });
    }

    /// The connection of this session is gone.
    pub(crate) fn on_session_lost(self: &Arc<Self>, session: SessionId) {
        self.change(|role| match role {
            Role::Leader(leader) => leader.on_session_lost(session, steady_ms()),
            _ => Effects::default(),
        });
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

    /// Time has passed.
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
        if link.told_log_start.swap(self.log.log_start_offset(), Ordering::AcqRel) < self.log.log_start_offset() || repeats_probes {
            self.is_ready(link);
        }
    }

    /// The controller answered the proposal made upon `partition_epoch`; none if no answer came, and then it is made again
    /// after a while.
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

    /// The next frame of a session, as far as its follower has room; none with records if there is no room at all
    /// (`room`). What a frame says of offsets is of one moment (KAFKA-7104). Records that need the disk are read as `kind` on
    /// a reader thread, and come in a later frame.
    pub(crate) fn next_shipment(self: &Arc<Self>, fed: &mut Fed, room: bool, kind: LoadKind, loads: &FrameLoads) -> Result<Shipment, ReadError> {
        // Also without room: a frame that the throttle holds back must not keep a permit of another kind.
        fed.load.take_if(|load| load.kind != kind);
        let (from, high_watermark) = {
            let Role::Leader(leader) = &mut *self.role.lock() else { return Ok(Shipment::Over) };
            if let Some(probe) = leader.next_probe(fed.session) {
                return Ok(Shipment::Probe(probe));
            }
            let Some((_, from)) = leader.next_frame(fed.session) else { return Ok(Shipment::Over) };
            (from, leader.high_watermark())
        };
        let log_start_offset = self.log.log_start_offset();
        let has_records = from < self.log.log_end_offset() && room && fed.has_room();
        let has_news = fed.told_high_watermark < high_watermark || fed.told_log_start_offset < log_start_offset;
        let bytes = if has_records { self.read_for_replica(from, &mut fed.load, kind, loads)? } else { Vec::new() };
        if bytes.is_empty() && !has_news {
            return Ok(Shipment::Nothing);
        }
        let frame = Frame {
            session: fed.session,
            expected_end_offset: from,
            previous_epoch: self.log.epoch_at(from - 1),
            batches: batches(&bytes).map_while(|batch| Some(super::bounds(&batch.ok()?))).collect(),
            high_watermark,
            log_start_offset,
        };
        // Whether it is still the same leadership: in between the log may have been cut, and another one be appended to.
        let end_offset = frame.batches.last().map_or(from, |last| last.last_offset + 1);
        let is_current = match &mut *self.role.lock() {
            Role::Leader(leader) => leader.on_sent(fed.session, end_offset),
            _ => false,
        };
        if !is_current {
            return Ok(Shipment::Over);
        }
        fed.sent(&frame, bytes.len());
        Ok(Shipment::Frame(frame, bytes))
    }
}

/// No proposal is lost.
pub(super) const NO_PROPOSAL: i32 = -1;
