//! The batches that follow a refused one on the same connection.
//!
//! A client pipelines its batches, so those behind a refused one are out of order. At that error librdkafka raises its epoch for all
//! partitions, and its retries of unacknowledged batches are then stored a second time. So these batches get the earlier, retriable
//! error, but each only once: a client that has given up the first batch has to learn of its gap.

use alloc::collections::BTreeMap;

use crate::ids::{LogId, ProducerEpoch, ProducerId};

/// The node keeps a refusal at least until it has refused so many other pairs of a partition and a producer on the connection.
const REFUSALS_KEPT: usize = 1024;

/// The place of a batch among those of its producer in a partition.
#[derive(Debug, Clone, Copy)]
pub struct BatchPlace {
    pub log: LogId,
    pub producer_id: ProducerId,
    pub producer_epoch: ProducerEpoch,
    pub first_sequence: i32,
}

/// The last retriable refusal of each producer and partition on one connection. An accepted batch leaves it, and so costs nothing.
#[derive(Debug)]
pub struct Refusals<Error> {
    newer: ByProducer<Error>,
    /// The node moves the refusals here when `newer` is full, because the client may still have batches in flight behind them.
    older: ByProducer<Error>,
}

type ByProducer<Error> = BTreeMap<(LogId, ProducerId), (ProducerEpoch, i32, Error)>;

impl<Error> Default for Refusals<Error> {
    fn default() -> Self {
        Refusals { newer: BTreeMap::new(), older: BTreeMap::new() }
    }
}

impl<Error: Copy> Refusals<Error> {
    /// Notes a batch that the client is to send again.
    pub fn note(&mut self, batch: BatchPlace, error: Error) {
        let key = (batch.log, batch.producer_id);
        if self.newer.len() == REFUSALS_KEPT && !self.newer.contains_key(&key) {
            self.older = core::mem::take(&mut self.newer);
        }
        self.newer.insert(key, (batch.producer_epoch, batch.first_sequence, error));
    }

    /// Returns the error for a batch that is out of order, if it has followed a refused one.
    pub fn follow(&mut self, batch: BatchPlace) -> Option<Error> {
        let key = (batch.log, batch.producer_id);
        let (epoch, sequence, error) = self.newer.get_mut(&key).or_else(|| self.older.get_mut(&key))?;
        // After `i32::MAX` comes 0.
        let distance = batch.first_sequence.wrapping_sub(*sequence) & i32::MAX;
        (*epoch == batch.producer_epoch && (1..=i32::MAX / 2).contains(&distance)).then(|| {
            *sequence = batch.first_sequence;
            *error
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::TopicId;

    fn at(first_sequence: i32) -> BatchPlace {
        BatchPlace {
            log: LogId { topic: TopicId([1; 16]), partition: 0 },
            producer_id: 7,
            producer_epoch: 0,
            first_sequence,
        }
    }

    #[test]
    fn each_later_batch_of_the_epoch_shares_the_error_once() {
        let mut refusals = Refusals::default();
        assert_eq!(refusals.follow(at(20)), None);
        refusals.note(at(10), "full");
        assert_eq!(refusals.follow(BatchPlace { producer_epoch: 1, ..at(20) }), None);
        assert_eq!(refusals.follow(BatchPlace { producer_id: 8, ..at(20) }), None);
        assert_eq!(
            [5, 20, 30, 20, 30].map(|sequence| refusals.follow(at(sequence))),
            [None, Some("full"), Some("full"), None, None]
        );
        refusals.note(at(i32::MAX - 1), "not the leader");
        assert_eq!(refusals.follow(at(3)), Some("not the leader"));
    }

    #[test]
    fn a_connection_keeps_a_bounded_number_and_the_newest() {
        let mut refusals = Refusals::default();
        let kept = REFUSALS_KEPT as i64;
        for producer_id in 0..4 * kept {
            refusals.note(BatchPlace { producer_id, ..at(0) }, ());
            if producer_id >= kept {
                assert_eq!(refusals.follow(BatchPlace { producer_id: producer_id - kept, ..at(1) }), Some(()));
            }
            assert!(refusals.newer.len() + refusals.older.len() <= 2 * REFUSALS_KEPT);
        }
    }
}
