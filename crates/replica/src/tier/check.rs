//! Looks for local records in the store before local retention deletes them, and uploads lost segments again. Every
//! replica does that for itself.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use chronik_runtime::clock::{now_ms, steady_ms};
use chronik_state::ids::{LogId, Offset};
use chronik_state::tier::{PendingChecks, RECHECK_MS, SegmentCheck, SegmentId, TieredSegment};
use chronik_tier::segment::{
    Loss, PartsUpload, Replacement, Retry, SegmentUpload, TierError, check, names, read_producers,
};
use futures_util::FutureExt;
use tokio::sync::Notify;
use tokio::time::{MissedTickBehavior, interval};
use tracing::warn;

use super::copies::{check_shared, claim};
use super::losses::set_note;
use super::status::TierWork;
use super::thread::Worker;
use super::work_queue::{Ended, WorkQueue};
use crate::partition::Partition;
use crate::tier_cache::Tiered;

/// Between two looks for the lost segments that are due.
const TICK: Duration = Duration::from_millis(RECHECK_MS as u64 / 3);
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
    pub(super) fn found(&self, partition: &Partition) -> Option<SegmentId> {
        self.pending
            .borrow()
            .get(&partition.id)?
            .found(partition.log.log_start_offset().max(partition.tiered_log().start_offset()))
    }

    /// See [`PendingChecks::on_deletion`].
    pub(super) fn on_deletion(&self, log: LogId, unchecked_until: Option<Offset>) {
        if unchecked_until.is_some() || self.pending.borrow().contains_key(&log) {
            self.change(log, |pending| pending.on_deletion(unchecked_until));
            self.added.notify_one();
        }
    }

    /// Asks for a segment in which a node has missed the record at `offset`.
    pub(super) fn suspect(&self, log: LogId, segment: &TieredSegment, offset: Offset) {
        self.change(log, |pending| pending.suspect(segment, offset));
        self.added.notify_one();
    }

    /// Returns the offset from which the replica keeps records that the store has lost.
    pub(super) fn last_copy_from(&self, log: LogId) -> Option<Offset> {
        self.pending.borrow().get(&log)?.last_copy_from()
    }

    /// Returns whether a node has missed a record of the partition, or a check has.
    pub(super) fn has_suspect(&self, log: LogId) -> bool {
        self.pending.borrow().get(&log).is_some_and(PendingChecks::has_missed_record)
    }

    fn missed_offset(&self, log: LogId, segment: &TieredSegment) -> Option<Offset> {
        self.pending.borrow().get(&log)?.missed_offset(segment)
    }

    fn change(&self, log: LogId, change: impl FnOnce(&mut PendingChecks)) {
        change(self.pending.borrow_mut().entry(log).or_default());
    }
}

pub(super) async fn run(worker: Rc<Worker>) {
    let (mut queue, mut failures) = (WorkQueue::new(worker.tier.concurrency), BTreeMap::new());
    let mut retries = interval(TICK);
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
    let Some(check) = next_check(worker, log) else {
        update_board(worker, log);
        return Ended::Idle;
    };
    if let Err(error) = check.run_and_note(worker).await {
        worker.tier.board.note(log, TierWork::Check, Some(&error));
        worker.pause(failures).await;
        return Ended::Failed;
    }
    Ended::Advanced
}

fn update_board(worker: &Worker, log: LogId) {
    let known = worker.checks.pending.borrow().get(&log).and_then(PendingChecks::report);
    let has_loss = known.is_some();
    let before = worker.tier.board.set_last_copy(log, known);
    if before != known {
        worker.manager.metadata.hurry_heartbeat();
    }
    if before.is_some() && !has_loss {
        worker.ended_losses.borrow_mut().insert(log);
    }
    if !has_loss {
        worker.tier.board.note(log, TierWork::Check, None);
    }
}

/// Uploads what the store has lost of a follower's log, before the follower drops that. Returns whether the log still has such records.
///
/// A store that does not answer holds a follower only during a known loss, because the partition needs its replicas.
pub(super) async fn has_last_copy(worker: &Worker, partition: &Arc<Partition>, tiered: &Arc<Tiered>) -> bool {
    if let Some(cluster) = &worker.manager.cluster {
        // The sender lives as long as the cluster.
        let _ = cluster.last_copies.subscribe().wait_for(Option::is_some).await;
    }
    let mut checks = partition.with_local(|local| tiered.log.checks_before_restart(local));
    let known = worker.checks.last_copy_from(partition.id);
    // The follower reads the other segments only once its known loss has ended.
    checks.sort_by_key(|check| Some(check.offset) != known);
    for mut wanted in checks {
        // A check ends at its first loss, so a missed record that the follower lacks would hide its own.
        let missed_offset = worker.checks.missed_offset(partition.id, &wanted.segment);
        wanted.missed_offset =
            missed_offset.filter(|missed| (wanted.offset..partition.log.log_end_offset()).contains(missed));
        let check = Check::new(Arc::clone(partition), Arc::clone(tiered), wanted);
        match check.run_and_note(worker).await {
            Ok(false) => {}
            Ok(true) => return true,
            // The store has failed during the upload, or has lost its owner too.
            Err(error) if check.has_missed.get() => {
                check.note(
                    worker,
                    &Finding::Lost(Loss {
                        offset: wanted.offset,
                        offsets: wanted.offset..wanted.segment.end_offset,
                        cause: error,
                    }),
                );
                return true;
            }
            Err(_) if may_keep_lost_records(worker, partition.id) => return true,
            Err(cause) => {
                warn!(partition = %partition.id, offset = wanted.offset, "the replica drops old records that it has not found in the store: {cause}");
                return false;
            }
        }
    }
    false
}

