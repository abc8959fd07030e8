//! A write-ahead log on a second disk: the refusals, the moves, and a full disk. `crash.rs` has the random crashes.

use std::io::{ErrorKind, IoSlice};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use chronik_log::disk::{Disk, OpenMode};
use chronik_log::records::BatchBuilder;
use chronik_log::*;
use chronik_sim::disk::{Device, Faults, SimDisk, Stop};
use chronik_sim::random::Random;
use chronik_state::ids::{LogId, TopicId};

const LOG: LogId = LogId { topic: TopicId([7; 16]), partition: 0 };
const DATA: &str = "/data";
const WAL: &str = "/second/wal";
const OTHER_WAL: &str = "/second/other/wal";

fn options(data: &str, wal: Option<&str>) -> StorageOptions {
    StorageOptions {
        wal_directory: wal.map(PathBuf::from),
        wal_file_bytes: 32 << 10,
        wal_reserve_bytes: 4096,
        chunk_bytes: 16 << 10,
        disk_reserve_bytes: 20_000,
        ..StorageOptions::new(data)
    }
}

fn open(disk: &SimDisk, options: StorageOptions) -> Result<(Arc<Storage>, Recovered), StorageError> {
    Storage::open(Arc::new(disk.clone()), StorageOptions { seed: disk.operations(), ..options }, 1_000)
}

fn append(storage: &Storage) -> Result<(), AppendError> {
    let mut batch = BatchBuilder::new();
    batch.record(1_000, None, Some(b"x"), &[]);
    let append = Append { leader_epoch: 0, now_ms: 1_000, sync: SyncClass::Commit, privileged: false };
    storage.create(LOG, LogConfig::default())?.append(batch.build().as_valid(), append)?;
    storage.commit()?;
    Ok(())
}

/// Starts, appends one record that is only in the write-ahead log, and ends without a checkpoint. Returns the number of
/// records.
fn run(disk: &SimDisk, options: StorageOptions) -> i64 {
    let (storage, _) = open(disk, options).unwrap();
    append(&storage).unwrap();
    storage.log(LOG).unwrap().log_end_offset()
}

/// Returns a machine on which a node with this `wal_dir` has one record.
fn machine(wal: Option<&str>) -> SimDisk {
    seeded_machine(1, wal)
}

/// The seed decides what survives a power cut.
fn seeded_machine(seed: u64, wal: Option<&str>) -> SimDisk {
    let disk = SimDisk::new(Random::new(seed));
    assert_eq!(run(&disk, options(DATA, wal)), 1);
    disk
}

type Snapshot = Vec<(PathBuf, Vec<u8>)>;

fn snapshot(disk: &SimDisk, directory: &str) -> Snapshot {
    let files = disk.files_below(Path::new(directory)).into_iter();
    files.map(|(path, _)| (path.strip_prefix(directory).unwrap().to_owned(), disk.content(&path))).collect()
}

/// Replaces the files below `directory`, and returns the previous ones.
fn restore(disk: &SimDisk, directory: &str, files: &Snapshot) -> Snapshot {
    let previous = snapshot(disk, directory);
    previous.iter().for_each(|(name, _)| disk.remove(&Path::new(directory).join(name)).unwrap());
    for (name, bytes) in files {
        let path = Path::new(directory).join(name);
        disk.create_directory(path.parent().unwrap()).unwrap();
        disk.open(&path, OpenMode::Write).unwrap().write_at(&[IoSlice::new(bytes)], 0).unwrap();
    }
    previous
}

#[track_caller]
fn assert_refused(disk: &SimDisk, options: StorageOptions, words: &str) {
    let before = snapshot(disk, "/");
    let error = open(disk, options).err().expect("the start is refused").to_string();
    assert!(error.contains(words) && error.contains("\n\nFix: "), "{error}");
    assert!(snapshot(disk, "/") == before, "a refused start changes no file");
}

fn names(disk: &SimDisk, directory: &str) -> Vec<String> {
    snapshot(disk, directory).into_iter().map(|(name, _)| name.display().to_string()).collect()
}

#[test]
fn the_log_follows_the_key_and_leaves_nothing_behind() {
    let disk = machine(None);
    let mut from = "/data/wal";
    for (records, wal) in (2..).zip([Some(WAL), Some(OTHER_WAL), Some(WAL), None]) {
        let (storage, recovered) = open(&disk, options(DATA, wal)).unwrap();
        let (moved, to) = (recovered.moved_wal.unwrap(), wal.unwrap_or("/data/wal"));
        assert_eq!((moved.from, moved.to), (from.into(), to.into()));
        assert_eq!(storage.wal_directory(), wal.map(Path::new));
        drop(storage);
        assert_eq!(run(&disk, options(DATA, wal)), records);
        assert_eq!(names(&disk, from), if from == "/data/wal" { vec!["location.wal"] } else { vec![] });
        from = to;
    }
    assert!(names(&disk, "/data/wal").iter().all(|name| name.starts_with('0')), "no marker is left");
}

