//! A small file in two copies, `NAME.1` and `NAME.2`, which are overwritten one after the other.
//!
//! One copy is whole after a crash or a bad sector, and contents that fit the old length need no free space. Each is a
//! CRC-32C, a length and the contents, padded with zeros.

use std::io::{self, ErrorKind, IoSlice};
use std::path::{Path, PathBuf};

use crate::disk::{Disk, OpenMode, is_bad_sector, unscheduled};

const HEADER_BYTES: usize = 8;
/// Room for ten million replicas.
const BYTES_MAX: u64 = 256 << 20;

/// Returns the contents, or `None` if no copy is whole.
pub(super) fn read(disk: &dyn Disk, path: &Path) -> io::Result<Option<Vec<u8>>> {
    let [first, second] = copies(path);
    read_copy(disk, &first)?.map_or_else(|| read_copy(disk, &second), |contents| Ok(Some(contents)))
}

/// Replaces the contents durably. The files grow in steps of `step_bytes`.
pub(super) fn write(disk: &dyn Disk, path: &Path, contents: &[u8], step_bytes: usize) -> io::Result<()> {
    let checked = [&(contents.len() as u32).to_be_bytes(), contents].concat();
    let mut bytes = [&crc32c::crc32c(&checked).to_be_bytes(), &checked[..]].concat();
    bytes.resize(bytes.len().next_multiple_of(step_bytes), 0);
    let mut paths = copies(path);
    let before = [read_copy(disk, &paths[0])?, read_copy(disk, &paths[1])?];
    // The copy that a read would return is overwritten last, unless the other one equals it.
    if before[0].is_some() && before[0] != before[1] {
        paths.reverse();
    }
    for copy in paths {
        let file = disk.open(&copy, OpenMode::Write)?;
        unscheduled(|| file.write_at(&[IoSlice::new(&bytes)], 0).and_then(|()| file.sync()))?;
    }
    Ok(())
}

fn copies(path: &Path) -> [PathBuf; 2] {
    ["1", "2"].map(|number| path.with_extension(number))
}

fn read_copy(disk: &dyn Disk, path: &Path) -> io::Result<Option<Vec<u8>>> {
    let read = disk.open(path, OpenMode::Read).and_then(|file| {
        let mut bytes = vec![0; file.length()?.min(BYTES_MAX) as usize];
        unscheduled(|| file.read_at(&mut bytes, 0))?;
        Ok(verified(&bytes))
    });
    read.or_else(
        |error| if error.kind() == ErrorKind::NotFound || is_bad_sector(&error) { Ok(None) } else { Err(error) },
    )
}

fn verified(bytes: &[u8]) -> Option<Vec<u8>> {
    let (checksum, rest) = bytes.split_first_chunk()?;
    let end = HEADER_BYTES + u32::from_be_bytes(*rest.first_chunk()?) as usize;
    (crc32c::crc32c(bytes.get(4..end)?) == u32::from_be_bytes(*checksum)).then(|| bytes[HEADER_BYTES..end].to_vec())
}
