//! Keeps the [old copies](crate::partition::old_copies) of tiered replicas, and deletes those that are checked.

use chronik_controller::metadata::Metadata;
use chronik_runtime::stores::Store;
use chronik_state::ids::LogId;
use chronik_state::metadata::Image;
use tracing::error;

use super::ReplicaManager;
use crate::partition::old_copies::KeptUntil;

impl ReplicaManager {
    /// Returns whether a log that the node would delete has to wait for its check, and asks for that.
    pub(super) fn awaits_check(&self, image: &Image, old: &Store, id: LogId) -> bool {
        if self.needs_check(image, old, id) {
            self.partitions.old_copies.add((old.index, id), KeptUntil::Found);
        }
        self.partitions.old_copies.contains((old.index, id))
    }

    /// Returns whether a log that is no replica has tiered records which this node has nowhere else.
    pub(super) fn needs_check(&self, image: &Image, old: &Store, id: LogId) -> bool {
        let (Some(log), Some(tiered)) = (old.storage.log(id), image.tier().log(id)) else { return false };
        let present =
            self.store_of(id).filter(|store| store.index != old.index).and_then(|store| store.storage.log(id));
        let offsets = log.log_start_offset()..log.log_end_offset();
        self.tier_cache.is_some() && tiered.needs_check(offsets, present.map(|log| log.log_start_offset()))
    }

    /// Never returns.
    pub(super) async fn keep_deleting_old_copies(&self, metadata: &Metadata) {
        loop {
            self.partitions.old_copies.has_checked.notified().await;
            let _no_change = metadata.lock_raft().await;
            let image = metadata.image();
            for (index, id) in self.partitions.old_copies.take_due() {
                let held =
                    image.partition(id.topic, id.partition).filter(|it| it.replicas.contains(&self.config.node_id));
                let store = self.stores.at(index);
                let is_needed = held.is_some_and(|held| {
                    self.stores.directories.keeps(index, id) || self.keeps_old_copy(store, id, held)
                });
                if !is_needed {
                    store.needed_copies.lock().remove(&id);
                }
                if !is_needed
                    && !store.is_offline()
                    && !self.stores.first().shutdown.has_failed()
                    && let Err(error) = store.storage.delete(id)
                {
                    error!(partition = %id, "the old copy of a tiered replica could not be deleted: {error}");
                }
            }
        }
    }
}
