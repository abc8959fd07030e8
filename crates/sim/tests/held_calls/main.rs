//! Holds each file call of background work in turn, while another thread uses the same log (ADR 0095). That thread has to
//! finish, and the log has to be whole afterwards, also after a power cut.

mod disk;
mod rounds;
mod standby;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, mpsc};
use std::time::Duration;

use chronik_log::batch::{BatchView, batches};
use chronik_log::records::{self, BatchBuilder};
use chronik_log::{
    Append, Appended, LogConfig, Mutation, PartitionLog, ReadRequest, Replicate, Storage, StorageOptions, SyncClass,
};
use chronik_sim::disk::{SimDisk, Stop};
use chronik_sim::random::Random;
use chronik_state::ids::{LogId, Offset, TopicId};

use disk::{Hold, HoldingDisk};

const LOG: LogId = LogId { topic: TopicId([7; 16]), partition: 0 };
const OTHER: LogId = LogId { partition: 1, ..LOG };
const SMALL: usize = 600;
const LARGE: usize = 4_100;
/// Ends a test whose other thread waits for the held call.
const FOR_EVER: Duration = Duration::from_secs(60);

#[derive(Clone)]
struct Node {
    disk: SimDisk,
    hold: Arc<Hold>,
    storage: Arc<Storage>,
    log: Arc<PartitionLog>,
    mutation: Option<Mutation>,
    limit: fn(&mut StorageOptions),
}

fn config(segment_bytes: u64) -> LogConfig {
    LogConfig { segment_bytes, ..LogConfig::default() }
}

impl Node {
    fn open(disk: SimDisk, mutation: Option<Mutation>) -> Node {
        Node::open_with(disk, mutation, |_| {})
    }

    fn open_with(disk: SimDisk, mutation: Option<Mutation>, limit: fn(&mut StorageOptions)) -> Node {
        let mut options = StorageOptions {
            wal_file_bytes: 64 << 10,
            wal_reserve_bytes: 4_096,
            chunk_bytes: 32 << 10,
            disk_reserve_bytes: 0,
            reference_bytes_min: 4_000,
            recent_bytes_max: 0,
            mutation,
            ..StorageOptions::new("/data")
        };
        limit(&mut options);
        let hold = Arc::<Hold>::default();
        let holding = HoldingDisk { disk: disk.clone(), hold: Arc::clone(&hold) };
        let (storage, _) = Storage::open(Arc::new(holding), options, 1).unwrap();
        storage.allow_references(true);
        let log = storage.create(LOG, config(1_500)).unwrap();
        Node { disk, hold, storage, log, mutation, limit }
    }

    fn restart(&self, stop: Stop) -> Node {
        Node::open_with(self.disk.restart(stop), self.mutation, self.limit)
    }

    /// A node that has just started, with four segments of two batches that it has not opened.
    fn with_segments(mutation: Option<Mutation>) -> Node {
        let node = Node::open(SimDisk::new(Random::new(1)), mutation);
        (0..8).for_each(|_| _ = node.append(SMALL));
        node.storage.compact(1).unwrap();
        node.restart(Stop::PowerCut)
    }

    /// The same node, with the log of another partition.
    fn other(&self) -> Node {
        Node { log: self.storage.create(OTHER, config(100_000)).unwrap(), ..self.clone() }
    }

    /// Lets the log take references.
    fn stream(&self) {
        self.log.update_config(config(100_000));
        for is_referred in [false, true] {
            assert_eq!(self.append(LARGE).needs_segments, is_referred);
            self.storage.commit_segments(false, 1).unwrap();
        }
    }

    fn append(&self, bytes: usize) -> Appended {
        self.append_as(bytes, SyncClass::Commit)
    }

    fn append_as(&self, bytes: usize, sync: SyncClass) -> Appended {
        self.append_at(bytes, sync, 1)
    }

    /// The value of a record is its offset, many times.
    fn append_at(&self, bytes: usize, sync: SyncClass, now_ms: i64) -> Appended {
        let mut builder = BatchBuilder::new();
        builder.record(1, None, Some(&vec![self.log.log_end_offset() as u8; bytes]), &[]);
        let append = Append { leader_epoch: 1, now_ms, sync, privileged: false };
        self.log.append(builder.build().as_valid(), append).unwrap()
    }

