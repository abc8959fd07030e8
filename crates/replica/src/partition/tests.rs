//! A replica without sockets: what it says to its leader, and when.

use std::cell::{Cell, LazyCell};
use std::sync::Arc;

use chronik_log::batch::batches;
use chronik_log::records::{BatchBuilder, filler};
use chronik_log::{Append, LogConfig, SyncClass};
use chronik_runtime::clock::{now_ms, steady_ms};
use chronik_state::ids::{LogId, TopicId};
use chronik_state::link::Cut;
use chronik_state::metadata::configs::{BrokerLayers, ConfigMap, TopicSettings};
use chronik_state::metadata::record::NO_LEADER;
use chronik_state::partition::leader::{AgreedPartition, Leader, Standing};
use chronik_state::partition::producers::Producers;
use chronik_state::partition::stream::{Ack, BatchBounds, Frame, Replicate, SessionId, Verdict};

use super::deferred::{Pace, RoleWait};
use super::follow::{Followed, FollowerMessage};
use super::probe::Readiness;
use super::role::Role;
use super::tiered::Source;
use super::{Assignment, Partition, bounds};
use crate::testing::{ReplicaFixture, on_replicas};

const LOG: LogId = LogId { topic: TopicId([7; 16]), partition: 0 };
const SELF: i32 = 1;
const LEADER: i32 = 2;
/// Records of a batch that is written to its segment only.
const LARGE: usize = 40_000;

thread_local! {
    static MEANWHILE: Cell<Option<Box<dyn FnOnce()>>> = const { Cell::new(None) };
}

/// Is called in the place of other threads, when a step has released the role's lock.
pub(super) fn meanwhile() {
    if let Some(events) = MEANWHILE.take() {
        events();
    }
}

/// Runs `step`, which has to release the role's lock for its file calls, and `events` at that moment.
fn hold<T>(partition: &Arc<Partition>, step: impl FnOnce() -> T, events: impl FnOnce(&Arc<Partition>) + 'static) -> T {
    let partition = Arc::clone(partition);
    MEANWHILE.set(Some(Box::new(move || {
        assert!(partition.role.try_lock_for(std::time::Duration::from_secs(60)).is_some());
        events(&partition);
    })));
    let done = step();
    assert!(MEANWHILE.take().is_none(), "the step has kept the lock of the role");
    done
}

fn partition(fixture: &ReplicaFixture) -> Arc<Partition> {
    let settings = TopicSettings::resolve(&ConfigMap::new(), BrokerLayers::of_node(&ConfigMap::new()));
    let log = fixture.storage.create(LOG, LogConfig::default()).unwrap();
    Partition::open(LOG, 0, log, Arc::new(settings))
}

/// `leader` leads in `leader_epoch`; the replicas are this node and two others.
fn assign(fixture: &ReplicaFixture, partition: &Arc<Partition>, leader: i32, leader_epoch: i32) {
    assign_with(fixture, partition, (leader, leader_epoch), &[1, 2, 3], None);
}

fn assign_with(fixture: &ReplicaFixture, partition: &Arc<Partition>, leadership: (i32, i32), in_sync: &[i32], cut: Option<Cut>) {
    partition.assign(assignment(fixture, leadership, in_sync, cut));
}

fn assignment<'a>(fixture: &'a ReplicaFixture, (leader, leader_epoch): (i32, i32), in_sync: &[i32], cut: Option<Cut>) -> Assignment<'a> {
    let standing = Standing { broker_epoch: 1, eligible: true };
    let agreed = AgreedPartition {
        leader_epoch,
        partition_epoch: leader_epoch,
        replicas: [1, 2, 3].map(|id| (id, standing)).into(),
        in_sync: in_sync.iter().copied().collect(),
        copies: 3,
        min_in_sync_replicas: 1,
        quorum: Default::default(),
    };
    Assignment { broker_id: SELF, broker_epoch: 1, leader, agreed, unclean_epoch: i32::MAX, cut, queue: fixture.replication.queue() }
}

