//! The limits of requests, and the results of a change.

use std::collections::BTreeMap;

use chronik_client::Cluster;

/// The parts of a large question that one node is asked at a time. Its threads answer some while this one decodes another.
pub(crate) const IN_FLIGHT_MAX: usize = 4;

/// An error code with the broker's words, by the name of a topic or group.
pub type Answers = BTreeMap<String, (i16, Option<String>)>;

/// How long a broker may take for a change: a little less than the command, so that its answer arrives.
pub fn timeout_ms(cluster: &Cluster) -> i32 {
    i32::try_from(cluster.time_left().as_millis() * 9 / 10).unwrap_or(i32::MAX)
}
