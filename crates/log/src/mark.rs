//! What one run of a node leaves for the next: a number in a file of its own, in `metadata`, see `docs/format.md`.
//!
//! - [`CLEAN`] says that the run was stopped in good order, and everything synced before: written last of all, with the epoch that the metadata log
//!   calls the process; taken away at the next start, with the directory synced, before anything else is written (KIP-966, "unclean recovery"; Kafka's
//!   `CleanShutdownFileHandler` does not sync the directory). A mark that outlived a crash would make a replica count as whole that has lost its end.
//! - [`REGISTERS`] says where the metadata log ended before the node spoke to others, and lies there until it is registered. A directory from an older
//!   copy is known by that, and while the node waits for the answer the others send it what it lacks: without the mark the next start would look whole.

use std::io::{self, IoSlice};
use std::path::Path;

use crate::disk::{Disk, OpenMode};

const DIRECTORY: &str = "metadata";
/// Magic, number, checksum.
const BYTES: usize = 8 + 8 + 4;

/// One kind of mark.
pub struct Mark {
    name: &'static str,
    magic: [u8; 8],
}

/// Holds the broker epoch of a process that was stopped in good order.
pub const CLEAN: Mark = Mark { name: "clean", magic: *b"CHKCLEAN" };
/// Holds the offset at which the metadata log ended.
pub const REGISTERS: Mark = Mark { name: "registers", magic: *b"CHKREGIS" };
/// Holds the index of the snapshot that `cluster recover` writes, until all directories are rewritten.
pub const RECOVERS: Mark = Mark { name: "recovers", magic: *b"CHKRECOV" };
/// Holds the index of a committed entry that a metadata leader has contradicted. The node does not start.
pub const CONTRADICTED: Mark = Mark { name: "contradicted", magic: *b"CHKCONTR" };
/// Holds a time since which the continuous backup may lack records, for a start at which the store does not answer.
pub const BACKED_UP: Mark = Mark { name: "backed-up", magic: *b"CHKBACKD" };
/// Holds a hash of the URL at which the cluster has had a journal, so that an empty store there is not taken for a new one.
pub const JOURNAL_AT: Mark = Mark { name: "journal-at", magic: *b"CHKJOURN" };
/// Holds the journal and the number of the last entry that this node was about to store.
pub const JOURNAL_NOTE: Mark = Mark { name: "journal-note", magic: *b"CHKJNOTE" };
/// Holds the ID of the writer whose entries this node may not follow, or 0.
pub const JOURNAL_REFUSED: Mark = Mark { name: "journal-refused", magic: *b"CHKJREFU" };
/// Holds the time at which this node opened the topics of an incomplete restore.
pub const RESTORE_INCOMPLETE: Mark = Mark { name: "restore-incomplete", magic: *b"CHKINCOM" };
/// Says that the directory is that of a member, to a pod whose manifest declares a single node.
pub const IN_STATEFUL_SET: Mark = Mark { name: "in-stateful-set", magic: *b"CHKINSET" };
/// Says that the node was removed after all its replicas had moved, so that the next pod may empty the directory.
pub const DRAINED: Mark = Mark { name: "drained", magic: *b"CHKDRAIN" };
/// Hold the term and the index of the last metadata entry that the node has confirmed and lost, until it has that entry again.
pub const LOST_ENTRY: [Mark; 2] =
    [Mark { name: "lost-term", magic: *b"CHKLOSTT" }, Mark { name: "lost-index", magic: *b"CHKLOSTI" }];

impl Mark {
    /// Returns its number if it is there, and leaves it in place.
    ///
    /// # Errors
    /// The file cannot be read.
    pub fn peek(&self, disk: &dyn Disk, data_directory: &Path) -> io::Result<Option<i64>> {
        match self.read(disk, &data_directory.join(DIRECTORY)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            read => read,
        }
    }

    /// Its number, if it is there; it is gone when this returns.
    ///
    /// # Errors
    /// What the disk said: whether the mark is still there is not known then.
    pub fn take(&self, disk: &dyn Disk, data_directory: &Path) -> io::Result<Option<i64>> {
        let directory = data_directory.join(DIRECTORY);
        disk.create_directory(&directory)?;
        if !disk.list(&directory)?.iter().any(|name| name == self.name) {
            return Ok(None);
        }
        let number = self.read(disk, &directory)?;
        disk.remove(&directory.join(self.name))?;
        disk.sync_directory(&directory)?;
        Ok(number)
    }

