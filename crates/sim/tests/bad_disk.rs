//! An unreadable sector in any file of a data directory, an emptied file, and a disk without a free byte.

use std::io::IoSlice;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use chronik_log::committed::CommittedIndex;
use chronik_log::directories::set_back::{self, Cause};
use chronik_log::directories::{Directories, DirectoryError, Opening};
use chronik_log::disk::{BLOCK_BYTES, Disk, OpenMode};
use chronik_log::records::BatchBuilder;
use chronik_log::snapshot::{self, Snapshot};
use chronik_log::vote::{self, Vote};
use chronik_log::{
    AcceptedLoss, Append, Checked, CopyingDisk, Identity, LogConfig, Place, ReadRequest, Recovered, Storage,
    StorageError, StorageOptions, SyncClass, mark,
};
use chronik_sim::disk::{Faults, SimDisk, Stop};
use chronik_sim::random::Random;
use chronik_state::ids::{LogId, TopicId};
use chronik_state::stores::StoreId;

const LOG: LogId = LogId { topic: TopicId([5; 16]), partition: 0 };
const NOW_MS: i64 = 1_000;
const VOTE: Vote = Vote { term: 3, voted_for: 9 };
/// The batches of each log that the checkpoint of [`filled`] covers.
const COVERED: i64 = 12;
const LARGE_BYTES: usize = 9_000;
const SECOND: &str = "/second";

#[test]
fn a_running_node_outlasts_a_bad_sector_anywhere() {
    for (path, block) in blocks(&filled().0) {
        let (disk, storage) = filled();
        spoil(&disk, &path, block);
        go_on(&disk, storage, &path);
    }
}

#[test]
fn after_a_clean_stop_no_bad_sector_prevents_the_start() {
    let (stopped, storage) = filled();
    storage.close(NOW_MS).unwrap();
    for (path, block) in blocks(&stopped) {
        let disk = stopped.restart(Stop::PowerCut);
        spoil(&disk, &path, block);
        let (storage, recovered) = open(&disk, AcceptedLoss::Nothing).unwrap();
        assert!(recovered.clean && end(&storage) == COVERED);
        go_on(&disk, storage, &path);
    }
}

#[test]
fn after_a_crash_only_entries_to_replay_are_lost_and_never_silently() {
    let (crashed, storage) = filled();
    (0..3).for_each(|_| append(&storage, LOG, 700));
    let (mut refusals, mut doubts) = (0, 0);
    for (path, block) in blocks(&crashed) {
        let disk = crashed.restart(Stop::PowerCut);
        spoil(&disk, &path, block);
        let started = open(&disk, AcceptedLoss::LastCommit);
        doubts += usize::from(started.as_ref().is_ok_and(|(_, recovered)| recovered.wal_loss.is_some()));
        let (storage, recovered) = started.unwrap_or_else(|error| {
            assert!(error.to_string().contains("repair --accept-data-loss"), "{error}");
            refusals += 1;
            open(&disk, AcceptedLoss::AllAfterDamage).unwrap()
        });
        let is_told = recovered.wal_loss.is_some() && recovered.torn_tail;
        assert!(end(&storage) == COVERED + 3 || is_told && end(&storage) >= COVERED);
        go_on(&disk, storage, &path);
    }
    // The first two commits; the last one, and the place of the next.
    assert_eq!((refusals, doubts), (2, 2));
}

#[test]
fn an_interrupted_repair_of_a_further_disk_leaves_the_damage_or_the_mark() {
    interrupt_opening(AcceptedLoss::AllAfterDamage, Cause::Accepted, |disk, wal| {
        disk.rot(wal, BLOCK_BYTES as u64 + 400, 0);
        Faults::default()
    });
}

#[test]
fn an_interrupted_start_does_not_hide_the_unreadable_last_commit_of_a_further_disk() {
    interrupt_opening(AcceptedLoss::LastCommit, Cause::LostEnd, |disk, wal| Faults {
        bad_block: disk.block_of(wal, 3),
        ..Faults::default()
    });
}