/// Two faults in a row, each at every operation: the process ends, and the power fails during the next start.
#[test]
fn a_move_survives_a_failed_sync_and_then_a_power_cut() {
    let survives = |seed, mutation, from, to| {
        let before = seeded_machine(seed, from);
        let operations = |disk: &SimDisk, wal| {
            let copy = disk.duplicate();
            open(&copy, options(DATA, wal)).unwrap();
            disk.operations() + 1..=copy.operations()
        };
        let interrupt = |disk: &SimDisk, faults, stop| {
            let copy = disk.duplicate();
            copy.set_faults(faults);
            drop(open(&copy, StorageOptions { mutation, ..options(DATA, to) }));
            copy.restart(stop)
        };
        operations(&before, to).all(|at| {
            let killed = interrupt(&before, Faults { fail_sync_at: Some(at), ..Faults::default() }, Stop::Kill);
            operations(&killed, to).all(|at| {
                let cut = interrupt(&killed, Faults { cut_at: Some(at), ..Faults::default() }, Stop::PowerCut);
                let opened = open(&cut, options(DATA, to));
                opened.is_ok_and(|(storage, _)| storage.log(LOG).is_some_and(|log| log.log_end_offset() == 1))
            })
        })
    };
    let moves = [(None, Some(WAL)), (Some(WAL), None), (Some(WAL), Some(OTHER_WAL)), (Some(WAL), Some(WAL))];
    let noticed = (0..16).find(|seed| !survives(*seed, Some(Mutation::MarkersUnsynced), Some(WAL), None));
    let seed = noticed.expect("a start that does not sync the markers loses the log");
    for (from, to) in moves {
        assert!(survives(seed, None, from, to), "from {from:?} to {to:?}");
    }
}

#[test]
fn a_missing_volume_is_refused_until_it_is_back() {
    let disk = machine(Some(WAL));
    let volume = restore(&disk, WAL, &vec![("lost+found/1".into(), vec![1])]);
    assert_refused(&disk, options(DATA, Some(WAL)), "wal_dir /second/wal is empty");
    for changed in [None, Some(OTHER_WAL)] {
        assert_refused(&disk, options(DATA, changed), "was last in /second/wal, which is empty");
    }
    restore(&disk, WAL, &volume);
    assert_eq!(run(&disk, options(DATA, Some(WAL))), 2);
}

#[test]
fn a_volume_at_another_path_is_found_and_its_old_copy_is_refused() {
    let disk = machine(Some(WAL));
    restore(&disk, OTHER_WAL, &snapshot(&disk, WAL));
    assert_eq!(open(&disk, options(DATA, Some(OTHER_WAL))).unwrap().1.moved_wal, None);
    assert_refused(&disk, options(DATA, Some(WAL)), "/second/wal is older than the data directory /data");
    assert_eq!(run(&disk, options(DATA, None)), 2);
}

#[test]
fn the_log_of_another_node_is_refused() {
    let disk = machine(Some(WAL));
    run(&disk, options("/other", Some(OTHER_WAL)));
    assert_refused(&disk, options(DATA, Some(OTHER_WAL)), "last used with a data directory at /other");
    assert_refused(&disk, options("/fresh", Some(WAL)), "wal_dir /second/wal already holds a write-ahead log");
    restore(&disk, WAL, &snapshot(&disk, OTHER_WAL));
    assert_refused(&disk, options(DATA, Some(WAL)), "holds the write-ahead log of another node or cluster");
    let unchecked = StorageOptions { mutation: Some(Mutation::WalIdUnchecked), ..options(DATA, Some(WAL)) };
    let error = open(&disk, unchecked).err().map(|error| error.to_string()).unwrap_or_default();
    assert!(!error.contains("another node"), "{error}");
}

#[test]
fn a_directory_that_is_in_use_or_has_other_files_is_refused() {
    let disk = machine(Some(WAL));
    let _running = open(&disk, options(DATA, Some(WAL))).unwrap();
    restore(&disk, "/copy", &snapshot(&disk, DATA));
    for data in ["/copy", "/fresh"] {
        assert_refused(&disk, options(data, Some(WAL)), "wal_dir /second/wal is in use by another process");
    }
    assert_refused(&disk, options("/fresh", Some("/copy")), "/copy cannot take the write-ahead log: it contains");
    restore(&disk, OTHER_WAL, &vec![("lost+found/1".into(), vec![1])]);
    assert_eq!(run(&disk, options("/fresh", Some(OTHER_WAL))), 1);
}

