//! Counts the bytes of replicas that catch up against the free space, so that their appends need no call to the disk (ADR 0125).

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use chronik_state::stores::CatchUp;

use crate::partition::shared::Shared;

/// Upkeep looks at the free space again when replicas have caught up by this part of a file of the write-ahead log.
const CHECKED_SHARE: u64 = 8;

/// The appends of such replicas, and the result of the last look.
pub(crate) struct CatchUpSpace {
    /// Since the start.
    appended_bytes: AtomicU64,
    /// The same when the last look began.
    checked_bytes: AtomicU64,
    /// The value of [`Shared::taken_bytes`] at which the disk has no space left.
    taken_bytes_max: AtomicU64,
    /// The largest append that such a replica was offered since the start, if a file of the write-ahead log is smaller.
    oversized_bytes: AtomicU64,
    /// The last look has found fewer inodes than a replica that moves needs.
    lacks_inodes: AtomicBool,
    pub(crate) is_check_wanted: AtomicBool,
}

impl Default for CatchUpSpace {
    /// A disk that does not report its space sets no limit.
    fn default() -> Self {
        CatchUpSpace {
            appended_bytes: 0.into(),
            checked_bytes: 0.into(),
            taken_bytes_max: u64::MAX.into(),
            oversized_bytes: 0.into(),
            lacks_inodes: false.into(),
            is_check_wanted: false.into(),
        }
    }
}

/// The counts before a look at the free space.
pub(crate) struct SpaceCheck {
    taken_bytes: u64,
    /// The appended bytes that the segments have yet to take.
    unwritten_bytes: u64,
}

impl Shared {
    pub(crate) fn count_catch_up(&self, bytes: u64) {
        self.catch_up_space.appended_bytes.fetch_add(bytes, Ordering::Relaxed);
        self.wal.note_short_space(self.is_nearly_full());
    }

    /// A record takes space in its segment. The write-ahead log takes whole files, and can take two for few records.
    fn taken_bytes(&self) -> u64 {
        self.catch_up_space.appended_bytes.load(Ordering::Relaxed) + self.wal.allocated_bytes()
    }

    /// Returns the space that is left once the counted records are in their segments.
    fn left_bytes(&self) -> u64 {
        self.catch_up_space.taken_bytes_max.load(Ordering::Relaxed).saturating_sub(self.taken_bytes())
    }

    pub(crate) fn expect_catch_up(&self, bytes: u64) {
        if bytes > self.options.wal_file_bytes {
            self.catch_up_space.oversized_bytes.fetch_max(bytes, Ordering::Relaxed);
        }
    }

    fn floor_bytes(&self, catch_up: CatchUp) -> u64 {
        let oversized_bytes = self.catch_up_space.oversized_bytes.load(Ordering::Relaxed);
        catch_up.floor_bytes(self.options.disk_reserve_bytes, self.options.wal_file_bytes, oversized_bytes)
    }

    pub(crate) fn lacks_catch_up_space(&self, catch_up: CatchUp) -> bool {
        let is_refused = match catch_up {
            CatchUp::Needed => self.is_scarce(),
            CatchUp::Spare | CatchUp::Ending => {
                self.is_full() || self.catch_up_space.lacks_inodes.load(Ordering::Relaxed)
            }
        };
        is_refused || self.left_bytes() <= self.floor_bytes(catch_up)
    }

    /// Returns whether the write-ahead log may take a file before an append needs it. That leaves the reserve whole.
    pub(crate) fn has_space_for_spare(&self) -> bool {
        let (reserve_bytes, file_bytes) = (self.options.disk_reserve_bytes, self.options.wal_file_bytes);
        let beyond_reserve_bytes =
            self.left_bytes().saturating_sub(reserve_bytes).min(self.free_bytes.load(Ordering::Relaxed));
        // An append does not wait for the zeros of a file, and takes another.
        let files = 1 + u64::from(self.wal.is_running_out());
        // With a smaller reserve, only a failed attempt shows that the disk is full.
        reserve_bytes < file_bytes || beyond_reserve_bytes >= files * file_bytes
    }

    /// Returns whether the disk of the segments or that of the write-ahead log has no more than the margin of a catch-up.
    pub(crate) fn is_nearly_full(&self) -> bool {
        let free_bytes = self.free_bytes.load(Ordering::Relaxed).saturating_add(self.options.disk_reserve_bytes);
        free_bytes.min(self.left_bytes()) <= self.floor_bytes(CatchUp::Spare)
    }

    pub(crate) fn wants_space_check(&self) -> bool {
        let CatchUpSpace { appended_bytes, checked_bytes, is_check_wanted, .. } = &self.catch_up_space;
        let since_bytes = appended_bytes.load(Ordering::Relaxed).saturating_sub(checked_bytes.load(Ordering::Relaxed));
        is_check_wanted.load(Ordering::Relaxed) || since_bytes > self.options.wal_file_bytes / CHECKED_SHARE
    }

    /// The result of the last look holds until this one has ended. Bytes that are taken meanwhile may count twice.
    pub(crate) fn begin_space_check(&self) -> SpaceCheck {
        let space = &self.catch_up_space;
        space.is_check_wanted.store(false, Ordering::Relaxed);
        space.checked_bytes.store(space.appended_bytes.load(Ordering::Relaxed), Ordering::Relaxed);
        self.space_counts()
    }

    /// The same for a look that does not replace the next one of upkeep.
    pub(crate) fn space_counts(&self) -> SpaceCheck {
        let taken_bytes = self.taken_bytes();
        let unwritten_bytes = self.tail_bytes.load(Ordering::Relaxed) + self.references.unwritten_bytes();
        SpaceCheck { taken_bytes, unwritten_bytes }
    }

    pub(crate) fn note_catch_up_space(&self, check: &SpaceCheck, usable_bytes: u64, has_inodes: bool) {
        self.catch_up_space.lacks_inodes.store(!has_inodes, Ordering::Relaxed);
        let max = check.taken_bytes.saturating_add(usable_bytes.saturating_sub(check.unwritten_bytes));
        self.catch_up_space.taken_bytes_max.store(max, Ordering::Relaxed);
    }
}
