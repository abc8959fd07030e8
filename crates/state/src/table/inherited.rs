//! Keeps the files that the tables had when a node's disk appeared on another machine (ADR 0108).
//!
//! The clone of a stopped node has the last beat, and so passes for a restart. But a start under another host name or on
//! another device may be such a clone, and for a day deletes no file that its original could still refer to.

use crate::ids::TimestampMs;
use crate::rule::{Rule, upheld};

const LENGTH_MS: i64 = 24 * 3_600_000;
/// The clock of the store may be so far ahead of the node's.
const CLOCK_SKEW_MS: i64 = 300_000;

/// The time in which inherited files stay.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FileHold {
    pub since_ms: TimestampMs,
}

/// The note on a disk about its last start.
#[derive(Clone, Copy, Debug)]
pub enum LastMachine {
    Absent,
    Unreadable,
    /// The hash of the machine, and the last hold.
    Noted(u32, FileHold),
}

impl FileHold {
    /// Returns the hold that the disk has to note, which may have ended. `known` is that of this process.
    ///
    /// A move during a hold does not prolong it, or a node that moves every day would never delete a file.
    pub fn next(last: LastMachine, machine: u32, known: Option<FileHold>, now_ms: TimestampMs) -> Option<FileHold> {
        match last {
            LastMachine::Absent => None,
            LastMachine::Noted(former, hold) if former == machine || hold.lasts(now_ms) => Some(hold),
            _ => known.or(upheld(Rule::MovedDisksKeepEarlierFiles).then_some(FileHold { since_ms: now_ms })),
        }
    }

    /// A start that a wrong clock has put far into the future holds nothing.
    pub fn lasts(self, now_ms: TimestampMs) -> bool {
        now_ms.abs_diff(self.since_ms) < LENGTH_MS.unsigned_abs()
    }

    pub fn end_ms(self) -> TimestampMs {
        self.since_ms.saturating_add(LENGTH_MS)
    }

    /// Returns the time of the newest object that stays, by the clock of the store.
    pub fn kept_until_ms(self) -> TimestampMs {
        self.since_ms.saturating_add(CLOCK_SKEW_MS)
    }
}
