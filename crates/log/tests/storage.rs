//! The storage as its users see it, on the real disk.

use std::sync::Arc;

use chronik_log::disk::RealDisk;
use chronik_log::records::{BatchBuilder, OwnedBatch};
use chronik_log::*;
use chronik_state::ids::{LogId, TopicId};

const LOG: LogId = LogId { topic: TopicId([7; 16]), partition: 3 };

fn batch(values: &[&str]) -> OwnedBatch {
    let mut builder = BatchBuilder::new();
    for value in values {
        builder.record(1_000, None, Some(value.as_bytes()), &[]);
    }
    builder.build()
}

fn at(now_ms: i64) -> Append {
    Append { leader_epoch: 5, now_ms, sync: SyncClass::Commit, privileged: false }
}

fn everything_from(offset: i64) -> ReadRequest {
    ReadRequest { offset, max_bytes: usize::MAX, end_offset: i64::MAX, at_least_one: true, now_ms: 0 }
}

#[test]
fn what_is_appended_is_read_and_acknowledged_by_position() {
    let directory = tempfile::tempdir().unwrap();
    let (storage, _) = Storage::open(Arc::new(RealDisk), StorageOptions::new(directory.path()), 0).unwrap();
    let log = storage.create(LOG, LogConfig::default()).unwrap();
    log.append(batch(&["a", "b"]).as_valid(), at(1)).unwrap();
    let second = log.append(batch(&["c"]).as_valid(), at(2)).unwrap();
    assert_eq!((second.base_offset, second.last_offset, log.log_end_offset()), (2, 2, 3));
    assert!(storage.durable_lsn() < second.lsn);
    assert_eq!(storage.commit().unwrap(), Commit::Done { durable_lsn: second.lsn });
    assert_eq!(storage.commit().unwrap(), Commit::Idle);
    let bytes = log.read(everything_from(0)).unwrap().to_vec().unwrap();
    let offsets: Vec<_> = chronik_log::batch::batches(&bytes).map(|b| b.unwrap().verify().unwrap().last_offset()).collect();
    assert_eq!(offsets, [1, 2]);
}

#[test]
fn a_follower_holds_the_bytes_of_its_leader() {
    let (leader, follower) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let bytes = {
        let log = open(leader.path()).0.create(LOG, LogConfig::default()).unwrap();
        log.append(batch(&["a", "b"]).as_valid(), at(1)).unwrap();
        log.append(batch(&["c"]).as_valid(), Append { leader_epoch: 9, ..at(2) }).unwrap();
        all_bytes(&log)
    };
    let (storage, _) = open(follower.path());
    // Its own rules for time do not touch what a leader wrote.
    let config = LogConfig { log_append_time: true, ..LogConfig::default() };
    let log = storage.create(LOG, config).unwrap();
    let replicate = Replicate { now_ms: 77, sync: SyncClass::Commit, privileged: false, catches_up: false };
    let copies = batch::batches(&bytes).map(|batch| log.append_replica(batch.unwrap().verify().unwrap(), replicate).unwrap());
    let last = copies.last().unwrap().lsn;
    assert_eq!(storage.commit().unwrap(), Commit::Done { durable_lsn: last });
    assert!(all_bytes(&log) == bytes);
    let epochs = log.epochs();
    drop((log, storage));
    let log = open(follower.path()).0.log(LOG).unwrap();
    assert!(all_bytes(&log) == bytes);
    assert_eq!((log.epochs(), log.epoch_at(1), log.epoch_at(2)), (epochs, Some(5), Some(9)));
}

/// Before its end, behind it, and before its start; with files, and without.
#[test]
fn a_log_that_was_reset_goes_on_elsewhere_also_after_a_crash() {
    let directory = tempfile::tempdir().unwrap();
    for (offset, with_files) in [(1, false), (500, true), (700, false), (3, true)] {
        let (storage, _) = open(directory.path());
        let log = storage.create(LOG, LogConfig::default()).unwrap();
        log.append(batch(&["a", "b"]).as_valid(), at(1)).unwrap();
        if with_files {
            storage.upkeep(2, true).unwrap();
        }
        log.append(batch(&["c"]).as_valid(), at(2)).unwrap();
        log.reset_to(offset).unwrap();
        let is_reset = |log: &PartitionLog| {
            assert_eq!((log.log_start_offset(), log.log_end_offset(), log.high_watermark()), (offset, offset, offset));
            assert_eq!((log.last_epoch(), log.size_bytes(), all_bytes(log).len()), (None, 0, 0), "at {offset}");
        };
        is_reset(&log);
        drop((log, storage));
        let (storage, _) = open(directory.path());
        is_reset(&storage.log(LOG).unwrap());
    }
}

