//! The sentences at the start and at the end of a change.

use chronik_client::members::{Action, MemberCommand, MemberReport, RaftRole, Stage};

use super::nodes::find;
use super::progress::left;
use crate::text::{counted, escaped};

/// Returns the consequences of an accepted command that an operator may not expect.
pub(super) fn notes(command: &MemberCommand, before: &MemberReport) -> Vec<String> {
    let (id, mut notes) = (command.node_id, Vec::new());
    if command.action() != Action::RemoveNode {
        return notes;
    }
    if before.metadata_leader == id {
        notes.push(format!("node {id} is the metadata leader, and transfers its leadership to another node first"));
    }
    let remaining = before.nodes.iter().filter(|node| !matches!(node.stage(), Stage::Leaving | Stage::Joining));
    let remaining = remaining.filter(|node| node.id != id).count();
    if command.fewer_copies {
        notes.push(format!(
            "with {}, new topics need a replication_factor of at most {remaining}. If that is not above \
             min.insync.replicas, one failed node stops writes with acks=all",
            counted(remaining, "node")
        ));
    }
    if remaining == 2 {
        notes.push("a cluster of 2 nodes needs both of them to elect leaders".to_owned());
    }
    notes
}

/// Returns the last line of a change that has ended.
pub(super) fn done(command: &MemberCommand, before: &MemberReport, after: &MemberReport) -> String {
    let id = command.node_id;
    let (replicas, leaders) = find(after, id).map_or((0, 0), |node| (node.replicas, node.leaders));
    let share = format!("it has {} and leads {leaders}", counted(replicas as usize, "replica"));
    let was_running = find(before, id).is_some_and(|node| node.is_up && node.raft_role() != RaftRole::Absent);
    match command.action() {
        Action::AddNode => format!("node {id} has joined: {share}"),
        Action::ReplaceNode => format!("node {id} was replaced: {share}"),
        Action::RemoveNode if was_running => {
            format!("node {id} was removed: it stops by itself, and its machine can be shut down")
        }
        Action::RemoveNode => format!("node {id} was removed"),
        Action::CancelRemoval => format!("the removal of node {id} was cancelled: {share}"),
        Action::CancelRebalance if before.is_rebalancing => {
            "the rebalance was cancelled; partitions that have already moved stay".to_owned()
        }
        Action::CancelRebalance => "no rebalance is under way".to_owned(),
        Action::Rebalance | Action::Describe => "the rebalance has ended".to_owned(),
    }
}

/// Returns the lines about unfinished moves and their obstacles; none if there are neither.
pub(super) fn work(report: &MemberReport) -> String {
    let moves = (report.partitions_left > 0).then(|| format!("moving: {}\n", left(report)));
    let obstacles = report.obstacles.iter().map(|obstacle| format!("waiting: {}\n", escaped(obstacle)));
    moves.into_iter().chain(obstacles).collect()
}
