//! The batches that a restore writes. They have their original offsets and times, and no producer (ADR 0039).

use std::ops::{ControlFlow, Range};

use chronik_state::ids::{LeaderEpoch, Offset};

use super::builder::put_varint;
use super::reader::take_varint;
use super::walk::Walk;
use super::{OwnedBatch, RecordError, decompress, read_from, thin, unpack};
use crate::batch::{BatchView, COMPRESSION_MASK, HEADER_BYTES, HeaderFields, ValidBatch};

/// Precedes restored batches in a Produce request. Its last byte stands where a batch has its magic, so no other broker accepts it.
pub const RESTORE_PREFIX: &[u8; 17] = b"chronik restore 1";

/// Returns the records of `batch` within `offsets`, in a batch that ends there at the latest. `None` if there are none.
pub fn restored_batch(batch: &BatchView<'_>, offsets: &Range<Offset>) -> Result<Option<OwnedBatch>, RecordError> {
    if batch.last_offset() < offsets.start || batch.base_offset() >= offsets.end {
        return Ok(None);
    }
    if offsets.start <= batch.base_offset() && batch.last_offset() < offsets.end {
        return Ok(Some(OwnedBatch::finish(batch.bytes().to_vec(), &header(batch))));
    }
    let records = decompress(batch, i32::MAX as usize)?;
    let kept = read_from(batch, &records).map(|record| Ok(offsets.contains(&record?.offset)));
    let kept = kept.collect::<Result<Vec<bool>, RecordError>>()?;
    let thinned = thin(batch, &records, None, |index| kept[index]);
    let last_offset_delta = (batch.last_offset().min(offsets.end - 1) - batch.base_offset()) as i32;
    let header = HeaderFields { last_offset_delta, ..header(&thinned.as_valid()) };
    Ok((header.record_count > 0).then(|| OwnedBatch::finish(thinned.bytes().to_vec(), &header)))
}

/// Returns a restored batch as the leader of this epoch stores it.
pub fn restored_in_epoch(batch: &ValidBatch<'_>, leader_epoch: LeaderEpoch) -> OwnedBatch {
    OwnedBatch::finish(batch.bytes().to_vec(), &HeaderFields { leader_epoch, ..header(batch) })
}

/// As [`restored_in_epoch`], for a log that has the offsets before `base_offset` already. The result is not compressed.
pub fn restored_from(
    batch: &ValidBatch<'_>,
    base_offset: Offset,
    leader_epoch: LeaderEpoch,
    unpacked_bytes_max: usize,
) -> Result<OwnedBatch, RecordError> {
    let unpacked = decompress(batch, unpacked_bytes_max)?;
    let (mut records, mut bytes, mut record_count) = (read_from(batch, &unpacked), vec![0; HEADER_BYTES], 0);
    for index in 0..batch.record_count() {
        let (record, encoded) = records.next_encoded().ok_or(RecordError::Malformed { index })?;
        if record.offset >= base_offset {
            put_with_delta(&mut bytes, encoded, record.offset - base_offset).ok_or(RecordError::Malformed { index })?;
            record_count += 1;
        }
    }
    let (header, last_offset_delta) = (header(batch), (batch.last_offset() - base_offset) as i32);
    let attributes = header.attributes & !COMPRESSION_MASK;
    let header = HeaderFields { base_offset, leader_epoch, attributes, last_offset_delta, record_count, ..header };
    Ok(OwnedBatch::finish(bytes, &header))
}

/// Appends a record with another offset delta.
fn put_with_delta(out: &mut Vec<u8>, mut record: &[u8], offset_delta: i64) -> Option<()> {
    take_varint(&mut record)?;
    let mut head = vec![*record.split_off_first()?];
    put_varint(&mut head, take_varint(&mut record)?);
    take_varint(&mut record)?;
    put_varint(&mut head, offset_delta);
    put_varint(out, (head.len() + record.len()) as i64);
    out.extend_from_slice(&head);
    out.extend_from_slice(record);
    Some(())
}

/// Checks that consumers can read a batch, which may have fewer records than offsets.
pub fn check_restored(batch: &BatchView<'_>, unpacked_bytes_max: usize) -> Result<(), RecordError> {
    let (mut next_delta, mut misplaced) = (0, None);
    let mut walk = Walk::new(batch, |seen| {
        if !(next_delta..=i64::from(batch.last_offset_delta())).contains(&seen.offset_delta) {
            misplaced.get_or_insert(seen.index);
        }
        next_delta = seen.offset_delta.saturating_add(1);
    })
    .with_gaps();
    unpack::pieces(batch, unpacked_bytes_max, |piece| walk.feed(piece).map(ControlFlow::Continue))?;
    walk.finish()?;
    misplaced.map_or(Ok(()), |index| Err(RecordError::Malformed { index }))
}

fn header(batch: &BatchView<'_>) -> HeaderFields {
    HeaderFields {
        base_offset: batch.base_offset(),
        leader_epoch: -1,
        // Without the old delete horizon, consumers get the whole of `delete.retention.ms` to see a tombstone.
        attributes: batch.attributes() & !(HeaderFields::TRANSACTIONAL | HeaderFields::DELETE_HORIZON),
        last_offset_delta: batch.last_offset_delta(),
        base_timestamp: batch.base_timestamp(),
        max_timestamp: batch.max_timestamp(),
        producer_id: -1,
        producer_epoch: -1,
        base_sequence: -1,
        record_count: batch.record_count(),
    }
}
