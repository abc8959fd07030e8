//! The goals of a rebalance, for many shapes of cluster.

use std::collections::BTreeSet;

use chronik_state::metadata::members::{Command, plan};
use chronik_state::metadata::record::{RebalanceRecord, Record};

use crate::cluster::{Cluster, remove, spread};

const GIB: u64 = 1 << 30;
const TOPICS: [&[i32]; 7] = [&[1], &[12], &[50, 6], &[7, 7, 7, 7], &[1; 30], &[2, 3, 5, 8, 13, 21], &[300]];

fn shapes() -> impl Iterator<Item = (String, i32, Cluster)> {
    let counts = (3..=7).flat_map(|nodes| (1..=3).map(move |copies| (nodes, copies)));
    counts.flat_map(|(nodes, copies)| {
        TOPICS.into_iter().map(move |topics| {
            let mut cluster = Cluster::new(nodes, 0);
            topics.iter().for_each(|partitions| cluster.create(*partitions, copies, |_| GIB));
            (format!("{nodes} nodes, {copies} copies, topics {topics:?}"), nodes, cluster)
        })
    })
}

fn assert_even(cluster: &mut Cluster, shape: &str) {
    assert!(cluster.is_at_rest(), "{shape}");
    assert!(spread(&cluster.replicas()) <= 1, "{shape}: replicas {:?}", cluster.replicas());
    // The leaders of each topic come first, which can keep one node a leadership above the mean and one below.
    assert!(spread(&cluster.leaders()) <= 2, "{shape}: leaders {:?}", cluster.leaders());
    for topic in cluster.image().topics() {
        assert!(spread(&cluster.weigh(|log| u64::from(log.topic == topic.id))) <= 1, "{shape}: {}", topic.name);
    }
    let mut image = cluster.image().clone();
    image.apply(&Record::Rebalance(RebalanceRecord { is_active: true, ..image.rebalance() }));
    assert_eq!(plan(&image, &cluster.sizes).moves, [], "{shape}: a second rebalance");
    // An operator's rebalance has a further goal, the successors.
    let replicas = cluster.replicas();
    cluster.command(Command::Rebalance { copies: 0 }).unwrap();
    cluster.settle();
    assert_eq!(cluster.replicas(), replicas, "{shape}");
    assert_eq!(cluster.command(Command::Rebalance { copies: 0 }).unwrap().moves, [], "{shape}: a second request");
}

#[test]
fn new_nodes_get_their_share_and_nothing_else_is_copied() {
    for added in [1, 2] {
        for (shape, nodes, mut cluster) in shapes() {
            cluster.command(Command::Rebalance { copies: 0 }).unwrap();
            cluster.settle();
            cluster.copied = 0;
            (1..=added).for_each(|more| cluster.add(nodes + more));
            cluster.settle();
            let share: u64 = cluster.replicas()[nodes as usize..].iter().sum();
            assert_eq!(cluster.copied as u64, share, "{shape}, {added} added");
            assert_even(&mut cluster, &shape);
        }
    }
}

#[test]
fn a_removal_copies_little_more_than_the_node_held() {
    let (mut held, mut copied) = (0, 0);
    for (shape, _, mut cluster) in shapes().filter(|(_, nodes, _)| *nodes > 3) {
        cluster.command(Command::Rebalance { copies: 0 }).unwrap();
        cluster.settle();
        let before = cluster.replicas();
        cluster.copied = 0;
        cluster.command(remove(2)).unwrap();
        cluster.settle();
        assert_eq!(cluster.replicas().iter().sum::<u64>(), before.iter().sum(), "{shape}");
        (held, copied) = (held + before[1], copied + cluster.copied as u64);
        assert_even(&mut cluster, &shape);
    }
    assert!(copied <= held + held / 20, "{copied} replicas were copied for {held}");
}

#[test]
fn replicas_of_a_partition_stay_in_different_racks() {
    let mut cluster = Cluster::new(3, 3);
    cluster.create(24, 3, |partition| partition as u64 * GIB);
    let check = |cluster: &mut Cluster, replicas: &[u64]| {
        cluster.settle();
        assert_eq!(cluster.replicas(), replicas);
        for (_, replicas) in cluster.assignment() {
            assert_eq!(replicas.iter().map(|id| id % 3).collect::<BTreeSet<_>>().len(), 3, "{replicas:?}");
        }
    };
    cluster.add(4);
    check(&mut cluster, &[12, 24, 24, 12]);
    cluster.add(5);
    cluster.command(remove(1)).unwrap();
    check(&mut cluster, &[12, 24, 24, 12]);
    // A rack is lost, and comes back.
    cluster.command(remove(3)).unwrap();
    cluster.settle();
    cluster.add(6);
    check(&mut cluster, &[12, 24, 12, 24]);
}

#[test]
fn disks_are_evened_out_where_the_counts_are_even_already() {
    for topics in [1, 40] {
        let mut cluster = Cluster::new(4, 0);
        for topic in 0..topics {
            cluster.create(40 / topics, 1, |partition| if (topic + partition) % 4 == 0 { 10 * GIB } else { GIB });
        }
        let plan = cluster.command(Command::Rebalance { copies: 0 }).unwrap();
        cluster.settle();
        let bytes = cluster.weigh(|log| cluster.sizes.partition_bytes[&log] / GIB);
        assert_eq!((spread(&bytes), cluster.replicas()), (9, vec![10; 4]), "{bytes:?}");
        assert!(plan.bytes() <= 80 * GIB, "{} GiB; 77 are needed", plan.bytes() / GIB);
    }
}

#[test]
fn a_plan_does_not_add_up_the_disks_of_a_node() {
    let mut cluster = Cluster::new(3, 0);
    cluster.create(12, 3, |_| 2 * GIB);
    cluster.sizes.free_bytes.insert(4, vec![3 * GIB, 3 * GIB, 5 * GIB]);
    cluster.add(4);
    cluster.settle();
    assert_eq!(cluster.replicas()[3], 4);
}

#[test]
fn a_full_disk_gets_nothing_and_a_removal_without_room_is_refused() {
    let mut cluster = Cluster::new(3, 0);
    cluster.create(12, 3, |_| GIB);
    cluster.sizes.free_bytes.insert(4, vec![2 * GIB + 1]);
    cluster.add(4);
    cluster.settle();
    assert_eq!(cluster.replicas()[3], 2);
    cluster.sizes.free_bytes.insert(4, vec![1]);
    let refusal = cluster.command(remove(1)).unwrap_err();
    assert!(refusal.why.starts_with("10 replicas with 10 GiB"), "{refusal}");
    assert!(cluster.is_at_rest());
}

#[test]
fn a_node_receives_one_large_replica_at_a_time() {
    let mut cluster = Cluster::new(3, 0);
    cluster.create(12, 3, |_| GIB);
    cluster.add(4);
    (0..20).for_each(|_| cluster.step());
    assert_eq!(cluster.replicas()[3], 1);
}
