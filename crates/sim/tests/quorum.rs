//! Whole clusters with both kinds of commit, switched under load, and the rules of quorum commit removed one by one.

use chronik_sim::cluster::{self, Plan};
use chronik_sim::model;
use chronik_state::rule::Rule;

/// Random runs do not miss these. Their unit tests in `crates/state` do.
const BY_UNIT_TEST: [Rule; 3] = [Rule::VotersReportAfterTheirSync, Rule::CrashedVotersAreCompared, Rule::VotersEcho];

fn nothing_is_lost(plan: &Plan, command: &str, seeds: u64) {
    let mut voter_elections = 0;
    for seed in 0..seeds {
        let outcome = cluster::run(seed, plan);
        assert_eq!(outcome.broken, None, "cargo run --release -p chronik-sim -- {command} replay {seed}");
        voter_elections += outcome.statistics.voter_elections;
    }
    assert!(voter_elections > seeds, "only {voter_elections} leaders were elected by voters");
}

#[test]
fn nothing_is_lost_with_faults_and_moves() {
    nothing_is_lost(&Plan::QUORUM, "quorum", chronik_sim::seeds(30, 220));
}

#[test]
fn nothing_is_lost_while_members_change() {
    nothing_is_lost(&Plan::QUORUM_MEMBERS, "quorum-members", chronik_sim::seeds(10, 80));
}

#[test]
fn rules_are_missed() {
    let is_missed = |rule: &Rule| match rule {
        // The model has no moves.
        Rule::MovesEndWithoutVoters => cluster::missed(*rule, &Plan::QUORUM, 250).is_some(),
        _ => BY_UNIT_TEST.contains(rule) || model::missed(*rule, 2_000).is_some(),
    };
    assert_eq!(Vec::from_iter(Rule::QUORUM.into_iter().filter(|rule| !is_missed(rule))), []);
}
