//! Notes the machine of this node on its disk, and applies the [`FileHold`] that follows a move.

use std::path::Path;

use chronik_runtime::blocking::on_another_thread;
use chronik_runtime::clock::now_ms;
use chronik_runtime::config::tables::TablesPlace;
use chronik_state::ids::TimestampMs;
use chronik_state::table::{FileHold, LastMachine};
use chronik_tier::{Object, read_local, replace_local};
use parking_lot::Mutex;
use tracing::warn;
use twox_hash::XxHash32;

use crate::context::Context;
use crate::error::Trouble;

/// In the data directory: the hash of the host name and the device, and the start of the last hold.
const MACHINE_FILE: &str = "table-machine";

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
pub(crate) fn hold(context: &Context) -> Option<FileHold> {
    context.hold_since_ms.get().map(|since_ms| FileHold { since_ms })
}

/// Fails if one of the objects has to stay.
pub(crate) fn check_deletion(context: &Context, objects: &[Object]) -> Result<(), Trouble> {
    if objects.iter().any(|object| is_kept(hold(context), object)) {
        return Err(Trouble::Wait(format!("the files stay for now: {}", explanation(context))));
    }
    Ok(())
}

/// Returns whether an object may have been written before the hold began.
pub(crate) fn is_kept(hold: Option<FileHold>, object: &Object) -> bool {
    hold.is_some_and(|hold| object.modified_ms <= hold.kept_until_ms())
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
fn note(
    data_dir: &Path,
    machine: u32,
    known: Option<FileHold>,
    now_ms: TimestampMs,
) -> std::io::Result<Option<FileHold>> {
    static WRITING: Mutex<()> = Mutex::new(());
    let _writing = WRITING.lock();
    let stored = read_local(data_dir, MACHINE_FILE)?;
    let last = match parse(&String::from_utf8_lossy(&stored)) {
        Some((former, hold)) => LastMachine::Noted(former, hold),
        None if stored.is_empty() => LastMachine::Absent,
        None => LastMachine::Unreadable,
    };
    let hold = FileHold::next(last, machine, known, now_ms);
    let line = format!("{machine:08x} {}\n", hold.map_or(0, |hold| hold.since_ms));
    if line.as_bytes() != stored.as_slice() {
        // On a full disk, `known` keeps the start of the hold.
        let _ = replace_local(data_dir, MACHINE_FILE, line.as_bytes());
    }
    Ok(hold.filter(|hold| hold.lasts(now_ms)))
}

fn parse(line: &str) -> Option<(u32, FileHold)> {
    let (machine, since_ms) = line.trim_end().split_once(' ')?;
    Some((u32::from_str_radix(machine, 16).ok()?, FileHold { since_ms: since_ms.parse().ok()? }))
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOLD_MS: i64 = 24 * 3_600_000;

    #[test]
    fn another_machine_begins_a_hold_that_outlasts_restarts_and_ends() {
        let data_dir = tempfile::tempdir().unwrap();
        let start = |machine: u32, now_ms: i64| note(data_dir.path(), machine, None, now_ms).unwrap();
        let moved_ms = 10 * HOLD_MS;
        assert_eq!([start(1, moved_ms - 2), start(1, moved_ms - 1)], [None; 2]);
        let hold = Some(FileHold { since_ms: moved_ms });
        assert_eq!([start(2, moved_ms), start(2, moved_ms + 1), start(3, moved_ms + 2)], [hold; 3]);
        assert_eq!(start(3, moved_ms + HOLD_MS), None);
        assert_eq!(start(4, 2 * moved_ms), Some(FileHold { since_ms: 2 * moved_ms }));
        std::fs::remove_file(data_dir.path().join(MACHINE_FILE)).unwrap();
        assert_eq!(start(4, 2 * moved_ms), None);
    }
}