/// Returns whether the replica knows of a last copy, or the metadata leader of a loss for which it has not checked its log.
pub(super) fn may_keep_lost_records(worker: &Worker, log: LogId) -> bool {
    worker.checks.last_copy_from(log).is_some()
        || worker
            .manager
            .cluster
            .as_ref()
            .is_some_and(|cluster| cluster.last_copies.borrow().iter().any(|it| it.contains(&log)))
}

/// The error that has ended the check of an old copy.
pub(super) struct Unchecked {
    pub(super) cause: TierError,
    /// The store had lacked a record by then.
    pub(super) has_missed: bool,
}

/// Uploads what the store has lost of a log that is no replica. Returns the first loss of which that keeps the last copy.
pub(super) async fn of_old_copy(
    worker: &Worker,
    partition: &Arc<Partition>,
    tiered: &Arc<Tiered>,
) -> Result<Option<Loss>, Unchecked> {
    let (mut first, mut has_missed) = (None, false);
    for wanted in partition.with_local(|local| tiered.log.checks_before_restart(local)) {
        let check = Check::new(Arc::clone(partition), Arc::clone(tiered), wanted);
        let result = check.run(worker).await;
        has_missed |= check.has_missed.get();
        match result {
            _ if !check.is_live(worker) => {}
            Ok(Finding::Lost(lost)) if check.last_copy_from(&lost).is_some() => first = first.or(Some(lost)),
            Ok(_) => {}
            Err(cause) => return first.map(Some).ok_or(Unchecked { cause, has_missed }),
        }
    }
    Ok(first)
}

fn next_check(worker: &Worker, log: LogId) -> Option<Check> {
    let (mut all, partition) = (worker.checks.pending.borrow_mut(), worker.manager.partitions.partition(log));
    let (mut pending, partition) = (all.remove(&log)?, partition?);
    let tiered = partition.tiered()?;
    let wanted = partition.with_local(|local| pending.next(&tiered.log, local, steady_ms()));
    all.extend((wanted.is_some() || !pending.is_idle()).then_some((log, pending)));
    Some(Check::new(partition, tiered, wanted?))
}

enum Finding {
    Intact,
    /// The replica has uploaded the segment again.
    Mended,
    Lost(Loss),
}

struct Check {
    partition: Arc<Partition>,
    tiered: Arc<Tiered>,
    wanted: SegmentCheck,
    /// The store has lacked a record, whatever has happened since.
    has_missed: Cell<bool>,
}

impl Check {
    fn new(partition: Arc<Partition>, tiered: Arc<Tiered>, wanted: SegmentCheck) -> Self {
        Check { partition, tiered, wanted, has_missed: Cell::new(false) }
    }

    /// A replica learns of a deletion before the image shows it, and an old copy never.
    fn is_live(&self, worker: &Worker) -> bool {
        let (segment, image) = (&self.wanted.segment, worker.manager.metadata.image());
        let is_deleted = image.topic_by_id(self.partition.id.topic).is_none()
            || image.tier().log(self.partition.id).is_some_and(|tiered| segment.end_offset <= tiered.start_offset());
        self.partition.tiered_log().contains(segment.id) && !is_deleted
    }

    /// Returns whether the replica keeps records that the store has lost.
    async fn run_and_note(&self, worker: &Worker) -> Result<bool, TierError> {
        let (log, result) = (self.partition.id, self.run(worker).await);
        // Retention may delete the segment at any time.
        let finding = if self.is_live(worker) { result? } else { Finding::Intact };
        self.note(worker, &finding);
        let SegmentCheck { segment, missed_offset, .. } = self.wanted;
        if let Finding::Lost(lost) = finding {
            set_note(worker, log, lost.offset, true).await;
            return Ok(self.last_copy_from(&lost).is_some());
        }
        if let Some(offset) = missed_offset {
            worker.tier.board.note_readable(log, segment.end_offset);
            worker.tier.cache.set_lost(log, segment.id, false);
            set_note(worker, log, offset, false).await;
        }
        Ok(false)
    }

