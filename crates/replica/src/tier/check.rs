//! Looks for local records in the store before local retention deletes them, and uploads lost segments again. Every
//! replica does that for itself.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;

use chronik_runtime::clock::now_ms;
use chronik_state::ids::{LogId, Offset};
use chronik_state::tier::{SegmentId, Span, TieredSegment};
use chronik_tier::segment::{Evidence, Replacement, Retry, SegmentUpload, TierError, check};
use futures_util::FutureExt;
use tokio::sync::Notify;

use super::copies::claim;
use super::status::TierWork;
use super::thread::Worker;
use super::work_queue::{Ended, WorkQueue};
use crate::partition::Partition;
use crate::tier_cache::Tiered;

/// The checks that the other tasks ask for, and their results.
#[derive(Default)]
pub(super) struct Checks {
    wanted: RefCell<BTreeMap<LogId, Wanted>>,
    added: Notify,
}

#[derive(Default)]
struct Wanted {
    /// Local retention would delete the records before this offset.
    expired_until: Offset,
    /// The last segment of them that the store has shown.
    found: Option<SegmentId>,
    /// The segments in which a read or a listing has missed an object.
    suspects: BTreeSet<SegmentId>,
}

impl Checks {
    /// Returns the last segment that was found since the last deletion.
    pub(super) fn found(&self, log: LogId) -> Option<SegmentId> {
        self.wanted.borrow().get(&log)?.found
    }

    /// Asks for the records before `expired_until`, if any. The results so far have served, and allow no later deletion.
    pub(super) fn ask(&self, log: LogId, expired_until: Option<Offset>) {
        if expired_until.is_some() || self.wanted.borrow().contains_key(&log) {
            self.change(log, |wanted| (wanted.expired_until, wanted.found) = (expired_until.unwrap_or(0), None));
        }
    }

    pub(super) fn suspect(&self, log: LogId, segment: SegmentId) {
        self.change(log, |wanted| _ = wanted.suspects.insert(segment));
    }

    fn change(&self, log: LogId, change: impl FnOnce(&mut Wanted)) {
        change(self.wanted.borrow_mut().entry(log).or_default());
        self.added.notify_one();
    }
}

pub(super) async fn run(worker: Rc<Worker>) {
    let (mut queue, mut failures) = (WorkQueue::new(worker.tier.concurrency), BTreeMap::new());
    loop {
        let attempt = |log| attempt(&worker, log, failures.get(&log).copied().unwrap_or(0)).boxed_local();
        tokio::select! {
            () = worker.checks.added.notified() => worker.checks.wanted.borrow().keys().for_each(|log| queue.add(*log)),
            Some((log, ended)) = queue.next(attempt) => {
                match ended {
                    Ended::Failed => *failures.entry(log).or_insert(0) += 1,
                    Ended::Advanced | Ended::Idle => _ = failures.remove(&log),
                }
                if ended != Ended::Idle {
                    queue.add(log);
                }
            }
        }
    }
}

/// Checks one segment. After a failure it pauses in its place in the queue, which limits the requests during an outage.
async fn attempt(worker: &Worker, log: LogId, failures: u32) -> Ended {
    let (board, partition) = (&worker.tier.board, worker.manager.partitions.partition(log));
    let next = match partition.as_ref().and_then(|partition| Some((partition, partition.tiered()?))) {
        Some((partition, tiered)) => next_check(&worker.checks, partition, tiered),
        None => worker.checks.wanted.borrow_mut().remove(&log).and(None),
    };
    let Some(next) = next else {
        board.note(log, TierWork::Check, None);
        return Ended::Idle;
    };
    // Retention may delete the segment at any time.
    let failure = next.run(worker).await.err().filter(|_| next.is_live());
    board.note(log, TierWork::Check, failure.as_ref());
    if failure.is_some() {
        worker.pause(failures).await;
        return Ended::Failed;
    }
    if let Some(wanted) = worker.checks.wanted.borrow_mut().get_mut(&log) {
        wanted.suspects.remove(&next.segment.id);
        wanted.found = if next.is_expired { Some(next.segment.id) } else { wanted.found };
    }
    Ended::Advanced
}