/// Cuts the power at each step of opening a further disk, whose three commits have this `damage`.
fn interrupt_opening(accepted_loss: AcceptedLoss, cause: Cause, damage: fn(&SimDisk, &Path) -> Faults) {
    let (damaged, first) = filled();
    let started = open_stores(&damaged, first, AcceptedLoss::Nothing, Some(&|| [2; 16])).unwrap();
    (0..3).for_each(|_| append(&started.open[1].storage, LOG, 700));
    let is_wal = |(path, _): &(PathBuf, u64)| path.extension().is_some_and(|own| own == "wal");
    let (wal, _) = damaged.files_below(Path::new(SECOND)).into_iter().find(is_wal).unwrap();
    let bad_block = damage(&damaged, &wal).bad_block;
    for operations in 1..u64::MAX {
        let repaired = damaged.restart(Stop::PowerCut);
        let (first, _) = open(&repaired, AcceptedLoss::Nothing).unwrap();
        repaired.set_faults(Faults {
            cut_at: Some(repaired.operations() + operations),
            bad_block,
            ..Faults::default()
        });
        let stores = open_stores(&repaired, first, accepted_loss, None);
        let disk = repaired.restart(Stop::PowerCut);
        disk.set_faults(Faults { bad_block, ..Faults::default() });
        let (first, _) = open(&disk, AcceptedLoss::Nothing).unwrap();
        let is_marked = set_back::logs(&first, root(), cause).unwrap().is_some();
        if repaired.is_powered() {
            assert!(is_marked && stores.unwrap().open[1].recovered.wal_loss.is_some());
            break;
        }
        let is_refused = open_stores(&disk, first, AcceptedLoss::Nothing, None).unwrap().open.len() == 1;
        assert!(is_marked || is_refused, "power cut after {operations} operations");
    }
}

#[test]
fn a_power_cut_while_an_emptied_log_is_replaced_loses_no_record_silently() {
    let mut refusals = Vec::new();
    for operations in 1..u64::MAX {
        let (disk, storage) = filled();
        storage.allow_references(true);
        [LARGE_BYTES, LARGE_BYTES, 700].into_iter().for_each(|bytes| append(&storage, LOG, bytes));
        assert_eq!(storage.find_overwritten(), None);
        let (path, _) = last_file(&disk, "wal");
        empty(&disk, &path);
        append(&storage, LOG, 700);
        assert_eq!(storage.find_overwritten().as_ref(), Some(&path));
        disk.set_faults(Faults { cut_at: Some(disk.operations() + operations), ..Faults::default() });
        let is_replaced = storage.upkeep(NOW_MS, false).is_ok() && !storage.has_overwritten_file();
        let (is_done, disk) = (disk.is_powered(), disk.restart(Stop::PowerCut));
        let (storage, recovered) = open(&disk, AcceptedLoss::LastCommit).unwrap_or_else(|error| {
            assert!(error.is_damaged_entry() && !is_replaced, "{error}");
            refusals.push(operations);
            open(&disk, AcceptedLoss::AllAfterDamage).unwrap()
        });
        let is_told = refusals.contains(&operations) && recovered.wal_loss.is_some();
        assert!(end(&storage) == COVERED + 4 || is_told && end(&storage) >= COVERED, "{operations} operations");
        go_on(&disk, storage, &path);
        if is_done {
            // The last operation removes the file, which no start needs any more.
            assert!(is_replaced && refusals.contains(&1) && !refusals.contains(&(operations - 1)));
            break;
        }
    }
}

