//! The files of the write-ahead log: spare ones made ready in the background, used ones taken back.
//!
//! `wal/<sequence>.wal` holds entries; `wal/<number>.spare` is a file made ready. A spare becomes a log file
//! by getting a header, then its name, then a sync of the directory, in that order: whatever is named `.wal` has
//! a valid header, or is damaged.

use std::collections::VecDeque;
use std::io::{self, IoSlice};
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};

use parking_lot::MutexGuard;

use super::entry::{EntryKind, FILE_HEADER_BYTES, FileHeader, Lsn};
use super::overwritten::Checked;
use super::{NewEntry, Placing, Wal, WalOptions};
use crate::chunk::{ChunkPool, ChunkSlice};
use crate::disk::{BLOCK_BYTES, Disk, FileHandle, OpenMode, is_full, lacks_descriptors};
use crate::errors::{Fatal, ReserveError};

/// The marker in `wal` of a data directory whose log is elsewhere. Its suffix makes a version without `wal_dir` refuse the
/// directory, as one with a damaged log.
pub(crate) const LOCATION_FILE: &str = "location.wal";
/// Zeros are written in pieces of this size when a file is made ready.
const PREWRITE_BYTES: usize = 1 << 20;
/// How many files are kept ready, beside those for a longer distance between checkpoints.
const SPARES_MAX: usize = 2;
/// The next file is allocated, without zeros, if there is none when only this part of the current one is left.
const LOW_SHARE: u64 = 4;

/// A file with space of its own, not yet part of the log.
pub(crate) struct Spare {
    pub(crate) handle: FileHandle,
    pub(crate) path: PathBuf,
    pub(crate) length: u64,
    /// All its blocks have been written, with zeros or in an earlier life.
    pub(crate) is_prewritten: bool,
}

/// A file of the log.
pub(crate) struct WalFile {
    pub(crate) handle: FileHandle,
    /// Its name before it had a header.
    pub(crate) spare_path: PathBuf,
    pub(crate) path: PathBuf,
    pub(crate) sequence: u64,
    pub(crate) salt: u64,
    pub(crate) start_lsn: Lsn,
    pub(crate) length: u64,
    pub(crate) has_references: bool,
    pub(crate) is_prewritten: bool,
    pub(super) checked: Checked,
    /// The end of its last block, once the log has gone on to another file.
    pub(super) used_bytes: OnceLock<u64>,
}

/// All files that may still be needed, and the number of the next spare one.
#[derive(Default)]
pub(crate) struct Files {
    pub(crate) live: VecDeque<Arc<WalFile>>,
    pub(crate) next_spare: u64,
}

impl WalFile {
    /// The file that follows `previous` when its next entry has `start_lsn`.
    pub(crate) fn after(previous: &WalFile, spare: Spare, start_lsn: Lsn, options: &WalOptions) -> Self {
        Self::new(previous.sequence + 1, spare, start_lsn, options)
    }

    /// A file for entries from `start_lsn` on, none of which are references.
    pub(crate) fn new(sequence: u64, spare: Spare, start_lsn: Lsn, options: &WalOptions) -> Self {
        WalFile {
            path: options.directory.join(file_name(sequence)),
            spare_path: spare.path,
            salt: options.seed.map_or(0, |seed| salt(seed, sequence)),
            handle: spare.handle,
            sequence,
            start_lsn,
            length: spare.length,
            has_references: false,
            is_prewritten: spare.is_prewritten,
            checked: Checked::default(),
            used_bytes: OnceLock::new(),
        }
    }

    pub(super) fn header(&self) -> FileHeader {
        let WalFile { sequence, salt, start_lsn, has_references, .. } = *self;
        FileHeader { sequence, salt, start_lsn, has_references }
    }

    /// Whether its format has entries of this kind.
    pub(super) fn takes(&self, kind: EntryKind) -> bool {
        self.has_references || !kind.needs_references()
    }

    /// Makes it part of the log: header, name, directory, each durable before the next.
    pub(crate) fn activate(&self, disk: &dyn Disk, directory: &Path, pool: &Arc<ChunkPool>) -> io::Result<()> {
        let mut header = pool.take(FILE_HEADER_BYTES).take(FILE_HEADER_BYTES);
        header.fill_zero();
        self.header().write(header.bytes_mut());
        self.handle.write_durable(&[IoSlice::new(&header.freeze())], 0)?;
        self.checked.note_length(self.handle.length()?);
        disk.rename(&self.spare_path, &self.path)?;
        disk.sync_directory(directory)
    }
}