fn asked(partition: &Partition) -> Replicate {
    match partition.next_message_for(LEADER) {
        Some(FollowerMessage::Replicate(asked)) => asked,
        other => panic!("a question was expected: {other:?}"),
    }
}

fn answer(partition: &Arc<Partition>, verdict: impl FnOnce(&Replicate) -> Verdict) {
    let asked = asked(partition);
    let answer = asked.answer(verdict(&asked));
    partition.on_answer(LEADER, answer).unwrap();
}

/// One batch of `count` records from `offset` on.
fn feed(partition: &Arc<Partition>, session: SessionId, offset: i64, count: usize) -> Followed {
    let mut batch = BatchBuilder::new();
    (0..count).for_each(|_| batch.record(1, None, Some(b"x"), &[]));
    let mut bytes = batch.build().bytes().to_vec();
    bytes[..8].copy_from_slice(&offset.to_be_bytes());
    bytes[12..16].copy_from_slice(&session.leader_epoch.to_be_bytes());
    let whole: Vec<_> = batches(&bytes).map(|batch| batch.unwrap().verify().unwrap()).collect();
    let frame = Frame {
        session,
        expected_end_offset: offset,
        previous_epoch: None,
        batches: whole.iter().map(|batch| bounds(batch)).collect(),
        high_watermark: 0,
        log_start_offset: 0,
    };
    partition.on_frame(LEADER, &frame, &whole, now_ms()).unwrap()
}

#[test]
fn with_interval_a_follower_syncs_before_it_confirms_until_it_is_in_sync() {
    on_replicas(tempfile::tempdir().unwrap().path(), async |fixture, _| {
        let partition = partition(fixture);
        let configs = ConfigMap::from([("chronik.sync".to_owned(), "interval".to_owned())]);
        partition.configure(Arc::new(TopicSettings::resolve(&configs, BrokerLayers::of_node(&ConfigMap::new()))));
        assign_with(fixture, &partition, (LEADER, 0), &[LEADER], None);
        let session = follow(fixture, &partition);
        let is_synced = |offset| feed(&partition, session, offset, 1).appended.unwrap().0.durable;
        assert!(is_synced(0));
        partition.set_catch_up(None);
        assert!(!is_synced(1));
    });
}

#[test]
fn with_interval_the_new_replica_of_a_move_asks_again_only_after_its_sync() {
    on_replicas(tempfile::tempdir().unwrap().path(), async |fixture, _| {
        let partition = partition(fixture);
        let configs = ConfigMap::from([("chronik.sync".to_owned(), "interval".to_owned())]);
        partition.configure(Arc::new(TopicSettings::resolve(&configs, BrokerLayers::of_node(&ConfigMap::new()))));
        assign_with(fixture, &partition, (LEADER, 0), &[LEADER], None);
        partition.set_move(Some(Arc::new(chronik_state::metadata::Move { adding: [SELF].into(), removing: [LEADER].into() })));
        let session = follow(fixture, &partition);
        feed(&partition, session, 0, 1);
        partition.on_session_ended(LEADER, session);
        assert_eq!(partition.next_message_for(LEADER), None);
        fixture.storage.commit().unwrap();
        partition.confirm_rest();
        assert_eq!(asked(&partition).log_end_offset, 1);
    });
}

