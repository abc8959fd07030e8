//! Decides what an empty node without `[[peers]]` does: create a cluster, join one, or wait (ADR 0051).
//!
//! The node works in rounds. It reads its source of addresses, asks the nodes there, and hands the answers to
//! [`Discoverer::decide`]. Only the first founder creates the cluster; all other nodes join it.

mod founders;
mod settings;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

pub use self::settings::PEERS;
use self::settings::{have_same_source, may_share_cluster};
use crate::ids::BrokerId;
use crate::rule::{Rule, upheld};

/// The node ID of an empty node that leaves the choice to its cluster.
pub const UNNUMBERED: BrokerId = -1;
/// The time between two calls of a node to its registry.
pub const RENEWAL_INTERVAL_MS: i64 = 1000;
/// A registry must lack the claim for this long before a node writes one. After the registry has lost its data, the
/// members of a running cluster restore the claim in that time.
pub const UNCLAIMED_MIN_MS: i64 = 4 * RENEWAL_INTERVAL_MS;

/// The ID of a data directory.
pub type DirectoryId = [u8; 16];

/// The state that an empty node keeps between rounds.
#[derive(Debug)]
pub struct Discoverer {
    directory_id: DirectoryId,
    node_id: BrokerId,
    settings: String,
    /// The founders of the previous round, if that round allowed a new cluster.
    ready: Option<Vec<Founder>>,
    unclaimed_since_ms: Option<i64>,
    /// The address of the last member of this node's cluster that has answered.
    member_address: Option<String>,
}

/// The results of one round.
#[derive(Clone, Debug)]
pub struct Round {
    pub source: Source,
    /// The answers by `raft` address. A node that has not answered in this round is absent.
    pub answers: BTreeMap<String, Answer>,
    /// The addresses of members that have called this node since its start.
    pub callers: Vec<String>,
}

/// The founders, as the list, DNS or the registry names them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Source {
    /// The founders' addresses, in order.
    Listed(Vec<String>),
    /// The registry has no claim. The first `expect` empty nodes become the founders.
    Unclaimed { expect: usize, registered: Vec<String> },
    /// The registry has a claim. `deletion` is the command that deletes it.
    Claimed { founders: Vec<Claimant>, deletion: String },
    /// The source names too few founders so far; the text says which are missing.
    Incomplete(String),
    /// The source cannot be read; the text has the cause and the fix.
    Failed(String),
}

/// A founder in the claim of a registry. A claim without founders says that the cluster exists.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Claimant {
    pub address: String,
    pub directory_id: DirectoryId,
}

/// The answer of one node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    /// The node belongs to no cluster.
    Empty(Candidate),
    /// The node belongs to a cluster.
    Member(Member),
}

/// A member of this node's cluster, or of another one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    pub cluster_id: String,
    /// The ID under which its cluster has the directory of the asking node.
    pub known_as: Option<BrokerId>,
    pub applied_index: u64,
    /// Its discovery settings as text, or [`PEERS`].
    pub settings: String,
    /// The asking node has its address in `join`. Addresses from DNS, a registry or a call may have changed hands.
    pub is_listed: bool,
}

impl Round {
    fn members(&self) -> impl Iterator<Item = (&String, &Member)> + Clone {
        self.answers.iter().filter_map(|(address, answer)| match answer {
            Answer::Member(member) => Some((address, member)),
            Answer::Empty(_) => None,
        })
    }
}

/// An empty node, as it describes itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Candidate {
    pub directory_id: DirectoryId,
    /// Its `node_id`, or [`UNNUMBERED`].
    pub node_id: BrokerId,
    /// The settings that define its founders, as text.
    pub settings: String,
    /// The addresses that it advertises.
    pub endpoints: Vec<String>,
}

/// A node of a new cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Founder {
    /// The key of its answer.
    pub address: String,
    pub directory_id: DirectoryId,
    pub node_id: BrokerId,
}

/// The next action of the node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Create a cluster of these nodes. The first is this node.
    Found(Vec<Founder>),
    /// Become a member: the cluster has this data directory.
    Join { cluster_id: String, node_id: BrokerId },
    /// Ask the member at this address for admission.
    Apply { address: String },
    /// Write this claim, unless the registry has one.
    Claim(Vec<Claimant>),
    /// Wait for other nodes; the text says for which.
    Wait(String),
    /// Wait for the operator; the text has the cause and the fix.
    Refuse(String),
}

impl Discoverer {
    /// `node_id` is the configured ID, or [`UNNUMBERED`]. All founders must have equal `settings`.
    pub fn new(directory_id: DirectoryId, node_id: BrokerId, settings: String) -> Self {
        Discoverer { directory_id, node_id, settings, ready: None, unclaimed_since_ms: None, member_address: None }
    }

    /// Returns whether a member of this node's cluster has answered. The node then takes part in no new cluster.
    pub fn has_met_member(&self) -> bool {
        self.member_address.is_some()
    }

