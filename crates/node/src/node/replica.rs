//! Creates the parts of `chronik-replica`.

use std::sync::Arc;

use chronik_replica::cleaner::{CleanerHandles, LogCleaner};
use chronik_replica::partition::registry::PartitionRegistry;
use chronik_replica::replication::Replication;
use chronik_replica::roles::ReplicaManager;
use chronik_replica::tier::{TierHandles, TierManager};
use chronik_replica::upkeep::{LogMaintenance, MaintenanceHandles};

use super::controller::ControllerLayer;
use super::runtime::RuntimeLayer;

/// This node's partitions, and the work on them.
pub(crate) struct ReplicaLayer {
    pub(crate) partitions: Arc<PartitionRegistry>,
    pub(crate) replication: Arc<Replication>,
    pub(crate) cleaner: Arc<LogCleaner>,
    /// By the index of the store.
    pub(crate) log_maintenance: Vec<Arc<LogMaintenance>>,
    pub(crate) tier: Arc<TierManager>,
    pub(crate) replicas: Arc<ReplicaManager>,
}

impl ReplicaLayer {
    pub(super) fn new(runtime: &RuntimeLayer, controller: &ControllerLayer, replication: Replication) -> Self {
        let (partitions, replication) =
            (Arc::new(PartitionRegistry::new(runtime.config.follows())), Arc::new(replication));
        let handles = CleanerHandles {
            config: Arc::clone(&runtime.config),
            settings: Arc::clone(&runtime.settings),
            dynamic: Arc::clone(&runtime.dynamic),
            storage: Arc::clone(&runtime.storage),
            shutdown: Arc::clone(&runtime.shutdown),
            maintenance: Arc::clone(&runtime.maintenance),
            metadata: Arc::clone(&controller.metadata),
            cluster_client: Arc::clone(&controller.cluster_client),
            partitions: Arc::clone(&partitions),
        };
        let cleaner = Arc::new(LogCleaner::with_others(handles, runtime.stores.others()));
        let log_maintenance = runtime.stores.iter().zip(cleaner.all()).map(|(store, cleaner)| {
            Arc::new(LogMaintenance::new(MaintenanceHandles {
                config: Arc::clone(&runtime.config),
                settings: Arc::clone(&runtime.settings),
                dynamic: Arc::clone(&runtime.dynamic),
                storage: Arc::clone(&store.storage),
                commit: Arc::clone(&store.commit),
                shutdown: Arc::clone(&store.shutdown),
                metrics: Arc::clone(&runtime.metrics),
                maintenance: Arc::clone(&store.maintenance),
                metadata: Arc::clone(&controller.metadata),
                partitions: Arc::clone(&partitions),
                cleaner: Arc::clone(cleaner),
            }))
        });
        let log_maintenance = log_maintenance.collect();
        let tier = Arc::new(TierManager::new(TierHandles {
            config: Arc::clone(&runtime.config),
            settings: Arc::clone(&runtime.settings),
            live: Arc::clone(&runtime.live),
            dynamic: Arc::clone(&runtime.dynamic),
            stores: Arc::clone(&runtime.stores),
            shutdown: Arc::clone(&runtime.shutdown),
            blocking: Arc::clone(&runtime.blocking),
            metadata: Arc::clone(&controller.metadata),
            cluster: controller.cluster.clone(),
            cluster_client: Arc::clone(&controller.cluster_client),
            partitions: Arc::clone(&partitions),
            cluster_id: controller.cluster_id.clone(),
            directory_id: controller.directory_id,
        }));
        let replicas = Arc::new(ReplicaManager::new(
            Arc::clone(&runtime.config),
            Arc::clone(&runtime.live),
            Arc::clone(&runtime.stores),
            Arc::clone(&partitions),
            Arc::clone(&replication),
            tier.cache(),
        ));
        ReplicaLayer { partitions, replication, cleaner, log_maintenance, tier, replicas }
    }
}
