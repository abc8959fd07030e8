//! The files of the aborted-transaction index (ADR 0030).
//!
//! A file is durable before a row of the checkpoint names it, and is removed after a row without it is durable. The row has the file's
//! checksum. If a file is missing or damaged, the index is rebuilt from the log.

use std::io::{self, IoSlice};

use chronik_state::ids::{Offset, TimestampMs};
use chronik_state::partition::producers::{AbortedFile, AbortedIndex, AbortedTransaction, FILE_TRANSACTIONS};
use parking_lot::MutexGuard;

use super::{PartitionLog, ReadOutcome, ReadRequest, State};
use crate::disk::{OpenMode, lacks_descriptors};
use crate::errors::{ReadError, UpkeepError};

const SUFFIX: &str = ".aborted";
/// A transaction is three integers of at most ten bytes.
const FILE_BYTES_MAX: u64 = 32 * FILE_TRANSACTIONS as u64;

impl PartitionLog {
    /// As [`read`](Self::read), with the aborted transactions that overlap the batches.
    pub fn read_with_aborted(&self, request: ReadRequest) -> Result<(ReadOutcome, Vec<AbortedTransaction>), ReadError> {
        loop {
            let start_offset = self.aborted_start_offset();
            let outcome = self.read(request)?;
            let aborted = self.aborted_transactions(request.offset, outcome.next_offset)?;
            // Otherwise compaction may have removed aborted records that were just read, and their entries.
            if start_offset == self.aborted_start_offset() {
                return Ok((outcome, aborted));
            }
        }
    }

    /// The aborted transactions that overlap `from..to`, in the order of their markers. Complete up to the last stable offset.
    ///
    /// # Errors
    /// [`ReadError::Io`] while the index [needs a rebuild](Self::transactions_need_rebuild).
    pub fn aborted_transactions(&self, from: Offset, to: Offset) -> Result<Vec<AbortedTransaction>, ReadError> {
        let state = self.state.lock();
        if state.producers.needs_rebuild() {
            let source = io::Error::other("the index of aborted transactions is being rebuilt");
            return Err(ReadError::Io { path: self.directory(), source });
        }
        self.indexed_aborts(state, from, to)
    }

    /// The same from an index that may need a rebuild.
    pub(super) fn indexed_aborts(
        &self,
        state: MutexGuard<'_, State>,
        from: Offset,
        to: Offset,
    ) -> Result<Vec<AbortedTransaction>, ReadError> {
        let Some(index) = state.producers.aborted_index().filter(|_| from < to) else { return Ok(Vec::new()) };
        let from = from.max(index.start_offset());
        let files: Vec<_> = index.files(from, to).collect();
        let newest: Vec<_> = state.producers.aborted(from, to).collect();
        drop(state);
        let mut found = Vec::new();
        for file in files {
            let stored = self.read_aborted_file(file).map_err(|source| self.aborted_file_failed(file, source))?;
            found.extend(stored.into_iter().filter(|transaction| transaction.overlaps(from, to)));
        }
        found.extend(newest);
        Ok(found)
    }

    /// Durably forgets the aborted transactions whose markers lie before `offset`. Compaction calls this after it has removed their
    /// records and before it removes their markers: a consumer skips a producer's batches until it sees the marker.
    pub fn forget_aborted_before(&self, offset: Offset, now_ms: TimestampMs) -> Result<(), UpkeepError> {
        if self.aborted_start_offset().is_none() {
            return Ok(());
        }
        let mut checkpointer = self.shared.checkpointer.lock();
        self.state.lock().producers.forget_aborted_before(offset.min(self.high_watermark()));
        checkpointer.write_one(&self.shared, self, now_ms)
    }

    /// Moves settled transactions from memory to files. The caller holds the locks of the checkpoint and of the segments.
    pub(super) fn write_aborted_files(&self) {
        while let Some((file, bytes)) = self.next_aborted_file() {
            // After a failure the transactions stay in the row, and the next checkpoint writes the whole file again.
            if self.write_aborted_file(file, &bytes).is_err() {
                return;
            }
            self.state.lock().producers.aborted_index_mut().into_iter().for_each(|index| index.add_file(file));
        }
    }

