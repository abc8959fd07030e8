//! Serves tiered batches from the cache. A read never waits: it requests what is missing and returns without records.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use bytes::Bytes;
use chronik_log::{Piece, ReadOutcome, ReadRequest};
use chronik_state::ids::Offset;
use chronik_state::partition::producers::AbortedTransaction;
use chronik_state::tier::cache::{Need, Served};

use super::cache::{Item, Loaded};
use super::{Tiered, Unavailable};

/// Limits the part of the cache that one response holds for a partition.
const CHUNKS_PER_READ: usize = 4;

/// Batches, and the aborted transactions that overlap them.
pub type Records = (ReadOutcome, Vec<AbortedTransaction>);

/// The use of a read.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum ReadPurpose {
    /// The batches go to the reader.
    Deliver,
    /// A waiting request counts them, and will read them again.
    Count,
    /// A search or the indexer reads them. It loads one chunk at a time, and that is the first to be evicted.
    Search,
}

/// Keeps a chunk in the cache while a response refers to it.
struct Pinned(Arc<Loaded>);

impl AsRef<[u8]> for Pinned {
    fn as_ref(&self) -> &[u8] {
        &self.0.chunk.bytes
    }
}

/// Returns the result of a read that found nothing at `offset`.
pub fn no_records(offset: Offset) -> Records {
    (ReadOutcome { pieces: Vec::new(), bytes: 0, next_offset: offset }, Vec::new())
}

impl Tiered {
    /// Reads from one segment. Returns `None` while the first batch is being loaded.
    pub fn read(&self, request: ReadRequest, purpose: ReadPurpose) -> Result<Option<Records>, Unavailable> {
        let (mut outcome, mut aborted) = no_records(request.offset);
        if request.max_bytes == 0 && !request.at_least_one {
            return Ok(Some((outcome, aborted)));
        }
        let segment = self.log.segments_from(request.offset).next().ok_or(Unavailable)?;
        let Some(index) = self.cached(Item::window(segment, request.offset), Need::Now)? else { return Ok(None) };
        let (mut rest, mut is_sequential) = (request, false);
        for entry in index.index.chunks_from(request.offset).iter().take(CHUNKS_PER_READ) {
            let item = Item::chunk(segment, entry);
            let loaded = match outcome.pieces.is_empty() {
                true => self.cached(item, Need::Now)?,
                false if purpose == ReadPurpose::Search => break,
                // Later chunks are added only whole, so that the reader stays at their bounds.
                false if entry.batches_bytes as usize > rest.max_bytes => break,
                false => self.cached(item, Need::Ahead).unwrap_or(None),
            };
            let Some(loaded) = loaded else {
                if outcome.pieces.is_empty() {
                    return Ok(None);
                }
                break;
            };
            let (range, next_offset) = loaded.chunk.select(&rest);
            if range.is_empty() {
                break;
            }
            let is_finished = next_offset >= entry.end_offset;
            if purpose == ReadPurpose::Deliver {
                let continues = loaded.next_offset.swap(next_offset, Relaxed) == rest.offset;
                is_sequential |= is_finished && (range.start == 0 || continues);
                let unfinished = if continues { Served::Part } else { Served::Sample };
                self.note_served(item, if is_finished { Served::All } else { unfinished });
            } else if purpose == ReadPurpose::Search && loaded.next_offset.load(Relaxed) < 0 {
                self.note_served(item, Served::All);
            }
            aborted.extend(loaded.chunk.aborted.iter().filter(|one| one.overlaps(rest.offset, next_offset)));
            (outcome.bytes, outcome.next_offset) = (outcome.bytes + range.len(), next_offset);
            let max_bytes = rest.max_bytes.saturating_sub(range.len());
            rest = ReadRequest { offset: next_offset, max_bytes, at_least_one: false, ..rest };
            outcome.pieces.push(Piece::Cached(Bytes::from_owner(Pinned(loaded)).slice(range)));
            if !is_finished {
                break;
            }
        }
        if is_sequential {
            self.read_ahead(outcome.next_offset, request.end_offset);
        }
        aborted.sort_unstable_by_key(|one: &AbortedTransaction| one.last_offset);
        aborted.dedup();
        Ok(Some((outcome, aborted)))
    }

    fn read_ahead(&self, mut offset: Offset, end_offset: Offset) {
        let mut left = self.chunks_ahead();
        while left > 0
            && offset < end_offset
            && let Some(segment) = self.log.segments_from(offset).next()
        {
            let window = Item::window(segment, offset);
            let count = match self.cached(window, Need::Ahead) {
                Ok(Some(loaded)) => {
                    let entries = loaded.index.chunks_from(offset);
                    let wanted = entries.iter().take(left).take_while(|entry| entry.end_offset <= end_offset);
                    wanted.for_each(|entry| _ = self.cached(Item::chunk(segment, entry), Need::Ahead));
                    entries.len()
                }
                _ => 1 + (window.record_bytes_from(offset) >> 20) as usize,
            };
            (left, offset) = (left.saturating_sub(count), window.end_offset());
        }
    }
}
