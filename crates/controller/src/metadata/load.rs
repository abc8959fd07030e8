//! The metadata at a start: the snapshot, what the log holds behind it, and this process's registration.

use std::path::Path;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64};
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use arc_swap::ArcSwap;
use bytes::Bytes;
use chronik_consensus::{Membership, Message, SavedSnapshot, Settings as MemberSettings};
use chronik_log::directories::Directories;
use chronik_log::directories::set_back::{self, Cause};
use chronik_log::disk::Disk;
use chronik_log::snapshot::{self as snapshot_file, Snapshot, SnapshotError};
use chronik_log::vote::{self, Vote, VoteError};
use chronik_log::{AppendError, Fatal, Identity, LogConfig, PartitionLog, Storage, UpkeepError};
use chronik_metadata_raft::{
    MetadataRaft, MetadataRaftError, OpenError, RaftOptions, Saved, check_whole, codec, decision, each_record,
    index_at, offset_of,
};
use chronik_runtime::clock::now_ms;
use chronik_runtime::config::{Advertise, ClusterConfig, Config, SyncPolicy};
use chronik_runtime::ids::random_id;
use chronik_runtime::maintenance::MaintenanceWaker;
use chronik_runtime::metrics::Metrics;
use chronik_runtime::settings::Settings;
use chronik_runtime::shutdown::Shutdown;
use chronik_state::ids::LogId;
use chronik_state::metadata::record::{BrokerRecord, Endpoint, Record};
use chronik_state::metadata::succession::TakenOver;
use chronik_state::metadata::{
    BrokerRegistration, ClusterStart, ControllerSettings, Image, LastRun, MetadataError, Restart, SupportedFeature,
};
use thiserror::Error;
use tokio::sync::{mpsc, watch};
use tracing::{info, warn};

use super::snapshot::Snapshots;
use super::{Metadata, raft_id};
use crate::cluster::Cluster;
use crate::endpoints::{RAFT_ENDPOINT, peer_endpoints, wal_address};
use crate::versions::{AboveMaxLevel, check_max_level};

