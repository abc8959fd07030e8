//! The endpoints with which a broker registers in the metadata.

use chronik_runtime::config::{self, HostPort};
use chronik_state::metadata::record::{BrokerRecord, Endpoint};

/// The name of the endpoint at which a broker receives records from leaders.
pub const WAL_ENDPOINT: &str = "WAL";
/// The name of a broker's endpoint for the metadata's Raft group.
pub const RAFT_ENDPOINT: &str = "RAFT";
/// The names of a node's listeners in the metadata: for clients, for records, and for the Raft group.
pub(crate) const ENDPOINTS: [&str; 3] = ["PLAINTEXT", WAL_ENDPOINT, RAFT_ENDPOINT];

/// Returns the address at which a broker receives records from leaders.
pub fn wal_address(broker: &BrokerRecord) -> Option<HostPort> {
    let endpoint = broker.endpoints.iter().find(|endpoint| endpoint.name == WAL_ENDPOINT)?;
    Some(HostPort { host: endpoint.host.clone(), port: endpoint.port })
}

/// Returns the endpoints of an entry of `[[peers]]`.
pub(crate) fn peer_endpoints(peer: &config::Peer) -> Vec<Endpoint> {
    let endpoint = |(name, HostPort { host, port }): (&str, &HostPort)| Endpoint {
        name: name.to_owned(),
        host: host.clone(),
        port: *port,
        security_protocol: 0,
    };
    ENDPOINTS.into_iter().zip([&peer.kafka, &peer.wal, &peer.raft]).map(endpoint).collect()
}
