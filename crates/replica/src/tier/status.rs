//! The uploads that are due and the recent failures, for the uploader, the cluster's health and the metrics.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use chronik_runtime::clock::steady_ms;
use chronik_runtime::metrics::Counter;
use chronik_state::health::TierStatus;
use chronik_state::ids::{LogId, Offset};
use chronik_state::tier::Span;
use chronik_tier::segment::TierError;
use parking_lot::Mutex;

use super::TierManager;
use crate::partition::Partition;

/// A failure that has not recurred is shown for this long.
const FAILURE_SHOWN_MS: i64 = 120_000;
const LOG_INTERVAL_MS: i64 = 10_000;
/// Stands for the directory of the cluster, from which the metadata leader removes those of deleted topics.
pub(super) const ROOT: LogId = LogId::METADATA;
const NO_STORE: &str = "the node has no object store: set [tier] url";

/// The kinds of work on the store that can fail.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum TierWork {
    /// The search for local records in the store, before their deletion.
    Check,
    Upload,
    Read,
    Delete,
}

/// The state of tiering on a node with a store.
pub struct TierCounters {
    /// An upload or a deletion has not found the object `owner`, and has not succeeded since.
    pub is_owner_missing: bool,
    /// The size of the cached indexes and chunks.
    pub cache_bytes: usize,
    /// The size of the records that followers have copied from the store since the start.
    pub copied_bytes: u64,
    /// The failures of each kind since the start.
    pub failures: [(TierWork, u64); TierWork::ALL.len()],
}

/// See the module.
#[derive(Default)]
pub(super) struct Board {
    /// The ranges that wait for their upload, each with the time at which it became due.
    due: Mutex<BTreeMap<LogId, VecDeque<(Span, i64)>>>,
    failures: Mutex<BTreeMap<(LogId, TierWork), Failure>>,
    /// See [`TierManager::last_copies`].
    last_copies: Mutex<BTreeMap<LogId, Offset>>,
    /// The reason why the node deletes nothing, if an operator has to act.
    hold: Mutex<Option<String>>,
    logged_ms: Mutex<[Option<i64>; TierWork::ALL.len()]>,
    failure_counts: [Counter; TierWork::ALL.len()],
}

struct Failure {
    text: String,
    at_ms: i64,
    /// The local log cannot be read, so the due ranges may be unknown.
    is_local: bool,
    /// The end of the segment of a read.
    end_offset: Offset,
    is_owner_missing: bool,
}

impl Failure {
    /// Only the next reader repeats a read, so its failure may be over.
    fn describe(&self, work: TierWork) -> String {
        match steady_ms() - self.at_ms {
            age_ms if work == TierWork::Read && age_ms >= LOG_INTERVAL_MS => {
                format!("the last read has failed, {} s ago: {}", age_ms / 1000, self.text)
            }
            _ => self.text.clone(),
        }
    }
}

impl TierWork {
    /// All kinds of work.
    pub const ALL: [TierWork; 4] = [TierWork::Check, TierWork::Upload, TierWork::Read, TierWork::Delete];

    /// Returns the name in metrics and reports.
    pub fn as_str(self) -> &'static str {
        match self {
            TierWork::Check => "check",
            TierWork::Upload => "upload",
            TierWork::Read => "read",
            TierWork::Delete => "delete",
        }
    }
}

impl Board {
    /// Notes a success or a failure.
    pub(super) fn note(&self, log: LogId, work: TierWork, error: Option<&TierError>) {
        let Some(error) = error else { return drop(self.failures.lock().remove(&(log, work))) };
        let (now_ms, text) = (steady_ms(), error.to_string().split_whitespace().collect::<Vec<_>>().join(" "));
        self.failure_counts[work as usize].add(1);
        let logged_ms = &mut self.logged_ms.lock()[work as usize];
        if logged_ms.is_none_or(|logged_ms| now_ms - logged_ms >= LOG_INTERVAL_MS) {
            *logged_ms = Some(now_ms);
            tracing::warn!(partition = %log, work = work.as_str(), "tiering failed and will be retried: {text}");
        }
        let is_owner_missing = matches!(error, TierError::OwnerMissing { .. });
        let is_local = matches!(error, TierError::Log(_));
        self.failures
            .lock()
            .insert((log, work), Failure { text, at_ms: now_ms, is_local, end_offset: Offset::MAX, is_owner_missing });
    }

    /// Notes the result of a read in the segment that ends at `end_offset`.
    pub(super) fn note_read(&self, log: LogId, end_offset: Offset, error: Option<&TierError>) {
        self.note(log, TierWork::Read, error);
        self.failures.lock().entry((log, TierWork::Read)).and_modify(|failure| failure.end_offset = end_offset);
    }

    /// Forgets the failed read of a segment that is deleted.
    pub(super) fn note_start(&self, log: LogId, start_offset: Offset) {
        let (mut failures, key) = (self.failures.lock(), (log, TierWork::Read));
        if failures.get(&key).is_some_and(|failure| failure.end_offset <= start_offset) {
            failures.remove(&key);
        }
    }

    /// Forgets the failed read of the segment that ends at `end_offset`, which is in the store again.
    pub(super) fn note_readable(&self, log: LogId, end_offset: Offset) {
        self.failures.lock().retain(|key, failure| *key != (log, TierWork::Read) || failure.end_offset != end_offset);
    }

    /// Replaces the entry of a replica in [`TierManager::last_copies`], and returns the earlier one.
    pub(super) fn set_last_copy(&self, log: LogId, from: Option<Offset>) -> Option<Offset> {
        match from {
            Some(from) => self.last_copies.lock().insert(log, from),
            None => self.last_copies.lock().remove(&log),
        }
    }

