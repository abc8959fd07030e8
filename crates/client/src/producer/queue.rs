//! The batches of one partition, in their order: decides what is sent next, and when something is sent again. Does no I/O.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::Instant;

use crate::backoff::Backoff;

/// Batches that a broker remembers of an idempotent producer.
const BURST_BATCHES_MAX: usize = 5;

#[derive(Debug)]
pub(super) struct Waiting {
    pub(super) bytes: Bytes,
    pub(super) records: i32,
    pub(super) first_place: u64,
}

#[derive(Debug, Default)]
pub(super) struct Queue {
    batches: VecDeque<Waiting>,
    bytes: usize,
    next_sequence: i32,
    is_in_flight: bool,
    /// Whether the last batch that was sent was acknowledged.
    is_proven: bool,
    backoff: Backoff,
}

impl Queue {
    pub(super) fn push(&mut self, batch: Waiting) {
        self.bytes += batch.bytes.len();
        self.batches.push_back(batch);
    }

    /// Returns the sequence number of the next batch, which has so many records. Numbers go on from 0 after the last.
    pub(super) fn take_sequence(&mut self, records: i32) -> i32 {
        let sequence = self.next_sequence;
        self.next_sequence = ((i64::from(sequence) + i64::from(records)) % (1 << 31)) as i32;
        sequence
    }

    pub(super) fn is_empty(&self) -> bool {
        self.batches.is_empty()
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn first_place(&self) -> Option<u64> {
        self.batches.front().map(|batch| batch.first_place)
    }

    /// Whether there is something to send now.
    pub(super) fn is_due(&self, now: Instant) -> bool {
        !self.is_in_flight && !self.is_empty() && self.backoff.is_due(now)
    }

    /// When the partition is tried again, if it waits for that.
    pub(super) fn retry_at(&self) -> Option<Instant> {
        self.backoff.retry_at().filter(|_| !self.is_in_flight)
    }

    /// Returns the batches of the next burst, which stay here until they are acknowledged.
    ///
    /// One alone after the begin and after a failure: a broker that knows nothing of the producer takes any batch for its
    /// first. And one alone if the producer is not idempotent, since a second one could overtake a first that failed.
    pub(super) fn begin(&mut self, is_idempotent: bool) -> Vec<Bytes> {
        self.is_in_flight = true;
        let count = if is_idempotent && self.is_proven { BURST_BATCHES_MAX } else { 1 };
        self.batches.iter().take(count).map(|batch| batch.bytes.clone()).collect()
    }

    /// The burst is over.
    pub(super) fn end(&mut self) {
        self.is_in_flight = false;
    }

    /// Drops the first batch, and returns how many records it had.
    pub(super) fn acknowledge(&mut self) -> i32 {
        let batch = self.batches.pop_front().expect("only what was sent is acknowledged");
        self.bytes -= batch.bytes.len();
        self.is_proven = true;
        self.backoff.succeed();
        batch.records
    }

    /// Counts the failures from the time at which the failed batch was sent.
    pub(super) fn backdate(&mut self, sent_at: Instant) {
        self.backoff.backdate(sent_at);
    }

    /// Returns how much of `limit` the failures have left.
    pub(super) fn time_left(&self, now: Instant, limit: Duration) -> Duration {
        self.backoff.time_left(now, limit)
    }

    /// Decides when the first batch is sent again. False once failures have gone on for longer than `limit`.
    pub(super) fn fail(&mut self, now: Instant, limit: Duration) -> bool {
        self.is_proven = false;
        self.backoff.fail(now) < limit
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMIT: Duration = Duration::from_secs(30);

    fn queue(batches: u64) -> Queue {
        let mut queue = Queue::default();
        for number in 0..batches {
            let bytes = Bytes::from(vec![number as u8; 10]);
            queue.push(Waiting { bytes, records: 2, first_place: number * 2 });
        }
        queue
    }

    fn numbers(burst: Vec<Bytes>) -> Vec<u8> {
        burst.iter().map(|bytes| bytes[0]).collect()
    }

    #[test]
    fn bursts_grow_after_the_first_acknowledgement() {
        let (mut queue, now) = (queue(8), Instant::now());
        assert_eq!(numbers(queue.begin(true)), [0]);
        assert!(!queue.is_due(now), "in flight");
        queue.end();
        assert_eq!((queue.acknowledge(), queue.first_place(), queue.bytes()), (2, Some(2), 70));
        assert_eq!(numbers(queue.begin(true)), [1, 2, 3, 4, 5]);
        queue.end();
        assert_eq!(numbers(queue.begin(false)), [1], "without idempotence a batch could overtake another");
    }

    #[test]
    fn a_failure_sends_the_same_batches_again_one_by_one() {
        let (mut queue, now) = (queue(3), Instant::now());
        queue.begin(true);
        queue.end();
        queue.acknowledge();
        queue.begin(true);
        queue.end();
        assert!(queue.fail(now, LIMIT));
        let retry_at = queue.retry_at().expect("it waits");
        assert!(!queue.is_due(now) && queue.is_due(retry_at));
        assert_eq!(numbers(queue.begin(true)), [1]);
        queue.end();
        queue.acknowledge();
        assert_eq!(queue.retry_at(), None);
        assert_eq!(numbers(queue.begin(true)), [2]);
    }

    #[test]
    fn failures_come_to_an_end() {
        let (mut queue, start) = (queue(1), Instant::now());
        assert!(queue.fail(start, LIMIT));
        assert!(queue.fail(start + LIMIT / 2, LIMIT));
        assert!(!queue.fail(start + LIMIT, LIMIT));
    }

    #[test]
    fn sequences_count_records_and_begin_anew_after_the_last() {
        let mut queue = Queue::default();
        assert_eq!([queue.take_sequence(3), queue.take_sequence(1), queue.take_sequence(5)], [0, 3, 4]);
        queue.next_sequence = i32::MAX - 1;
        // Kafka's `DefaultRecordBatch.incrementSequence`.
        assert_eq!([queue.take_sequence(5), queue.take_sequence(1)], [i32::MAX - 1, 3]);
    }
}
