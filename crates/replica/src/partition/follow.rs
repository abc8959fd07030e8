//! A follower's session with its leader, and the messages that wait for the connection.
//!
//! At most one request and one ack wait: a later one replaces the earlier one.

use std::sync::Arc;

use chronik_log::{CutError, Fatal};
use chronik_runtime::reactor::Position;
use chronik_state::ids::{BrokerId, LeaderEpoch, LogId, Offset};
use chronik_state::metadata::configs::SyncPolicy;
use chronik_state::metadata::record::NO_LEADER;
use chronik_state::partition::follower::{Follower, Misfit};
use chronik_state::partition::stream::{Ack, Replicate, SessionId};
use thiserror::Error;

use super::copy_source::Copying;
use super::role::Role;
use super::tiered::Source;
use super::{Aftermath, Partition};

/// A partition that another node leads.
pub(super) struct Following {
    /// [`NO_LEADER`] after [`Following::end`].
    pub(super) leader: BrokerId,
    pub(super) follower: Follower,
    pub(super) source: Source,
    pub(super) copying: Copying,
    /// The request that waits to be sent.
    ask: Option<Replicate>,
    is_ack_due: bool,
    /// The ack that ends the session, while it waits to be sent.
    pub(super) last_ack: Option<Ack>,
    /// The offsets that were sent to the leader, or wait to be sent.
    reported: Reported,
    /// See [`Follower::keep_committed`].
    pub(super) unclean_epoch: LeaderEpoch,
    /// The log says already that this leader lacks committed records.
    pub(super) has_refused: bool,
    /// See [`Partition::without_role`]. The log may not end where `follower` says, so the follower neither asks nor appends.
    pub(super) is_at_disk: bool,
}

#[derive(Clone, Copy, Default)]
struct Reported {
    written_end_offset: Offset,
    durable_end_offset: Offset,
}

/// A message of a follower to its leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FollowerMessage {
    Replicate(Replicate),
    Ack(Ack),
}

/// The result of a leader's message.
#[derive(Debug, Default)]
pub(crate) struct Followed {
    /// The last append: the position at which it may be confirmed, and its end offset.
    pub appended: Option<(Position, Offset)>,
    /// The frame did not fit, and the follower requests a new session.
    pub(crate) misfit: Option<Misfit>,
    /// The follower repeats its request after a short pause.
    pub retries: bool,
    /// The same after a long pause: a retry is costly, and fails until an operator has acted.
    pub(crate) retries_late: bool,
    /// The same when it is [paused](Partition::is_paused) no more.
    pub(crate) is_paused: bool,
}

/// The log cannot follow the leader's message.
#[derive(Debug, Error)]
pub(crate) enum FollowError {
    #[error("{0}")]
    Fatal(#[from] Fatal),
    #[error("the log of {log} could not be truncated: {source}")]
    Cut { log: LogId, source: CutError },
}

impl Following {
    pub(super) fn of(leader: BrokerId, follower: Follower, unclean_epoch: LeaderEpoch) -> Self {
        Following {
            leader,
            follower,
            source: Source::Leader,
            copying: Copying::default(),
            ask: None,
            is_ack_due: false,
            last_ack: None,
            reported: Reported::default(),
            unclean_epoch,
            has_refused: false,
            is_at_disk: false,
        }
    }

    pub(super) fn high_watermark(&self) -> Offset {
        self.follower.high_watermark()
    }

    /// Returns whether [`Partition::confirm_rest`] has nothing left to report.
    pub(super) fn is_settled(&self) -> bool {
        self.ask.is_none() && self.follower.durable_end_offset() >= self.follower.log_end_offset()
    }

    /// The log is written up to `end_offset`, and synced if `durable`. Returns whether a message waits.
    pub(super) fn confirm(&mut self, end_offset: Offset, durable: bool) -> bool {
        if durable {
            // `report` builds the ack.
            let _ = self.follower.on_durable(end_offset);
        }
        let written_end_offset = end_offset.min(self.follower.log_end_offset());
        self.report(written_end_offset) || self.ask.is_some()
    }

    /// Prepares an ack if the log has advanced. Returns whether it has.
    pub(super) fn report(&mut self, written_end_offset: Offset) -> bool {
        let reported = Reported {
            written_end_offset: self.reported.written_end_offset.max(written_end_offset),
            durable_end_offset: self.reported.durable_end_offset.max(self.follower.durable_end_offset()),
        };
        let is_news = reported.written_end_offset > self.reported.written_end_offset
            || reported.durable_end_offset > self.reported.durable_end_offset;
        if self.follower.session().is_none() || !is_news {
            return false;
        }
        self.reported = reported;
        self.is_ack_due = true;
        true
    }

    pub(super) fn request(&mut self, ask: Replicate) {
        self.reported = Reported { written_end_offset: ask.log_end_offset, durable_end_offset: ask.durable_end_offset };
        self.is_ack_due = false;
        self.ask = Some(self.copying.question(ask));
    }

    /// Ends the session, as records of this log are damaged.
    pub(super) fn withdraw(&mut self) {
        self.last_ack = self.follower.on_damaged().ack;
        (self.ask, self.is_ack_due) = (None, false);
    }

    /// Ends the session, as the connection has ended.
    pub(super) fn disconnect(&mut self) {
        self.follower.on_disconnected();
        (self.ask, self.is_ack_due, self.last_ack) = (None, false, None);
    }

    /// Ends the role during a step. No peer is its leader any more, and it copies nothing from the store.
    pub(super) fn end(&mut self) {
        self.disconnect();
        (self.leader, self.source) = (NO_LEADER, Source::OnlyLeader);
    }

    pub(super) fn has_ended(&self) -> bool {
        self.leader == NO_LEADER
    }

