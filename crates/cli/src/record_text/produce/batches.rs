//! Puts records into batches: by the partition of their key, up to a size, and no longer than a moment.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use chronik_client::producer::Outgoing;
use chronik_client::records::{BatchBuilder, Compression, Record, partition_of_key};
use tokio::sync::mpsc::Sender;

/// An input without records for so long is taken for a pause: what there is goes out.
const PAUSE: Duration = Duration::from_millis(5);
/// How long a record waits for its batch to fill, if others keep coming.
const WAIT_MAX: Duration = Duration::from_millis(100);
/// Unfinished batches of all partitions together take this much memory, in bytes.
const UNFINISHED_BYTES_MAX: usize = 24 << 20;

/// The producer has stopped.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Closed;

pub(crate) struct Batches {
    partitions: Vec<Unfinished>,
    /// The place of the first record and the partition of each batch that has records.
    begun: BTreeSet<(u64, usize)>,
    compression: Compression,
    bytes_max: usize,
    /// The partition for records without a key, until its batch is full.
    sticky: usize,
    unfinished_bytes: usize,
    oldest: Option<Instant>,
    out: Sender<Outgoing>,
}

#[derive(Default)]
struct Unfinished {
    builder: BatchBuilder,
    first_place: u64,
}

impl Unfinished {
    /// Whether the record fits. An empty batch takes a record of any length.
    fn has_room(&self, record: &Record<'_>, bytes_max: usize) -> bool {
        self.builder.is_empty() || self.builder.bytes() + BatchBuilder::bytes_of(record) <= bytes_max
    }
}

impl Batches {
    /// Batches for a topic with so many partitions, each up to `bytes_max` before it is compressed. Records without a key
    /// go to partition `sticky` first.
    pub(crate) fn new(
        partitions: usize,
        compression: Compression,
        bytes_max: usize,
        sticky: usize,
        out: Sender<Outgoing>,
    ) -> Batches {
        Batches {
            partitions: (0..partitions).map(|_| Unfinished::default()).collect(),
            begun: BTreeSet::new(),
            compression,
            bytes_max,
            sticky: sticky % partitions,
            unfinished_bytes: 0,
            oldest: None,
            out,
        }
    }

    /// Adds the record that stands at `place` in the input, after all that were added before.
    pub(super) fn add(&mut self, record: &Record<'_>, partition: Option<usize>, place: u64) -> Result<(), Closed> {
        if self.unfinished_bytes > UNFINISHED_BYTES_MAX {
            self.flush(place)?;
        }
        let chosen = partition.or_else(|| Some(partition_of_key(record.key?, self.partitions.len())));
        let mut partition = chosen.unwrap_or(self.sticky);
        while !self.partitions[partition].has_room(record, self.bytes_max) {
            self.seal(partition, place)?;
            partition = chosen.unwrap_or(self.sticky);
        }
        let unfinished = &mut self.partitions[partition];
        if unfinished.builder.is_empty() {
            unfinished.first_place = place;
            self.begun.insert((place, partition));
        }
        let before = unfinished.builder.bytes();
        unfinished.builder.push(record);
        self.unfinished_bytes += unfinished.builder.bytes() - before;
        self.oldest.get_or_insert_with(Instant::now);
        Ok(())
    }

    /// Sends everything; the next record will stand at `next_place`.
    pub(super) fn flush(&mut self, next_place: u64) -> Result<(), Closed> {
        while let Some(&(_, partition)) = self.begun.first() {
            self.seal(partition, next_place)?;
        }
        Ok(())
    }

    /// Sends everything if records have waited long enough, or no more come for a moment. `is_ready` says whether they do.
    pub(super) fn linger(&mut self, next_place: u64, is_ready: impl FnOnce(Duration) -> bool) -> Result<(), Closed> {
        let Some(oldest) = self.oldest else { return Ok(()) };
        if oldest.elapsed() >= WAIT_MAX || !is_ready(PAUSE) { self.flush(next_place) } else { Ok(()) }
    }

