//! What a change of metadata does to the partitions of a running node, without sockets.

use std::sync::{Arc, mpsc};
use std::time::Duration;

use chronik_log::records::BatchBuilder;
use chronik_runtime::clock::now_ms;
use chronik_runtime::reactor::Reactor;
use chronik_state::ids::{LogId, TopicId};
use chronik_state::metadata::record::{ConfigResource, ConfigResourceKind, NO_LEADER};
use chronik_state::metadata::{
    ConfigChange, ConfigOperation, CreatableTopic, CreateTopics, IncrementalAlterConfigs, ResourceChanges,
};

use crate::partition::Partition;
use crate::testing::{ReplicaFixture, on_replicas};

/// The only partition of a topic; the topic is made where there is none.
async fn partition(fixture: &ReplicaFixture, reactor: &Reactor, name: &str) -> Arc<Partition> {
    let command = CreateTopics {
        topics: vec![CreatableTopic {
            name: name.to_owned(),
            topic_id: TopicId(chronik_runtime::ids::random_id()),
            partitions: 1,
            replication_factor: 1,
            assignments: Vec::new(),
            configs: Default::default(),
        }],
        validate_only: false,
    };
    let metadata = &fixture.metadata;
    let _ = metadata.submit(reactor, |controller| controller.create_topics(&command)).await.unwrap();
    let topic = metadata.image().topic(name).unwrap().id;
    fixture.partitions.partition(LogId { topic, partition: 0 }).unwrap()
}

async fn configure(fixture: &ReplicaFixture, reactor: &Reactor, kind: ConfigResourceKind, resource: &str, name: &str, value: Option<&str>) {
    let operation = if value.is_some() { ConfigOperation::Set } else { ConfigOperation::Delete };
    let change = ConfigChange { name: name.to_owned(), operation, value: value.map(str::to_owned) };
    let resource = ConfigResource { kind, name: resource.to_owned() };
    let command = IncrementalAlterConfigs {
        resources: vec![ResourceChanges { resource, changes: vec![change] }],
        validate_only: false,
    };
    let altered = fixture.metadata.submit_at(reactor, |controller, offset| controller.incremental_alter_configs(&command, offset)).await;
    assert_eq!(altered.unwrap(), [Ok(())]);
}

#[test]
fn what_is_set_on_a_broker_holds_at_once_for_its_topics() {
    on_replicas(tempfile::tempdir().unwrap().path(), async |fixture, reactor| {
        let partition = partition(fixture, reactor, "t").await;
        let own = self::partition(fixture, reactor, "own").await;
        configure(fixture, reactor, ConfigResourceKind::Topic, "own", "max.message.bytes", Some("7777")).await;
        let default = partition.settings().max_message_bytes;
        for broker in ["", "1"] {
            configure(fixture, reactor, ConfigResourceKind::Broker, broker, "message.max.bytes", Some("1234")).await;
            assert_eq!(partition.settings().max_message_bytes, 1234, "set on broker {broker:?}");
            assert_eq!(own.settings().max_message_bytes, 7777, "the topic's own value is nearer");
            configure(fixture, reactor, ConfigResourceKind::Broker, broker, "log.retention.ms", Some("5555")).await;
            assert_eq!(partition.log.config().retention_ms, 5555, "the log itself is told");
            for name in ["message.max.bytes", "log.retention.ms"] {
                configure(fixture, reactor, ConfigResourceKind::Broker, broker, name, None).await;
            }
            assert_eq!(partition.settings().max_message_bytes, default);
        }
        for (kind, name) in [(ConfigResourceKind::Broker, ""), (ConfigResourceKind::Topic, "t")] {
            configure(fixture, reactor, kind, name, "min.insync.replicas", Some("2")).await;
            assert_eq!(fixture.metadata.image().topic("t").unwrap().partitions.get(&0).unwrap().min_in_sync_replicas, 2);
            assert!(partition.check_in_sync().is_ok(), "one replica cannot be two");
            assert_eq!(partition.leader_epoch(), 0, "the leader that there was");
            configure(fixture, reactor, kind, name, "min.insync.replicas", None).await;
            assert_eq!(fixture.metadata.image().topic("t").unwrap().partitions.get(&0).unwrap().min_in_sync_replicas, 1);
        }
    });
}

/// KIP-101: a leader's epoch begins where the log ends at its election, also if nothing is written in it.
#[test]
fn an_epoch_without_a_record_still_begins_and_ends() {
    let data_dir = tempfile::tempdir().unwrap();
    let mut epochs = Vec::new();
    for start in 0..3 {
        on_replicas(data_dir.path(), async |fixture, reactor| {
            let written = partition(fixture, reactor, "written").await;
            let empty = partition(fixture, reactor, "empty").await;
            epochs.push(written.leader_epoch());
            if start == 0 {
                let mut batch = BatchBuilder::new();
                (0..5).for_each(|_| batch.record(now_ms(), None, Some(b"x"), &[]));
                let taken = written.append_internal(batch.build().as_valid(), now_ms(), false, written.epoch_as_leader().unwrap()).unwrap();
                reactor.until(taken.position).await.unwrap();
            }
            let end = |partition: &Partition, epoch| {
                partition.log.epoch_end_offset(epoch).map(|end| (end.epoch, end.end_offset))
            };
            for epoch in &epochs {
                let written_in = if *epoch == written.leader_epoch() { *epoch } else { epochs[0] };
                assert_eq!(end(&written, *epoch), Some((written_in, 5)), "epoch {epoch} at start {start}");
                assert_eq!(end(&empty, *epoch), Some((*epoch, 0)), "epoch {epoch} at start {start}");
            }
            assert_eq!(end(&written, epochs[start] + 1), None, "the future is not guessed");
        });
    }
    assert!(epochs.is_sorted_by(|a, b| a < b), "every start leads in an epoch of its own: {epochs:?}");
}

