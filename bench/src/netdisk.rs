//! A model of a cloud's network disk: ext4 on a loop device, whose file is served from memory at a limited speed.
//!
//! Each disk is a process of its own, outside the process group of the terminal. It unmounts when its standard input closes,
//! which also happens if the benchmark is interrupted or killed.

pub(crate) mod command;
mod device;
mod file;
mod queue;

use std::io::{BufRead, BufReader};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use anyhow::{Context, Result, ensure};

/// The speed and size of a disk.
#[derive(Clone, Copy, Debug, clap::Args)]
pub(crate) struct Model {
    /// Capacity in MiB. The disk takes as much memory.
    #[arg(long, default_value_t = Model::STANDARD.size_mib, value_parser = clap::value_parser!(u32).range(16..))]
    pub(crate) size_mib: u32,
    /// Bandwidth in MB/s, for reads and writes together.
    #[arg(long, default_value_t = Model::STANDARD.mb_per_second, value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) mb_per_second: u32,
    /// Reads and writes per second.
    #[arg(long, default_value_t = Model::STANDARD.iops, value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) iops: u32,
    /// Time in microseconds that each operation takes in addition to its transfer.
    #[arg(long, default_value_t = Model::STANDARD.latency_us)]
    pub(crate) latency_us: u32,
}

impl Model {
    pub(crate) const STANDARD: Model = Model { size_mib: 2_048, mb_per_second: 125, iops: 3_000, latency_us: 1_000 };

    /// Returns a sentence for the remarks of a figure.
    pub(crate) fn description(&self) -> String {
        format!(
            "Each node has its own network disk: a model in memory with {} MB/s, {} operations per second and a latency of \
             {} µs, under ext4. The model runs on the same cores as the nodes.",
            self.mb_per_second, self.iops, self.latency_us
        )
    }
}

/// A mounted disk. It is unmounted, and its content lost, when it goes out of scope.
pub(crate) struct NetDisk {
    process: Child,
    directory: PathBuf,
}

impl NetDisk {
    /// Mounts an empty disk on `directory`, which is created if it is missing.
    pub(crate) fn mount(directory: &Path, model: Model) -> Result<NetDisk> {
        check_permission()?;
        let mut process = Command::new("/proc/self/exe")
            .arg0("chronik-bench")
            .args([command::NAME, "--serve"])
            .arg(format!("--size-mib={}", model.size_mib))
            .arg(format!("--mb-per-second={}", model.mb_per_second))
            .arg(format!("--iops={}", model.iops))
            .arg(format!("--latency-us={}", model.latency_us))
            .arg(std::path::absolute(directory)?)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .process_group(0)
            .spawn()
            .context("starting the process of a network disk")?;
        if BufReader::new(process.stdout.take().context("no pipe")?).read_line(&mut String::new())? == 0 {
            anyhow::bail!("no network disk on {}: its process ended with {}", directory.display(), process.wait()?);
        }
        Ok(NetDisk { process, directory: directory.to_owned() })
    }
}

impl Drop for NetDisk {
    fn drop(&mut self) {
        // `wait` closes the standard input. A process that a signal has ended could not unmount.
        if self.process.wait().is_ok_and(|status| status.code().is_none()) {
            device::unmount(&self.directory);
        }
    }
}

/// Fails unless this process can mount a network disk.
pub(crate) fn check_permission() -> Result<()> {
    ensure!(
        rustix::process::geteuid().is_root(),
        "the network disk needs root, because it mounts FUSE and a loop device: run the command as root"
    );
    for path in ["/dev/fuse", "/dev/loop-control"] {
        ensure!(
            Path::new(path).exists(),
            "the network disk needs {path}, which is missing: load the modules `fuse` and `loop`, or use a privileged container"
        );
    }
    Ok(())
}
