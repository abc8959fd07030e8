//! Deletes the objects that the metadata no longer refers to. The leader of a partition sweeps its directory, and the
//! metadata leader removes the directories of topics. A sweep also fails while the store lacks a segment that it should have.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::future::ready;
use std::rc::Rc;
use std::time::Instant;

use chronik_state::ids::LogId;
use chronik_state::tier::collect::{is_dead_segment, is_dead_topic};
use chronik_state::tier::{TieredLog, TieredSegment};
use chronik_tier::ErrorKind;
use chronik_tier::segment::{TierError, names};
use futures_util::future::LocalBoxFuture;
use futures_util::{FutureExt, StreamExt, stream};
use tokio::sync::Semaphore;

use super::status::{ROOT, TierWork};
use super::thread::Worker;
use super::{TierManager, copies};

/// After this many retention checks all directories are listed again, for objects that arrived or were listed late.
pub(super) const CHECKS_PER_SWEEP: u32 = 12;

struct Collector<'a> {
    worker: &'a Worker,
    /// Bounds the listings of segments that are in memory.
    deletions: Semaphore,
    /// A sweep has left its garbage, because another copy of a disk may need it.
    has_spared: Cell<bool>,
}

pub(super) async fn run(worker: Rc<Worker>) {
    let interval = worker.manager.settings.retention_check_interval.saturating_mul(CHECKS_PER_SWEEP);
    let (mut swept, mut last_full_sweep, mut failures) = (BTreeMap::new(), Instant::now(), 0);
    let collector =
        Collector { worker: &worker, deletions: Semaphore::new(worker.tier.concurrency), has_spared: Cell::new(false) };
    loop {
        worker.pause(failures).await;
        if last_full_sweep.elapsed() >= interval || (worker.copies.was_alone() && collector.has_spared.take()) {
            (swept, last_full_sweep) = (BTreeMap::new(), Instant::now());
        }
        let before = std::mem::take(&mut swept);
        let duties = BTreeMap::from_iter(duties(&worker.manager));
        worker.tier.board.keep_sweeps(|log| duties.contains_key(&log));
        let (unchanged, due): (Vec<_>, Vec<_>) =
            duties.into_iter().partition(|(log, version)| before.get(log) == Some(version));
        swept.extend(unchanged);
        let sweeps =
            stream::iter(due).map(|(log, version)| collector.sweep(log).map(move |result| (log, version, result)));
        let (mut sweeps, mut failed) = (sweeps.buffer_unordered(worker.tier.concurrency), 0);
        while let Some((log, version, result)) = sweeps.next().await {
            worker.tier.board.note(log, TierWork::Delete, result.as_ref().err());
            match result {
                Ok(()) => _ = swept.insert(log, version),
                Err(_) => failed += 1,
            }
        }
        failures = if failed > 0 { failures + 1 } else { 0 };
    }
}

/// Returns the directories that this node sweeps, each with numbers that change when it may have new garbage.
fn duties(manager: &TierManager) -> Vec<(LogId, (i64, i64))> {
    let image = manager.metadata.image();
    let Some(root) = image.tier().root() else { return Vec::new() };
    let led = manager.replicas().into_iter().filter_map(|partition| {
        let agreed = image.partition(partition.id.topic, partition.id.partition)?;
        let start_offset = image.tier().log(partition.id).map_or(-1, |tiered| tiered.start_offset());
        partition.epoch_as_leader().map(|_| (partition.id, (agreed.leader_epoch.into(), start_offset)))
    });
    let topics = (ROOT, (root.last_generation as i64, image.tier().topic_count() as i64));
    manager.leads_metadata().then_some(topics).into_iter().chain(led).collect()
}