impl Wal {
    /// Prewrites a file for the time after the current one, if none is ready. Slow; for a background thread.
    pub(crate) fn prepare(&self, may_create: bool) -> Result<(), ReserveError> {
        while !self.prepare_some(u64::MAX, may_create)? {}
        Ok(())
    }

    /// Prewrites no more than about `bytes_max` of such a file. Returns true once one is ready, or there is none without `may_create`.
    pub(crate) fn prepare_some(&self, bytes_max: u64, may_create: bool) -> Result<bool, ReserveError> {
        if let Some(fatal) = self.fatal() {
            return Err(fatal.clone().into());
        }
        let mut preparing = self.preparing.lock();
        if preparing.is_none() && self.needs_spare() {
            let mut placing = self.placing.lock();
            // Near the end of the current file, appends count on the spare that it has.
            let is_needed = self.rest_bytes(&placing) < self.low_bytes();
            let is_free = |spare: &mut Spare| !is_needed && spare.length == self.options.file_bytes;
            let unwritten = placing.spares.extract_if(.., is_free).next();
            drop(placing);
            let spare = match unwritten {
                None if may_create => Some(self.new_spare(self.options.file_bytes)?),
                unwritten => unwritten,
            };
            *preparing = spare.map(|spare| Preparing { spare, written: 0, zeros: None });
        }
        if let Some(mut half) = preparing.take() {
            if let Err(error) = half.write_zeros(&self.pool, bytes_max) {
                return Err(self.lost_spare(&half.spare.path, &error));
            }
            if half.written < half.spare.length {
                *preparing = Some(half);
                return Ok(false);
            }
            self.add_spare(Spare { is_prewritten: true, ..half.spare });
        }
        self.wants_spare.store(false, Ordering::Relaxed);
        Ok(true)
    }

    /// True when no file is ready for the time after the current one.
    pub(crate) fn needs_spare(&self) -> bool {
        !self.placing.lock().has_prewritten_spare()
    }

    /// Returns whether [`Wal::allocate_spare`] is due. Takes no lock.
    pub(crate) fn is_running_out(&self) -> bool {
        self.room_bytes.load(Ordering::Relaxed) < self.low_bytes()
    }

    /// Returns whether a request of `bytes` has to wait for [`Wal::allocate_spare`]. Takes no lock.
    pub(crate) fn needs_spare_for(&self, bytes: u64) -> bool {
        // Entries have headers and gaps, and a block is padded.
        self.room_bytes.load(Ordering::Relaxed) < (2 * (bytes + BLOCK_BYTES as u64)).min(self.low_bytes())
    }

    /// Allocates the next file if the current one is running out, so that no append has to. The caller holds no lock of a log.
    pub(crate) fn allocate_spare(&self) -> Result<(), Fatal> {
        if !self.is_running_out() {
            return Ok(());
        }
        let _turn = self.allocation_turn();
        if !self.is_running_out() {
            return Ok(());
        }
        match self.new_spare(self.options.file_bytes) {
            Ok(spare) => self.add_spare(spare),
            Err(_) => {
                let mut placing = self.placing.lock();
                placing.is_spare_refused = true;
                self.note_room(&placing);
            }
        }
        self.check()
    }

    /// Notes whether the disk is nearly full.
    pub(crate) fn note_short_space(&self, is_short: bool) {
        self.is_space_short.store(is_short, Ordering::Relaxed);
    }

