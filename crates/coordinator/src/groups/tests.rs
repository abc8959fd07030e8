//! The group coordinator on the partitions of a single node.

use std::sync::Arc;

use chronik_controller::testing::create_topic;
use chronik_replica::partition::{Assignment, Partition};
use chronik_state::group::{FetchedOffset, JoinRequest, Protocol, Reply};
use chronik_state::ids::LogId;
use chronik_state::metadata::record::{ConfigResource, ConfigResourceKind};
use chronik_state::metadata::{ConfigChange, ConfigOperation, IncrementalAlterConfigs, ResourceChanges, TopicKey};
use chronik_state::partition::leader::AgreedPartition;
use chronik_wire::ErrorCode;

use crate::internal_topic::{OFFSETS, partition_of};
use crate::testing::{CoordinatorFixture, commit_offset, commit_request, on_coordinators};
use crate::thread::ThreadContext;

/// Runs `test` on coordinators that have the offsets topic, and one called t.
fn with_topics(data_dir: &tempfile::TempDir, test: impl AsyncFnOnce(&CoordinatorFixture, &ThreadContext)) {
    on_coordinators(data_dir.path(), async |fixture, thread| {
        fixture.internal_topics.ensure(thread, &OFFSETS).await.unwrap();
        if fixture.metadata.image().topic("t").is_none() {
            create_topic(&fixture.metadata, thread, "t", 1).await;
        }
        test(fixture, thread).await;
    });
}

async fn commit(fixture: &CoordinatorFixture, thread: &ThreadContext, group_id: &str, topic: &str, offset: i64) -> Result<Reply, ErrorCode> {
    commit_offset(&fixture.group_coordinator, thread, group_id, topic, offset).await
}

async fn committed(fixture: &CoordinatorFixture, thread: &ThreadContext, group_id: &str) -> Result<Vec<(String, i64)>, ErrorCode> {
    let found = fixture.group_coordinator.look(thread, group_id, |groups| groups.fetch_all_offsets(group_id)).await?;
    let offset = |offsets: &[FetchedOffset]| offsets[0].offset;
    Ok(found.into_iter().map(|(topic, offsets)| (topic, offset(&offsets))).collect())
}

fn join_request(group_id: &str) -> JoinRequest {
    JoinRequest {
        group_id: group_id.into(),
        member_id: String::new(),
        group_instance_id: None,
        client_id: "c".into(),
        client_host: "/127.0.0.1".into(),
        protocol_type: "consumer".into(),
        protocols: vec![Protocol { name: "range".into(), metadata: vec![] }],
        session_timeout_ms: 10_000,
        rebalance_timeout_ms: 60_000,
        requires_known_member_id: false,
        supports_skipping_assignment: false,
        fresh_id: 7,
    }
}

#[test]
fn what_is_committed_is_read_again_by_the_next_start() {
    let data_dir = tempfile::tempdir().unwrap();
    with_topics(&data_dir, async |fixture, thread| {
        for offset in 0..100 {
            assert!(commit(fixture, thread, "g", "t", offset).await.is_ok());
        }
        commit(fixture, thread, "h", "t", 7).await.unwrap();
        assert_eq!(committed(fixture, thread, "g").await, Ok(vec![("t".into(), 99)]));
    });
    with_topics(&data_dir, async |fixture, thread| {
        assert_eq!(committed(fixture, thread, "g").await, Ok(vec![("t".into(), 99)]));
        assert_eq!(committed(fixture, thread, "h").await, Ok(vec![("t".into(), 7)]));
        let listed = fixture.group_coordinator.look_everywhere(thread, |groups| groups.list(&[], &[])).await.unwrap();
        let ids: Vec<String> = listed.into_iter().flatten().map(|group| group.group_id).collect();
        assert_eq!(ids, ["g", "h"]);
    });
}

#[test]
fn an_answer_waits_until_what_it_says_is_committed() {
    let data_dir = tempfile::tempdir().unwrap();
    with_topics(&data_dir, async |fixture, thread| {
        commit(fixture, thread, "g", "t", 1).await.unwrap();
        let topic = fixture.metadata.image().topic(OFFSETS.name).unwrap().id;
        let partition = LogId { topic, partition: partition_of("g", 50) };
        let partition = fixture.partitions.partition(partition).unwrap();
        let mut asked = Box::pin(commit(fixture, thread, "g", "t", 2));
        // Polled once: appended, and nobody has committed yet.
        assert!(
            std::future::poll_fn(|context| std::task::Poll::Ready(asked.as_mut().poll(context))).await.is_pending()
        );
        assert_eq!((partition.log.log_end_offset(), partition.high_watermark()), (2, 1));
        asked.await.unwrap();
        assert_eq!(partition.high_watermark(), 2);
    });
}

