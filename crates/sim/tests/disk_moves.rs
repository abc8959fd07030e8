//! The copy of a log to another disk of its node: crashes at each file call, a full disk, and changes of the log meanwhile.

use std::path::Path;
use std::sync::Arc;

use chronik_log::disk::{Disk, OpenMode};
use chronik_log::records::BatchBuilder;
use chronik_log::*;
use chronik_sim::disk::{Faults, SimDisk, Stop};
use chronik_sim::random::Random;
use chronik_state::ids::{LogId, TopicId};
use chronik_state::rule::{Rule, without};
use chronik_state::stores::HeldCopy;

const LOG: LogId = LogId { topic: TopicId([7; 16]), partition: 3 };
const DATA: &str = "/data";
const NOW_MS: i64 = 1_000;

fn open(disk: &SimDisk, mutation: Option<Mutation>) -> Arc<Storage> {
    let options = StorageOptions {
        wal_file_bytes: 32 << 10,
        wal_reserve_bytes: 4096,
        chunk_bytes: 16 << 10,
        disk_reserve_bytes: 20_000,
        seed: disk.operations(),
        mutation,
        ..StorageOptions::new(DATA)
    };
    let storage = Storage::open(Arc::new(disk.clone()), options, NOW_MS).unwrap().0;
    storage.remove_unfinished_copies().unwrap();
    storage
}

/// Appends batches of an idempotent producer. Their bytes depend on the epoch, and their keys repeat.
fn append(storage: &Storage, count: usize, leader_epoch: i32) -> Arc<PartitionLog> {
    let log = storage.create(LOG, LogConfig { segment_bytes: 1_000, ..LogConfig::default() }).unwrap();
    for _ in 0..count {
        let end = log.log_end_offset();
        let mut batch = BatchBuilder::new().producer(100 + end, 0, 0);
        batch.record(NOW_MS, Some(&[end as u8 % 2]), Some(&[leader_epoch as u8; 200]), &[]);
        let append = Append { leader_epoch, now_ms: NOW_MS, sync: SyncClass::Commit, privileged: false };
        log.append(batch.build().as_valid(), append).unwrap();
        storage.commit().unwrap();
    }
    log
}

/// A log with several segments, on a disk that has no faults.
fn source() -> (SimDisk, Arc<Storage>, Arc<PartitionLog>) {
    let disk = SimDisk::new(Random::new(1));
    let storage = open(&disk, None);
    let log = append(&storage, 10, 1);
    (disk, storage, log)
}

/// Returns the batches, the epochs and the number of producers. `None` if the log cannot be read.
fn contents(log: &PartitionLog) -> Option<(Vec<u8>, Vec<u8>, usize)> {
    let (mut bytes, mut offset, end_offset) = (Vec::new(), log.log_start_offset(), log.log_end_offset());
    while offset < end_offset {
        let request = ReadRequest { offset, max_bytes: 1 << 20, end_offset, at_least_one: true, now_ms: NOW_MS };
        let read = log.read(request).ok().filter(|read| read.next_offset > offset)?;
        bytes.extend(read.to_vec().ok()?);
        offset = read.next_offset;
    }
    Some((bytes, log.epochs().snapshot(), log.with_producers(|producers| producers.len())))
}

fn copy_round(copy: &mut LogCopy) -> Result<(), LogCopyError> {
    while !copy.step(600, NOW_MS)?.ends_round {}
    Ok(())
}

fn files(disk: &SimDisk) -> usize {
    ["incoming", "topics"].map(|name| disk.files_below(&Path::new(DATA).join(name)).len()).iter().sum()
}

/// Stops the target at each of its file calls in turn, and once after the last. Returns the first broken promise.
fn crash_at_each_call(mutation: Option<Mutation>) -> Result<(), String> {
    let (_disk, _storage, log) = source();
    for (stop, seed) in [(Stop::Kill, 0), (Stop::PowerCut, 1), (Stop::PowerCut, 2), (Stop::PowerCut, 3)] {
        for call in 1.. {
            let disk = SimDisk::new(Random::new(seed * 1_000 + call));
            let mut copy = LogCopy::new(Arc::clone(&log), open(&disk, mutation));
            disk.set_faults(Faults { cut_at: Some(disk.operations() + call), ..Faults::default() });
            let counts = copy_round(&mut copy).and_then(|()| copy.finish(NOW_MS)).is_ok();
            drop(copy);
            let disk = disk.restart(stop);
            let options =
                StorageOptions { wal_file_bytes: 32 << 10, wal_reserve_bytes: 4096, ..StorageOptions::new(DATA) };
            let (target, _) =
                Storage::open(Arc::new(disk.clone()), options, NOW_MS).map_err(|error| error.to_string())?;
            target.remove_unfinished_copies().unwrap();
            match target.log(LOG) {
                Some(copied) if contents(&copied) != contents(&log) => return Err(format!("{call}: the copy differs")),
                None if counts => return Err(format!("{call}: the copy is lost")),
                None if files(&disk) > 0 => return Err(format!("{call}: files are left over")),
                _ if counts => break,
                _ => assert!(call < 1_000, "the copy never ends"),
            }
        }
    }
    Ok(())
}

