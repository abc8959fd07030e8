//! What may stand on the command line.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::error::ErrorKind;
use clap::{Args, CommandFactory, FromArgMatches, Parser, Subcommand, ValueEnum};

use crate::acl::arguments::AclCommand;
use crate::backup::arguments::BackupCommand;
use crate::bench::arguments::BenchCommand;
use crate::certs::arguments::CertsArguments;
use crate::cluster::arguments::ClusterArguments;
use crate::compact::CompactArguments;
use crate::consume::arguments::ConsumeArguments;
use crate::complete::NamesArguments;
use crate::exit;
use crate::repair::RepairArguments;
use crate::produce::arguments::ProduceArguments;
use crate::group::arguments::GroupCommand;
use crate::quota::arguments::QuotaCommand;
use crate::setting::arguments::SettingCommand;
use crate::topic::arguments::TopicCommand;
use crate::transaction::arguments::TransactionCommand;
use crate::user::arguments::UserCommand;

/// A Kafka-compatible event-streaming server.
#[derive(Debug, Parser)]
#[command(name = "chronik-server", version, arg_required_else_help = true)]
#[command(subcommand_help_heading = "Commands")]
pub(crate) struct Arguments {
    #[command(subcommand)]
    pub(crate) command: Command,
    /// Options of the command that stand before it, where earlier servers took them. [`parse`] hands them to the command.
    #[command(flatten)]
    before: NodeArguments,
    #[command(flatten)]
    pub(crate) old: OldFlags,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Start a single node, or a node of a cluster. Without arguments: a single node on port 9092 with its data in
    /// ./data
    Start(StartArguments),
    /// Show the status of a cluster or single node; add, remove and replace nodes; move partitions, elect leaders,
    /// finalize upgrades
    Cluster(ClusterArguments),
    /// List topics, describe, create, change and delete them
    #[command(subcommand, visible_alias = "topics")]
    Topic(TopicCommand),
    /// List consumer groups, describe, reset and delete them
    #[command(subcommand, visible_alias = "groups")]
    Group(GroupCommand),
    /// List, add and remove ACLs: the operations that users may perform
    #[command(subcommand, visible_alias = "acls")]
    Acl(AclCommand),
    /// List, set and delete the quotas of users, client ids and addresses
    #[command(subcommand, visible_alias = "quotas")]
    Quota(QuotaCommand),
    /// List and change the settings of the running cluster, of a node or of a group
    #[command(subcommand, visible_alias = "settings")]
    Setting(SettingCommand),
    /// List, describe and abort transactions, also hanging ones
    #[command(subcommand, visible_alias = "transactions")]
    Transaction(TransactionCommand),
    /// Write records to a topic: lines, files or JSON, from files or standard input
    Produce(Box<ProduceArguments>),
    /// Read records of topics, from any position, alone or as a member of a group
    Consume(Box<ConsumeArguments>),
    /// Create, list and delete users, and change their passwords
    #[command(subcommand, visible_alias = "users")]
    User(UserCommand),
    /// Create, renew and revoke TLS certificates for nodes and clients, with a private authority
    Certs(CertsArguments),
    /// Check or show the configuration, or list its environment variables
    #[command(subcommand)]
    Config(ConfigCommand),
    /// Move the write-ahead log of a node into segments now, write a checkpoint, and free its files. A running node does this while it
    /// serves clients, and then compacts its replicas of topics with cleanup.policy=compact
    Compact(CompactArguments),
    /// List the damaged and missing records of a stopped node, and give them up if no replica and no backup has them
    Repair(RepairArguments),
    /// Back up a cluster to an object store or a directory, and restore it
    #[command(subcommand)]
    Backup(Box<BackupCommand>),
    /// Measure the performance of a Kafka-compatible broker
    #[command(subcommand)]
    Bench(BenchCommand),
    /// Show version information
    Version {
        #[command(flatten)]
        output: OutputArgument,
    },
    /// Print the completion script for a shell. It also offers the names of topics and groups
    Completions { shell: clap_complete::Shell },
    /// Names that may stand at the end of a line, for completions
    #[command(hide = true)]
    CompleteNames(NamesArguments),
    /// Old name of `start`
    #[command(hide = true)]
    Standalone(NodeArguments),
    /// Old name of `start` with peers
    #[command(hide = true)]
    RaftCluster(NodeArguments),
    /// Removed; use `start`
    #[command(hide = true, disable_help_flag = true)]
    Ingest(Rest),
    /// Removed; use `start`
    #[command(hide = true, disable_help_flag = true)]
    All(Rest),
}

