//! Logs lose files, and are repaired from a replica that has compacted more, less or nothing.

use std::panic::catch_unwind;
use std::path::PathBuf;

use chronik_log::{Checked, Compact, LogConfig, Mutation, Place, RepairTerms};
use chronik_sim::disk::Stop;
use chronik_sim::lost_files::{lose, lose_file, repair};
use chronik_sim::random::Random;
use chronik_sim::seeds;
use chronik_state::ids::Offset;
use chronik_state::partition::compaction::{CopySource, has_missed_tombstones};
use chronik_state::partition::damage::shared_end_offset;
use chronik_state::rule::{Rule, without};

use crate::faults::at_every_write;
use crate::node::{Node, RETENTION_MS, Record, request};
use crate::{filled, plain};

const SEEDS: u64 = 300;
const PLAIN: RepairTerms =
    RepairTerms { is_topic_compacted: false, allows_compaction: true, shared_end_offset: Offset::MAX, now_ms: 1 };

fn segments(node: &Node) -> Vec<PathBuf> {
    node.files("log").into_iter().map(|(path, _)| path).collect()
}

fn directory(node: &Node) -> PathBuf {
    segments(node)[0].parent().unwrap().to_owned()
}

fn is_readable(node: &Node) -> bool {
    let read = node.log.read(request(node.log.log_start_offset()));
    read.is_ok_and(|read| read.next_offset == node.log.log_end_offset())
}

/// The newest values; without those that a batch across the log start offset has before it.
fn table(node: &Node) -> Vec<Record> {
    node.log.rebuild_transactions(1).unwrap();
    node.table().into_iter().filter(|record| record.0 >= node.log.log_start_offset()).collect()
}

/// Returns a replica that has lost files while it was stopped, an intact one, and the terms of the repair.
fn after_a_loss(seed: u64, mutation: Option<Mutation>) -> (Node, Node, RepairTerms) {
    let (random, node, source) = (&mut Random::new(seed), filled(seed), filled(seed));
    let is_topic_compacted = random.chance(50);
    let start_offset = if random.chance(40) { random.below(60) as Offset } else { 0 };
    for replica in [&node, &source] {
        if is_topic_compacted && random.chance(60) {
            replica.log.compact(&Compact { shared_offset: 0, ..replica.pass(0) }, &mut |_| true).unwrap();
        }
        replica.log.advance_log_start(start_offset).unwrap();
        replica.storage.compact(1).unwrap();
        replica.fill(&mut Random::new(!seed), seed as usize % 3 * 8);
    }
    if random.chance(30) {
        node.storage.close(1).unwrap();
    }
    // Another block vouches for the last large batch. A cut within that batch would look like a crash during its write.
    node.log.advance_log_start(start_offset + 1).unwrap();
    source.log.advance_log_start(start_offset + 1).unwrap();
    node.sync();
    let disk = node.disk.restart(*random.pick(&[Stop::Kill, Stop::PowerCut]));
    println!("seed {seed}: {}", lose(&disk, &directory(&node), random));
    (Node::open_without(disk, mutation).unwrap(), source, RepairTerms { is_topic_compacted, ..PLAIN })
}

fn lose_and_repair(seed: u64, mutation: Option<Mutation>) {
    let (mut node, source, terms) = after_a_loss(seed, mutation);
    assert_eq!(node.log.log_end_offset(), source.log.log_end_offset(), "the log keeps its end");
    node.log.inspect_files(1).unwrap();
    let is_noticed = node.log.has_damage();
    assert!(is_noticed || is_readable(&node), "lost records are found without a reader");
    if seed.is_multiple_of(2) {
        for replica in [&node, &source] {
            replica.put(plain(), &[(200, 500)]);
            replica.storage.compact(1).unwrap();
        }
        node = node.restart(Stop::PowerCut);
    }
    repair(&node.log, &[&source.log], terms).unwrap();
    assert_eq!(table(&node), table(&source));
    let node = node.restart(Stop::PowerCut);
    node.log.inspect_files(1).unwrap();
    assert!(!node.log.has_damage() && is_readable(&node));
    assert_eq!(table(&node), table(&source));
}

