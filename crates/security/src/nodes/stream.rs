//! A connection between nodes after its handshake.

use std::io::{self, IoSlice};
use std::net::SocketAddr;
use std::os::fd::AsFd;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;

use super::{Direction, HandshakeError, Proof, TLS_ALERT, Tls, Transport};

/// A plain or secured connection. Written bytes may stay in a buffer until they are flushed.
pub struct NodeStream {
    socket: Socket,
    peer: SocketAddr,
    transport: Arc<Transport>,
}

enum Socket {
    Plain { socket: TcpStream, may_be_refused: bool },
    Secured { tls: Box<Tls>, proof: Proof },
}

impl NodeStream {
    /// Returns the address of the other side.
    pub fn peer(&self) -> SocketAddr {
        self.peer
    }

    /// Registers the socket with the event loop of the calling thread, so that its traffic wakes no other thread.
    ///
    /// # Errors
    /// Those of the system, such as a lack of file descriptors.
    pub fn move_to_this_thread(&mut self) -> io::Result<()> {
        let socket = match &mut self.socket {
            Socket::Plain { socket, .. } => socket,
            Socket::Secured { tls, .. } => tls.get_mut().0.get_mut(),
        };
        // A duplicate, because the socket cannot be taken out of its TLS session.
        *socket = TcpStream::from_std(socket.as_fd().try_clone_to_owned()?.into())?;
        Ok(())
    }

    pub(super) fn plain(transport: &Arc<Transport>, socket: TcpStream, peer: SocketAddr, direction: Direction) -> Self {
        NodeStream::new(transport, Socket::Plain { socket, may_be_refused: direction == Direction::Outgoing }, peer)
    }

    pub(super) fn secured(transport: &Arc<Transport>, tls: Tls, proof: Proof, peer: SocketAddr) -> Self {
        NodeStream::new(transport, Socket::Secured { tls: Box::new(tls), proof }, peer)
    }

    fn new(transport: &Arc<Transport>, socket: Socket, peer: SocketAddr) -> Self {
        let stream = NodeStream { socket, peer, transport: Arc::clone(transport) };
        stream.gauge().fetch_add(1, Ordering::Relaxed);
        stream
    }

    fn gauge(&self) -> &AtomicUsize {
        &self.transport.open_connections[usize::from(matches!(self.socket, Socket::Secured { .. }))]
    }

    fn writer(&mut self) -> io::Result<Pin<&mut (dyn AsyncWrite + Unpin)>> {
        Ok(Pin::new(match &mut self.socket {
            Socket::Plain { socket, .. } => socket,
            Socket::Secured { tls, proof } => still_trusted(tls, proof)?,
        }))
    }
}

/// The error is no refusal yet: during a rotation, the next connection proves the new credentials.
fn still_trusted<'a>(tls: &'a mut Tls, proof: &mut Proof) -> io::Result<&'a mut Tls> {
    let outdated = |_| io::Error::other("the certificate or the secret of this connection is no longer accepted");
    proof.check(tls).map(|()| tls).map_err(outdated)
}

impl Drop for NodeStream {
    fn drop(&mut self) {
        self.gauge().fetch_sub(1, Ordering::Relaxed);
    }
}

impl AsyncRead for NodeStream {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let NodeStream { socket, peer, transport } = self.get_mut();
        match socket {
            Socket::Secured { tls, proof } => Pin::new(still_trusted(tls, proof)?).poll_read(context, buffer),
            Socket::Plain { socket, may_be_refused } => {
                let start = buffer.filled().len();
                ready!(Pin::new(socket).poll_read(context, buffer))?;
                if std::mem::take(may_be_refused) && buffer.filled().get(start) == Some(&TLS_ALERT) {
                    buffer.set_filled(start);
                    transport.refusals.note(Direction::Outgoing, *peer, &HandshakeError::PeerRequiresTls);
                    return Poll::Ready(Err(io::Error::other(HandshakeError::PeerRequiresTls)));
                }
                Poll::Ready(Ok(()))
            }
        }
    }
}

impl AsyncWrite for NodeStream {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.writer()?.poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.writer()?.poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.writer()?.poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.writer()?.poll_shutdown(context)
    }
}