    fn note(&self, worker: &Worker, finding: &Finding) {
        let (log, tiered) = (self.partition.id, &self.tiered.log);
        self.partition.with_local(|local| {
            worker.checks.change(log, |pending| match finding {
                Finding::Intact => pending.on_found(&self.wanted),
                Finding::Mended => pending.on_mended(&self.wanted, tiered, local),
                Finding::Lost(lost) => {
                    pending.on_loss(&self.wanted, lost.offset, &lost.offsets, tiered, local, steady_ms())
                }
            });
        });
        worker.checks.added.notify_one();
        update_board(worker, log);
        // The status has one error for a partition, and a last copy comes first.
        if let Finding::Lost(lost) = finding
            && (self.last_copy_from(lost).is_some() || worker.checks.last_copy_from(log).is_none())
        {
            worker.tier.board.note(log, TierWork::Check, Some(&lost.cause));
        }
    }

    fn last_copy_from(&self, lost: &Loss) -> Option<Offset> {
        self.partition.with_local(|local| self.tiered.log.last_copy_from(&self.wanted.segment, &lost.offsets, local))
    }

    async fn run(&self, worker: &Worker) -> Result<Finding, TierError> {
        let Some(first) = self.look(worker).await?.filter(|_| self.is_live(worker)) else { return Ok(Finding::Intact) };
        self.has_missed.set(true);
        // The rule that has archived an object would take its next upload too.
        if first.cause.is_archived() {
            return Ok(Finding::Lost(first));
        }
        // A store without this cluster's `owner` may be a wrong one, or not mounted.
        claim(worker, worker.manager.metadata.image().tier()).await?;
        let (end_offset, loss) = (first.offsets.end, first.cause.to_string());
        let lost = match self.wanted.is_local || self.last_copy_from(&first).is_some() {
            false => Some((first, TierError::PartialCopy.to_string())),
            true => match self.upload(worker, &first.offsets).await {
                Ok(()) => self.look(worker).await?.map(|rest| (rest, TierError::PartialCopy.to_string())),
                Err(reason) => Some((self.look(worker).await?.unwrap_or(first), reason)),
            },
        };
        let Some((lost, reason)) = lost else {
            warn!(partition = %self.partition.id, end_offset, "the store had lost records, and the node has uploaded them again: {loss}");
            return Ok(Finding::Mended);
        };
        let (end_offset, loss) = (lost.offsets.end, lost.cause.to_string());
        let intact_offsets = lost.offsets.start - self.wanted.start_offset;
        let cause = match self.last_copy_from(&lost) {
            Some(offset) => TierError::LastCopy { loss, reason, offset, end_offset, intact_offsets },
            None => TierError::Lost { loss, end_offset: self.lost_until(worker, end_offset).await, intact_offsets },
        };
        Ok(Finding::Lost(Loss { cause, ..lost }))
    }

    /// An emptied bucket has lost many segments, which an operator gives up at once.
    async fn lost_until(&self, worker: &Worker, end_offset: Offset) -> Offset {
        let Ok(listed) = worker.store.directories(&self.tiered.directory).await else { return end_offset };
        let listed = BTreeSet::from_iter(listed.iter().filter_map(|name| names::parse_segment(name)));
        self.tiered.log.lost_until(end_offset, self.partition.log.log_start_offset(), |id| listed.contains(&id))
    }

    /// Writes the lost parts again. Where that is not enough, as without the index, it replaces the whole segment.
    async fn upload(&self, worker: &Worker, lost: &Range<Offset>) -> Result<(), String> {
        if !self.partition.settings().tier.is_some_and(|settings| settings.uploads) {
            return Err("remote.log.copy.disable is true".to_owned());
        }
        let (SegmentCheck { segment, start_offset, .. }, mut lost_from) = (self.wanted, lost.start);
        if *lost == (segment.id.base_offset..segment.end_offset) {
            check_shared(worker).await.map_err(|error| error.to_string())?;
        }
        loop {
            let (log, directory) = (Arc::clone(&self.partition.log), self.tiered.directory.to_string());
            let budget = Arc::clone(&worker.budget);
            let parts = PartsUpload { log, directory, segment, start_offset, lost_from, now_ms: now_ms(), budget };
            let uploaded = worker.uploader.run(|store| async move { parts.run(&store).await }).await;
            uploaded.map_err(|error| error.to_string())?;
            match self.look(worker).await.map_err(|error| error.to_string())? {
                None => return Ok(()),
                // The check began with a record that a node had missed.
                Some(earlier) if earlier.offsets.start < lost_from => lost_from = earlier.offsets.start,
                Some(_) => break,
            }
        }
        for _ in 0..UPLOADS_MAX {
            self.replace(worker).await?;
            let producers = read_producers(&worker.store, &self.tiered.directory, &segment).await;
            if !producers.is_err_and(|error| error.is_loss()) {
                break;
            }
        }
        Ok(())
    }

    async fn look(&self, worker: &Worker) -> Result<Option<Loss>, TierError> {
        let (directory, budget, wanted) = (Arc::clone(&self.tiered.directory), Arc::clone(&worker.budget), self.wanted);
        worker.uploader.run(|store| async move { check(&store, &directory, wanted, &budget).await }).await
    }

    async fn replace(&self, worker: &Worker) -> Result<(), String> {
        let committed = self.partition.with_local(|local| self.tiered.log.committed_until(local));
        let (segment, stable_offset) = (self.wanted.segment, self.partition.log.last_stable_offset(committed));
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
