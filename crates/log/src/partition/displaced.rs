//! Open segments that another program has deleted, renamed or replaced. Their records would be lost with the descriptor.

use std::io;
use std::sync::Arc;

use super::segment::Segment;
use super::{Opened, PartitionLog};
use crate::disk::{FileHandle, OpenMode, Presence, unscheduled};
use crate::errors::{Fatal, UpkeepError};
use crate::write_back::write_back;

impl PartitionLog {
    /// Writes the displaced segments back before the process ends. It calls `on_found` first, if there are any.
    ///
    /// # Errors
    /// That of the first copy that fails.
    pub fn save_open_segments(&self, on_found: &dyn Fn()) -> io::Result<()> {
        let displaced = || {
            let state = self.state.lock();
            let mut all = Vec::from_iter(state.opened.iter().filter(|_| !state.deleted).flat_map(Opened::all).cloned());
            drop(state);
            all.retain(|segment| segment.files().displaced().is_some_and(|file| !self.has_substitute(segment, &file)));
            all
        };
        if displaced().is_empty() {
            return Ok(());
        }
        on_found();
        let _locks = (self.swapper.lock(), self.lock_segments());
        displaced().iter().try_for_each(|segment| self.restore_displaced(segment, true).map(drop))
    }

    /// Returns the active segment and its file, if that has left its path and would get the next records.
    pub(super) fn displaced_active(&self) -> Option<(Arc<Segment>, FileHandle)> {
        let state = self.state.lock();
        let is_left = state.deleted || state.roll_next && state.may_roll();
        let segment = state.active_segment().filter(|_| !is_left).cloned()?;
        drop(state);
        let file = segment.files().displaced()?;
        Some((segment, file))
    }

    /// Writes such a segment back, or else sends the next records to a new one. The caller holds the segments' lock.
    pub(super) fn restore_active(&self) -> Result<(), UpkeepError> {
        let Some((segment, file)) = self.displaced_active() else { return Ok(()) };
        self.shared.wal.check()?;
        if file.presence(segment.path()) == Presence::Unmounted {
            return Err(self.shared.wal.stop(Fatal::displaced(segment.path())).into());
        }
        let restored = self.restore(&segment, &file);
        let mut state = self.state.lock();
        match restored {
            Ok(()) => state.restored = state.restored.saturating_add(1),
            // The inventory tries again, and reports the loss.
            Err(_) if state.may_roll() => state.roll_next = true,
            Err(error) => return Err(self.shared.upkeep_error("writing back the deleted", segment.path(), error)),
        }
        Ok(())
    }

    /// Writes a deleted segment back, and with `even_if_named` a renamed one. Returns whether it was such a one.
    pub(super) fn restore_displaced(&self, segment: &Segment, even_if_named: bool) -> io::Result<bool> {
        let displaced = segment.files().displaced().filter(|file| file.presence(segment.path()) != Presence::Unmounted);
        let deleted = displaced.filter(|file| even_if_named || !file.has_name().unwrap_or(true));
        deleted.map_or(Ok(false), |file| self.restore(segment, &file).map(|()| true))
    }

    /// Returns whether a file that is no shorter has taken the path: an operator may have put a good copy there.
    fn has_substitute(&self, segment: &Segment, file: &FileHandle) -> bool {
        let found = self.shared.disk.open(segment.path(), OpenMode::Read).and_then(|other| other.length());
        found.is_ok_and(|length| file.length().is_ok_and(|own| length >= own))
    }

    fn restore(&self, segment: &Segment, file: &FileHandle) -> io::Result<()> {
        let (disk, directory) = (self.shared.disk.as_ref(), self.directory());
        unscheduled(|| {
            write_back(disk, file.as_ref(), segment.path(), &|| self.shared.references.write_calls.note_progress())?;
            segment.set_space_end(0);
            segment.files().reopen();
            disk.sync_directory(&directory).inspect_err(|error| _ = self.shared.sync_error(&directory, error))
        })
    }
}
