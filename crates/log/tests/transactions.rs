//! Open and aborted transactions of a log, through restarts, truncation, retention and damage.

use std::path::PathBuf;
use std::sync::Arc;

use chronik_log::disk::RealDisk;
use chronik_log::records::BatchBuilder;
use chronik_log::*;
use chronik_state::ids::{LogId, Offset, TopicId};
use chronik_state::partition::producers::{FILE_TRANSACTIONS, Marker};

const LOG: LogId = LogId { topic: TopicId([7; 16]), partition: 0 };
const APPEND: Append = Append { leader_epoch: 1, now_ms: 1, sync: SyncClass::Commit, privileged: false };
/// Enough for two files.
const MANY: i64 = 2 * FILE_TRANSACTIONS as i64 + 10;

struct Node {
    log: Arc<PartitionLog>,
    storage: Arc<Storage>,
    directory: tempfile::TempDir,
}

impl Node {
    fn new() -> Self {
        Node::open(tempfile::tempdir().unwrap())
    }

    fn open(directory: tempfile::TempDir) -> Self {
        let options = StorageOptions { disk_reserve_bytes: 0, ..StorageOptions::new(directory.path()) };
        let storage = Storage::open(Arc::new(RealDisk), options, 1).unwrap().0;
        let log = storage.log(LOG).unwrap_or_else(|| storage.create(LOG, LogConfig::default()).unwrap());
        Node { log, storage, directory }
    }

    /// Producer 9 aborts one long transaction from offset 0, around `count` short ones of producer 1 at offsets 1, 3, 5 and so on.
    fn with_aborts(count: i64) -> Self {
        let node = Node::new();
        node.write(9, 0);
        for number in 0..count {
            node.write(1, 0);
            node.end(1, 0, false);
            if number % 20_000 == 0 {
                node.checkpoint();
            }
        }
        node.end(9, 0, false);
        node.checkpoint();
        node
    }

    fn write(&self, producer_id: i64, epoch: i16) {
        let mut builder = BatchBuilder::new().producer(producer_id, epoch, -1).transactional();
        builder.record(1, None, Some(b"value"), &[]);
        self.log.append(builder.build().as_valid(), APPEND).unwrap();
    }

    fn end(&self, producer_id: i64, producer_epoch: i16, commit: bool) {
        let transaction_version = if producer_epoch > 0 { 2 } else { 0 };
        let marker = Marker { producer_id, producer_epoch, coordinator_epoch: 3, commit, transaction_version };
        self.log.append_marker(&marker, APPEND).unwrap();
    }

    fn checkpoint(&self) {
        self.log.note_high_watermark(self.log.log_end_offset());
        self.storage.upkeep(1, true).unwrap();
    }

    /// Restarts without a checkpoint.
    fn crash(self) -> Self {
        self.storage.commit().unwrap();
        drop((self.log, self.storage));
        Node::open(self.directory)
    }

    fn stable(&self) -> Offset {
        self.log.last_stable_offset(self.log.log_end_offset())
    }

    /// Producer and first offset.
    fn aborted(&self, from: Offset, to: Offset) -> Vec<(i64, Offset)> {
        let found = self.log.aborted_transactions(from, to).unwrap();
        found.iter().map(|aborted| (aborted.producer_id, aborted.first_offset)).collect()
    }

    fn files(&self) -> Vec<PathBuf> {
        let entries = std::fs::read_dir(self.directory.path().join(format!("topics/{}/0", LOG.topic))).unwrap();
        entries.map(|entry| entry.unwrap().path()).filter(|path| path.extension() == Some("aborted".as_ref())).collect()
    }
}

#[test]
fn replay_and_followers_reach_the_state_of_the_leader() {
    let (leader, follower) = (Node::new(), Node::new());
    (1..=3).for_each(|producer_id| leader.write(producer_id, 0));
    leader.checkpoint();
    leader.end(1, 1, true);
    leader.end(2, 1, false);
    let request = ReadRequest { offset: 0, max_bytes: 1 << 20, end_offset: 5, at_least_one: true, now_ms: 1 };
    for batch in batch::batches(&leader.log.read(request).unwrap().to_vec().unwrap()) {
        let replicate = Replicate { now_ms: 1, sync: SyncClass::Commit, privileged: false, catches_up: false };
        follower.log.append_replica(batch.unwrap().verify().unwrap(), replicate).unwrap();
    }
    let live = leader.log.with_producers(Clone::clone);
    for node in [leader.crash(), follower] {
        assert_eq!(node.log.with_producers(Clone::clone), live);
        assert_eq!((node.stable(), node.aborted(0, 5)), (2, vec![(2, 1)]));
    }
}

