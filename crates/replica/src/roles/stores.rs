//! Gives replicas their stores, and collects the requests for those whose store is offline (`chronik_state::stores`).

use std::sync::Arc;

use chronik_controller::metadata::{LoadError, Metadata};
use chronik_runtime::clock::now_ms;
use chronik_runtime::reactor::Reactor;
use chronik_runtime::stores::{FIRST_STORE, Store, StoreIndex};
use chronik_state::ids::LogId;
use chronik_state::metadata::offline::ReplicaChange;
use chronik_state::metadata::record::{Record, Room};
use chronik_state::metadata::{Image, Partition};
use chronik_state::stores::{OnlineStore, Step, may_return};
use tokio::time::{Duration, sleep};
use tracing::{error, warn};

use super::behind::Waited;
use super::{ReplicaManager, RoleListener};
use crate::partition::old_copies::held_copy;

/// The requests in one heartbeat or decision.
const CHANGES_MAX: usize = 5_000;
/// Between two decisions of a single node, so that a refused one is not repeated at once.
const PAUSE: Duration = Duration::from_millis(50);
/// An operator creates this file in an old copy whose records are not needed.
const GIVEN_UP_FILE: &str = "accept-data-loss";

impl ReplicaManager {
    /// Returns the next requests for the metadata leader, failures first. Each stays until its partition changes.
    pub fn changes(&self) -> Vec<ReplicaChange> {
        let mut changes = Vec::from_iter(self.changes.lock().values().copied());
        changes.sort_by_key(|change| !change.event.takes_offline());
        changes.truncate(CHANGES_MAX);
        changes
    }

    /// Commits these requests on a single node, which sends no heartbeats.
    pub async fn commit_changes_alone(&self, metadata: &Metadata, reactor: &Reactor) {
        while !self.stores.first().shutdown.is_stopping() {
            let (changes, own, epoch) = (self.changes(), self.config.node_id, metadata.broker_epoch());
            // No other node could take the replicas of a full one.
            let room = Some(self.stores.room()).filter(|room| *room >= Room::NoDisk).unwrap_or_default();
            if !self.config.follows() && metadata.image().lacks_room_report(own, room) {
                let _ = metadata.submit(reactor, |controller| controller.note_room(own, epoch, room)).await;
                sleep(PAUSE).await;
            } else if changes.is_empty() {
                let mut stopping = self.stores.first().shutdown.stopping();
                tokio::select! {
                    () = self.has_changes.notified() => {}
                    _ = stopping.wait_for(|stopping| *stopping) => {}
                }
            } else {
                // After an error the requests are still there.
                let _ = metadata.submit(reactor, |controller| controller.change_replicas(own, epoch, &changes)).await;
                sleep(PAUSE).await;
            }
        }
    }

    /// Returns whether a stalled store, whose disk answers again, may be used. Call it until it may, while no change of the
    /// metadata is under way.
    pub fn prepare_return(&self, store: &Store) -> bool {
        if self.behind.has_closed_in(store.index) {
            return false;
        }
        let mut unretired = self.unretired.lock();
        while let Some(at) = unretired.iter().position(|partition| partition.store == store.index) {
            if unretired[at].is_stuck() {
                return false;
            }
            unretired.swap_remove(at).retire();
        }
        // A replica that opens takes all its records for durable.
        may_return(&self.changes()) && store.commit.ask_for_full_sync()
    }

    /// Keeps new replicas out of the directories in `cordoned.log.dirs`.
    pub fn cordon(&self, paths: &[String]) {
        for path in self.stores.directories.cordon(paths) {
            warn!("cordoned.log.dirs has {path:?}, which is no directory of this node. Fix: write it as in data_dirs");
        }
        // The room of the node may have changed.
        self.has_changes.notify_one();
    }

    /// Closes a replica that is to change its store, or lets it return. No change of the metadata may be under way.
    /// The log of the closed replica may change for as long as [`ReplicaManager::is_behind`] is true.
    pub fn set_switching(
        &self,
        image: &Image,
        id: LogId,
        is_switching: bool,
        on_role: RoleListener<'_>,
    ) -> Result<(), LoadError> {
        self.stores.directories.set_switching(is_switching.then_some(id));
        let held = image.partition(id.topic, id.partition).filter(|held| held.replicas.contains(&self.config.node_id));
        let Some((topic, partition)) = image.topic_by_id(id.topic).zip(held) else { return Ok(()) };
        let settings = Arc::new(self.topic_settings(image, topic));
        self.update(image, id, partition, &settings, &self.online(image), Waited::default())?;
        on_role(id);
        Ok(())
    }