#[derive(Debug, Subcommand)]
pub(crate) enum ConfigCommand {
    /// Check the configuration as `start` does, without starting the server
    Check {
        /// Also try the object store: put, conditional put, range, list and delete
        #[arg(long)]
        online: bool,
        #[command(flatten)]
        node: NodeArguments,
    },
    /// Show the value of every key
    Show {
        /// Also show the source of each value: flag, environment, file or default
        #[arg(long)]
        origin: bool,
        #[command(flatten)]
        output: OutputArgument,
        #[command(flatten)]
        node: NodeArguments,
    },
    /// List all environment variables of the server
    Env {
        #[command(flatten)]
        output: OutputArgument,
    },
}

#[derive(Debug, Default, Args)]
pub(crate) struct StartArguments {
    #[command(flatten)]
    pub(crate) node: NodeArguments,
    #[command(flatten)]
    pub(crate) dev: DevArguments,
}

/// A cluster on one machine, to be tried and thrown away.
#[derive(Debug, Default, Args)]
pub(crate) struct DevArguments {
    /// Start a whole cluster on this machine, for trying out; Ctrl-C stops it and deletes its data
    #[arg(long, conflicts_with_all = ["config", "advertise"])]
    pub(crate) dev: bool,
    /// With --dev: number of nodes [default: 3]
    #[arg(long, value_name = "N", requires = "dev", value_parser = clap::value_parser!(u16).range(2..=9))]
    pub(crate) nodes: Option<u16>,
    /// With --dev: keep the data after the cluster stops
    #[arg(long, requires = "dev")]
    pub(crate) keep: bool,
    /// With --dev: ports of the first node; each further node uses the next higher ports [default: 9092:9291:5001:6092]
    #[arg(long, value_name = "KAFKA:WAL:RAFT:HTTP", requires = "dev")]
    pub(crate) first_ports: Option<String>,
    /// Stop when the process with this PID, the parent of this one, ends
    #[arg(long, value_name = "PID", hide = true)]
    pub(crate) child_of: Option<i32>,
}

/// What decides how a node runs.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct NodeArguments {
    /// Configuration file [env: CHRONIK_CONFIG]
    #[arg(short, long, value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,
    /// Directory for all data of the node [env: CHRONIK_DATA_DIR] [default: ./data]
    #[arg(short, long, value_name = "DIR")]
    pub(crate) data_dir: Option<String>,
    /// Address to listen on, host or host:port [env: CHRONIK_BIND] [default: [::]:9092]
    #[arg(long, value_name = "ADDR")]
    pub(crate) bind: Option<String>,
    /// Address advertised to clients, host or host:port [env: CHRONIK_ADVERTISE] [default: the address that each
    /// client connected to]
    #[arg(long, value_name = "ADDR")]
    pub(crate) advertise: Option<String>,
    /// Log level: error, warn, info, debug or trace [env: CHRONIK_LOG_LEVEL] [default: info]
    #[arg(long, value_name = "LEVEL")]
    pub(crate) log_level: Option<String>,
    /// Acknowledge that other machines can connect without authentication [env: CHRONIK_SECURITY_INSECURE]
    #[arg(long)]
    pub(crate) insecure: bool,
    /// Treat an unknown CHRONIK_* variable as an error instead of a warning
    #[arg(long)]
    pub(crate) strict: bool,
}