/// KAFKA-6975: the leader's log begins within a batch.
#[test]
fn the_first_batch_behind_a_reset_may_begin_before_it() {
    let (leader, follower) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let bytes = {
        let log = open(leader.path()).0.create(LOG, LogConfig::default()).unwrap();
        log.append(batch(&["a", "b", "c"]).as_valid(), at(1)).unwrap();
        all_bytes(&log)
    };
    let replicate = Replicate { now_ms: 77, sync: SyncClass::Commit, privileged: false, catches_up: false };
    for with_files in [false, true] {
        let (storage, _) = open(follower.path());
        let log = storage.create(LOG, LogConfig::default()).unwrap();
        log.reset_to(1).unwrap();
        log.append_replica(batch::batches(&bytes).next().unwrap().unwrap().verify().unwrap(), replicate).unwrap();
        storage.commit().unwrap();
        if with_files {
            storage.upkeep(2, true).unwrap();
        }
        drop((log, storage));
        let log = open(follower.path()).0.log(LOG).unwrap();
        assert_eq!((log.log_start_offset(), log.log_end_offset()), (1, 3), "with files: {with_files}");
        assert!(all_bytes(&log) == bytes);
    }
}

fn open(directory: &std::path::Path) -> (Arc<Storage>, Recovered) {
    let mut options = StorageOptions::new(directory);
    options.disk_reserve_bytes = 0;
    Storage::open(Arc::new(RealDisk), options, 0).unwrap()
}

fn all_bytes(log: &PartitionLog) -> Vec<u8> {
    log.read(everything_from(log.log_start_offset())).unwrap().to_vec().unwrap()
}

#[test]
fn a_stop_without_warning_loses_nothing_that_was_committed() {
    let directory = tempfile::tempdir().unwrap();
    let (storage, recovered) = open(directory.path());
    assert!(recovered.clean);
    let log = storage.create(LOG, LogConfig::default()).unwrap();
    for number in 0..100 {
        log.append(batch(&[&format!("value {number}")]).as_valid(), at(number)).unwrap();
        if number % 7 == 0 {
            storage.commit().unwrap();
        }
        if number == 50 {
            storage.upkeep(number, true).unwrap();
            // Once more on an idle node, which gives back its memory too.
            storage.upkeep(number, true).unwrap();
            assert_eq!(storage.pressure(), Pressure::default());
        }
    }
    storage.commit().unwrap();
    let before = all_bytes(&log);
    drop((log, storage));
    let (storage, recovered) = open(directory.path());
    assert_eq!((recovered.entries, recovered.clean, recovered.torn_tail), (49, false, false));
    let log = storage.log(LOG).unwrap();
    assert_eq!(log.log_end_offset(), 100);
    assert!(all_bytes(&log) == before);
    storage.close(1_000).unwrap();
    drop((log, storage));
    let (storage, recovered) = open(directory.path());
    assert_eq!(recovered, Recovered { clean: true, end_lsn: storage.appended_lsn(), ..Recovered::default() });
    assert!(all_bytes(&storage.log(LOG).unwrap()) == before);
}

#[test]
fn segments_roll_and_go_with_the_log_start() {
    let directory = tempfile::tempdir().unwrap();
    let (storage, _) = open(directory.path());
    let config = LogConfig { segment_bytes: 500, retention_ms: -1, retention_bytes: 1_000, ..LogConfig::default() };
    let log = storage.create(LOG, config).unwrap();
    for number in 0..40 {
        log.append(batch(&["0123456789"]).as_valid(), at(number)).unwrap();
    }
    storage.upkeep(50, true).unwrap();
    let folder = directory.path().join("topics").join(LOG.topic.to_string()).join("3");
    let logs = || std::fs::read_dir(&folder).unwrap().filter(|entry| entry.as_ref().unwrap().path().extension() == Some("log".as_ref())).count();
    let before = logs();
    assert!(before > 5);
    log.note_high_watermark(40);
    storage.retention(60, |_| true).unwrap();
    assert!(logs() < before);
    assert!(log.log_start_offset() > 0 && log.size_bytes() >= 1_000 && log.size_bytes() < 1_600);
    assert_eq!(log.offset_for_timestamp(0, i64::MAX).unwrap().unwrap().offset, log.log_start_offset());
    assert!(matches!(log.read(everything_from(0)), Err(ReadError::OffsetOutOfRange { .. })));
    storage.delete(LOG).unwrap();
    storage.upkeep(70, true).unwrap();
    assert!(!folder.exists());
}

