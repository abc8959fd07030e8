//! Limits the number and the creation rate of the connections from each IP address (KIP-308, KIP-612).

use alloc::collections::BTreeMap;
use alloc::string::ToString;
use core::hash::BuildHasher;
use core::net::IpAddr;

use super::{QuotaSettings, Quotas, Usage};

/// The limit that refuses a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AddressRefusal {
    /// The address has all the connections that it may have.
    Count,
    /// The address has opened too many connections lately.
    Rate,
}

impl AddressRefusal {
    /// Returns Kafka's name of the limit.
    pub fn name(self) -> &'static str {
        match self {
            Self::Count => "max.connections.per.ip",
            Self::Rate => "connection_creation_rate",
        }
    }
}

/// The connections of a node by address. They are counted without a limit too, because one can be set at any time.
#[derive(Debug, Default)]
pub struct Addresses<S> {
    open: BTreeMap<IpAddr, u32>,
    created: Usage<S>,
}

impl<S: BuildHasher> Addresses<S> {
    /// Counts a new connection. A refused connection counts against neither limit.
    pub fn open(
        &mut self,
        address: IpAddr,
        quotas: &Quotas,
        settings: &QuotaSettings,
        now_ms: i64,
    ) -> Result<(), AddressRefusal> {
        let count = self.open.get(&address).copied().unwrap_or(0);
        if count >= *settings.address_overrides.get(&address).unwrap_or(&settings.connections_per_address_max) {
            return Err(AddressRefusal::Count);
        }
        if let Some(quota) = quotas.of_address(&address.to_string()) {
            self.created.try_charge(&quota, 1.0, settings, now_ms).map_err(|_| AddressRefusal::Rate)?;
        }
        self.open.insert(address, count + 1);
        Ok(())
    }

    /// Ends a connection that [`Addresses::open`] has counted.
    pub fn close(&mut self, address: IpAddr) {
        if let Some(count @ 2..) = self.open.remove(&address) {
            self.open.insert(address, count - 1);
        }
    }
}