    /// Returns the addresses of members that belong to another cluster. Their calls do not prevent a new cluster.
    pub fn strangers<'a>(&self, round: &'a Round) -> Vec<&'a String> {
        let own_clusters = self.own_clusters(round);
        let is_stranger = |member: &Member| {
            !own_clusters.contains(&member.cluster_id) && !may_share_cluster(&self.settings, &member.settings)
        };
        round.members().filter(|(_, member)| is_stranger(member)).map(|(address, _)| address).collect()
    }

    /// Returns the IDs of the clusters that the settings of this node lead to, or that have its directory.
    fn own_clusters<'a>(&self, round: &'a Round) -> BTreeSet<&'a String> {
        let is_own =
            |it: &&Member| it.is_listed || it.known_as.is_some() || have_same_source(&self.settings, &it.settings);
        round.members().map(|(_, member)| member).filter(is_own).map(|member| &member.cluster_id).collect()
    }

    /// Returns the next step. Each round must begin after the previous one has ended.
    pub fn decide(&mut self, round: &Round, now_ms: i64) -> Step {
        let (ready, unclaimed_since_ms) = (self.ready.take(), self.unclaimed_since_ms.take());
        if let Some(step) = self.towards_members(round) {
            return step;
        }
        if let Some((address, Member { cluster_id, settings, .. })) = round.members().next() {
            return Step::Refuse(format!(
                "the node at {address} is a member of cluster {cluster_id} with {settings}, but this node has {}, so it \
                 neither joins that cluster nor creates one. Fix: to join it, give both nodes the same \
                 [cluster.discovery]. Otherwise remove the stale address from that cluster, DNS or the registry, and \
                 restart this node",
                self.settings
            ));
        }
        if let Some(address) = round.callers.first() {
            return Step::Refuse(format!(
                "the node at {address} has called this node as a member of an existing cluster, and does not answer now. \
                 Fix: start it, or check the network to it. To create a new cluster instead, stop the old one and \
                 restart this node"
            ));
        }
        let founders = match &round.source {
            Source::Failed(text) => Err(Step::Refuse(text.clone())),
            _ if let Some(address) = &self.member_address => Err(Step::Refuse(format!(
                "the node at {address} has answered as a member of an existing cluster, and no member answers now. Fix: \
                 start one, or check the network to it. To create a new cluster instead, stop the old one and restart \
                 this node"
            ))),
            Source::Incomplete(text) => Err(Step::Wait(text.clone())),
            Source::Unclaimed { expect, registered } => {
                let since_ms = *self.unclaimed_since_ms.insert(unclaimed_since_ms.unwrap_or(now_ms));
                Err(self.claim(round, *expect, registered, now_ms - since_ms))
            }
            Source::Listed(addresses) => founders::of_list(round, addresses, &self.settings),
            Source::Claimed { founders, deletion } => founders::of_claim(round, founders, deletion, &self.settings),
        };
        founders.map_or_else(|step| step, |founders| self.found(founders, ready))
    }

    /// Returns the step towards an existing cluster, if a member of this node's cluster has answered.
    fn towards_members(&mut self, round: &Round) -> Option<Step> {
        let own_clusters = self.own_clusters(round);
        let members = round.members().filter(|(_, member)| own_clusters.contains(&member.cluster_id));
        let (address, Member { cluster_id, known_as, .. }) =
            members.clone().max_by_key(|(_, member)| (member.applied_index, member.known_as))?;
        self.member_address = Some(address.clone());
        if own_clusters.len() > 1 {
            let places: Vec<_> = members.map(|(address, it)| format!("{address} to {}", it.cluster_id)).collect();
            return Some(Step::Refuse(format!(
                "the nodes belong to different clusters ({}), so this node joins none. Fix: stop the nodes of the wrong \
                 cluster, or correct [cluster.discovery]",
                places.join(", ")
            )));
        }
        Some(match *known_as {
            Some(node_id) if [UNNUMBERED, node_id].contains(&self.node_id) => {
                Step::Join { cluster_id: cluster_id.clone(), node_id }
            }
            Some(node_id) => Step::Refuse(format!(
                "the cluster has this data directory as node {node_id}, but `node_id` is {}. Fix: set `node_id` to \
                 {node_id}, and restart this node",
                self.node_id
            )),
            None => Step::Apply { address: address.clone() },
        })
    }

    fn claim(&self, round: &Round, expect: usize, registered: &[String], unclaimed_ms: i64) -> Step {
        match founders::to_claim(round, expect, registered, &self.settings) {
            Ok(_) if unclaimed_ms < UNCLAIMED_MIN_MS => Step::Wait(format!(
                "waiting {} s for members of an existing cluster to register",
                UNCLAIMED_MIN_MS / 1000
            )),
            Ok(claimants) => Step::Claim(claimants),
            Err(step) => step,
        }
    }

    /// Two equal rounds prove that all founders were empty at one moment, since a member never becomes empty again
    /// without a new directory ID.
    fn found(&mut self, founders: Vec<Founder>, ready: Option<Vec<Founder>>) -> Step {
        let creators = if upheld(Rule::OnlyFirstFounderCreates) { &founders[..1] } else { &founders[..] };
        if creators.iter().all(|creator| creator.directory_id != self.directory_id) {
            return Step::Wait(format!("waiting for the node at {} to create the cluster", founders[0].address));
        }
        if ready.as_ref() == Some(&founders) || !upheld(Rule::FoundersAreEmptyTogether) {
            return Step::Found(founders);
        }
        self.ready = Some(founders);
        Step::Wait("asking the founders a second time".into())
    }
}
