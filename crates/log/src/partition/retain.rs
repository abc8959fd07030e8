//! Retention: whole segments go when they are too old, or too much.

use chronik_state::ids::{Offset, TimestampMs};

use super::{PartitionLog, State};
use crate::errors::{AppendError, ReadError, UpkeepError};

impl PartitionLog {
    /// Raises the log's start over what its configuration no longer keeps, never past the high watermark or `limit`. Most logs
    /// are found to have nothing due without being opened.
    pub(crate) fn retain(&self, limit: Offset, now_ms: TimestampMs) -> Result<(), UpkeepError> {
        let offset = {
            let mut state = self.state.lock();
            if state.deleted || !state.config.delete || !state.retention_is_due(now_ms) {
                return Ok(());
            }
            // A log whose files cannot be read keeps them: retention is no reason to stop a node.
            let Ok(offset) = self.retention_offset(&mut state, limit, now_ms) else { return Ok(()) };
            if state.roll_next && offset <= self.log_start_offset() {
                // The log begins behind its last segment already, which nobody has told to go.
                self.shared.note_prune(self.id, state.log_start_lsn);
                return Ok(());
            }
            offset
        };
        match self.advance_log_start(offset) {
            Err(AppendError::Fatal(fatal)) => Err(fatal.into()),
            Err(AppendError::Full) => Err(UpkeepError::Full),
            Err(AppendError::NoDescriptor) => Err(UpkeepError::NoDescriptor),
            _ => Ok(()),
        }
    }

    /// Returns whether the disk has less free space than a twentieth of its size, or than twice its reserve.
    pub fn disk_is_filling(&self) -> bool {
        self.shared.filling.load(std::sync::atomic::Ordering::Relaxed)
    }

    /// Where the log should start.
    fn retention_offset(&self, state: &mut State, limit: Offset, now_ms: TimestampMs) -> Result<Offset, ReadError> {
        self.ensure_open(state, now_ms)?;
        self.recount_compacted(state, now_ms)?;
        let context = self.context(state, now_ms);
        let high_watermark = self.high_watermark();
        let mut size = state.segments_bytes + state.tail_bytes;
        let mut start = self.log_start_offset();
        let opened = state.opened.as_ref().expect("just opened");
        let segments: Vec<_> = opened.all().cloned().collect();
        let mut oldest_ms = None;
        for index in 0..segments.len() {
            let next_base = segments.get(index + 1).map(|next| next.base);
            let (view, newest_ms) = self.view_and_age(&segments[index..], state.active_bounds(), &context)?;
            oldest_ms.get_or_insert(newest_ms);
            let expired = state.is_expired(newest_ms, now_ms);
            let too_much = state.config.retention_bytes >= 0
                && size.saturating_sub(view.bounds.length) >= state.config.retention_bytes as u64;
            if !(expired || too_much) || view.bounds.end > high_watermark.min(limit) {
                break;
            }
            if next_base.is_none() {
                // The newest segment, and nothing of it is kept: the next record opens another.
                state.roll_next = true;
            }
            size -= view.bounds.length.min(size);
            start = view.bounds.end;
        }
        state.oldest_max_timestamp = oldest_ms.unwrap_or(state.oldest_max_timestamp);
        Ok(start)
    }

    /// Closes the log's files if nobody has touched it since `before_ms` and nothing waits to be synced. True if it is
    /// closed now.
    pub(crate) fn close_if_idle(&self, before_ms: TimestampMs) -> bool {
        let Some(_writer) = self.segments_writer.try_lock() else { return false };
        let mut state = self.state.lock();
        if state.touched_ms > before_ms || !state.tail.is_empty() || !state.unsynced.is_empty() || state.dirty {
            return state.opened.is_none();
        }
        let last_is_known = state.active.is_some() || state.segments_bytes == 0;
        if last_is_known && !self.rebuilder.is_locked() {
            state.opened = None;
        }
        state.opened.is_none()
    }
}

impl State {
    /// Whether anything could be due, from what is known without opening the log.
    fn retention_is_due(&self, now_ms: TimestampMs) -> bool {
        let too_much = self.config.retention_bytes >= 0 && self.segments_bytes + self.tail_bytes > self.config.retention_bytes as u64;
        // Rows of earlier versions do not say how old records without a time are.
        let is_unknown = self.config.retention_ms >= 0 && self.oldest_max_timestamp < 0;
        self.segments_bytes > 0 && (too_much || is_unknown || self.is_expired(self.oldest_max_timestamp, now_ms))
    }

    pub(super) fn is_expired(&self, newest: TimestampMs, now_ms: TimestampMs) -> bool {
        self.config.retention_ms >= 0 && newest >= 0 && now_ms - newest > self.config.retention_ms
    }
}

