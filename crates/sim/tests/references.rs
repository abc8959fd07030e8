//! Large batches that are written once: single situations, on the simulated disk.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use chronik_log::batch::BatchView;
use chronik_log::disk::{Disk, OpenMode};
use chronik_log::records::BatchBuilder;
use chronik_log::{
    Append, Appended, Checked, LogConfig, Mutation, PartitionLog, Place, ReadRequest, Recovered, Replicate, Storage,
    StorageOptions, SyncClass,
};
use chronik_sim::disk::{Faults, SimDisk, Stop};
use chronik_sim::random::Random;
use chronik_state::ids::{LogId, TopicId};
use chronik_state::rule::{Rule, without};

const LARGE: usize = 300 << 10;
const SMALL: usize = 100;

struct Node {
    disk: SimDisk,
    storage: Arc<Storage>,
    recovered: Recovered,
}

impl Node {
    /// A node whose partition 0 has one large batch, and is ready for references.
    fn ready() -> Self {
        let node = Node::open(SimDisk::new(Random::new(1)));
        assert!(!node.append(0, LARGE).needs_segments, "the first batch finds no segment");
        node.round();
        node
    }

    fn open(disk: SimDisk) -> Self {
        Node::open_without(disk, None)
    }

    fn open_without(disk: SimDisk, mutation: Option<Mutation>) -> Self {
        let options = StorageOptions {
            wal_file_bytes: 2 << 20,
            disk_reserve_bytes: 0,
            recent_bytes_max: 0,
            mutation,
            ..StorageOptions::new("/data")
        };
        let (storage, recovered) = Storage::open(Arc::new(disk.clone()), options, 1).unwrap();
        storage.allow_references(true);
        Node { disk, storage, recovered }
    }

    fn restart(self, stop: Stop) -> Self {
        Node::open(self.disk.restart(stop))
    }

    fn log(&self, partition: i32) -> Arc<PartitionLog> {
        self.storage.create(LogId { topic: TopicId([7; 16]), partition }, LogConfig::default()).unwrap()
    }

    fn append(&self, partition: i32, bytes: usize) -> Appended {
        self.append_as(partition, bytes, SyncClass::Commit)
    }

    fn append_as(&self, partition: i32, bytes: usize, sync: SyncClass) -> Appended {
        let log = self.log(partition);
        let mut builder = BatchBuilder::new();
        builder.record(1, None, Some(&vec![(log.log_end_offset() % 255) as u8 + 1; bytes]), &[]);
        log.append(builder.build().as_valid(), Append { leader_epoch: 1, now_ms: 1, sync, privileged: false }).unwrap()
    }

    fn round(&self) {
        self.storage.commit_segments(false, 1).unwrap();
    }

    fn bytes(&self) -> Vec<u8> {
        let request =
            ReadRequest { offset: 0, max_bytes: usize::MAX, end_offset: i64::MAX, at_least_one: true, now_ms: 1 };
        self.log(0).read(request).unwrap().to_vec().unwrap()
    }

    fn files(&self, extension: &str) -> Vec<PathBuf> {
        let paths = self.disk.files_below(Path::new("/data")).into_iter().map(|(path, _)| path);
        paths.filter(|path| path.extension() == Some(extension.as_ref())).collect()
    }

    fn reserved_bytes(&self) -> u64 {
        self.disk.used_bytes() - self.disk.files_below(Path::new("/data")).iter().map(|(_, length)| length).sum::<u64>()
    }

    fn fill_disk(&self, free_bytes: u64) {
        self.disk.set_faults(Faults { capacity: Some(self.disk.used_bytes() + free_bytes), ..Faults::default() });
    }

    fn wal_versions(&self) -> Vec<u8> {
        self.files("wal").iter().map(|path| self.disk.content(path)[8]).collect()
    }
}

#[test]
fn large_batches_are_written_once_and_a_start_does_not_read_them() {
    let node = Node::ready();
    node.storage.compact(1).unwrap();
    let before = node.storage.appended_lsn();
    for _ in 0..60 {
        node.append(0, SMALL);
        let large = node.append(0, LARGE);
        node.round();
        assert_eq!(node.storage.durable_lsn(), large.lsn);
    }
    assert!(node.storage.appended_lsn() - before < 60 * 500);
    let written = node.bytes();
    node.disk.take_counts();
    let node = node.restart(Stop::Kill);
    assert!(node.disk.take_counts().bytes_read < written.len() as u64 / 4);
    assert!(node.restart(Stop::PowerCut).bytes() == written);
}

