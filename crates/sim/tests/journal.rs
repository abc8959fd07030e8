//! The log of the metadata's Raft group: a later leader has others in the place of any of its entries.

use std::sync::Arc;

use chronik_consensus::{Entry, Payload};
use chronik_metadata_raft::Journal;
use chronik_log::disk::Disk;
use chronik_log::records::BatchBuilder;
use chronik_log::{Append, LogConfig, Storage, StorageOptions, SyncClass};
use chronik_sim::disk::SimDisk;
use chronik_sim::random::Random;
use chronik_state::ids::LogId;

fn entry(index: u64, term: u64) -> Entry {
    Entry { index, term, payload: Payload::Data(vec![index as u8, term as u8].into()) }
}

/// Found by the simulated clusters: a log is cut between batches, and one that had stood in a batch with those that went was gone with them.
#[test]
fn entries_that_came_together_go_one_by_one() {
    let disk: Arc<dyn Disk> = Arc::new(SimDisk::new(Random::new(1)));
    let (storage, _) = Storage::open(disk, StorageOptions::new("/data"), 1).unwrap();
    let journal = Journal::new(storage.create(LogId::METADATA, LogConfig::default()).unwrap());
    journal.append(&[entry(2, 5), entry(3, 5), entry(4, 5)], 1).unwrap();
    journal.append(&[entry(3, 6)], 1).unwrap();
    journal.append(&[entry(4, 6)], 1).unwrap();
    assert_eq!(journal.next_index(), 5);
    let found: Vec<(u64, u64)> = journal.read(2, 1).unwrap().iter().map(|entry| (entry.index, entry.term)).collect();
    assert_eq!(found, [(2, 5), (3, 6), (4, 6)]);
    assert!(journal.append(&[entry(6, 6)], 1).is_err(), "none may be missing in between");
}

/// As earlier versions wrote them: what was acknowledged stays, though it stands in one batch with what goes.
#[test]
fn entries_of_one_batch_do_not_go_together() {
    let disk: Arc<dyn Disk> = Arc::new(SimDisk::new(Random::new(1)));
    let (storage, _) = Storage::open(disk, StorageOptions::new("/data"), 1).unwrap();
    let log = storage.create(LogId::METADATA, LogConfig::default()).unwrap();
    let mut batch = BatchBuilder::new();
    for index in 2..=4 {
        batch.record(1, None, Some(&[1, index, 5]), &[]);
    }
    log.append(batch.build().as_valid(), Append { leader_epoch: 5, now_ms: 1, sync: SyncClass::Commit, privileged: true }).unwrap();
    let journal = Journal::new(log);
    journal.append(&[entry(4, 6)], 1).unwrap();
    assert_eq!(journal.read(2, 1).unwrap(), [entry(2, 5), entry(3, 5), entry(4, 6)]);
}
