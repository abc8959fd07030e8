//! Local connections: Kafka requests of HTTP callers, served by a reactor like those of any client (ADR 0055).
//!
//! Each request gets a socket pair of its own, whose connection begins with the caller's principal instead of a login.

use std::net::SocketAddr;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::rc::Rc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use bytes::{Buf, Bytes};
use chronik_controller::handlers::RequestHandler;
use chronik_controller::messages::Origin;
use chronik_state::access::Principal;
use futures_util::future::LocalBoxFuture;
use parking_lot::Mutex;
use rustc_hash::FxHashMap;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::mpsc::{UnboundedSender, WeakUnboundedSender};
use tokio::time::Instant;

use super::processor::AcceptedConnection;
use super::server::SocketServer;
use crate::context::throttle::Mute;
use crate::context::{Caller, ConnectionContext};

/// The state that the local connections of a node share.
#[derive(Default)]
pub(super) struct LocalConnections {
    /// The address of the first listener, and the queues of the reactors. A reactor ends when its strong senders are gone.
    reactors: OnceLock<(SocketAddr, Vec<WeakUnboundedSender<AcceptedConnection>>)>,
    turn: AtomicUsize,
    /// The callers that have exceeded a quota. Their next connections begin muted, as if they were the same one.
    muted: Mutex<FxHashMap<Principal, Mute>>,
}

/// Serves the requests that other nodes relay for their HTTP callers.
pub struct RelayedRequests(pub Arc<SocketServer>);

impl RequestHandler for RelayedRequests {
    fn serve(self: Rc<Self>, origin: Origin, frame: Bytes) -> LocalBoxFuture<'static, Option<Bytes>> {
        Box::pin(async move { self.0.exchange_locally(origin, frame, true).await })
    }
}

impl SocketServer {
    /// Serves local connections from here on, as if they had reached the first listener at `address`.
    pub fn open_local_connections(&self, address: SocketAddr, reactors: &[UnboundedSender<AcceptedConnection>]) {
        let _ = self.local.reactors.set((address, reactors.iter().map(UnboundedSender::downgrade).collect()));
    }

    /// Serves a request without its length, and returns the response with its length. Returns none if the node closes the
    /// connection. A request without a response (`acks=0`) never returns.
    pub async fn exchange_locally(&self, origin: Origin, frame: Bytes, is_relayed: bool) -> Option<Bytes> {
        let mut stream = tokio::net::UnixStream::from_std(self.connect_locally(origin, is_relayed)?).ok()?;
        let length = u32::try_from(frame.len()).ok()?.to_be_bytes();
        stream.write_all_buf(&mut Buf::chain(&length[..], frame)).await.ok()?;
        let length = stream.read_u32().await.ok()?;
        let mut response = vec![0; size_of::<u32>() + length as usize];
        let (prefix, body) = response.split_at_mut(size_of::<u32>());
        prefix.copy_from_slice(&length.to_be_bytes());
        stream.read_exact(body).await.ok()?;
        // The connection stores its mute before it closes, so the caller's next request finds it.
        if stream.shutdown().await.is_ok() {
            let _ = stream.read_u8().await;
        }
        Some(response.into())
    }

    fn connect_locally(&self, origin: Origin, is_relayed: bool) -> Option<UnixStream> {
        let (address, reactors) = self.local.reactors.get()?;
        let turn = self.local.turn.fetch_add(1, Ordering::Relaxed) % reactors.len();
        let reactor = reactors[self.next_reactor(turn, reactors.len())?].upgrade()?;
        let (ours, theirs) = UnixStream::pair().ok()?;
        ours.set_nonblocking(true).and(theirs.set_nonblocking(true)).ok()?;
        let accepted = AcceptedConnection {
            // A reactor uses only the calls that all stream sockets have.
            stream: OwnedFd::from(theirs).into(),
            peer: origin.address.parse().unwrap_or(*address),
            local: SocketAddr::new(address.ip(), if is_relayed { 0 } else { address.port() }),
            listener: 0,
            permit: None,
            origin: Some(Box::new(origin)),
        };
        if !self.try_add_connection() {
            return None;
        }
        reactor.send(accepted).inspect_err(|_| self.remove_connection()).ok().map(|()| ours)
    }
}

impl LocalConnections {
    /// Mutes a new connection for as long as the last one of its caller would have been.
    pub(super) fn restore_mute(&self, connection: &ConnectionContext) {
        if let Caller::Client(principal) = &connection.caller {
            connection.throttle.set_mute(self.muted.lock().get(principal).copied());
        }
    }

    /// Keeps the mute of a connection that ends, and forgets those that are over.
    pub(super) fn store_mute(&self, connection: &ConnectionContext) {
        let (Caller::Client(principal), Some(mute)) = (&connection.caller, connection.throttle.current_mute()) else {
            return;
        };
        let (mut muted, now) = (self.muted.lock(), Instant::now());
        let stored = muted.entry(principal.clone()).or_insert(mute);
        // A later generation of the quotas ends all earlier mutes.
        *stored = std::cmp::max_by_key(*stored, mute, |(end, generation)| (*generation, *end));
        muted.retain(|_, (end, _)| now < *end);
    }
}
