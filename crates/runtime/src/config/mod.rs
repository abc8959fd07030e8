//! What a node is told at its start. Parsed and checked by the command line; plain data here.

pub mod http;
pub mod security;

use std::collections::BTreeMap;
use std::net::{Ipv6Addr, SocketAddr};
use std::path::{PathBuf, absolute};

use chronik_state::access::acl::AclSettings;

use crate::config::security::SecurityConfig;

/// Everything that a node needs to know before it opens its files and ports.
#[derive(Clone, Debug)]
pub struct Config {
    /// The version of the program, with its commit: what other nodes are told.
    pub program: String,
    /// This node's number: what clients see as the broker id.
    pub node_id: i32,
    /// Somebody has said so. Else a data directory that has a number keeps it, and a new follower ([`Part::Follows`]) draws one.
    pub node_id_is_chosen: bool,
    /// Where the log, the metadata and the identity of this node live. Created when absent.
    pub data_dir: PathBuf,
    /// The addresses to listen on for Kafka clients; port 0 lets the system choose.
    pub listen: Vec<SocketAddr>,
    /// What clients are told to connect to.
    pub advertise: Advertise,
    /// Further listeners, TLS and SASL.
    pub security: SecurityConfig,
    /// When an acknowledged record is on disk.
    pub sync: SyncPolicy,
    /// With [`SyncPolicy::Interval`]: the longest time an acknowledged record stays unsynced.
    pub sync_interval_ms: u64,
    /// Size of one file of the write-ahead log.
    pub wal_file_bytes: u64,
    /// How much write-ahead log may lie behind the last checkpoint: what a restart has to replay.
    pub checkpoint_distance_bytes: u64,
    /// Produce is refused while the data directory's file system has less than this left.
    pub disk_reserve_bytes: u64,
    /// So much a second is read of old records, to find damage before a consumer does; 0 for nothing.
    pub scrub_bytes_per_second: u64,
    /// Connections at one time; a further one is closed at once. Kafka's `max.connections`.
    pub connections_max: usize,
    /// The most connections for which the process has file descriptors: the bound of a dynamic `max.connections`.
    pub connections_ceiling: usize,
    /// How many file descriptors may be held for segments.
    pub segment_descriptors_max: usize,
    /// Memory that requests may hold while they arrive, over all connections.
    pub request_memory_bytes: usize,
    /// Access control.
    pub acl: AclSettings,
    /// Threads that serve sockets; 0 for one per core.
    pub reactors: usize,
    /// The cluster that this node is part of; none for a node on its own.
    pub cluster: Option<ClusterConfig>,
    /// Its part where one node leads everything and others copy it, without elections; none for a node that has nothing to do with that.
    pub one_leader: Option<OneLeader>,
    /// Whether SIGHUP stops the node like SIGTERM, as where its terminal has closed. Else the signal is left to the caller.
    pub stops_on_hangup: bool,
    /// The object store and its use.
    pub tier: TierConfig,
    /// What it tells of itself in numbers.
    pub metrics: MetricsConfig,
    /// Settings by Kafka's own names, checked: what DescribeConfigs answers and topics inherit.
    pub kafka: BTreeMap<String, String>,
}

/// One node leads everything and others copy it, until somebody starts them otherwise.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OneLeader {
    /// What this node does.
    pub part: Part,
    /// A follower that has not had everything for this long leaves the in-sync set, as one does that does not answer for as long.
    pub replica_lag_max_ms: u64,
}

/// What a node does where one leads everything.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Part {
    /// It leads, and looks for its followers at these addresses.
    Leads { followers: Vec<HostPort> },
    /// It copies what its leader has, who comes to it here, and is only read from.
    Follows { listen: SocketAddr },
}

/// The settings of `[tier]`.
#[derive(Clone, Debug)]
pub struct TierConfig {
    /// None if no store is configured.
    pub store: Option<chronik_tier::StoreConfig>,
    /// The memory for data read from the store. Uploads use up to half as much again.
    pub cache_bytes: usize,
}

impl Default for TierConfig {
    fn default() -> Self {
        TierConfig { store: None, cache_bytes: 24 << 20 }
    }
}

/// How much a node tells of itself in numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MetricsConfig {
    /// Down to what.
    pub detail: Detail,
    /// Whether it also tells by the names that kafka_exporter and kafka-lag-exporter have.
    pub of_exporters: bool,
    /// Lines of one answer; what tells of topics, groups and partitions is left out beyond it.
    pub series_max: usize,
}

