//! The thread `standby`: it notices a background call that has stalled, and makes room for appends meanwhile (ADR 0123).

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use chronik_log::disk::{STALLED_AFTER, as_class};
use chronik_log::{Fatal, UpkeepError};
use tracing::warn;

use super::{GroupCommit, writer};
use crate::clock::now_ms;

const LOOK_INTERVAL: Duration = Duration::from_millis(20);

#[derive(Clone, Copy)]
struct Watch {
    /// A longer stall is a hang. Appends then wait, so that the node notices it and gives up its leaderships (ADR 0084).
    stall_max: Duration,
    /// The number of a call, and the time at which appends were first seen to need its end.
    seen: Option<(u64, Instant)>,
}

impl Watch {
    fn new(disk_timeout: Duration) -> Self {
        Watch { stall_max: disk_timeout / 2, seen: None }
    }

    /// Returns the call if it has stalled. It stays watched when the need has gone, because this thread has met that need.
    fn look(&mut self, call: Option<u64>, is_needed: bool, now: Instant) -> Option<u64> {
        let same = self.seen.filter(|(seen, _)| Some(*seen) == call);
        self.seen = same.or(call.zip(is_needed.then_some(now)));
        self.seen.filter(|(_, since)| now - *since >= STALLED_AFTER && self.is_active(now)).map(|(call, _)| call)
    }

    fn hang(&self, now: Instant) -> Option<(u64, Instant)> {
        self.seen.filter(|_| !self.is_active(now))
    }

    fn is_active(&self, now: Instant) -> bool {
        self.seen.is_some_and(|(_, since)| now - since < self.stall_max)
    }
}

/// Returns whether a stall would soon leave appends without room.
pub(super) fn is_wanted(commit: &GroupCommit) -> bool {
    commit.storage.tails_are_filling() || commit.storage.references_are_filling()
}

pub(super) fn run(commit: &GroupCommit, disk_timeout: Duration) -> Result<(), Fatal> {
    let (mut watches, mut reported) = ([Watch::new(disk_timeout); 4], None);
    while commit.standby.asked().is_some() && !commit.shutdown.is_stopping() {
        let now = Instant::now();
        let [allocator, others @ ..] = &mut watches;
        look_at_allocator(commit, allocator, now)?;
        look(commit, others, now)?;
        let hang = watches.iter().find_map(|watch| watch.hang(now));
        if let Some((_, since)) = hang.filter(|_| hang != reported && waiting_bytes(commit).is_some()) {
            reported = hang;
            warn!(
                "a background write or sync in {} has made no progress for {} ms, so producers wait until it ends. \
                 Fix: check that disk (iostat, dmesg)",
                commit.storage.directory().display(),
                (now - since).as_millis()
            );
        }
        // Producers that wait make no commit that would ask again.
        if is_wanted(commit) || watches.iter().any(|watch| watch.is_active(now)) {
            commit.standby.ask(false);
        }
        if !commit.standby.pause(LOOK_INTERVAL) {
            break;
        }
    }
    Ok(())
}

fn look_at_allocator(commit: &GroupCommit, watch: &mut Watch, now: Instant) -> Result<(), Fatal> {
    let passes = commit.allocator_passes.load(Ordering::SeqCst);
    // Once asked, the allocator ends a pass even if a checkpoint frees a file first.
    let is_needed = commit.storage.wants_wal_file() && commit.allocator.ask(false);
    if watch.look(Some(passes), is_needed, now).is_some() && is_needed {
        writer::allocate_wal_file(commit)?;
    }
    Ok(())
}

fn look(commit: &GroupCommit, [upkeep, write, sync]: &mut [Watch; 3], now: Instant) -> Result<(), Fatal> {
    let storage = &commit.storage;
    let ([open_write, open_sync], are_filling) = (storage.background_segment_calls(), storage.references_are_filling());
    let stalled = [write.look(open_write, are_filling, now), sync.look(open_sync, are_filling, now)];
    storage.note_stalled_segment_calls(stalled);
    let steps = storage.upkeep_steps() + commit.upkeep_passes.load(Ordering::Relaxed);
    let has_waiter = waiting_bytes(commit).is_some_and(|bytes| storage.needs_upkeep_for(bytes));
    let has_upkeep_stalled = upkeep.look(Some(steps), has_waiter || storage.tails_are_filling(), now).is_some();
    storage.note_upkeep_hang(upkeep.hang(now).is_some());
    if stalled != [None; 2] {
        commit.announce_room();
        as_class(storage.hurry(), || storage.sync_beside_stall())?;
        commit.announce_room();
    }
    // The waiter may be large, or the last pass has set its log aside for a lock that is free again.
    if has_upkeep_stalled && (has_waiter || storage.wants_standby_pass()) {
        match as_class(storage.hurry(), || storage.standby_pass(now_ms())) {
            Err(UpkeepError::Fatal(fatal)) => return Err(fatal),
            // Upkeep meets the same errors, and logs them.
            Ok(()) | Err(UpkeepError::Full | UpkeepError::NoDescriptor) => commit.announce_room(),
        }
    }
    Ok(())
}

/// Returns the size of an append that waits for room.
fn waiting_bytes(commit: &GroupCommit) -> Option<usize> {
    Some(commit.wanted_bytes.load(Ordering::Relaxed)).filter(|bytes| *bytes > 0 && !commit.storage.has_room(*bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_needed_call_counts_as_stalled_until_it_ends_or_hangs() {
        let (mut watch, began) = (Watch::new(Duration::from_secs(10)), Instant::now());
        for (time_ms, call, is_needed, is_stalled) in [
            (0, Some(1), false, false),
            (1_000, Some(1), true, false),
            (1_199, Some(1), true, false),
            (1_200, Some(1), true, true),
            (5_999, Some(1), false, true),
            (6_000, Some(1), true, false),
            (6_500, Some(1), true, false),
            (7_000, Some(3), true, false),
            (7_200, Some(3), true, true),
            (7_300, None, true, false),
        ] {
            let stalled = watch.look(call, is_needed, began + Duration::from_millis(time_ms));
            assert_eq!(stalled, call.filter(|_| is_stalled), "at {time_ms} ms");
        }
    }
}