#[test]
fn what_was_cut_does_not_count_as_durable_though_its_sync_comes_later() {
    on_replicas(tempfile::tempdir().unwrap().path(), async |fixture, _| {
        let partition = partition(fixture);
        let first = follow(fixture, &partition);
        feed(&partition, first, 0, 2);
        let (position, end_offset) = feed(&partition, first, 2, 4).appended.expect("it fits");
        assert_eq!((partition.next_message_for(LEADER), end_offset), (None, 6), "nothing is on the disk yet");
        // The next leadership's log ends at 2, and goes on with other records.
        assign(fixture, &partition, LEADER, 1);
        partition.on_connected(LEADER, false);
        answer(&partition, |asked| {
            assert_eq!((asked.log_end_offset, asked.durable_end_offset), (6, 0));
            Verdict::Diverged { epoch: 0, end_offset: 2 }
        });
        let second = SessionId { leader_epoch: 1, number: 1 };
        answer(&partition, |asked| {
            assert_eq!(asked.log_end_offset, 2);
            Verdict::Stream(second)
        });
        let (later, end_of_later) = feed(&partition, second, 2, 9).appended.expect("it fits");
        partition.confirm(position.lsn, end_offset, true, &LazyCell::new(steady_ms));
        match partition.next_message_for(LEADER) {
            None => {}
            Some(FollowerMessage::Ack(ack)) => assert!(ack.durable_end_offset <= 2, "offsets 2 to 6 are other records now: {ack:?}"),
            other => panic!("{other:?}"),
        }
        partition.confirm(later.lsn, end_of_later, true, &LazyCell::new(steady_ms));
        let told = Ack { session: second, written_end_offset: 11, durable_end_offset: 11 };
        assert_eq!(partition.next_message_for(LEADER), Some(FollowerMessage::Ack(told)));
    });
}

#[test]
fn a_truncation_holds_no_lock_that_requests_need_and_only_a_new_role_waits_for_it() {
    for reconnects in [false, true] {
        on_replicas(tempfile::tempdir().unwrap().path(), async |fixture, _| {
            let partition = partition(fixture);
            let first = follow(fixture, &partition);
            feed(&partition, first, 0, 2);
            feed(&partition, first, 2, 4);
            assign(fixture, &partition, LEADER, 1);
            partition.on_connected(LEADER, false);
            let diverged = asked(&partition).answer(Verdict::Diverged { epoch: 0, end_offset: 2 });
            let applied = partition.apply_answer(LEADER, diverged, |effects| {
                assert!(partition.role.try_lock_for(std::time::Duration::from_secs(60)).is_some());
                assign(fixture, &partition, LEADER, 1);
                assert!(feed(&partition, first, 6, 1).appended.is_none());
                if reconnects {
                    partition.on_disconnected(LEADER);
                    partition.on_connected(LEADER, false);
                } else {
                    assert!(partition.is_stuck());
                }
                assert_eq!(partition.next_message_for(LEADER), None, "the log is not truncated yet");
                partition.cut(effects)
            });
            applied.unwrap();
            assert!(!partition.is_stuck());
            if reconnects {
                assert_eq!(partition.leader_and_is_disconnected(), Some((LEADER, true)));
                assert_eq!(partition.next_message_for(LEADER), None);
                partition.on_connected(LEADER, false);
            }
            assert_eq!((asked(&partition).log_end_offset, partition.log.log_end_offset()), (2, 2));
        });
    }
}

#[test]
fn a_follower_asks_again_if_retention_overtakes_its_truncation() {
    on_replicas(tempfile::tempdir().unwrap().path(), async |fixture, _| {
        let partition = partition(fixture);
        let first = follow(fixture, &partition);
        for offset in [0, 2, 4] {
            feed(&partition, first, offset, 2);
        }
        assign(fixture, &partition, LEADER, 1);
        partition.on_connected(LEADER, false);
        let diverged = asked(&partition).answer(Verdict::Diverged { epoch: 0, end_offset: 2 });
        let applied = partition.apply_answer(LEADER, diverged, |effects| {
            partition.log.advance_log_start(4).unwrap();
            partition.cut(effects)
        });
        assert!(applied.unwrap().retries);
        assert_eq!(partition.log.log_end_offset(), 6);
        partition.on_connected(LEADER, true);
        answer(&partition, |_| Verdict::Diverged { epoch: 0, end_offset: 2 });
        assert_eq!((asked(&partition).log_end_offset, partition.log.log_end_offset()), (4, 4));
    });
}