    fn read(&self, offset: Offset) -> Vec<u8> {
        let request =
            ReadRequest { offset, max_bytes: usize::MAX, end_offset: i64::MAX, at_least_one: true, now_ms: 1 };
        self.log.read(request).unwrap().to_vec().unwrap()
    }

    /// Checks every record, and returns the start and the end of the log.
    fn verify(&self) -> (Offset, Offset) {
        let mut offset = self.log.log_start_offset();
        let bytes = self.read(offset);
        for batch in batches(&bytes) {
            let batch = batch.unwrap();
            let record = records::read(&batch).next().unwrap().unwrap();
            assert_eq!((record.offset, record.value.unwrap()[0]), (offset, offset as u8));
            offset += 1;
        }
        assert_eq!(offset, self.log.log_end_offset());
        assert!(self.storage.damaged_segments().is_empty());
        (self.log.log_start_offset(), offset)
    }
}

/// Background work, and the node that it begins with.
#[derive(Clone, Copy)]
struct Work {
    name: &'static str,
    prepare: fn(&Node),
    run: fn(&Node),
}

const ROLL_OVER_SPACE: Work = Work {
    name: "a roll of a segment that takes references",
    prepare: |node| {
        node.stream();
        node.log.update_config(config(1));
        node.append(10);
        node.storage.commit().unwrap();
    },
    run: |node| node.storage.flush_overdue(1).unwrap(),
};
const DELETE_RECORDS: Work = Work {
    name: "the removal of segments before the start",
    prepare: |node| {
        node.log.advance_log_start(2).unwrap();
        node.storage.commit().unwrap();
    },
    run: |node| node.storage.upkeep(1, false).unwrap(),
};
const ALL_WORK: [Work; 6] = [
    Work {
        name: "a checkpoint that opens the log and rolls it",
        prepare: |node| (0..3).for_each(|_| _ = node.append(SMALL)),
        run: |node| node.storage.upkeep(1, true).unwrap(),
    },
    ROLL_OVER_SPACE,
    DELETE_RECORDS,
    Work {
        name: "retention",
        prepare: |node| {
            node.log.note_high_watermark(8);
            node.log.update_config(LogConfig { retention_bytes: 3_500, ..config(1_500) });
        },
        run: |node| node.storage.retention(1, |_| true).unwrap(),
    },
    Work {
        name: "the cleaner's survey and roll",
        prepare: |_| {},
        run: |node| {
            // A deletion or a truncation interrupts them.
            let _ = node.log.survey(1);
            let _ = node.log.roll_before(8, 1);
        },
    },
    Work { name: "the scrub's list of segments", prepare: |_| {}, run: |node| _ = node.log.segments(1) },
];

const TRUNCATION: Work = Work {
    name: "a truncation",
    prepare: |node| {
        stream_both(node);
        // A read waits for a thread that opens the same files.
        node.verify();
    },
    run: |node| node.log.truncate_to(5, 1).unwrap(),
};
const SYNC_OF_INTERVAL: Work = Work {
    name: "the sync of interval",
    prepare: |node| {
        stream_both(node);
        assert!(node.append_as(LARGE, SyncClass::Interval).needs_segments);
        node.storage.commit_segments(false, 1).unwrap();
    },
    run: |node| {
        node.storage.sync_written().unwrap();
        checkpoint(node);
    },
};
/// Work on a log that takes references, beside another such log.
const WORK_ON_STREAMS: [Work; 9] = [
    Work {
        name: "a checkpoint",
        prepare: |node| {
            stream_both(node);
            node.append(SMALL);
        },
        run: checkpoint,
    },
    Work {
        prepare: |node| {
            node.other().stream();
            (ROLL_OVER_SPACE.prepare)(node);
        },
        ..ROLL_OVER_SPACE
    },
    Work {
        prepare: |node| {
            stream_both(node);
            (DELETE_RECORDS.prepare)(node);
        },
        ..DELETE_RECORDS
    },
    Work {
        name: "retention",
        prepare: |node| {
            stream_both(node);
            node.log.note_high_watermark(8);
            node.log.update_config(LogConfig { retention_bytes: 3_500, ..config(100_000) });
        },
        run: |node| node.storage.retention(1, |_| true).unwrap(),
    },
    Work { name: "the cleaner's roll", prepare: stream_both, run: |node| node.log.roll_before(8, 1).unwrap() },
    SYNC_OF_INTERVAL,
    Work {
        name: "a further reservation",
        prepare: |node| {
            stream_both(node);
            while !node.storage.wants_space() {
                node.append(LARGE);
                node.storage.write_round(true, 1).unwrap();
            }
        },
        run: |node| {
            node.storage.reserve_space(1).unwrap();
            checkpoint(node);
        },
    },
    Work {
        name: "the round of a replica that catches up",
        prepare: |node| {
            stream_both(node);
            catch_up(node, SyncClass::Commit);
        },
        run: |node| {
            node.storage.write_round(true, 1).unwrap();
            checkpoint(node);
        },
    },
    TRUNCATION,
];

