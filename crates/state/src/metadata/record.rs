//! What the metadata log holds. Records are results, not commands: whoever replays them decides nothing, so that nodes
//! of different versions cannot come to different images.
//!
//! Each variant is one message in the log's encoding. Fields that a later version adds must have a meaning when absent.

use alloc::string::String;
use alloc::vec::Vec;

use crate::access::acl::Acl;
use crate::access::users::UserRecord;
use crate::ids::{BrokerId, LeaderEpoch, LogId, Offset, PartitionIndex, ProducerId, TopicId};
use crate::metadata::quorum::Quorum;
use crate::metadata::sites::Site;
use crate::rule::{Rule, upheld};
use crate::tier::TierRecord;

/// No broker leads the partition.
pub const NO_LEADER: BrokerId = -1;

/// One change of the image. The records of one decision are one batch of the log: all or none.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Record {
    /// Names the cluster; the first record there is.
    Cluster(ClusterRecord),
    /// A finalized feature (KIP-584), for example `metadata.version`.
    FeatureLevel(FeatureLevelRecord),
    /// A broker registered (KIP-631), or is given whole in a snapshot.
    Broker(BrokerRecord),
    /// A topic was created; its partitions and configs follow.
    Topic(TopicRecord),
    /// A partition was created, or is given whole in a snapshot.
    Partition(PartitionRecord),
    /// A partition got another leader, in-sync set, or place.
    PartitionChange(PartitionChangeRecord),
    /// A topic was deleted, with its partitions and configs.
    RemoveTopic(RemoveTopicRecord),
    /// The journal may lack records of a deleted topic.
    Deletion(alloc::sync::Arc<crate::backup::deletion::Deletion>),
    /// One config of a resource was set or removed.
    Config(ConfigRecord),
    /// A credential of a user was set or deleted.
    User(UserRecord),
    /// An ACL was created.
    Acl(Acl),
    /// An ACL was deleted.
    RemoveAcl(Acl),
    /// The quotas of a user, a client id or an address were changed.
    Quota(crate::access::quota::QuotaRecord),
    /// Producer ids below `next` have been handed out.
    ProducerIds(ProducerIdsRecord),
    /// Who has led where one node leads everything, and which brokers are left.
    Succession(SuccessionRecord),
    /// The contents of the object store have changed.
    Tier(TierRecord),
    /// A node has left the cluster.
    UnregisterBroker(BrokerId),
    /// A rebalance starts or ends, or moves get another throttle.
    Rebalance(RebalanceRecord),
    /// The cluster moves a partition by itself.
    MoveOrigin(MoveOriginRecord),
    /// A mirror, or something else that a link keeps, has changed.
    Link(crate::link::LinkRecord),
    /// The Iceberg table of a topic has changed.
    Table(crate::table::TableRecord),
}

/// Returns the record that sets or deletes a config of a topic.
pub(crate) fn config_record(topic: &str, name: &str, value: Option<&str>) -> Record {
    let resource = ConfigResource { kind: ConfigResourceKind::Topic, name: topic.into() };
    Record::Config(ConfigRecord { resource, name: name.into(), value: value.map(Into::into) })
}

impl Record {
    /// Whether it can wait until a full disk has room again. What makes room cannot, nor what a node has to know to go on.
    pub fn can_wait_for_space(&self) -> bool {
        match self {
            Record::Topic(_) | Record::Partition(_) => true,
            Record::Config(config) if config.name == crate::backup::deletion::DELETING_CONFIG => false,
            Record::Config(config) => config.value.is_some() && !["retention", "segment", "cleanup", "remote", "cordoned"].iter().any(|part| config.name.contains(part)),
            _ => false,
        }
    }
}

/// See [`Record::Cluster`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterRecord {
    /// As clients see it, 22 characters of base64.
    pub cluster_id: String,
}

/// See [`Record::FeatureLevel`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FeatureLevelRecord {
    /// Kafka's name of the feature.
    pub name: String,
    /// The finalized level; 0 removes it.
    pub level: i16,
}

