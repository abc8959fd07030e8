//! TLS on a non-blocking socket that its owner polls itself.
//!
//! rustls reads a socket 4 KiB at a time. A session reads up to [`READ_BYTES`] with one system call into a buffer of its
//! thread, so that an idle connection holds none.

use std::cell::RefCell;
use std::io::{self, BufRead, ErrorKind, IoSlice, Read, Write};

use rustls::Connection;

const READ_BYTES: usize = 128 << 10;
const READ_BYTES_MIN: usize = 4 << 10;
/// Encrypted bytes that wait for a slow peer, at most.
const UNSENT_BYTES_MAX: usize = 64 << 10;

thread_local! {
    static CIPHERTEXT: RefCell<Vec<u8>> = RefCell::new(vec![0; READ_BYTES]);
}

/// One side of a TLS connection. Reads and flushes also drive the handshake.
pub struct TlsSession {
    connection: Connection,
    /// Decrypted bytes for which the last read had no room.
    unread: Vec<u8>,
    is_closed: bool,
}

impl TlsSession {
    /// Takes a connection before or after its handshake.
    pub fn new(connection: impl Into<Connection>) -> TlsSession {
        let mut session = TlsSession { connection: connection.into(), unread: Vec::new(), is_closed: false };
        session.connection.set_buffer_limit(Some(UNSENT_BYTES_MAX));
        session.take_plaintext(&mut []);
        session
    }

    /// Gives the state of the handshake and the certificates of the peer.
    pub fn connection(&self) -> &Connection {
        &self.connection
    }

    /// Tells whether the next read returns something without the socket, which then need not become readable.
    pub fn is_readable(&self) -> bool {
        self.is_closed || !self.unread.is_empty()
    }

    /// Reads the socket at most once. Returns the number of decrypted bytes, which is 0 after a part of a record, or none
    /// at the end of the stream.
    ///
    /// # Errors
    /// Those of the socket, and `InvalidData` with the error of rustls.
    pub fn read(&mut self, socket: &mut dyn Read, target: &mut [u8]) -> io::Result<Option<usize>> {
        if !self.unread.is_empty() {
            let count = self.unread.as_slice().read(target)?;
            self.unread = self.unread[count..].to_vec();
            return Ok(Some(count));
        }
        if self.is_closed {
            return Ok(None);
        }
        CIPHERTEXT.with_borrow_mut(|buffer| {
            match socket.read(&mut buffer[..target.len().clamp(READ_BYTES_MIN, READ_BYTES)])? {
                // Most Kafka clients close without close_notify. Frames have lengths, so a truncation is noticed.
                0 => Ok(None),
                count => self.decrypt(&buffer[..count], target).map(Some),
            }
        })
    }

    /// Processes received bytes, and returns how many decrypted bytes it has put into `target`. Reads return the rest.
    ///
    /// # Errors
    /// `InvalidData` with the error of rustls. A flush then sends the alert.
    pub fn decrypt(&mut self, mut ciphertext: &[u8], target: &mut [u8]) -> io::Result<usize> {
        let mut filled = 0;
        while !ciphertext.is_empty() && !self.is_closed {
            self.connection.read_tls(&mut ciphertext)?;
            self.connection.process_new_packets().map_err(|error| io::Error::new(ErrorKind::InvalidData, error))?;
            filled += self.take_plaintext(&mut target[filled..]);
        }
        Ok(filled)
    }

    fn take_plaintext(&mut self, target: &mut [u8]) -> usize {
        let (mut reader, mut filled) = (self.connection.reader(), 0);
        while let Ok(chunk) = reader.fill_buf() {
            let length = chunk.len();
            if length == 0 {
                self.is_closed = true;
                break;
            }
            let (fitting, rest) = chunk.split_at(length.min(target.len() - filled));
            target[filled..][..fitting.len()].copy_from_slice(fitting);
            filled += fitting.len();
            self.unread.extend_from_slice(rest);
            reader.consume(length);
        }
        filled
    }

    /// Sends earlier bytes, then encrypts the start of `plaintext` and returns its length. The last write needs a flush.
    ///
    /// # Errors
    /// Those of the socket. Nothing of `plaintext` is taken then.
    pub fn write(&mut self, socket: &mut dyn Write, plaintext: &[IoSlice<'_>]) -> io::Result<usize> {
        self.flush(socket)?;
        self.connection.writer().write_vectored(plaintext)
    }

    /// Sends all encrypted bytes.
    ///
    /// # Errors
    /// Those of the socket, `WouldBlock` among them.
    pub fn flush(&mut self, socket: &mut dyn Write) -> io::Result<()> {
        while self.connection.wants_write() {
            if self.connection.write_tls(socket)? == 0 {
                return Err(ErrorKind::WriteZero.into());
            }
        }
        Ok(())
    }

    /// Tells the peer that no more data follows, if the socket has room for that.
    pub fn close(&mut self, socket: &mut dyn Write) {
        self.connection.send_close_notify();
        let _ = self.flush(socket);
    }
}
