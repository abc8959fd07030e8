//! Uploads the due segments of the partitions that this node leads, one at a time and in turns.

use std::rc::Rc;
use std::sync::Arc;

use chronik_log::ReadError;
use chronik_state::ids::LeaderEpoch;
use chronik_state::metadata::configs::{BrokerConfig, known_broker_config};
use chronik_state::tier::owner::NotOwner;
use chronik_state::tier::{Action, Change, Outcome, SegmentId, Span, next_upload};
use chronik_tier::segment::{SegmentUpload, TierError, Uploaded, claim, names};

use super::status::Work;
use super::thread::Worker;
use super::{commit, random};
use crate::node::{Node, now_ms};
use crate::partition::Partition;

const RATE: &BrokerConfig = known_broker_config("remote.log.manager.copy.max.bytes.per.second");

pub(super) async fn run(worker: Rc<Worker>) {
    let mut failures = 0;
    loop {
        let mut has_advanced = false;
        for partition in worker.tier.board.due_logs().into_iter().filter_map(|id| worker.node.partitions.partition(id))
        {
            match upload_next(&worker, &partition).await {
                Ok(Outcome::Committed) => {
                    (has_advanced, failures) = (true, 0);
                    worker.tier.board.note(partition.id, Work::Upload, None);
                }
                // Retention, a deletion or another leader has made the upload unnecessary.
                Ok(_) | Err(TierError::Log(ReadError::Deleted | ReadError::OffsetOutOfRange { .. })) => {}
                Err(error) => {
                    worker.tier.board.note(partition.id, Work::Upload, Some(&error));
                    worker.pause(failures).await;
                    failures += 1;
                }
            }
        }
        if !has_advanced {
            worker.upload_wanted.notified().await;
        }
    }
}

async fn upload_next(worker: &Worker, partition: &Partition) -> Result<Outcome, TierError> {
    // Before the log is looked at: the commit is refused if the leadership has ended since.
    let Some(leader_epoch) = partition.leads_in() else { return Ok(Outcome::NotSent) };
    let (log, image) = (partition.id, worker.node.metadata.image());
    let (offset, stable_offset) = (partition.first_untiered_offset(), partition.last_stable_offset());
    if offset >= worker.tier.board.due_until(log).min(stable_offset) {
        return Ok(Outcome::NotSent);
    }
    let Some(span) = next_upload(&partition.log.spans()?, offset, stable_offset) else { return Ok(Outcome::NotSent) };
    let Some((generation, directory)) = image.tier().generation(log.topic).zip(names::partition(image.tier(), log))
    else {
        return Ok(commit(&worker.reactor, &Change { log, leader_epoch, action: Action::Open }).await);
    };
    let store_id = claim(&worker.store, image.tier(), random()).await?;
    let upload = prepare(worker, partition, directory, span, leader_epoch);
    let objects = names::segment(&upload.directory, upload.id);
    let result = async {
        let Uploaded { segment, epochs } = worker.uploader.run(|store| async move { upload.run(&store).await }).await?;
        // A directory may have been unmounted meanwhile.
        if claim(&worker.store, image.tier(), random()).await? != store_id {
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

fn prepare(worker: &Worker, partition: &Partition, directory: String, span: Span, epoch: LeaderEpoch) -> SegmentUpload {
    let node = Arc::clone(&worker.node);
    SegmentUpload {
        log: Arc::clone(&partition.log),
        directory,
        id: SegmentId::new(span.base_offset, epoch, random()),
        span,
        previous: partition.tiered_log().segment_before(span.base_offset).copied(),
        now_ms: now_ms(),
        bytes_per_second: Box::new(move || bytes_per_second(&node)),
    }
}

/// Repeats an unanswered commit, which is cheaper than another upload.
async fn commit_upload(worker: &Worker, partition: &Partition, change: &Change) -> Outcome {
    loop {
        let outcome = commit(&worker.reactor, change).await;
        if outcome != Outcome::Unanswered || partition.leads_in() != Some(change.leader_epoch) {
            return outcome;
        }
        worker.pause(0).await;
    }
}

fn bytes_per_second(node: &Node) -> u64 {
    let (live, image) = (node.live.load(), node.metadata.image());
    live.layers(&image, &node.config.node_id.to_string()).value(RATE).parse().unwrap_or(u64::MAX)
}
