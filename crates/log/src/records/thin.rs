//! The batches that compaction writes: batches with fewer records, bare headers, and fillers (ADR 0028).

use chronik_state::ids::{Offset, TimestampMs};
use chronik_state::partition::stream::BatchBounds;

use super::builder::{OwnedBatch, put_varint};
use super::reader::{Record, read_from, take_varint};
use super::rebuild::{Codec, Writer};
use crate::batch::{BatchView, Compression, HEADER_BYTES, HeaderFields};

/// Compression levels of rewritten batches: the defaults of Kafka's producers.
const GZIP_LEVEL: u32 = 6;
const ZSTD_LEVEL: i32 = 3;

/// Returns a batch without records and without a producer that covers these offsets.
pub fn filler(bounds: BatchBounds) -> OwnedBatch {
    OwnedBatch::finish(vec![0; HEADER_BYTES], &empty_header(bounds))
}

/// Returns a filler for markers or aborted records up to this time. Retention keeps its segment as long as it would keep theirs.
pub fn dated_filler(bounds: BatchBounds, max_timestamp: TimestampMs) -> OwnedBatch {
    OwnedBatch::finish(vec![0; HEADER_BYTES], &HeaderFields { max_timestamp, ..empty_header(bounds) })
}

/// As [`dated_filler`], for offsets that never had a record for consumers. Its base timestamp tells it from one for compacted records.
pub fn marker_filler(bounds: BatchBounds, max_timestamp: TimestampMs) -> OwnedBatch {
    let header = HeaderFields { base_timestamp: max_timestamp, max_timestamp, ..empty_header(bounds) };
    OwnedBatch::finish(vec![0; HEADER_BYTES], &header)
}

/// Makes a filler at the start of `batches` begin at `offset`, where the log of a follower ends.
pub fn trim_filler(batches: &mut [u8], offset: Offset) {
    let Ok(first) = BatchView::parse(batches) else { return };
    if first.is_filler() && first.base_offset() < offset && offset <= first.last_offset() {
        let header = empty_header(BatchBounds { base_offset: offset, ..first.bounds() });
        let (base_timestamp, max_timestamp) = (first.base_timestamp(), first.max_timestamp());
        HeaderFields { base_timestamp, max_timestamp, ..header }.write(&mut batches[..HEADER_BYTES]);
    }
}

/// Returns the batch without its records. It belongs to no transaction, so it needs no marker.
pub(crate) fn header_of(batch: &BatchView<'_>) -> OwnedBatch {
    OwnedBatch::finish(vec![0; HEADER_BYTES], &producer_header(batch))
}

/// Returns the batch with those of its decompressed `records` whose index `keeps` accepts.
/// Offsets, sequences, timestamps and the codec stay. The records must be well-formed.
///
/// A data batch with a horizon is committed, and leaves its transaction: another replica may remove the tombstones and the marker first.
pub(crate) fn thin(
    batch: &BatchView<'_>,
    records: &[u8],
    horizon_ms: Option<TimestampMs>,
    keeps: impl Fn(usize) -> bool,
) -> OwnedBatch {
    let attributes = match horizon_ms {
        None => batch.attributes(),
        Some(_) if batch.is_control() => batch.attributes() | HeaderFields::DELETE_HORIZON,
        Some(_) => (batch.attributes() & !HeaderFields::TRANSACTIONAL) | HeaderFields::DELETE_HORIZON,
    };
    let mut header = HeaderFields {
        attributes,
        base_timestamp: horizon_ms.unwrap_or(batch.base_timestamp()),
        ..producer_header(batch)
    };
    let shift_ms = batch.base_timestamp().wrapping_sub(header.base_timestamp);
    let mut bytes = Vec::with_capacity(batch.bytes().len());
    bytes.resize(HEADER_BYTES, 0);
    let mut reader = read_from(batch, records);
    for index in 0.. {
        let Some((Record { timestamp, .. }, encoded)) = reader.next_encoded() else { break };
        if keeps(index) {
            header.record_count += 1;
            header.max_timestamp = header.max_timestamp.max(timestamp);
            put_shifted(&mut bytes, encoded, shift_ms).expect("the record was just read");
        }
    }
    let codec = match batch.compression() {
        Ok(Compression::Gzip) => Codec::Gzip(GZIP_LEVEL),
        Ok(Compression::Snappy) => Codec::Snappy,
        Ok(Compression::Lz4) => Codec::Lz4,
        Ok(Compression::Zstd) => Codec::Zstd(ZSTD_LEVEL),
        Ok(Compression::None) | Err(_) => return OwnedBatch::finish(bytes, &header),
    };
    let mut writer = Writer::new(codec, vec![0; HEADER_BYTES]);
    // The LZ4 encoder takes its block size from the first write, and consumers allocate a whole block.
    bytes[HEADER_BYTES..].chunks(64 << 10).for_each(|piece| writer.write_all(piece));
    OwnedBatch::finish(writer.finish(), &header)
}

/// Appends a record whose timestamp delta grows by `shift_ms`.
fn put_shifted(out: &mut Vec<u8>, mut record: &[u8], shift_ms: i64) -> Option<()> {
    if shift_ms != 0 {
        take_varint(&mut record)?;
        let mut head = vec![*record.split_off_first()?];
        put_varint(&mut head, take_varint(&mut record)?.wrapping_add(shift_ms));
        put_varint(out, (head.len() + record.len()) as i64);
        out.extend_from_slice(&head);
    }
    out.extend_from_slice(record);
    Some(())
}

fn producer_header(batch: &BatchView<'_>) -> HeaderFields {
    HeaderFields {
        producer_id: batch.producer_id(),
        producer_epoch: batch.producer_epoch(),
        base_sequence: batch.base_sequence(),
        ..empty_header(batch.bounds())
    }
}

/// It has no timestamp, so that a search by time passes over it.
fn empty_header(bounds: BatchBounds) -> HeaderFields {
    HeaderFields {
        base_offset: bounds.base_offset,
        leader_epoch: bounds.epoch,
        attributes: 0,
        last_offset_delta: i32::try_from(bounds.last_offset - bounds.base_offset)
            .expect("a batch spans at most 31 bits"),
        base_timestamp: -1,
        max_timestamp: -1,
        producer_id: -1,
        producer_epoch: -1,
        base_sequence: -1,
        record_count: 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_trimmed_filler_keeps_its_kind_and_its_time() {
        let trimmed = [marker_filler, dated_filler].map(|filler| {
            let mut bytes = filler(BatchBounds { base_offset: 0, last_offset: 4, epoch: 0 }, 70).bytes().to_vec();
            trim_filler(&mut bytes, 2);
            let batch = BatchView::parse(&bytes).unwrap();
            (batch.base_offset(), batch.is_marker_filler(), batch.filler_time())
        });
        assert_eq!(trimmed, [(2, true, Some(70)), (2, false, Some(70))]);
    }
}
