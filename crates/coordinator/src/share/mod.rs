//! Share groups on a node (ADR 0032): the sessions of their members, the delivery of records from the partitions that
//! the node leads, and the share coordinator. `chronik_state::share` takes the decisions.

pub(crate) mod codec;
pub mod coordinator;
mod dead_letters;
pub mod fetch;
mod figures;
mod group;
mod letters;
mod load;
mod losses;
mod offsets;
mod read;
mod ready;
mod remote;
mod resume;
pub mod session;
#[cfg(test)]
mod tests;

pub use self::coordinator::ShareCoordinator;
pub use self::figures::ShareGroupUsage;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use chronik_controller::client::ClusterClient;
use chronik_controller::metadata::Metadata;
use chronik_replica::partition::Partition;
use chronik_replica::partition::registry::{LookupError, PartitionRegistry};
use chronik_replica::tier::TierManager;
use chronik_runtime::settings::Settings;
use chronik_runtime::shutdown::Shutdown;
use chronik_runtime::task::spawn_local;
use chronik_state::ids::LogId;
use chronik_state::share::{Counts, Sessions};
use chronik_wire::ErrorCode;
use futures_util::future::LocalBoxFuture;
use parking_lot::Mutex;
use tokio::sync::{Notify, Semaphore};

use crate::error::CoordinatorError;
use crate::group_config::GroupConfigManager;
use crate::thread::ThreadContext;
use group::LocalGroup;

/// The batches of dead letters that a node has in memory at a time.
const LETTER_BATCHES_MAX: usize = 16;

/// Serves a request of this node, without its length, as if a client had sent it. The response has its length.
pub type LocalConnection = Box<dyn Fn(Bytes) -> LocalBoxFuture<'static, Option<Bytes>> + Send + Sync>;

/// The parts of a node that a [`SharePartitionManager`] uses.
pub struct SharePartitionHandles {
    pub settings: Arc<Settings>,
    pub shutdown: Arc<Shutdown>,
    pub metadata: Arc<Metadata>,
    pub client: Arc<ClusterClient>,
    pub partitions: Arc<PartitionRegistry>,
    pub tier: Arc<TierManager>,
    pub configs: Arc<GroupConfigManager>,
    pub coordinator: Arc<ShareCoordinator>,
}

/// Holds the share sessions of this node, and the record locks in the partitions that it leads.
pub struct SharePartitionManager {
    settings: Arc<Settings>,
    shutdown: Arc<Shutdown>,
    metadata: Arc<Metadata>,
    client: Arc<ClusterClient>,
    partitions: Arc<PartitionRegistry>,
    tier: Arc<TierManager>,
    configs: Arc<GroupConfigManager>,
    coordinator: Arc<ShareCoordinator>,
    counts: Mutex<Counts>,
    registry: Mutex<SessionRegistry>,
    role_changed: Notify,
    /// The groups to load, because a log starts after their first unfinished offset, or goes on without a job.
    overtaken: Mutex<BTreeSet<String>>,
    /// Takes the dead letters for the partitions that this node leads.
    local_connection: OnceLock<LocalConnection>,
    letter_batches: Semaphore,
    /// One writer of dead letters at a time reads and decompresses records.
    letter_reads: Semaphore,
}

#[derive(Default)]
struct SessionRegistry {
    sessions: Sessions,
    /// Includes every group that has a session.
    groups: BTreeMap<String, Arc<LocalGroup>>,
}

impl SessionRegistry {
    /// Returns the group. A new one is maintained on the calling thread.
    fn group(&mut self, manager: &Arc<SharePartitionManager>, thread: &ThreadContext, id: &str) -> Arc<LocalGroup> {
        Arc::clone(self.groups.entry(id.into()).or_insert_with(|| {
            let group = LocalGroup::new(id);
            spawn_local(Arc::clone(&group).maintain(Arc::clone(manager), thread.clone()));
            group
        }))
    }
}

impl SharePartitionManager {
    pub fn new(handles: SharePartitionHandles) -> Self {
        let SharePartitionHandles { settings, shutdown, metadata, client, partitions, tier, configs, coordinator } =
            handles;
        let (counts, registry) = Default::default();
        SharePartitionManager {
            settings,
            shutdown,
            metadata,
            client,
            partitions,
            tier,
            configs,
            coordinator,
            counts,
            registry,
            role_changed: Notify::new(),
            overtaken: Mutex::default(),
            local_connection: OnceLock::new(),
            letter_batches: Semaphore::new(LETTER_BATCHES_MAX),
            letter_reads: Semaphore::new(1),
        }
    }

    /// Call it once, before the node serves clients.
    pub fn set_local_connection(&self, connection: LocalConnection) {
        let _ = self.local_connection.set(connection);
    }

    /// Returns the numbers of records by the outcome of their delivery, since the node started.
    pub fn counts(&self) -> Counts {
        *self.counts.lock()
    }

    /// Returns whether a further member would get no session.
    pub fn has_all_sessions(&self) -> bool {
        self.registry.lock().sessions.count() >= self.settings.share_sessions_max
    }

    fn groups(&self) -> Vec<Arc<LocalGroup>> {
        self.registry.lock().groups.values().cloned().collect()
    }

    /// Returns the partition if this node leads it.
    fn find_led(&self, id: LogId) -> Result<Arc<Partition>, CoordinatorError> {
        let image = self.metadata.image();
        let topic = image.topic_by_id(id.topic).ok_or(ErrorCode::UnknownTopicId)?;
        if topic.configs.contains_key(chronik_state::backup::RESTORE_CONFIG) {
            return Err(ErrorCode::NotLeaderOrFollower.into());
        }
        self.partitions.find_leader(&image, &topic.name, id.partition).map_err(|error| match error {
            LookupError::UnknownPartition => ErrorCode::UnknownTopicOrPartition.into(),
            LookupError::NotLeaderOrFollower => ErrorCode::NotLeaderOrFollower.into(),
            LookupError::ReadOnlyFollower => CoordinatorError::ReadOnlyFollower,
        })
    }
}
