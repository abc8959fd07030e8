//! Opens, configures and removes this node's replicas as the metadata says, and gives each its role.

use std::collections::BTreeMap;
use std::sync::Arc;

use chronik_controller::metadata::LoadError;
use chronik_runtime::config::Config;
use chronik_runtime::live::LiveConfig;
use chronik_runtime::stores::{StoreIndex, Stores};
use chronik_runtime::turn::Turns;
use chronik_state::ids::{LeaderEpoch, LogId, TopicId};
use chronik_state::metadata::configs::TopicSettings;
use chronik_state::metadata::offline::ReplicaChange;
use chronik_state::metadata::record::{ConfigResource, ConfigResourceKind, NO_LEADER, Record};
use chronik_state::metadata::{self as state, Image, Topic, topic_name};
use chronik_state::partition::leader::AgreedPartition;
use chronik_state::stores::{OnlineStore, Step};
use chronik_state::tier::TierRecord;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tracing::{error, info, warn};

use self::behind::{Behind, Wait, Waited};
use crate::partition::append::log_config;
use crate::partition::deferred::{Pace, RoleWait};
use crate::partition::registry::PartitionRegistry;
use crate::partition::{Assignment, Partition};
use crate::replication::Replication;
use crate::tier_cache::{TierCache, Tiered};

mod behind;
mod old_copies;
mod stores;
#[cfg(test)]
mod tests;

/// Keeps this node's replicas as the metadata says, as the part of Kafka's `ReplicaManager` that applies a metadata delta does.
pub struct ReplicaManager {
    config: Arc<Config>,
    live: Arc<LiveConfig>,
    stores: Arc<Stores>,
    partitions: Arc<PartitionRegistry>,
    replication: Arc<Replication>,
    /// `None` on a node without an object store.
    tier_cache: Option<Arc<TierCache>>,
    /// The requests for replicas that are assigned to this node and closed.
    changes: Mutex<BTreeMap<LogId, ReplicaChange>>,
    has_changes: Notify,
    /// The closed replicas whose role a call to a disk still holds.
    unretired: Mutex<Vec<Arc<Partition>>>,
    behind: Behind,
}

/// Is called after a replica of an internal topic has got its role, and after any replica was retired. Coordinators load and
/// unload their state with it.
pub(crate) type RoleListener<'a> = &'a dyn Fn(LogId);

impl ReplicaManager {
    /// Creates the manager, which holds no replica before [`ReplicaManager::load`].
    pub fn new(
        config: Arc<Config>,
        live: Arc<LiveConfig>,
        stores: Arc<Stores>,
        partitions: Arc<PartitionRegistry>,
        replication: Arc<Replication>,
        tier_cache: Option<Arc<TierCache>>,
    ) -> Self {
        ReplicaManager {
            config,
            live,
            stores,
            partitions,
            replication,
            tier_cache,
            changes: Mutex::default(),
            has_changes: Notify::new(),
            unretired: Mutex::default(),
            behind: Behind::default(),
        }
    }

    /// Gives replication the brokers and the throttle of `image`. It precedes [`ReplicaManager::load`].
    pub fn load_brokers(&self, image: &Image) {
        self.replication.on_brokers(self.config.node_id, image);
        self.replication.on_configs(&self.config, image);
    }

    /// Opens every replica that `image` assigns to this node, each in its role, and deletes all others.
    pub fn load(&self, image: &Image, on_role: RoleListener<'_>) -> Result<(), LoadError> {
        let is_held = |id: &LogId| {
            image
                .partition(id.topic, id.partition)
                .is_some_and(|partition| partition.replicas.contains(&self.config.node_id))
        };
        self.partitions
            .ids()
            .iter()
            .filter(|id| !is_held(id))
            .for_each(|id| self.remove_partition(*id, Some(image), on_role));
        // Only now: what has a role here would meet a log that is gone. Also of partitions that were moved away while this node was down.
        let online = self.load_stores(image, is_held)?;
        for topic in image.topics() {
            let settings = Arc::new(self.topic_settings(image, topic));
            for (index, partition) in topic.partitions.iter() {
                if partition.replicas.contains(&self.config.node_id) {
                    let id = LogId { topic: topic.id, partition: *index };
                    // Held already, where a snapshot took the place of what was known: its settings may be others now.
                    self.partitions
                        .partition(id)
                        .into_iter()
                        .for_each(|held| self.reconfigure(image, &held, &settings));
                    self.update(image, id, partition, &settings, &online, Waited::default())?;
                    if topic_name::is_internal(&topic.name) {
                        on_role(id);
                    }
                }
            }
        }
        self.behind.note_loaded();
        Ok(())
    }

