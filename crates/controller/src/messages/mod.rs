//! The gRPC messages between the nodes of a cluster. Fields are only ever added, with a meaning when they are absent,
//! so that two versions of the program run together: a node skips unknown fields. A field that must not be skipped is
//! sent only once a level of `chronik.version` that includes it is finalized. Each node reports the levels that it
//! supports ([`Levels`]).
//!
//! - A value that is added to an enumeration needs a level: who does not know it takes it for 0, which means that all is well.
//! - The number of what is spoken, in every message, stays as it is: the released version does not listen to any other.

mod drain;
mod log_report;
mod origin;
mod search;
mod share_state;
mod site;
mod stores;
mod tier;
mod voters;

use chronik_consensus::Message as RaftMessage;
use chronik_state::ids::LogId;
use chronik_state::metadata::LevelRange;
use prost::Message;

pub(crate) use self::drain::{DrainRequest, DrainResponse, Leadership};
pub(crate) use self::log_report::ReportedLog;
pub use self::origin::{Origin, RelayError};
pub use self::search::{SearchRequest, SearchResponse};
pub use self::share_state::{ShareStateAction, ShareStateItem, ShareStateRequest, ShareStateResponse};
pub use self::site::SiteSettings;
pub(crate) use self::stores::{StoredReplica, VerifiedReplicas};
pub use self::tier::{AlterTierRequest, AlterTierResponse, StoredSnapshot};
pub(crate) use voters::ProposedVoters;

/// What this program speaks.
pub(crate) const VERSION: u32 = 1;

/// Nothing if a node can be understood that says this of itself; else what is wrong, and what to do, for the people of either node.
pub(crate) fn not_understood(theirs: u32) -> Option<String> {
    let text = || {
        format!(
            "the other node uses version {theirs} of the protocol between nodes, this node version {VERSION}: run \
             the same version of chronik-server on all nodes"
        )
    };
    (theirs != VERSION).then(text)
}

/// The address of a node.
#[derive(Clone, PartialEq, Message)]
pub struct Address {
    #[prost(string, tag = "1")]
    pub host: String,
    #[prost(uint32, tag = "2")]
    pub port: u32,
}

/// The identity of a node, as it presents it to others.
#[derive(Clone, PartialEq, Message)]
pub struct Introduction {
    #[prost(int32, tag = "1")]
    pub node_id: i32,
    /// 16 bytes.
    #[prost(bytes = "vec", tag = "2")]
    pub directory_id: Vec<u8>,
    #[prost(message, optional, tag = "3")]
    pub kafka: Option<Address>,
    #[prost(message, optional, tag = "4")]
    pub wal: Option<Address>,
    #[prost(message, optional, tag = "5")]
    pub raft: Option<Address>,
    /// The ids of its [[peers]], ascending; empty if it does not say.
    #[prost(int32, repeated, tag = "6")]
    pub peers: Vec<i32>,
    /// The levels of `chronik.version` that it understands; the released version does not say.
    #[prost(message, optional, tag = "7")]
    pub levels: Option<Levels>,
    /// The version of its program, for people; empty if it does not say.
    #[prost(string, tag = "8")]
    pub program: String,
    /// The settings that define its founders, if it has no [[peers]]. Until it has joined, its `node_id` may then be -1.
    #[prost(string, optional, tag = "20")]
    pub discovery: Option<String>,
    /// Absent without `[cluster.datacenters]`.
    #[prost(message, optional, tag = "21")]
    pub sites: Option<SiteSettings>,
}

/// The range of levels of `chronik.version` that a program supports.
#[derive(Clone, Copy, PartialEq, Message)]
pub struct Levels {
    #[prost(int32, tag = "1")]
    pub min: i32,
    #[prost(int32, tag = "2")]
    pub max: i32,
}

impl Levels {
    /// Of this program.
    pub const OURS: Levels = Levels { min: LevelRange::OURS.min as i32, max: LevelRange::OURS.max as i32 };

