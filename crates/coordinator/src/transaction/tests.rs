//! The transaction coordinator on the partitions of a single node.

use chronik_controller::testing::create_topic;
use chronik_state::transaction::{InitRequest, Producer};
use chronik_wire::ErrorCode;

use crate::internal_topic::TRANSACTIONS;
use crate::testing::{CoordinatorFixture, on_coordinators};
use crate::thread::ThreadContext;

async fn init_producer(fixture: &CoordinatorFixture, thread: &ThreadContext) -> Producer {
    fixture.internal_topics.ensure(thread, &TRANSACTIONS).await.unwrap();
    let request = |unused_producer_id| InitRequest {
        transactional_id: "x".into(),
        timeout_ms: 60_000,
        expected: None,
        unused_producer_id,
    };
    let coordinator = &fixture.transaction_coordinator;
    coordinator
        .submit(thread, "x", &|transactions, ticket, now, id| transactions.on_init(ticket, &request(id), now))
        .await
        .unwrap()
}

#[test]
fn the_partitions_of_a_transaction_are_verified_after_a_restart() {
    let (data_dir, mut producer) = (tempfile::tempdir().unwrap(), Producer::NONE);
    on_coordinators(data_dir.path(), async |fixture, thread| {
        create_topic(&fixture.metadata, thread, "t", 2).await;
        producer = init_producer(fixture, thread).await;
        let added = fixture.transaction_coordinator.add_partitions(thread, "x", producer, &[("t", 0)], false).await;
        assert_eq!(added, [ErrorCode::None]);
    });
    on_coordinators(data_dir.path(), async |fixture, thread| {
        let (coordinator, partitions) = (&fixture.transaction_coordinator, [("t".into(), 0), ("t".into(), 1)]);
        let verified = coordinator.add_or_verify(thread, "x", producer.id, producer.epoch, &partitions, true).await;
        assert_eq!(verified, [ErrorCode::None, ErrorCode::TransactionAbortable]);
    });
}

#[test]
fn a_new_producer_fences_the_earlier_one() {
    let data_dir = tempfile::tempdir().unwrap();
    on_coordinators(data_dir.path(), async |fixture, thread| {
        create_topic(&fixture.metadata, thread, "t", 1).await;
        let earlier = init_producer(fixture, thread).await;
        assert_eq!(init_producer(fixture, thread).await, Producer { epoch: earlier.epoch + 1, ..earlier });
        let added = fixture.transaction_coordinator.add_partitions(thread, "x", earlier, &[("t", 0)], false).await;
        assert_eq!(added, [ErrorCode::ProducerFenced]);
    });
}