fn catch_up(node: &Node, sync: SyncClass) {
    assert!(append_behind_leader(node, sync).needs_segments);
}

fn append_behind_leader(node: &Node, sync: SyncClass) -> Appended {
    let (offset, mut builder) = (node.log.log_end_offset(), BatchBuilder::new());
    builder.record(1, None, Some(&[offset as u8; LARGE]), &[]);
    let mut bytes = builder.build().bytes().to_vec();
    bytes[..8].copy_from_slice(&offset.to_be_bytes());
    bytes[12..16].copy_from_slice(&1_i32.to_be_bytes());
    let batch = BatchView::parse(&bytes).unwrap().verify().unwrap();
    let replicate = Replicate { now_ms: 1, sync, privileged: false, catches_up: true };
    node.log.append_replica(batch, replicate).unwrap()
}

fn stream_both(node: &Node) {
    node.other().stream();
    node.stream();
}

fn checkpoint(node: &Node) {
    node.storage.upkeep(1, true).unwrap();
}

/// Runs `work` once for each of its file calls, holds that call for `meanwhile`, and passes the node to `check`. With a
/// `patience`, the call goes on after that time, because `meanwhile` may wait for it.
fn hold_each_call(
    work: Work,
    mutation: Option<Mutation>,
    patience: Option<Duration>,
    meanwhile: fn(&Node),
    check: fn(&Node),
) {
    hold_each_call_after(&Node::with_segments(mutation), work, patience, meanwhile, check);
}

/// The same on restarts of `first`.
fn hold_each_call_after(first: &Node, work: Work, patience: Option<Duration>, meanwhile: fn(&Node), check: fn(&Node)) {
    for call in 0.. {
        let node = first.restart(Stop::PowerCut);
        (work.prepare)(&node);
        let (other, (send_thread, threads)) = (node.clone(), mpsc::channel());
        let hold = move || {
            let (finish, finished) = mpsc::channel();
            let thread = std::thread::spawn(move || {
                meanwhile(&other);
                let _ = finish.send(());
            });
            send_thread.send(thread).unwrap();
            let has_finished = finished.recv_timeout(patience.unwrap_or(FOR_EVER)).is_ok();
            assert!(has_finished || patience.is_some(), "a request waits for call {call} of {}", work.name);
        };
        node.hold.set(call, Box::new(hold));
        (work.run)(&node);
        if !node.hold.clear() {
            assert!(call > 2, "{} makes {call} file calls", work.name);
            return;
        }
        threads.recv().unwrap().join().unwrap();
        println!("{}: call {call}", work.name);
        check(&node);
    }
}

/// Appends a large and a small batch, which a fetch at the end gets, and commits the write-ahead log.
fn produce_and_fetch(node: &Node) {
    node.log.update_config(LogConfig { segment_bytes: 100_000, ..node.log.config() });
    let offset = node.append(LARGE).base_offset;
    node.append(SMALL);
    assert_eq!(batches(&node.read(offset)).count(), 2);
    node.storage.commit().unwrap();
}

fn survives_once_committed(node: &Node) {
    node.storage.commit_segments(true, 1).unwrap();
    let bounds = node.verify();
    assert_eq!(node.restart(Stop::PowerCut).verify(), bounds);
    node.storage.compact(1).unwrap();
    assert_eq!(node.restart(Stop::PowerCut).verify(), bounds);
}

