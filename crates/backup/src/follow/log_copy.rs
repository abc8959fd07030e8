//! The copy of one partition from the end of the journal up to a point.

use std::collections::BTreeSet;

use chronik_log::batch::{BatchError, BatchView, batches};
use chronik_log::records::marker_of;
use chronik_state::backup::Markers;
use chronik_state::backup::copy::{Overtaken, is_replaced, is_truncated, overtaken, overtaken_in_mirror};
use chronik_state::backup::descent::is_unproven;
use chronik_state::clock::age_ms;
use chronik_state::partition::compaction::Expiry;
use chronik_tier::backup::journal::{Log, LogChange};
use chronik_units::time::now_ms;

use crate::point::{End, LogKey, records_gap};

#[derive(Default)]
pub(super) struct LogCopy<'a> {
    pub(super) topic: &'a str,
    pub(super) key: LogKey,
    /// The partition in the last entry.
    pub(super) before: Option<Log>,
    pub(super) log: Log,
    from_offset: i64,
    /// None without a leader.
    pub(super) target: Option<End>,
    /// The node whose replica is read.
    pub(super) source: i32,
    /// The leader is new to this writer, and has to show the last copied batch.
    needs_check: bool,
    /// See [`chronik_state::backup::writer::Writer::doubts`].
    pub(super) is_doubted: bool,
    /// The store is full, so the copy ends after that comparison.
    pub(super) only_compares: bool,
    /// A restore has written that batch, in this leader epoch or an earlier one.
    restored_epoch: Option<i32>,
    /// For a compacted topic: the time of the last point that was copied in full, and `delete.retention.ms`.
    pub(super) compaction: Option<(i64, i64)>,
    /// The log is a compacted mirror, whose fillers look like compaction. Its leader is read, and asked afterwards.
    asks_leader: bool,
    is_mirror: bool,
    /// The consequence if the leader cannot rule compaction out.
    pub(super) suspected: Option<Overtaken>,
    /// The end of the copy when it first met offsets without records, and the nodes that have sent such.
    pub(super) thinned: Option<(i64, BTreeSet<i32>)>,
    /// The copy has met them after `delete.retention.ms`, so a tombstone may have expired.
    is_late: bool,
    /// The replicas have kept their expiries since the last point that was copied in full.
    pub(super) trusts_expiries: bool,
    /// The journal is further behind than the lowest `delete.retention.ms` that the topic may have had meanwhile.
    pub(super) is_outlasted: bool,
    markers: Markers,
    pub(super) is_overtaken: bool,
    /// The reason why the copy has ended before the point.
    pub(super) failure: Option<String>,
    pub(super) gap: Option<String>,
    /// The log does not continue the journal's, and the copy has skipped to the point.
    pub(super) ends_history: bool,
    /// The reason is a truncation.
    pub(super) lacks_records: bool,
}

