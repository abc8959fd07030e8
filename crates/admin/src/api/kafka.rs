//! The Kafka client of a caller. It uses local connections, so it needs no listener, no TLS and no second login.

use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use chronik_client::local::{Declined, Exchange, PendingResponse, node_address, node_of_address};
use chronik_client::{Cluster, Settings};
use chronik_node::{DEFAULT_LISTENER, Gateway, Origin, RelayError};

use super::Problem;

/// The client id in the audit trail and for quotas.
const CLIENT_ID: &str = "chronik-http";
/// The time for one Kafka request with all its retries. It covers the election of a leader.
const TIMEOUT: Duration = Duration::from_secs(15);

/// Returns a client of the whole cluster that has the rights of `origin`.
///
/// # Errors
/// The node stops, or has reached its limit of connections.
pub async fn connect(gateway: &Gateway, origin: Origin) -> Result<Cluster, Problem> {
    let settings = Settings {
        client_id: CLIENT_ID.to_owned(),
        total_timeout: TIMEOUT,
        request_timeout: TIMEOUT,
        connect_timeout: TIMEOUT,
        exchange: Some(Arc::new(OnBehalfOf { gateway: gateway.clone(), origin })),
        ..Settings::new([node_address(gateway.config().node_id)])
    };
    Cluster::connect(settings).await.map_err(|_| {
        Problem::unavailable("the node accepts no Kafka connection: it stops, is at its limit, or throttles this user")
    })
}

struct OnBehalfOf {
    gateway: Gateway,
    origin: Origin,
}

impl Exchange for OnBehalfOf {
    fn exchange(&self, address: &str, request: Bytes) -> PendingResponse {
        let node_id = node_of_address(address).or_else(|| advertiser(&self.gateway, address));
        let (gateway, origin) = (self.gateway.clone(), self.origin.clone());
        Box::pin(async move {
            let node_id = node_id.ok_or_else(|| io::Error::new(ErrorKind::NotConnected, "no node has this address"))?;
            gateway.exchange(origin, node_id, request).await.map_err(for_client)
        })
    }
}

fn for_client(error: RelayError) -> io::Error {
    let declined = |reason, fix| io::Error::other(Declined { reason, fix });
    match error {
        RelayError::Unreachable(reason) => io::Error::new(ErrorKind::NotConnected, reason),
        RelayError::NoAnswer => io::Error::other("the node does not answer"),
        RelayError::OlderVersion => declined(
            "it runs a version before 0.10, which serves no HTTP caller of another node",
            "upgrade that node; until then use the commands or a Kafka client",
        ),
        RelayError::LoginRequired => declined(
            "it requires a login, and this caller is anonymous",
            "log in at that node, or give all nodes the same `authentication` and `anonymous` in [http]",
        ),
    }
}

/// Returns the node that has this address in the metadata of a local connection.
fn advertiser(gateway: &Gateway, address: &str) -> Option<i32> {
    if gateway.config().cluster.is_none() {
        return Some(gateway.config().node_id);
    }
    let (host, port) = address.rsplit_once(':')?;
    let wanted = (DEFAULT_LISTENER, host.trim_matches(['[', ']']), port.parse().ok()?);
    let image = gateway.image();
    let mut brokers = image.brokers();
    let found = brokers.find(|broker| broker.endpoints.iter().any(|at| (&*at.name, &*at.host, at.port) == wanted));
    found.map(|broker| broker.id)
}