    /// Returns the levels that a node with this configuration accepts.
    pub fn of_node(config: &chronik_runtime::config::Config) -> Levels {
        let LevelRange { min, max } = config.levels();
        Levels { min: min.into(), max: max.into() }
    }

    /// Returns the levels of a message's sender. A message without levels comes from version 0.1.
    pub fn of_sender(levels: Option<Levels>) -> LevelRange {
        let narrow = |level| i16::try_from(level).unwrap_or(i16::MAX);
        levels.map_or(LevelRange::RELEASED, |Levels { min, max }| LevelRange { min: narrow(min), max: narrow(max) })
    }
}

/// Asked before a cluster is founded, of every node that its file names.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct IntroduceRequest {
    #[prost(uint32, tag = "1")]
    pub version: u32,
    #[prost(message, optional, tag = "2")]
    pub from: Option<Introduction>,
    /// The directory of the sender is not empty, so it does not apply for a number.
    #[prost(bool, tag = "3")]
    pub(crate) has_data: bool,
    /// A member has passed the request on to the metadata leader.
    #[prost(bool, tag = "4")]
    pub is_forwarded: bool,
    /// The sender has no [[peers]], and asks for admission. Without this field, such a sender changes nothing.
    #[prost(message, optional, tag = "5")]
    pub application: Option<Application>,
}

/// The facts that `add-node` would supply, besides the addresses.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Application {
    #[prost(string, optional, tag = "1")]
    pub rack: Option<String>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct IntroduceResponse {
    #[prost(uint32, tag = "1")]
    pub version: u32,
    #[prost(message, optional, tag = "2")]
    pub from: Option<Introduction>,
    /// The cluster it belongs to; empty before it is founded.
    #[prost(string, tag = "3")]
    pub cluster_id: String,
    /// Whether the asker's directory belongs to that cluster.
    #[prost(bool, tag = "4")]
    pub(crate) knows_you: bool,
    /// Whether that cluster has a node of the asker's number; absent from programs that do not say.
    #[prost(bool, optional, tag = "20")]
    pub(crate) knows_your_number: Option<bool>,
    /// The reason why the directory of the sender is not admitted, with the fix.
    #[prost(string, optional, tag = "21")]
    pub refusal: Option<String>,
    /// The answer holds for this entry of the metadata log or a later one; 0 if unknown.
    #[prost(uint64, tag = "22")]
    pub applied_index: u64,
    /// The ID under which the cluster has the asker's directory, or -1; absent from programs without discovery.
    #[prost(int32, optional, tag = "23")]
    pub known_as: Option<i32>,
}

/// Messages of the metadata's Raft group, in order.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct RaftRequest {
    #[prost(uint32, tag = "1")]
    pub version: u32,
    #[prost(message, repeated, tag = "2")]
    pub messages: Vec<RaftMessage>,
    /// In the first batch of a stream: the cluster that the sender belongs to.
    #[prost(string, tag = "3")]
    pub cluster_id: String,
    /// The levels of `chronik.version` that the sender supports.
    #[prost(message, optional, tag = "4")]
    pub levels: Option<Levels>,
    /// Lets a member answer a sender that joined while it was away.
    #[prost(message, optional, tag = "5")]
    pub sender: Option<Sender>,
}

/// The number of a node, and its address for the Raft group.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Sender {
    #[prost(int32, tag = "1")]
    pub node_id: i32,
    #[prost(message, required, tag = "2")]
    pub raft: Address,
}

/// The stream has ended.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct RaftResponse {}

/// A message of the Raft group that carries a snapshot: by itself, so that it does not hold up the others.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct SnapshotRequest {
    #[prost(uint32, tag = "1")]
    pub version: u32,
    #[prost(message, optional, tag = "2")]
    pub message: Option<RaftMessage>,
    /// The cluster that the sender belongs to.
    #[prost(string, tag = "3")]
    pub cluster_id: String,
    /// The bytes of the snapshot are in the object store. From level 5 on.
    #[prost(message, optional, tag = "4")]
    pub(crate) stored: Option<StoredSnapshot>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct SnapshotResponse {}

