//! Reads the entries that opening has found once more, for a replay that is too long to hold them in memory.

use std::ops::Range;
use std::sync::Arc;

use super::{FoundFile, Replay, Replayed, Scanner, Step, Walk, damaged};
use crate::errors::StorageError;
use crate::wal::entry::FILE_HEADER_BYTES;
use crate::wal::files::WalFile;
use crate::wal::{Lsn, Wal};

impl Wal {
    /// Replays the entries within `lsns`. Fails unless they are the `count` that opening has found there.
    pub(crate) fn reread(&self, lsns: Range<Lsn>, count: u64, replay: &mut Replay<'_>) -> Result<(), StorageError> {
        let (files, mut replayed) = (self.files.lock().live.clone(), Replayed::default());
        for (index, file) in files.iter().enumerate() {
            let end_lsn = files.get(index + 1).map_or(lsns.end, |next| next.start_lsn.min(lsns.end));
            self.reread_file(file, lsns.start..end_lsn, replay, &mut replayed)?;
        }
        if replayed.entries != count {
            let what =
                format!("the disk returned {count} entries at the first reading, and {} at the next", replayed.entries);
            return Err(damaged(&self.options.directory, 0, what));
        }
        Ok(())
    }

    fn reread_file(
        &self,
        file: &WalFile,
        lsns: Range<Lsn>,
        replay: &mut Replay<'_>,
        replayed: &mut Replayed,
    ) -> Result<(), StorageError> {
        let (header, length) = (file.header(), file.length);
        let (path, handle) = (file.path.clone(), Arc::clone(&file.handle));
        let found = FoundFile { path, handle, header, length, has_header: true, used_bytes: length };
        let mut scanner = Scanner::new(&found, &self.pool).map_err(StorageError::io("reading", &file.path))?;
        scanner.fill_chunks();
        let position = FILE_HEADER_BYTES as u64;
        let mut walk = Walk {
            position,
            used_bytes: position,
            lsn: file.start_lsn,
            end_lsn: Some(lsns.end),
            replay_lsn: lsns.start,
            trust_entries: false,
        };
        while !walk.is_at_end() {
            let step = walk.block(&mut scanner, replay, replayed).map_err(|error| error.at(&file.path))?;
            if step != Step::Whole
                && !walk.skip_covered(&mut scanner).map_err(StorageError::io("reading", &file.path))?
            {
                break;
            }
        }
        Ok(())
    }
}
