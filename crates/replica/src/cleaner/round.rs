//! One round of the cleaner: it surveys all compacted partitions, and compacts those that are due, the dirtiest first.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use chronik_log::{Compact, CompactError, ReadError, UpkeepError};
use chronik_runtime::clock::now_ms;
use chronik_state::ids::Offset;
use chronik_state::metadata::topic_name;
use chronik_state::partition::compaction::{Demand, Plan, Survey};
use tracing::{info, warn};

use super::pace::Pace;
use super::replicas::Replicas;
use super::{LogCleaner, TopicsCompacted};
use crate::partition::{Partition, display_name};

/// A throttled pass notices within this time that the node stops.
const SLEEP_MAX: Duration = Duration::from_millis(50);
/// A pass that failed may have read and written a lot, so it is not repeated in every round.
const RETRY_AFTER: Duration = Duration::from_secs(60);

struct Round<'a> {
    cleaner: &'a LogCleaner,
    is_command: bool,
    replicas: Replicas<'a>,
    done: TopicsCompacted,
}

pub(super) fn run(cleaner: &LogCleaner, partitions: Vec<Arc<Partition>>, is_command: bool) -> TopicsCompacted {
    let ids: BTreeSet<_> = partitions.iter().map(|partition| partition.id).collect();
    cleaner.status.lock().partitions.retain(|id, _| ids.contains(id));
    let done = TopicsCompacted { partitions: partitions.len() as u64, ..TopicsCompacted::default() };
    let mut round = Round { cleaner, is_command, replicas: Replicas::new(cleaner), done };
    let mut due = Vec::new();
    for partition in &partitions {
        let failed_at = cleaner.status.lock().partitions.get(&partition.id).and_then(|status| status.failed_at);
        if is_command || failed_at.is_none_or(|failed_at| failed_at.elapsed() >= RETRY_AFTER) {
            match round.plan(partition) {
                Ok(Some(plan)) => due.push((plan.priority, partition)),
                other => round.note(partition, other.map(drop)),
            }
        }
    }
    due.sort_by(|one, other| other.0.total_cmp(&one.0));
    for (_, partition) in due {
        let compacted = round.compact(partition);
        round.note(partition, compacted);
    }
    let status = cleaner.status.lock();
    let dirty_bytes = status.partitions.values().map(|partition| partition.dirty_bytes).sum();
    let bytes = dirty_bytes + status.partitions.values().map(|partition| partition.clean_bytes).sum::<u64>();
    TopicsCompacted { bytes, dirty_bytes, ..round.done }
}

