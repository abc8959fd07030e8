//! Accepts Kafka connections and runs the tasks of a node.
//!
//! The way of a record reads through the folders in order: `net` (the socket), `dispatch` (which API,
//! which version), `api` (one file per Kafka API), `partition` (append, read, who waits), `replication`
//! (records on their way between nodes), `metadata` (what topics there are), `cluster` (the other nodes), `coordinator` (groups),
//! `upkeep` (what happens when nobody asks), `local` (what is asked by who may use the data directory). What others see of it: `metrics`
//! (what it counts), `observe` (whether it lives, is ready, is well).

mod api;
mod audit;
mod cleaner;
mod cluster;
mod compact;
pub mod config;
mod coordinator;
mod dispatch;
mod dns;
mod dynamic;
#[cfg(feature = "harness")]
pub mod harness;
#[cfg(test)]
mod instructions;
mod live;
mod local;
mod metadata;
mod metrics;
mod net;
mod node;
mod observe;
mod partition;
mod pattern;
mod quota;
mod recover;
mod repair;
mod replication;
mod security;
pub mod settings;
mod share;
mod start;
mod task;
#[cfg(test)]
mod testing;
mod text;
mod tier;
mod transaction;
mod upkeep;
mod versions;

pub use audit::AUDIT_TARGET;
pub use compact::{CompactError, Compaction, TopicsCompacted, WalUse, compact_running, compact_stopped};
pub use config::{Advertise, ClusterConfig, Config, Dns, HostPort, MetricsConfig, OneLeader, Part, Peer, SnapshotCompression, SyncPolicy};
pub use chronik_state::health;
pub use live::is_live;
pub use repair::offline::{Damage, repair_stopped};
pub use metadata::LoadError;
pub use net::listener::bind;
pub use metrics::{Detail, Kind, METRICS, Metric, ProcessUsage, Stability};
pub use observe::{ClusterReport, NodeReport, Observer, OwnReport, Reason};
pub use recover::{PreparedRecovery, RecoverError};
pub use security::config::{DEFAULT_LISTENER, ListenerConfig, OpenPort, SecurityConfig};
pub use security::http::{HttpClient, HttpLogin, HttpRefusal, HttpSecurity};
pub use start::{ListenerKind, Ready, RunError, StartError, run};
pub use text::is_unprintable;
