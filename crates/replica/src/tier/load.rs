//! The cache of indexes and chunks, and the task that fills it.

use std::collections::BTreeSet;
use std::mem;
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::AtomicI64;
use std::time::Duration;

use chronik_runtime::clock::steady_ms;
use chronik_runtime::metrics::Counter;
use chronik_runtime::task::spawn_local;
use chronik_state::ids::{LogId, Offset};
use chronik_state::tier::cache::{Cache, Need, Served, Slot};
use chronik_state::tier::{SegmentId, Span, TieredSegment, index_window};
use chronik_tier::segment::{Chunk, ChunkEntry, Index, TierError, read_chunk, read_index};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout, timeout_at};

use super::status::Work;
use super::thread::Worker;
use super::{Tiered, Unavailable};

/// Indexes have this fraction of the cache to themselves, so that chunks do not evict them.
const INDEX_SHARE: usize = 8;
const INDEXES_MAX: usize = 4096;
const CHUNKS_MAX: usize = 512;
/// Readers that found no room try again after this time.
const CROWDED_PAUSE: Duration = Duration::from_millis(5);
const EXPIRY_INTERVAL: Duration = Duration::from_millis(250);
/// An index has about this fraction of the size of its records.
const INDEX_RATIO: u64 = 20_000;

/// With the first and the end offset of a part of an index, or the end offset of a chunk twice.
type Key = (LogId, SegmentId, Offset, Offset);

/// See the module.
pub(crate) struct Loads {
    state: Mutex<State>,
    /// The chunks that are requested ahead of a sequential reader.
    chunks_ahead: usize,
    pub(super) successes: Counter,
    requested: Notify,
    /// Notified when a load has ended, or there may be room for one.
    changed: Notify,
}

struct State {
    indexes: Cache<Key, Loaded>,
    chunks: Cache<Key, Loaded>,
    /// Until the next pass. It spares each further partition of a fetch the search for room.
    are_indexes_full: bool,
    queue: Vec<(LogId, Arc<str>, Item)>,
    /// The partitions whose readers wait for room.
    crowded: BTreeSet<LogId>,
}

/// A chunk of a segment, or a part of its index.
#[derive(Clone, Copy)]
pub(super) struct Item {
    segment: TieredSegment,
    chunk: Option<ChunkEntry>,
    offsets: (Offset, Offset),
}

/// The contents of an [`Item`]. The other field is empty.
pub(super) struct Loaded {
    pub(super) index: Index,
    pub(super) chunk: Chunk,
    /// The offset at which the last reader of the chunk has stopped, or −1.
    pub(super) next_offset: AtomicI64,
}

impl Loads {
    pub(super) fn new(cache_bytes: usize, concurrency: usize) -> Loads {
        let state = State {
            indexes: Cache::new(cache_bytes / INDEX_SHARE, INDEXES_MAX),
            chunks: Cache::new(cache_bytes - cache_bytes / INDEX_SHARE, CHUNKS_MAX.max(cache_bytes >> 19)),
            are_indexes_full: false,
            queue: Vec::new(),
            crowded: BTreeSet::new(),
        };
        Loads {
            state: Mutex::new(state),
            chunks_ahead: concurrency.min((cache_bytes / 2) >> 20),
            successes: Counter::default(),
            requested: Notify::new(),
            changed: Notify::new(),
        }
    }

    pub(crate) fn cache_bytes(&self) -> usize {
        let state = self.state.lock();
        state.indexes.bytes() + state.chunks.bytes()
    }
}

impl State {
    fn cache(&mut self, item: &Item) -> &mut Cache<Key, Loaded> {
        if item.chunk.is_some() { &mut self.chunks } else { &mut self.indexes }
    }
}

impl Item {
    pub(super) fn index(segment: &TieredSegment) -> Item {
        Item { segment: *segment, chunk: None, offsets: (segment.id.base_offset, segment.end_offset) }
    }

    /// The part of the index that a reader at `offset` needs.
    pub(super) fn window(segment: &TieredSegment, offset: Offset) -> Item {
        let Range { start, end } = index_window(segment, offset);
        Item { segment: *segment, chunk: None, offsets: (start, end) }
    }

    pub(super) fn chunk(segment: &TieredSegment, chunk: &ChunkEntry) -> Item {
        Item { segment: *segment, chunk: Some(*chunk), offsets: (chunk.end_offset, chunk.end_offset) }
    }

    pub(super) fn end_offset(&self) -> Offset {
        self.offsets.1
    }

    /// Estimates the size of the records from `offset` to the end of this part of an index.
    pub(super) fn record_bytes_from(&self, offset: Offset) -> u64 {
        let rest = |offset| Span::of(&self.segment).rest_from(offset).map_or(0, |span| span.bytes);
        rest(offset).saturating_sub(rest(self.end_offset()))
    }

