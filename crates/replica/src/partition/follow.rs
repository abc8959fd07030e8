//! A follower's work: applies the decisions of its state machine to the log, and reports the results back.
//!
//! What it has to say waits here, one question and one confirmation at most, until the connection from its leader takes it: a
//! later one says all that an earlier one did.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use chronik_log::batch::ValidBatch;
use chronik_log::{AppendError, CutError, Fatal, Replicate as AppendReplica, SyncClass};
use chronik_runtime::clock::now_ms;
use chronik_runtime::reactor::Position;
use chronik_state::ids::{BrokerId, LeaderEpoch, Offset};
use chronik_state::metadata::configs::SyncPolicy;
use chronik_state::partition::compaction::Truncation;
use chronik_state::partition::follower::{Effects, Follower, Misfit};
use chronik_state::partition::stream::{Ack, Answer, Frame, Replicate, SessionId, Verdict};
use thiserror::Error;

use super::copy_source::Copying;
use super::role::Role;
use super::tiered::Source;
use super::{Aftermath, Partition};

/// A partition that another node leads.
pub(super) struct Following {
    pub(super) leader: BrokerId,
    pub(super) follower: Follower,
    pub(super) source: Source,
    pub(super) copying: Copying,
    /// Waits to be sent.
    ask: Option<Replicate>,
    /// Waits to be sent.
    confirms: bool,
    /// Ends the session; waits to be sent.
    farewell: Option<Ack>,
    /// What the leader has been told, or will be by what waits here.
    told: Told,
    /// See [`Follower::keep_committed`].
    unclean_epoch: LeaderEpoch,
    /// The log says already that this leader lacks committed records.
    has_refused: bool,
}

#[derive(Clone, Copy, Default)]
struct Told {
    written_end_offset: Offset,
    durable_end_offset: Offset,
}

/// What a follower has to say to its leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Says {
    Ask(Replicate),
    Ack(Ack),
}

/// What came of a frame.
#[derive(Debug, Default)]
pub(crate) struct Followed {
    /// The last append: the position at which it may be confirmed, and its end offset.
    pub appended: Option<(Position, Offset)>,
    /// It did not fit, and the leader is asked anew.
    pub(crate) misfit: Option<Misfit>,
    /// The leader is to be asked again after a while.
    pub waits: bool,
    /// The same, and for longer: looking again costs much, and changes nothing until somebody has done something.
    pub(crate) rests: bool,
}

/// The log cannot do what it is told.
#[derive(Debug, Error)]
pub(crate) enum FollowError {
    #[error("{0}")]
    Fatal(#[from] Fatal),
    #[error("the log of {log} could not be truncated: {source}")]
    Cut { log: chronik_state::ids::LogId, source: CutError },
}

impl Following {
    pub(super) fn of(leader: BrokerId, follower: Follower, unclean_epoch: LeaderEpoch) -> Self {
        Following { leader, follower, source: Source::Leader, copying: Copying::default(), ask: None, confirms: false, farewell: None, told: Told::default(), unclean_epoch, has_refused: false }
    }

    pub(super) fn high_watermark(&self) -> Offset {
        self.follower.high_watermark()
    }

    /// Returns whether [`Partition::confirm_rest`] has nothing left to tell.
    pub(super) fn is_settled(&self) -> bool {
        self.ask.is_none() && self.follower.durable_end_offset() >= self.follower.log_end_offset()
    }

    /// All before `end_offset` is written, and on disk if `durable`. True if the leader is to be told.
    pub(super) fn confirm(&mut self, end_offset: Offset, durable: bool) -> bool {
        if durable {
            // What it would have to say is said below, in its time.
            let _ = self.follower.on_durable(end_offset);
        }
        let written_end_offset = end_offset.min(self.follower.log_end_offset());
        self.tell(written_end_offset) || self.ask.is_some()
    }

    /// Has the leader told how far the log is, if that is news to it.
    fn tell(&mut self, written_end_offset: Offset) -> bool {
        let told = Told {
            written_end_offset: self.told.written_end_offset.max(written_end_offset),
            durable_end_offset: self.told.durable_end_offset.max(self.follower.durable_end_offset()),
        };
        let is_news = told.written_end_offset > self.told.written_end_offset
            || told.durable_end_offset > self.told.durable_end_offset;
        if self.follower.session().is_none() || !is_news {
            return false;
        }
        self.told = told;
        self.confirms = true;
        true
    }

    fn asks(&mut self, ask: Replicate) {
        self.told = Told { written_end_offset: ask.log_end_offset, durable_end_offset: ask.durable_end_offset };
        self.confirms = false;
        self.ask = Some(self.copying.question(ask));
    }

