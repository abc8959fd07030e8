//! Problems between running nodes: a `wal` address that cannot be reached, a slow follower, and a second cluster.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use super::problems::{EXAMPLES_MAX, nodes_text};
use super::{Examination, NodeState, Problem, Severity};
use crate::ids::BrokerId;

/// A follower is slow if it takes at least this long, and so many times longer than the fastest follower of its leader.
const SLOW_FROM_MS: u64 = 20;
const SLOW_FACTOR: u64 = 4;
/// The same for a follower that cannot be compared with another one.
const SLOW_ALONE_FROM_MS: u64 = 100;

#[derive(Debug, Default)]
pub(super) struct Network {
    /// By the node that cannot be reached.
    unreachable: BTreeMap<BrokerId, Unreachable>,
    /// By follower: its longest delay, and the leaders that wait for it.
    slow: BTreeMap<BrokerId, (u64, BTreeSet<BrokerId>)>,
    /// By cluster id.
    other_clusters: BTreeMap<String, OtherCluster>,
}

#[derive(Debug)]
struct Unreachable {
    address: String,
    reason: String,
    from: BTreeSet<BrokerId>,
}

#[derive(Debug, Default)]
struct OtherCluster {
    /// Addresses for clients at which it answers.
    addresses: BTreeSet<String>,
    /// Its nodes that connect to this cluster.
    callers: BTreeSet<String>,
}

impl Examination {
    /// Node `from` reports that it cannot connect to the `wal` address of node `to`.
    pub fn wal_unreachable(&mut self, from: BrokerId, to: BrokerId, address: &str, reason: &str) {
        // A node that is down has a problem of its own. Without a metadata leader, the state of a node may be old.
        let is_up =
            |id| self.nodes.get(&id).is_some_and(|node| node.state == NodeState::Up && node.raft_role.is_some());
        if self.metadata_leader.is_some() && is_up(from) && is_up(to) {
            let new = Unreachable { address: address.to_string(), reason: reason.to_string(), from: BTreeSet::new() };
            self.network.unreachable.entry(to).or_insert(new).from.insert(from);
        }
    }

    /// A leader reports the milliseconds that each of its followers takes to confirm records.
    pub fn follower_delays(&mut self, leader: BrokerId, delays_ms: &[(BrokerId, u64)]) {
        // The distance to another site is not the fault of its nodes.
        let beyond_distance =
            |&(id, ms): &(BrokerId, u64)| (id, ms.saturating_sub(self.sites.round_trip_ms(leader, id)));
        let delays_ms: Vec<(BrokerId, u64)> = delays_ms.iter().map(beyond_distance).collect();
        for &(follower, delay_ms) in &delays_ms {
            let fastest_ms = delays_ms.iter().filter(|(other, _)| *other != follower).map(|(_, ms)| *ms).min();
            let limit_ms = fastest_ms.map_or(SLOW_ALONE_FROM_MS, |ms| SLOW_FROM_MS.max(ms.saturating_mul(SLOW_FACTOR)));
            if delay_ms >= limit_ms && self.serves(follower) {
                let (longest_ms, leaders) = self.network.slow.entry(follower).or_default();
                *longest_ms = delay_ms.max(*longest_ms);
                leaders.insert(leader);
            }
        }
    }

    /// Another cluster answers at an address that clients of this cluster use.
    pub fn other_cluster_answers(&mut self, cluster_id: &str, address: &str) {
        self.network.other_clusters.entry(cluster_id.to_string()).or_default().addresses.insert(address.to_string());
    }

    /// A node of another cluster takes a node of this cluster for its member.
    pub fn other_cluster_calls(&mut self, cluster_id: &str, node: BrokerId, host: &str) {
        let other = self.network.other_clusters.entry(cluster_id.to_string()).or_default();
        other.callers.insert(format!("node {node} on {host}"));
    }

    /// Returns the advice for nodes that wait for records, if one of them cannot be reached.
    pub(super) fn wal_obstacle(&self, waiting: &BTreeSet<BrokerId>) -> Option<String> {
        let (id, Unreachable { address, .. }) = self.network.unreachable.iter().find(|(id, _)| waiting.contains(id))?;
        Some(format!("node {id} gets no records until its `wal` address {address} can be reached"))
    }
}

pub(super) fn problems(examination: &Examination) -> Vec<Problem> {
    let Network { unreachable, slow, other_clusters } = &examination.network;
    let others = other_clusters.iter().map(|(cluster_id, other)| other_cluster(cluster_id, other));
    let unreachable = unreachable.iter().map(|(id, found)| wal_unreachable(*id, found));
    others.chain(unreachable).chain(slow.iter().map(|(id, (ms, leaders))| slow_follower(*id, *ms, leaders))).collect()
}