/// See [`Record::Broker`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BrokerRecord {
    /// The node's number.
    pub id: BrokerId,
    /// Fresh at every start of the process.
    pub incarnation_id: [u8; 16],
    /// Fences what an earlier incarnation says (KIP-903): the metadata log's offset of its registration.
    pub epoch: i64,
    /// Identity of the disk under it (KIP-858).
    pub directory_id: [u8; 16],
    /// Where clients and nodes reach it.
    pub endpoints: Vec<Endpoint>,
    /// Where it stands (KIP-36).
    pub rack: Option<String>,
    /// Its `[cluster.datacenters]`. From level 7.
    pub site: Option<Site>,
    /// A fenced broker leads nothing and is in no in-sync set.
    pub fenced: bool,
    /// Nor is one that is on its way out (KIP-841).
    pub shutting_down: bool,
    /// This process may have confirmed records before they were on its disk: should it crash, the end of its logs is not certain.
    pub confirms_unsynced: bool,
    /// What it may have confirmed before it was on its disk, and has not synced since.
    pub unsynced: Option<Unsynced>,
    /// The newest epoch in which it was not fenced; 0 for none. Its disk has held the metadata up to there.
    pub let_in_epoch: i64,
    /// What its own configuration says of `min.insync.replicas`; 0 for nothing.
    pub min_in_sync_replicas: i32,
    /// The change of its membership that is under way.
    pub transition: Option<Transition>,
    /// Whether its disks can take a new replica. From level 12.
    pub room: Room,
}

/// The state of the disks on which a node places new replicas, from the best to the worst.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Room {
    /// One of them takes records.
    #[default]
    Available = 0,
    /// All that are online are full.
    Full = 1,
    /// All are offline.
    NoDisk = 2,
    /// All that are online are cordoned, so the node gets no new replica at all (KIP-1066). From level 13 on.
    Cordoned = 3,
}

/// A change of one node's membership (see [`members`](super::members)).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Transition {
    /// It was added and has not been unfenced yet.
    Joining,
    /// Its directory was retired, and the new one is not in sync yet.
    Replacing,
    /// It is being removed. With `fewer_copies`, replicas are dropped for which too few nodes remain.
    Leaving { fewer_copies: bool },
    /// It has been fenced for so long that its replicas are restored on other nodes.
    Away,
    /// It gets back the replicas that it lost while it was leaving or away.
    Returning,
}

/// See [`Record::Rebalance`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct RebalanceRecord {
    /// A rebalance is under way.
    pub is_active: bool,
    /// Partitions with fewer replicas get this many. It is 0 unless an operator has asked for the rebalance.
    pub copies: u16,
    /// The rate at which each node sends moving replicas, in the place of its configured one.
    pub throttle_bytes_per_second: Option<u64>,
}

/// See [`Record::MoveOrigin`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MoveOriginRecord {
    /// The partition.
    pub log: LogId,
    /// Its replicas before the first move, for a node that returns. Empty when they are no longer needed.
    pub replicas: Vec<BrokerId>,
}

/// Topics that were confirmed before they were on the disk, until the metadata log said otherwise.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unsynced {
    /// Where it said so.
    pub at: Offset,
    /// Which topics; empty for any.
    pub topics: Vec<TopicId>,
}

impl Unsynced {
    /// With more topics than this no list is kept of them.
    const TOPICS_MAX: usize = 1000;

    /// Of these topics and of those before.
    pub(crate) fn new(at: Offset, mut topics: Vec<TopicId>, before: Option<&Unsynced>) -> Self {
        let any = topics.is_empty() || before.is_some_and(|before| before.topics.is_empty());
        topics.extend(before.iter().flat_map(|before| &before.topics));
        topics.sort_unstable();
        topics.dedup();
        if any || topics.len() > Unsynced::TOPICS_MAX {
            topics.clear();
        }
        Unsynced { at, topics }
    }

