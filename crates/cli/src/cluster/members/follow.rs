//! Follows a committed change until it ends. The cluster does the work whether or not a command follows it.

use std::time::Duration;

use chronik_client::members::{Action, MemberCommand, MemberNode, MemberReport, RaftRole, Stage};
use chronik_config::{Code, Problem};

use super::client::MemberClient;
use super::nodes::{find, stage};
use super::progress::Progress;
use crate::connection::Failure;
use crate::exit::Exit;
use crate::follow::until_done;

/// Keeps `report` up to date until the work ends, the timeout passes, or a signal arrives.
pub(super) async fn follow(
    client: &mut MemberClient,
    command: &MemberCommand,
    report: &mut MemberReport,
    timeout: Option<Duration>,
) -> Result<Exit, Failure> {
    if phase(command, report)?.is_none() {
        return Ok(Exit::Done);
    }
    let (mut progress, mut is_stale) = (Progress::new(), false);
    let is_done = async || {
        if std::mem::replace(&mut is_stale, true) {
            let before = std::mem::replace(report, client.describe().await?);
            let is_cancelled = report.metadata_leader == before.metadata_leader
                && report.cancelled_rebalances > before.cancelled_rebalances;
            if is_cancelled && command.action() == Action::Rebalance {
                return Err(cancelled());
            }
        }
        Ok(phase(command, report)?.inspect(|phase| progress.show(phase, report)).is_none())
    };
    until_done(timeout, is_done).await
}

/// Returns the present step of the work, or none if it is done. Fails if another command has reversed this one.
pub(super) fn phase(command: &MemberCommand, report: &MemberReport) -> Result<Option<String>, Failure> {
    let id = command.node_id;
    let rebalancing = || match report.is_rebalance_cancelled {
        true => Err(cancelled()),
        false => Ok(report.is_rebalancing.then(|| "rebalancing".to_owned())),
    };
    let in_stage = |node: &MemberNode| Ok(Some(format!("node {id} is {}", stage(node))));
    match (command.action(), find(report, id).map(|node| (node, node.stage()))) {
        (Action::Describe | Action::CancelRebalance, _) => Ok(None),
        (Action::Rebalance, _) | (Action::RemoveNode, None) => rebalancing(),
        (Action::RemoveNode, Some((node, Stage::Leaving))) => in_stage(node),
        (Action::RemoveNode, Some(_)) => Err(reversed(format!("the removal of node {id} was cancelled"))),
        (_, None | Some((_, Stage::Leaving))) => Err(reversed(format!("the removal of node {id} was started"))),
        (_, Some((node, Stage::Member))) => {
            let is_learner = node.raft_role() == RaftRole::Learner;
            Ok(rebalancing()?.or_else(|| is_learner.then(|| format!("node {id} is catching up with the metadata log"))))
        }
        (_, Some((_, Stage::Replacing))) => Ok(Some(format!("node {id} is being replaced"))),
        (_, Some((node, _))) => in_stage(node),
    }
}

fn cancelled() -> Failure {
    reversed("the rebalance was cancelled".to_owned())
}

fn reversed(what: String) -> Failure {
    let problem = Problem::error(Code::Refused, what + " by another command")
        .fix("check the state of the nodes: chronik-server cluster list-nodes");
    Failure::new(problem, Exit::Failed)
}
