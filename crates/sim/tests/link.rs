//! Links under faults: no check fails, and one does without each rule.

use chronik_sim::bank::Statistics;
use chronik_sim::link;
use chronik_state::rule::Rule;

const SEEDS_TO_MISS: u64 = 5_000;

#[test]
fn mirrors_keep_one_history_and_converge() {
    let mut total = Statistics::default();
    for seed in 0..chronik_sim::seeds(200, 3_000) {
        let outcome = link::run(seed, false);
        assert_eq!(outcome.failure, None, "cargo run --release -p chronik-sim -- link replay {seed}");
        total.add(&outcome.statistics);
    }
    for event in [
        "copied batches",
        "late reports",
        "divergences",
        "promotions",
        "failovers",
        "resyncs",
        "reversals by truncation",
        "reversals by a new copy",
    ] {
        assert!(total.0.contains_key(event), "no {event}: {total}");
    }
    assert!(link::run(1, true) == link::run(1, true));
}

#[test]
fn a_check_fails_without_each_rule() {
    let is_detected = |rule: &Rule| {
        let found = link::missed(*rule, SEEDS_TO_MISS);
        println!("{rule:?}: {found:?}");
        found.is_some_and(|(seed, _)| link::run(seed, false).failure.is_none())
    };
    assert_eq!(Vec::from_iter(Rule::LINKS.into_iter().filter(|rule| !is_detected(rule))), []);
}