#[test]
fn offsets_of_a_deleted_topic_are_forgotten() {
    let data_dir = tempfile::tempdir().unwrap();
    with_topics(&data_dir, async |fixture, thread| {
        commit(fixture, thread, "g", "t", 1).await.unwrap();
        // One that has offsets committed for itself.
        commit(fixture, thread, "g", OFFSETS.name, 1).await.unwrap();
        let image = fixture.metadata.image();
        let mut topic = (**image.topic(OFFSETS.name).unwrap()).clone();
        topic.name = "t".into();
        fixture.group_coordinator.on_topic_deleted(&image, &topic);
        while committed(fixture, thread, "g").await.unwrap().len() > 1 {
            tokio::task::yield_now().await;
        }
        assert_eq!(committed(fixture, thread, "g").await, Ok(vec![(OFFSETS.name.into(), 1)]));
    });
}

#[test]
fn what_is_committed_for_a_topic_that_follows_a_deleted_one_is_kept() {
    let data_dir = tempfile::tempdir().unwrap();
    with_topics(&data_dir, async |fixture, thread| {
        let groups = ["g", "h"];
        for group in groups {
            commit(fixture, thread, group, "t", 1).await.unwrap();
        }
        let image = fixture.metadata.image();
        fixture.group_coordinator.on_topic_deleted(&image, image.topic("t").unwrap());
        commit(fixture, thread, "g", "t", 2).await.unwrap();
        while !committed(fixture, thread, "h").await.unwrap().is_empty() {
            tokio::task::yield_now().await;
        }
        assert_eq!(committed(fixture, thread, "g").await, Ok(vec![("t".into(), 2)]));
    });
}

/// Deleted while nobody could tell the groups.
#[test]
fn offsets_of_topics_that_are_not_there_are_forgotten_when_they_are_read() {
    let data_dir = tempfile::tempdir().unwrap();
    with_topics(&data_dir, async |fixture, thread| {
        commit(fixture, thread, "g", "t", 1).await.unwrap();
        commit(fixture, thread, "g", "gone", 1).await.unwrap();
    });
    with_topics(&data_dir, async |fixture, thread| assert_eq!(committed(fixture, thread, "g").await, Ok(vec![("t".into(), 1)])));
}

/// Nobody led the groups while the topic was deleted and made again, so nobody heard of it.
#[test]
fn what_was_committed_for_a_topic_does_not_count_for_a_later_one_of_its_name() {
    let data_dir = tempfile::tempdir().unwrap();
    with_topics(&data_dir, async |fixture, thread| {
        commit(fixture, thread, "g", "t", 5000).await.unwrap();
        commit(fixture, thread, "g", OFFSETS.name, 7).await.unwrap();
        let (partition, own_id) = (home(fixture, "g"), fixture.config.node_id);
        lead_anew(fixture, &partition, own_id + 1);
        let metadata = &fixture.metadata;
        let gone = metadata.submit(thread, |controller| controller.delete_topics(&[TopicKey::Name("t".into())])).await.unwrap();
        assert!(gone[0].is_ok());
        for _ in 0..100 {
            tokio::task::yield_now().await;
        }
        create_topic(&fixture.metadata, thread, "t", 1).await;
        lead_anew(fixture, &partition, own_id);
        assert_eq!(committed(fixture, thread, "g").await, Ok(vec![(OFFSETS.name.into(), 7)]));
        commit(fixture, thread, "g", "t", 3).await.unwrap();
        lead_anew(fixture, &partition, own_id);
        assert_eq!(committed(fixture, thread, "g").await, Ok(vec![(OFFSETS.name.into(), 7), ("t".into(), 3)]));
    });
}

#[test]
fn who_waits_is_told_when_the_partition_goes() {
    let data_dir = tempfile::tempdir().unwrap();
    with_topics(&data_dir, async |fixture, thread| {
        // Its groups are read.
        assert_eq!(committed(fixture, thread, "g").await, Ok(vec![]));
        let coordinator = &fixture.group_coordinator;
        let joining =
            coordinator.ask(thread, "g", |groups, ticket, now| groups.on_join(ticket, join_request("g"), now));
        let mut joining = Box::pin(joining);
        assert!(
            std::future::poll_fn(|context| std::task::Poll::Ready(joining.as_mut().poll(context))).await.is_pending()
        );
        let image = fixture.metadata.image();
        coordinator.on_topic_deleted(&image, image.topic(OFFSETS.name).unwrap());
        let Ok(Reply::Join(reply)) = joining.await else { panic!("a join is answered") };
        assert_eq!(reply.error, Some(chronik_state::group::GroupError::NotCoordinator));
    });
}

