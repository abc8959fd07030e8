//! The share of the memory budget for the HTTP API (ADR 0073).
//!
//! A request reserves the memory for its work at once, before its handler runs, and never waits while it holds some. Its response
//! then counts with its real size until the socket has taken it.

use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::timeout;

use crate::slots::Slot;

/// A reservation or a response up to this size is not counted. The socket takes so much even if the client does not read.
pub(crate) const SMALL_BYTES: usize = 64 << 10;
/// A client that has read nothing for so long is closed if others need memory.
const STALL_MAX: Duration = Duration::from_secs(10);
const STALL_CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// A page of a search is in memory as hits, as their JSON, and as the part of another leader.
const COPIES_OF_PAGE: usize = 3;
/// The share has room for so many pages.
const PAGES_PER_SHARE: usize = 24;
const PAGE_BYTES_MIN: usize = 1 << 20;

/// The memory of all HTTP ports of a node.
pub(crate) struct Memory {
    limit_bytes: usize,
    /// The node's metrics read it.
    held_bytes: Arc<AtomicUsize>,
    /// One for each [`Class`], served in the order of arrival.
    queues: [tokio::sync::Mutex<()>; 2],
    released: Notify,
    /// The connections that have used the API.
    connections: Mutex<Vec<Weak<Slot>>>,
}

/// Searches leave a quarter of the share to other requests, so that slow exports keep no producer and no list waiting.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Class {
    Search,
    Other,
}

/// Counts bytes until it is dropped.
pub(crate) struct Reservation {
    memory: Arc<Memory>,
    bytes: usize,
}

/// The bytes of a response with their reservation.
struct Counted {
    bytes: Bytes,
    _reservation: Reservation,
}

impl Memory {
    pub(crate) fn new(limit_bytes: usize, held_bytes: Arc<AtomicUsize>) -> Arc<Memory> {
        let (queues, released, connections) = Default::default();
        Arc::new(Memory { limit_bytes, held_bytes, queues, released, connections })
    }

    pub(crate) fn limit_bytes(&self) -> usize {
        self.limit_bytes
    }

    /// Returns the most bytes of the hits of a page.
    pub(crate) fn page_bytes(&self) -> usize {
        (self.limit_bytes / PAGES_PER_SHARE).clamp(PAGE_BYTES_MIN, chronik_query::limits::PAGE_BYTES_MAX)
    }

    /// Returns the memory for finding and writing a page.
    pub(crate) fn search_bytes(&self) -> usize {
        COPIES_OF_PAGE * self.page_bytes()
    }

    /// Waits until `bytes` are free. A reservation that exceeds the share passes alone.
    pub(crate) async fn reserve(self: &Arc<Self>, class: Class, bytes: usize) -> Reservation {
        let mut reservation = self.none();
        if bytes > SMALL_BYTES {
            let _turn = self.queues[class as usize].lock().await;
            loop {
                let released = self.released.notified();
                if reservation.try_resize(class, bytes) {
                    break;
                }
                if timeout(STALL_CHECK_INTERVAL, released).await.is_err() {
                    self.close_stalled();
                }
            }
        }
        reservation
    }

    /// Returns a reservation without bytes.
    pub(crate) fn none(self: &Arc<Self>) -> Reservation {
        Reservation { memory: Arc::clone(self), bytes: 0 }
    }

    /// Lists a connection among those that [`Memory::close_stalled`] may close.
    pub(crate) fn watch(&self, slot: &Arc<Slot>) {
        let (mut connections, own) = (self.connections.lock(), Arc::downgrade(slot));
        connections.retain(|other| other.strong_count() > 0 && !other.ptr_eq(&own));
        connections.push(own);
    }

    /// Closes the connection whose client has read nothing for the longest time, if that is too long.
    pub(crate) fn close_stalled(&self) {
        let connections = Vec::from_iter(self.connections.lock().iter().filter_map(Weak::upgrade));
        let stalled =
            connections.iter().filter_map(|slot| Some((slot.unread_for().filter(|time| *time > STALL_MAX)?, slot)));
        if let Some((_, slot)) = stalled.max_by_key(|(time, _)| *time) {
            tracing::info!(
                "closing an HTTP connection: its client does not read its response, and other requests need the memory"
            );
            slot.close();
        }
    }
}

impl Reservation {
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Changes the size, or returns false if the share lacks the room.
    pub(crate) fn try_resize(&mut self, class: Class, bytes: usize) -> bool {
        if bytes <= self.bytes.max(SMALL_BYTES) {
            self.resize(bytes);
            return true;
        }
        let share_bytes = self.memory.limit_bytes;
        let limit_bytes = if class == Class::Search { share_bytes - share_bytes / 4 } else { share_bytes };
        let grow = |held: usize| {
            let others = held - self.bytes;
            (others == 0 || others + bytes <= limit_bytes).then_some(others + bytes)
        };
        let fits = self.memory.held_bytes.try_update(SeqCst, SeqCst, grow).is_ok();
        if fits {
            self.bytes = bytes;
        }
        fits
    }

    /// Changes the size, also beyond the share: the memory is in use already.
    pub(crate) fn resize(&mut self, bytes: usize) {
        let bytes = if bytes > SMALL_BYTES { bytes } else { 0 };
        let before = std::mem::replace(&mut self.bytes, bytes);
        self.memory.held_bytes.fetch_add(bytes.wrapping_sub(before), SeqCst);
        if bytes < before {
            self.memory.released.notify_waiters();
        }
    }

    /// Returns `bytes`, which count in place of this reservation until their last part is dropped.
    pub(crate) fn attach(mut self, bytes: Bytes) -> Bytes {
        self.resize(bytes.len());
        if self.bytes == 0 { bytes } else { Bytes::from_owner(Counted { bytes, _reservation: self }) }
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.resize(0);
    }
}

impl AsRef<[u8]> for Counted {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    const MIB: usize = 1 << 20;

    #[tokio::test]
    async fn searches_wait_for_the_last_part_of_a_response_and_leave_room_for_others() {
        let memory = Memory::new(8 * MIB, Arc::default());
        let mut response = memory.reserve(Class::Search, 3 * MIB).await.attach(vec![0; 5 * MIB].into());
        let mut search = Box::pin(memory.reserve(Class::Search, 3 * MIB));
        assert!((&mut search).now_or_never().is_none());
        assert!(memory.reserve(Class::Other, 3 * MIB).now_or_never().is_some());
        let last_part = response.split_off(5 * MIB - 1);
        drop(response);
        assert!((&mut search).now_or_never().is_none());
        drop(last_part);
        assert_eq!(search.await.bytes(), 3 * MIB);
        assert_eq!(memory.held_bytes.load(SeqCst), 0);
    }

    #[test]
    fn a_response_that_exceeds_the_share_passes_only_alone() {
        let memory = Memory::new(8 * MIB, Arc::default());
        let (mut first, mut second) = (memory.none(), memory.none());
        assert!(first.try_resize(Class::Other, 20 * MIB));
        assert!(!second.try_resize(Class::Other, MIB) && second.try_resize(Class::Other, SMALL_BYTES));
    }
}