    /// Ends the session, as records of this log are damaged.
    pub(super) fn withdraw(&mut self) {
        self.farewell = self.follower.on_damaged().ack;
        (self.ask, self.confirms) = (None, false);
    }

    fn says(&mut self) -> Option<Says> {
        if let Some(ack) = self.farewell.take() {
            return Some(Says::Ack(ack));
        }
        if let Some(ask) = self.ask.take() {
            return Some(Says::Ask(ask));
        }
        let session = self.follower.session().filter(|_| std::mem::take(&mut self.confirms))?;
        let Told { written_end_offset, durable_end_offset } = self.told;
        Some(Says::Ack(Ack { session, written_end_offset, durable_end_offset }))
    }
}

impl Partition {
    /// Whom it follows, if it does.
    pub fn follows(&self) -> Option<BrokerId> {
        match &*self.role.lock() {
            Role::Follower(following) => Some(following.leader),
            _ => None,
        }
    }

    /// Whom it follows, and in which leadership.
    pub fn leader(&self) -> Option<(BrokerId, LeaderEpoch)> {
        match &*self.role.lock() {
            Role::Follower(following) => Some((following.leader, following.follower.leader_epoch())),
            _ => None,
        }
    }

    /// Tells the leader of what came to the disk without anybody waiting for it: written when the topic asked for no more, or before a
    /// cut. Nothing that is appended later would say so if nothing is.
    pub(super) fn confirm_rest(self: &Arc<Self>) {
        let mut role = self.role.lock();
        let Role::Follower(following) = &mut *role else { return };
        let Some(end_offset) = self.log.durable_end_offset() else { return };
        let ready = following.confirm(end_offset, true);
        drop(role);
        self.finish(Aftermath { ready, ..Aftermath::default() });
    }

    /// `peer` is connected, and `ask_again` says that it may be time for another question.
    pub(crate) fn on_connected(self: &Arc<Self>, peer: BrokerId, ask_again: bool) {
        self.follow(peer, |partition, following| {
            let due = following.follower.is_apart() || (ask_again && following.follower.waits());
            let due = due && following.source != Source::Store;
            if due {
                let effects = following.follower.on_connected(&partition.log.epochs());
                effects.ask.into_iter().for_each(|ask| following.asks(ask));
            }
            Aftermath { ready: due, ..Aftermath::default() }
        });
    }

    /// Has a follower stay away from its leader until damaged records are mended, or go on. True if that is a change.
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

    /// The connection from `peer` is gone.
    pub(crate) fn on_disconnected(self: &Arc<Self>, peer: BrokerId) {
        self.follow(peer, |_, following| {
            following.follower.on_disconnected();
            (following.ask, following.confirms, following.farewell) = (None, false, None);
            // After a change of the number of lanes, another thread may have the next connection already.
            Aftermath { ready: true, ..Aftermath::default() }
        });
    }

    /// What `peer` is to hear, if it is followed.
    pub(crate) fn says_to(&self, peer: BrokerId) -> Option<Says> {
        match &mut *self.role.lock() {
            // The leader takes the end of the log in a question as written. The confirmation of these batches lets it go.
            Role::Follower(following) if following.ask.is_some() && self.log.has_unwritten_references() => None,
            Role::Follower(following) if following.leader == peer => following.says(),
            _ => None,
        }
    }

    /// The leader has ended the session.
    pub(crate) fn on_session_over(self: &Arc<Self>, peer: BrokerId, session: SessionId) {
        self.follow(peer, |partition, following| {
            let effects = following.follower.on_session_lost(session, &partition.log.epochs());
            let ready = effects.ask.is_some();
            effects.ask.into_iter().for_each(|ask| following.asks(ask));
            Aftermath { ready, ..Aftermath::default() }
        });
    }

