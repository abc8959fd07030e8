//! Explains, counts and logs failed handshakes.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use thiserror::Error;
use tracing::warn;

use super::TLS_IS_OFF;

/// A reason is logged once in this time for each host.
const LOG_INTERVAL: Duration = Duration::from_secs(60);
/// Hosts that are logged in that time, for each reason and direction.
const HOSTS_MAX: usize = 8;

/// The side that has opened a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    /// The other node.
    Incoming,
    /// This node.
    Outgoing,
}

/// The kind of a refusal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reason {
    /// One side uses TLS, the other does not.
    Mode,
    /// One side does not accept the certificate of the other.
    Certificate,
    /// The sides have no cluster secret in common.
    Secret,
    /// The handshake was malformed or did not finish.
    Handshake,
}

impl Reason {
    /// All reasons, with their names in metrics.
    pub const NAMED: [(Reason, &str); 4] = [
        (Reason::Mode, "mode"),
        (Reason::Certificate, "certificate"),
        (Reason::Secret, "secret"),
        (Reason::Handshake, "handshake"),
    ];
}

#[derive(Debug, Error)]
pub(super) enum HandshakeError {
    #[error(
        "the other node connects without TLS, which this node requires. Fix: set `between_nodes` in [security] of the \
         other node to \"connect\" or \"require\""
    )]
    PeerIsPlain,
    #[error(
        "the other node requires TLS, and this node connects without it. Fix: set `between_nodes` in [security] of this \
         node to \"connect\" or \"require\""
    )]
    PeerRequiresTls,
    #[error("the other node uses TLS, which is off on this node. Fix: set `between_nodes` in [security] of this node")]
    OwnTlsIsOff,
    #[error("TLS is off on the other node. Fix: set `between_nodes` in [security] of the other node")]
    PeerTlsIsOff,
    #[error(
        "this node does not accept the certificate of the other node ({}). Fix: give the other node a valid \
         certificate for server and client use, from an authority in `ca_file` of this node",
        crate::tls::explain(.0)
    )]
    PeerCertificate(rustls::Error),
    #[error(
        "the other node does not accept the certificate of this node ({0}). Fix: give this node a valid certificate \
         for server and client use, from an authority in `ca_file` of the other node"
    )]
    OwnCertificate(rustls::Error),
    #[error("the nodes have no cluster secret in common. Fix: give both the same `cluster_secret_file`")]
    Secret,
    #[error(
        "the handshake did not finish ({0}): the other side has stopped, runs a version before 0.7, or is not a node"
    )]
    Unfinished(String),
}

impl HandshakeError {
    fn reason(&self) -> Reason {
        match self {
            Self::PeerIsPlain | Self::PeerRequiresTls | Self::OwnTlsIsOff | Self::PeerTlsIsOff => Reason::Mode,
            Self::PeerCertificate(_) | Self::OwnCertificate(_) => Reason::Certificate,
            Self::Secret => Reason::Secret,
            Self::Unfinished(_) => Reason::Handshake,
        }
    }
}

impl From<rustls::Error> for HandshakeError {
    fn from(error: rustls::Error) -> Self {
        match error {
            rustls::Error::AlertReceived(TLS_IS_OFF) => Self::PeerTlsIsOff,
            // Nodes agree on versions and ciphers, so they have no other cause for an alert.
            rustls::Error::AlertReceived(_) => Self::OwnCertificate(error),
            rustls::Error::InvalidCertificate(_)
            | rustls::Error::InvalidCertRevocationList(_)
            | rustls::Error::NoCertificatesPresented => Self::PeerCertificate(error),
            _ => Self::Unfinished(error.to_string()),
        }
    }
}

impl From<io::Error> for HandshakeError {
    fn from(error: io::Error) -> Self {
        error.downcast::<rustls::Error>().map_or_else(|error| Self::Unfinished(error.kind().to_string()), Self::from)
    }
}

/// By direction and reason, so that a flood of one kind does not hide another.
#[derive(Default)]
pub(super) struct Refusals([[Tally; Reason::NAMED.len()]; 2]);

#[derive(Default)]
struct Tally {
    count: AtomicU64,
    logged: Mutex<Vec<(IpAddr, Instant)>>,
}

impl Refusals {
    pub(super) fn note(&self, direction: Direction, peer: SocketAddr, error: &HandshakeError) {
        let tally = &self.0[direction as usize][error.reason() as usize];
        if tally.is_due(peer.ip(), Instant::now()) {
            let peer = SocketAddr::new(peer.ip().to_canonical(), peer.port());
            match direction {
                Direction::Incoming => warn!("refused a node connection from {peer}: {error}"),
                Direction::Outgoing => warn!("cannot connect to the node at {peer}: {error}"),
            }
        }
        tally.count.fetch_add(1, Ordering::Relaxed);
    }

    pub(super) fn count(&self, direction: Direction, reason: Reason) -> u64 {
        self.0[direction as usize][reason as usize].count.load(Ordering::Relaxed)
    }
}

impl Tally {
    fn is_due(&self, host: IpAddr, now: Instant) -> bool {
        let mut logged = self.logged.lock();
        logged.retain(|(_, at)| now.duration_since(*at) < LOG_INTERVAL);
        let is_due = logged.len() < HOSTS_MAX && logged.iter().all(|(known, _)| *known != host);
        logged.extend(is_due.then_some((host, now)));
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_of_refusals_logs_a_few_lines_per_minute() {
        let (tally, now) = (Tally::default(), Instant::now());
        let lines = |hosts: u8, now| (0..200).filter(|n| tally.is_due([127, 0, 0, n % hosts].into(), now)).count();
        assert_eq!(lines(2, now), 2);
        assert_eq!(lines(2, now + LOG_INTERVAL / 2), 0);
        assert_eq!(lines(200, now + LOG_INTERVAL), HOSTS_MAX);
    }
}
