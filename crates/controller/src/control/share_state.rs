//! Queries to the share coordinator on another node. Needs level 4.

use std::rc::Rc;

use chronik_runtime::metrics::Rpc;
use chronik_state::ids::{BrokerId, LogId, TopicId};
use chronik_state::share::store::{Command, Entry, Epochs};
use prost::{Enumeration, Message};
use tokio::sync::oneshot;

use super::lifecycle;
use crate::controller::control::{Control, Event};
use crate::controller::messages::VERSION;
use crate::coordinator::share::codec::{decode_entry, encode_entry};
use crate::coordinator::share::coordinator::{self, Entries, Query};
use crate::kafka::net::reactor::Reactor;
use crate::node::Node;

#[derive(Clone, PartialEq, Message)]
pub(crate) struct ShareStateRequest {
    #[prost(uint32, tag = "1")]
    pub(crate) version: u32,
    #[prost(string, tag = "2")]
    pub(crate) cluster_id: String,
    #[prost(string, tag = "3")]
    group_id: String,
    #[prost(bool, tag = "4")]
    lists: bool,
    #[prost(message, repeated, tag = "5")]
    commands: Vec<Item>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct ShareStateResponse {
    /// False if the sender has to find the coordinator and ask again.
    #[prost(bool, tag = "1")]
    is_committed: bool,
    #[prost(message, repeated, tag = "2")]
    entries: Vec<Item>,
}

/// A command for a share partition, or its entry.
#[derive(Clone, PartialEq, Message)]
struct Item {
    #[prost(bytes = "vec", tag = "1")]
    topic_id: Vec<u8>,
    #[prost(int32, tag = "2")]
    partition: i32,
    /// Encoded as the value of a record of `__share_group_state`.
    #[prost(bytes = "vec", optional, tag = "3")]
    entry: Option<Vec<u8>>,
    #[prost(enumeration = "Action", tag = "4")]
    action: i32,
    /// Of a claim.
    #[prost(int32, tag = "5")]
    leader_epoch: i32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Enumeration)]
#[repr(i32)]
enum Action {
    Claim = 0,
    Write = 1,
    Reset = 2,
    Delete = 3,
}

/// Asks node `to`, from any thread.
pub(crate) async fn ask(node: &Node, to: BrokerId, group_id: &str, query: &Query) -> Option<Entries> {
    let request = ShareStateRequest {
        version: VERSION,
        cluster_id: node.cluster_id.clone(),
        group_id: group_id.into(),
        lists: *query == Query::List,
        commands: match query {
            Query::List => Vec::new(),
            Query::Run(commands) => commands.iter().map(|(id, command)| Item::of_command(*id, command)).collect(),
        },
    };
    let (tell, told) = oneshot::channel();
    node.cluster.as_ref()?.events.send(Event::AskShareState { to, request, tell }).ok()?;
    let response = told.await.ok()?.filter(|response| response.is_committed)?;
    response.entries.iter().map(|item| item.id().zip(decode_entry(item.entry.as_deref()).ok()?)).collect()
}

pub(super) async fn send(control: &Control, to: BrokerId, request: ShareStateRequest) -> Option<ShareStateResponse> {
    let mut client = control.peer(to)?;
    lifecycle::asked(control, Rpc::ShareState, client.share_state(request)).await
}

pub(super) async fn answer(reactor: &Rc<Reactor>, request: ShareStateRequest) -> ShareStateResponse {
    let commands: Option<Vec<_>> = request.commands.iter().map(|item| item.id().zip(item.command())).collect();
    // The key of a record has an int16 for the length of the group id.
    let Some(commands) = commands.filter(|_| i16::try_from(request.group_id.len()).is_ok()) else {
        return ShareStateResponse::default();
    };
    let query = if request.lists { Query::List } else { Query::Run(commands) };
    let served = coordinator::serve(reactor, &request.group_id, &query).await;
    let entries = served.iter().flatten().map(|(id, entry)| Item::new(*id, Some(entry))).collect();
    ShareStateResponse { is_committed: served.is_some(), entries }
}

impl Item {
    fn new(id: LogId, entry: Option<&Entry>) -> Self {
        let entry = entry.map(|entry| encode_entry(entry, 0));
        Item { topic_id: id.topic.0.to_vec(), partition: id.partition, entry, ..Item::default() }
    }

    fn of_command(id: LogId, command: &Command) -> Self {
        let (action, epochs, progress) = match command {
            Command::Claim { leader_epoch, initial } => {
                (Action::Claim, Epochs { state: 0, leader: *leader_epoch }, initial.as_ref())
            }
            Command::Write { epochs, progress } => (Action::Write, *epochs, Some(progress)),
            Command::Reset(progress) => (Action::Reset, Epochs::default(), Some(progress)),
            Command::Delete => (Action::Delete, Epochs::default(), None),
        };
        let entry = progress.map(|progress| Entry {
            epochs,
            progress: progress.clone(),
            is_initial: false,
            first_partition_count: None,
        });
        Item { action: action.into(), leader_epoch: epochs.leader, ..Item::new(id, entry.as_ref()) }
    }

    fn id(&self) -> Option<LogId> {
        Some(LogId { topic: TopicId(self.topic_id.as_slice().try_into().ok()?), partition: self.partition })
    }

    fn command(&self) -> Option<Command> {
        let (epochs, progress) =
            decode_entry(self.entry.as_deref()).ok()?.map(|entry| (entry.epochs, entry.progress)).unzip();
        Some(match Action::try_from(self.action).ok()? {
            Action::Claim => Command::Claim { leader_epoch: self.leader_epoch, initial: progress },
            Action::Write => Command::Write { epochs: epochs?, progress: progress? },
            Action::Reset => Command::Reset(progress?),
            Action::Delete => Command::Delete,
        })
    }
}

#[cfg(test)]
mod tests {
    use chronik_state::share::{DeliveryState, Progress, StateRange};

    use super::*;

    #[test]
    fn share_commands_survive_their_encoding() {
        let range = StateRange { first_offset: 9, last_offset: 11, state: DeliveryState::Archived, delivery_count: 3 };
        let progress = Progress::new(7, vec![range]).unwrap();
        for command in [
            Command::Claim { leader_epoch: 4, initial: None },
            Command::Claim { leader_epoch: 4, initial: Some(progress.clone()) },
            Command::Write { epochs: Epochs { state: 5, leader: 6 }, progress: progress.clone() },
            Command::Reset(progress),
            Command::Delete,
        ] {
            let item = Item::decode(&*Item::of_command(LogId::METADATA, &command).encode_to_vec()).unwrap();
            assert_eq!(item.id().zip(item.command()), Some((LogId::METADATA, command)));
        }
    }
}
