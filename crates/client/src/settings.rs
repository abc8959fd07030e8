//! How a cluster is reached.

use std::sync::Arc;
use std::time::Duration;

use crate::Security;
use crate::local::{Exchange, node_address};

/// The last attempt before a timeout still has time for an answer.
pub(crate) const ATTEMPT_MIN: Duration = Duration::from_millis(500);

/// Addresses, names and patience of a [`Cluster`](crate::Cluster) client. Kafka's name of each setting is given with it.
#[derive(Clone, Debug)]
pub struct Settings {
    /// `host:port` of brokers to begin with; the first that answers tells of the others (`bootstrap.servers`).
    pub bootstrap_servers: Vec<String>,
    /// The name that brokers see in every request (`client.id`).
    pub client_id: String,
    /// Longest time for one question with all of its retries (`default.api.timeout.ms`).
    pub total_timeout: Duration,
    /// Longest time for the answer to one request (`request.timeout.ms`).
    pub request_timeout: Duration,
    /// Longest time until a broker has accepted a connection and told its versions
    /// (`socket.connection.setup.timeout.ms`).
    pub connect_timeout: Duration,
    /// TLS and SASL (`security.protocol`).
    pub security: Security,
    /// Replaces the network, for a client inside a node.
    pub exchange: Option<Arc<dyn Exchange>>,
}

impl Settings {
    /// Kafka's defaults, with a total of 30 s.
    pub fn new(bootstrap_servers: impl IntoIterator<Item = impl Into<String>>) -> Settings {
        Settings {
            bootstrap_servers: bootstrap_servers.into_iter().map(Into::into).collect(),
            client_id: "chronik-client".to_owned(),
            total_timeout: Duration::from_secs(30),
            request_timeout: Duration::from_secs(30),
            connect_timeout: Duration::from_secs(10),
            security: Security::default(),
            exchange: None,
        }
    }

    /// Returns the address at which this client reaches a broker.
    pub(crate) fn address_of(&self, broker_id: i32, advertised: String) -> String {
        if self.exchange.is_some() { node_address(broker_id) } else { advertised }
    }

    /// Returns the settings for one attempt of a producer or consumer that has `time_left` of its total timeout. An
    /// attempt gets half of the total at most, so that a new leader is tried after one that hangs.
    pub(crate) fn for_attempt(&self, time_left: Duration) -> Settings {
        let limit = time_left.min(self.total_timeout / 2).max(ATTEMPT_MIN.min(self.total_timeout));
        Settings {
            request_timeout: self.request_timeout.min(limit),
            connect_timeout: self.connect_timeout.min(limit),
            ..self.clone()
        }
    }
}
