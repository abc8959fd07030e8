//! The cache of indexes and chunks, and the task that fills it.

use std::collections::BTreeSet;
use std::mem;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use chronik_state::ids::{LogId, Offset};
use chronik_state::tier::cache::{Cache, Need, Served, Slot};
use chronik_state::tier::{SegmentId, TieredSegment};
use chronik_tier::segment::{Chunk, ChunkEntry, Index, read_chunk, read_index};
use parking_lot::Mutex;
use tokio::sync::{Notify, Semaphore};
use tokio::time::{Instant, timeout, timeout_at};

use super::status::Work;
use super::thread::{Worker, within};
use super::{Tiered, Unavailable};
use crate::node::steady_ms;
use crate::task::spawn_local;

const CACHE_BYTES: usize = 24 << 20;
/// Each request has the buffers of a connection beside its chunk.
const REQUESTS_MAX: usize = 12;
const LOAD_TIMEOUT: Duration = Duration::from_secs(10);
/// Readers that found no room try again after this time.
const CROWDED_PAUSE: Duration = Duration::from_millis(5);
const EXPIRY_INTERVAL: Duration = Duration::from_millis(250);
/// An index is at most this fraction of its segment.
const INDEX_RATIO: u64 = 1 << 13;

/// A chunk is named by its end offset, the index by `None`.
type Key = (LogId, SegmentId, Option<Offset>);

/// See the module.
#[derive(Default)]
pub(crate) struct Loads {
    state: Mutex<State>,
    requested: Notify,
    /// Notified when a load has ended, or there may be room for one.
    changed: Notify,
}

struct State {
    cache: Cache<Key, Loaded>,
    queue: Vec<(LogId, Arc<str>, Item)>,
    /// The partitions whose readers wait for room.
    crowded: BTreeSet<LogId>,
}

/// A chunk of a segment, or its index.
#[derive(Clone, Copy)]
pub(super) struct Item {
    pub(super) segment: TieredSegment,
    pub(super) chunk: Option<ChunkEntry>,
}

/// The contents of an [`Item`]. The other field is empty.
#[derive(Default)]
pub(super) struct Loaded {
    pub(super) index: Index,
    pub(super) chunk: Chunk,
}

impl Default for State {
    fn default() -> Self {
        State { cache: Cache::new(CACHE_BYTES), queue: Vec::new(), crowded: BTreeSet::new() }
    }
}

impl Loads {
    pub(crate) fn cache_bytes(&self) -> usize {
        self.state.lock().cache.bytes()
    }
}

impl Item {
    pub(super) fn index(segment: &TieredSegment) -> Item {
        Item { segment: *segment, chunk: None }
    }

    pub(super) fn chunk(segment: &TieredSegment, chunk: &ChunkEntry) -> Item {
        Item { segment: *segment, chunk: Some(*chunk) }
    }

    fn key(&self, log: LogId) -> Key {
        (log, self.segment.id, self.chunk.map(|chunk| chunk.end_offset))
    }
}

impl Tiered {
    /// Returns the item if it is cached. Otherwise it is requested, and the partition's waiters are woken later.
    pub(super) fn cached(&self, item: Item, need: Need) -> Result<Option<Arc<Loaded>>, Unavailable> {
        let (loads, key, now_ms) = (self.loads()?, item.key(self.id), steady_ms());
        let mut state = loads.state.lock();
        match state.cache.slot(&key) {
            Some(Slot::Ready(loaded)) => {
                let loaded = Arc::clone(loaded);
                if item.chunk.is_none() {
                    state.cache.note_served(&key, Served::Part, now_ms);
                }
                return Ok(Some(loaded));
            }
            Some(Slot::Failed) => return Err(Unavailable),
            Some(Slot::Loading) => return Ok(None),
            None => {}
        }
        let bytes = item.chunk.map_or((item.segment.bytes / INDEX_RATIO) as usize, |chunk| chunk.bytes());
        if (need == Need::Now || state.crowded.is_empty()) && state.cache.admit(key, bytes, need, now_ms) {
            state.queue.push((self.id, Arc::clone(&self.directory), item));
            loads.requested.notify_one();
        } else if need == Need::Now && state.crowded.insert(self.id) {
            loads.requested.notify_one();
        }
        Ok(None)
    }

    pub(super) fn note_served(&self, item: Item, served: Served) {
        if let Ok(loads) = self.loads() {
            loads.state.lock().cache.note_served(&item.key(self.id), served, steady_ms());
        }
    }

    /// Repeats `attempt` whenever the cache has changed, until it has a result.
    pub(super) async fn until_cached<T>(
        &self,
        deadline: Instant,
        attempt: impl Fn() -> Result<Option<T>, Unavailable>,
    ) -> Result<T, Unavailable> {
        loop {
            let changed = self.loads()?.changed.notified();
            if let Some(result) = attempt()? {
                return Ok(result);
            }
            timeout_at(deadline, changed).await.map_err(|_| Unavailable)?;
        }
    }

    fn loads(&self) -> Result<&Loads, Unavailable> {
        self.tier.as_ref().map(|tier| &tier.loads).ok_or(Unavailable)
    }
}

pub(super) async fn run(worker: Rc<Worker>) {
    let (loads, requests) = (&worker.tier.loads, Rc::new(Semaphore::new(REQUESTS_MAX)));
    let mut last_pass = Instant::now();
    loop {
        if last_pass.elapsed() >= CROWDED_PAUSE {
            last_pass = Instant::now();
            loads.state.lock().cache.expire(steady_ms());
            let crowded = mem::take(&mut loads.state.lock().crowded);
            crowded.into_iter().for_each(|log| wake_readers(&worker, log));
        }
        let queue = mem::take(&mut loads.state.lock().queue);
        for (log, directory, item) in queue {
            spawn_local(load(Rc::clone(&worker), Rc::clone(&requests), log, directory, item));
        }
        let is_crowded = !loads.state.lock().crowded.is_empty();
        if is_crowded || loads.cache_bytes() > 0 {
            let _ = timeout(if is_crowded { CROWDED_PAUSE } else { EXPIRY_INTERVAL }, loads.requested.notified()).await;
        } else {
            loads.requested.notified().await;
        }
    }
}

async fn load(worker: Rc<Worker>, requests: Rc<Semaphore>, log: LogId, directory: Arc<str>, item: Item) {
    let reading = async {
        let (_turn, mut loaded) = (requests.acquire().await, Loaded::default());
        match &item.chunk {
            Some(entry) => loaded.chunk = read_chunk(&worker.store, &directory, item.segment.id, entry).await?,
            None => loaded.index = read_index(&worker.store, &directory, &item.segment).await?,
        }
        Ok(loaded)
    };
    let loaded = within(LOAD_TIMEOUT, reading).await;
    // Retention may have deleted the segment meanwhile.
    if worker.node.metadata.image().tier().log(log).is_some_and(|tiered| tiered.contains(item.segment.id)) {
        worker.tier.board.note(log, Work::Read, loaded.as_ref().err());
    }
    worker.tier.loads.state.lock().cache.finish(&item.key(log), loaded.ok(), steady_ms());
    wake_readers(&worker, log);
}

fn wake_readers(worker: &Worker, log: LogId) {
    worker.node.partitions.partition(log).into_iter().for_each(|partition| partition.wake_readers());
    worker.tier.loads.changed.notify_waiters();
}