#[test]
fn the_second_copy_replaces_an_emptied_file() {
    let (stopped, storage) = filled();
    storage.close(NOW_MS).unwrap();
    let metadata = format!("topics/{}/0/{:020}.log", LogId::METADATA.topic, 0);
    let named = ["node.properties", "checkpoint", "metadata/vote", &metadata].map(|name| root().join(name));
    for path in named.into_iter().chain([last_file(&stopped, "snapshot").0]) {
        let disk = stopped.restart(Stop::PowerCut);
        empty(&disk, &path);
        assert!(Identity::read(copying(&disk).as_ref(), root(), 1).unwrap().is_some());
        let (storage, _) = open(&disk, AcceptedLoss::Nothing).unwrap();
        assert!(disk.content(&path) == stopped.content(&path), "{path:?}");
        go_on(&disk, storage, &path);
    }
}

#[test]
fn the_second_copy_replaces_a_deleted_or_damaged_checkpoint() {
    let ((stopped, storage), path) = (filled(), root().join("checkpoint"));
    storage.close(NOW_MS).unwrap();
    let whole = stopped.content(&path);
    for position in (0..whole.len()).step_by(512).map(Some).chain([None]) {
        let disk = stopped.restart(Stop::PowerCut);
        match position {
            Some(at) => {
                disk.open(&path, OpenMode::Existing).unwrap().write_at(&[IoSlice::new(b"?")], at as u64).unwrap()
            }
            None => disk.remove(&path).unwrap(),
        }
        let (storage, recovered) = open(&disk, AcceptedLoss::Nothing).unwrap();
        assert!(recovered.clean && disk.content(&path) == whole, "{position:?}");
        go_on(&disk, storage, &path);
    }
}

#[test]
fn a_checkpoint_does_not_append_to_its_truncated_file() {
    for length in [0, 1024] {
        let (disk, storage) = filled();
        append(&storage, LOG, 700);
        disk.open(&root().join("checkpoint"), OpenMode::Existing).unwrap().set_length(length).unwrap();
        storage.upkeep(NOW_MS, true).unwrap();
        assert!(storage.has_overwritten_file());
        let (storage, _) = open(&disk.restart(Stop::PowerCut), AcceptedLoss::Nothing).unwrap();
        assert_eq!(end(&storage), COVERED + 1);
    }
}

#[test]
fn an_append_to_an_emptied_file_keeps_its_second_copy() {
    let ((disk, storage), path) = (filled(), root().join("checkpoint"));
    let file = storage.disk().open(&path, OpenMode::Existing).unwrap();
    empty(&disk, &path);
    assert!(file.write_at(&[IoSlice::new(b"more")], 512).unwrap_err().to_string().contains("has emptied it"));
    assert_eq!(end(&open(&disk.restart(Stop::PowerCut), AcceptedLoss::Nothing).unwrap().0), COVERED);
}

#[test]
fn the_first_check_of_a_file_finds_that_only_its_header_is_left() {
    let (disk, storage) = filled();
    let (path, _) = last_file(&disk, "wal");
    disk.open(&path, OpenMode::Existing).unwrap().set_length(BLOCK_BYTES as u64).unwrap();
    assert_eq!(storage.find_overwritten(), Some(path));
}

fn empty(disk: &SimDisk, path: &Path) {
    let file = disk.open(path, OpenMode::Existing).unwrap();
    file.set_length(0).and_then(|()| file.sync()).unwrap();
}

#[test]
fn a_reused_file_without_a_header_does_not_hide_the_one_before_it() {
    let (disk, storage) = filled();
    append(&storage, LOG, 700);
    let disk = disk.restart(Stop::PowerCut);
    drop(open(&disk, AcceptedLoss::Nothing).unwrap());
    spoil(&disk, &last_file(&disk, "wal").0, 0);
    assert_eq!(end(&open(&disk, AcceptedLoss::Nothing).unwrap().0), COVERED + 1);
}