impl Collector<'_> {
    async fn sweep(&self, log: LogId) -> Result<(), TierError> {
        let (store, image) = (&self.worker.store, self.worker.manager.metadata.image());
        let parent = if log == ROOT { names::root(image.tier()) } else { names::partition(image.tier(), log) };
        let Some(parent) = parent else { return Ok(()) };
        copies::claim(self.worker, image.tier()).await?;
        let listed = store.directories(&parent).await?;
        let dead = listed.iter().filter_map(|name| match log == ROOT {
            true => names::parse_topic(name)
                .filter(|(topic, generation)| is_dead_topic(&image, *topic, *generation))
                .map(|(topic, generation)| names::topic(&parent, topic, generation)),
            false => names::parse_segment(name)
                .filter(|id| is_dead_segment(&image, log, *id))
                .map(|id| names::segment(&parent, id)),
        });
        let dead: Vec<String> = dead.collect();
        if dead.is_empty() || copies::may_delete(self.worker, image.tier()).await? {
            self.delete_all(dead, if log == ROOT { 2 } else { 0 }).await?;
        } else {
            self.has_spared.set(true);
        }
        match image.tier().log(log) {
            Some(tiered) => self.find_lost(log, tiered, &parent, &listed).await,
            None => Ok(()),
        }
    }

    /// Looks for the segments of `tiered` among the directories that were `listed` afterwards.
    async fn find_lost(
        &self,
        log: LogId,
        tiered: &TieredLog,
        parent: &str,
        listed: &[String],
    ) -> Result<(), TierError> {
        let listed: BTreeSet<_> = listed.iter().map(|name| format!("{parent}/{name}")).collect();
        let is_unlisted = |segment: &&TieredSegment| !listed.contains(&names::segment(parent, segment.id));
        let unlisted = Vec::from_iter(tiered.segments_from(tiered.start_offset()).filter(is_unlisted));
        for (index, segment) in unlisted.iter().enumerate() {
            let directory = names::segment(parent, segment.id);
            // Some stores list a new object late.
            match self.worker.store.head(&names::index(&directory)).await {
                Err(error) if error.kind != ErrorKind::NotFound => return Err(error.into()),
                Err(_)
                    if self
                        .worker
                        .manager
                        .metadata
                        .image()
                        .tier()
                        .log(log)
                        .is_some_and(|now| now.contains(segment.id)) =>
                {
                    unlisted[index..]
                        .iter()
                        .for_each(|lost| self.worker.checks.suspect(log, lost, lost.end_offset - 1));
                    let loss = format!("the segment {directory} is missing");
                    let intact_offsets = segment.id.base_offset - tiered.start_offset();
                    let local_start =
                        self.worker.manager.partitions.partition(log).map_or(0, |it| it.log.log_start_offset());
                    let is_listed = |id| listed.contains(&names::segment(parent, id));
                    let end_offset = tiered.lost_until(segment.end_offset, local_start, is_listed);
                    return Err(TierError::Lost { loss, end_offset, intact_offsets });
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// A failure does not stop the deletions in progress, but no further one begins.
    fn delete_all(&self, directories: Vec<String>, depth: u32) -> LocalBoxFuture<'_, Result<(), TierError>> {
        Box::pin(async move {
            let failure = RefCell::new(None);
            let wanted = stream::iter(directories).take_while(|_| ready(failure.borrow().is_none()));
            let mut deletions =
                wanted.map(|directory| self.delete(directory, depth)).buffer_unordered(self.worker.tier.concurrency);
            while let Some(result) = deletions.next().await {
                result.unwrap_or_else(|error| _ = failure.replace(Some(error)));
            }
            failure.take().map_or(Ok(()), Err)
        })
    }

    /// Deletes segment by segment, `depth` levels down, so that no listing has all objects of a topic.
    async fn delete(&self, directory: String, depth: u32) -> Result<(), TierError> {
        let store = &self.worker.store;
        if depth > 0 {
            let names = store.directories(&directory).await?;
            self.delete_all(names.iter().map(|name| format!("{directory}/{name}")).collect(), depth - 1).await?;
        }
        let _turn = self.deletions.acquire().await;
        if !self.worker.copies.was_alone() {
            self.has_spared.set(true);
            return Ok(());
        }
        Box::pin(store.delete_directory(&directory)).await?;
        tracing::debug!(directory, "unreferenced objects deleted");
        Ok(())
    }
}
