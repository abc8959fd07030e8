//! Partitions that go to other nodes (KIP-455).

use std::time::Duration;

use chronik_state::ids::{BrokerId, LogId};

use super::node::Cluster;
use crate::testing::cluster::{ALL, ONE, Produce};

fn is_on(cluster: &Cluster, log: LogId, replicas: &[BrokerId]) -> bool {
    let partition = cluster.image().partition(log.topic, 0).unwrap();
    partition.moving.is_none() && partition.replicas[..] == *replicas
}

/// From a single copy to two, and on to the other one; then back, to a node that has deleted what it had.
#[test]
fn a_single_copy_moves_on() {
    let mut cluster = Cluster::of(2);
    let log = cluster.create("t", &[1], &[]);
    for _ in 0..3 {
        cluster.produce(1, log, ALL).unwrap();
    }
    cluster.reassign("t", &[1, 2]);
    cluster.wait("there are two copies", |cluster| is_on(cluster, log, &[1, 2]) && cluster.ends(2, log) == (3, 3));
    cluster.produce(1, log, ALL).unwrap();

    cluster.reassign("t", &[2]);
    assert!(is_on(&cluster, log, &[2]), "who is to have it has it");
    assert!(cluster.node(1).partitions.partition(log).is_none() && cluster.node(1).storage.log(log).is_none());
    cluster.produce(2, log, ALL).unwrap();

    cluster.reassign("t", &[1, 2]);
    cluster.wait("there are two copies again", |cluster| is_on(cluster, log, &[1, 2]) && cluster.ends(1, log) == (5, 5));
    assert_eq!(cluster.bytes(1, log), cluster.bytes(2, log));
}

/// What a replica was being sent when it went is never confirmed, and must not count as on its way for ever: the connection has room for so much.
#[test]
fn what_went_to_replicas_that_are_gone_takes_no_room() {
    let mut cluster = Cluster::of(2);
    let large = Produce { bytes: 1_000_000, ..ONE };
    for round in 0..17 {
        let name = format!("t{round}");
        let log = cluster.create(&name, &[1, 2], &[]);
        cluster.produce(1, log, ALL).unwrap();
        cluster.proxy(2).hold_there(true);
        for _ in 0..5 {
            cluster.produce(1, log, large).unwrap();
        }
        // As much as the connection takes is on its way by then.
        std::thread::sleep(Duration::from_millis(100));
        cluster.reassign(&name, &[1]);
        cluster.proxy(2).hold_there(false);
    }
    let log = cluster.create("last", &[1, 2], &[("min.insync.replicas", "2")]);
    cluster.produce(1, log, Produce { timeout_ms: 5000, ..ALL }).unwrap();
}
