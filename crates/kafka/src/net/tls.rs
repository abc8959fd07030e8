//! Lets a TLS session read and write a tokio socket without waiting.

use std::io::{self, IoSlice, Read, Write};

use chronik_security::tls::TlsSession;
use tokio::net::TcpStream;

/// Fails with `WouldBlock` where the socket would wait, and tells the runtime so.
pub(crate) struct NonBlocking<'a>(pub(crate) &'a TcpStream);

impl Read for NonBlocking<'_> {
    fn read(&mut self, target: &mut [u8]) -> io::Result<usize> {
        self.0.try_read(target)
    }
}

impl Write for NonBlocking<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.try_write(bytes)
    }

    fn write_vectored(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        self.0.try_write_vectored(slices)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Returns when a read can give something.
pub(super) async fn readable(stream: &TcpStream, tls: Option<&TlsSession>) -> io::Result<()> {
    if tls.is_some_and(TlsSession::is_readable) { Ok(()) } else { stream.readable().await }
}

/// Returns the number of decrypted bytes, 0 at the end of the stream, or none if there are no bytes yet.
pub(super) fn try_read(stream: &TcpStream, tls: &mut TlsSession, target: &mut [u8]) -> io::Result<Option<usize>> {
    let read = unless_blocked(tls.read(&mut NonBlocking(stream), target))?;
    Ok(read.filter(|count| *count != Some(0)).map(Option::unwrap_or_default))
}

/// Turns `WouldBlock` into none.
pub(super) fn unless_blocked<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(None),
        result => result.map(Some),
    }
}
