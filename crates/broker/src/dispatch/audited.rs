//! Gives the audit trail the sender of a request, and the changes that a request makes on the side.

use std::sync::Arc;

use chronik_state::metadata::CreateTopics;
use chronik_wire::ErrorCode;

use super::errors::Failure;
use super::{Caller, Connection, Request};
use crate::audit::Audit;
use crate::audit::changes::Sender;

/// Returns none for the requests of nodes.
pub(super) fn sender(audit: &Arc<Audit>, connection: &Connection) -> Option<Sender> {
    let Caller::Client(principal) = &connection.caller else { return None };
    let (audit, principal) = (Arc::clone(audit), principal.clone());
    // A forwarded request has reached no port of this node.
    Some(Sender { audit, principal, peer: connection.peer, is_forwarded: connection.local.port() == 0 })
}

impl Request<'_> {
    /// Records an action that the request and its response do not show.
    pub(crate) fn audit(&self, action: &'static str, target: (&'static str, &str), result: ErrorCode, details: &str) {
        if let Some(sender) = sender(&self.node().audit, self.connection) {
            sender.record(self.header().client_id.as_deref(), action, target, Some(result.code()), &|| details.into());
        }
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
