use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::{Index, select};
use proptest::{option, test_runner};

use super::*;
use crate::records::Batches;

const APPEND_TIME_MS: i64 = 77;

/// Offset, timestamp, key and value.
type Row = (i64, i64, Option<Vec<u8>>, Option<Vec<u8>>);

fn message(magic: u8, attributes: u8, (offset, timestamp_ms, key, value): &Row) -> Vec<u8> {
    let mut body = vec![magic, attributes];
    if magic == 1 {
        body.extend(timestamp_ms.to_be_bytes());
    }
    for field in [key, value] {
        body.extend(field.as_ref().map_or(-1, |bytes| bytes.len() as i32).to_be_bytes());
        body.extend_from_slice(field.as_deref().unwrap_or_default());
    }
    let (length, checksum) = (body.len() as i32 + 4, crc32fast::hash(&body));
    [&offset.to_be_bytes()[..], &length.to_be_bytes()[..], &checksum.to_be_bytes()[..], &body[..]].concat()
}

fn wrapper(magic: u8, codec: Compression, flags: u8, offset: i64, inner: &[u8]) -> Vec<u8> {
    let mut packed = codec.compress(inner, Vec::new());
    if (magic, codec) == (0, Compression::Lz4) {
        packed[6] = (twox_hash::XxHash32::oneshot(0, &packed[..6]) >> 8) as u8;
    }
    message(magic, codec as u8 | flags, &(offset, APPEND_TIME_MS, None, Some(packed)))
}

fn read(response: &[u8]) -> Result<Vec<Row>, BatchError> {
    let (batches, mut rows) = (modernize(&Bytes::copy_from_slice(response))?, Vec::<Row>::new());
    for batch in Batches::new(&batches) {
        let batch = batch?;
        let unpacked = batch.unpack()?;
        for record in batch.records(&unpacked) {
            let Record { offset, timestamp_ms, key, value, .. } = record?;
            rows.push((offset, timestamp_ms, key.map(Vec::from), value.map(Vec::from)));
        }
        assert_eq!(rows.last().map(|row| row.0.saturating_add(1)), Some(batch.next_offset()));
    }
    Ok(rows)
}

/// A compacted log in both formats and all codecs, with the records that a consumer sees in it.
fn logs() -> impl Strategy<Value = (Vec<u8>, Vec<Row>)> {
    let field = || option::of(vec(any::<u8>(), 0..40));
    let records = vec((1..1000_i64, -1..i64::MAX, field(), field()), 1..6);
    let sets = vec((0..2_u8, select(Compression::ALL[..4].to_vec()), any::<bool>(), records), 1..6);
    (-1..1_i64 << 40, sets).prop_map(|(mut offset, sets)| {
        let (mut log, mut rows) = (Vec::<u8>::new(), Vec::<Row>::new());
        for (magic, codec, has_append_time, records) in sets {
            let (is_wrapped, mut inner) = (codec != Compression::None, Vec::<u8>::new());
            let flags = if has_append_time && magic == 1 { LOG_APPEND_TIME as u8 } else { 0 };
            let base_offset = if is_wrapped && magic == 1 { offset + 1 } else { 0 };
            for (step, timestamp_ms, key, value) in records {
                offset += step;
                let stored: Row = (offset - base_offset, timestamp_ms, key, value);
                inner.extend(message(magic, if is_wrapped { 0 } else { flags }, &stored));
                let seen_ms = if is_wrapped && flags != 0 { APPEND_TIME_MS } else { timestamp_ms };
                rows.push((offset, if magic == 0 { -1 } else { seen_ms }, stored.2, stored.3));
            }
            log.extend(if is_wrapped { wrapper(magic, codec, flags, offset, &inner) } else { inner });
        }
        (log, rows)
    })
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: test_runner::RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn records_keep_their_offsets_times_and_bytes((log, rows) in logs(), cut in any::<Index>()) {
        prop_assert!(rows.starts_with(&read(&log[..cut.index(log.len())]).unwrap()));
        prop_assert_eq!(read(&log).unwrap(), rows);
    }

    #[test]
    fn damage_is_an_error_and_never_panics((mut log, _) in logs(), at in any::<Index>(), flip in 1..=255_u8) {
        let end = entries(&log).next().unwrap().len();
        let at = at.index(end);
        log[at] ^= flip;
        prop_assert!(read(&log).is_err() || at < LENGTH_PREFIX_BYTES);
        let checksum = crc32fast::hash(&log[MAGIC_AT..end]);
        log[LENGTH_PREFIX_BYTES..MAGIC_AT].copy_from_slice(&checksum.to_be_bytes());
        let _ = read(&log);
        let _ = read(&wrapper(1, Compression::Snappy, 0, i64::MAX, &log));
    }
}

#[test]
fn batches_stay_as_they_are_and_a_damaged_message_ends_the_response() {
    let mut builder = BatchBuilder::default();
    builder.push(&Record::default());
    let batch = builder.seal(Compression::None).finish(7, 0, 0);
    let (sound, mut damaged) = (message(1, 0, &(1, 5, None, None)), message(1, 0, &(2, 5, None, None)));
    damaged[20] ^= 1;
    let response = [&batch[..], &sound[..], &damaged[..], &sound[..]].concat();
    assert_eq!(read(&response).unwrap().len(), 2);
    assert!(modernize(&response.into()).unwrap().starts_with(&batch));
    assert!(matches!(read(&damaged), Err(BatchError::Checksum { offset: 2 })));
}

#[test]
fn a_wrapper_with_impossible_contents_is_refused() {
    let inner = |offsets: &[i64]| -> Vec<u8> {
        offsets.iter().flat_map(|offset| message(1, 0, &(*offset, 0, None, None))).collect()
    };
    let nested = wrapper(1, Compression::Gzip, 0, 0, &inner(&[0]));
    let cut = inner(&[0, 1])[..50].to_vec();
    for contents in [inner(&[]), inner(&[0, 0]), inner(&[0, 2, 1]), inner(&[0, 10]), inner(&[i64::MIN, 1]), nested, cut]
    {
        let found = read(&wrapper(1, Compression::Gzip, 0, 9, &contents));
        assert!(matches!(found, Err(BatchError::Malformed { offset: 9 })), "{found:?}");
    }
}

#[test]
fn memory_is_bounded_for_a_wrapper_and_for_a_response() {
    let announces_4_gib = vec![0xff, 0xff, 0xff, 0xff, 0x0f, 0];
    let has_65_mib = Compression::Gzip.compress(&vec![0; 1 << 20], Vec::new()).repeat(65);
    for (codec, packed) in [(Compression::Snappy, announces_4_gib), (Compression::Gzip, has_65_mib)] {
        let error = read(&message(1, codec as u8, &(0, 0, None, Some(packed)))).unwrap_err();
        assert!(error.to_string().ends_with("it unpacks to more than 64 MiB"), "{error}");
    }
    let large = wrapper(1, Compression::Snappy, 0, 0, &message(1, 0, &(0, 0, None, Some(vec![0; 1 << 20]))));
    assert_eq!(entries(&modernize(&large.repeat(40).into()).unwrap()).count(), CONVERTED_BYTES_MAX >> 20);
}
