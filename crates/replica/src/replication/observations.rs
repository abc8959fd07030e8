//! The state of this node's connections for records, for the status of the cluster.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::{Duration, Instant};

use chronik_state::ids::BrokerId;
use chronik_state::metadata::Image;
use chronik_wire::members::{FollowerDelay, ForeignNode, RoundTrip, UnreachableNode};
use parking_lot::Mutex;

/// Nodes that start together refuse each other for a moment.
const UNREACHABLE_AFTER: Duration = Duration::from_secs(3);
/// A node dials at least every two seconds.
const FOREIGN_FOR: Duration = Duration::from_secs(6);
const FOREIGN_CLUSTERS_MAX: usize = 8;

/// The nodes that this node cannot reach, the delays of its followers, and the nodes of other clusters that connect to it.
#[derive(Default)]
pub struct Observations {
    /// By node and lane.
    failures: Mutex<BTreeMap<(BrokerId, u8), DialFailure>>,
    /// By lane.
    delays: Mutex<BTreeMap<u8, Vec<FollowerDelay>>>,
    round_trips: Mutex<Vec<RoundTrip>>,
    /// By cluster id, with the time of the last attempt.
    foreign: Mutex<BTreeMap<String, (ForeignNode, Instant)>>,
}

struct DialFailure {
    broker_epoch: i64,
    since: Instant,
    node: UnreachableNode,
}

impl Observations {
    /// Returns the unfenced nodes to which this node cannot connect.
    pub fn unreachable(&self, image: &Image) -> Vec<UnreachableNode> {
        let is_current = |failure: &&DialFailure| {
            let broker = image.broker(failure.node.id);
            broker.is_some_and(|broker| broker.may_lead() && broker.epoch == failure.broker_epoch)
                && failure.since.elapsed() >= UNREACHABLE_AFTER
        };
        let mut nodes: Vec<_> =
            self.failures.lock().values().filter(is_current).map(|failure| failure.node.clone()).collect();
        nodes.dedup_by_key(|node| node.id);
        nodes
    }

    /// Returns how long the followers that get records take to confirm them, on their slowest lanes.
    pub fn delays(&self) -> Vec<FollowerDelay> {
        let mut delays: Vec<FollowerDelay> = self.delays.lock().values().flatten().copied().collect();
        delays.sort_unstable_by_key(|delay| (delay.id, Reverse(delay.delay_ms)));
        delays.dedup_by_key(|delay| delay.id);
        delays
    }

    /// Returns the round trips to the connected nodes of other sites.
    pub fn round_trips(&self) -> Vec<RoundTrip> {
        self.round_trips.lock().clone()
    }

    /// Returns one node of each other cluster that takes this node for its member.
    pub fn foreign(&self) -> Vec<ForeignNode> {
        let foreign = self.foreign.lock();
        foreign.values().filter(|(_, at)| at.elapsed() < FOREIGN_FOR).map(|(node, _)| node.clone()).collect()
    }

    pub(super) fn on_dial_failed(&self, lane: u8, broker_epoch: i64, node: UnreachableNode) {
        let mut failures = self.failures.lock();
        let earlier = failures.get(&(node.id, lane)).filter(|earlier| earlier.broker_epoch == broker_epoch);
        let since = earlier.map_or_else(Instant::now, |earlier| earlier.since);
        failures.insert((node.id, lane), DialFailure { broker_epoch, since, node });
    }

    /// Returns whether no earlier lane to that node fails, so that an absent node is logged once.
    pub(super) fn is_first_failure(&self, id: BrokerId, lane: u8) -> bool {
        self.failures.lock().range((id, 0)..(id, lane)).next().is_none()
    }

    pub(super) fn clear_failure(&self, id: BrokerId, lane: u8) {
        self.failures.lock().remove(&(id, lane));
    }

    pub(super) fn set_delays(&self, lane: u8, delays: Vec<FollowerDelay>) {
        self.delays.lock().insert(lane, delays);
    }

    pub(super) fn set_round_trips(&self, round_trips: Vec<RoundTrip>) {
        *self.round_trips.lock() = round_trips;
    }

    /// Returns true if that cluster has not connected lately.
    pub(super) fn on_foreign(&self, cluster_id: &str, id: BrokerId, host: IpAddr) -> bool {
        let mut foreign = self.foreign.lock();
        foreign.retain(|_, (_, at)| at.elapsed() < FOREIGN_FOR);
        let node = ForeignNode { cluster_id: cluster_id.to_owned(), id, host: host.to_string() };
        let has_room = foreign.len() < FOREIGN_CLUSTERS_MAX || foreign.contains_key(cluster_id);
        has_room && foreign.insert(cluster_id.to_owned(), (node, Instant::now())).is_none()
    }
}
