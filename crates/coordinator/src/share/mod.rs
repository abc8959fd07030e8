//! Share groups on a node (ADR 0032): the sessions of their members, the delivery of records from the partitions that
//! the node leads, and the share coordinator. `chronik_state::share` takes the decisions.

pub(crate) mod codec;
pub(crate) mod coordinator;
pub(crate) mod fetch;
mod group;
mod load;
pub(crate) mod offsets;
mod read;
pub(crate) mod remote;
pub(crate) mod session;

use std::collections::BTreeMap;
use std::sync::Arc;

use chronik_state::ids::LogId;
use chronik_state::share::store::ShareStore;
use chronik_state::share::{Counts, Sessions};
use chronik_wire::ErrorCode;
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::coordinator::runtime::Runtime;
use crate::kafka::dispatch::errors::Failure;
use crate::node::Node;
use crate::replica::partition::Partition;
use group::LocalGroup;

/// The state of all share groups on one node.
#[derive(Default)]
pub(crate) struct Shares {
    pub(crate) coordinator: Runtime<ShareStore>,
    /// Notified when the coordinator may have entries of a deleted topic.
    pub(crate) cleanup: Notify,
    /// Since the node started.
    pub(crate) counts: Mutex<Counts>,
    registry: Mutex<Registry>,
}

#[derive(Default)]
struct Registry {
    sessions: Sessions,
    /// Includes every group that has a session.
    groups: BTreeMap<String, Arc<LocalGroup>>,
}

/// The activity of a group on this node.
pub(crate) struct Usage {
    pub(crate) group_id: String,
    pub(crate) sessions: usize,
    pub(crate) locked_records: usize,
}

impl Shares {
    pub(crate) fn usage(&self) -> Vec<Usage> {
        let groups: Vec<_> = self.registry.lock().groups.values().cloned().collect();
        let usage = |group: Arc<LocalGroup>| {
            let sessions = self.registry.lock().sessions.count_of(&group.id);
            let locked_records = group.all().iter().map(|led| led.machine.lock().locked_records()).sum();
            Usage { group_id: group.id.clone(), sessions, locked_records }
        };
        groups.into_iter().map(usage).collect()
    }
}

/// Returns the partition if this node leads it.
fn find_led(node: &Node, id: LogId) -> Result<Arc<Partition>, Failure> {
    let image = node.metadata.image();
    let topic = image.topic_by_id(id.topic).ok_or(ErrorCode::UnknownTopicId)?;
    if topic.configs.contains_key(chronik_state::backup::RESTORE_CONFIG) {
        return Err(ErrorCode::NotLeaderOrFollower.into());
    }
    node.partitions
        .find_leader(&image, &topic.name, id.partition)
        .map_err(crate::kafka::dispatch::errors::lookup)
        .map_err(|code| {
            let why = "This node is a read-only follower. Connect share consumers to its leader.";
            Failure { code, message: (code == ErrorCode::PolicyViolation).then(|| why.into()) }
        })
}
