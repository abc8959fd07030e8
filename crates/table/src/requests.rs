//! The requests between nodes: changes for the metadata leader, and the question to a writer how far behind its tables are.
//! They need level 11, and travel like Kafka requests, after an API key that Kafka does not have (docs/format.md).

use std::collections::BTreeMap;

use bytes::Bytes;
use chronik_controller::metadata::Metadata;
use chronik_metadata_raft::codec::TableHead;
use chronik_runtime::reactor::Reactor;
use chronik_state::metadata::record::Record;
use chronik_state::metadata::{Decision, Image};
use chronik_state::table::{Command, Head, Reason, Report};
use prost::{Enumeration, Message};

const API_KEY: [u8; 2] = 10_080_i16.to_be_bytes();

/// Returns whether a request of another node is for [`Tables::serve_node`](crate::Tables::serve_node).
pub fn is_table_frame(frame: &[u8]) -> bool {
    frame.starts_with(&API_KEY)
}

pub(crate) fn encode(message: &impl Message) -> Bytes {
    [&API_KEY[..], &message.encode_to_vec()].concat().into()
}

pub(crate) fn decode<M: Message + Default>(frame: &[u8]) -> Option<M> {
    M::decode(frame.strip_prefix(&API_KEY)?).ok()
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Request {
    #[prost(enumeration = "Action", tag = "1")]
    pub(crate) action: i32,
    #[prost(string, tag = "2")]
    pub(crate) name: String,
    #[prost(fixed64, tag = "3")]
    table_id: u64,
    #[prost(int32, tag = "4")]
    writer: i32,
    #[prost(message, optional, tag = "5")]
    head: Option<TableHead>,
    #[prost(string, tag = "6")]
    reason: String,
    /// Of a commit. Versions up to 0.20.5 skip it.
    #[prost(int64, tag = "7")]
    guessed_sequence: i64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Enumeration)]
pub(crate) enum Action {
    Delays = 0,
    Create = 1,
    Commit = 2,
    Run = 3,
    Complete = 4,
    Wait = 5,
    Stop = 6,
    Deleted = 7,
    Rebuild = 8,
    Resume = 9,
    Delete = 10,
    /// Asks a writer for a turn before its interval ends. A node of level 11 refuses it.
    Turn = 11,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Response {
    /// An index of the metadata log at or after the decision. Absent if the result is unknown.
    #[prost(uint64, optional, tag = "1")]
    pub(crate) applied_index: Option<u64>,
    #[prost(string, optional, tag = "2")]
    pub(crate) error: Option<String>,
    /// By table, the time since it last had all records.
    #[prost(btree_map = "string, int64", tag = "3")]
    pub(crate) delays_ms: BTreeMap<String, i64>,
    /// By table, the time of the last check that has found its files whole. Version 0.14 skips it.
    #[prost(btree_map = "string, int64", tag = "4")]
    pub(crate) checked_ms: BTreeMap<String, i64>,
}

impl Request {
    pub(crate) fn of_report(name: &str, table_id: u64, writer: i32, report: Report) -> Request {
        let guessed_sequence = if let Report::Commit { guessed_sequence, .. } = report { guessed_sequence } else { 0 };
        let (action, head, reason) = match report {
            Report::Create(head) => (Action::Create, Some(head.into()), None),
            Report::Commit { head, .. } => (Action::Commit, Some(head.into()), None),
            Report::Run { is_complete } => (if is_complete { Action::Complete } else { Action::Run }, None, None),
            Report::Wait(reason) => (Action::Wait, None, Some(String::from(reason))),
            Report::Stop(reason) => (Action::Stop, None, Some(String::from(reason))),
            Report::Deleted => (Action::Deleted, None, None),
        };
        Request {
            action: action.into(),
            name: name.to_owned(),
            table_id,
            writer,
            head,
            reason: reason.unwrap_or_default(),
            guessed_sequence,
        }
    }

    pub(crate) fn of_command(name: &str, command: Command) -> Request {
        let action = match command {
            Command::Rebuild => Action::Rebuild,
            Command::Resume => Action::Resume,
            Command::Delete => Action::Delete,
        };
        Request { action: action.into(), name: name.to_owned(), ..Request::default() }
    }

    pub(crate) fn of_turn(name: &str) -> Request {
        Request { action: Action::Turn.into(), name: name.to_owned(), ..Request::default() }
    }

    /// Decides and commits the change, on the metadata leader.
    pub(crate) async fn commit(self, metadata: &Metadata, reactor: &Reactor) -> Response {
        let submitted = metadata.submit(reactor, |controller| match self.decide(controller.image()) {
            Ok(records) => Decision { records, reply: None },
            Err(refusal) => Decision { records: Vec::new(), reply: Some(refusal) },
        });
        let (applied_index, error) = match submitted.await {
            Ok(refusal) => (Some(metadata.lock_raft().await.applied_index()), refusal),
            Err(error) => (None, Some(error.to_string())),
        };
        Response { applied_index, error, ..Response::default() }
    }

    fn decide(self, image: &Image) -> Result<Vec<Record>, String> {
        let head = self.head.and_then(|head| Head::try_from(head).ok()).ok_or("the request is malformed");
        let report = match Action::try_from(self.action) {
            Ok(Action::Create) => Report::Create(head?),
            Ok(Action::Commit) => Report::Commit { head: head?, guessed_sequence: self.guessed_sequence },
            Ok(Action::Run) => Report::Run { is_complete: false },
            Ok(Action::Complete) => Report::Run { is_complete: true },
            Ok(Action::Wait) => Report::Wait(Reason::stored(self.reason)),
            Ok(Action::Stop) => Report::Stop(Reason::stored(self.reason)),
            Ok(Action::Deleted) => Report::Deleted,
            Ok(Action::Rebuild) => return image.command_table(&self.name, Command::Rebuild),
            Ok(Action::Resume) => return image.command_table(&self.name, Command::Resume),
            Ok(Action::Delete) => return image.command_table(&self.name, Command::Delete),
            Ok(Action::Delays | Action::Turn) | Err(_) => {
                return Err("the metadata leader does not know this request".to_owned());
            }
        };
        image.report_table(&self.name, self.table_id, self.writer, report)
    }
}