/// A process wants to be a broker (KIP-631).
#[derive(Clone, PartialEq, Message)]
pub(crate) struct RegisterRequest {
    #[prost(uint32, tag = "1")]
    pub version: u32,
    #[prost(message, optional, tag = "2")]
    pub from: Option<Introduction>,
    /// 16 bytes.
    #[prost(bytes = "vec", tag = "3")]
    pub incarnation_id: Vec<u8>,
    #[prost(string, optional, tag = "4")]
    pub rack: Option<String>,
    /// The broker epoch of the process before, if that was stopped in good order: all that it wrote is there.
    #[prost(int64, optional, tag = "5")]
    pub(crate) stopped_epoch: Option<i64>,
    #[prost(string, tag = "6")]
    pub cluster_id: String,
    /// The node's `[storage] sync`: true if it acknowledges a record only after the sync.
    #[prost(bool, tag = "7")]
    pub syncs_first: bool,
    /// Where its metadata log ended when the process began.
    #[prost(int64, optional, tag = "8")]
    pub(crate) metadata_end_offset: Option<i64>,
    /// The node's configured `min.insync.replicas`; 0 if it is unset.
    #[prost(int32, tag = "9")]
    pub min_in_sync_replicas: i32,
    #[prost(message, repeated, tag = "10")]
    pub listeners: Vec<NamedListener>,
    /// Its disk may have lost writes that it had confirmed.
    #[prost(bool, tag = "11")]
    pub(crate) is_torn: bool,
    /// The replicas whose later records an operator has given up. A metadata leader of version 0.16 ignores them.
    #[prost(message, repeated, tag = "12")]
    pub(crate) set_back: Vec<StoredReplica>,
    /// The replicas in stores that have lost the end of their write-ahead log. A metadata leader of version 0.18 ignores them.
    #[prost(message, repeated, tag = "13")]
    pub(crate) lost_ends: Vec<StoredReplica>,
}

/// The advertised address of an entry of `[[listeners]]`.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct NamedListener {
    #[prost(string, tag = "1")]
    pub name: String,
    #[prost(message, required, tag = "2")]
    pub address: Address,
    /// Kafka's number.
    #[prost(int32, tag = "3")]
    pub protocol: i32,
}