#[test]
fn after_a_crash_the_target_has_the_whole_log_or_no_file_of_it() {
    assert_eq!(crash_at_each_call(None), Ok(()));
    for mutation in [Mutation::CopyUnsynced, Mutation::CopyNamesUnsynced, Mutation::CopyWithoutRow] {
        assert!(crash_at_each_call(Some(mutation)).is_err(), "{mutation:?} is not noticed");
    }
}

#[test]
fn a_power_cut_brings_no_file_of_an_earlier_attempt_back_under_an_empty_copy() {
    let storage = open(&SimDisk::new(Random::new(1)), None);
    let log = append(&storage, 0, 1);
    // Both disks have the same paths.
    let directory = log.directory();
    for seed in 0..64 {
        let disk = SimDisk::new(Random::new(seed));
        let target = open(&disk, None);
        disk.create_directory(&directory).unwrap();
        disk.open(&directory.join(format!("{:020}.log", 0)), OpenMode::Write).unwrap();
        directory.ancestors().for_each(|path| disk.sync_directory(path).unwrap());
        LogCopy::new(Arc::clone(&log), target).finish(NOW_MS).unwrap();
        assert_eq!(files(&disk.restart(Stop::PowerCut)), 0, "seed {seed}");
    }
}

/// Returns whether the copy equals a log that is changed after the first round.
fn follows(mutation: Option<Mutation>, change: fn(&Storage, &PartitionLog)) -> bool {
    let ((_disk, storage, log), disk) = (source(), SimDisk::new(Random::new(2)));
    let mut copy = LogCopy::new(Arc::clone(&log), open(&disk, mutation));
    copy_round(&mut copy).unwrap();
    change(&storage, &log);
    let is_finished = copy.finish(NOW_MS).is_ok();
    copy.clean_up().unwrap();
    assert!(contents(&log).is_some());
    let target = open(&disk.restart(Stop::PowerCut), None);
    is_finished && contents(&target.log(LOG).unwrap()) == contents(&log)
}

#[test]
fn the_copy_follows_appends_retention_truncations_and_compaction() {
    assert!(follows(None, |storage, _| _ = append(storage, 7, 2)));
    assert!(follows(None, |storage, log| {
        log.advance_log_start(7).unwrap();
        storage.commit().unwrap();
        storage.upkeep(NOW_MS, true).unwrap();
    }));
    let truncate: fn(&Storage, &PartitionLog) = |storage, log| {
        log.truncate_to(1, NOW_MS).unwrap();
        append(storage, 12, 2);
    };
    let compact: fn(&Storage, &PartitionLog) = |_, log| {
        log.note_high_watermark(10);
        log.roll_before(10, NOW_MS).unwrap();
        let compact = Compact {
            end_offset: 10,
            shared_offset: i64::MAX,
            delete_retention_ms: 0,
            keeps_tombstones: false,
            index_bytes_max: 1 << 16,
            now_ms: NOW_MS,
        };
        log.compact(&compact, &mut |_| true).unwrap();
    };
    for change in [truncate, compact] {
        assert!(follows(None, change));
        assert!(!follows(Some(Mutation::CopyIgnoresRewrites), change));
    }
}

