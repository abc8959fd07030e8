//! The arguments that several commands share.

use std::path::PathBuf;

use chronik_config::Flags;
use clap::{Args, ValueEnum};

#[derive(Debug, Default, Args)]
pub(crate) struct StartArguments {
    #[command(flatten)]
    pub(crate) node: NodeArguments,
    #[command(flatten)]
    pub(crate) dev: DevArguments,
    /// Old form: refuse to start without peers
    #[arg(long, hide = true, conflicts_with = "dev")]
    pub(crate) cluster: bool,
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
    /// Configuration file: TOML, or Kafka's server.properties [env: CHRONIK_CONFIG]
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
    /// Acknowledge that other machines can connect without authentication [env: CHRONIK_SECURITY__INSECURE]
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
    #[arg(long, global = true, hide = true)]
    pub(crate) file_metadata: bool,
    #[arg(long, global = true, hide = true)]
    pub(crate) disable_search: bool,
    #[arg(long, global = true, hide = true)]
    pub(crate) enable_backup: bool,
    #[arg(long, global = true, hide = true)]
    pub(crate) enable_dynamic_config: bool,
    #[arg(long, global = true, hide = true, value_name = "VERSION")]
    pub(crate) version_compat: Option<String>,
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
            ("--file-metadata", &self.file_metadata.then(String::new)),
            ("--disable-search", &self.disable_search.then(String::new)),
            ("--enable-backup", &self.enable_backup.then(String::new)),
            ("--enable-dynamic-config", &self.enable_dynamic_config.then(String::new)),
            ("--version-compat", &self.version_compat),
        ];
        flags.into_iter().filter_map(|(flag, value)| Some((flag, value.clone()?))).collect()
    }
}

impl NodeArguments {
    /// Returns these arguments and the flags of earlier releases as the input of `chronik_config`.
    pub(crate) fn to_flags(&self, old: &OldFlags) -> Flags {
        let NodeArguments { config, data_dir, bind, advertise, log_level, insecure, strict } = self.clone();
        Flags { config, data_dir, bind, advertise, log_level, insecure, strict, legacy: old.given(), added_with: None }
    }

    /// Takes from `before` what is not set here.
    pub(crate) fn complete(&mut self, before: &mut NodeArguments) {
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
    pub(crate) fn first_set(&self) -> Option<&'static str> {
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

/// Moves `before` into `own`, unless `own` is set.
pub(crate) fn take<T>(own: &mut Option<T>, before: &mut Option<T>) {
    let before = before.take();
    if own.is_none() {
        *own = before;
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum StatusOutput {
    Table,
    /// A table with more columns, and with all partitions that lack replicas
    Wide,
    Json,
    Yaml,
}

impl StatusOutput {
    /// The form of a document; none for a table.
    pub(crate) fn document(self) -> Option<Output> {
        match self {
            StatusOutput::Table | StatusOutput::Wide => None,
            StatusOutput::Json => Some(Output::Json),
            StatusOutput::Yaml => Some(Output::Yaml),
        }
    }
}

#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct WideOutputArgument {
    /// How to print
    #[arg(short, long, value_enum, default_value_t = StatusOutput::Table)]
    pub(crate) output: StatusOutput,
}
