//! Tells a client's deletion of records from retention, when one of them overtakes the copy of a partition.
//!
//! A leader remembers DeleteRecords, but a new one does not, and Apache Kafka does not tell. So the backup first notes a record of
//! each partition that retention will keep.

use std::collections::BTreeMap;

use chronik_client::{Cluster, OffsetQuery};
use chronik_state::backup::copy::{Retention, Shortening, is_repartition_topic};
use chronik_state::link::MIRROR_CONFIG;
use chronik_tier::backup::Topic;
use chronik_units::time::now_ms;

use crate::point::{deleted_ends, parse_id};
use crate::requests::briefly;

/// A copy that takes longer may be overtaken by retention anywhere.
const COPY_MS_MAX: i64 = 86_400_000;

/// By topic and partition, the offset and the timestamp of the first record that retention keeps for another day, or for half its time.
pub(super) struct YoungRecords(BTreeMap<(String, i32), (i64, i64)>);

impl YoungRecords {
    /// Leaves out the partitions whose leaders do not answer.
    pub(super) async fn find(topics: &[Topic], cluster: &Cluster) -> YoungRecords {
        let mut wanted = BTreeMap::new();
        for topic in topics {
            let Some(Retention { time_ms: Some(time_ms), size_bytes: None }) = retention(topic) else { continue };
            let filled = (0..).zip(&topic.partitions).filter(|(_, saved)| saved.start_offset < saved.end_offset);
            let query = OffsetQuery::at(now_ms() - time_ms + (time_ms / 2).min(COPY_MS_MAX));
            wanted.extend(filled.map(|(index, _)| ((topic.name.clone(), index), query)));
        }
        // A search by time may need the tiered store, which the backup itself may not.
        let listed = briefly(cluster, async |cluster| cluster.offsets(wanted).await).await;
        let found = listed.into_iter().filter_map(|(place, listed)| Some((place, listed.ok()?)));
        YoungRecords(found.filter_map(|(place, it)| Some((place, it.offset.zip(it.timestamp_ms)?))).collect())
    }

    /// Returns the topics from which a client has deleted records of the point. `starts` has the copied partitions by the IDs of
    /// their topics, and lacks those of a deleted topic.
    pub(super) async fn purged<'a>(
        &self,
        topics: &'a [Topic],
        starts: &BTreeMap<(String, i32), i64>,
        cluster: &Cluster,
    ) -> Vec<&'a Topic> {
        let (mut purged, mut deleted) = (Vec::new(), None);
        for topic in topics {
            let had_records = topic.partitions.iter().any(|saved| saved.start_offset < saved.end_offset);
            let start_of = |index| starts.get(&(topic.id.clone(), index)).copied();
            let Some(start_offsets) = (0..topic.partitions.len() as i32).map(start_of).collect::<Option<Vec<_>>>()
            else {
                purged.extend(had_records.then_some(topic));
                continue;
            };
            for ((index, saved), start_offset) in (0..).zip(&topic.partitions).zip(start_offsets) {
                let young = self.0.get(&(topic.name.clone(), index));
                let mut shortening = Shortening {
                    at_point: saved.start_offset..saved.end_offset,
                    start_offset,
                    deleted_end_offset: None,
                    witness: young.map(|(offset, timestamp_ms)| (*offset, now_ms().saturating_sub(*timestamp_ms))),
                };
                if !shortening.has_lost_records() || is_purged_by_design(topic) {
                    continue;
                }
                if deleted.is_none() {
                    deleted = Some(briefly(cluster, deleted_ends).await);
                }
                let end = deleted.as_ref().and_then(|ends| ends.get(&(parse_id(&topic.id), index)));
                shortening.deleted_end_offset = end.map(|end| end.end_offset);
                if shortening.is_purge(retention(topic)) {
                    purged.push(topic);
                    break;
                }
            }
        }
        purged
    }
}

/// Kafka Streams and links delete the records that they no longer need.
fn is_purged_by_design(topic: &Topic) -> bool {
    is_repartition_topic(&topic.name) || topic.link_configs.contains_key(MIRROR_CONFIG)
}

/// Returns `None` if something else deletes records too, or the limits are unknown.
fn retention(topic: &Topic) -> Option<Retention> {
    let limit = |name: &str| topic.retention.get(name)?.parse::<i64>().ok().map(|limit| (limit >= 0).then_some(limit));
    let has_other_cleanup = topic.is_compacted() || is_purged_by_design(topic);
    (!has_other_cleanup).then_some(Retention { time_ms: limit("retention.ms")?, size_bytes: limit("retention.bytes")? })
}
