//! Retention and compaction wait for the table of a topic, but not for ever.

use crate::ids::{Offset, TimestampMs};
use crate::rule::{Rule, upheld};

/// The longest time for which a replica keeps a record only because the table lacks it.
pub const HOLD_MS: i64 = 24 * 3_600_000;

/// The wait of one replica. It is not stored: the time while a node is down must not count.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Hold {
    /// The last stable offset at `since_ms`.
    awaited_offset: Offset,
    since_ms: TimestampMs,
}

impl Hold {
    /// Returns the offset from which records have to stay. `table_offset` is the first one that the table lacks.
    pub fn limit(
        &mut self,
        table_offset: Offset,
        stable_offset: Offset,
        is_disk_filling: bool,
        now_ms: TimestampMs,
    ) -> Offset {
        if table_offset >= self.awaited_offset {
            let awaited_offset = if table_offset < stable_offset { stable_offset } else { 0 };
            *self = Hold { awaited_offset, since_ms: now_ms };
        }
        let waits = !is_disk_filling && now_ms.saturating_sub(self.since_ms) < HOLD_MS;
        if waits && upheld(Rule::RetentionWaitsForTables) { table_offset } else { Offset::MAX }
    }
}
