//! Replicas, leaders and voters in a cluster with sites.

use std::collections::BTreeSet;

use chronik_state::ids::{BrokerId, TopicId};
use chronik_state::metadata::members::{Command, Quorum, QuorumChange, next_quorum_change};
use chronik_state::metadata::record::{ConfigResource, ConfigResourceKind, Record};
use chronik_state::metadata::sites::{LEADER_SITE_CONFIG, check_founders};
use chronik_state::metadata::{AlterConfigs, CreatableTopic, CreateTopics, ResourceConfigs};

use crate::cluster::{Cluster, RESTORE_COPIES_MS, remove, site, spread};

/// Starts the first `nodes` of the `sites`, in turn in so many racks.
fn in_sites(sites: &'static str, nodes: i32, racks: i32) -> Cluster {
    let mut cluster = Cluster::new(0, racks);
    cluster.sites = sites;
    (1..=nodes).for_each(|id| cluster.add(id));
    cluster.settle();
    cluster
}

fn create(cluster: &mut Cluster, partitions: i32, copies: i16, leader_site: Option<&str>) -> Result<(), String> {
    let configs = leader_site.iter().map(|site| (LEADER_SITE_CONFIG.into(), Some(site.to_string()))).collect();
    let (name, topic_id, assignments) = ("t".into(), TopicId([7; 16]), Vec::new());
    let topics = vec![CreatableTopic { name, topic_id, partitions, replication_factor: copies, assignments, configs }];
    let created = cluster.decide(|controller| controller.create_topics(&CreateTopics { topics, validate_only: false }));
    created[0].as_ref().map(drop).map_err(ToString::to_string)
}

fn set_leader_site(cluster: &mut Cluster, site: &str) -> Result<(), String> {
    let resource = ConfigResource { kind: ConfigResourceKind::Topic, name: "t".into() };
    let resources = vec![ResourceConfigs { resource, configs: vec![(LEADER_SITE_CONFIG.into(), Some(site.into()))] }];
    let command = AlterConfigs { resources, validate_only: false };
    cluster.decide(|controller| controller.alter_configs(&command, 0)).remove(0).map_err(|error| error.to_string())
}

fn settle_leaders(cluster: &mut Cluster) {
    cluster.settle();
    cluster.decide(|controller| controller.lead_in_sites(&[]));
    assert_eq!(cluster.controller.lead_in_sites(&[]).reply, 0);
}

/// Returns the number of these nodes in each site, the largest first.
fn shape(cluster: &Cluster, nodes: &[BrokerId]) -> Vec<usize> {
    let mut sites: Vec<_> = nodes.iter().map(|id| cluster.image().site_of(*id)).collect();
    sites.sort_unstable();
    let mut counts: Vec<usize> = sites.chunk_by(|one, other| one == other).map(<[_]>::len).collect();
    counts.sort_unstable_by(|one, other| other.cmp(one));
    counts
}

#[track_caller]
fn assert_shape(cluster: &Cluster, expected: &[usize]) {
    let shapes: BTreeSet<_> = cluster.assignment().iter().map(|(_, replicas)| shape(cluster, replicas)).collect();
    assert_eq!(shapes, [expected.to_vec()].into());
}

fn leader_sites(cluster: &Cluster) -> String {
    let sites: BTreeSet<_> = cluster.assignment().iter().map(|(id, _)| cluster.image().site_of(*id).unwrap()).collect();
    sites.into_iter().collect()
}

#[test]
fn new_partitions_are_even_and_no_site_gets_a_majority() {
    for (copies, expected) in [(2, &[1, 1][..]), (3, &[1, 1, 1]), (4, &[2, 1, 1]), (5, &[2, 2, 1])] {
        let mut cluster = in_sites("aabbcc", 6, 0);
        create(&mut cluster, 60, copies, None).unwrap();
        assert_shape(&cluster, expected);
        assert!(spread(&cluster.replicas()) <= 1, "{:?}", cluster.replicas());
        assert_eq!(cluster.leaders(), [10; 6]);
    }
    let mut cluster = in_sites("aabbcc", 6, 0);
    (0..12).for_each(|_| cluster.create(1, 3, |_| 0));
    assert_eq!(cluster.replicas(), [6; 6]);

    let refusal = create(&mut in_sites("aaabc", 5, 0), 1, 5, None).unwrap_err();
    assert!(refusal.contains("Site a would get a majority of the 5 replicas"), "{refusal}");
}

#[test]
fn replicas_in_one_site_are_in_different_racks() {
    let mut cluster = in_sites("aaaabbbbcccc", 12, 2);
    create(&mut cluster, 24, 5, None).unwrap();
    for (_, replicas) in cluster.assignment() {
        let racks: BTreeSet<_> = replicas.iter().map(|id| (cluster.image().site_of(*id), id % 2)).collect();
        assert_eq!(racks.len(), 5, "{replicas:?}");
    }
}

