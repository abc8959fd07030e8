//! The arguments of the commands that list and change the members.

use std::path::PathBuf;

use chronik_client::members::{Action, Address, Addresses, MemberCommand};
use chronik_config::{Code, Kind, Problem, Value, ValueError};
use clap::Args;

use crate::arguments::OutputArgument;
use crate::connection::ConnectionArguments;

pub(crate) const TIMEOUT_HELP: &str = "Stop waiting after this time, with exit code 9; the cluster continues the work \
                            [default: wait until the work ends, or no metadata leader has answered for 30s]";

#[derive(Debug, Args)]
pub(crate) struct ListArguments {
    #[command(flatten)]
    pub(crate) connection: ConnectionArguments,
    #[command(flatten)]
    pub(super) output: OutputArgument,
}

/// The options of every change.
#[derive(Debug, Args)]
#[command(mut_arg("timeout", |timeout| timeout.help(TIMEOUT_HELP)))]
pub(crate) struct ChangeArguments {
    /// Run the checks and print the planned moves; change nothing
    #[arg(long)]
    pub(super) dry_run: bool,
    /// Rate at which each node sends moving replicas until the work ends, such as 50MiB/s. The copies for a
    /// replaced node are not limited [default: the setting replication.move_throttle]
    #[arg(long, value_name = "RATE", value_parser = rate)]
    pub(super) throttle: Option<u64>,
    /// Return when the change is committed, without following the work
    #[arg(long)]
    pub(super) no_wait: bool,
    #[command(flatten)]
    pub(crate) connection: ConnectionArguments,
    #[command(flatten)]
    pub(super) output: OutputArgument,
}

/// The options for a node that joins a secured cluster.
#[derive(Clone, Debug, Default, Args)]
pub(super) struct BundleArguments {
    /// Directory of `certs create`: write the node's configuration, a new certificate and the cluster secret to a
    /// private directory
    #[arg(long, value_name = "DIR")]
    pub(super) certs: Option<PathBuf>,
    /// The directory that --certs creates [default: nodeID]
    #[arg(long, value_name = "DIR", requires = "certs")]
    pub(super) bundle: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub(crate) struct AddArguments {
    /// Number of the new node
    #[arg(value_parser = node_id, allow_negative_numbers = true)]
    id: i32,
    /// Old form of --kafka, --wal and --raft
    #[arg(value_name = "HOST:KAFKA:WAL:RAFT", value_parser = addresses, hide = true)]
    #[arg(conflicts_with_all = ["kafka", "wal", "raft"])]
    addresses: Option<Addresses>,
    /// Address at which clients and nodes reach the new node
    #[arg(long, value_name = "HOST:PORT", value_parser = |text: &str| address(text, "kafka"), required = true)]
    kafka: Option<Address>,
    /// Address at which nodes reach it to replicate records
    #[arg(long, value_name = "HOST:PORT", value_parser = |text: &str| address(text, "wal"), required = true)]
    wal: Option<Address>,
    /// Address at which nodes reach it to replicate metadata
    #[arg(long, value_name = "HOST:PORT", value_parser = |text: &str| address(text, "raft"), required = true)]
    raft: Option<Address>,
    /// Rack or zone of the new node
    #[arg(long)]
    rack: Option<String>,
    /// Commit the change, print only the configuration file of the new node, and return
    #[arg(long, conflicts_with = "output")]
    print_config: bool,
    #[command(flatten)]
    files: BundleArguments,
    #[command(flatten)]
    pub(crate) change: ChangeArguments,
}

#[derive(Debug, Args)]
pub(crate) struct RemoveArguments {
    /// Number of the node
    #[arg(value_parser = node_id, allow_negative_numbers = true)]
    id: i32,
    /// The node is dead: give up its data directory, and restore its replicas from the other nodes
    #[arg(long)]
    force: bool,
    /// Allow that partitions keep fewer replicas, if too few nodes remain
    #[arg(long)]
    fewer_copies: bool,
    /// With --force: give up the records that no other node has
    #[arg(long, requires = "force")]
    accept_data_loss: bool,
    /// End a removal that is under way, and move the replicas back
    #[arg(long, conflicts_with_all = ["force", "fewer_copies", "accept_data_loss"])]
    cancel: bool,
    /// Do not ask before --force
    #[arg(short, long)]
    yes: bool,
    #[command(flatten)]
    pub(crate) change: ChangeArguments,
}

#[derive(Debug, Args)]
pub(crate) struct ReplaceArguments {
    /// Number of the node
    #[arg(value_parser = node_id, allow_negative_numbers = true)]
    id: i32,
    /// Give up the records that no other node has
    #[arg(long)]
    accept_data_loss: bool,
    #[command(flatten)]
    files: BundleArguments,
    /// Do not ask
    #[arg(short, long)]
    yes: bool,
    #[command(flatten)]
    pub(crate) change: ChangeArguments,
}

#[derive(Debug, Args)]
pub(crate) struct RebalanceArguments {
    /// Raise all partitions with fewer replicas to this number, those of internal topics included
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    copies: Option<u16>,
    /// End the rebalance that is under way. Partitions that have already moved stay
    #[arg(long, conflicts_with = "copies")]
    cancel: bool,
    #[command(flatten)]
    pub(crate) change: ChangeArguments,
}

/// A command for the cluster, with the options that only this process uses.
pub(crate) struct Change<'a> {
    pub(super) command: MemberCommand,
    pub(super) options: &'a ChangeArguments,
    pub(super) is_confirmed: bool,
    pub(super) prints_only_config: bool,
    pub(super) files: BundleArguments,
}

