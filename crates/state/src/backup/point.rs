//! A point: the offsets of all groups and the ends of all logs. In an exact one, transactions are whole and agree with the offsets.

use crate::ids::LeaderEpoch;
use crate::metadata::schemas::SCHEMAS_TOPIC;
use crate::metadata::topic_name::{CONSUMER_OFFSETS, TRANSACTION_STATE};
use crate::rule::{Rule, upheld};

/// One request to every node. The next is sent when all have answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Step {
    /// Begins a [hold](super::hold), and names the transaction coordinators for which it is granted.
    Hold,
    /// Returns the committed offsets of groups.
    Offsets,
    /// Returns the starts and high watermarks of the partitions.
    Ends,
    /// Ends the hold, probes the followers, and names the partitions that have no other leader.
    Confirm,
}

/// Returns the steps in their order.
pub fn steps() -> [Step; 4] {
    match upheld(Rule::OffsetsPrecedeTheEnds) {
        true => [Step::Hold, Step::Offsets, Step::Ends, Step::Confirm],
        false => [Step::Hold, Step::Ends, Step::Offsets, Step::Confirm],
    }
}

/// Returns the step that reads a topic. Schemas come last, so that the point has the id in each of its records.
pub fn step_of(topic: &str) -> Step {
    match topic {
        TRANSACTION_STATE => Step::Hold,
        CONSUMER_OFFSETS => Step::Offsets,
        SCHEMAS_TOPIC => Step::Confirm,
        _ => Step::Ends,
    }
}

/// Returns whether the answer of the leader of `epoch` was current. `confirmed` is the epoch from [`Step::Confirm`].
pub fn is_confirmed(epoch: LeaderEpoch, confirmed: Option<LeaderEpoch>) -> bool {
    confirmed == Some(epoch) || !upheld(Rule::PointsNeedConfirmedLeaders)
}
