//! Brings the replicas that are behind the metadata to its newest image, each after its own work at the disk (ADR 0119).
//!
//! Only a holder of the lock of the Raft member marks a replica or removes its mark.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use chronik_controller::metadata::{LoadError, Metadata};
use chronik_log::Lsn;
use chronik_runtime::blocking::on_another_thread;
use chronik_runtime::clock::now_ms;
use chronik_runtime::stores::{Store, StoreIndex};
use chronik_state::ids::{LogId, Offset};
use chronik_state::metadata::Image;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use parking_lot::Mutex;
use tokio::sync::{Notify, Semaphore};
use tokio::time::sleep;
use tracing::warn;

use super::{ReplicaManager, RoleListener};
use crate::partition::Partition;
use crate::partition::deferred::{FailedPreparation, Preparation};

/// The threads that prepare logs or remove files at a time.
const THREADS_MAX: usize = 16;
const LOOK_EVERY: Duration = Duration::from_millis(2);
/// A wait that outlasts `disk_timeout` by so much blocks its thread, so that the node notices the hang (ADR 0084). A further
/// disk that hangs as a whole is offline by then.
const HANG_MARGIN: Duration = Duration::from_secs(5);

/// The marks of the replicas that are behind.
#[derive(Default)]
pub(super) struct Behind {
    marks: Mutex<BTreeMap<LogId, Mark>>,
    has_new: Notify,
    /// Each store runs one cut at a time.
    cuts: Mutex<BTreeMap<StoreIndex, Arc<tokio::sync::Mutex<()>>>>,
    is_loaded: AtomicBool,
    is_served: AtomicBool,
}

#[derive(Default)]
struct Mark {
    /// The latest wait, until the replica's task takes it.
    wait: Option<(StoreIndex, Wait)>,
    has_task: bool,
    /// The replica was closed during a step. Its log is neither deleted nor opened before that has ended.
    closed: Option<Arc<Partition>>,
    /// The replica was removed. Its logs are deleted or become old copies, also if it has returned since.
    is_removed: bool,
}

/// The work at the disk for which a replica is behind.
pub(super) enum Wait {
    Step(Arc<Partition>),
    Preparation(Arc<Preparation>),
    /// The sync of a removed replica's log, which precedes its deletion or its check.
    Sync(Lsn),
    /// The removal of the files that an earlier replica has left in the same directory.
    Files,
    /// The truncation of an old copy at this offset.
    Cut(Offset),
}

/// The work that a replica has just waited for. It is not deferred again, so an error cannot cause a loop.
#[derive(Clone, Copy, Default)]
pub(super) struct Waited {
    pub(super) preparation: Option<FailedPreparation>,
    pub(super) for_sync: bool,
    /// The store in which that sync has succeeded.
    pub(super) synced: Option<StoreIndex>,
    pub(super) for_files: bool,
}

impl Behind {
    /// Returns whether replicas may fall behind. The first image blocks: the node is unfenced once it has applied that.
    pub(super) fn is_allowed(&self) -> bool {
        self.is_loaded.load(Ordering::Acquire) && self.is_served.load(Ordering::Acquire)
    }

    pub(super) fn note_loaded(&self) {
        self.is_loaded.store(true, Ordering::Release);
    }

    pub(super) fn mark(&self, id: LogId, store: StoreIndex, wait: Wait) {
        self.marks.lock().entry(id).or_default().wait = Some((store, wait));
        self.has_new.notify_one();
    }

    pub(super) fn mark_closed(&self, partition: Arc<Partition>) {
        let id = partition.id;
        self.mark(id, partition.store, Wait::Step(Arc::clone(&partition)));
        self.marks.lock().entry(id).or_default().closed = Some(partition);
    }

    /// Leaves the deletion of a removed replica's logs to its task. Returns false if the replica has no mark.
    pub(super) fn note_removal(&self, id: LogId) -> bool {
        let mut marks = self.marks.lock();
        let Some(mark) = marks.get_mut(&id) else { return false };
        mark.is_removed = true;
        true
    }

    /// Returns whether a closed replica in this store may still run a step.
    pub(super) fn has_closed_in(&self, store: StoreIndex) -> bool {
        self.marks.lock().values().any(|mark| mark.closed.as_ref().is_some_and(|closed| closed.store == store))
    }

    /// Returns the marked replicas without a task. The caller starts one for each.
    fn take_new(&self) -> Vec<LogId> {
        let mut marks = self.marks.lock();
        marks
            .iter_mut()
            .filter_map(|(id, mark)| (!std::mem::replace(&mut mark.has_task, true)).then_some(*id))
            .collect()
    }

    fn take_wait(&self, id: LogId) -> Option<(StoreIndex, Wait)> {
        self.marks.lock().get_mut(&id)?.wait.take()
    }
}

impl ReplicaManager {
    /// Returns whether a replica waits for the disk before it follows the metadata. No change of the metadata may be under way.
    pub fn is_behind(&self, id: LogId) -> bool {
        self.behind.marks.lock().contains_key(&id)
    }

    /// Serves the replicas that are behind and deletes old copies, and never returns. Until it runs, each change of the metadata waits for them.
    pub async fn keep_catching_up(&self, metadata: &Metadata, on_role: RoleListener<'_>) {
        tokio::join!(self.serve_marks(metadata, on_role), self.keep_deleting_old_copies(metadata));
    }

