//! What is taken of a producer, and what is said of the rest.

use chronik_log::records::BatchBuilder;
use chronik_state::metadata::configs::{BrokerLayers, ConfigMap};

use super::*;

const NOW_MS: i64 = 1_700_000_000_000;

fn settings(configs: &[(&str, &str)]) -> TopicSettings {
    let configs: ConfigMap = configs.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect();
    TopicSettings::resolve(&configs, BrokerLayers::of_node(&ConfigMap::new()))
}

fn batch(keys: &[Option<&[u8]>]) -> Vec<u8> {
    let mut builder = BatchBuilder::new();
    keys.iter().for_each(|key| builder.record(NOW_MS, *key, Some(b"value"), &[]));
    builder.build().bytes().to_vec()
}

fn take(bytes: &[u8], settings: &TopicSettings) -> Result<Validated, ProduceError> {
    let params = ProduceParams { version: 9, all_replicas: true, now_ms: NOW_MS, budget: ValidationBudget::Unlimited };
    validate(bytes, params, settings).map(|examined| examined.expect("there is time").1)
}

/// `bytes` with one changed, and the checksum made to fit.
fn changed(mut bytes: Vec<u8>, at: usize, to: u8) -> Vec<u8> {
    bytes[at] = to;
    let crc = crc32c(&bytes[21..]);
    bytes[17..21].copy_from_slice(&crc.to_be_bytes());
    bytes
}

/// Bit by bit, so that the tests do not trust the code under test.
fn crc32c(bytes: &[u8]) -> u32 {
    let step = |crc: u32| (crc >> 1) ^ if crc & 1 == 1 { 0x82f6_3b78 } else { 0 };
    !bytes.iter().fold(!0, |crc, byte| (0..8).fold(crc ^ u32::from(*byte), |crc, _| step(crc)))
}

/// A batch with these bytes in place of its records, compressed as `attributes` say, and this count of them.
fn packed(attributes: u8, count: i32, records: &[u8]) -> Vec<u8> {
    let mut bytes = batch(&[None]);
    bytes.truncate(61);
    bytes.extend_from_slice(records);
    let length = bytes.len() as i32 - 12;
    bytes[8..12].copy_from_slice(&length.to_be_bytes());
    bytes[23..27].copy_from_slice(&(count - 1).to_be_bytes());
    bytes[57..61].copy_from_slice(&count.to_be_bytes());
    changed(bytes, 22, attributes)
}

/// A batch that the topic's settings had compressed by this codec.
fn compressed(bytes: &[u8], codec: &str) -> Vec<u8> {
    let validated = take(bytes, &settings(&[("compression.type", codec)])).unwrap();
    validated.rebuilt.expect("it was plain").bytes().to_vec()
}

#[test]
fn a_sound_batch_is_taken() {
    let bytes = batch(&[None, Some(b"key")]);
    assert!(take(&bytes, &settings(&[])).is_ok_and(|validated| validated.rebuilt.is_none()));
    for codec in ["gzip", "snappy", "lz4", "zstd"] {
        assert!(
            take(&compressed(&bytes, codec), &settings(&[])).is_ok_and(|validated| validated.rebuilt.is_none()),
            "{codec}"
        );
    }
}

#[test]
fn what_the_header_or_the_records_belie_is_refused_as_kafka_does() {
    let good = batch(&[None, None]);
    let invalid = [
        ("nothing", Vec::new()),
        ("cut short", good[..good.len() - 1].to_vec()),
        ("two batches", [good.clone(), good.clone()].concat()),
        ("an offset of its own", changed(good.clone(), 7, 1)),
        ("magic 1", changed(good.clone(), 16, 1)),
        ("a control batch", changed(good.clone(), 22, 0x20)),
        ("no such compression", changed(good.clone(), 22, 7)),
        ("more records than are there", changed(changed(good.clone(), 60, 3), 26, 2)),
        ("count and delta that disagree", changed(good.clone(), 60, 3)),
        ("a record longer than its batch", changed(good.clone(), 61, 100)),
        ("plain records marked as gzip", changed(good.clone(), 22, 1)),
        ("plain records marked as zstd", changed(good.clone(), 22, 4)),
    ];
    for (what, bytes) in invalid {
        assert!(matches!(take(&bytes, &settings(&[])), Err(ProduceError::Invalid(_))), "{what}");
    }
    let mut flipped = good.clone();
    *flipped.last_mut().unwrap() ^= 1;
    for (what, bytes) in [("a flipped bit", flipped), ("magic 3", changed(good, 16, 3))] {
        assert!(matches!(take(&bytes, &settings(&[])), Err(ProduceError::Corrupt(_))), "{what}");
    }
}

#[test]
fn a_compressed_batch_holds_as_many_records_as_it_says() {
    let bytes = compressed(&batch(&[None; 3]), "gzip");
    let records = &bytes[61..];
    for count in [2, 4, i32::MAX] {
        assert!(matches!(take(&packed(1, count, records), &settings(&[])), Err(ProduceError::Invalid(_))), "{count}");
    }
    assert!(take(&packed(1, 3, records), &settings(&[])).is_ok());
    assert!(matches!(take(&packed(1, 1, b""), &settings(&[])), Err(ProduceError::Invalid(_))));
}

