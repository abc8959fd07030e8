//! The stage and the Raft role of a node, and the notes on membership changes. A change in itself degrades nothing.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use super::problems::{EXAMPLES_MAX, copy_obstacle, nodes_text};
use super::{Examination, NodeHealth, NodeState, Problem, Severity};
use crate::metadata::record::Transition;

/// The change of a node's membership that is under way; see [`Transition`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stage {
    Member,
    Joining,
    Replacing,
    Leaving,
    Away,
    Returning,
}

/// The part of a node in the Raft group of the metadata.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RaftRole {
    Voter,
    /// It will vote when it has caught up.
    Learner,
    /// It gets the log, and the group has enough voters.
    Observer,
    /// It has no data directory yet, or its directory was retired.
    Absent,
}

impl Stage {
    pub const ALL: [Stage; 6] =
        [Stage::Member, Stage::Joining, Stage::Replacing, Stage::Leaving, Stage::Away, Stage::Returning];

    /// Returns the stage of a broker record.
    pub fn of(transition: Option<Transition>) -> Stage {
        match transition {
            None => Stage::Member,
            Some(Transition::Joining) => Stage::Joining,
            Some(Transition::Replacing) => Stage::Replacing,
            Some(Transition::Leaving { .. }) => Stage::Leaving,
            Some(Transition::Away) => Stage::Away,
            Some(Transition::Returning) => Stage::Returning,
        }
    }

    /// Returns its name in documents and labels.
    pub fn as_str(self) -> &'static str {
        match self {
            Stage::Member => "member",
            Stage::Joining => "joining",
            Stage::Replacing => "replacing",
            Stage::Leaving => "leaving",
            Stage::Away => "away",
            Stage::Returning => "returning",
        }
    }
}

impl RaftRole {
    pub const ALL: [RaftRole; 4] = [RaftRole::Voter, RaftRole::Learner, RaftRole::Observer, RaftRole::Absent];

    /// Returns its name in documents and labels.
    pub fn as_str(self) -> &'static str {
        match self {
            RaftRole::Voter => "voter",
            RaftRole::Learner => "learner",
            RaftRole::Observer => "observer",
            RaftRole::Absent => "none",
        }
    }
}

impl NodeHealth {
    /// In versions that report no roles, all nodes vote.
    pub(super) fn votes(&self) -> bool {
        self.raft_role.is_none_or(|role| role == RaftRole::Voter)
    }

    pub(super) fn lacks_directory(&self) -> bool {
        self.raft_role == Some(RaftRole::Absent)
    }

    pub(super) fn is_removed_by_force(&self) -> bool {
        self.stage == Stage::Leaving && self.lacks_directory()
    }

    /// Returns whether it is a problem if the node does not run.
    pub(super) fn has_to_run(&self) -> bool {
        let is_unused = matches!(self.stage, Stage::Joining | Stage::Leaving) && self.replicas == 0 && !self.votes();
        !is_unused && !self.is_removed_by_force()
    }
}

/// Returns the advice for a fenced node that does not answer.
pub(super) fn fix_for_down(node: &NodeHealth) -> String {
    let id = node.id;
    let start = format!("start node {id}; if it is already running, or does not start, check its log");
    match node.raft_role {
        None => start,
        Some(RaftRole::Absent) => format!("start node {id} with an empty data directory"),
        Some(_) => format!(
            "{start}. If its disk is lost: chronik-server cluster replace-node {id}. If it is gone for good: \
             chronik-server cluster remove-node {id} --force"
        ),
    }
}

/// Returns the note on a node whose membership changes.
pub(super) fn stage_note(examination: &Examination, node: &NodeHealth) -> Option<Problem> {
    let (id, replicas) = (node.id, node.replicas);
    let wait = || {
        let copying = if node.stage == Stage::Leaving { examination.moving.to.clone() } else { [id].into() };
        copy_obstacle(examination, &copying).unwrap_or_else(|| {
            "chronik-server cluster list-nodes shows the progress, and any obstacle such as a lack of space".to_string()
        })
    };
    let (code, title, fix) = match node.stage {
        Stage::Member => return None,
        Stage::Joining if node.state == NodeState::Absent => (
            "NODE_ABSENT",
            format!("node {id} was added, but has not joined yet"),
            format!(
                "start node {id} with an empty data directory; if it is running, check its log. To free the number: \
                 chronik-server cluster remove-node {id}"
            ),
        ),
        Stage::Joining => (
            "NODE_JOINING",
            format!("node {id} is joining: it catches up with the metadata"),
            format!("no action needed; if this persists, check the log of node {id}"),
        ),
        Stage::Replacing if node.lacks_directory() => return None,
        Stage::Replacing => (
            "NODE_REPLACING",
            format!("node {id} is being replaced; replicas in sync: {} of {replicas}", node.in_sync),
            wait(),
        ),
        Stage::Leaving => ("NODE_LEAVING", format!("node {id} is being removed; replicas left: {replicas}"), wait()),
        Stage::Away => (
            "NODE_AWAY",
            format!(
                "node {id} is down for longer than `restore_copies_after`: its replicas move to nodes that have room"
            ),
            format!("start node {id}, and its replicas return to it"),
        ),
        Stage::Returning => ("NODE_RETURNING", format!("node {id} gets its replicas back"), wait()),
    };
    Some(Problem { severity: Severity::Note, code, title, fix, count: 1, examples: Vec::from([format!("node {id}")]) })
}

/// Returns the note on a configuration that lists other nodes than the cluster has.
pub(super) fn peers_note(examination: &Examination) -> Option<Problem> {
    let (listed, members) = (&examination.listed_peers, examination.nodes.keys().copied().collect());
    let differing = listed.symmetric_difference(&members);
    (!listed.is_empty() && *listed != members).then(|| Problem {
        severity: Severity::Note,
        code: "PEERS_DIFFER",
        title: format!("[[peers]] lists {}, and the cluster has {}", nodes_text(listed), nodes_text(&members)),
        fix: "update the list before a node starts with an empty data directory".to_string(),
        count: differing.clone().count(),
        examples: differing.take(EXAMPLES_MAX).map(|id| format!("node {id}")).collect(),
    })
}