    /// Leaves it, or another number in its place. It is on disk when this returns.
    ///
    /// # Errors
    /// What the disk said: the mark may be there or not, and hold either number.
    pub fn leave(&self, disk: &dyn Disk, data_directory: &Path, number: i64) -> io::Result<()> {
        let directory = data_directory.join(DIRECTORY);
        disk.create_directory(&directory)?;
        let mut bytes = [0; BYTES];
        bytes[..8].copy_from_slice(&self.magic);
        bytes[8..16].copy_from_slice(&number.to_be_bytes());
        let checksum = crc32c::crc32c(&bytes[..16]);
        bytes[16..].copy_from_slice(&checksum.to_be_bytes());
        let temporary = directory.join(format!("{}.tmp", self.name));
        let file = disk.open(&temporary, OpenMode::Write)?;
        file.set_length(0)?;
        file.write_at(&[IoSlice::new(&bytes)], 0)?;
        file.sync()?;
        disk.rename(&temporary, &directory.join(self.name))?;
        disk.sync_directory(&directory)
    }

    /// Leaves the smaller of `number` and what it holds, and says which that is.
    ///
    /// # Errors
    /// What the disk said.
    pub fn leave_smallest(&self, disk: &dyn Disk, data_directory: &Path, number: i64) -> io::Result<i64> {
        let directory = data_directory.join(DIRECTORY);
        disk.create_directory(&directory)?;
        let is_there = disk.list(&directory)?.iter().any(|name| name == self.name);
        let known = if is_there { self.read(disk, &directory)? } else { None };
        match known.filter(|known| *known <= number) {
            Some(known) => Ok(known),
            None => self.leave(disk, data_directory, number).map(|()| number),
        }
    }

    fn read(&self, disk: &dyn Disk, directory: &Path) -> io::Result<Option<i64>> {
        let file = disk.open(&directory.join(self.name), OpenMode::Read)?;
        let mut bytes = [0; BYTES];
        let is_whole = file.length()? == BYTES as u64 && file.read_at(&mut bytes, 0)? == BYTES;
        let (rest, checksum) = bytes.split_at(BYTES - 4);
        // One that is not what was written says nothing.
        let is_ours = is_whole && rest[..8] == self.magic && checksum == crc32c::crc32c(rest).to_be_bytes();
        let number = *rest.last_chunk::<8>().expect("it is longer");
        Ok(is_ours.then(|| i64::from_be_bytes(number)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::RealDisk;

    #[test]
    fn a_mark_is_taken_once() {
        let directory = tempfile::tempdir().unwrap();
        assert_eq!(CLEAN.take(&RealDisk, directory.path()).unwrap(), None);
        CLEAN.leave(&RealDisk, directory.path(), 17).unwrap();
        CLEAN.leave(&RealDisk, directory.path(), 18).unwrap();
        assert_eq!(CLEAN.take(&RealDisk, directory.path()).unwrap(), Some(18));
        assert_eq!(CLEAN.take(&RealDisk, directory.path()).unwrap(), None);
    }

    #[test]
    fn the_smallest_number_stays_until_the_mark_is_taken() {
        let directory = tempfile::tempdir().unwrap();
        let found = [7, 9, 5, 6].map(|number| REGISTERS.leave_smallest(&RealDisk, directory.path(), number).unwrap());
        assert_eq!(found, [7, 7, 5, 5]);
        assert_eq!(REGISTERS.take(&RealDisk, directory.path()).unwrap(), Some(5));
        assert_eq!(REGISTERS.leave_smallest(&RealDisk, directory.path(), 9).unwrap(), 9);
    }

    #[test]
    fn a_damaged_mark_says_nothing_and_is_gone() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join(DIRECTORY).join(CLEAN.name);
        for at in 0..BYTES {
            CLEAN.leave(&RealDisk, directory.path(), 17).unwrap();
            let mut bytes = std::fs::read(&path).unwrap();
            bytes[at] ^= 1;
            std::fs::write(&path, &bytes).unwrap();
            assert_eq!(CLEAN.take(&RealDisk, directory.path()).unwrap(), None, "byte {at}");
            std::fs::write(&path, &bytes[..at]).unwrap();
            assert_eq!(CLEAN.take(&RealDisk, directory.path()).unwrap(), None, "cut to {at}");
            assert!(!path.exists());
        }
    }
}
