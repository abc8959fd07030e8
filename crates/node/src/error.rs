//! The errors that end a node, at its start or later.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

use chronik_controller::metadata::LoadError;
use chronik_runtime::settings::InvalidSetting;
use thiserror::Error;

/// An error that keeps a node from starting.
#[derive(Debug, Error)]
pub enum StartError {
    /// Settings have invalid values.
    #[error("{}", .0.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n"))]
    Settings(Vec<InvalidSetting>),
    /// A port cannot be bound.
    #[error("cannot listen on {address}: {source}\n\n{}", hint(.source, *.address, *.listener))]
    Listen { address: SocketAddr, listener: ListenerKind, source: io::Error },
    /// A certificate, key or key set cannot be used.
    #[error("cannot use {}\n\n{}\n\nFix: {}", .0.path.display(), .0.why, .0.fix)]
    Security(#[from] chronik_security::FileError),
    /// The identity of the data directory cannot be used for this node.
    #[error("{0}")]
    Identity(#[from] chronik_log::IdentityError),
    /// The data directory cannot be read, or is damaged.
    #[error("{0}")]
    Storage(#[from] chronik_log::StorageError),
    /// The directories of `data_dirs` do not fit `data_dir`.
    #[error("{0}")]
    Directories(#[from] chronik_log::directories::DirectoryError),
    /// A marker of the last run's end could not be read, written or removed.
    #[error("the file that records how the last run ended cannot be read, written or removed: {0}")]
    Mark(io::Error),
    /// `cluster recover` has not finished with this directory.
    #[error(
        "the recovery of this data directory was interrupted\n\n\
         Its files may belong partly to the old cluster and partly to the new one.\n\n\
         Fix: run chronik-server cluster recover again, with the same directories"
    )]
    InterruptedRecovery,
    /// The lost end of a write-ahead log had the creation of partitions that lie on other disks.
    #[error(
        "the write-ahead log of data_dir has lost its end, and with it the creation of partitions whose records are intact \
         in these directories:\n\n{directories}\n\n\
         A start would delete them.\n\n\
         Fix: to save the records, run chronik-server compact with this configuration, and copy the directories. Kafka's \
         kafka-dump-log.sh --print-data-log reads their files. Then create the file {file}, and start the node again"
    )]
    LostPartitions { directories: String, file: String },
    /// A single node needs all its disks once after a loss.
    #[error(
        "a log has lost its end, and a disk is offline: {directories}. Without it, groups could skip new records, and \
         committed transactions could be aborted\n\n\
         Fix: mount or accept that disk, as the lines above say, and start the node again. To start without it, create the file {file}"
    )]
    OfflineAfterLoss { directories: String, file: String },
    /// The disk has refused the records that follow the loss of a log's end.
    #[error(
        "a log has lost its end, and the node cannot store the outcome for its transactions and groups: {0}\n\n\
         Fix: free space or check the disks, and start the node again"
    )]
    AfterLoss(#[from] chronik_coordinator::after_loss::RecoveryError),
    /// An earlier run has stopped for this reason.
    #[error("{0}")]
    Contradicted(chronik_controller::control::Contradicted),
    /// The cluster could not be bootstrapped.
    #[error("{0}")]
    Founding(#[from] chronik_controller::bootstrap::BootstrapError),
    /// The metadata could not be loaded.
    #[error("{0}")]
    Metadata(#[from] LoadError),
    /// The system could not create a thread or an event queue.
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

/// An error that ends [`run()`](crate::run()).
#[derive(Debug, Error)]
pub enum RunError {
    /// The node did not start.
    #[error("{0}")]
    Start(#[from] StartError),
    /// The running node stopped after a fatal error.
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
        io::ErrorKind::AddrNotAvailable if chronik_platform::IS_MACOS && address.ip().is_loopback() => format!(
            "macOS has only the loopback addresses 127.0.0.1 and ::1.\n\nFix: give each node its own ports on 127.0.0.1, \
             or add the address: sudo ifconfig lo0 alias {}",
            address.ip()
        ),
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

/// An error of `compact` or `repair`.
#[derive(Debug, Error)]
pub enum CompactError {
    /// The path is not the data directory of a node.
    #[error("{} is not the data directory of a node", .0.display())]
    NotFound(PathBuf),
    /// A node runs, and this user may not use its control socket.
    #[error("the node that runs in {} accepts commands only from its own user and from root", .0.display())]
    Denied(PathBuf),
    /// A process holds the directory, and cannot be reached on a control socket.
    #[error("{} is in use by a process that does not accept commands", .0.display())]
    InUse(PathBuf),
    /// The running node refused the request, or did not answer.
    #[error("{0}")]
    Failed(String),
    /// The directory could not be opened.
    #[error("{0}")]
    Open(#[from] StartError),
}
