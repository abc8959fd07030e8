//! The commits of tables under faults: no check fails, and one does without each rule.

use chronik_sim::bank::Statistics;
use chronik_sim::{seeds, table};
use chronik_state::rule::{Rule, without};

const SEEDS_TO_MISS: u64 = 300;

#[test]
fn each_record_has_exactly_one_row() {
    let mut total = Statistics::default();
    for seed in 0..seeds(SEEDS_TO_MISS, 10_000) {
        total.add(&table::run(seed).unwrap_or_else(|failure| panic!("seed {seed}: {failure}")));
    }
    for event in ["commits", "repeated commits", "deleted files", "deleted versions written again", "stops"] {
        assert!(total.0.get(event).is_some_and(|count| *count > 100), "too few {event}: {total}");
    }
}

#[test]
fn a_check_fails_without_each_rule() {
    let is_detected = |rule: &Rule| {
        (0..SEEDS_TO_MISS).any(|seed| without(*rule, || table::run(seed)).is_err() && table::run(seed).is_ok())
    };
    assert_eq!(Vec::from_iter(Rule::TABLES.into_iter().filter(|rule| !is_detected(rule))), []);
}
