//! Accepts Kafka connections and runs the tasks of a node.
//!
//! The way of a record reads through the folders in order: `net` (the socket), `dispatch` (which API,
//! which version), `api` (one file per Kafka API), `partition` (append, read, who waits), `replication`
//! (records on their way between nodes), `metadata` (what topics there are), `cluster` (the other nodes), `coordinator` (groups),
//! `upkeep` (what happens when nobody asks), `local` (what is asked by who may use the data directory). What others see of it: `metrics`
//! (what it counts), `observe` (whether it lives, is ready, is well).

mod compact;
#[cfg(feature = "harness")]
pub mod harness;
#[cfg(test)]
mod instructions;
mod local;
mod metrics;
mod node;
mod observe;
mod start;
#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;
mod wiring;

pub use chronik_runtime::{config, settings};
pub use chronik_kafka::audit::AUDIT_TARGET;
pub use compact::{CompactError, compact_running, compact_stopped, repair_stopped};
pub use chronik_replica::cleaner::TopicsCompacted;
pub use chronik_replica::upkeep::compact::{Compaction, WalUse};
pub use config::{Advertise, ClusterConfig, Config, Dns, HostPort, MetricsConfig, OneLeader, Part, Peer, SnapshotCompression, SyncPolicy};
pub use chronik_state::health;
pub use chronik_runtime::live::is_live;
pub use chronik_replica::repair::offline::Damage;
pub use chronik_controller::metadata::LoadError;
pub use chronik_runtime::socket::bind;
pub use metrics::{Detail, Kind, METRICS, Metric, ProcessUsage, Stability};
pub use observe::{ClusterReport, NodeReport, Observer, OwnReport, Reason};
pub use chronik_controller::recover::{PreparedRecovery, RecoverError};
pub use config::security::{DEFAULT_LISTENER, ListenerConfig, OpenPort, SecurityConfig};
pub use chronik_kafka::authentication::http::{HttpClient, HttpLogin, HttpRefusal};
pub use config::http::HttpSecurity;
pub use start::{ListenerKind, Ready, RunError, StartError, run};
pub use chronik_runtime::text::is_unprintable;
