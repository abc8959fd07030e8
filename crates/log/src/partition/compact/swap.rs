//! Replaces segments by a new one, so that a crash at any write leaves the old ones or the new one.
//!
//! 1. The synced file `segment.new` is renamed to `<base>-<end>.swap`. This decides the swap.
//! 2. Readers switch to the new file. The old segments and indexes of that range are removed.
//! 3. The file is renamed to `<base>.log`, and `index.new` to `<base>.index`.
//!
//! The directory is synced after each step. Opening the log repeats steps 2 and 3 for a `.swap` file, and removes `.new` files.

use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use chronik_state::ids::{Offset, TimestampMs};
use parking_lot::MutexGuard;

use super::CompactError;
use crate::disk::{Disk, FileHandle};
use crate::errors::{Fatal, UpkeepError};
use crate::partition::PartitionLog;
use crate::partition::recover::base_of;
use crate::partition::segment::{Bounds, Segment};
use crate::partition::shared::checkpointer::Checkpointer;

pub(super) const NEW_DATA: &str = "segment.new";
pub(super) const NEW_INDEX: &str = "index.new";

type ProgressLocks<'a> = (Option<MutexGuard<'a, Checkpointer>>, MutexGuard<'a, ()>);

/// The permission to replace sealed segments. It ends when the log is truncated or deleted.
#[derive(Clone, Copy)]
pub(super) struct Rewrite<'a> {
    pub(super) log: &'a PartitionLog,
    truncations: u16,
    pub(super) now_ms: TimestampMs,
}

impl PartitionLog {
    /// To replace segments, the caller holds the `rebuilder` lock.
    pub(super) fn rewrite(&self, now_ms: TimestampMs) -> Rewrite<'_> {
        Rewrite { log: self, truncations: self.state.lock().truncations, now_ms }
    }

    /// Completes or undoes a swap that a crash interrupted. Takes the names in the log's directory, and returns the new ones.
    pub(in crate::partition) fn recover_swap(&self, names: Vec<String>) -> io::Result<Vec<String>> {
        let (disk, directory) = (self.shared.disk.as_ref(), self.directory());
        for name in names.iter().filter(|name| [NEW_DATA, NEW_INDEX].contains(&name.as_str())) {
            remove_if_there(disk, &directory.join(name))?;
        }
        let Some(range) = names.iter().find_map(|name| swapped_range(name)) else { return Ok(names) };
        // After a kill, the decision may not be durable yet.
        disk.sync_directory(&directory)?;
        let bases = names.iter().filter_map(|name| base_of(&name.replace(".index", ".log")));
        self.complete_swap(&range, bases.filter(|base| range.contains(base)).collect())?;
        disk.sync_directory(&directory)?;
        disk.list(&directory)
    }

    fn complete_swap(&self, range: &Range<Offset>, old_bases: Vec<Offset>) -> io::Result<()> {
        let (disk, directory) = (self.shared.disk.as_ref(), self.directory());
        let segment = |base| Segment::new(&directory, base, &self.shared.open_files);
        old_bases.into_iter().try_for_each(|base| segment(base).remove(disk))?;
        disk.sync_directory(&directory)?;
        disk.rename(&directory.join(swap_name(range)), segment(range.start).path())
    }
}

impl<'a> Rewrite<'a> {
    /// Seals the segments before `end_offset` and checkpoints the log. Truncations and references in the write-ahead log name byte
    /// positions in segments; replay now skips all that concern these segments.
    pub(super) fn release_positions(&self, end_offset: Offset) -> Result<(), CompactError> {
        self.log.roll_before(end_offset, self.now_ms)?;
        let (mut checkpointer, _swapper) = self.lock()?;
        self.write_row(&mut checkpointer)
    }

    /// Checkpoints the log. The caller holds the locks of [`Self::lock`].
    pub(super) fn write_row(&self, checkpointer: &mut Checkpointer) -> Result<(), CompactError> {
        checkpointer.write_one(&self.log.shared, self.log, self.now_ms)?;
        self.log.compaction(&mut self.log.state.lock())?.has_row = true;
        Ok(())
    }

    pub(super) fn is_current(&self) -> bool {
        let state = self.log.state.lock();
        !state.deleted && state.truncations == self.truncations
    }

    /// Keeps truncation, retention and deletion away from the files of the log. Appends and reads go on.
    pub(super) fn lock(&self) -> Result<(MutexGuard<'a, Checkpointer>, MutexGuard<'a, ()>), CompactError> {
        let locks = (self.log.shared.checkpointer.lock(), self.log.swapper.lock());
        self.check()?;
        Ok(locks)
    }

