//! The state of the disk, as the disk watch finds it.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use crate::messages::Relief;

/// Tells whether this node's disk hangs, and whether other nodes lead its partitions because of that.
#[derive(Default)]
pub struct DiskState {
    pub hangs: AtomicBool,
    /// For how long the disk has not answered.
    pub silent_ms: AtomicU64,
    /// Others lead since this entry of the metadata log; 0 if they do not. Until it is applied here this node does not know what it leads.
    pub(crate) relieved_at: AtomicU64,
    /// This node still leads partitions that no other replica can lead.
    pub(crate) keeps: AtomicBool,
}

impl DiskState {
    /// Returns whether the disk hangs. The node then does not count as alive.
    pub fn hangs(&self) -> bool {
        self.hangs.load(Ordering::Acquire)
    }

    /// For how long the disk has not answered, if it hangs.
    pub fn silent_ms(&self) -> Option<u64> {
        self.hangs().then(|| self.silent_ms.load(Ordering::Relaxed))
    }

    /// Returns whether the node refuses connections: other nodes lead all its partitions while the disk hangs, or
    /// `applied_index` has not reached that change yet.
    pub fn refuses_clients(&self, applied_index: u64) -> bool {
        let relieved_at = self.relieved_at.load(Ordering::Acquire);
        relieved_at > 0
            && match self.hangs() {
                true => !self.keeps.load(Ordering::Relaxed),
                false => applied_index < relieved_at,
            }
    }

    pub(crate) fn relieved(&self, relief: &Relief) {
        self.keeps.store(relief.kept > 0, Ordering::Relaxed);
        self.relieved_at.store(relief.applied_index.max(1), Ordering::Release);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_are_let_in_again_once_the_node_knows_what_was_decided() {
        let disk = DiskState::default();
        assert!(!disk.refuses_clients(0));
        disk.hangs.store(true, Ordering::Release);
        assert!(!disk.refuses_clients(0), "nobody else leads yet");
        disk.relieved(&Relief { kept: 2, applied_index: 70 });
        assert!(!disk.refuses_clients(60), "it leads what only it has");
        disk.relieved(&Relief { kept: 0, applied_index: 80 });
        assert!(disk.refuses_clients(90));
        disk.hangs.store(false, Ordering::Release);
        assert!(disk.refuses_clients(79));
        assert!(!disk.refuses_clients(80));
    }
}