/// The detail of metrics. Each level includes those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Detail {
    /// The node as a whole.
    Node,
    /// Topics and groups.
    Topic,
    /// Partitions.
    Partition,
}

impl Detail {
    /// As the configuration names it.
    pub fn as_str(self) -> &'static str {
        match self {
            Detail::Node => "node",
            Detail::Topic => "topic",
            Detail::Partition => "partition",
        }
    }
}

/// A cluster, as the file of one of its nodes describes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterConfig {
    /// Every node that the cluster is founded with, this one among them, by ascending number.
    pub peers: Vec<Peer>,
    /// Where this node listens for the records of leaders.
    pub wal_listen: SocketAddr,
    /// Where this node listens for the metadata's Raft group and for other nodes' requests.
    pub raft_listen: SocketAddr,
    /// Where the peers are looked for before the list; none if they are where the list has them.
    pub dns: Option<Dns>,
    /// Where this node stands, by the operator's own names (KIP-36).
    pub rack: Option<String>,
    /// A follower of the metadata that hears nothing of its leader for one to two times this would be leader.
    pub election_timeout_ms: u64,
    /// The metadata leader's words come at least this often.
    pub heartbeat_interval_ms: u64,
    /// A broker that the metadata leader has not heard for this long is fenced: others lead its partitions.
    pub session_timeout_ms: u64,
    /// A snapshot of the metadata is due when its log has grown by this many bytes.
    pub snapshot_max_log_bytes: u64,
    /// But not before it has grown by this many entries.
    pub snapshot_min_interval_entries: u64,
    /// How a snapshot of the metadata is compressed.
    pub snapshot_compression: SnapshotCompression,
    /// Messages to one follower of the metadata that may be on their way unanswered.
    pub max_inflight_messages: usize,
    /// Bytes of entries in one of them, unless one entry alone has more.
    pub max_append_entries_bytes: u64,
    /// A request to another node that takes longer has failed.
    pub rpc_timeout_ms: u64,
    /// A follower that has not had everything for this long leaves the in-sync set.
    pub replica_lag_max_ms: u64,
    /// Whether a node that stops hands the metadata's leadership over first.
    pub enable_leadership_transfer: bool,
    /// How long it waits for that.
    pub leadership_transfer_timeout_ms: u64,
    /// Whether leaders send consumers to followers (KIP-392).
    pub fetch_from_followers: bool,
    /// Changes arrive as events; this often it is looked whether one was missed.
    pub discovery_interval_ms: u64,
    /// Nodes that have no records for each other say so at least this often.
    pub wal_heartbeat_interval_ms: u64,
    /// A connection over which nothing came for this long is closed, and made anew.
    pub wal_silence_max_ms: u64,
    /// At most so many nodes vote in the Raft group of the metadata. The others are observers.
    pub voters_max: usize,
    /// The replicas of a node that is down for this long are restored on other nodes; none for never.
    pub restore_copies_after_ms: Option<u64>,
    /// The rate at which this node sends replicas that the cluster moves by itself.
    pub move_bytes_per_second: u64,
    /// `chronik.version` is raised when all nodes have supported a higher level for this long; none for never.
    pub finalize_after_ms: Option<u64>,
    /// The settings that a new node should share with this one, as TOML.
    pub shared_settings: String,
}

/// How a snapshot of the metadata is compressed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SnapshotCompression {
    /// Not at all.
    None,
    /// Zstandard.
    Zstd,
}

/// A node of the cluster, as others reach it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Peer {
    /// Its number.
    pub id: i32,
    /// For Kafka clients.
    pub kafka: HostPort,
    /// For the records of leaders.
    pub wal: HostPort,
    /// For the metadata's Raft group and requests between nodes.
    pub raft: HostPort,
}

/// An address by name; resolved whenever it is connected to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostPort {
    /// A name or an IP address; IPv6 without brackets.
    pub host: String,
    /// Never 0.
    pub port: u16,
}

impl std::fmt::Display for HostPort {
    /// Writes `host:port`, with an IPv6 address in brackets.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let HostPort { host, port } = self;
        if host.contains(':') { write!(f, "[{host}]:{port}") } else { write!(f, "{host}:{port}") }
    }
}

