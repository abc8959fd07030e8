//! Very many partitions: what is done for each of them is little, and nobody waits for all of it.

use std::path::Path;
use std::sync::Arc;

use chronik_log::disk::{Disk, OpenMode};
use chronik_log::records::BatchBuilder;
use chronik_log::{Append, LogConfig, ReadError, ReadRequest, Storage, StorageOptions, SyncClass, UpkeepError};
use chronik_sim::disk::{Faults, SimDisk, Stop};
use chronik_sim::random::Random;
use chronik_state::ids::{LogId, TopicId};

fn id(topic: u8, partition: i32) -> LogId {
    LogId { topic: TopicId([topic; 16]), partition }
}

fn open(disk: &SimDisk) -> Arc<Storage> {
    let options = StorageOptions {
        wal_file_bytes: 1 << 20,
        recent_bytes_max: 0,
        logs_at_stop_max: 10,
        open_files_max: 30,
        ..StorageOptions::new("/data")
    };
    let disk: Arc<dyn Disk> = Arc::new(disk.clone());
    Storage::open(disk, options, 1).unwrap().0
}

fn append(storage: &Storage, ids: impl Iterator<Item = LogId>) {
    for id in ids {
        let log = storage.create(id, LogConfig::default()).unwrap();
        let mut batch = BatchBuilder::new();
        batch.record(1, None, Some(b"value"), &[]);
        let append = Append { leader_epoch: 1, now_ms: 1, sync: SyncClass::Commit, privileged: false };
        log.append(batch.build().as_valid(), append).unwrap();
    }
    storage.commit().unwrap();
}

fn read(storage: &Storage, id: LogId) -> Result<usize, ReadError> {
    let request = ReadRequest { offset: 0, max_bytes: usize::MAX, end_offset: i64::MAX, at_least_one: true, now_ms: 1 };
    storage.log(id).expect("it is there").read(request).map(|read| read.bytes)
}

#[test]
fn deleted_logs_lose_their_files_after_the_start_with_one_sync_for_a_topic() {
    const LOGS: i32 = 400;
    let disk = SimDisk::new(Random::new(1));
    let storage = open(&disk);
    append(&storage, (0..LOGS).map(|partition| id(1, partition)).chain([id(2, 0), id(2, 1)]));
    storage.upkeep(2, true).unwrap();
    (0..LOGS).for_each(|partition| _ = storage.delete(id(1, partition)).unwrap());
    storage.delete(id(2, 0)).unwrap();
    storage.commit().unwrap();
    drop(storage);
    let disk = disk.restart(Stop::Kill);
    disk.take_counts();
    let storage = open(&disk);
    assert!(disk.take_counts().changes < 50, "a start removes nothing");
    assert_eq!((storage.log_ids(), storage.leaving_logs()), (vec![id(2, 1)], LOGS as usize + 1));
    // A log that begins anew under an old name does not find what the one before it had.
    let anew = storage.create(id(1, 7), LogConfig::default()).unwrap();
    assert_eq!(anew.log_end_offset(), 0);
    append(&storage, [id(1, 7)].into_iter());
    disk.start_trace();
    while storage.flush_step(3, false).unwrap() {}
    storage.upkeep(4, true).unwrap();
    assert_eq!(storage.leaving_logs(), 0);
    let syncs = disk.take_trace().iter().filter(|line| line.contains("sync directory /data/topics")).count();
    assert!(syncs < 10, "{syncs} syncs of directories");
    assert_eq!(disk.list(Path::new("/data/topics")).unwrap().len(), 2);
    drop((anew, storage));
    let storage = open(&disk.restart(Stop::PowerCut));
    let mut left = storage.log_ids();
    left.sort_unstable();
    assert_eq!(left, [id(1, 7), id(2, 1)]);
    assert!(left.into_iter().all(|id| read(&storage, id).is_ok_and(|bytes| bytes > 0)));
}

#[test]
fn a_stop_does_nothing_for_each_of_very_many_logs() {
    const LOGS: i32 = 300;
    let disk = SimDisk::new(Random::new(1));
    let storage = open(&disk);
    append(&storage, (0..LOGS).map(|partition| id(1, partition)));
    disk.take_counts();
    storage.close(2).unwrap();
    assert!(disk.take_counts().changes < 10);
    drop(storage);
    let storage = open(&disk.restart(Stop::PowerCut));
    assert!((0..LOGS).all(|partition| read(&storage, id(1, partition)).is_ok_and(|bytes| bytes > 0)));
    // Those that have changed since the last checkpoint count, not those that there are.
    storage.upkeep(3, true).unwrap();
    append(&storage, [id(1, 5)].into_iter());
    storage.close(4).unwrap();
    assert_eq!(storage.replay_bytes(), 0);
}

#[test]
fn few_file_descriptors_suffice_for_many_logs_and_a_lack_of_them_passes() {
    const LOGS: i32 = 60;
    let disk = SimDisk::new(Random::new(1));
    // The write-ahead log, the checkpoint, and segments as `open` bounds them.
    disk.set_faults(Faults { descriptors: Some(45), ..Faults::default() });
    let storage = open(&disk);
    let all = || (0..LOGS).map(|partition| id(1, partition));
    for round in 1..4 {
        append(&storage, all());
        storage.upkeep(round, true).unwrap();
        assert!(all().all(|id| read(&storage, id).is_ok()));
    }
    // An idle node holds none for its segments; and then connections, for example, take all that are left.
    storage.upkeep(10, true).unwrap();
    storage.upkeep(20, true).unwrap();
    let mut taken = Vec::new();
    while let Ok(file) = disk.open(Path::new("/data/taken"), OpenMode::Write) {
        taken.push(file);
    }
    append(&storage, all());
    assert_eq!(storage.upkeep(30, true), Err(UpkeepError::NoDescriptor));
    assert!(matches!(read(&storage, id(1, 0)), Err(ReadError::Io { .. })));
    taken.clear();
    storage.upkeep(40, true).unwrap();
    assert!(all().all(|id| read(&storage, id).is_ok()));
}
