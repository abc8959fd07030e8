//! The leaderships of a failed node go to many others.

use std::collections::BTreeSet;

use chronik_state::metadata::Reassignment;
use chronik_state::metadata::members::Command;

use crate::cluster::{Cluster, spread};

const GIB: u64 = 1 << 30;

/// Returns the most leaderships that one node gets when any other one fails.
fn most_inherited(cluster: &Cluster) -> u64 {
    let of_failed = cluster.image().brokers().flat_map(|failed| {
        let mut image = cluster.image().clone();
        cluster.controller.fence_broker(failed.id, failed.epoch).records.iter().for_each(|record| image.apply(record));
        assert_eq!(image.leaderless().count(), 0);
        let led = move |id| image.partitions().filter(|(_, partition)| partition.leader == id).count() as u64;
        (1..).zip(cluster.leaders()).map(move |(id, before)| led(id).saturating_sub(before))
    });
    of_failed.max().unwrap()
}

/// Gives each node 40 leaderships, in topics of this size.
fn fill(mut cluster: Cluster, partitions: i32, copies: i16) -> Cluster {
    for _ in 0..cluster.image().brokers().count() as i32 * 40 / partitions {
        cluster.create(partitions, copies, |partition| (1 + partition as u64 % 2) * GIB);
    }
    cluster
}

/// Puts the followers on the nodes after their leader, as versions before 0.13 did.
fn follow_neighbours(cluster: &mut Cluster) {
    let (image, nodes) = (cluster.image().clone(), cluster.image().brokers().count() as i32);
    let moves = image.partitions().map(|(log, held)| Reassignment {
        topic: image.topic_by_id(log.topic).unwrap().name.clone(),
        partition: log.partition,
        replicas: Some((0..held.replicas.len() as i32).map(|step| (held.leader + step - 1) % nodes + 1).collect()),
        may_change_count: false,
    });
    cluster.decide(|controller| controller.reassign_partitions(&moves.collect::<Vec<_>>()));
    cluster.settle();
    cluster.copied = 0;
    assert_eq!(most_inherited(cluster), 40);
}

#[test]
fn new_topics_give_each_other_node_an_even_share() {
    for (nodes, racks, share) in [(3, 0, 20), (9, 0, 5), (9, 1, 5), (9, 3, 7), (30, 0, 2)] {
        for partitions in [1, nodes, 4 * nodes, 40 * nodes] {
            let cluster = fill(Cluster::new(nodes, racks), partitions, 3);
            let found = (most_inherited(&cluster), spread(&cluster.leaders()), spread(&cluster.replicas()));
            assert_eq!(found, (share, 0, 0), "{nodes} nodes, {racks} racks, topics of {partitions}");
        }
    }
}

#[test]
fn no_node_of_nine_gets_over_a_quarter_with_topics_of_any_size_or_with_sites() {
    for sites in ["", "abcabcabc", "aaabbbccc"] {
        for partitions in [1, 2, 3, 4, 6, 8, 10, 12, 24, 36, 60, 360] {
            let mut cluster = Cluster::new(0, 0);
            cluster.sites = sites;
            (1..=9).for_each(|id| cluster.add(id));
            cluster.settle();
            let cluster = fill(cluster, partitions, 3);
            let (most, replicas) = (most_inherited(&cluster), cluster.replicas());
            assert!(most <= 10 && spread(&replicas) <= 1, "{sites}, topics of {partitions}: {most}, {replicas:?}");
        }
    }
}

#[test]
fn a_rebalance_mends_existing_topics() {
    // The copies that are needed are the leaderships beyond those that the present followers may take.
    let shapes = [(3, 0, 3, 20, 0), (9, 0, 3, 10, 180), (9, 3, 3, 10, 180), (9, 0, 2, 10, 270), (21, 0, 3, 4, 672)];
    for (nodes, racks, copies, inherited_max, needed) in shapes {
        for partitions in [1, 4 * nodes] {
            let shape = format!("{nodes} nodes, {racks} racks, {copies} copies, topics of {partitions}");
            let mut cluster = fill(Cluster::new(nodes, racks), partitions, copies);
            follow_neighbours(&mut cluster);
            cluster.command(Command::Rebalance { copies: 0 }).unwrap();
            cluster.settle();
            let found = (most_inherited(&cluster), spread(&cluster.leaders()), spread(&cluster.replicas()));
            assert_eq!(found, (inherited_max, 0, 0), "{shape}");
            assert!(cluster.copied <= needed + needed / 10, "{shape}: {} copies", cluster.copied);
            for (_, replicas) in cluster.assignment().iter().filter(|_| racks > 0) {
                assert_eq!(replicas.iter().map(|id| id % racks).collect::<BTreeSet<_>>().len(), 3, "{shape}");
            }
            assert_eq!(cluster.command(Command::Rebalance { copies: 0 }).unwrap().moves, [], "{shape}");
        }
    }
}

#[test]
fn an_added_node_causes_no_copies_between_the_others() {
    let mut cluster = fill(Cluster::new(9, 0), 36, 3);
    follow_neighbours(&mut cluster);
    cluster.add(10);
    cluster.settle();
    assert_eq!(cluster.copied as u64, cluster.replicas()[9]);
}
