//! Chooses the voters: the Raft group follows the nodes of the image, one member at a time (Ongaro 2014, §4.1).
//!
//! Every member enters and leaves as a learner. A learner that stays one is an observer.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use super::LEVEL;
use crate::ids::BrokerId;
use crate::metadata::Image;
use crate::metadata::record::BrokerRecord;
use crate::rule::{Rule, upheld};

/// The Raft group as its leader sees it, by Raft ids.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Quorum {
    pub leader: u64,
    pub voters: Vec<u64>,
    pub learners: Vec<u64>,
    /// Members that answer the leader and have nearly all committed entries.
    pub caught_up: Vec<u64>,
}

/// One step of the Raft group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum QuorumChange {
    AddLearner(u64),
    Promote(u64),
    Demote(u64),
    RemoveLearner(u64),
    TransferLeadership(u64),
}

/// Returns the next step towards at most `voters_max` voters. `image` must be committed. `gone`: nodes that have been
/// fenced for so long that an observer takes their vote.
pub fn next_quorum_change(
    image: &Image,
    quorum: &Quorum,
    voters_max: usize,
    gone: &[BrokerId],
) -> Option<QuorumChange> {
    if image.chronik_version() < LEVEL {
        return None;
    }
    let nodes: BTreeMap<u64, &BrokerRecord> =
        image.brokers().filter_map(|broker| Some((broker.raft_id()?, broker.as_ref()))).collect();
    let (voters, learners) = (|| quorum.voters.iter().copied(), || quorum.learners.iter().copied());
    let stays = |id: &u64| nodes.get(id).is_some_and(|node| !node.is_leaving());
    let is_ready = |id: &u64| quorum.caught_up.contains(id) && nodes.get(id).is_some_and(|node| node.may_lead());
    // A site that is down keeps its votes: in the two other sites, one would get the majority.
    let keeps_votes =
        image.voters_across_sites(voters_max, gone).is_none() && image.voters_across_sites(voters_max, &[]).is_some();
    let gone = if keeps_votes { &[] } else { gone };
    let is_gone = |id: &u64| nodes.get(id).is_none_or(|node| gone.contains(&node.id));

    // The Raft library cannot run a leader that is no member.
    let steps_down = !stays(&quorum.leader) || !quorum.voters.contains(&quorum.leader);
    if let Some(successor) = voters().find(|id| steps_down && stays(id) && is_ready(id)) {
        return Some(QuorumChange::TransferLeadership(successor));
    }
    if let Some(id) = nodes.keys().find(|id| !quorum.voters.contains(id) && !quorum.learners.contains(id)) {
        return Some(QuorumChange::AddLearner(*id));
    }
    if let Some(id) = learners().find(|id| !nodes.contains_key(id) && *id != quorum.leader) {
        return Some(QuorumChange::RemoveLearner(id));
    }

    let can_be_spared = |id: &u64| {
        let ready = voters().filter(|other| other != id && (*other == quorum.leader || is_ready(other))).count();
        *id != quorum.leader && (2 * ready > quorum.voters.len() - 1 || !upheld(Rule::DemotionKeepsMajority))
    };
    // A retired directory only makes the majority larger.
    if let Some(id) = voters().find(|id| !nodes.contains_key(id) && can_be_spared(id)) {
        return Some(QuorumChange::Demote(id));
    }
    let voters_in_rack = |id: &u64| {
        let in_rack = |other: &u64| stays(other) && !is_gone(other) && nodes[other].rack == nodes[id].rack;
        nodes[id].rack.as_ref().map_or(0, |_| voters().filter(in_rack).count())
    };
    let voters_in_site = |id: &u64| {
        let in_site =
            |other: &u64| stays(other) && !is_gone(other) && nodes[other].site_name() == nodes[id].site_name();
        nodes[id].site.as_ref().map_or(0, |_| voters().filter(in_site).count())
    };
    // Every site has less than half of the votes. A vote leaves a crowded site by a promotion and then a demotion.
    let across_sites = image.voters_across_sites(voters_max, gone);
    let (voters_max, site_max) = across_sites.map_or((voters_max, usize::MAX), |voters| (voters, (voters - 1) / 2));
    let is_crowded = |id: &u64| stays(id) && voters_in_site(id) > site_max;
    let has_crowded_site = voters().any(|id| is_crowded(&id));
    if voters().filter(|id| stays(id) && !is_gone(id)).count() < voters_max + usize::from(has_crowded_site) {
        let candidates = learners().filter(|id| stays(id) && (is_ready(id) || !upheld(Rule::PromotedWhenCaughtUp)));
        let candidates = candidates.filter(|id| voters_in_site(id) < site_max);
        if let Some(id) = candidates.min_by_key(|id| (voters_in_site(id), voters_in_rack(id), nodes[id].id)) {
            return Some(QuorumChange::Promote(id));
        }
    }
    let is_drained = |node: &&BrokerRecord| node.is_leaving() && !image.has_replicas_on(node.id);
    if let Some(id) = voters().find(|id| nodes.get(id).is_some_and(is_drained) && can_be_spared(id)) {
        return Some(QuorumChange::Demote(id));
    }
    let has_surplus = voters().filter(stays).count() > voters_max;
    let surplus = voters().filter(|id| has_surplus && stays(id) && can_be_spared(id));
    let surplus = surplus.filter(|id| is_gone(id) || is_crowded(id) || !has_crowded_site);
    surplus
        .max_by_key(|id| (is_gone(id), !is_ready(id), voters_in_site(id), voters_in_rack(id), nodes[id].id))
        .map(QuorumChange::Demote)
}

impl Image {
    /// Returns whether any partition has a replica on the node.
    pub fn has_replicas_on(&self, id: BrokerId) -> bool {
        self.partitions().any(|(_, partition)| partition.replicas.contains(&id))
    }
}