#[test]
fn a_partition_that_is_led_anew_is_read_anew() {
    let data_dir = tempfile::tempdir().unwrap();
    with_topics(&data_dir, async |fixture, thread| {
        commit(fixture, thread, "g", "t", 1).await.unwrap();
        let coordinator = &fixture.group_coordinator;
        let joining =
            coordinator.ask(thread, "g", |groups, ticket, now| groups.on_join(ticket, join_request("g"), now));
        let mut joining = Box::pin(joining);
        assert!(
            std::future::poll_fn(|context| std::task::Poll::Ready(joining.as_mut().poll(context))).await.is_pending()
        );
        let image = fixture.metadata.image();
        let topic = image.topic(OFFSETS.name).unwrap().id;
        let former = fixture.partitions.partition(LogId { topic, partition: partition_of("g", 50) }).unwrap();
        let agreed = AgreedPartition::of(image.partition(topic, former.id.partition).unwrap(), &image);
        let agreed = AgreedPartition { leader_epoch: 7, ..agreed };
        let broker_id = fixture.config.node_id;
        former.assign(Assignment { broker_id, broker_epoch: 1, leader: broker_id, agreed, unclean_epoch: i32::MAX, cut: None, queue: fixture.replication.queue() });
        assert_eq!(committed(fixture, thread, "g").await, Ok(vec![("t".into(), 1)]));
        let Ok(Reply::Join(reply)) = joining.await else { panic!("a join is answered") };
        assert_eq!(reply.error, Some(chronik_state::group::GroupError::NotCoordinator));
    });
}

/// The partition that the group lives on.
fn home(fixture: &CoordinatorFixture, group_id: &str) -> Arc<Partition> {
    let topic = fixture.metadata.image().topic(OFFSETS.name).unwrap().id;
    fixture.partitions.partition(LogId { topic, partition: partition_of(group_id, 50) }).unwrap()
}

/// Somebody leads the partition in a further epoch.
fn lead_anew(fixture: &CoordinatorFixture, partition: &Arc<Partition>, leader: i32) {
    let image = fixture.metadata.image();
    let agreed = AgreedPartition::of(image.partition(partition.id.topic, partition.id.partition).unwrap(), &image);
    let leader_epoch = partition.leader_epoch() + 1;
    let agreed = AgreedPartition { leader_epoch, ..agreed };
    let broker_id = fixture.config.node_id;
    partition.assign(Assignment { broker_id, broker_epoch: 1, leader, agreed, unclean_epoch: i32::MAX, cut: None, queue: fixture.replication.queue() });
}

#[test]
fn what_an_earlier_leadership_decides_is_not_written_in_a_later_one() {
    let data_dir = tempfile::tempdir().unwrap();
    with_topics(&data_dir, async |fixture, thread| {
        commit(fixture, thread, "g", "t", 1).await.unwrap();
        let partition = home(fixture, "g");
        let shard = fixture.group_coordinator.new_shard(Arc::clone(&partition), partition.epoch_as_leader().unwrap());
        shard.load(thread, || 0).await.unwrap();
        lead_anew(fixture, &partition, fixture.config.node_id);
        let end_offset = partition.log.log_end_offset();
        let told = shard.ask(thread, 0, |groups, ticket| groups.on_commit(ticket, &commit_request("g", "t", 2), 0));
        let Reply::Commit(outcomes) = told.unwrap().await.unwrap().reply else { panic!("a commit is answered") };
        assert!(format!("{outcomes:?}").contains("NotCoordinator"), "{outcomes:?}");
        assert_eq!(partition.log.log_end_offset(), end_offset);
    });
}

#[test]
fn a_commit_is_taken_though_more_replicas_are_asked_for_than_there_are() {
    let data_dir = tempfile::tempdir().unwrap();
    with_topics(&data_dir, async |fixture, thread| {
        commit(fixture, thread, "g", "t", 1).await.unwrap();
        let topic = ConfigResource { kind: ConfigResourceKind::Topic, name: OFFSETS.name.into() };
        let change = ConfigChange { name: "min.insync.replicas".into(), operation: ConfigOperation::Set, value: Some("2".into()) };
        let changes = ResourceChanges { resource: topic, changes: vec![change] };
        let command = IncrementalAlterConfigs { resources: vec![changes], validate_only: false };
        let altered = fixture.metadata.submit_at(thread, |controller, offset| controller.incremental_alter_configs(&command, offset)).await;
        assert_eq!(altered.unwrap(), [Ok(())]);
        commit(fixture, thread, "g", "t", 2).await.unwrap();
        assert_eq!(committed(fixture, thread, "g").await, Ok(vec![("t".into(), 2)]));
    });
}

