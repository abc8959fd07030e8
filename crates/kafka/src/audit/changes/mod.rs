//! Turns a request that changes the cluster, and its response, into one audit line for each resource.
//!
//! The dispatcher calls this for every response, so a handler cannot forget a path. The functions of the child modules copy
//! named fields only: a secret in a request never reaches a line by default.

mod access;
mod cluster;
mod configs;
mod groups;
mod topics;

use std::any::Any;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use chronik_state::access::Principal;
use chronik_wire::messages::{KafkaDecode, KafkaMessage, KafkaRequest};
use chronik_wire::{ApiKey, ErrorCode, Request};

use super::{Audit, CHANGE_FIELD_BYTES_MAX, FIELD_BYTES_MAX, Limited, Line, clipped};

/// The client that asks for a change.
pub(crate) struct Sender {
    pub audit: Arc<Audit>,
    pub(crate) principal: Principal,
    pub(crate) peer: SocketAddr,
    /// Another node has the client's connection.
    pub(crate) is_forwarded: bool,
}

/// A request that awaits its response. If it is dropped before, its lines have the result `unknown`.
pub(crate) struct PendingChange {
    sender: Sender,
    request: Request,
    describe: Option<Describe>,
}

type Describe = fn(&Exchange<'_>);

/// One request with its response.
struct Exchange<'a> {
    sender: &'a Sender,
    request: &'a Request,
    response: Option<&'a dyn Any>,
}

/// The type and the name of a resource.
type Target<'a> = (&'static str, &'a str);

/// A partition that a request names, with its result.
struct Part<'a> {
    topic: &'a str,
    index: i32,
    offset: i64,
    code: Option<i16>,
}

const SUCCESS: &str = "success";
const FAILURE: &str = "failure";

impl PendingChange {
    /// Returns none for an API that changes nothing. `sender` returns none for the requests of nodes.
    pub(crate) fn of(request: &Request, sender: impl FnOnce() -> Option<Sender>) -> Option<Box<PendingChange>> {
        let describe = describer(request.header.api_key)?;
        Some(Box::new(PendingChange { sender: sender()?, request: request.clone(), describe: Some(describe) }))
    }

    /// Writes the lines.
    pub(crate) fn answered(&mut self, response: &dyn Any) {
        self.write(Some(response));
    }

    fn write(&mut self, response: Option<&dyn Any>) {
        if let Some(describe) = self.describe.take() {
            describe(&Exchange { sender: &self.sender, request: &self.request, response });
        }
    }
}

impl Drop for PendingChange {
    fn drop(&mut self) {
        self.write(None);
    }
}

fn describer(api: ApiKey) -> Option<Describe> {
    Some(match api {
        ApiKey::AlterClientQuotas => access::quotas,
        ApiKey::AlterConfigs => configs::replace,
        ApiKey::AlterPartitionReassignments => cluster::reassignments,
        ApiKey::AlterShareGroupOffsets => groups::alter_share_offsets,
        ApiKey::AlterUserScramCredentials => access::users,
        ApiKey::CreateAcls => access::create_acls,
        ApiKey::CreatePartitions => topics::add_partitions,
        ApiKey::CreateTopics => topics::create,
        ApiKey::DeleteAcls => access::delete_acls,
        ApiKey::DeleteGroups => groups::delete,
        ApiKey::DeleteRecords => topics::delete_records,
        ApiKey::DeleteShareGroupOffsets => groups::delete_share_offsets,
        ApiKey::DeleteTopics => topics::delete,
        ApiKey::ElectLeaders => cluster::elections,
        ApiKey::IncrementalAlterConfigs => configs::alter,
        ApiKey::OffsetDelete => groups::delete_offsets,
        ApiKey::UnregisterBroker => cluster::unregister,
        ApiKey::UpdateFeatures => cluster::features,
        ApiKey::WriteTxnMarkers => topics::markers,
        _ => return None,
    })
}

impl Sender {
    /// Writes the line of a change. `code` is none if the result is unknown. `details` runs only for a line that is written.
    pub(crate) fn record(
        &self,
        client_id: Option<&str>,
        action: &'static str,
        (resource_type, resource): Target<'_>,
        code: Option<i16>,
        details: &dyn Fn() -> String,
    ) {
        let error = error_of(code);
        let result = result_of(code);
        let field_bytes_max = if result == SUCCESS { CHANGE_FIELD_BYTES_MAX } else { FIELD_BYTES_MAX };
        let (principal, address) = (self.principal.as_str(), self.peer.ip());
        if result == FAILURE && !self.audit.admits(Limited::FailedChange, Some(principal), address, None) {
            return;
        }
        let details = details();
        let line = Line {
            event: "change",
            result,
            principal: Some(principal),
            address: Some(address),
            port: Some(self.peer.port()),
            client_id,
            is_forwarded: self.is_forwarded.then_some(true),
            action: Some(action),
            resource_type: Some(resource_type),
            resource: Some(resource),
            details: Some(&details),
            error: error.filter(|error| error.is_error()).map(ErrorCode::name),
            ..Line::default()
        };
        line.write(field_bytes_max);
    }
}

impl Exchange<'_> {
    /// Returns none for a malformed request, which has changed nothing.
    fn body<M: KafkaRequest + KafkaMessage + KafkaDecode>(&self) -> Option<M> {
        self.request.decode().ok()
    }

    fn response<M: 'static>(&self) -> Option<&M> {
        self.response?.downcast_ref()
    }

    /// `code` is none if the response lacks the resource: then the request has failed as a whole, or has no response.
    fn record(&self, action: &'static str, target: Target<'_>, code: Option<i16>, details: &dyn Fn() -> String) {
        self.sender.record(self.request.header.client_id.as_deref(), action, target, self.code(code), details);
    }

    /// Records the change of partitions, or of the offsets that `group` has for them.
    ///
    /// A partition costs a client four bytes, and only failures have a budget. So a partition that the request repeats gets
    /// the line of its last mention, and only the first line has the whole of a long group name.
    fn record_parts<'p>(
        &self,
        action: &'static str,
        mut group: Option<&str>,
        parts: impl Iterator<Item = Part<'p>>,
        details: fn(&Part<'_>) -> String,
    ) {
        let record = |group: Option<&str>, part: &Part<'_>| {
            let target = group.map_or(("Topic", part.topic), |group| ("Group", group));
            self.record(action, target, part.code, &|| details(part));
        };
        let mut changed = BTreeMap::new();
        for part in parts {
            if result_of(self.code(part.code)) == FAILURE {
                record(group, &part);
            } else {
                changed.insert((part.topic, part.index, part.code), part);
            }
        }
        for part in changed.values() {
            record(group, part);
            group = group.map(|group| clipped(group, FIELD_BYTES_MAX));
        }
    }

    fn code(&self, of_resource: Option<i16>) -> Option<i16> {
        of_resource.or(self.response.map(|_| ErrorCode::InvalidRequest.code()))
    }
}

fn error_of(code: Option<i16>) -> Option<ErrorCode> {
    code.map(|code| ErrorCode::from_code(code).unwrap_or(ErrorCode::UnknownServerError))
}

fn result_of(code: Option<i16>) -> &'static str {
    match error_of(code) {
        Some(ErrorCode::None) => SUCCESS,
        None | Some(ErrorCode::RequestTimedOut) => "unknown",
        Some(_) => FAILURE,
    }
}

/// Returns the error of a whole response if it has one, and else that of its part.
fn first_error(of_whole: Option<i16>, of_part: Option<i16>) -> Option<i16> {
    of_whole.filter(|code| *code != 0).or(of_part)
}