/// Descriptors of this process that lie below `directory`.
fn descriptors_below(directory: &std::path::Path) -> usize {
    let descriptors = std::fs::read_dir("/proc/self/fd").unwrap();
    let targets = descriptors.filter_map(|entry| std::fs::read_link(entry.unwrap().path()).ok());
    targets.filter(|target| target.starts_with(directory)).count()
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "counts descriptors in /proc")]
fn a_checkpoint_of_many_logs_does_not_keep_their_files_open() {
    const LOGS: i32 = 100;
    let directory = tempfile::tempdir().unwrap();
    let mut options = StorageOptions::new(directory.path());
    options.disk_reserve_bytes = 0;
    options.open_files_max = 8;
    let (storage, _) = Storage::open(Arc::new(RealDisk), options, 0).unwrap();
    for partition in 0..LOGS {
        let log = storage.create(LogId { topic: TopicId([7; 16]), partition }, LogConfig::default()).unwrap();
        log.append(batch(&["a"]).as_valid(), at(1)).unwrap();
    }
    let before = descriptors_below(&directory.path().canonicalize().unwrap());
    storage.upkeep(2, true).unwrap();
    let after = descriptors_below(&directory.path().canonicalize().unwrap());
    assert!(after <= before + 20, "{before} descriptors before the checkpoint, {after} after it");
    drop(storage);
    let (storage, recovered) = open(directory.path());
    assert_eq!(recovered.entries, 0);
    for partition in 0..LOGS {
        assert_eq!(storage.log(LogId { topic: TopicId([7; 16]), partition }).unwrap().log_end_offset(), 1);
    }
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "counts descriptors in /proc")]
fn an_idle_node_closes_the_files_of_its_logs() {
    const LOGS: i32 = 30;
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().canonicalize().unwrap();
    let (storage, _) = open(directory.path());
    for partition in 0..LOGS {
        let log = storage.create(LogId { topic: TopicId([7; 16]), partition }, LogConfig::default()).unwrap();
        log.append(batch(&["a"]).as_valid(), at(1)).unwrap();
    }
    storage.upkeep(10, true).unwrap();
    let busy = descriptors_below(&path);
    storage.upkeep(20, true).unwrap();
    let idle = descriptors_below(&path);
    assert!(busy - idle >= 2 * LOGS as usize, "{busy} descriptors, and {idle} when idle");
    assert_eq!(storage.pressure(), Pressure::default());
    // Whoever reads opens them again: they are closed once nobody has for a while.
    let read = ReadRequest { now_ms: 25, ..everything_from(0) };
    storage.log(LogId { topic: TopicId([7; 16]), partition: 0 }).unwrap().read(read).unwrap();
    assert_eq!(descriptors_below(&path), idle + 2);
    storage.upkeep(30, true).unwrap();
    assert_eq!((descriptors_below(&path), storage.pressure().dirty), (idle + 2, true));
    storage.upkeep(40, true).unwrap();
    assert_eq!((descriptors_below(&path), storage.pressure().dirty), (idle, false));
}

#[test]
fn damage_in_a_large_group_is_no_torn_tail() {
    for count in [10, 40] {
        let directory = tempfile::tempdir().unwrap();
        let (storage, _) = open(directory.path());
        let log = storage.create(LOG, LogConfig::default()).unwrap();
        // Some 20 MB that wait for one commit, and a little that shows that they were durable.
        for _ in 0..count {
            log.append(batch(&[&"x".repeat(500_000)]).as_valid(), at(1)).unwrap();
        }
        storage.commit().unwrap();
        log.append(batch(&["after"]).as_valid(), at(2)).unwrap();
        storage.commit().unwrap();
        drop((log, storage));
        let wal = std::fs::read_dir(directory.path().join("wal")).unwrap().map(|entry| entry.unwrap().path());
        let mut files: Vec<_> = wal.filter(|path| path.extension() == Some("wal".as_ref())).collect();
        files.sort();
        let mut bytes = std::fs::read(&files[0]).unwrap();
        let record = bytes.windows(64).position(|window| window == [b'x'; 64]).unwrap();
        bytes[record] ^= 1;
        std::fs::write(&files[0], &bytes).unwrap();
        let opened = Storage::open(Arc::new(RealDisk), StorageOptions::new(directory.path()), 0);
        assert!(opened.is_err(), "{count} batches: damage was taken for a torn tail");
    }
}

