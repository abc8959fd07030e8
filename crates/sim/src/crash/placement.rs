//! Where a seed has its write-ahead log, and the faults that only two disks have.

use std::path::PathBuf;

use crate::disk::{Device, Faults};
use crate::random::Random;

/// The share of seeds that set `wal_dir` in some of their lives.
const SEEDS_PERCENT: u64 = 35;
/// The values of `wal_dir`: unset, two on the second disk, and one beside the data directory.
const DIRECTORIES: [Option<&str>; 5] =
    [None, Some("/second/wal"), Some("/second/wal"), Some("/second/other/wal"), Some("/beside/wal")];
/// A start that moves the log takes about so many operations at most.
const MOVE_OPERATIONS: u64 = 70;

/// Has its own random numbers, so that the other seeds run as they would without it.
pub(super) struct Placement {
    random: Random,
    is_active: bool,
}

impl Placement {
    pub(super) fn new(seed: u64, two_disks: Option<bool>) -> Self {
        let mut random = Random::new(!seed);
        Placement { is_active: two_disks.unwrap_or(random.chance(SEEDS_PERCENT)), random }
    }

    /// Sets, changes or removes `wal_dir`, with this chance.
    pub(super) fn reconfigure(&mut self, wal_directory: &mut Option<PathBuf>, percent: u64) {
        if self.chance(percent) {
            *wal_directory = self.random.pick(&DIRECTORIES).map(PathBuf::from);
        }
    }

    /// Returns the fault of a further interrupted start, which can come at any step of a move. After a failed sync the
    /// process ends, and its unsynced changes stay in the page cache.
    pub(super) fn start_fault(&mut self, operations: u64) -> Option<Faults> {
        let at = Some(operations + 1 + self.random.below(MOVE_OPERATIONS));
        self.chance(55).then(|| match self.random.below(10) {
            0..5 => Faults { cut_at: at, ..Faults::default() },
            5..8 => Faults { fail_sync_at: at, ..Faults::default() },
            8 => Faults { capacity: Some(self.random.below(300_000)), ..Faults::default() },
            _ => Faults { second_capacity: Some(self.random.below(300_000)), ..Faults::default() },
        })
    }

    /// Gives a limit of space to the first disk, to the second, or to both.
    pub(super) fn spread_capacity(&mut self, faults: &mut Faults) {
        if faults.capacity.is_some() && self.chance(66) {
            faults.second_capacity = Some(40_000 + self.random.below(200_000));
            faults.capacity = faults.capacity.filter(|_| self.random.chance(50));
        }
    }

    /// Returns the disk, if any, that keeps its unsynced writes at a power cut.
    pub(super) fn surviving_device(&mut self) -> Option<Device> {
        self.chance(50).then(|| *self.random.pick(&[Device::First, Device::Second]))
    }

    /// Never true for a seed without `wal_dir`.
    fn chance(&mut self, percent: u64) -> bool {
        self.is_active && self.random.chance(percent)
    }
}
