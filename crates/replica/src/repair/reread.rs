//! Reads the replicas of one store whose [old copies wait](crate::partition::rereads) for that.

use std::collections::BTreeMap;
use std::time::Instant;

use chronik_log::Place;
use chronik_state::ids::LogId;
use tracing::debug;

use super::verify::read_next;
use super::{RepairHandles, TURN};

/// The segments that are left of each replica, as for [`read_next`].
#[derive(Default)]
pub(super) struct Rereader(BTreeMap<LogId, Option<Vec<Place>>>);

impl Rereader {
    pub(super) fn is_idle(&self) -> bool {
        self.0.is_empty()
    }

    /// Reads for a short while. Returns whether there is more to read at once.
    pub(super) fn step(&mut self, handles: &RepairHandles) -> bool {
        let (partitions, began) = (&handles.partitions, Instant::now());
        let is_here = |id: &LogId| partitions.partition(*id).is_some_and(|held| held.store == handles.store);
        let wanted = partitions.rereads.wanted().into_iter().filter(is_here);
        self.0 = wanted.map(|id| (id, self.0.remove(&id).flatten())).collect();
        for (id, places) in &mut self.0 {
            while let Some(log) = handles.storage.log(*id) {
                if began.elapsed() >= TURN {
                    return true;
                }
                if let Err(error) = read_next(places, handles, &log) {
                    debug!(partition = %id, "the old copy stays, because the replica cannot be verified: {error}");
                    break;
                }
                if places.as_ref().is_some_and(Vec::is_empty) {
                    partitions.rereads.end(*id);
                    partitions.old_copies.has_checked.notify_one();
                    break;
                }
            }
        }
        false
    }
}
