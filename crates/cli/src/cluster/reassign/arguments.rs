//! Arguments of `cluster move`.

use std::path::PathBuf;

use clap::{ArgGroup, Args};

use crate::arguments::OutputArgument;
use crate::cluster::members::arguments::{TIMEOUT_HELP, rate};
use crate::connection::ConnectionArguments;
use crate::partitions::PartitionArguments;

const EXAMPLES: &str = "Examples:
  chronik-server cluster move --topic orders --partition 0 --to 3,1,2
  chronik-server cluster move --file moves.json --throttle 50MiB/s
  chronik-server cluster move --list
  chronik-server cluster move --cancel --topic orders";

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("action").required(true).multiple(true).args(["to", "file", "list", "cancel"])))]
#[command(mut_arg("timeout", |timeout| timeout.help(TIMEOUT_HELP)), after_help = EXAMPLES)]
pub(crate) struct MoveArguments {
    #[command(flatten)]
    pub(super) selection: PartitionArguments,
    /// All nodes that shall have the partition. The first is the preferred leader
    #[arg(long, value_name = "NODE,…", value_delimiter = ',', value_parser = clap::value_parser!(i32).range(0..))]
    #[arg(requires = "partition", conflicts_with_all = ["file", "list", "cancel"])]
    pub(super) to: Vec<i32>,
    /// Moves in the JSON format of kafka-reassign-partitions.sh; - is standard input
    #[arg(short, long, visible_alias = "reassignment-json-file", alias = "from-file", value_name = "FILE")]
    #[arg(conflicts_with_all = ["topic", "partition"])]
    pub(super) file: Option<PathBuf>,
    /// Show the moves that are under way
    #[arg(long, conflicts_with_all = ["cancel", "throttle", "no_wait", "dry_run"])]
    pub(super) list: bool,
    /// Cancel the moves of --topic, of --file or --all, and return to the replicas from before
    #[arg(long, conflicts_with_all = ["throttle", "no_wait"])]
    pub(super) cancel: bool,
    /// With --cancel: all moves
    #[arg(long, requires = "cancel", conflicts_with_all = ["topic", "file", "to"])]
    pub(super) all: bool,
    /// Rate at which each leader sends to new replicas, such as 50MiB/s [default: no limit]
    #[arg(long, value_name = "RATE", value_parser = rate)]
    pub(super) throttle: Option<u64>,
    /// Return when the moves have begun
    #[arg(long)]
    pub(super) no_wait: bool,
    /// Do not ask before a partition gets fewer replicas
    #[arg(short, long)]
    pub(super) yes: bool,
    /// Check and print the moves, and change nothing
    #[arg(long)]
    pub(super) dry_run: bool,
    #[command(flatten)]
    pub(super) output: OutputArgument,
    #[command(flatten)]
    pub(crate) connection: ConnectionArguments,
}
