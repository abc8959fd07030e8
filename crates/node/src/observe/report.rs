//! The cluster as one of its nodes sees it.

use std::collections::BTreeMap;
use std::time::Duration;

use chronik_controller::cluster::Cluster;
use chronik_controller::control::members::report;
use chronik_state::health::{Examination, Health, NodeFacts, NodeHealth, NodeState, PartitionFacts, RaftRole, Stage};
use chronik_state::ids::BrokerId;
use chronik_state::metadata::Image;
use chronik_state::metadata::record::{BrokerRecord, NO_LEADER};
use chronik_wire::members;

use crate::node::Node;

/// What a node knows of its cluster.
#[derive(Clone, Debug)]
pub struct ClusterReport {
    /// The cluster's name for itself.
    pub cluster_id: String,
    /// The node that says all this.
    pub answered_by: i32,
    /// The newest term of the metadata's Raft group that it knows.
    pub term: i32,
    /// The finalized level of `chronik.version`.
    pub chronik_version: i16,
    /// For how long no metadata leader has been known, in milliseconds: what is said of topics and nodes is so old. None while one is known.
    pub leaderless_ms: Option<u64>,
    /// The verdict, with its reasons.
    pub health: Health,
    /// Every node, in the order of [`Health::nodes`].
    pub nodes: Vec<NodeReport>,
}

/// What is known of a node.
#[derive(Clone, Debug)]
pub struct NodeReport {
    /// How it stands, and its share.
    pub health: NodeHealth,
    /// Where it stands.
    pub rack: Option<String>,
    /// The version of its program; the metadata leader knows that of every node, the others their own.
    pub version: Option<String>,
    /// Where clients, leaders and the Raft group find it.
    pub kafka: Option<String>,
    /// See there.
    pub wal: Option<String>,
    /// See there.
    pub raft: Option<String>,
    /// Records that it lacks of partitions that the answering node leads; none if there are none.
    pub lag_records: Option<i64>,
    /// What only the node itself knows.
    pub own: Option<OwnReport>,
}

/// What a node knows of itself.
#[derive(Clone, Copy, Debug)]
pub struct OwnReport {
    /// Since it opened its log.
    pub uptime_ms: u64,
    /// Size of the file system of its data directory, and what is left of it; none if that does not tell.
    pub disk: Option<(u64, u64)>,
}

/// Who leads the metadata, as far as the node knows.
pub(crate) fn metadata_leader(node: &Node) -> Option<BrokerId> {
    match &node.cluster {
        None if node.config.follows() => match node.replication.leader_silence() {
            None => node.replication.configured_leader_id(&node.metadata.image()),
            Some(_) => None,
        },
        None => Some(node.config.node_id),
        Some(cluster) => cluster.metadata_leader(node.config.node_id).filter(|_| lost_leader_silence(node, cluster).is_none()),
    }
}

/// Returns for how long the metadata leader has been silent, if this node has no vote and has lost it. Such a node starts no election,
/// so its Raft state keeps naming the last leader.
fn lost_leader_silence(node: &Node, cluster: &Cluster) -> Option<Duration> {
    let own = node.config.node_id;
    let leader = cluster.metadata_leader(own).filter(|id| *id != own && !votes(cluster, node.directory_id))?;
    let contact = cluster.contact(node.metadata.image().broker(leader)?.directory_id, patience(node));
    contact.silent.filter(|_| !contact.is_heard)
}

fn votes(cluster: &Cluster, directory_id: [u8; 16]) -> bool {
    cluster.quorum().voters.contains(&chronik_controller::metadata::raft_id(directory_id))
}

fn raft_role(node: &Node, broker: &BrokerRecord) -> Option<RaftRole> {
    Some(match report::raft_role(broker, &node.cluster.as_ref()?.quorum(), node.config.cluster.as_ref()?.voters_max) {
        members::RaftRole::Absent => RaftRole::Absent,
        members::RaftRole::Voter => RaftRole::Voter,
        members::RaftRole::Learner => RaftRole::Learner,
        members::RaftRole::Observer => RaftRole::Observer,
    })
}

