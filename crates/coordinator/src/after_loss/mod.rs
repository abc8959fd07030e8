//! Makes transactions and groups agree with the logs of a single node that have lost their ends (ADR 0122).
//!
//! It runs before the node serves anything, and a start repeats it after a crash.

mod logs;
mod transactions;

use chronik_runtime::clock::now_ms;
use chronik_state::group::{GroupConfig, GroupRecord, Groups};
use chronik_state::metadata::topic_name::CONSUMER_OFFSETS;
use tracing::warn;

pub use self::logs::{Logs, RecoveryError};
use crate::groups;
use crate::runtime::Machine;

/// Ends the open transactions, fences their producers, and moves groups back to the new ends. All of that is durable at its return.
pub fn recover(logs: &Logs<'_>) -> Result<(), RecoveryError> {
    let ends = logs.lost_ends();
    // A marker can commit offsets, so the groups come second.
    transactions::end_all(logs)?;
    let end_of = |topic: &str, partition| ends.get(&logs.id(topic, partition)?).copied();
    for log in logs.of_topic(CONSUMER_OFFSETS) {
        let mut groups = Groups::new(GroupConfig::default());
        if !logs.scan(log, 0, &mut |batch| groups.replay_batch(batch, logs.image).map(|()| true)) {
            continue;
        }
        for group in groups.with_offsets() {
            for record in groups.rewind_to_ends(group, &end_of) {
                if let GroupRecord::Offset { topic, partition, value: Some(value), .. } = &record {
                    warn!(
                        group,
                        topic,
                        partition,
                        offset = value.offset,
                        "a group goes back to the new end of a partition"
                    );
                }
                logs.append(log, groups::build(&[record], logs.image, now_ms()))?;
            }
        }
    }
    logs.commit()
}
