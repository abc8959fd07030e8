//! Counts the records that other readings of a query select, so that its answer can name them.
//!
//! The index cannot find parts of words, so each count is a scan of the newest records, with a limit.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use chronik_controller::messages::Origin;
use chronik_query::{Answer, Cursor, Extent, ReadingKind, Reason, Suggestion, readings};
use futures_util::future::BoxFuture;

use crate::question::{Native, Question};
use crate::search::{PageOptions, Search};

/// The limits of the count of one reading.
struct Effort {
    scanned_bytes: u64,
    store_bytes: u64,
    time: Duration,
}

const AFTER_NO_HITS: Effort = Effort { scanned_bytes: 128 << 20, store_bytes: 8 << 20, time: Duration::MAX };
/// A search by the index takes milliseconds, and should still do so.
const AFTER_HITS: Effort = Effort { scanned_bytes: 4 << 20, store_bytes: 64 << 10, time: Duration::from_millis(500) };
const SAMPLE: Effort = Effort { scanned_bytes: 256 << 10, ..AFTER_HITS };

/// A search that has its answer.
pub struct Answered<'a> {
    /// The query as the client has written it.
    pub text: &'a str,
    pub native: &'a Native,
    /// The cursor that the page began with.
    pub cursor: &'a Cursor,
    pub answer: &'a Answer,
    /// With the rest of the budget. Without any, no reading is counted.
    pub options: PageOptions,
}

impl Search {
    /// Returns the first reading that has records, or else the widest one that was not ruled out. `None` if all were.
    pub fn suggest<'a>(&'a self, origin: &'a Origin, search: Answered<'a>) -> BoxFuture<'a, Option<Suggestion>> {
        Box::pin(async move {
            let (began, has_hits, mut open) = (Instant::now(), search.answer.count > 0, None);
            for reading in readings(search.text, search.cursor.now_ms(), has_hits) {
                let effort = match reading.kind {
                    ReadingKind::Binary if open.is_some() || !search.answer.is_complete() => continue,
                    ReadingKind::Binary => SAMPLE,
                    _ if has_hits => AFTER_HITS,
                    _ => AFTER_NO_HITS,
                };
                let time = effort.time.min(search.options.budget.saturating_sub(began.elapsed()));
                let counted = self.count(origin, &search, &reading.query, Effort { time, ..effort }).await;
                let ((count, is_count_exact), kind) = (counted.unwrap_or_default(), reading.kind);
                let suggestion = Some(Suggestion { reading, count, is_count_exact });
                if count > 0 {
                    return suggestion;
                }
                if !is_count_exact && kind != ReadingKind::Binary && (open.is_none() || kind == ReadingKind::Loose) {
                    open = suggestion;
                }
            }
            open
        })
    }

    /// Returns the hits of `query` at the offsets of the answer, and whether these are all. `None` if it was not searched.
    async fn count(&self, origin: &Origin, search: &Answered<'_>, query: &str, effort: Effort) -> Option<(u64, bool)> {
        if effort.time.is_zero() || search.answer.has_earlier_rules {
            return None;
        }
        let (from_ms, to_ms, now_ms) = (search.native.from_ms, search.native.to_ms, search.cursor.now_ms());
        let question = Question::Native(Native { query: query.to_owned(), from_ms, to_ms, ..Native::default() });
        let extents = search.extents();
        let has_all = extents.len() == search.answer.extents.len();
        let cursor = Cursor::start(&question.request(now_ms).ok()?, now_ms, extents);
        let options = PageOptions { budget: effort.time, store_bytes: effort.store_bytes, ..search.options };
        let answer = self.search_page(origin, &question, cursor, options, effort.scanned_bytes).await.ok()?;
        Some((answer.count, answer.is_count_exact && has_all))
    }
}

impl Answered<'_> {
    /// Returns the offsets of the answer, without the partitions that a second search would wait for again.
    fn extents(&self) -> Vec<Extent> {
        let topic_ids: BTreeMap<_, _> = self.cursor.partitions().collect();
        let waiting = self
            .answer
            .missing
            .iter()
            .filter(|missing| matches!(missing.reason, Reason::Unavailable | Reason::NotStable));
        let waiting: BTreeSet<_> = waiting.map(|missing| &missing.partition).collect();
        let ready = self.answer.extents.iter().filter(|(partition, _)| !waiting.contains(partition));
        let extents = ready.filter_map(|(partition, offsets)| {
            let topic_id = *topic_ids.get(partition)?;
            Some(Extent { partition: partition.clone(), topic_id, offsets: offsets.clone(), at_least: 0 })
        });
        extents.collect()
    }
}
