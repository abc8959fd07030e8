//! Holds all deletions once two copies of a node's disk have used one store (ADR 0121).
//!
//! The proofs of the [collector](super::collect) assume one history of the metadata, and a copy begins a second. A node notes
//! each beat on its disk before the store gets it, so a beat that the disk lacks is from another copy. The node that finds one
//! marks the store. Neither copy knows whether it is the original, so both obey the mark until an operator deletes it.

use alloc::vec::Vec;

use crate::ids::TimestampMs;
use crate::rule::{Rule, upheld};
use crate::table::{FileHold, LastMachine};

/// Follows the node in the report of a marked store.
pub const COPY_HAS_RUN: &str = "two copies of the cluster have used the tiered store";
/// A running copy finds a beat and marks the store within so many rounds.
const WATCH_ROUNDS: u32 = 3;
/// The store may still have, or get late, a beat of one of these runs.
const RUNS_MAX: usize = 16;

/// The object by which a node shows that it has started or uploaded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Beat {
    /// Random for each process.
    pub run: u64,
    pub count: u64,
    /// The hash of the host and the data directory.
    pub machine: u32,
    /// Begins with the last change of `machine`, or the last takeover.
    pub hold: FileHold,
}

/// Tells whether a node may delete objects.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    /// Only this one allows deletions.
    Alone,
    /// A running copy may be about to answer.
    Watching,
    /// No copy has answered, so a recovered cluster or a promoted follower may supersede the owner.
    TakeoverDue,
    /// The disk has appeared on another machine or has taken the store over, and its original may only be stopped.
    Moved,
    Copied,
}

/// The knowledge of one process about other copies of its disk.
#[derive(Debug, Clone)]
pub struct CopyWatch {
    last: Beat,
    /// The last beat of each run, the newest first.
    known: Vec<Beat>,
    is_announced: bool,
    awaits_takeover: bool,
    rounds_left: u32,
}

impl CopyWatch {
    /// Begins a run with the beats that the disk has. A node without any may have joined a clone, if the cluster `has_segments`.
    pub fn new(run: u64, machine: u32, known: Vec<Beat>, has_segments: bool) -> CopyWatch {
        let watches = (has_segments || !known.is_empty()) && upheld(Rule::CollectorsAwaitAnAnswer);
        let last = Beat { run, count: 0, machine, hold: FileHold { since_ms: 0 } };
        let rounds_left = if watches { WATCH_ROUNDS } else { 0 };
        CopyWatch { last, known, is_announced: false, awaits_takeover: false, rounds_left }
    }

    /// Notes whether the store still names the cluster that this one supersedes. If that runs, it answers the takeover with the mark.
    pub fn observe_owner(&mut self, is_former: bool) {
        if core::mem::replace(&mut self.awaits_takeover, is_former)
            && !is_former
            && upheld(Rule::CollectorsAwaitAnAnswer)
        {
            self.rounds_left = WATCH_ROUNDS;
        }
    }

    /// Judges the node's beat in the store, and the mark, which must be read after it.
    pub fn observe(&mut self, found: Option<Beat>, is_marked: bool, now_ms: TimestampMs) -> Verdict {
        if self.is_foreign(found) || (is_marked && upheld(Rule::MarksHoldAllCollectors)) {
            self.rounds_left = WATCH_ROUNDS;
            Verdict::Copied
        } else if self.rounds_left > 0 {
            Verdict::Watching
        } else if self.awaits_takeover {
            Verdict::TakeoverDue
        } else if self.hold(found, now_ms).is_some_and(|hold| hold.lasts(now_ms)) {
            Verdict::Moved
        } else {
            Verdict::Alone
        }
    }

    /// Returns whether another copy has written this beat. The store needs its mark before the next beat replaces that one.
    pub fn is_foreign(&self, found: Option<Beat>) -> bool {
        let is_known =
            |found: Beat| self.known.iter().any(|known| known.run == found.run && known.count >= found.count);
        !found.is_none_or(is_known) && upheld(Rule::UnknownBeatsHoldCollectors)
    }

    /// Returns whether the store has the last beat of this run.
    pub fn is_current(&self, found: Option<Beat>) -> bool {
        found.is_some_and(|found| (found.run, found.count) == (self.last.run, self.last.count))
    }

    /// Returns the beat that replaces `found`, and the beats that the disk needs before the store gets that one.
    pub fn next_beat(&mut self, found: Option<Beat>, now_ms: TimestampMs) -> (Beat, Vec<Beat>) {
        self.last.hold = self.hold(found, now_ms).unwrap_or(FileHold { since_ms: 0 });
        self.last.count += 1;
        // A store that refuses writes keeps its beat, however many runs follow.
        found.into_iter().chain([self.last]).for_each(|beat| self.note(beat));
        (self.last, self.known.clone())
    }

    /// The store has a beat of this run, or takes none. A full store needs its deletions.
    pub fn note_announced(&mut self) {
        self.is_announced = true;
    }

    /// Counts the pause between two rounds in both of which the store has answered.
    pub fn count_round(&mut self) {
        self.rounds_left = self.rounds_left.saturating_sub(self.is_announced.into());
    }

    fn hold(&self, found: Option<Beat>, now_ms: TimestampMs) -> Option<FileHold> {
        if self.awaits_takeover && upheld(Rule::TakeoversKeepSegments) {
            return Some(FileHold { since_ms: now_ms });
        }
        let own = found.filter(|_| !self.is_foreign(found))?;
        // A store that refuses beats keeps the old machine, and must not begin the hold again.
        let begun = self.known.first().filter(|last| last.machine == self.last.machine && last.hold.since_ms != 0);
        FileHold::next(
            LastMachine::Noted(own.machine, own.hold),
            self.last.machine,
            begun.map(|last| last.hold),
            now_ms,
        )
    }

    fn note(&mut self, beat: Beat) {
        let earlier = self.known.iter().find(|known| known.run == beat.run).map_or(0, |known| known.count);
        self.known.retain(|known| known.run != beat.run);
        self.known.insert(0, Beat { count: beat.count.max(earlier), ..beat });
        self.known.truncate(RUNS_MAX);
    }
}
