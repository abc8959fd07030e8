//! The offsets that a search has still to cover. A first request, the share of one node and the continuation of an
//! answer are all a [`Cursor`].
//!
//! ```text
//!            not read: all of its hits are due    read, but has hits beyond the page    done
//! offsets    [--------- after: None ---------)    [-------- after: last hit --------)   [------)
//! ```

use std::collections::BTreeMap;
use std::ops::Range;

use crate::hit::{Mark, PartitionId};
use crate::request::Request;

/// The end of a range that reaches to the last stable offset, which is not known yet.
pub const OPEN_END: i64 = i64::MAX;

/// The part of a partition that a new search covers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Extent {
    /// The partition.
    pub partition: PartitionId,
    /// Tells the topic from a later one with the same name.
    pub topic_id: [u8; 16],
    /// `0..OPEN_END` for the whole log. The end of an earlier answer repeats that search if it is the end here, and
    /// follows the log if it is the start.
    pub offsets: Range<i64>,
    /// An open end is at least this offset. If the log is not stable so far, the rest is missing.
    pub at_least: i64,
}

/// The remaining work of a search.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cursor {
    pub(crate) fingerprint: u64,
    pub(crate) now_ms: i64,
    /// The hits of earlier pages that no later page counts again.
    pub(crate) counted: u64,
    /// Whether an earlier page has missed offsets that are not tried again.
    pub(crate) has_gaps: bool,
    pub(crate) tasks: BTreeMap<PartitionId, Task>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Task {
    pub(crate) topic_id: [u8; 16],
    pub(crate) at_least: i64,
    /// In order, and without overlaps.
    pub(crate) pieces: Vec<Piece>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Piece {
    pub(crate) offsets: Range<i64>,
    /// Earlier pages have had the hits up to this mark. If they counted all hits, they have counted the later ones too.
    pub(crate) after: Option<Mark>,
}

/// Why a cursor is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum CursorError {
    /// The text is not one that [`Cursor::encode`] has returned.
    #[error("the cursor is damaged or from another version: pass it unchanged, or start the search again")]
    Malformed,
    /// The request differs from that of the first page.
    #[error(
        "the cursor belongs to another search: repeat the query, the times, the order and the kind of count of the first page"
    )]
    OtherSearch,
}

impl Cursor {
    /// Begins a search. `now_ms` is the time with which the query was parsed.
    pub fn start(request: &Request, now_ms: i64, extents: impl IntoIterator<Item = Extent>) -> Self {
        let task = |Extent { partition, topic_id, offsets, at_least }| {
            let start = i64::max(offsets.start, 0);
            let pieces = vec![Piece { offsets: start..offsets.end.max(start), after: None }];
            (partition, Task { topic_id, at_least, pieces })
        };
        let tasks = extents.into_iter().map(task).collect();
        Self { fingerprint: request.fingerprint(), now_ms, counted: 0, has_gaps: false, tasks }
    }

    /// Returns the time with which to parse the query, so that `-15m` means the same on every page and node.
    pub fn now_ms(&self) -> i64 {
        self.now_ms
    }

    /// Checks that this cursor continues `request`.
    ///
    /// # Errors
    ///
    /// It belongs to another search.
    pub fn check(&self, request: &Request) -> Result<(), CursorError> {
        if self.fingerprint == request.fingerprint() { Ok(()) } else { Err(CursorError::OtherSearch) }
    }

    /// Returns the partitions, with the ids of their topics.
    pub fn partitions(&self) -> impl Iterator<Item = (&PartitionId, [u8; 16])> {
        self.tasks.iter().map(|(partition, task)| (partition, task.topic_id))
    }

    /// Returns the partitions, each with the offset up to which its log has to be stable, and whether its end is open.
    pub fn ends(&self) -> impl Iterator<Item = (&PartitionId, i64, bool)> {
        self.tasks.iter().map(|(partition, task)| match task.pieces.last().map_or(0, |last| last.offsets.end) {
            OPEN_END => (partition, task.at_least, true),
            end => (partition, end, false),
        })
    }

    /// Removes partitions. A client can write any cursor, so the caller removes those that the client may not read,
    /// together with those whose topic does not exist or has another id.
    pub fn retain(&mut self, mut keeps: impl FnMut(&PartitionId, [u8; 16]) -> bool) {
        self.tasks.retain(|partition, task| keeps(partition, task.topic_id));
    }

    /// Divides the partitions among nodes or threads.
    pub fn split<K: Ord>(&self, mut worker_of: impl FnMut(&PartitionId) -> K) -> BTreeMap<K, Self> {
        let mut shares = BTreeMap::new();
        for (partition, task) in &self.tasks {
            let share = shares.entry(worker_of(partition)).or_insert_with(|| Self { tasks: BTreeMap::new(), ..*self });
            share.tasks.insert(partition.clone(), task.clone());
        }
        shares
    }
}
