//! The errors that end a node, at its start or later.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

use chronik_controller::metadata::LoadError;
use chronik_runtime::settings::InvalidSetting;
use thiserror::Error;

/// Why a node did not come up.
#[derive(Debug, Error)]
pub enum StartError {
    /// Settings that do not fit.
    #[error("{}", .0.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n"))]
    Settings(Vec<InvalidSetting>),
    /// A port that cannot be had.
    #[error("cannot listen on {address}: {source}\n\n{}", hint(.source, *.address, *.listener))]
    Listen { address: SocketAddr, listener: ListenerKind, source: io::Error },
    /// A certificate, key or key set cannot be used.
    #[error("cannot use {}\n\n{}\n\nFix: {}", .0.path.display(), .0.why, .0.fix)]
    Security(#[from] chronik_security::FileError),
    /// The data directory belongs to someone else.
    #[error("{0}")]
    Identity(#[from] chronik_log::IdentityError),
    /// The data directory cannot be read, or is not whole.
    #[error("{0}")]
    Storage(#[from] chronik_log::StorageError),
    /// How the last run ended could not be read, or its mark not be taken away.
    #[error("the file that records how the last run ended cannot be read or removed: {0}")]
    Mark(io::Error),
    /// `cluster recover` has not finished with this directory.
    #[error(
        "the recovery of this data directory was interrupted\n\n\
         Its files may belong partly to the old cluster and partly to the new one.\n\n\
         Fix: run chronik-server cluster recover again, with the same directories"
    )]
    InterruptedRecovery,
    /// The cluster could not begin.
    #[error("{0}")]
    Founding(#[from] chronik_controller::bootstrap::BootstrapError),
    /// The metadata log says what cannot be.
    #[error("{0}")]
    Metadata(#[from] LoadError),
    /// The system gave no thread, or no event queue.
    #[error("the system could not create a thread or an event queue: {0}")]
    System(io::Error),
}

/// The connections that a port is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ListenerKind {
    /// Clients.
    Kafka,
    /// Clients of an entry of `[[listeners]]`.
    Named,
    /// Records from the other nodes of a cluster.
    Wal,
    /// The metadata's Raft group.
    Raft,
    /// The configured leader of a read-only follower.
    Receiver,
}

/// Why a node ended that was up.
#[derive(Debug, Error)]
pub enum RunError {
    /// It never came up.
    #[error("{0}")]
    Start(#[from] StartError),
    /// It could no longer keep its promises.
    #[error("{0}")]
    Failed(String),
}

fn hint(error: &io::Error, address: SocketAddr, listener: ListenerKind) -> String {
    let setting = setting(address, listener);
    match error.kind() {
        io::ErrorKind::AddrInUse => {
            format!("Another process uses this port.\n\nFix: stop it, or choose another port: {setting}")
        }
        io::ErrorKind::PermissionDenied => {
            format!("Ports below 1024 need privileges.\n\nFix: choose a port above 1023: {setting}")
        }
        io::ErrorKind::AddrNotAvailable => {
            "No interface of this machine has this address.\n\nFix: bind to 0.0.0.0, or to an address of this machine"
                .to_owned()
        }
        _ => format!("Fix: choose another address: {setting}"),
    }
}

/// The setting that chooses another port.
fn setting(address: SocketAddr, listener: ListenerKind) -> String {
    let in_peers = |key| format!("`{key}` of this node in [[peers]], in the configuration of all nodes");
    match (listener, address.ip()) {
        (ListenerKind::Named, _) => "`address` in [[listeners]]".to_owned(),
        (ListenerKind::Kafka, IpAddr::V4(ip)) => format!("--bind {ip}:PORT"),
        // Some shells take brackets for a pattern.
        (ListenerKind::Kafka, IpAddr::V6(ip)) => format!("--bind '[{ip}]:PORT'"),
        (ListenerKind::Wal, _) => in_peers("wal"),
        (ListenerKind::Raft, _) => in_peers("raft"),
        (ListenerKind::Receiver, _) => {
            "`receiver` in [replication], and `followers` in the configuration of the leader".to_owned()
        }
    }
}

/// Why `compact` or `repair` has failed.
#[derive(Debug, Error)]
pub enum CompactError {
    /// No node has ever been there.
    #[error("{} is not the data directory of a node", .0.display())]
    NotFound(PathBuf),
    /// A node runs, and does not listen to this user.
    #[error("the node that runs in {} accepts commands only from its own user and from root", .0.display())]
    Denied(PathBuf),
    /// A process has the directory, and cannot be asked.
    #[error("{} is in use by a process that does not accept commands", .0.display())]
    InUse(PathBuf),
    /// The node that was asked said no, or nothing.
    #[error("{0}")]
    Failed(String),
    /// The directory could not be opened.
    #[error("{0}")]
    Open(#[from] StartError),
}
