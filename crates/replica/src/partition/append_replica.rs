//! Appends a leader's records to a follower's log.

use std::sync::Arc;

use chronik_log::batch::ValidBatch;
use chronik_log::{AppendError, CutError, Fatal, Replicate as AppendReplica, SyncClass};
use chronik_runtime::reactor::Position;
use chronik_state::ids::{BrokerId, Offset};
use chronik_state::metadata::configs::SyncPolicy;
use chronik_state::partition::stream::{Ack, Frame};
use chronik_state::stores::CatchUp;

use super::copy_source::append_error;
use super::follow::{FollowError, Followed, Following};
use super::role::Role;
use super::{Aftermath, Partition};

impl Partition {
    /// Returns whether [`Partition::on_frame`] would sync a file: it resets the log, or saves the source of a compacted log.
    pub(crate) fn syncs_before_append(&self, frame: &Frame, batches: &[ValidBatch<'_>]) -> bool {
        let is_save_due = || match &mut *self.role.lock() {
            Role::Follower(following) => following.copying.check_save_due(),
            _ => false,
        };
        batches.first().is_some_and(|batch| batch.base_offset() < frame.expected_end_offset)
            || self.needs_copy_source(frame, batches) && is_save_due()
    }

    /// Holds the role, as a thread does that waits for the disk under its lock.
    #[cfg(test)]
    pub(crate) fn hold_role(&self) -> impl Sized + '_ {
        self.role.lock()
    }