/// The name under which DNS knows the nodes of a cluster, and who is asked for it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Dns {
    /// A whole name, such as that of a headless service of Kubernetes.
    pub service: String,
    /// Name servers, the first one first.
    pub servers: Vec<SocketAddr>,
    /// The ID of the node in pod 0 of a StatefulSet: 0 if the peers include a node 0, else 1.
    pub first_node_id: i32,
}

impl ClusterConfig {
    /// With everything that a file may leave out.
    pub fn new(peers: Vec<Peer>, wal_listen: SocketAddr, raft_listen: SocketAddr) -> Self {
        ClusterConfig {
            peers,
            wal_listen,
            raft_listen,
            dns: None,
            rack: None,
            election_timeout_ms: 1000,
            heartbeat_interval_ms: 100,
            session_timeout_ms: 3000,
            snapshot_max_log_bytes: 64 << 20,
            snapshot_min_interval_entries: 10_000,
            snapshot_compression: SnapshotCompression::Zstd,
            max_inflight_messages: 256,
            max_append_entries_bytes: 1 << 20,
            rpc_timeout_ms: 5000,
            replica_lag_max_ms: 10_000,
            enable_leadership_transfer: true,
            leadership_transfer_timeout_ms: 5000,
            fetch_from_followers: true,
            discovery_interval_ms: 10_000,
            wal_heartbeat_interval_ms: 10_000,
            wal_silence_max_ms: 30_000,
            voters_max: 5,
            restore_copies_after_ms: Some(30 * 60_000),
            move_bytes_per_second: 64 << 20,
            finalize_after_ms: None,
            shared_settings: String::new(),
        }
    }
}

/// How a client learns where this node is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Advertise {
    /// The local address on which the client's own connection arrived: right for loopback, for every
    /// interface of a multi-homed host, and inside a container network.
    FollowConnection,
    /// This host and port, for everyone.
    Fixed { host: String, port: u16 },
}

/// When a record counts as acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SyncPolicy {
    /// After it is on disk: one sync for all that waits.
    Commit,
    /// After it is written; the sync follows within `sync_interval_ms`. Kafka's own habit.
    Interval,
}

impl Config {
    /// Returns the number of threads that serve connections.
    pub fn reactor_count(&self) -> usize {
        match self.reactors {
            0 => std::thread::available_parallelism().map_or(1, usize::from),
            count => count,
        }
    }

    /// Whether this node only copies what another one leads.
    pub fn follows(&self) -> bool {
        matches!(&self.one_leader, Some(OneLeader { part: Part::Follows { .. }, .. }))
    }

    /// What it says of `min.insync.replicas`; 0 for nothing.
    pub fn min_in_sync_replicas(&self) -> i32 {
        self.kafka.get("min.insync.replicas").and_then(|said| said.parse().ok()).unwrap_or(0)
    }

    /// Where this node looks for its followers, if it leads without elections.
    pub fn followers(&self) -> &[HostPort] {
        match &self.one_leader {
            Some(OneLeader { part: Part::Leads { followers }, .. }) => followers,
            _ => &[],
        }
    }

    /// The data directory from the root on, as clients are told of it.
    pub fn absolute_data_dir(&self) -> PathBuf {
        absolute(&self.data_dir).unwrap_or_else(|_| self.data_dir.clone())
    }
}

impl Default for Config {
    fn default() -> Self {
        Config {
            program: env!("CARGO_PKG_VERSION").to_owned(),
            node_id: 1,
            node_id_is_chosen: true,
            data_dir: PathBuf::from("./data"),
            listen: vec![(Ipv6Addr::UNSPECIFIED, 9092).into()],
            advertise: Advertise::FollowConnection,
            security: SecurityConfig::default(),
            sync: SyncPolicy::Commit,
            sync_interval_ms: 200,
            wal_file_bytes: 64 << 20,
            checkpoint_distance_bytes: 64 << 20,
            disk_reserve_bytes: 256 << 20,
            scrub_bytes_per_second: 4 << 20,
            connections_max: 20_000,
            connections_ceiling: usize::MAX,
            segment_descriptors_max: 1_536,
            request_memory_bytes: 512 << 20,
            acl: AclSettings::default(),
            reactors: 0,
            cluster: None,
            stops_on_hangup: false,
            tier: TierConfig::default(),
            metrics: MetricsConfig { detail: Detail::Partition, of_exporters: false, series_max: 50_000 },
            one_leader: None,
            kafka: BTreeMap::new(),
        }
    }
}