fn next_check(checks: &Checks, partition: &Arc<Partition>, tiered: Arc<Tiered>) -> Option<Check> {
    let mut all = checks.wanted.borrow_mut();
    let (wanted, start_offset) = (all.get_mut(&partition.id)?, partition.log.log_start_offset());
    let replaceable = |id: &SegmentId| {
        let segment = tiered.log.segment(*id)?;
        Some((segment, replacement(partition, &tiered, segment).ok()?.base_offset))
    };
    wanted.suspects.retain(|id| replaceable(id).is_some());
    let suspect = wanted.suspects.first().and_then(replaceable);
    let expired = tiered.log.next_check(start_offset..wanted.expired_until, wanted.found);
    let Some(((segment, offset), is_expired)) = expired.zip(Some(true)).or(suspect.zip(Some(false))) else {
        if wanted.found.is_none() {
            all.remove(&partition.id);
        }
        return None;
    };
    let (segment, is_suspect) = (*segment, wanted.suspects.contains(&segment.id));
    Some(Check { partition: Arc::clone(partition), tiered, segment, offset, is_expired, is_suspect })
}

/// Returns the range that this replica would upload for `segment`, or the reason why it cannot.
fn replacement(partition: &Partition, tiered: &Tiered, segment: &TieredSegment) -> Result<Span, String> {
    if !partition.settings().tier.is_some_and(|settings| settings.uploads) {
        return Err("remote.log.copy.disable is true".to_owned());
    }
    let stable_offset = partition.last_stable_offset();
    let span = partition.with_local(|local| tiered.log.replacement(segment, local, stable_offset));
    span.ok_or_else(|| TierError::PartialCopy.to_string())
}

/// The check of one segment from `offset` on.
struct Check {
    partition: Arc<Partition>,
    tiered: Arc<Tiered>,
    segment: TieredSegment,
    offset: Offset,
    /// Local retention waits for the result.
    is_expired: bool,
    is_suspect: bool,
}

impl Check {
    fn is_live(&self) -> bool {
        self.partition.tiered_log().contains(self.segment.id)
    }

    async fn run(&self, worker: &Worker) -> Result<(), TierError> {
        let loss = match self.look(worker).await {
            Err(error) if error.is_loss() && self.is_live() => error.to_string(),
            result => return result,
        };
        // A store without this cluster's `owner` may be a wrong one, or not mounted.
        claim(worker, worker.manager.metadata.image().tier()).await?;
        let (log, offset, end_offset) = (self.partition.id, self.offset, self.segment.end_offset);
        if let Err(reason) = self.replace(worker).await {
            return Err(TierError::LastCopy { loss, reason, offset, end_offset });
        }
        tracing::warn!(partition = %log, end_offset, "the store had lost records, and the node has uploaded them again: {loss}");
        worker.tier.board.note_replaced(log, end_offset);
        worker.tier.cache.set_lost(log, self.segment.id, false);
        self.look(worker).await
    }

    async fn look(&self, worker: &Worker) -> Result<(), TierError> {
        let evidence =
            if self.is_suspect || worker.store.is_directory() { Evidence::Contents } else { Evidence::Sizes };
        let (directory, budget) = (Arc::clone(&self.tiered.directory), Arc::clone(&worker.budget));
        let (segment, offset) = (self.segment, self.offset);
        worker
            .uploader
            .run(|store| async move { check(&store, &directory, &segment, offset, evidence, &budget).await })
            .await
    }

    async fn replace(&self, worker: &Worker) -> Result<(), String> {
        let span = replacement(&self.partition, &self.tiered, &self.segment)?;
        let upload = SegmentUpload {
            log: Arc::clone(&self.partition.log),
            directory: self.tiered.directory.to_string(),
            id: self.segment.id,
            span,
            previous: self.tiered.log.segment_before(span.base_offset).copied(),
            replaces: Some(Replacement { segment: self.segment, node_id: worker.manager.config.node_id }),
            now_ms: now_ms(),
            budget: Arc::clone(&worker.budget),
            // The status names the loss at once, and the next attempt begins again.
            retry: Retry(Arc::new(|_| false)),
        };
        let uploaded = worker.uploader.run(|store| async move { upload.run(&store).await }).await;
        uploaded.map(drop).map_err(|error| error.to_string())
    }
}