    /// Waits for another thread's allocation on a nearly full disk. Elsewhere a second file is better than a wait.
    pub(super) fn allocation_turn(&self) -> Option<MutexGuard<'_, ()>> {
        if self.is_space_short.load(Ordering::Relaxed) {
            Some(self.allocating.lock())
        } else {
            self.allocating.try_lock()
        }
    }

    pub(super) fn note_room(&self, placing: &Placing) {
        let need_not_wait = placing.is_spare_refused || !placing.spares.is_empty();
        self.room_bytes.store(if need_not_wait { u64::MAX } else { self.rest_bytes(placing) }, Ordering::Relaxed);
    }

    /// Returns the bytes of the current file that records may still take.
    fn rest_bytes(&self, placing: &Placing) -> u64 {
        let open_bytes = placing.open.as_ref().map_or(0, |open| open.memory.length() as u64);
        placing.file.length.saturating_sub(placing.position + open_bytes + self.options.reserve_bytes)
    }

    fn low_bytes(&self) -> u64 {
        self.options.file_bytes / LOW_SHARE
    }

    fn add_spare(&self, spare: Spare) {
        let mut placing = self.placing.lock();
        placing.spares.push(spare);
        self.note_room(&placing);
    }

    /// For an append that has not waited for room, or is larger than a quarter of a file.
    /// Finds a file in which `entry` fits: space without zeros, as there is no time to write any. What the node itself
    /// has to say gets a file of just the size it needs where the disk has no room for a whole one: a full disk must not
    /// keep a node from starting.
    pub(super) fn secure_space(&self, entry: &NewEntry) -> Result<(), ReserveError> {
        let (bytes, _) = entry.bytes_at(super::BLOCK_HEADER_BYTES);
        let block = super::BLOCK_HEADER_BYTES + bytes;
        let needed = (FILE_HEADER_BYTES + block.next_multiple_of(BLOCK_BYTES)) as u64 + self.options.reserve_bytes;
        let needed = needed.next_multiple_of(BLOCK_BYTES as u64);
        let spare = match self.new_spare(self.options.file_bytes.max(needed)) {
            Err(ReserveError::Full) if entry.privileged => self.new_spare(needed)?,
            other => other?,
        };
        self.add_spare(spare);
        Ok(())
    }

    /// Takes back the files of which no entry at or after `replay_lsn` needs anything. It keeps `added_bytes` of them beyond
    /// the usual number, because a new file has to be written with zeros.
    pub(crate) fn recycle(&self, replay_lsn: Lsn, added_bytes: u64) -> Result<(), Fatal> {
        while let Some(file) = self.pop_before(replay_lsn) {
            self.take_back(&file, added_bytes)
                .map_err(|error| self.stop(Fatal::io("recycling", &file.path, &error)))?;
        }
        self.trim_spares(added_bytes)
    }

    /// Removes the spare files that [`Wal::recycle`] would not keep, those that are not prewritten first.
    pub(crate) fn trim_spares(&self, added_bytes: u64) -> Result<(), Fatal> {
        let mut placing = self.placing.lock();
        let mut prewritten = 0;
        let mut all = placing.spares.iter().filter(|spare| spare.is_prewritten).count();
        let is_surplus = |spare: &mut Spare| {
            let count = match spare.is_prewritten {
                true => &mut prewritten,
                false if spare.length == self.options.file_bytes => &mut all,
                // A file of another length was made for an entry that waits for it.
                false => return false,
            };
            *count += 1;
            *count > self.spares_max(added_bytes)
        };
        let surplus: Vec<_> = placing.spares.extract_if(.., is_surplus).collect();
        drop(placing);
        for Spare { path, .. } in surplus {
            self.disk.remove(&path).map_err(|error| self.stop(Fatal::io("removing", &path, &error)))?;
        }
        Ok(())
    }

    /// Removes the files that are ready for the time after the current one.
    pub(crate) fn remove_spares(&self) -> io::Result<()> {
        let mut spares = std::mem::take(&mut self.placing.lock().spares);
        spares.extend(self.preparing.lock().take().map(|half| half.spare));
        spares.iter().try_for_each(|spare| self.disk.remove(&spare.path))
    }

    /// Frees the spare files and the unused end of each deleted file, so that its copy fits on a full disk. The log has stopped.
    pub(crate) fn shrink_deleted(&self) -> io::Result<()> {
        let mut deleted = self.files.lock().live.clone();
        deleted.retain(|file| file.handle.has_name().is_ok_and(|has_name| !has_name));
        let placing = self.placing.lock();
        let open_bytes = placing.open.as_ref().map_or(0, |open| open.memory.length().next_multiple_of(BLOCK_BYTES));
        let current_bytes = placing.position + open_bytes as u64;
        drop(placing);
        for file in &deleted {
            file.handle.set_length(*file.used_bytes.get().unwrap_or(&current_bytes))?;
        }
        if deleted.is_empty() { Ok(()) } else { self.remove_spares() }
    }

    fn pop_before(&self, replay_lsn: Lsn) -> Option<Arc<WalFile>> {
        let mut files = self.files.lock();
        let next = files.live.get(1)?;
        if next.start_lsn > replay_lsn {
            return None;
        }
        files.live.pop_front()
    }

    fn spares_max(&self, added_bytes: u64) -> usize {
        SPARES_MAX + added_bytes.div_ceil(self.options.file_bytes) as usize
    }

    fn take_back(&self, file: &WalFile, added_bytes: u64) -> io::Result<()> {
        let usual = file.length == self.options.file_bytes && !file.is_overwritten();
        if !usual || self.placing.lock().spares.len() >= self.spares_max(added_bytes) {
            return self.disk.remove(&file.path);
        }
        let path = self.spare_path();
        self.disk.rename(&file.path, &path)?;
        self.disk.sync_directory(&self.options.directory)?;
        let handle = Arc::clone(&file.handle);
        let is_prewritten = file.is_prewritten || handle.is_written();
        self.add_spare(Spare { handle, path, length: file.length, is_prewritten });
        Ok(())
    }

    fn spare_path(&self) -> PathBuf {
        let mut files = self.files.lock();
        files.next_spare += 1;
        self.options.directory.join(format!("{:010}.spare", files.next_spare))
    }

    pub(super) fn new_spare(&self, length: u64) -> Result<Spare, ReserveError> {
        let path = self.spare_path();
        let spare = make_spare(self.disk.as_ref(), &path, length).map_err(|error| self.lost_spare(&path, &error))?;
        self.allocated_bytes.fetch_add(length, Ordering::Relaxed);
        Ok(spare)
    }

    /// Returns the sizes of all files that were created since the start. Takes no lock.
    pub(crate) fn allocated_bytes(&self) -> u64 {
        self.allocated_bytes.load(Ordering::Relaxed)
    }

    fn lost_spare(&self, path: &Path, error: &io::Error) -> ReserveError {
        // Half a spare is no loss: the next start removes what this fails to.
        let _ = self.disk.remove(path);
        if is_full(error) {
            return ReserveError::Full;
        }
        if lacks_descriptors(error) {
            return ReserveError::NoDescriptor;
        }
        self.stop(Fatal::io("preparing", path, error)).into()
    }
}

