//! Creates the parts of a node, connects them, starts and stops them in order, and reports on them.
//!
//! [`run()`] runs a node, and an [`Observer`] watches it. No other crate sees all parts.
//!
//! Modules, lowest first. Each may import only from the lines before its own:
//!
//! - `broker_configs`, `discovery`, `error`, `limits`, `memory`, `overwritten`, `signals`, `wiring`
//! - `file_watch`, `lost_ends`, `lost_partitions`, `report`
//! - `catch_up_watch`, `control_socket`, `directory`, `disk_mover`, `metrics`, `store_watch`
//! - `observe`, `offline`, `prepare`
//! - `gateway`, `node`
//! - `leave`
//! - `harness`, `run`

mod broker_configs;
mod catch_up_watch;
mod control_socket;
mod directory;
mod discovery;
mod disk_mover;
mod error;
mod file_watch;
mod gateway;
#[cfg(feature = "harness")]
pub mod harness;
#[cfg(test)]
mod instructions;
mod leave;
mod limits;
mod lost_ends;
mod lost_partitions;
mod memory;
mod metrics;
mod node;
mod observe;
mod offline;
mod overwritten;
mod prepare;
mod report;
mod run;
mod signals;
mod store_watch;
#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;
mod wiring;

pub use chronik_controller::messages::{Origin, RelayError};
pub use chronik_controller::metadata::LoadError;
pub use chronik_controller::recover::{OtherDirectories, PreparedRecovery, RecoverError};
pub use chronik_kafka::audit::{AUDIT_TARGET, HttpChange};
pub use chronik_kafka::authentication::http::{
    CredentialKind, HttpClient, HttpIdentity, HttpLogin, HttpRefusal, KnownPassword, is_accepted_kind,
};
pub use chronik_kafka::loggers::LogLevels;
pub use chronik_kafka::quota::connections::AddressPermit;
pub use chronik_replica::cleaner::TopicsCompacted;
pub use chronik_replica::repair::offline::Damage;
pub use chronik_replica::upkeep::compact::{Compaction, WalUse};
pub use chronik_runtime::clock::now_ms;
pub use chronik_runtime::live::is_reloadable;
pub use chronik_runtime::socket::bind;
pub use chronik_runtime::{config, settings};
pub use chronik_state::health;
pub use chronik_table as tables;
pub use config::http::HttpSecurity;
pub use config::security::{DEFAULT_LISTENER, ListenerConfig, OpenPort, SecurityConfig};
pub use config::{
    Advertise, ClusterConfig, Config, Dns, HostPort, MetricsConfig, OneLeader, Part, Peer, SnapshotCompression,
    SyncPolicy,
};
pub use error::{CompactError, ListenerKind, RunError, StartError};
pub use gateway::{Caller, Gateway};
pub use metrics::{Detail, Kind, Logging, METRICS, Metric, ProcessUsage, Stability};
pub use node::Ready;
pub use observe::{Observer, Reason};
pub use offline::{Examined, GiveUp, compact_running, compact_stopped, repair_stopped, unusable_directories};
pub use report::{ClusterReport, NodeReport, OwnReport};
pub use run::run;
pub use signals::{Terminate, stop_signals};