impl<'a> LogCopy<'a> {
    pub(super) fn new(topic: &'a str, key: LogKey, before: Option<Log>) -> LogCopy<'a> {
        let log = before.unwrap_or_default();
        LogCopy { topic, key, before, log, from_offset: log.end_offset, ..LogCopy::default() }
    }

    /// Returns the copy of a partition whose `log` a restore has written, up to the end of `last_epoch`.
    pub(super) fn restored(topic: &'a str, key: LogKey, log: Log, last_epoch: i32) -> LogCopy<'a> {
        LogCopy { restored_epoch: Some(last_epoch), ..LogCopy::new(topic, key, Some(log)) }
    }

    /// Returns a copy without an end that follows this stored one, if that had records and has reached its point.
    pub(super) fn successor(&self) -> Option<LogCopy<'static>> {
        let is_busy = self.is_complete() && !self.needs_check && self.log.end_offset > self.from_offset;
        // The fillers of a compacted mirror need the word of its leader on each point.
        let target = self.target.filter(|_| is_busy && !(self.is_mirror && self.compaction.is_some()))?;
        Some(LogCopy {
            target: Some(End { end_offset: i64::MAX, ..target }),
            source: self.source,
            compaction: self.compaction,
            ..LogCopy::new("", self.key, Some(self.log))
        })
    }

    /// Returns whether the records of this successor lie before a point with this `end`, in the same log.
    pub(super) fn precedes(&self, end: &End, delete_retention_ms: Option<i64>) -> bool {
        self.target.is_some_and(|target| target.leader_epoch == end.leader_epoch)
            && self.log.end_offset <= end.end_offset
            && self.compaction.map(|(_, retention_ms)| retention_ms) == delete_retention_ms
    }

    /// Goes on after the records that a successor has read.
    pub(super) fn resume(&mut self, ahead: LogCopy<'_>) {
        (self.log, self.markers, self.is_overtaken) = (ahead.log, ahead.markers, ahead.is_overtaken);
        (self.thinned, self.is_late) = (ahead.thinned, ahead.is_late);
    }

    pub(super) fn name(&self) -> String {
        format!("{}-{}", self.topic, self.key.1)
    }

    /// Sets the end of the copy. `is_loss` says that any offsets between the copy and the start of the log are a gap.
    pub(super) fn aim(&mut self, target: End, is_new_leader: bool, is_loss: bool) {
        let copied_end = self.log.end_offset;
        // An unconfirmed leader may have been replaced long ago.
        if target.end_offset < copied_end && !target.is_confirmed {
            return;
        }
        (self.target, self.source) = (Some(target), target.leader);
        if is_truncated(copied_end, target.end_offset) {
            self.lacks_records = true;
            return self.end_history(&format!("was truncated from offset {copied_end} to {}", target.end_offset));
        }
        if target.start_offset > copied_end {
            self.gap = is_loss.then(|| records_gap(&self.name(), copied_end..target.start_offset));
            (self.log.end_offset, self.from_offset, self.log.last_batch) =
                (target.start_offset, target.start_offset, None);
        }
        self.log.start_offset = self.log.start_offset.max(target.start_offset);
        self.needs_check = is_new_leader && self.log.end_offset > self.log.start_offset;
    }

    /// Leaves the records up to the point to a base. Only their last batch is read, to recognise the log later.
    pub(super) fn skip_to_target(&mut self) {
        let Some(End { start_offset, end_offset, .. }) = self.target else { return };
        (self.log, self.from_offset) = (Log { start_offset, end_offset, last_batch: None }, end_offset);
        (self.needs_check, self.markers, self.restored_epoch) = (end_offset > start_offset, Markers::default(), None);
        (self.thinned, self.is_late) = (None, false);
    }

    /// Notes that the log is a mirror. A new leader may have copied compacted batches, so its own compaction does not tell.
    pub(super) fn expect_fillers(&mut self) {
        self.is_mirror = true;
        if let Some(target) = self.target.filter(|_| self.compaction.is_some() && !self.needs_check) {
            (self.asks_leader, self.source) = (true, target.leader);
        }
    }

    /// Takes the leader's answer on its compaction, which was asked after the fetches.
    pub(super) fn on_compacted_end(&mut self, compacted: Option<&End>) {
        let (Some(suspected), Some(target)) = (self.suspected.take(), self.target) else { return };
        let compacted = compacted.filter(|compacted| compacted.leader_epoch == target.leader_epoch);
        let end_offset = compacted.map_or(i64::MAX, |compacted| compacted.end_offset);
        self.on_overtaken(overtaken_in_mirror(suspected, self.from_offset..target.end_offset, end_offset));
    }

    /// Takes the answer of a node in `thinned`, which was asked after the fetches. If it keeps no expiries, the time decides.
    pub(super) fn on_expiry(&mut self, expiry: Option<&Expiry>) {
        let Some(offset) = self.thinned.as_ref().map(|(offset, _)| *offset) else { return };
        let is_missed = expiry.is_some_and(|expiry| expiry.is_missed(offset, None, now_ms()));
        let is_known = expiry.is_some() && self.trusts_expiries;
        self.is_overtaken |= is_missed;
        // The fillers of a mirror are no sign of compaction.
        let is_unwatched = expiry.is_none() && self.is_outlasted && (self.is_overtaken || !self.is_mirror);
        let is_late = self.is_late || is_unwatched;
        if is_missed || (is_late && !is_known) {
            self.end_history(
                "was compacted while the copy was further behind than its delete.retention.ms is or may have been",
            );
        } else if self.keeps_all_records() && expiry.is_some_and(|expiry| expiry.retention_ms.is_some()) {
            let gap = format!(
                "{} had the policy compact for a while, which removed uncopied records from offset {offset} on",
                self.name()
            );
            self.gap.get_or_insert(gap);
        }
    }

    /// Returns the leader epoch in which the copy is known to continue the log.
    pub(super) fn checked_epoch(&self) -> Option<i32> {
        self.target.filter(|_| !self.needs_check).map(|target| target.leader_epoch)
    }

    pub(super) fn fetch_offset(&self) -> i64 {
        self.log.end_offset - i64::from(self.needs_check)
    }

    /// Returns the number of offsets that are still to be fetched.
    pub(super) fn backlog(&self) -> i64 {
        let is_wanted = self.failure.is_none() && !self.is_postponed();
        self.target.filter(|_| is_wanted).map_or(0, |target| target.end_offset - self.fetch_offset())
    }

    pub(super) fn is_complete(&self) -> bool {
        self.target.is_some_and(|target| self.fetch_offset() == target.end_offset)
    }

    /// Takes the response to a fetch, and returns its batches that belong into the entry.
    pub(super) fn take<'r>(&mut self, records: &'r [u8]) -> &'r [u8] {
        let (end_offset, mut taken) = (self.target.map_or(0, |target| target.end_offset), 0..0);
        for batch in batches(records) {
            if self.fetch_offset() >= end_offset || self.is_postponed() {
                break;
            }
            let batch = match batch.and_then(BatchView::verify) {
                Ok(batch) => batch,
                // A response may end inside a batch.
                Err(BatchError::Truncated { .. }) => break,
                Err(error) => {
                    self.failure = Some(error.to_string());
                    break;
                }
            };
            if batch.last_offset() >= self.fetch_offset() && !self.is_continued_by(&batch) {
                return &[];
            }
            if batch.base_offset() >= end_offset {
                self.log = Log { end_offset, last_batch: None, ..self.log };
                break;
            }
            taken.end += batch.bytes().len();
            if batch.last_offset() >= self.log.end_offset {
                self.log.end_offset = end_offset.min(batch.last_offset().saturating_add(1));
                self.log.last_batch = Some((batch.leader_epoch(), batch.crc()));
                marker_of(&batch)
                    .into_iter()
                    .for_each(|marker| self.markers.push(marker.producer_id, batch.base_offset(), marker.commit));
            } else if taken.len() == batch.bytes().len() {
                taken.start = taken.end;
            }
        }
        &records[taken]
    }

    pub(super) fn change(&self) -> LogChange {
        let Log { start_offset, end_offset, last_batch } = self.log;
        LogChange {
            index: self.key.1,
            start_offset,
            from_offset: self.from_offset,
            end_offset,
            last_batch,
            markers: self.markers.iter().collect(),
        }
    }

    /// Returns whether the journal has followed the partition, and its policy removes no single records.
    fn keeps_all_records(&self) -> bool {
        self.before.is_some() && self.compaction.is_none() && !self.is_mirror
    }

    /// Returns whether the remaining records are left to a later entry.
    fn is_postponed(&self) -> bool {
        self.only_compares && !self.needs_check
    }

    /// Ends the history unless the log has the last copied batch, and looks for compaction.
    fn is_continued_by(&mut self, batch: &BatchView<'_>) -> bool {
        let next_offset = self.log.end_offset;
        if std::mem::take(&mut self.needs_check) && batch.base_offset() < next_offset {
            let (copied, found) = (self.log.last_batch, (batch.leader_epoch(), batch.crc()));
            let is_later = self.restored_epoch.is_some_and(|epoch| batch.leader_epoch() > epoch);
            if is_later
                || is_replaced(
                    *self.log.last_batch.get_or_insert(found),
                    found,
                    batch.is_compacted() || batch.has_delete_horizon(),
                )
            {
                self.lacks_records = true;
                self.end_history(&format!("was truncated, and has another record at offset {}", next_offset - 1));
                return false;
            }
            let has_grown = self.target.is_some_and(|target| next_offset < target.end_offset);
            if has_grown && is_unproven(self.is_doubted, copied, found) {
                self.end_history("cannot be compared with the journal, whose last writer may have run on other disks");
                return false;
            }
        }
        // Apache Kafka leaves gaps between the batches.
        let is_compacted =
            batch.last_offset() >= next_offset && (batch.is_compacted() || batch.base_offset() > next_offset);
        let is_wanted = self.target.is_some_and(|target| next_offset < target.end_offset);
        // The topic may have had another `cleanup.policy` for a while.
        if is_compacted && is_wanted && (next_offset > self.log.start_offset || self.keeps_all_records()) {
            self.thinned.get_or_insert_with(|| (next_offset, BTreeSet::new())).1.insert(self.source);
        }
        let Some((caught_up_ms, retention_ms)) = self.compaction.filter(|_| is_compacted && is_wanted) else {
            return true;
        };
        let overtaken =
            overtaken((next_offset > self.log.start_offset).then(|| age_ms(caught_up_ms, now_ms())), retention_ms);
        if self.asks_leader {
            self.suspected = Some(overtaken);
        } else {
            self.on_overtaken(overtaken);
        }
        true
    }

    fn on_overtaken(&mut self, overtaken: Overtaken) {
        self.is_overtaken |= overtaken.is_inexact;
        self.is_late |= overtaken.needs_base;
    }

    fn end_history(&mut self, what: &str) {
        (self.gap, self.ends_history) = (Some(format!("{} {what}", self.name())), true);
        self.skip_to_target();
    }
}

