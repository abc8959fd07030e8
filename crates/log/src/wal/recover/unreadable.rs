//! Unreadable sectors in the write-ahead log (ADR 0059). They read as zeros, and most of them cost nothing:
//!
//! | sector | recovery |
//! |---|---|
//! | the header of a file | derives it from the name and the first block |
//! | entries that the checkpoint covers, or space behind the end | skips it |
//! | entries that have to be replayed | ends there, if [`AcceptedLoss`] allows that |

use std::io;
use std::path::{Path, PathBuf};

use super::{Found, FoundFile, Opening, Replayed, Scanner, Walk, damaged, read_range};
use crate::disk::BLOCK_BYTES;
use crate::errors::StorageError;
use crate::wal::entry::{BlockHeader, FILE_HEADER_BYTES};

/// The entries that opening may give up because it cannot read them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum AcceptedLoss {
    /// None. A readable torn tail is no loss.
    Nothing,
    /// Those at the end of the newest file: on an unreadable sector, or known only from a note of that end.
    LastCommit,
    /// All from the first damaged one on. The log needs a checkpoint before its next start.
    AllAfterDamage,
}

/// The place from which entries were given up. They may have been acknowledged.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WalLoss {
    /// The file of the write-ahead log.
    pub path: PathBuf,
    /// The first byte of the damaged block.
    pub position: u64,
    /// The finding, as a clause.
    pub what: String,
}

impl Opening<'_> {
    /// Lists the files, each with a header.
    pub(super) fn find(&self, replayed: &mut Replayed) -> Result<Found, StorageError> {
        let mut found = Found::list(self.disk.as_ref(), self.pool, &self.options.directory)?;
        self.check_newest(found.files.last(), replayed)?;
        self.check_headers(&found, replayed)?;
        let files = &mut found.files;
        for index in (0..files.len()).rev() {
            if files[index].has_header {
                continue;
            }
            let previous_lsn = files[..index].iter().rfind(|file| file.has_header).map(|file| file.header.start_lsn);
            let next_lsn = files.get(index + 1).map(|next| next.header.start_lsn);
            // A reused file without entries still has the blocks of its earlier life.
            let first = self.first_block(&files[index], replayed)?.filter(|first| Some(first.lsn) >= previous_lsn);
            let header = &mut files[index].header;
            match (first, next_lsn) {
                (Some(first), _) => (header.salt, header.start_lsn) = (first.salt, first.lsn),
                (None, None) if index > 0 => found.empty.extend(files.pop()),
                (None, Some(next_lsn)) if index > 0 => header.start_lsn = next_lsn,
                (None, _) => header.start_lsn = self.replay_lsn.unwrap_or(0),
            }
        }
        Ok(found)
    }

    /// Notes that the log ends at this damage, or refuses if that needs more than is accepted.
    pub(super) fn give_up(
        &self,
        needed: AcceptedLoss,
        (path, position): (&Path, u64),
        what: String,
        replayed: &mut Replayed,
    ) -> Result<(), StorageError> {
        if self.accepted_loss < needed {
            return Err(damaged(path, position, what));
        }
        replayed.torn_tail = true;
        replayed.loss = Some(WalLoss { path: path.to_owned(), position, what });
        Ok(())
    }

    /// Refuses a file with a damaged header, unless the checkpoint covers it: its entries may have been overwritten too.
    fn check_headers(&self, found: &Found, replayed: &mut Replayed) -> Result<(), StorageError> {
        let Some(index) = found.overwritten else { return Ok(()) };
        if found.files[index..].iter().any(|later| later.has_header && Some(later.header.start_lsn) <= self.replay_lsn)
        {
            return Ok(());
        }
        let (file, what) = (&found.files[index], "the header before that byte is missing or damaged".to_owned());
        self.give_up(AcceptedLoss::AllAfterDamage, (&file.path, FILE_HEADER_BYTES as u64), what, replayed)
    }

    fn first_block(&self, file: &FoundFile, replayed: &mut Replayed) -> Result<Option<BlockHeader>, StorageError> {
        let read = read_range(file.handle.as_ref(), self.pool, FILE_HEADER_BYTES as u64, BLOCK_BYTES);
        let (block, unreadable) = read.map_err(StorageError::io("reading", &file.path))?;
        if !unreadable.is_empty() {
            let what = "the disk can read neither its header nor its first entry".to_owned();
            self.give_up(AcceptedLoss::AllAfterDamage, (&file.path, FILE_HEADER_BYTES as u64), what, replayed)?;
        }
        Ok(BlockHeader::read_any(&block))
    }
}

impl Walk {
    /// Returns whether the block at the current position has an unreadable sector.
    pub(super) fn is_unreadable(&self, scanner: &Scanner<'_>) -> bool {
        let block = self.position..self.used_bytes.max(self.position + 1);
        scanner.unreadable.iter().any(|sector| block.contains(sector))
    }

    /// Moves past an unreadable block whose entries the checkpoint covers. Returns whether another block follows.
    pub(super) fn skip_covered(&mut self, scanner: &mut Scanner<'_>) -> io::Result<bool> {
        if self.lsn >= self.replay_lsn || !self.is_unreadable(scanner) {
            return Ok(false);
        }
        self.used_bytes = self.used_bytes.max(self.position + BLOCK_BYTES as u64);
        for position in (self.position..scanner.length).step_by(BLOCK_BYTES).skip(1) {
            match scanner.header(position)? {
                Some(header) if header.lsn > self.replay_lsn => break,
                Some(header) if header.lsn > self.lsn => {
                    (self.position, self.lsn) = (position, header.lsn);
                    return Ok(true);
                }
                _ => {}
            }
        }
        self.lsn = self.replay_lsn;
        Ok(false)
    }
}