    /// The leader's answer; a cut that it asks for is on the disk when this returns.
    pub(crate) fn on_answer(
        self: &Arc<Self>,
        peer: BrokerId,
        answer: Answer,
    ) -> Result<Followed, FollowError> {
        let mut role = self.role.lock();
        let Role::Follower(following) = &mut *role else { return Ok(Followed::default()) };
        if following.leader != peer {
            return Ok(Followed::default());
        }
        following.follower.on_log_start(self.log.log_start_offset());
        if let Some(checked) = self.check_copy_source(following, answer) {
            self.show(&role);
            self.wake_readers();
            return checked;
        }
        if self.keeps_committed(following, answer) {
            return Ok(Followed { rests: true, ..Followed::default() });
        }
        let is_out_of_range = following.follower.asks(answer) && matches!(answer.verdict, Verdict::OutOfRange { .. });
        if is_out_of_range && self.turn_to_store(following, true) {
            return Ok(Followed::default());
        }
        let before = following.follower.clone();
        let mut effects = following.follower.on_answer(answer, &self.log.epochs());
        let cut = effects.truncate_to.is_some() || effects.reset_to.is_some();
        if cut {
            match self.cut(&effects) {
                Err(FollowError::Cut { source: source @ (CutError::Full | CutError::NoDescriptor | CutError::Read(_)), .. }) => {
                    // Not even that has room on the disk, or what is to be kept cannot be read: it is as it was, and asks again after a while.
                    tracing::warn!(partition = %self.id, "the log could not be truncated to match its leader, and the replica falls behind: {source}");
                    following.follower = before;
                    following.follower.on_refused(self.log.log_end_offset());
                    let rests = matches!(source, CutError::Read(_));
                    return Ok(Followed { waits: !rests, rests, ..Followed::default() });
                }
                done => done?,
            }
            self.link.get().expect("a follower has one").cut_lsn.store(self.log.last_lsn(), Ordering::Release);
            if self.log.log_end_offset() < following.follower.log_end_offset() {
                tracing::warn!(partition = %self.id, "the truncation reached compacted records: copying the log from the leader again");
                following.follower.on_refused(self.log.log_end_offset());
                effects = following.follower.on_connected(&self.log.epochs());
            }
        }
        assert_eq!(
            following.follower.log_end_offset(),
            self.log.log_end_offset(),
            "machine and log of {} agree",
            self.id
        );
        let mut ready = effects.ask.is_some() || effects.ack.is_some();
        following.farewell = effects.ack.or(following.farewell);
        effects.ask.into_iter().for_each(|ask| following.asks(ask));
        // What came to the disk since the question was asked.
        ready |= following.tell(0);
        let waits = following.follower.waits();
        if cut {
            self.show(&role);
        }
        drop(role);
        self.finish(Aftermath { wake: cut, ready, propose: None });
        Ok(Followed { waits, ..Followed::default() })
    }

    /// Returns whether the follower refuses the answer, because its leader lacks committed records.
    fn keeps_committed(&self, following: &mut Following, answer: Answer) -> bool {
        let unclean_epoch = if self.settings().unclean_elections { LeaderEpoch::MAX } else { following.unclean_epoch };
        let Some(kept) = following.follower.keep_committed(answer, &self.log.epochs(), unclean_epoch) else { return false };
        if !std::mem::replace(&mut following.has_refused, true) {
            tracing::error!(partition = %self.id, leader = following.leader, first_offset = kept.start, records = kept.end - kept.start,
                "the leader lacks committed records, and no election was unclean: its disk has lost them. This replica keeps them and \
                 stays out of the in-sync set. Copy them from this node if you need them; then give them up: chronik-server topic set \
                 TOPIC unclean.leader.election.enable=true");
        }
        true
    }

    /// Returns whether [`Partition::on_frame`] would sync a file: it resets the log, or saves the source of a compacted log.
    pub(crate) fn syncs_before_append(&self, frame: &Frame, batches: &[ValidBatch<'_>]) -> bool {
        let is_save_due = || matches!(&*self.role.lock(), Role::Follower(following) if following.copying.is_save_due());
        batches.first().is_some_and(|batch| batch.base_offset() < frame.expected_end_offset)
            || self.needs_copy_source(frame, batches) && is_save_due()
    }

    /// Holds the role, as a truncation does while it waits for the disk.
    #[cfg(test)]
    pub(crate) fn hold_role(&self) -> impl Sized + '_ {
        self.role.lock()
    }