#[test]
fn a_truncation_reopens_a_transaction_above_and_below_the_high_watermark() {
    for (is_committed, commit) in [(false, false), (false, true), (true, false), (true, true)] {
        let node = Node::with_aborts(1);
        node.write(1, 0);
        node.end(1, 1, commit);
        if is_committed {
            node.checkpoint();
        }
        let node = node.crash();
        node.log.truncate_to(5, 1).unwrap();
        assert_eq!(node.stable(), 4);
        let node = node.crash();
        assert_eq!((node.stable(), node.aborted(0, 5)), (4, vec![(1, 1), (9, 0)]));
        node.end(1, 1, !commit);
        assert_eq!((node.stable(), node.aborted(4, 6).len()), (6, usize::from(commit)));
    }
}

#[test]
fn many_aborts_leave_the_checkpoint_small() {
    let count = if std::env::var_os("E2E_WHOLE").is_some() { 2_000_000 } else { 50_000 };
    let node = Node::with_aborts(count).crash();
    assert!(node.log.with_producers(|producers| producers.snapshot().len()) < 24 << 10);
    for first in [1, 2 * FILE_TRANSACTIONS as i64 - 1, count + 1, 2 * count - 3] {
        assert_eq!(node.aborted(first + 1, first + 3), [(1, first), (1, first + 2), (9, 0)]);
    }
}

#[test]
fn a_truncation_into_a_file_replaces_it() {
    let node = Node::with_aborts(MANY);
    node.log.truncate_to(6000, 1).unwrap();
    node.end(1, 0, true);
    node.checkpoint();
    assert_eq!((node.files().len(), node.stable(), node.aborted(5997, 7000)), (1, 0, vec![(1, 5997)]));
}

#[test]
fn compaction_retention_and_a_reset_remove_entries_and_files() {
    let node = Node::with_aborts(MANY);
    node.log.forget_aborted_before(5, 1).unwrap();
    let node = node.crash();
    assert_eq!((node.files().len(), node.aborted(0, 6)), (2, vec![(1, 5), (9, 0)]));
    node.log.advance_log_start(5001).unwrap();
    node.checkpoint();
    assert_eq!((node.files().len(), node.aborted(5001, 5002)), (1, vec![(1, 5001), (9, 0)]));
    node.write(1, 0);
    node.log.reset_to(10_000).unwrap();
    assert_eq!((node.files().len(), node.stable(), node.aborted(0, 10_000)), (0, 10_000, vec![]));
}

#[test]
fn an_abort_covers_the_whole_batch_in_which_the_log_starts() {
    let node = Node::new();
    let mut builder = BatchBuilder::new().producer(1, 0, 0).transactional();
    (0..10).for_each(|_| builder.record(1, None, Some(b"value"), &[]));
    node.log.append(builder.build().as_valid(), APPEND).unwrap();
    node.checkpoint();
    node.log.advance_log_start(4).unwrap();
    assert_eq!(node.stable(), 4);
    node.end(1, 0, false);
    assert_eq!((node.stable(), node.aborted(4, 11)), (11, vec![(1, 0)]));
    assert_eq!(node.crash().aborted(4, 11), vec![(1, 0)]);
}

#[test]
fn a_missing_or_damaged_file_is_rebuilt_from_the_log() {
    let node = Node::with_aborts(MANY);
    let all = node.aborted(0, Offset::MAX);
    for is_missing in [true, false] {
        let path = &node.files()[0];
        let mut bytes = std::fs::read(path).unwrap();
        bytes[100] ^= 2;
        if is_missing { std::fs::remove_file(path) } else { std::fs::write(path, bytes) }.unwrap();
        assert!(node.log.aborted_transactions(0, Offset::MAX).is_err());
        assert!(node.log.rebuild_transactions(1).unwrap());
        node.checkpoint();
        assert_eq!((node.files().len(), &node.aborted(0, Offset::MAX)), (2, &all));
    }
}
