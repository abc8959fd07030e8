//! Connections between nodes: mutual TLS, then a proof of the cluster secret (`docs/adr/0037-node-authentication.md`).
//!
//! A port tells TLS from plain text by the first byte, so a running cluster can change from one to the other.

mod incoming;
mod proof;
mod refusals;
mod secrets;
mod stream;
#[cfg(test)]
mod tests;

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use arc_swap::ArcSwap;
use rustls::AlertDescription;
use tokio::io::{AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::{TlsAcceptor, TlsConnector, TlsStream};

use crate::FileError;
use crate::seal::SealingKey;
use crate::tls::{Certificates, TlsFiles};
pub use incoming::Incoming;
use proof::Proof;
pub use refusals::{Direction, Reason};
use refusals::{HandshakeError, Refusals};
pub use secrets::ClusterSecrets;
pub use stream::NodeStream;

/// The time for TLS and the proof together.
const HANDSHAKE_MAX: Duration = Duration::from_secs(5);
/// Without this buffer rustls makes a system call for every 4 KiB.
const READ_BYTES: usize = 64 << 10;
/// The first bytes of TLS records. No plain protocol between nodes starts with either.
const TLS_HANDSHAKE: u8 = 22;
const TLS_ALERT: u8 = 21;
/// The answer of a node without TLS to a TLS handshake.
const TLS_IS_OFF: AlertDescription = AlertDescription::NoApplicationProtocol;

type Tls = TlsStream<BufReader<TcpStream>>;

/// `between_nodes`. Nodes whose modes are neighbours work together.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Mode {
    /// No TLS.
    #[default]
    Plain,
    /// Accepts both kinds of connection, and makes plain ones.
    Accept,
    /// Accepts both kinds, and makes secured ones.
    Connect,
    /// Accepts and makes only secured connections.
    Require,
}

/// The settings of a node that has credentials.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeSecurity {
    /// Above [`Mode::Plain`].
    pub mode: Mode,
    /// With a `ca_file`.
    pub tls: TlsFiles,
    /// See [`ClusterSecrets`].
    pub secret_file: PathBuf,
}

/// Secures the connections of one node to and from the others. The default leaves them plain.
#[derive(Default)]
pub struct Transport {
    mode: Mode,
    credentials: Option<Credentials>,
    refusals: Refusals,
    /// Plain ones, then secured ones.
    open_connections: [AtomicUsize; 2],
}

#[derive(Clone)]
struct Credentials {
    certificates: Arc<Certificates>,
    secrets: Arc<ArcSwap<ClusterSecrets>>,
}

impl Transport {
    /// Reads the files, and follows their changes while the result lives.
    ///
    /// # Errors
    /// The first file that cannot be used.
    pub fn open(security: &NodeSecurity) -> Result<Transport, FileError> {
        let certificates = Certificates::watch_for_nodes(&security.tls)?;
        let credentials = Some(Credentials { certificates, secrets: secrets::watch(&security.secret_file)? });
        Ok(Transport { mode: security.mode, credentials, ..Transport::default() })
    }

    /// Tells whether this node may send anything to another node in plain text.
    pub fn connects_plain(&self) -> bool {
        self.mode < Mode::Connect
    }

    /// Returns a key for each cluster secret that counts, in the order of the file; none without a secret.
    pub fn sealing_keys(&self) -> Vec<SealingKey> {
        let secrets = self.credentials.iter().flat_map(|credentials| credentials.secrets.load().valid());
        secrets.map(|secret| SealingKey::derive(&secret)).collect()
    }

    /// Returns the number of open connections, in both directions.
    pub fn connections(&self, is_secured: bool) -> usize {
        self.open_connections[usize::from(is_secured)].load(Ordering::Relaxed)
    }

    /// Returns the number of connections that either side has refused.
    pub fn refusals(&self, direction: Direction, reason: Reason) -> u64 {
        self.refusals.count(direction, reason)
    }

    /// Returns the end of the validity of this node's certificate.
    pub fn certificate_expiry_unix_seconds(&self) -> Option<i64> {
        Some(self.credentials.as_ref()?.certificates.expiry_unix_seconds())
    }

    /// Connects to another node.
    ///
    /// # Errors
    /// Those of the network and of [`Transport::secure`].
    pub async fn connect(self: &Arc<Self>, host: &str, port: u16) -> io::Result<NodeStream> {
        self.secure(TcpStream::connect((host, port)).await?).await
    }

    /// Makes the handshake on a connection that this node has opened.
    ///
    /// # Errors
    /// The handshake failed. There is no second attempt in plain text.
    pub async fn secure(self: &Arc<Self>, socket: TcpStream) -> io::Result<NodeStream> {
        socket.set_nodelay(true)?;
        let peer = socket.peer_addr()?;
        let Some(credentials) = self.credentials.as_ref().filter(|_| !self.connects_plain()) else {
            return Ok(NodeStream::plain(self, socket, peer, Direction::Outgoing));
        };
        let handshake = async {
            let config = credentials.certificates.client_config().expect("client certificates need an authority");
            let connecting = TlsConnector::from(config).connect(peer.ip().into(), buffered(socket));
            let mut tls = Tls::from(connecting.await?);
            let proof = Proof::offer(&mut tls, credentials).await?;
            Ok(NodeStream::secured(self, tls, proof, peer))
        };
        timeout(HANDSHAKE_MAX, Box::pin(handshake)).await?.map_err(|error: HandshakeError| {
            self.refusals.note(Direction::Outgoing, peer, &error);
            io::Error::other(error.to_string())
        })
    }

    /// Makes the handshake on an accepted connection, whose `first` byte is still unread.
    async fn admit(
        self: &Arc<Self>,
        mut socket: TcpStream,
        peer: SocketAddr,
        first: u8,
    ) -> Result<NodeStream, HandshakeError> {
        socket.set_nodelay(true)?;
        let (alert, error) = match (&self.credentials, first) {
            (Some(credentials), TLS_HANDSHAKE) => {
                let acceptor = TlsAcceptor::from(credentials.certificates.server_config());
                let mut tls = match acceptor.accept(buffered(socket)).into_fallible().await {
                    Ok(tls) => Tls::from(tls),
                    Err((error, socket)) => {
                        close(socket.into_inner()).await;
                        return Err(error.into());
                    }
                };
                let proof = Proof::answer(&mut tls, credentials).await?;
                return Ok(NodeStream::secured(self, tls, proof, peer));
            }
            (None, TLS_HANDSHAKE) => (TLS_IS_OFF, HandshakeError::OwnTlsIsOff),
            _ if self.mode < Mode::Require => return Ok(NodeStream::plain(self, socket, peer, Direction::Incoming)),
            _ => (AlertDescription::InsufficientSecurity, HandshakeError::PeerIsPlain),
        };
        // Version 1.2, two bytes, fatal.
        let _ = socket.write_all(&[TLS_ALERT, 3, 3, 0, 2, 2, alert.into()]).await;
        close(socket).await;
        Err(error)
    }
}

fn buffered(socket: TcpStream) -> BufReader<TcpStream> {
    BufReader::with_capacity(READ_BYTES, socket)
}

/// Lets the peer read an alert: closing a socket with unread bytes resets the connection.
async fn close(mut socket: TcpStream) {
    let _ = socket.shutdown().await;
    let (mut rest, mut sink) = (socket.take(READ_BYTES as u64), tokio::io::sink());
    let _ = timeout(Duration::from_secs(1), tokio::io::copy(&mut rest, &mut sink)).await;
}