/// For how long no metadata leader has been known; none while one is.
pub(crate) fn leaderless_ms(node: &Node) -> Option<u64> {
    let leaderless = match &node.cluster {
        Some(cluster) => cluster.leaderless().or_else(|| lost_leader_silence(node, cluster)),
        None if node.config.follows() => node.replication.leader_silence(),
        None => None,
    };
    leaderless.map(whole_ms)
}

/// The verdict upon what the node knows.
pub(crate) fn health(node: &Node, image: &Image) -> Health {
    let mut examination = Examination::new(metadata_leader(node), nodes(node, image)).leaderless_for(leaderless_ms(node));
    if node.config.follows() {
        examination = examination.with_configured_leader();
    }
    for topic in image.topics() {
        for (index, partition) in topic.partitions.iter() {
            examination.partition(&PartitionFacts {
                topic: &topic.name,
                partition: *index,
                leader: (partition.leader != NO_LEADER).then_some(partition.leader),
                replicas: &partition.replicas,
                in_sync: &partition.in_sync,
                adding: partition.adding(),
                removing: partition.removing(),
                min_in_sync: Some(partition.min_in_sync_replicas),
            });
        }
    }
    // Of other nodes' disks this one knows nothing.
    for segment in node.storage.damaged_segments() {
        if let Some(topic) = image.topics().find(|topic| topic.id == segment.log.topic) {
            examination.damaged(&topic.name, segment.log.partition, node.config.node_id);
        }
    }
    for partition in node.tier.replicas() {
        if let Some((topic, status)) = image.topic_by_id(partition.id.topic).zip(node.tier.status(&partition)) {
            examination.tiered(&topic.name, partition.id.partition, &status);
        }
    }
    node.tier.topic_deletion_failure().iter().for_each(|error| examination.tier_deletion_fails(error));
    for held in crate::metrics::transactions::held_back(node, image) {
        examination.open_transaction(held.topic, held.partition, held.age_ms);
    }
    add_observations(&mut examination, node, image);
    examination.finish()
}

/// A node knows only its own connections.
fn add_observations(examination: &mut Examination, node: &Node, image: &Image) {
    let (own, observations) = (node.config.node_id, node.replication.observations());
    for peer in observations.unreachable(image) {
        examination.wal_unreachable(own, peer.id, &peer.address, &peer.reason);
    }
    let delays: Vec<_> = observations.delays().iter().map(|delay| (delay.id, delay.delay_ms)).collect();
    examination.follower_delays(own, &delays);
    for foreign in observations.foreign() {
        examination.other_cluster_calls(&foreign.cluster_id, foreign.id, &foreign.host);
    }
}

/// Returns the nodes of the image. `[[peers]]` may still list removed ones.
fn nodes(node: &Node, image: &Image) -> Vec<NodeFacts> {
    let leads = node.cluster.as_ref().filter(|cluster| cluster.leads());
    let heard_ms = |id| match leads {
        Some(_) if id == node.config.node_id => Some(0),
        Some(cluster) => cluster.heard_ms_ago(id).map(i64::unsigned_abs),
        None => None,
    };
    let disk_silent_ms = |id| match &node.cluster {
        Some(_) if id == node.config.node_id => node.disk.silent_ms(),
        Some(cluster) => cluster.disk_silent_ms(id),
        None => None,
    };
    let is_leader_lost = node.config.follows() && metadata_leader(node).is_none();
    let lost_leader = node.replication.configured_leader_id(&node.metadata.image()).filter(|_| is_leader_lost);
    let registered = image.brokers().map(|broker| {
        let mut facts = NodeFacts { silent_ms: heard_ms(broker.id), ..NodeFacts::new(broker.id, state(broker)) };
        (facts.stage, facts.raft_role) = (Stage::of(broker.transition), raft_role(node, broker));
        if broker.id == node.config.node_id {
            (facts.runs, facts.shortage) = (Some(true), chronik_runtime::commit::disk_shortage(&node.storage, node.config.disk_reserve_bytes));
            facts.state = if facts.state == NodeState::Down { NodeState::Fenced } else { facts.state };
        } else if let Some(cluster) = &node.cluster {
            facts.shortage = cluster.shortage(broker.id);
            see(&mut facts, cluster, broker, node);
        } else if lost_leader == Some(broker.id) {
            (facts.state, facts.silent_ms) = (NodeState::Unreachable, leaderless_ms(node));
        }
        if let Some(silent_ms) = disk_silent_ms(broker.id) {
            (facts.state, facts.silent_ms) = (NodeState::DiskHangs, Some(silent_ms));
        }
        facts
    });
    registered.collect()
}

