//! Finds the replicas that do not catch up, because their disk is nearly full.

use chronik_runtime::stores::Store;
use chronik_state::metadata::Image;
use chronik_state::stores::CatchUp;

use super::Partition;
use super::registry::PartitionRegistry;

impl Partition {
    pub(crate) fn set_catch_up(&self, catch_up: Option<CatchUp>) {
        if let Some(link) = self.link.get() {
            *link.catch_up.lock() = catch_up;
        }
    }

    /// Returns `None` unless the metadata has this follower outside the in-sync set.
    pub(super) fn catch_up(&self) -> Option<CatchUp> {
        self.link.get().and_then(|link| *link.catch_up.lock())
    }

    /// Returns whether the replica does not catch up, because its disk is nearly full.
    pub fn is_paused(&self) -> bool {
        self.pauses_at(false)
    }

    /// The same for one frame. `is_last` if that has all committed records which the replica lacks.
    pub(super) fn pauses_at(&self, is_last: bool) -> bool {
        self.catch_up().is_some_and(|it| self.log.lacks_catch_up_space(if is_last { it.ending() } else { it }))
    }
}

impl PartitionRegistry {
    /// Returns the number of paused replicas in a store, and the name of one.
    pub fn paused_in(&self, store: &Store, image: &Image) -> Option<(usize, String)> {
        let mut logs = store.storage.lacks_catch_up_space().then(|| store.storage.log_ids())?;
        logs.retain(|id| self.partition(*id).is_some_and(|held| held.store == store.index && held.is_paused()));
        let first = logs.iter().min()?;
        Some((logs.len(), format!("{}-{}", image.topic_by_id(first.topic)?.name, first.partition)))
    }
}