/// Appends to both logs, and waits for the batches of the other one as a reactor does.
fn produce_to_both(node: &Node) {
    node.log.update_config(LogConfig { segment_bytes: 100_000, ..node.log.config() });
    for bytes in [LARGE, SMALL] {
        node.append(bytes);
        let (storage, appended) = (&node.storage, node.other().append(bytes));
        while appended.needs_segments && storage.durable_lsn() < appended.lsn {
            storage.write_round(true, 1).unwrap();
        }
        while storage.entries_lsn(true) < appended.lsn {
            storage.commit().unwrap();
        }
    }
}

fn both_survive(node: &Node) {
    // These batches were acknowledged.
    assert_eq!(node.restart(Stop::PowerCut).other().verify(), (0, 4));
    survives_once_committed(node);
}

fn raise_start(node: &Node) {
    node.log.advance_log_start(6).unwrap();
}

fn survives_without_commit(node: &Node) {
    node.verify();
    assert!(node.restart(Stop::PowerCut).verify().1 >= 8);
}

#[test]
fn appends_and_fetches_wait_for_no_file_call_of_background_work() {
    for work in ALL_WORK {
        hold_each_call(work, None, None, produce_and_fetch, survives_once_committed);
    }
}

#[test]
fn large_batches_of_another_log_wait_for_no_file_call_of_background_work() {
    for work in WORK_ON_STREAMS {
        hold_each_call(work, None, None, produce_to_both, both_survive);
    }
}

#[test]
fn large_batches_wait_for_no_sync_of_a_pass_that_closes_files() {
    fn make_overdue(node: &Node) {
        node.log.update_config(LogConfig { retention_bytes: 100, ..config(100_000) });
        node.append(SMALL);
        node.storage.commit().unwrap();
    }
    let work = Work {
        name: "a pass with too many open segments",
        prepare: |node| {
            stream_both(node);
            // The first pass may close all files. After the second, only the other log's are open, and they need a sync.
            for _ in 0..2 {
                make_overdue(&node.other());
                node.storage.flush_overdue(1).unwrap();
            }
            make_overdue(node);
        },
        run: |node| node.storage.flush_overdue(1).unwrap(),
    };
    let check = |node: &Node| {
        assert_eq!(node.restart(Stop::PowerCut).other().verify(), (0, 6));
        node.log.update_config(config(100_000));
        survives_once_committed(node);
    };
    // The descriptors of one segment.
    let first = Node { limit: |options| options.open_files_max = 3, ..Node::with_segments(None) };
    hold_each_call_after(&first, work, None, produce_to_both, check);
}

#[test]
fn a_raised_start_waits_for_no_reference_of_another_log() {
    let delete_records = |node: &Node| {
        let log = node.other().log;
        let lsn = log.advance_log_start(1).unwrap();
        assert!(!log.needs_segments_before(lsn));
        while node.storage.entries_lsn(true) < lsn {
            node.storage.commit().unwrap();
        }
        assert_eq!(node.restart(Stop::PowerCut).other().verify(), (1, 2));
    };
    hold_each_call(SYNC_OF_INTERVAL, None, None, delete_records, |_| {});
}

#[test]
fn a_raised_start_waits_for_earlier_references_of_its_own_log() {
    let node = Node::with_segments(None);
    (SYNC_OF_INTERVAL.prepare)(&node);
    let lsn = node.log.advance_log_start(2).unwrap();
    assert!(node.log.needs_segments_before(lsn));
    node.storage.commit_segments(true, 1).unwrap();
    assert!(node.append_as(LARGE, SyncClass::Interval).needs_segments);
    assert!(!node.log.needs_segments_before(lsn), "a later reference does not count");
}

#[test]
fn a_new_leader_writes_its_batches_beside_the_sync_of_interval() {
    let write = |node: &Node| {
        let other = node.other();
        other.append_as(LARGE, SyncClass::Interval);
        other.log.write_references().unwrap();
        assert!(!other.log.has_unwritten_references());
    };
    let check = |node: &Node| {
        node.storage.commit_segments(true, 1).unwrap();
        assert_eq!(node.restart(Stop::PowerCut).other().verify(), (0, 3));
    };
    hold_each_call(SYNC_OF_INTERVAL, None, None, write, check);
}

