//! Drives tiered storage. The rules are in [`chronik_state::tier`], the objects in [`chronik_tier::segment`].
//!
//! Only a node with a store has the two threads: `tier` runs the tasks of this module, and `tier-upload` copies
//! segments at a lower priority. No other thread calls the store.

mod catch_up;
mod collect;
mod load;
mod lookup;
pub(crate) mod read;
mod retain;
pub(crate) mod snapshot;
pub(crate) mod status;
mod thread;
mod upload;
mod work_queue;

use std::sync::{Arc, OnceLock};

use chronik_runtime::config::TierConfig;
use chronik_runtime::ids::random_id;
use chronik_runtime::metrics::Counter;
use chronik_state::ids::LogId;
use chronik_state::metadata::Image;
use chronik_state::tier::{Change, Outcome, TieredLog, is_enabled};
use chronik_tier::segment::names;
use tokio::sync::Notify;

use crate::kafka::net::reactor::Reactor;
use crate::node::Node;
use crate::replica::partition::Partition;

pub(crate) use lookup::{Search, find_by_time};
pub(crate) use thread::spawn;

/// The state of tiering that the threads of a node share.
pub(crate) struct Tier {
    /// The most partitions on which a task or a request works at a time.
    pub(crate) concurrency: usize,
    pub(crate) loads: load::Loads,
    /// Notified when a follower waits for records from the store.
    pub(crate) catch_up_wanted: Notify,
    pub(crate) copied_bytes: Counter,
    pub(crate) board: status::Board,
    /// For requests of the control thread.
    client: OnceLock<thread::Client>,
}

/// The tiered records of a partition in one image.
pub(crate) struct Tiered {
    id: LogId,
    pub(crate) log: Arc<TieredLog>,
    directory: Arc<str>,
    /// `None` on a node without a store.
    pub(crate) tier: Option<Arc<Tier>>,
}

/// The store has not delivered. The cause is logged and shown in the status; clients retry.
#[derive(Debug)]
pub(crate) struct Unavailable;

impl Tier {
    /// Returns `None` for a node without a store.
    pub(crate) fn of(config: &TierConfig) -> Option<Tier> {
        let concurrency = config.store.as_ref()?.concurrency;
        Some(Tier {
            concurrency,
            loads: load::Loads::new(config.cache_bytes, concurrency),
            catch_up_wanted: Notify::new(),
            copied_bytes: Counter::default(),
            board: status::Board::default(),
            client: OnceLock::new(),
        })
    }
}

impl Tiered {
    pub(crate) fn of(node: &Node, image: &Image, id: LogId) -> Option<Arc<Tiered>> {
        let log = Arc::clone(image.tier().log(id)?);
        Some(Arc::new(Tiered {
            id,
            log,
            directory: names::partition(image.tier(), id)?.into(),
            tier: node.tier.clone(),
        }))
    }
}

/// Asks the metadata leader for a change, and waits until this node has applied it.
pub(crate) async fn commit(reactor: &Reactor, change: &Change) -> Outcome {
    reactor.node.cluster_client.alter_tier(reactor, change).await
}

/// Returns this node's replicas of tiered topics.
pub(crate) fn replicas(node: &Node) -> Vec<Arc<Partition>> {
    let image = node.metadata.image();
    let topics = image.topics().filter(|topic| is_enabled(&topic.configs));
    let ids =
        topics.flat_map(|topic| topic.partitions.iter().map(|(index, _)| LogId { topic: topic.id, partition: *index }));
    ids.filter_map(|id| node.partitions.partition(id)).collect()
}

fn random() -> u64 {
    u128::from_le_bytes(random_id()) as u64
}
