//! A replica that copies a compacted log depends on later records of its source, which an unclean election can lose (ADR 0041).

use std::sync::Arc;
use std::sync::atomic::Ordering;

use chronik_log::batch::ValidBatch;
use chronik_log::{AppendError, CompactError, CutError, UpkeepError};
use chronik_runtime::clock::{now_ms, steady_ms};
use chronik_state::ids::{LeaderEpoch, TimestampMs};
use chronik_state::partition::compaction::CopySource;
use chronik_state::partition::epochs::EpochEnd;
use chronik_state::partition::stream::{Answer, Frame, Replicate, Verdict};
use parking_lot::MutexGuard;
use tracing::warn;

use super::Partition;
use super::follow::{FollowError, Followed, Following};
use super::role::Role;

/// A source that keeps growing is saved this often: each time costs two syncs, for which the next records of the log wait.
const SAVE_EVERY_MS: i64 = 5_000;

/// A follower's knowledge of its source in one leadership.
#[derive(Default)]
pub(super) struct Copying {
    /// The leader has not said yet whether it has the log of this source.
    unchecked: Option<CopySource>,
    /// None while a save is due.
    saved_ms: Option<TimestampMs>,
}

impl Copying {
    /// Returns the question to send in the place of `asked`.
    pub(super) fn question(&self, asked: Replicate) -> Replicate {
        self.unchecked.map_or(asked, |source| source.check(asked))
    }

    /// Only this reads the clock, so that no save becomes due between the check of a frame and its append.
    pub(super) fn check_save_due(&mut self) -> bool {
        self.saved_ms.take_if(|saved_ms| steady_ms() - *saved_ms >= SAVE_EVERY_MS);
        self.is_save_due()
    }

    fn is_save_due(&self) -> bool {
        self.saved_ms.is_none()
    }
}

impl Partition {
    /// Returns the state of a follower outside the in-sync set, at the start of a leadership.
    pub(super) fn begin_copying(&self, leader_epoch: LeaderEpoch) -> Copying {
        let unchecked = self.copy_source().filter(|source| source.needs_check(self.log.log_end_offset(), leader_epoch));
        Copying { unchecked, saved_ms: None }
    }

    /// Returns whether the log lacks replacing records of its source.
    pub(super) fn has_incomplete_copy(&self) -> bool {
        self.copy_source().is_some_and(|source| source.is_ahead_of(self.log.log_end_offset()))
    }

    /// Prepares a leader that was elected before its copy was complete.
    pub(super) fn end_copying(&self) {
        if self.has_incomplete_copy() {
            warn!(partition = %self.id, "the new leader has an incomplete copy of a compacted log, which may lack keys (unclean election)");
            if let Err(error) = self.log.abandon_copy_source(now_ms()) {
                warn!(partition = %self.id, "other replicas may keep keys that the leader lacks: {error}");
            }
        }
    }