impl Round<'_> {
    fn plan(&mut self, partition: &Partition) -> Result<Option<Plan>, CompactError> {
        let (log, policy, now_ms) = (&partition.log, partition.settings().compaction, now_ms());
        if !self.may_compact(partition) {
            return Err(CompactError::Interrupted);
        }
        log.rebuild_transactions(now_ms)?;
        let survey = self.survey(partition)?;
        if survey.must_roll(&policy, now_ms) {
            log.roll_before(Offset::MAX, now_ms)?;
        }
        let image = self.cleaner.metadata.image();
        let demand = match image.topic_by_id(partition.id.topic) {
            _ if self.is_command => Demand::Now,
            Some(topic) if topic_name::is_internal(&topic.name) => Demand::Eager,
            _ => Demand::Normal,
        };
        // The rest of a restore may choose another cleanup policy.
        if partition.settings().is_restoring {
            return Ok(None);
        }
        let held_from = partition.held_from(&image, now_ms);
        let plan = survey.plan(&policy, demand, partition.last_stable_offset().min(held_from), now_ms).or_else(|| {
            // The other replicas are asked only if their answer matters.
            survey.plan_expiry(held_from, now_ms).filter(|_| !image.table_keeps_tombstones(partition.id.topic))?;
            survey.plan_expiry(self.replicas.shared_offset(partition.id).min(held_from), now_ms)
        });
        Ok(plan.filter(|plan| plan.end_offset > log.log_start_offset()))
    }

    /// Takes several passes if the keys do not fit into `log.cleaner.dedupe.buffer.size`.
    fn compact(&mut self, partition: &Partition) -> Result<(), CompactError> {
        // The partitions before this one may have taken long.
        let Some(Plan { end_offset, .. }) = self.plan(partition)? else { return Ok(()) };
        while self.pass(partition, end_offset)? < end_offset {}
        self.survey(partition).map(drop)
    }

    /// Returns the new clean offset.
    fn pass(&mut self, partition: &Partition, end_offset: Offset) -> Result<Offset, CompactError> {
        let (cleaner, id) = (self.cleaner, partition.id);
        let replicas =
            || cleaner.metadata.image().partition(id.topic, id.partition).map(|known| known.replicas.clone());
        let asked = replicas();
        let held_from = partition.held_from(&cleaner.metadata.image(), now_ms());
        let compact = Compact {
            end_offset,
            shared_offset: self.replicas.shared_offset(partition.id).min(held_from),
            delete_retention_ms: partition.settings().compaction.delete_retention_ms,
            keeps_tombstones: cleaner.metadata.image().table_keeps_tombstones(id.topic),
            index_bytes_max: self.cleaner.dynamic.load().cleaner_buffer_bytes as usize
                / cleaner.config.data_dirs.len().max(1),
            now_ms: now_ms(),
        };
        // The log may have been truncated while the other replicas were asked.
        if end_offset > partition.last_stable_offset().max(partition.log.clean_offset()?) {
            return Err(CompactError::Interrupted);
        }
        let began = Instant::now();
        let bytes_per_second_max = self.cleaner.dynamic.load().cleaner_bytes_per_second_max;
        let mut pace = Pace { bytes_per_second_max, allowed_at: began };
        // A replica that is added meanwhile may copy a value whose tombstone this pass removes.
        let mut throttle = |bytes| self.throttle(partition, bytes, &mut pace) && replicas() == asked;
        let compacted = partition.log.compact(&compact, &mut throttle)?;
        let (bytes_before, bytes_after, took) = (compacted.bytes_before, compacted.bytes_after, began.elapsed());
        let partition = display_name(&self.cleaner.metadata.image(), partition.id);
        let (clean_offset, duration_ms) = (compacted.clean_offset, took.as_millis() as u64);
        info!(partition, clean_offset, bytes_before, bytes_after, duration_ms, "compacted the log");
        if compacted.unreadable_batches > 0 {
            warn!(
                partition,
                batches = compacted.unreadable_batches,
                "compaction keeps batches that are malformed or decompress to more than 128 MiB, and all later tombstones"
            );
        }
        let (removed_bytes, mut status) = (bytes_before.saturating_sub(bytes_after), self.cleaner.status.lock());
        self.done.removed_bytes += removed_bytes;
        status.removed_bytes += removed_bytes;
        status.passes += 1;
        status.busy += took;
        Ok(clean_offset)
    }

    /// Sleeps until the next step is allowed. Returns whether the pass goes on.
    fn throttle(&self, partition: &Partition, bytes: u64, pace: &mut Pace) -> bool {
        // Upkeep frees the space of replaced segments.
        self.cleaner.maintenance.wake_if_needed(&self.cleaner.storage);
        pace.after_step(bytes, Instant::now());
        while self.may_compact(partition) {
            pace.set_rate(self.cleaner.dynamic.load().cleaner_bytes_per_second_max, Instant::now());
            let Some(left) = pace.allowed_at.checked_duration_since(Instant::now()) else { return true };
            std::thread::sleep(left.min(SLEEP_MAX));
        }
        false
    }

    /// A repair needs the lock that a pass holds.
    fn may_compact(&self, partition: &Partition) -> bool {
        !self.cleaner.shutdown.is_stopping()
            && self.cleaner.metadata.image().allows_compaction()
            && self.cleaner.partitions.partition(partition.id).is_some()
            && partition.settings().compact
            && !partition.log.has_damage()
            && !partition.log.is_departing()
    }

    fn survey(&self, partition: &Partition) -> Result<Survey, CompactError> {
        let survey = partition.log.survey(now_ms())?;
        let mut status = self.cleaner.status.lock();
        let status = status.partitions.entry(partition.id).or_default();
        (status.dirty_bytes, status.clean_bytes) = (survey.dirty_bytes(), survey.clean_bytes());
        Ok(survey)
    }

    fn note(&mut self, partition: &Partition, result: Result<(), CompactError>) {
        self.done.failed_partitions += u64::from(result.is_err());
        let failure = match result {
            Err(CompactError::Write(UpkeepError::Fatal(fatal))) => return self.cleaner.shutdown.fail(&fatal),
            Err(_) if partition.log.has_damage() => Some("it has damaged records that are not repaired yet".to_owned()),
            Ok(()) | Err(CompactError::Interrupted | CompactError::Read(ReadError::Deleted)) => None,
            Err(error) => Some(error.to_string()),
        };
        let mut status = self.cleaner.status.lock();
        let failed_at = &mut status.partitions.entry(partition.id).or_default().failed_at;
        if let Some(failure) = failure.as_ref().filter(|_| failed_at.is_none() || self.is_command) {
            let partition = display_name(&self.cleaner.metadata.image(), partition.id);
            warn!(partition, "the log cannot be compacted: {failure}. The node tries again every minute");
        }
        *failed_at = failure.map(|_| Instant::now());
    }
}