/// Sets the version in the headers of all files of the write-ahead log.
fn set_wal_version(directory: &std::path::Path, version: u32) {
    for entry in std::fs::read_dir(directory.join("wal")).unwrap() {
        let path = entry.unwrap().path();
        if path.extension() == Some("wal".as_ref()) {
            let mut bytes = std::fs::read(&path).unwrap();
            bytes[8..12].copy_from_slice(&version.to_le_bytes());
            let crc = crc32c::crc32c(&bytes[..60]);
            bytes[60..64].copy_from_slice(&crc.to_le_bytes());
            std::fs::write(&path, bytes).unwrap();
        }
    }
}

#[test]
fn large_and_small_batches_come_back_after_a_stop_without_warning() {
    let directory = tempfile::tempdir().unwrap();
    let (storage, _) = open(directory.path());
    let log = storage.create(LOG, LogConfig::default()).unwrap();
    for number in 0..60_usize {
        let value = "x".repeat(number * 7_919 % 90_000);
        log.append(batch(&[&value, "y"]).as_valid(), at(number as i64)).unwrap();
        storage.commit().unwrap();
        if number == 40 {
            let before = all_bytes(&log);
            storage.upkeep(1, true).unwrap();
            assert!(all_bytes(&log) == before);
        }
    }
    let before = all_bytes(&log);
    drop((log, storage));
    let (storage, recovered) = open(directory.path());
    assert_eq!((recovered.entries, recovered.torn_tail), (19, false));
    assert!(all_bytes(&storage.log(LOG).unwrap()) == before);
}

#[test]
fn the_write_ahead_log_of_version_1_is_read_and_that_of_a_newer_program_is_not() {
    let directory = tempfile::tempdir().unwrap();
    let (storage, _) = open(directory.path());
    let log = storage.create(LOG, LogConfig::default()).unwrap();
    // Small ones: version 1 has no gaps.
    for number in 0..10 {
        log.append(batch(&[&format!("value {number}")]).as_valid(), at(number)).unwrap();
    }
    storage.commit().unwrap();
    let before = all_bytes(&log);
    drop((log, storage));
    set_wal_version(directory.path(), 1);
    let (storage, recovered) = open(directory.path());
    assert_eq!(recovered.entries, 10);
    assert!(all_bytes(&storage.log(LOG).unwrap()) == before);
    drop(storage);
    set_wal_version(directory.path(), 5);
    let refused = Storage::open(Arc::new(RealDisk), StorageOptions::new(directory.path()), 0).err().unwrap().to_string();
    assert!(refused.contains("version 5 is newer"), "{refused}");
}

/// Files are written past the page cache, which takes whole blocks.
#[test]
fn a_write_ahead_log_of_any_size_gets_its_next_file() {
    let directory = tempfile::tempdir().unwrap();
    let options = StorageOptions { disk_reserve_bytes: 0, wal_file_bytes: (4 << 20) + 1, ..StorageOptions::new(directory.path()) };
    let (storage, _) = Storage::open(Arc::new(RealDisk), options, 0).unwrap();
    let log = storage.create(LOG, LogConfig::default()).unwrap();
    for number in 0..12 {
        log.append(batch(&[&"x".repeat(1 << 20)]).as_valid(), at(number)).unwrap();
        storage.commit().unwrap();
        storage.upkeep(number, false).unwrap();
    }
    storage.close(12).unwrap();
}