#[test]
fn records_on_a_bad_last_block_are_not_overwritten_by_an_append() {
    let (disk, storage) = filled();
    let (path, length) = last_file(&disk, "log");
    let before = disk.content(&path);
    spoil(&disk, &path, length / BLOCK_BYTES as u64);
    append(&storage, LOG, 700);
    storage.upkeep(NOW_MS, true).unwrap();
    assert_eq!(storage.damaged_segments().len(), 1);
    assert!(disk.content(&path) == before);
}

#[test]
fn a_batch_that_is_written_once_gets_its_place_behind_a_bad_sector() {
    let (disk, storage) = filled();
    storage.allow_references(true);
    (0..3).for_each(|_| append(&storage, LOG, LARGE_BYTES));
    let (path, length) = last_file(&disk, "log");
    spoil(&disk, &path, length / BLOCK_BYTES as u64);
    append(&storage, LOG, LARGE_BYTES);
    assert_eq!((last_file(&disk, "log").0, storage.damaged_segments().len()), (path, 1));
    let (storage, _) = open(&disk.restart(Stop::PowerCut), AcceptedLoss::Nothing).unwrap();
    assert_eq!(discard(&storage), 1);
    assert_eq!(end(&storage), COVERED + 4);
}

#[test]
fn the_copy_of_a_vote_is_never_older_than_a_vote_that_was_given() {
    let (before, _storage) = filled();
    let next = Vote { term: 4, voted_for: 2 };
    for operations in 1..10 {
        let disk = before.restart(Stop::PowerCut);
        disk.set_faults(Faults { cut_at: Some(disk.operations() + operations), ..Faults::default() });
        let is_given = vote::write(copying(&disk).as_ref(), root(), next).is_ok();
        let disk = disk.restart(Stop::PowerCut);
        let (storage, _) = open(&disk, AcceptedLoss::Nothing).unwrap();
        let found = vote::read(storage.disk(), root()).unwrap();
        assert!(found == Some(next) || !is_given && found == Some(VOTE));
        spoil(&disk, &root().join("metadata/vote"), 0);
        assert_eq!(vote::read(storage.disk(), root()).unwrap(), found);
    }
}

/// The simulated disk has no modification times, like a directory that was copied without them.
#[test]
fn a_vote_of_a_version_without_copies_is_not_replaced_by_an_older_one() {
    for last_term in 4..7 {
        let disk = filled().0.restart(Stop::PowerCut);
        (4..=last_term).for_each(|term| vote::write(&disk, root(), Vote { term, voted_for: 2 }).unwrap());
        spoil(&disk, &root().join("metadata/vote"), 0);
        let (storage, _) = open(&disk, AcceptedLoss::Nothing).unwrap();
        vote::read(storage.disk(), root()).unwrap_err();
    }
}

#[test]
fn a_node_without_a_free_byte_starts_and_deletes() {
    let mut disk = SimDisk::new(Random::new(1));
    let start = |disk: &SimDisk| {
        let options = StorageOptions { wal_file_bytes: 1 << 20, ..StorageOptions::new(root()) };
        Storage::open(copying(disk), options, NOW_MS).unwrap().0
    };
    let mut storage = start(&disk);
    append(&storage, LOG, 200_000);
    storage.close(NOW_MS).unwrap();
    for term in 1..6 {
        // Another program has taken the space that the last start left.
        disk = disk.restart(Stop::Kill);
        disk.set_faults(Faults { capacity: Some(disk.used_bytes()), ..Faults::default() });
        storage = start(&disk);
        vote::write(storage.disk(), root(), Vote { term, ..VOTE }).unwrap();
        append(&storage, LogId::METADATA, 100);
        assert!(storage.is_full() && end(&storage) == 1);
    }
    storage.delete(LOG).unwrap();
    let free_bytes = disk.space(root()).unwrap().usable_bytes;
    let _ = storage.upkeep(NOW_MS, false);
    assert!(disk.space(root()).unwrap().usable_bytes > free_bytes + 150_000);
    assert_eq!(storage.log(LogId::METADATA).unwrap().log_end_offset(), 5);
}

