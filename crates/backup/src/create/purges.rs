//! Tells a client's deletion of records from retention, when one of them overtakes the copy of a partition.
//!
//! Deleted records have no timestamps any more. So the backup first notes a record of each partition that retention will keep.

use std::collections::BTreeMap;
use std::time::Duration;

use chronik_client::{Cluster, OffsetQuery};
use chronik_state::backup::copy::{Retention, is_repartition_topic};
use chronik_state::link::MIRROR_CONFIG;
use chronik_tier::backup::Topic;
use chronik_units::time::now_ms;

/// A search by time may need the tiered store, which the backup itself may not.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(5);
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
        cluster.restart_deadline();
        let listed = cluster.with_total_timeout(SEARCH_TIMEOUT).offsets(wanted).await;
        cluster.restart_deadline();
        let found = listed.into_iter().filter_map(|(place, listed)| Some((place, listed.ok()?)));
        YoungRecords(found.filter_map(|(place, it)| Some((place, it.offset.zip(it.timestamp_ms)?))).collect())
    }

    /// Returns whether a client has deleted records that `topic` had at the point, if a partition now begins at `start_offset`.
    pub(super) fn show_purge(&self, topic: &Topic, index: i32, start_offset: i64) -> bool {
        let saved = &topic.partitions[index as usize];
        let deleted = self.0.get(&(topic.name.clone(), index)).filter(|(offset, _)| *offset < start_offset);
        let age_ms = deleted.map(|(_, timestamp_ms)| now_ms().saturating_sub(*timestamp_ms));
        saved.start_offset < start_offset.min(saved.end_offset) && retention(topic).is_some_and(|it| it.keeps(age_ms))
    }
}

/// Returns `None` if compaction, a link or Kafka Streams delete records too, or the limits are unknown.
fn retention(topic: &Topic) -> Option<Retention> {
    let limit = |name: &str| topic.retention.get(name)?.parse::<i64>().ok().map(|limit| (limit >= 0).then_some(limit));
    let has_other_cleanup =
        topic.is_compacted() || is_repartition_topic(&topic.name) || topic.link_configs.contains_key(MIRROR_CONFIG);
    (!has_other_cleanup).then_some(Retention { time_ms: limit("retention.ms")?, size_bytes: limit("retention.bytes")? })
}
