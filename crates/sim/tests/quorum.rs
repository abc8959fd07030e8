//! Whole clusters with both kinds of commit, switched under load, and the rules of quorum commit removed one by one.

use chronik_sim::cluster::{self, Plan};
use chronik_sim::model;
use chronik_state::rule::Rule;

fn nothing_is_lost(plan: &Plan, command: &str, seeds: u64) {
    let (mut voter_elections, mut site_faults) = (0, 0);
    for seed in 0..seeds {
        let outcome = cluster::run(seed, plan);
        assert_eq!(outcome.broken, None, "cargo run --release -p chronik-sim -- {command} replay {seed}");
        voter_elections += outcome.statistics.voter_elections;
        site_faults += outcome.statistics.site_faults;
    }
    assert!(voter_elections > seeds, "only {voter_elections} leaders were elected by voters");
    assert!(site_faults > seeds / 2, "only {site_faults} sites have failed");
}

#[test]
fn nothing_is_lost_with_faults_moves_and_lost_sites() {
    nothing_is_lost(&Plan::QUORUM, "quorum", chronik_sim::seeds(30, 220));
}

#[test]
fn nothing_is_lost_while_members_change() {
    nothing_is_lost(&Plan::QUORUM_MEMBERS, "quorum-members", chronik_sim::seeds(10, 80));
}

/// A third disk of five is lost while the voters are few; an election has a replica whose node was removed by force.
#[test]
fn rare_seeds_recover_in_time() {
    assert_eq!(cluster::run(4_956, &Plan::QUORUM).broken, None);
    assert_eq!(cluster::run(12_532, &Plan::QUORUM).broken, None);
    assert_eq!(cluster::run(4_581, &Plan::QUORUM_MEMBERS).broken, None);
}

#[test]
fn rules_are_missed() {
    let is_missed = |rule: &Rule| match rule {
        // The model has no moves.
        Rule::MovesEndWithoutVoters => cluster::missed(*rule, &Plan::QUORUM, 250).is_some(),
        _ => model::missed(*rule, 2_000).is_some(),
    };
    assert_eq!(Vec::from_iter(Rule::QUORUM.into_iter().filter(|rule| !is_missed(rule))), []);
}
