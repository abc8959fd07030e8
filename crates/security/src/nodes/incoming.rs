//! Accepts connections on a port for nodes. Unfinished handshakes are limited in number and time.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};

use tokio::net::{TcpListener, TcpStream};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::timeout;

use super::{Direction, HANDSHAKE_MAX, HandshakeError, Mode, NodeStream, Transport};

/// Unfinished handshakes on one port. A further connection replaces one of them, so idle ones keep no node out.
pub(super) const HANDSHAKES_MAX: usize = 128;

/// A listener that returns connections after their handshake.
pub struct Incoming {
    transport: Arc<Transport>,
    listener: TcpListener,
    tasks: JoinSet<Option<NodeStream>>,
    /// The oldest first.
    unfinished: Vec<Handshake>,
}

struct Handshake {
    task: AbortHandle,
    peer: SocketAddr,
    is_silent: Arc<AtomicBool>,
}

impl Incoming {
    /// Registers the listener with the runtime of this thread.
    ///
    /// # Errors
    /// Those of the system.
    pub fn new(transport: &Arc<Transport>, listener: std::net::TcpListener) -> io::Result<Incoming> {
        listener.set_nonblocking(true)?;
        let (transport, listener) = (Arc::clone(transport), TcpListener::from_std(listener)?);
        Ok(Incoming { transport, listener, tasks: JoinSet::new(), unfinished: Vec::new() })
    }

    /// Returns the next admitted connection.
    ///
    /// # Errors
    /// The system could not accept a connection. The listener stays usable.
    pub async fn accept(&mut self) -> io::Result<NodeStream> {
        std::future::poll_fn(|context| self.poll_accept(context)).await
    }

    /// Polls [`Incoming::accept`].
    pub fn poll_accept(&mut self, context: &mut Context<'_>) -> Poll<io::Result<NodeStream>> {
        while let Poll::Ready(Some(ended)) = self.tasks.poll_join_next(context) {
            if let Ok(Some(stream)) = ended {
                return Poll::Ready(Ok(stream));
            }
        }
        let (socket, peer) = ready!(self.listener.poll_accept(context))?;
        self.make_room();
        let is_silent = Arc::new(AtomicBool::new(true));
        let task = self.tasks.spawn(handshake(Arc::clone(&self.transport), socket, peer, Arc::clone(&is_silent)));
        self.unfinished.push(Handshake { task, peer, is_silent });
        // One connection per turn: the Raft group or replication runs on this thread, too.
        context.waker().wake_by_ref();
        Poll::Pending
    }

    /// Ends the oldest handshake of the host that has the most; in the older half, a silent one goes first.
    fn make_room(&mut self) {
        self.unfinished.retain(|handshake| !handshake.task.is_finished());
        if self.unfinished.len() < HANDSHAKES_MAX {
            return;
        }
        let mut by_host = BTreeMap::new();
        self.unfinished.iter().for_each(|handshake| *by_host.entry(handshake.peer.ip()).or_insert(0) += 1);
        let rank = |index: &usize| {
            let Handshake { peer, is_silent, .. } = &self.unfinished[*index];
            (by_host[&peer.ip()], *index < HANDSHAKES_MAX / 2 && is_silent.load(Ordering::Relaxed), Reverse(*index))
        };
        let ended = self.unfinished.remove((0..HANDSHAKES_MAX).max_by_key(rank).unwrap_or(0));
        ended.task.abort();
        let error = HandshakeError::Unfinished(format!("more than {HANDSHAKES_MAX} at a time"));
        self.transport.refusals.note(Direction::Incoming, ended.peer, &error);
    }
}

async fn handshake(
    transport: Arc<Transport>,
    socket: TcpStream,
    peer: SocketAddr,
    is_silent: Arc<AtomicBool>,
) -> Option<NodeStream> {
    let admitting = async {
        let mut first = [0];
        // A health check closes without a byte.
        socket.peek(&mut first).await.ok().filter(|count| *count > 0)?;
        is_silent.store(false, Ordering::Relaxed);
        Some(transport.admit(socket, peer, first[0]).await)
    };
    let admitted = match timeout(HANDSHAKE_MAX, admitting).await {
        Ok(admitted) => admitted?,
        Err(_) if transport.mode == Mode::Plain => return None,
        Err(elapsed) => Err(io::Error::from(elapsed).into()),
    };
    admitted.map_err(|error| transport.refusals.note(Direction::Incoming, peer, &error)).ok()
}
