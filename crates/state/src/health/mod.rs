//! Is the cluster well? Facts in, a verdict out, and for everything that is not as it should be what to do about it.
//!
//! Who asks from outside knows which nodes answer; a node knows what the metadata says. Both come here with what they know, so that
//! there is one answer.

mod copies;
mod dead_letters;
mod deleted_jobs;
mod directories;
mod full_followers;
mod hidden;
mod limits;
mod lost_records;
mod members;
mod network;
mod problems;
mod restores;
mod schemas;
mod shrinks;
mod sites;
mod tables;
#[cfg(test)]
mod tests;
mod tier;
mod transactions;
mod unexamined;
mod unlinked;
mod unwritable;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use crate::ids::BrokerId;
use crate::metadata::quorum::Quorum;
use crate::partition::effective_min_in_sync;

pub use dead_letters::HELD_DEAD_LETTERS_CONFIG;
pub use deleted_jobs::DELETED_JOBS_CONFIG;
pub use directories::DirectoryFault;
pub use hidden::HiddenTopics;
pub use limits::{Limit, REACHED_LIMITS_CONFIG, REFUSAL_SHOWN_MS};
pub use lost_records::LostRecords;
pub use members::{RaftRole, Stage};
pub(crate) use problems::bytes_text;
pub use problems::{CODES, Problem, Severity};
pub use sites::SiteHealth;
pub use tables::TABLE_TROUBLES_CONFIG;
pub use tier::TierStatus;
pub use unwritable::WriteObstacle;

/// The answer in a word. Ordered: the worst is the greatest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Verdict {
    /// All is as it should be.
    Healthy = 0,
    /// Everything is served, with less in reserve than was asked for.
    Degraded = 1,
    /// Something is not served: a partition, writes to one, or changes of the metadata.
    Unavailable = 2,
}

/// How a node stands.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum NodeState {
    /// It serves.
    Up,
    /// It answers, and the cluster has not let it in (again).
    Fenced,
    /// It is on its way out, others lead in its place.
    Stopping,
    /// It lives, and its disk does not answer: others lead what they can. It was silent for as long as its disk.
    DiskHangs,
    /// The same for a thread that serves clients.
    ThreadHangs,
    /// It does not answer who asks; the cluster has not given it up.
    Unreachable,
    /// The cluster has given it up.
    Down,
    /// It accepts connections and answers nothing: it waits for other nodes.
    Waiting,
    /// Its number is reserved, and no data directory has taken it yet.
    Absent,
}

/// What is known of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NodeFacts {
    /// Its number.
    pub id: BrokerId,
    /// How it stands.
    pub state: NodeState,
    /// Since the metadata leader heard it, in milliseconds; none if that is not known. While there is none: since it was heard by the node that
    /// answers.
    pub silent_ms: Option<u64>,
    /// Whether its process runs, where that is known: connections are accepted, or refused.
    pub runs: Option<bool>,
    /// Its disk has too little free space to take records.
    pub shortage: Option<Shortage>,
    /// The change of its membership that is under way.
    pub stage: Stage,
    /// None without `[[peers]]`, and for versions that do not report it.
    pub raft_role: Option<RaftRole>,
}

/// The free space of a disk that has too little of it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Shortage {
    /// Bytes that can still be written.
    pub free_bytes: u64,
    /// Bytes that the node's configuration reserves (`disk_reserve`).
    pub reserve_bytes: u64,
    /// The disk is that of `wal_dir`, not that of the data directory.
    pub is_wal_disk: bool,
}

impl Shortage {
    /// Returns the shortage of the disk with less free space. `wal_free_bytes` is that of `wal_dir`, if the node has one.
    pub fn of_fuller_disk(data_free_bytes: u64, wal_free_bytes: Option<u64>, reserve_bytes: u64) -> Self {
        let wal_free_bytes = wal_free_bytes.filter(|free_bytes| *free_bytes < data_free_bytes);
        let free_bytes = wal_free_bytes.unwrap_or(data_free_bytes);
        Shortage { free_bytes, reserve_bytes, is_wal_disk: wal_free_bytes.is_some() }
    }
}

impl NodeFacts {
    /// A node of which nothing else is known.
    pub fn new(id: BrokerId, state: NodeState) -> Self {
        NodeFacts { id, state, silent_ms: None, runs: None, shortage: None, stage: Stage::Member, raft_role: None }
    }
}