#[test]
fn who_waits_is_told_when_another_node_leads() {
    let data_dir = tempfile::tempdir().unwrap();
    with_topics(&data_dir, async |fixture, thread| {
        // Its groups are read.
        assert_eq!(committed(fixture, thread, "g").await, Ok(vec![]));
        let coordinator = &fixture.group_coordinator;
        let joining =
            coordinator.ask(thread, "g", |groups, ticket, now| groups.on_join(ticket, join_request("g"), now));
        let mut joining = Box::pin(joining);
        assert!(
            std::future::poll_fn(|context| std::task::Poll::Ready(joining.as_mut().poll(context))).await.is_pending()
        );
        let partition = home(fixture, "g");
        // It goes on leading: nobody is told anything.
        coordinator.on_role(partition.id);
        assert!(
            std::future::poll_fn(|context| std::task::Poll::Ready(joining.as_mut().poll(context))).await.is_pending()
        );
        lead_anew(fixture, &partition, fixture.config.node_id + 1);
        coordinator.on_role(partition.id);
        // At once, not when the rebalance would have come to its end.
        let told = std::future::poll_fn(|context| std::task::Poll::Ready(joining.as_mut().poll(context))).await;
        let std::task::Poll::Ready(Ok(Reply::Join(reply))) = told else { panic!("{told:?}") };
        assert_eq!(reply.error, Some(chronik_state::group::GroupError::NotCoordinator));
        assert_eq!(committed(fixture, thread, "g").await, Err(ErrorCode::NotCoordinator));
    });
}

#[test]
fn a_group_that_is_being_read_says_so() {
    let data_dir = tempfile::tempdir().unwrap();
    with_topics(&data_dir, async |fixture, thread| commit(fixture, thread, "g", "t", 1).await.map(drop).unwrap());
    with_topics(&data_dir, async |fixture, thread| {
        let mut first = Box::pin(committed(fixture, thread, "g"));
        let polled = std::future::poll_fn(|context| std::task::Poll::Ready(first.as_mut().poll(context))).await;
        assert!(polled.is_pending());
        assert_eq!(committed(fixture, thread, "g").await, Err(ErrorCode::CoordinatorLoadInProgress));
        // Whoever began to read it goes away: it is read on.
        drop(first);
        assert_eq!(committed(fixture, thread, "g").await, Err(ErrorCode::CoordinatorLoadInProgress));
        let found = loop {
            match committed(fixture, thread, "g").await {
                Err(ErrorCode::CoordinatorLoadInProgress) => tokio::task::yield_now().await,
                found => break found,
            }
        };
        assert_eq!(found, Ok(vec![("t".into(), 1)]));
    });
}

#[test]
fn whoever_looks_leaves_the_deadlines_for_the_time_keeper_to_see() {
    let data_dir = tempfile::tempdir().unwrap();
    with_topics(&data_dir, async |fixture, thread| {
        let partition = home(fixture, "g");
        let shard = fixture.group_coordinator.new_shard(Arc::clone(&partition), partition.epoch_as_leader().unwrap());
        shard.load(thread, || 0).await.unwrap();
        let joined = shard.ask(thread, 0, |groups, ticket| groups.on_join(ticket, join_request("g"), 0));
        assert!(joined.is_ok() && shard.next_deadline() < i64::MAX);
        // On another thread: the keeper may look at this very moment, and would sleep for ever.
        let seen = shard.look(|_| shard.next_deadline());
        assert_eq!(seen.ok().map(|(deadline, _)| deadline), Some(shard.next_deadline()));
    });
}

#[test]
fn a_machine_that_panics_is_read_again_from_its_log() {
    let data_dir = tempfile::tempdir().unwrap();
    with_topics(&data_dir, async |fixture, thread| {
        commit(fixture, thread, "g", "t", 1).await.unwrap();
        let (groups, context) = (Arc::clone(&fixture.group_coordinator), thread.clone());
        let panicking = tokio::task::spawn_local(async move {
            let asked = groups.ask(&context, "g", |_, _, _| panic!("a bug, for the sake of this test"));
            asked.await.map(drop)
        });
        assert!(panicking.await.unwrap_err().is_panic());
        assert_eq!(committed(fixture, thread, "g").await, Ok(vec![("t".into(), 1)]));
    });
}