    async fn serve_marks(&self, metadata: &Metadata, on_role: RoleListener<'_>) {
        let threads = Semaphore::new(THREADS_MAX);
        let mut tasks = FuturesUnordered::new();
        self.behind.is_served.store(true, Ordering::Release);
        loop {
            tokio::select! {
                () = self.behind.has_new.notified() => {
                    for id in self.behind.take_new() {
                        tasks.push(self.catch_up(id, metadata, &threads, on_role));
                    }
                }
                Some(()) = tasks.next() => {}
            }
        }
    }

    /// Waits once, and applies the newest image to the replica. If that needs another wait, its new mark gets a new task.
    async fn catch_up(&self, id: LogId, metadata: &Metadata, threads: &Semaphore, on_role: RoleListener<'_>) {
        let waited = match self.behind.take_wait(id) {
            Some((store, wait)) => self.wait_for(id, self.stores.at(store), &wait, threads).await,
            None => Waited::default(),
        };
        let (_no_change, shutdown) = (metadata.lock_raft().await, &self.stores.first().shutdown);
        // After a failure, the replicas may have a part of a change that the image lacks.
        if shutdown.has_failed() {
            return;
        }
        if let Err(error) = self.resume(&metadata.image(), id, waited, on_role) {
            shutdown.fail(&error);
        }
        self.partitions.old_copies.remind();
        metadata.wake_subscribers();
    }

    /// Also returns if the store goes offline, which closes the replica. A cut always ends first, because the store may return.
    async fn wait_for(&self, id: LogId, store: &Store, wait: &Wait, threads: &Semaphore) -> Waited {
        let _thread = match wait {
            Wait::Preparation(_) | Wait::Files => threads.acquire().await.ok(),
            Wait::Step(_) | Wait::Sync(_) | Wait::Cut(_) => None,
        };
        if matches!(wait, Wait::Cut(_)) {
            let cuts = Arc::clone(self.behind.cuts.lock().entry(store.index).or_default());
            let _one_cut = cuts.lock().await;
            wait.until_done(id, store).await;
            return Waited::default();
        }
        let limit = Duration::from_millis(self.config.disk_timeout_ms) + HANG_MARGIN;
        let preparation = tokio::select! {
            biased;
            () = store.until_offline() => return Waited::default(),
            failed = wait.until_done(id, store) => failed,
            () = sleep(limit) => {
                warn!(partition = %id, "the replica has waited for its disk for {} s: a thread of the node now waits with it", limit.as_secs());
                wait.block()
            }
        };
        let synced = matches!(wait, Wait::Sync(lsn) if store.storage.durable_lsn() >= *lsn).then_some(store.index);
        let (for_sync, for_files) = (matches!(wait, Wait::Sync(_)), matches!(wait, Wait::Files));
        Waited { preparation, for_sync, synced, for_files }
    }

    /// Removes the mark, and does the work that was left for it. Each part may mark the replica again.
    fn resume(&self, image: &Image, id: LogId, mut waited: Waited, on_role: RoleListener<'_>) -> Result<(), LoadError> {
        let Mark { closed, is_removed, .. } = self.behind.marks.lock().remove(&id).unwrap_or_default();
        if self.partitions.partition(id).is_none() {
            waited.preparation = None;
        }
        if let Some(closed) = closed {
            self.retire(closed);
        }
        if is_removed {
            self.delete_logs(id, Some(image), waited);
        }
        let own = self.config.node_id;
        let held = image.partition(id.topic, id.partition).filter(|held| held.replicas.contains(&own));
        if let Some((topic, partition)) = image.topic_by_id(id.topic).zip(held) {
            let (settings, online) = (Arc::new(self.topic_settings(image, topic)), self.online(image));
            self.stores.directories.place(image, own, &[id], &online)?;
            self.update(image, id, partition, &settings, &online, waited)?;
            on_role(id);
        } else if !is_removed {
            // A snapshot has removed a replica that was not open.
            self.remove_partition(id, Some(image), on_role);
        }
        Ok(())
    }
}

impl Wait {
    async fn until_done(&self, id: LogId, store: &Store) -> Option<FailedPreparation> {
        match self {
            Wait::Step(partition) => {
                while partition.has_step() {
                    sleep(LOOK_EVERY).await;
                }
            }
            Wait::Preparation(preparation) => {
                let preparation = Arc::clone(preparation);
                return on_another_thread(move || preparation.run()).await;
            }
            Wait::Sync(lsn) => store.wait_for_sync(*lsn).await,
            Wait::Files => {
                let storage = Arc::clone(&store.storage);
                // After an error, the creation of the log tries again and reports it.
                let _ = on_another_thread(move || storage.finish_deleting(id)).await;
            }
            &Wait::Cut(offset) => {
                let log = store.storage.log(id)?;
                // A cut into compacted records would empty the log.
                let cut = move || match log.compacted_end_offset() {
                    Ok(compacted) if compacted <= offset => log.truncate_to(offset, now_ms()),
                    _ => Ok(()),
                };
                // The next check that fails asks again.
                if let Err(error) = on_another_thread(cut).await {
                    warn!(partition = %id, "the node cannot free the end of a removed replica's log: {error}");
                }
            }
        }
        None
    }

    fn block(&self) -> Option<FailedPreparation> {
        match self {
            Wait::Step(partition) => partition.await_step(),
            Wait::Preparation(preparation) => return preparation.run(),
            // The deletion or the creation of the log blocks.
            Wait::Sync(_) | Wait::Files | Wait::Cut(_) => {}
        }
        None
    }
}
