//! How far the metadata's Raft group had committed its log, as this member knew it: `metadata/committed`, see `docs/format.md`.
//!
//! Whoever belongs to the group is known by the entries that are applied. A member that applied a change of that and forgot it goes by the group of
//! before when it comes back, and can elect a second leader with others that forgot it too. So the index is kept before what it covers is
//! applied, and never before that is on disk.
//!
//! The file has its whole length from the beginning: writing to it takes no space. It holds two places, written in turn, so that a write that was
//! cut short leaves the one before. What it says can be too old, after an earlier version of the program has run, and is true all the same: what is
//! committed stays so.

use std::io::{self, IoSlice};
use std::path::Path;

use crate::disk::{Disk, FileHandle, OpenMode};

const DIRECTORY: &str = "metadata";
const NAME: &str = "committed";
const MAGIC: [u8; 8] = *b"CHKCOMMT";
/// Magic, index, checksum.
const BYTES: usize = 8 + 8 + 4;
/// One sector for each, which a disk writes whole or not at all.
const PLACE_BYTES: u64 = 512;
const PLACES: u64 = 2;

/// The open file.
pub struct CommittedIndex {
    file: FileHandle,
    index: u64,
    next_place: u64,
}

impl CommittedIndex {
    /// Opens the file, or makes it.
    ///
    /// # Errors
    /// What the disk said: that there is no room for it, for example.
    pub fn open(disk: &dyn Disk, data_directory: &Path) -> io::Result<CommittedIndex> {
        let directory = data_directory.join(DIRECTORY);
        disk.create_directory(&directory)?;
        let file = disk.open(&directory.join(NAME), OpenMode::Write)?;
        if file.length()? < PLACES * PLACE_BYTES {
            file.write_at(&[IoSlice::new(&[0; (PLACES * PLACE_BYTES) as usize])], 0)?;
            file.sync()?;
            disk.sync_directory(&directory)?;
        }
        let mut newest = (0, PLACES - 1);
        for place in 0..PLACES {
            let mut bytes = [0; BYTES];
            let is_whole = file.read_at(&mut bytes, place * PLACE_BYTES)? == BYTES;
            if let Some(index) = decode(&bytes).filter(|index| is_whole && *index > newest.0) {
                newest = (index, place);
            }
        }
        Ok(CommittedIndex { file, index: newest.0, next_place: (newest.1 + 1) % PLACES })
    }

    /// Returns whether the directory has the file.
    pub fn exists(disk: &dyn Disk, data_directory: &Path) -> bool {
        disk.open(&data_directory.join(DIRECTORY).join(NAME), OpenMode::Read).is_ok()
    }

    /// The last entry that is known to be committed; 0 for none.
    pub fn index(&self) -> u64 {
        self.index
    }

    /// Notes that everything up to `index` is committed, which has to be on disk. It outlives the process then, and with `sync` also the
    /// power.
    ///
    /// # Errors
    /// What the disk said.
    pub fn note(&mut self, index: u64, sync: bool) -> io::Result<()> {
        if index > self.index {
            self.file.write_at(&[IoSlice::new(&encode(index))], self.next_place * PLACE_BYTES)?;
            (self.index, self.next_place) = (index, (self.next_place + 1) % PLACES);
        }
        if sync { self.file.sync() } else { Ok(()) }
    }
}

fn encode(index: u64) -> [u8; BYTES] {
    let mut bytes = [0; BYTES];
    bytes[..8].copy_from_slice(&MAGIC);
    bytes[8..16].copy_from_slice(&index.to_be_bytes());
    let checksum = crc32c::crc32c(&bytes[..16]);
    bytes[16..].copy_from_slice(&checksum.to_be_bytes());
    bytes
}

fn decode(bytes: &[u8; BYTES]) -> Option<u64> {
    let (content, checksum) = bytes.split_at(16);
    let is_it = content[..8] == MAGIC && crc32c::crc32c(content).to_be_bytes() == checksum;
    is_it.then(|| content[8..].iter().fold(0, |index, byte| index << 8 | u64::from(*byte)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::RealDisk;

    #[test]
    fn the_newest_index_is_read_and_that_before_where_it_was_cut_short() {
        let directory = tempfile::tempdir().unwrap();
        let open = || CommittedIndex::open(&RealDisk, directory.path()).unwrap();
        assert_eq!(open().index(), 0);
        for index in [5, 6, 7, 300] {
            open().note(index, index % 2 == 0).unwrap();
            assert_eq!(open().index(), index);
        }
        open().note(299, true).unwrap();
        assert_eq!(open().index(), 300, "what is committed stays so");
        let path = directory.path().join(DIRECTORY).join(NAME);
        let good = std::fs::read(&path).unwrap();
        assert_eq!(good.len() as u64, PLACES * PLACE_BYTES);
        let newest = good.chunks(PLACE_BYTES as usize).position(|place| place[14..16] == [1, 44]).unwrap()
            * PLACE_BYTES as usize;
        for bit in 0..BYTES * 8 {
            let mut bad = good.clone();
            bad[newest + bit / 8] ^= 1 << (bit % 8);
            std::fs::write(&path, bad).unwrap();
            assert_eq!(open().index(), 7, "bit {bit}");
        }
    }
}