    /// Is this one of the topics?
    pub(crate) fn names(&self, topic: TopicId) -> bool {
        self.topics.is_empty() || self.topics.contains(&topic)
    }
}

impl BrokerRecord {
    /// Returns the record of a node of which no process has registered yet.
    pub fn unregistered(id: BrokerId, directory_id: [u8; 16], endpoints: Vec<Endpoint>, rack: Option<String>) -> Self {
        BrokerRecord {
            id,
            incarnation_id: [0; 16],
            epoch: -1,
            directory_id,
            endpoints,
            rack,
            site: None,
            fenced: true,
            shutting_down: false,
            confirms_unsynced: false,
            unsynced: None,
            let_in_epoch: 0,
            min_in_sync_replicas: 0,
            transition: None,
            room: Room::Available,
        }
    }

    /// May it lead, and be in sync?
    pub fn may_lead(&self) -> bool {
        !self.fenced && (!self.shutting_down || !upheld(Rule::WhoLeavesIsNotInSync))
    }
}

/// One listener of a broker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Endpoint {
    /// The listener's name, for example `PLAINTEXT`.
    pub name: String,
    /// The advertised host.
    pub host: String,
    /// The advertised port.
    pub port: u16,
    /// Kafka's number of the security protocol; 0 is PLAINTEXT.
    pub security_protocol: i16,
}

/// See [`Record::Topic`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopicRecord {
    /// Identity of this creation (KIP-516).
    pub topic_id: TopicId,
    /// Its name.
    pub name: String,
}

/// See [`Record::Partition`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[cfg_attr(test, derive(Default))]
pub struct PartitionRecord {
    /// Of which topic.
    pub topic_id: TopicId,
    /// Its index.
    pub partition: PartitionIndex,
    /// Assigned brokers, the preferred leader first.
    pub replicas: Vec<BrokerId>,
    /// In-sync replicas.
    pub in_sync: Vec<BrokerId>,
    /// Who leads, or [`NO_LEADER`].
    pub leader: BrokerId,
    /// Bumped with every change of leader.
    pub leader_epoch: LeaderEpoch,
    /// Bumped with every change of this record.
    pub partition_epoch: i32,
    /// See [`PartitionChangeRecord`].
    pub eligible_leaders: Vec<BrokerId>,
    /// See [`PartitionChangeRecord`].
    pub last_known_leader: BrokerId,
    /// See [`PartitionChangeRecord`].
    pub recovering: bool,
    /// See [`PartitionChangeRecord`].
    pub crashed: Vec<BrokerId>,
    /// Replicas whose disk is offline. Empty below level 11.
    pub offline: Vec<BrokerId>,
    /// See [`PartitionChangeRecord`].
    pub unclean_epoch: LeaderEpoch,
    /// See [`PartitionChangeRecord`].
    pub quorum: Quorum,
    /// See [`PartitionChangeRecord`].
    pub min_in_sync_replicas: i32,
    /// See [`Assignment`].
    pub adding: Vec<BrokerId>,
    /// See [`Assignment`].
    pub removing: Vec<BrokerId>,
}

/// Where a partition is, and is to be (KIP-455). While it moves its replicas are those before and those after the move.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Assignment {
    /// Assigned brokers, the preferred leader first.
    pub replicas: Vec<BrokerId>,
    /// Those that had none of it before the move, and go again if that is called off.
    pub adding: Vec<BrokerId>,
    /// Those that go when the move is complete.
    pub removing: Vec<BrokerId>,
}

