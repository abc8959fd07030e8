//! A replica that catches up until it pauses, with upkeep at random moments: what it leaves of the disk (ADR 0125).

use std::path::Path;
use std::sync::Arc;

use chronik_log::batch::BatchView;
use chronik_log::records::BatchBuilder;
use chronik_log::*;
use chronik_sim::disk::{Faults, SimDisk};
use chronik_sim::random::Random;
use chronik_state::ids::{LogId, TopicId};
use chronik_state::stores::CatchUp;

const FILE_BYTES: u64 = 256 << 10;
/// As in the defaults.
const RESERVE_BYTES: u64 = 4 * FILE_BYTES;
const VALUE_BYTES: usize = 16 << 10;

fn options(checkpoint_distance_bytes: u64) -> StorageOptions {
    StorageOptions {
        wal_file_bytes: FILE_BYTES,
        wal_reserve_bytes: 4096,
        chunk_bytes: 64 << 10,
        checkpoint_distance_bytes,
        checkpoint_distance_is_fixed: true,
        materialise_bytes: FILE_BYTES / 2,
        step_bytes_min: 16 << 10,
        disk_reserve_bytes: RESERVE_BYTES,
        ..StorageOptions::new("/data")
    }
}

fn append(storage: &Storage, log: &PartitionLog) {
    append_value(storage, log, VALUE_BYTES);
}

fn append_value(storage: &Storage, log: &PartitionLog, value_bytes: usize) {
    let mut batch = BatchBuilder::new();
    batch.record(1, None, Some(&vec![7; value_bytes]), &[]);
    let mut bytes = batch.build().bytes().to_vec();
    bytes[..8].copy_from_slice(&log.log_end_offset().to_be_bytes());
    bytes[12..16].copy_from_slice(&1_i32.to_be_bytes());
    let batch = BatchView::parse(&bytes).unwrap().verify().unwrap();
    let replicate = Replicate { now_ms: 1, sync: SyncClass::Commit, privileged: true, catches_up: true };
    log.append_replica(batch, replicate).unwrap();
    storage.commit().unwrap();
}

/// Returns the least free space during the copy, and the free space after it.
fn free_bytes(seed: u64, catch_up: CatchUp, value_bytes: usize) -> (u64, u64) {
    let (disk, mut random) = (SimDisk::new(Random::new(seed)), Random::new(seed));
    let capacity = 2 * RESERVE_BYTES + random.below(2 * RESERVE_BYTES);
    disk.set_faults(Faults { capacity: Some(capacity), ..Faults::default() });
    let storage = Storage::open(Arc::new(disk.clone()), options(FILE_BYTES), 1).unwrap().0;
    let log = storage.create(LogId { topic: TopicId([7; 16]), partition: 0 }, LogConfig::default()).unwrap();
    let (appends_per_turn, mut least, mut paused_turns) = (1 + random.below(30), capacity, 0);
    while paused_turns < 20 {
        paused_turns += 1;
        for _ in 0..=random.below(appends_per_turn) {
            log.expect_catch_up(value_bytes as u64);
            if !log.lacks_catch_up_space(catch_up) {
                storage.allocate_wal_file().unwrap();
                append_value(&storage, &log, value_bytes);
                paused_turns = 0;
            }
        }
        let done = match random.below(4) {
            0 => storage.upkeep(1, paused_turns > 10),
            _ => storage.flush_step(1, false).map(drop),
        };
        assert!(matches!(done, Ok(()) | Err(UpkeepError::Full)), "seed {seed}: {done:?}");
        storage.allocate_wal_file().unwrap();
        least = least.min(capacity - disk.used_bytes());
    }
    (least, capacity - disk.used_bytes())
}

#[test]
fn a_needed_replica_passes_half_of_the_reserve_by_one_batch_and_its_file_at_most() {
    for seed in 0..300 {
        let (least, left) = free_bytes(seed, CatchUp::Needed, VALUE_BYTES);
        assert!(least + FILE_BYTES + 2 * VALUE_BYTES as u64 >= RESERVE_BYTES / 2, "seed {seed}: {least} bytes");
        assert!(left <= RESERVE_BYTES / 2 + FILE_BYTES, "seed {seed}: it pauses with {left} bytes");
    }
}

