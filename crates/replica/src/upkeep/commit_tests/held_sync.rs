//! Holds the sync of `interval` while other work waits for it. The large batches of another partition have to go on.

use std::any::Any;
use std::io::{self, IoSlice};
use std::os::fd::BorrowedFd;
use std::path::Path;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use chronik_controller::testing::{self, MetadataFixture};
use chronik_log::disk::{Disk, DiskFile, DiskSpace, FileHandle, OpenMode, Presence, RealDisk};
use chronik_runtime::clock::now_ms;
use chronik_runtime::reactor::Position;
use chronik_state::metadata::record::{Record, RemoveTopicRecord};
use futures_util::FutureExt;

use super::{FOR_EVER, append_large, create, on_reactor, reaches};
use crate::partition::Partition;
use crate::partition::appender::Appender;
use crate::testing::ReplicaFixture;

mod both_kinds;

/// Too large for a reactor to write it without a round.
const LARGE: usize = 700_000;

#[test]
fn a_wait_for_the_sync_of_a_log_delays_no_round() {
    beside_held_sync(async |fixture, reactor, partition| {
        let lsn = partition.log.last_lsn();
        let position = Position::synced(partition.store, lsn, true);
        reactor.until_synced(position).await.unwrap();
        assert!(fixture.storage.durable_lsn() >= lsn);
    });
}

#[test]
fn the_deletion_of_a_topic_delays_no_later_change() {
    with_held_sync(async |fixture, _, [held, other], hold| {
        let test = async {
            fixture.publish(Record::RemoveTopic(RemoveTopicRecord { topic_id: held.id.topic })).await;
            let epoch = fixture.reassign(other.id, &[1], 1).await;
            assert_eq!((other.epoch_as_leader(), held.epoch_as_leader()), (Some(epoch), None));
            assert!(fixture.storage.holds(&held.log), "its references are not durable yet");
            hold.is_on.store(false, Ordering::SeqCst);
            fixture.until_caught_up(held.id).await;
            assert!(fixture.storage.log(held.id).is_none());
        };
        fixture.beside_catch_up(test).await;
    });
}

#[test]
fn a_replica_that_moves_away_and_back_delays_no_later_change() {
    with_held_sync(async |fixture, _, [held, other], hold| {
        let test = async {
            fixture.reassign(held.id, &[2], 2).await;
            let newest = fixture.reassign(held.id, &[1], 1).await;
            let epoch = fixture.reassign(other.id, &[1], 1).await;
            assert_eq!((other.epoch_as_leader(), held.epoch_as_leader()), (Some(epoch), None));
            assert!(fixture.storage.holds(&held.log) && fixture.partitions.partition(held.id).is_none());
            hold.is_on.store(false, Ordering::SeqCst);
            fixture.until_caught_up(held.id).await;
            let returned = fixture.partitions.partition(held.id).unwrap();
            assert_eq!((returned.epoch_as_leader(), returned.log.log_end_offset()), (Some(newest), 0));
        };
        fixture.beside_catch_up(test).await;
    });
}

/// Runs `work` on the partition whose sync is held.
fn beside_held_sync(work: impl AsyncFnOnce(&ReplicaFixture, &Appender, &Partition)) {
    with_held_sync(async |fixture, reactor, [held, other], hold| {
        let mut waiting = pin!(work(fixture, reactor, held.as_ref()));
        assert!(waiting.as_mut().now_or_never().is_none(), "the work does not wait for the sync, or blocks its thread");
        // A round writes the first batch before it would wait for the sync.
        for index in 0..2 {
            let position = append_large(&other, LARGE);
            assert!(position.needs_segments || index > 0);
            assert!(reaches(reactor, position).await, "batch {index} waits for the sync");
        }
        hold.is_on.store(false, Ordering::SeqCst);
        tokio::time::timeout(FOR_EVER, waiting).await.unwrap();
    });
}