/// Two logs take turns, so that the move of one ends within a step; what is appended meanwhile is for the next.
#[test]
fn tails_are_moved_step_by_step_while_records_come_in() {
    let directory = tempfile::tempdir().unwrap();
    let options = StorageOptions {
        disk_reserve_bytes: 0,
        wal_file_bytes: 1 << 20,
        materialise_bytes: 200 << 10,
        step_bytes_min: 20 << 10,
        chunk_bytes: 64 << 10,
        ..StorageOptions::new(directory.path())
    };
    let (storage, _) = Storage::open(Arc::new(RealDisk), options, 0).unwrap();
    let logs = [0, 1].map(|partition| storage.create(LogId { partition, ..LOG }, LogConfig::default()).unwrap());
    let append = |number: i64| {
        logs[number as usize % 2].append(batch(&[&number.to_string().repeat(2_000)]).as_valid(), at(number)).unwrap();
        storage.commit().unwrap();
    };
    assert!(!storage.flush_step(1, false).unwrap(), "there is nothing to do");
    (0..60).for_each(append);
    assert_eq!((storage.pressure().due, storage.pressure().urgent), (true, false));
    let before = logs.each_ref().map(|log| all_bytes(log));
    let mut steps = 0;
    while storage.flush_step(60_000 + steps, false).unwrap() {
        steps += 1;
        assert!(steps < 100, "there is an end to it");
        if steps < 5 {
            append(60 + steps);
        }
    }
    assert!(steps > 10, "{steps} steps are not small ones");
    assert_eq!(storage.pressure(), Pressure { dirty: true, ..Pressure::default() });
    // What is little is moved for a checkpoint only.
    let replay_bytes = storage.replay_bytes();
    while storage.flush_step(120_000, true).unwrap() {}
    storage.upkeep(120_001, true).unwrap();
    assert!(replay_bytes > 0 && storage.replay_bytes() == 0);
    for (log, before) in logs.iter().zip(before) {
        assert!(all_bytes(log).starts_with(&before));
    }
}

#[test]
fn a_log_that_was_compacted_has_nothing_to_replay_and_gives_its_files_back() {
    const FILE_BYTES: u64 = 4 << 20;
    let directory = tempfile::tempdir().unwrap();
    let options = StorageOptions { disk_reserve_bytes: 0, wal_file_bytes: FILE_BYTES, ..StorageOptions::new(directory.path()) };
    let (storage, _) = Storage::open(Arc::new(RealDisk), options, 0).unwrap();
    let log = storage.create(LOG, LogConfig::default()).unwrap();
    let value = "x".repeat(1 << 20);
    for number in 0..22 {
        log.append(batch(&[&value]).as_valid(), at(number)).unwrap();
        storage.commit().unwrap();
    }
    let before = all_bytes(&log);
    let file_bytes = || wal_file_bytes(&RealDisk, &directory.path().join("wal")).unwrap();
    assert!(file_bytes() >= 22 << 20 && storage.replay_bytes() >= 22 << 20);
    storage.compact(30).unwrap();
    assert_eq!((file_bytes(), storage.replay_bytes()), (3 * FILE_BYTES, 0), "the one that is written to, and two for later");
    storage.remove_spares().unwrap();
    assert_eq!(file_bytes(), FILE_BYTES);
    // It goes on as before.
    log.append(batch(&["y"]).as_valid(), at(31)).unwrap();
    storage.commit().unwrap();
    drop((log, storage));
    let (storage, recovered) = open(directory.path());
    assert_eq!(recovered.entries, 1);
    assert!(all_bytes(&storage.log(LOG).unwrap()).starts_with(&before));
}

#[test]
fn what_lies_behind_an_offset_is_known_in_memory_and_estimated_in_segments() {
    let directory = tempfile::tempdir().unwrap();
    let (storage, _) = open(directory.path());
    let log = storage.create(LOG, LogConfig::default()).unwrap();
    let bytes = batch(&["a"]).bytes().len() as u64;
    for number in 0..100 {
        log.append(batch(&["a"]).as_valid(), at(1_000 + number * 10)).unwrap();
    }
    let behind = |bytes, since_ms| Behind { bytes, since_ms };
    assert_eq!(log.behind(90), behind(10 * bytes, Some(1_900)));
    assert_eq!(log.behind(100), behind(0, None));
    storage.upkeep(3_000, true).unwrap();
    assert_eq!(log.behind(90), behind(10 * bytes, Some(1_900)), "it is in a segment, and in memory still");
    // An idle node lets go of it.
    storage.upkeep(4_000, true).unwrap();
    let estimated = log.behind(50);
    assert_eq!(estimated.bytes, 50 * bytes);
    assert!(estimated.since_ms.is_some_and(|ms| (1_000..=2_000).contains(&ms)), "{estimated:?}");
    assert_eq!(log.behind(100), behind(0, None));
    log.append(batch(&["a"]).as_valid(), at(5_000)).unwrap();
    assert_eq!((log.behind(0).bytes, log.behind(100)), (101 * bytes, behind(bytes, Some(5_000))));
}