#[test]
fn a_reversed_replica_has_no_role_while_it_truncates() {
    on_replicas(tempfile::tempdir().unwrap().path(), async |fixture, _| {
        let partition = partition(fixture);
        let append = |partition: &Arc<Partition>, leader_epoch: i32| {
            let mut batch = BatchBuilder::new();
            batch.record(1, None, Some(b"x"), &[]);
            partition.append_internal(batch.build().as_valid(), 1, false, leader_epoch).is_ok()
        };
        assign(fixture, &partition, SELF, 0);
        assert!(append(&partition, 0) && append(&partition, 0));
        let cut = Some(Cut { offset: 1, leader_epoch: 1 });
        hold(&partition, || assign_with(fixture, &partition, (SELF, 1), &[1, 2, 3], cut), move |partition| {
            assert!(!append(partition, 0) && !append(partition, 1));
            assert!(partition.report_log().is_none(), "an election must not count the records that are given up");
            assert_eq!(partition.log.log_end_offset(), 2);
        });
        assert_eq!((partition.epoch_as_leader(), partition.log.log_end_offset()), (Some(1), 1));
        assert!(!partition.leads_since(0));
    });
}

/// Without a leader, a reversal keeps the leader epoch, so a report of the old log would count.
#[test]
fn a_deferred_reversal_reports_no_log_until_it_has_its_role() {
    on_replicas(tempfile::tempdir().unwrap().path(), async |fixture, _| {
        let partition = partition(fixture);
        let session = follow(fixture, &partition);
        feed(&partition, session, 0, 1);
        feed(&partition, session, 1, 1);
        assign(fixture, &partition, NO_LEADER, 1);
        assert!(partition.report_log().is_some());
        let cut = Some(Cut { offset: 1, leader_epoch: 1 });
        let reverse = || partition.assign_at(assignment(fixture, (NO_LEADER, 1), &[1, 2, 3], cut), Pace::Defers(None));
        let Some(RoleWait::Preparation(preparation)) = reverse() else { panic!("the role was not deferred") };
        assert!(partition.report_log().is_none() && partition.log.log_end_offset() == 2);
        let failed = hold(&partition, || preparation.run(), |partition| assert!(partition.report_log().is_none()));
        assert!(failed.is_none() && partition.report_log().is_none());
        assert!(reverse().is_none());
        assert!(partition.report_log().is_some() && partition.log.log_end_offset() == 1);
    });
}

#[test]
fn a_deferred_leader_appends_nothing_and_its_preparation_ends_with_the_replica() {
    on_replicas(tempfile::tempdir().unwrap().path(), async |fixture, _| {
        let partition = partition(fixture);
        let mut batch = BatchBuilder::new();
        batch.record(1, None, Some(b"x"), &[]);
        let batch = batch.build();
        let append = |leader_epoch: i32| partition.append_internal(batch.as_valid(), 1, false, leader_epoch).is_ok();
        assign(fixture, &partition, SELF, 0);
        assert!(append(0) && append(0));
        let reversed = assignment(fixture, (SELF, 1), &[1, 2, 3], Some(Cut { offset: 1, leader_epoch: 1 }));
        let Some(RoleWait::Preparation(preparation)) = partition.assign_at(reversed, Pace::Defers(None)) else {
            panic!("the role was not deferred")
        };
        assert!(!append(0) && !append(1) && partition.committed(2, 0).unwrap().is_err());
        assert!(partition.try_retire() && preparation.run().is_none());
        assert_eq!(partition.log.log_end_offset(), 2);
    });
}

#[test]
fn a_new_role_begins_after_a_restart_from_the_store() {
    on_replicas(tempfile::tempdir().unwrap().path(), async |fixture, _| {
        let partition = partition(fixture);
        assign(fixture, &partition, LEADER, 0);
        partition.role.lock().still_following().source = Source::Store { leader_start: 0 };
        let restarted = hold(&partition, || partition.restart_from_store(0, 20, Producers::default()), |partition| {
            partition.on_connected(LEADER, false);
            assert_eq!(partition.next_message_for(LEADER), None);
            assert!(partition.is_stuck());
        });
        restarted.unwrap();
        assign(fixture, &partition, LEADER, 1);
        partition.on_connected(LEADER, false);
        assert_eq!(asked(&partition).log_end_offset, 20);
    });
}

