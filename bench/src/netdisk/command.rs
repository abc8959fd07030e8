//! `cargo xtask bench netdisk`: any command on a network disk.

use std::ffi::OsString;
use std::path::PathBuf;
use std::process::{Command, ExitCode};

use anyhow::{Context, Result};
use clap::Parser;

use super::{Model, NetDisk, device};
use crate::disk::Disk;

pub(crate) const NAME: &str = "netdisk";

/// Runs a command while a directory is ext4 on a model of a network disk. Needs root. The content is lost afterwards.
#[derive(Parser)]
#[command(bin_name = "cargo xtask bench netdisk")]
struct Arguments {
    #[command(flatten)]
    model: Model,
    /// Serves the disk until the standard input closes.
    #[arg(long, hide = true)]
    serve: bool,
    /// The mount point; created if it is missing.
    directory: PathBuf,
    /// The program and its arguments.
    #[arg(last = true, required_unless_present = "serve")]
    command: Vec<OsString>,
}

/// Returns the exit code of the command.
pub(crate) fn run() -> Result<ExitCode> {
    let Arguments { model, serve, directory, command } = Arguments::parse_from(std::env::args_os().skip(1));
    if serve {
        return device::serve(&directory, model).map(|()| ExitCode::SUCCESS);
    }
    let (program, arguments) = command.split_first().context("no command was given")?;
    let _mounted = NetDisk::mount(&directory, model)?;
    let disk = Disk::under(&directory)?;
    let before = disk.transferred_bytes()?;
    let status = Command::new(program).args(arguments).status().with_context(|| format!("starting {program:?}"))?;
    disk.sync()?;
    let after = disk.transferred_bytes()?;
    let [read, written] = [0, 1].map(|at| (after[at] - before[at]) / 1e6);
    eprintln!("netdisk: {read:.1} MB read, {written:.1} MB written");
    Ok(status.code().map_or(ExitCode::FAILURE, |code| ExitCode::from(code as u8)))
}
