//! The process of one network disk: it sets up the loop device and ext4, serves them, and removes them.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};

use super::{Model, file};
use crate::machine;

/// How long processes that are ending may keep the file system busy.
const UNMOUNT_TIMEOUT: Duration = Duration::from_secs(20);
const RELEASE_TIMEOUT: Duration = Duration::from_secs(5);
const POLL: Duration = Duration::from_millis(50);

/// Mounts a disk on `directory`, prints a line, and unmounts it when the standard input closes.
pub(super) fn serve(directory: &Path, model: Model) -> Result<()> {
    let available_mib = machine::available_bytes()? >> 20;
    ensure!(
        (model.size_mib as usize) < available_mib,
        "a network disk of {} MiB needs as much memory, and {available_mib} MiB are available: free memory or use fewer or \
         smaller disks",
        model.size_mib
    );
    fs::create_dir_all(directory).with_context(|| format!("creating {}", directory.display()))?;
    // The default of 50 µs would be added to each operation. Threads inherit the value.
    fs::write("/proc/self/timerslack_ns", "1").context("setting the timer slack")?;
    let fuse = std::env::temp_dir().join(format!("chronik-netdisk-{}", std::process::id()));
    fs::create_dir(&fuse).with_context(|| format!("creating {}", fuse.display()))?;
    let attached = file::serve(&fuse, model).and_then(|server| {
        let device = LoopDevice::attach(&fuse.join(file::NAME));
        // The open file of the loop device keeps the file system alive.
        run(Command::new("umount").arg("--lazy").arg(&fuse))?;
        Ok((server, device?))
    });
    let _ = fs::remove_dir(&fuse);
    let (server, device) = attached?;
    let result = mount_until_input_closes(&device.path, directory);
    drop(device);
    retry(RELEASE_TIMEOUT, || server.is_finished());
    result
}

fn mount_until_input_closes(device: &Path, directory: &Path) -> Result<()> {
    // Without these options, ext4 would write zeros to its tables during the first measurement.
    let options = "nodiscard,lazy_itable_init=0,lazy_journal_init=1";
    run(Command::new("mkfs.ext4").args(["-q", "-E", options]).arg(device))?;
    run(Command::new("mount").args(["-t", "ext4"]).arg(device).arg(directory))?;
    // A real disk does not wait for a core.
    machine::real_time(std::process::id(), true);
    let waited = writeln!(io::stdout(), "mounted").and_then(|()| io::copy(&mut io::stdin(), &mut io::sink()));
    unmount(directory);
    Ok(waited.map(drop)?)
}

/// Unmounts a disk. If it stays busy, it is detached, and the processes that still use it get I/O errors.
pub(super) fn unmount(directory: &Path) {
    if !retry(UNMOUNT_TIMEOUT, || run(Command::new("umount").arg(directory)).is_ok())
        && let Err(error) = run(Command::new("umount").arg("--lazy").arg(directory))
    {
        eprintln!("bench: {error:#}; unmount {} by hand", directory.display());
    }
}

/// A loop device that the kernel detaches when its last user closes it.
struct LoopDevice {
    path: PathBuf,
    write_cache: PathBuf,
    _open: File,
}

impl LoopDevice {
    fn attach(file: &Path) -> Result<LoopDevice> {
        let name = run(Command::new("losetup").args(["--find", "--show", "--direct-io=on"]).arg(file))?;
        let path = PathBuf::from(&name);
        let open = File::open(&path);
        // For an open device, this only sets the flag that detaches it later.
        run(Command::new("losetup").arg("--detach").arg(&path))?;
        let write_cache = format!("/sys/block/{}/queue/write_cache", name.trim_start_matches("/dev/")).into();
        let device = LoopDevice { path, write_cache, _open: open.with_context(|| format!("opening {name}"))? };
        // A network disk has no volatile cache, so the kernel sends it no flushes.
        fs::write(&device.write_cache, "write through").with_context(|| device.write_cache.display().to_string())?;
        Ok(device)
    }
}

impl Drop for LoopDevice {
    fn drop(&mut self) {
        // The setting would outlive the attachment, and the next user of the device needs its flushes.
        let _ = fs::write(&self.write_cache, "write back");
    }
}

/// Runs a program and returns its output.
fn run(command: &mut Command) -> Result<String> {
    let output = command.stdin(Stdio::null()).output();
    let output = output.with_context(|| format!("{command:?} does not start: install util-linux and e2fsprogs"))?;
    ensure!(output.status.success(), "{command:?} failed: {}", String::from_utf8_lossy(&output.stderr).trim());
    Ok(String::from_utf8(output.stdout)?.trim().to_owned())
}

/// Returns whether `succeeds` did so in time.
fn retry(timeout: Duration, succeeds: impl Fn() -> bool) -> bool {
    let deadline = Instant::now() + timeout;
    while !succeeds() {
        if Instant::now() > deadline {
            return false;
        }
        std::thread::sleep(POLL);
    }
    true
}
