//! Whole clusters with planned handovers under producers with acks=1, and the rules of the drain removed one by one.

use chronik_sim::cluster::{self, Plan};
use chronik_state::rule::Rule;

const GATE_SEEDS: u64 = 20;

#[test]
fn a_planned_handover_loses_no_record() {
    let (seeds, mut total) = (chronik_sim::seeds(GATE_SEEDS, 300), cluster::Statistics::default());
    for seed in 0..seeds {
        let outcome = cluster::run(seed, &Plan::HANDOVERS);
        assert_eq!(outcome.broken, None, "cargo run --release -p chronik-sim -- handovers replay {seed}");
        total.add(&outcome.statistics);
    }
    assert!(total.crashes > seeds && total.moves > seeds, "too few stops or moves: {total}");
}

#[test]
fn rules_are_missed() {
    for rule in Rule::HANDOVERS {
        let missed = cluster::missed(rule, &Plan::HANDOVERS, GATE_SEEDS);
        let is_loss = missed.as_ref().is_some_and(|(_, what)| what.starts_with("a planned handover loses no record"));
        assert!(is_loss, "{rule:?}: {missed:?}");
    }
}