/// What is known of a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PartitionFacts<'a> {
    /// Its topic.
    pub topic: &'a str,
    /// Its index.
    pub partition: i32,
    /// Who leads; none if nobody does.
    pub leader: Option<BrokerId>,
    /// Assigned brokers, the preferred leader first.
    pub replicas: &'a [BrokerId],
    /// Those that are in sync.
    pub in_sync: &'a [BrokerId],
    /// Of the assigned brokers, those that a move is bringing it to: nothing is wrong with what they lack.
    pub adding: &'a [BrokerId],
    /// Of the assigned brokers, those that a move takes it from.
    pub removing: &'a [BrokerId],
    /// The topic's `min.insync.replicas`; none if that is not known.
    pub min_in_sync: Option<i32>,
    /// The topic has `chronik.commit=quorum`: it needs a majority in sync, and waits for no more.
    pub commits_by_quorum: bool,
}

/// What is wrong with a partition; the worst of it. Ordered: the worst is the greatest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Condition {
    /// It lacks copies, and takes writes.
    UnderReplicated,
    /// It takes no writes with `acks=all`.
    UnderMinInSync,
    /// Nobody serves it.
    Offline,
}

/// A cluster, examined.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Health {
    /// The answer in a word.
    pub verdict: Verdict,
    /// Who leads the metadata; none if nobody does.
    pub metadata_leader: Option<BrokerId>,
    /// Every node by ascending number.
    pub nodes: Vec<NodeHealth>,
    /// Every site that has nodes, by name.
    pub sites: Vec<SiteHealth>,
    /// How many of what.
    pub counts: Counts,
    /// Partitions that are not as they should be, in the order in which they came.
    pub affected: Vec<Affected>,
    /// By topic, the first partition that takes no write with `acks=all`.
    pub unwritable: BTreeMap<String, (i32, WriteObstacle)>,
    /// What is wrong, the worst first, and what to do about it.
    pub problems: Vec<Problem>,
}

/// A node and its share.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NodeHealth {
    /// Its number.
    pub id: BrokerId,
    /// How it stands.
    pub state: NodeState,
    /// Since the metadata leader heard it, in milliseconds.
    pub silent_ms: Option<u64>,
    /// Whether its process runs, where that is known.
    pub runs: Option<bool>,
    /// Its disk has too little free space to take records.
    pub shortage: Option<Shortage>,
    /// The change of its membership that is under way.
    pub stage: Stage,
    /// None without `[[peers]]`, and for versions that do not report it.
    pub raft_role: Option<RaftRole>,
    /// Partitions that it leads.
    pub leaders: usize,
    /// Partitions of which it is the preferred leader.
    pub preferred: usize,
    /// Partitions that it keeps.
    pub replicas: usize,
    /// Partitions of which its replica is in sync.
    pub in_sync: usize,
}

/// How many of what.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counts {
    /// Topics.
    pub topics: usize,
    /// Their partitions.
    pub partitions: usize,
    /// Partitions that nobody serves.
    pub offline: usize,
    /// Partitions with fewer replicas in sync than assigned, the offline ones among them.
    pub under_replicated: usize,
    /// Partitions with fewer replicas in sync than `min.insync.replicas`, the offline ones not among them.
    pub under_min_in_sync: usize,
    /// Partitions that another leads than is meant to, though that one could.
    pub not_preferred: usize,
    /// Partitions that are on their way to other nodes.
    pub moving: usize,
}

/// A partition that is not as it should be.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Affected {
    /// Its topic.
    pub topic: String,
    /// Its index.
    pub partition: i32,
    /// What is wrong.
    pub condition: Condition,
    /// Who leads; none if nobody does.
    pub leader: Option<BrokerId>,
    /// Assigned brokers.
    pub replicas: Vec<BrokerId>,
    /// Those that are in sync.
    pub in_sync: Vec<BrokerId>,
    /// The in-sync replicas that a write with `acks=all` needs, where known: `min.insync.replicas`, or the majority with quorum commit.
    pub min_in_sync: Option<i32>,
}

