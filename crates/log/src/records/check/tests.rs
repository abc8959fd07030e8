//! Compressed batches as their clients write them, and as none can read them.

use std::io::Write;

use super::*;
use crate::batch::HEADER_BYTES;
use crate::records::{BatchBuilder, Codec, OwnedBatch, rebuild};

const CODECS: [Codec; 4] = [Codec::Gzip(6), Codec::Snappy, Codec::Lz4, Codec::Zstd(3)];
const NOW_MS: TimestampMs = 1_700_000_000_000;

fn rules() -> Rules {
    Rules { timestamps: 0..=i64::MAX, key_required: false, unpacked_bytes_max: usize::MAX }
}

/// 5,000 records of some 300 KiB in all, the newest in the middle.
fn plain() -> OwnedBatch {
    let mut builder = BatchBuilder::new();
    for index in 0..5_000_i64 {
        let value = format!("the value of record {index}, which repeats like others");
        builder.record(NOW_MS - (index - 2_500).abs(), Some(b"key"), Some(value.as_bytes()), &[]);
    }
    builder.build()
}

/// The batch with other bytes in place of its records.
fn with_records(batch: &[u8], compression: Compression, records: &[u8]) -> Vec<u8> {
    let mut bytes = [&batch[..HEADER_BYTES], records].concat();
    let length = bytes.len() as i32 - 12;
    bytes[8..12].copy_from_slice(&length.to_be_bytes());
    bytes[22] = compression as u8;
    bytes
}

fn check_bytes(bytes: &[u8]) -> Result<Checked, RecordError> {
    check(&BatchView::parse(bytes).unwrap(), &rules())
}

#[test]
fn every_codec_gives_the_same_records() {
    let plain = plain();
    let expected = check(&plain.as_valid(), &rules()).unwrap();
    assert_eq!((expected.max_timestamp, expected.faults.count), (NOW_MS, 0));
    for codec in CODECS {
        let (packed, found) = rebuild(&plain.as_valid(), &rules(), codec, usize::MAX).unwrap();
        assert_eq!(found, expected);
        assert!(packed.bytes().len() < plain.bytes().len() / 2, "{codec:?}");
        let view = BatchView::parse(packed.bytes()).unwrap().verify().unwrap();
        assert_eq!(check(&view, &rules()), Ok(expected.clone()), "{codec:?}");
        let (unpacked, _) = rebuild(&view, &rules(), Codec::None, usize::MAX).unwrap();
        assert_eq!(unpacked.bytes(), plain.bytes(), "{codec:?}");
        let bytes_max = expected.unpacked_bytes - 1;
        let strict = Rules { unpacked_bytes_max: bytes_max, ..rules() };
        assert_eq!(check(&view, &strict), Err(RecordError::TooLarge { bytes_max }), "{codec:?}");
        assert_eq!(first_since(&view, NOW_MS - 1, 0), Ok(Some((2_499, NOW_MS - 1))), "{codec:?}");
        assert_eq!(first_since(&view, NOW_MS - 1, 2_501), Ok(Some((2_501, NOW_MS - 1))), "{codec:?}");
        assert_eq!(first_since(&view, NOW_MS + 1, 0), Ok(None), "{codec:?}");
    }
}

#[test]
fn what_is_cut_or_followed_by_more_is_refused() {
    let plain = plain();
    for codec in CODECS {
        let (packed, _) = rebuild(&plain.as_valid(), &rules(), codec, usize::MAX).unwrap();
        let records = &packed.bytes()[HEADER_BYTES..];
        let compression = codec.compression();
        for cut in [1, 2, 5, 9, records.len() / 2, records.len()] {
            let bytes = with_records(packed.bytes(), compression, &records[..records.len() - cut]);
            assert!(check_bytes(&bytes).is_err(), "{codec:?} without its last {cut} bytes");
        }
        for more in [&b"x"[..], b"behind the last record"] {
            let bytes = with_records(packed.bytes(), compression, &[records, more].concat());
            assert!(check_bytes(&bytes).is_err(), "{codec:?} and {more:?}");
        }
        for other in CODECS.iter().filter(|other| **other != codec) {
            let bytes = with_records(packed.bytes(), other.compression(), records);
            assert!(check_bytes(&bytes).is_err(), "{codec:?} marked as {other:?}");
        }
        let unpacked = with_records(plain.bytes(), compression, &plain.bytes()[HEADER_BYTES..]);
        assert!(check_bytes(&unpacked).is_err(), "plain records marked as {codec:?}");
    }
}

