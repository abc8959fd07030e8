//! Whole clusters with planned handovers under producers with acks=1, and the rules of the drain removed one by one.

use chronik_sim::cluster::{self, Plan};
use chronik_state::rule::{Rule, without};

const GATE_SEEDS: u64 = 20;
/// Few seeds need `JoinsWithTheDrained`. After a change of the simulator, `handovers rules --seeds 20000` names the first.
const REJOIN_SEED: u64 = 556;

#[test]
fn a_planned_handover_loses_no_record() {
    let (seeds, mut total) = (chronik_sim::seeds(GATE_SEEDS, 300), cluster::Statistics::default());
    for seed in (0..seeds).chain([REJOIN_SEED]) {
        let outcome = cluster::run(seed, &Plan::HANDOVERS);
        assert_eq!(outcome.broken, None, "cargo run --release -p chronik-sim -- handovers replay {seed}");
        total.add(&outcome.statistics);
    }
    assert!(total.crashes > seeds && total.moves > seeds, "too few stops or moves: {total}");
}

#[test]
fn rules_are_missed() {
    for rule in Rule::HANDOVERS {
        let mut seeds = [REJOIN_SEED].into_iter().chain(0..GATE_SEEDS);
        let missed =
            without(rule, || seeds.find_map(|seed| Some((seed, cluster::run(seed, &Plan::HANDOVERS).broken?))));
        let is_loss = missed.as_ref().is_some_and(|(_, what)| what.starts_with("a planned handover loses no record"));
        assert!(is_loss, "{rule:?}: {missed:?}");
    }
}
