//! Arguments of `topic`.

use clap::{Args, Subcommand};

use crate::arguments::{NodeArguments, OutputArgument, WideOutputArgument};
use crate::connection::{BrokerArguments, ConnectionArguments};
use crate::http_client::HttpArguments;

#[derive(Debug, Subcommand)]
pub(crate) enum TopicCommand {
    /// List topics
    #[command(visible_alias = "ls")]
    List(ListArguments),
    /// Show partitions, replicas, offsets and configs of topics
    Describe(DescribeArguments),
    /// Create topics, and wait until each partition has a leader
    Create(CreateArguments),
    /// Delete topics with all of their records
    #[command(visible_alias = "rm")]
    Delete(DeleteArguments),
    /// Change configs of topics, or add partitions
    #[command(visible_alias = "alter")]
    Set(SetArguments),
}

impl TopicCommand {
    /// Takes the configuration file that was given before the command.
    pub(crate) fn complete(&mut self, before: &mut NodeArguments) {
        match self {
            TopicCommand::List(arguments) => arguments.connection.complete(before),
            TopicCommand::Describe(arguments) => arguments.connection.complete(before),
            TopicCommand::Delete(arguments) => arguments.connection.complete(before),
            TopicCommand::Create(CreateArguments { config, .. }) | TopicCommand::Set(SetArguments { config, .. }) => {
                config.extend(before.config.take().map(|file| file.display().to_string()));
            }
        }
    }
}

#[derive(Debug, Args)]
pub(crate) struct ListArguments {
    /// Names or patterns such as 'orders*' [default: all topics]
    #[arg(value_name = "TOPIC")]
    pub(crate) topics: Vec<String>,
    /// Also list the cluster's own topics
    #[arg(short, long, visible_alias = "all")]
    pub(crate) internal: bool,
    #[command(flatten)]
    pub(crate) output: WideOutputArgument,
    #[command(flatten)]
    pub(crate) connection: ConnectionArguments,
}

#[derive(Debug, Args)]
pub(crate) struct DescribeArguments {
    /// Names or patterns such as 'orders*'
    #[arg(value_name = "TOPIC", required = true)]
    pub(crate) topics: Vec<String>,
    #[command(flatten)]
    pub(crate) output: WideOutputArgument,
    #[command(flatten)]
    pub(crate) connection: ConnectionArguments,
}

#[derive(Debug, Args)]
pub(crate) struct CreateArguments {
    /// Names
    #[arg(value_name = "TOPIC", required = true)]
    pub(crate) topics: Vec<String>,
    /// Partitions of each topic [default: the cluster's num.partitions]
    #[arg(short, long, value_name = "N", value_parser = clap::value_parser!(i32).range(1..))]
    pub(crate) partitions: Option<i32>,
    /// Copies of each partition [default: the cluster's default.replication.factor]
    #[arg(short, long, visible_alias = "replication-factor", value_name = "N")]
    #[arg(value_parser = clap::value_parser!(i16).range(1..))]
    pub(crate) replicas: Option<i16>,
    /// Config of the topics, e.g. retention.ms=86400000 (repeatable). A value without `=` is the configuration file of a
    /// node, as for other commands
    #[arg(short, long, visible_alias = "topic-config", value_name = "NAME=VALUE")]
    pub(crate) config: Vec<String>,
    /// Succeed if a topic exists already
    #[arg(long)]
    pub(crate) if_not_exists: bool,
    /// Let the cluster check the request, and create nothing
    #[arg(long)]
    pub(crate) dry_run: bool,
    #[command(flatten)]
    pub(crate) output: OutputArgument,
    #[command(flatten)]
    pub(crate) brokers: BrokerArguments,
}

#[derive(Debug, Args)]
pub(crate) struct DeleteArguments {
    /// Names or patterns such as 'orders*'
    #[arg(value_name = "TOPIC", required = true)]
    pub(crate) topics: Vec<String>,
    /// Delete without a question
    #[arg(short, long)]
    pub(crate) yes: bool,
    /// Succeed if a topic does not exist
    #[arg(long)]
    pub(crate) if_exists: bool,
    /// Say what would be deleted, and delete nothing
    #[arg(long)]
    pub(crate) dry_run: bool,
    #[command(flatten)]
    pub(crate) output: OutputArgument,
    #[command(flatten)]
    pub(crate) connection: ConnectionArguments,
}

#[derive(Debug, Args)]
pub(crate) struct SetArguments {
    /// Names or patterns of topics, then configs, e.g. orders retention.ms=86400000
    #[arg(value_name = "TOPIC|NAME=VALUE", required = true)]
    pub(crate) words: Vec<String>,
    /// Config that the cluster's default shall apply to again (repeatable)
    #[arg(long, visible_alias = "delete", value_name = "NAME")]
    pub(crate) unset: Vec<String>,
    /// New number of partitions; it can only grow
    #[arg(short, long, value_name = "N", value_parser = clap::value_parser!(i32).range(1..))]
    pub(crate) partitions: Option<i32>,
    /// Config, the same as a further word (repeatable). A value without `=` is the configuration file of a node, as for
    /// other commands
    #[arg(short, long, visible_alias = "topic-config", value_name = "NAME=VALUE")]
    pub(crate) config: Vec<String>,
    /// Let the cluster check the change, and change nothing
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// With chronik.search.enable=true: show the progress of indexing until it is done, also without a terminal
    #[arg(long, conflicts_with = "dry_run")]
    pub(crate) wait: bool,
    #[command(flatten)]
    pub(crate) http: HttpArguments,
    #[command(flatten)]
    pub(crate) output: OutputArgument,
    #[command(flatten)]
    pub(crate) brokers: BrokerArguments,
}