fn other_cluster(cluster_id: &str, OtherCluster { addresses, callers }: &OtherCluster) -> Problem {
    let places = if addresses.is_empty() { callers } else { addresses };
    let examples: Vec<String> = places.iter().take(EXAMPLES_MAX).cloned().collect();
    let (severity, seen) = match addresses.is_empty() {
        true => (Severity::Degraded, format!("({}) takes nodes of this cluster for its members", examples.join(", "))),
        false => (Severity::Unavailable, format!("answers at {}", examples.join(", "))),
    };
    Problem {
        severity,
        code: "OTHER_CLUSTER",
        title: format!("two cluster ids: cluster {cluster_id} {seen}; clients that reach it use other topics and records"),
        fix: "if an address in the command or in [[peers]] is wrong, correct it. Otherwise find out which cluster has your \
              records, by asking each address alone, and stop the nodes of the other one. Start each of them with an empty \
              data directory and with all members in [[peers]], then run: chronik-server cluster replace-node ID"
            .to_string(),
        count: places.len(),
        examples,
    }
}

fn wal_unreachable(id: BrokerId, Unreachable { address, reason, from }: &Unreachable) -> Problem {
    Problem {
        severity: Severity::Degraded,
        code: "WAL_UNREACHABLE",
        title: format!("{} cannot connect to the `wal` address {address} of node {id}: {reason}", nodes_text(from)),
        fix: format!(
            "open that port to all nodes, and check that `wal` in [node.addresses] of node {id} listens there. Until then \
             node {id} gets no records from {}",
            nodes_text(from)
        ),
        count: 1,
        examples: Vec::from([format!("node {id}")]),
    }
}

fn slow_follower(id: BrokerId, delay_ms: u64, leaders: &BTreeSet<BrokerId>) -> Problem {
    Problem {
        severity: Severity::Note,
        code: "SLOW_FOLLOWER",
        title: format!(
            "node {id} is a slow follower: it can delay writes with acks=all on {} by up to {delay_ms} ms",
            nodes_text(leaders)
        ),
        fix: format!(
            "check the disk, the CPU and the network of node {id}. It stays in sync, so writes with chronik.commit=in-sync \
             wait for it; if the other replicas meet min.insync.replicas, stopping node {id} ends the delay"
        ),
        count: 1,
        examples: Vec::from([format!("node {id}")]),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::health::{NodeFacts, PartitionFacts, RaftRole, Verdict};

    fn three_nodes(third: NodeState) -> Examination {
        let node = |(id, state)| NodeFacts { raft_role: Some(RaftRole::Voter), ..NodeFacts::new(id, state) };
        Examination::new(Some(1), [(1, NodeState::Up), (2, NodeState::Up), (3, third)].map(node))
    }

    #[test]
    fn a_move_to_an_unreachable_wal_address_needs_action() {
        let mut examination = three_nodes(NodeState::Up);
        examination.partition(&PartitionFacts {
            topic: "orders",
            partition: 0,
            leader: Some(1),
            replicas: &[1, 2, 3],
            in_sync: &[1, 2],
            adding: &[3],
            removing: &[],
            min_in_sync: Some(2),
            commits_by_quorum: false,
        });
        for from in [1, 2] {
            examination.wal_unreachable(from, 3, "c:9291", "connection refused");
        }
        let health = examination.finish();
        assert_eq!(health.verdict, Verdict::Degraded);
        let [blocked, moving] = &health.problems[..] else { panic!("{:?}", health.problems) };
        assert_eq!(
            blocked.title,
            "nodes 1, 2 cannot connect to the `wal` address c:9291 of node 3: connection refused"
        );
        assert_eq!(moving.fix, "node 3 gets no records until its `wal` address c:9291 can be reached");

        let mut examination = three_nodes(NodeState::Down);
        examination.wal_unreachable(1, 3, "c:9291", "connection refused");
        assert_eq!(problems(&examination), []);
    }

    #[test]
    fn a_follower_is_slow_in_comparison_with_the_others() {
        let named = |delays_ms: &[(BrokerId, u64)]| {
            let mut examination = three_nodes(NodeState::Up);
            examination.follower_delays(1, delays_ms);
            problems(&examination).into_iter().flat_map(|problem| problem.examples).collect::<Vec<_>>()
        };
        assert_eq!(named(&[(2, 3), (3, 200)]), ["node 3"]);
        assert_eq!(named(&[(3, 200)]), ["node 3"]);
        for even in [&[(2, 1), (3, 12)][..], &[(2, 190), (3, 200)], &[(3, 40)]] {
            assert_eq!(named(even), [""; 0], "{even:?}");
        }
    }
}
