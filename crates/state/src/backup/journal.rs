//! The chain of the journal: its owner, its bases, the points that can be restored, and their expiry.
//!
//! ```text
//!   entry   7      8      9      10     11     12
//!           ●──────●──────●──────●──────●──────●
//!           └ a base begins      └ adopts it   └ restored from that base and the entries 8 to 12
//! ```
//! A *history* is a run of entries in which every log only grows. It can be restored from its first adopted base on, or from its
//! beginning if that continues a restored point.

use alloc::string::String;
use alloc::vec::Vec;
use core::ops::RangeInclusive;

use crate::ids::{BrokerId, TimestampMs};
use crate::rule::{Rule, upheld};

/// A start gives up at most so much for an exact point.
pub const CHOICE_MS: i64 = 60_000;
/// Every point is kept for so long, and only the bases after that.
pub const POINTS_KEPT_MS: i64 = 86_400_000;

/// The state of the chain after an entry. Each entry stores it. The default is that of an empty journal.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Head {
    /// Random, and the same in all entries, also after a seal. Its bases name it.
    pub journal_id: u64,
    /// From 1 on.
    pub number: u64,
    /// The entry has no change from after this time.
    pub time_ms: TimestampMs,
    /// The owner of the journal.
    pub cluster_id: String,
    /// The term of the metadata leader that wrote the entry; 0 without elections.
    pub term: i32,
    /// Random, and new with each start of a writer.
    pub writer_id: u64,
    /// The first entry of the history.
    pub history_number: u64,
    /// The base that serves this point; none until the history has one.
    pub base_id: Option<String>,
    /// The last entry before that base began.
    pub base_number: u64,
    /// The first point that it serves.
    pub adoption_number: u64,
    /// The last point that has a base, and its time.
    pub newest_number: Option<u64>,
    pub newest_ms: TimestampMs,
    /// The last of them that is exact, and the last time at which the cluster was found in its state.
    pub exact_number: Option<u64>,
    pub exact_ms: TimestampMs,
    /// Entries up to this one have expired, and so may bases that began before it.
    pub expired_number: u64,
    /// Earlier points have expired.
    pub first_point_number: u64,
    /// The entries by which clusters have taken the journal over.
    pub seals: Vec<u64>,
    /// The entry is a seal, whose cluster restores its point before it writes.
    pub awaits_restore: bool,
    /// The longest time between two entries of a living writer; 0 for one of version 0.13, which is silent while it is idle.
    pub heartbeat_ms: i64,
    /// The writer was stopping.
    pub is_last: bool,
    /// The highest entry of the metadata log that the owner was seen to have; 0 if unknown.
    pub metadata_index: u64,
    /// The time for which the journal was written, by monotonic clocks. A writer of version 0.13 sets it back to 0.
    pub running_ms: i64,
    /// The kept entries whose time lies before that of their predecessor.
    pub clock_steps: Vec<u64>,
    /// The number in the [note](super::descent) that the writer's disk had before this entry was stored; 0 for none.
    pub noted_number: u64,
    /// The node and the ID of that disk.
    pub noted_node_id: BrokerId,
    pub noted_disk_id: u64,
}

impl Head {
    pub fn is_seal(&self) -> bool {
        self.seals.last() == Some(&self.number)
    }

    /// Returns the head of the next entry. The first of a journal, and the first after a seal, begin a history.
    pub fn next(&self, time_ms: TimestampMs) -> Head {
        // A time names one point.
        let time_ms = if time_ms == self.time_ms { time_ms + 1 } else { time_ms };
        let mut next = Head { number: self.number + 1, time_ms, awaits_restore: false, is_last: false, ..self.clone() };
        (next.noted_number, next.noted_node_id, next.noted_disk_id) = (0, 0, 0);
        if time_ms < self.time_ms {
            next.clock_steps.push(next.number);
        }
        if self.number == 0 || self.is_seal() {
            next.begin_history();
        }
        next
    }

    /// Returns the entry by which a cluster takes the journal over. The old owner finds its next number taken.
    pub fn seal(&self, cluster_id: &str, awaits_restore: bool, time_ms: TimestampMs) -> Head {
        let mut seal =
            Head { cluster_id: cluster_id.into(), term: 0, writer_id: 0, awaits_restore, ..self.next(time_ms) };
        seal.metadata_index = 0;
        seal.seals.push(seal.number);
        seal.begin_history();
        seal
    }

    /// The logs of this entry do not continue those of its predecessor.
    pub fn begin_history(&mut self) {
        (self.history_number, self.base_id) = (self.number, None);
    }

    /// Returns whether a base that began after entry `base_number` can serve this history.
    pub fn accepts_base(&self, base_number: u64) -> bool {
        base_number < self.number && (self.history_number <= base_number || !upheld(Rule::BasesKeepTheirHistory))
    }

    /// Lets an accepted base serve this point and the later ones. The point was taken after the base was complete.
    pub fn adopt(&mut self, base_id: &str, base_number: u64) {
        (self.base_id, self.base_number, self.adoption_number) = (Some(base_id.into()), base_number, self.number);
    }

    /// Lets the `restored` point serve as the base of the history that this entry begins (ADR 0090).
    pub fn continue_restored(&mut self, restored: &Head) {
        let base_number = if upheld(Rule::RestoredPointsKeepTheirBase) { restored.base_number } else { self.number };
        (self.base_id, self.base_number, self.adoption_number) = (restored.base_id.clone(), base_number, self.number);
    }