#[test]
fn a_follower_neither_echoes_nor_asks_while_it_takes_a_purged_offset() {
    on_replicas(tempfile::tempdir().unwrap().path(), async |fixture, _| {
        let partition = partition(fixture);
        let session = follow(fixture, &partition);
        let raised = hold(&partition, || partition.on_purged_offset(LEADER, session, 1), |_| {});
        assert!(!raised.unwrap().retries);
        feed(&partition, session, 0, 2).appended.expect("the session goes on");
        let dropped = hold(&partition, || partition.on_purged_offset(LEADER, session, 10), move |partition| {
            assert!(feed(partition, session, 2, 1).appended.is_none());
            assert!(matches!(partition.prepare_echo(LEADER, session, 1), Readiness::Later));
            partition.on_session_ended(LEADER, session);
            partition.on_connected(LEADER, true);
            assert_eq!(partition.next_message_for(LEADER), None);
        });
        assert!(dropped.unwrap().retries);
        partition.on_connected(LEADER, false);
        assert_eq!(asked(&partition).log_end_offset, 0);
    });
}

#[test]
fn the_source_of_a_compacted_log_is_saved_and_its_copy_dropped_without_the_role() {
    for disconnects in [false, true] {
        on_replicas(tempfile::tempdir().unwrap().path(), async |fixture, _| {
            let partition = partition(fixture);
            let configs = ConfigMap::from([("cleanup.policy".to_owned(), "compact".to_owned())]);
            partition.configure(Arc::new(TopicSettings::resolve(&configs, BrokerLayers::of_node(&ConfigMap::new()))));
            let session = follow(fixture, &partition);
            let compacted = BatchBounds { base_offset: 0, last_offset: 2, epoch: 0 };
            let batch = filler(compacted);
            let frame =
                Frame { session, expected_end_offset: 0, previous_epoch: None, batches: vec![compacted], high_watermark: 10, log_start_offset: 0 };
            let followed = hold(&partition, || partition.on_frame(LEADER, &frame, &[batch.as_valid()], now_ms()), move |partition| {
                assert_eq!(partition.log.log_end_offset(), 0, "the source is saved first");
                if disconnects {
                    partition.on_disconnected(LEADER);
                }
            });
            assert_eq!(followed.unwrap().appended.is_none(), disconnects);
            if disconnects {
                return;
            }
            assign_with(fixture, &partition, (LEADER, 1), &[2, 3], None);
            partition.on_connected(LEADER, false);
            let lost = asked(&partition).answer(Verdict::Diverged { epoch: 0, end_offset: 5 });
            let dropped = hold(&partition, || partition.on_answer(LEADER, lost), |partition| partition.on_disconnected(LEADER));
            assert!(dropped.unwrap().retries);
            partition.on_connected(LEADER, false);
            assert_eq!(asked(&partition).log_end_offset, 0);
        });
    }
}

#[test]
fn a_batch_that_spans_the_log_start_keeps_the_purged_offset_and_the_source() {
    on_replicas(tempfile::tempdir().unwrap().path(), async |fixture, _| {
        let partition = partition(fixture);
        let configs = ConfigMap::from([("cleanup.policy".to_owned(), "compact".to_owned())]);
        partition.configure(Arc::new(TopicSettings::resolve(&configs, BrokerLayers::of_node(&ConfigMap::new()))));
        assign(fixture, &partition, LEADER, 0);
        partition.on_connected(LEADER, false);
        answer(&partition, |_| Verdict::OutOfRange { log_start_offset: 1 });
        let session = SessionId { leader_epoch: 0, number: 1 };
        answer(&partition, |_| Verdict::Stream(session));
        assert!(!partition.on_purged_offset(LEADER, session, 8).unwrap().retries);
        let spanning = BatchBounds { base_offset: 0, last_offset: 2, epoch: 0 };
        let batch = filler(spanning);
        let frame =
            Frame { session, expected_end_offset: 1, previous_epoch: None, batches: vec![spanning], high_watermark: 10, log_start_offset: 1 };
        partition.on_frame(LEADER, &frame, &[batch.as_valid()], now_ms()).unwrap();
        assert_eq!((partition.log.log_start_offset(), partition.log.log_end_offset()), (1, 3));
        assert_eq!(partition.log.purged_offset().unwrap(), 8);
        assert_eq!(partition.log.copy_source().unwrap().map(|source| source.end_offset), Some(10));
    });
}