#[test]
fn lz4_blocks_that_refer_to_earlier_ones_are_refused() {
    use lz4_flex::frame::{BlockMode, BlockSize, FrameEncoder, FrameInfo};
    let plain = plain();
    let framed = |mode: BlockMode, is_checked: bool| {
        let info = FrameInfo::new().block_mode(mode).block_size(BlockSize::Max64KB);
        let info = info
            .block_checksums(is_checked)
            .content_checksum(is_checked)
            .content_size(is_checked.then_some(plain.bytes().len() as u64 - HEADER_BYTES as u64));
        let mut encoder = FrameEncoder::with_frame_info(info, Vec::new());
        encoder.write_all(&plain.bytes()[HEADER_BYTES..]).unwrap();
        with_records(plain.bytes(), Compression::Lz4, &encoder.finish().unwrap())
    };
    for is_checked in [false, true] {
        assert!(check_bytes(&framed(BlockMode::Independent, is_checked)).is_ok());
        assert_eq!(check_bytes(&framed(BlockMode::Linked, is_checked)), Err(RecordError::Decompression));
    }
    let mut damaged = framed(BlockMode::Independent, true);
    *damaged.last_mut().unwrap() ^= 1;
    assert_eq!(check_bytes(&damaged), Err(RecordError::Decompression));
}

#[test]
fn forms_that_clients_use_are_read() {
    let plain = plain();
    let records = &plain.bytes()[HEADER_BYTES..];
    let raw = snap::raw::Encoder::new().compress_vec(records).unwrap();
    assert!(check_bytes(&with_records(plain.bytes(), Compression::Snappy, &raw)).is_ok());
    let (first, second) = records.split_at(100_000);
    let frames = [zstd::encode_all(first, 1).unwrap(), zstd::bulk::compress(second, 19).unwrap()].concat();
    assert!(check_bytes(&with_records(plain.bytes(), Compression::Zstd, &frames)).is_ok());
    let member = |bytes: &[u8]| {
        let builder = flate2::GzBuilder::new().filename("records").comment("of a batch").extra([1, 2, 3]);
        let mut encoder = builder.write(Vec::new(), flate2::Compression::fast());
        encoder.write_all(bytes).unwrap();
        encoder.finish().unwrap()
    };
    let members = [member(first), member(second)].concat();
    assert!(check_bytes(&with_records(plain.bytes(), Compression::Gzip, &members)).is_ok());
}

#[test]
fn records_that_break_a_rule_are_named() {
    let mut builder = BatchBuilder::new();
    let times = [0, 5_000, -1 - NOW_MS, -5_000, 0];
    times.iter().zip([true, true, true, true, false]).for_each(|(after, has_key)| {
        builder.record(NOW_MS + after, has_key.then_some(b"key"), None, &[]);
    });
    let batch = builder.build();
    let strict = Rules { timestamps: NOW_MS - 1_000..=NOW_MS + 1_000, key_required: true, ..rules() };
    let faults = check(&batch.as_valid(), &strict).unwrap().faults;
    let expected = [
        Fault { index: 1, kind: FaultKind::Timestamp(NOW_MS + 5_000) },
        Fault { index: 3, kind: FaultKind::Timestamp(NOW_MS - 5_000) },
        Fault { index: 4, kind: FaultKind::WithoutKey },
    ];
    assert_eq!((faults.count, &faults.named[..]), (3, &expected[..]));
}

#[test]
fn the_size_is_estimated_from_the_framing() {
    let plain = plain();
    let records = &plain.bytes()[HEADER_BYTES..];
    let packed = |codec| rebuild(&plain.as_valid(), &rules(), codec, usize::MAX).unwrap().0.bytes().to_vec();
    // Blocks of 64 KiB, as Java and librdkafka write them.
    let info = lz4_flex::frame::FrameInfo::new().block_size(lz4_flex::frame::BlockSize::Max64KB);
    let mut lz4 = lz4_flex::frame::FrameEncoder::with_frame_info(info, Vec::new());
    lz4.write_all(records).unwrap();
    let others = [
        (Compression::Lz4, lz4.finish().unwrap()),
        (Compression::Snappy, snap::raw::Encoder::new().compress_vec(records).unwrap()),
        (Compression::Zstd, zstd::bulk::compress(records, 3).unwrap()),
        (Compression::Zstd, zstd::encode_all(records, 3).unwrap()),
    ];
    let others = others.map(|(compression, records)| with_records(plain.bytes(), compression, &records));
    let exceeds = |bytes: &[u8], unpacked_bytes_max| {
        Rules { unpacked_bytes_max, ..rules() }.is_likely_too_large(&BatchView::parse(bytes).unwrap())
    };
    assert!(!exceeds(plain.bytes(), 0));
    for bytes in [Codec::Gzip(6), Codec::Snappy].map(packed).iter().chain(&others) {
        let compression = BatchView::parse(bytes).unwrap().compression().unwrap();
        assert!(exceeds(bytes, records.len() * 3 / 4), "{compression:?}");
        assert!(!exceeds(bytes, records.len()), "{compression:?}");
        for kept in 0..64 {
            assert!(!exceeds(&with_records(bytes, compression, &bytes[HEADER_BYTES..][..kept]), usize::MAX));
        }
    }
}