#[test]
fn a_copy_from_an_earlier_run_is_refused() {
    for (directory, words) in [(WAL, "is older than the data directory"), (DATA, "is newer than the data directory")] {
        let disk = machine(Some(WAL));
        let earlier = snapshot(&disk, directory);
        assert_eq!(run(&disk, options(DATA, Some(WAL))), 2);
        let current = restore(&disk, directory, &earlier);
        assert_refused(&disk, options(DATA, Some(WAL)), words);
        assert_refused(&disk, options(DATA, None), words);
        if directory == WAL {
            let unchecked = StorageOptions { mutation: Some(Mutation::WalStampUnchecked), ..options(DATA, Some(WAL)) };
            assert_eq!(run(&disk.duplicate(), unchecked), 2, "without the rule, an acknowledged record is lost");
        }
        restore(&disk, directory, &current);
        assert_eq!(run(&disk, options(DATA, Some(WAL))), 3);
    }
}

#[test]
fn a_copy_from_the_last_run_is_refused_after_a_checkpoint_or_a_clean_stop() {
    for (stops, words) in [(false, "may be an older or newer copy"), (true, "is older than the data directory")] {
        let disk = machine(Some(WAL));
        let (storage, _) = open(&disk, options(DATA, Some(WAL))).unwrap();
        let earlier = snapshot(&disk, WAL);
        append(&storage).unwrap();
        if stops { storage.close(1_000) } else { storage.compact(1_000) }.unwrap();
        drop(storage);
        let current = restore(&disk, WAL, &earlier);
        for wal in [Some(WAL), Some(OTHER_WAL), None] {
            assert_refused(&disk, options(DATA, wal), words);
        }
        restore(&disk, WAL, &current);
        assert_eq!(run(&disk, options(DATA, Some(WAL))), 3);
    }
}

#[test]
fn a_copy_of_the_data_directory_does_not_take_the_log_of_the_original() {
    let disk = machine(Some(WAL));
    restore(&disk, "/copy", &snapshot(&disk, DATA));
    for wal in [None, Some(OTHER_WAL)] {
        assert_refused(&disk, options("/copy", wal), "/copy is a copy of /data");
    }
    restore(&disk, DATA, &Vec::new());
    assert_eq!(run(&disk, options("/copy", None)), 2, "a data directory that was moved keeps its log");
}

#[test]
fn a_copy_is_refused_if_the_original_cannot_be_examined() {
    let disk = machine(Some(WAL));
    restore(&disk, "/copy", &snapshot(&disk, DATA));
    disk.rot(Path::new("/data/wal/location.wal"), 20, 0);
    assert_refused(&disk, options("/copy", None), "/copy is a copy of /data");
}

#[test]
fn a_command_on_a_copy_needs_a_copy_of_the_log() {
    let disk = machine(Some(WAL));
    restore(&disk, "/copy", &snapshot(&disk, DATA));
    let command = |wal| StorageOptions { may_move_wal: false, ..options("/copy", wal) };
    for wal in [None, Some(WAL)] {
        assert_refused(&disk, command(wal), "/copy is a copy of /data");
    }
    restore(&disk, OTHER_WAL, &snapshot(&disk, WAL));
    assert_eq!(run(&disk, command(Some(OTHER_WAL))), 2);
    assert_eq!(run(&disk, options(DATA, Some(WAL))), 2);
}

/// Returns the text of the marker in `directory`, which is empty if there is none.
fn marker(disk: &SimDisk, directory: &str, name: &str) -> String {
    let file = snapshot(disk, directory).into_iter().find(|(path, _)| path.ends_with(name));
    file.map(|(_, bytes)| String::from_utf8(bytes).unwrap()).unwrap_or_default()
}

/// Returns a duplicate of `disk` on which a move has ended as soon as the marker of the data directory had `words`.
fn interrupted_move(disk: &SimDisk, to: Option<&str>, words: &str) -> SimDisk {
    let mut killed = (1..1_000).map(|count| {
        let copy = disk.duplicate();
        copy.set_faults(Faults { fail_sync_at: Some(disk.operations() + count), ..Faults::default() });
        drop(open(&copy, options(DATA, to)));
        copy.restart(Stop::Kill)
    });
    killed.find(|killed| marker(killed, DATA, "location.wal").contains(words)).expect("the move writes this marker")
}

#[test]
fn the_source_of_an_interrupted_move_stays_if_a_copy_has_used_it() {
    let disk = machine(Some(WAL));
    restore(&disk, "/copy", &snapshot(&disk, DATA));
    let disk = interrupted_move(&disk, None, "log=internal");
    assert_eq!(run(&disk, options("/copy", Some(WAL))), 2);
    assert_eq!(run(&disk, options(DATA, None)), 2);
    assert_eq!(run(&disk, options("/copy", Some(WAL))), 3);
}

