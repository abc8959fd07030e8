//! The cluster as one of its nodes sees it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use chronik_controller::cluster::Cluster;
use chronik_controller::cluster::disk::DiskState;
use chronik_controller::control::members::report;
use chronik_controller::metadata::Metadata;
use chronik_controller::versions::Versions;
use chronik_link::Links;
use chronik_replica::partition::registry::PartitionRegistry;
use chronik_replica::replication::Replication;
use chronik_replica::tier::TierManager;
use chronik_runtime::config::{Config, HostPort};
use chronik_runtime::metrics::Metrics;
use chronik_runtime::stores::Stores;
use chronik_schema_store::SchemaStore;
use chronik_state::health::{DirectoryFault, Examination, Health, NodeFacts, NodeHealth, NodeState, PartitionFacts, RaftRole, Shortage, Stage};
use chronik_state::ids::BrokerId;
use chronik_state::metadata::Image;
use chronik_state::metadata::record::{BrokerRecord, NO_LEADER};
use chronik_wire::members;

use crate::limits::Limits;

/// The parts that a node's view of its cluster is read from.
pub(crate) struct ClusterReporter {
    pub(crate) journal: Option<Arc<chronik_journal::Journal>>,
    pub(crate) restore_faults: Arc<chronik_journal::RestoreFaults>,
    pub(crate) config: Arc<Config>,
    pub(crate) stores: Arc<Stores>,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) cluster_id: String,
    pub(crate) directory_id: [u8; 16],
    pub(crate) metadata: Arc<Metadata>,
    pub(crate) cluster: Option<Arc<Cluster>>,
    pub(crate) versions: Arc<Versions>,
    pub(crate) disk: Arc<DiskState>,
    pub(crate) partitions: Arc<PartitionRegistry>,
    pub(crate) replication: Arc<Replication>,
    pub(crate) tier: Arc<TierManager>,
    pub(crate) schemas: SchemaStore,
    pub(crate) links: Arc<Links>,
    pub(crate) limits: Arc<Limits>,
}

/// One node's view of its cluster.
#[derive(Clone, Debug)]
pub struct ClusterReport {
    /// The cluster id.
    pub cluster_id: String,
    /// The id of the reporting node.
    pub answered_by: i32,
    /// The newest term of the metadata's Raft group that it knows.
    pub term: i32,
    /// The finalized level of `chronik.version`.
    pub chronik_version: i16,
    /// The milliseconds without a known metadata leader, which is the age of the data on topics and nodes. None while a
    /// leader is known.
    pub leaderless_ms: Option<u64>,
    /// The health of the cluster, with its reasons.
    pub health: Health,
    /// The parts that this verdict does not cover, and `cluster status` does.
    pub not_examined: Vec<&'static str>,
    /// Every node, in the order of [`Health::nodes`].
    pub nodes: Vec<NodeReport>,
}

/// The state of one node, as the reporting node sees it.
#[derive(Clone, Debug)]
pub struct NodeReport {
    /// Its health and its share of the partitions.
    pub health: NodeHealth,
    /// Its rack.
    pub rack: Option<String>,
    /// The version of its program; the metadata leader knows that of every node, the others their own.
    pub version: Option<String>,
    /// Its address for Kafka clients.
    pub kafka: Option<String>,
    /// Its address for records from leaders.
    pub wal: Option<String>,
    /// Its address for the metadata's Raft group.
    pub raft: Option<String>,
    /// The records that it lacks in partitions that the reporting node leads; none if there are none.
    pub lag_records: Option<i64>,
    /// Present only for the reporting node itself.
    pub own: Option<OwnReport>,
}

/// The figures that a node has only about itself.
#[derive(Clone, Copy, Debug)]
pub struct OwnReport {
    /// The time since it opened its log.
    pub uptime_ms: u64,
    /// The total and free bytes of the file systems for its replicas, if they report them.
    pub disk: Option<(u64, u64)>,
}