    /// As [`Self::lock`], but takes the checkpoint's lock only if the log needs a row. The log keeps its row meanwhile, because a
    /// reset takes the other lock too.
    pub(super) fn lock_progress(&self) -> Result<ProgressLocks<'a>, CompactError> {
        let swapper = self.log.swapper.lock();
        self.check()?;
        let has_row = self.log.compaction(&mut self.log.state.lock())?.has_row;
        if has_row {
            return Ok((None, swapper));
        }
        drop(swapper);
        self.lock().map(|(checkpointer, swapper)| (Some(checkpointer), swapper))
    }

    fn check(&self) -> Result<(), CompactError> {
        self.log.shared.wal.check().map_err(UpkeepError::from)?;
        if self.is_current() { Ok(()) } else { Err(CompactError::Interrupted) }
    }

    /// Puts the synced `files`, records and index, in the place of `sources`.
    pub(super) fn swap(
        &self,
        sources: &[Arc<Segment>],
        base: Offset,
        files: (FileHandle, FileHandle),
        bounds: Bounds,
    ) -> Result<(), CompactError> {
        let (log, _locks) = (self.log, self.lock()?);
        let _rewriting = log.rewriting();
        let (disk, directory) = (log.shared.disk.as_ref(), log.directory());
        let is_first = |segment: &Arc<Segment>| Arc::ptr_eq(segment, &sources[0]);
        let first = log.state.lock().opened.as_ref().and_then(|opened| opened.sealed.iter().position(is_first));
        // Retention removes the oldest segments first.
        let first = first.ok_or(CompactError::Interrupted)?;
        let range = base..bounds.end;
        let is_large =
            |segment: &&Arc<Segment>| segment.known_bounds().is_some_and(|old| log.shared.is_large(old.length));
        let held = log.shared.hold(sources.iter().filter(is_large));
        disk.rename(&directory.join(NEW_DATA), &directory.join(swap_name(&range)))
            .map_err(|error| self.write_error(&error))?;
        self.sync_directory()?;

        let segment = Arc::new(Segment::new(&directory, range.start, &log.shared.open_files));
        segment.seal(bounds);
        segment.files().pin(files);
        self.publish(first..first + sources.len(), &segment, bounds.end);
        sources.iter().for_each(|source| source.files().retire());

        let completed = log.complete_swap(&range, sources.iter().map(|source| source.base).collect());
        let completed =
            completed.and_then(|()| disk.rename(&directory.join(NEW_INDEX), &segment.path().with_extension("index")));
        completed
            .map_err(|error| UpkeepError::from(log.shared.wal.stop(Fatal::io("replacing", segment.path(), &error))))?;
        self.sync_directory()?;
        segment.files().unpin();
        log.shared.release(held);
        Ok(())
    }

    pub(super) fn sync_directory(&self) -> Result<(), UpkeepError> {
        let (shared, directory) = (&self.log.shared, self.log.directory());
        shared.disk.sync_directory(&directory).map_err(|error| shared.sync_error(&directory, &error))
    }

    /// A lack of space or descriptors ends only this pass. Any other failure stops the storage.
    pub(super) fn write_error(&self, error: &io::Error) -> UpkeepError {
        match UpkeepError::of("compacting", &self.log.directory(), error) {
            UpkeepError::Fatal(fatal) => self.log.shared.wal.stop(fatal).into(),
            passing => passing,
        }
    }

    fn publish(&self, places: Range<usize>, segment: &Arc<Segment>, end_offset: Offset) {
        let mut state = self.log.state.lock();
        let sizes = self.log.measure_segments(&mut state, Offset::MIN, self.now_ms);
        let state = &mut *state;
        let sealed = &mut state.opened.as_mut().expect("a log stays open during a rewrite").sealed;
        sealed.drain(places.clone());
        sealed.insert(places.start, Arc::clone(segment));
        state.unsynced.retain(|old| !(segment.base..end_offset).contains(&old.base));
        state.recent.drain(..state.recent.partition_point(|batch| batch.base_offset < end_offset));
        state.compaction.iter_mut().for_each(|compaction| compaction.survey = None);
        self.log.mark_dirty(state);
        self.log.note_segments(state, &sizes, self.now_ms);
    }
}

pub(super) fn remove_if_there(disk: &dyn Disk, path: &Path) -> io::Result<()> {
    disk.remove(path).or_else(|error| if error.kind() == io::ErrorKind::NotFound { Ok(()) } else { Err(error) })
}

fn swap_name(range: &Range<Offset>) -> String {
    format!("{:020}-{:020}.swap", range.start, range.end)
}

fn swapped_range(name: &str) -> Option<Range<Offset>> {
    let (base, end) = name.strip_suffix(".swap")?.split_once('-')?;
    Some(base.parse().ok()?..end.parse().ok()?).filter(|range| !range.is_empty() && swap_name(range) == name)
}