    fn next_message(&mut self) -> Option<FollowerMessage> {
        if let Some(ack) = self.last_ack.take() {
            return Some(FollowerMessage::Ack(ack));
        }
        if let Some(ask) = self.ask.take() {
            return Some(FollowerMessage::Replicate(ask));
        }
        let session = self.follower.session().filter(|_| std::mem::take(&mut self.is_ack_due))?;
        let Reported { written_end_offset, durable_end_offset } = self.reported;
        Some(FollowerMessage::Ack(Ack { session, written_end_offset, durable_end_offset }))
    }
}

impl Partition {
    /// Returns the leader, if this replica follows one.
    pub fn follows(&self) -> Option<BrokerId> {
        match &*self.role.lock() {
            Role::Follower(following) if !following.has_ended() => Some(following.leader),
            _ => None,
        }
    }

    /// As [`Partition::follows`], and whether the follower knows of no connection to that leader.
    pub(crate) fn leader_and_is_disconnected(&self) -> Option<(BrokerId, bool)> {
        match &*self.role.lock() {
            Role::Follower(following) if !following.has_ended() => {
                Some((following.leader, following.follower.is_apart()))
            }
            _ => None,
        }
    }

    /// As [`Partition::follows`], with the leader epoch.
    pub fn leader(&self) -> Option<(BrokerId, LeaderEpoch)> {
        match &*self.role.lock() {
            Role::Follower(following) if !following.has_ended() => {
                Some((following.leader, following.follower.leader_epoch()))
            }
            _ => None,
        }
    }

    /// Reports a sync for which no append has waited: that of a topic with `chronik.sync=interval`, or of records before a
    /// truncation.
    pub(super) fn confirm_rest(self: &Arc<Self>) {
        let mut role = self.role.lock();
        let Role::Follower(following) = &mut *role else { return };
        let Some(end_offset) = self.log.durable_end_offset() else { return };
        let ready = following.confirm(end_offset, true);
        drop(role);
        self.finish(Aftermath { ready, ..Aftermath::default() });
    }

    /// Requests a session from `peer`, which is connected. `ask_again` also repeats a refused request.
    pub(crate) fn on_connected(self: &Arc<Self>, peer: BrokerId, ask_again: bool) {
        self.follow(peer, |partition, following| {
            let due = following.follower.is_apart() || (ask_again && following.follower.waits());
            let due = due && !following.source.is_store() && !following.is_at_disk;
            if due {
                let effects = following.follower.on_connected(&partition.log.epochs());
                effects.ask.into_iter().for_each(|ask| following.request(ask));
            }
            Aftermath { ready: due, ..Aftermath::default() }
        });
    }

    /// Stops following until damaged records are repaired, or resumes. Returns whether that is a change.
    pub(crate) fn wait_for_mending(self: &Arc<Self>, waits: bool) -> bool {
        let mut role = self.role.lock();
        let Role::Follower(following) = &mut *role else { return false };
        if following.follower.mends() == waits {
            return false;
        }
        if waits {
            following.withdraw();
        } else {
            following.follower.on_mended();
        }
        let changed = following.follower.mends() == waits;
        drop(role);
        self.finish(Aftermath { ready: changed, ..Aftermath::default() });
        changed
    }

    /// Ends the session, because the connection from `peer` has ended.
    pub(crate) fn on_disconnected(self: &Arc<Self>, peer: BrokerId) {
        self.follow(peer, |_, following| {
            following.disconnect();
            // After a change of the number of lanes, another thread may have the next connection already.
            Aftermath { ready: true, ..Aftermath::default() }
        });
    }

    /// Takes the next message for `peer`, if that is the leader.
    pub(crate) fn next_message_for(&self, peer: BrokerId) -> Option<FollowerMessage> {
        match &mut *self.role.lock() {
            // The leader takes the log end of a request as written. The confirmation of these batches releases the request.
            Role::Follower(following) if following.ask.is_some() && self.log.has_unwritten_references() => None,
            Role::Follower(following) if self.asks_after_sync(following) => None,
            Role::Follower(following) if following.leader == peer => following.next_message(),
            _ => None,
        }
    }

    /// With `interval`, the log end in a request can end a move, which deletes the synced copies of these records.
    fn asks_after_sync(&self, following: &Following) -> bool {
        let Some(ask) = following.ask.filter(|ask| following.follower.durable_end_offset() < ask.log_end_offset) else {
            return false;
        };
        let moving = self.link.get().and_then(|link| link.moving.load_full());
        let is_added = moving.is_some_and(|moving| moving.adding.contains(&ask.broker_id));
        is_added && following.last_ack.is_none() && self.settings().confirms() != SyncPolicy::Commit
    }

    /// Requests a new session, because the leader has ended this one.
    pub(crate) fn on_session_ended(self: &Arc<Self>, peer: BrokerId, session: SessionId) {
        self.follow(peer, |partition, following| {
            if following.is_at_disk && following.follower.session() == Some(session) {
                // The end of the step makes the partition ready, and it asks then.
                following.disconnect();
            }
            let effects = following.follower.on_session_lost(session, &partition.log.epochs());
            let ready = effects.ask.is_some();
            effects.ask.into_iter().for_each(|ask| following.request(ask));
            Aftermath { ready, ..Aftermath::default() }
        });
    }

    fn follow(self: &Arc<Self>, peer: BrokerId, work: impl FnOnce(&Self, &mut Following) -> Aftermath) {
        let mut role = self.role.lock();
        let Role::Follower(following) = &mut *role else { return };
        if following.leader != peer {
            return;
        }
        let after = work(self, following);
        drop(role);
        self.finish(after);
    }
}
