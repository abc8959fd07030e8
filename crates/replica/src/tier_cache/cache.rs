//! The cache of indexes and chunks. Readers request what it lacks, and the tiering thread loads that.

use std::collections::BTreeSet;
use std::mem;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::AtomicI64;

use chronik_runtime::clock::steady_ms;
use chronik_runtime::metrics::Counter;
use chronik_state::ids::{LogId, Offset};
use chronik_state::tier::cache::{Cache, Need, Served, Slot};
use chronik_state::tier::{SegmentId, Span, TieredSegment, index_window};
use chronik_tier::Store;
use chronik_tier::segment::{Chunk, ChunkEntry, Index, TierError, read_chunk, read_index};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

use super::{Tiered, Unavailable};

/// Indexes have this fraction of the cache to themselves, so that chunks do not evict them.
const INDEX_SHARE: usize = 8;
const INDEXES_MAX: usize = 4096;
const CHUNKS_MAX: usize = 512;
/// An index has about this fraction of the size of its records.
const INDEX_RATIO: u64 = 20_000;

/// With the first and the end offset of a part of an index, or the checksum and the end offset of a chunk. The chunks of a
/// segment that is uploaded again can have other bounds.
type Key = (LogId, SegmentId, Offset, Offset);

/// The indexes and chunks that this node has read from the object store, and the requests for more.
pub struct TierCache {
    state: Mutex<State>,
    /// The chunks that are requested ahead of a sequential reader.
    chunks_ahead: usize,
    pub(crate) successes: Counter,
    /// Notified when a reader has requested an item, or waits for room.
    pub requested: Notify,
    /// Notified when a load has ended, or there may be room for one.
    pub changed: Notify,
    /// Notified when a follower waits for records from the store.
    pub(crate) catch_up_wanted: Notify,
}

struct State {
    indexes: Cache<Key, Loaded>,
    chunks: Cache<Key, Loaded>,
    /// Until the next pass. It spares each further partition of a fetch the search for room.
    are_indexes_full: bool,
    queue: Vec<(LogId, Arc<str>, Item)>,
    /// The partitions whose readers wait for room.
    crowded: BTreeSet<LogId>,
    /// The segments whose last load has found an object missing or damaged.
    lost: BTreeSet<(LogId, SegmentId)>,
}

/// A chunk of a segment, or a part of its index.
#[derive(Clone, Copy)]
pub struct Item {
    pub(crate) segment: TieredSegment,
    chunk: Option<ChunkEntry>,
    offsets: (Offset, Offset),
}

/// The contents of an [`Item`]. The other field is empty.
pub struct Loaded {
    pub index: Index,
    pub(crate) chunk: Chunk,
    /// The offset at which the last reader of the chunk has stopped, or −1.
    pub next_offset: AtomicI64,
}

impl TierCache {
    /// Creates a cache whose indexes and chunks share `cache_bytes`.
    pub fn new(cache_bytes: usize, concurrency: usize) -> TierCache {
        let state = State {
            indexes: Cache::new(cache_bytes / INDEX_SHARE, INDEXES_MAX),
            chunks: Cache::new(cache_bytes - cache_bytes / INDEX_SHARE, CHUNKS_MAX.max(cache_bytes >> 19)),
            are_indexes_full: false,
            queue: Vec::new(),
            crowded: BTreeSet::new(),
            lost: BTreeSet::new(),
        };
        TierCache {
            state: Mutex::new(state),
            chunks_ahead: concurrency.min((cache_bytes / 2) >> 20),
            successes: Counter::default(),
            requested: Notify::new(),
            changed: Notify::new(),
            catch_up_wanted: Notify::new(),
        }
    }

    pub fn cache_bytes(&self) -> usize {
        let state = self.state.lock();
        state.indexes.bytes() + state.chunks.bytes()
    }

    /// Drops the items that have expired.
    pub(crate) fn expire(&self) {
        let mut state = self.state.lock();
        state.indexes.expire(steady_ms());
        state.chunks.expire(steady_ms());
    }

    /// Returns whether a reader waits for room.
    pub(crate) fn is_crowded(&self) -> bool {
        !self.state.lock().crowded.is_empty()
    }

    /// Returns the partitions whose readers wait for room, and lets them try again.
    pub(crate) fn take_crowded(&self) -> BTreeSet<LogId> {
        let mut state = self.state.lock();
        state.are_indexes_full = false;
        mem::take(&mut state.crowded)
    }

    /// Returns the items to load, each with its partition and that partition's directory in the store.
    pub(crate) fn take_requests(&self) -> Vec<(LogId, Arc<str>, Item)> {
        mem::take(&mut self.state.lock().queue)
    }

