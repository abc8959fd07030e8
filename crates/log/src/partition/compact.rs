//! Compaction of one log: it carries out the rules of [`chronik_state::partition::compaction`] (ADR 0028).
//!
//! ```text
//!  checkpoint the log ─▶ index the dirty keys ─▶ rewrite segments, oldest first ─▶ store the progress
//!                        (`select`, `keys`)      (`clean`, `output`, `swap`)       (`progress`)
//! ```
//!
//! A pass holds the log's `rebuilder` lock. It takes the locks of appends and reads only to change the list of segments.

mod clean;
mod copy;
mod discard;
mod keys;
mod output;
mod progress;
mod scan;
mod select;
mod swap;

use std::ops::Range;
use std::sync::Arc;

use chronik_state::ids::{Offset, TimestampMs};
use chronik_state::partition::compaction::{SegmentFacts, Survey};

pub use copy::SegmentCopy;
pub use discard::Discarder;
use progress::Progress;

use super::segment::{ReadContext, SegmentView};
use super::{Opened, PartitionLog, ReadRequest};
use crate::batch::batches;
use crate::errors::{ReadError, UpkeepError};

/// A search for compacted batches reads this much at a time.
const SEARCH_STEP_BYTES: usize = 1 << 20;

/// The arguments of one pass.
#[derive(Debug, Clone, Copy)]
pub struct Compact {
    /// From the [`Plan`](chronik_state::partition::compaction::Plan). The pass ends earlier if the keys do not fit into memory.
    pub end_offset: Offset,
    /// The lowest clean offset of the other replicas: 0 if one is unknown, `Offset::MAX` if there are none.
    pub shared_offset: Offset,
    /// `delete.retention.ms`
    pub delete_retention_ms: i64,
    /// No tombstone expires.
    pub keeps_tombstones: bool,
    /// The memory for the index of keys.
    pub index_bytes_max: usize,
    /// The node's time.
    pub now_ms: TimestampMs,
}

/// The result of one pass.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Compacted {
    /// The new clean offset.
    pub clean_offset: Offset,
    /// Size of the segments of the pass before it.
    pub bytes_before: u64,
    /// Their size after it.
    pub bytes_after: u64,
    /// Batches that stay whole because their records are malformed, or too large to decompress.
    pub unreadable_batches: u64,
}

/// Why a pass ended early. Each segment is the old or the new one, and the pass can be repeated.
#[derive(Debug, thiserror::Error)]
pub enum CompactError {
    /// The caller stopped the pass, or the log changed under it.
    #[error("the log or one of its replicas is busy or has changed meanwhile")]
    Interrupted,
    /// The batches of another replica do not continue this log.
    #[error("the records of the other replica do not continue the log of this node")]
    Unlike,
    /// Positions in a segment have 32 bits.
    #[error("the new segment would be larger than 4 GiB")]
    SegmentTooLarge,
    /// A segment cannot be read.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// The new segment cannot be written.
    #[error(transparent)]
    Write(#[from] UpkeepError),
}

/// Gets the bytes that a pass has just read or written. It may sleep, and returns false to stop the pass.
pub type Throttle<'a> = dyn FnMut(u64) -> bool + 'a;

/// The part of a log's state that exists once compaction has looked at it.
#[derive(Default)]
pub(super) struct Compaction {
    progress: Progress,
    /// The last survey, so that an idle log stays closed.
    survey: Option<(Shape, Survey)>,
    /// The progress has a newer source than its file.
    is_unsaved: bool,
    /// The log is known to have a row from after its creation and its last reset. Without one, a start may replay that reset, or the
    /// deletion of an earlier log with this ID, and both remove the file.
    has_row: bool,
}

/// Changes whenever the segments do: log start, log end, base of the active segment, truncations.
type Shape = (Offset, Offset, Option<Offset>, u16);

/// The segments of a log at one moment.
struct Segments {
    sealed: Vec<SegmentView>,
    active: Option<SegmentView>,
    context: ReadContext,
}

impl PartitionLog {
    /// Returns the facts from which the next pass is planned. It reads files only if the log has changed since the last call.
    pub fn survey(&self, now_ms: TimestampMs) -> Result<Survey, CompactError> {
        let mut state = self.state.lock();
        let (start, end) = (self.log_start_offset(), self.log_end_offset());
        if start == end || state.deleted {
            return Ok(Survey { clean_offset: start, ..Survey::default() });
        }
        let shape = (start, end, state.active.map(|active| active.base), state.truncations);
        let known = self.compaction(&mut state)?;
        if let Some((_, survey)) = known.survey.as_ref().filter(|(surveyed, _)| *surveyed == shape) {
            return Ok(survey.clone());
        }
        let Progress { clean_offset, settled_offset, tombstones, .. } = known.progress;
        self.ensure_open(&mut state, now_ms)?;
        drop(state);
        let writer = self.lock_segments();
        self.move_tail(end, u64::MAX, now_ms, false)?;
        drop(writer);

        let Segments { sealed, active, .. } = self.segment_views(now_ms)?;
        let views = sealed.iter().map(|view| (view, false)).chain(active.iter().map(|view| (view, true)));
        let views = views.filter(|(view, _)| view.bounds.length > 0 && view.bounds.end > start);
        let segments = views.map(|(view, is_active)| self.facts_of(view, is_active)).collect();
        let (clean_offset, settled_offset) = (clean_offset.max(start), settled_offset.max(start));
        let survey = Survey { segments, clean_offset, settled_offset, tombstones };
        let mut state = self.state.lock();
        self.recount_compacted(&mut state, now_ms)?;
        self.compaction(&mut state)?.survey = Some((shape, survey.clone()));
        Ok(survey)
    }

