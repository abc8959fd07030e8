//! Queries to the share coordinator on another node. Needs level 4.

use chronik_controller::client::ClusterClient;
use chronik_controller::messages::{ShareStateAction, ShareStateItem, ShareStateRequest, ShareStateResponse};
use chronik_state::ids::{BrokerId, LogId, TopicId};
use chronik_state::share::store::{Command, Entry, Epochs, UncleanElection};

use super::codec::{decode_entry, encode_entry};
use super::coordinator::{Entries, Query, ShareCoordinator};
use crate::thread::ThreadContext;

/// Asks node `to`, from any thread.
pub(super) async fn ask(client: &ClusterClient, to: BrokerId, group_id: &str, query: &Query) -> Option<Entries> {
    let request = ShareStateRequest {
        group_id: group_id.into(),
        lists: *query == Query::List,
        commands: match query {
            Query::List => Vec::new(),
            Query::Run(commands) => commands.iter().map(|(id, command)| item_of_command(*id, command)).collect(),
        },
        ..ShareStateRequest::default()
    };
    let response = client.ask_share_state(to, request).await.filter(|response| response.is_committed)?;
    response.entries.iter().map(|item| id_of(item).zip(decode_entry(item.entry.as_deref()).ok()?)).collect()
}

impl ShareCoordinator {
    /// Serves the query of another node.
    pub async fn serve_peer(&self, thread: &ThreadContext, request: ShareStateRequest) -> ShareStateResponse {
        let commands: Option<Vec<_>> = request.commands.iter().map(|item| id_of(item).zip(command_of(item))).collect();
        // The key of a record has an int16 for the length of the group id.
        let Some(commands) = commands.filter(|_| i16::try_from(request.group_id.len()).is_ok()) else {
            return ShareStateResponse::default();
        };
        let query = if request.lists { Query::List } else { Query::Run(commands) };
        let served = self.serve(thread, &request.group_id, &query).await;
        let entries = served.iter().flatten().map(|(id, entry)| item_of_entry(*id, Some(entry))).collect();
        ShareStateResponse { is_committed: served.is_some(), entries }
    }
}

fn item_of_entry(id: LogId, entry: Option<&Entry>) -> ShareStateItem {
    let entry = entry.map(|entry| encode_entry(entry, 0));
    ShareStateItem { topic_id: id.topic.0.to_vec(), partition: id.partition, entry, ..ShareStateItem::default() }
}

fn item_of_command(id: LogId, command: &Command) -> ShareStateItem {
    let (action, epochs, progress) = match command {
        Command::Claim { leader_epoch, initial, .. } => {
            (ShareStateAction::Claim, Epochs { state: 0, leader: *leader_epoch }, initial.as_ref())
        }
        Command::Write { epochs, progress } => (ShareStateAction::Write, *epochs, Some(progress)),
        Command::Reset(progress) => (ShareStateAction::Reset, Epochs::default(), Some(progress)),
        Command::Delete => (ShareStateAction::Delete, Epochs::default(), None),
    };
    let entry = progress.map(|progress| Entry {
        epochs,
        progress: progress.clone(),
        is_initial: false,
        first_partition_count: None,
    });
    let unclean = if let Command::Claim { unclean, .. } = command { *unclean } else { None };
    ShareStateItem {
        action: action.into(),
        leader_epoch: epochs.leader,
        unclean_epoch: unclean.map_or(0, |unclean| unclean.leader_epoch),
        unclean_offset: unclean.map(|unclean| unclean.offset),
        ..item_of_entry(id, entry.as_ref())
    }
}

pub(super) fn id_of(item: &ShareStateItem) -> Option<LogId> {
    Some(LogId { topic: TopicId(item.topic_id.as_slice().try_into().ok()?), partition: item.partition })
}

fn command_of(item: &ShareStateItem) -> Option<Command> {
    let (epochs, progress) =
        decode_entry(item.entry.as_deref()).ok()?.map(|entry| (entry.epochs, entry.progress)).unzip();
    Some(match ShareStateAction::try_from(item.action).ok()? {
        ShareStateAction::Claim => {
            let unclean = item
                .unclean_offset
                .map(|offset| UncleanElection { leader_epoch: item.unclean_epoch, offset: offset.max(0) });
            Command::Claim { leader_epoch: item.leader_epoch, unclean, initial: progress }
        }
        ShareStateAction::Write => Command::Write { epochs: epochs?, progress: progress? },
        ShareStateAction::Reset => Command::Reset(progress?),
        ShareStateAction::Delete => Command::Delete,
    })
}

#[cfg(test)]
mod tests {
    use chronik_state::share::{DeliveryState, Progress, StateRange, Status};
    use prost::Message;

    use super::*;

    #[test]
    fn share_commands_survive_their_encoding() {
        let status = Status { state: DeliveryState::Archived, delivery_count: 3, due_ms: 0 };
        let range = StateRange { first_offset: 9, last_offset: 11, status };
        let progress = Progress::new(7, vec![range]).unwrap();
        for command in [
            Command::Claim {
                leader_epoch: 4,
                unclean: Some(UncleanElection { leader_epoch: 3, offset: 0 }),
                initial: None,
            },
            Command::Claim { leader_epoch: 4, unclean: None, initial: Some(progress.clone()) },
            Command::Write { epochs: Epochs { state: 5, leader: 6 }, progress: progress.clone() },
            Command::Reset(progress),
            Command::Delete,
        ] {
            let item = &ShareStateItem::decode(&*item_of_command(LogId::METADATA, &command).encode_to_vec()).unwrap();
            assert_eq!(id_of(item).zip(command_of(item)), Some((LogId::METADATA, command)));
        }
    }
}