    /// Records, or news. `batches` are those that `frame` speaks of, each found whole.
    pub(crate) fn on_frame(
        self: &Arc<Self>,
        peer: BrokerId,
        frame: &Frame,
        batches: &[ValidBatch<'_>],
    ) -> Result<Followed, FollowError> {
        let mut role = self.role.lock();
        let Role::Follower(following) = &mut *role else { return Ok(Followed::default()) };
        if following.leader != peer {
            return Ok(Followed::default());
        }
        following.follower.on_log_start(self.log.log_start_offset());
        // Each replica of a tiered partition applies local retention itself.
        let start_max = self.adopted_start_max().filter(|offset| *offset < frame.log_start_offset);
        let limited = start_max.map(|log_start_offset| Frame { log_start_offset, ..frame.clone() });
        let (effects, fits) = following.follower.on_frame(limited.as_ref().unwrap_or(frame), &self.log.epochs());
        let mut followed = Followed { misfit: fits.err(), ..Followed::default() };
        let mut ready = effects.ask.is_some();
        effects.ask.into_iter().for_each(|ask| following.asks(ask));
        let batches = &batches[..effects.append];
        // The high watermark never passes a replica that producers wait for.
        let catches_up = frame.high_watermark > self.log.log_end_offset();
        followed.appended = match self.note_copy_source(following, frame, batches).and_then(|()| self.append_all(batches, catches_up)) {
            Ok(appended) => appended,
            Err(AppendError::Fatal(fatal)) => return Err(fatal.into()),
            Err(error) => {
                tracing::warn!(partition = %self.id, "records from the leader could not be appended: {error}");
                following.follower.on_refused(self.log.log_end_offset());
                followed.waits = true;
                ready = false;
                None
            }
        };
        assert_eq!(
            following.follower.log_end_offset(),
            self.log.log_end_offset(),
            "machine and log of {} agree",
            self.id
        );
        let wake = effects.high_watermark.is_some();
        if let Some(log_start_offset) = effects.log_start_offset.filter(|_| !followed.waits) {
            self.advance_log_start(log_start_offset)?;
        }
        if wake {
            self.show(&role);
        }
        drop(role);
        self.finish(Aftermath { wake, ready, propose: None });
        Ok(followed)
    }

    pub(super) fn append_all(&self, batches: &[ValidBatch<'_>], catches_up: bool) -> Result<Option<(Position, Offset)>, AppendError> {
        let durable = self.settings().confirms() == SyncPolicy::Commit;
        let sync = if durable { SyncClass::Commit } else { SyncClass::Interval };
        let now_ms = now_ms();
        // Further than producers may go, as leaders cannot know of this disk; but not to its end.
        let privileged = !self.log.space_is_scarce();
        let mut appended = None;
        for batch in batches {
            if batch.base_offset() < self.log.log_end_offset() {
                // It reaches over the beginning of a log that holds nothing. What lies in its files ends elsewhere.
                self.log.reset_to(self.log.log_end_offset()).map_err(|error| match error {
                    CutError::Fatal(fatal) => AppendError::Fatal(fatal),
                    CutError::Deleted => AppendError::Deleted,
                    CutError::NoDescriptor => AppendError::NoDescriptor,
                    _ => AppendError::Full,
                })?;
            }
            let last = self.log.append_replica(*batch, AppendReplica { now_ms, sync, privileged, catches_up })?;
            appended = Some((Position::of(self.store, &last, durable), batch.last_offset() + 1));
        }
        Ok(appended)
    }

    /// Records that the leader no longer has go here too, in the leader's time: whether that is on the disk is of no weight.
    fn advance_log_start(&self, log_start_offset: Offset) -> Result<(), Fatal> {
        let advanced = self.log.advance_log_start(log_start_offset);
        self.wake_readers();
        match advanced {
            Err(AppendError::Fatal(fatal)) => Err(fatal),
            _ => Ok(()),
        }
    }

    fn cut(&self, effects: &Effects) -> Result<(), FollowError> {
        let done = match (effects.truncate_to, effects.reset_to) {
            (Some(offset), _) => self.truncate(offset),
            (None, Some(offset)) => {
                let records = self.log.high_watermark() - offset.max(self.log.log_start_offset());
                if records > 0 {
                    tracing::error!(partition = %self.id, offset, records, "dropping committed records: the leader was elected without them (unclean election)");
                }
                tracing::info!(partition = %self.id, offset, "the log ends before the start of the leader's log: restarting it at this offset");
                self.log.reset_to(offset)
            }
            (None, None) => Ok(()),
        };
        done.map_err(|error| match error {
            CutError::Fatal(fatal) => FollowError::Fatal(fatal),
            source => FollowError::Cut { log: self.id, source },
        })
    }

    fn truncate(&self, offset: Offset) -> Result<(), CutError> {
        let (log_end_offset, high_watermark) = (self.log.log_end_offset(), self.log.high_watermark());
        if offset < high_watermark {
            tracing::error!(partition = %self.id, offset, high_watermark, records = high_watermark - offset, "truncating committed records: the leader \
                was elected without them (unclean election)");
        } else if offset < log_end_offset {
            // After a crash the high watermark is that of the last checkpoint.
            tracing::warn!(partition = %self.id, offset, log_end_offset, "truncating records that the leader does not have: this replica does not \
                know them as committed");
        }
        let drops_log = || {
            let (source, allows_unclean_elections) = (self.log.copy_source().unwrap_or(None), self.settings().unclean_elections);
            let truncation = Truncation { offset, log_end_offset, high_watermark, source, allows_unclean_elections };
            truncation.drops_log(|offsets| self.log.has_compacted_batches(offsets, now_ms()).unwrap_or(false))
        };
        if self.settings().compact && drops_log() {
            return self.log.reset_to(self.log.log_start_offset());
        }
        self.log.truncate_to(offset, now_ms()).inspect(|()| _ = self.rebuilds_transactions())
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