    fn bytes(&self) -> usize {
        self.chunk
            .map_or_else(|| (self.record_bytes_from(self.offsets.0) / INDEX_RATIO) as usize, |chunk| chunk.bytes())
    }

    fn key(&self, log: LogId) -> Key {
        (log, self.segment.id, self.offsets.0, self.offsets.1)
    }
}

impl Tiered {
    /// Returns the item if it is cached. Otherwise it is requested, and the partition's waiters are woken later.
    pub(super) fn cached(&self, item: Item, need: Need) -> Result<Option<Arc<Loaded>>, Unavailable> {
        let (loads, key, now_ms) = (self.loads()?, item.key(self.id), steady_ms());
        let (mut state, is_index) = (loads.state.lock(), item.chunk.is_none());
        match state.cache(&item).slot(&key) {
            Some(Slot::Ready(loaded)) => {
                let loaded = Arc::clone(loaded);
                if is_index {
                    state.indexes.touch(&key, now_ms);
                }
                return Ok(Some(loaded));
            }
            Some(Slot::Failed) => return Err(Unavailable),
            Some(Slot::Loading) => return Ok(None),
            None => {}
        }
        if !(is_index && state.are_indexes_full) && state.cache(&item).admit(key, item.bytes(), need, now_ms) {
            state.queue.push((self.id, Arc::clone(&self.directory), item));
            loads.requested.notify_one();
        } else if need == Need::Now {
            state.are_indexes_full |= is_index;
            if state.crowded.insert(self.id) {
                loads.requested.notify_one();
            }
        }
        Ok(None)
    }

    pub(super) fn note_served(&self, item: Item, served: Served) {
        if let Ok(loads) = self.loads() {
            loads.state.lock().cache(&item).note_served(&item.key(self.id), served, steady_ms());
        }
    }

    /// Returns how many chunks a sequential reader looks ahead. In a crowded cache that gets it only the next index.
    pub(super) fn chunks_ahead(&self) -> usize {
        let Ok(loads) = self.loads() else { return 0 };
        if loads.state.lock().chunks.allows_read_ahead(steady_ms()) { loads.chunks_ahead } else { 1 }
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
    let loads = &worker.tier.loads;
    let (mut last_pass, mut last_expiry) = (Instant::now(), Instant::now());
    loop {
        if last_expiry.elapsed() >= EXPIRY_INTERVAL {
            last_expiry = Instant::now();
            let mut state = loads.state.lock();
            state.indexes.expire(steady_ms());
            state.chunks.expire(steady_ms());
        }
        if last_pass.elapsed() >= CROWDED_PAUSE {
            last_pass = Instant::now();
            let crowded = {
                let mut state = loads.state.lock();
                state.are_indexes_full = false;
                mem::take(&mut state.crowded)
            };
            wake_readers(&worker, crowded);
        }
        let queue = mem::take(&mut loads.state.lock().queue);
        for (log, directory, item) in queue {
            spawn_local(load(Rc::clone(&worker), log, directory, item));
        }
        let is_crowded = !loads.state.lock().crowded.is_empty();
        if is_crowded || loads.cache_bytes() > 0 {
            let _ = timeout(if is_crowded { CROWDED_PAUSE } else { EXPIRY_INTERVAL }, loads.requested.notified()).await;
        } else {
            loads.requested.notified().await;
        }
    }
}

async fn load(worker: Rc<Worker>, log: LogId, directory: Arc<str>, item: Item) {
    let (loads, loaded) = (&worker.tier.loads, read(&worker, &directory, item).await);
    // Retention may have deleted the segment meanwhile.
    if worker.node.metadata.image().tier().log(log).is_some_and(|tiered| tiered.contains(item.segment.id)) {
        worker.tier.board.note(log, Work::Read, loaded.as_ref().err());
    }
    loads.successes.add(loaded.is_ok().into());
    loads.state.lock().cache(&item).finish(&item.key(log), loaded.ok(), steady_ms());
    wake_readers(&worker, [log].into());
}

async fn read(worker: &Worker, directory: &str, item: Item) -> Result<Loaded, TierError> {
    let mut loaded = Loaded { index: Index::default(), chunk: Chunk::default(), next_offset: AtomicI64::new(-1) };
    let Item { segment, offsets: (start, end), .. } = item;
    match &item.chunk {
        Some(entry) => loaded.chunk = read_chunk(&worker.store, directory, segment.id, entry).await?,
        None => loaded.index = read_index(&worker.store, directory, &segment).await?.of_range(start..end),
    }
    Ok(loaded)
}

fn wake_readers(worker: &Worker, logs: BTreeSet<LogId>) {
    let partitions = logs.iter().filter_map(|log| worker.node.partitions.partition(*log));
    partitions.for_each(|partition| partition.wake_readers());
    if !logs.is_empty() {
        worker.tier.loads.changed.notify_waiters();
    }
}