/// An examination under way: nodes at the beginning, partitions one by one.
#[derive(Debug)]
pub struct Examination {
    metadata_leader: Option<BrokerId>,
    leaderless_ms: Option<u64>,
    has_configured_leader: bool,
    listed_peers: BTreeSet<BrokerId>,
    nodes: BTreeMap<BrokerId, NodeHealth>,
    counts: Counts,
    last_topic: Option<String>,
    affected: Vec<Affected>,
    unwritable: BTreeMap<String, (i32, WriteObstacle)>,
    behind: Behind,
    moving: Moving,
    /// Tiered partitions that lag or fail.
    tiered: BTreeMap<String, TierStatus>,
    tier_copy: Option<String>,
    /// The errors of the nodes that miss the segment of another.
    tier_misses: BTreeSet<String>,
    /// Partitions with damaged records, and the nodes on whose disks these are.
    damaged: BTreeMap<String, BTreeSet<BrokerId>>,
    /// Partitions by the age of their oldest open transaction.
    open_transactions: BTreeSet<(u64, String)>,
    network: network::Network,
    few_copies: copies::FewCopies,
    full_followers: full_followers::FullFollowers,
    hidden: HiddenTopics,
    directories: Vec<(BrokerId, Problem)>,
    unexamined: Vec<String>,
    reached_limits: BTreeMap<Limit, BTreeSet<BrokerId>>,
    held_dead_letters: BTreeSet<String>,
    deleted_jobs: BTreeSet<String>,
    shrinks: shrinks::Shrinks,
    schema_failures: BTreeMap<BrokerId, String>,
    /// By the name of the table.
    table_troubles: BTreeMap<String, String>,
    sites: sites::Sites,
}

/// What is on its way.
#[derive(Debug, Default)]
pub(super) struct Moving {
    /// Some of the partitions, by name.
    pub(super) examples: Vec<String>,
    /// Where they go.
    pub(super) to: BTreeSet<BrokerId>,
    /// The leader of each of them, by its name.
    pub(super) leaders: BTreeMap<String, Option<BrokerId>>,
}

/// Which nodes keep partitions from being whole.
#[derive(Debug, Default)]
pub(super) struct Behind {
    /// Brokers whose replicas are missing from in-sync sets, by what that makes of the partition.
    pub(super) of: BTreeMap<Condition, BTreeSet<BrokerId>>,
    /// (in sync, assigned) of the partitions that merely lack copies.
    pub(super) copies: BTreeSet<(usize, usize)>,
    /// How many have to be in sync of the same.
    pub(super) minima: BTreeSet<usize>,
    /// The minimum of one of them is not known.
    pub(super) lacks_minimum: bool,
    /// A partition is below a minimum that quorum commit sets, and not `min.insync.replicas`.
    pub(super) lacks_majority: bool,
    /// How many of them take no writes for another reason.
    pub(super) stalled: usize,
}

impl PartitionFacts<'_> {
    /// Copies that it is meant to have by now, without those that a move is adding.
    fn copies(&self) -> usize {
        self.replicas.len() - self.adding.len()
    }

    /// How many replicas have to be in sync for writes with `acks=all`, as `Partition::required_in_sync` has it; none if the setting is not known.
    fn required_in_sync(&self) -> Option<usize> {
        let copies = self.copies().min(self.replicas.len() - self.removing.len());
        let quorum = Quorum { is_wanted: self.commits_by_quorum, ..Quorum::default() };
        let minimum = quorum.minimum(usize::try_from(self.min_in_sync?).unwrap_or(0), copies);
        Some(effective_min_in_sync(minimum, copies))
    }

    fn needs_more_than_configured(&self) -> bool {
        self.required_in_sync() > self.min_in_sync.and_then(|minimum| usize::try_from(minimum).ok())
    }
}

impl Verdict {
    /// As it stands in documents.
    pub fn as_str(self) -> &'static str {
        match self {
            Verdict::Healthy => "HEALTHY",
            Verdict::Degraded => "DEGRADED",
            Verdict::Unavailable => "UNAVAILABLE",
        }
    }

    /// As a number, for what counts: 0, 1 and 2, from good to bad.
    pub fn level(self) -> u8 {
        self as u8
    }
}

impl NodeState {
    /// All of them.
    pub const ALL: [NodeState; 9] = [
        NodeState::Up,
        NodeState::Fenced,
        NodeState::Stopping,
        NodeState::DiskHangs,
        NodeState::ThreadHangs,
        NodeState::Unreachable,
        NodeState::Down,
        NodeState::Waiting,
        NodeState::Absent,
    ];

    /// As it stands in documents.
    pub fn as_str(self) -> &'static str {
        match self {
            NodeState::Up => "up",
            NodeState::Fenced => "fenced",
            NodeState::Stopping => "stopping",
            NodeState::DiskHangs => "disk_hangs",
            NodeState::ThreadHangs => "thread_hangs",
            NodeState::Unreachable => "unreachable",
            NodeState::Down => "down",
            NodeState::Waiting => "waiting",
            NodeState::Absent => "absent",
        }
    }
}

impl Condition {
    /// As it stands in documents.
    pub fn as_str(self) -> &'static str {
        match self {
            Condition::UnderReplicated => "under_replicated",
            Condition::UnderMinInSync => "under_min_in_sync",
            Condition::Offline => "offline",
        }
    }
}