    /// Applies `records`, which lead to `image`, to the replicas.
    pub async fn apply(
        &self,
        image: &Image,
        records: &[Record],
        turns: &mut Turns,
        on_role: RoleListener<'_>,
    ) -> Result<(), LoadError> {
        let mut settings = LastSettings::default();
        let online = self.place(image, records)?;
        for record in records {
            self.replica_changed(image, record, &mut settings, &online, on_role)?;
            turns.step().await;
        }
        Ok(())
    }

    /// Gives every replica the current settings of its topic.
    pub fn configure_all(&self, image: &Image) {
        image.topics().for_each(|topic| self.configure_topic(image, &topic.name));
    }

    fn replica_changed(
        &self,
        image: &Image,
        record: &Record,
        last: &mut LastSettings,
        online: &[OnlineStore],
        on_role: RoleListener<'_>,
    ) -> Result<(), LoadError> {
        let (topic_id, index) = match record {
            Record::Partition(record) => (record.topic_id, record.partition),
            Record::PartitionChange(record) => (record.topic_id, record.partition),
            Record::Config(record) => {
                self.configure(image, &record.resource);
                return Ok(());
            }
            Record::Tier(record) => {
                self.tier_changed(image, record);
                return Ok(());
            }
            Record::FeatureLevel(_) => {
                self.replication.update_peers(self.config.node_id, image);
                return Ok(());
            }
            Record::Rebalance(_) => {
                self.replication.on_configs(&self.config, image);
                return Ok(());
            }
            Record::Broker(_) | Record::UnregisterBroker(_) | Record::Succession(_) => {
                self.replication.on_configs(&self.config, image);
                self.replication.on_brokers(self.config.node_id, image);
                return Ok(());
            }
            _ => return Ok(()),
        };
        let Some((topic, partition)) = image.topic_by_id(topic_id).zip(image.partition(topic_id, index)) else {
            // Created and removed in one decision.
            return Ok(());
        };
        if partition.replicas.contains(&self.config.node_id) {
            let settings = last.of(topic, || self.topic_settings(image, topic));
            let id = LogId { topic: topic_id, partition: index };
            self.update(image, id, partition, settings, online, Waited::default())?;
            if topic_name::is_internal(&topic.name) {
                on_role(id);
            }
        } else {
            if self.partitions.partition(LogId { topic: topic_id, partition: index }).is_some() {
                info!(topic = %topic.name, partition = index, "replica removed from this node: the partition was reassigned");
            }
            self.remove_partition(LogId { topic: topic_id, partition: index }, Some(image), on_role);
        }
        Ok(())
    }

    fn tier_changed(&self, image: &Image, record: &TierRecord) {
        let update = |id| {
            self.partitions
                .partition(id)
                .into_iter()
                .for_each(|held| held.set_tiered(Tiered::of(self.tier_cache.as_ref(), image, id)))
        };
        match *record {
            TierRecord::Segment { log, .. } | TierRecord::Start { log, .. } => update(log),
            TierRecord::Topic { topic, .. } => {
                let partitions = image.topic_by_id(topic).into_iter().flat_map(|topic| topic.partitions.iter());
                partitions.for_each(|(index, _)| update(LogId { topic, partition: *index }));
            }
            TierRecord::Root(_) => {}
        }
    }

    /// Opens or closes a replica as its store and the metadata demand, and gives an open one its role.
    fn update(
        &self,
        image: &Image,
        id: LogId,
        partition: &state::Partition,
        settings: &Arc<TopicSettings>,
        online: &[OnlineStore],
        waited: Waited,
    ) -> Result<(), LoadError> {
        match self.stores.directories.step(id, partition, self.config.node_id, online) {
            Step::Open(store) => {
                self.changes.lock().remove(&id);
                if self.is_behind(id) && self.partitions.partition(id).is_none() {
                    // Its earlier log may still be in use, or wait for its deletion.
                    return Ok(());
                }
                self.partitions.old_copies.remove((store, id));
                self.delete_spares(image, id, partition, store);
                if let Some(held) = self.open(id, store, settings, waited)? {
                    self.assign(image, &held, partition, settings, waited);
                }
                if self.partitions.rereads.is_wanted(id) {
                    self.partitions.verifications.wake();
                }
                Ok(())
            }
            Step::Closed(change) => {
                self.close(id);
                self.request(image, id, change)
            }
        }
    }

