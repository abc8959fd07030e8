//! Producers send many times the limits of the storage during a held call (ADR 0123).

use super::*;

const TAIL_BYTES_MAX: u64 = 512 << 10;
const UNSYNCED_BYTES_MAX: u64 = 12 << 10;
/// Gets a reference only with `interval`.
const MEDIUM: usize = 3_000;
const BATCHES: Offset = 400;

const PASS: Work = Work {
    name: "a pass",
    prepare: |node| (0..3).for_each(|_| _ = node.append(MEDIUM)),
    run: |node| while node.storage.flush_step(1, false).unwrap() {},
};

fn limited() -> Node {
    let limit = |options: &mut StorageOptions| {
        (options.materialise_bytes, options.pass_bytes_max) = (8 << 10, 8 << 10);
        (options.tail_bytes_max, options.checkpoint_distance_bytes) = (TAIL_BYTES_MAX, UNSYNCED_BYTES_MAX);
        options.wal_file_bytes = 256 << 10;
    };
    Node { limit, ..Node::with_segments(None) }
}

/// Does the work of a reactor and of the thread `standby`. The first log gets a batch of `bytes` whenever it has room.
fn flood(node: &Node, bytes: usize, sync: SyncClass) {
    let (storage, other) = (&node.storage, node.other());
    node.log.update_config(LogConfig { segment_bytes: 100_000, ..node.log.config() });
    for _ in 0..BATCHES {
        let calls = storage.background_segment_calls();
        storage.note_stalled_segment_calls(calls);
        if calls != [None; 2] {
            storage.sync_beside_stall().unwrap();
        }
        if storage.wants_standby_pass() {
            storage.standby_pass(1).unwrap();
        }
        storage.allocate_wal_file().unwrap();
        assert!(storage.has_room_in(OTHER, MEDIUM), "another log has no room");
        other.append_as(MEDIUM, sync);
        if storage.has_room_in(LOG, bytes) {
            node.append_as(bytes, sync);
        }
        if sync == SyncClass::Interval {
            storage.write_round(false, 1).unwrap();
        }
        storage.commit().unwrap();
        assert!(storage.memory_bytes() as u64 <= 2 * TAIL_BYTES_MAX, "{} bytes", storage.memory_bytes());
    }
}

fn is_whole_and_has_room(node: &Node) {
    node.storage.commit_segments(true, 1).unwrap();
    let bounds = node.other().verify();
    assert!(bounds.1 >= BATCHES);
    assert_eq!(node.restart(Stop::PowerCut).other().verify(), bounds);
    survives_once_committed(node);
    checkpoint(node);
    assert!(node.storage.has_room(MEDIUM) && !node.storage.has_stalled(LOG));
    assert_eq!(node.restart(Stop::PowerCut).other().verify(), bounds);
}

#[test]
fn another_log_keeps_its_room_beside_a_busy_one_whose_call_is_held() {
    for work in ALL_WORK.into_iter().chain([PASS]) {
        let meanwhile = |node: &Node| flood(node, MEDIUM, SyncClass::Commit);
        hold_each_call_after(&limited(), work, None, meanwhile, is_whole_and_has_room);
    }
}

#[test]
fn a_quiet_log_whose_call_is_held_keeps_neither_chunks_nor_its_producer_waiting() {
    let meanwhile = |node: &Node| {
        let end_offset = node.log.log_end_offset();
        flood(node, 10, SyncClass::Commit);
        assert_eq!(node.log.log_end_offset(), end_offset + BATCHES);
    };
    hold_each_call_after(&limited(), PASS, None, meanwhile, is_whole_and_has_room);
}

/// Runs `meanwhile` during the sync of the first log's segment, for a batch of `interval`.
fn hold_sync_of_interval(meanwhile: fn(&Node)) -> Node {
    hold_sync_of_interval_after(&limited(), meanwhile)
}

fn hold_sync_of_interval_after(first: &Node, meanwhile: fn(&Node)) -> Node {
    let node = first.restart(Stop::PowerCut);
    (SYNC_OF_INTERVAL.prepare)(&node);
    let held = node.clone();
    node.hold.set(0, Box::new(move || meanwhile(&held)));
    node.storage.sync_written().unwrap();
    assert!(node.hold.clear());
    node
}

#[test]
fn a_held_sync_of_interval_stops_only_its_own_log_and_risks_no_more_records() {
    let node = hold_sync_of_interval(|node| {
        let size_bytes = node.log.size_bytes();
        flood(node, MEDIUM, SyncClass::Interval);
        assert!(node.log.size_bytes() - size_bytes <= UNSYNCED_BYTES_MAX);
        assert!(node.storage.has_stalled(LOG) && !node.storage.has_stalled(OTHER));
        node.storage.sync_beside_stall().unwrap();
        for _ in 0..10 {
            assert_eq!(node.restart(Stop::PowerCut).other().verify(), (0, 2 + BATCHES));
        }
    });
    is_whole_and_has_room(&node);
}