#[test]
fn the_source_of_an_interrupted_move_stays_if_it_is_locked() {
    for is_locked in [false, true] {
        let disk = interrupted_move(&machine(Some(WAL)), None, "log=internal");
        let _lock = is_locked.then(|| disk.lock(&Path::new(WAL).join("lock")).unwrap());
        assert_eq!(run(&disk, options(DATA, None)), 2);
        assert_eq!(names(&disk, WAL).iter().any(|name| name.ends_with(".wal")), is_locked);
    }
}

#[test]
fn a_snapshot_from_the_time_of_a_move_leaves_the_target_alone() {
    let disk = machine(None);
    let during_move = interrupted_move(&disk, Some(WAL), "obsolete=");
    assert_eq!(run(&disk, options(DATA, Some(WAL))), 2);
    restore(&disk, "/copy", &snapshot(&during_move, DATA));
    let owner = marker(&disk, WAL, "wal.properties");
    let id = owner.lines().find_map(|line| line.strip_prefix("id=")).unwrap();
    assert!(marker(&disk, "/copy", "location.wal").contains(&format!("obsolete={id}")), "both are of the same move");
    assert_eq!(run(&disk, options("/copy", None)), 2);
    assert_eq!(run(&disk, options(DATA, Some(WAL))), 3);
}

#[test]
fn a_command_for_a_stopped_node_finds_the_log_and_leaves_it_there() {
    let disk = machine(Some(WAL));
    for (records, wal) in (2..).zip([None, Some(OTHER_WAL)]) {
        assert_eq!(run(&disk, StorageOptions { may_move_wal: false, ..options(DATA, wal) }), records);
        assert_eq!(find_wal_directory(&disk, Path::new(DATA), &[OTHER_WAL.into()]).unwrap(), Path::new(WAL));
    }
}

#[test]
fn a_damaged_marker_is_refused() {
    for marker in ["/data/wal/location.wal", "/second/wal/wal.properties"] {
        let disk = machine(Some(WAL));
        disk.rot(Path::new(marker), 20, 0);
        assert_refused(&disk, options(DATA, Some(WAL)), &format!("{marker} cannot be read: its checksum is wrong"));
    }
}

#[test]
fn a_move_to_a_disk_that_is_too_small_leaves_the_log_where_it_was() {
    let disk = machine(None);
    disk.set_faults(Faults { second_capacity: Some(10_000), ..Faults::default() });
    let error = open(&disk, options(DATA, Some(WAL))).err().unwrap().to_string();
    assert!(error.starts_with("writing /second/wal/0"), "{error}");
    assert!(names(&disk, WAL).is_empty());
    assert_eq!(run(&disk, options(DATA, None)), 2);
}

#[test]
fn appends_are_refused_while_either_disk_is_below_the_reserve() {
    let short = |disk: &SimDisk, device| {
        let capacity = Some(disk.used_bytes_of(device) + 10_000);
        disk.set_faults(match device {
            Device::First => Faults { capacity, ..Faults::default() },
            Device::Second => Faults { second_capacity: capacity, ..Faults::default() },
        });
    };
    for (device, mutation) in
        [(Device::First, None), (Device::Second, None), (Device::Second, Some(Mutation::WalSpaceUnchecked))]
    {
        let disk = machine(Some(WAL));
        let (storage, _) = open(&disk, StorageOptions { mutation, ..options(DATA, Some(WAL)) }).unwrap();
        storage.upkeep(1_000, true).unwrap();
        short(&disk, device);
        _ = storage.upkeep(1_000, false);
        assert_eq!(append(&storage).err(), mutation.is_none().then_some(AppendError::Full), "{device:?}");
        disk.set_faults(Faults::default());
        storage.upkeep(1_000, true).unwrap();
        append(&storage).unwrap();
    }
}

#[test]
fn the_simulated_disks_are_separate() {
    let disk = machine(Some(WAL));
    let paths = ["/data/file", "/second/file"].map(Path::new);
    for path in paths {
        disk.open(path, OpenMode::Write).unwrap().write_at(&[IoSlice::new(&[1; 50_000])], 0).unwrap();
    }
    assert_eq!(disk.rename(paths[0], paths[1]).unwrap_err().kind(), ErrorKind::CrossesDevices);
    disk.write_back(Device::Second);
    let after = disk.restart(Stop::PowerCut);
    assert_eq!(paths.map(|path| after.content(path) == [1; 50_000]), [false, true]);
}
