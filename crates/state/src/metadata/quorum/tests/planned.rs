//! The metadata's part in rolling restarts and planned handovers.

use super::*;
use crate::metadata::Reassignment;
use crate::metadata::handover::Handover;
use crate::metadata::record::{BrokerRecord, Endpoint};

fn reassign(cluster: &Cluster, replicas: &[BrokerId]) -> Vec<Record> {
    let wanted =
        Reassignment { topic: "t".into(), partition: 0, replicas: Some(replicas.into()), may_change_count: true };
    cluster.controller.reassign_partitions(&[wanted]).records
}

#[test]
fn only_changes_that_replace_the_leader_are_handovers() {
    let mut cluster = Cluster::of(3);
    let record = Partition { quorum: Quorum::default(), ..cluster.partition().clone() }.to_record(LOG.topic, 0);
    cluster.apply([Record::Partition(record)].into());
    let handovers = |replicas| {
        let mut moving = cluster.controller.clone();
        reassign(&cluster, replicas).iter().for_each(|record| moving.apply(record));
        let ended = moving.end_verified_moves(moving.image().awaited_verifications());
        Vec::from_iter(moving.image().handovers(&ended.records))
    };
    assert_eq!(handovers(&[2, 3]), [Handover { leader: 1, log: LOG, leader_epoch: 0 }]);
    assert_eq!(handovers(&[2, 1]), []);
}

#[test]
fn a_node_is_not_ready_while_it_catches_up() {
    let mut cluster = Cluster::of(3);
    let holds = |cluster: &Cluster, id| {
        let behind = cluster.controller.image().catch_up(id);
        behind.map(|behind| [false, true].map(|was_in_sync| behind.prevents_readiness(was_in_sync)))
    };
    cluster.start(3, Restart::Clean);
    assert_eq!((holds(&cluster, 2), holds(&cluster, 3)), (None, Some([true, true])));
    let other = Partition { leader: 3, in_sync: [3].into(), ..cluster.partition().clone() };
    cluster.apply([Record::Partition(other.to_record(LOG.topic, 1))].into());
    assert_eq!(holds(&cluster, 3), Some([true, false]), "all nodes are behind");
    let moved = reassign(cluster.start(4, Restart::Clean), &[1, 2, 4]);
    assert_eq!(holds(cluster.apply(moved), 4), None, "a move adds this replica");
}

#[test]
fn advice_for_a_waiting_node_names_the_other_nodes_with_the_running_ones_first() {
    let mut cluster = Cluster::of(3);
    for (id, host) in [(1, "a"), (2, "b"), (3, "::1")] {
        let endpoints =
            [Endpoint { name: "PLAINTEXT".into(), host: host.into(), port: 9092, security_protocol: 0 }].into();
        let broker = BrokerRecord { endpoints, ..BrokerRecord::clone(cluster.controller.image().broker(id).unwrap()) };
        cluster.apply([Record::Broker(broker)].into());
    }
    assert_eq!(cluster.fence(2).controller.image().bootstrap_option(1), " -b '[::1]:9092',b:9092");
}
