//! The links of a node, as far as the handlers need them (`chronik_wire::links`).

use chronik_state::metadata::{Controller, Decision, MetadataError};
use chronik_wire::links::{LinkCommand, LinkQuery, LinkReport};

/// Answers the requests of `chronik-server link`. A higher layer implements it.
pub trait LinkService: Send + Sync {
    /// Returns this node's view, with the topics that the caller may describe.
    fn describe(&self, query: LinkQuery, sees_topic: &dyn Fn(&str) -> bool) -> LinkReport;

    /// Decides a command on the metadata leader. Replies for each topic whether it changes.
    fn decide(&self, controller: &Controller, command: &LinkCommand) -> Decision<Vec<Result<bool, MetadataError>>>;
}
