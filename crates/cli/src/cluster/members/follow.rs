//! Follows a committed change until it ends. The cluster does the work whether or not a command follows it.

use std::time::Duration;

use chronik_client::members::{Action, MemberCommand, MemberNode, MemberReport, RaftRole, Stage};
use chronik_config::{Code, Problem};
use tokio::time::sleep;

use super::client::MemberClient;
use super::nodes::{find, stage};
use super::progress::Progress;
use crate::connection::Failure;
use crate::exit::Exit;
use crate::interrupt::interrupted;

/// For each report the metadata leader asks all nodes for their sizes, so the pause grows with long work.
const PAUSE_MIN: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// Keeps `report` up to date until the work ends, the timeout passes, or a signal arrives.
pub(super) async fn follow(
    client: &mut MemberClient,
    command: &MemberCommand,
    report: &mut MemberReport,
    timeout: Option<Duration>,
) -> Result<Exit, Failure> {
    let polling = async {
        let (mut progress, mut pause) = (Progress::new(), PAUSE_MIN);
        while let Some(phase) = phase(command, report)? {
            progress.show(&phase, report);
            sleep(pause).await;
            pause = PAUSE_MAX.min(pause + pause / 8);
            *report = client.describe().await?;
        }
        Ok(Exit::Done)
    };
    tokio::select! {
        // The signal handlers are installed before the first line of progress.
        biased;
        Ok(()) = interrupted() => Ok(Exit::Interrupted),
        outcome = polling => outcome,
        () = sleep(timeout.unwrap_or_default()), if timeout.is_some() => Ok(Exit::StillRunning),
    }
}

/// Returns the present step of the work, or none if it is done. Fails if another command has reversed this one.
pub(super) fn phase(command: &MemberCommand, report: &MemberReport) -> Result<Option<String>, Failure> {
    let id = command.node_id;
    let rebalancing = report.is_rebalancing.then(|| "rebalancing".to_owned());
    let in_stage = |node: &MemberNode| Ok(Some(format!("node {id} is {}", stage(node))));
    match (command.action(), find(report, id).map(|node| (node, node.stage()))) {
        (Action::Describe | Action::CancelRebalance, _) => Ok(None),
        (Action::Rebalance, _) | (Action::RemoveNode, None) => Ok(rebalancing),
        (Action::RemoveNode, Some((node, Stage::Leaving))) => in_stage(node),
        (Action::RemoveNode, Some(_)) => Err(reversed(format!("the removal of node {id} was cancelled"))),
        (_, None | Some((_, Stage::Leaving))) => Err(reversed(format!("the removal of node {id} was started"))),
        (_, Some((node, Stage::Member))) => {
            let is_learner = node.raft_role() == RaftRole::Learner;
            Ok(rebalancing.or_else(|| is_learner.then(|| format!("node {id} is catching up with the metadata log"))))
        }
        (_, Some((_, Stage::Replacing))) => Ok(Some(format!("node {id} is being replaced"))),
        (_, Some((node, _))) => in_stage(node),
    }
}

fn reversed(what: String) -> Failure {
    let problem = Problem::error(Code::Refused, what + " by another command")
        .fix("check the state of the nodes: chronik-server cluster list-nodes");
    Failure::new(problem, Exit::Failed)
}
