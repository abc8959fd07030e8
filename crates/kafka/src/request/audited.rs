//! Gives the audit trail the sender of a request, and the changes that a request makes on the side.

use std::sync::Arc;

use chronik_state::group::CommitRequest;
use chronik_state::metadata::CreateTopics;
use chronik_wire::ErrorCode;

use crate::audit::changes::{PendingChange, Sender};
use crate::audit::{Audit, CHANGE_FIELD_BYTES_MAX};
use crate::context::{Caller, ConnectionContext};
use crate::errors::Failure;
use crate::request::Request;

/// Returns none for the requests of nodes.
fn sender(audit: &Arc<Audit>, connection: &ConnectionContext) -> Option<Sender> {
    let Caller::Client(principal) = &connection.caller else { return None };
    let (audit, principal) = (Arc::clone(audit), principal.clone());
    // A forwarded request has reached no port of this node.
    Some(Sender { audit, principal, peer: connection.peer, is_forwarded: connection.local.port() == 0 })
}

impl<A> Request<'_, A> {
    /// Prepares the line for a change that the client asks for. The response completes it.
    pub(crate) fn begin_audit(&self) {
        self.change.set(PendingChange::of(&self.inner, || sender(&self.policies.audit, self.connection)));
    }

    /// Records an action that the request and its response do not show.
    pub(crate) fn audit(&self, action: &'static str, target: (&'static str, &str), result: ErrorCode, details: &str) {
        if let Some(sender) = sender(&self.policies.audit, self.connection) {
            sender.record(self.header().client_id.as_deref(), action, target, Some(result.code()), &|| details.into());
        }
    }

    /// Records offsets that a client has stored without being a member of the group, as a reset does. `results` has the order
    /// of `commit`.
    pub(crate) fn audit_commit(&self, commit: &CommitRequest, results: &[(String, Vec<(i32, ErrorCode)>)]) {
        if commit.generation_id >= 0 {
            return;
        }
        let Caller::Client(principal) = &self.connection.caller else { return };
        let topics = commit.topics.iter().zip(results);
        let all =
            topics.flat_map(|((topic, asked), (_, codes))| asked.iter().zip(codes).map(move |pair| (topic, pair)));
        let mut stored = all.filter(|(_, (_, (_, code)))| *code == ErrorCode::None).peekable();
        let (audit, address) = (&self.policies.audit, self.connection.peer.ip());
        if stored.peek().is_none()
            || !audit.admits_commit(principal.as_str(), address, self.client_id(), &commit.group_id)
        {
            return;
        }
        let mut details = String::new();
        for (topic, (asked, _)) in stored {
            if details.len() >= CHANGE_FIELD_BYTES_MAX {
                break;
            }
            details += &format!("{topic}:{}={}; ", asked.partition, asked.offset);
        }
        self.audit("SetOffsets", ("Group", &commit.group_id), ErrorCode::None, details.trim_end_matches("; "));
    }

    /// Records topics that the node has created because this client needs them.
    pub(crate) fn audit_automatic_creation(
        &self,
        command: &CreateTopics,
        results: &Result<Vec<Result<(), Failure>>, Failure>,
    ) {
        for (index, topic) in command.topics.iter().enumerate() {
            let failure = results.as_ref().map_or_else(Some, |results| results.get(index)?.as_ref().err());
            let result = failure.map_or(ErrorCode::None, |failure| failure.code);
            self.audit("CreateTopic", ("Topic", &topic.name), result, "automatic");
        }
    }
}
