//! Applies the leader's answer to a follower's request, and truncates the log where the two differ (KIP-101, KIP-279).

use std::sync::Arc;
use std::sync::atomic::Ordering;

use chronik_log::CutError;
use chronik_runtime::clock::now_ms;
use chronik_state::ids::{BrokerId, LeaderEpoch, Offset};
use chronik_state::partition::compaction::Truncation;
use chronik_state::partition::follower::Effects;
use chronik_state::partition::stream::{Answer, Verdict};
use parking_lot::MutexGuard;

use super::follow::{FollowError, Followed, Following};
use super::role::Role;
use super::{Aftermath, Partition};

impl Partition {
    /// Applies the leader's answer. A truncation that it demands is on the disk when this returns.
    pub(crate) fn on_answer(self: &Arc<Self>, peer: BrokerId, answer: Answer) -> Result<Followed, FollowError> {
        self.apply_answer(peer, answer, |effects| self.cut(effects))
    }

    /// As [`Partition::on_answer`], with `cut_log` for the truncation.
    pub(super) fn apply_answer(
        self: &Arc<Self>,
        peer: BrokerId,
        answer: Answer,
        cut_log: impl FnOnce(&Effects) -> Result<(), FollowError>,
    ) -> Result<Followed, FollowError> {
        let mut role = self.role.lock();
        let Role::Follower(following) = &mut *role else { return Ok(Followed::default()) };
        if following.leader != peer || following.is_at_disk {
            return Ok(Followed::default());
        }
        following.follower.on_log_start(self.log.log_start_offset());
        if let Some(is_lost) = self.check_copy_source(following, answer) {
            return self.end_check(role, is_lost);
        }
        if self.keeps_committed(following, answer) {
            return Ok(Followed { retries_late: true, ..Followed::default() });
        }
        if let Verdict::OutOfRange { log_start_offset } = answer.verdict
            && following.follower.asks(answer)
            && self.turn_to_store(following, Some(log_start_offset))
        {
            return Ok(Followed::default());
        }
        let before = following.follower.clone();
        let mut effects = following.follower.on_answer(answer, &self.log.epochs());
        let cut = effects.truncate_to.is_some() || effects.reset_to.is_some();
        let done = if cut { self.without_role(&mut role, || cut_log(&effects)) } else { Ok(()) };
        let following = role.still_following();
        let interruption = if cut { Interruption::of(following) } else { None };
        if cut {
            match done {
                Err(FollowError::Cut {
                    source:
                        source @ (CutError::Full
                        | CutError::NoDescriptor
                        | CutError::Read(_)
                        | CutError::OffsetOutOfRange { .. }),
                    ..
                }) => {
                    // The log is unchanged, and the follower asks again later. Retention may have moved the start past the cut.
                    tracing::warn!(partition = %self.id, "the log could not be truncated to match its leader, and the replica falls behind: {source}");
                    following.follower = before;
                    following.follower.on_refused(self.log.log_end_offset());
                    if let Some(interruption) = interruption {
                        interruption.repeat(following);
                        drop(role);
                        self.finish(Aftermath { ready: true, ..Aftermath::default() });
                    }
                    let retries_late = matches!(source, CutError::Read(_));
                    return Ok(Followed { retries: !retries_late, retries_late, ..Followed::default() });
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
        following.last_ack = effects.ack.or(following.last_ack);
        effects.ask.into_iter().for_each(|ask| following.request(ask));
        // A sync may have ended since the request.
        ready |= following.report(0);
        if let Some(interruption) = interruption {
            interruption.repeat(following);
            ready = true;
        }
        let retries = following.follower.waits();
        if cut {
            self.show(&role);
        }
        drop(role);
        self.finish(Aftermath { wake: cut, ready, propose: None });
        Ok(Followed { retries, ..Followed::default() })
    }

    /// Ends the follower's request or session after a step at the disk. It asks again, from where its log ends now.
    pub(super) fn ask_again(self: &Arc<Self>, mut role: MutexGuard<'_, Role>) -> Followed {
        let following = role.still_following();
        let interruption = Interruption::of(following);
        following.follower.on_refused(self.log.log_end_offset());
        if let Some(interruption) = interruption {
            interruption.repeat(following);
        }
        self.show(&role);
        drop(role);
        self.finish(Aftermath { wake: true, ready: interruption.is_some(), propose: None });
        Followed { retries: true, ..Followed::default() }
    }

    /// Returns whether the follower refuses the answer, because its leader lacks committed records.
    fn keeps_committed(&self, following: &mut Following, answer: Answer) -> bool {
        let unclean_epoch = if self.settings().unclean_elections { LeaderEpoch::MAX } else { following.unclean_epoch };
        let Some(kept) = following.follower.keep_committed(answer, &self.log.epochs(), unclean_epoch) else {
            return false;
        };
        if !std::mem::replace(&mut following.has_refused, true) {
            tracing::error!(partition = %self.id, leader = following.leader, first_offset = kept.start, records = kept.end - kept.start,
                "the leader lacks committed records, and no election was unclean: its disk has lost them. This replica keeps them and \
                 stays out of the in-sync set. Copy them from this node if you need them; then give them up: chronik-server topic set \
                 TOPIC unclean.leader.election.enable=true");
        }
        true
    }

    pub(super) fn cut(&self, effects: &Effects) -> Result<(), FollowError> {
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
            let (source, allows_unclean_elections) =
                (self.log.copy_source().unwrap_or(None), self.settings().unclean_elections);
            let truncation = Truncation { offset, log_end_offset, high_watermark, source, allows_unclean_elections };
            truncation.drops_log(|offsets| self.log.has_compacted_batches(offsets, now_ms()).unwrap_or(false))
        };
        if self.settings().compact && drops_log() {
            return self.log.reset_to(self.log.log_start_offset());
        }
        self.log.truncate_to(offset, now_ms()).inspect(|()| _ = self.rebuilds_transactions())
    }
}

/// An event that has ended the follower's request or session while it was at the disk. It counts as if it had come afterwards.
#[derive(Clone, Copy)]
enum Interruption {
    Disconnected,
    Damaged,
}

impl Interruption {
    fn of(following: &Following) -> Option<Self> {
        if following.follower.mends() {
            return Some(Interruption::Damaged);
        }
        following.follower.is_apart().then_some(Interruption::Disconnected)
    }

    fn repeat(self, following: &mut Following) {
        match self {
            Interruption::Disconnected => following.disconnect(),
            Interruption::Damaged => {
                // The ack that has ended the session may still wait.
                let last_ack = following.last_ack;
                following.withdraw();
                following.last_ack = last_ack;
            }
        }
    }
}