/// Makes a file of `length` bytes that are its own.
pub(super) fn make_spare(disk: &dyn Disk, path: &Path, length: u64) -> io::Result<Spare> {
    let handle = disk.open(path, OpenMode::Wal)?;
    if let Err(error) = handle.allocate(length) {
        // Some file systems keep what they had found until then, which is all there was.
        drop(handle);
        disk.remove(path)?;
        return Err(error);
    }
    Ok(Spare { handle, path: path.to_owned(), length, is_prewritten: false })
}

/// A spare file that is being written with zeros: writing over them later changes nothing but the data.
pub(crate) struct Preparing {
    spare: Spare,
    written: u64,
    /// Cleared once for all steps.
    zeros: Option<ChunkSlice>,
}

impl Preparing {
    /// Writes at least one piece, and until `bytes_max` are written or all; the last one syncs.
    fn write_zeros(&mut self, pool: &Arc<ChunkPool>, bytes_max: u64) -> io::Result<()> {
        let until = self.spare.length.min(self.written.saturating_add(bytes_max));
        let piece_bytes = PREWRITE_BYTES.min((until - self.written) as usize).next_multiple_of(BLOCK_BYTES);
        self.zeros.take_if(|zeros| zeros.len() < piece_bytes);
        let zeros = self.zeros.get_or_insert_with(|| {
            let mut zeros = pool.take(piece_bytes).take(piece_bytes);
            zeros.fill_zero();
            zeros.freeze()
        });
        while self.written < until {
            let wanted =
                (until - self.written).next_multiple_of(BLOCK_BYTES as u64).min(self.spare.length - self.written);
            let piece = &zeros[..PREWRITE_BYTES.min(wanted as usize)];
            self.spare.handle.write_at(&[IoSlice::new(piece)], self.written)?;
            self.written += piece.len() as u64;
        }
        if self.written == self.spare.length { self.spare.handle.sync() } else { Ok(()) }
    }
}

/// Whether a file with this name holds entries.
pub(crate) fn is_log_file(name: &str) -> bool {
    name.ends_with(".wal") && name != LOCATION_FILE
}

/// The name of the file with this sequence number.
pub(super) fn file_name(sequence: u64) -> String {
    format!("{sequence:020}.wal")
}

/// A number that no earlier life of a file had, and that nobody who only sends records can guess if `seed` is secret.
fn salt(seed: u64, sequence: u64) -> u64 {
    let mut mixed = seed ^ sequence.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    mixed ^ (mixed >> 31)
}