/// Runs `test` with the partition whose sync is held, and another one. It has to end the hold.
fn with_held_sync(test: impl AsyncFnOnce(&ReplicaFixture, &Appender, [Arc<Partition>; 2], &Hold)) {
    let (data_dir, hold) = (tempfile::tempdir().unwrap(), Arc::<Hold>::default());
    let disk = Arc::new(HoldingDisk(Arc::clone(&hold)));
    let fixture = ReplicaFixture::on(MetadataFixture::on_disk(testing::config(data_dir.path()), 1, disk).unwrap());
    fixture.start();
    on_reactor(&fixture, 0, async |reactor| {
        let held = create(&fixture, reactor, "held", "interval").await;
        let other = create(&fixture, reactor, "other", "interval").await;
        fixture.storage.allow_references(true);
        // The first batch of a log gets its segment space.
        for (partition, is_referred) in [(&other, false), (&held, false), (&held, true)] {
            assert_eq!(append_large(partition, LARGE).needs_segments, is_referred);
            fixture.storage.commit_segments(false, now_ms()).unwrap();
        }
        hold.is_on.store(true, Ordering::SeqCst);
        let storage = Arc::clone(&fixture.storage);
        let timer = std::thread::spawn(move || storage.sync_written().unwrap());
        while !hold.has_call.load(Ordering::SeqCst) {
            assert!(!timer.is_finished(), "no segment was synced");
            std::thread::yield_now();
        }
        let writers = fixture.commit.spawn_writers(10_000).unwrap();
        test(&fixture, reactor, [held, other], hold.as_ref()).await;
        timer.join().unwrap();
        fixture.commit.stop_writers();
        for writer in writers {
            writer.join().unwrap();
        }
    });
    assert!(!fixture.shutdown.has_failed());
}

#[derive(Default)]
struct Hold {
    is_on: AtomicBool,
    has_call: AtomicBool,
}

/// Holds the syncs of segments.
struct HoldingDisk(Arc<Hold>);

impl Disk for HoldingDisk {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<FileHandle> {
        let file = RealDisk.open(path, mode)?;
        if mode == OpenMode::Wal || path.extension().is_none_or(|extension| extension != "log") {
            return Ok(file);
        }
        Ok(Arc::new(HoldingFile { file, hold: Arc::clone(&self.0) }))
    }

    fn create_directory(&self, path: &Path) -> io::Result<()> {
        RealDisk.create_directory(path)
    }

    fn list(&self, path: &Path) -> io::Result<Vec<String>> {
        RealDisk.list(path)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        RealDisk.rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        RealDisk.remove(path)
    }

    fn remove_directory(&self, path: &Path) -> io::Result<()> {
        RealDisk.remove_directory(path)
    }

    fn sync_directory(&self, path: &Path) -> io::Result<()> {
        RealDisk.sync_directory(path)
    }

    fn space(&self, path: &Path) -> io::Result<DiskSpace> {
        RealDisk.space(path)
    }

    fn lock(&self, path: &Path) -> io::Result<Box<dyn Any + Send + Sync>> {
        RealDisk.lock(path)
    }
}

struct HoldingFile {
    file: FileHandle,
    hold: Arc<Hold>,
}

impl DiskFile for HoldingFile {
    fn sync(&self) -> io::Result<()> {
        let deadline = Instant::now() + 3 * FOR_EVER;
        while self.hold.is_on.load(Ordering::SeqCst) && Instant::now() < deadline {
            self.hold.has_call.store(true, Ordering::SeqCst);
            std::thread::sleep(Duration::from_millis(1));
        }
        self.file.sync()
    }

    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        self.file.read_at(buffer, position)
    }

    fn write_at(&self, buffers: &[IoSlice<'_>], position: u64) -> io::Result<()> {
        self.file.write_at(buffers, position)
    }

    fn write_durable(&self, buffers: &[IoSlice<'_>], position: u64) -> io::Result<()> {
        self.file.write_durable(buffers, position)
    }

    fn allocate(&self, length: u64) -> io::Result<()> {
        self.file.allocate(length)
    }

    fn reserve(&self, length: u64) -> io::Result<()> {
        self.file.reserve(length)
    }

    fn set_length(&self, length: u64) -> io::Result<()> {
        self.file.set_length(length)
    }

    fn length(&self) -> io::Result<u64> {
        self.file.length()
    }

    fn has_name(&self) -> io::Result<bool> {
        self.file.has_name()
    }

    fn presence(&self, path: &Path) -> Presence {
        self.file.presence(path)
    }

    fn descriptor(&self) -> Option<BorrowedFd<'_>> {
        None
    }
}
