//! Drives tiered storage. The rules are in [`chronik_state::tier`], the objects in [`chronik_tier::segment`].
//!
//! Only a node with a store has the two threads: `tier` runs the tasks of this module, and `tier-upload` copies
//! segments at a lower priority. No other thread calls the store.

mod catch_up;
mod check;
mod collect;
mod copies;
mod load;
mod lookup;
mod losses;
mod old_copies;
mod peers;
mod retain;
mod scrub;
pub mod snapshot;
pub(crate) mod status;
mod thread;
mod upload;
mod work_queue;

use std::sync::{Arc, OnceLock};

use chronik_controller::client::ClusterClient;
use chronik_controller::cluster::Cluster;
use chronik_controller::metadata::Metadata;
use chronik_runtime::blocking::BlockingPool;
use chronik_runtime::config::Config;
use chronik_runtime::dynamic::DynamicBrokerConfig;
use chronik_runtime::ids::random_id;
use chronik_runtime::live::LiveConfig;
use chronik_runtime::metrics::Counter;
use chronik_runtime::settings::Settings;
use chronik_runtime::shutdown::Shutdown;
use chronik_runtime::stores::Stores;
use chronik_state::ids::LogId;
use chronik_state::tier::is_enabled;

use crate::partition::Partition;
use crate::partition::registry::PartitionRegistry;
use crate::tier_cache::TierCache;

pub use lookup::TimestampSearch;

/// Moves records between this node's replicas and the object store, as Kafka's `RemoteLogManager` does (KIP-405).
///
/// A node without a store has one too: it may hold replicas of tiered topics, and reports that it cannot serve them.
pub struct TierManager {
    config: Arc<Config>,
    settings: Arc<Settings>,
    live: Arc<LiveConfig>,
    dynamic: Arc<DynamicBrokerConfig>,
    stores: Arc<Stores>,
    shutdown: Arc<Shutdown>,
    blocking: Arc<BlockingPool>,
    /// Runs the searches by time in local logs, which wait for the disk and may decompress.
    searches: BlockingPool,
    metadata: Arc<Metadata>,
    cluster: Option<Arc<Cluster>>,
    cluster_client: Arc<ClusterClient>,
    partitions: Arc<PartitionRegistry>,
    cluster_id: String,
    directory_id: [u8; 16],
    /// `None` on a node without a store.
    tier: Option<Arc<Tier>>,
}

/// The parts that a [`TierManager`] uses.
pub struct TierHandles {
    pub config: Arc<Config>,
    pub settings: Arc<Settings>,
    pub live: Arc<LiveConfig>,
    pub dynamic: Arc<DynamicBrokerConfig>,
    pub stores: Arc<Stores>,
    pub shutdown: Arc<Shutdown>,
    pub blocking: Arc<BlockingPool>,
    pub metadata: Arc<Metadata>,
    /// `None` outside a cluster with automatic elections.
    pub cluster: Option<Arc<Cluster>>,
    pub cluster_client: Arc<ClusterClient>,
    pub partitions: Arc<PartitionRegistry>,
    pub cluster_id: String,
    pub directory_id: [u8; 16],
}

/// The state of a node with a store.
struct Tier {
    /// The most partitions on which a task or a request works at a time.
    concurrency: usize,
    cache: Arc<TierCache>,
    copied_bytes: Counter,
    board: status::Board,
    /// For requests of the control thread.
    client: OnceLock<thread::Client>,
}

impl TierManager {
    /// Creates the manager. It does not call the store before [`TierManager::spawn`].
    pub fn new(handles: TierHandles) -> Self {
        let TierHandles {
            config,
            settings,
            live,
            dynamic,
            stores,
            shutdown,
            blocking,
            metadata,
            cluster,
            cluster_client,
            partitions,
            cluster_id,
            directory_id,
        } = handles;
        let tier = config.tier.store.as_ref().map(|store| {
            Arc::new(Tier {
                concurrency: store.concurrency,
                cache: Arc::new(TierCache::new(config.tier.cache_bytes, store.concurrency)),
                copied_bytes: Counter::default(),
                board: status::Board::default(),
                client: OnceLock::new(),
            })
        });
        TierManager {
            config,
            settings,
            live,
            dynamic,
            stores,
            shutdown,
            searches: BlockingPool::default(),
            blocking,
            metadata,
            cluster,
            cluster_client,
            partitions,
            cluster_id,
            directory_id,
            tier,
        }
    }

    /// Returns the cache through which partitions read tiered records; `None` on a node without a store.
    pub fn cache(&self) -> Option<Arc<TierCache>> {
        self.tier.as_ref().map(|tier| Arc::clone(&tier.cache))
    }

    /// Returns how many partitions a request may look up in the store at a time.
    pub fn concurrency(&self) -> usize {
        self.tier.as_ref().map_or(1, |tier| tier.concurrency)
    }

    fn leads_metadata(&self) -> bool {
        self.cluster.as_ref().map_or(!self.config.follows(), |cluster| cluster.leads())
    }

    /// Returns this node's replicas of tiered topics.
    pub fn replicas(&self) -> Vec<Arc<Partition>> {
        let image = self.metadata.image();
        let topics = image.topics().filter(|topic| is_enabled(&topic.configs));
        let ids = topics
            .flat_map(|topic| topic.partitions.iter().map(|(index, _)| LogId { topic: topic.id, partition: *index }));
        ids.filter_map(|id| self.partitions.partition(id)).collect()
    }
}

fn random() -> u64 {
    u128::from_le_bytes(random_id()) as u64
}
