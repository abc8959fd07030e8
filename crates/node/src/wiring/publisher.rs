//! Applies committed metadata to the replicas, coordinators, quotas and ACLs, in a fixed order.

use std::pin::pin;
use std::sync::Arc;

use chronik_controller::metadata::{LoadError, Metadata, MetadataPublisher};
use chronik_coordinator::lifecycle::CoordinatorLifecycle;
use chronik_kafka::authorizer::Authorizer;
use chronik_kafka::quota::QuotaManager;
use chronik_replica::cleaner::LogCleaner;
use chronik_replica::roles::ReplicaManager;
use chronik_runtime::config::Config;
use chronik_runtime::dynamic::DynamicBrokerConfig;
use chronik_runtime::ids::format_id;
use chronik_runtime::live::LiveConfig;
use chronik_runtime::shutdown::Shutdown;
use chronik_runtime::stores::{Store, Stores};
use chronik_runtime::task::catch_panic;
use chronik_runtime::turn::Turns;
use chronik_state::ids::LogId;
use chronik_state::metadata::Image;
use chronik_state::metadata::record::{ConfigResourceKind, Record};
use futures_util::future::LocalBoxFuture;
use tracing::info;

/// The parts that follow the metadata.
pub(crate) struct Publisher {
    pub(crate) config: Arc<Config>,
    pub(crate) live: Arc<LiveConfig>,
    pub(crate) dynamic: Arc<DynamicBrokerConfig>,
    pub(crate) metadata: Arc<Metadata>,
    pub(crate) replicas: Arc<ReplicaManager>,
    pub(crate) cleaner: Arc<LogCleaner>,
    pub(crate) coordinators: Arc<CoordinatorLifecycle>,
    pub(crate) authorizer: Arc<Authorizer>,
    pub(crate) quotas: Arc<QuotaManager>,
}

impl Publisher {
    /// Takes over the defaults of topics from a changed configuration file, while no change of the metadata is under way.
    pub(crate) async fn reconfigure(&self, config: &Config) {
        let _no_change = self.metadata.lock_raft().await;
        if self.live.replace(config) {
            self.replicas.configure_all(&self.metadata.image());
            self.cleaner.on_metadata_change();
        }
    }

    /// Closes the replicas of the stores that have gone offline, while no change of the metadata is under way.
    pub(crate) async fn on_offline_store(&self) -> Result<(), LoadError> {
        // The status shows the disk already, and a topic that an operator creates next must not be placed on it.
        self.metadata.hurry_heartbeat();
        let _no_change = self.metadata.lock_raft().await;
        self.load_replicas()
    }

    /// Brings a stalled store online, if its replicas allow that by now. Returns whether it has.
    pub(crate) async fn on_answering_store(&self, stores: &Stores, store: &Store) -> Result<bool, LoadError> {
        let _no_change = self.metadata.lock_raft().await;
        if !self.replicas.prepare_return(store) {
            return Ok(false);
        }
        stores.directories.note_return(store.index);
        store.set_stall(None);
        self.metadata.hurry_heartbeat();
        self.load_replicas().map(|()| true)
    }

    /// See [`ReplicaManager::keep_catching_up`]. A panic fails the node.
    pub(crate) async fn keep_catching_up(self: Arc<Self>, shutdown: Arc<Shutdown>) {
        let on_role = |id: LogId| {
            self.coordinators.on_role(id);
            self.cleaner.on_metadata_change();
        };
        if let Err(why) = catch_panic(pin!(self.replicas.keep_catching_up(&self.metadata, &on_role))).await {
            shutdown.fail(&format_args!("the task that gives replicas their roles panicked; this is a bug: {why}"));
        }
    }

    /// See [`ReplicaManager::set_switching`]. The caller holds the lock of the Raft member.
    pub(crate) fn set_switching(&self, id: LogId, is_switching: bool) -> Result<(), LoadError> {
        self.replicas.set_switching(&self.metadata.image(), id, is_switching, &|id| self.coordinators.on_role(id))?;
        // The partition lacks the replica, perhaps its leader, until the metadata has both requests.
        self.metadata.hurry_heartbeat();
        Ok(())
    }

    fn load_replicas(&self) -> Result<(), LoadError> {
        // A member has no replica before its first image, and an empty image would delete all logs.
        if self.config.cluster.is_some() && !self.metadata.is_current() {
            return Ok(());
        }
        self.replicas.load(&self.metadata.image(), &|id| self.coordinators.on_role(id))
    }

    fn apply_broker_configs(&self, image: &Image) {
        self.dynamic.replace(self.live.load().layers(image, &self.config.node_id.to_string()));
        self.replicas.cordon(&self.dynamic.load().cordoned_directories);
    }
}

impl MetadataPublisher for Publisher {
    fn before_delta<'a>(
        &'a self,
        image: &'a Image,
        records: &'a [Record],
        turns: &'a mut Turns,
    ) -> LocalBoxFuture<'a, Result<(), LoadError>> {
        Box::pin(async move {
            self.replicas.apply(image, records, turns, &|id| self.coordinators.on_role(id)).await?;
            self.quotas.on_records(image, records);
            self.authorizer.follow_stored_acls(image);
            if records.iter().any(is_broker_config) {
                self.apply_broker_configs(image);
            }
            Ok(())
        })
    }

    fn after_delta<'a>(
        &'a self,
        before: &'a Image,
        records: &'a [Record],
        turns: &'a mut Turns,
    ) -> LocalBoxFuture<'a, ()> {
        Box::pin(async move {
            for record in records {
                if let Record::RemoveTopic(removed) = record
                    && let Some(topic) = before.topic_by_id(removed.topic_id)
                {
                    self.replicas.remove_topic(topic, turns, &|id| self.coordinators.on_role(id)).await;
                    self.coordinators.on_topic_deleted(before, topic);
                    info!(name = %topic.name, id = format_id(topic.id.0), "topic deleted");
                }
            }
            // A single node reports its room again: the level decides whether a cordon counts.
            if records.iter().any(|record| matches!(record, Record::FeatureLevel(_))) {
                self.replicas.cordon(&self.dynamic.load().cordoned_directories);
            }
            self.cleaner.on_metadata_change();
        })
    }

    fn before_snapshot(&self, image: &Image) {
        self.authorizer.follow_stored_acls(image);
    }

    fn load(&self, image: &Image) -> Result<(), LoadError> {
        self.replicas.load_brokers(image);
        self.quotas.on_image(image);
        self.apply_broker_configs(image);
        self.replicas.load(image, &|id| self.coordinators.on_role(id))?;
        self.cleaner.on_metadata_change();
        Ok(())
    }

    fn after_snapshot(&self, before: &Image, image: &Image) {
        let gone = before.topics().filter(|topic| image.topic_by_id(topic.id).is_none());
        gone.for_each(|topic| self.coordinators.on_topic_deleted(image, topic));
    }
}

fn is_broker_config(record: &Record) -> bool {
    matches!(record, Record::Config(config) if config.resource.kind == ConfigResourceKind::Broker)
}