    /// Returns whether the point has a restored point in the place of a base of its own cluster.
    pub fn continues_restored(&self) -> bool {
        self.base_id.is_some() && self.adoption_number == self.history_number
    }

    /// Enters this entry as a point. Also called when the cluster is found unchanged.
    pub fn mark(&mut self, is_exact: bool, time_ms: TimestampMs) {
        if self.base_id.is_some() {
            (self.newest_number, self.newest_ms) = (Some(self.number), time_ms);
            if is_exact {
                (self.exact_number, self.exact_ms) = (Some(self.number), time_ms);
            }
        }
    }

    pub fn is_exact(&self) -> bool {
        self.exact_number == Some(self.number)
    }

    /// Returns the point for a restore up to this entry. A journal of Apache Kafka has no exact one.
    pub fn choose(&self, wants_newest: bool) -> Option<u64> {
        self.exact_number.filter(|_| !wants_newest && upheld(Rule::RestoresTakeExactPoints)).or(self.newest_number)
    }

    /// Returns the time of the last change that the journal has seen, also in an entry without a base. A seal is no change.
    pub fn last_change_ms(&self) -> TimestampMs {
        if self.base_id.is_none() && !self.is_seal() { self.time_ms } else { self.newest_ms }
    }

    /// Returns whether only an operator may give up the entries after the last exact point.
    pub fn needs_choice(&self) -> bool {
        let is_near = self.exact_number.is_some() && self.last_change_ms().abs_diff(self.exact_ms) <= CHOICE_MS as u64;
        self.newest_number.is_some() && !is_near && upheld(Rule::DistantPointsNeedAChoice)
    }

    /// Gives up the points before the base of `oldest`, which [`Head::choose`] has returned for an earlier entry.
    ///
    /// The driver deletes only after this head is stored, or a full store has refused it (ADR 0113). A seal therefore ends expiry
    /// too, and no clock can take the newest base.
    pub fn expire(&mut self, oldest: &Head) {
        let number = if upheld(Rule::ExpiryKeepsTheBase) { oldest.base_number } else { oldest.number - 1 };
        self.expired_number = self.expired_number.max(number);
        self.first_point_number = self.first_point_number.max(oldest.adoption_number);
        self.clock_steps.retain(|number| *number > self.first_point_number);
    }

    /// Returns whether the journal was written for `keep_ms` since an entry or a base with these times. No clock can hasten that.
    pub fn has_outlived(&self, running_ms: i64, time_ms: TimestampMs, keep_ms: i64) -> bool {
        if !upheld(Rule::ExpiryCountsRunningTime) {
            return self.time_ms - time_ms >= keep_ms;
        }
        // A higher count is from before the last start at 0.
        self.running_ms - if running_ms > self.running_ms { 0 } else { running_ms } >= keep_ms
    }

    /// Splits `numbers` where a clock went back, so that the times within each run only grow.
    pub fn clock_runs(&self, numbers: RangeInclusive<u64>) -> Vec<RangeInclusive<u64>> {
        let (mut first, last) = numbers.into_inner();
        let mut runs = Vec::new();
        for step in self.clock_steps.iter().copied() {
            if first < step && step <= last {
                runs.push(first..=step - 1);
                first = step;
            }
        }
        runs.push(first..=last);
        runs
    }

    /// Returns whether an entry and its parts may be deleted.
    pub fn is_expired(&self, number: u64) -> bool {
        number <= self.expired_number && !(self.seals.contains(&number) && upheld(Rule::SealsStay))
    }

    /// Returns whether a backup is a base of this journal. Numbers and cluster IDs repeat after the deletion of a journal.
    pub fn owns_base(&self, journal_id: Option<u64>) -> bool {
        journal_id.is_some_and(|id| id == self.journal_id || !upheld(Rule::ExpirySparesOtherBases))
    }

    /// Returns whether a kept point may need the base that began after entry `base_number`.
    pub fn needs_base(&self, base_number: u64) -> bool {
        base_number >= self.expired_number
    }
}

/// Returns whether an entry continues the one that was read before it.
pub fn follows<C: PartialEq + ?Sized>(named_checksum: &C, previous_checksum: &C) -> bool {
    named_checksum == previous_checksum || !upheld(Rule::EntriesFormAChain)
}

/// The next step of a node with `restore_if_empty`, whose cluster has no topics except those of its own unfinished restore.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Start {
    Serve,
    WaitForStore,
    /// Seal the journal, unless it grows.
    TakeOver,
    Restore {
        number: u64,
    },
    /// The journal has no point with a base.
    NoPoint,
    /// See [`Head::needs_choice`].
    NeedsChoice,
}

impl Start {
    /// `head` is none if the store has not answered.
    pub fn of(head: Option<&Head>, cluster_id: &str) -> Start {
        let Some(head) = head else {
            return if upheld(Rule::UnreachableIsNotEmpty) { Start::WaitForStore } else { Start::Serve };
        };
        let is_own = head.cluster_id == cluster_id;
        match head.choose(false) {
            _ if head.number == 0 || (is_own && !head.awaits_restore) => Start::Serve,
            None => Start::NoPoint,
            Some(number) if is_own => Start::Restore { number },
            Some(_) if head.needs_choice() => Start::NeedsChoice,
            Some(_) => Start::TakeOver,
        }
    }
}