    /// Deletes the old copies of a replica in the store `kept` once its rebuild or its move counts.
    pub(super) fn delete_spares(&self, image: &Image, id: LogId, partition: &Partition, kept: StoreIndex) {
        let others = self.stores.online().filter(|store| store.index != kept);
        for store in others.filter(|store| store.storage.log(id).is_some()) {
            if !self.keeps_old_copy(store, id, partition)
                && !self.awaits_check(image, store, id)
                && let Err(error) = store.delete_log(id)
            {
                error!(partition = %id, "the old copy of a rebuilt or moved replica could not be deleted: {error}");
            }
        }
    }

    /// Returns whether a replica still needs its copy in another store.
    pub(super) fn keeps_old_copy(&self, old: &Store, id: LogId, partition: &Partition) -> bool {
        self.stores.directories.keeps_spare(old.index, partition, self.config.node_id)
            || self.needs_old_copy(old, id, partition)
            || self.partitions.rereads.is_wanted(id)
    }

    /// Returns the store of a replica, if it is online.
    pub(super) fn store_of(&self, id: LogId) -> Option<&Arc<Store>> {
        self.stores.online().find(|store| self.stores.directories.keeps(store.index, id))
    }

    /// See [`chronik_state::stores::HeldCopy::may_exceed`]. It also holds for a replica out of sync, because the other nodes may be lost next.
    fn needs_old_copy(&self, old: &Store, id: LogId, partition: &Partition) -> bool {
        let present = self.store_of(id).map(|store| held_copy(store, id, partition));
        let mut held = held_copy(old, id, partition);
        // Only right after a move is damage in one segment of both the same damage.
        held.damaged.retain(|_| !self.partitions.rereads.was_asked(id));
        let is_needed = held.may_exceed(present.as_ref());
        if is_needed {
            old.needed_copies.lock().insert(id);
        } else if !self.partitions.old_copies.contains((old.index, id)) {
            old.needed_copies.lock().remove(&id);
        }
        is_needed
    }

    /// As [`Self::needs_old_copy`], for a start. No reader has met the damage of the present copy yet, so the old one
    /// stays until a repair thread has read that.
    fn start_needs_old_copy(&self, old: &Store, id: LogId, partition: &Partition) -> bool {
        if is_given_up(old, id) {
            return false;
        }
        if let Some(log) = self.store_of(id).and_then(|store| store.storage.log(id)) {
            // It notes a file that cannot be opened as damaged.
            let _ = log.inspect_files(now_ms());
        }
        self.partitions.rereads.ask(id);
        self.warn_if_needed(old, id, partition) || self.partitions.rereads.is_wanted(id)
    }

    /// Deletes the old copies of the replicas that a repair thread has read. No change of the metadata may be under way.
    pub(super) fn delete_after_rereads(&self, image: &Image) {
        let own = self.config.node_id;
        for id in self.partitions.rereads.take_read() {
            // A replica that is closed for a move has a second log, which is no old copy. Its next opening decides.
            let held = image.partition(id.topic, id.partition).zip(self.partitions.partition(id));
            let Some((partition, open)) = held else { continue };
            if self.stores.directories.step(id, partition, own, &self.online(image)) == Step::Open(open.store) {
                self.delete_spares(image, id, partition, open.store);
                let others = self.stores.online().filter(|old| old.index != open.store);
                for old in others.filter(|old| old.storage.log(id).is_some()) {
                    self.warn_if_needed(old, id, partition);
                }
            }
        }
    }

    /// As [`Self::needs_old_copy`], with a warning.
    fn warn_if_needed(&self, old: &Store, id: LogId, partition: &Partition) -> bool {
        let is_needed = self.needs_old_copy(old, id, partition);
        if let Some(log) = old.storage.log(id).filter(|_| is_needed) {
            warn!(
                partition = %id,
                "the old copy of a moved or rebuilt replica stays in {}, because the present copy is offline or damaged, \
                 or lacks some of its records. To give them up, create the file {GIVEN_UP_FILE} there, and restart the \
                 node. See docs/operate/disks.md",
                log.directory().display()
            );
        }
        is_needed
    }