/// Why the metadata leader did not do what it was asked for; 0 where it did.
#[derive(Clone, Copy, Debug, PartialEq, Eq, prost::Enumeration)]
#[repr(i32)]
pub(crate) enum Refusal {
    None = 0,
    /// Somebody else leads.
    NotController = 1,
    /// The broker epoch is not the registered one.
    StaleBrokerEpoch = 2,
    /// Another live process has this node's number.
    Duplicate = 3,
    /// It belongs to another cluster.
    OtherCluster = 4,
    /// It could not be committed.
    NotCommitted = 5,
    /// Its directory is older than what the cluster knows of it.
    StaleDirectory = 6,
    /// Its directory was removed or replaced. From level 3 on.
    NoMember = 7,
    /// Its sites contradict those of a member. From level 7 on.
    OtherSites = 8,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct RegisterResponse {
    #[prost(enumeration = "Refusal", tag = "1")]
    pub refusal: i32,
    #[prost(int64, tag = "2")]
    pub broker_epoch: i64,
    /// With [`Refusal::OtherSites`]: the cause and the fix.
    #[prost(string, tag = "3")]
    pub reason: String,
}

/// A broker lives, and says how far it is.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct HeartbeatRequest {
    #[prost(uint32, tag = "1")]
    pub version: u32,
    #[prost(int32, tag = "2")]
    pub node_id: i32,
    #[prost(int64, tag = "3")]
    pub broker_epoch: i64,
    /// The last entry of the metadata log that it has applied.
    #[prost(uint64, tag = "4")]
    pub applied_index: u64,
    /// It wants to stop, and others to lead (KIP-841).
    #[prost(bool, tag = "5")]
    pub(crate) shuts_down: bool,
    /// The last `sync_offset` that it has heard, once everything is on its disk that had been appended by then; 0 for none.
    #[prost(int64, tag = "6")]
    pub(crate) synced_offset: i64,
    /// The levels of `chronik.version` that the sender supports.
    #[prost(message, optional, tag = "7")]
    pub levels: Option<Levels>,
    /// The version of its program, for people.
    #[prost(string, tag = "8")]
    pub program: String,
    /// Its disk does not answer. Then this is no sign of life: `broker_epoch` is −1.
    #[prost(message, optional, tag = "20")]
    pub(crate) disk_silence: Option<DiskSilence>,
    /// It is not on its way out, whatever the metadata says: its disk had not answered, and does again.
    #[prost(bool, tag = "21")]
    pub(crate) stays: bool,
    /// The peers that the sender hears on the connections for records. A node that reports this sends heartbeats on its
    /// own, several in a session.
    #[prost(message, optional, tag = "22")]
    pub hearing: Option<HearingReport>,
    /// Absent unless its disk has too little free space to take records.
    #[prost(message, optional, tag = "23")]
    pub shortage: Option<DiskShortage>,
    /// Absent before version 0.12.
    #[prost(message, optional, tag = "24")]
    pub(crate) connected: Option<ConnectedPeers>,
    /// Partitions of which its replica has damaged records that another one may have.
    #[prost(message, repeated, tag = "30")]
    pub damaged: Vec<DamagedReplica>,
    /// 16 bytes. A sender of it understands [`Refusal::NoMember`].
    #[prost(bytes = "vec", tag = "31")]
    pub directory_id: Vec<u8>,
    /// Its logs of partitions without a leader.
    #[prost(message, repeated, tag = "40")]
    pub logs: Vec<ReportedLog>,
    /// Its requests for replicas whose disk is or was offline.
    #[prost(message, repeated, tag = "60")]
    pub(crate) replica_changes: Vec<StoredReplica>,
    /// Its replicas on full disks, while other disks take records.
    #[prost(message, repeated, tag = "61")]
    pub(crate) full_replicas: Vec<StoredReplica>,
    /// The `Room` of its disks. Absent before version 0.14, and from the thread that watches the disk.
    #[prost(uint32, optional, tag = "62")]
    pub(crate) room: Option<u32>,
    /// As the metadata leader, it would have the space for new topics. Absent before version 0.20.4.
    #[prost(bool, optional, tag = "63")]
    pub(crate) has_metadata_space: Option<bool>,
    /// Half of the reserve is left on each of its disks, so its followers take records.
    #[prost(bool, tag = "64")]
    pub(crate) has_follower_space: bool,
    /// Absent from a version that verifies no replicas, and from the thread that watches the disk.
    #[prost(message, optional, tag = "65")]
    pub(crate) verified: Option<VerifiedReplicas>,
    /// The replicas that know of a loss in the object store.
    #[prost(message, repeated, tag = "66")]
    pub(crate) last_copies: Vec<StoredReplica>,
    /// Its removal has to wait, because the object store has yet to show records of its logs.
    #[prost(bool, tag = "67")]
    pub(crate) awaits_checks: bool,
    /// Those of these logs that are no replica any more.
    #[prost(message, repeated, tag = "68")]
    pub(crate) old_copies: Vec<StoredReplica>,
    /// Keeps another cluster at the leader's address from telling the sender to stop. Absent before version 0.8.
    #[prost(string, optional, tag = "42")]
    pub cluster_id: Option<String>,
    /// Absent if the sender does not say.
    #[prost(message, optional, tag = "50")]
    pub sites: Option<SiteSettings>,
}