    /// Runs one pass. For a background thread: it reads and writes whole segments.
    pub fn compact(&self, compact: &Compact, throttle: &mut Throttle<'_>) -> Result<Compacted, CompactError> {
        let rebuilder = self.rebuilder.try_lock().ok_or(CompactError::Interrupted)?;
        let (rewrite, start) = (self.rewrite(compact.now_ms), self.log_start_offset());
        let may_go_on = || rewrite.is_current() && !self.transactions_need_rebuild();
        let result = match clean::run(rewrite, compact, &mut |bytes| throttle(bytes) && may_go_on()) {
            // Retention or a truncation may have removed the segment.
            Err(CompactError::Read(_)) if self.log_start_offset() != start || !may_go_on() => {
                Err(CompactError::Interrupted)
            }
            other => other,
        };
        if let Err(CompactError::Read(error)) = &result {
            self.note_damage(error);
        }
        drop(rebuilder);
        // A truncation during the pass could not do this.
        self.rebuild_transactions(compact.now_ms)?;
        result
    }

    /// Whether compaction, on any replica, has removed a record from the batches within `offsets`. It reads these batches.
    pub fn has_compacted_batches(&self, offsets: Range<Offset>, now_ms: TimestampMs) -> Result<bool, ReadError> {
        let (mut offset, end_offset) = (offsets.start.max(self.log_start_offset()), offsets.end);
        while offset < end_offset {
            let read = self.read(ReadRequest {
                offset,
                max_bytes: SEARCH_STEP_BYTES,
                end_offset,
                at_least_one: true,
                now_ms,
            })?;
            let bytes = read.to_vec().map_err(|source| ReadError::Io { path: self.directory(), source })?;
            if batches(&bytes).flatten().any(|batch| batch.is_compacted()) {
                return Ok(true);
            }
            offset = if bytes.is_empty() { end_offset } else { read.next_offset };
        }
        Ok(false)
    }

    /// Closes the active segment, if it contains a record before `offset`, and begins an empty one.
    pub fn roll_before(&self, offset: Offset, now_ms: TimestampMs) -> Result<(), CompactError> {
        let mut state = self.state.lock();
        if state.deleted || state.active.is_some_and(|active| active.base >= offset) {
            return Ok(());
        }
        self.ensure_open(&mut state, now_ms)?;
        drop(state);
        let _suspension = self.suspend_references()?;
        let _writer = self.lock_segments();
        self.move_tail(self.log_end_offset(), u64::MAX, now_ms, false)?;
        let mut state = self.state.lock();
        if !state.deleted && state.active.is_some_and(|active| active.base < offset && active.length > 0) {
            self.ensure_open(&mut state, now_ms)?;
            self.mark_dirty(&mut state);
            let base = state.segments_end;
            let rolled = self.roll_at(&mut state, base, now_ms);
            rolled.map_err(|error| self.shared.upkeep_error("rolling", &self.directory(), error))?;
        }
        Ok(())
    }

    fn segment_views(&self, now_ms: TimestampMs) -> Result<Segments, ReadError> {
        let mut state = self.state.lock();
        if state.deleted {
            return Err(ReadError::Deleted);
        }
        self.ensure_open(&mut state, now_ms)?;
        let (context, bounds) = (self.context(&state, now_ms), state.active_bounds());
        let all: Vec<_> = state.opened.iter().flat_map(Opened::all).cloned().collect();
        drop(state);
        let sealed =
            all.windows(2).map(|pair| SegmentView::of(Arc::clone(&pair[0]), Some(pair[1].base), None, &context));
        let sealed = sealed.collect::<Result<_, _>>()?;
        let active = all.last().cloned().zip(bounds).map(|(segment, bounds)| SegmentView { segment, bounds });
        Ok(Segments { sealed, active, context })
    }

    fn facts_of(&self, view: &SegmentView, is_active: bool) -> SegmentFacts {
        let disk = self.shared.disk.as_ref();
        let newest_ms = view.segment.newest_ms(view.bounds, disk);
        let first_ms =
            view.segment.first_timestamp(disk).ok().flatten().filter(|first_ms| *first_ms >= 0).unwrap_or(newest_ms);
        SegmentFacts { end_offset: view.bounds.end, bytes: view.bounds.length, first_ms, newest_ms, is_active }
    }
}
