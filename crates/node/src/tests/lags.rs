//! The lag of groups in the metrics of a whole node.

use chronik_controller::testing::create_topic;
use chronik_coordinator::internal_topic::OFFSETS;
use chronik_coordinator::testing::commit_offset;
use chronik_log::records::BatchBuilder;
use chronik_runtime::clock::now_ms;
use chronik_state::ids::LogId;

use crate::metrics;
use crate::testing::on_node;

#[test]
fn lag_is_told_before_a_client_asks_and_only_of_records_that_are_there() {
    let data_dir = tempfile::tempdir().unwrap();
    on_node(&data_dir, async |node, reactor| {
        node.coordinator.internal_topics.ensure(reactor, &OFFSETS).await.unwrap();
        let topic = create_topic(&node.controller.metadata, reactor, "t", 1).await;
        let partition = node.replica.partitions.partition(LogId { topic, partition: 0 }).unwrap();
        let mut batch = BatchBuilder::new();
        (0..5).for_each(|_| batch.record(now_ms(), None, Some(b"x"), &[]));
        let taken = partition
            .append_internal(batch.build().as_valid(), now_ms(), false, partition.epoch_as_leader().unwrap())
            .unwrap();
        reactor.until(taken.position).await.unwrap();
        commit_offset(&node.coordinator.group_coordinator, reactor, "g", "t", 2).await.unwrap();
    });
    on_node(&data_dir, async |node, reactor| {
        let lag = async || {
            let text = metrics::scrape(&node.observed.exporter, false, None).await;
            let line = text.lines().find_map(|line| {
                line.strip_prefix("chronik_group_lag_records{group=\"g\",topic=\"t\",partition=\"0\"} ")
            });
            line.map(str::to_owned)
        };
        assert_eq!(lag().await, None, "nothing was read yet");
        assert!(node.coordinator.group_coordinator.load_all(reactor).await);
        assert_eq!(lag().await.as_deref(), Some("3"));
        let topic = node.controller.metadata.image().topic("t").unwrap().id;
        let partition = node.replica.partitions.partition(LogId { topic, partition: 0 }).unwrap();
        for (log_start_offset, left) in [(4, "1"), (5, "0")] {
            partition.log.advance_log_start(log_start_offset).unwrap();
            assert_eq!(lag().await.as_deref(), Some(left), "the log begins at {log_start_offset}");
        }
        for (offset, unknown) in [(5, 0), (6, 1)] {
            commit_offset(&node.coordinator.group_coordinator, reactor, "g", "t", offset).await.unwrap();
            let text = metrics::scrape(&node.observed.exporter, false, None).await;
            let line = format!("chronik_group_lag_unknown_partitions{{group=\"g\"}} {unknown}");
            assert!(text.lines().any(|found| found == line), "the group is at {offset} of 5");
        }
    });
}