    fn seal(&mut self, partition: usize, next_place: u64) -> Result<(), Closed> {
        let unfinished = &mut self.partitions[partition];
        self.unfinished_bytes -= unfinished.builder.bytes() - chronik_client::records::HEADER_BYTES;
        let (batch, first_place) = (unfinished.builder.seal(self.compression), unfinished.first_place);
        if partition == self.sticky {
            self.sticky = (partition + 1) % self.partitions.len();
        }
        self.begun.remove(&(first_place, partition));
        let first_of_others = self.begun.first().map(|(place, _)| *place);
        if first_of_others.is_none() {
            self.oldest = None;
        }
        let handed_over = first_of_others.unwrap_or(next_place);
        let outgoing = Outgoing { partition: partition as i32, batch, first_place, handed_over };
        self.out.blocking_send(outgoing).map_err(|_| Closed)
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::mpsc::{Receiver, channel};

    use super::*;

    fn batches(partitions: usize, bytes_max: usize) -> (Batches, Receiver<Outgoing>) {
        let (sender, receiver) = channel(1000);
        (Batches::new(partitions, Compression::None, bytes_max, 0, sender), receiver)
    }

    /// Partition, records, first place and what was handed over, of each batch.
    fn sent(receiver: &mut Receiver<Outgoing>) -> Vec<(i32, i32, u64, u64)> {
        let batch = |sent: Outgoing| (sent.partition, sent.batch.count(), sent.first_place, sent.handed_over);
        std::iter::from_fn(|| receiver.try_recv().ok()).map(batch).collect()
    }

    fn record<'a>(key: Option<&'a [u8]>, value: &'a [u8]) -> Record<'a> {
        Record { key, value: Some(value), ..Record::default() }
    }

    #[test]
    fn keys_choose_the_partition_and_others_fill_batches() {
        let (mut batches, mut receiver) = batches(10, 400);
        for place in 0..6 {
            batches.add(&record(None, &[0; 100]), None, place).unwrap();
        }
        batches.add(&record(Some(b"abc"), b""), None, 6).unwrap();
        batches.add(&record(Some(b"abc"), b""), Some(9), 7).unwrap();
        batches.flush(8).unwrap();
        assert_eq!(sent(&mut receiver), [(0, 2, 0, 2), (1, 2, 2, 4), (2, 2, 4, 6), (7, 1, 6, 7), (9, 1, 7, 8)]);
    }

    #[test]
    fn a_record_that_is_too_large_for_any_batch_goes_alone() {
        let (mut batches, mut receiver) = batches(1, 400);
        for (place, length) in [(0, 10), (1, 5000), (2, 10)] {
            batches.add(&record(None, &vec![0; length]), None, place).unwrap();
        }
        batches.flush(3).unwrap();
        assert_eq!(sent(&mut receiver), [(0, 1, 0, 1), (0, 1, 1, 2), (0, 1, 2, 3)]);
    }

    #[test]
    fn memory_is_bounded_over_all_partitions() {
        let (mut batches, mut receiver) = batches(100, 1 << 20);
        for place in 0..200 {
            batches.add(&record(None, &[0; 400 << 10]), Some(place % 100), place as u64).unwrap();
        }
        assert!(batches.unfinished_bytes <= UNFINISHED_BYTES_MAX + (1 << 20));
        batches.flush(200).unwrap();
        assert_eq!(batches.unfinished_bytes, 0);
        assert_eq!(sent(&mut receiver).iter().map(|batch| batch.1).sum::<i32>(), 200);
    }

    /// Work that grows with the square of these partitions would take many minutes.
    #[test]
    fn a_wide_topic_is_flushed_in_the_order_of_the_input() {
        const PARTITIONS: usize = 100_000;
        let (sender, mut receiver) = channel(PARTITIONS);
        let mut batches = Batches::new(PARTITIONS, Compression::None, 400, 0, sender);
        for place in 0..PARTITIONS {
            batches.add(&record(None, b"v"), Some(PARTITIONS - 1 - place), place as u64).unwrap();
        }
        batches.flush(PARTITIONS as u64).unwrap();
        assert!(sent(&mut receiver).iter().map(|batch| batch.3).eq(1..=PARTITIONS as u64));
    }

    #[test]
    fn a_pause_in_the_input_sends_what_there_is() {
        let (mut batches, mut receiver) = batches(1, 400);
        batches.linger(0, |_| panic!("there is nothing to send")).unwrap();
        batches.add(&record(None, b""), None, 0).unwrap();
        batches.linger(1, |_| true).unwrap();
        assert!(sent(&mut receiver).is_empty(), "more is there already");
        batches.linger(1, |_| false).unwrap();
        assert_eq!(sent(&mut receiver), [(0, 1, 0, 1)]);
        drop(receiver);
        batches.add(&record(None, b""), None, 1).unwrap();
        assert_eq!(batches.flush(2), Err(Closed));
    }
}