    pub(crate) fn set_lost(&self, log: LogId, segment: SegmentId, is_lost: bool) {
        let lost = &mut self.state.lock().lost;
        _ = if is_lost { lost.insert((log, segment)) } else { lost.remove(&(log, segment)) };
    }

    /// Returns whether the last load from a segment has failed although the store has answered.
    pub(crate) fn is_lost(&self, log: LogId, segment: SegmentId) -> bool {
        self.state.lock().lost.contains(&(log, segment))
    }

    pub(crate) fn forget_index(&self, log: LogId, segment: SegmentId) {
        self.state.lock().indexes.forget((log, segment, 0, 0)..=(log, segment, Offset::MAX, Offset::MAX));
    }

    /// Stores the result of a load; `None` if it has failed.
    pub fn finish(&self, log: LogId, item: Item, loaded: Option<Loaded>) {
        self.successes.add(loaded.is_some().into());
        self.state.lock().cache(&item).finish(&item.key(log), loaded, steady_ms());
    }
}

impl State {
    fn cache(&mut self, item: &Item) -> &mut Cache<Key, Loaded> {
        if item.chunk.is_some() { &mut self.chunks } else { &mut self.indexes }
    }
}

impl Item {
    pub fn index(segment: &TieredSegment) -> Item {
        Item { segment: *segment, chunk: None, offsets: (segment.id.base_offset, segment.end_offset) }
    }

    /// The part of the index that a reader at `offset` needs.
    pub fn window(segment: &TieredSegment, offset: Offset) -> Item {
        let Range { start, end } = index_window(segment, offset);
        Item { segment: *segment, chunk: None, offsets: (start, end) }
    }

    pub(crate) fn chunk(segment: &TieredSegment, chunk: &ChunkEntry) -> Item {
        Item { segment: *segment, chunk: Some(*chunk), offsets: (chunk.end_offset, chunk.end_offset) }
    }

    pub(crate) fn is_chunk(&self) -> bool {
        self.chunk.is_some()
    }

    pub fn end_offset(&self) -> Offset {
        self.offsets.1
    }

    /// Estimates the size of the records from `offset` to the end of this part of an index.
    pub(crate) fn record_bytes_from(&self, offset: Offset) -> u64 {
        let rest = |offset| Span::of(&self.segment).rest_from(offset).map_or(0, |span| span.bytes);
        rest(offset).saturating_sub(rest(self.end_offset()))
    }

    /// Reads the item from the partition's `directory` in the store.
    pub async fn read(self, store: &Store, directory: &str) -> Result<Loaded, TierError> {
        let mut loaded = Loaded { index: Index::default(), chunk: Chunk::default(), next_offset: AtomicI64::new(-1) };
        let Item { segment, offsets: (start, end), .. } = self;
        match &self.chunk {
            Some(entry) => loaded.chunk = read_chunk(store, directory, segment.id, entry).await?,
            None => loaded.index = read_index(store, directory, &segment).await?.of_range(start..end),
        }
        Ok(loaded)
    }

    fn bytes(&self) -> usize {
        self.chunk
            .map_or_else(|| (self.record_bytes_from(self.offsets.0) / INDEX_RATIO) as usize, |chunk| chunk.bytes())
    }

    fn key(&self, log: LogId) -> Key {
        (log, self.segment.id, self.chunk.map_or(self.offsets.0, |chunk| chunk.checksum.into()), self.offsets.1)
    }
}

impl Tiered {
    /// Returns the item if it is cached. Otherwise it is requested, and the partition's waiters are woken later.
    pub fn cached(&self, item: Item, need: Need) -> Result<Option<Arc<Loaded>>, Unavailable> {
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

    pub(crate) fn note_served(&self, item: Item, served: Served) {
        if let Ok(loads) = self.loads() {
            loads.state.lock().cache(&item).note_served(&item.key(self.id), served, steady_ms());
        }
    }

    /// Returns how many chunks a sequential reader looks ahead. In a crowded cache that gets it only the next index.
    pub(crate) fn chunks_ahead(&self) -> usize {
        let Ok(loads) = self.loads() else { return 0 };
        if loads.state.lock().chunks.allows_read_ahead(steady_ms()) { loads.chunks_ahead } else { 1 }
    }

    /// Repeats `attempt` whenever the cache has changed, until it has a result.
    pub(crate) async fn until_cached<T>(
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

    fn loads(&self) -> Result<&TierCache, Unavailable> {
        self.cache.as_deref().ok_or(Unavailable)
    }
}
