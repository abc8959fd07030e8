//! Compares the names and sizes of a log's files with its state, to find a lost file before a reader does.

use std::sync::Arc;

use chronik_state::ids::{LogId, Offset, TimestampMs};

use super::index::Index;
use super::recover::base_of;
use super::{Opened, PartitionLog};
use crate::checkpoint::ActiveRow;
use crate::disk::{OpenMode, cannot_be_opened};
use crate::errors::ReadError;
use crate::mutation::Mutation;

/// The result of [`PartitionLog::inspect_files`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Inspected {
    /// The files in the log's directory.
    pub files: usize,
    /// Segments that were deleted while they were open, and have been written again.
    pub restored: usize,
}

impl PartitionLog {
    /// Notes the segments whose files are missing, short or cannot be opened as damaged, and rebuilds lost indexes. A log without any
    /// is not opened, and none of its records is read.
    ///
    /// # Errors
    /// The directory cannot be listed, or a deleted file cannot be written again.
    pub fn inspect_files(&self, now_ms: TimestampMs) -> Result<Inspected, ReadError> {
        let is_exempt = self.id == LogId::METADATA || self.shared.options.lacks(Mutation::FilesUninspected);
        let active = self.state.lock().active;
        let Some(active) = active.filter(|_| !is_exempt && self.needs_files()) else { return Ok(Inspected::default()) };
        let names = self.shared.disk.list(&self.directory()).unwrap_or_default();
        // Without locks, a roll or a deletion can look like a loss.
        let restored = if self.looks_whole(&names, active) { Ok(0) } else { self.examine(now_ms) };
        if matches!(&restored, Err(ReadError::Io { source, .. }) if cannot_be_opened(source)) {
            self.shared.damages.note(self.id, active.base);
        }
        Ok(Inspected {
            files: names.len(),
            restored: restored? + std::mem::take(&mut self.state.lock().restored) as usize,
        })
    }

    fn looks_whole(&self, names: &[String], active: ActiveRow) -> bool {
        let mut bases: Vec<_> =
            names.iter().filter_map(|name| base_of(name)).filter(|base| *base < active.base).collect();
        bases.sort_unstable();
        bases.push(active.base);
        let (start, directory) = (self.log_start_offset(), self.directory());
        let open = |base: Offset, suffix: &str| {
            let file =
                self.shared.disk.open(&directory.join(format!("{base:020}.{suffix}")), OpenMode::Existing).ok()?;
            Some((file.length().ok()?, file))
        };
        let sealed_end = |base| {
            let ((segment_length, _), (length, file)) = (open(base, "log")?, open(base, "index")?);
            let seal = Index { file: file.as_ref(), base, length, segment_length }.seal().ok()??;
            (seal.position == segment_length).then_some(seal.offset)
        };
        bases[0] <= start
            && open(active.base, "log").is_some_and(|(length, _)| length >= active.length)
            && bases.windows(2).all(|pair| pair[1] <= start || sealed_end(pair[0]) == Some(pair[1]))
    }

    /// Returns the number of restored files.
    fn examine(&self, now_ms: TimestampMs) -> Result<usize, ReadError> {
        self.prepare_open();
        let locks = (self.swapper.lock(), self.lock_segments());
        let mut state = self.state.lock();
        let opened = self.ensure_open(&mut state, now_ms);
        if state.deleted {
            return Ok(0);
        }
        opened?;
        let context = self.context(&state, now_ms);
        let segments: Vec<_> = state.opened.iter().flat_map(Opened::all).cloned().collect();
        let active_base = state.active.map(|active| active.base);
        drop(state);
        let mut restored = 0;
        for segment in &segments {
            let was_deleted = self.restore_displaced(segment, Some(segment.base) == active_base);
            restored += usize::from(was_deleted.map_err(|source| ReadError::Io { path: self.directory(), source })?);
            if segment.known_bounds().is_some_and(|known| self.lacks_bytes(segment, known.length).is_some()) {
                segment.forget();
            }
        }
        self.roll_if_short(&mut self.state.lock())?;
        // A segment without a seal is read in full, which must not hold up appends.
        drop(locks);
        for pair in segments.windows(2).filter(|pair| pair[1].base > self.log_start_offset()) {
            let view = self.view_despite_damage(Arc::clone(&pair[0]), Some(pair[1].base), None, &context);
            // A segment that the log has removed meanwhile gives another error.
            view.err().inspect(|error| self.note_damage(error));
        }
        Ok(restored)
    }
}
