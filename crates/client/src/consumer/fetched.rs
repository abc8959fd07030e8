//! Records as a leader sent them: whole batches, of which the consumer may not have asked for all.

use std::collections::HashSet;
use std::ops::ControlFlow;
use std::sync::Arc;

use bytes::Bytes;

use crate::records::{Batch, BatchError, Batches, Record, modernize};

/// Batches of one partition.
#[derive(Clone, Debug)]
pub struct Fetched {
    pub topic: Arc<str>,
    pub partition: i32,
    /// Offset of the record after these.
    pub next: i64,
    /// Records before this offset were not asked for.
    pub(super) from: i64,
    /// Nor were these.
    pub(super) until: Option<i64>,
    pub(super) records: Bytes,
    /// Producer and first offset of transactions that were aborted.
    pub(super) aborted: Vec<(i64, i64)>,
}

impl Fetched {
    /// Returns whether the marker of a transaction has one of the offsets that were asked for.
    pub fn has_marker(&self) -> bool {
        let asked = self.from..self.next;
        Batches::new(&self.records).flatten().any(|batch| batch.is_control() && asked.contains(&batch.base_offset()))
    }

    /// Calls `each` with every record, in order, until it breaks. Markers and records of aborted transactions are left
    /// out. Unpacks one batch at a time.
    pub fn visit(&self, mut each: impl FnMut(&Record<'_>) -> ControlFlow<()>) -> Result<(), BatchError> {
        let mut aborted = Aborted::new(&self.aborted);
        // An old message is left only if the cursor has failed to convert it. This returns the reason.
        let batches = modernize(&self.records)?;
        for batch in Batches::new(&batches) {
            let batch = batch?;
            if aborted.contains(&batch)? || batch.is_control() {
                continue;
            }
            let unpacked = batch.unpack()?;
            for record in batch.records(&unpacked) {
                let record = record?;
                if record.offset < self.from {
                    continue;
                }
                if self.until.is_some_and(|until| record.offset >= until) || each(&record).is_break() {
                    return Ok(());
                }
            }
        }
        Ok(())
    }
}

/// The aborted transactions that reach into the batch at hand.
#[derive(Debug)]
pub struct Aborted {
    /// By first offset, the last one first.
    later: Vec<(i64, i64)>,
    producers: HashSet<i64>,
}

impl Aborted {
    /// Takes the producer and the first offset of each transaction in a response.
    pub fn new(transactions: &[(i64, i64)]) -> Aborted {
        let mut later = transactions.to_vec();
        later.sort_by_key(|(_, first_offset)| std::cmp::Reverse(*first_offset));
        Aborted { later, producers: HashSet::new() }
    }

    /// Whether the batch belongs to an aborted transaction. Batches come in order.
    pub fn contains(&mut self, batch: &Batch<'_>) -> Result<bool, BatchError> {
        while let Some((producer, _)) = self.later.pop_if(|(_, first_offset)| *first_offset < batch.next_offset()) {
            self.producers.insert(producer);
        }
        if !batch.is_transactional() || !self.producers.contains(&batch.producer_id()) {
            return Ok(false);
        }
        if batch.is_control() && ends_in_abort(batch)? {
            self.producers.remove(&batch.producer_id());
        }
        Ok(true)
    }
}

/// A marker is a record whose key holds a version and, as a second `int16`, 0 for an abort.
fn ends_in_abort(batch: &Batch<'_>) -> Result<bool, BatchError> {
    let unpacked = batch.unpack()?;
    let marker = batch.records(&unpacked).next().transpose()?;
    Ok(marker.and_then(|marker| marker.key?.get(2..4)).is_some_and(|kind| kind == [0, 0]))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::records::{BatchBuilder, Compression};

    const TRANSACTIONAL: u8 = 1 << 4;
    const CONTROL: u8 = 1 << 5;

    /// A batch with one record at this offset.
    fn batch(offset: i64, producer: i64, attributes: u8, key: &[u8]) -> Vec<u8> {
        let mut builder = BatchBuilder::default();
        builder.push(&Record { key: Some(key), ..Record::default() });
        let mut bytes = builder.seal(Compression::None).finish(producer, 0, 0);
        bytes[..8].copy_from_slice(&offset.to_be_bytes());
        bytes[22] |= attributes;
        let checksum = crc32c::crc32c(&bytes[21..]).to_be_bytes();
        bytes[17..21].copy_from_slice(&checksum);
        bytes
    }

    fn offsets(batches: &[Vec<u8>], aborted: &[(i64, i64)], from: i64, until: Option<i64>) -> Vec<i64> {
        let records = batches.concat().into();
        let fetched =
            Fetched { topic: "t".into(), partition: 0, next: 0, from, until, records, aborted: aborted.to_vec() };
        let mut found = Vec::new();
        fetched
            .visit(|record| {
                found.push(record.offset);
                ControlFlow::Continue(())
            })
            .unwrap();
        found
    }

    #[test]
    fn only_what_was_asked_for_is_visited() {
        let batches: Vec<_> = (0..6).map(|offset| batch(offset, -1, 0, b"k")).collect();
        assert_eq!(offsets(&batches, &[], 2, Some(5)), [2, 3, 4]);
        assert_eq!(offsets(&batches, &[], 4, None), [4, 5]);
    }

    #[test]
    fn records_of_aborted_transactions_and_markers_are_left_out() {
        let (abort, commit): (&[u8], &[u8]) = (&[0, 0, 0, 0], &[0, 0, 0, 1]);
        let batches = [
            batch(0, 7, TRANSACTIONAL, b"aborted"),
            batch(1, 8, TRANSACTIONAL, b"committed"),
            batch(2, 7, TRANSACTIONAL | CONTROL, abort),
            batch(3, 7, TRANSACTIONAL, b"committed"),
            batch(4, 8, TRANSACTIONAL | CONTROL, commit),
            batch(5, 7, TRANSACTIONAL | CONTROL, commit),
            batch(6, -1, 0, b"plain"),
            batch(7, 7, TRANSACTIONAL, b"aborted"),
        ];
        assert_eq!(offsets(&batches, &[(7, 7), (7, 0)], 0, None), [1, 3, 6]);
        assert_eq!(offsets(&batches, &[], 0, None), [0, 1, 3, 6, 7], "without a list only markers are left out");
    }
}
