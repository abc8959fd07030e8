//! Copies tiered records from the store to followers that lack them. If the store fails, they ask their leaders.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use chronik_log::disk::IoClass;
use chronik_log::{ReadOutcome, ReadRequest};
use chronik_runtime::readers::on_reader_thread;
use chronik_state::ids::{LeaderEpoch, LogId, Offset};
use chronik_state::tier::{CatchUp, RECHECK_MS, Retention};
use chronik_tier::segment::{TierError, read_producers};
use tokio::time::{Instant, MissedTickBehavior, interval, sleep, timeout};
use tracing::{info, warn};

use super::check;
use super::thread::{Worker, within};
use super::work_queue::WorkQueue;
use crate::partition::Partition;
use crate::tier_cache::read::ReadPurpose;
use crate::tier_cache::{Tiered, Unavailable};

/// A follower repeats a failed read for so long before it asks its leader.
const PATIENCE: Duration = Duration::from_secs(3);
const RETRY_PAUSE: Duration = Duration::from_millis(250);
/// How long a follower waits for room in the memory of the log.
const ROOM_TIMEOUT: Duration = Duration::from_secs(30);
/// Between two looks at the copies that wait for disk space.
const PAUSED_EVERY: Duration = Duration::from_secs(1);
const STEP_BYTES: usize = 4 << 20;

enum Copied {
    All,
    /// The disk is nearly full. Other copies run meanwhile.
    UntilPause,
    /// The follower could go on only by dropping records that the store has lost.
    UntilUpload,
}

pub(super) async fn run(worker: Rc<Worker>) {
    let partitions = &worker.manager.partitions;
    let awaiting =
        |log| partitions.partition(log).and_then(|partition| partition.awaits_store_in().zip(Some(partition)));
    let is_paused = |log: &LogId| awaiting(*log).is_some_and(|(_, partition)| partition.is_paused());
    let (mut queue, mut paused) = (WorkQueue::new(worker.tier.concurrency), BTreeMap::new());
    let mut looks = interval(PAUSED_EVERY);
    looks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            _ = looks.tick(), if !paused.is_empty() => {
                let due = paused.extract_if(.., |log, until| *until <= Instant::now() && !is_paused(log));
                due.for_each(|(log, _)| queue.add(log));
            }
            // Not by the image, which is published after the roles.
            () = worker.tier.cache.catch_up_wanted.notified() => {
                worker.notes_wanted.notify_one();
                partitions.ids().into_iter().filter(|log| awaiting(*log).is_some()).for_each(|log| queue.add(log));
            }
            Some((log, is_outage)) = queue.next(|log| Box::pin(copy_and_end(&worker, log))) => {
                // The other followers do not wait for their own failures.
                let spared = if is_outage { queue.take_waiting() } else { Default::default() };
                let keeps_log = |log: &LogId| check::may_keep_lost_records(&worker, *log);
                let (kept, spared): (Vec<_>, Vec<_>) = spared.into_iter().partition(keeps_log);
                spared.into_iter().filter_map(awaiting).for_each(|(epoch, partition)| end(&partition, epoch, true));
                // It may follow another leader by now.
                for log in kept.into_iter().chain([log]).filter(|log| awaiting(*log).is_some()) {
                    if keeps_log(&log) {
                        paused.insert(log, Instant::now() + Duration::from_millis(RECHECK_MS as u64));
                    } else if is_paused(&log) {
                        paused.insert(log, Instant::now());
                    } else {
                        queue.add(log);
                    }
                }
            }
        }
    }
}

/// Returns whether the copy has failed, and the store has answered no read of this node meanwhile. A missing object is an answer.
async fn copy_and_end(worker: &Worker, log: LogId) -> bool {
    let Some(partition) = worker.manager.partitions.partition(log) else { return false };
    let Some(leader_epoch) = partition.awaits_store_in() else { return false };
    let successes = worker.tier.cache.successes.value();
    let copied = copy(worker, &partition, leader_epoch).await;
    let is_outage = copied.is_err() && worker.tier.cache.successes.value() == successes;
    let has_loss = worker.checks.has_suspect(log) || check::may_keep_lost_records(worker, log);
    let lossy = partition.tiered().filter(|_| copied.is_err() && has_loss);
    let copied = match &lossy {
        // The leader may have the next records. Otherwise its answer leads back here, before the follower drops its log.
        Some(_) if !partition.is_behind_leaders_disk() => Ok(Copied::All),
        Some(tiered) if check::has_last_copy(worker, &partition, tiered).await => Ok(Copied::UntilUpload),
        _ => copied,
    };
    match copied {
        Ok(Copied::UntilPause) => {}
        Ok(Copied::UntilUpload) => {
            warn!(partition = %log, "the replica stays behind its leader, because it may keep records that the store has lost");
        }
        Ok(Copied::All) | Err(Unavailable) => end(&partition, leader_epoch, copied.is_err()),
    }
    is_outage && lossy.is_none()
}

