//! A file descriptor that is held back, so that a process without others can still take a connection and close it: its client
//! learns at once that it is not served, and does not wait in the kernel's queue for an answer.

use socket2::{Domain, SockRef, Socket, Type};

/// No more connections than this are refused in one go.
const REFUSED_MAX: usize = 1_024;

/// See the module.
pub(super) struct Spare(Option<Socket>);

impl Spare {
    pub(super) fn take() -> Self {
        // Any descriptor does; this one is never used as a socket.
        Spare(Socket::new(Domain::IPV4, Type::DGRAM, None).ok())
    }

    /// Closes the connections that wait at `listener`, which does not block. Returns how many there were.
    pub(super) fn refuse(&mut self, listener: SockRef<'_>) -> usize {
        self.0 = None;
        let refused = (0..REFUSED_MAX).take_while(|_| listener.accept().is_ok()).count();
        *self = Self::take();
        refused
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read;
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn those_who_wait_are_told_that_they_are_not_served() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        listener.set_nonblocking(true).unwrap();
        let mut clients: Vec<_> = (0..3).map(|_| TcpStream::connect(listener.local_addr().unwrap()).unwrap()).collect();
        assert_eq!(Spare::take().refuse(SockRef::from(&listener)), 3);
        for client in &mut clients {
            assert!(matches!(client.read(&mut [0]), Ok(0) | Err(_)));
        }
    }
}
