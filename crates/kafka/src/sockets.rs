//! The clients' sockets, to end them from outside of their thread: one that waits for a disk that hangs cannot end any itself.

use std::os::fd::{AsRawFd, BorrowedFd, RawFd};

use parking_lot::{Mutex, MutexGuard};
use rustc_hash::FxHashSet;
use rustix::net::Shutdown;
use tokio::net::TcpStream;

/// The open sockets of all clients.
#[derive(Default)]
pub struct OpenSockets {
    open: Mutex<FxHashSet<RawFd>>,
}

/// A socket that is listed. To be dropped before the socket is closed.
pub(crate) struct Listed<'a> {
    sockets: &'a OpenSockets,
    descriptor: RawFd,
}

impl OpenSockets {
    /// Lists a socket until what is returned is dropped, which has to be before the socket is.
    pub(crate) fn list(&self, stream: &TcpStream) -> Listed<'_> {
        let descriptor = stream.as_raw_fd();
        self.open.lock().insert(descriptor);
        Listed { sockets: self, descriptor }
    }

    /// Shuts all connections down in both directions, and returns their number. Their threads notice it at the next read or write.
    pub fn shut_down(&self) -> usize {
        let open = self.open.lock();
        open.iter().for_each(|descriptor| shut_down_listed(&open, *descriptor, Shutdown::Both));
        open.len()
    }

    /// Ends one connection in this direction, if it is listed.
    pub(crate) fn shut_down_one(&self, descriptor: RawFd, direction: Shutdown) {
        shut_down_listed(&self.open.lock(), descriptor, direction);
    }
}

fn shut_down_listed(open: &MutexGuard<'_, FxHashSet<RawFd>>, descriptor: RawFd, direction: Shutdown) {
    if open.contains(&descriptor) {
        // SAFETY: a descriptor that is listed is open, and is closed only after it has left the list, which waits for this lock.
        let socket = unsafe { BorrowedFd::borrow_raw(descriptor) };
        // One whose peer has gone needs no end.
        let _ = rustix::net::shutdown(socket, direction);
    }
}

impl Drop for Listed<'_> {
    fn drop(&mut self) {
        self.sockets.open.lock().remove(&self.descriptor);
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncReadExt;
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn the_peer_of_a_listed_socket_hears_its_end_and_that_of_another_does_not() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let sockets = OpenSockets::default();
        let (mut client, other) =
            (TcpStream::connect(address).await.unwrap(), TcpStream::connect(address).await.unwrap());
        let (served, _) = listener.accept().await.unwrap();
        let (left, _) = listener.accept().await.unwrap();
        let listed = sockets.list(&served);
        drop(sockets.list(&left));
        assert_eq!(sockets.shut_down(), 1);
        assert_eq!(client.read(&mut [0]).await.unwrap(), 0);
        assert_eq!(other.try_read(&mut [0]).unwrap_err().kind(), std::io::ErrorKind::WouldBlock);
        drop(listed);
        assert_eq!(sockets.shut_down(), 0);
    }
}