    /// Removes the files that the durable row does not name. The caller holds the lock of the checkpoint.
    pub(super) fn remove_other_aborted_files(&self, kept: &[AbortedFile]) {
        let (disk, directory) = (&self.shared.disk, self.directory());
        let is_unused = |name: &&String| {
            let offset = name.strip_suffix(SUFFIX).and_then(|digits| digits.parse().ok());
            offset.is_some_and(|offset: Offset| kept.binary_search_by_key(&offset, |file| file.last_offset).is_err())
        };
        let remove =
            |names: Vec<String>| names.iter().filter(is_unused).try_for_each(|name| disk.remove(&directory.join(name)));
        // The removal of a deleted log takes this lock too.
        let _writer = self.lock_segments();
        if disk.list(&directory).and_then(remove).is_ok() {
            self.state.lock().aborted_files_checksum = checksum_of(kept);
        }
    }

    fn aborted_start_offset(&self) -> Option<Offset> {
        self.with_transactions(|producers| producers.aborted_index().map(AbortedIndex::start_offset))?
    }

    fn next_aborted_file(&self) -> Option<(AbortedFile, Vec<u8>)> {
        let mut state = self.state.lock();
        let high_watermark = self.high_watermark();
        state.producers.settle(high_watermark);
        let index = state.producers.aborted_index().filter(|_| !state.deleted && !state.producers.needs_rebuild())?;
        index.next_file(high_watermark, crc32c::crc32c)
    }

    fn write_aborted_file(&self, file: AbortedFile, bytes: &[u8]) -> io::Result<()> {
        let (disk, directory) = (&self.shared.disk, self.directory());
        // The name of a new directory becomes durable with its first segment, before the row.
        disk.create_directory(&directory)?;
        let handle = disk.open(&directory.join(name_of(file)), OpenMode::Write)?;
        handle.write_at(&[IoSlice::new(bytes)], 0)?;
        handle.set_length(bytes.len() as u64)?;
        let synced = handle.sync().and_then(|()| disk.sync_directory(&directory));
        synced.inspect_err(|error| _ = self.shared.sync_error(&directory, error))
    }

    fn read_aborted_file(&self, file: AbortedFile) -> io::Result<Vec<AbortedTransaction>> {
        let handle = self.shared.disk.open(&self.directory().join(name_of(file)), OpenMode::Read)?;
        let mut bytes = vec![0; handle.length()?.min(FILE_BYTES_MAX) as usize];
        handle.read_at(&mut bytes, 0)?;
        if crc32c::crc32c(&bytes) != file.checksum {
            return Err(io::Error::other("the checksum is wrong"));
        }
        AbortedFile::decode(&bytes).map_err(io::Error::other)
    }

    fn aborted_file_failed(&self, file: AbortedFile, source: io::Error) -> ReadError {
        if source.kind() == io::ErrorKind::WouldBlock {
            return ReadError::needs_disk();
        }
        let mut state = self.state.lock();
        if state.deleted {
            return ReadError::Deleted;
        }
        // Retention may have removed it meanwhile.
        if state.aborted_files().contains(&file) && !lacks_descriptors(&source) {
            state.producers.request_rebuild();
        }
        ReadError::Io { path: self.directory().join(name_of(file)), source }
    }
}

impl State {
    /// The files of the index, if they have changed since unused files were last removed.
    pub(super) fn changed_aborted_files(&self) -> Option<Vec<AbortedFile>> {
        Some(self.aborted_files()).filter(|files| checksum_of(files) != self.aborted_files_checksum)
    }

    pub(super) fn aborted_files(&self) -> Vec<AbortedFile> {
        self.producers.aborted_index().into_iter().flat_map(|index| index.files(0, Offset::MAX)).collect()
    }
}

pub(super) fn checksum_of(files: &[AbortedFile]) -> u32 {
    files.iter().fold(0, |sum, file| sum.wrapping_add(file.checksum))
}

fn name_of(file: AbortedFile) -> String {
    format!("{:020}{SUFFIX}", file.last_offset)
}
