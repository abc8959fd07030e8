//! The broker configs that clients change while the node runs, apart from topic defaults and quotas.

use std::sync::Arc;

use arc_swap::{ArcSwap, Guard};
use chronik_state::access::quota::Bucket;
use chronik_state::metadata::configs::{BrokerLayers, DynamicSettings};
use parking_lot::Mutex;
use tracing::warn;

use crate::clock::steady_ms;
use crate::config::Config;
use crate::config::security::ListenerConfig;

/// Consumers may read the tiered records of this period at once.
const TIERED_BURST_MS: f64 = 1000.0;

/// The current values of the dynamic broker configs (KIP-226).
pub struct DynamicBrokerConfig {
    settings: ArcSwap<DynamicSettings>,
    connections_ceiling: usize,
    tiered_usage: Mutex<Bucket>,
}

impl DynamicBrokerConfig {
    /// Starts with the node's own configs, which apply until it has its metadata.
    pub fn new(config: &Config) -> Self {
        DynamicBrokerConfig {
            settings: ArcSwap::from_pointee(DynamicSettings::resolve(BrokerLayers::of_node(&config.kafka))),
            connections_ceiling: config.connections_ceiling,
            tiered_usage: Mutex::default(),
        }
    }

    /// Returns the current values.
    pub fn load(&self) -> Guard<Arc<DynamicSettings>> {
        self.settings.load()
    }

    /// Replaces the values with those that `layers` resolve to.
    pub fn replace(&self, layers: BrokerLayers<'_>) {
        let settings = DynamicSettings::resolve(layers);
        let (wanted, limit) = (settings.connections_max, self.connections_ceiling);
        if self.settings.swap(Arc::new(settings)).connections_max != wanted && wanted > Some(limit) {
            warn!(
                limit,
                "the file descriptors do not suffice for max.connections, so a lower limit applies. \
                 Fix: raise the limit of descriptors (ulimit -n, LimitNOFILE=) and restart the node"
            );
        }
    }

    /// Returns the limit of the node's connections. `configured` is that of its file.
    pub fn connections_max(&self, configured: usize) -> usize {
        self.load().connections_max.map_or(configured, |max| max.min(self.connections_ceiling))
    }

    /// Returns the connection limit of `listener`, if it has one.
    pub fn connections_max_of(&self, listener: &ListenerConfig) -> Option<usize> {
        self.load().connections_max_of(&listener.name).or(listener.connections_max)
    }

    /// Returns the most connections that `listener` accepts per second, if it has a limit.
    pub fn connection_rate_max_of(&self, listener: &ListenerConfig) -> Option<u32> {
        self.load().connection_rate_max_of(&listener.name).or(listener.connection_rate_max)
    }

    /// Counts tiered bytes that consumers have got. Returns whether they are above their rate.
    pub fn charge_tiered(&self, bytes: usize) -> bool {
        self.load().tiered_bytes_per_second_max.is_some_and(|rate| {
            self.tiered_usage.lock().charge(bytes as f64, rate as f64, TIERED_BURST_MS, steady_ms()) > 0
        })
    }
}
