//! The note on moves that add no replica, and so wait until one that stays has verified its log.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;

use super::problems::{EXAMPLES_MAX, nodes_text, some_partitions};
use super::{Examination, PartitionFacts, Problem, Severity};
use crate::ids::BrokerId;

/// The nodes that keep their replicas, by the name of each such partition.
#[derive(Debug, Default)]
pub(super) struct Shrinks(BTreeMap<String, BTreeSet<BrokerId>>);

impl PartitionFacts<'_> {
    /// On the way back from a move, the replicas that it has added are removed too.
    pub(super) fn shrinks(&self) -> bool {
        !self.removing.is_empty() && self.adding.iter().all(|id| self.removing.contains(id))
    }
}

impl Shrinks {
    pub(super) fn examine(&mut self, partition: &PartitionFacts<'_>) {
        if partition.shrinks() {
            let kept = partition.replicas.iter().copied().filter(|id| !partition.removing.contains(id));
            self.0.insert(format!("{}-{}", partition.topic, partition.partition), kept.collect());
        }
    }
}

pub(super) fn problem(examination: &Examination) -> Option<Problem> {
    let all = &examination.shrinks.0;
    let (partitions, first) = (some_partitions(all.len())?, all.keys().next()?);
    let is_damaged = |(name, kept): &(&String, &BTreeSet<BrokerId>)| {
        examination.damaged.get(*name).is_some_and(|damaged| kept.is_subset(damaged))
    };
    let nodes = nodes_text(&all.values().flatten().copied().collect());
    Some(Problem {
        severity: Severity::Note,
        code: "SHRINKING_PARTITIONS",
        title: format!("{partitions} ({first}{}) moving to fewer replicas", if all.len() > 1 { ", …" } else { "" }),
        fix: match all.iter().find(is_damaged) {
            Some((name, kept)) => {
                format!(
                    "mend the damaged records of {name} on {}: its other replicas stay until then",
                    nodes_text(kept)
                )
            }
            None => format!(
                "the other replicas are removed when those on {nodes} are in sync, and one has read its records. If that lasts, \
                 check the logs there. To list the moves: chronik-server cluster move --list"
            ),
        },
        count: all.len(),
        examples: all.keys().take(EXAMPLES_MAX).cloned().collect(),
    })
}
