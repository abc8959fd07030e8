//! Retention: whole segments go when they are too old, or too much.

use std::sync::Arc;

use chronik_state::ids::{Offset, TimestampMs};
use parking_lot::MutexGuard;

use super::segment::{Bounds, ReadContext, Segment};
use super::{LogConfig, Opened, PartitionLog, State};
use crate::errors::{AppendError, ReadError, UpkeepError};

/// A log at the moment for which retention decides.
struct Snapshot {
    segments: Vec<Arc<Segment>>,
    active: Option<Bounds>,
    bytes: u64,
    config: LogConfig,
    start_offset: Offset,
    /// The records from here on stay.
    end_offset: Offset,
    context: ReadContext,
}

/// The segments that retention deletes.
struct Due {
    /// The offset after them.
    start_offset: Offset,
    /// The time of the newest record in the log's first segment.
    oldest_ms: Option<TimestampMs>,
    includes_active: bool,
}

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

    /// Returns whether the node has lost the last copy of records, and no operator has acknowledged that.
    pub fn has_open_loss(&self) -> bool {
        self.shared.has_open_loss.load(std::sync::atomic::Ordering::Relaxed)
    }

    /// Returns where the log should start. It releases the lock while it looks at the segments.
    fn retention_offset(&self, state: &mut MutexGuard<'_, State>, limit: Offset, now_ms: TimestampMs) -> Result<Offset, ReadError> {
        self.ensure_open(state, now_ms)?;
        self.recount_compacted(state, now_ms)?;
        if !state.config.delete {
            return Ok(self.log_start_offset());
        }
        let snapshot = Snapshot {
            segments: state.opened.iter().flat_map(Opened::all).cloned().collect(),
            active: state.active_bounds(),
            bytes: state.segments_bytes + state.tail_bytes,
            config: state.config.clone(),
            start_offset: self.log_start_offset(),
            end_offset: self.high_watermark().min(limit),
            context: self.context(state, now_ms),
        };
        let due = MutexGuard::unlocked(state, || self.find_due(&snapshot, now_ms))?;
        if state.deleted || state.truncations != snapshot.context.truncations || state.config != snapshot.config {
            // The next check decides.
            return Ok(self.log_start_offset());
        }
        // Nothing of the newest segment is kept: the next record opens another.
        state.roll_next |= due.includes_active && state.active_bounds() == snapshot.active;
        state.oldest_max_timestamp = due.oldest_ms.unwrap_or(state.oldest_max_timestamp);
        Ok(due.start_offset)
    }

    fn find_due(&self, snapshot: &Snapshot, now_ms: TimestampMs) -> Result<Due, ReadError> {
        let Snapshot { segments, config, .. } = snapshot;
        let mut due = Due { start_offset: snapshot.start_offset, oldest_ms: None, includes_active: false };
        let mut bytes = snapshot.bytes;
        for index in 0..segments.len() {
            let (view, newest_ms) = self.view_and_age(&segments[index..], snapshot.active, &snapshot.context)?;
            due.oldest_ms.get_or_insert(newest_ms);
            bytes = bytes.saturating_sub(view.bounds.length);
            let is_surplus = u64::try_from(config.retention_bytes).is_ok_and(|bytes_min| bytes >= bytes_min);
            if !(config.is_expired(newest_ms, now_ms) || is_surplus) || view.bounds.end > snapshot.end_offset {
                break;
            }
            (due.start_offset, due.includes_active) = (view.bounds.end, index + 1 == segments.len());
        }
        Ok(due)
    }

    /// Closes the log's files if nobody has touched it since `before_ms` and nothing waits to be synced. True if it is
    /// closed now.
    pub(crate) fn close_if_idle(&self, before_ms: TimestampMs) -> bool {
        let Some(_locks) = self.upkeep.try_lock().zip(self.segments_writer.try_lock()) else { return false };
        let mut state = self.state.lock();
        if state.touched_ms > before_ms || !state.tail.is_empty() || !state.unsynced.is_empty() || state.dirty {
            return state.opened.is_none();
        }
        let last_is_known = state.active.is_some() || state.segments_bytes == 0;
        let closed = state.opened.take_if(|_| last_is_known && !self.rebuilder.is_locked());
        let is_closed = state.opened.is_none();
        // In this order: closing the descriptors is a file call.
        drop(state);
        drop(closed);
        is_closed
    }
}

impl State {
    /// Whether anything could be due, from what is known without opening the log.
    fn retention_is_due(&self, now_ms: TimestampMs) -> bool {
        let too_much = self.config.retention_bytes >= 0 && self.segments_bytes + self.tail_bytes > self.config.retention_bytes as u64;
        // Rows of earlier versions do not say how old records without a time are.
        let is_unknown = self.config.retention_ms >= 0 && self.oldest_max_timestamp < 0;
        self.segments_bytes > 0 && (too_much || is_unknown || self.config.is_expired(self.oldest_max_timestamp, now_ms))
    }
}

impl LogConfig {
    pub(super) fn is_expired(&self, newest: TimestampMs, now_ms: TimestampMs) -> bool {
        self.retention_ms >= 0 && newest >= 0 && now_ms - newest > self.retention_ms
    }
}

