//! Makes transactions and groups agree with the logs of a single node that have lost their ends (ADR 0122).
//!
//! It runs before the node serves anything, and a start repeats it after a crash.

mod groups;
mod logs;
mod transactions;

use tracing::warn;

pub use self::logs::{Logs, RecoveryError};
pub use self::transactions::abort_with_offline_partitions;

/// Ends the open transactions, fences their producers, and moves groups back to the new ends. All of that is durable at its return.
pub fn recover(logs: &Logs<'_>) -> Result<(), RecoveryError> {
    let ends = logs.lost_ends();
    for of_topic in Vec::from_iter(&ends).chunk_by(|one, next| one.0.topic == next.0.topic) {
        let topic = logs.image.topic_by_id(of_topic[0].0.topic).map(|topic| &*topic.name);
        let ends = Vec::from_iter(of_topic.iter().map(|(id, end_offset)| format!("{}:{end_offset}", id.partition)));
        warn!(topic, ends = ends.join(" "), "partitions may lack the records from these offsets on");
    }
    // A marker can commit offsets, so the groups come second.
    if ends.is_empty() { abort_with_offline_partitions(logs) } else { transactions::end_all(logs) }?;
    groups::rewind_consumer_groups(logs, &ends)?;
    groups::rewind_share_groups(logs, &ends)?;
    logs.commit()
}
