//! The APIs that describe and change configs and client quotas.

pub(crate) mod alter_client_quotas;
pub(crate) mod alter_configs;
mod broker_loggers;
pub(crate) mod describe_client_quotas;
pub(crate) mod describe_configs;
mod describe_dead_letters;
mod describe_limits;
mod describe_open_ports;
mod describe_schema_failure;
mod describe_store_directories;
mod describe_table_troubles;
mod describe_team;
mod describe_tier_failure;
pub(crate) mod incremental_alter_configs;
pub(crate) mod list_config_resources;
pub(crate) mod resources;
mod spelling;
mod store_reload;
mod table_switch;

use std::sync::{Arc, OnceLock};

use chronik_controller::metadata::Metadata;
use chronik_coordinator::group_config::GroupConfigManager;
use chronik_coordinator::share::SharePartitionManager;
use chronik_log::Storage;
use chronik_replica::tier::TierManager;
use chronik_runtime::config::Config;
use chronik_runtime::live::LiveConfig;
use chronik_state::health::Limit;

use crate::listeners::ClientListeners;
use crate::loggers::LogLevels;
use crate::protections::ProtectionMonitor;
pub use table_switch::TableWriters;

/// The parts that the handlers of the config and quota APIs use.
pub struct ConfigApis {
    /// The configuration at the start.
    pub config: Arc<Config>,
    /// The settings that a reload of the configuration changes.
    pub live: Arc<LiveConfig>,
    /// Reports the free space of `wal_dir`.
    pub storage: Arc<Storage>,
    /// The metadata of the cluster.
    pub metadata: Arc<Metadata>,
    /// Looks up offsets in the object store.
    pub tier: Arc<TierManager>,
    /// Resolves the configs of a group.
    pub group_configs: Arc<GroupConfigManager>,
    /// Reports the dead letters that cannot be written.
    pub share_partitions: Arc<SharePartitionManager>,
    /// The advertised addresses and SASL mechanisms.
    pub listeners: Arc<ClientListeners>,
    /// Has the security warnings for DescribeConfigs.
    pub protections: Arc<ProtectionMonitor>,
    /// Describes an invalid record that the schema registry has met.
    pub schema_failure: Arc<dyn Fn() -> Option<String> + Send + Sync>,
    /// Returns the limits that the node has reached. It is set before the first request.
    pub reached_limits: OnceLock<Box<dyn Fn() -> Vec<Limit> + Send + Sync>>,
    /// The node sets it once it has created its tables.
    pub table_writers: OnceLock<Box<dyn TableWriters>>,
    /// The log filter of the process. It is set before the first request, unless the node runs inside a test.
    pub log_levels: OnceLock<Arc<dyn LogLevels>>,
}