#[test]
fn a_flipped_bit_in_the_last_large_batch_is_remembered_over_restarts() {
    let node = Node::ready();
    assert!(node.append(0, LARGE).needs_segments);
    // The entry is committed first, so no block says that the segment is durable.
    node.storage.commit().unwrap();
    node.round();
    let (disk, segment) = (node.disk.restart(Stop::PowerCut), node.files("log").remove(0));
    disk.rot(&segment, (LARGE + LARGE / 2) as u64, 0);
    let node = Node::open(disk).restart(Stop::PowerCut);
    assert_eq!((node.log(0).log_end_offset(), node.storage.is_torn()), (1, true));
    node.storage.forget_torn().unwrap();
    assert!(!node.restart(Stop::PowerCut).storage.is_torn());
}

#[test]
fn recovery_checks_the_records_and_the_header_of_a_referred_batch_and_the_batch_before_it() {
    let node = Node::ready();
    node.append(0, SMALL);
    let large_at = node.bytes().len();
    assert!(node.append(0, LARGE).needs_segments);
    node.storage.commit().unwrap();
    node.round();
    let (crashed, segment) = (node.disk.restart(Stop::PowerCut), node.files("log").remove(0));
    // The checksum of a batch does not cover its leader epoch.
    let leader_epoch_at = large_at + 14;
    for (byte, mutation) in [
        (large_at + LARGE / 2, Mutation::ReferencesUnchecked),
        (leader_epoch_at, Mutation::ReusedSpaceUnchecked),
        (large_at - SMALL / 2, Mutation::TailUnchecked),
    ] {
        let end_offset = |mutation| {
            let disk = crashed.duplicate();
            disk.rot(&segment, byte as u64, 0);
            Node::open_without(disk, mutation).log(0).log_end_offset()
        };
        assert_eq!([None, Some(mutation)].map(end_offset), [2, 3], "{mutation:?}");
    }
}

#[test]
fn a_small_batch_waits_only_for_large_ones_of_its_own_log() {
    let node = Node::ready();
    let (large, behind, beside) = (node.append(0, LARGE), node.append(0, SMALL), node.append(1, SMALL));
    assert_eq!([large, behind, beside].map(|appended| appended.needs_segments), [true, true, false]);
    node.storage.commit().unwrap();
    assert_eq!(node.storage.entries_lsn(true), beside.lsn);
    assert!(node.storage.written_lsn() < large.lsn);
    assert_eq!([0, 1].map(|partition| node.log(partition).durable_end_offset()), [None, Some(1)]);

    let node = node.restart(Stop::PowerCut);
    assert_eq!(node.recovered.torn_logs, 1);
    assert!(!node.storage.is_torn(), "a batch that never reached its segment was not acknowledged");
    assert_eq!([0, 1].map(|partition| node.log(partition).log_end_offset()), [1, 1]);
    node.append(0, SMALL);
    node.round();
    let written = node.bytes();
    assert!(node.restart(Stop::PowerCut).bytes() == written, "the discarded entries stay away");
}

#[test]
fn an_unsynced_large_batch_survives_a_kill_and_is_synced_by_the_timer() {
    let node = Node::ready();
    let large = node.append_as(0, LARGE, SyncClass::Interval);
    node.round();
    assert!(large.needs_segments && node.storage.written_lsn() == large.lsn && node.storage.durable_lsn() < large.lsn);
    assert!(Node::open(node.disk.duplicate().restart(Stop::Kill)).bytes() == node.bytes());
    assert_eq!(node.storage.sync_written().unwrap(), large.lsn);
    assert_eq!(node.restart(Stop::PowerCut).log(0).log_end_offset(), 2);
}

#[test]
fn many_small_batches_of_one_commit_are_written_once_until_the_load_drops() {
    let node = Node::ready();
    let logged_by = |batches: usize| {
        let before = node.storage.appended_lsn();
        (0..batches).for_each(|_| _ = node.append(0, 10 << 10));
        node.round();
        node.storage.appended_lsn() - before
    };
    logged_by(60);
    assert!(logged_by(40) < 10 << 10);
    logged_by(1);
    assert!(logged_by(1) > 10 << 10);
}

