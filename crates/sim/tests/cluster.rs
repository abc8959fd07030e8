//! Whole clusters: a thousand bad days; the same seed twice; rules missed when they are taken out.

use chronik_metadata_raft::order::Order;
use chronik_sim::cluster::{self, Plan};
use chronik_state::rule::Rule;

/// In each of the tests that live through seeds, so that several processors share them. More: `cargo run --release -p chronik-sim --
/// cluster soak --seeds N`.
const SEEDS: u64 = 250;
const SEEDS_IN_GATE: u64 = 40;

/// Within how many seeds each rule has to be missed.
const SEEDS_TO_MISS: u64 = 250;

/// The others are missed by the model of the push stream (`model.rs`), or not yet: bench/results/simulations.md says which.
const MISSED_HERE: [Rule; 11] = [
    Rule::StrictMinimum,
    Rule::ShrinkingCountsWhenAgreed,
    Rule::UnknownBlocks,
    Rule::JoinsWithTheCommitted,
    Rule::OnlyCertainLead,
    Rule::EligibleOnlyBelowMinimum,
    Rule::LossIsRemembered,
    Rule::RestartLeadsAnew,
    Rule::MovesWaitForAll,
    Rule::CrashedLogsAreCompared,
    Rule::OneReportIsNotEnough,
];

fn nothing_is_lost_and_everything_heals(quarter: u64) {
    for seed in (quarter * SEEDS..).take(chronik_sim::seeds(SEEDS_IN_GATE, SEEDS) as usize) {
        let outcome = cluster::run(seed, &Plan::default());
        assert_eq!(outcome.broken, None, "cargo run --release -p chronik-sim -- cluster replay {seed}");
        assert!(outcome.statistics.acked > 0 && outcome.statistics.shown > 0, "seed {seed} wrote and read nothing");
    }
}

#[test]
fn nothing_is_lost_in_the_first_quarter() {
    nothing_is_lost_and_everything_heals(0);
}

#[test]
fn nothing_is_lost_in_the_second_quarter() {
    nothing_is_lost_and_everything_heals(1);
}

#[test]
fn nothing_is_lost_in_the_third_quarter() {
    nothing_is_lost_and_everything_heals(2);
}

#[test]
fn nothing_is_lost_in_the_fourth_quarter() {
    nothing_is_lost_and_everything_heals(3);
}

#[test]
fn one_seed_is_one_story() {
    for seed in [1, 7, 19] {
        let (_, first) = cluster::run_traced(seed, &Plan::default());
        let (_, second) = cluster::run_traced(seed, &Plan::default());
        assert!(first == second, "seed {seed} went two ways");
        assert!(first.len() > 1_000, "seed {seed} is a story");
    }
}

#[test]
fn rules_are_missed() {
    let rules = MISSED_HERE.into_iter();
    let superfluous: Vec<Rule> = rules.filter(|rule| cluster::missed(*rule, &Plan::default(), SEEDS_TO_MISS).is_none()).collect();
    assert_eq!(superfluous, []);
}

#[test]
fn rules_of_the_raft_group_are_missed() {
    let orders = Order::ALL.into_iter().filter(|order| !cluster::MEMBER_ORDERS.contains(order));
    let superfluous: Vec<Order> = orders.filter(|order| cluster::order_missed(*order, &Plan::default(), SEEDS_TO_MISS).is_none()).collect();
    assert_eq!(superfluous, []);
}
