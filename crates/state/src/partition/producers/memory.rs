//! Bounds the memory for the state of producers (ADR 0072).
//!
//! The retry of a forgotten producer is appended twice. So a node that is short of memory forgets only producers that have been
//! idle for longer than clients retry, and otherwise lets new producers wait.

use super::{ProducerBatch, ProducerError, ProducerState};

/// Clients retry for 2 minutes (Java) or 5 minutes (librdkafka) by default.
const EARLY_EXPIRATION_MS_MIN: i64 = 15 * 60_000;
/// One producer in one partition, with its place in the map and its bytes in a checkpoint that is being written.
const PRODUCER_BYTES: u64 = size_of::<ProducerState>() as u64 * 3 / 2;

/// The producers of all partitions, and their limit.
#[derive(Debug, Clone, Copy)]
pub struct ProducerMemory {
    /// Counted once for each partition.
    pub producers: usize,
    /// The limit.
    pub bytes_max: u64,
}

impl ProducerMemory {
    /// Returns the estimated memory of the producers.
    pub fn bytes(self) -> u64 {
        self.producers as u64 * PRODUCER_BYTES
    }

    /// Returns whether idle producers should expire early.
    pub fn is_short(self) -> bool {
        self.bytes() > self.bytes_max / 4 * 3
    }

    /// Returns whether new producers have to wait.
    pub fn is_full(self) -> bool {
        self.bytes() >= self.bytes_max
    }

    /// Returns the shorter expiration to apply after `expiration_ms`, if memory is still short and there is a safe one.
    pub fn next_expiration_ms(self, expiration_ms: i64) -> Option<i64> {
        (self.is_short() && expiration_ms > EARLY_EXPIRATION_MS_MIN)
            .then(|| EARLY_EXPIRATION_MS_MIN.max(expiration_ms / 2))
    }

    /// Checks that the leader may append the batch of a producer that the partition does not know.
    pub fn admit(self, batch: &ProducerBatch) -> Result<(), ProducerError> {
        match self.is_full() && !batch.is_from_coordinator() {
            true => Err(ProducerError::NoMemory { producer_id: batch.producer_id }),
            false => Ok(()),
        }
    }
}
