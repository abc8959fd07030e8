//! Arguments of `transaction`.

use clap::builder::PossibleValuesParser;
use clap::{ArgGroup, Args, Subcommand};

use crate::arguments::{NodeArguments, OutputArgument};
use crate::connection::ConnectionArguments;
use crate::partitions::PartitionArguments;

const STATES: [&str; 7] =
    ["Empty", "Ongoing", "PrepareCommit", "PrepareAbort", "PrepareEpochFence", "CompleteCommit", "CompleteAbort"];
const EXAMPLES: &str = "Examples:
  chronik-server transaction list --state Ongoing
  chronik-server transaction list --hanging
  chronik-server transaction describe billing-1
  chronik-server transaction describe --topic orders --partition 0
  chronik-server transaction abort billing-1
  chronik-server transaction abort --topic orders --partition 0 --start-offset 4711";

#[derive(Debug, Subcommand)]
pub(crate) enum TransactionCommand {
    /// List transactional ids with their states, or the transactions that hang in partitions
    #[command(visible_alias = "ls", after_help = EXAMPLES)]
    List(ListArguments),
    /// Show the last transaction of transactional ids, or the producers of partitions
    #[command(after_help = EXAMPLES)]
    Describe(DescribeArguments),
    /// Abort the open transaction of a transactional id and fence its producer, or abort hanging transactions
    #[command(after_help = EXAMPLES)]
    Abort(AbortArguments),
}

#[derive(Debug, Args)]
pub(crate) struct ListArguments {
    /// Transactional ids or patterns such as 'billing*' [default: all]
    #[arg(value_name = "ID", conflicts_with_all = ["hanging", "topic"])]
    pub(super) ids: Vec<String>,
    /// Only transactional ids in this state (repeatable)
    #[arg(long, value_name = "STATE", value_delimiter = ',', ignore_case = true, conflicts_with_all = ["hanging", "topic"])]
    #[arg(value_parser = PossibleValuesParser::new(STATES))]
    pub(super) state: Vec<String>,
    /// List the transactions that are open in a partition and unknown to their coordinator; --topic narrows the search
    #[arg(long)]
    pub(super) hanging: bool,
    #[command(flatten)]
    pub(super) common: Common,
}

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("subject").required(true).args(["ids", "topic"])))]
pub(crate) struct DescribeArguments {
    /// Transactional ids or patterns such as 'billing*'
    #[arg(value_name = "ID")]
    pub(super) ids: Vec<String>,
    #[command(flatten)]
    pub(super) common: Common,
}

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("subject").required(true).multiple(true).args(["ids", "topic", "hanging"])))]
pub(crate) struct AbortArguments {
    /// Transactional ids or patterns such as 'billing*'
    #[arg(value_name = "ID", conflicts_with_all = ["hanging", "topic", "partition", "start_offset"])]
    pub(super) ids: Vec<String>,
    /// All hanging transactions; --topic alone also selects only hanging ones
    #[arg(long)]
    pub(super) hanging: bool,
    /// Only the hanging transaction that begins at this offset
    #[arg(long, value_name = "OFFSET", requires = "partition")]
    pub(super) start_offset: Option<i64>,
    /// Do not ask for confirmation
    #[arg(short, long)]
    pub(super) yes: bool,
    /// Say what would be aborted, and abort nothing
    #[arg(long)]
    pub(super) dry_run: bool,
    #[command(flatten)]
    pub(super) common: Common,
}

#[derive(Debug, Args)]
pub(super) struct Common {
    #[command(flatten)]
    pub(super) selection: PartitionArguments,
    #[command(flatten)]
    pub(super) output: OutputArgument,
    #[command(flatten)]
    pub(super) connection: ConnectionArguments,
}

impl TransactionCommand {
    /// Takes the configuration file that was given before the command.
    pub(crate) fn complete(&mut self, before: &mut NodeArguments) {
        let (Self::List(ListArguments { common, .. })
        | Self::Describe(DescribeArguments { common, .. })
        | Self::Abort(AbortArguments { common, .. })) = self;
        common.connection.complete(before);
    }
}
