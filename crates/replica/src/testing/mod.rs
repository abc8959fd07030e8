//! Builds the parts of this layer for a single node, on the layers below, for its own tests and those above it.

#[cfg(test)]
mod changes;
pub mod cluster;
pub(crate) mod proxy;

use std::ops::Deref;
use std::path::Path;
use std::rc::Rc;
use std::sync::{Arc, OnceLock};

use chronik_controller::client::ClusterClient;
use chronik_controller::metadata::{LoadError, MetadataPublisher};
use chronik_controller::testing::MetadataFixture;
use chronik_runtime::blocking::BlockingPool;
use chronik_runtime::thread::event_loop;
use chronik_runtime::turn::Turns;
use chronik_state::ids::LogId;
use chronik_state::metadata::record::Record;
use chronik_state::metadata::{Image, Topic};
use futures_util::future::LocalBoxFuture;

use crate::cleaner::{CleanerHandles, LogCleaner};
use crate::partition::appender::{self, Appender};
use crate::partition::registry::PartitionRegistry;
use crate::replication::Replication;
use crate::roles::ReplicaManager;
use crate::tier::{TierHandles, TierManager};
use crate::upkeep::{LogMaintenance, MaintenanceHandles};

/// The parts of this layer, without their threads. It derefs to the layers below.
///
/// A test of a higher layer builds its parts from these, and then calls [`ReplicaFixture::start_with`].
pub struct ReplicaFixture {
    base: MetadataFixture,
    pub blocking: Arc<BlockingPool>,
    pub cluster_client: Arc<ClusterClient>,
    pub partitions: Arc<PartitionRegistry>,
    pub replication: Arc<Replication>,
    pub cleaner: Arc<LogCleaner>,
    pub log_maintenance: Arc<LogMaintenance>,
    pub tier: Arc<TierManager>,
    pub(crate) replicas: Arc<ReplicaManager>,
    /// The metadata holds it weakly.
    publisher: OnceLock<Arc<Publisher>>,
}

/// The calls that a node makes to its coordinators when the replicas change.
pub trait ReplicaListener: Send + Sync {
    /// See [`RoleListener`](crate::roles::RoleListener).
    fn on_role(&self, _id: LogId) {}

    /// The replicas of `topic` have been removed. `image` is the last one that has the topic.
    fn on_topic_deleted(&self, _image: &Image, _topic: &Topic) {}
}

impl ReplicaListener for () {}

impl Deref for ReplicaFixture {
    type Target = MetadataFixture;

    fn deref(&self) -> &MetadataFixture {
        &self.base
    }
}

impl ReplicaFixture {
    /// Opens a single node with one reactor on `data_dir`, which is empty or was opened before. It has no replica before its start.
    pub fn open(data_dir: &Path) -> Self {
        Self::on(MetadataFixture::open(data_dir))
    }

    /// Builds the parts on the given lower layers.
    pub fn on(base: MetadataFixture) -> Self {
        let replication = Replication::new(&base.config).expect("the port for records is free");
        Self::with_replication(base, replication)
    }