#[test]
fn a_site_that_is_down_gets_and_keeps_its_replicas() {
    let mut cluster = in_sites("aabbcc", 6, 0);
    [5, 6].into_iter().for_each(|id| cluster.kill(id));
    create(&mut cluster, 12, 3, Some("c")).unwrap();
    cluster.settle();
    cluster.now_ms += RESTORE_COPIES_MS;
    cluster.settle();
    assert_shape(&cluster, &[1, 1, 1]);
    assert_eq!(leader_sites(&cluster), "ab");
    [5, 6].into_iter().for_each(|id| cluster.start(id));
    settle_leaders(&mut cluster);
    assert_eq!(cluster.leaders(), [0, 0, 0, 0, 6, 6]);
}

#[test]
fn replicas_of_absent_nodes_stay_in_their_sites_and_return() {
    let mut cluster = in_sites("aabbcc", 6, 0);
    create(&mut cluster, 12, 3, None).unwrap();
    [1, 3].into_iter().for_each(|id| cluster.kill(id));
    cluster.settle();
    cluster.now_ms += RESTORE_COPIES_MS;
    cluster.settle();
    assert_eq!(cluster.replicas(), [0, 12, 0, 12, 6, 6]);
    for id in [3, 1] {
        cluster.start(id);
        cluster.settle();
        assert_shape(&cluster, &[1, 1, 1]);
    }
    assert_eq!(cluster.replicas(), [6; 6]);
}

#[test]
fn added_replaced_and_removed_nodes_keep_the_sites_apart() {
    let mut cluster = in_sites("abcaab", 3, 0);
    create(&mut cluster, 12, 3, Some("a")).unwrap();
    (4..=6).for_each(|id| cluster.add(id));
    settle_leaders(&mut cluster);
    assert_eq!((cluster.replicas(), cluster.leaders()), (vec![4, 6, 12, 4, 4, 6], vec![4, 0, 0, 4, 4, 0]));

    let refusal = cluster.command(remove(3)).unwrap_err();
    assert!(refusal.fix.contains("add a node in the site"), "{refusal}");
    cluster.kill(3);
    cluster.command(Command::ReplaceNode { id: 3, accept_data_loss: false }).unwrap();
    cluster.start(3);
    cluster.settle();
    cluster.command(remove(1)).unwrap();
    settle_leaders(&mut cluster);
    assert_shape(&cluster, &[1, 1, 1]);
    assert_eq!(leader_sites(&cluster), "a");
    cluster.command(Command::Rebalance { copies: 5 }).unwrap();
    cluster.settle();
    assert_shape(&cluster, &[2, 2, 1]);
}

#[test]
fn a_rebalance_spreads_the_partitions_of_a_cluster_that_got_sites() {
    for (sites, copies, expected) in
        [("aaabbbccc", 3, &[1, 1, 1][..]), ("aaabbbccc", 5, &[2, 2, 1]), ("aaaaaaabc", 3, &[1, 1, 1])]
    {
        let mut cluster = Cluster::new(9, 0);
        create(&mut cluster, 18, copies, None).unwrap();
        cluster.sites = sites;
        for id in 1..=9 {
            cluster.start(id);
            cluster.settle();
        }
        cluster.command(Command::Rebalance { copies: 0 }).unwrap();
        cluster.settle();
        assert_shape(&cluster, expected);
    }
}

#[test]
fn leaders_follow_the_config_and_no_balancer_moves_them() {
    for copies in [1, 2, 3] {
        let mut cluster = in_sites("abcc", 4, 0);
        create(&mut cluster, 12, copies, None).unwrap();
        for site in ["c", "a"] {
            set_leader_site(&mut cluster, site).unwrap();
            settle_leaders(&mut cluster);
            assert_eq!(leader_sites(&cluster), site, "{copies} copies");
        }
        assert_eq!(cluster.image().overloaded_leaders(), [0; 0]);
        assert_eq!(cluster.controller.shed_leaders(&[]).reply, 0);
        let moves = cluster.command(Command::Rebalance { copies: 0 }).unwrap().moves;
        assert!(
            moves.iter().all(|planned| planned.to[0] == planned.from[0] && planned.added().count() == 0),
            "{moves:?}"
        );
    }
}

#[test]
fn a_leader_site_needs_nodes_and_the_level() {
    let mut cluster = in_sites("abc", 3, 0);
    assert!(create(&mut cluster, 1, 3, Some("d")).unwrap_err().ends_with("Use one of: a, b, c."));
    create(&mut cluster, 1, 3, None).unwrap();
    let before = cluster.image().clone();
    assert!(set_leader_site(&mut cluster, "A").is_err() && *cluster.image() == before);
    assert_eq!(set_leader_site(&mut cluster, ""), Ok(()));

    let mut cluster = Cluster::new(3, 0);
    assert!(create(&mut cluster, 1, 3, Some("a")).unwrap_err().contains("no node has a site"));
    cluster.controller.apply(&Record::of_version(6));
    cluster.sites = "abc";
    cluster.start(1);
    assert_eq!(cluster.image().site_of(1), None);
    assert!(create(&mut cluster, 1, 3, Some("a")).unwrap_err().contains("cluster upgrade"));
}