#[test]
fn a_copy_that_the_target_has_changed_is_not_installed() {
    let rot: fn(&SimDisk, &Path) = |disk, path| disk.rot(path, 100, 0);
    let cut: fn(&SimDisk, &Path) = |disk, path| disk.open(path, OpenMode::Write).unwrap().set_length(100).unwrap();
    for (change, is_read_before, is_read_after) in [(rot, false, false), (rot, true, true), (cut, true, false)] {
        let ((_disk, _storage, log), disk) = (source(), SimDisk::new(Random::new(2)));
        let target = open(&disk, None);
        let mut copy = LogCopy::new(log, Arc::clone(&target));
        copy_round(&mut copy).unwrap();
        while is_read_before && copy.read_back().unwrap() > 0 {}
        let files = disk.files_below(&Path::new(DATA).join("incoming"));
        let (changed, _) = files.iter().find(|(path, _)| path.extension().is_some_and(|end| end == "log")).unwrap();
        change(&disk, changed);
        is_read_after.then(|| copy.forget_reads());
        let error = match is_read_after {
            true => files.iter().find_map(|_| copy.read_back().err()),
            false => copy.finish(NOW_MS).err(),
        };
        assert!(matches!(&error, Some(LogCopyError::Differs { path }) if path == changed), "{error:?}");
        assert!(target.log(LOG).is_none());
    }
}

#[test]
fn a_log_returns_to_a_disk_that_has_just_deleted_it() {
    let ((disk, first, log), second) = (source(), open(&SimDisk::new(Random::new(2)), None));
    first.note_damaged(LOG, 0);
    LogCopy::new(log, Arc::clone(&second)).finish(NOW_MS).unwrap();
    assert_eq!(Vec::from_iter(second.damaged_segments().iter().map(|damaged| damaged.base)), [0]);
    second.forget_damaged(LOG, 0);
    first.forget_damaged(LOG, 0);
    first.delete(LOG).unwrap();
    let longer = append(&second, 3, 2);
    LogCopy::new(Arc::clone(&longer), Arc::clone(&first)).finish(NOW_MS).unwrap();
    let before_checkpoint = disk.duplicate();
    first.upkeep(NOW_MS, true).unwrap();
    for disk in [before_checkpoint, disk] {
        let storage = open(&disk.restart(Stop::PowerCut), None);
        assert_eq!(contents(&append(&storage, 0, 2)), contents(&longer));
        assert_eq!(append(&storage, 1, 3).log_end_offset(), 14);
    }
}

#[test]
fn a_full_target_a_deleted_log_and_vanished_files_end_the_copy() {
    let troubles: [fn(&SimDisk, &Storage, &SimDisk); 3] = [
        |_, _, target| target.set_faults(Faults { capacity: Some(target.used_bytes() + 100), ..Faults::default() }),
        |_, storage, _| _ = storage.delete(LOG).unwrap(),
        |source, _, _| {
            source
                .files_below(&Path::new(DATA).join("topics"))
                .iter()
                .for_each(|(path, _)| source.remove(path).unwrap());
        },
    ];
    for trouble in troubles {
        let ((source, storage, log), disk) = (source(), SimDisk::new(Random::new(2)));
        let target = open(&disk, None);
        let mut copy = LogCopy::new(log, Arc::clone(&target));
        copy.step(600, NOW_MS).unwrap();
        trouble(&source, &storage, &disk);
        assert!(copy.finish(NOW_MS).is_err());
        copy.clean_up().unwrap();
        assert_eq!((target.log(LOG).is_some(), files(&disk)), (false, 0));
    }
}

#[test]
fn a_missing_segment_ends_the_copy_even_if_it_is_known_as_damaged() {
    // The first segment, which is partly copied by then, and the active one.
    for is_active in [false, true] {
        let ((source, storage, _), disk) = (source(), SimDisk::new(Random::new(2)));
        // The active segment has to stay closed, or the log would write it back.
        storage.close(NOW_MS).unwrap();
        let source = source.restart(Stop::Kill);
        let storage = open(&source, None);
        let log = storage.log(LOG).unwrap();
        let target = open(&disk, None);
        let mut copy = LogCopy::new(Arc::clone(&log), Arc::clone(&target));
        if !is_active {
            copy.step(600, NOW_MS).unwrap();
        }
        let names = source.list(&log.directory()).unwrap();
        let bases = names.iter().filter_map(|name| name.strip_suffix(".log")?.parse::<i64>().ok());
        let base = if is_active { bases.max().unwrap() } else { 0 };
        source.remove(&log.directory().join(format!("{base:020}.log"))).unwrap();
        storage.note_damaged(LOG, base);
        assert!(matches!(copy.finish(NOW_MS), Err(LogCopyError::Missing { .. })), "segment {base}");
        copy.clean_up().unwrap();
        assert_eq!((target.log(LOG).is_some(), files(&disk)), (false, 0));
    }
}

