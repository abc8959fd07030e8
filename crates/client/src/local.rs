//! Connections without a socket, for a client that runs inside a node.

use std::collections::VecDeque;
use std::fmt;
use std::io::{self, ErrorKind};
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};

use bytes::{Buf, Bytes};

/// Ends with a response and its length. An error of the kind `NotConnected` says that the node accepts no connection, and one
/// that wraps [`Declined`] is not retried.
pub type PendingResponse = Pin<Box<dyn Future<Output = io::Result<Bytes>> + Send>>;

/// The node runs, and serves no request of this client.
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error("{reason}")]
pub struct Declined {
    pub reason: &'static str,
    pub fix: &'static str,
}

/// Carries the requests of a client that needs neither a network nor a login.
pub trait Exchange: Send + Sync {
    /// Sends a request without its length. `address` is an advertised one, or a result of [`node_address`].
    fn exchange(&self, address: &str, request: Bytes) -> PendingResponse;
}

impl fmt::Debug for dyn Exchange {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("Exchange")
    }
}

/// Returns the address under which an [`Exchange`] reaches a node, whatever that node advertises.
pub fn node_address(node_id: i32) -> String {
    format!("node {node_id}")
}

/// The inverse of [`node_address`].
pub fn node_of_address(address: &str) -> Option<i32> {
    address.strip_prefix("node ")?.parse().ok()
}

/// Sends each written request when its response is read. So every request must have a response: `acks=0` does not work.
pub(crate) struct LocalStream {
    exchange: Arc<dyn Exchange>,
    address: String,
    requests: VecDeque<Bytes>,
    /// Survives a cancelled read. The mutex is never locked: it makes the stream `Sync`.
    pending: Mutex<Option<PendingResponse>>,
    /// The unread rest of the last response.
    response: Bytes,
}

impl LocalStream {
    pub(crate) fn new(exchange: Arc<dyn Exchange>, address: &str) -> LocalStream {
        let (requests, pending, response) = Default::default();
        LocalStream { exchange, address: address.to_owned(), requests, pending, response }
    }

    /// Takes whole requests, each with its length.
    pub(crate) fn write_all(&mut self, mut bytes: &[u8]) -> io::Result<()> {
        while !bytes.is_empty() {
            let split = bytes.split_first_chunk();
            let split = split.and_then(|(length, rest)| rest.split_at_checked(u32::from_be_bytes(*length) as usize));
            let (request, rest) = split.ok_or(ErrorKind::InvalidInput)?;
            self.requests.push_back(Bytes::copy_from_slice(request));
            bytes = rest;
        }
        Ok(())
    }

    /// Fills `target` from one response.
    pub(crate) async fn read_exact(&mut self, target: &mut [u8]) -> io::Result<usize> {
        if self.response.is_empty() {
            let place = self.pending.get_mut().unwrap_or_else(PoisonError::into_inner);
            let pending = match place {
                Some(pending) => pending,
                None => {
                    let request = self.requests.pop_front().ok_or(ErrorKind::UnexpectedEof)?;
                    place.insert(self.exchange.exchange(&self.address, request))
                }
            };
            let response = pending.await;
            *place = None;
            self.response = response?;
        }
        self.response.try_copy_to_slice(target).map_err(|_| ErrorKind::UnexpectedEof)?;
        Ok(target.len())
    }
}

impl fmt::Debug for LocalStream {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.address)
    }
}
