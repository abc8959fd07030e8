//! Finds out whether a link has copied the schemas of a mirror's records. It copies `__schemas` and the topic independently.

use chronik_runtime::clock::now_ms;
use chronik_runtime::config::links::LinkConfig;
use chronik_state::ids::TimestampMs;
use chronik_state::metadata::Topic;
use chronik_state::metadata::schemas::SCHEMAS_TOPIC;
use chronik_wire::links::PartitionState;

use crate::tables::Tables;

/// The time that an answer of the source, or a round of the link, may have been under way.
const TRANSIT_MS: i64 = 1000;

impl Tables {
    /// Returns the link that has copied the topic, and still copies the schema registry.
    pub(crate) fn link_with_schemas(&self, topic: &Topic) -> Option<&LinkConfig> {
        let image = self.handles.metadata.image();
        let name = image.link_of_schemas(&topic.name)?;
        self.handles.config.links.iter().find(|link| link.name == name && link.selection.has_schemas)
    }

    /// Returns whether the registry has all schemas that the source of `link` had at `time_ms`.
    pub(crate) async fn has_schemas_of(&self, link: &LinkConfig, time_ms: TimestampMs) -> Option<bool> {
        let (image, own) = (self.handles.metadata.image(), self.handles.config.node_id);
        let waited_ms = now_ms() - time_ms - TRANSIT_MS;
        let Some(schemas) = image.topic(SCHEMAS_TOPIC) else {
            // A round of the link would have created it. The one that was under way may have missed it.
            if waited_ms < 2 * link.sync_interval.as_millis() as i64 {
                return Some(false);
            }
            let leader = self.handles.cluster.as_ref().map_or(Some(own), |cluster| cluster.metadata_leader(own))?;
            let report = self.source.link_report(leader).await?;
            let is_up = report.links.iter().any(|it| it.name == link.name && it.has_round && it.trouble.is_none());
            return Some(is_up && self.handles.metadata.image().topic(SCHEMAS_TOPIC).is_none());
        };
        let leader = schemas.partitions.get(&0).map(|partition| partition.leader).filter(|leader| *leader >= 0)?;
        let report = self.source.link_report(leader).await?;
        let copy = report.topics.iter().find(|topic| topic.name == SCHEMAS_TOPIC)?.partitions.first()?;
        Some(is_complete(copy, waited_ms))
    }
}

/// Returns whether a copy has all that its source had `age_ms` ago.
fn is_complete(copy: &PartitionState, age_ms: i64) -> bool {
    let has_end = copy.source_end_offset.is_some_and(|end| end <= copy.high_watermark);
    has_end && copy.silence_ms.is_some_and(|silence_ms| i128::from(silence_ms) <= i128::from(age_ms))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_is_complete_only_by_a_later_answer_of_its_source() {
        let copy = |end, silence_ms| PartitionState {
            high_watermark: 5,
            source_end_offset: end,
            silence_ms,
            ..Default::default()
        };
        let copies = [copy(Some(5), Some(10)), copy(Some(6), Some(10)), copy(Some(5), Some(30)), copy(None, None)];
        assert_eq!(copies.map(|copy| is_complete(&copy, 20)), [true, false, false, false]);
    }
}
