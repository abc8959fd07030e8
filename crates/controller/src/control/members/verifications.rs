//! The reports of [verified](chronik_state::metadata::verify) replicas on their way from the heartbeats to the next step.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use chronik_state::ids::{BrokerId, LogId};
use chronik_state::metadata::Image;
use chronik_state::metadata::verify::Verified;
use tracing::warn;

use crate::messages::VerifiedReplicas;

#[derive(Default)]
pub(in crate::control) struct Verifications {
    /// The last reports of each node.
    reports: RefCell<BTreeMap<BrokerId, Vec<Verified>>>,
    /// The nodes of a version that verifies nothing.
    earlier: RefCell<BTreeSet<BrokerId>>,
}

impl Verifications {
    /// Takes the lists of a heartbeat. A move that keeps only nodes of an earlier version ends unverified, as it did there.
    pub(in crate::control) fn note(
        &self,
        image: &Image,
        id: BrokerId,
        verified: Option<&VerifiedReplicas>,
        damaged: &BTreeSet<LogId>,
    ) {
        let mut earlier = self.earlier.borrow_mut();
        let mut reports = match verified {
            Some(verified) => {
                earlier.remove(&id);
                verified.reports(id)
            }
            None => {
                earlier.insert(id);
                let keeps_only_earlier = |Verified { log, .. }: &Verified| {
                    let partition = image.partition(log.topic, log.partition);
                    partition.is_some_and(|partition| partition.target().all(|id| earlier.contains(&id)))
                };
                image.awaited_verifications().filter(|report| report.broker == id).filter(keeps_only_earlier).collect()
            }
        };
        reports.retain(|report| !damaged.contains(&report.log));
        self.reports.borrow_mut().insert(id, reports);
    }

    /// Returns the reports for one step. The nodes repeat those that it does not commit.
    pub(super) fn take(&self) -> Vec<Verified> {
        let (reports, earlier) = (self.reports.take(), self.earlier.borrow());
        for (node, reports) in reports.iter().filter(|(id, reports)| earlier.contains(id) && !reports.is_empty()) {
            warn!(
                node,
                partitions = reports.len(),
                "moves end without a check of the replicas that stay, because their nodes run an earlier version"
            );
        }
        reports.into_values().flatten().collect()
    }

    pub(super) fn forget(&self) {
        self.reports.take();
    }
}
