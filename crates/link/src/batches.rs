//! Turns the records of a fetch response into the batches of a mirror.

use std::ops::Range;

use chronik_log::batch::{self, BatchError, BatchView, ValidBatch};
use chronik_log::records::{
    OwnedBatch, check_restored, dated_filler, marker_filler, marker_of, restored_from, restored_in_epoch,
};
use chronik_state::ids::{LeaderEpoch, Offset, ProducerId};
use chronik_state::link::{AbortedFilter, BatchKind, SourceBatch};
use chronik_state::partition::compaction::Expiry;
use chronik_state::partition::stream::BatchBounds;

/// A larger batch would not fit into a frame to the followers.
const BATCH_BYTES_MAX: usize = 64 << 20;
const FILLER_OFFSETS_MAX: i64 = i32::MAX as i64;

/// The sound batches at the start of a response.
#[derive(Default)]
pub(crate) struct Batches<'a> {
    valid: Vec<ValidBatch<'a>>,
    /// One for each batch.
    pub(crate) described: Vec<SourceBatch>,
    /// The reason why the next batch cannot be copied.
    pub(crate) fault: Option<String>,
    /// The response has bytes, even if no whole batch.
    pub(crate) has_bytes: bool,
    /// See [`chronik_state::link::Fetched::expiry`].
    pub(crate) expiry: Option<Expiry>,
}

impl<'a> Batches<'a> {
    /// Checks the records that were fetched at `offset`. `aborted` has the first offset and the producer of each aborted transaction.
    pub(crate) fn read(
        records: &'a [u8],
        offset: Offset,
        aborted: Vec<(Offset, ProducerId)>,
        unpacked_bytes_max: usize,
    ) -> Self {
        let (mut read, mut filter) =
            (Batches { has_bytes: !records.is_empty(), ..Batches::default() }, AbortedFilter::new(aborted));
        for parsed in batch::batches(records) {
            let checked = match parsed.and_then(BatchView::verify) {
                // A broker cuts its response at the limit.
                Err(BatchError::Truncated { .. }) => break,
                Err(error) => Err(error.to_string()),
                Ok(batch) if batch.bytes().len() > BATCH_BYTES_MAX => {
                    Err(format!("it has more than {BATCH_BYTES_MAX} bytes"))
                }
                Ok(batch) => describe(&batch, &mut filter, unpacked_bytes_max).map(|described| (batch, described)),
            };
            match checked {
                Ok((batch, described)) => {
                    read.valid.push(batch);
                    read.described.push(described);
                }
                Err(why) => {
                    let offset = read.described.last().map_or(offset, |last| last.offsets.end);
                    read.fault = Some(format!("the source's batch at offset {offset} cannot be copied: {why}"));
                    break;
                }
            }
        }
        read
    }

    /// Returns no batches, for a response whose first message cannot be converted.
    pub(crate) fn unconverted(why: impl std::fmt::Display) -> Self {
        let fault = Some(format!("a message of the source in format 0 or 1 cannot be copied: {why}"));
        Batches { fault, has_bytes: true, ..Batches::default() }
    }

    /// Returns the size of all batches.
    pub(crate) fn bytes(&self) -> usize {
        self.valid.iter().map(|batch| batch.bytes().len()).sum()
    }

    /// Returns the records of a batch from `start_offset` on, as the leader of this epoch stores them.
    pub(crate) fn stored(
        &self,
        index: usize,
        start_offset: Offset,
        leader_epoch: LeaderEpoch,
        unpacked_bytes_max: usize,
    ) -> Result<OwnedBatch, String> {
        let batch = &self.valid[index];
        if start_offset == batch.base_offset() {
            return Ok(restored_in_epoch(batch, leader_epoch));
        }
        restored_from(batch, start_offset, leader_epoch, unpacked_bytes_max.min(BATCH_BYTES_MAX))
            .map_err(|error| format!("the source's batch at offset {start_offset} cannot be copied: {error}"))
    }

    /// Returns the batches that cover offsets without records, with the time of the markers and aborted batches there.
    pub(crate) fn fillers(&self, offsets: Range<Offset>, epoch: LeaderEpoch) -> impl Iterator<Item = OwnedBatch> {
        let later = &self.valid[self.valid.partition_point(|batch| batch.last_offset() < offsets.start)..];
        let covered = later.iter().take_while(|batch| batch.base_offset() < offsets.end);
        let time_ms = covered.clone().map(|batch| batch.max_timestamp()).max().unwrap_or(-1);
        let whole = covered.filter(|batch| batch.is_marker_filler() || !batch.is_compacted());
        let skipped: i64 =
            whole.map(|batch| offsets.end.min(batch.last_offset() + 1) - offsets.start.max(batch.base_offset())).sum();
        let filler = if skipped == offsets.end - offsets.start { marker_filler } else { dated_filler };
        offsets.clone().step_by(FILLER_OFFSETS_MAX as usize).map(move |base_offset| {
            let last_offset = offsets.end.min(base_offset + FILLER_OFFSETS_MAX) - 1;
            filler(BatchBounds { base_offset, last_offset, epoch }, time_ms)
        })
    }
}

