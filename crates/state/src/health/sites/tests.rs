use super::*;
use crate::health::{Health, NodeFacts, NodeState, RaftRole, Verdict};

/// Node 1 is in the first site. An upper-case letter is a voter, and `-` a voter without a site.
fn cluster(sites: &str, down: &[BrokerId]) -> Examination {
    let node = |(site, id): (char, BrokerId)| NodeFacts {
        raft_role: Some(if site.is_lowercase() { RaftRole::Observer } else { RaftRole::Voter }),
        ..NodeFacts::new(id, if down.contains(&id) { NodeState::Down } else { NodeState::Up })
    };
    let mut examination = Examination::new(Some(1), sites.chars().zip(1..).map(node));
    for (site, id) in sites.to_lowercase().chars().zip(1..).filter(|(site, _)| *site != '-') {
        let remotes = "abc".chars().filter(|other| *other != site).map(String::from).collect();
        examination.site(id, Site { local: site.into(), remotes });
    }
    examination
}

fn with_partition(mut examination: Examination, replicas: &[BrokerId]) -> Health {
    examination.partition(&PartitionFacts {
        topic: "orders",
        partition: 0,
        leader: Some(replicas[0]),
        replicas,
        in_sync: replicas,
        adding: &[],
        removing: &[],
        min_in_sync: Some(2),
        commits_by_quorum: true,
    });
    examination.finish()
}

fn codes(health: &Health) -> Vec<&'static str> {
    health.problems.iter().map(|problem| problem.code).collect()
}

fn needed(health: &Health) -> Vec<(bool, usize)> {
    health.sites.iter().map(|site| (site.is_needed_for_metadata, site.needed_by_partitions)).collect()
}

#[test]
fn any_site_can_be_lost_until_one_is_down() {
    let health = with_partition(cluster("AABBCc", &[]), &[1, 3, 5]);
    assert_eq!((codes(&health), needed(&health)), (vec![], vec![(false, 0); 3]));
    let health = with_partition(cluster("AABBCc", &[5, 6]), &[1, 3, 5]);
    assert_eq!(needed(&health), [(true, 1), (true, 1), (false, 0)]);
}

#[test]
fn a_site_with_a_majority_is_named() {
    let health = with_partition(cluster("AAABC", &[]), &[4, 1, 2]);
    assert_eq!(codes(&health), ["SITE_NEEDED_FOR_METADATA", "SITE_NEEDED_BY_PARTITIONS"]);
    assert!(health.problems.iter().all(|problem| problem.title.contains("could not lose site a")));
    assert_eq!((health.verdict, needed(&health)), (Verdict::Degraded, vec![(true, 1), (false, 0), (false, 0)]));

    let health = with_partition(cluster("ABC", &[]), &[1, 2]);
    assert_eq!((health.verdict, needed(&health)), (Verdict::Healthy, vec![(false, 1), (false, 1), (false, 0)]));
}

#[test]
fn missing_sites_are_named() {
    assert_eq!(codes(&cluster("AB-", &[]).finish()), ["SITE_LISTS_DIFFER"]);
    let two_sites = ["SITE_NEEDED_FOR_METADATA", "SITE_NEEDED_FOR_METADATA", "SITE_WITHOUT_NODES"];
    assert_eq!(codes(&cluster("AABB", &[]).finish()), two_sites);
    let mut examination = cluster("ABC", &[]);
    examination.site(1, Site { local: "a".into(), remotes: ["b", "c", "d"].map(String::from).into() });
    assert_eq!(codes(&examination.finish()), ["SITE_WITHOUT_NODES", "SITE_LISTS_DIFFER"]);
}

#[test]
fn a_long_round_trip_advises_longer_timeouts_and_is_no_slow_follower() {
    let examined = |election_timeout_ms| {
        let mut examination = cluster("ABC", &[]);
        examination.round_trips(1, &[(2, 20_000), (3, 140_000)], election_timeout_ms);
        examination.follower_delays(1, &[(2, 23), (3, 144)]);
        examination.finish()
    };
    let health = examined(1000);
    assert_eq!(codes(&health), ["LONG_ROUND_TRIP"]);
    assert!(health.problems[0].fix.contains("election_timeout_ms = 1500"), "{:?}", health.problems);
    assert_eq!(health.sites[2].round_trips_us, [("a".to_string(), 140_000)].into());
    assert_eq!(codes(&examined(1400)), [""; 0]);
}