#[test]
fn a_power_cut_brings_no_deleted_file_back_under_the_row_of_a_new_log() {
    for seed in 0..32 {
        let disk = SimDisk::new(Random::new(seed));
        let (storage, _) = open(&disk, AcceptedLoss::Nothing).unwrap();
        // A second partition keeps the directory of the topic.
        (0..=i32::from(seed >= 16)).for_each(|partition| append(&storage, LogId { partition, ..LOG }, 700));
        storage.upkeep(NOW_MS, true).unwrap();
        let directory = storage.log(LOG).unwrap().directory();
        assert!(!disk.files_below(&directory).is_empty());
        storage.delete(LOG).unwrap();
        storage.create(LOG, LogConfig::default()).unwrap().reset_to(100).unwrap();
        let left = disk.restart(Stop::PowerCut).files_below(&directory);
        assert!(left.is_empty(), "seed {seed}: {left:?}");
    }
}

fn root() -> &'static Path {
    Path::new("/data")
}

fn options() -> StorageOptions {
    StorageOptions {
        wal_file_bytes: 80 << 10,
        wal_reserve_bytes: 8 << 10,
        disk_reserve_bytes: 64 << 10,
        reference_bytes_min: 8 << 10,
        chunk_bytes: 16 << 10,
        recent_bytes_max: 0,
        ..StorageOptions::new(root())
    }
}

fn copying(disk: &SimDisk) -> Arc<dyn Disk> {
    Arc::new(CopyingDisk::new(Arc::new(disk.clone()), root(), drop))
}

fn open(disk: &SimDisk, accepted_loss: AcceptedLoss) -> Result<(Arc<Storage>, Recovered), StorageError> {
    Storage::open(copying(disk), StorageOptions { accepted_loss, seed: disk.operations(), ..options() }, NOW_MS)
}

fn open_stores(
    disk: &SimDisk,
    first: Arc<Storage>,
    accepted_loss: AcceptedLoss,
    new_id: Option<&dyn Fn() -> StoreId>,
) -> Result<Directories, DirectoryError> {
    let (paths, seed) = ([PathBuf::from(SECOND)], disk.operations());
    let prepare = |path: &Path| {
        let disk: Arc<dyn Disk> = Arc::new(disk.clone());
        (disk, StorageOptions { data_directory: path.to_owned(), accepted_loss, seed, ..options() })
    };
    let opening = Opening { owner: [1; 16], paths: &paths, prepare: &prepare, new_id, timeout: None, now_ms: NOW_MS };
    Directories::open(root().to_owned(), first, &opening)
}

fn append(storage: &Storage, id: LogId, bytes: usize) {
    let mut builder = BatchBuilder::new();
    builder.record(NOW_MS, None, Some(&vec![7; bytes]), &[]);
    let append = Append { leader_epoch: 1, now_ms: NOW_MS, sync: SyncClass::Commit, privileged: id == LogId::METADATA };
    storage.create(id, LogConfig::default()).unwrap().append(builder.build().as_valid(), append).unwrap();
    storage.commit_segments(true, NOW_MS).unwrap();
}

fn end(storage: &Storage) -> i64 {
    storage.log(LOG).unwrap().log_end_offset()
}

/// Returns a running node with every kind of file that a start reads.
fn filled() -> (SimDisk, Arc<Storage>) {
    let simulated = SimDisk::new(Random::new(1));
    let (storage, _) = open(&simulated, AcceptedLoss::Nothing).unwrap();
    let disk = storage.disk();
    let identity = Identity { cluster_id: "c".into(), node_id: 1, directory_id: "d".into(), founded_alone: false };
    identity.format(disk, root(), true).unwrap();
    [Vote::default(), VOTE].into_iter().for_each(|given| vote::write(disk, root(), given).unwrap());
    CommittedIndex::open(disk, root()).unwrap().note(7, true).unwrap();
    mark::CLEAN.leave(disk, root(), 5).unwrap();
    let image = Snapshot { end_offset: 0, epoch: 1, membership: None, payload: vec![1; 5_000] };
    snapshot::write(disk, root(), &image, false).unwrap();
    for _ in 0..COVERED {
        [LOG, LogId::METADATA].into_iter().for_each(|id| append(&storage, id, 700));
        storage.upkeep(NOW_MS, true).unwrap();
    }
    (simulated, storage)
}

