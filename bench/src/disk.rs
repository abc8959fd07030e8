//! The measured disk: the counters of its block device, and the wait until it is idle between two runs.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};

use crate::machine;

/// The kernel counts in this unit, whatever the sector size of the device is.
const SECTOR_BYTES: u64 = 512;
const IDLE_WINDOW: Duration = Duration::from_millis(200);
/// An idle broker still writes a little: Kafka appends to its metadata log twice per second.
const IDLE_BUSY_MS: u64 = 20;
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);

/// The block device under a directory.
pub(crate) struct Disk {
    directory: PathBuf,
    /// Absent for file systems without a device of their own, such as tmpfs and overlayfs.
    stat: Option<PathBuf>,
}

/// Fields of a `stat` file in /sys/dev/block.
#[derive(Debug, PartialEq)]
struct Counters {
    read_bytes: u64,
    written_bytes: u64,
    in_flight: u64,
    busy_ms: u64,
}

impl Disk {
    pub(crate) fn under(directory: &Path) -> Result<Disk> {
        let device = fs::metadata(directory)?.dev();
        let stat = format!("/sys/dev/block/{}:{}/stat", rustix::fs::major(device), rustix::fs::minor(device));
        Ok(Disk { directory: directory.to_owned(), stat: Some(PathBuf::from(stat)).filter(|stat| stat.exists()) })
    }

    /// Writes out the dirty pages of its file system.
    pub(crate) fn sync(&self) -> Result<()> {
        Ok(rustix::fs::syncfs(fs::File::open(&self.directory)?)?)
    }

    /// Returns the bytes that all processes have read from the device and written to it; NaN without counters.
    pub(crate) fn transferred_bytes(&self) -> Result<[f64; 2]> {
        let Some(stat) = &self.stat else { return Ok([f64::NAN; 2]) };
        let counters = Counters::read(stat)?;
        Ok([counters.read_bytes as f64, counters.written_bytes as f64])
    }

    /// Returns the write requests that the device has completed for all processes; NaN without counters.
    pub(crate) fn write_requests(&self) -> Result<f64> {
        let Some(stat) = &self.stat else { return Ok(f64::NAN) };
        Ok(fs::read_to_string(stat)?.split_whitespace().nth(4).context("too few counters")?.parse()?)
    }

    /// Writes out the page cache and waits until the device is idle, discards of deleted files included.
    pub(crate) fn wait_until_idle(&self) -> Result<()> {
        let deadline = Instant::now() + IDLE_TIMEOUT;
        while Instant::now() < deadline {
            machine::settle();
            let Some(stat) = &self.stat else { return Ok(()) };
            let before = Counters::read(stat)?;
            std::thread::sleep(IDLE_WINDOW);
            let after = Counters::read(stat)?;
            if after.in_flight == 0 && after.busy_ms.abs_diff(before.busy_ms) <= IDLE_BUSY_MS {
                return Ok(());
            }
        }
        eprintln!("bench: the disk is still busy after {IDLE_TIMEOUT:?}; other processes may distort this figure");
        Ok(())
    }

    /// Waits until the device is idle and returns the bytes that all processes have written to it; NaN without counters.
    pub(crate) fn written_when_idle(&self) -> Result<f64> {
        self.wait_until_idle()?;
        Ok(self.transferred_bytes()?[1])
    }
}

impl Counters {
    fn read(stat: &Path) -> Result<Counters> {
        Counters::parse(&fs::read_to_string(stat)?).with_context(|| format!("{} is malformed", stat.display()))
    }

    fn parse(text: &str) -> Option<Counters> {
        let field = |at| text.split_whitespace().nth(at)?.parse::<u64>().ok();
        let (read_bytes, written_bytes) = (field(2)? * SECTOR_BYTES, field(6)? * SECTOR_BYTES);
        Some(Counters { read_bytes, written_bytes, in_flight: field(8)?, busy_ms: field(9)? })
    }
}

/// Returns the space of all files below a directory. Files that are deleted during the walk count as empty.
pub(crate) fn allocated_bytes(directory: &Path) -> u64 {
    let size = |entry: fs::DirEntry| match entry.metadata() {
        Ok(file) if file.is_dir() => allocated_bytes(&entry.path()),
        file => file.map_or(0, |file| file.blocks() * SECTOR_BYTES),
    };
    fs::read_dir(directory).into_iter().flatten().flatten().map(size).sum()
}

/// Drops the clean pages of all files below a directory from the page cache.
pub(crate) fn evict(directory: &Path) {
    for path in fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path()) {
        if path.is_dir() {
            evict(&path);
        } else if let Ok(file) = fs::File::open(path) {
            let _ = rustix::fs::fadvise(file, 0, None, rustix::fs::Advice::DontNeed);
        }
    }
}

/// Returns the bytes that a process has read from block devices.
pub(crate) fn read_bytes(process: u32) -> Result<u64> {
    machine::status_number(&fs::read_to_string(format!("/proc/{process}/io"))?, "read_bytes:")
}

/// Returns the space of the deleted files that a process still has open.
pub(crate) fn unlinked_bytes(process: u32) -> u64 {
    let descriptors = fs::read_dir(format!("/proc/{process}/fd")).into_iter().flatten().flatten();
    let files = descriptors.filter_map(|descriptor| fs::metadata(descriptor.path()).ok());
    files.filter(|file| file.nlink() == 0).map(|file| file.blocks() * SECTOR_BYTES).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counters_are_read_by_position() {
        let counters = Counters::parse("  43178 9196 3348010 7360 112348 33126 1000 210171 2 64148 250543\n");
        assert_eq!(
            counters,
            Some(Counters { read_bytes: 1_714_181_120, written_bytes: 512_000, in_flight: 2, busy_ms: 64_148 })
        );
        assert_eq!(Counters::parse("1 2 3"), None);
    }
}