/// The records of one decision are applied one after the other, while other threads append.
#[test]
fn a_mirror_that_opens_accepts_no_record_in_its_old_leader_epoch() {
    use chronik_state::link::{Command, Selection, SourceCluster, SourceTopic};
    use chronik_state::metadata::Decision;
    use chronik_state::metadata::record::Record;

    on_replicas(tempfile::tempdir().unwrap().path(), async |fixture, reactor| {
        let topic = SourceTopic { name: "t".into(), id: TopicId([2; 16]), partitions: 1, ..SourceTopic::default() };
        let source = SourceCluster { cluster_id: "east".into(), topics: vec![topic], ..SourceCluster::default() };
        let selection = Selection { topics: vec!["*".into()], partitions_max: 1, ..Selection::default() };
        let id = TopicId([3; 16]);
        let synced = fixture.metadata.submit_at(reactor, |controller, offset| controller.sync_topics("east", &selection, &source, &mut || id, (offset, 1)));
        assert!(synced.await.unwrap().is_empty());
        let mirror = fixture.partitions.partition(LogId { topic: id, partition: 0 }).unwrap();
        let mut batch = BatchBuilder::new();
        batch.record(now_ms(), None, Some(b"x"), &[]);
        let batch = batch.build();
        let append = || mirror.append_internal(batch.as_valid(), now_ms(), false, mirror.leader_epoch());
        assert!(append().unwrap_err().to_string().contains("mirror of link east"));

        let decided = fixture.metadata.submit(reactor, |controller| Decision { records: Vec::new(), reply: controller.change_mirror(id, &Command::Failover, 2) });
        let (mut records, mut image) = (decided.await.unwrap().unwrap(), (*fixture.metadata.image()).clone());
        records.iter().for_each(|record| image.apply(record));
        records.retain(|record| matches!(record, Record::Config(_)));
        fixture.replicas.apply(&image, &records, &mut Default::default(), &|_| {}).await.unwrap();
        assert_eq!(append().unwrap().leader_epoch, 1);
    });
}

/// Begins a step of a follower. It lasts until the returned function is called.
fn hold_step(partition: &Arc<Partition>) -> impl FnOnce() + use<> {
    let ((release, released), own) = (mpsc::channel::<()>(), Arc::clone(partition));
    let thread = std::thread::spawn(move || own.run_step(|| _ = released.recv_timeout(Duration::from_secs(60))));
    while !partition.has_step() {
        assert!(!thread.is_finished());
        std::thread::yield_now();
    }
    move || {
        drop(release);
        thread.join().unwrap();
    }
}

#[test]
fn a_step_delays_only_the_role_of_its_replica_which_then_takes_the_newest() {
    on_replicas(tempfile::tempdir().unwrap().path(), async |fixture, reactor| {
        let (held, other) = (partition(fixture, reactor, "held").await, partition(fixture, reactor, "other").await);
        let test = async {
            fixture.reassign(held.id, &[1, 2], 2).await;
            held.on_connected(2, false);
            let end_step = hold_step(&held);
            let mut newest = 0;
            for leader in [NO_LEADER, 2, 1] {
                newest = fixture.reassign(held.id, &[1, 2], leader).await;
                held.on_connected(2, true);
                assert_eq!((held.follows(), held.epoch_as_leader(), held.next_message_for(2)), (None, None, None));
                assert!(held.report_log().is_none() && held.leader_epoch() < newest);
            }
            let epoch = fixture.reassign(other.id, &[1], 1).await;
            assert_eq!((other.epoch_as_leader(), held.has_step()), (Some(epoch), true));
            end_step();
            held.on_connected(2, true);
            assert_eq!(held.next_message_for(2), None, "the old role does not return with the end of the step");
            fixture.until_caught_up(held.id).await;
            assert_eq!(held.epoch_as_leader(), Some(newest));
        };
        fixture.beside_catch_up(test).await;
    });
}

#[test]
fn a_replica_that_is_removed_during_a_step_returns_with_a_new_log() {
    for is_snapshot in [false, true] {
        on_replicas(tempfile::tempdir().unwrap().path(), async |fixture, reactor| {
            let held = partition(fixture, reactor, "held").await;
            let test = async {
                fixture.reassign(held.id, &[1, 2], 2).await;
                let end_step = hold_step(&held);
                let mut newest = 0;
                for (replicas, leader) in [(&[2][..], 2), (&[1, 2][..], 1)] {
                    newest = fixture.reassign(held.id, replicas, leader).await;
                    if is_snapshot {
                        fixture.replicas.load(&fixture.metadata.image(), &|_| {}).unwrap();
                    }
                    assert!(held.has_step() && held.follows().is_none() && fixture.partitions.partition(held.id).is_none());
                    assert!(fixture.storage.holds(&held.log), "the step still uses the log");
                }
                end_step();
                fixture.until_caught_up(held.id).await;
                let returned = fixture.partitions.partition(held.id).unwrap();
                assert_eq!((returned.epoch_as_leader(), held.leader_epoch()), (Some(newest), i32::MAX));
                assert!(fixture.storage.holds(&returned.log) && !fixture.storage.holds(&held.log));
            };
            fixture.beside_catch_up(test).await;
            assert!(!fixture.shutdown.has_failed());
        });
    }
}