#[test]
fn a_spare_replica_leaves_the_reserve() {
    for (seed, catch_up) in (0..300).zip([CatchUp::Spare, CatchUp::Ending].into_iter().cycle()) {
        let (least, left) = free_bytes(seed, catch_up, VALUE_BYTES);
        assert!(least >= RESERVE_BYTES, "seed {seed}, {catch_up:?}: {least} bytes");
        assert!(left <= RESERVE_BYTES + 3 * FILE_BYTES, "seed {seed}, {catch_up:?}: it pauses with {left} bytes");
    }
}

#[test]
fn batches_that_are_larger_than_a_log_file_leave_the_reserve() {
    for (seed, catch_up) in (0..100).zip([CatchUp::Spare, CatchUp::Ending].into_iter().cycle()) {
        let (least, _) = free_bytes(seed, catch_up, 2 * FILE_BYTES as usize);
        assert!(least >= RESERVE_BYTES, "seed {seed}, {catch_up:?}: {least} bytes");
    }
}

#[test]
fn the_write_ahead_log_gives_its_space_to_a_paused_replica() {
    let disk = SimDisk::new(Random::new(1));
    disk.set_faults(Faults { capacity: Some(RESERVE_BYTES + 24 * FILE_BYTES), ..Faults::default() });
    let storage = Storage::open(Arc::new(disk.clone()), options(16 * FILE_BYTES), 1).unwrap().0;
    let log = storage.create(LogId { topic: TopicId([7; 16]), partition: 0 }, LogConfig::default()).unwrap();
    for _ in 0..1_000 {
        if !log.lacks_catch_up_space(CatchUp::Spare) {
            append(&storage, &log);
        }
        storage.upkeep(1, false).unwrap();
    }
    assert!(log.lacks_catch_up_space(CatchUp::Spare));
    let files = disk.files_below(Path::new("/data/wal"));
    assert!(files.len() <= 4, "{files:?}");
}

#[test]
fn an_idle_store_gives_its_surplus_files_to_a_paused_replica() {
    let disk = SimDisk::new(Random::new(1));
    let options = StorageOptions { checkpoint_distance_is_fixed: false, checkpoint_logs: 4, ..options(FILE_BYTES) };
    let storage = Storage::open(Arc::new(disk.clone()), options, 1).unwrap().0;
    let log = storage.create(LogId { topic: TopicId([7; 16]), partition: 0 }, LogConfig::default()).unwrap();
    for _ in 0..300 {
        append(&storage, &log);
        storage.upkeep(1, false).unwrap();
    }
    storage.upkeep(1, true).unwrap();
    // Another program fills the disk.
    disk.set_faults(Faults { capacity: Some(disk.used_bytes() + RESERVE_BYTES + FILE_BYTES), ..Faults::default() });
    storage.flush_step(1, false).unwrap();
    assert!(log.lacks_catch_up_space(CatchUp::Spare));
    storage.flush_step(1, false).unwrap();
    assert!(!log.lacks_catch_up_space(CatchUp::Spare), "{:?}", disk.files_below(Path::new("/data/wal")));
}

#[test]
fn a_replica_that_outruns_upkeep_notices_that_another_program_has_filled_the_disk() {
    let disk = SimDisk::new(Random::new(1));
    let storage = Storage::open(Arc::new(disk.clone()), options(FILE_BYTES), 1).unwrap().0;
    let log = storage.create(LogId { topic: TopicId([7; 16]), partition: 0 }, LogConfig::default()).unwrap();
    let capacity = disk.used_bytes() + RESERVE_BYTES + 6 * FILE_BYTES;
    disk.set_faults(Faults { capacity: Some(capacity), ..Faults::default() });
    while !log.lacks_catch_up_space(CatchUp::Spare) {
        storage.allocate_wal_file().unwrap();
        append(&storage, &log);
    }
    storage.upkeep(1, false).unwrap();
    assert!(capacity - disk.used_bytes() >= RESERVE_BYTES, "{} bytes", capacity - disk.used_bytes());
}