    /// Returns whether `batches` are compacted. Only a follower that is behind the high watermark can get such batches.
    pub(super) fn needs_copy_source(&self, frame: &Frame, batches: &[ValidBatch<'_>]) -> bool {
        frame.expected_end_offset < frame.high_watermark
            && batches.iter().any(|batch| batch.is_compacted())
            && self.settings().compact
    }

    /// Saves the source of `batches` if that is due, so that [`Partition::note_copy_source`] makes no file call. Returns whether
    /// it has released the role's lock. A source whose batches are not appended can only cause a needless copy.
    pub(super) fn save_copy_source(
        &self,
        role: &mut MutexGuard<'_, Role>,
        frame: &Frame,
        batches: &[ValidBatch<'_>],
    ) -> Result<bool, AppendError> {
        let following = role.still_following();
        let is_due = self.needs_copy_source(frame, batches)
            && following.follower.session() == Some(frame.session)
            && following.copying.is_save_due();
        if is_due {
            self.without_role(role, || self.log.note_copy_source(source_of(frame), true, now_ms()))
                .map_err(append_error)?;
            role.still_following().copying.saved_ms = Some(steady_ms());
        }
        Ok(is_due)
    }

    /// Resets the log for the first of `batches`, and saves their source if they are compacted. It releases the role's lock.
    pub(super) fn reset_with_source(
        &self,
        role: &mut MutexGuard<'_, Role>,
        frame: &Frame,
        batches: &[ValidBatch<'_>],
    ) -> Result<(), AppendError> {
        let has_source = self.needs_copy_source(frame, batches);
        self.without_role(role, || {
            if has_source {
                self.log.note_copy_source(source_of(frame), false, now_ms()).map_err(append_error)?;
            }
            self.reset_for_spanning_batch(now_ms())
        })?;
        if has_source {
            role.still_following().copying.saved_ms = Some(steady_ms());
        }
        Ok(())
    }

    /// Notes the source of `batches` if they are compacted.
    pub(super) fn note_copy_source(
        &self,
        following: &mut Following,
        frame: &Frame,
        batches: &[ValidBatch<'_>],
    ) -> Result<(), AppendError> {
        if !self.needs_copy_source(frame, batches) {
            return Ok(());
        }
        let is_due = following.copying.is_save_due();
        self.log.note_copy_source(source_of(frame), is_due, now_ms()).map_err(append_error)?;
        if is_due {
            following.copying.saved_ms = Some(steady_ms());
        }
        Ok(())
    }

    /// Takes the answer to [`CopySource::check`], and returns whether the leader lacks records of the source. `None` for other answers.
    pub(super) fn check_copy_source(&self, following: &mut Following, answer: Answer) -> Option<bool> {
        let source = following.copying.unchecked.filter(|_| following.follower.asks(answer))?;
        let Verdict::Diverged { epoch, end_offset } = answer.verdict else {
            following.copying.unchecked.take_if(|_| matches!(answer.verdict, Verdict::OutOfRange { .. }));
            return None;
        };
        // The ordinary question decides on committed records that the leader lacks: their truncation drops the log too.
        Some(source.is_lost(EpochEnd { epoch, end_offset }) && end_offset >= self.log.high_watermark())
    }

    /// Drops the log if its source `is_lost`. The follower then asks the ordinary question.
    pub(super) fn end_check(
        self: &Arc<Self>,
        mut role: MutexGuard<'_, Role>,
        is_lost: bool,
    ) -> Result<Followed, FollowError> {
        let reset = || self.log.reset_to(self.log.log_start_offset());
        let dropped = if is_lost { self.without_role(&mut role, reset) } else { Ok(()) };
        let following = role.still_following();
        match dropped {
            Ok(()) => following.copying.unchecked = None,
            Err(CutError::Fatal(fatal)) => return Err(fatal.into()),
            Err(error) => warn!(partition = %self.id, "the incomplete copy of the log cannot be dropped yet: {error}"),
        }
        if is_lost && following.copying.unchecked.is_none() {
            warn!(partition = %self.id, "the new leader may lack records of the compacted log that this replica was copying: copying the log again");
            self.link.get().expect("a follower has one").cut_lsn.store(self.log.last_lsn(), Ordering::Release);
        }
        Ok(self.ask_again(role))
    }

    pub(super) fn copy_source(&self) -> Option<CopySource> {
        let has_records = self.log.log_start_offset() < self.log.log_end_offset();
        (has_records && self.link.get().is_some() && self.settings().compact).then(|| self.log.copy_source().ok())??
    }
}

/// Returns the reason to refuse batches whose source or purged offset cannot be saved.
pub(super) fn append_error(error: CompactError) -> AppendError {
    match error {
        CompactError::Write(UpkeepError::Fatal(fatal)) => AppendError::Fatal(fatal),
        CompactError::Write(UpkeepError::Full) => AppendError::Full,
        CompactError::Interrupted => AppendError::Deleted,
        _ => AppendError::NoDescriptor,
    }
}

fn source_of(frame: &Frame) -> CopySource {
    CopySource { end_offset: frame.high_watermark, leader_epoch: frame.session.leader_epoch }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_save_becomes_due_only_at_the_check_of_a_frame() {
        let mut copying = Copying { unchecked: None, saved_ms: Some(steady_ms() - SAVE_EVERY_MS) };
        assert_eq!([copying.is_save_due(), copying.check_save_due(), copying.is_save_due()], [false, true, true]);
    }
}