#[derive(Debug, Args)]
pub(crate) struct OutputArgument {
    /// Output format
    #[arg(short, long, value_enum, default_value_t = Output::Table)]
    pub(crate) output: Output,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Output {
    Table,
    Json,
    Yaml,
}

/// Whatever follows an old command.
#[derive(Debug, Args)]
pub(crate) struct Rest {
    #[arg(trailing_var_arg = true, allow_hyphen_values = true, hide = true)]
    pub(crate) rest: Vec<OsString>,
}

/// Flags of earlier servers. Those that mean something on one node work with a warning; the others stop the start.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct OldFlags {
    #[arg(long, global = true, hide = true, value_name = "PORT")]
    pub(crate) kafka_port: Option<String>,
    #[arg(long, global = true, hide = true, value_name = "ADDR")]
    pub(crate) bind_addr: Option<String>,
    #[arg(long, global = true, hide = true, value_name = "ADDR")]
    pub(crate) advertised_addr: Option<String>,
    #[arg(long, global = true, hide = true, value_name = "PORT")]
    pub(crate) advertised_port: Option<String>,
    #[arg(long, global = true, hide = true, value_name = "N")]
    pub(crate) node_id: Option<String>,
    #[arg(long, global = true, hide = true, value_name = "FILE")]
    pub(crate) cluster_config: Option<PathBuf>,
    #[arg(long, global = true, hide = true, value_name = "PORT")]
    pub(crate) metrics_port: Option<String>,
    #[arg(long, global = true, hide = true, value_name = "PORT")]
    pub(crate) admin_port: Option<String>,
    #[arg(long, global = true, hide = true, value_name = "PORT")]
    pub(crate) search_port: Option<String>,
    #[arg(long, global = true, hide = true, value_name = "ADDR")]
    pub(crate) raft_addr: Option<String>,
    #[arg(long, global = true, hide = true, value_name = "PEERS")]
    pub(crate) peers: Option<String>,
    #[arg(long, global = true, hide = true)]
    pub(crate) bootstrap: bool,
    #[arg(long, global = true, hide = true, value_name = "ADDRS")]
    pub(crate) wal_followers: Option<String>,
    #[arg(long, global = true, hide = true, value_name = "ADDR")]
    pub(crate) wal_receiver: Option<String>,
}

impl OldFlags {
    /// The flags that were given, with their values.
    pub(crate) fn given(&self) -> Vec<(&'static str, String)> {
        let file = self.cluster_config.as_ref().map(|path| path.display().to_string());
        let flags = [
            ("--kafka-port", &self.kafka_port),
            ("--bind-addr", &self.bind_addr),
            ("--advertised-addr", &self.advertised_addr),
            ("--advertised-port", &self.advertised_port),
            ("--node-id", &self.node_id),
            ("--cluster-config", &file),
            ("--metrics-port", &self.metrics_port),
            ("--admin-port", &self.admin_port),
            ("--search-port", &self.search_port),
            ("--raft-addr", &self.raft_addr),
            ("--peers", &self.peers),
            ("--bootstrap", &self.bootstrap.then(String::new)),
            ("--wal-followers", &self.wal_followers),
            ("--wal-receiver", &self.wal_receiver),
        ];
        flags.into_iter().filter_map(|(flag, value)| Some((flag, value.clone()?))).collect()
    }
}

impl NodeArguments {
    /// Takes from `before` what is not set here.
    fn complete(&mut self, before: &mut NodeArguments) {
        let options = [
            (&mut self.data_dir, &mut before.data_dir),
            (&mut self.bind, &mut before.bind),
            (&mut self.advertise, &mut before.advertise),
            (&mut self.log_level, &mut before.log_level),
        ];
        for (own, before) in options {
            take(own, before);
        }
        take(&mut self.config, &mut before.config);
        self.insecure |= std::mem::take(&mut before.insecure);
        self.strict |= std::mem::take(&mut before.strict);
    }

