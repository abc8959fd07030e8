//! Retention waits for the compaction of restored records.
//!
//! A journal has every value of a key since its base. So a restored log can be far larger than its original, and `retention.bytes`
//! would delete the only values of other keys.

use chronik_log::CompactError;
use chronik_state::backup::{Lineage, RESTORE_CONFIG};
use chronik_state::ids::TimestampMs;
use chronik_state::metadata::Image;
use chronik_state::partition::compaction::Demand;

use super::Partition;

impl Partition {
    /// Returns whether retention has to leave the log alone. A fault may pass, and the cleaner reports it. This reads files of a restored log.
    pub(crate) fn awaits_compaction(&self, image: &Image, now_ms: TimestampMs) -> bool {
        let settings = self.settings();
        let may_lose_keys = settings.compact && settings.delete && settings.retention_bytes.is_some();
        may_lose_keys
            && image.allows_compaction()
            && !self.log.disk_is_filling()
            && (settings.is_restoring || self.is_first_pass_due(image, now_ms).unwrap_or(true))
    }

    /// Returns whether the cleaner is about to compact restored records.
    fn is_first_pass_due(&self, image: &Image, now_ms: TimestampMs) -> Result<bool, CompactError> {
        let topic = image.topic_by_id(self.id.topic);
        // The settings can be newer than the image, which then has no lineage yet.
        if topic.is_some_and(|topic| topic.configs.contains_key(RESTORE_CONFIG)) {
            return Ok(true);
        }
        let lineage = topic.and_then(|topic| Lineage::of(&topic.configs));
        let Some(last_epoch) = lineage.and_then(|lineage| lineage.last_epoch(self.id.partition as usize)) else {
            return Ok(false);
        };
        let survey = self.log.survey(now_ms)?;
        let is_restored = self.log.epochs().epoch_at(survey.clean_offset).is_none_or(|epoch| epoch <= last_epoch);
        let plan = survey.plan(&self.settings().compaction, Demand::Normal, self.last_stable_offset(), now_ms);
        Ok(is_restored && plan.is_some())
    }
}