#[test]
fn rounds_that_began_for_another_reason_do_not_keep_a_stream_in_rounds() {
    let node = Node::ready();
    for _ in 0..4 {
        node.append(0, LARGE);
        node.round();
    }
    // Together they exceed the limit, but not twice over.
    let appended = [0; 4].map(|_| node.append(0, 100 << 10));
    assert!(appended.iter().all(|appended| !appended.needs_segments));
}

/// Returns whether the acknowledged batches survive a start that the power interrupts at any operation, when the first
/// reference of a new segment is torn.
fn survives_interrupted_starts(mutation: Option<Mutation>) -> bool {
    let node = Node::open(SimDisk::new(Random::new(1)));
    let config = LogConfig { segment_bytes: 4 * LARGE as u64 + 1_000, ..LogConfig::default() };
    let log = node.storage.create(LogId { topic: TopicId([7; 16]), partition: 0 }, config).unwrap();
    let mut builder = BatchBuilder::new();
    builder.record(1, None, Some(&vec![7; LARGE]), &[]);
    let (batch, append) =
        (builder.build(), Append { leader_epoch: 1, now_ms: 1, sync: SyncClass::Commit, privileged: false });
    for is_referred in [false, true, true, true, false] {
        assert_eq!(log.append(batch.as_valid(), append).unwrap().needs_segments, is_referred);
        node.round();
    }
    assert!(log.append(batch.as_valid(), append).unwrap().needs_segments);
    node.storage.commit().unwrap();
    let crashed = node.disk.restart(Stop::PowerCut);
    (1..40).all(|operation| {
        let disk = crashed.duplicate();
        disk.set_faults(Faults { cut_at: Some(disk.operations() + operation), ..Faults::default() });
        let options = StorageOptions { wal_file_bytes: 2 << 20, mutation, ..StorageOptions::new("/data") };
        drop(Storage::open(Arc::new(disk.clone()), options, 1));
        let node = Node::open_without(disk.restart(Stop::Kill), mutation);
        node.log(0).log_end_offset() == 5 && node.bytes().len() == 5 * batch.bytes().len()
    })
}

#[test]
fn a_crash_during_recovery_loses_no_batch_before_a_torn_reference() {
    assert!(survives_interrupted_starts(None));
    assert!(!survives_interrupted_starts(Some(Mutation::RemovalBeforeDiscard)), "the test would not notice it");
}

#[test]
fn small_batches_of_a_replica_that_catches_up_are_written_once() {
    let node = Node::ready();
    for catches_up in [false, true] {
        let mut builder = BatchBuilder::new();
        builder.record(1, None, Some(&[7; 5_000]), &[]);
        let mut bytes = builder.build().bytes().to_vec();
        bytes[..8].copy_from_slice(&node.log(0).log_end_offset().to_be_bytes());
        bytes[12..16].copy_from_slice(&1_i32.to_be_bytes());
        let batch = BatchView::parse(&bytes).unwrap().verify().unwrap();
        let replicate = Replicate { now_ms: 1, sync: SyncClass::Commit, privileged: false, catches_up };
        assert_eq!(node.log(0).append_replica(batch, replicate).unwrap().needs_segments, catches_up);
    }
}

#[test]
fn a_stream_of_interval_is_written_once_and_without_a_sync() {
    let node = Node::ready();
    let append = || {
        let appended = node.append_as(0, 2_000, SyncClass::Interval);
        assert!(node.storage.write_short_round(1).unwrap());
        node.storage.begin_commit(false).unwrap();
        assert_eq!(node.storage.written_lsn(), appended.lsn);
    };
    // The first reference begins a file of the log.
    for _ in 0..40 {
        node.append_as(0, 2_000, SyncClass::Interval);
        node.round();
    }
    let before = node.storage.replay_bytes();
    node.disk.start_trace();
    (0..300).for_each(|_| append());
    let calls = node.disk.take_trace();
    assert!(!calls.iter().any(|call| call.contains("sync") || call.contains("durabl")), "{calls:?}");
    assert!(node.storage.replay_bytes() - before < 300 * 2_000 / 10, "the commits share the pages of the log");
    let written = node.bytes();
    assert!(node.restart(Stop::Kill).bytes() == written);
}

