//! Discovery creates at most one cluster, gives each node one ID, and never leaves a node waiting without a fix.

mod decisions;
mod world;

use chronik_sim::seeds;
use chronik_state::rule::{Rule, without};
use world::{Mode, World};

/// The most seeds in which the absence of a rule has to show.
const SEARCH_SEEDS: u64 = 5000;

#[test]
fn races_lost_messages_and_lost_disks_make_no_second_cluster() {
    for mode in [Mode::List, Mode::DifferentLists, Mode::Registry] {
        let run = |seed| World::run(seed, mode).unwrap_or_else(|broken| panic!("{mode:?}, seed {seed}: {broken}"));
        let count = seeds(200, 5000);
        let with_cluster = (0..count).filter(|seed| run(*seed) > 0).count() as u64;
        assert!(with_cluster > count / 8, "{mode:?}: only {with_cluster} of {count} seeds create a cluster");
    }
}

#[test]
fn each_rule_prevents_a_second_cluster() {
    for (rule, mode) in [
        (Rule::AllFoundersAnswer, Mode::List),
        (Rule::FoundersAgree, Mode::DifferentLists),
        (Rule::OnlyFirstFounderCreates, Mode::List),
        (Rule::FoundersAreEmptyTogether, Mode::List),
        (Rule::ClaimNamesDirectories, Mode::Registry),
    ] {
        let is_caught =
            |seed: &u64| without(rule, || World::run(*seed, mode)).is_err_and(|it| it.contains("second cluster"));
        let seed = (0..SEARCH_SEEDS).find(is_caught).unwrap_or_else(|| panic!("no seed misses {rule:?}"));
        assert_eq!(World::run(seed, mode).err(), None, "{rule:?}: seed {seed} fails with the rule too");
        println!("{rule:?}: seed {seed}");
    }
}
