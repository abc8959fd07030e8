//! The broker configs of quotas and connection limits.

use alloc::collections::BTreeMap;
use core::net::IpAddr;

use crate::metadata::configs::{BrokerConfig, BrokerLayers, items_of, known_broker_config};

/// The values that apply on one node.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct QuotaSettings {
    /// A client that was idle may use its quota of this period at once: `quota.window.num` windows.
    pub burst_ms: f64,
    /// The same for mutations: `controller.quota.window.num` windows.
    pub mutation_burst_ms: f64,
    /// `quota.window.size.seconds`: the longest throttle time for request time.
    pub window_ms: f64,
    /// `max.connections.per.ip`
    pub connections_per_address_max: u32,
    /// `max.connections.per.ip.overrides`
    pub address_overrides: BTreeMap<IpAddr, u32>,
    /// `max.connection.creation.rate`
    pub connections_per_second_max: u32,
}

impl QuotaSettings {
    /// Reads the settings from the configs of a broker.
    pub fn resolve(brokers: BrokerLayers<'_>) -> Self {
        let number = |key: &BrokerConfig| brokers.value(key).parse::<u32>().unwrap_or_default();
        let milliseconds = |key: &BrokerConfig| f64::from(number(key)) * 1000.0;
        let window_ms = milliseconds(const { known_broker_config("quota.window.size.seconds") });
        let overrides = brokers.value(const { known_broker_config("max.connections.per.ip.overrides") });
        QuotaSettings {
            burst_ms: window_ms * f64::from(number(const { known_broker_config("quota.window.num") })),
            mutation_burst_ms: milliseconds(const { known_broker_config("controller.quota.window.size.seconds") })
                * f64::from(number(const { known_broker_config("controller.quota.window.num") })),
            window_ms,
            connections_per_address_max: number(const { known_broker_config("max.connections.per.ip") }),
            address_overrides: parse_overrides(overrides).unwrap_or_default(),
            connections_per_second_max: number(const { known_broker_config("max.connection.creation.rate") }),
        }
    }

    /// Tells whether no address may connect. No client could undo such a change.
    pub fn refuses_all_addresses(&self) -> bool {
        self.connections_per_address_max == 0 && self.address_overrides.values().all(|max| *max == 0)
    }
}

/// Tells whether a broker config is one of the connection limits that are dynamic from `chronik.version` 5 on.
pub(crate) fn is_connection_limit(name: &str) -> bool {
    matches!(name, "max.connection.creation.rate" | "max.connections.per.ip" | "max.connections.per.ip.overrides")
}

/// Parses `ADDRESS:COUNT,ADDRESS:COUNT`.
pub(crate) fn parse_overrides(text: &str) -> Option<BTreeMap<IpAddr, u32>> {
    let parse = |item: &str| {
        let (address, count) = item.rsplit_once(':')?;
        Some((parse_address(address.trim())?, count.trim().parse().ok()?))
    };
    items_of(text).map(parse).collect()
}

pub(super) fn parse_address(text: &str) -> Option<IpAddr> {
    let bare = text.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(text);
    bare.parse().ok().map(|address: IpAddr| address.to_canonical())
}
