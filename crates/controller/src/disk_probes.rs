//! Writes to the disks of `data_dir` and `wal_dir` while no commit shows that they answer. The writes of segments are too large to
//! be timed.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use chronik_log::disk::DiskCalls;
use chronik_log::{DATA_PROBE, Storage, WAL_PROBE, probe_disk};
use chronik_runtime::config::Config;
use chronik_runtime::shutdown::Shutdown;
use chronik_runtime::thread;

const LOOK_EVERY: Duration = Duration::from_secs(1);
/// The disk of the write-ahead log is probed after so many looks without a commit.
const IDLE_LOOKS: u32 = 5;
/// So many failed probes in a row stop the node, as its next write would.
const FAILURES_MAX: u32 = 3;
const EIO: i32 = 5;

/// The timed writes to one disk.
pub(crate) struct Probe {
    /// The configured directory.
    pub(crate) root: PathBuf,
    pub(crate) calls: DiskCalls,
    file: PathBuf,
    has_wal: bool,
}

/// Starts the thread of the probes. A stop does not wait for it.
pub(crate) fn spawn(config: &Config, storage: &Arc<Storage>, shutdown: &Arc<Shutdown>) -> io::Result<Arc<[Probe]>> {
    let probe =
        |root: &Path, file, has_wal| Probe { root: root.to_owned(), calls: DiskCalls::default(), file, has_wal };
    let of_wal = storage.wal_directory().map(|root| probe(root, root.join(WAL_PROBE), true));
    let of_data = probe(&config.data_dir, config.data_dir.join(DATA_PROBE), of_wal.is_none());
    let probes = Arc::<[Probe]>::from_iter([of_data].into_iter().chain(of_wal));
    // The storage has the lock of the directory, which has to end with the node.
    let (own, disk, storage, node) =
        (Arc::clone(&probes), storage.shared_disk(), Arc::downgrade(storage), Arc::clone(shutdown));
    let body = move || {
        let (mut last_lsn, mut idle_looks, mut failures) = (0, 0, vec![0; own.len()]);
        while let Some(lsn) = storage.upgrade().map(|storage| storage.entries_lsn(true)).filter(|_| !node.is_stopping())
        {
            idle_looks = if std::mem::replace(&mut last_lsn, lsn) == lsn { idle_looks % IDLE_LOOKS + 1 } else { 0 };
            for (probe, failures) in own.iter().zip(&mut failures) {
                if !probe.has_wal || idle_looks == IDLE_LOOKS || *failures > 0 {
                    let error = probe.calls.during(|| probe_disk(disk.as_ref(), &probe.file)).err().filter(is_failure);
                    *failures = if error.is_some() { *failures + 1 } else { 0 };
                    error.filter(|_| *failures == FAILURES_MAX).inspect(|error| fail(&node, &probe.root, error));
                }
            }
            std::thread::sleep(LOOK_EVERY);
        }
    };
    thread::spawn("disk-probe".to_owned(), "the thread that probes the disk", shutdown, Box::new(body))?;
    Ok(probes)
}

/// Other errors, such as a full disk, pass and have their own reports.
fn is_failure(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::ReadOnlyFilesystem || error.raw_os_error() == Some(EIO)
}

fn fail(shutdown: &Shutdown, root: &Path, error: &io::Error) {
    shutdown.fail(&format_args!(
        "the disk of {} takes no writes: {error}\n\n\
         Fix: the system's log (dmesg) says why. Repair the disk or mount it again, and start the node",
        root.display()
    ));
}