    /// Appends the verified `batches` of `frame`, and takes over the leader's offsets.
    pub(crate) fn on_frame(
        self: &Arc<Self>,
        peer: BrokerId,
        frame: &Frame,
        batches: &[ValidBatch<'_>],
        now_ms: i64,
    ) -> Result<Followed, FollowError> {
        let mut role = self.role.lock();
        let Role::Follower(following) = &*role else { return Ok(Followed::default()) };
        if following.leader != peer || following.is_at_disk {
            return Ok(Followed::default());
        }
        // A probe or a new connection may come meanwhile. If the session has ended, the frame is dropped below.
        let prepared = self.save_copy_source(&mut role, frame, batches).and_then(|has_saved| {
            match self.needs_reset(role.still_following(), frame, batches) {
                true => self.reset_with_source(&mut role, frame, batches).map(|()| true),
                false => Ok(has_saved),
            }
        });
        let was_at_disk = match prepared {
            Ok(was_at_disk) => was_at_disk,
            Err(AppendError::Fatal(fatal)) => return Err(fatal.into()),
            Err(error) => {
                tracing::warn!(partition = %self.id, "records from the leader could not be appended: {error}");
                return Ok(self.ask_again(role));
            }
        };
        let following = role.still_following();
        following.follower.on_log_start(self.log.log_start_offset());
        // Each replica of a tiered partition applies local retention itself.
        let start_max = self.adopted_start_max().filter(|offset| *offset < frame.log_start_offset);
        let limited = start_max.map(|log_start_offset| Frame { log_start_offset, ..frame.clone() });
        let (effects, fits) = following.follower.on_frame(limited.as_ref().unwrap_or(frame), &self.log.epochs());
        let mut followed = Followed { misfit: fits.err(), ..Followed::default() };
        let mut ready = effects.ask.is_some() || was_at_disk;
        effects.ask.into_iter().for_each(|ask| following.request(ask));
        let batches = &batches[..effects.append];
        // The high watermark never passes a replica that producers wait for.
        let catches_up = frame.high_watermark > self.log.log_end_offset();
        if catches_up && self.catch_up().is_some() {
            self.log.expect_catch_up(batches.iter().map(|batch| batch.bytes().len() as u64).sum());
        }
        followed.is_paused = catches_up
            && batches.last().is_some_and(|last| self.pauses_at(last.last_offset() + 1 >= frame.high_watermark));
        if !followed.is_paused {
            let noted = self.note_copy_source(following, frame, batches);
            match noted.and_then(|()| self.append_all(batches, catches_up, now_ms)) {
                Ok(appended) => followed.appended = appended,
                Err(AppendError::Fatal(fatal)) => return Err(fatal.into()),
                Err(error) => {
                    tracing::warn!(partition = %self.id, "records from the leader could not be appended: {error}");
                    followed.retries = true;
                }
            }
        }
        if followed.is_paused || followed.retries {
            // The leader frees its window, and DeleteRecords waits for no follower without a session.
            following.last_ack = followed.is_paused.then(|| Ack::leaving(frame.session)).or(following.last_ack);
            following.follower.on_refused(self.log.log_end_offset());
            ready = followed.is_paused;
        }
        assert_eq!(
            following.follower.log_end_offset(),
            self.log.log_end_offset(),
            "machine and log of {} agree",
            self.id
        );
        let wake = effects.high_watermark.is_some();
        // Also after a refusal: retention is what makes space on a full disk.
        if let Some(log_start_offset) = effects.log_start_offset {
            self.advance_log_start(log_start_offset.min(self.log.log_end_offset()))?;
        }
        if wake {
            self.show(&role);
        }
        drop(role);
        self.finish(Aftermath { wake, ready, propose: None });
        Ok(followed)
    }

    /// Returns whether the follower will accept `frame`, whose first batch spans the start of its empty log.
    fn needs_reset(&self, following: &Following, frame: &Frame, batches: &[ValidBatch<'_>]) -> bool {
        if batches.first().is_none_or(|first| first.base_offset() >= frame.expected_end_offset) {
            return false;
        }
        let mut trial = following.follower.clone();
        trial.on_log_start(self.log.log_start_offset());
        trial.on_frame(frame, &self.log.epochs()).0.append > 0
    }

    /// Appends batches in the order of their offsets. If the first spans the log start, the caller has reset the log.
    pub(super) fn append_all(
        &self,
        batches: &[ValidBatch<'_>],
        catches_up: bool,
        now_ms: i64,
    ) -> Result<Option<(Position, Offset)>, AppendError> {
        if batches.is_empty() {
            return Ok(None);
        }
        // A replica that is out of sync copies old records, and a move deletes their synced copies once it has confirmed them.
        let durable = self.settings().confirms() == SyncPolicy::Commit || self.catch_up().is_some();
        let sync = if durable { SyncClass::Commit } else { SyncClass::Interval };
        // A follower may fill the disk further than a producer, because its leader does not know this disk.
        if self.log.lacks_catch_up_space(CatchUp::Needed) {
            return Err(AppendError::Full);
        }
        let mut appended = None;
        for batch in batches {
            let last = self.log.append_replica(*batch, AppendReplica { now_ms, sync, privileged: true, catches_up })?;
            appended = Some((Position::of(self.store, &last, durable), batch.last_offset() + 1));
        }
        Ok(appended)
    }

    /// Prepares an empty log, whose files end at another offset, for a batch that spans its start.
    ///
    /// A reset drops the purged offset and the source, which describe the batches to come. After a crash or a failure in between,
    /// the log is still empty, and the next session brings both again.
    pub(super) fn reset_for_spanning_batch(&self, now_ms: i64) -> Result<(), AppendError> {
        let purged_offset = self.log.purged_offset().map_err(|error| append_error(error.into()))?;
        let source = self.log.copy_source().map_err(|error| append_error(error.into()))?;
        let end_offset = self.log.log_end_offset();
        self.log.reset_to(end_offset).map_err(|error| match error {
            CutError::Fatal(fatal) => AppendError::Fatal(fatal),
            CutError::Deleted => AppendError::Deleted,
            CutError::NoDescriptor => AppendError::NoDescriptor,
            _ => AppendError::Full,
        })?;
        if purged_offset > end_offset {
            self.log.raise_purged_offset(purged_offset, now_ms).map_err(append_error)?;
        }
        source.map_or(Ok(()), |source| self.log.note_copy_source(source, true, now_ms).map_err(append_error))
    }

    /// Deletes the records that the leader has deleted. That needs no sync: the leader repeats its log start offset.
    fn advance_log_start(&self, log_start_offset: Offset) -> Result<(), Fatal> {
        let advanced = self.log.advance_log_start(log_start_offset);
        self.wake_readers();
        match advanced {
            Err(AppendError::Fatal(fatal)) => Err(fatal),
            _ => Ok(()),
        }
    }
}