#[test]
fn lists_of_sites_may_differ_only_by_a_site_without_nodes() {
    let cluster = in_sites("abc", 3, 0);
    let is_accepted = |id, local, sites| cluster.image().check_site(id, Some(&site(local, sites))).is_ok();
    assert!(is_accepted(4, 'b', "abc") && is_accepted(3, 'c', "abcd"));
    assert!(!is_accepted(3, 'a', "abc"), "two sites would remain");
    assert!(in_sites("abcc", 4, 0).image().check_site(3, Some(&site('a', "abc"))).is_ok());
    assert!(!is_accepted(4, 'd', "abcd") && !is_accepted(3, 'b', "abd") && !is_accepted(3, 'c', "acd"));
    assert!(cluster.image().check_site(3, None).is_ok() && cluster.image().check_site(4, None).is_err());

    let founders = |third| [(1, Some(site('a', "abc"))), (2, Some(site('b', "abc"))), (3, third)];
    assert!(check_founders(&founders(Some(site('c', "abc"))), true).is_ok());
    assert!(
        check_founders(&founders(Some(site('c', "abcd"))), false).is_err()
            && check_founders(&founders(None), false).is_err()
    );
    assert_eq!([true, false].map(|all| check_founders(&founders(Some(site('a', "abc"))), all).is_ok()), [false, true]);
}

#[test]
fn a_rack_stands_for_its_site_unless_several_sites_have_it() {
    let cluster = in_sites("abcc", 4, 3);
    let sites = ["b", "2", "1", "d"].map(|rack| cluster.image().site_of_client(rack));
    assert_eq!(sites, [Some("b"), Some("b"), None, None]);
}

/// Takes the steps of the Raft group until there is none. The first voter leads. Returns the voters.
fn settled_voters(cluster: &Cluster, voters: &[BrokerId], voters_max: usize, gone: &[BrokerId]) -> Vec<BrokerId> {
    let image = cluster.image();
    let raft_id = |id: &BrokerId| image.broker(*id).unwrap().raft_id().unwrap();
    let mut voters = voters.to_vec();
    for _ in 0..30 {
        let quorum = Quorum {
            leader: raft_id(&voters[0]),
            voters: voters.iter().map(raft_id).collect(),
            learners: image.brokers().filter(|node| !voters.contains(&node.id)).map(|node| raft_id(&node.id)).collect(),
            caught_up: image.active_brokers().map(|node| raft_id(&node.id)).collect(),
        };
        match next_quorum_change(image, &quorum, voters_max, gone) {
            Some(QuorumChange::Promote(id)) => {
                voters.extend(image.brokers().map(|node| node.id).find(|node| raft_id(node) == id))
            }
            Some(QuorumChange::Demote(id)) => voters.retain(|node| raft_id(node) != id),
            Some(other) => panic!("{other:?}"),
            None => return voters,
        }
    }
    panic!("the voters do not settle: {voters:?}");
}

#[test]
fn from_any_voters_every_site_ends_with_less_than_half() {
    let layouts = [
        ("aabbcc", 5, &[2, 2, 1][..]),
        ("aabbcc", 4, &[1, 1, 1]),
        ("aaabc", 5, &[1, 1, 1]),
        ("aaaabbc", 7, &[2, 2, 1]),
    ];
    for (sites, voters_max, expected) in layouts {
        let cluster = in_sites(sites, sites.len() as i32, 0);
        for chosen in 1..1u32 << sites.len() {
            let voters: Vec<BrokerId> = (1..=sites.len() as i32).filter(|id| (chosen >> (id - 1)) & 1 == 1).collect();
            assert_eq!(
                shape(&cluster, &settled_voters(&cluster, &voters, voters_max, &[])),
                expected,
                "{sites} from {voters:?}"
            );
        }
    }
}

#[test]
fn a_site_that_is_down_keeps_its_votes() {
    for (sites, voters, gone) in [("aaabbbcc", &[1, 2, 4, 7, 8][..], &[7, 8][..]), ("aaabc", &[1, 4, 5], &[5])] {
        let mut cluster = in_sites(sites, sites.len() as i32, 0);
        gone.iter().for_each(|id| cluster.kill(*id));
        assert_eq!(settled_voters(&cluster, voters, 5, gone), voters, "{sites}");
    }
}

#[test]
fn the_last_node_of_the_third_site_is_not_removed() {
    let remove = |id| Command::RemoveNode { id, force: false, fewer_copies: true, accept_data_loss: false };
    let refusal = in_sites("aabc", 4, 0).command(remove(4)).unwrap_err();
    assert!(refusal.why.contains("the last node of site c"), "{refusal}");
    in_sites("aabc", 4, 0).command(remove(2)).unwrap();
    let mut cluster = in_sites("aaabbc", 6, 0);
    create(&mut cluster, 1, 5, None).unwrap();
    let refusal = cluster.command(crate::cluster::remove(5)).unwrap_err();
    assert!(refusal.fix.contains("the site that lacks one"), "{refusal}");
    in_sites("abcd", 4, 0).command(remove(4)).unwrap();
}
