//! Looks at the segment files of tiered partitions: finds the uploads that are due, and applies both retentions.
//! This task never waits for the store.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Instant;

use chronik_log::Lsn;
use chronik_runtime::clock::now_ms;
use chronik_runtime::reactor::Position;
use chronik_runtime::stores::StoreIndex;
use chronik_runtime::turn::Turns;
use chronik_state::tier::{Action, Change, Span, TierSettings};

use super::status::TierWork;
use super::thread::Worker;
use crate::partition::Partition;

pub(super) async fn run(worker: Rc<Worker>) {
    let (mut last_check, mut seen) = (Instant::now(), BTreeMap::new());
    loop {
        worker.pause(0).await;
        let is_check = last_check.elapsed() >= worker.manager.settings.retention_check_interval;
        if is_check {
            last_check = Instant::now();
        }
        let before = std::mem::take(&mut seen);
        let (mut uploading, mut last_lsns, mut turns) = (BTreeSet::new(), BTreeMap::new(), Turns::default());
        for partition in worker.manager.replicas() {
            let Some(settings) = partition.settings().tier else { continue };
            let (tiered, leads_in) = (partition.tiered_log(), partition.epoch_as_leader());
            uploading.extend(leads_in.filter(|_| settings.uploads).map(|_| partition.id));
            // Between retention checks the files are opened only after a change.
            let tiered_offsets = (tiered.start_offset(), tiered.end_offset().min(partition.high_watermark()));
            let state = (settings, leads_in, tiered_offsets, partition.log.sealed_end_offset());
            if is_check || worker.checks.found(&partition).is_some() || before.get(&partition.id) != Some(&state) {
                worker.tier.board.note_start(partition.id, tiered.start_offset());
                let listed = partition.log.spans();
                let Ok(files) =
                    listed.map_err(|error| worker.tier.board.note(partition.id, TierWork::Upload, Some(&error.into())))
                else {
                    continue;
                };
                if is_check {
                    delete_expired(&worker, &partition, settings, &files).await;
                }
                let files = by_age_on_disk(&partition, files);
                if is_check
                    && settings.uploads
                    && files.last().is_some_and(|active| settings.local.is_exceeded_by(active))
                {
                    // With a producer that never pauses, the whole file would otherwise never be uploaded.
                    partition.log.roll_at_next_append();
                }
                if uploading.contains(&partition.id) {
                    plan_uploads(&worker, &partition, settings, &files, is_check);
                }
                if let Some(deleted) = partition.delete_local(settings.local, &files, worker.checks.found(&partition)) {
                    worker.checks.on_deletion(partition.id, deleted.unchecked_until);
                    let last_lsn = last_lsns.entry(partition.store).or_insert(None);
                    *last_lsn = deleted.lsn.max(*last_lsn);
                }
            }
            seen.insert(partition.id, state);
            turns.step().await;
        }
        worker.tier.board.expire(&uploading);
        worker.upload_wanted.notify_one();
        for (store, lsn) in last_lsns {
            remove_files(&worker, store, lsn).await;
        }
    }
}

async fn delete_expired(worker: &Worker, partition: &Partition, settings: TierSettings, files: &[Span]) {
    let Some(leader_epoch) = partition.epoch_as_leader() else { return };
    let held_from = partition.held_from(&worker.manager.metadata.image(), now_ms());
    let expired = partition.with_local(|mut local| {
        local.high_watermark = local.high_watermark.min(held_from);
        partition.tiered_log().expired_until(settings.total, local, files, now_ms())
    });
    if let Some(offset) = expired {
        // After a failure the next check asks again.
        worker
            .manager
            .cluster_client
            .alter_tier(
                &worker.appender,
                &Change { log: partition.id, leader_epoch, action: Action::DeleteBefore(offset) },
            )
            .await;
    }
}

fn plan_uploads(worker: &Worker, partition: &Arc<Partition>, settings: TierSettings, files: &[Span], is_check: bool) {
    let (board, from) = (&worker.tier.board, partition.first_untiered_offset());
    let due_until = partition.log.sealed_end_offset().max(board.due_until(partition.id));
    // The active segment only at a check: records with old timestamps would otherwise be uploaded one by one. One that is half
    // restored would become a segment of old records alone, which expires before its original.
    let is_check = is_check && !partition.settings().is_restoring;
    let is_due = |span: &Span| span.base_offset.max(from) < due_until || (is_check && settings.is_due(span, now_ms()));
    let untiered = files.iter().filter(|file| from < file.end_offset);
    board.set_due(partition.id, untiered.take_while(|file| is_due(file)).filter_map(|file| file.rest_from(from)));
}

/// Dates files with a timestamp in the future by their last write, so that local retention does not wait for that time.
fn by_age_on_disk(partition: &Partition, files: Vec<Span>) -> Vec<Span> {
    let now_ms = now_ms();
    let is_ahead = files.iter().any(|file| file.newest_ms > now_ms);
    if is_ahead { partition.log.spans_until(now_ms).unwrap_or(files) } else { files }
}

async fn remove_files(worker: &Worker, store: StoreIndex, lsn: Option<Lsn>) {
    if let Some(lsn) = lsn
        && worker.appender.until_synced(Position::synced(store, lsn, true)).await.is_ok()
    {
        worker.manager.stores.at(store).maintenance.wake();
    }
}
