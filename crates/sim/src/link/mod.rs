//! Two clusters that copy each other's topics, with faults on both sides and between them
//! (docs/internals/simulation.md).
//!
//! The decisions are those of [`chronik_state::link`] and of two real controllers. Logs, replication and the Raft group are
//! reduced to their results. Each offset carries a stamp that only the checks read, so they need none of the rules.

/// Fails the run with a message unless the condition holds.
macro_rules! ensure {
    ($condition:expr, $($message:tt)+) => {
        let holds: bool = $condition;
        if !holds {
            return Err(format!($($message)+));
        }
    };
}

mod check;
mod clients;
mod copy;
mod log;
mod openings;
mod operator;
mod rounds;
mod site;
mod world;

use chronik_state::rule::{Rule, without};

use crate::bank::Outcome;

/// The error is the check that failed, a colon, and the details.
type Checked = Result<(), String>;

/// Runs one seed until it has healed and converged, or until a check fails.
pub fn run(seed: u64, is_traced: bool) -> Outcome {
    let mut world = world::World::new(seed, is_traced);
    Outcome { failure: world.live().err(), statistics: world.statistics, trace: world.trace.unwrap_or_default() }
}

/// Returns the first of `seeds` that fails without `rule`, and its failure.
pub fn missed(rule: Rule, seeds: u64) -> Option<(u64, String)> {
    without(rule, || (0..seeds).find_map(|seed| Some((seed, run(seed, false).failure?))))
}