/// Who leads the metadata, as far as the node knows.
pub(crate) fn metadata_leader(reporter: &ClusterReporter) -> Option<BrokerId> {
    match &reporter.cluster {
        None if reporter.config.follows() => match reporter.replication.leader_silence() {
            None => reporter.replication.configured_leader_id(&reporter.metadata.image()),
            Some(_) => None,
        },
        None => Some(reporter.config.node_id),
        Some(cluster) => cluster.metadata_leader(reporter.config.node_id).filter(|_| lost_leader_silence(reporter, cluster).is_none()),
    }
}

/// Returns for how long the metadata leader has been silent, if this node has no vote and has lost it. Such a node starts no election,
/// so its Raft state keeps naming the last leader.
fn lost_leader_silence(reporter: &ClusterReporter, cluster: &Cluster) -> Option<Duration> {
    let own = reporter.config.node_id;
    let leader = cluster.metadata_leader(own).filter(|id| *id != own && !votes(cluster, reporter.directory_id))?;
    let contact = cluster.contact(reporter.metadata.image().broker(leader)?.directory_id, patience(reporter));
    contact.silent.filter(|_| !contact.is_heard)
}

fn votes(cluster: &Cluster, directory_id: [u8; 16]) -> bool {
    cluster.quorum().voters.contains(&chronik_controller::metadata::raft_id(directory_id))
}

fn raft_role(reporter: &ClusterReporter, broker: &BrokerRecord) -> Option<RaftRole> {
    let configured = reporter.config.cluster.as_ref()?.voters_max;
    let voters_max = reporter.metadata.image().voters_across_sites(configured, &[]).unwrap_or(configured);
    Some(match report::raft_role(broker, &reporter.cluster.as_ref()?.quorum(), voters_max) {
        members::RaftRole::Absent => RaftRole::Absent,
        members::RaftRole::Voter => RaftRole::Voter,
        members::RaftRole::Learner => RaftRole::Learner,
        members::RaftRole::Observer => RaftRole::Observer,
    })
}

/// For how long no metadata leader has been known; none while one is.
pub(crate) fn leaderless_ms(reporter: &ClusterReporter) -> Option<u64> {
    let leaderless = match &reporter.cluster {
        Some(cluster) => cluster.leaderless().or_else(|| lost_leader_silence(reporter, cluster)),
        None if reporter.config.follows() => reporter.replication.leader_silence(),
        None => None,
    };
    leaderless.map(whole_ms)
}

/// See [`Gateway::lost_nodes`](crate::Gateway::lost_nodes).
pub(crate) fn lost_nodes(reporter: &ClusterReporter) -> Option<Vec<BrokerId>> {
    reporter.cluster.as_ref().filter(|_| metadata_leader(reporter).is_none())?;
    let is_lost = |node: &NodeFacts| matches!(node.state, NodeState::Down | NodeState::Unreachable);
    Some(nodes(reporter, &reporter.metadata.image()).into_iter().filter(is_lost).map(|node| node.id).collect())
}

/// The verdict upon what the node knows, without the links, which have metrics of their own.
pub(crate) fn health(reporter: &ClusterReporter, image: &Image) -> Health {
    let mut examination = Examination::new(metadata_leader(reporter), nodes(reporter, image)).leaderless_for(leaderless_ms(reporter));
    if reporter.config.follows() {
        examination = examination.with_configured_leader();
    }
    for (id, site) in image.brokers().filter_map(|broker| Some((broker.id, broker.site.clone()?))) {
        examination.site(id, site);
    }
    add_directories(&mut examination, reporter, image);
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
                commits_by_quorum: partition.quorum.is_wanted,
            });
        }
    }
    // Of other nodes' disks this one knows nothing.
    if reporter.stores.room() == chronik_state::metadata::record::Room::Cordoned {
        examination.cordoned(reporter.config.node_id);
    }
    for segment in reporter.stores.damaged_segments() {
        if let Some(topic) = image.topics().find(|topic| topic.id == segment.log.topic) {
            examination.damaged(&topic.name, segment.log.partition, reporter.config.node_id);
        }
    }
    for partition in reporter.tier.replicas() {
        if let Some((topic, status)) = image.topic_by_id(partition.id.topic).zip(reporter.tier.status(&partition)) {
            examination.tiered(&topic.name, partition.id.partition, &status);
        }
    }
    reporter.tier.topic_deletion_failure().iter().for_each(|error| examination.tier_deletion_fails(error));
    if let Some(cause) = reporter.schemas.invalid_record() {
        examination.invalid_schema_record(reporter.config.node_id, &cause);
    }
    reporter.limits.share_partitions.held_dead_letters().iter().for_each(|line| examination.held_dead_letters(line));
    reporter.limits.share_partitions.deleted_jobs().iter().for_each(|line| examination.deleted_jobs(line));
    let table_troubles = image.table_troubles_on(reporter.config.node_id, |url| reporter.config.tables.is_elsewhere(url));
    table_troubles.iter().for_each(|line| examination.table_trouble(line));
    for limit in reporter.limits.reached() {
        examination.limit_reached(reporter.config.node_id, limit);
    }
    for held in held_back(&reporter.partitions, image) {
        examination.open_transaction(held.topic, held.partition, held.age_ms);
    }
    add_observations(&mut examination, reporter, image);
    let mut health = examination.finish();
    let restoring = image.topics().filter(|topic| topic.configs.contains_key(chronik_state::backup::RESTORE_CONFIG));
    health.note_unfinished_restores(restoring.map(|topic| topic.name.to_string()).collect());
    health.note_unlinked_sites(reporter.config.unlinked_sites.iter().cloned().collect());
    health
}

