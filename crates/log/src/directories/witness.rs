//! The files `metadata/wal-end-STORE` in `data_dir`: a position that the write-ahead log of a store has reached.
//!
//! A log without its newest file, or an older copy of it, looks whole by itself. A note is a lower bound, so it may be
//! late, torn or missing.

use std::io::{self, IoSlice};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Buf;
use chronik_state::ids::TimestampMs;
use chronik_state::stores::{FIRST_STORE_ID, StoreId};

use super::set_back::{self, Cause};
use crate::copies::WAL_END_PREFIX;
use crate::disk::{Disk, OpenMode, unscheduled};
use crate::errors::StorageError;
use crate::options::StorageOptions;
use crate::storage::{Recovered, Storage};
use crate::wal::recover::{AcceptedLoss, WalEnd};

const BYTES: usize = 3 * 8 + 4;
/// With `unsynced_lsn`, whose checksum covers all bytes before it. So any other note ends it.
const LONG_BYTES: usize = BYTES + 8 + 4;

/// Opens the storage of `data_dir`. It checks the log against its note, and marks a loss before the opening hides it.
///
/// # Errors
/// As those of [`Storage::open`].
pub fn open_first(
    disk: Arc<dyn Disk>,
    options: StorageOptions,
    now_ms: TimestampMs,
) -> Result<(Arc<Storage>, Recovered), StorageError> {
    let data_dir = options.data_directory.clone();
    Witness { disk: disk.as_ref(), data_dir: &data_dir, store: FIRST_STORE_ID }.open(
        Arc::clone(&disk),
        options,
        false,
        now_ms,
    )
}

/// The note and the marks that `data_dir` keeps of one store.
pub(super) struct Witness<'a> {
    pub(super) disk: &'a dyn Disk,
    pub(super) data_dir: &'a Path,
    pub(super) store: StoreId,
}

impl Witness<'_> {
    /// Opens the store, which lies on `disk`. With `may_be_older`, an operator has accepted an older copy.
    pub(super) fn open(
        &self,
        disk: Arc<dyn Disk>,
        options: StorageOptions,
        may_be_older: bool,
        now_ms: TimestampMs,
    ) -> Result<(Arc<Storage>, Recovered), StorageError> {
        let noted = self.read().filter(|_| options.must_exist);
        let noted = noted.map(|end| if may_be_older { WalEnd { sequence: 0, file_lsn: 0, ..end } } else { end });
        let cause =
            if options.accepted_loss == AcceptedLoss::AllAfterDamage { Cause::Accepted } else { Cause::LostEnd };
        let mark = || {
            crate::torn::mark(self.disk, self.data_dir)?;
            set_back::mark(self.disk, self.data_dir, self.store, cause)
        };
        let before_cut = |is_loss: bool| {
            if is_loss {
                mark()?;
            }
            if noted.is_some() { self.forget() } else { Ok(()) }
        };
        let refuses_older = self.store != FIRST_STORE_ID && !may_be_older;
        let (storage, recovered) = Storage::open_witnessed(disk, options, noted, refuses_older, &before_cut, now_ms)?;
        // The references have reached the disk, and their batches have not.
        if recovered.first_torn_lsn.zip(noted).is_some_and(|(lsn, end)| lsn < end.unsynced_lsn) {
            mark().map_err(StorageError::io("marking a loss in", self.data_dir))?;
        }
        Ok((storage, recovered))
    }

    pub(super) fn note(&self, end: WalEnd) -> io::Result<()> {
        let mut bytes = [end.sequence, end.file_lsn, end.durable_lsn].map(u64::to_be_bytes).concat();
        bytes.extend(crc32c::crc32c(&bytes).to_be_bytes());
        if end.unsynced_lsn > 0 {
            bytes.extend(end.unsynced_lsn.to_be_bytes());
            bytes.extend(crc32c::crc32c(&bytes).to_be_bytes());
        }
        let file = self.disk.open(&self.path(), OpenMode::Write)?;
        unscheduled(|| {
            file.write_at(&[IoSlice::new(&bytes)], 0)?;
            // A snapshot of the first store has its own note, so a sync would delay its commits for little.
            if self.store == FIRST_STORE_ID { Ok(()) } else { file.sync() }
        })
    }

    fn read(&self) -> Option<WalEnd> {
        let mut bytes = [0; LONG_BYTES];
        self.disk.open(&self.path(), OpenMode::Read).ok()?.read_at(&mut bytes, 0).ok()?;
        let mut rest = &bytes[..];
        let (sequence, file_lsn, durable_lsn) = (rest.get_u64(), rest.get_u64(), rest.get_u64());
        let is_whole = rest.get_u32() == crc32c::crc32c(&bytes[..BYTES - 4]);
        let (last_lsn, is_long) = (rest.get_u64(), rest.get_u32() == crc32c::crc32c(&bytes[..LONG_BYTES - 4]));
        is_whole.then_some(WalEnd { sequence, file_lsn, durable_lsn, unsynced_lsn: if is_long { last_lsn } else { 0 } })
    }

    pub(super) fn forget(&self) -> io::Result<()> {
        self.disk.remove(&self.path())?;
        self.disk.sync_directory(&self.data_dir.join(set_back::DIRECTORY))
    }

    fn path(&self) -> PathBuf {
        self.data_dir.join(set_back::DIRECTORY).join(set_back::name(WAL_END_PREFIX, self.store))
    }
}