#[test]
fn a_log_is_reset_for_a_spanning_batch_without_the_role() {
    for disconnects in [false, true] {
        on_replicas(tempfile::tempdir().unwrap().path(), async |fixture, _| {
            let partition = partition(fixture);
            assign(fixture, &partition, LEADER, 0);
            partition.on_connected(LEADER, false);
            answer(&partition, |_| Verdict::OutOfRange { log_start_offset: 1 });
            let session = SessionId { leader_epoch: 0, number: 1 };
            answer(&partition, |_| Verdict::Stream(session));
            let spanning = BatchBounds { base_offset: 0, last_offset: 2, epoch: 0 };
            let batch = filler(spanning);
            let frame =
                Frame { session, expected_end_offset: 1, previous_epoch: None, batches: vec![spanning], high_watermark: 3, log_start_offset: 1 };
            let send = |frame: &Frame| partition.on_frame(LEADER, frame, &[batch.as_valid()], now_ms()).unwrap();
            let followed = hold(&partition, || send(&frame), move |partition| {
                assert_eq!(partition.log.log_end_offset(), 1);
                if disconnects {
                    partition.on_disconnected(LEADER);
                }
            });
            let end_offset = if disconnects { 1 } else { 3 };
            assert_eq!((followed.appended.is_none(), partition.log.log_end_offset()), (disconnects, end_offset));
            // A frame that the follower refuses resets nothing.
            assert!(send(&frame).appended.is_none());
            assert_eq!((partition.log.log_start_offset(), partition.log.log_end_offset()), (1, end_offset));
        });
    }
}

#[test]
fn a_leader_gives_up_an_incomplete_copy_without_the_role() {
    on_replicas(tempfile::tempdir().unwrap().path(), async |fixture, _| {
        let partition = partition(fixture);
        let configs = ConfigMap::from([("cleanup.policy".to_owned(), "compact".to_owned())]);
        partition.configure(Arc::new(TopicSettings::resolve(&configs, BrokerLayers::of_node(&ConfigMap::new()))));
        let session = follow(fixture, &partition);
        let compacted = BatchBounds { base_offset: 0, last_offset: 2, epoch: 0 };
        let batch = filler(compacted);
        let frame =
            Frame { session, expected_end_offset: 0, previous_epoch: None, batches: vec![compacted], high_watermark: 10, log_start_offset: 0 };
        partition.on_frame(LEADER, &frame, &[batch.as_valid()], now_ms()).unwrap();
        assign(fixture, &partition, SELF, 1);
        assert!(partition.has_incomplete_copy());
        hold(&partition, || assign_with(fixture, &partition, (SELF, 2), &[1], None), |partition| assert_eq!(partition.epoch_as_leader(), None));
        assert_eq!((partition.epoch_as_leader(), partition.has_incomplete_copy()), (Some(2), false));
    });
}

/// The node as a whole is durable only up to that batch, which lies before the cut.
#[test]
fn a_cut_voids_earlier_confirmations_while_a_large_batch_of_another_log_waits() {
    on_replicas(tempfile::tempdir().unwrap().path(), async |fixture, _| {
        let (partition, storage) = (partition(fixture), &fixture.storage);
        let other = storage.create(LogId { partition: 1, ..LOG }, LogConfig::default()).unwrap();
        let mut large = BatchBuilder::new();
        large.record(1, None, Some(&vec![0; 300 << 10]), &[]);
        let (large, append) = (large.build(), Append { leader_epoch: 0, now_ms: 1, sync: SyncClass::Commit, privileged: false });
        other.append(large.as_valid(), append).unwrap();
        storage.commit_segments(false, 1).unwrap();
        assert!(other.append(large.as_valid(), append).unwrap().needs_segments);

        let first = follow(fixture, &partition);
        let (position, end_offset) = feed(&partition, first, 0, 4).appended.expect("it fits");
        assign(fixture, &partition, LEADER, 1);
        partition.on_connected(LEADER, false);
        answer(&partition, |_| Verdict::Diverged { epoch: 0, end_offset: 0 });
        assert!(storage.durable_lsn() < position.lsn);
        let second = SessionId { leader_epoch: 1, number: 1 };
        answer(&partition, |_| Verdict::Stream(second));
        feed(&partition, second, 0, 9).appended.expect("it fits");
        partition.confirm(position.lsn, end_offset, true, &LazyCell::new(steady_ms));
        assert_eq!(partition.next_message_for(LEADER), None);
    });
}

