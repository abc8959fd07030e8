//! Keeps the files that the tables had when this node's disk appeared on another machine (ADR 0108).
//!
//! The clone of a stopped node has the last beat, and so passes for a restart. But a start under another host name or on
//! another device may be such a clone, and for a day deletes no file that its original could still refer to.

use std::path::Path;

use chronik_runtime::blocking::on_another_thread;
use chronik_runtime::clock::now_ms;
use chronik_runtime::config::tables::TablesPlace;
use chronik_state::ids::TimestampMs;
use chronik_tier::{Object, read_local, replace_local};
use parking_lot::Mutex;
use tracing::warn;
use twox_hash::XxHash32;

use crate::context::Context;
use crate::error::Trouble;

/// In the data directory: the hash of the host name and the device, and the start of the last hold.
const MACHINE_FILE: &str = "table-machine";
const HOLD_MS: i64 = 24 * 3_600_000;
/// The clock of the store may be so far ahead of the node's.
const CLOCK_SKEW_MS: i64 = 300_000;

/// The time in which inherited files stay.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Hold {
    since_ms: TimestampMs,
}

/// Updates the hold of the node. Call it before a deletion.
pub(crate) async fn refresh(context: &Context) -> Result<(), Trouble> {
    let known = hold(context);
    if context.config().place == TablesPlace::DataDirectory || (context.has_noted_machine.get() && known.is_none()) {
        return Ok(());
    }
    let (path, now_ms) = (context.tables.handles.config.data_dir.clone(), now_ms());
    let machine = XxHash32::oneshot(0, context.tables.handles.machine.as_bytes());
    let noted = on_another_thread(move || note(&path, machine, known, now_ms));
    let found = noted.await.map_err(|error| Trouble::Wait(format!("the data directory cannot be read: {error}")))?;
    context.has_noted_machine.set(true);
    if context.hold_since_ms.replace(found.map(|hold| hold.since_ms)).is_none() && found.is_some() {
        warn!("the earlier files of the tables stay for now: {}", explanation(context));
    }
    Ok(())
}

/// Returns the hold as of the last [`refresh`].
pub(crate) fn hold(context: &Context) -> Option<Hold> {
    context.hold_since_ms.get().map(|since_ms| Hold { since_ms })
}

/// Fails if one of the objects has to stay.
pub(crate) fn check_deletion(context: &Context, objects: &[Object]) -> Result<(), Trouble> {
    if objects.iter().any(|object| is_kept(hold(context), object)) {
        return Err(Trouble::Wait(format!("the files stay for now: {}", explanation(context))));
    }
    Ok(())
}

/// Returns whether an object may have been written before the hold began.
pub(crate) fn is_kept(hold: Option<Hold>, object: &Object) -> bool {
    hold.is_some_and(|hold| object.modified_ms <= hold.kept_until_ms())
}

impl Hold {
    pub(crate) fn end_ms(self) -> TimestampMs {
        self.since_ms.saturating_add(HOLD_MS)
    }

    /// Returns the time of the newest object that stays, by the clock of the store.
    pub(crate) fn kept_until_ms(self) -> TimestampMs {
        self.since_ms.saturating_add(CLOCK_SKEW_MS)
    }

    /// A start that a wrong clock has put far into the future holds nothing.
    fn lasts(self, now_ms: TimestampMs) -> bool {
        now_ms.abs_diff(self.since_ms) < HOLD_MS.unsigned_abs()
    }
}

fn explanation(context: &Context) -> String {
    let config = &context.tables.handles.config;
    format!(
        "node {} has started under another host name or on another device, so its disk may be a clone. If it is, \
         give this cluster another `tables.url`. Deletions go on a day after that start, or once you have deleted {}",
        config.node_id,
        config.data_dir.join(MACHINE_FILE).display()
    )
}

/// Stores the present machine, and returns the hold. It blocks.
///
/// A move during a hold does not prolong it, or a node that moves every day would never delete a file.
fn note(data_dir: &Path, machine: u32, known: Option<Hold>, now_ms: TimestampMs) -> std::io::Result<Option<Hold>> {
    static WRITING: Mutex<()> = Mutex::new(());
    let _writing = WRITING.lock();
    let stored = read_local(data_dir, MACHINE_FILE)?;
    let hold = match parse(&String::from_utf8_lossy(&stored)) {
        None if stored.is_empty() => None,
        Some((former, hold)) if former == machine || hold.lasts(now_ms) => Some(hold),
        _ => known.or(Some(Hold { since_ms: now_ms })),
    };
    let line = format!("{machine:08x} {}\n", hold.map_or(0, |hold| hold.since_ms));
    if line.as_bytes() != stored.as_slice() {
        // On a full disk, `known` keeps the start of the hold.
        let _ = replace_local(data_dir, MACHINE_FILE, line.as_bytes());
    }
    Ok(hold.filter(|hold| hold.lasts(now_ms)))
}

fn parse(line: &str) -> Option<(u32, Hold)> {
    let (machine, since_ms) = line.trim_end().split_once(' ')?;
    Some((u32::from_str_radix(machine, 16).ok()?, Hold { since_ms: since_ms.parse().ok()? }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_machine_begins_a_hold_that_outlasts_restarts_and_ends() {
        let data_dir = tempfile::tempdir().unwrap();
        let start = |machine: u32, now_ms: i64| note(data_dir.path(), machine, None, now_ms).unwrap();
        let moved_ms = 10 * HOLD_MS;
        assert_eq!([start(1, moved_ms - 2), start(1, moved_ms - 1)], [None; 2]);
        let hold = Some(Hold { since_ms: moved_ms });
        assert_eq!([start(2, moved_ms), start(2, moved_ms + 1), start(3, moved_ms + 2)], [hold; 3]);
        assert_eq!(start(3, moved_ms + HOLD_MS), None);
        assert_eq!(start(4, 2 * moved_ms), Some(Hold { since_ms: 2 * moved_ms }));
        std::fs::remove_file(data_dir.path().join(MACHINE_FILE)).unwrap();
        assert_eq!(start(4, 2 * moved_ms), None);
    }
}