#[test]
fn bounds_are_the_topics() {
    let bytes = batch(&[None]);
    let small = settings(&[("max.message.bytes", "10")]);
    assert!(matches!(take(&bytes, &small), Err(ProduceError::TooLarge { limit: 10, .. })));
    let short_segments = settings(&[("internal.segment.bytes", "10")]);
    let refused = take(&bytes, &short_segments).unwrap_err();
    assert!(matches!(refused, ProduceError::LargerThanSegment { limit: 10, .. }), "{refused:?}");
    let unpacked = settings(&[("max.decompressed.message.bytes", "10")]);
    assert!(take(&bytes, &unpacked).is_ok(), "it was never compressed");
    let refused = take(&compressed(&bytes, "lz4"), &unpacked).unwrap_err();
    assert!(matches!(refused, ProduceError::UnpacksTooLarge { limit: 10 }), "{refused:?}");
}

#[test]
fn every_records_time_counts_and_is_named() {
    let strict = settings(&[("message.timestamp.before.max.ms", "1000"), ("message.timestamp.after.max.ms", "2000")]);
    let mut builder = BatchBuilder::new();
    [0, -1_001, 0, 2_001, 2_000].into_iter().for_each(|after| builder.record(NOW_MS + after, None, None, &[]));
    let plain = builder.build().bytes().to_vec();
    for bytes in [plain.clone(), compressed(&plain, "zstd")] {
        assert!(take(&bytes, &settings(&[])).is_ok());
        assert!(take(&bytes, &settings(&[("message.timestamp.type", "LogAppendTime")])).is_ok());
        let refused = take(&bytes, &strict).unwrap_err();
        let ProduceError::Records { faults, .. } = &refused else { panic!("{refused:?}") };
        assert_eq!(faults.named.iter().map(|fault| fault.index).collect::<Vec<_>>(), [1, 3]);
        assert!(has_timestamp_fault(faults));
    }
}

#[test]
fn the_newest_time_is_that_of_the_records() {
    let mut builder = BatchBuilder::new();
    [5, 9, 7].into_iter().for_each(|after| builder.record(NOW_MS + after, None, None, &[]));
    let mut bytes = builder.build().bytes().to_vec();
    for said in [-1, NOW_MS, NOW_MS + 1_000_000_000_000] {
        bytes[35..43].copy_from_slice(&said.to_be_bytes());
        let bytes = changed(bytes.clone(), 60, 3);
        assert_eq!(take(&bytes, &settings(&[])).unwrap().max_timestamp, NOW_MS + 9);
    }
}

#[test]
fn a_compacted_topic_names_the_records_without_key() {
    let compacted = settings(&[("cleanup.policy", "compact")]);
    let named = |bytes: &[u8]| match take(bytes, &compacted) {
        Err(ProduceError::Records { faults, .. }) => {
            (faults.count, faults.named.iter().map(|fault| fault.index).collect::<Vec<_>>())
        }
        other => panic!("{other:?}"),
    };
    assert_eq!(named(&batch(&[None; 300])), (300, (0..100).collect()));
    assert!(take(&batch(&[Some(b"a"), Some(b"")]), &compacted).is_ok());
    let some = batch(&[Some(b"a"), None, Some(b"b"), None]);
    assert_eq!(named(&some), (2, vec![1, 3]));
    assert_eq!(named(&compressed(&some, "snappy")), (2, vec![1, 3]));
}

#[test]
fn the_topic_says_how_records_are_compressed() {
    let plain = batch(&[Some(&[b'k'; 500]), Some(&[b'k'; 500])]);
    let packed = compressed(&plain, "gzip");
    for (wanted, attributes) in [("uncompressed", 0), ("gzip", 1), ("snappy", 2), ("lz4", 3), ("zstd", 4)] {
        let wanted = settings(&[("compression.type", wanted)]);
        for (bytes, before) in [(&plain, 0), (&packed, 1)] {
            match take(bytes, &wanted).unwrap().rebuilt {
                None => assert_eq!(attributes, before),
                Some(rebuilt) => assert_eq!(rebuilt.as_valid().attributes(), attributes),
            }
        }
    }
    let small = settings(&[("compression.type", "uncompressed"), ("max.message.bytes", "200")]);
    assert!(matches!(take(&packed, &small), Err(ProduceError::TooLarge { .. } | ProduceError::UnpacksTooLarge { .. })));
}

#[test]
fn the_topic_says_how_hard_records_are_compressed() {
    let text: String = (0..3_000_u64).map(|number| (number * number).to_string()).collect();
    let plain = batch(&[Some(text.as_bytes())]);
    for (codec, level, [fast, small]) in
        [("gzip", "compression.gzip.level", ["1", "9"]), ("zstd", "compression.zstd.level", ["-50", "19"])]
    {
        let bytes = |value| {
            let wanted = settings(&[("compression.type", codec), (level, value)]);
            take(&plain, &wanted).unwrap().rebuilt.expect("it is compressed").as_valid().bytes().len()
        };
        assert!(bytes(small) < bytes(fast), "{level}");
    }
}

#[test]
fn what_takes_long_is_left_for_another_thread() {
    let bytes = compressed(&batch(&[Some(&[b'k'; 1_000])]), "zstd");
    let left = Cell::new(1_500);
    let params =
        ProduceParams { version: 9, all_replicas: true, now_ms: NOW_MS, budget: ValidationBudget::Limited(&left) };
    let is_done = |bytes: &[u8], settings: &TopicSettings| validate(bytes, params, settings).unwrap().is_some();
    assert!(is_done(&bytes, &settings(&[])));
    assert!(!is_done(&bytes, &settings(&[])), "{} bytes are left", left.get());
    assert!(is_done(&batch(&[None]), &settings(&[])), "plain records are no effort");
    assert!(!is_done(&batch(&[None]), &settings(&[("compression.type", "gzip")])));
}
