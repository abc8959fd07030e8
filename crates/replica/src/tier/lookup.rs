//! Finds records by time: first in the store, as far as they are only there, then on the disk.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use chronik_log::disk::{IoClass, as_class};
use chronik_log::{TimestampOffset, first_in_batch};
use chronik_runtime::blocking::BlockingPool;
use chronik_state::ids::{Offset, TimestampMs};
use chronik_state::tier::TieredSegment;
use chronik_state::tier::cache::{Need, Served};
use chronik_tier::segment::ChunkEntry;
use tokio::time::Instant;

use super::TierManager;
use crate::partition::Partition;
use crate::partition::read::FetchError;
use crate::tier_cache::{Item, Loaded, Tiered, Unavailable};

/// A larger `remote.list.offsets.request.timeout.ms` could overflow the clock.
const STORE_TIMEOUT_MAX: Duration = Duration::from_secs(86_400);

/// The record that a search by timestamp finds.
#[derive(Clone, Copy)]
pub enum TimestampSearch {
    /// The first one with at least this timestamp.
    Since(TimestampMs),
    /// The first one with the greatest timestamp (KIP-734).
    Newest,
}

struct Lookup<'a> {
    blocking: &'a BlockingPool,
    tiered: &'a Tiered,
    offsets: Range<Offset>,
    deadline: Instant,
}

impl TierManager {
    /// Searches the records before `end_offset` of any partition, for a request that arrived at `began`.
    pub async fn find_by_time(
        &self,
        partition: &Partition,
        search: TimestampSearch,
        end_offset: Offset,
        began: Instant,
    ) -> Result<Option<TimestampOffset>, FetchError> {
        let log = Arc::clone(&partition.log);
        let find = move || match search {
            TimestampSearch::Since(timestamp_ms) => log.offset_for_timestamp(timestamp_ms, end_offset),
            TimestampSearch::Newest => log.max_timestamp(end_offset),
        };
        let on_disk = self.searches.run(|| as_class(IoClass::ColdRead, find)).await.map_err(FetchError::Log)?;
        // Only now, so that records which have left the disk meanwhile are searched in the store.
        let local_start = partition.log.log_start_offset();
        let Some(tiered) = partition.tiered() else { return Ok(on_disk) };
        let offsets = tiered.log.start_offset()..local_start.min(end_offset);
        let timeout = Duration::from_millis(self.dynamic.load().tiered_lookup_timeout_ms).min(STORE_TIMEOUT_MAX);
        let lookup = Lookup { blocking: &self.blocking, tiered: &tiered, offsets, deadline: began + timeout };
        let in_store = match search {
            TimestampSearch::Since(timestamp_ms) => lookup.since(timestamp_ms).await,
            TimestampSearch::Newest => lookup.newest(on_disk.map_or(0, |record| record.timestamp_ms)).await,
        };
        Ok(in_store.map_err(|Unavailable| FetchError::StoreUnavailable)?.or(on_disk))
    }
}

impl Lookup<'_> {
    async fn since(&self, timestamp_ms: TimestampMs) -> Result<Option<TimestampOffset>, Unavailable> {
        let from = self.offsets.start;
        for segment in self.segments().filter(|segment| segment.max_timestamp >= timestamp_ms) {
            for entry in self.chunks(segment).await?.iter().filter(|entry| entry.max_timestamp >= timestamp_ms) {
                let loaded = self.load(Item::chunk(segment, entry)).await?;
                let found = self.blocking.run(move || {
                    let mut candidates =
                        loaded.chunk.batches_from(from).filter(|batch| batch.max_timestamp() >= timestamp_ms);
                    candidates.find_map(|batch| first_in_batch(&batch, timestamp_ms, from))
                });
                if let Some(found) = found.await {
                    return Ok(Some(found).filter(|found| found.offset < self.offsets.end));
                }
            }
        }
        Ok(None)
    }

    /// Returns the newest record, if its timestamp is at least `newest_ms`.
    async fn newest(&self, mut newest_ms: TimestampMs) -> Result<Option<TimestampOffset>, Unavailable> {
        let from = self.offsets.start;
        let (partial, whole): (Vec<&TieredSegment>, Vec<_>) =
            self.segments().partition(|segment| segment.id.base_offset < from);
        newest_ms = whole.iter().map(|segment| segment.max_timestamp).fold(newest_ms, i64::max);
        // The greatest timestamp of the first segment may be that of a deleted record.
        if let Some(segment) = partial.first().filter(|segment| segment.max_timestamp > newest_ms)
            && let [first, rest @ ..] = &self.chunks(segment).await?[..]
        {
            let loaded = self.load(Item::chunk(segment, first)).await?;
            let of_first = loaded.chunk.batches_from(from).map(|batch| batch.max_timestamp());
            newest_ms = of_first.chain(rest.iter().map(|entry| entry.max_timestamp)).fold(newest_ms, i64::max);
        }
        self.since(newest_ms).await
    }

    fn segments(&self) -> impl Iterator<Item = &TieredSegment> {
        let Range { start, end } = self.offsets;
        self.tiered.log.segments_from(start).take_while(move |segment| segment.id.base_offset.max(start) < end)
    }

    async fn chunks(&self, segment: &TieredSegment) -> Result<Vec<ChunkEntry>, Unavailable> {
        Ok(self.load(Item::index(segment)).await?.index.chunks_from(self.offsets.start).to_vec())
    }

    async fn load(&self, item: Item) -> Result<Arc<Loaded>, Unavailable> {
        let loaded = self.tiered.until_cached(self.deadline, || self.tiered.cached(item, Need::Now)).await?;
        self.tiered.note_served(item, Served::All);
        Ok(loaded)
    }
}
