//! Replicas that compact at different times copy from each other, and repair each other.

use chronik_log::records::filler;
use chronik_log::{Checked, Compact, CompactError, Place};
use chronik_sim::disk::Stop;
use chronik_sim::random::Random;
use chronik_state::partition::stream::BatchBounds;

use crate::node::{Node, REPLICATE, RETENTION_MS, request};
use crate::{filled, plain};

#[test]
fn a_batch_after_a_gap_survives_replay_and_is_read_from_its_segment() {
    let (source, node) = (Node::new(1), Node::new(2));
    (0..6).for_each(|key| source.put(plain(), &[(key, 5)]));
    for offset in [0, 5] {
        let bytes = source.bytes(offset);
        node.log
            .append_replica(chronik_log::batch::BatchView::parse(&bytes).unwrap().verify().unwrap(), REPLICATE)
            .unwrap();
    }
    node.sync();
    let node = node.restart(Stop::Kill);
    node.storage.close(1).unwrap();
    let node = node.restart(Stop::Kill);
    assert_eq!(node.offsets(), [0, 5]);
    assert!(node.bytes(3).starts_with(filler(BatchBounds { base_offset: 1, last_offset: 4, epoch: 0 }).bytes()));
}

#[test]
fn a_copy_of_a_compacted_log_has_its_epochs_producers_and_content() {
    for seed in 0..10 {
        let (leader, lagging, new) = (filled(seed), Node::new(1), Node::new(2));
        lagging.follow(&leader);
        leader.fill(&mut Random::new(!seed), 100);
        for pass in 0..3 {
            let held =
                Compact { shared_offset: lagging.log.clean_offset().unwrap(), ..leader.pass(pass * RETENTION_MS) };
            leader.log.compact(&held, &mut |_| true).unwrap();
        }
        lagging.follow(&leader);
        // The horizons start anew when no replica has the old values any more.
        leader.compact(3 * RETENTION_MS);
        leader.compact(4 * RETENTION_MS);
        new.follow(&leader);
        for replica in [lagging, new].map(|replica| replica.restart(Stop::PowerCut)) {
            assert_eq!((replica.log.epochs(), replica.sequences()), (leader.log.epochs(), leader.sequences()));
            assert_eq!(replica.table(), leader.table());
            assert_eq!(replica.compact(0).clean_offset, leader.log.log_end_offset(), "no transaction hangs");
            replica.compact(4 * RETENTION_MS);
            assert_eq!(replica.records(), leader.records(), "seed {seed}");
        }
    }
}

#[test]
fn the_purged_offset_of_a_copy_lasts_until_its_log_is_dropped() {
    let (leader, copy) = (filled(1), Node::new(2));
    let clean_offset = leader.compact(0).clean_offset;
    assert_eq!(leader.log.purged_offset().unwrap(), 0);
    leader.compact(RETENTION_MS);
    copy.log.raise_purged_offset(leader.log.purged_offset().unwrap(), 1).unwrap();
    copy.follow(&leader);
    let copy = copy.restart(Stop::PowerCut);
    assert_eq!(copy.log.purged_offset().unwrap(), clean_offset);
    copy.log.reset_to(0).unwrap();
    assert_eq!(copy.restart(Stop::PowerCut).log.purged_offset().unwrap(), 0);
}

#[test]
fn a_repair_that_loses_an_abort_marker_hides_no_later_commit() {
    let [damaged, source] = [1, 3].map(|passes| {
        let node = Node::new(1);
        for commit in [false, true] {
            node.put(node.next_of(9).transactional(), &[(1, 5)]);
            node.end_transaction(9, commit);
            node.put(plain(), &[(2 + u8::from(commit), 2_000)]);
            node.log.roll_before(i64::MAX, 1).unwrap();
        }
        (0..passes).for_each(|pass| _ = node.compact(pass * RETENTION_MS));
        node
    });
    let mut copy = damaged.log.copy_segment(Place::start_of(0), 1).unwrap();
    copy.extend(&source.bytes(0)).unwrap();
    copy.finish().unwrap();
    damaged.log.rebuild_transactions(1).unwrap();
    assert_eq!(damaged.offsets(), [2, 3, 5]);
}

