//! Looks at the free space, which decides the appends that a store refuses.

use std::sync::atomic::Ordering;

use chronik_state::stores::CatchUp;

use super::Storage;
use crate::mutation::Mutation;

/// With fewer free inodes the disk counts as full. They are left for the files of acknowledged records, and for a start.
const RESERVE_INODES: u64 = 32;

impl Storage {
    /// Looks whether both disks have room, and refuses or takes appends accordingly.
    pub(super) fn check_space(&self) {
        let shared = &self.shared;
        let check = shared.begin_space_check();
        let wal_space = || self.wal_disk_space().filter(|_| !shared.options.lacks(Mutation::WalSpaceUnchecked));
        let note_filling = |space: &chronik_disk::DiskSpace| {
            let wanted = shared.options.disk_reserve_bytes.saturating_mul(2).max(space.total_bytes / 20);
            shared.filling.store(space.usable_bytes < wanted, Ordering::Relaxed);
            shared.note_catch_up_space(&check, space.usable_bytes, has_inodes_for_move(space));
        };
        let spaces = || self.disk_space().ok().inspect(note_filling).into_iter().chain(wal_space());
        let look = || {
            spaces().fold((u64::MAX, false), |(free, lacks_inodes), space| {
                let is_short = space.usable_inodes.is_some_and(|count| count < RESERVE_INODES);
                (free.min(space.usable_bytes), lacks_inodes || is_short)
            })
        };
        let reserve = shared.options.disk_reserve_bytes;
        let (mut free, mut lacks_inodes) = look();
        if (free < reserve || lacks_inodes) && shared.removed.any() {
            shared.removed.release_all();
            (free, lacks_inodes) = look();
        }
        shared.free_bytes.store(free.saturating_sub(reserve), Ordering::Relaxed);
        shared.full.store(free < reserve || lacks_inodes, Ordering::Relaxed);
        shared.scarce.store(free < reserve / 2, Ordering::Relaxed);
        shared.wal.note_short_space(shared.is_nearly_full());
    }

    /// Looks at the space for replicas that have caught up since the last look. They can outrun upkeep by many files.
    pub(super) fn check_catch_up_space(&self) {
        let (shared, counts) = (&self.shared, self.shared.space_counts());
        if shared.wants_space_check()
            && let Ok(space) = self.disk_space()
        {
            shared.note_catch_up_space(&counts, space.usable_bytes, has_inodes_for_move(&space));
        }
    }

    /// Returns whether upkeep would refuse appends if it found this `space`. It looks only when it has work.
    pub fn is_too_little(&self, space: &chronik_disk::DiskSpace) -> bool {
        space.usable_bytes < self.shared.options.disk_reserve_bytes
            || space.usable_inodes.is_some_and(|count| count < RESERVE_INODES)
    }

    /// Returns whether a replica may move to a disk with this `space`: its next files leave the reserve of inodes, and the disk of the
    /// write-ahead log is not full.
    pub fn takes_moves(&self, space: &chronik_disk::DiskSpace) -> bool {
        has_inodes_for_move(space) && !self.wal_disk_space().is_some_and(|space| self.is_too_little(&space))
    }

    /// Whether half of what is kept free is taken, too. The rest is for what a node has to write to go on and to start again, and for what
    /// makes room; whoever else may append when the disk is full does not now. Takes no lock.
    pub fn is_scarce(&self) -> bool {
        self.shared.is_scarce()
    }

    /// Returns whether a replica that catches up would endanger the reserve. Takes no lock.
    pub fn lacks_catch_up_space(&self) -> bool {
        self.shared.lacks_catch_up_space(CatchUp::Spare)
    }

    /// Makes a look at the free space [due](Storage::pressure). An idle store does not look by itself.
    pub fn ask_for_space_check(&self) {
        self.shared.catch_up_space.is_check_wanted.store(true, Ordering::Relaxed);
    }
}

pub(super) fn has_inodes_for_move(space: &chronik_disk::DiskSpace) -> bool {
    space.usable_inodes.is_none_or(|count| count >= 2 * RESERVE_INODES)
}
