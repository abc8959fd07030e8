//! Idle replicas get no ticks, and miss none that they need.

use chronik_runtime::clock::now_ms;
use chronik_state::ids::{BrokerId, LogId};

use super::node::Cluster;
use crate::testing::cluster::{ALL, ONE, PATIENCE};

fn settle(cluster: &mut Cluster, log: LogId, nodes: &[BrokerId]) {
    cluster.wait("no replica awaits a tick", |cluster| {
        cluster.in_sync(log) == nodes && nodes.iter().all(|id| !cluster.partition(*id, log).awaits_tick())
    });
}

#[test]
fn a_follower_that_stalls_after_an_idle_time_leaves_the_set_and_returns() {
    let mut cluster = Cluster::of(2);
    let log = cluster.create("t", &[1, 2], &[]);
    cluster.produce(1, log, ALL).unwrap();
    settle(&mut cluster, log, &[1, 2]);
    cluster.proxy(2).hold_there(true);
    cluster.produce(1, log, ONE).unwrap();
    cluster.wait("it leaves", |cluster| cluster.in_sync(log) == [1]);
    cluster.proxy(2).hold_there(false);
    settle(&mut cluster, log, &[1, 2]);
    cluster.kill(2);
    settle(&mut cluster, log, &[1]);
}

#[test]
fn retention_of_an_idle_partition_reaches_the_follower() {
    let mut cluster = Cluster::of(2);
    let log = cluster.create("t", &[1, 2], &[("retention.ms", "3600000")]);
    cluster.produce(1, log, ALL).unwrap();
    settle(&mut cluster, log, &[1, 2]);
    cluster.node(1).storage.upkeep(now_ms(), true).unwrap();
    cluster.node(1).log_maintenance.apply_retention(now_ms() + 7_200_000).unwrap();
    assert_eq!(cluster.partition(1, log).log.log_start_offset(), 1);
    cluster.wait("the start moves", |cluster| cluster.partition(2, log).log.log_start_offset() == 1);
}

#[test]
fn the_periodic_check_of_the_brokers_visits_no_replica() {
    let mut cluster = Cluster::of(2);
    let log = cluster.create("t", &[1, 2], &[]);
    let (partition, replication, image) =
        (cluster.partition(1, log), cluster.node(1).replication.clone(), cluster.image().clone());
    let _role = partition.hold_role();
    let (done, is_done) = std::sync::mpsc::channel();
    std::thread::spawn(move || {
        replication.check_brokers(1, &image);
        done.send(())
    });
    is_done.recv_timeout(PATIENCE).expect("the check does not wait for the role");
}