/// See `chronik_state::metadata::hearing`.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct HearingReport {
    #[prost(sint32, repeated, tag = "1")]
    pub unheard: Vec<i32>,
    #[prost(uint32, tag = "2")]
    pub heard: u32,
}

/// See `chronik_state::metadata::connectivity`.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct ConnectedPeers {
    #[prost(sint32, repeated, tag = "1")]
    pub(crate) node_ids: Vec<i32>,
}

/// A broker lives, and its disk does not answer: others are to lead.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct DiskSilence {
    #[prost(int64, tag = "1")]
    pub broker_epoch: i64,
    #[prost(uint64, tag = "2")]
    pub silent_ms: u64,
    /// A thread hangs, and not the disk. Versions before 0.14 react alike, and blame the disk.
    #[prost(bool, tag = "3")]
    pub is_thread: bool,
}

/// A replica with damaged records.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct DamagedReplica {
    /// 16 bytes.
    #[prost(bytes = "vec", tag = "1")]
    pub topic_id: Vec<u8>,
    #[prost(int32, tag = "2")]
    pub partition: i32,
    /// A replica with all committed records never got the damaged ones.
    #[prost(bool, tag = "3")]
    pub(crate) is_unreplicated: bool,
}

impl DamagedReplica {
    pub(crate) fn log(&self) -> Option<LogId> {
        stores::log_id(&self.topic_id, self.partition)
    }
}

/// A disk has too little free space for its node to take records.
#[derive(Clone, Copy, PartialEq, Message)]
pub(crate) struct DiskShortage {
    #[prost(int32, tag = "1")]
    pub node_id: i32,
    #[prost(uint64, tag = "2")]
    pub(crate) free_bytes: u64,
    /// Free space that its configuration reserves (`disk_reserve`).
    #[prost(uint64, tag = "3")]
    pub(crate) reserve_bytes: u64,
    /// The disk is that of `wal_dir`.
    #[prost(bool, tag = "4")]
    pub(crate) is_wal_disk: bool,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct HeartbeatResponse {
    #[prost(enumeration = "Refusal", tag = "1")]
    pub refusal: i32,
    #[prost(bool, tag = "2")]
    pub fenced: bool,
    /// It leads nothing any more and may stop.
    #[prost(bool, tag = "3")]
    pub(crate) may_stop: bool,
    /// It is to say when everything that it has appended is on its disk; 0 for no need.
    #[prost(int64, tag = "4")]
    pub(crate) sync_offset: i64,
    /// To a node whose disk does not answer: others lead.
    #[prost(message, optional, tag = "20")]
    pub(crate) relief: Option<Relief>,
    /// Of every node that has said so.
    #[prost(message, repeated, tag = "21")]
    pub(crate) shortages: Vec<DiskShortage>,
    /// The replicas of the node that may have records which the object store has lost.
    #[prost(message, repeated, tag = "22")]
    pub(crate) last_copies: Vec<StoredReplica>,
    /// The metadata leader does not know them yet.
    #[prost(bool, tag = "23")]
    pub(crate) awaits_reports: bool,
}

/// Others lead what a node led whose disk does not answer.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Relief {
    /// Partitions that no other replica can lead: those stay.
    #[prost(uint64, tag = "1")]
    pub(crate) kept: u64,
    /// The entry of the metadata log that says so, or a later one.
    #[prost(uint64, tag = "2")]
    pub applied_index: u64,
}

