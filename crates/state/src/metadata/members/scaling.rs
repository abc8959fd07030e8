//! The members follow the number of pods of a StatefulSet (ADR 0097). Pod N is node N + 1.
//!
//! Kubernetes deletes a pod without asking. Its node therefore runs on until it is removed, and a change that cannot end
//! without harm is undone. No step here gives up a data directory that has records.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::reconciler::lags;
use super::{Command, Refusal};
use crate::ids::BrokerId;
use crate::metadata::Image;
use crate::metadata::record::{BrokerRecord, NO_LEADER};
use crate::rule::{Rule, upheld};

/// Fewer nodes stop working when one of them is down.
const NODES_MIN: usize = 3;
/// The nodes of deleted pods learn of the change within this time, so that they restart in turn after it is undone.
const UNDO_AFTER_MS: i64 = 5_000;
/// Longer than an election.
const UNDO_WITHOUT_LEADER_AFTER_MS: i64 = 15_000;
/// Longer than the restart of a pod.
const UNDO_WHILE_DOWN_AFTER_MS: i64 = 120_000;

/// The wishes of a StatefulSet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Declared {
    /// The number of pods, which is the highest node ID. With 0 the cluster is switched off, and keeps its members.
    pub replicas: BrokerId,
    pub accepts_fewer_copies: bool,
}

/// Returns whether a member runs in a pod of the StatefulSet. Other members are never removed.
pub type IsPod<'a> = dyn Fn(&BrokerRecord) -> bool + 'a;

/// The next step towards the declared number.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Scaling {
    /// The members are as declared, or on their way.
    Nothing,
    /// Reserves the number of this pod's node.
    Add(BrokerId),
    /// If the command is refused, the change is undone with [`Image::undo_scaling`].
    Remove(Command),
    Undo(Undo),
}

/// The StatefulSet gets its pods back.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Undo {
    pub replicas: BrokerId,
    /// The cause has to last so long.
    pub after_ms: i64,
    pub refusal: Refusal,
}

impl Image {
    /// Returns the step of the metadata leader.
    pub fn scaling(&self, declared: Declared, is_pod: &IsPod<'_>) -> Scaling {
        let surplus = self.surplus(declared, is_pod);
        if surplus.is_empty() {
            return (1..=declared.replicas)
                .find(|id| self.broker(*id).is_none())
                .map_or(Scaling::Nothing, Scaling::Add);
        }
        let undo = |after_ms, why: String, fix: &str| {
            let refusal = Refusal::new(format!("the cluster cannot shrink to {} nodes", declared.replicas), why, fix);
            self.undo_scaling(declared, is_pod, refusal)
                .map_or(Scaling::Nothing, |it| Scaling::Undo(Undo { after_ms, ..it }))
        };
        if let Some(id) = surplus.iter().find(|node| self.is_missed(node)).map(|node| node.id) {
            let why = format!("node {id} is down, and has replicas of partitions without a leader");
            return undo(UNDO_AFTER_MS, why, "let its pod start, and scale down again");
        }
        if let Some(id) = surplus.iter().find(|node| self.is_down_with_tiered_logs(node)).map(|node| node.id) {
            let why = format!("node {id} is down, and has yet to find its tiered records in the object store");
            return undo(UNDO_WHILE_DOWN_AFTER_MS, why, "let its pod start or replace its node, and scale down again");
        }
        let fewer_copies = declared.accepts_fewer_copies;
        let staying: Vec<&BrokerRecord> = surplus.iter().copied().filter(|node| !node.is_leaving()).collect();
        if let Some(unused) = staying.iter().find(|node| node.raft_id().is_none()) {
            let id = unused.id;
            return Scaling::Remove(Command::RemoveNode { id, force: false, fewer_copies, accept_data_loss: false });
        }
        if staying.is_empty() {
            return Scaling::Nothing;
        }
        let is_surplus = |id: BrokerId| surplus.iter().any(|node| node.id == id);
        let remaining = || self.brokers().filter(|node| !is_surplus(node.id) && !node.is_leaving());
        if remaining().count() < NODES_MIN && !fewer_copies && upheld(Rule::ScalingKeepsThreeNodes) {
            let why = "fewer than three nodes hold fewer copies, and stop working when one of them is down";
            return undo(UNDO_AFTER_MS, why.into(), "keep the number, or set acceptFewerCopies=true in the chart");
        }
        if let Some(down) = remaining().find(|node| !node.may_lead() || !node.takes_replicas()) {
            let why = format!("node {} is down, and would have to take replicas and votes", down.id);
            return undo(UNDO_WHILE_DOWN_AFTER_MS, why, "start or replace it, and scale down again");
        }
        Scaling::Remove(Command::RemoveNodes { ids: staying.iter().map(|node| node.id).collect(), fewer_copies })
    }