impl Examination {
    /// Begins with the nodes that the metadata names.
    pub fn new(metadata_leader: Option<BrokerId>, nodes: impl IntoIterator<Item = NodeFacts>) -> Self {
        let node = |NodeFacts { id, state, silent_ms, runs, shortage, stage, raft_role }| {
            let is_reserved = stage == Stage::Joining && raft_role == Some(RaftRole::Absent);
            let state = if is_reserved { NodeState::Absent } else { state };
            (
                id,
                NodeHealth {
                    id,
                    state,
                    silent_ms,
                    runs,
                    shortage,
                    stage,
                    raft_role,
                    leaders: 0,
                    preferred: 0,
                    replicas: 0,
                    in_sync: 0,
                },
            )
        };
        let mut examination = Examination {
            metadata_leader,
            leaderless_ms: None,
            has_configured_leader: false,
            listed_peers: BTreeSet::new(),
            nodes: nodes.into_iter().map(node).collect(),
            counts: Counts::default(),
            last_topic: None,
            affected: Vec::new(),
            unwritable: BTreeMap::new(),
            behind: Behind::default(),
            moving: Moving::default(),
            tiered: BTreeMap::new(),
            tier_copy: None,
            tier_misses: BTreeSet::new(),
            damaged: BTreeMap::new(),
            open_transactions: BTreeSet::new(),
            network: network::Network::default(),
            few_copies: copies::FewCopies::default(),
            full_followers: full_followers::FullFollowers::default(),
            hidden: HiddenTopics::default(),
            directories: Vec::new(),
            unexamined: Vec::new(),
            reached_limits: BTreeMap::new(),
            held_dead_letters: BTreeSet::new(),
            deleted_jobs: BTreeSet::new(),
            shrinks: Default::default(),
            schema_failures: BTreeMap::new(),
            table_troubles: BTreeMap::new(),
            sites: sites::Sites::default(),
        };
        copies::FewCopies::count_members(&mut examination);
        examination
    }

    /// A node says that records of its replica of a partition are damaged.
    pub fn damaged(&mut self, topic: &str, partition: i32, node: BrokerId) {
        self.damaged.entry(format!("{topic}-{partition}")).or_default().insert(node);
    }

    /// For how long no metadata leader has been known: what the metadata says is so old.
    pub fn leaderless_for(mut self, ms: Option<u64>) -> Self {
        self.leaderless_ms = ms;
        self
    }

    /// The facts are those of a read-only follower: its configuration decides who leads, and there are no elections.
    pub fn with_configured_leader(mut self) -> Self {
        self.has_configured_leader = true;
        self
    }

    /// Compares the nodes with those that a configuration lists in `[[peers]]`.
    pub fn with_listed_peers(mut self, ids: impl IntoIterator<Item = BrokerId>) -> Self {
        self.listed_peers.extend(ids);
        self
    }

    /// Takes a partition in. Each comes once, those of one topic after each other.
    pub fn partition(&mut self, partition: &PartitionFacts<'_>) {
        if self.last_topic.as_deref() != Some(partition.topic) {
            self.last_topic = Some(partition.topic.to_string());
            self.counts.topics += 1;
        }
        self.counts.partitions += 1;
        self.count_shares(partition);
        self.few_copies.examine(partition);
        self.shrinks.examine(partition);
        self.examine_sites(partition);
        if !partition.adding.is_empty() && !partition.shrinks() {
            self.counts.moving += 1;
            self.moving.to.extend(partition.adding);
            self.moving.leaders.insert(format!("{}-{}", partition.topic, partition.partition), partition.leader);
            if self.moving.examples.len() < problems::EXAMPLES_MAX {
                self.moving.examples.push(format!("{}-{}", partition.topic, partition.partition));
            }
        }
        let condition = self.condition(partition);
        let lacks_space = condition <= Some(Condition::UnderReplicated) && self.count_full_followers(partition);
        self.note_write_obstacle(partition, lacks_space);
        let Some(condition) = condition else {
            self.counts.not_preferred += usize::from(self.is_led_by_another(partition));
            return;
        };
        let missing = self.missing(partition);
        self.counts.under_replicated += usize::from(!missing.is_empty());
        match condition {
            Condition::Offline => self.counts.offline += 1,
            Condition::UnderMinInSync => {
                self.counts.under_min_in_sync += 1;
                self.behind.lacks_majority |= partition.needs_more_than_configured();
            }
            Condition::UnderReplicated => {
                let copies = partition.copies();
                self.behind.copies.insert((copies - missing.len(), copies));
                self.behind.minima.extend(partition.required_in_sync());
                self.behind.lacks_minimum |= partition.min_in_sync.is_none();
                self.behind.stalled += usize::from(lacks_space || self.is_stalled(partition));
            }
        }
        self.behind.of.entry(condition).or_default().extend(missing);
        self.affected.push(Affected {
            topic: partition.topic.to_string(),
            partition: partition.partition,
            condition,
            leader: partition.leader,
            replicas: partition.replicas.to_vec(),
            in_sync: partition.in_sync.to_vec(),
            min_in_sync: partition.required_in_sync().and_then(|minimum| i32::try_from(minimum).ok()),
        });
    }

