//! The replicas that the node reads once more before it deletes an old copy of them. The copy may have the records that have
//! gone bad since the move or the rebuild.

use std::collections::BTreeMap;

use chronik_state::ids::LogId;
use parking_lot::Mutex;

/// Passes the work from the roles to the repair threads, and back.
#[derive(Default)]
pub(crate) struct Rereads(Mutex<BTreeMap<LogId, Progress>>);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Progress {
    Wanted,
    /// The node has yet to decide on the old copies.
    Read,
    Decided,
}

impl Rereads {
    /// Asks for the read, unless this run of the node has done that before.
    pub(crate) fn ask(&self, id: LogId) {
        self.0.lock().entry(id).or_insert(Progress::Wanted);
    }

    pub(crate) fn was_asked(&self, id: LogId) -> bool {
        self.0.lock().contains_key(&id)
    }

    /// Has the node decide again, after a repair. Returns whether that is due.
    pub(crate) fn remind(&self, id: LogId) -> bool {
        let mut all = self.0.lock();
        all.get_mut(&id)
            .filter(|progress| **progress == Progress::Decided)
            .map(|progress| *progress = Progress::Read)
            .is_some()
    }

    pub(crate) fn is_wanted(&self, id: LogId) -> bool {
        self.0.lock().get(&id) == Some(&Progress::Wanted)
    }

    pub(crate) fn wanted(&self) -> Vec<LogId> {
        self.0.lock().iter().filter(|(_, progress)| **progress == Progress::Wanted).map(|(id, _)| *id).collect()
    }

    /// Notes that the store knows all damage of the replica.
    pub(crate) fn end(&self, id: LogId) {
        self.0.lock().insert(id, Progress::Read);
    }

    /// Returns each replica that was read once.
    pub(crate) fn take_read(&self) -> Vec<LogId> {
        let mut all = self.0.lock();
        let read = Vec::from_iter(all.iter().filter(|(_, progress)| **progress == Progress::Read).map(|(id, _)| *id));
        all.extend(read.iter().map(|id| (*id, Progress::Decided)));
        read
    }
}
