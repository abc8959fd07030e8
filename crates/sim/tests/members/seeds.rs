//! Whole clusters whose members change during faults. More seeds: `chronik-sim members soak --seeds N`.

use std::ops::Range;

use chronik_sim::cluster::{self, Plan, Statistics};
use chronik_state::rule::Rule;

fn all_checks_hold(seeds: Range<u64>) {
    let mut total = Statistics::default();
    for seed in seeds {
        let outcome = cluster::run(seed, &Plan::MEMBERS);
        assert_eq!(outcome.broken, None, "cargo run --release -p chronik-sim -- members replay {seed}");
        total.add(&outcome.statistics);
    }
    assert!(total.members.has_every_kind(), "{total}");
}

#[test]
fn all_checks_hold_in_the_first_half() {
    all_checks_hold(0..80);
}

#[test]
fn all_checks_hold_in_the_second_half() {
    all_checks_hold(80..160);
}

#[test]
fn the_checks_detect_missing_rules() {
    for rule in [Rule::OneDirectoryTakesANumber, Rule::RemovalKeepsCopies, Rule::UnregisteredAfterItsReplicas] {
        assert!(cluster::missed(rule, &Plan::MEMBERS, 100).is_some(), "{rule:?}");
    }
}

#[test]
fn a_seed_determines_its_run() {
    for seed in [1, 7, 19] {
        let trace = || cluster::run_traced(seed, &Plan::MEMBERS).1;
        assert!(trace() == trace(), "seed {seed} gave two runs");
    }
}