#[cfg(test)]
mod tests {
    use chronik_log::records::{BatchBuilder, filler};
    use chronik_state::partition::stream::BatchBounds;

    use super::*;

    fn batch(offset: i64, value: &str) -> Vec<u8> {
        let mut builder = BatchBuilder::new();
        builder.record(1, None, Some(value.as_bytes()), &[]);
        [&offset.to_be_bytes(), &builder.build().bytes()[8..]].concat()
    }

    /// The journal ends with the value `a` at offset 4.
    fn copy(start_offset: i64, end_offset: i64, is_confirmed: bool) -> LogCopy<'static> {
        let last_batch = BatchView::parse(&batch(4, "a")).ok().map(|batch| (batch.leader_epoch(), batch.crc()));
        let mut copy = LogCopy::new("t", (1, 0), Some(Log { start_offset: 0, end_offset: 5, last_batch }));
        copy.aim(
            End { leader: 1, leader_epoch: 1, start_offset, end_offset, stable_offset: None, is_confirmed },
            true,
            true,
        );
        copy
    }

    #[test]
    fn only_the_batches_between_the_journal_and_the_point_are_taken() {
        let mut copy = copy(0, 6, true);
        assert_eq!((copy.fetch_offset(), copy.checked_epoch()), (4, None));
        assert_eq!(copy.take(&[batch(4, "a"), batch(5, "b"), batch(6, "c")].concat()), batch(5, "b"));
        assert!(copy.is_complete() && copy.gap.is_none() && copy.checked_epoch() == Some(1));
    }

    #[test]
    fn a_copy_for_a_full_store_compares_the_last_batch_and_takes_no_backlog() {
        for (value, lacks_records) in [("a", false), ("x", true)] {
            let mut copy = LogCopy { only_compares: true, ..copy(0, 9, true) };
            assert!(copy.backlog() > 0);
            assert!(copy.take(&[batch(4, value), batch(5, "b")].concat()).is_empty());
            assert_eq!((copy.lacks_records, copy.backlog()), (lacks_records, i64::from(lacks_records)));
        }
    }

    #[test]
    fn a_point_goes_on_after_the_records_that_were_read_ahead_in_its_epoch() {
        let mut stored = copy(0, 6, true);
        stored.take(&[batch(4, "a"), batch(5, "b")].concat());
        let mut ahead = stored.successor().unwrap();
        assert_eq!(ahead.take(&batch(6, "c")), batch(6, "c"));
        let end = |leader_epoch, end_offset| End {
            leader: 1,
            leader_epoch,
            end_offset,
            is_confirmed: true,
            ..End::default()
        };
        assert_eq!([end(1, 7), end(1, 6), end(2, 9)].map(|end| ahead.precedes(&end, None)), [true, false, false]);
        assert!(!ahead.precedes(&end(1, 7), Some(100)));
        let mut next = LogCopy::new("t", (1, 0), Some(stored.log));
        next.resume(ahead);
        next.aim(end(1, 9), false, false);
        assert_eq!((next.change().from_offset, next.fetch_offset()), (6, 7));
    }

    #[test]
    fn a_restored_log_is_continued_only_while_it_has_the_restored_end() {
        let epoch = BatchView::parse(&batch(4, "a")).unwrap().leader_epoch();
        for (last_epoch, ends_history) in [(epoch, false), (epoch - 1, true)] {
            let mut copy = LogCopy::restored("t", (1, 0), Log { end_offset: 5, ..Log::default() }, last_epoch);
            copy.aim(
                End { leader: 1, leader_epoch: 9, end_offset: 6, is_confirmed: true, ..End::default() },
                true,
                true,
            );
            copy.take(&[batch(4, "a"), batch(5, "b")].concat());
            assert_eq!(copy.ends_history, ends_history);
        }
    }

    #[test]
    fn a_shorter_or_different_log_ends_the_history_and_a_later_start_does_not() {
        let mut different = copy(0, 9, true);
        assert!(different.take(&[batch(4, "x"), batch(5, "b")].concat()).is_empty());
        let found = [different, copy(0, 4, true), copy(0, 4, false), copy(7, 9, true)]
            .map(|copy| (copy.ends_history, copy.gap.is_some(), copy.change().from_offset));
        assert_eq!(found, [(true, true, 9), (true, true, 4), (false, false, 5), (false, true, 7)]);
    }

    #[test]
    fn compaction_makes_the_point_inexact_and_needs_a_base_after_the_tombstones() {
        let removed = filler(BatchBounds { base_offset: 5, last_offset: 20, epoch: 0 });
        for (retention_ms, needs_base) in [(i64::MAX, false), (100, true)] {
            let mut copy = LogCopy { compaction: Some((0, retention_ms)), ..copy(0, 9, true) };
            copy.take(&[&batch(4, "a"), removed.bytes()].concat());
            copy.on_expiry(None);
            assert_eq!((copy.is_overtaken, copy.ends_history, copy.log.end_offset), (true, needs_base, 9));
        }
    }

    #[test]
    fn a_late_copy_needs_no_base_if_the_replica_knows_that_nothing_has_expired() {
        let removed = filler(BatchBounds { base_offset: 5, last_offset: 8, epoch: 0 });
        for trusts_expiries in [true, false] {
            let mut copy = LogCopy { compaction: Some((0, 100)), trusts_expiries, ..copy(0, 9, true) };
            copy.take(&[&batch(4, "a"), removed.bytes()].concat());
            copy.on_expiry(Some(&Expiry::default()));
            assert_eq!((copy.is_overtaken, copy.ends_history), (true, !trusts_expiries));
        }
    }

    #[test]
    fn compaction_under_an_unknown_retention_needs_a_base_unless_the_replica_tells_its_expiries() {
        let removed = filler(BatchBounds { base_offset: 5, last_offset: 8, epoch: 0 });
        for compaction in [Some((0, i64::MAX)), None] {
            let found = [(true, None), (true, Some(Expiry::default())), (false, None)].map(|(is_outlasted, expiry)| {
                let mut copy = LogCopy { compaction, is_outlasted, ..copy(0, 9, true) };
                copy.take(&[&batch(4, "a"), removed.bytes()].concat());
                copy.on_expiry(expiry.as_ref());
                copy.ends_history
            });
            assert_eq!(found, [true, false, false]);
        }
    }

    #[test]
    fn a_doubted_log_that_has_grown_needs_a_base_if_its_last_copied_batch_is_compacted() {
        let epoch = BatchView::parse(&batch(4, "a")).unwrap().leader_epoch();
        let removed = filler(BatchBounds { base_offset: 3, last_offset: 4, epoch });
        for (is_doubted, end_offset, ends_history) in [(true, 6, true), (true, 5, false), (false, 6, false)] {
            let mut copy = LogCopy { is_doubted, ..copy(0, end_offset, true) };
            copy.take(&[removed.bytes(), &batch(5, "b")].concat());
            assert_eq!((copy.ends_history, copy.lacks_records), (ends_history, false));
        }
        let mut unchanged = LogCopy { is_doubted: true, ..copy(0, 6, true) };
        assert_eq!(unchanged.take(&[batch(4, "a"), batch(5, "b")].concat()), batch(5, "b"));
    }

    #[test]
    fn an_expired_tombstone_needs_a_base_whatever_the_configs_are_now() {
        let removed = filler(BatchBounds { base_offset: 5, last_offset: 8, epoch: 0 });
        for (compaction, end_offset) in [(Some((0, i64::MAX)), 5), (Some((0, i64::MAX)), 6), (None, 5), (None, 6)] {
            let mut copy = LogCopy { compaction, ..copy(0, 9, true) };
            copy.take(&[&batch(4, "a"), removed.bytes()].concat());
            copy.on_expiry(Some(&Expiry { end_offset, ..Expiry::default() }));
            assert_eq!(copy.ends_history, end_offset == 6);
        }
    }

    #[test]
    fn the_fillers_of_a_mirror_count_only_as_far_as_its_leader_has_compacted() {
        let marker = filler(BatchBounds { base_offset: 5, last_offset: 8, epoch: 0 });
        let found = [(1, 5), (1, 9), (1, 10), (2, 0)].map(|(leader_epoch, end_offset)| {
            let mut copy = LogCopy { compaction: Some((0, 100)), needs_check: false, ..copy(0, 9, true) };
            copy.expect_fillers();
            copy.take(marker.bytes());
            copy.on_compacted_end(Some(&End {
                leader: 1,
                leader_epoch,
                end_offset,
                is_confirmed: true,
                ..End::default()
            }));
            copy.on_expiry(None);
            (copy.is_overtaken, copy.ends_history)
        });
        assert_eq!(found, [(false, false), (false, true), (true, true), (true, true)]);
    }
}