    /// Returns the step of a node that knows no metadata leader. `is_current`: it has had one since its start.
    pub fn scaling_without_leader(&self, declared: Declared, is_pod: &IsPod<'_>, is_current: bool) -> Option<Undo> {
        let surplus = self.surplus(declared, is_pod).iter().filter(|node| node.raft_id().is_some()).count();
        // An old image can list nodes that were removed long ago.
        let is_needed = is_current || 2 * surplus >= self.brokers().filter(|node| node.raft_id().is_some()).count();
        let refusal = Refusal::new(
            format!("the cluster cannot shrink to {} nodes", declared.replicas),
            "it has no metadata leader, and the nodes of the deleted pods may be needed for a majority",
            "let their pods start, and scale down again",
        );
        let undo = self.undo_scaling(declared, is_pod, refusal).filter(|_| is_needed && upheld(Rule::NeededPodsReturn));
        undo.map(|undo| Undo { after_ms: UNDO_WITHOUT_LEADER_AFTER_MS, ..undo })
    }

    /// Returns the number of pods that runs every data directory again; none if the declared number does.
    pub fn undo_scaling(&self, declared: Declared, is_pod: &IsPod<'_>, refusal: Refusal) -> Option<Undo> {
        let surplus = self.surplus(declared, is_pod);
        let replicas = surplus.iter().filter(|node| node.raft_id().is_some()).map(|node| node.id).max()?;
        Some(Undo { replicas, after_ms: UNDO_AFTER_MS, refusal })
    }

    /// Returns whether node `id` has to run on after Kubernetes has asked it to stop.
    ///
    /// A removal goes on when the pod is declared again. A node that misses its end cannot note that its replicas have
    /// moved, and the next pod could not use the volume.
    pub fn outlasts_its_pod(&self, id: BrokerId, declared: Declared) -> bool {
        let goes = self.broker(id).is_some_and(|own| id > declared.replicas || own.is_leaving());
        declared.replicas > 0 && goes && upheld(Rule::NodesOutlastTheirPods)
    }

    /// Returns whether node `id` may restart after its pod was deleted and declared again. Such nodes restart one at a
    /// time, from the highest down. `at_deletion` is the image at the time at which the pod was deleted.
    pub fn is_turn_to_restart(&self, id: BrokerId, at_deletion: &Image, is_pod: &IsPod<'_>) -> bool {
        let has_restarted = |node: &BrokerRecord| at_deletion.broker(node.id).is_none_or(|old| old.epoch != node.epoch);
        let is_in_sync = |node: &BrokerRecord| !self.partitions().any(|(_, held)| lags(held, node.id));
        let mut others = self.brokers().filter(|node| node.id != id && node.raft_id().is_some() && is_pod(node));
        others.all(|node| node.may_lead() && is_in_sync(node) && (node.id < id || has_restarted(node)))
    }

    /// Returns whether the data directory of the removed node `id` may be emptied for a later pod, by its own last image.
    pub fn has_moved_everything_off(&self, id: BrokerId) -> bool {
        let has_left = self.brokers().next().is_some() && self.broker(id).is_none_or(|own| own.is_leaving());
        has_left && (!self.has_replicas_on(id) || !upheld(Rule::OnlyDrainedVolumesAreEmptied))
    }

    /// Returns the members whose pods are deleted.
    fn surplus(&self, declared: Declared, is_pod: &IsPod<'_>) -> Vec<&BrokerRecord> {
        let is_surplus = |node: &&BrokerRecord| (1..node.id).contains(&declared.replicas) && is_pod(node);
        self.brokers().map(AsRef::as_ref).filter(is_surplus).collect()
    }

    fn is_missed(&self, node: &BrokerRecord) -> bool {
        node.fenced
            && node.raft_id().is_some()
            && upheld(Rule::NeededPodsReturn)
            && self.partitions().any(|(_, held)| held.leader == NO_LEADER && held.replicas.contains(&node.id))
    }
}
