//! The turns of a run. With two clusters their order is A B B A, so that other load on the machine affects both.

use chronik_client::Settings;
use chronik_load::{
    Cluster, ConsumeLoad, Consumed, LoadError, Offsets, ProduceLoad, Produced, Target, consume, end_to_end, produce,
};

use super::Load;
use super::arguments::At;
use super::topics::OwnTopics;
use crate::print;

/// The results of all turns.
pub(super) struct Contest {
    pub(super) topic: String,
    pub(super) partitions: usize,
    /// The measured cluster and, with `--against`, the other one.
    pub(super) sides: Vec<Side>,
}

/// The results of one cluster.
pub(super) struct Side {
    /// The bootstrap addresses, separated by commas.
    pub(super) bootstrap: String,
    pub(super) rounds: Vec<Round>,
}

/// The results of one turn.
#[derive(Clone, Default)]
pub(super) struct Round {
    pub(super) produced: Option<Produced>,
    pub(super) consumed: Option<Consumed>,
}

impl Side {
    /// The sum of all turns.
    pub(super) fn total(&self) -> Round {
        let mut total = Round::default();
        for round in &self.rounds {
            if let Some(produced) = &round.produced {
                total.produced.get_or_insert_default().add(produced);
            }
            if let Some(consumed) = &round.consumed {
                total.consumed.get_or_insert_default().add(consumed);
            }
        }
        total
    }
}

/// A cluster and its topic.
struct Ready {
    cluster: Settings,
    target: Target,
    offsets: Offsets,
}

/// Measures `clusters`, one or two of them, in turns.
pub(super) fn run(at: &At, clusters: Vec<Settings>, load: &Load) -> Result<Contest, LoadError> {
    let own = OwnTopics::guarded()?;
    let outcome = turns(at, clusters, load, &own);
    own.delete();
    outcome
}

fn turns(at: &At, clusters: Vec<Settings>, load: &Load, own: &OwnTopics) -> Result<Contest, LoadError> {
    let topic = at.topic.clone().unwrap_or_else(own_name);
    let mut ready = Vec::new();
    for cluster in clusters {
        ready.push(prepare(at, load, cluster, &topic, own)?);
    }
    let mut rounds = vec![Vec::new(); ready.len()];
    for round in 0..at.rounds() {
        let mut order: Vec<usize> = (0..ready.len()).collect();
        if round % 2 == 1 {
            order.reverse();
        }
        for side in order {
            if ready.len() > 1 {
                let bootstrap = ready[side].cluster.bootstrap_servers.join(",");
                print::remark(&format!("round {} of {}: {bootstrap}", round + 1, at.rounds()));
            }
            rounds[side].push(one(load, &mut ready[side])?);
        }
    }
    let partitions = ready[0].target.partitions();
    let side =
        |(ready, rounds): (Ready, Vec<Round>)| Side { bootstrap: ready.cluster.bootstrap_servers.join(","), rounds };
    Ok(Contest { topic, partitions, sides: ready.into_iter().zip(rounds).map(side).collect() })
}

/// Finds or creates the topic, and fills a new one for consumers.
fn prepare(at: &At, load: &Load, settings: Settings, topic: &str, own: &OwnTopics) -> Result<Ready, LoadError> {
    let mut cluster = Cluster::with(settings.clone())?;
    let existing = match &at.topic {
        Some(topic) => match cluster.describe_topic(topic) {
            Err(LoadError::NoTopic(_)) if !matches!(load, Load::Consume(..)) => None,
            found => Some(found?),
        },
        // `--against` may name another listener of the first cluster, which has the topic already.
        None => cluster.describe_topic(topic).ok(),
    };
    let is_new = existing.is_none();
    let target = match existing {
        Some(target) => target,
        None => {
            let configs: Vec<(&str, &str)> =
                at.topic_config.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
            cluster.ask_for_topic(topic, at.partitions as usize, &configs)?;
            own.add(&settings, topic);
            cluster.wait_for_topic(topic, at.partitions as usize)?
        }
    };
    if let (Load::Consume(filling, _), true) = (load, is_new) {
        produce(&target, filling)?;
    }
    let offsets = cluster.offsets(&target)?;
    Ok(Ready { cluster: settings, target, offsets })
}

fn one(load: &Load, ready: &mut Ready) -> Result<Round, LoadError> {
    Ok(match load {
        Load::Produce(load) => Round { produced: Some(produce(&ready.target, load)?), consumed: None },
        Load::Consume(_, load) => {
            Round { produced: None, consumed: Some(consume(&ready.target, load, &ready.offsets)?) }
        }
        Load::EndToEnd(producing, consuming) => both(ready, producing, consuming)?,
    })
}

fn both(ready: &mut Ready, producing: &ProduceLoad, consuming: &ConsumeLoad) -> Result<Round, LoadError> {
    // Consumers begin after the records of earlier turns.
    ready.offsets = Cluster::with(ready.cluster.clone())?.offsets(&ready.target)?;
    let (produced, consumed) = end_to_end(&ready.target, producing, consuming, &ready.offsets)?;
    Ok(Round { produced: Some(produced), consumed: Some(consumed) })
}

/// A unique name.
fn own_name() -> String {
    let since = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap_or_default();
    format!("chronik-bench-{}-{}", since.as_millis(), std::process::id())
}