    /// The flag of one that is set.
    fn first_set(&self) -> Option<&'static str> {
        let flags = [
            ("--config", self.config.is_some()),
            ("--data-dir", self.data_dir.is_some()),
            ("--bind", self.bind.is_some()),
            ("--advertise", self.advertise.is_some()),
            ("--log-level", self.log_level.is_some()),
            ("--insecure", self.insecure),
            ("--strict", self.strict),
        ];
        flags.into_iter().find_map(|(flag, is_set)| is_set.then_some(flag))
    }
}

fn take<T>(own: &mut Option<T>, before: &mut Option<T>) {
    let before = before.take();
    if own.is_none() {
        *own = before;
    }
}

impl Command {
    /// Takes those options that it has from `before`, and leaves the others.
    fn complete(&mut self, before: &mut NodeArguments) {
        match self {
            // They would not have been accepted behind it.
            Command::Start(arguments) if arguments.dev.dev && (before.config.is_some() || before.advertise.is_some()) => {}
            Command::Start(StartArguments { node, .. })
            | Command::Standalone(node)
            | Command::RaftCluster(node)
            | Command::Cluster(ClusterArguments { command: None, node })
            | Command::Config(ConfigCommand::Check { node, .. } | ConfigCommand::Show { node, .. }) => node.complete(before),
            Command::Cluster(ClusterArguments { command: Some(command), .. }) => command.complete(before),
            Command::Produce(arguments) => arguments.connection.complete(before),
            Command::Consume(arguments) => arguments.connection.complete(before),
            Command::User(command) => command.complete(before),
            Command::Acl(command) => command.complete(before),
            Command::Topic(command) => command.complete(before),
            Command::Group(command) => command.complete(before),
            Command::Quota(command) => command.complete(before),
            Command::Setting(command) => command.complete(before),
            Command::Transaction(command) => command.complete(before),
            Command::Bench(command) => command.complete(before),
            Command::Backup(command) => command.complete(before),
            Command::Compact(CompactArguments { config, data_dir, .. }) | Command::Repair(RepairArguments { config, data_dir, .. }) => {
                take(config, &mut before.config);
                take(data_dir, &mut before.data_dir);
            }
            _ => {}
        }
    }
}

/// Reads the process's arguments. Wrong usage and `--help` end the process here, in clap's way (exit 2 and 0).
pub(crate) fn parse() -> Arguments {
    let matches = command().get_matches();
    let mut arguments = Arguments::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());
    arguments.command.complete(&mut arguments.before);
    if let Some(flag) = arguments.before.first_set() {
        command().error(ErrorKind::ArgumentConflict, format!("the option {flag} does not apply to this command")).exit();
    }
    arguments
}

/// The command as it is parsed. The help of every level ends with the exit codes of its commands.
pub(crate) fn command() -> clap::Command {
    // Options before the command are shown in the command's own help.
    with_exit_codes(Arguments::command().mut_args(|argument| argument.hide(true)), "")
}

/// `path` names the command below the program, such as `topic create`.
fn with_exit_codes(command: clap::Command, path: &str) -> clap::Command {
    let examples = command.get_after_help().map(ToString::to_string);
    let parts: Vec<String> = examples.into_iter().chain([exit::table(path)]).filter(|part| !part.is_empty()).collect();
    command.after_help(parts.join("\n\n")).mut_subcommands(|command| {
        let path = format!("{path} {}", command.get_name());
        with_exit_codes(command, path.trim_start())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The visible commands that have no subcommands, by their paths.
    fn leaves(command: &clap::Command, path: &str, found: &mut Vec<String>) {
        let below: Vec<_> = command.get_subcommands().filter(|command| !command.is_hide_set()).collect();
        if below.is_empty() {
            found.push(path.to_owned());
        }
        below.iter().for_each(|command| leaves(command, format!("{path} {}", command.get_name()).trim_start(), found));
    }

    #[test]
    fn every_command_has_its_exit_codes() {
        let mut found = Vec::new();
        leaves(&Arguments::command(), "", &mut found);
        assert!(found.contains(&"topic create".to_owned()));
        let lacking: Vec<_> = found.iter().filter(|path| exit::table(path).is_empty()).collect();
        assert!(lacking.is_empty(), "{lacking:?}");
    }
}