#[test]
fn a_disk_that_fills_up_takes_the_batches_that_were_appended() {
    let node = Node::ready();
    node.append(0, LARGE);
    let last = node.append(0, LARGE);
    node.fill_disk(0);
    node.round();
    assert!(last.needs_segments && node.storage.durable_lsn() == last.lsn);
}

#[test]
fn an_idle_log_gives_its_reserved_space_back() {
    let node = Node::ready();
    node.append(0, LARGE);
    node.storage.upkeep(2, true).unwrap();
    assert!(node.reserved_bytes() > LARGE as u64);
    // Another log keeps the node busy.
    node.append(1, SMALL);
    node.storage.upkeep(3, true).unwrap();
    assert_eq!(node.reserved_bytes(), 0);
}

#[test]
fn damage_in_an_acknowledged_large_batch_is_reported_and_can_be_repaired() {
    let node = Node::ready();
    node.append(0, LARGE);
    node.round();
    let written = node.bytes();
    node.disk.rot(&node.files("log")[0], LARGE as u64 + 5_000, 1);
    node.disk.open(&node.files("index")[0], OpenMode::Existing).unwrap().set_length(0).unwrap();
    let node = node.restart(Stop::Kill);
    assert_eq!((node.recovered.torn_logs, node.log(0).log_end_offset()), (0, 2));
    assert_eq!(node.storage.damaged_segments().len(), 1);
    let Checked::Damaged(place) = node.log(0).check(Place::start_of(0), u64::MAX, 1).unwrap() else {
        panic!("it is whole")
    };
    node.log(0).mend(place, &written[written.len() / 2..], 1).unwrap();
    assert!(node.bytes() == written);
}

#[test]
fn the_new_file_version_is_used_only_while_references_are() {
    let node = Node::ready();
    assert_eq!(node.wal_versions(), [2]);
    node.append(0, LARGE);
    node.round();
    assert_eq!(node.wal_versions(), [2, 4]);
    node.storage.allow_references(false);
    assert!(!node.append(0, LARGE).needs_segments);
    // More deletions than a stop carries out otherwise, and no room for a whole file.
    (1..300).for_each(|partition| _ = node.storage.delete(node.log(partition).id()).unwrap());
    node.fill_disk(100 << 10);
    node.storage.close(2).unwrap();
    assert_eq!(node.wal_versions(), [2]);
    assert_eq!(node.restart(Stop::PowerCut).log(0).log_end_offset(), 3);
}

#[test]
fn space_that_a_killed_node_had_reserved_comes_back() {
    let node = Node::ready();
    node.append(0, LARGE);
    node.storage.compact(2).unwrap();
    let node = node.restart(Stop::Kill);
    assert!(node.reserved_bytes() > LARGE as u64);
    node.storage.upkeep(3, true).unwrap();
    assert_eq!(node.reserved_bytes(), 0);
}

#[test]
fn a_node_with_a_torn_reference_starts_on_a_full_disk() {
    let node = Node::ready();
    node.storage.compact(2).unwrap();
    node.append(0, LARGE);
    node.storage.commit().unwrap();
    node.fill_disk(8 << 10);
    assert_eq!(node.restart(Stop::Kill).recovered.torn_logs, 1);
}

#[test]
fn large_requests_of_all_sizes_wait_for_the_same_room_and_small_ones_for_none() {
    let node = Node::ready();
    // A backlog of this size makes the log reserve space for four times as much.
    (0..10).for_each(|_| _ = node.append(0, 1 << 20));
    node.round();
    for _ in 0..32 {
        assert!(node.storage.has_room(100 << 10) && node.storage.has_room(4 << 20));
        node.append(0, 1 << 20);
    }
    assert!(!node.storage.has_room(100 << 10) && !node.storage.has_room(4 << 20));
    assert!(node.storage.has_room(10 << 10) && !node.storage.needs_upkeep_for(1 << 20));
    node.round();
    assert!(node.storage.has_room(1 << 20));
}