#[test]
fn a_repair_that_loses_the_marker_of_a_tombstone_opens_no_transaction() {
    let [damaged, source] = [1, 4].map(|passes| {
        let node = Node::new(1);
        node.put(node.next_of(9).transactional(), &[(1, 0), (2, 0)]);
        node.put(plain(), &[(3, 2_500)]);
        node.log.roll_before(i64::MAX, 1).unwrap();
        node.put(plain(), &[(4, 2_500)]);
        node.end_transaction(9, true);
        node.log.note_high_watermark(node.log.log_end_offset());
        assert_eq!(node.log.expire_producers(10 * RETENTION_MS, 1), 1);
        (0..passes).for_each(|pass| _ = node.compact(pass * RETENTION_MS));
        node
    });
    assert_eq!(source.offsets(), [2, 3]);
    let mut copy = damaged.log.copy_segment(Place::start_of(3), 1).unwrap();
    copy.extend(&source.bytes(3)).unwrap();
    copy.finish().unwrap();
    damaged.log.rebuild_transactions(1).unwrap();
    assert_eq!((damaged.offsets(), damaged.log.last_stable_offset(5)), (vec![0, 1, 2, 3], 5));
}

#[test]
fn offsets_beyond_32_bits_take_several_passes_and_segments() {
    let node = Node::new(1);
    for _ in 0..4 {
        let base_offset = node.log.log_end_offset();
        let bounds = BatchBounds { base_offset, last_offset: base_offset + 2_000_000_000, epoch: 0 };
        node.log.append_replica(filler(bounds).as_valid(), REPLICATE).unwrap();
        node.put(plain(), &[(1, 5)]);
    }
    while node.compact(0).clean_offset < node.log.log_end_offset() {}
    assert_eq!(node.restart(Stop::PowerCut).offsets(), [8_000_000_007]);
}

#[test]
fn a_damaged_segment_is_copied_from_a_replica_that_has_compacted_more_or_less() {
    for seed in 0..20 {
        let (whole, compacted, copied) = (filled(seed), filled(seed), Node::new(1));
        compacted.log.compact(&Compact { shared_offset: 0, ..compacted.pass(0) }, &mut |_| true).unwrap();
        copied.follow(&compacted);
        let (damaged, source) = [(&whole, &compacted), (&compacted, &whole), (&copied, &whole)][seed as usize % 3];
        damaged.storage.close(1).unwrap();
        let (path, bytes) = damaged.files("log").into_iter().min().unwrap();
        damaged.disk.rot(&path, Random::new(seed).below(bytes), 0);
        let damaged = damaged.restart(Stop::Kill);
        let pass = Compact { shared_offset: 0, ..damaged.pass(0) };
        assert!(
            matches!(damaged.log.compact(&pass, &mut |_| true), Err(CompactError::Read(_))) && damaged.log.has_damage()
        );
        let Ok(Checked::Damaged(place)) = damaged.log.check(Place::start_of(0), u64::MAX, 1) else {
            panic!("seed {seed}")
        };

        let mut copy = damaged.log.copy_segment(place, 1).unwrap();
        let foreign = filler(BatchBounds { base_offset: 0, last_offset: 999, epoch: 99 });
        assert!(matches!(copy.extend(foreign.bytes()), Err(CompactError::Unlike)));
        while let Some(offset) = copy.next_offset() {
            let read = source.log.read(chronik_log::ReadRequest { max_bytes: 500, ..request(offset) });
            copy.extend(&read.unwrap().to_vec().unwrap()).unwrap();
        }
        copy.finish().unwrap();
        let repaired = damaged.restart(Stop::PowerCut);
        repaired.log.rebuild_transactions(1).unwrap();
        assert_eq!(repaired.table(), source.table(), "seed {seed}");
        repaired.compact(0);
        repaired.compact(RETENTION_MS);
        assert_eq!(repaired.records(), source.table(), "seed {seed}");
    }
}
