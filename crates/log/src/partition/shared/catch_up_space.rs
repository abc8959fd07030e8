//! Counts the bytes of replicas that catch up against the free space, so that their appends need no call to the disk (ADR 0125).

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use chronik_state::stores::CatchUp;

use crate::partition::shared::Shared;

/// Upkeep looks at the free space again when replicas have caught up by this part of a file of the write-ahead log.
const CHECKED_SHARE: u64 = 8;
/// A record may take space in that log and in its segment.
const COPIES: u64 = 2;

/// The result of the last look, and the appends since.
pub(crate) struct CatchUpSpace {
    /// Without the bytes that were appended by then, and had no place in a segment yet.
    free_bytes: AtomicU64,
    appended_bytes: AtomicU64,
    pub(crate) is_check_wanted: AtomicBool,
}

impl Default for CatchUpSpace {
    /// A disk that does not report its space sets no limit.
    fn default() -> Self {
        CatchUpSpace { free_bytes: u64::MAX.into(), appended_bytes: 0.into(), is_check_wanted: false.into() }
    }
}

impl Shared {
    pub(crate) fn count_catch_up(&self, bytes: u64) {
        self.catch_up_space.appended_bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    pub(crate) fn lacks_catch_up_space(&self, catch_up: CatchUp) -> bool {
        let CatchUpSpace { free_bytes, appended_bytes, .. } = &self.catch_up_space;
        let taken_bytes = COPIES * appended_bytes.load(Ordering::Relaxed);
        let floor_bytes = catch_up.floor_bytes(self.options.disk_reserve_bytes, self.options.wal_file_bytes);
        let is_refused = if catch_up == CatchUp::Needed { self.is_scarce() } else { self.is_full() };
        is_refused || free_bytes.load(Ordering::Relaxed).saturating_sub(taken_bytes) <= floor_bytes
    }

    pub(crate) fn wants_space_check(&self) -> bool {
        let CatchUpSpace { appended_bytes, is_check_wanted, .. } = &self.catch_up_space;
        is_check_wanted.load(Ordering::Relaxed)
            || appended_bytes.load(Ordering::Relaxed) > self.options.wal_file_bytes / CHECKED_SHARE
    }

    /// Starts the count again. Returns the appended bytes that the segments have yet to take.
    pub(crate) fn begin_space_check(&self) -> u64 {
        let space = &self.catch_up_space;
        space.is_check_wanted.store(false, Ordering::Relaxed);
        // The result of the last look holds until this one has ended.
        let counted = COPIES * space.appended_bytes.swap(0, Ordering::Relaxed);
        space.free_bytes.store(space.free_bytes.load(Ordering::Relaxed).saturating_sub(counted), Ordering::Relaxed);
        self.tail_bytes.load(Ordering::Relaxed) + self.references.unwritten_bytes()
    }

    pub(crate) fn note_catch_up_space(&self, free_bytes: u64) {
        self.catch_up_space.free_bytes.store(free_bytes, Ordering::Relaxed);
    }
}
