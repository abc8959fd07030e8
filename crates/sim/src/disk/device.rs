//! The two devices of a simulated machine. They share the power and the count of operations, and nothing else.

use std::io;
use std::path::Path;

use super::{Node, Platters, apply_names};

/// The mount point of [`Device::Second`].
pub const SECOND_MOUNT: &str = "/second";

/// A device with a file system of its own.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Device {
    /// Holds all paths that the other does not.
    #[default]
    First,
    /// Holds the paths below [`SECOND_MOUNT`].
    Second,
}

impl Device {
    pub(super) fn of(path: &Path) -> Self {
        if path.starts_with(SECOND_MOUNT) { Device::Second } else { Device::First }
    }

    /// Refuses a rename from one device to the other.
    pub(super) fn check_same(from: &Path, to: &Path) -> io::Result<()> {
        if Device::of(from) == Device::of(to) { Ok(()) } else { Err(io::ErrorKind::CrossesDevices.into()) }
    }
}

impl Platters {
    pub(super) fn capacity(&self, device: Device) -> Option<u64> {
        match device {
            Device::First => self.faults.capacity,
            Device::Second => self.faults.second_capacity,
        }
    }

    /// Returns none for a device without a limit.
    pub(super) fn free_bytes(&self, device: Device) -> Option<u64> {
        self.capacity(device).map(|capacity| capacity.saturating_sub(self.used_bytes(device)))
    }

    pub(super) fn used_bytes(&self, device: Device) -> u64 {
        let files = self.names.values().filter_map(|node| match node {
            Node::File(number) => Some(&self.files[*number]),
            Node::Directory => None,
        });
        files.filter(|file| file.device == device).map(|file| file.taken() as u64).sum()
    }

    /// Makes all pending changes of one device durable.
    pub(super) fn write_back(&mut self, device: Device) {
        self.files.iter_mut().filter(|file| file.device == device).for_each(|file| file.settle());
        for change in self.pending_names.extract_if(.., |change| Device::of(&change[0].0) == device) {
            apply_names(&mut self.durable_names, &change);
        }
    }
}
