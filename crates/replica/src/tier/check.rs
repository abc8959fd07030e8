//! Looks for local records in the store before local retention deletes them, and uploads lost segments again. Every
//! replica does that for itself.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use chronik_runtime::clock::{now_ms, steady_ms};
use chronik_state::ids::{LogId, Offset};
use chronik_state::tier::{PendingChecks, SegmentCheck, SegmentId};
use chronik_tier::segment::{Evidence, Replacement, Retry, SegmentUpload, TierError, check, read_producers};
use futures_util::FutureExt;
use tokio::sync::Notify;
use tokio::time::{MissedTickBehavior, interval};

use super::copies::claim;
use super::status::TierWork;
use super::thread::Worker;
use super::work_queue::{Ended, WorkQueue};
use crate::partition::Partition;
use crate::tier_cache::Tiered;

/// The pause between two attempts to upload a lost segment.
const RETRY_PAUSE: Duration = Duration::from_secs(15);
/// Replicas that upload a segment at the same time overwrite each other's state of the producers.
const UPLOADS_MAX: usize = 3;

/// The checks that the other tasks ask for, and their results.
#[derive(Default)]
pub(super) struct Checks {
    pending: RefCell<BTreeMap<LogId, PendingChecks>>,
    added: Notify,
}

impl Checks {
    /// Returns the last segment that the node has found since its last deletion.
    pub(super) fn found(&self, log: LogId) -> Option<SegmentId> {
        self.pending.borrow().get(&log)?.found()
    }

    /// See [`PendingChecks::on_deletion`].
    pub(super) fn on_deletion(&self, log: LogId, unchecked_until: Option<Offset>) {
        if unchecked_until.is_some() || self.pending.borrow().contains_key(&log) {
            self.change(log, |pending| pending.on_deletion(unchecked_until));
            self.added.notify_one();
        }
    }

    /// Asks for a segment in which a read or a listing has missed an object.
    pub(super) fn suspect(&self, log: LogId, segment: SegmentId) {
        self.change(log, |pending| pending.suspect(segment));
        self.added.notify_one();
    }

    fn change<T>(&self, log: LogId, change: impl FnOnce(&mut PendingChecks) -> T) -> T {
        change(self.pending.borrow_mut().entry(log).or_default())
    }
}