/// Corrects what the metadata says of another node by what this one hears itself. Followers do not hear each other while a node leads the metadata:
/// then its word holds, and it alone can tell whether a node that was fenced runs.
fn see(facts: &mut NodeFacts, cluster: &Cluster, broker: &BrokerRecord, node: &Node) {
    let is_led = metadata_leader(node).is_some();
    if is_led && !cluster.leads() {
        return;
    }
    let patience = patience(node);
    let contact = cluster.contact(broker.directory_id, patience);
    facts.runs = contact.has_ended.then_some(false);
    let speaks = !contact.has_ended && contact.silent.is_some_and(|silent| silent < patience);
    // In an election only voters talk to each other, so the silence of other nodes means nothing.
    let should_speak = (votes(cluster, node.directory_id) && votes(cluster, broker.directory_id))
        || cluster.metadata_leader(node.config.node_id) == Some(broker.id);
    let is_lost = contact.has_ended || (should_speak && !contact.is_heard);
    if facts.state == NodeState::Down && speaks {
        facts.state = NodeState::Fenced;
    } else if !is_led && is_lost && facts.state != NodeState::Down {
        (facts.state, facts.silent_ms) = (NodeState::Unreachable, contact.silent.map(whole_ms));
    }
}

/// For how long a member may be silent. Without a leader each stands for election within two election timeouts, and asks all others.
fn patience(node: &Node) -> Duration {
    let ms = node.config.cluster.as_ref().map_or(0, |config| config.session_timeout_ms.max(3 * config.election_timeout_ms));
    Duration::from_millis(ms)
}

fn whole_ms(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

fn state(broker: &BrokerRecord) -> NodeState {
    match broker {
        BrokerRecord { fenced: true, .. } => NodeState::Down,
        BrokerRecord { shutting_down: true, .. } => NodeState::Stopping,
        _ => NodeState::Up,
    }
}

/// All that the node knows.
pub(crate) fn report(node: &Node) -> ClusterReport {
    let image = node.metadata.image();
    let health = health(node, &image);
    let lags = lags(node);
    let nodes = health.nodes.iter().map(|health| {
        let broker = image.broker(health.id);
        let endpoint = |name: &str| {
            let endpoint = broker?.endpoints.iter().find(|endpoint| endpoint.name == name)?;
            Some(host_port(&endpoint.host, endpoint.port))
        };
        NodeReport {
            health: *health,
            rack: broker.and_then(|broker| broker.rack.clone()),
            version: match health.id == node.config.node_id {
                true => Some(node.config.program.clone()),
                false => broker.and_then(|broker| node.versions.program(broker.id, broker.epoch)),
            },
            kafka: endpoint("PLAINTEXT"),
            wal: endpoint(chronik_controller::endpoints::WAL_ENDPOINT),
            raft: endpoint(chronik_controller::endpoints::RAFT_ENDPOINT),
            lag_records: lags.get(&health.id).copied(),
            own: (health.id == node.config.node_id).then(|| own(node)),
        }
    });
    ClusterReport {
        cluster_id: node.cluster_id.clone(),
        answered_by: node.config.node_id,
        term: node.metadata.log_progress().term,
        chronik_version: image.chronik_version(),
        leaderless_ms: leaderless_ms(node),
        nodes: nodes.collect(),
        health,
    }
}

fn own(node: &Node) -> OwnReport {
    OwnReport {
        uptime_ms: whole_ms(node.metrics.began.elapsed()),
        disk: node.storage.disk_space().ok().map(|space| (space.total_bytes, space.usable_bytes)),
    }
}

/// What followers lack of the partitions that this node leads.
fn lags(node: &Node) -> BTreeMap<BrokerId, i64> {
    let mut lags = BTreeMap::new();
    for partition in node.partitions.ids().into_iter().filter_map(|id| node.partitions.partition(id)) {
        for (follower, lag) in partition.lags() {
            *lags.entry(follower).or_default() += lag.records;
        }
    }
    lags
}

pub(crate) fn host_port(host: &str, port: u16) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}
