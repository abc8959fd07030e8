//! Tells a node from a clone of its whole disk, which has the same identity and the same records (ADR 0108).
//!
//! A node notes each beat on its disk, and then writes it to the store. So a beat that the disk lacks is from another copy of that
//! disk. A clone that is newer than the last beat lacks only the next one, and therefore each start first waits for that.

use alloc::vec::Vec;

use crate::ids::LeaderEpoch;
use crate::rule::{Rule, upheld};

/// Ends the status line of a table whose node has the standing of a copy.
pub(crate) const CLONE_HAS_RUN: &str = "a clone of the writer's disk, or its original, has run";

/// The store may still have, or get late, a beat of one of these runs.
const RUNS_MAX: usize = 16;

/// One sign of life.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Beat {
    /// Random for each process.
    pub run: u64,
    pub count: u64,
    /// Changes instead of `count` while the disk cannot be written.
    pub pulse: u64,
}

/// The right of a node to change the tables that its metadata name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Standing {
    /// Another copy may be about to beat.
    Watching,
    Owner,
    /// Another copy of the disk has run since the two were equal.
    Copy,
}

/// The beats of one process.
#[derive(Debug, Clone)]
pub struct Heartbeat {
    last: Beat,
    /// The last beat of each run, the newest first.
    known: Vec<Beat>,
    standing: Standing,
    /// The contents of the store when the watch began, and that time.
    watched: Option<(Option<Beat>, u64)>,
}

/// Returns whether a node with the standing of a copy has appended a batch itself. It has given its tables no row of that.
pub fn is_appended_by_copy(batch_epoch: LeaderEpoch, leader_epoch: LeaderEpoch) -> bool {
    batch_epoch == leader_epoch && upheld(Rule::CopiesAppendOtherRecords)
}

impl Heartbeat {
    /// Begins a run with the beats that the disk has.
    pub fn new(run: u64, known: Vec<Beat>) -> Heartbeat {
        Heartbeat { last: Beat { run, count: 0, pulse: 0 }, known, standing: Standing::Watching, watched: None }
    }

    pub fn standing(&self) -> Standing {
        self.standing
    }

    /// Notes the beat that the store has. A living node beats at least once within `watch_ms`.
    pub fn observe(&mut self, found: Option<Beat>, now_ms: u64, watch_ms: u64) {
        let is_known =
            |found: Beat| self.known.iter().any(|known| known.run == found.run && known.count >= found.count);
        if !found.is_none_or(is_known) && upheld(Rule::UnknownBeatsShowACopy) {
            (self.standing, self.watched) = (Standing::Copy, None);
            return;
        }
        // An operator deletes the beat to end the standing of a copy. A living node writes it again.
        if self.standing == Standing::Owner || (self.standing == Standing::Copy && found.is_some()) {
            return;
        }
        let (first, since_ms) = *self.watched.get_or_insert((found, now_ms));
        let has_pulsed = first.zip(found).is_some_and(|(first, found)| {
            (first.run, first.count) == (found.run, found.count) && first.pulse != found.pulse
        });
        let has_watched = now_ms.saturating_sub(since_ms) >= watch_ms || !upheld(Rule::StartsAwaitTheNextBeat);
        if has_pulsed {
            (self.standing, self.watched) = (Standing::Copy, None);
        } else if has_watched || self.known.is_empty() {
            self.standing = Standing::Owner;
        } else {
            self.standing = Standing::Watching;
        }
    }

    /// Continues after the `last` beat of another copy, which has not changed during a watch.
    pub fn take_over(&mut self, last: Beat) {
        self.note(last);
        self.standing = Standing::Owner;
    }

    /// Returns the next beat of an owner, and the beats that its disk needs before the store gets that one.
    pub fn beat(&mut self, found: Option<Beat>) -> Option<(Beat, Vec<Beat>)> {
        if self.standing != Standing::Owner {
            return None;
        }
        // A store that refuses writes keeps the beat of one run, however many follow.
        if let Some(stored) = self.known.iter().copied().find(|known| found.is_some_and(|found| found.run == known.run))
        {
            self.note(stored);
        }
        self.last.count += 1;
        self.note(self.last);
        Some((self.last, self.known.clone()))
    }

    fn note(&mut self, beat: Beat) {
        self.known.retain(|known| known.run != beat.run);
        self.known.insert(0, beat);
        self.known.truncate(RUNS_MAX);
    }
}