#[test]
fn a_log_passes_the_limit_of_unsynced_batches_only_when_its_own_are_durable() {
    hold_sync_of_interval(|node| {
        let storage = &node.storage;
        storage.note_stalled_segment_calls(storage.background_segment_calls());
        (0..3).for_each(|_| assert!(node.other().append_as(MEDIUM, SyncClass::Interval).needs_segments));
        storage.sync_beside_stall().unwrap();
        storage.write_round(false, 1).unwrap();
        assert!(!storage.has_room_in(OTHER, MEDIUM), "its batches were written after the sync");
        storage.sync_beside_stall().unwrap();
        assert!(storage.has_room_in(OTHER, MEDIUM) && !storage.has_room_in(LOG, MEDIUM));
    });
}

/// Sends small requests as long as the first log takes them. They are seconds apart, because a stream would get references.
fn small_batches_stop_at_the_limit(node: &Node) {
    let size_bytes = node.log.size_bytes();
    while node.storage.has_room_in(LOG, 1) {
        assert!(!node.append_at(10, SyncClass::Interval, 2_000 * node.log.log_end_offset()).needs_segments);
        node.storage.allocate_wal_file().unwrap();
        node.storage.commit().unwrap();
        let bytes_at_risk = LARGE as u64 + node.log.size_bytes() - size_bytes;
        assert!(bytes_at_risk < UNSYNCED_BYTES_MAX + 100, "a power cut may take {bytes_at_risk} bytes");
    }
    assert!(node.storage.has_room_in(OTHER, 1) && node.storage.wants_flush());
}

#[test]
fn small_batches_behind_a_held_sync_stop_at_the_limit_of_unsynced_batches() {
    let node = hold_sync_of_interval(small_batches_stop_at_the_limit);
    assert!(node.storage.has_room(MEDIUM) && !node.storage.wants_flush());
    assert!(node.other().append_as(LARGE, SyncClass::Interval).needs_segments);
    node.storage.write_round(false, 1).unwrap();
    assert!(node.storage.has_room(MEDIUM), "the batches behind the synced reference still count");
    survives_once_committed(&node);

    let without_rule = Node { mutation: Some(Mutation::TrailingUncounted), ..limited() };
    let run = || hold_sync_of_interval_after(&without_rule, small_batches_stop_at_the_limit);
    assert!(catch_unwind(AssertUnwindSafe(run)).is_err());
}

#[test]
fn a_pass_rolls_no_log_behind_a_held_sync() {
    let node = hold_sync_of_interval(|node| {
        let (rolling, (finish, finished)) = (node.clone(), mpsc::channel());
        node.log.update_config(config(1));
        node.append(SMALL);
        node.other().append(SMALL);
        std::thread::spawn(move || finish.send(rolling.storage.standby_pass(1)));
        finished.recv_timeout(FOR_EVER).expect("the roll waits for the held sync").unwrap();
        assert!(node.storage.has_stalled(LOG) && !node.storage.has_stalled(OTHER));
        for _ in 0..20 {
            let restarted = node.restart(Stop::PowerCut);
            assert!(restarted.verify().1 >= 10);
            assert_eq!(restarted.other().verify(), (0, 3));
        }
    });
    survives_once_committed(&node);
}

#[test]
fn a_pass_makes_room_only_behind_durable_references() {
    hold_sync_of_interval(|node| {
        let other = node.other();
        assert!(other.append_as(MEDIUM, SyncClass::Interval).needs_segments);
        node.storage.write_round(false, 1).unwrap();
        other.append(SMALL);
        node.storage.standby_pass(1).unwrap();
        for _ in 0..20 {
            assert_eq!(node.restart(Stop::PowerCut).other().verify(), (0, 4));
        }
    });
}

#[test]
fn small_batches_behind_a_held_sync_count_also_when_rounds_write_them() {
    let limit = |options: &mut StorageOptions| options.checkpoint_distance_bytes = 8 << 10;
    hold_sync_of_interval_after(&Node { limit, ..Node::with_segments(None) }, |node| {
        (0..7).for_each(|_| _ = node.append(SMALL));
        assert!(node.append_as(1_000, SyncClass::Interval).needs_segments);
        node.storage.write_round(false, 1).unwrap();
        node.storage.standby_pass(1).unwrap();
        assert!(node.storage.has_room_in(OTHER, 1) && !node.storage.has_room_in(LOG, 1));
    });
}

#[test]
fn no_log_has_more_room_once_upkeep_hangs() {
    hold_sync_of_interval(|node| {
        while node.log.size_bytes() < TAIL_BYTES_MAX + 40_000 {
            node.append(SMALL);
            node.storage.commit().unwrap();
        }
        node.storage.standby_pass(1).unwrap();
        node.storage.allocate_wal_file().unwrap();
        assert!(node.storage.has_room_in(OTHER, 1) && !node.storage.has_room_in(LOG, 1));
        node.storage.note_upkeep_hang(true);
        assert!(!node.storage.has_room_in(OTHER, 1));
    });
}

#[test]
fn a_stalled_catch_up_takes_no_further_log_and_no_room_of_others_with_it() {
    let node = limited().restart(Stop::PowerCut);
    stream_both(&node);
    catch_up(&node, SyncClass::Commit);
    node.storage.standby_pass(1).unwrap();
    for _ in 0..BATCHES {
        node.storage.allocate_wal_file().unwrap();
        assert!(node.storage.has_stalled(LOG) && node.storage.has_room_in(OTHER, LARGE));
        assert!(!append_behind_leader(&node.other(), SyncClass::Commit).needs_segments);
        node.storage.standby_pass(1).unwrap();
    }
    is_whole_and_has_room(&node);
}