#[test]
fn a_follower_names_the_end_of_its_log_only_when_its_large_batches_are_written() {
    on_replicas(tempfile::tempdir().unwrap().path(), async |fixture, _| {
        let (partition, storage) = (partition(fixture), &fixture.storage);
        let session = follow(fixture, &partition);
        feed(&partition, session, 0, LARGE);
        storage.commit_segments(false, 1).unwrap();
        let (_, end_offset) = feed(&partition, session, LARGE as i64, LARGE).appended.expect("it fits");
        partition.on_disconnected(LEADER);
        partition.on_connected(LEADER, false);
        assert_eq!(partition.next_message_for(LEADER), None);
        storage.commit_segments(false, 1).unwrap();
        assert_eq!(asked(&partition).log_end_offset, end_offset);
    });
}

/// With `interval`, the leader commits records that are written, and it counts its whole log as written.
#[test]
fn a_new_leader_first_writes_its_large_unsynced_batches() {
    on_replicas(tempfile::tempdir().unwrap().path(), async |fixture, _| {
        let (partition, storage) = (partition(fixture), &fixture.storage);
        let configs = ConfigMap::from([("chronik.sync".to_owned(), "interval".to_owned())]);
        partition.configure(Arc::new(TopicSettings::resolve(&configs, BrokerLayers::of_node(&ConfigMap::new()))));
        let session = follow(fixture, &partition);
        feed(&partition, session, 0, LARGE);
        storage.commit_segments(false, 1).unwrap();
        feed(&partition, session, LARGE as i64, LARGE);
        assert!(partition.log.has_unwritten_references());
        hold(&partition, || assign(fixture, &partition, SELF, 1), |partition| assert_eq!(partition.epoch_as_leader(), None));
        assert!(!partition.log.has_unwritten_references(), "the leader has a batch in memory only");
    });
}

#[test]
fn a_new_epoch_of_the_same_leader_neither_writes_nor_commits_its_waiting_batches() {
    on_replicas(tempfile::tempdir().unwrap().path(), async |fixture, _| {
        let (partition, storage) = (partition(fixture), &fixture.storage);
        let configs = ConfigMap::from([("chronik.sync".to_owned(), "interval".to_owned())]);
        partition.configure(Arc::new(TopicSettings::resolve(&configs, BrokerLayers::of_node(&ConfigMap::new()))));
        assign_with(fixture, &partition, (SELF, 0), &[1], None);
        let mut large = BatchBuilder::new();
        (0..LARGE).for_each(|_| large.record(1, None, Some(b"x"), &[]));
        let large = large.build();
        let append = || partition.append_internal(large.as_valid(), now_ms(), false, 0).unwrap();
        let first = append();
        storage.commit_segments(false, 1).unwrap();
        partition.confirm(first.position.lsn, first.end_offset, false, &LazyCell::new(steady_ms));
        let second = append();
        for leader_epoch in [1, 2] {
            assign_with(fixture, &partition, (SELF, leader_epoch), &[1], None);
            assert!(partition.log.has_unwritten_references(), "the change of the role has waited for the disk");
            assert_eq!((partition.epoch_as_leader(), partition.high_watermark()), (Some(leader_epoch), first.end_offset));
            assert_eq!(partition.committed(second.end_offset, 0), None);
        }
        storage.commit_segments(false, 1).unwrap();
        partition.confirm(second.position.lsn, second.end_offset, false, &LazyCell::new(steady_ms));
        assert_eq!(partition.committed(second.end_offset, 0), Some(Ok(())), "the producer need not retry");
    });
}