impl ChangeArguments {
    fn with(&self, action: Action, command: MemberCommand) -> Change<'_> {
        let (dry_run, throttle_bytes_per_second) = (self.dry_run, self.throttle);
        let command = MemberCommand { action: action.into(), dry_run, throttle_bytes_per_second, ..command };
        Change {
            command,
            options: self,
            is_confirmed: false,
            prints_only_config: false,
            files: BundleArguments::default(),
        }
    }
}

impl AddArguments {
    /// Returns a warning with the present form, if the addresses are given in one argument.
    pub(crate) fn old_form_warning(&self) -> Option<Problem> {
        let Addresses { kafka, wal, raft } = self.addresses.as_ref()?;
        let [kafka, wal, raft] = [kafka, wal, raft].map(|Address { host, port }| chronik_config::Address {
            host: Some(host.clone()),
            port: u16::try_from(*port).ok(),
        });
        let fix =
            format!("use `chronik-server cluster add-node {} --kafka {kafka} --wal {wal} --raft {raft}`", self.id);
        Some(Problem::warning(Code::OldName, "HOST:KAFKA:WAL:RAFT is an old form; it still works").fix(fix))
    }

    pub(crate) fn to_change(&self) -> Change<'_> {
        let from_flags =
            || Some(Addresses { kafka: self.kafka.clone()?, wal: self.wal.clone()?, raft: self.raft.clone()? });
        let addresses = self.addresses.clone().or_else(from_flags);
        let command = MemberCommand { node_id: self.id, addresses, rack: self.rack.clone(), ..Default::default() };
        Change {
            prints_only_config: self.print_config,
            files: self.files.clone(),
            ..self.change.with(Action::AddNode, command)
        }
    }
}

impl RemoveArguments {
    pub(crate) fn to_change(&self) -> Change<'_> {
        let &RemoveArguments { id: node_id, force, fewer_copies, accept_data_loss, .. } = self;
        let command = MemberCommand { node_id, force, fewer_copies, accept_data_loss, ..Default::default() };
        let action = if self.cancel { Action::CancelRemoval } else { Action::RemoveNode };
        Change { is_confirmed: self.yes, ..self.change.with(action, command) }
    }
}

impl ReplaceArguments {
    pub(crate) fn to_change(&self) -> Change<'_> {
        let command = MemberCommand { node_id: self.id, accept_data_loss: self.accept_data_loss, ..Default::default() };
        Change { is_confirmed: self.yes, files: self.files.clone(), ..self.change.with(Action::ReplaceNode, command) }
    }
}

impl RebalanceArguments {
    pub(crate) fn to_change(&self) -> Change<'_> {
        let action = if self.cancel { Action::CancelRebalance } else { Action::Rebalance };
        self.change.with(action, MemberCommand { copies: self.copies.map_or(0, u32::from), ..Default::default() })
    }
}

fn node_id(text: &str) -> Result<i32, String> {
    let id = text.parse().ok().filter(|id| *id >= 0);
    id.ok_or_else(|| "nodes have numbers from 0: `chronik-server cluster list-nodes` shows those in use".to_owned())
}

fn addresses(text: &str) -> Result<Addresses, String> {
    let fix = "give --kafka HOST:PORT --wal HOST:PORT --raft HOST:PORT";
    let parsed = chronik_config::node_addresses(text.trim()).map_err(|what| format!("{what}: {fix}"))?;
    let [kafka, wal, raft] = parsed.map(reachable);
    Ok(Addresses { kafka: kafka?, wal: wal?, raft: raft? })
}

fn address(text: &str, service: &str) -> Result<Address, String> {
    reachable(chronik_config::Address::parse(text.trim(), false).map_err(|error| explain(error.for_key(service)))?)
}

fn reachable(parsed: chronik_config::Address) -> Result<Address, String> {
    let (host, port) = (parsed.host.unwrap_or_default(), parsed.port.unwrap_or_default());
    if port == 0 || host.parse().is_ok_and(|ip: std::net::IpAddr| ip.is_unspecified()) {
        return Err("other nodes cannot connect to it: give the host name of the machine and a fixed port".to_owned());
    }
    Ok(Address { host, port: port.into() })
}

pub(crate) fn rate(text: &str) -> Result<u64, String> {
    let size = text.strip_suffix("/s").unwrap_or(text);
    match (Kind::Bytes { min: 1, max: 1 << 40 }).parse(size, false).map_err(explain)? {
        Value::Bytes(bytes) => Ok(bytes),
        _ => Err("not a rate".to_owned()),
    }
}

fn explain(mismatch: ValueError) -> String {
    format!("{}: {}", mismatch.what, mismatch.fix)
}