pub(super) async fn run(worker: Rc<Worker>) {
    let (mut queue, mut failures) = (WorkQueue::new(worker.tier.concurrency), BTreeMap::new());
    let mut retries = interval(RETRY_PAUSE / 3);
    retries.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        let attempt = |log| attempt(&worker, log, failures.get(&log).copied().unwrap_or(0)).boxed_local();
        let pending = &worker.checks.pending;
        tokio::select! {
            () = worker.checks.added.notified() => pending.borrow().keys().for_each(|log| queue.add(*log)),
            _ = retries.tick(), if !pending.borrow().is_empty() => pending.borrow().keys().for_each(|log| queue.add(*log)),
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

/// Checks one segment. If the store fails, it pauses in its place in the queue, which limits the requests during an outage.
async fn attempt(worker: &Worker, log: LogId, failures: u32) -> Ended {
    let (board, checks) = (&worker.tier.board, &worker.checks);
    let clear_failure = || {
        if !checks.pending.borrow().get(&log).is_some_and(PendingChecks::has_last_copy) {
            board.note(log, TierWork::Check, None);
        }
    };
    let Some(check) = next_check(worker, log) else {
        clear_failure();
        return Ended::Idle;
    };
    // Retention may delete the segment at any time.
    let Some(error) = check.run(worker).await.err().filter(|_| check.is_live()) else {
        checks.change(log, |pending| pending.on_found(&check.wanted));
        clear_failure();
        return Ended::Advanced;
    };
    board.note(log, TierWork::Check, Some(&error));
    if let TierError::LastCopy { .. } = error {
        let retry_ms = steady_ms() + RETRY_PAUSE.as_millis() as i64;
        checks.change(log, |pending| pending.on_last_copy(&check.wanted, &check.tiered.log, retry_ms));
        return Ended::Advanced;
    }
    worker.pause(failures).await;
    Ended::Failed
}

fn next_check(worker: &Worker, log: LogId) -> Option<Check> {
    let (mut all, partition) = (worker.checks.pending.borrow_mut(), worker.manager.partitions.partition(log));
    let (mut pending, partition) = (all.remove(&log)?, partition?);
    let tiered = partition.tiered()?;
    let wanted = partition.with_local(|local| pending.next(&tiered.log, local, steady_ms()));
    all.extend((wanted.is_some() || !pending.is_idle()).then_some((log, pending)));
    Some(Check { partition, tiered, wanted: wanted? })
}

struct Check {
    partition: Arc<Partition>,
    tiered: Arc<Tiered>,
    wanted: SegmentCheck,
}

impl Check {
    fn is_live(&self) -> bool {
        self.partition.tiered_log().contains(self.wanted.segment.id)
    }

    async fn run(&self, worker: &Worker) -> Result<(), TierError> {
        let loss = match self.look(worker).await {
            Err(error) if error.is_loss() && self.is_live() => error.to_string(),
            result => return result,
        };
        // A store without this cluster's `owner` may be a wrong one, or not mounted.
        claim(worker, worker.manager.metadata.image().tier()).await?;
        let (log, SegmentCheck { segment, offset, .. }) = (self.partition.id, self.wanted);
        let end_offset = segment.end_offset;
        for _ in 0..UPLOADS_MAX {
            if let Err(reason) = self.replace(worker).await {
                return Err(TierError::LastCopy { loss, reason, offset, end_offset });
            }
            if !read_producers(&worker.store, &self.tiered.directory, &segment)
                .await
                .is_err_and(|error| error.is_loss())
            {
                break;
            }
        }
        tracing::warn!(partition = %log, end_offset, "the store had lost records, and the node has uploaded them again: {loss}");
        worker.tier.board.note_replaced(log, end_offset);
        worker.tier.cache.set_lost(log, segment.id, false);
        self.look(worker).await
    }

    async fn look(&self, worker: &Worker) -> Result<(), TierError> {
        let evidence =
            if self.wanted.is_suspect || worker.store.is_directory() { Evidence::Contents } else { Evidence::Sizes };
        let (directory, budget) = (Arc::clone(&self.tiered.directory), Arc::clone(&worker.budget));
        let SegmentCheck { segment, offset, .. } = self.wanted;
        worker
            .uploader
            .run(|store| async move { check(&store, &directory, &segment, offset, evidence, &budget).await })
            .await
    }

    async fn replace(&self, worker: &Worker) -> Result<(), String> {
        if !self.partition.settings().tier.is_some_and(|settings| settings.uploads) {
            return Err("remote.log.copy.disable is true".to_owned());
        }
        let (segment, stable_offset) = (self.wanted.segment, self.partition.last_stable_offset());
        let span = self.partition.with_local(|local| self.tiered.log.replacement(&segment, local, stable_offset));
        let span = span.ok_or_else(|| TierError::PartialCopy.to_string())?;
        let upload = SegmentUpload {
            log: Arc::clone(&self.partition.log),
            directory: self.tiered.directory.to_string(),
            id: segment.id,
            span,
            previous: self.tiered.log.segment_before(span.base_offset).copied(),
            replaces: Some(Replacement { segment, node_id: worker.manager.config.node_id }),
            now_ms: now_ms(),
            budget: Arc::clone(&worker.budget),
            // The status names the loss at once, and the next attempt begins again.
            retry: Retry(Arc::new(|_| false)),
        };
        let uploaded = worker.uploader.run(|store| async move { upload.run(&store).await }).await;
        uploaded.map(drop).map_err(|error| error.to_string())
    }
}