#[test]
fn a_log_without_some_files_goes_on_and_is_repaired() {
    (0..seeds(60, SEEDS)).for_each(|seed| lose_and_repair(seed, None));
}

#[test]
fn a_check_fails_without_the_inventory_or_the_copy() {
    let fails = |mutation| (0..SEEDS).any(|seed| catch_unwind(|| lose_and_repair(seed, mutation)).is_err());
    assert!(fails(Some(Mutation::FilesUninspected)));
    assert!(without(Rule::CompactedSegmentsAreCopied, || fails(None)));
}

#[test]
fn a_repair_survives_a_crash_at_any_write() {
    for seed in 0..seeds(2, 8) {
        let (node, source, terms) = after_a_loss(seed, None);
        let work = |copy: &Node| repair(&copy.log, &[&source.log], terms).is_ok();
        at_every_write(&node, work, |crashed, write| {
            let again = crashed.restart(Stop::PowerCut);
            repair(&again.log, &[&source.log], terms).unwrap();
            assert_eq!(table(&again), table(&source), "seed {seed}, write {write}");
        });
    }
}

#[test]
fn the_last_large_batch_of_a_lost_segment_is_damaged_and_not_torn() {
    for kept_bytes in [None, Some(0), Some(100)] {
        let end_offset = || {
            let node = Node::new(1);
            (0..2).for_each(|_| node.put(plain(), &[(1, 450)]));
            // Its reference is durable first, so that no block vouches for the batch.
            let mut batch = plain();
            batch.record(2, Some(&[1]), Some(&[2; 450]), &[]);
            node.log.append(batch.build().as_valid(), node.terms()).unwrap();
            node.storage.commit().unwrap();
            node.sync();
            let disk = node.disk.restart(Stop::Kill);
            lose_file(&disk, &segments(&node)[0], kept_bytes);
            Node::open(disk).log.log_end_offset()
        };
        assert_eq!((end_offset(), without(Rule::LostFilesKeepTheLogEnd, end_offset)), (3, 2), "{kept_bytes:?}");
    }
}

#[test]
fn files_that_are_lost_while_the_log_is_open_are_found() {
    for seed in 0..40 {
        let (node, source) = (filled(seed), filled(seed));
        node.storage.compact(1).unwrap();
        println!("seed {seed}: {}", lose(&node.disk, &directory(&node), &mut Random::new(seed)));
        for replica in [&node, &source] {
            replica.put(plain(), &[(200, 5)]);
            replica.storage.compact(1).unwrap();
        }
        node.log.inspect_files(1).unwrap();
        let is_noticed = node.log.has_damage();
        assert!(is_noticed || is_readable(&node.restart(Stop::PowerCut)), "open files are written again");
        repair(&node.log, &[&source.log], PLAIN).unwrap();
        assert_eq!(table(&node.restart(Stop::PowerCut)), table(&source));
    }
}

#[test]
fn a_former_leader_repairs_the_shared_records_and_truncates_the_others() {
    let follows_again = |seed: u64| {
        let (random, node, leader) = (&mut Random::new(seed), filled(seed), filled(seed));
        (0..=random.below(9)).for_each(|_| node.put(plain(), &[(200, 350)]));
        node.storage.close(1).unwrap();
        let (last_epoch, is_topic_compacted) = (node.log.last_epoch().unwrap(), seed.is_multiple_of(2));
        leader.log.begin_epoch(last_epoch + 1);
        leader.fill(random, 10);
        if is_topic_compacted {
            leader.log.compact(&Compact { shared_offset: 0, ..leader.pass(0) }, &mut |_| true).unwrap();
        }
        let disk = node.disk.restart(Stop::Kill);
        println!("seed {seed}: {}", lose(&disk, &directory(&node), random));
        let node = Node::open(disk);
        let end = leader.log.epoch_end_offset(last_epoch).unwrap();
        let shared_end_offset = shared_end_offset(&node.log.epochs(), node.log.log_end_offset(), end);
        repair(&node.log, &[&leader.log], RepairTerms { is_topic_compacted, shared_end_offset, ..PLAIN })?;
        node.log.truncate_to(end.end_offset, 1).unwrap();
        node.follow(&leader);
        assert_eq!(table(&node.restart(Stop::PowerCut)), table(&leader));
        Ok::<_, String>(())
    };
    (0..60).try_for_each(follows_again).unwrap();
    assert!(without(Rule::RepairsEndAtDivergence, || (0..60).try_for_each(follows_again)).is_err());
}