    /// As [`ReplicaFixture::on`], with replication that was created from another configuration.
    pub(crate) fn with_replication(base: MetadataFixture, replication: Replication) -> Self {
        let (blocking, replication) = (Arc::<BlockingPool>::default(), Arc::new(replication));
        let cluster_client =
            Arc::new(ClusterClient::new(Arc::clone(&base.config), Arc::clone(&base.metadata), None, Arc::default()));
        let partitions = Arc::new(PartitionRegistry::new(base.config.follows()));
        let cleaner = Arc::new(LogCleaner::new(CleanerHandles {
            config: Arc::clone(&base.config),
            settings: Arc::clone(&base.settings),
            dynamic: Arc::clone(&base.dynamic),
            storage: Arc::clone(&base.storage),
            shutdown: Arc::clone(&base.shutdown),
            maintenance: Arc::clone(&base.maintenance),
            metadata: Arc::clone(&base.metadata),
            cluster_client: Arc::clone(&cluster_client),
            partitions: Arc::clone(&partitions),
        }));
        let log_maintenance = Arc::new(LogMaintenance::new(MaintenanceHandles {
            config: Arc::clone(&base.config),
            settings: Arc::clone(&base.settings),
            dynamic: Arc::clone(&base.dynamic),
            storage: Arc::clone(&base.storage),
            commit: Arc::clone(&base.commit),
            shutdown: Arc::clone(&base.shutdown),
            metrics: Arc::clone(&base.metrics),
            maintenance: Arc::clone(&base.maintenance),
            metadata: Arc::clone(&base.metadata),
            partitions: Arc::clone(&partitions),
            cleaner: Arc::clone(&cleaner),
        }));
        let tier = Arc::new(TierManager::new(TierHandles {
            config: Arc::clone(&base.config),
            settings: Arc::clone(&base.settings),
            live: Arc::clone(&base.live),
            dynamic: Arc::clone(&base.dynamic),
            stores: Arc::clone(&base.stores),
            shutdown: Arc::clone(&base.shutdown),
            blocking: Arc::clone(&blocking),
            metadata: Arc::clone(&base.metadata),
            cluster: None,
            cluster_client: Arc::clone(&cluster_client),
            partitions: Arc::clone(&partitions),
            cluster_id: base.cluster_id.clone(),
            directory_id: [0; 16],
        }));
        let replicas = Arc::new(ReplicaManager::new(
            Arc::clone(&base.config),
            Arc::clone(&base.live),
            Arc::clone(&base.stores),
            Arc::clone(&partitions),
            Arc::clone(&replication),
            tier.cache(),
        ));
        ReplicaFixture {
            base,
            blocking,
            cluster_client,
            partitions,
            replication,
            cleaner,
            log_maintenance,
            tier,
            replicas,
            publisher: OnceLock::new(),
        }
    }

    /// Opens the replicas that the metadata has, and applies its changes from here on.
    pub fn start(&self) {
        self.start_with(Box::new(()));
    }

    /// As [`ReplicaFixture::start`], and tells `listener` of the changes.
    pub fn start_with(&self, listener: Box<dyn ReplicaListener>) {
        self.subscribe(listener);
        self.metadata.start().expect("the replicas open");
    }

    /// Applies the changes of the metadata from here on, without opening the replicas that it has.
    pub fn subscribe(&self, listener: Box<dyn ReplicaListener>) {
        let publisher =
            Publisher { replicas: Arc::clone(&self.replicas), cleaner: Arc::clone(&self.cleaner), listener };
        let publisher = self.publisher.get_or_init(|| Arc::new(publisher));
        self.metadata.set_publisher(Arc::<Publisher>::downgrade(publisher));
    }

    /// Runs `test` on the first reactor, and then signals the stop.
    pub fn run(&self, test: impl AsyncFnOnce(&Rc<Appender>)) {
        event_loop().expect("an event loop").block_on(async {
            test(&appender::start(&self.stores, 0)).await;
            self.shutdown.stop();
        });
    }
}

/// Opens and starts a single node on `data_dir`, and runs `test` on its first reactor.
pub fn on_replicas(data_dir: &Path, test: impl AsyncFnOnce(&ReplicaFixture, &Rc<Appender>)) {
    let fixture = ReplicaFixture::open(data_dir);
    fixture.start();
    fixture.run(async |appender| test(&fixture, appender).await);
}

/// Applies the metadata to this layer alone, in the order in which a node does.
struct Publisher {
    pub(crate) replicas: Arc<ReplicaManager>,
    cleaner: Arc<LogCleaner>,
    listener: Box<dyn ReplicaListener>,
}

impl MetadataPublisher for Publisher {
    fn before_delta<'a>(
        &'a self,
        image: &'a Image,
        records: &'a [Record],
        turns: &'a mut Turns,
    ) -> LocalBoxFuture<'a, Result<(), LoadError>> {
        Box::pin(async move { self.replicas.apply(image, records, turns, &|id| self.listener.on_role(id)).await })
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
                    self.replicas.remove_topic(topic, turns, &|id| self.listener.on_role(id)).await;
                    self.listener.on_topic_deleted(before, topic);
                }
            }
            self.cleaner.on_metadata_change();
        })
    }

    fn before_snapshot(&self, _: &Image) {}

    fn load(&self, image: &Image) -> Result<(), LoadError> {
        self.replicas.load_brokers(image);
        self.replicas.load(image, &|id| self.listener.on_role(id))?;
        self.cleaner.on_metadata_change();
        Ok(())
    }

    /// A single node gets no snapshot.
    fn after_snapshot(&self, _: &Image, _: &Image) {}
}
