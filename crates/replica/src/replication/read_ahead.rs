//! Reads a connection before its bytes are needed.
//!
//! TCP widens the receive window only of a connection that is being read. Without this, the connections of a
//! [striped](super::stripes) stream would make their slow starts one after the other.

use std::io;
use std::pin::{Pin, pin};
use std::task::{Context, Poll};

use bytes::{Buf, BytesMut};
use tokio::io::{AsyncRead, AsyncReadExt, ReadBuf};

/// As much as the sender's socket can hold for this connection.
const AHEAD_BYTES_MAX: usize = 4 << 20;
const READ_BYTES: usize = 16 << 10;

/// A connection, and the bytes that were read from it early.
pub(super) struct ReadAhead<S> {
    pub(super) stream: S,
    ahead: BytesMut,
}

impl<S: AsyncRead + Unpin> ReadAhead<S> {
    pub(super) fn new(stream: S) -> Self {
        ReadAhead { stream, ahead: BytesMut::new() }
    }

    /// Takes the bytes that have arrived, up to the limit. Returns whether there were any.
    pub(super) fn fill(&mut self, context: &mut Context<'_>) -> io::Result<bool> {
        let before = self.ahead.len();
        while self.ahead.len() < AHEAD_BYTES_MAX {
            self.ahead.reserve(READ_BYTES);
            // The read that needs the next byte meets the end of the connection again.
            if !matches!(pin!(self.stream.read_buf(&mut self.ahead)).poll(context)?, Poll::Ready(1..)) {
                break;
            }
        }
        if self.ahead.is_empty() {
            self.ahead = BytesMut::new();
        }
        Ok(self.ahead.len() > before)
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for ReadAhead<S> {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        if this.ahead.is_empty() {
            return Pin::new(&mut this.stream).poll_read(context, buffer);
        }
        let count = this.ahead.len().min(buffer.remaining());
        buffer.put_slice(&this.ahead[..count]);
        this.ahead.advance(count);
        Poll::Ready(Ok(()))
    }
}
