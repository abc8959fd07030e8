//! Compaction of the real log, on the simulated disk.

mod faults;
mod horizons;
mod lost_files;
mod node;
mod replicas;

use std::sync::atomic::{AtomicBool, Ordering};

use chronik_log::batch::{BatchView, batches};
use chronik_log::records::{self, BatchBuilder, Codec, Header, Rules};
use chronik_log::{Checked, Compact, LogConfig, Place, ReadRequest};
use chronik_sim::disk::Stop;
use chronik_sim::random::Random;
use node::{Node, RETENTION_MS, request};

const RULES: Rules = Rules { timestamps: 0..=9, key_required: false, unpacked_bytes_max: 1_000 };

fn filled(seed: u64) -> Node {
    let node = Node::new(seed);
    node.fill(&mut Random::new(seed), 60);
    node
}

fn plain() -> BatchBuilder {
    BatchBuilder::new()
}

#[test]
fn only_the_newest_committed_record_of_each_key_stays() {
    for seed in 0..12 {
        let (mut node, random) = (Node::new(seed), &mut Random::new(seed));
        for round in 0..5 {
            node.fill(random, 40);
            let (table, now_ms) = (node.table(), round * RETENTION_MS);
            // With room for a few keys, passes end in the middle of batches.
            let pass = Compact { index_bytes_max: *random.pick(&[200, 1 << 20]), ..node.pass(now_ms) };
            while node.log.compact(&pass, &mut |_| true).unwrap().clean_offset < pass.end_offset {
                assert_eq!(node.table(), table, "seed {seed}");
            }
            node = node.restart(*random.pick(&[Stop::Kill, Stop::PowerCut]));
            assert_eq!(node.log.survey(now_ms).unwrap().dirty_bytes(), 0);
            node.compact(now_ms + RETENTION_MS);
            assert_eq!(node.records(), table, "seed {seed}");
        }
    }
}

#[test]
fn a_tombstone_keeps_its_timestamp_until_its_horizon() {
    let node = Node::new(1);
    node.put(plain(), &[(1, 5), (2, 5), (1, 0)]);
    let before = node.records();
    node.compact(5_000);
    let node = node.restart(Stop::PowerCut);
    assert_eq!(node.log.survey(1).unwrap().tombstones.unwrap().horizon_ms, 6_000);
    node.compact(5_999);
    assert_eq!(node.records(), before[1..]);
    node.compact(6_000);
    assert_eq!((node.offsets(), node.log.log_end_offset()), (vec![1], 3));
}

#[test]
fn a_removed_abort_marker_hides_no_later_commit() {
    let node = Node::new(1);
    for (key, commit) in [(1, true), (1, false), (2, true)] {
        node.put(node.next_of(9).transactional(), &[(key, 5)]);
        node.end_transaction(9, commit);
    }
    node.put(node.next_of(9).transactional(), &[(2, 5)]);
    for (pass, markers) in [(0, 3), (1, 3), (2, 2)] {
        node.compact(pass * RETENTION_MS);
        assert_eq!(batches(&node.bytes(0)).flatten().filter(BatchView::is_control).count(), markers);
        assert_eq!(node.offsets(), [0, 4, 6], "the open transaction replaces nothing");
    }
    assert_eq!(node.restart(Stop::PowerCut).offsets(), [0, 4, 6]);
}

#[test]
fn a_thinned_batch_keeps_its_codec_and_headers() {
    for codec in [Codec::None, Codec::Gzip(1), Codec::Snappy, Codec::Lz4, Codec::Zstd(1)] {
        let (node, mut builder) = (Node::new(1), plain());
        builder.record(9, Some(b"a"), Some(b"old"), &[]);
        builder.record(8, None, Some(b"from before the policy was changed"), &[]);
        builder.record(7, Some(b"a"), None, &[Header { key: b"name", value: Some(b"text") }]);
        node.append(&records::rebuild(&builder.build().as_valid(), &RULES, codec, usize::MAX).unwrap().0);
        node.compact(1 << 41);
        let bytes = node.bytes(0);
        let batch = BatchView::parse(&bytes).unwrap();
        assert_eq!((batch.compression(), batch.max_timestamp()), (Ok(codec.compression()), 7));
        assert!(records::decompress(&batch, 100).unwrap().ends_with(b"name\x08text"));
        assert_eq!(node.records(), [(2, 7, b"a".to_vec(), None)]);
    }
}