fn describe(
    batch: &ValidBatch<'_>,
    filter: &mut AbortedFilter,
    unpacked_bytes_max: usize,
) -> Result<SourceBatch, String> {
    let count = i64::from(batch.last_offset_delta()) + 1;
    let end_offset = batch.base_offset().checked_add(count).ok_or("its offsets overflow")?;
    let kind = match marker_of(batch) {
        Some(marker) if !marker.commit => BatchKind::Abort(marker.producer_id),
        _ if batch.is_control() => BatchKind::Control,
        _ if batch.is_transactional() => BatchKind::Transactional(batch.producer_id()),
        _ => BatchKind::Plain,
    };
    let is_kept = filter.keeps(kind, end_offset - 1) && batch.record_count() > 0;
    if is_kept {
        check_restored(batch, unpacked_bytes_max).map_err(|error| error.to_string())?;
    }
    let is_thinned = i64::from(batch.record_count()) < count && !batch.is_marker_filler();
    Ok(SourceBatch {
        offsets: batch.base_offset()..end_offset,
        leader_epoch: batch.leader_epoch(),
        is_kept,
        is_thinned,
    })
}

#[cfg(test)]
mod tests {
    use chronik_log::records::{BatchBuilder, read};

    use super::*;

    fn three_records() -> Vec<u8> {
        let mut builder = BatchBuilder::new().producer(7, 0, 0);
        [b"a", b"b", b"c"].into_iter().zip(10..).for_each(|(value, time)| builder.record(time, None, Some(value), &[]));
        builder.build().bytes().to_vec()
    }

    #[test]
    fn a_batch_that_begins_before_the_log_end_keeps_its_later_records() {
        let bytes = three_records();
        let stored = Batches::read(&bytes, 1, Vec::new(), 1 << 20).stored(0, 1, 4, 1 << 20).unwrap();
        let batch = BatchView::parse(stored.bytes()).unwrap().verify().unwrap();
        assert_eq!(
            (batch.base_offset(), batch.last_offset(), batch.leader_epoch(), batch.producer_id()),
            (1, 2, 4, -1)
        );
        let records: Vec<_> =
            read(&batch).flatten().map(|record| (record.offset, record.timestamp, record.value)).collect();
        assert_eq!(records, [(1, 11, Some(&b"b"[..])), (2, 12, Some(&b"c"[..]))]);
    }

    #[test]
    fn a_cut_batch_is_no_fault_and_a_damaged_one_names_its_offset() {
        let whole = three_records();
        let fault = |second: &[u8]| {
            let bytes = [&whole, second].concat();
            let read = Batches::read(&bytes, 0, Vec::new(), 1 << 20);
            assert_eq!(read.described.len(), 1);
            read.fault
        };
        assert_eq!(fault(&whole[..whole.len() - 1]), None);
        let mut damaged = whole.clone();
        damaged[70] = !whole[70];
        assert!(fault(&damaged).unwrap().contains("offset 3 cannot be copied: the record batch has checksum"));
    }

    #[test]
    fn a_filler_has_the_time_of_the_batches_that_it_covers() {
        let batch =
            |offset| dated_filler(BatchBounds { base_offset: offset, last_offset: offset, epoch: 0 }, 70 - offset);
        let bytes = [0, 1, 2].map(|offset| batch(offset).bytes().to_vec()).concat();
        let batches = Batches::read(&bytes, 0, Vec::new(), 100);
        let time_of = |offsets| batches.fillers(offsets, 0).next().unwrap().as_valid().max_timestamp();
        assert_eq!([1..3, 3..4].map(time_of), [69, -1]);
    }

    #[test]
    fn only_a_filler_without_compacted_offsets_says_so() {
        let bytes = three_records();
        let batches = Batches::read(&bytes, 0, Vec::new(), 100);
        let says_so = |offsets| batches.fillers(offsets, 0).next().unwrap().as_valid().is_marker_filler();
        assert_eq!([0..3, 1..3, 0..4, 3..4].map(says_so), [true, true, false, false]);
        let of_a_mirror = [marker_filler, dated_filler].map(|filler| {
            let filler = filler(BatchBounds { base_offset: 0, last_offset: 2, epoch: 0 }, 70);
            let batches = Batches::read(filler.bytes(), 0, Vec::new(), 100);
            (batches.described[0].is_thinned, batches.fillers(0..3, 0).next().unwrap().as_valid().is_marker_filler())
        });
        assert_eq!(of_a_mirror, [(false, true), (true, false)]);
    }

    #[test]
    fn fillers_cover_more_offsets_than_one_batch_can() {
        let ends: Vec<_> =
            Batches::default().fillers(5..5 + (1 << 31), 0).map(|batch| batch.as_valid().last_offset()).collect();
        assert_eq!(ends, [3 + (1 << 31), 4 + (1 << 31)]);
    }
}
