//! A bank on three nodes: transactions, compaction and a consumer group under faults (docs/internals/simulation.md).
//!
//! ```text
//!  orders ──▶ tellers (one group) ── one transaction per order ──▶ debits, credits, profiles, offsets ──▶ readers
//! ```
//! The logs, their compaction and both coordinators are the server's code. Elections and replication are simplified;
//! [`crate::cluster`] covers them. Clients and requests are tasks on a virtual clock.

mod audit;
mod broker;
mod cluster;
mod faults;
mod group_coordinator;
mod history;
mod member;
mod network;
mod reader;
mod teller;
mod transaction_coordinator;
mod world;
mod writers;

use std::collections::BTreeMap;
use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};

use chronik_state::rule::{Rule, without};

use world::{Sim, World};

/// The result of one seed.
#[derive(Debug, PartialEq, Eq)]
pub struct Outcome {
    /// The check that failed, a colon, and the details; or the message of a panic.
    pub failure: Option<String>,
    pub statistics: Statistics,
    /// Every event, if a trace was asked for.
    pub trace: Vec<String>,
}

/// Counts of events by name.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Statistics(pub BTreeMap<&'static str, u64>);

/// Runs one seed until it has healed and passed the audit, or until a check fails.
pub fn run(seed: u64, is_traced: bool) -> Outcome {
    let world = World::new(seed, is_traced);
    let failure = catch_unwind(AssertUnwindSafe(|| world.run(scenario(world.clone())))).err().map(|payload| {
        let message = payload.downcast_ref::<&str>().map(ToString::to_string);
        message.or_else(|| payload.downcast_ref::<String>().cloned()).unwrap_or_default()
    });
    world.finish(failure)
}

/// Rules that need an unclean election, or more coincidences than a few seeds produce. Each has a scenario test.
const BY_SCENARIO: [Rule; 4] = [
    Rule::TruncatedCompactionIsCopiedAgain,
    Rule::OldMemberEpochIsFenced,
    Rule::StaleEpochCommitsOnlyOwnPartitions,
    Rule::UpgradeKeepsOwnedPartitions,
];

/// Returns the rules of transactions, compaction and consumer groups whose removal this simulation detects.
pub fn rules() -> impl Iterator<Item = Rule> {
    let all =
        Rule::OF_TRANSACTIONS.into_iter().chain(Rule::COORDINATOR).chain(Rule::COMPACTION).chain(Rule::CONSUMER_GROUPS);
    all.filter(|rule| !BY_SCENARIO.contains(rule))
}

/// Returns the first of `seeds` that fails without `rule`, and its failure.
pub fn missed(rule: Rule, seeds: u64) -> Option<(u64, String)> {
    without(rule, || (0..seeds).find_map(|seed| Some((seed, run(seed, false).failure?))))
}

async fn scenario(world: Sim) {
    broker::start(&world);
    teller::start(&world);
    writers::start(&world);
    reader::start(&world);
    faults::inject(&world).await;
    audit::heal_and_audit(&world).await;
}

impl Statistics {
    /// Adds the counts of another run.
    pub fn add(&mut self, other: &Statistics) {
        other.0.iter().for_each(|(name, count)| *self.0.entry(name).or_default() += count);
    }
}

impl fmt::Display for Statistics {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let counts: Vec<String> = self.0.iter().map(|(name, count)| format!("{count} {name}")).collect();
        formatter.write_str(&counts.join(", "))
    }
}
