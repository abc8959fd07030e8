//! Asks before the data directory of a node is given up.

use chronik_client::Cluster;
use chronik_client::members::{Action, Cause, MemberCommand};
use chronik_config::{Problem, Severity};

use super::arguments::Change;
use super::client::{MemberClient, accepted, problem};
use crate::confirm::{confirm, confirm_by_word, has_terminal};
use crate::connection::Failure;
use crate::print;

const DATA_LOSS_WORD: &str = "lose";

/// Returns the command to which the operator has agreed. Dry runs come first, so that no refusal follows a question.
pub(super) async fn obtain(
    change: &Change<'_>,
    cluster: &Cluster,
    client: &mut MemberClient,
) -> Result<MemberCommand, Failure> {
    let command = change.command.clone();
    let id = command.node_id;
    let text = match command.action() {
        Action::ReplaceNode => format!("give up the data directory of node {id}"),
        Action::RemoveNode if command.force => format!("remove node {id} and give up its data directory"),
        _ => return Ok(command),
    };
    // A new throttle alone counts as a change, and needs no question.
    let trial = MemberCommand { dry_run: true, throttle_bytes_per_second: None, ..command.clone() };
    let mut report = client.send(&MemberCommand { accept_data_loss: false, ..trial.clone() }).await?;
    let may_accept = command.accept_data_loss || (has_terminal() && !command.dry_run);
    if let Some(loss) = report.refusal.take_if(|refusal| may_accept && refusal.cause() == Cause::DataLoss) {
        report = accepted(client.send(&MemberCommand { accept_data_loss: true, ..trial }).await?)?;
        print::problems(&[Problem { severity: Severity::Warning, fix: String::new(), ..problem(&loss) }]);
        print::remark(
            "warning: new records take the offsets of lost ones, and a consumer group beyond the new end may skip them. So \
             may a share group that loses its state. Stop the producers, and afterwards run `chronik-server group reset` for the groups concerned",
        );
        if !command.accept_data_loss {
            confirm_by_word(cluster, &text, DATA_LOSS_WORD).await?;
            return Ok(MemberCommand { accept_data_loss: true, ..command });
        }
    }
    if accepted(report)?.has_changed && !command.dry_run {
        confirm(cluster, &text, change.is_confirmed).await?;
    }
    Ok(command)
}