/// A producer may say any time, or none; what was appended a moment ago is not behind since 1970.
#[test]
fn how_long_something_lies_there_does_not_follow_the_clock_of_its_producer() {
    let directory = tempfile::tempdir().unwrap();
    let (storage, _) = open(directory.path());
    let log = storage.create(LOG, LogConfig::default()).unwrap();
    for number in 0..10 {
        log.append(batch(&["a"]).as_valid(), at(1_000_000 + number)).unwrap();
    }
    storage.close(1_000_010).unwrap();
    drop((log, storage));
    let (storage, _) = open(directory.path());
    let behind = storage.log(LOG).unwrap().behind(5);
    assert_eq!(behind.since_ms, Some(1_000_000), "the records say 1000: {behind:?}");
}

#[test]
fn a_log_whose_topic_is_not_known_yet_keeps_everything() {
    let directory = tempfile::tempdir().unwrap();
    let forever = LogConfig { segment_bytes: 500, retention_ms: -1, ..LogConfig::default() };
    let long_after = 400 * 24 * 3_600_000;
    {
        let (storage, _) = open(directory.path());
        let log = storage.create(LOG, forever).unwrap();
        (0..40).for_each(|number| _ = log.append(batch(&["0123456789"]).as_valid(), at(number)).unwrap());
        log.note_high_watermark(40);
        storage.close(50).unwrap();
    }
    let (storage, _) = open(directory.path());
    storage.retention(long_after, |_| true).unwrap();
    assert_eq!(storage.log(LOG).unwrap().log_start_offset(), 0);
    // The same, told that it may.
    let log = storage.create(LOG, LogConfig { segment_bytes: 500, ..LogConfig::default() }).unwrap();
    storage.retention(long_after, |_| true).unwrap();
    assert_eq!(log.log_start_offset(), 40);
}

#[test]
fn an_expired_producer_does_not_overtake_its_batch_that_found_no_memory() {
    let directory = tempfile::tempdir().unwrap();
    let options = StorageOptions { producer_bytes_max: 1, ..StorageOptions::new(directory.path()) };
    let (storage, _) = Storage::open(Arc::new(RealDisk), options, 0).unwrap();
    let log = storage.create(LOG, LogConfig::default()).unwrap();
    let is_taken = |producer_id, sequence| {
        let mut builder = BatchBuilder::new().producer(producer_id, 0, sequence);
        builder.record(1, None, Some(b"a"), &[]);
        log.append(builder.build().as_valid(), at(0)).is_ok()
    };
    assert!(is_taken(7, 0));
    storage.expire_producers(10, 10);
    assert!(is_taken(8, 0) && !is_taken(7, 1));
    storage.expire_producers(10, 10);
    assert_eq!([2, 1, 2, 1, 2].map(|sequence| is_taken(7, sequence)), [false, false, false, true, true]);
}

#[test]
fn a_fixed_distance_of_checkpoints_does_not_grow_with_the_logs() {
    for is_fixed in [false, true] {
        let directory = tempfile::tempdir().unwrap();
        let options = StorageOptions {
            checkpoint_distance_bytes: 40_000,
            checkpoint_distance_is_fixed: is_fixed,
            checkpoint_logs: 1,
            ..StorageOptions::new(directory.path())
        };
        let (storage, _) = Storage::open(Arc::new(RealDisk), options, 0).unwrap();
        for partition in 0..8 {
            let log = storage.create(LogId { partition, ..LOG }, LogConfig::default()).unwrap();
            log.append(batch(&[&"a".repeat(10_000)]).as_valid(), at(1)).unwrap();
        }
        assert_eq!(storage.wants_checkpoint(), is_fixed);
    }
}

#[test]
fn rolls_and_retention_do_not_wait_for_a_checkpoint() {
    let usual = LogConfig::default;
    for (config, segments) in [
        (usual(), 0),
        (LogConfig { segment_bytes: 100, ..usual() }, 2),
        (LogConfig { segment_ms: 500, ..usual() }, 1),
        (LogConfig { retention_ms: 500, ..usual() }, 1),
        (LogConfig { retention_bytes: 0, ..usual() }, 1),
    ] {
        let directory = tempfile::tempdir().unwrap();
        let (storage, _) = open(directory.path());
        let log = storage.create(LOG, config).unwrap();
        (0..2).for_each(|_| _ = log.append(batch(&["a"]).as_valid(), at(1_000)).unwrap());
        storage.flush_overdue(2_000).unwrap();
        let files = std::fs::read_dir(log.directory()).into_iter().flatten().map(|file| file.unwrap().path());
        assert_eq!(files.filter(|path| path.extension().is_some_and(|end| end == "log")).count(), segments);
    }
}