    /// The verdict.
    pub fn finish(self) -> Health {
        let problems = problems::all(&self);
        let worst = problems.iter().map(|problem| problem.severity).max();
        Health {
            verdict: match worst {
                None | Some(Severity::Note) => Verdict::Healthy,
                Some(Severity::Degraded) => Verdict::Degraded,
                Some(Severity::Unavailable) => Verdict::Unavailable,
            },
            metadata_leader: self.metadata_leader,
            sites: self.site_health(),
            nodes: self.nodes.into_values().collect(),
            counts: self.counts,
            affected: self.affected,
            unwritable: self.unwritable,
            problems,
        }
    }

    fn count_shares(&mut self, partition: &PartitionFacts<'_>) {
        if let Some(node) = partition.leader.and_then(|id| self.nodes.get_mut(&id)) {
            node.leaders += 1;
        }
        if let Some(node) = partition.replicas.first().and_then(|id| self.nodes.get_mut(id)) {
            node.preferred += 1;
        }
        for id in partition.replicas {
            if let Some(node) = self.nodes.get_mut(id) {
                node.replicas += 1;
                node.in_sync += usize::from(partition.in_sync.contains(id));
            }
        }
    }

    fn condition(&self, partition: &PartitionFacts<'_>) -> Option<Condition> {
        if !partition.leader.is_some_and(|id| self.serves(id)) {
            return Some(Condition::Offline);
        }
        let in_sync = partition.in_sync.iter().filter(|id| self.serves(**id)).count();
        if partition.required_in_sync().is_some_and(|minimum| in_sync < minimum) {
            return Some(Condition::UnderMinInSync);
        }
        (!self.missing(partition).is_empty()).then_some(Condition::UnderReplicated)
    }

    /// Returns whether writes wait or fail although enough replicas are in sync. Only a metadata leader can take a dead replica out of
    /// the in-sync set.
    fn is_stalled(&self, partition: &PartitionFacts<'_>) -> bool {
        let leader = partition.leader.and_then(|id| self.nodes.get(&id));
        leader.is_some_and(|node| {
            self.shortage_of(partition, node.id).is_some()
                || self.hangs(partition, node.id)
                || matches!(node.state, NodeState::DiskHangs | NodeState::ThreadHangs)
        }) || (self.metadata_leader.is_none()
            && (self.has_configured_leader
                || (!partition.commits_by_quorum && partition.in_sync.iter().any(|id| !self.serves(*id)))))
    }

    /// Replicas that should have everything, and do not.
    fn missing(&self, partition: &PartitionFacts<'_>) -> Vec<BrokerId> {
        let has_everything = |id: &BrokerId| partition.in_sync.contains(id) && self.serves(*id);
        let due = partition.replicas.iter().copied().filter(|id| !partition.adding.contains(id));
        due.filter(|id| !has_everything(id)).collect()
    }

    /// Whether what the metadata says of a node can still be true: while nobody leads the metadata, nobody is given up. A follower
    /// serves reads of the partitions of its configured leader itself.
    fn serves(&self, id: BrokerId) -> bool {
        match self.nodes.get(&id).map(|node| node.state) {
            Some(NodeState::Down | NodeState::Waiting | NodeState::Absent) => false,
            Some(NodeState::Unreachable) => self.metadata_leader.is_some() || self.has_configured_leader,
            Some(
                NodeState::Up | NodeState::Fenced | NodeState::Stopping | NodeState::DiskHangs | NodeState::ThreadHangs,
            )
            | None => true,
        }
    }

    fn is_led_by_another(&self, partition: &PartitionFacts<'_>) -> bool {
        let stays = |id: &&BrokerId| self.nodes.get(id).is_none_or(|node| node.stage != Stage::Leaving);
        let preferred = partition.replicas.first().filter(stays);
        preferred.is_some_and(|id| partition.leader != Some(*id) && partition.in_sync.contains(id) && self.serves(*id))
    }
}
