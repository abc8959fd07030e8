//! One tiered partition on three nodes, with a store that delays, loses answers, lists late and fails.
//!
//! The decisions are those of [`chronik_state::tier`] and the real metadata image. Replication and the Raft group are
//! reduced to their results: each node applies the committed images in order, as late as the seed wants.

mod check;
mod node;
mod replica;
mod store;
mod world;

use crate::bank::Outcome;

/// Runs one seed until it has healed and deleted its topic, or until a check fails.
pub fn run(seed: u64, is_traced: bool) -> Outcome {
    let mut world = world::World::new(seed, is_traced);
    Outcome { failure: world.live().err(), statistics: world.statistics, trace: world.trace.unwrap_or_default() }
}
