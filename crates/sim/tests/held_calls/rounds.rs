//! A round that meets a background sync keeps no producer waiting.

use std::sync::mpsc::Sender;
use std::time::{Duration, Instant};

use chronik_log::{StorageOptions, SyncClass};
use chronik_sim::disk::Stop;

use crate::{FOR_EVER, LARGE, Node, SYNC_OF_INTERVAL, append_behind_leader, catch_up, stream_both};

fn eventually(condition: impl Fn() -> bool) {
    let began = Instant::now();
    while !condition() {
        assert!(began.elapsed() < FOR_EVER, "a producer waits for the held sync");
        std::thread::sleep(Duration::from_millis(1));
    }
}

/// Runs `meanwhile` within the first call of a background sync, and then a round on another thread until `is_done`.
fn round_beside_sync(node: &Node, meanwhile: fn(&Node) -> u64, is_done: fn(&Node, u64) -> bool) {
    let (node_of_hold, (send_round, rounds)) = (node.clone(), std::sync::mpsc::channel());
    let hold = move || {
        let (lsn, storage) = (meanwhile(&node_of_hold), node_of_hold.clone().storage);
        send_round.send(std::thread::spawn(move || storage.write_round(false, 1).unwrap())).unwrap();
        eventually(|| is_done(&node_of_hold, lsn));
    };
    node.hold.set(0, Box::new(hold));
    node.storage.sync_written().unwrap();
    rounds.try_recv().unwrap().join().unwrap();
}

#[test]
fn a_batch_of_interval_is_written_before_a_catch_up_waits_for_its_sync() {
    let node = Node { limit: |options| options.round_bytes = 2, ..Node::with_segments(None) }.restart(Stop::PowerCut);
    (SYNC_OF_INTERVAL.prepare)(&node);
    let append = |node: &Node| {
        catch_up(node, SyncClass::Commit);
        node.log.write_references().unwrap();
        node.other().append_as(LARGE, SyncClass::Interval);
        let appended = node.other().append_as(LARGE, SyncClass::Interval);
        assert!(appended.needs_segments);
        appended.lsn
    };
    round_beside_sync(&node, append, |node, lsn| node.storage.written_lsn() >= lsn);
    assert_eq!(node.restart(Stop::PowerCut).other().verify(), (0, 4));
}

#[test]
fn a_round_syncs_nothing_once_a_background_sync_has_covered_its_producers() {
    let node = Node::with_segments(None);
    stream_both(&node);
    node.other().append(LARGE);
    node.other().log.write_references().unwrap();
    let unsynced = node.append_as(LARGE, SyncClass::Interval);
    let storage = node.clone().storage;
    node.hold.set(0, Box::new(move || _ = storage.sync_written().unwrap()));
    node.storage.write_round(true, 1).unwrap();
    assert!(node.hold.clear() && node.storage.durable_lsn() < unsynced.lsn);
    assert_eq!(node.restart(Stop::PowerCut).other().verify(), (0, 3));
}

#[test]
fn no_batch_of_a_producer_shares_a_write_with_a_catch_up() {
    for sync in [SyncClass::Commit, SyncClass::Interval] {
        let node = Node::with_segments(None);
        stream_both(&node);
        let storage = &node.storage;
        assert!(node.other().append_as(LARGE, sync).needs_segments);
        assert!(!append_behind_leader(&node, sync).needs_segments);
        storage.commit_segments(false, 1).unwrap();
        catch_up(&node, sync);
        assert!(!storage.write_short_round(1).unwrap());
        assert!(!node.other().append_as(LARGE, sync).needs_segments);
        storage.commit_segments(true, 1).unwrap();
        let restarted = node.restart(Stop::PowerCut);
        assert_eq!([restarted.verify(), restarted.other().verify()], [(0, 12), (0, 4)]);
        assert!(node.other().append_as(LARGE, sync).needs_segments);
    }
}

/// Holds each call from now on, and sends the number under which a watch sees it.
fn send_open_writes(node: &Node, numbers: Sender<u64>) {
    let next = node.clone();
    let hold = move || {
        if let Some(number) = next.storage.open_disk_calls()[1] {
            numbers.send(number).unwrap();
            send_open_writes(&next, numbers);
        }
    };
    node.hold.set(0, Box::new(hold));
}

#[test]
fn slow_writes_of_one_log_are_not_one_that_hangs() {
    let limits: [fn(&mut StorageOptions); 2] = [|_| {}, |options| options.direct_write_bytes = LARGE];
    for limit in limits {
        let node = Node { limit, ..Node::with_segments(None) }.restart(Stop::PowerCut);
        node.stream();
        (0..2).for_each(|_| assert!(node.append(LARGE).needs_segments));
        let (sender, numbers) = std::sync::mpsc::channel();
        send_open_writes(&node, sender);
        node.storage.write_round(true, 1).unwrap();
        // The first call only looks whether the segment is still there.
        let numbers = Vec::from_iter(numbers.try_iter().skip(1));
        assert!(numbers.len() > 2 && numbers.is_sorted_by(|one, next| one < next), "{numbers:?}");
    }
}
