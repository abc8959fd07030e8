//! How much lies behind an offset, and since when: for who is told how far somebody is behind. No file is looked at. What is still in memory is
//! known; of what is in segments alone it is estimated, as if records had come evenly.

use chronik_state::ids::{Offset, TimestampMs};

use super::{PartitionLog, State, TailBatch};

/// What there is from an offset on.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Behind {
    /// Bytes of its batches.
    pub bytes: u64,
    /// When the first of them was appended; none if there are none.
    pub since_ms: Option<TimestampMs>,
}

/// An offset of which both are known.
#[derive(Clone, Copy)]
struct Mark {
    offset: Offset,
    bytes: u64,
    ms: TimestampMs,
}

impl PartitionLog {
    /// What there is from `offset` on.
    pub fn behind(&self, offset: Offset) -> Behind {
        let state = self.state.lock();
        // Nothing is counted up: appends wait for this lock, and each group of a partition asks.
        let bytes_from = |batch: &TailBatch| state.next_position() - batch.position;
        let before = |batch: &TailBatch| batch.last_offset < offset;
        let (recent, tail) = (&state.recent, &state.tail);
        let first = recent.get(recent.partition_point(before)).or_else(|| tail.get(tail.partition_point(before)));
        let oldest = recent.front().or(tail.front());
        match oldest.map(|batch| Mark { offset: batch.base_offset, bytes: bytes_from(batch), ms: batch.appended_ms }) {
            Some(oldest) if offset < oldest.offset => state.estimate(offset, self.log_start_offset(), oldest),
            None if offset < state.segments_end => {
                // Producers say any time they like.
                let ms = state.active.map_or(state.oldest_max_timestamp, |active| active.max_timestamp.max(active.first_append_ms));
                state.estimate(offset, self.log_start_offset(), Mark { offset: state.segments_end, bytes: 0, ms })
            }
            _ => Behind { bytes: first.map_or(0, bytes_from), since_ms: first.map(|batch| batch.appended_ms) },
        }
    }

    /// Returns the time of the last append. For a batch that has left memory it is the newest timestamp of the active segment.
    pub fn last_append_ms(&self) -> Option<TimestampMs> {
        let state = self.state.lock();
        let in_memory = state.tail.back().or(state.recent.back()).map(|batch| batch.appended_ms);
        let active = state.active.filter(|active| active.length > 0);
        in_memory.or_else(|| active.map(|active| active.max_timestamp.max(active.first_append_ms)))
    }
}

impl State {
    /// Between what is known of the log's start, of the active segment's, and of `newest`, before which the offset lies.
    fn estimate(&self, offset: Offset, log_start: Offset, newest: Mark) -> Behind {
        let Some(active) = self.active else { return Behind { bytes: newest.bytes, since_ms: Some(newest.ms) } };
        let rolled = Mark { offset: active.base, bytes: active.length + self.tail_bytes, ms: active.first_append_ms };
        let oldest_ms = if self.oldest_max_timestamp < 0 { rolled.ms } else { self.oldest_max_timestamp.min(rolled.ms) };
        let start = Mark { offset: log_start, bytes: self.segments_bytes + self.tail_bytes, ms: oldest_ms };
        match offset {
            offset if rolled.offset <= offset => between(rolled, newest, offset),
            offset if rolled.offset < newest.offset => between(start, rolled, offset),
            offset => between(start, newest, offset),
        }
    }
}

fn between(from: Mark, to: Mark, offset: Offset) -> Behind {
    let passed = ((offset - from.offset) as f64 / (to.offset - from.offset).max(1) as f64).clamp(0.0, 1.0);
    let bytes = from.bytes as f64 + (to.bytes as f64 - from.bytes as f64) * passed;
    let ms = from.ms as f64 + (to.ms as f64 - from.ms as f64) * passed;
    Behind { bytes: bytes as u64, since_ms: Some(ms as TimestampMs) }
}
