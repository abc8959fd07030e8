//! The listeners for clients: their settings, certificates and counters.

pub(crate) mod pending;

use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

use chronik_runtime::config::security::ListenerConfig;
use chronik_runtime::config::{Advertise, Config};
use chronik_runtime::metrics::Counter;
use chronik_security::FileError;
use chronik_security::sasl::Mechanism;
use chronik_security::tls::Certificates;

use crate::context::ConnectionContext;

/// The listeners for clients, in the order of [`Config::listeners`].
pub struct ClientListeners(Vec<Listener>);

/// A listener of a running node.
pub struct Listener {
    /// Its name, addresses and security protocol.
    pub config: ListenerConfig,
    /// Present on a listener with TLS.
    pub certificates: Option<Arc<Certificates>>,
    /// The SASL mechanisms that it offers.
    pub(crate) mechanisms: Vec<Mechanism>,
    /// The number of its open connections.
    pub connections: AtomicUsize,
    /// The usage of `connection_rate_max`.
    pub accepted: parking_lot::Mutex<chronik_state::access::quota::Bucket>,
    pub pending: pending::PendingLogins,
    /// Successful authentications.
    pub logins: Counter,
    /// Failed TLS handshakes and SASL exchanges.
    pub failed_logins: Counter,
}

/// Counts a connection of a listener while it lives.
pub(crate) struct Counted<'a>(&'a Listener);

impl ClientListeners {
    /// Reads the TLS files. It binds no port.
    pub fn new(config: &Config) -> Result<Self, FileError> {
        let listener = |listener: ListenerConfig| {
            let files = listener.protocol.has_tls().then(|| listener.tls.as_ref().expect("a TLS listener has files"));
            Ok(Listener {
                certificates: files
                    .map(|files| Certificates::watch(files, listener.client_certificates))
                    .transpose()?,
                mechanisms: config.security.mechanisms_of(&listener),
                config: listener,
                connections: AtomicUsize::new(0),
                accepted: Default::default(),
                pending: pending::PendingLogins::default(),
                logins: Counter::default(),
                failed_logins: Counter::default(),
            })
        };
        config.listeners().into_iter().map(listener).collect::<Result<_, FileError>>().map(ClientListeners)
    }

    /// Returns the listener that has accepted `connection`.
    pub fn of(&self, connection: &ConnectionContext) -> &Listener {
        &self.0[connection.listener]
    }

    /// Returns the host and port of this node that the client on `connection` gets in its metadata.
    pub(crate) fn advertised(&self, connection: &ConnectionContext) -> (String, u16) {
        match &self.of(connection).config.advertise {
            Advertise::Fixed { host, port } => (host.clone(), *port),
            Advertise::FollowConnection => {
                let name = connection.server_name.as_deref().map(str::to_owned);
                (name.unwrap_or_else(|| connection.local.ip().to_canonical().to_string()), connection.local.port())
            }
        }
    }
}

impl Deref for ClientListeners {
    type Target = [Listener];

    fn deref(&self) -> &[Listener] {
        &self.0
    }
}

impl Listener {
    /// Returns none at the listener's limit.
    pub(crate) fn count_connection(&self, connections_max: Option<usize>) -> Option<Counted<'_>> {
        let before = self.connections.fetch_add(1, Relaxed);
        // Also at the limit, where its drop takes the count back.
        let counted = Counted(self);
        connections_max.is_none_or(|max| before < max).then_some(counted)
    }
}

impl Drop for Counted<'_> {
    fn drop(&mut self) {
        self.0.connections.fetch_sub(1, Relaxed);
    }
}
