//! Keeps the [old copies](crate::partition::old_copies) of tiered replicas, and deletes those that are checked.

use chronik_controller::metadata::Metadata;
use chronik_runtime::stores::Store;
use chronik_state::ids::LogId;
use chronik_state::metadata::Image;
use tracing::error;

use super::ReplicaManager;
use super::behind::Wait;
use crate::partition::old_copies::Checked;

impl ReplicaManager {
    /// Returns whether a log that the node would delete has to wait for its check, and asks for that.
    pub(super) fn awaits_check(&self, image: &Image, old: &Store, id: LogId) -> bool {
        if self.needs_check(image, old, id) {
            self.partitions.old_copies.add((old.index, id));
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

    /// Returns whether the removal of this node has to wait, because the store has yet to show records of its logs.
    /// That also holds until the node knows of its removal, so that the metadata leader acts on no earlier report.
    pub fn awaits_checks(&self, image: &Image) -> bool {
        let is_leaving = image.broker(self.config.node_id).is_some_and(|node| node.is_leaving());
        let has_tiered =
            |store: &Store| store.storage.log_ids().into_iter().any(|id| self.needs_check(image, store, id));
        // The disk of such a copy may have stalled.
        let has_kept = !self.old_copies().is_empty();
        self.tier_cache.is_some() && (!is_leaving || has_kept || self.stores.online().any(|store| has_tiered(store)))
    }

    /// Returns the logs that are no replica any more, and stay until the store has shown their records.
    pub fn old_copies(&self) -> Vec<LogId> {
        self.partitions.old_copies.unchecked().into_iter().map(|(_, id)| id).collect()
    }

    /// Never returns.
    pub(super) async fn keep_deleting_old_copies(&self, metadata: &Metadata) {
        loop {
            self.partitions.old_copies.has_checked.notified().await;
            let _no_change = metadata.lock_raft().await;
            let image = metadata.image();
            self.delete_after_rereads(&image);
            for ((index, id), checked) in self.partitions.old_copies.take_due(|id| self.is_behind(id)) {
                let held =
                    image.partition(id.topic, id.partition).filter(|it| it.replicas.contains(&self.config.node_id));
                let store = self.stores.at(index);
                if checked == Checked::InOutage {
                    if held.is_none() {
                        self.cut_in_outage(&image, store, id);
                    }
                    continue;
                }
                let is_needed = held.is_some_and(|held| {
                    self.stores.directories.keeps(index, id) || self.keeps_old_copy(store, id, held)
                });
                if !is_needed {
                    store.needed_copies.lock().remove(&id);
                }
                if is_needed || store.is_offline() || self.stores.first().shutdown.has_failed() {
                    continue;
                }
                if let Err(error) = store.delete_log(id) {
                    error!(partition = %id, "the old copy of a tiered replica could not be deleted: {error}");
                }
            }
        }
    }

    /// Frees the space that the outage has taken. The mark keeps a returning replica from opening the log meanwhile.
    fn cut_in_outage(&self, image: &Image, store: &Store, id: LogId) {
        let (Some(log), Some(tiered)) = (store.storage.log(id), image.tier().log(id)) else { return };
        let end_offset = tiered.end_in_outage(log.log_start_offset()..log.log_end_offset());
        if let Some(end_offset) = end_offset.filter(|_| self.behind.is_allowed() && !store.is_offline()) {
            self.behind.mark(id, store.index, Wait::Cut(end_offset));
        }
    }
}