#[test]
fn a_deleted_active_segment_is_written_back_and_copied() {
    let ((source, _storage, log), disk) = (source(), SimDisk::new(Random::new(2)));
    let (expected, target) = (contents(&log).unwrap(), open(&disk, None));
    let mut copy = LogCopy::new(Arc::clone(&log), Arc::clone(&target));
    copy.step(600, NOW_MS).unwrap();
    let base = log.segments(NOW_MS).unwrap().into_iter().max().unwrap();
    source.remove(&log.directory().join(format!("{base:020}.log"))).unwrap();
    assert_eq!(contents(&copy.finish(NOW_MS).unwrap()), Some(expected));
}

#[test]
fn an_emptied_active_segment_ends_the_copy_and_is_noted_as_damaged() {
    let ((source, storage, log), disk) = (source(), SimDisk::new(Random::new(2)));
    storage.upkeep(NOW_MS, true).unwrap();
    let base = log.segments(NOW_MS).unwrap().into_iter().max().unwrap();
    source.open(&log.directory().join(format!("{base:020}.log")), OpenMode::Existing).unwrap().set_length(0).unwrap();
    let failure = LogCopy::new(log, open(&disk, None)).finish(NOW_MS).err().unwrap();
    assert!(failure.to_string().contains("too short"), "{failure}");
    assert_eq!(Vec::from_iter(storage.damaged_segments().iter().map(|damaged| damaged.base)), [base]);
}

#[test]
fn a_middle_segment_that_was_missing_at_the_start_ends_the_copy() {
    let ((_, _first, log), disk) = (source(), SimDisk::new(Random::new(2)));
    let second = open(&disk, None);
    let directory = LogCopy::new(log, Arc::clone(&second)).finish(NOW_MS).unwrap().directory();
    let mut names = disk.list(&directory).unwrap();
    names.retain(|name| name.strip_suffix(".log").is_some());
    names.sort();
    let lost = directory.join(&names[1]);
    disk.remove(&lost).unwrap();
    disk.sync_directory(&directory).unwrap();
    let storage = open(&disk.restart(Stop::PowerCut), None);
    let mut copy = LogCopy::new(append(&storage, 0, 1), open(&SimDisk::new(Random::new(3)), None));
    assert!(matches!(copy.finish(NOW_MS), Err(LogCopyError::Missing { path }) if path == lost));
}

/// Returns whether the old copy of a log is kept exactly if the present one has lost records, whatever that has got since.
fn keeps_lost_records() -> bool {
    let held = |log: &PartitionLog| HeldCopy {
        epochs: Arc::unwrap_or_clone(log.epochs()),
        start_offset: log.log_start_offset(),
        end_offset: log.log_end_offset(),
        committed_offset: log.log_end_offset(),
        ..HeldCopy::default()
    };
    let (_disk, _storage, old) = source();
    [(10, 0), (10, 5), (7, 0), (7, 1), (7, 3), (7, 9), (0, 12)].into_iter().all(|(kept, added)| {
        let target = open(&SimDisk::new(Random::new(2)), None);
        let present = LogCopy::new(Arc::clone(&old), Arc::clone(&target)).finish(NOW_MS).unwrap();
        present.truncate_to(kept, NOW_MS).unwrap();
        append(&target, added, 2);
        let has_all = contents(&present).unwrap().0.starts_with(&contents(&old).unwrap().0);
        held(&old).may_exceed(Some(&held(&present))) != has_all
    })
}

#[test]
fn an_old_copy_stays_although_the_present_one_has_grown_past_its_loss() {
    assert!(keeps_lost_records());
    assert!(!without(Rule::OldCopiesAreCompared, keeps_lost_records));
}

#[test]
fn a_start_that_has_lost_the_row_of_a_moved_log_does_not_take_it_for_empty() {
    let ((_disk, _storage, log), path) = (source(), Path::new(DATA).join("checkpoint"));
    let harms: [fn(&SimDisk, &Path); 2] = [
        |disk, path| disk.remove(path).unwrap(),
        |disk, path| disk.open(path, OpenMode::Existing).unwrap().set_length(512).unwrap(),
    ];
    for harm in harms {
        let disk = SimDisk::new(Random::new(2));
        LogCopy::new(Arc::clone(&log), open(&disk, None)).finish(NOW_MS).unwrap();
        let disk = disk.restart(Stop::PowerCut);
        harm(&disk, &path);
        let options = StorageOptions { wal_file_bytes: 32 << 10, wal_reserve_bytes: 4096, ..StorageOptions::new(DATA) };
        assert!(matches!(Storage::open(Arc::new(disk), options, NOW_MS), Err(StorageError::Damaged { .. })));
    }
}