#[test]
fn a_purged_offset_is_saved_beside_a_checkpoint() {
    let work = Work {
        name: "a checkpoint",
        prepare: |node| {
            node.other().append(SMALL);
            node.other().log.raise_purged_offset(1, 1).unwrap();
            node.other().append(SMALL);
            node.append(SMALL);
        },
        run: checkpoint,
    };
    let save = |node: &Node| node.other().log.raise_purged_offset(5, 1).unwrap();
    let check = |node: &Node| assert_eq!(node.restart(Stop::PowerCut).other().log.purged_offset().unwrap(), 5);
    hold_each_call(work, None, None, save, check);
}

#[test]
fn a_reset_waits_for_the_save_of_a_purged_offset() {
    let work = Work {
        name: "the save of a purged offset",
        prepare: |node| node.log.raise_purged_offset(1, 1).unwrap(),
        run: |node| node.log.raise_purged_offset(5, 1).unwrap(),
    };
    let check = |node: &Node| {
        assert_eq!(node.log.purged_offset().unwrap(), 0);
        assert_eq!(node.restart(Stop::PowerCut).log.purged_offset().unwrap(), 0);
    };
    hold_each_call(work, None, Some(Duration::from_millis(3)), |node| node.log.reset_to(20).unwrap(), check);
}

#[test]
fn a_log_is_whole_and_takes_appends_at_each_file_call_of_a_truncation() {
    hold_each_call(TRUNCATION, None, None, |node| _ = node.verify(), survives_once_committed);
    let reset = Work { name: "the reset of a closed log", prepare: |_| {}, run: |node| node.log.reset_to(20).unwrap() };
    for work in [TRUNCATION, reset] {
        hold_each_call(work, None, None, produce_and_fetch, survives_once_committed);
    }
}

#[test]
fn a_log_has_a_size_at_each_file_call_of_a_truncation() {
    hold_each_call(TRUNCATION, None, None, |node| assert_ne!(node.log.size_bytes(), 0), |_| {});
}

#[test]
fn a_start_that_is_raised_meanwhile_removes_no_file_before_it_is_durable() {
    for work in ALL_WORK {
        hold_each_call(work, None, None, raise_start, survives_without_commit);
    }
}

#[test]
fn a_truncation_meanwhile_leaves_a_whole_log() {
    let truncate = |node: &Node| {
        node.log.truncate_to(5, 1).unwrap();
        node.append(SMALL);
    };
    let check = |node: &Node| {
        assert_eq!(node.log.log_end_offset(), 6);
        survives_once_committed(node);
    };
    for work in ALL_WORK {
        hold_each_call(work, None, Some(Duration::from_millis(3)), truncate, check);
    }
}

#[test]
fn a_deletion_meanwhile_leaves_no_file() {
    let check = |node: &Node| {
        node.storage.compact(1).unwrap();
        assert_eq!(node.disk.files_below(&node.log.directory()), []);
        assert_eq!(node.restart(Stop::PowerCut).verify(), (0, 0));
    };
    for work in ALL_WORK {
        hold_each_call(work, None, None, |node| _ = node.storage.delete(LOG).unwrap(), check);
    }
}

#[test]
fn it_is_noticed_when_a_rule_of_unlocked_calls_is_left_out() {
    let fails = |work, mutation, meanwhile: fn(&Node), check: fn(&Node)| {
        catch_unwind(AssertUnwindSafe(|| hold_each_call(work, Some(mutation), None, meanwhile, check))).is_err()
    };
    assert!(fails(ROLL_OVER_SPACE, Mutation::ReferenceDuringRoll, produce_and_fetch, survives_once_committed));
    assert!(fails(DELETE_RECORDS, Mutation::PruneBeforeDurableStart, raise_start, survives_without_commit));
}

#[test]
fn an_append_that_has_room_makes_no_file_call() {
    let node = Node::open(SimDisk::new(Random::new(1)), None);
    let mut waits = 0;
    for _ in 0..100 {
        if !node.storage.has_room(SMALL) {
            assert!(node.storage.needs_wal_file_for(SMALL));
            node.storage.allocate_wal_file().unwrap();
            waits += 1;
        }
        let operations = node.disk.operations();
        node.append(SMALL);
        assert_eq!(node.disk.operations(), operations);
        node.storage.commit().unwrap();
    }
    assert!(waits >= 5, "{waits} files were allocated");
    assert_eq!(node.restart(Stop::PowerCut).verify(), (0, 100));
}