/// See [`Record::PartitionChange`]. Applies only on top of `partition_epoch` − 1.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartitionChangeRecord {
    /// Of which topic.
    pub topic_id: TopicId,
    /// Which partition.
    pub partition: PartitionIndex,
    /// In-sync replicas from now on.
    pub in_sync: Vec<BrokerId>,
    /// Who leads from now on, or [`NO_LEADER`].
    pub leader: BrokerId,
    /// Its epoch.
    pub leader_epoch: LeaderEpoch,
    /// One more than before.
    pub partition_epoch: i32,
    /// Not in sync, but certain to hold all that is committed: they may lead when nobody in sync is left (KIP-966).
    pub eligible_leaders: Vec<BrokerId>,
    /// Who led last, where nobody leads now; else [`NO_LEADER`].
    pub last_known_leader: BrokerId,
    /// The leader was elected from outside the in-sync set and has not said yet that it is through with it (KIP-704).
    pub recovering: bool,
    /// Replicas that had all committed records until their node crashed. Empty below level 6.
    pub crashed: Vec<BrokerId>,
    /// Replicas whose disk is offline. Empty below level 11.
    pub offline: Vec<BrokerId>,
    /// Committed records of earlier leader epochs were given up by an unclean election or an operator. 0 below level 6.
    pub unclean_epoch: LeaderEpoch,
    /// The kind of commit, and the voters.
    pub quorum: Quorum,
    /// `min.insync.replicas` of the topic, here so that leader and controller never disagree upon it.
    pub min_in_sync_replicas: i32,
    /// Where it is from now on; none where it stays.
    pub assignment: Option<Assignment>,
}

/// See [`Record::RemoveTopic`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RemoveTopicRecord {
    /// Which creation.
    pub topic_id: TopicId,
}

/// See [`Record::Config`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfigRecord {
    /// Whose config.
    pub resource: ConfigResource,
    /// Kafka's name of the config.
    pub name: String,
    /// Its value, or none where it was removed.
    pub value: Option<String>,
}

/// What a config belongs to.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct ConfigResource {
    /// The kind of resource.
    pub kind: ConfigResourceKind,
    /// A topic's or group's name, a broker's number, or empty for all brokers.
    pub name: String,
}

/// Kinds of resource that carry configs; the numbers are those of Kafka's requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ConfigResourceKind {
    /// 2
    Topic,
    /// 4
    Broker,
    /// 16
    ClientMetrics,
    /// 32
    Group,
    /// 84, which Kafka does not have.
    Team,
}

impl ConfigResourceKind {
    /// Returns the lowest `chronik.version` at which such a resource can have configs.
    pub fn level(self) -> i16 {
        match self {
            ConfigResourceKind::Topic | ConfigResourceKind::Broker => 0,
            ConfigResourceKind::ClientMetrics | ConfigResourceKind::Group => 4,
            ConfigResourceKind::Team => 13,
        }
    }

    /// The number in Kafka's requests.
    pub fn code(self) -> i8 {
        match self {
            ConfigResourceKind::Topic => 2,
            ConfigResourceKind::Broker => 4,
            ConfigResourceKind::ClientMetrics => 16,
            ConfigResourceKind::Group => 32,
            ConfigResourceKind::Team => crate::team::RESOURCE_TYPE,
        }
    }

    /// The kind of that number, if configs of it are kept here.
    pub fn from_code(code: i8) -> Option<Self> {
        [Self::Topic, Self::Broker, Self::ClientMetrics, Self::Group, Self::Team].into_iter().find(|kind| kind.code() == code)
    }
}

/// See [`Record::ProducerIds`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProducerIdsRecord {
    /// Who got the block; −1 in a snapshot.
    pub broker_id: BrokerId,
    /// The first id that nobody has.
    pub next: ProducerId,
}

/// See [`Record::Succession`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SuccessionRecord {
    /// The data directories (KIP-858) of all who have led, one after the other.
    pub leaders: Vec<[u8; 16]>,
    /// Brokers that are known and not among these are forgotten.
    pub brokers: Vec<BrokerId>,
    /// Earlier processes of the last leader that led, the latest last. The one that leads now is its broker's record.
    pub starts: Vec<LeaderStart>,
}

/// One process that led everything.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LeaderStart {
    /// The epoch of its registration.
    pub epoch: i64,
    /// What tells it from a process that registered at the same place of another copy of the log.
    pub incarnation_id: [u8; 16],
}
