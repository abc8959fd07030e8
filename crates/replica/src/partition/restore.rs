//! Appends the batches of `backup restore` at their original offsets.
//!
//! They arrive in a Produce request, after [`RESTORE_PREFIX`]. A topic accepts them, and no others, while it has the config
//! [`chronik_state::backup::RESTORE_CONFIG`]. A repeated request appends nothing.

use std::sync::Arc;

use chronik_log::batch::{self, BatchView, ValidBatch};
use chronik_log::records::{RESTORE_PREFIX, check_restored, restored_in_epoch};
use chronik_log::{Replicate, SyncClass};
use chronik_runtime::clock::steady_ms;
use chronik_runtime::reactor::Position;
use chronik_state::backup::{REQUEST_BATCHES_MAX, batches_present};
use chronik_state::metadata::configs::TopicSettings;

use super::Partition;
use super::append::{AppendInfo, ProduceError};
use super::role::Role;
use super::validate::Validated;

/// Checks the records of restored batches; `None` for other requests. Runs on the examiner's thread.
pub fn validate(records: &[u8], settings: &TopicSettings) -> Option<Result<Validated, ProduceError>> {
    let check = || {
        for batch in parse(records)? {
            // A saved batch may be older than the topic's limit, which the creator of the topic could raise anyway.
            check_restored(&batch, i32::MAX as usize).map_err(|error| ProduceError::Invalid(error.to_string()))?;
        }
        Ok(Validated { max_timestamp: -1, rebuilt: None })
    };
    (settings.is_restoring && records.starts_with(RESTORE_PREFIX)).then(check)
}

impl Partition {
    /// As [`Partition::append`]. Returns `None` until the records are examined.
    #[cold]
    pub(super) fn append_restored(
        self: &Arc<Self>,
        records: &[u8],
        is_examined: bool,
        now_ms: i64,
    ) -> Result<Option<AppendInfo>, ProduceError> {
        if !is_examined && records.starts_with(RESTORE_PREFIX) {
            return Ok(None);
        }
        let batches = parse(records)?;
        let offsets: Vec<_> =
            batches.iter().map(|batch| batch.base_offset()..batch.last_offset().saturating_add(1)).collect();
        let mut role = self.role.lock();
        let Role::Leader(leader) = &mut *role else { return Err(ProduceError::NotLeader) };
        let (base_offset, leader_epoch) = (self.log.log_end_offset(), leader.leader_epoch());
        let present = batches_present(&offsets, base_offset).ok_or_else(|| {
            ProduceError::Invalid(format!("the restored batches do not continue the log at offset {base_offset}"))
        })?;
        // A repetition does not wait for the disk. The command checks the high watermark before it ends the restore.
        let mut position = Position::synced(self.store, 0, false);
        let replicate = Replicate { now_ms, sync: SyncClass::Commit, privileged: false, catches_up: false };
        let result = batches[present..].iter().try_for_each(|batch| {
            let appended = self.log.append_replica(restored_in_epoch(batch, leader_epoch).as_valid(), replicate);
            appended.map(|appended| position = position.and(Position::of(self.store, &appended, true)))
        });
        let end_offset = self.log.log_end_offset();
        let duplicate = end_offset == base_offset;
        if let Some(link) = self.link.get().filter(|_| !duplicate) {
            leader.on_log_end(end_offset, steady_ms());
            drop(role);
            self.is_ready(link);
        }
        result?;
        Ok(Some(AppendInfo { base_offset, end_offset, log_append_time_ms: -1, position, duplicate, leader_epoch }))
    }
}

fn parse(records: &[u8]) -> Result<Vec<ValidBatch<'_>>, ProduceError> {
    let batches = batch::batches(records.strip_prefix(RESTORE_PREFIX).ok_or(ProduceError::Restoring)?)
        .take(REQUEST_BATCHES_MAX + 1);
    let batches = batches
        .map(|batch| batch.and_then(BatchView::verify))
        .collect::<Result<Vec<_>, _>>()
        .map_err(ProduceError::Corrupt)?;
    if batches.len() > REQUEST_BATCHES_MAX || batches.iter().any(|batch| batch.is_control()) {
        return Err(ProduceError::Invalid(format!(
            "a restore sends at most {REQUEST_BATCHES_MAX} batches at a time, and no control records"
        )));
    }
    Ok(batches)
}
