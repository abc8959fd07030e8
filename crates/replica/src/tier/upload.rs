//! Uploads the due segments of the partitions that this node leads. Partitions take turns, and several upload at a time.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use chronik_log::ReadError;
use chronik_runtime::clock::now_ms;
use chronik_state::ids::{LeaderEpoch, LogId, Offset};
use chronik_state::metadata::configs::{BrokerConfig, known_broker_config};
use chronik_state::tier::owner::NotOwner;
use chronik_state::tier::{Action, Change, Outcome, SegmentId, next_upload};
use chronik_tier::segment::{Retry, SegmentUpload, TierError, UploadBudget, Uploaded, names};
use futures_util::FutureExt;

use super::copies::claim;
use super::status::TierWork;
use super::thread::Worker;
use super::work_queue::{Ended, WorkQueue};
use super::{TierManager, random};
use crate::partition::Partition;

const RATE: &BrokerConfig = known_broker_config("remote.log.manager.copy.max.bytes.per.second");

pub(super) fn budget(manager: &Arc<TierManager>) -> UploadBudget {
    let manager = Arc::clone(manager);
    UploadBudget::new(manager.config.tier.cache_bytes / 2, Box::new(move || bytes_per_second(&manager)))
}

pub(super) async fn run(worker: Rc<Worker>) {
    let mut queue = WorkQueue::new(worker.tier.concurrency);
    // The failures in a row of each partition.
    let mut failures = BTreeMap::new();
    loop {
        let attempt = |log| attempt(&worker, log, failures.get(&log).copied().unwrap_or(0)).boxed_local();
        tokio::select! {
            () = worker.upload_wanted.notified() => {
                let due = worker.tier.board.due_logs();
                failures.retain(|log, _| due.binary_search(log).is_ok());
                due.into_iter().for_each(|log| queue.add(log));
            }
            Some((log, ended)) = queue.next(attempt) => match ended {
                Ended::Advanced => {
                    failures.remove(&log);
                    queue.add(log);
                }
                Ended::Failed => *failures.entry(log).or_insert(0) += 1,
                Ended::Idle => {}
            },
        }
    }
}

/// Pauses after a failure without giving up its place in the queue, which limits the requests during an outage.
async fn attempt(worker: &Worker, log: LogId, failures: u32) -> Ended {
    let Some(partition) = worker.manager.partitions.partition(log) else { return Ended::Idle };
    match upload_next(worker, &partition).await {
        Ok(Outcome::Committed) => {
            worker.copies.has_uploaded.set(true);
            worker.tier.board.note(log, TierWork::Upload, None);
            Ended::Advanced
        }
        // Retention, a deletion or another leader has made the upload unnecessary.
        Ok(_) | Err(TierError::Log(ReadError::Deleted | ReadError::OffsetOutOfRange { .. })) => Ended::Idle,
        Err(error) => {
            worker.tier.board.note(log, TierWork::Upload, Some(&error));
            worker.pause(failures).await;
            Ended::Failed
        }
    }
}

async fn upload_next(worker: &Worker, partition: &Arc<Partition>) -> Result<Outcome, TierError> {
    // Before the log is looked at: the commit is refused if the leadership has ended since.
    let Some(leader_epoch) = partition.epoch_as_leader() else { return Ok(Outcome::NotSent) };
    let (log, image) = (partition.id, worker.manager.metadata.image());
    let (offset, stable_offset) = (partition.first_untiered_offset(), partition.last_stable_offset());
    if offset >= worker.tier.board.due_until(log).min(stable_offset) {
        return Ok(Outcome::NotSent);
    }
    let Some(span) = next_upload(&partition.log.spans()?, offset, stable_offset) else { return Ok(Outcome::NotSent) };
    let Some((generation, directory)) = image.tier().generation(log.topic).zip(names::partition(image.tier(), log))
    else {
        return Ok(worker
            .manager
            .cluster_client
            .alter_tier(&worker.appender, &Change { log, leader_epoch, action: Action::Open })
            .await);
    };
    let store_id = claim(worker, image.tier()).await?;
    let retry = retry(worker, partition, leader_epoch, offset);
    let upload = SegmentUpload {
        log: Arc::clone(&partition.log),
        directory,
        id: SegmentId::new(span.base_offset, leader_epoch, random()),
        span,
        previous: partition.tiered_log().segment_before(span.base_offset).copied(),
        replaces: None,
        now_ms: now_ms(),
        budget: Arc::clone(&worker.budget),
        retry: retry.clone(),
    };
    let objects = names::segment(&upload.directory, upload.id);
    let result = async {
        let Uploaded { segment, epochs } = worker.uploader.run(|store| async move { upload.run(&store).await }).await?;
        // A directory may have been unmounted meanwhile.
        if retry.run(|| claim(worker, image.tier())).await? != store_id {
            return Err(NotOwner::OtherStore.into());
        }
        let action = Action::Append { generation, store_id, segment, epochs: epochs.entries().to_vec() };
        Ok(commit_upload(worker, partition, &Change { log, leader_epoch, action }).await)
    };
    let result: Result<Outcome, TierError> = result.await;
    if result.as_ref().unwrap_or(&Outcome::NotSent).frees_objects() {
        // If this fails too, the collector finds them.
        let _ = worker.store.delete_directory(&objects).await;
    }
    tracing::debug!(partition = %log, objects, ?result, "upload ended");
    result
}

/// Shows the failures of single requests in the status, and repeats them while the upload can still be committed.
fn retry(worker: &Worker, partition: &Arc<Partition>, epoch: LeaderEpoch, offset: Offset) -> Retry {
    let (tier, partition) = (Arc::clone(&worker.tier), Arc::clone(partition));
    Retry(Arc::new(move |error: Option<&TierError>| {
        tier.board.note(partition.id, TierWork::Upload, error);
        partition.epoch_as_leader() == Some(epoch) && offset < tier.board.due_until(partition.id)
    }))
}

/// Repeats an unanswered commit, which is cheaper than another upload.
async fn commit_upload(worker: &Worker, partition: &Partition, change: &Change) -> Outcome {
    loop {
        let outcome = worker.manager.cluster_client.alter_tier(&worker.appender, change).await;
        if outcome != Outcome::Unanswered || partition.epoch_as_leader() != Some(change.leader_epoch) {
            return outcome;
        }
        worker.pause(0).await;
    }
}

fn bytes_per_second(manager: &TierManager) -> u64 {
    let (live, image) = (manager.live.load(), manager.metadata.image());
    live.layers(&image, &manager.config.node_id.to_string()).value(RATE).parse().unwrap_or(u64::MAX)
}
