//! The space for further replicas on the disks of one node. A replica spans no disks.

use alloc::vec::Vec;

/// The bytes that each disk may still take.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FreeDisks(Vec<u64>);

impl FreeDisks {
    /// A node that reports no disk counts as having space.
    pub fn new(free_bytes: &[u64]) -> Self {
        FreeDisks(if free_bytes.is_empty() { Vec::from([u64::MAX]) } else { free_bytes.to_vec() })
    }

    /// Returns the space of the emptiest disk.
    pub fn replica_bytes_max(&self) -> u64 {
        self.0.iter().copied().max().unwrap_or(0)
    }

    /// Returns whether one disk has more space than a replica of this size needs.
    pub fn fits(&self, bytes: u64) -> bool {
        self.replica_bytes_max() > bytes
    }

    /// Puts a replica on the emptiest disk, whether it fits or not, and returns that disk.
    pub fn take(&mut self, bytes: u64) -> usize {
        let disk = (0..self.0.len()).max_by_key(|disk| self.0[*disk]).unwrap_or(0);
        self.0[disk] = self.0[disk].saturating_sub(bytes);
        disk
    }

    pub(super) fn give_back(&mut self, disk: usize, bytes: u64) {
        self.0[disk] += bytes;
    }
}
