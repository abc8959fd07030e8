//! The APIs that describe and change configs and client quotas.

pub(crate) mod alter_client_quotas;
pub(crate) mod alter_configs;
pub(crate) mod describe_client_quotas;
pub(crate) mod describe_configs;
mod describe_open_ports;
mod describe_tier_failure;
pub(crate) mod incremental_alter_configs;
pub(crate) mod list_config_resources;
pub(crate) mod resources;
mod store_reload;
