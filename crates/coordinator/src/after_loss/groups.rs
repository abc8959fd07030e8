//! Moves groups back to the new ends, so that they skip none of the records that take the lost offsets.

use std::collections::BTreeMap;

use chronik_runtime::clock::now_ms;
use chronik_state::group::{GroupConfig, GroupRecord, Groups};
use chronik_state::ids::{LogId, Offset};
use chronik_state::metadata::topic_name::{CONSUMER_OFFSETS, SHARE_GROUP_STATE};
use chronik_state::share::store::{Entry, ShareStore, StateRecord};
use tracing::warn;

use super::logs::{Logs, RecoveryError};
use crate::runtime::Machine;
use crate::{groups, share};

pub(super) fn rewind_consumer_groups(logs: &Logs<'_>, ends: &BTreeMap<LogId, Offset>) -> Result<(), RecoveryError> {
    let end_of = |topic: &str, partition| new_end(logs, ends, logs.id(topic, partition)?);
    for log in logs.of_topic(CONSUMER_OFFSETS) {
        let (mut shard, mut records) = (Groups::new(GroupConfig::default()), Vec::new());
        if !logs.scan(log, 0, &mut |batch| shard.replay_batch(batch, logs.image).map(|()| true)) {
            continue;
        }
        for record in shard.with_offsets().flat_map(|group| shard.rewind_to_ends(group, &end_of)) {
            let GroupRecord::Offset { group_id: group, topic, partition, value: Some(value) } = &record else {
                continue;
            };
            warn!(group, topic, partition, offset = value.offset, "a group goes back to the new end of a partition");
            records.push(groups::codec::encode(&record, logs.image.topic(topic).map(|topic| topic.id)));
        }
        logs.append(log, &records)?;
    }
    Ok(())
}

pub(super) fn rewind_share_groups(logs: &Logs<'_>, ends: &BTreeMap<LogId, Offset>) -> Result<(), RecoveryError> {
    for log in logs.of_topic(SHARE_GROUP_STATE) {
        let (mut shard, mut records) = (ShareStore::default(), Vec::new());
        if !logs.scan(log, 0, &mut |batch| shard.replay_batch(batch, logs.image).map(|()| true)) {
            continue;
        }
        for (group, id, stored) in shard.entries() {
            let Some(offset) = new_end(logs, ends, id) else { continue };
            let entry = Entry { progress: stored.progress.clone().truncated(offset), ..*stored };
            if entry != *stored {
                let topic = logs.image.topic_by_id(id.topic).map(|topic| &*topic.name);
                warn!(
                    group,
                    topic,
                    partition = id.partition,
                    offset,
                    "a share group goes back to the new end of a partition"
                );
                let key = share::codec::encode_key(&StateRecord { group_id: group.into(), partition: id, entry: None });
                records.push((key, Some(share::codec::encode_entry(&entry, now_ms()))));
            }
        }
        logs.append(log, &records)?;
    }
    Ok(())
}

/// A partition whose addition the metadata has lost is empty when an operator adds it again.
fn new_end(logs: &Logs<'_>, ends: &BTreeMap<LogId, Offset>, id: LogId) -> Option<Offset> {
    let is_gone = !logs.image.topic_by_id(id.topic)?.partitions.contains_key(&id.partition);
    ends.get(&id).copied().or(is_gone.then_some(0))
}