    /// Forgets the failed sweeps of the directories that the node no longer sweeps.
    pub(super) fn keep_sweeps(&self, is_swept: impl Fn(LogId) -> bool) {
        self.failures.lock().retain(|(log, work), _| *work != TierWork::Delete || is_swept(*log));
    }

    /// Replaces the reason why the node deletes nothing.
    pub(super) fn set_hold(&self, reason: Option<String>) {
        let before = std::mem::replace(&mut *self.hold.lock(), reason.clone());
        if let (None, Some(reason)) = (before, reason) {
            tracing::warn!("{reason}. See docs/operate/tiering.md");
        }
    }

    pub(super) fn is_held(&self) -> bool {
        self.hold.lock().is_some()
    }

    /// Returns whether an upload or a deletion has not found the object `owner`, and has not succeeded since.
    fn is_owner_missing(&self) -> bool {
        self.failures.lock().values().any(|failure| failure.is_owner_missing)
    }

    /// Replaces the due ranges of a partition.
    pub(super) fn set_due(&self, log: LogId, spans: impl Iterator<Item = Span>) {
        let (mut due, now_ms) = (self.due.lock(), steady_ms());
        let before = due.remove(&log).unwrap_or_default();
        let since_ms = |span: &Span| {
            let known = before.get(before.partition_point(|(known, _)| known.end_offset <= span.base_offset));
            known.map_or(now_ms, |(_, since_ms)| *since_ms)
        };
        let spans: VecDeque<_> = spans.map(|span| (span, since_ms(&span))).collect();
        due.extend((!spans.is_empty()).then_some((log, spans)));
    }

    /// Returns the end of the due ranges of a partition, or 0.
    pub(super) fn due_until(&self, log: LogId) -> Offset {
        self.due.lock().get(&log).and_then(VecDeque::back).map_or(0, |(span, _)| span.end_offset)
    }

    pub(super) fn due_logs(&self) -> Vec<LogId> {
        self.due.lock().keys().copied().collect()
    }

    /// Forgets old failures, and the uploads of partitions that are not in `uploading`.
    pub(super) fn expire(&self, uploading: &BTreeSet<LogId>) {
        self.due.lock().retain(|log, _| uploading.contains(log));
        let due = self.due_logs();
        self.failures.lock().retain(|(log, work), failure| {
            // No success follows the failure of an upload whose records were deleted.
            let is_wanted = due.binary_search(log).is_ok() || (failure.is_local && uploading.contains(log));
            // The next check of a loss or of an old copy can be minutes away, and its task ends the failure.
            let has_task = *work == TierWork::Check || (*log, *work) == (ROOT, TierWork::Read);
            let is_shown = steady_ms() - failure.at_ms < FAILURE_SHOWN_MS || has_task;
            is_shown && (*work != TierWork::Upload || is_wanted)
        });
    }
}

impl TierManager {
    /// Returns the counters for the metrics; `None` on a node without a store.
    pub fn counters(&self) -> Option<TierCounters> {
        let tier = self.tier.as_ref()?;
        Some(TierCounters {
            is_owner_missing: tier.board.is_owner_missing(),
            cache_bytes: tier.cache.cache_bytes(),
            copied_bytes: tier.copied_bytes.value(),
            failures: TierWork::ALL.map(|work| (work, tier.board.failure_counts[work as usize].value())),
        })
    }

    /// Returns the replicas that know of a loss in the store, as in [`LastCopies`](chronik_state::metadata::fitness::LastCopies).
    pub fn last_copies(&self) -> Vec<(LogId, Offset)> {
        self.tier.iter().flat_map(|tier| tier.board.last_copies.lock().clone()).collect()
    }

    /// Returns the status of a replica, if its topic is tiered.
    pub fn status(&self, partition: &Partition) -> Option<TierStatus> {
        partition.settings().tier?;
        let mut status = TierStatus::default();
        let Some(tier) = &self.tier else { return Some(TierStatus { error: Some(self.on_node(NO_STORE)), ..status }) };
        for (span, since_ms) in tier.board.due.lock().get(&partition.id).into_iter().flatten() {
            status.lag_bytes += span.bytes;
            status.lag_ms = status.lag_ms.max(steady_ms().abs_diff(*since_ms));
        }
        let failures = tier.board.failures.lock();
        status.error = TierWork::ALL
            .iter()
            .find_map(|work| failures.get(&(partition.id, *work)).map(|failure| failure.describe(*work)))
            .map(|text| self.on_node(&text));
        Some(status)
    }

    /// Returns the hold of all deletions, an old log that stays, a missing segment of another node, or the failure to delete the objects of deleted topics.
    /// None of them belongs to a replica.
    pub fn topic_deletion_failure(&self) -> Option<String> {
        let board = &self.tier.as_ref()?.board;
        let failure = [TierWork::Read, TierWork::Check, TierWork::Delete]
            .into_iter()
            .find_map(|work| board.failures.lock().get(&(ROOT, work)).map(|failure| failure.text.clone()));
        board.hold.lock().clone().or(failure).map(|text| self.on_node(&text))
    }

    fn on_node(&self, text: &str) -> String {
        format!("node {}: {text}", self.config.node_id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_outlasts_the_pause_of_its_task() {
        let (board, log) = (Board::default(), LogId { partition: 7, ..ROOT });
        for (log, work) in [(ROOT, TierWork::Read), (log, TierWork::Check), (log, TierWork::Read)] {
            board.note(log, work, Some(&TierError::PartialCopy));
        }
        board.failures.lock().values_mut().for_each(|failure| failure.at_ms -= FAILURE_SHOWN_MS);
        board.expire(&BTreeSet::new());
        let left = BTreeSet::from_iter(board.failures.lock().keys().copied());
        assert!(left == BTreeSet::from([(ROOT, TierWork::Read), (log, TierWork::Check)]));
    }
}
