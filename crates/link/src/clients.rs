//! The two Kafka clients of a link: that of its source, and that of this cluster, which needs no listener and no login.

use std::cell::RefCell;
use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use chronik_client::local::{Exchange, PendingResponse, node_address, node_of_address};
use chronik_client::{Cluster, ClusterError, Settings};
use chronik_controller::client::ClusterClient;
use chronik_controller::messages::Origin;
use chronik_kafka::net::server::SocketServer;
use chronik_state::ids::BrokerId;

/// The time for one request with all its retries. The next round repeats it.
const TIMEOUT: Duration = Duration::from_secs(8);

/// Returns the settings of a client inside node `node_id`, whose requests run as those of the node itself.
pub fn local_settings(
    client_id: &str,
    node_id: BrokerId,
    server: Arc<SocketServer>,
    cluster_client: Arc<ClusterClient>,
) -> Settings {
    let exchange = Arc::new(AsNode { node_id, server, cluster_client });
    Settings { client_id: client_id.to_owned(), exchange: Some(exchange), ..Settings::new([node_address(node_id)]) }
}

/// A client that connects at its first use.
pub(crate) struct Client {
    pub(crate) settings: Settings,
    connected: RefCell<Option<Cluster>>,
}

impl Client {
    pub(crate) fn new(settings: Settings) -> Client {
        let connect_timeout = settings.connect_timeout.min(TIMEOUT / 2);
        Client {
            settings: Settings { total_timeout: TIMEOUT, connect_timeout, ..settings },
            connected: RefCell::default(),
        }
    }

    /// Returns a client whose requests run as those of node `node_id` itself.
    pub(crate) fn local(node_id: BrokerId, server: Arc<SocketServer>, cluster_client: Arc<ClusterClient>) -> Client {
        Client::new(local_settings("chronik-link", node_id, server, cluster_client))
    }

    pub(crate) async fn cluster(&self) -> Result<Cluster, ClusterError> {
        let connected = self.connected.borrow().clone();
        if let Some(cluster) = connected {
            return Ok(cluster);
        }
        let cluster = Cluster::connect(self.settings.clone()).await?;
        self.connected.replace(Some(cluster.clone()));
        Ok(cluster)
    }

    /// Drops the idle connections, which may be as dead as the one that has failed.
    pub(crate) fn disconnect(&self) {
        self.connected.take();
    }
}

struct AsNode {
    node_id: BrokerId,
    server: Arc<SocketServer>,
    cluster_client: Arc<ClusterClient>,
}

impl Exchange for AsNode {
    fn exchange(&self, address: &str, request: Bytes) -> PendingResponse {
        let other = node_of_address(address).filter(|id| *id != self.node_id);
        let (server, cluster_client) = (Arc::clone(&self.server), Arc::clone(&self.cluster_client));
        Box::pin(async move {
            let response = match other {
                Some(id) => cluster_client.relay(id, Origin::of_node(), request).await.ok(),
                None => server.exchange_locally(Origin::of_node(), request, false).await,
            };
            response.ok_or_else(|| io::Error::new(ErrorKind::NotConnected, "the node does not answer"))
        })
    }
}