/// Begins a session in the first leadership.
fn follow(fixture: &ReplicaFixture, partition: &Arc<Partition>) -> SessionId {
    let session = SessionId { leader_epoch: 0, number: 1 };
    assign(fixture, partition, LEADER, 0);
    partition.on_connected(LEADER, false);
    answer(partition, |_| Verdict::Stream(session));
    session
}

/// What came to the disk between the question and its answer is news to the leader.
#[test]
fn what_is_durable_by_the_time_of_the_answer_is_told() {
    on_replicas(tempfile::tempdir().unwrap().path(), async |fixture, _| {
        let partition = partition(fixture);
        let first = follow(fixture, &partition);
        let (position, end_offset) = feed(&partition, first, 0, 3).appended.expect("it fits");
        partition.on_disconnected(LEADER);
        partition.on_connected(LEADER, false);
        let asked = asked(&partition);
        assert_eq!((asked.log_end_offset, asked.durable_end_offset), (3, 0));
        partition.confirm(position.lsn, end_offset, true, &LazyCell::new(steady_ms));
        assert_eq!(partition.next_message_for(LEADER), None, "nobody has answered");
        let second = SessionId { number: 2, ..first };
        partition.on_answer(LEADER, asked.answer(Verdict::Stream(second))).unwrap();
        let told = Ack { session: second, written_end_offset: 3, durable_end_offset: 3 };
        assert_eq!(partition.next_message_for(LEADER), Some(FollowerMessage::Ack(told)));
    });
}

/// A replica that is deposed in the middle of everything takes nothing more, and says so.
#[test]
fn nothing_is_appended_in_a_role_that_is_over() {
    on_replicas(tempfile::tempdir().unwrap().path(), async |fixture, _| {
        let partition = partition(fixture);
        let mut batch = BatchBuilder::new();
        batch.record(1, None, Some(b"x"), &[]);
        let batch = batch.build();
        let append = || partition.append_internal(batch.as_valid(), 1, false, partition.epoch_as_leader().unwrap_or(0));
        assert!(append().is_err(), "nobody is known to lead");
        assign(fixture, &partition, SELF, 0);
        let taken = append().unwrap();
        assert_eq!(partition.committed(taken.end_offset, taken.leader_epoch), None);
        assign(fixture, &partition, LEADER, 1);
        assert!(append().is_err());
        assert!(partition.committed(taken.end_offset, taken.leader_epoch).unwrap().is_err());
        // An older record of the metadata changes nothing.
        assign(fixture, &partition, SELF, 0);
        assert!(append().is_err());
        // Led anew, it is another leadership: what was taken in the first may have been cut in between.
        assign(fixture, &partition, SELF, 2);
        assert!(partition.committed(taken.end_offset, taken.leader_epoch).unwrap().is_err());
        assert_eq!(append().unwrap().leader_epoch, 2);
        partition.retire();
        assert!(append().is_err());
    });
}

#[test]
fn a_partition_is_stalled_until_its_batch_is_decided() {
    on_replicas(tempfile::tempdir().unwrap().path(), async |fixture, _| {
        let partition = partition(fixture);
        assign(fixture, &partition, SELF, 0);
        let mut batch = BatchBuilder::new();
        batch.record(1, None, Some(b"x"), &[]);
        let taken = partition.append_internal(batch.build().as_valid(), 1, false, 0).unwrap();
        assert!(!partition.is_stalled());
        partition.stall(taken.end_offset, taken.leader_epoch);
        assert!(partition.is_stalled());
        assign(fixture, &partition, LEADER, 1);
        assert!(!partition.is_stalled());
        assign(fixture, &partition, SELF, 2);
        assert!(!partition.is_stalled(), "the batch belongs to an earlier leadership");
    });
}

/// Ten thousand partitions with one replica pay next to nothing for those that have several.
#[test]
fn a_role_is_hardly_larger_than_a_leader() {
    assert!(size_of::<Role>() <= size_of::<Leader>() + 8, "{} bytes, a leader has {}", size_of::<Role>(), size_of::<Leader>());
    assert!(size_of::<Partition>() <= 256, "{} bytes", size_of::<Partition>());
}