    /// Deletes the logs that a whole `image` leaves over, and places its replicas. Returns the stores that it has used.
    pub(super) fn load_stores(
        &self,
        image: &Image,
        is_held: impl Fn(&LogId) -> bool,
    ) -> Result<Vec<OnlineStore>, LoadError> {
        let (directories, own, online) = (&self.stores.directories, self.config.node_id, self.online(image));
        self.changes.lock().clear();
        // The room of the node may have changed.
        self.has_changes.notify_one();
        let is_open = |id| self.partitions.partition(id).is_some_and(|open| !self.stores.at(open.store).is_offline());
        directories.adopt(image, own, &online, &is_open)?;
        for store in self.stores.online() {
            let is_spare = |id: LogId| {
                image.partition(id.topic, id.partition).is_some_and(|held| {
                    directories.keeps_spare(store.index, held, own) || self.start_needs_old_copy(store, id, held)
                })
            };
            let keeps =
                |id| id == LogId::METADATA || is_held(&id) && (directories.keeps(store.index, id) || is_spare(id));
            let awaits_check = |id| !is_given_up(store, id) && self.awaits_check(image, store, id);
            // The task of a replica that is behind deletes its logs.
            survive(store, store.storage.retain(|id| keeps(id) || self.is_behind(id) || awaits_check(id)))?;
        }
        if directories.has_ledger() {
            directories.place(image, own, &Vec::from_iter(image.partitions().map(|(log, _)| log)), &online)?;
        }
        Ok(online)
    }

    /// Places the replicas that `records` concern, with one write. Returns the stores that it has used.
    pub(super) fn place(&self, image: &Image, records: &[Record]) -> Result<Vec<OnlineStore>, LoadError> {
        let log = |record: &Record| match record {
            Record::Partition(record) => Some(LogId { topic: record.topic_id, partition: record.partition }),
            Record::PartitionChange(record) => Some(LogId { topic: record.topic_id, partition: record.partition }),
            _ => None,
        };
        let (logs, online) = (Vec::from_iter(records.iter().filter_map(log)), self.online(image));
        self.stores.directories.place(image, self.config.node_id, &logs, &online)?;
        Ok(online)
    }

    /// Notes the request for a closed replica. Fails if the metadata could not learn of it, so that the node stops.
    pub(super) fn request(&self, image: &Image, id: LogId, change: Option<ReplicaChange>) -> Result<(), LoadError> {
        if !image.is_level_11() || self.config.follows() || !self.config.followers().is_empty() {
            return Err(LoadError::OfflineDisk);
        }
        match change {
            Some(change) => self.changes.lock().insert(id, change),
            None => self.changes.lock().remove(&id),
        };
        self.has_changes.notify_one();
        Ok(())
    }

    /// Returns the online stores, after it has given them the formats of `image`. The metadata does that for the first.
    pub(super) fn online(&self, image: &Image) -> Vec<OnlineStore> {
        for store in self.stores.online().skip(1) {
            store.storage.allow_references(image.allows_references());
            store.storage.allow_producer_changes(image.is_level_11());
        }
        let mut online = self.stores.directories.online(|index| self.stores.at(index).is_offline());
        // A disk that hangs takes no records either.
        online.iter_mut().for_each(|store| store.is_full |= self.stores.at(store.index).hangs());
        online
    }
}

fn is_given_up(old: &Store, id: LogId) -> bool {
    old.storage.log(id).is_some_and(|log| log.directory().join(GIVEN_UP_FILE).exists())
}

/// Takes a further store offline after an error, and returns `None`. An error of the first store is the node's.
pub(super) fn survive<T>(store: &Store, result: Result<T, impl Into<LoadError>>) -> Result<Option<T>, LoadError> {
    match result.map_err(Into::into) {
        Err(error) if store.index != FIRST_STORE => {
            store.shutdown.fail(&error);
            Ok(None)
        }
        result => result.map(Some),
    }
}