fn blocks(disk: &SimDisk) -> Vec<(PathBuf, u64)> {
    let of_file = |(path, length): (PathBuf, u64)| {
        (0..length.div_ceil(BLOCK_BYTES as u64)).map(move |block| (path.clone(), block))
    };
    disk.files_below(root()).into_iter().flat_map(of_file).collect()
}

fn last_file(disk: &SimDisk, extension: &str) -> (PathBuf, u64) {
    disk.files_below(root())
        .into_iter()
        .rfind(|(path, _)| path.extension().is_some_and(|own| own == extension))
        .unwrap()
}

fn spoil(disk: &SimDisk, path: &Path, block: u64) {
    println!("block {block} of {}", path.display());
    disk.set_faults(Faults { bad_block: disk.block_of(path, block), ..Faults::default() });
}

/// Gives up the damaged records, and returns their number.
fn discard(storage: &Storage) -> usize {
    let log = storage.log(LOG).unwrap();
    let lost = |base| match log.check(Place::start_of(base), u64::MAX, NOW_MS).unwrap() {
        Checked::Damaged(place) => log.discarder().discard(place, NOW_MS).unwrap(),
        _ => Vec::new(),
    };
    log.segments(NOW_MS).unwrap().into_iter().flat_map(lost).flatten().count()
}

/// Changes every file, restarts, and reads everything. Only records on the sector in `spoiled` may be gone.
fn go_on(simulated: &SimDisk, storage: Arc<Storage>, spoiled: &Path) {
    let (disk, end_offset) = (storage.disk(), end(&storage) + 8);
    assert_eq!(vote::read(disk, root()).unwrap(), Some(VOTE));
    let mut committed = CommittedIndex::open(disk, root()).unwrap();
    assert_eq!(committed.index(), 7);
    for term in 10..18 {
        vote::write(disk, root(), Vote { term, ..VOTE }).unwrap();
        committed.note(term, true).unwrap();
        [LOG, LogId::METADATA].into_iter().for_each(|id| append(&storage, id, 700));
        storage.upkeep(NOW_MS, true).unwrap();
    }
    storage.close(NOW_MS).unwrap();
    let restarted = simulated.restart(Stop::PowerCut);
    restarted.set_faults(simulated.faults());
    assert!(Identity::read(copying(&restarted).as_ref(), root(), 1).unwrap().is_some());
    let (storage, _) = open(&restarted, AcceptedLoss::Nothing).unwrap();
    let disk = storage.disk();
    assert_eq!(vote::read(disk, root()).unwrap(), Some(Vote { term: 17, ..VOTE }));
    assert_eq!(CommittedIndex::open(disk, root()).unwrap().index(), 17);
    assert_eq!(mark::CLEAN.take(disk, root()).unwrap(), Some(5));
    assert_eq!(snapshot::read_latest(disk, root()).unwrap().unwrap().payload, [1; 5_000]);
    let has_records = spoiled.ends_with(format!("{}/0/{:020}.log", LOG.topic, 0));
    assert!(if has_records { 1..=7 } else { 0..=0 }.contains(&discard(&storage)));
    for (id, end_offset) in [(LOG, end_offset), (LogId::METADATA, COVERED + 8)] {
        for offset in 0..end_offset {
            let request = ReadRequest { offset, max_bytes: 1, end_offset, at_least_one: true, now_ms: NOW_MS };
            assert!(!storage.log(id).unwrap().read(request).unwrap().to_vec().unwrap().is_empty());
        }
    }
}