    /// Returns `None` if the store has just failed, which [`ReplicaManager::load`] follows up, or if the replica is behind.
    fn open(
        &self,
        id: LogId,
        index: StoreIndex,
        settings: &Arc<TopicSettings>,
        waited: Waited,
    ) -> Result<Option<Arc<Partition>>, LoadError> {
        if let Some(held) = self.partitions.partition(id) {
            return Ok(Some(held));
        }
        let store = self.stores.at(index);
        if self.behind.is_allowed() && !waited.for_files && store.storage.is_deleting(id) {
            self.behind.mark(id, index, Wait::Files);
            return Ok(None);
        }
        let log = stores::survive(store, store.storage.create(id, log_config(settings)))?;
        let held = log.map(|log| Partition::open(id, index, log, Arc::clone(settings)));
        Ok(held.inspect(|held| self.partitions.insert(Arc::clone(held))))
    }

    /// Ends the role of a replica, and keeps its log. Returns whether it was open.
    fn close(&self, id: LogId) -> bool {
        let Some(partition) = self.partitions.remove(id) else { return false };
        self.replication.remove(id);
        self.retire(partition);
        true
    }

    fn retire(&self, partition: Arc<Partition>) {
        let is_online = !self.stores.at(partition.store).is_offline();
        if is_online && self.behind.is_allowed() {
            if !partition.try_retire() {
                self.behind.mark_closed(partition);
            }
        } else if is_online || !partition.is_stuck() {
            partition.retire();
        } else {
            self.unretired.lock().push(partition);
        }
    }

    /// Takes the role that the metadata says, or goes on in it by what is agreed now.
    fn assign(
        &self,
        image: &Image,
        held: &Arc<Partition>,
        partition: &state::Partition,
        settings: &Arc<TopicSettings>,
        waited: Waited,
    ) {
        let id = held.id;
        if partition.replicas.len() > 1 {
            self.replication.add(held);
        }
        let broker_id = self.config.node_id;
        // What it led itself before it began to follow: nobody leads it until the new leader is heard of.
        let leader = if self.config.follows() && partition.leader == broker_id { NO_LEADER } else { partition.leader };
        // Before the role, which depends on it.
        held.set_tiered(Tiered::of(self.tier_cache.as_ref(), image, id));
        let was_replicated = held.is_replicated();
        // A configured leader is chosen by an operator, who gives up the records that it lacks.
        let notes_losses = image.is_level_6() && self.config.cluster.is_some();
        let assignment = Assignment {
            broker_id,
            broker_epoch: image.broker(broker_id).map_or(-1, |broker| broker.epoch),
            leader,
            agreed: AgreedPartition::of(partition, image),
            unclean_epoch: if notes_losses { partition.unclean_epoch } else { LeaderEpoch::MAX },
            cut: image.links().partition(id).cut,
            queue: self.replication.queue(),
        };
        let pace = if self.behind.is_allowed() { Pace::Defers(waited.preparation) } else { Pace::Blocks };
        match held.assign_at(assignment, pace) {
            Some(RoleWait::Step) => self.behind.mark(id, held.store, Wait::Step(Arc::clone(held))),
            Some(RoleWait::Preparation(work)) => self.behind.mark(id, held.store, Wait::Preparation(work)),
            None => {}
        }
        // Below the minimum, producers wait for the new replica.
        let is_throttled =
            || image.move_origin(id).is_some() && partition.counted_in_sync() >= partition.required_in_sync();
        held.set_move(partition.moving.clone());
        self.partitions.verifications.set_wanted(id, partition.is_verified_by(broker_id));
        held.set_catch_up(chronik_state::stores::CatchUp::of(partition, broker_id).filter(|_| !self.config.follows()));
        held.set_throttled_move(partition.moving.clone().filter(|_| is_throttled()));
        if held.is_replicated() && !was_replicated {
            // How long a follower may lag is known only now.
            held.configure(Arc::clone(settings));
        }
    }

    /// What a broker's configs say holds for every topic that does not say otherwise.
    fn configure(&self, image: &Image, resource: &ConfigResource) {
        match resource.kind {
            ConfigResourceKind::Topic => self.configure_topic(image, &resource.name),
            ConfigResourceKind::Broker => {
                self.replication.on_configs(&self.config, image);
                image.topics().for_each(|topic| self.configure_topic(image, &topic.name));
            }
            // Read from the image with each request.
            ConfigResourceKind::ClientMetrics | ConfigResourceKind::Group | ConfigResourceKind::Team => {}
        }
    }

