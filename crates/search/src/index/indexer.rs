//! The indexer's thread. It runs while a topic has `chronik.search.enable=true`.

use std::collections::{BTreeMap, BTreeSet};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use chronik_controller::metadata::Metadata;
use chronik_log::Storage;
use chronik_log::disk::{IoClass, as_class};
use chronik_query::Decoder;
use chronik_replica::partition::registry::PartitionRegistry;
use chronik_runtime::shutdown::Shutdown;
use chronik_state::ids::{BrokerId, LogId};
use chronik_state::metadata::Image;
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tracing::{error, warn};

use super::Index;
use super::build::{Builder, Tools};
use super::partition::PartitionIndex;
use crate::pool::lower_priority;

/// The pause between two rounds over the replicas, if none is behind, is ten times as long as a round, within these limits.
const ROUND_PAUSE_MIN: Duration = Duration::from_millis(500);
const ROUND_PAUSE_MAX: Duration = Duration::from_secs(3);
/// While no topic has an index, the topics are examined at most this often.
const METADATA_PAUSE: Duration = Duration::from_millis(200);
/// The pause after the thread has panicked or could not start.
const RESTART_PAUSE: Duration = Duration::from_secs(60);
/// Failed writes are logged at most this often.
const WARNING_PAUSE: Duration = Duration::from_secs(60);

/// Keeps the index of every replica of an indexed topic, as leader or follower, so that a new leader has one.
pub(crate) struct Indexer {
    pub(crate) node_id: BrokerId,
    pub(crate) storage: Arc<Storage>,
    pub(crate) shutdown: Arc<Shutdown>,
    pub(crate) metadata: Arc<Metadata>,
    pub(crate) partitions: Arc<PartitionRegistry>,
    pub(crate) index: Arc<Index>,
    pub(crate) thread: Mutex<Option<JoinHandle<()>>>,
}

impl Indexer {
    /// Starts the thread whenever it has work. Runs until its event loop ends.
    pub(crate) async fn supervise(self: Arc<Self>) {
        self.metadata.until_current().await;
        let mut images = self.metadata.subscribe();
        let mut has_files = !self.storage.run_files().logs().is_empty();
        while !self.shutdown.is_stopping() {
            images.mark_unchanged();
            if std::mem::take(&mut has_files) || has_indexed_topic(&self.metadata.image()) {
                if self.spawn().await.is_err() {
                    error!("the indexer has failed, and starts again in a minute; searches read the records instead");
                    tokio::time::sleep(RESTART_PAUSE).await;
                }
            } else if images.changed().await.is_ok() {
                tokio::time::sleep(METADATA_PAUSE).await;
            } else {
                return;
            }
        }
    }

    /// Waits for the thread of a node that stops.
    pub(crate) fn join(&self) {
        let thread = self.thread.lock().take();
        if let Some(thread) = thread {
            thread.thread().unpark();
            let _ = thread.join();
        }
    }

    /// The receiver gets a value if the thread ends in good order. A fault in a cache must not stop the node.
    fn spawn(self: &Arc<Self>) -> oneshot::Receiver<()> {
        let (indexer, (ended, has_ended)) = (Arc::clone(self), oneshot::channel());
        let run = move || {
            lower_priority();
            if catch_unwind(AssertUnwindSafe(|| as_class(IoClass::Index, || indexer.run()))).is_ok() {
                let _ = ended.send(());
            }
        };
        *self.thread.lock() = std::thread::Builder::new().name("indexer".to_owned()).spawn(run).ok();
        has_ended
    }

    fn run(&self) {
        let tools = Tools { shutdown: &self.shutdown, decoder: self.index.decoder() };
        let (mut builders, mut warned) = (BTreeMap::new(), None::<Instant>);
        let mut stored = BTreeSet::from_iter(self.storage.run_files().logs());
        while !self.shutdown.is_stopping() {
            let (began, image) = (Instant::now(), self.metadata.image());
            self.follow(&image, &mut builders, &mut stored);
            if !has_indexed_topic(&image) {
                return;
            }
            let mut is_behind = false;
            for (id, builder) in builders.iter_mut().take_while(|_| !self.shutdown.is_stopping()) {
                match builder.step(&tools) {
                    Ok(has_more) => is_behind |= has_more,
                    Err(_) if warned.is_some_and(|warned| warned.elapsed() < WARNING_PAUSE) => {}
                    Err(error) => {
                        warned = Some(Instant::now());
                        warn!(partition = %id, "the search index cannot be written, so searches read the records: {error}");
                    }
                }
            }
            if !is_behind {
                std::thread::park_timeout((10 * began.elapsed()).clamp(ROUND_PAUSE_MIN, ROUND_PAUSE_MAX));
            }
        }
    }

    /// Loads the index of each new replica, and deletes the others. `stored` are the logs that may have a directory.
    fn follow(&self, image: &Image, builders: &mut BTreeMap<LogId, Builder>, stored: &mut BTreeSet<LogId>) {
        let (files, mut wanted) = (self.storage.run_files(), BTreeSet::new());
        let decoder_version = self.index.decoder().map_or(0, Decoder::version);
        for topic in image.topics().filter(|topic| topic.has_search_index()) {
            for (number, assigned) in topic.partitions.iter().take_while(|_| !self.shutdown.is_stopping()) {
                let id = LogId { topic: topic.id, partition: *number };
                let (partition, builder) = (self.partitions.partition(id), builders.get(&id));
                let is_replaced = builder
                    .is_some_and(|builder| partition.as_ref().is_none_or(|held| !builder.index.belongs_to(held)));
                // The log of an assigned replica may not be open yet.
                if !is_replaced && (partition.is_some() || assigned.replicas.contains(&self.node_id)) {
                    wanted.insert(id);
                }
                if let (Some(partition), None) = (partition, builder) {
                    let index = Arc::new(PartitionIndex::load(&partition, &files, decoder_version));
                    self.index.partitions.write().insert(id, Arc::clone(&index));
                    builders.insert(id, Builder::new(partition, index));
                    stored.insert(id);
                }
            }
        }
        for id in stored.extract_if(.., |id| !wanted.contains(id) && !self.shutdown.is_stopping()) {
            builders.remove(&id);
            self.index.partitions.write().remove(&id);
            if let Err(error) = files.remove_all(id) {
                warn!(partition = %id, "an unused search index cannot be deleted before the next start: {error}");
            }
        }
    }
}

fn has_indexed_topic(image: &Image) -> bool {
    image.topics().any(|topic| topic.has_search_index())
}
