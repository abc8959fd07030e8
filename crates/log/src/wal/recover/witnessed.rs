//! Compares the end of the write-ahead log with a position that it is known to have reached.

use super::{AcceptedLoss, FoundFile, Opening, Replayed};
use crate::errors::StorageError;
use crate::wal::entry::FILE_HEADER_BYTES;
use crate::wal::files::file_name;
use crate::wal::{Lsn, Wal};

/// The durable end of a write-ahead log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct WalEnd {
    /// The number of the newest file, and its first position.
    pub(crate) sequence: u64,
    pub(crate) file_lsn: Lsn,
    pub(crate) durable_lsn: Lsn,
    /// After a failure of the disk: the end of the batches that `interval` has acknowledged without a sync. Otherwise 0.
    pub(crate) unsynced_lsn: Lsn,
}

impl Wal {
    pub(crate) fn end(&self) -> WalEnd {
        let (sequence, file_lsn) = self.files.lock().live.back().map_or((0, 0), |file| (file.sequence, file.start_lsn));
        WalEnd { sequence, file_lsn, durable_lsn: self.durable_lsn(), unsynced_lsn: 0 }
    }

    /// Returns the end of the last entry that waits for no sync.
    pub(crate) fn interval_lsn(&self) -> Lsn {
        self.placing.lock().interval_lsn
    }
}

impl Opening<'_> {
    /// Refuses a log without its newest file, which an operator may be able to put back.
    pub(super) fn check_newest(&self, last: Option<&FoundFile>, replayed: &mut Replayed) -> Result<(), StorageError> {
        let is_missing = match last {
            Some(last) => {
                last.has_header
                    && self.noted.is_some_and(|noted| {
                        (last.header.start_lsn, last.header.sequence) < (noted.file_lsn, noted.sequence)
                    })
            }
            None => self.replay_lsn.is_some(),
        };
        if !is_missing {
            return Ok(());
        }
        let name = self.noted.map_or_else(|| "*.wal".to_owned(), |noted| file_name(noted.sequence));
        let (path, what) = (self.options.directory.join(name), "the newest file of the write-ahead log is missing");
        self.give_up(AcceptedLoss::AllAfterDamage, (&path, FILE_HEADER_BYTES as u64), what.to_owned(), replayed)
    }

    /// Takes entries that were durable or acknowledged behind `end_lsn` for lost.
    pub(super) fn check_end(
        &self,
        last: &FoundFile,
        end_lsn: Lsn,
        replayed: &mut Replayed,
    ) -> Result<(), StorageError> {
        let is_short = |noted: &WalEnd| end_lsn < noted.durable_lsn.max(noted.unsynced_lsn);
        let Some(noted) = self.noted.filter(|noted| is_short(noted) && replayed.loss.is_none()) else {
            return Ok(());
        };
        let place = (last.path.as_path(), last.used_bytes);
        if end_lsn >= noted.durable_lsn {
            let what = "the disk has failed before it had synced the last records of sync = \"interval\"".to_owned();
            return self.give_up(AcceptedLoss::LastCommit, place, what, replayed);
        }
        let what = format!("the log ends at position {end_lsn}, but was durable up to {}", noted.durable_lsn);
        if self.refuses_older && !replayed.torn_tail {
            let what = format!("{what}, so the disk is an older copy, which needs the file accept-disk");
            return self.give_up(AcceptedLoss::AllAfterDamage, place, what, replayed);
        }
        self.give_up(AcceptedLoss::LastCommit, place, what, replayed)
    }
}