#[test]
fn a_malformed_batch_stays_with_the_tombstones_after_it() {
    let (node, mut builder) = (Node::new(1), plain());
    builder.record(1, Some(&[1]), Some(b"v"), &[]);
    let mut bytes = builder.build().bytes().to_vec();
    bytes[60] = 2;
    let checksum = crc32c::crc32c(&bytes[21..]);
    bytes[17..21].copy_from_slice(&checksum.to_be_bytes());
    node.log.append_replica(BatchView::parse(&bytes).unwrap().verify().unwrap(), node::REPLICATE).unwrap();
    node.put(plain(), &[(1, 0)]);
    let before = node.bytes(0);
    assert_eq!(node.compact(0).unreadable_batches, 1);
    node.compact(RETENTION_MS);
    assert_eq!(node.bytes(0), before);
}

#[test]
fn removed_offsets_and_times_lead_to_the_next_record() {
    let node = Node::new(1);
    (0..100).for_each(|_| node.put(plain(), &[(1, 100)]));
    node.compact(1);
    assert_eq!(node.files("log").len(), 2, "one merged segment, and the active one");
    assert_eq!(node.log.read(ReadRequest { max_bytes: 1, ..request(50) }).unwrap().next_offset, 100);
    assert_eq!(node.log.offset_for_timestamp(50, 100).unwrap().unwrap().offset, 99);
    assert_eq!(node.log.max_timestamp(100).unwrap().unwrap().offset, 99);
}

#[test]
fn a_pass_that_ends_within_a_segment_leaves_the_earlier_ones_clean() {
    let node = Node::new(1);
    (0..10).for_each(|key| node.put(plain(), &[(key, 100)]));
    let clean_bytes = node.compact(1).bytes_after;
    (20..22).for_each(|key| node.put(plain(), &[(key, 100)]));
    node.log.compact(&Compact { end_offset: 11, ..node.pass(1) }, &mut |_| true).unwrap();
    assert_eq!(node.log.survey(1).unwrap().clean_bytes(), clean_bytes);
}

#[test]
fn a_clean_log_is_neither_rewritten_nor_read_again() {
    let node = Node::new(1);
    (0..100).for_each(|key| node.put(plain(), &[(key, 100)]));
    node.disk.start_trace();
    node.compact(1);
    let trace = node.disk.take_trace().join("\n");
    assert!(trace.contains("compaction") && !trace.contains("segment.new"), "{trace}");
    node.log.survey(1).unwrap();
    node.disk.take_counts();
    node.log.survey(2).unwrap();
    assert_eq!(node.disk.take_counts().reads, 0);
}

#[test]
fn retention_goes_by_the_compacted_size_and_by_the_age_of_records() {
    let node = Node::new(1);
    node.log.update_config(LogConfig { delete: true, retention_ms: 80, ..node.log.config() });
    (0..100).for_each(|number| node.put(plain(), &[(number.min(1), 100)]));
    node.compact(1);
    let node = node.restart(Stop::PowerCut);
    node.log.update_config(LogConfig { delete: true, retention_ms: 80, retention_bytes: 2_000, ..node.log.config() });
    for (now_ms, offsets) in [(50, vec![0, 99]), (100, vec![99]), (200, vec![])] {
        node.storage.retention(now_ms, |_| true).unwrap();
        assert_eq!(node.offsets(), offsets);
    }
    node.put(plain(), &[(1, 5), (1, 5)]);
    node.compact(1);
    assert_eq!(node.restart(Stop::PowerCut).offsets(), [101]);
}

#[test]
fn readers_and_the_scrub_go_on_during_swaps() {
    let (node, is_done) = (filled(1), AtomicBool::new(false));
    let table = node.table();
    node.storage.compact(1).unwrap();
    let Ok(Checked::Until(stale)) = node.log.check(Place::start_of(0), 1_000, 1) else {
        panic!("the segment is longer")
    };
    std::thread::scope(|scope| {
        scope.spawn(|| {
            while !is_done.load(Ordering::Relaxed) {
                assert_eq!(node.table()[..table.len()], table);
                node.log.offset_for_timestamp(100, i64::MAX).unwrap().unwrap();
                assert!(!matches!(node.log.check(stale, 1_000, 1).unwrap(), Checked::Damaged(_)));
            }
        });
        let passes = (0..100).try_for_each(|round| {
            node.put(plain(), &[(200, 300)]);
            node.compact_with(round * 100, &mut |_| true).map(drop)
        });
        is_done.store(true, Ordering::Relaxed);
        passes.unwrap();
    });
    assert!(!node.log.has_damage());
}
