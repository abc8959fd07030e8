//! Two and three whole nodes that replicate over real sockets, as Kafka clients see them. The controller is a function call.

mod cluster;
mod cold;
mod damage;
mod leading;
mod reading;
mod slow_disk;

use std::sync::Arc;
use std::time::Duration;

use chronik_controller::control::look_for_what_was_missed;
use chronik_wire::ErrorCode;

use cluster::{ALL, Clients, Cluster, Produce};

fn code(error: ErrorCode) -> i16 {
    error.code()
}

/// As if the event that told it had been lost.
#[test]
fn a_node_that_does_not_know_where_another_is_looks_again() {
    let mut cluster = Cluster::of(2);
    let log = cluster.create("t", &[1, 2], &[("min.insync.replicas", "2")]);
    assert_eq!(cluster.produce(1, log, ALL).error_code, 0);
    let node = Arc::clone(cluster.node(1));
    node.replica.replication.forget_peers();
    let impatient = Produce { timeout_ms: 200, ..ALL };
    // It may have been sent before the connection was closed.
    cluster.wait("nobody is fed any more", |cluster| {
        cluster.produce(1, log, impatient).error_code == code(ErrorCode::RequestTimedOut)
    });
    chronik_runtime::thread::event_loop().unwrap().block_on(async {
        let looking = look_for_what_was_missed(
            &node.controller.metadata,
            Duration::from_millis(10),
            || {},
            |image| node.replica.replication.check_brokers(1, image),
        );
        assert!(
            tokio::time::timeout(Duration::from_millis(100), looking).await.is_err(),
            "it looks for as long as the node runs"
        );
    });
    cluster.wait("the follower has everything", |cluster| {
        let (end, high_watermark) = cluster.ends(1, log);
        end == high_watermark && cluster.ends(2, log).0 == end
    });
}
