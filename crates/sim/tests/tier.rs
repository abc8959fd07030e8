//! Tiered storage under faults: no check fails, and one does without each rule.

use chronik_sim::bank::Statistics;
use chronik_sim::tier;
use chronik_state::rule::{Rule, without};

const SEEDS: u64 = 100;
const SEEDS_TO_MISS: u64 = 500;

#[test]
fn acknowledged_records_stay_readable_and_no_garbage_is_left() {
    let mut total = Statistics::default();
    for seed in 0..SEEDS {
        let outcome = tier::run(seed, false);
        assert_eq!(outcome.failure, None, "cargo run --release -p chronik-sim -- tier replay {seed}");
        total.add(&outcome.statistics);
    }
    for event in [
        "lost answers",
        "delayed requests",
        "failed requests",
        "restarted leaders",
        "copied segments",
        "switches",
        "replacements",
    ] {
        assert!(total.0.get(event).is_some_and(|count| *count > SEEDS / 2), "too few {event}: {total}");
    }
    assert!(tier::run(1, true) == tier::run(1, true));
}

#[test]
fn a_check_fails_without_each_rule() {
    let is_detected = |rule: &Rule| {
        let found =
            (0..SEEDS_TO_MISS).find_map(|seed| Some((seed, without(*rule, || tier::run(seed, false)).failure?)));
        println!("{rule:?}: {found:?}");
        found.is_some_and(|(seed, _)| tier::run(seed, false).failure.is_none())
    };
    assert_eq!(Vec::from_iter(Rule::TIER.into_iter().filter(|rule| !is_detected(rule))), []);
}
