//! The listeners for clients: their settings, certificates and counters.

pub(crate) mod pending;

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

use chronik_runtime::config::security::ListenerConfig;
use chronik_runtime::metrics::Counter;
use chronik_security::sasl::Mechanism;
use chronik_security::tls::Certificates;

/// A listener of a running node.
pub(crate) struct Listener {
    pub(crate) config: ListenerConfig,
    pub(crate) certificates: Option<Arc<Certificates>>,
    pub(crate) mechanisms: Vec<Mechanism>,
    pub(crate) connections: AtomicUsize,
    /// The usage of `connection_rate_max`.
    pub(crate) accepted: parking_lot::Mutex<chronik_state::access::quota::Bucket>,
    pub(crate) pending: pending::PendingLogins,
    pub(crate) logins: Counter,
    pub(crate) failed_logins: Counter,
}

/// Counts a connection of a listener while it lives.
pub(crate) struct Counted<'a>(&'a Listener);

impl Listener {
    /// Returns none at the listener's limit.
    pub(crate) fn count_connection(&self, connections_max: Option<usize>) -> Option<Counted<'_>> {
        let before = self.connections.fetch_add(1, Relaxed);
        Some(Counted(self)).filter(|_| connections_max.is_none_or(|max| before < max))
    }
}

impl Drop for Counted<'_> {
    fn drop(&mut self) {
        self.0.connections.fetch_sub(1, Relaxed);
    }
}
