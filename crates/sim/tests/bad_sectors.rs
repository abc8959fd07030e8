//! A segment with a block that cannot be read.

use std::path::Path;
use std::sync::Arc;

use chronik_log::batch::batches;
use chronik_log::records::BatchBuilder;
use chronik_log::{
    Append, Checked, LogConfig, PartitionLog, Place, ReadRequest, RepairTerms, Storage, StorageOptions, SyncClass,
};
use chronik_sim::disk::{Faults, SimDisk, Stop};
use chronik_sim::random::Random;
use chronik_state::ids::{LogId, TopicId};

const LOG: LogId = LogId { topic: TopicId([5; 16]), partition: 0 };
const BATCHES: usize = 150;
const BLOCK_BYTES: usize = 4_096;
const NOW_MS: i64 = 1_000;
/// The size of the values and the bad block.
const CASES: [(usize, usize); 6] = [(300, 0), (300, 9), (3_000, 1), (3_000, 20), (9_000, 2), (9_000, 50)];
const TERMS: RepairTerms =
    RepairTerms { is_topic_compacted: false, allows_compaction: true, shared_end_offset: i64::MAX, now_ms: NOW_MS };

struct Damaged {
    _storage: Arc<Storage>,
    log: Arc<PartitionLog>,
    /// All batches, as another replica has them.
    written: Vec<u8>,
    batch_bytes: usize,
    place: Place,
}

fn open(disk: &SimDisk) -> Arc<Storage> {
    let options = StorageOptions {
        wal_file_bytes: 256 << 10,
        wal_reserve_bytes: 16 << 10,
        disk_reserve_bytes: 64 << 10,
        chunk_bytes: 16 << 10,
        recent_bytes_max: 0,
        ..StorageOptions::new("/data")
    };
    Storage::open(Arc::new(disk.clone()), options, NOW_MS).unwrap().0
}

fn read_all(log: &PartitionLog) -> Vec<u8> {
    let request =
        ReadRequest { offset: 0, max_bytes: usize::MAX, end_offset: i64::MAX, at_least_one: true, now_ms: NOW_MS };
    log.read(request).unwrap().to_vec().unwrap()
}

fn is_whole(log: &PartitionLog) -> bool {
    log.check(Place::start_of(0), u64::MAX, NOW_MS).unwrap() == Checked::Whole
}

/// Returns a log whose `block` is bad, or the last one if the segment has fewer.
fn damaged(value_bytes: usize, block: usize) -> Damaged {
    let disk = SimDisk::new(Random::new(1));
    let storage = open(&disk);
    let log = storage.create(LOG, LogConfig::default()).unwrap();
    for _ in 0..BATCHES {
        let mut builder = BatchBuilder::new();
        builder.record(NOW_MS, None, Some(&vec![7; value_bytes]), &[]);
        let append = Append { leader_epoch: 1, now_ms: NOW_MS, sync: SyncClass::Commit, privileged: false };
        log.append(builder.build().as_valid(), append).unwrap();
        storage.upkeep(NOW_MS, true).unwrap();
    }
    let written = read_all(&log);
    let (batch_bytes, block) = (written.len() / BATCHES, block.min(written.len() / BLOCK_BYTES));
    let disk = disk.restart(Stop::PowerCut);
    let storage = open(&disk);
    let log = storage.log(LOG).unwrap();
    log.segments(NOW_MS).unwrap();
    let files = disk.files_below(Path::new("/data"));
    let (segment, _) = files.iter().find(|(path, _)| path.ends_with(format!("{:020}.log", 0))).unwrap();
    disk.set_faults(Faults { bad_block: disk.block_of(segment, block as u64), ..Faults::default() });
    let Ok(Checked::Damaged(place)) = log.check(Place::start_of(0), u64::MAX, NOW_MS) else { panic!("no damage") };
    assert_eq!(place.offset as usize, block * BLOCK_BYTES / batch_bytes, "{value_bytes}, {block}");
    Damaged { _storage: storage, log, written, batch_bytes, place }
}

impl Damaged {
    /// Takes one step of a repair from a replica that answers with `count` batches at a time. It lacks the batches
    /// that are intact here.
    fn repair(&self, count: usize) {
        let fetch = |offset: i64| {
            assert!(offset <= self.place.offset + 1, "offset {offset} is not on the bad sector");
            let rest = &self.written[offset as usize * self.batch_bytes..];
            &rest[..rest.len().min(count * self.batch_bytes)]
        };
        if let Some(mut copy) = self.log.repair(self.place, fetch(self.place.offset), TERMS).unwrap() {
            while let Some(offset) = copy.next_offset() {
                copy.extend(fetch(offset)).unwrap();
            }
            copy.finish().unwrap();
        }
        assert!(is_whole(&self.log) && read_all(&self.log) == self.written);
    }
}

#[test]
fn a_bad_sector_hides_no_earlier_batch_and_is_overwritten() {
    for (value_bytes, block) in CASES {
        let Damaged { log, written, batch_bytes, place, .. } = &damaged(value_bytes, block);
        let (intact, rest) = written.split_at(place.offset as usize * batch_bytes);
        assert!(intact.is_empty() || read_all(log) == intact, "{value_bytes}, {block}");
        log.mend(*place, rest, NOW_MS).unwrap();
        assert!(is_whole(log) && read_all(log) == *written, "{value_bytes}, {block}");
    }
}

#[test]
fn a_bad_sector_at_the_end_of_the_file_is_repaired() {
    damaged(3_000, usize::MAX).repair(BATCHES);
}

#[test]
fn a_bad_sector_is_repaired_if_one_fetch_covers_only_a_part_of_it() {
    damaged(9_000, 2).repair(1);
}

#[test]
fn only_the_batches_on_a_bad_sector_are_given_up() {
    for (value_bytes, block) in CASES {
        let Damaged { log, written, batch_bytes, place, .. } = &damaged(value_bytes, block);
        let lost = place.offset..((block + 1) * BLOCK_BYTES).div_ceil(*batch_bytes) as i64;
        assert_eq!(
            log.discarder().discard(*place, NOW_MS).unwrap(),
            std::slice::from_ref(&lost),
            "{value_bytes}, {block}"
        );
        let read = read_all(log);
        let kept = batches(&read).flatten().filter(|batch| !batch.is_filler());
        let expected = batches(written).flatten().filter(|batch| !lost.contains(&batch.base_offset()));
        assert!(kept.map(|batch| batch.bytes()).eq(expected.map(|batch| batch.bytes())), "{value_bytes}, {block}");
    }
}