/// Adds the faults of the directories of this node. Those of the disk count only if it has several.
fn add_directories(examination: &mut Examination, reporter: &ClusterReporter, image: &Image) {
    let leads = |id: &_| reporter.partitions.partition(*id).is_some_and(|partition| partition.epoch_as_leader().is_some());
    let states = if reporter.stores.directories.has_ledger() { reporter.stores.states() } else { Vec::new() };
    let faults = states.into_iter().filter_map(|state| match state.store {
        Err(reason) => Some((state.name, DirectoryFault::Offline { reason })),
        Ok(store) if store.hangs() => {
            let leaders = store.storage.log_ids().into_iter().filter(leads).count();
            for log in store.storage.log_ids() {
                image.topic_by_id(log.topic).inspect(|topic| examination.replica_hangs(&topic.name, log.partition, reporter.config.node_id));
            }
            store.silent_ms.lock().map(|silent_ms| (state.name, DirectoryFault::Hangs { silent_ms, leaders }))
        }
        Ok(store) if store.storage.is_full() => {
            let leaders = store.storage.log_ids().into_iter().filter(leads).count();
            let [free_bytes, wal_free_bytes] = [state.space, store.storage.wal_disk_space()].map(|space| Some(space?.usable_bytes));
            let shortage = Shortage::of_fuller_disk(free_bytes.unwrap_or(0), wal_free_bytes, reporter.config.disk_reserve_bytes);
            for log in store.storage.log_ids() {
                if let Some(topic) = image.topic_by_id(log.topic) {
                    examination.replica_lacks_space(&topic.name, log.partition, reporter.config.node_id, shortage);
                }
            }
            let replicas = store.storage.log_ids().into_iter().filter(|log| image.topic_by_id(log.topic).is_some()).count();
            Some(DirectoryFault::full(state.name, shortage, (replicas, leaders), store.index == reporter.stores.first().index))
        }
        Ok(store) => reporter.stores.old_copies(store).map(|(count, example)| (state.name, DirectoryFault::OldCopies { count, example })),
    });
    let fault = |lost| (reporter.stores.first().path.display().to_string(), DirectoryFault::LostRecords(lost));
    let paused = reporter.stores.online().filter(|store| !store.storage.is_full()).filter_map(|store| {
        let (count, example) = reporter.partitions.paused_in(store, image)?;
        Some((store.path.display().to_string(), DirectoryFault::PausedReplicas { count, example }))
    });
    for (path, fault) in Vec::from_iter(faults.chain(paused).chain(reporter.stores.lost_records().map(fault))) {
        examination.directory(reporter.config.node_id, &path, &fault);
    }
}