/// Leaders ask for other in-sync sets (KIP-497).
#[derive(Clone, PartialEq, Message)]
pub(crate) struct AlterPartitionsRequest {
    #[prost(uint32, tag = "1")]
    pub version: u32,
    #[prost(int32, tag = "2")]
    pub node_id: i32,
    #[prost(int64, tag = "3")]
    pub broker_epoch: i64,
    #[prost(message, repeated, tag = "4")]
    pub proposals: Vec<InSyncProposal>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct InSyncProposal {
    /// 16 bytes.
    #[prost(bytes = "vec", tag = "1")]
    pub topic_id: Vec<u8>,
    #[prost(int32, tag = "2")]
    pub partition: i32,
    #[prost(int32, tag = "3")]
    pub leader_epoch: i32,
    #[prost(int32, tag = "4")]
    pub partition_epoch: i32,
    #[prost(message, repeated, tag = "5")]
    pub in_sync: Vec<InSyncMember>,
    #[prost(message, optional, tag = "6")]
    pub voters: Option<ProposedVoters>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct InSyncMember {
    #[prost(int32, tag = "1")]
    pub node_id: i32,
    #[prost(int64, tag = "2")]
    pub broker_epoch: i64,
}

/// What became of a proposal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, prost::Enumeration)]
#[repr(i32)]
pub(crate) enum Altered {
    /// Nothing was changed, and nothing will be: it may be asked for again.
    Refused = 0,
    /// The record is newer than the proposal, perhaps by the proposal itself: the metadata tells.
    SeeMetadata = 1,
    /// The metadata leader's own metadata is behind: to be asked again.
    AskAgain = 2,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct AlterPartitionsResponse {
    #[prost(enumeration = "Refusal", tag = "1")]
    pub refusal: i32,
    /// One for each proposal.
    #[prost(enumeration = "Altered", repeated, tag = "2")]
    pub(crate) outcomes: Vec<i32>,
}

/// A broker needs ids for producers (KIP-730).
#[derive(Clone, PartialEq, Message)]
pub(crate) struct AllocateProducerIdsRequest {
    #[prost(uint32, tag = "1")]
    pub version: u32,
    #[prost(int32, tag = "2")]
    pub node_id: i32,
    #[prost(int64, tag = "3")]
    pub broker_epoch: i64,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct AllocateProducerIdsResponse {
    #[prost(enumeration = "Refusal", tag = "1")]
    pub refusal: i32,
    #[prost(int64, tag = "2")]
    pub first: i64,
    #[prost(int64, tag = "3")]
    pub count: i64,
}

/// A client's request that only the metadata leader can serve, as the client sent it.
#[derive(Clone, PartialEq, Message)]
pub struct ForwardRequest {
    #[prost(uint32, tag = "1")]
    pub version: u32,
    /// Header and body, without the length in front.
    #[prost(bytes = "bytes", tag = "2")]
    pub frame: bytes::Bytes,
    /// Absent before version 0.6.
    #[prost(message, optional, tag = "3")]
    pub(crate) addressee: Option<Addressee>,
    /// For the metadata leader, and for a relayed request. Absent before version 0.7.
    #[prost(message, optional, tag = "4")]
    pub origin: Option<Origin>,
    /// Replaces `frame` if ACLs apply, so that a leader before version 0.7 finds no request to serve.
    #[prost(bytes = "bytes", optional, tag = "5")]
    pub(crate) restricted_frame: Option<bytes::Bytes>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Addressee {
    #[prost(string, tag = "1")]
    pub cluster_id: String,
    /// Absent for the metadata leader. Level 4.
    #[prost(int32, optional, tag = "2")]
    pub node_id: Option<i32>,
}

/// The metadata leader's response to a forwarded request.
#[derive(Clone, PartialEq, Message)]
pub struct ForwardResponse {
    #[prost(enumeration = "Refusal", tag = "1")]
    pub refusal: i32,
    /// The client's answer, as it goes over the wire.
    #[prost(bytes = "bytes", tag = "2")]
    pub frame: bytes::Bytes,
    /// The index of the metadata entry with the change. A node that has applied it sees the change.
    #[prost(uint64, tag = "3")]
    pub applied_index: u64,
    /// The node has taken the request for that of an HTTP caller. Absent before version 0.10.
    #[prost(bool, tag = "4")]
    pub(crate) is_relayed: bool,
    /// The node has not served the relayed request, because its caller is anonymous.
    #[prost(bool, tag = "5")]
    pub(crate) requires_login: bool,
}

/// The coordinator of consumer groups asks the leader of partitions how far they are behind there. The released version answers that it does
/// not know this method.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct GroupLagsRequest {
    #[prost(uint32, tag = "1")]
    pub version: u32,
    #[prost(message, repeated, tag = "2")]
    pub topics: Vec<CommittedOffsets>,
}

/// Offsets that groups have committed in one topic.
#[derive(Clone, PartialEq, Message)]
pub struct CommittedOffsets {
    /// 16 bytes.
    #[prost(bytes = "vec", tag = "1")]
    pub topic_id: Vec<u8>,
    /// The partition of each offset. A partition stands here once for each group.
    #[prost(int32, repeated, tag = "2")]
    pub partitions: Vec<i32>,
    #[prost(int64, repeated, tag = "3")]
    pub offsets: Vec<i64>,
}

/// The group lags that another node returns.
#[derive(Clone, PartialEq, Message)]
pub struct GroupLagsResponse {
    /// One for each offset, in the order of the request.
    #[prost(message, repeated, tag = "1")]
    pub lags: Vec<OffsetLag>,
}

/// The records between a committed offset and the high watermark.
#[derive(Clone, Copy, PartialEq, Message)]
pub struct OffsetLag {
    /// False if the node does not lead the partition, or has only just become its leader and does not know the high watermark yet.
    #[prost(bool, tag = "1")]
    pub is_known: bool,
    #[prost(uint64, tag = "2")]
    pub records: u64,
    #[prost(uint64, tag = "3")]
    pub bytes: u64,
    /// The age of the oldest of them; 0 if there are none.
    #[prost(uint64, tag = "4")]
    pub age_ms: u64,
    /// The log ends before the offset, so the group skips the records that are appended next.
    #[prost(bool, tag = "5")]
    pub is_beyond_end: bool,
}

/// The metadata leader asks a node for the sizes of its replicas. From level 3 on.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct ReplicaSizesRequest {
    #[prost(uint32, tag = "1")]
    pub version: u32,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct ReplicaSizesResponse {
    #[prost(message, repeated, tag = "1")]
    pub topics: Vec<TopicSizes>,
    /// The disk space that further replicas may take; absent if the file system does not tell.
    #[prost(uint64, optional, tag = "2")]
    pub(crate) free_bytes: Option<u64>,
    /// The nodes to which it cannot send records.
    #[prost(message, repeated, tag = "20")]
    pub unreachable: Vec<chronik_wire::members::UnreachableNode>,
    /// The largest part of `free_bytes` that lies on one disk.
    #[prost(uint64, optional, tag = "21")]
    pub(crate) replica_bytes_max: Option<u64>,
    /// The part on each disk. Earlier versions leave it empty.
    #[prost(uint64, repeated, tag = "22")]
    pub(crate) disk_free_bytes: Vec<u64>,
    /// The replicas that do not catch up, because their disk is nearly full.
    #[prost(uint64, tag = "23")]
    pub(crate) paused_replicas: u64,
}

/// The replicas of one topic on one node.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct TopicSizes {
    /// 16 bytes.
    #[prost(bytes = "vec", tag = "1")]
    pub topic_id: Vec<u8>,
    #[prost(int32, repeated, tag = "2")]
    pub partitions: Vec<i32>,
    /// One for each partition.
    #[prost(uint64, repeated, tag = "3")]
    pub bytes: Vec<u64>,
    /// One for each partition: the leader epoch of its last record, or −1.
    #[prost(sint32, repeated, tag = "4")]
    pub(crate) last_epochs: Vec<i32>,
    #[prost(int64, repeated, tag = "5")]
    pub(crate) end_offsets: Vec<i64>,
}