fn end(partition: &Arc<Partition>, leader_epoch: LeaderEpoch, has_failed: bool) {
    let (start_offset, end_offset) = (partition.log.log_start_offset(), partition.log.log_end_offset());
    match has_failed {
        true => warn!(partition = %partition.id, "the replica cannot be copied from the store: asking its leader"),
        false => info!(partition = %partition.id, start_offset, end_offset, "replica copied from the store"),
    }
    partition.end_copy(leader_epoch, has_failed);
}

/// Returns `Ok` also if the role has changed: a new follower decides for itself.
async fn copy(worker: &Worker, partition: &Arc<Partition>, leader_epoch: LeaderEpoch) -> Result<Copied, Unavailable> {
    let Some((tiered, settings)) = partition.tiered().zip(partition.settings().tier) else { return Ok(Copied::All) };
    let mut plan = partition.plan_copy(&tiered.log, settings.local);
    if matches!(plan, Some(CatchUp::RestartAt(_))) && check::has_last_copy(worker, partition, &tiered).await {
        // The follower skips nothing, so that it can keep its log.
        plan = partition.plan_copy(&tiered.log, Retention::default());
        if matches!(plan, Some(CatchUp::RestartAt(_))) {
            return Ok(Copied::UntilUpload);
        }
    }
    if let Some(CatchUp::RestartAt(offset)) = plan {
        let store = worker.store.with_patience(PATIENCE);
        let producers = match tiered.log.segment_before(offset) {
            Some(segment) => {
                let read = within(step_timeout(worker), read_producers(&store, &tiered.directory, segment)).await;
                if read.as_ref().is_err_and(TierError::is_loss) {
                    worker.checks.suspect(partition.id, segment, segment.end_offset - 1);
                }
                read
            }
            None => Ok(Default::default()),
        };
        let producers =
            producers.map_err(|error| warn!(partition = %partition.id, "producers cannot be read: {error}"));
        let (shared, producers) = (Arc::clone(partition), producers.map_err(|()| Unavailable)?);
        // This thread also loads tiered records for consumers.
        on_reader_thread(IoClass::Commit, move || shared.restart_from_store(leader_epoch, offset, producers)).await?;
    }
    let (mut unconfirmed, mut copied) = (None, Copied::All);
    while plan.is_some() && partition.awaits_store_in() == Some(leader_epoch) {
        // Also the segments that were uploaded meanwhile.
        let offset = partition.log.log_end_offset();
        let Some(tiered) = partition.tiered().filter(|tiered| offset < tiered.log.end_offset()) else { break };
        let pieces =
            if partition.is_paused() { None } else { Some(next_batches(worker, &tiered, offset).await?.pieces) };
        let bytes = pieces.iter().flatten().map(|piece| piece.length()).sum();
        partition.log.expect_catch_up(bytes as u64);
        let Some(pieces) = pieces.filter(|_| !partition.is_paused()) else {
            copied = Copied::UntilPause;
            break;
        };
        timeout(ROOM_TIMEOUT, worker.manager.stores.at(partition.store).wait_for_room(partition.id, bytes))
            .await
            .map_err(|_| Unavailable)?;
        let (shared, is_empty) = (Arc::clone(partition), partition.log.log_start_offset() == offset);
        let append = move || {
            let appended = shared.append_from_store(leader_epoch, &pieces);
            // They keep their room in the cache until then.
            drop(pieces);
            appended
        };
        // An empty log is reset if the first batch spans its start.
        let appended = if is_empty { on_reader_thread(IoClass::Commit, append).await } else { append() };
        let Some((position, end_offset)) = appended? else { break };
        worker.appender.confirm_at(position, partition, end_offset);
        worker.tier.copied_bytes.add(bytes as u64);
        // One step is written while the next is read.
        if let Some(earlier) = unconfirmed.replace(position) {
            worker.appender.until(earlier).await.map_err(|_| Unavailable)?;
        }
    }
    match unconfirmed {
        Some(position) => worker.appender.until(position).await.map(|()| copied).map_err(|_| Unavailable),
        None => Ok(copied),
    }
}

async fn next_batches(worker: &Worker, tiered: &Tiered, offset: Offset) -> Result<ReadOutcome, Unavailable> {
    let request = ReadRequest { offset, max_bytes: STEP_BYTES, end_offset: Offset::MAX, at_least_one: true, now_ms: 0 };
    let mut failing_since = None;
    loop {
        let (deadline, successes) = (Instant::now() + step_timeout(worker), worker.tier.cache.successes.value());
        if let Ok((outcome, _)) = tiered.until_cached(deadline, || tiered.read(request, ReadPurpose::Deliver)).await {
            return Ok(outcome);
        }
        let goes_on = match Instant::now() >= deadline {
            // The store works, and other readers have had the cache.
            true => worker.tier.cache.successes.value() > successes,
            false => failing_since.get_or_insert_with(Instant::now).elapsed() < PATIENCE,
        };
        if !goes_on {
            return Err(Unavailable);
        }
        sleep(RETRY_PAUSE).await;
    }
}

/// A step has two requests: one for an index, and one for the object that it names.
fn step_timeout(worker: &Worker) -> Duration {
    2 * worker.store.timeout()
}