/// A node knows only its own connections.
fn add_observations(examination: &mut Examination, reporter: &ClusterReporter, image: &Image) {
    let (own, observations) = (reporter.config.node_id, reporter.replication.observations());
    for peer in observations.unreachable(image) {
        examination.wal_unreachable(own, peer.id, &peer.address, &peer.reason);
    }
    let round_trips: Vec<_> = observations.round_trips().iter().map(|trip| (trip.id, trip.duration_us)).collect();
    examination.round_trips(own, &round_trips, reporter.config.cluster.as_ref().map_or(0, |config| config.election_timeout_ms));
    let delays: Vec<_> = observations.delays().iter().map(|delay| (delay.id, delay.delay_ms)).collect();
    examination.follower_delays(own, &delays);
    for foreign in observations.foreign() {
        examination.other_cluster_calls(&foreign.cluster_id, foreign.id, &foreign.host);
    }
}

/// Returns the nodes of the image. `[[peers]]` may still list removed ones.
fn nodes(reporter: &ClusterReporter, image: &Image) -> Vec<NodeFacts> {
    let leads = reporter.cluster.as_ref().filter(|cluster| cluster.leads());
    let heard_ms = |id| match leads {
        Some(_) if id == reporter.config.node_id => Some(0),
        Some(cluster) => cluster.heard_ms_ago(id).map(i64::unsigned_abs),
        None => None,
    };
    let silence = |id| match &reporter.cluster {
        _ if id == reporter.config.node_id => reporter.disk.silence(),
        Some(cluster) => cluster.silence(id),
        None => None,
    };
    let is_leader_lost = reporter.config.follows() && metadata_leader(reporter).is_none();
    let lost_leader = reporter.replication.configured_leader_id(&reporter.metadata.image()).filter(|_| is_leader_lost);
    let registered = image.brokers().map(|broker| {
        let mut facts = NodeFacts { silent_ms: heard_ms(broker.id), ..NodeFacts::new(broker.id, state(broker)) };
        (facts.stage, facts.raft_role) = (Stage::of(broker.transition), raft_role(reporter, broker));
        if broker.id == reporter.config.node_id {
            (facts.runs, facts.shortage) = (Some(true), reporter.stores.shortage(reporter.config.disk_reserve_bytes));
            facts.state = if facts.state == NodeState::Down { NodeState::Fenced } else { facts.state };
        } else if let Some(cluster) = &reporter.cluster {
            facts.shortage = cluster.shortage(broker.id);
            see(&mut facts, cluster, broker, reporter);
        } else if lost_leader == Some(broker.id) {
            (facts.state, facts.silent_ms) = (NodeState::Unreachable, leaderless_ms(reporter));
        }
        if let Some(silence) = silence(broker.id) {
            let state = if silence.is_thread { NodeState::ThreadHangs } else { NodeState::DiskHangs };
            (facts.state, facts.silent_ms) = (state, Some(silence.silent_ms));
        }
        facts
    });
    registered.collect()
}

/// Corrects what the metadata says of another node by what this one hears itself. Followers do not hear each other while a node leads the metadata:
/// then its word holds, and it alone can tell whether a node that was fenced runs.
fn see(facts: &mut NodeFacts, cluster: &Cluster, broker: &BrokerRecord, reporter: &ClusterReporter) {
    let is_led = metadata_leader(reporter).is_some();
    if is_led && !cluster.leads() {
        return;
    }
    let patience = patience(reporter);
    let contact = cluster.contact(broker.directory_id, patience);
    facts.runs = contact.has_ended.then_some(false);
    let speaks = !contact.has_ended && contact.silent.is_some_and(|silent| silent < patience);
    // In an election only voters talk to each other, so the silence of other nodes means nothing.
    let should_speak = (votes(cluster, reporter.directory_id) && votes(cluster, broker.directory_id))
        || cluster.metadata_leader(reporter.config.node_id) == Some(broker.id);
    let is_lost = contact.has_ended || (should_speak && !contact.is_heard);
    if facts.state == NodeState::Down && speaks {
        facts.state = NodeState::Fenced;
    } else if !is_led && is_lost && facts.state != NodeState::Down {
        (facts.state, facts.silent_ms) = (NodeState::Unreachable, contact.silent.map(whole_ms));
    }
}

