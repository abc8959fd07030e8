//! The TLS state of a socket.

use std::io::{self, ErrorKind, IoSlice};
use std::net::TcpStream;

use chronik_security::tls::TlsSession;

/// Encrypts a socket, and keeps the contract of a plain one.
pub(crate) struct Tls {
    pub(crate) session: TlsSession,
    /// Bytes that are encrypted, but not yet with the kernel.
    pub(crate) pending_bytes: usize,
}

impl Tls {
    /// Fills `target`, unless the socket has nothing more.
    pub(crate) fn read(&mut self, stream: &mut TcpStream, target: &mut [u8]) -> io::Result<usize> {
        let mut filled = 0;
        while filled < target.len() {
            match self.session.read(stream, &mut target[filled..]) {
                Ok(Some(bytes)) => filled += bytes,
                Ok(None) => break,
                Err(error) if filled > 0 && error.kind() == ErrorKind::WouldBlock => break,
                Err(error) => return Err(error),
            }
        }
        Ok(filled)
    }

    /// Counts bytes only when the kernel has them. After `WouldBlock` the caller must offer the same bytes again.
    pub(crate) fn write(&mut self, stream: &mut TcpStream, parts: &[IoSlice<'_>]) -> io::Result<usize> {
        if self.pending_bytes == 0 {
            self.pending_bytes = self.session.write(stream, parts)?;
        }
        self.session.flush(stream)?;
        Ok(std::mem::take(&mut self.pending_bytes))
    }
}