#[test]
fn a_segment_is_removed_only_when_recovery_does_not_look_for_its_batches() {
    let end_after_crash = |mutation| {
        let node = Node::open_without(SimDisk::new(Random::new(1)), mutation);
        node.append(0, LARGE);
        node.round();
        node.append_as(0, LARGE, SyncClass::Interval);
        node.append_as(0, SMALL, SyncClass::Interval);
        node.round();
        let log = node.log(0);
        log.advance_log_start(2).unwrap();
        node.storage.commit().unwrap();
        // Another log causes a move of all tails, and this one rolls.
        log.update_config(LogConfig { segment_bytes: 1, ..LogConfig::default() });
        (0..40).for_each(|_| _ = node.append(1, 250 << 10));
        node.storage.commit().unwrap();
        node.storage.upkeep(2, false).unwrap();
        // The large batch is synced after the last block was written, and its segment is removed.
        node.storage.retention(2, |_| true).unwrap();
        assert_eq!(log.segments(2).unwrap(), [2]);
        node.restart(Stop::PowerCut).log(0).log_end_offset()
    };
    assert_eq!(end_after_crash(None), 3);
    // Earlier versions take a missing segment for a torn write.
    let ends = || [None, Some(Mutation::PruneBeforeMark)].map(end_after_crash);
    assert_eq!(without(Rule::LostFilesKeepTheLogEnd, ends), [3, 1]);
}

/// Recovery would take the reference for torn, and discard the later entries of its log, the cut among them.
#[test]
fn a_cut_that_has_removed_segments_is_not_forgotten_with_an_unwritten_reference() {
    let is_always_whole = |mutation, seed| {
        for operation in 1.. {
            let node = Node::open_without(SimDisk::new(Random::new(seed)), mutation);
            let log = node.log(0);
            (0..4).for_each(|_| _ = node.append(0, LARGE));
            log.update_config(LogConfig { segment_bytes: 1, ..LogConfig::default() });
            node.storage.upkeep(1, true).unwrap();
            assert_eq!(log.segments(1).unwrap(), [0, 1, 2, 3]);
            node.append(0, LARGE);
            node.round();
            assert!(node.append(0, LARGE).needs_segments);
            let written = node.bytes();
            node.disk.set_faults(Faults { cut_at: Some(node.disk.operations() + operation), ..Faults::default() });
            if log.truncate_to(1, 1).is_ok() && node.disk.is_powered() {
                break;
            }
            let node = node.restart(Stop::PowerCut);
            let (log, batch_bytes) = (node.log(0), written.len() / 6);
            let is_whole = |base| log.check(Place::start_of(base), u64::MAX, 1).unwrap() == Checked::Whole;
            if !log.segments(1).unwrap().into_iter().all(is_whole) {
                return false;
            }
            assert!([1, 5, 6].contains(&log.log_end_offset()), "operation {operation}");
            assert!(node.bytes() == written[..log.log_end_offset() as usize * batch_bytes], "operation {operation}");
        }
        true
    };
    assert!((0..8).all(|seed| is_always_whole(None, seed)));
    assert!(!(0..8).all(|seed| is_always_whole(Some(Mutation::CutBeforeSegments), seed)));
}

#[test]
fn a_flush_waits_for_a_large_write_to_each_segment_and_leaves_room_for_producers() {
    const BATCH_BYTES: usize = 64 << 10;
    for (partitions, due_mib) in [(32, 8), (80, 16)] {
        let node = Node::ready();
        let mut turns = (0..partitions).cycle();
        let mut append = || {
            node.append_as(turns.next().unwrap(), BATCH_BYTES, SyncClass::Interval);
            node.round();
        };
        (0..2 * partitions).for_each(|_| append());
        node.storage.sync_appended().unwrap();
        let batches = (1..1_000).find(|_| {
            append();
            node.storage.wants_flush()
        });
        assert_eq!(batches, Some((due_mib << 20) / BATCH_BYTES), "{partitions} partitions");
    }
}

#[test]
fn unsynced_records_are_flushed_before_they_pile_up() {
    for bytes in [LARGE, 500] {
        let node = Node::ready();
        let mut written = 0;
        while !node.storage.wants_flush() {
            node.append_as(0, bytes, SyncClass::Interval);
            node.round();
            written += bytes;
            assert!(written < 5 << 20);
        }
        node.disk.start_trace();
        node.storage.flush().unwrap();
        let calls = node.disk.take_trace();
        let directory = if bytes == LARGE { "sync /data/topics/" } else { "sync /data/wal/" };
        assert!(matches!(&calls[..], [call] if call.contains(directory)), "{calls:?}");
        assert!(!node.storage.wants_flush());
    }
}
