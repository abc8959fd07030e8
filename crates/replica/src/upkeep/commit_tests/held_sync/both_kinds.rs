//! Synced appends on a disk that also has large batches of `interval`, while the sync of these is held.

use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use chronik_controller::testing::{self, MetadataFixture};
use chronik_runtime::clock::now_ms;

use super::{Hold, HoldingDisk, LARGE};
use crate::partition::Partition;
use crate::partition::appender::Appender;
use crate::testing::ReplicaFixture;
use crate::upkeep::commit_tests::{append_large, create, on_reactor, reaches};

const SMALL: usize = 100;

#[test]
fn a_request_with_both_kinds_waits_for_no_sync_of_interval() {
    on_node(async |node| {
        node.beside_held_sync(async || node.produce_both_kinds().await).await;
    });
}

#[test]
fn a_request_with_both_kinds_waits_for_the_sync_of_its_synced_batch() {
    on_node(async |node| {
        let (synced, storage) = (append_large(&node.synced, LARGE), &node.fixture.storage);
        let request = synced.and_separately(append_large(&node.other, LARGE));
        node.synced.log.write_references().unwrap();
        storage.ask_for_sync(request.lsn);
        storage.commit().unwrap();
        assert!(synced.needs_segments && storage.entries_lsn(true) >= request.lsn);
        assert!(!node.reactor.reached(request));
        assert!(reaches(node.reactor, request).await);
        assert!(storage.durable_lsn() >= synced.lsn);
    });
}

#[test]
fn a_small_batch_waits_only_for_the_last_reference_of_its_own_log() {
    on_node(async |node| {
        let storage = &node.fixture.storage;
        assert!(append_large(&node.synced, LARGE).needs_segments);
        node.synced.log.write_references().unwrap();
        let first = append_large(&node.synced, SMALL);
        storage.commit().unwrap();
        assert!(storage.entries_lsn(true) >= first.lsn && !node.reactor.reached(first));

        assert!(append_large(&node.held, LARGE).needs_segments);
        let second = append_large(&node.synced, SMALL);
        assert!(second.needs_segments);
        // The batch of `interval` is not written yet, so it misses this sync.
        storage.sync_written().unwrap();
        node.beside_held_sync(async || {
            assert!(reaches(node.reactor, second).await, "the small batch waits for the sync");
            assert!(storage.durable_lsn() < second.lsn);
            node.produce_both_kinds().await;
        })
        .await;
    });
}

#[test]
fn a_synced_batch_behind_interval_in_its_own_log_waits_beside_the_rounds() {
    on_node(async |node| {
        node.beside_held_sync(async || {
            node.held.configure(Arc::new(node.synced.settings().as_ref().clone()));
            let position = append_large(&node.held, SMALL);
            assert!(position.durable && position.needs_segments);
            node.reactor.wake_at(position, &Rc::default());
            node.produce_both_kinds().await;
            assert!(!node.reactor.reached(position), "the earlier batch of its log is not synced");
            node.hold.is_on.store(false, Ordering::SeqCst);
            assert!(reaches(node.reactor, position).await);

            // No timer runs, so only the flusher can sync this batch.
            assert!(append_large(&node.other, LARGE).needs_segments);
            node.other.configure(Arc::new(node.synced.settings().as_ref().clone()));
            let position = append_large(&node.other, SMALL);
            assert!(reaches(node.reactor, position).await);
            assert!(node.fixture.storage.durable_lsn() >= position.reference_lsn);
        })
        .await;
    });
}

/// Three partitions that take references.
struct Node<'a> {
    fixture: &'a ReplicaFixture,
    reactor: &'a Appender,
    hold: &'a Hold,
    synced: Arc<Partition>,
    /// These two have `interval`.
    held: Arc<Partition>,
    other: Arc<Partition>,
}

fn on_node(test: impl AsyncFnOnce(&Node<'_>)) {
    let (data_dir, hold) = (tempfile::tempdir().unwrap(), Arc::<Hold>::default());
    let disk = Arc::new(HoldingDisk(Arc::clone(&hold)));
    let fixture = ReplicaFixture::on(MetadataFixture::on_disk(testing::config(data_dir.path()), 1, disk).unwrap());
    fixture.start();
    on_reactor(&fixture, 0, async |reactor| {
        let synced = create(&fixture, reactor, "synced", "commit").await;
        let held = create(&fixture, reactor, "held", "interval").await;
        let other = create(&fixture, reactor, "other", "interval").await;
        fixture.storage.allow_references(true);
        // The first batch of a log gets its segment space.
        for partition in [&synced, &held, &other] {
            assert!(!append_large(partition, LARGE).needs_segments);
            fixture.storage.commit_segments(false, now_ms()).unwrap();
        }
        let node = Node { fixture: &fixture, reactor, hold: &hold, synced, held, other };
        test(&node).await;
    });
    assert!(!fixture.shutdown.has_failed());
}

impl Node<'_> {
    /// Writes a large batch of `held`, and runs `work` with the writer threads while the sync of that batch is held.
    async fn beside_held_sync(&self, work: impl AsyncFnOnce()) {
        assert!(append_large(&self.held, LARGE).needs_segments);
        self.fixture.storage.commit_segments(false, now_ms()).unwrap();
        self.hold.is_on.store(true, Ordering::SeqCst);
        let storage = Arc::clone(&self.fixture.storage);
        let timer = std::thread::spawn(move || storage.sync_written().unwrap());
        while !self.hold.has_call.load(Ordering::SeqCst) {
            assert!(!timer.is_finished(), "no segment was synced");
            std::thread::yield_now();
        }
        let writers = self.fixture.commit.spawn_writers(10_000).unwrap();
        work().await;
        self.hold.is_on.store(false, Ordering::SeqCst);
        timer.join().unwrap();
        self.fixture.commit.stop_writers();
        for writer in writers {
            writer.join().unwrap();
        }
    }

    /// Waits for a request with a synced batch and a large one of `interval`, and then for the next round.
    async fn produce_both_kinds(&self) {
        let request = append_large(&self.synced, SMALL).and_separately(append_large(&self.other, LARGE));
        assert!(request.durable && request.needs_segments);
        assert!(reaches(self.reactor, request).await, "the request waits for the sync");
        let storage = &self.fixture.storage;
        assert!(storage.entries_lsn(true) >= request.lsn && storage.written_lsn() >= request.lsn);
        assert!(reaches(self.reactor, append_large(&self.other, LARGE)).await, "the next round waits for the sync");
    }
}
