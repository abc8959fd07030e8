//! A node that leads more than twice the average.

use chronik_state::metadata::Reassignment;

use crate::cluster::Cluster;

fn led_by_node_1() -> Cluster {
    let mut cluster = Cluster::new(3, 0);
    cluster.create(9, 3, |_| 0);
    [2, 3].into_iter().for_each(|id| cluster.kill(id));
    [2, 3].into_iter().for_each(|id| cluster.start(id));
    cluster.catch_up();
    assert_eq!(cluster.image().overloaded_leaders(), [1]);
    cluster
}

#[test]
fn it_gives_leaderships_back_to_the_preferred_replicas() {
    let mut cluster = led_by_node_1();
    cluster.decide(|controller| controller.shed_leaders(&[]));
    assert_eq!((cluster.leaders(), cluster.image().overloaded_leaders()), (vec![3, 3, 3], vec![]));
}

#[test]
fn as_the_preferred_replica_it_gives_away_the_excess_and_does_not_get_it_back() {
    let mut cluster = led_by_node_1();
    let topic = cluster.image().topics().next().unwrap().name.clone();
    let first = |partition| Reassignment {
        topic: topic.clone(),
        partition,
        replicas: Some(vec![1, 2, 3]),
        may_change_count: false,
    };
    cluster.decide(|controller| controller.reassign_partitions(&(0..9).map(first).collect::<Vec<_>>()));
    cluster.decide(|controller| controller.shed_leaders(&[]));
    assert_eq!(cluster.leaders(), [6, 2, 1]);
    assert_eq!(cluster.decide(|controller| controller.rebalance_leaders(&[])), 0);
}
