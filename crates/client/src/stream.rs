//! A socket with or without TLS.

use std::io;

use chronik_security::tokio_rustls::client::TlsStream;
use tokio::io::{AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

use crate::local::LocalStream;

#[derive(Debug)]
pub(crate) enum Stream {
    Plain(TcpStream),
    /// Buffered, because rustls reads 4 KiB at a time.
    Tls(Box<TlsStream<BufReader<TcpStream>>>),
    Local(Box<LocalStream>),
}

impl Stream {
    pub(crate) async fn read_exact(&mut self, target: &mut [u8]) -> io::Result<usize> {
        match self {
            Stream::Plain(stream) => stream.read_exact(target).await,
            Stream::Local(stream) => stream.read_exact(target).await,
            Stream::Tls(stream) => stream.read_exact(target).await.map_err(|error| match error.kind() {
                // The text of rustls is advice for programmers.
                kind @ io::ErrorKind::UnexpectedEof => io::Error::new(kind, "early eof"),
                _ => error,
            }),
        }
    }

    pub(crate) async fn write_all(&mut self, bytes: &[u8]) -> io::Result<()> {
        let stream = match self {
            Stream::Plain(stream) => return stream.write_all(bytes).await,
            Stream::Local(stream) => return stream.write_all(bytes),
            Stream::Tls(stream) => stream,
        };
        let Err(error) = stream.write_all(bytes).await.and(stream.flush().await) else { return Ok(()) };
        // In TLS 1.3 a broker refuses a client certificate after the client's handshake has ended. Its alert says why.
        Err(stream.read_u8().await.err().filter(|alert| alert.kind() == io::ErrorKind::InvalidData).unwrap_or(error))
    }
}