/// For how long a member may be silent. Without a leader each stands for election within two election timeouts, and asks all others.
fn patience(reporter: &ClusterReporter) -> Duration {
    let ms = reporter.config.cluster.as_ref().map_or(0, |config| config.session_timeout_ms.max(3 * config.election_timeout_ms));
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
pub(crate) fn report(reporter: &ClusterReporter) -> ClusterReport {
    let image = reporter.metadata.image();
    let mut health = health(reporter, &image);
    reporter.links.examine(&mut health);
    reporter.journal.iter().for_each(|journal| journal.examine(&mut health));
    reporter.restore_faults.examine(&mut health);
    let lags = lags(reporter);
    let nodes = health.nodes.iter().map(|health| {
        let broker = image.broker(health.id);
        let endpoint = |name: &str| {
            let endpoint = broker?.endpoints.iter().find(|endpoint| endpoint.name == name)?;
            Some(HostPort { host: endpoint.host.clone(), port: endpoint.port }.to_string())
        };
        NodeReport {
            health: *health,
            rack: broker.and_then(|broker| broker.rack.clone()),
            version: match health.id == reporter.config.node_id {
                true => Some(reporter.config.program.clone()),
                false => broker.and_then(|broker| reporter.versions.program(broker.id, broker.epoch)),
            },
            kafka: endpoint("PLAINTEXT"),
            wal: endpoint(chronik_controller::endpoints::WAL_ENDPOINT),
            raft: endpoint(chronik_controller::endpoints::RAFT_ENDPOINT),
            lag_records: lags.get(&health.id).copied(),
            own: (health.id == reporter.config.node_id).then(|| own(reporter)),
        }
    });
    ClusterReport {
        cluster_id: reporter.cluster_id.clone(),
        answered_by: reporter.config.node_id,
        term: reporter.metadata.log_progress().term,
        chronik_version: image.chronik_version(),
        leaderless_ms: leaderless_ms(reporter),
        nodes: nodes.collect(),
        not_examined: not_examined(&image).into_iter().chain(backup_elsewhere(reporter)).collect(),
        health,
    }
}

fn backup_elsewhere(reporter: &ClusterReporter) -> Option<&'static str> {
    reporter.journal.as_ref()?.status().writing_ms.is_none().then_some("the continuous backup")
}

fn not_examined(image: &Image) -> Vec<&'static str> {
    let others = "damaged records, offline disks, connections, limits, tiering, links and schema registries of other nodes";
    (image.brokers().count() > 1).then_some(others).into_iter().collect()
}

fn own(reporter: &ClusterReporter) -> OwnReport {
    OwnReport {
        uptime_ms: whole_ms(reporter.metrics.began.elapsed()),
        disk: reporter.stores.spaces().map(|space| (space.total_bytes, space.usable_bytes)).reduce(|sum, next| (sum.0 + next.0, sum.1 + next.1)),
    }
}

/// What followers lack of the partitions that this node leads.
fn lags(reporter: &ClusterReporter) -> BTreeMap<BrokerId, i64> {
    let mut lags = BTreeMap::new();
    for partition in reporter.partitions.ids().into_iter().filter_map(|id| reporter.partitions.partition(id)) {
        for (follower, lag) in partition.lags() {
            *lags.entry(follower).or_default() += lag.records;
        }
    }
    lags
}

/// A partition with an open transaction.
pub(crate) struct HeldBack<'a> {
    pub(crate) topic: &'a str,
    pub(crate) partition: i32,
    pub(crate) age_ms: u64,
    /// Between the last stable offset and the high watermark.
    pub(crate) records: i64,
}

pub(crate) fn held_back<'a>(partitions: &PartitionRegistry, image: &'a Image) -> Vec<HeldBack<'a>> {
    let found = partitions.ids().into_iter().filter_map(|id| {
        let partition = partitions.partition(id)?;
        let age_ms = partition.transaction_age_ms()?;
        let high_watermark = partition.high_watermark();
        let records = high_watermark - partition.log.last_stable_offset(high_watermark);
        Some(HeldBack { topic: &image.topic_by_id(id.topic)?.name, partition: id.partition, age_ms, records })
    });
    found.collect()
}

