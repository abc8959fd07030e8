//! Carries the named listeners of a node to its registration, from which the other nodes advertise them.

use chronik_runtime::config::{Advertise, Config};
use chronik_state::metadata::record::Endpoint;

use crate::messages::{Address, NamedListener};

pub(super) fn of_config(config: &Config) -> Vec<NamedListener> {
    let named = config.security.listeners.iter().filter_map(|listener| {
        let Advertise::Fixed { host, port } = listener.advertise.clone() else { return None };
        let address = Address { host, port: port.into() };
        Some(NamedListener { name: listener.name.clone(), address, protocol: listener.protocol as i32 })
    });
    named.collect()
}

/// Returns none if a number is out of range.
pub(super) fn endpoints(listeners: &[NamedListener]) -> Option<Vec<Endpoint>> {
    let endpoint = |NamedListener { name, address: Address { host, port }, protocol }| {
        Some(Endpoint { name, host, port: port.try_into().ok()?, security_protocol: protocol.try_into().ok()? })
    };
    listeners.iter().cloned().map(endpoint).collect()
}