#[test]
fn discarding_damage_keeps_every_intact_batch() {
    let node = Node::new(1);
    (0..40).for_each(|key| node.put(plain(), &[(key, 200)]));
    node.storage.close(1).unwrap();
    let (disk, files) = (node.disk.restart(Stop::Kill), segments(&node));
    let batch_bytes = node.bytes(39).len() as u64;
    disk.rot(&files[0], 2 * batch_bytes + 9, 3);
    lose_file(&disk, &files[1], None);
    lose_file(&disk, &files[3], Some(batch_bytes + 1));
    let (node, mut lost) = (Node::open(disk), Vec::new());
    for base in node.log.segments(1).unwrap() {
        if let Checked::Damaged(place) = node.log.check(Place::start_of(base), u64::MAX, 1).unwrap() {
            lost.extend(node.log.discarder().discard(place, 1).unwrap());
        }
    }
    assert_eq!(lost, [2..3, 11..22, 34..40]);
    node.put(plain(), &[(50, 5)]);
    node.sync();
    let kept: Vec<_> = (0..41).filter(|offset| !lost.iter().any(|range| range.contains(offset))).collect();
    assert_eq!(node.restart(Stop::PowerCut).offsets(), kept);
}

#[test]
fn retention_passes_over_a_lost_segment() {
    for lost in 0..2 {
        let node = Node::new(1);
        (0..40).for_each(|key| node.put(plain(), &[(key, 200)]));
        node.storage.close(1).unwrap();
        let disk = node.disk.restart(Stop::Kill);
        lose_file(&disk, &segments(&node)[lost], None);
        let node = Node::open(disk);
        node.log.note_high_watermark(40);
        node.log.update_config(LogConfig { delete: true, retention_ms: 100, ..node.log.config() });
        node.storage.retention(135, |_| true).unwrap();
        assert_eq!(node.offsets(), Vec::from_iter(33..40));
    }
}

/// Node 1 has replaced a value and compacted. A copy of its first batch meets a leader that has only the old value.
#[test]
fn an_incomplete_copy_is_dropped_after_an_unclean_election() {
    let tables = || {
        let (first, unclean, copy) = (Node::new(1), Node::new(2), Node::new(3));
        first.put(plain(), &[(1, 5)]);
        first.put(plain(), &[(2, 5)]);
        unclean.follow(&first);
        first.put(plain(), &[(1, 6)]);
        first.compact(0);
        copy.log.note_copy_source(CopySource { end_offset: 3, leader_epoch: 0 }, true, 1).unwrap();
        copy.follow(&first);
        copy.log.truncate_to(1, 1).unwrap();
        let copy = copy.restart(Stop::PowerCut);
        unclean.log.begin_epoch(1);
        let source = copy.log.copy_source().unwrap().unwrap();
        if source.needs_check(1, 1) && source.is_lost(unclean.log.epoch_end_offset(source.leader_epoch).unwrap()) {
            copy.log.reset_to(0).unwrap();
        }
        copy.follow(&unclean);
        [copy.offsets(), unclean.offsets()]
    };
    assert_eq!(tables(), [[0, 1], [0, 1]]);
    assert_eq!(without(Rule::CopiesNeedTheirReplacements, tables), [vec![1], vec![0, 1]]);
}

#[test]
fn a_former_replica_that_missed_a_tombstone_copies_the_log_again() {
    let offsets = || {
        let (leader, former) = (Node::new(1), Node::new(2));
        leader.put(plain(), &[(1, 5)]);
        former.follow(&leader);
        leader.put(plain(), &[(1, 0)]);
        [0, RETENTION_MS].into_iter().for_each(|now_ms| _ = leader.compact(now_ms));
        if has_missed_tombstones(0..1, 0, leader.log.purged_offset().unwrap()) {
            former.log.reset_to(0).unwrap();
        }
        former.follow(&leader);
        former.offsets()
    };
    assert_eq!((offsets(), without(Rule::MissedTombstonesDropTheLog, offsets)), (vec![], vec![0]));
}