/// An error in loading the metadata.
#[derive(Debug, Error)]
pub enum LoadError {
    /// The metadata on disk could not be opened.
    #[error("{0}")]
    Open(#[from] OpenError),
    /// The snapshot cannot be written.
    #[error("{0}")]
    Snapshot(#[from] SnapshotError),
    /// The directory is that of a read-only follower, and the configuration that of a cluster.
    #[error("this data directory belongs to a read-only follower, which cannot become the first node of a cluster\n\nIt may lack records that its leader has acknowledged.\n\nFix: keep the data directory of the leader, and give this node an empty one. If the leader is lost, first start this node once as a single node")]
    Follower,
    /// `node.properties` cannot be written.
    #[error("{0}")]
    Identity(#[from] chronik_log::IdentityError),
    /// The directory is that of a member of a cluster.
    #[error("this data directory belongs to a node of a cluster, but the configuration describes a single node\n\nFix: start it with the configuration file of the cluster, or with another data directory")]
    OneOfSeveral,
    /// The vote cannot be written.
    #[error("{0}")]
    Vote(#[from] VoteError),
    /// Committed entries could not be applied.
    #[error("{0}")]
    MetadataRaft(#[from] MetadataRaftError),
    /// A bug: the Raft group of a single node refused a step.
    #[error("the single node could not commit its own metadata: {0}")]
    Alone(String),
    /// The configuration does not allow the level of the stored metadata.
    #[error("{0}")]
    Level(#[from] AboveMaxLevel),
    /// This node may not join.
    #[error("{0}")]
    Refused(#[from] MetadataError),
    /// The first records of this start could not be written.
    #[error("{0}")]
    Append(#[from] AppendError),
    /// The store of a replica could not be recorded.
    #[error("{0}")]
    Directories(#[from] chronik_log::directories::DirectoryError),
    /// Replicas have no disk, and the metadata cannot take that in.
    #[error("a disk with replicas is offline\n\nA node runs without one of its disks only at chronik.version 11 or later, and neither as a configured leader nor as its follower.\n\nFix: bring back the disk that the lines above name, or replace the node (docs/operate/disks.md)")]
    OfflineDisk,
    /// The marks of disks that lack records cannot be read or removed.
    #[error("the files metadata/set-back-* or lost-end-* in data_dir cannot be used: {0}\n\nFix: check that disk (df, dmesg)")]
    SetBack(std::io::Error),
    /// The disk failed.
    #[error("{0}")]
    Fatal(#[from] Fatal),
    /// Logs that are no longer in the metadata could not be removed.
    #[error("{0}")]
    Upkeep(#[from] UpkeepError),
}

/// The handles that [`Metadata::load`] takes.
pub struct MetadataHandles<'a> {
    pub config: &'a Config,
    pub settings: &'a Settings,
    pub storage: &'a Arc<Storage>,
    pub shutdown: &'a Arc<Shutdown>,
    pub metrics: &'a Arc<Metrics>,
    pub maintenance: &'a Arc<MaintenanceWaker>,
    /// `None` stands for `storage` alone.
    pub directories: Option<&'a Directories>,
}

impl Metadata {
    /// Makes this the metadata of a member of `cluster`, which follows every event of the Raft group from here on.
    pub fn in_cluster(self, cluster: Option<Arc<Cluster>>) -> Self {
        Metadata { cluster, ..self }
    }

    /// Opens the metadata log and this node's Raft member, which sends its messages to `outbox`. A single node replays the log and
    /// registers this process; a member of a cluster catches up once its control thread runs.
    pub fn load(
        handles: MetadataHandles<'_>,
        identity: &Identity,
        cluster_id: &str,
        outbox: mpsc::UnboundedSender<Message>,
    ) -> Result<Self, LoadError> {
        let MetadataHandles { config, settings, storage, shutdown, metrics, maintenance, directories } = handles;
        let disk = storage.shared_disk();
        let log = storage.create(LogId::METADATA, log_config())?;
        let own_id = raft_id(directory_id(&identity.directory_id));
        let saved = match chronik_metadata_raft::saved(disk.as_ref(), &config.data_dir)? {
            Some(saved) => saved,
            None if identity.founded_alone => chronik_metadata_raft::founded_alone(disk.as_ref(), &config.data_dir, own_id)?,
            None => {
                let older = snapshot_file::read_latest(disk.as_ref(), &config.data_dir)?;
                let founding = take_over_older(&log, older, own_id)?;
                let vote = Vote { term: founding.term, voted_for: 0 };
                // The snapshot last: it says that the rest is there.
                vote::write(disk.as_ref(), &config.data_dir, vote)?;
                let compress = super::snapshot::compresses(config);
                chronik_metadata_raft::snapshot::write(disk.as_ref(), &config.data_dir, &founding, compress)?;
                log.advance_log_start(offset_of(founding.index) + 1)?;
                Saved { snapshot: founding, vote: Some(vote) }
            }
        };
        let alone = config.cluster.is_none();
        let members = saved.snapshot.membership.clone();
        let snapshot_index = saved.snapshot.index;
        let options = RaftOptions {
            settings: member_settings(own_id, config.cluster.as_ref()),
            log: Arc::clone(&log),
            disk,
            data_directory: config.data_dir.clone(),
            cluster_id: cluster_id.to_owned(),
            compress_snapshots: super::snapshot::compresses(config),
            controller: ControllerSettings {
                default_partitions: settings.default_partitions,
                default_replication_factor: settings.default_replication_factor,
                configs: config.kafka.clone(),
                leads_all: (!config.followers().is_empty()).then_some(config.node_id),
            },
            // Nobody listens on a node that is alone, or that stops.
            outbox: Box::new(move |message| _ = outbox.send(message)),
        };
        let mut raft = MetadataRaft::open(options, saved, now_ms())?;
        match (is_single(&members, own_id, raft.applied()), &config.cluster) {
            (false, None) => return Err(LoadError::OneOfSeveral),
            (true, Some(cluster)) => grow(&mut raft, storage, directories, config, cluster, identity)?,
            _ => {}
        }
        if !alone && identity.founded_alone {
            Identity { founded_alone: false, ..identity.clone() }.join(storage.disk(), &config.data_dir, cluster_id)?;
        }
        let mut broker_epoch = -1;
        if config.follows() {
            // It keeps its copy by itself, and registers with its leader.
            raft.member.campaign();
            settle_alone(&mut raft)?;
            check_max_level(raft.applied(), config)?;
            // It fetches these records from its leader again.
            set_back::forget(storage.disk(), &config.data_dir, Cause::LostEnd).map_err(LoadError::SetBack)?;
        } else if alone {
            broker_epoch = lead_alone(&mut raft, config, identity)?;
            pass_used_epochs(&mut raft, storage, config, directories)?;
            declare_set_back(&mut raft, storage, config, Cause::Accepted)?;
            declare_set_back(&mut raft, storage, config, Cause::LostEnd)?;
        }
        if alone {
            // All at once what the group of one has decided so far, of which nobody has heard.
            storage.commit()?;
        }
        let (entries_between, bytes_between) = config.cluster.as_ref().map_or((ENTRIES_BETWEEN, 0), |cluster| {
            (cluster.snapshot_min_interval_entries, cluster.snapshot_max_log_bytes)
        });
        let commit_timeout = config.cluster.as_ref().map_or(5000, |cluster| cluster.rpc_timeout_ms);
        Ok(Metadata {
            node_id: config.node_id,
            directory_id: directory_id(&identity.directory_id),
            storage: Arc::clone(storage),
            shutdown: Arc::clone(shutdown),
            metrics: Arc::clone(metrics),
            maintenance: Arc::clone(maintenance),
            cluster: None,
            publisher: OnceLock::new(),
            // Before the node has caught up, what it knows may be old: nobody is to see it.
            image: ArcSwap::from_pointee(if alone { raft.applied().clone() } else { Image::default() }),
            log,
            term: AtomicU64::new(raft.standing().term),
            applied_index: AtomicU64::new(raft.applied_index()),
            applied_bytes: AtomicU64::new(raft.applied_bytes()),
            disk_calls: raft.disk_calls(),
            broker_epoch: AtomicI64::new(broker_epoch),
            raft: tokio::sync::Mutex::new(raft),
            alone,
            follows: config.follows(),
            published: watch::Sender::default(),
            is_published: AtomicBool::new(alone),
            has_open_round: AtomicBool::new(false),
            is_current: AtomicBool::new(alone && !config.follows()),
            snapshots: Snapshots::new(snapshot_index, entries_between, bytes_between, config.memory.shares().metadata_log_bytes as u64),
            producer_ids: super::producer_ids::ProducerIds::default(),
            commit_timeout: Duration::from_millis(commit_timeout),
        })
    }
}

/// Returns whether the directory holds the data of a node that has never been in a cluster.
pub fn is_of_single_node(disk: &dyn Disk, data_directory: &Path, identity: &Identity) -> Result<bool, LoadError> {
    let Some(Saved { snapshot, .. }) = chronik_metadata_raft::saved(disk, data_directory)? else { return Ok(identity.founded_alone) };
    let own_id = raft_id(directory_id(&identity.directory_id));
    let is_alone = snapshot.membership == Membership::of([own_id]);
    // Opening the metadata reports a snapshot that cannot be decoded.
    Ok(is_alone && decision::image(&snapshot.data).is_ok_and(|image| is_single(&snapshot.membership, own_id, &image)))
}

/// A cluster that has shrunk to one node still has an address for its Raft group.
fn is_single(members: &Membership, own_id: u64, snapshot: &Image) -> bool {
    let mut endpoints = snapshot.brokers().flat_map(|broker| &broker.endpoints);
    *members == Membership::of([own_id]) && endpoints.all(|endpoint| endpoint.name != RAFT_ENDPOINT)
}

/// Makes a single node the first member of a cluster, and reserves the numbers of its peers. The snapshot completes that.
fn grow(raft: &mut MetadataRaft, storage: &Storage, directories: Option<&Directories>, config: &Config, cluster: &ClusterConfig, identity: &Identity) -> Result<(), LoadError> {
    raft.member.campaign();
    settle_alone(raft)?;
    if raft.applied().succession().last().is_some_and(|leader| *leader != directory_id(&identity.directory_id)) {
        storage.commit()?;
        return Err(LoadError::Follower);
    }
    lead_alone(raft, config, identity)?;
    pass_used_epochs(raft, storage, config, directories)?;
    let peers: Vec<_> = cluster.peers.iter().map(|peer| (peer.id, peer_endpoints(peer))).collect();
    let controller = raft.decider().ok_or_else(|| LoadError::Alone("it is not the metadata leader".to_owned()))?;
    let records = controller.grow_from_single(config.node_id, &peers, config.levels().max);
    raft.propose(&records, |_| {}).map_err(|error| LoadError::Alone(error.to_string()))?;
    settle_alone(raft)?;
    storage.commit()?;
    raft.snapshot(0)?;
    info!(
        "this single node is now node {} of a cluster, with its data. Existing topics keep one copy until you run: \
         chronik-server cluster rebalance --copies {}",
        config.node_id,
        peers.len().min(3)
    );
    Ok(())
}

/// Returns whether the directory has neither a vote nor a snapshot of the metadata.
pub fn is_untouched(disk: &dyn Disk, data_directory: &Path) -> Result<bool, LoadError> {
    Ok(vote::read(disk, data_directory)?.is_none() && snapshot_file::read_latest(disk, data_directory)?.is_none())
}

/// Entries behind the last snapshot that make another one due, on a node that is alone.
const ENTRIES_BETWEEN: u64 = 10_000;

/// A group of one elects itself, applies what it had agreed on, and registers its process.
fn lead_alone(raft: &mut MetadataRaft, config: &Config, identity: &Identity) -> Result<i64, LoadError> {
    raft.member.campaign();
    settle_alone(raft)?;
    check_max_level(raft.applied(), config)?;
    take_over(raft, config, identity)?;
    let offset = offset_of(raft.next_index());
    let controller = raft.decider().ok_or_else(|| LoadError::Alone("it is not the metadata leader".to_owned()))?;
    let start = ClusterStart { cluster_id: identity.cluster_id.clone(), features: SupportedFeature::levels_at_birth() };
    let admitted = controller.admit_broker(&start, &registration(config, identity), LastRun::default(), offset);
    let broker_epoch = admitted.reply?;
    let raised = controller.raise_alone(config.node_id, config.levels().max);
    if let (Some(level), Some(_)) = (raised.as_ref().and_then(Record::finalizes), controller.image().cluster_id()) {
        info!(
            "chronik.version is now {level}: earlier versions of chronik-server cannot open this data directory any \
             more. To go back to an earlier version, first run chronik-server cluster \
             downgrade --level 0, then stop this node"
        );
    }
    let records: Vec<Record> = admitted.records.into_iter().chain(raised).collect();
    raft.propose(&records, |_| {}).map_err(|error| LoadError::Alone(error.to_string()))?;
    settle_alone(raft)?;
    raft.forget_entries();
    Ok(broker_epoch)
}

/// The metadata of a single node can go back in time, while another disk keeps its records.
fn pass_used_epochs(raft: &mut MetadataRaft, storage: &Storage, config: &Config, directories: Option<&Directories>) -> Result<(), LoadError> {
    // Only the disk that is away may be able to show that.
    let may_have_lost = directories.is_some_and(|all| !all.offline.is_empty())
        || set_back::is_first_marked(storage.disk(), &config.data_dir).map_err(LoadError::SetBack)?;
    let controller = raft.decider().ok_or_else(|| LoadError::Alone("it is not the metadata leader".to_owned()))?;
    let records = controller.pass_used_epochs(|log| directories?.last_epoch(log), may_have_lost);
    if !records.is_empty() {
        raft.propose(&records, |_| {}).map_err(|error| LoadError::Alone(error.to_string()))?;
        settle_alone(raft)?;
        raft.forget_entries();
    }
    Ok(())
}

/// Stores the loss of the records that stores have given up for this cause. The marks stay until the coordinators agree with it.
fn declare_set_back(raft: &mut MetadataRaft, storage: &Storage, config: &Config, cause: Cause) -> Result<(), LoadError> {
    let Some(logs) = set_back::logs(storage, &config.data_dir, cause).map_err(LoadError::SetBack)? else { return Ok(()) };
    let controller = raft.decider().ok_or_else(|| LoadError::Alone("it is not the metadata leader".to_owned()))?;
    let mut records = Vec::new();
    controller.declare_set_back(config.node_id, &logs, &mut records);
    if !records.is_empty() {
        raft.propose(&records, |_| {}).map_err(|error| LoadError::Alone(error.to_string()))?;
        settle_alone(raft)?;
        raft.forget_entries();
        storage.commit()?;
        let why = match cause {
            Cause::Accepted => "an older disk or a repair was accepted",
            Cause::LostEnd => "the end of a write-ahead log was unreadable or missing",
        };
        warn!(partitions = records.len(), "{why}: partitions may lack acknowledged records");
    }
    Ok(())
}

/// It leads everything, whoever did before, and those that it is told of are its followers.
fn take_over(raft: &mut MetadataRaft, config: &Config, identity: &Identity) -> Result<(), LoadError> {
    let followers = config.followers();
    let stays = |broker: &BrokerRecord| wal_address(broker).is_some_and(|address| followers.contains(&address));
    let controller = raft.decider().ok_or_else(|| LoadError::Alone("it is not the metadata leader".to_owned()))?;
    let mut decided = controller.take_over(config.node_id, directory_id(&identity.directory_id), !followers.is_empty(), stays);
    // A crash has interrupted `grow`.
    let reserved = controller.image().brokers().filter(|broker| broker.transition.is_some());
    decided.records.extend(reserved.map(|broker| Record::UnregisterBroker(broker.id)));
    if decided.records.is_empty() {
        return Ok(());
    }
    raft.propose(&decided.records, |_| {}).map_err(|error| LoadError::Alone(error.to_string()))?;
    settle_alone(raft)?;
    let TakenOver { is_promotion, not_in_sync } = decided.reply;
    if is_promotion {
        info!("this node was a follower and is now the leader; the old leader can return as its follower");
    }
    if not_in_sync > 0 {
        warn!(
            partitions = not_in_sync,
            "when this node last received metadata from its leader, it was not in sync with these partitions: they may lack acknowledged records"
        );
    }
    Ok(())
}

/// Nobody else writes yet, so nothing has to be waited for; nobody hears of it, so the log is synced by the caller, once.
fn settle_alone(raft: &mut MetadataRaft) -> Result<(), LoadError> {
    let sync = async |_| Ok(());
    let settled = pin!(raft.settle(now_ms(), sync, async |_| {})).poll(&mut Context::from_waker(Waker::noop()));
    match settled {
        Poll::Ready(settled) => Ok(settled?),
        Poll::Pending => unreachable!("a sync that does not wait"),
    }
}

/// What a group of one begins with in a directory that was written before its log was that of a Raft group: all that the log came to.
fn take_over_older(log: &Arc<PartitionLog>, older: Option<Snapshot>, own_id: u64) -> Result<SavedSnapshot, LoadError> {
    let membership = Membership::of([own_id]);
    let mut image = Image::default();
    let mut end_offset = 0;
    if let Some(snapshot) = older {
        end_offset = snapshot.end_offset;
        image = decision::image(&snapshot.payload).map_err(|source| OpenError::Record { offset: end_offset, source })?;
    }
    check_whole(log, end_offset)?;
    if log.log_end_offset() == 0 {
        return Ok(SavedSnapshot::founding(membership, Bytes::new()));
    }
    each_record(log, end_offset, now_ms(), |offset, _, value| {
        image.apply(&codec::decode(value).map_err(|source| OpenError::Record { offset, source })?);
        Ok(())
    })?;
    log.note_high_watermark(log.log_end_offset());
    Ok(SavedSnapshot {
        index: index_at(log.log_end_offset() - 1),
        term: log.last_epoch().map_or(1, |epoch| epoch.max(1) as u64),
        membership,
        data: decision::encode(&image.to_records()).into(),
    })
}

/// Milliseconds of one tick of the Raft group.
pub const TICK_MS: u64 = 50;

fn member_settings(own_id: u64, cluster: Option<&ClusterConfig>) -> MemberSettings {
    let Some(cluster) = cluster else { return MemberSettings::new(own_id, 10, 1, 0) };
    let heartbeat = (cluster.heartbeat_interval_ms / TICK_MS).max(1);
    let election = (cluster.election_timeout_ms / TICK_MS).max(heartbeat * 2);
    MemberSettings {
        message_bytes_max: cluster.max_append_entries_bytes,
        in_flight_max: cluster.max_inflight_messages,
        ..MemberSettings::new(own_id, election as usize, heartbeat as usize, 0)
    }
}

/// The host with which a node registers if it has no advertised address.
pub const UNADVERTISED_HOST: &str = "localhost";

/// What this process says of itself; alone it has caught up with itself.
fn registration(config: &Config, identity: &Identity) -> BrokerRegistration {
    let port = config.listen.first().map_or(0, |address| address.port());
    let (host, port) = match &config.advertise {
        Advertise::Fixed { host, port } => (host.clone(), *port),
        // Clients are told the address they came by; what stands here is for the record.
        Advertise::FollowConnection => (UNADVERTISED_HOST.to_owned(), port),
    };
    BrokerRegistration {
        id: config.node_id,
        incarnation_id: random_id(),
        directory_id: directory_id(&identity.directory_id),
        endpoints: vec![Endpoint { name: "PLAINTEXT".to_owned(), host, port, security_protocol: 0 }],
        rack: None,
        // Nobody else may lead what this node has, however its last run ended.
        restart: Restart::Clean,
        confirms_unsynced: config.sync == SyncPolicy::Interval,
        min_in_sync_replicas: config.min_in_sync_replicas(),
        // A node that is its own metadata has caught up with it.
        fenced: false,
    }
}

/// Parses the id of a data directory (KIP-858). A malformed one counts by its first 16 bytes.
pub fn directory_id(text: &str) -> [u8; 16] {
    chronik_runtime::ids::parse_id(text).unwrap_or_else(|| {
        let mut bytes = [0; 16];
        bytes.iter_mut().zip(text.bytes()).for_each(|(byte, character)| *byte = character);
        bytes
    })
}

/// Nothing of the metadata log is deleted by age or size; snapshots move its start.
pub fn log_config() -> LogConfig {
    LogConfig { segment_bytes: 64 << 20, retention_ms: -1, retention_bytes: -1, delete: false, ..LogConfig::default() }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::Ordering;

    use super::*;
    use chronik_log::disk::RealDisk;
    use chronik_log::records::BatchBuilder;
    use chronik_log::{Append, StorageOptions, SyncClass};
    use chronik_state::ids::TopicId;
    use chronik_state::metadata::record::TopicRecord;
    use crate::testing::{self, MetadataFixture};

    fn bring_up(data_dir: &Path) -> Result<MetadataFixture, LoadError> {
        MetadataFixture::with_config(testing::config(data_dir), 1)
    }

    #[test]
    fn the_raft_group_is_told_what_the_file_says() {
        let nowhere = ([127, 0, 0, 1], 0).into();
        let cluster = ClusterConfig {
            election_timeout_ms: 3000,
            heartbeat_interval_ms: 200,
            max_append_entries_bytes: 4096,
            max_inflight_messages: 12,
            ..ClusterConfig::new(Vec::new(), nowhere, nowhere)
        };
        let told = member_settings(7, Some(&cluster));
        assert_eq!((told.election_ticks as u64 * TICK_MS, told.heartbeat_ticks as u64 * TICK_MS), (3000, 200));
        assert_eq!((told.id, told.message_bytes_max, told.in_flight_max), (7, 4096, 12));
    }

    #[test]
    fn a_snapshot_that_could_not_be_written_is_written_without_a_further_entry() {
        let data_dir = tempfile::tempdir().unwrap();
        let fixture = bring_up(data_dir.path()).unwrap();
        let (counted, obstacle) = (&fixture.metrics.snapshots, data_dir.path().join("metadata/snapshot.tmp"));
        std::fs::create_dir(&obstacle).unwrap();
        fixture.metadata.snapshots.want();
        (0..2).for_each(|_| fixture.metadata.snapshot_if_due(counted));
        assert_eq!(counted.taken.value(), 0);
        std::fs::remove_dir(&obstacle).unwrap();
        (0..2).for_each(|_| fixture.metadata.snapshot_if_due(counted));
        assert_eq!(counted.taken.value(), 1);
    }

    #[test]
    fn a_lost_snapshot_refuses_to_start_rather_than_forget_the_topics() {
        let data_dir = tempfile::tempdir().unwrap();
        let fixture = bring_up(data_dir.path()).unwrap();
        fixture.metadata.snapshot(&fixture.metrics.snapshots).unwrap();
        let counted = &fixture.metrics.snapshots;
        assert!(counted.taken.value() == 1 && counted.last_bytes.load(Ordering::Relaxed) > 0);
        fixture.storage.close(now_ms()).unwrap();
        drop(fixture);
        let fixture = bring_up(data_dir.path()).unwrap();
        fixture.storage.close(now_ms()).unwrap();
        drop(fixture);
        std::fs::remove_dir_all(data_dir.path().join("metadata")).unwrap();
        let error = bring_up(data_dir.path()).err();
        assert!(matches!(error, Some(LoadError::Open(OpenError::Missing { .. }))), "{error:?}");
    }

    fn own_id(fixture: &MetadataFixture) -> u64 {
        raft_id(fixture.metadata.image().broker(1).unwrap().directory_id)
    }

    /// Before the log was that of a Raft group it held records one by one, and a snapshot had no membership.
    #[test]
    fn a_directory_of_before_is_taken_over_with_all_that_it_knew() {
        for with_snapshot in [false, true] {
            let data_dir = tempfile::tempdir().unwrap();
            let config = Config { data_dir: data_dir.path().to_owned(), ..Config::default() };
            let topic = |number: u8| Record::Topic(TopicRecord { topic_id: TopicId([number; 16]), name: format!("t{number}") });
            let fresh = Identity { cluster_id: "cluster".to_owned(), node_id: 1, directory_id: "directory".to_owned(), founded_alone: false };
            fresh.format(&RealDisk, data_dir.path(), true).unwrap();
            let (storage, _) = Storage::open(Arc::new(RealDisk), StorageOptions::new(data_dir.path()), now_ms()).unwrap();
            let log = storage.create(LogId::METADATA, log_config()).unwrap();
            for number in 1..=3 {
                let mut batch = BatchBuilder::new();
                let mut bytes = Vec::new();
                codec::encode(&topic(number), &mut bytes);
                batch.record(now_ms(), None, Some(&bytes), &[]);
                let append = Append { leader_epoch: 4, now_ms: now_ms(), sync: SyncClass::Commit, privileged: true };
                log.append(batch.build().as_valid(), append).unwrap();
            }
            if with_snapshot {
                let payload = decision::encode(&[topic(1), topic(2)]);
                let before = Snapshot { end_offset: 2, epoch: 4, membership: None, payload };
                snapshot_file::write(storage.disk(), data_dir.path(), &before, false).unwrap();
                log.advance_log_start(2).unwrap();
            }
            storage.close(now_ms()).unwrap();
            drop((log, storage));
            let mut epochs = Vec::new();
            for _ in 0..3 {
                let fixture = bring_up(&config.data_dir).unwrap();
                let image = fixture.metadata.image();
                let names: Vec<_> = image.topics().map(|topic| topic.name.to_string()).collect();
                assert_eq!(names, ["t1", "t2", "t3"], "with a snapshot: {with_snapshot}");
                assert!(fixture.metadata.log_progress().term > 4, "a new leader has a new term");
                epochs.push(fixture.metadata.broker_epoch());
                fixture.storage.close(now_ms()).unwrap();
            }
            assert!(epochs.is_sorted_by(|a, b| a < b), "{epochs:?}");
        }
    }

    fn start_and_stop(data_dir: &Path) {
        let fixture = bring_up(data_dir).unwrap();
        fixture.storage.close(now_ms()).unwrap();
    }

    /// What the first start need not write down is known by the second, which votes anew, and writes that.
    #[test]
    fn the_first_start_of_a_node_on_its_own_has_no_vote_to_write_and_a_snapshot_brings_it() {
        let data_dir = tempfile::tempdir().unwrap();
        let vote = || vote::read(&RealDisk, data_dir.path()).unwrap();
        start_and_stop(data_dir.path());
        assert_eq!(vote(), None);
        std::fs::remove_dir(data_dir.path().join("metadata")).expect("it is empty");
        start_and_stop(data_dir.path());
        assert_eq!(vote().map(|vote| vote.term), Some(3), "the second election");
        let data_dir = tempfile::tempdir().unwrap();
        let fixture = bring_up(data_dir.path()).unwrap();
        fixture.metadata.snapshot(&fixture.metrics.snapshots).unwrap();
        let written = vote::read(&RealDisk, data_dir.path()).unwrap();
        assert_eq!(written, Some(Vote { term: 2, voted_for: own_id(&fixture) }));
        fixture.storage.close(now_ms()).unwrap();
        drop(fixture);
        start_and_stop(data_dir.path());
    }

    #[test]
    fn a_single_node_becomes_a_member_of_a_cluster_for_good() {
        let data_dir = tempfile::tempdir().unwrap();
        start_and_stop(data_dir.path());
        let nowhere = ([127, 0, 0, 1], 0).into();
        let at = |port| chronik_runtime::config::HostPort { host: "localhost".to_owned(), port };
        let peer = |id: u16| chronik_runtime::config::Peer { id: id.into(), kafka: at(10 + id), wal: at(20 + id), raft: at(30 + id) };
        let cluster = Some(ClusterConfig::new(vec![peer(1), peer(2)], nowhere, nowhere));
        let config = Config { data_dir: data_dir.path().to_owned(), listen: vec![nowhere], reactors: 1, cluster, ..Config::default() };
        let (identity, storage) = testing::open_directory(&config);
        let listener = chronik_runtime::socket::bind(nowhere).unwrap();
        let (fixture, cluster) = MetadataFixture::member(config, storage, &identity, Default::default(), listener);
        let image = cluster.known();
        assert_eq!(image.brokers().map(|broker| (broker.id, broker.raft_id().is_some())).collect::<Vec<_>>(), [(1, true), (2, false)]);
        fixture.storage.close(now_ms()).unwrap();
        drop((fixture, cluster));
        let error = bring_up(data_dir.path()).err();
        assert!(matches!(error, Some(LoadError::OneOfSeveral)), "{error:?}");
    }

    #[test]
    fn a_node_that_forgot_its_vote_does_not_start() {
        let data_dir = tempfile::tempdir().unwrap();
        start_and_stop(data_dir.path());
        start_and_stop(data_dir.path());
        std::fs::remove_file(data_dir.path().join("metadata/vote")).unwrap();
        let error = bring_up(data_dir.path()).err();
        assert!(matches!(error, Some(LoadError::Open(OpenError::NoVote))), "{error:?}");
    }

    #[test]
    fn a_snapshot_of_what_the_log_never_held_refuses_to_start() {
        let data_dir = tempfile::tempdir().unwrap();
        start_and_stop(data_dir.path());
        let fixture = bring_up(data_dir.path()).unwrap();
        let end_offset = fixture.metadata.log.log_end_offset() + 1;
        let membership = Some(Membership::of([own_id(&fixture)]).encode());
        let ahead = snapshot_file::Snapshot { end_offset, epoch: 1, membership, payload: Vec::new() };
        snapshot_file::write(fixture.storage.disk(), data_dir.path(), &ahead, false).unwrap();
        fixture.storage.close(now_ms()).unwrap();
        drop(fixture);
        let error = bring_up(data_dir.path()).err();
        assert!(matches!(error, Some(LoadError::Open(OpenError::Missing { .. }))), "{error:?}");
    }
}
