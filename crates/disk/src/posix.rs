//! The parts of a file that the Linux side and the portable side share.

use std::fs::{File, OpenOptions};
use std::io::{self, IoSlice};
use std::os::unix::fs::MetadataExt;

use rustix::io::Errno;

use super::OpenMode;

/// The most buffers one vectored write takes (`IOV_MAX` on Linux and macOS).
const BUFFERS_MAX: usize = 1024;

pub(super) fn options(mode: OpenMode) -> OpenOptions {
    let mut options = OpenOptions::new();
    let creates = matches!(mode, OpenMode::Write | OpenMode::Wal);
    options.read(true).write(mode != OpenMode::Read).create(creates).truncate(false);
    options
}

pub(super) fn modified_ms(file: &File) -> io::Result<i64> {
    let metadata = file.metadata()?;
    Ok(metadata.mtime() * 1_000 + metadata.mtime_nsec() / 1_000_000)
}

pub(super) fn has_name(file: &File) -> io::Result<bool> {
    Ok(file.metadata()?.nlink() > 0)
}

/// Repeats `read` until the buffer is full or the file ends. Returns the bytes read.
pub(super) fn read_all(
    buffer: &mut [u8],
    position: u64,
    read: impl Fn(&mut [u8], u64) -> io::Result<usize>,
) -> io::Result<usize> {
    let mut filled = 0;
    while filled < buffer.len() {
        match read(&mut buffer[filled..], position + filled as u64) {
            Ok(0) => break,
            Ok(count) => filled += count,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(filled)
}

/// Repeats `write` until all buffers are written.
pub(super) fn write_all(
    buffers: &[IoSlice<'_>],
    mut position: u64,
    write: impl Fn(&[IoSlice<'_>], u64) -> Result<usize, Errno>,
) -> io::Result<()> {
    for group in buffers.chunks(BUFFERS_MAX) {
        position += write_group(group, position, &write)?;
    }
    Ok(())
}

/// Writes at most [`BUFFERS_MAX`] buffers, going on after short writes; returns how many bytes.
fn write_group(
    buffers: &[IoSlice<'_>],
    position: u64,
    write: impl Fn(&[IoSlice<'_>], u64) -> Result<usize, Errno>,
) -> io::Result<u64> {
    let total: usize = buffers.iter().map(|buffer| buffer.len()).sum();
    let mut written = 0;
    while written < total {
        let result = if written == 0 {
            write(buffers, position)
        } else {
            write(&[IoSlice::new(rest_of_first(buffers, written))], position + written as u64)
        };
        match result {
            Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
            Ok(count) => written += count,
            Err(Errno::INTR) => {}
            Err(error) => return Err(error.into()),
        }
    }
    Ok(total as u64)
}

/// What is left of the buffer in which byte `written` of all of them lies.
fn rest_of_first<'a>(buffers: &'a [IoSlice<'_>], written: usize) -> &'a [u8] {
    let mut skip = written;
    for buffer in buffers {
        if skip < buffer.len() {
            return &buffer[skip..];
        }
        skip -= buffer.len();
    }
    &[]
}