    fn configure_topic(&self, image: &Image, name: &str) {
        let Some(topic) = image.topic(name) else { return };
        let settings = Arc::new(self.topic_settings(image, topic));
        for index in topic.partitions.iter().map(|(index, _)| *index) {
            if let Some(partition) = self.partitions.partition(LogId { topic: topic.id, partition: index }) {
                self.reconfigure(image, &partition, &settings);
            }
        }
    }

    /// A mirror or restored topic that opens gets its new leader epoch first: a producer's record in the old one would count as copied.
    fn reconfigure(&self, image: &Image, held: &Arc<Partition>, settings: &Arc<TopicSettings>) {
        if self.stores.at(held.store).is_offline() {
            return;
        }
        let opens = (held.settings().mirror_link.is_some() && settings.mirror_link.is_none())
            || (held.settings().is_restoring && !settings.is_restoring);
        let agreed = image.partition(held.id.topic, held.id.partition);
        if let Some(agreed) = agreed.filter(|_| opens) {
            if !agreed.replicas.contains(&self.config.node_id) {
                return;
            }
            self.assign(image, held, agreed, settings, Waited::default());
        }
        held.configure(Arc::clone(settings));
    }

    /// Removes this node's replicas of a deleted topic.
    pub async fn remove_topic(&self, topic: &Topic, turns: &mut Turns, on_role: RoleListener<'_>) {
        for (index, _) in topic.partitions.iter() {
            self.remove_partition(LogId { topic: topic.id, partition: *index }, None, on_role);
            turns.step().await;
        }
    }

    /// This node holds no replica of the partition any more. A deleted topic needs no `image`.
    fn remove_partition(&self, id: LogId, image: Option<&Image>, on_role: RoleListener<'_>) {
        if self.close(id) {
            on_role(id);
        }
        self.changes.lock().remove(&id);
        self.stores.directories.forget(id);
        self.delete_logs(id, image, Waited::default());
    }

    /// Deletes the logs of a removed replica, or leaves that to its task if it is behind or needs a sync first.
    /// A log with tiered records becomes an old copy.
    fn delete_logs(&self, id: LogId, image: Option<&Image>, waited: Waited) {
        if self.behind.note_removal(id) {
            return;
        }
        for store in self.stores.online().filter(|store| !self.partitions.old_copies.contains((store.index, id))) {
            let Some(log) = store.storage.log(id) else { continue };
            let lsn = log.last_lsn();
            let is_tiered = image.is_some_and(|image| self.needs_check(image, store, id));
            // The partition may return to that log, and a replica that opens takes all its records for durable.
            if is_tiered && (log.is_durable_at(lsn) || waited.synced == Some(store.index)) {
                self.partitions.old_copies.add((store.index, id));
            } else if self.behind.is_allowed() && !waited.for_sync && (is_tiered || log.needs_segments_before(lsn)) {
                self.behind.mark(id, store.index, Wait::Sync(lsn));
                self.behind.note_removal(id);
            } else if let Err(error) = store.delete_log(id) {
                error!(partition = %id, "the files of a removed replica could not be deleted: {error}");
            } else if is_tiered {
                warn!(partition = %id, "the node deletes a removed replica without looking for its records in the store: the disk does not sync its log");
            }
        }
    }

    /// What holds for a topic: its own configs, then the brokers' dynamic ones, then the node's, then the defaults.
    fn topic_settings(&self, image: &Image, topic: &Topic) -> TopicSettings {
        let mut settings =
            TopicSettings::resolve(&topic.configs, self.live.load().layers(image, &self.config.node_id.to_string()));
        // A power cut must not keep a transaction's records on one disk, and lose the coordinators' on another.
        settings.syncs_each |= topic_name::is_internal(&topic.name) && !self.stores.others().is_empty();
        settings
    }
}

/// The settings of the topic that was asked for last: all partitions of a new topic share them.
#[derive(Default)]
struct LastSettings(Option<(TopicId, Arc<TopicSettings>)>);

impl LastSettings {
    fn of(&mut self, topic: &Topic, resolve: impl FnOnce() -> TopicSettings) -> &Arc<TopicSettings> {
        if self.0.as_ref().is_none_or(|(id, _)| *id != topic.id) {
            self.0 = Some((topic.id, Arc::new(resolve())));
        }
        &self.0.as_ref().expect("just set").1
    }
}
