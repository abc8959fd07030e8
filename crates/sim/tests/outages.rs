//! Whole clusters with a disk that loses writes and with lasting faults, and the rules for them removed one by one.

use chronik_metadata_raft::order::Order;
use chronik_sim::cluster::{self, Plan};
use chronik_state::rule::Rule;

const SEEDS_TO_MISS: u64 = 500;

#[test]
fn nothing_is_lost_and_writes_resume() {
    let (seeds, mut resumed) = (chronik_sim::seeds(40, 300), 0);
    for seed in 0..seeds {
        let outcome = cluster::run(seed, &Plan::OUTAGES);
        assert_eq!(outcome.broken, None, "cargo run --release -p chronik-sim -- outages replay {seed}");
        resumed += outcome.statistics.resumed;
    }
    assert!(resumed > 3 * seeds, "only {resumed} partitions had a healthy majority");
}

#[test]
fn rules_are_missed() {
    let is_superfluous = |rule: &Rule| cluster::missed(*rule, &Plan::OUTAGES, SEEDS_TO_MISS).is_none();
    assert_eq!(Vec::from_iter(Rule::OUTAGES.into_iter().filter(is_superfluous)), []);
}

#[test]
fn rules_of_the_raft_group_are_missed() {
    let is_superfluous = |order: &Order| cluster::order_missed(*order, &Plan::OUTAGES, SEEDS_TO_MISS).is_none();
    assert_eq!(Vec::from_iter(Order::OUTAGES.into_iter().filter(is_superfluous)), []);
}

#[test]
fn nothing_is_lost_when_single_lanes_break_or_hang() {
    for (name, plan) in [("lanes", Plan::LANES), ("lane-outages", Plan::LANE_OUTAGES)] {
        for seed in 0..chronik_sim::seeds(20, 300) {
            assert_eq!(
                cluster::run(seed, &plan).broken,
                None,
                "cargo run --release -p chronik-sim -- {name} replay {seed}"
            );
        }
    }
}

#[test]
fn rules_of_lanes_are_missed() {
    for (rules, plan) in [(&Rule::LANES[..], Plan::LANES), (&Rule::LANE_OUTAGES[..], Plan::LANE_OUTAGES)] {
        let is_superfluous = |rule: &Rule| cluster::missed(*rule, &plan, SEEDS_TO_MISS).is_none();
        assert_eq!(Vec::from_iter(rules.iter().copied().filter(is_superfluous)), []);
    }
}

#[test]
fn nothing_is_lost_with_the_disks_of_stores() {
    let mut returns = 0;
    // In the last one, `lag_max_records` keeps some follower out of sync for as long as messages are delayed.
    for seed in (0..chronik_sim::seeds(30, 300)).chain([6334]) {
        let outcome = cluster::run(seed, &Plan::STORES);
        assert_eq!(outcome.broken, None, "cargo run --release -p chronik-sim -- stores replay {seed}");
        assert!(outcome.statistics.store_faults > 0 && outcome.statistics.acked > 0, "seed {seed} shows nothing");
        returns += outcome.statistics.store_returns;
    }
    assert!(returns > 0, "no store has returned from a stall");
}

#[test]
fn rules_of_stores_are_missed() {
    let is_superfluous = |rule: &Rule| cluster::missed(*rule, &Plan::STORES, SEEDS_TO_MISS).is_none();
    assert_eq!(Vec::from_iter(Rule::STORES.into_iter().filter(is_superfluous)), []);
}

#[test]
fn nothing_is_lost_while_replicas_are_closed_for_switches() {
    for seed in 0..chronik_sim::seeds(15, 300) {
        let outcome = cluster::run(seed, &Plan::SWITCHES);
        assert_eq!(outcome.broken, None, "cargo run --release -p chronik-sim -- switches replay {seed}");
    }
    let is_superfluous = |rule: &Rule| cluster::missed(*rule, &Plan::SWITCHES, SEEDS_TO_MISS).is_none();
    assert_eq!(Vec::from_iter(Rule::SWITCHES.into_iter().filter(is_superfluous)), []);
}
