//! Reads all segments in turn, slowly, to find damage before a consumer does.
//!
//! A pass begins at a log chosen by chance, so that a node that is often restarted gets to all of them too.

use std::time::{Duration, Instant};

use chronik_log::{Checked, Place};
use chronik_runtime::clock::now_ms;
use chronik_runtime::ids::random_id;
use chronik_state::ids::LogId;

use super::RepairHandles;

/// Read at once; then the disk is left to others for as long as the rate asks for.
const STEP_BYTES: u64 = 1 << 20;
/// A pass that is over sooner than this after it began is followed by a pause.
const PASS_EVERY: Duration = Duration::from_secs(7 * 86_400);
const PASS_PAUSE: Duration = Duration::from_secs(60);

/// One pass after the other.
pub(super) struct Scrub {
    /// Bytes a second; 0 for not at all.
    rate: u64,
    next_at: Instant,
    pass_began: Instant,
    /// Between two passes.
    rests: bool,
    /// Logs that are still to be read in this pass, the next one last.
    logs: Vec<LogId>,
    /// Of the log that is being read: where the next batch is, and later segments, the next one last.
    place: Option<(LogId, Place)>,
    segments: Vec<i64>,
}

impl Scrub {
    pub(super) fn new(handles: &RepairHandles) -> Self {
        let (rate, now) = (handles.config.scrub_bytes_per_second, Instant::now());
        Scrub { rate, next_at: now, pass_began: now, rests: true, logs: Vec::new(), place: None, segments: Vec::new() }
    }

    /// When the next step is due; none if never.
    pub(super) fn next_at(&self) -> Option<Instant> {
        (self.rate > 0).then_some(self.next_at)
    }

    /// Reads the next batches, if it is time.
    pub(super) fn step(&mut self, handles: &RepairHandles) {
        if self.rate == 0 || Instant::now() < self.next_at {
            return;
        }
        if std::mem::take(&mut self.rests) {
            self.begin(handles);
        }
        let Some((id, place)) = self.place.take().or_else(|| self.next_segment(handles)) else {
            self.rests = true;
            self.next_at = (self.pass_began + PASS_EVERY).max(Instant::now() + PASS_PAUSE);
            return;
        };
        let Some(log) = handles.storage.log(id) else { return };
        match log.check(place, STEP_BYTES, now_ms()) {
            Ok(Checked::Until(next)) => self.place = Some((id, next)),
            Ok(Checked::Whole) => {}
            // The rest of the segment is read when it is mended.
            Ok(Checked::Damaged(_)) => handles.storage.note_damaged(id, place.base),
            Err(error) => tracing::warn!(partition = %id, "a segment could not be checked for damage: {error}"),
        }
        self.next_at = Instant::now() + Duration::from_micros(STEP_BYTES.saturating_mul(1_000_000) / self.rate);
    }

    fn begin(&mut self, handles: &RepairHandles) {
        self.pass_began = Instant::now();
        self.logs = handles.storage.log_ids();
        // Other replicas of the metadata log need not have the same batches, and replace it by a snapshot.
        self.logs.retain(|id| *id != LogId::METADATA);
        self.logs.sort_unstable();
        let chance = u64::from_le_bytes(*random_id().first_chunk().expect("an id has 16 bytes"));
        let count = self.logs.len();
        if count > 0 {
            self.logs.rotate_left((chance % count as u64) as usize);
        }
    }

    fn next_segment(&mut self, handles: &RepairHandles) -> Option<(LogId, Place)> {
        loop {
            let id = *self.logs.last()?;
            if let Some(base) = self.segments.pop() {
                if self.segments.is_empty() {
                    self.logs.pop();
                }
                return Some((id, Place::start_of(base)));
            }
            let segments = handles.storage.log(id).and_then(|log| log.segments(now_ms()).ok()).unwrap_or_default();
            if segments.is_empty() {
                self.logs.pop();
            }
            self.segments = segments.into_iter().rev().collect();
        }
    }
}
