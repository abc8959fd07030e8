//! Asks the nodes, and puts together what they said.
//!
//! One node tells who is registered, who leads what, and who is in sync: the metadata leader where it can be reached, as nobody
//! knows earlier. Each node tells of its own disk, and how far its replicas are.

use std::collections::{BTreeMap, BTreeSet};

use chronik_client::links::LinkReport;
use chronik_client::members::{MemberCommand, MemberReport};
use chronik_client::messages::describe_cluster_response::DescribeClusterBroker;
use chronik_client::messages::describe_quorum_request::{PartitionData, TopicData};
use chronik_client::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use chronik_client::messages::list_offsets_response::ListOffsetsPartitionResponse;
use chronik_client::messages::{
    DescribeClusterRequest, DescribeClusterResponse, DescribeLogDirsRequest, DescribeQuorumRequest, ListOffsetsRequest,
    MetadataRequest, MetadataResponse,
};
use chronik_client::repeated_space::repeats_space;
use chronik_client::{
    ErrorCode, Settings, disk_silence, leader_silence, message, thread_silence, tier_status, transaction_age,
};
use chronik_state::health::TierStatus;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::Target;
use super::moving::{self, Moves};
use super::open_ports::{self, OpenPorts};
use super::speaker::{GREET_WITHIN, Silence, Speaker};
use super::versions::{self, Version};
use crate::configs::{self, TOPIC};

/// Kafka's name for the log of the metadata.
const METADATA_LOG: &str = "__cluster_metadata";
/// Who asks for a replica's end, whoever leads (Kafka's `ListOffsetsRequest.DEBUGGING_REPLICA_ID`).
const ANY_REPLICA: i32 = -2;
const LATEST: i64 = -1;
/// Nodes to which there are connections at one time.
const ASKED_TOGETHER: usize = 64;
/// The name of the free space of `wal_dir` there.
const MEMORY: [&str; 2] = ["chronik.memory.budget.bytes", "chronik.memory.resident.bytes"];
const WAL_DISK_FREE: &str = "chronik.wal.disk.free.bytes";
/// The name of `disk_reserve` there.
const DISK_RESERVE: &str = "chronik.disk.reserve.bytes";
/// The name of an invalid record of the schema registry there.
/// The highest level of the first version with a continuous backup.
const BACKUP_LEVEL: i16 = 11;
const SCHEMA_FAILURE: &str = "chronik.schema.registry.failure";
/// The highest level of the first version that reports its limits.
const LIMITS_LEVEL: i16 = 12;
/// The level of the first version that writes dead letters.
const DEAD_LETTERS_LEVEL: i16 = 13;
const MIN_IN_SYNC: &str = "min.insync.replicas";
const COMMIT: &str = "chronik.commit";

/// What was found.
pub struct Found {
    /// Who answered the questions about all.
    pub answered_by: String,
    pub cluster: DescribeClusterResponse,
    pub metadata: MetadataResponse,
    /// None while nobody leads.
    pub quorum: Option<Quorum>,
    /// Of the topics whose health depends on it.
    pub minima: BTreeMap<String, Minimum>,
    /// Partitions that move, by topic and index.
    pub moves: Moves,
    /// The nodes of `[[peers]]`, if the addresses came from there.
    pub listed_peers: Vec<i32>,
    /// By broker: what it said itself, or why it said nothing.
    pub own: BTreeMap<i32, Result<Own, Silence>>,
    /// Addresses of the list that did not answer, without those that are no longer a member's.
    pub silent: Vec<(Target, Silence)>,
    /// The ids of other clusters, by the addresses of the list or of members at which they answer.
    pub other_clusters: BTreeMap<String, String>,
}

/// The configs of a topic that say how many replicas have to be in sync.
pub struct Minimum {
    pub min_in_sync: i32,
    pub commits_by_quorum: bool,
}

/// The metadata's Raft group.
pub struct Quorum {
    /// None if a read-only follower has lost its configured leader.
    pub leader: Option<i32>,
    pub term: i32,
    /// Voters, learners and observers.
    pub members: BTreeMap<i32, Member>,
    /// Set if a read-only follower of a configured leader has answered.
    pub follower: Option<Follower>,
}

/// A node that copies a configured leader.
pub struct Follower {
    pub id: i32,
    /// For how long it has had no contact with its leader; 0 while it has.
    pub leader_silent_ms: u64,
}

pub struct Member {
    pub votes: bool,
    /// Entries that it has not acknowledged yet.
    pub lag_entries: i64,
    /// Since the leader heard it.
    pub heard_ms_ago: Option<u64>,
    /// For how long its disk has not answered.
    pub disk_silent_ms: Option<u64>,
    /// For how long one of its threads has made no progress.
    pub thread_silent_ms: Option<u64>,
}

/// The space of the disk of one directory.
pub struct DiskUse {
    pub directory: String,
    pub total_bytes: u64,
    pub free_bytes: u64,
}

/// What a node says of itself.
#[derive(Default)]
pub struct Own {
    pub disk_total_bytes: Option<u64>,
    pub disk_free_bytes: Option<u64>,
    /// Of a node whose replicas have several disks, if the sums hide it.
    pub fullest_disk: Option<DiskUse>,
    /// Free space that its configuration reserves on that disk, if it reports it.
    pub disk_reserve_bytes: Option<u64>,
    /// None with several directories, where it counts for `data_dir` only.
    pub wal_disk_free_bytes: Option<u64>,
    /// None for a node before 0.13.
    pub memory_budget_bytes: Option<u64>,
    pub memory_used_bytes: Option<u64>,
    /// The names of the limits that it has reached, between commas.
    pub reached_limits: String,
    /// A line for each share group whose dead letters the node cannot write.
    pub held_dead_letters: String,
    /// A line for each share group of this coordinator whose unfinished records were deleted.
    pub deleted_jobs: String,
    /// Its offline and full directories, if it has several.
    pub directory_faults: Vec<(String, chronik_state::health::DirectoryFault)>,
    pub hanging_replicas: Vec<(String, i32)>,
    pub replicas_without_space: Vec<(String, i32, chronik_state::health::Shortage)>,
    /// All its online directories that take replicas are cordoned.
    pub is_cordoned: bool,
    /// All partitions together.
    pub log_bytes: u64,
    /// None if it did not answer that question.
    pub version: Option<Version>,
    pub open_ports: Option<OpenPorts>,
    /// The end of each replica that it keeps, where it told.
    pub ends: BTreeMap<(String, i32), i64>,
    /// Replicas with records that are damaged on its disk.
    pub damaged: BTreeSet<(String, i32)>,
    /// The age of the oldest open transaction, for the partitions that it leads.
    pub transaction_ages_ms: BTreeMap<(String, i32), u64>,
    pub tiered: BTreeMap<(String, i32), TierStatus>,
    pub tier_failure: Option<String>,
    /// The invalid record at which its schema registry has stopped.
    pub schema_failure: Option<String>,
    /// A line for each table that needs an operator.
    pub table_troubles: String,
    /// Its observations of the connections between nodes.
    pub report: MemberReport,
    /// None for a version without links.
    pub links: Option<LinkReport>,
    /// The topics that a restore has not opened yet.
    pub restoring_topics: Vec<String>,
    /// None unless it has restored the cluster at its start.
    pub restore: Option<chronik_client::backup::RestoreOutcome>,
    /// None without a continuous backup.
    pub backup: Option<chronik_client::backup::JournalStatus>,
    /// The parts of its state for which a request has failed.
    pub unexamined: BTreeSet<&'static str>,
}

/// Asks the targets; if none answers, why.
pub async fn gather(targets: &[Target], settings: &Settings) -> Result<Found, Vec<(Target, Silence)>> {
    let (mut speakers, silent) = greet(targets, settings).await;
    if speakers.is_empty() {
        return Err(silent);
    }
    let mut ways = Ways::of(targets, settings);
    let mut silent = silent;
    keep_one_cluster(&mut speakers, &mut silent).await;
    let heard: Vec<String> = speakers.iter().map(|(target, _)| target.address.clone()).collect();
    loop {
        let Some((target, mut speaker)) = speakers.pop_front() else { return Err(silent) };
        let (cluster, metadata) = match ask_for_all(&mut speaker).await {
            Ok(answers) => answers,
            Err(silence) => {
                // It was there a moment ago: the next one may know why.
                silent.push((target, silence));
                continue;
            }
        };
        ways.forget_old_addresses(&cluster, &silent).await;
        // Both may take as long as a node is given to answer.
        let (quorum, unheard) = tokio::join!(quorum(&heard, settings), unheard(&cluster, &ways, &heard, &silent));
        let leader = quorum
            .as_ref()
            .and_then(|quorum| cluster.brokers.iter().find(|broker| Some(broker.broker_id) == quorum.leader));
        let at_leader = match leader {
            Some(leader) if !unheard.contains_key(&leader.broker_id) => ask_leader(&ways.to(leader), settings).await,
            _ => None,
        };
        let at_leader = at_leader.filter(|(_, _, answer, _)| answer.cluster_id == cluster.cluster_id);
        let (answered_by, mut speaker, cluster, metadata) = match at_leader {
            Some((address, speaker, cluster, metadata)) => (address, speaker, cluster, metadata),
            None => (target.address, speaker, cluster, metadata),
        };
        // Only a metadata leader lists the moves.
        let (moves, metadata) =
            if quorum.is_some() { moving::ask(&mut speaker, metadata).await } else { (Moves::new(), metadata) };
        let members = MemberReport::from_fields(&cluster.unknown_tagged_fields).unwrap_or_default().nodes;
        // The effect of a site's loss depends on the minimum of every topic.
        let may_skip = quorum.is_some() && members.iter().all(|node| node.site.is_none());
        let mut minima = minima(&mut speaker, &metadata, may_skip, cluster.brokers.len()).await;
        let own = ask_each(&cluster, &metadata, &ways, unheard).await;
        // So does that of a full follower, which stays in sync while its partition is idle.
        if may_skip && own.values().flatten().any(super::examine::lacks_space) {
            minima.extend(self::minima(&mut speaker, &metadata, false, cluster.brokers.len()).await);
        }
        let is_current =
            |id| ways.listed.contains_key(&id) && cluster.brokers.iter().any(|broker| broker.broker_id == id);
        silent.retain(|(target, _)| target.id.is_none_or(is_current));
        let listed_peers = targets.iter().filter_map(|target| target.id).collect();
        let of_members = cluster
            .brokers
            .iter()
            .filter_map(|broker| Some((ways.to(broker), own.get(&broker.broker_id)?.as_ref().err()?)));
        let all = of_members.chain(silent.iter().map(|(target, silence)| (target.address.clone(), silence)));
        let other_clusters = all.filter_map(|(address, silence)| match silence {
            Silence::OtherCluster(id) => Some((address, id.clone())),
            _ => None,
        });
        let other_clusters = other_clusters.collect();
        return Ok(Found {
            answered_by,
            cluster,
            metadata,
            quorum,
            minima,
            moves,
            listed_peers,
            own,
            silent,
            other_clusters,
        });
    }
}

/// If the addresses lead to several clusters, keeps those of the cluster with the most of them, or else of the first.
async fn keep_one_cluster(speakers: &mut Speakers, silent: &mut Vec<(Target, Silence)>) {
    let mut questions = JoinSet::new();
    for (at, (target, mut speaker)) in speakers.drain(..).enumerate() {
        questions.spawn(async move {
            let id = ask_cluster(&mut speaker).await.map(|answer| answer.cluster_id.to_string());
            (at, id, target, speaker)
        });
    }
    let mut answers = questions.join_all().await;
    answers.sort_by_key(|(at, ..)| *at);
    let ids: Vec<String> =
        answers.iter().filter_map(|(_, id, ..)| id.as_ref().ok().filter(|id| !id.is_empty()).cloned()).collect();
    let chosen = ids.iter().rev().max_by_key(|id| ids.iter().filter(|other| other == id).count());
    for (_, id, target, speaker) in answers {
        match id {
            Ok(id) if !id.is_empty() && Some(&id) != chosen => silent.push((target, Silence::OtherCluster(id))),
            Ok(_) => speakers.push_back((target, speaker)),
            Err(silence) => silent.push((target, silence)),
        }
    }
}

/// Where each node is reached: where the list has it; a node that is not in the list, at what clients are told. That may hold elsewhere
/// only: among containers whose clients are on the host, `localhost:9092` is whoever asks, and not the node that is sought.
struct Ways {
    listed: BTreeMap<i32, String>,
    settings: Settings,
}

impl Ways {
    fn of(list: &[Target], settings: &Settings) -> Ways {
        let listed = list.iter().filter_map(|target| Some((target.id?, target.address.clone()))).collect();
        Ways { listed, settings: settings.clone() }
    }

    /// Forgets the listed address of each node that answers at its advertised one instead: it was replaced by another machine.
    async fn forget_old_addresses(&mut self, cluster: &DescribeClusterResponse, silent: &[(Target, Silence)]) {
        let mut questions = JoinSet::new();
        for broker in cluster.brokers.iter().filter(|broker| !broker.is_fenced) {
            let (id, advertised, settings) =
                (broker.broker_id, address(&broker.host, broker.port), self.settings.clone());
            let is_old = |target: &Target| target.id == Some(id) && target.address != advertised;
            if silent.iter().any(|(target, silence)| {
                is_old(target) && matches!(silence, Silence::NotReached(_) | Silence::OtherCluster(_))
            }) {
                questions.spawn(async move {
                    // Each node names itself as the controller.
                    ask_cluster(&mut Speaker::greet(&advertised, &settings).await.ok()?)
                        .await
                        .ok()
                        .filter(|answer| answer.controller_id == id)
                });
            }
        }
        for answer in
            questions.join_all().await.into_iter().flatten().filter(|answer| answer.cluster_id == cluster.cluster_id)
        {
            self.listed.remove(&answer.controller_id);
        }
    }

    fn to(&self, broker: &DescribeClusterBroker) -> String {
        self.listed.get(&broker.broker_id).cloned().unwrap_or_else(|| address(&broker.host, broker.port))
    }
}

type Speakers = std::collections::VecDeque<(Target, Speaker)>;

/// All at once; those that answer, in the order of the list.
async fn greet(targets: &[Target], settings: &Settings) -> (Speakers, Vec<(Target, Silence)>) {
    let mut greetings = JoinSet::new();
    for (at, target) in targets.iter().cloned().enumerate() {
        let settings = settings.clone();
        greetings.spawn(async move { (at, Speaker::greet(&target.address, &settings).await, target) });
    }
    let mut heard: Vec<_> = greetings.join_all().await;
    heard.sort_by_key(|(at, ..)| *at);
    let (mut speakers, mut silent) = (Speakers::new(), Vec::new());
    for (_, greeting, target) in heard {
        match greeting {
            Ok(speaker) => speakers.push_back((target, speaker)),
            Err(silence) => silent.push((target, silence)),
        }
    }
    (speakers, silent)
}

/// Brokers that do not answer, all greeted at once: none of them is asked anything else.
async fn unheard(
    cluster: &DescribeClusterResponse,
    ways: &Ways,
    heard: &[String],
    silent: &[(Target, Silence)],
) -> BTreeMap<i32, Silence> {
    let mut unheard = BTreeMap::new();
    let mut greetings = JoinSet::new();
    for broker in &cluster.brokers {
        let (id, address) = (broker.broker_id, ways.to(broker));
        if let Some((_, silence)) = silent.iter().find(|(target, _)| target.address == address) {
            unheard.insert(id, silence.clone());
        } else if !heard.contains(&address) {
            let settings = ways.settings.clone();
            greetings.spawn(async move { (id, Speaker::greet(&address, &settings).await.err()) });
        }
    }
    unheard.extend(greetings.join_all().await.into_iter().filter_map(|(id, silence)| Some((id, silence?))));
    unheard
}

/// Asks all of them at once, over connections of its own: a node that hears no leader looks for one for longer than is waited here.
async fn quorum(addresses: &[String], settings: &Settings) -> Option<Quorum> {
    let mut questions = JoinSet::new();
    for address in addresses {
        let (address, settings) = (address.clone(), settings.clone());
        questions.spawn(async move { timeout(GREET_WITHIN, ask_quorum(&address, &settings)).await.ok().flatten() });
    }
    let answers = questions.join_all().await;
    // Of two that say they lead, the one of the later term does. Followers count terms of their own.
    answers.into_iter().flatten().max_by_key(|quorum| (quorum.follower.is_none(), quorum.term))
}

async fn ask_quorum(address: &str, settings: &Settings) -> Option<Quorum> {
    let mut speaker = Speaker::greet(address, settings).await.ok()?;
    let topic = message!(TopicData {
        topic_name: METADATA_LOG.into(),
        partitions: vec![message!(PartitionData { partition_index: 0 })]
    });
    let request = message!(DescribeQuorumRequest { topics: vec![topic] });
    let response = speaker.ask(2, &request).await.ok()?;
    let partition = response.topics.first()?.partitions.first()?;
    // Learners are observers, too. Only a read-only follower sends this field.
    let follower = leader_silence(&partition.unknown_tagged_fields)
        .and_then(|leader_silent_ms| Some(Follower { id: partition.observers.first()?.replica_id, leader_silent_ms }));
    let leader = Some(partition.leader_id).filter(|id| *id >= 0);
    if response.error_code != 0 || partition.error_code != 0 || (leader.is_none() && follower.is_none()) {
        return None;
    }
    let leading = partition.current_voters.iter().find(|voter| voter.replica_id == partition.leader_id);
    let (end, now_ms) = leading.map(|voter| (voter.log_end_offset, voter.last_fetch_timestamp)).unwrap_or_default();
    let observers = partition.observers.iter().filter(|_| follower.is_none()).map(|observer| (observer, false));
    let members = partition.current_voters.iter().map(|voter| (voter, true)).chain(observers).map(|(member, votes)| {
        // Both times are of the leader's clock.
        let heard_ms_ago = (member.last_fetch_timestamp >= 0 && now_ms > 0)
            .then(|| u64::try_from(now_ms.saturating_sub(member.last_fetch_timestamp)).unwrap_or(0));
        let disk_silent_ms = disk_silence(&member.unknown_tagged_fields);
        (
            member.replica_id,
            Member {
                votes,
                lag_entries: end.saturating_sub(member.log_end_offset).max(0),
                heard_ms_ago,
                disk_silent_ms,
                thread_silent_ms: thread_silence(&member.unknown_tagged_fields),
            },
        )
    });
    Some(Quorum { leader, term: partition.leader_epoch, members: members.collect(), follower })
}

async fn ask_leader(
    address: &str,
    settings: &Settings,
) -> Option<(String, Speaker, DescribeClusterResponse, MetadataResponse)> {
    let mut speaker = Speaker::greet(address, settings).await.ok()?;
    let (cluster, metadata) = ask_for_all(&mut speaker).await.ok()?;
    Some((address.to_owned(), speaker, cluster, metadata))
}

async fn ask_for_all(speaker: &mut Speaker) -> Result<(DescribeClusterResponse, MetadataResponse), Silence> {
    Ok((ask_cluster(speaker).await?, ask_metadata(speaker).await.ok_or(Silence::NoAnswer)?))
}

/// The tagged field asks for the stages and Raft roles of the nodes.
async fn ask_cluster(speaker: &mut Speaker) -> Result<DescribeClusterResponse, Silence> {
    let unknown_tagged_fields = MemberCommand::default().to_fields();
    let request = message!(DescribeClusterRequest {
        endpoint_type: 1,
        include_fenced_brokers: true,
        include_cluster_authorized_operations: true,
        unknown_tagged_fields,
    });
    match speaker.ask(2, &request).await {
        Ok(cluster) if cluster.error_code == ErrorCode::ClusterAuthorizationFailed.code() => Err(speaker.denial()),
        // A client without Describe is told of no operations. To it, the cluster would seem to have no metadata leader.
        Ok(cluster) if cluster.error_code == 0 && cluster.cluster_authorized_operations == 0 => Err(speaker.denial()),
        Ok(cluster) if cluster.error_code == 0 => Ok(cluster),
        Err(error) if error.is_locked_out() => Err(Silence::Denied(error.into())),
        _ => Err(Silence::NoAnswer),
    }
}

pub async fn ask_metadata(speaker: &mut Speaker) -> Option<MetadataResponse> {
    let request = message!(MetadataRequest { topics: None, allow_auto_topic_creation: false });
    speaker.ask(12, &request).await.ok().filter(|metadata| metadata.error_code == 0)
}

/// Returns the minima of the topics that lack in-sync replicas, or have fewer replicas than there are `nodes`. Without a metadata
/// leader the in-sync sets may be old, so all topics are asked for.
async fn minima(
    speaker: &mut Speaker,
    metadata: &MetadataResponse,
    may_skip: bool,
    nodes: usize,
) -> BTreeMap<String, Minimum> {
    let lacking = metadata.topics.iter().filter(|topic| {
        !may_skip
            || topic.partitions.iter().any(|partition| {
                partition.isr_nodes.len() < partition.replica_nodes.len().max(nodes)
                    || !partition.offline_replicas.is_empty()
            })
    });
    let names = lacking.filter_map(|topic| topic.name.as_deref());
    let request = configs::request(TOPIC, names, Some(&[MIN_IN_SYNC, COMMIT]));
    if request.resources.is_empty() {
        return BTreeMap::new();
    }
    let Ok(response) = speaker.ask(4, &request).await else {
        return BTreeMap::new();
    };
    let minimum = |result: &chronik_client::messages::describe_configs_response::DescribeConfigsResult| {
        let value = |name| result.configs.iter().find(|config| config.name.as_str() == name)?.value.as_ref();
        let commits_by_quorum = value(COMMIT).is_some_and(|value| value.as_str() == "quorum");
        Some((
            result.resource_name.to_string(),
            Minimum { min_in_sync: value(MIN_IN_SYNC)?.parse().ok()?, commits_by_quorum },
        ))
    };
    response.results.iter().filter_map(minimum).collect()
}

/// Every broker for itself. Leaders first: what a follower has by then is not missing.
async fn ask_each(
    cluster: &DescribeClusterResponse,
    metadata: &MetadataResponse,
    ways: &Ways,
    unheard: BTreeMap<i32, Silence>,
) -> BTreeMap<i32, Result<Own, Silence>> {
    let heard: Vec<_> = cluster.brokers.iter().filter(|broker| !unheard.contains_key(&broker.broker_id)).collect();
    let mut own: BTreeMap<_, _> = unheard.into_iter().map(|(id, silence)| (id, Err(silence))).collect();
    for together in heard.chunks(ASKED_TOGETHER) {
        own.extend(ask_some(together, cluster.cluster_id.as_str(), metadata, ways).await);
    }
    own
}

async fn ask_some(
    brokers: &[&DescribeClusterBroker],
    cluster_id: &str,
    metadata: &MetadataResponse,
    ways: &Ways,
) -> BTreeMap<i32, Result<Own, Silence>> {
    let mut questions = JoinSet::new();
    for broker in brokers {
        let (id, address) = (broker.broker_id, ways.to(broker));
        let led = kept(metadata, |partition| partition.leader_id == id);
        let (settings, cluster_id) = (ways.settings.clone(), cluster_id.to_owned());
        questions.spawn(async move { (id, ask_own(id, &cluster_id, &address, &settings, led).await) });
    }
    let mut own = BTreeMap::new();
    let mut followers = JoinSet::new();
    for (id, answer) in questions.join_all().await {
        let (mut speaker, mut said) = match answer {
            Ok(answer) => answer,
            Err(silence) => {
                own.insert(id, Err(silence));
                continue;
            }
        };
        let followed = kept(metadata, |partition| partition.leader_id != id && partition.replica_nodes.contains(&id));
        followers.spawn(async move {
            said.take_ends(&mut speaker, followed).await;
            (id, said)
        });
    }
    own.extend(followers.join_all().await.into_iter().map(|(id, said)| (id, Ok(said))));
    own
}

type Partitions = BTreeMap<String, Vec<i32>>;

fn kept(
    metadata: &MetadataResponse,
    is_meant: impl Fn(&chronik_client::messages::metadata_response::MetadataResponsePartition) -> bool,
) -> Partitions {
    let topics = metadata.topics.iter().filter_map(|topic| {
        let partitions =
            topic.partitions.iter().filter(|partition| is_meant(partition)).map(|partition| partition.partition_index);
        Some((topic.name.as_ref()?.to_string(), partitions.collect::<Vec<_>>()))
    });
    topics.filter(|(_, partitions)| !partitions.is_empty()).collect()
}

async fn ask_own(
    id: i32,
    cluster_id: &str,
    address: &str,
    settings: &Settings,
    led: Partitions,
) -> Result<(Speaker, Own), Silence> {
    let mut speaker = Speaker::greet(address, settings).await?;
    let mut own = Own::default();
    if let Ok(answer) = ask_cluster(&mut speaker).await {
        // A follower that has not copied the metadata of its leader yet names no cluster.
        if answer.cluster_id.as_str() != cluster_id && !answer.cluster_id.is_empty() && !cluster_id.is_empty() {
            return Err(Silence::OtherCluster(answer.cluster_id.to_string()));
        }
        own.report = MemberReport::from_fields(&answer.unknown_tagged_fields).unwrap_or_default();
    } else {
        own.unexamined.insert("connections to other nodes");
    }
    let directories = speaker.ask(5, &message!(DescribeLogDirsRequest { topics: None })).await.ok();
    if let Some(response) = &directories {
        let known = |bytes: i64| u64::try_from(bytes).ok();
        let online = || {
            response
                .results
                .iter()
                .filter(|result| result.error_code == 0 && !repeats_space(&result.unknown_tagged_fields))
        };
        own.disk_total_bytes = online().filter_map(|result| known(result.total_bytes)).reduce(u64::saturating_add);
        own.disk_free_bytes = online().filter_map(|result| known(result.usable_bytes)).reduce(u64::saturating_add);
        own.fullest_disk = super::directories::fullest_disk(response, own.disk_total_bytes.zip(own.disk_free_bytes));
        // The first directory is `data_dir`, which also counts as cordoned if it takes no replicas.
        let working = Vec::from_iter(response.results.iter().filter(|result| result.error_code == 0));
        let has_disk = working.len() > 1 || response.results.len() == 1;
        own.is_cordoned = has_disk && working.iter().all(|result| result.is_cordoned);
        let partitions = response.results.iter().flat_map(|result| &result.topics).flat_map(|topic| &topic.partitions);
        own.log_bytes = partitions.filter_map(|partition| known(partition.partition_size)).fold(0, u64::saturating_add);
    }
    own.unexamined.extend(own.disk_free_bytes.is_none().then_some("disk space"));
    let names = [
        DISK_RESERVE,
        WAL_DISK_FREE,
        chronik_state::tier::FAILURE_CONFIG,
        SCHEMA_FAILURE,
        chronik_state::health::TABLE_TROUBLES_CONFIG,
    ];
    match super::broker_config::ask(&mut speaker, id, names).await {
        Some([reserve, wal_free, tier_failure, schema_failure, table_troubles]) => {
            [own.disk_reserve_bytes, own.wal_disk_free_bytes] = [reserve, wal_free].map(|bytes| bytes?.parse().ok());
            (own.tier_failure, own.schema_failure) = (tier_failure, schema_failure);
            own.table_troubles = table_troubles.unwrap_or_default();
        }
        None => own.unexamined.extend(["disk space", "object store", "schema registry"]),
    }
    if let Some(response) = &directories {
        super::directories::add_faults(&mut own, response, &led);
    }
    own.take_ends(&mut speaker, led).await;
    // A request of its own: an older node wants a further right for names that it does not know.
    let memory = super::broker_config::ask(&mut speaker, id, MEMORY).await.unwrap_or_default();
    [own.memory_budget_bytes, own.memory_used_bytes] = memory.map(|bytes| bytes?.parse().ok());
    own.version = versions::ask(&mut speaker, id).await;
    if own.version.as_ref().is_none_or(|version| version.newest >= LIMITS_LEVEL) {
        match super::broker_config::ask(&mut speaker, id, [chronik_state::health::REACHED_LIMITS_CONFIG]).await {
            Some([names]) => own.reached_limits = names.unwrap_or_default(),
            None => own.unexamined.extend(["limits"]),
        }
    }
    if own.version.as_ref().is_some_and(|version| version.newest >= DEAD_LETTERS_LEVEL) {
        let names = [chronik_state::health::HELD_DEAD_LETTERS_CONFIG, chronik_state::health::DELETED_JOBS_CONFIG];
        match super::broker_config::ask(&mut speaker, id, names).await {
            Some(lines) => [own.held_dead_letters, own.deleted_jobs] = lines.map(Option::unwrap_or_default),
            None => own.unexamined.extend(["dead letters"]),
        }
    }
    own.open_ports = open_ports::ask(&mut speaker, id).await;
    // An older node would list its transactions instead, which waits for its followers.
    if own.version.as_ref().is_none_or(|version| version.newest >= BACKUP_LEVEL) {
        match super::backup::ask(&mut speaker).await {
            Ok(reply) => {
                (own.backup, own.restoring_topics, own.restore) = (reply.status, reply.restoring_topics, reply.restore)
            }
            Err(_) => own.unexamined.extend(["backup"]),
        }
    }
    match super::links::ask(&mut speaker).await {
        Ok(links) => own.links = links,
        Err(_) => own.unexamined.extend(["links"]),
    }
    Ok((speaker, own))
}

impl Found {
    /// Returns the state of the continuous backup, from its latest writer if there is one.
    pub fn backup(&self) -> Option<&chronik_client::backup::JournalStatus> {
        self.own
            .values()
            .flatten()
            .filter_map(|own| own.backup.as_ref())
            .min_by_key(|status| status.writing_ms.unwrap_or(i64::MAX))
    }
}

impl Own {
    /// Where these replicas end on the node, and which of them are damaged; what it does not tell is left out.
    async fn take_ends(&mut self, speaker: &mut Speaker, partitions: Partitions) {
        let asked: usize = partitions.values().map(Vec::len).sum();
        let answers = ends(speaker, partitions).await;
        self.unexamined.extend((answers.len() < asked).then_some("replicas"));
        for ((topic, partition), answer) in answers {
            if let Some(age_ms) = transaction_age(&answer.unknown_tagged_fields) {
                self.transaction_ages_ms.insert((topic.clone(), partition), age_ms);
            }
            if let Some((lag_bytes, lag_ms, error)) = tier_status(&answer.unknown_tagged_fields) {
                self.tiered.insert((topic.clone(), partition), TierStatus { lag_bytes, lag_ms, error });
            }
            if answer.error_code == ErrorCode::CorruptMessage.code() {
                self.damaged.insert((topic.clone(), partition));
            }
            if answer.offset >= 0 {
                self.ends.insert((topic, partition), answer.offset);
            }
        }
    }
}

/// Each of these replicas on the node with its end, −1 where that is not told, and an error code.
async fn ends(speaker: &mut Speaker, partitions: Partitions) -> Vec<((String, i32), ListOffsetsPartitionResponse)> {
    if partitions.is_empty() {
        return Vec::new();
    }
    let topics = partitions.into_iter().map(|(name, partitions)| {
        let partitions = partitions.into_iter().map(|partition_index| {
            message!(ListOffsetsPartition { partition_index, current_leader_epoch: -1, timestamp: LATEST })
        });
        message!(ListOffsetsTopic { name: name.into(), partitions: partitions.collect() })
    });
    let request = message!(ListOffsetsRequest { replica_id: ANY_REPLICA, topics: topics.collect() });
    let Ok(response) = speaker.ask(7, &request).await else { return Vec::new() };
    let told = response
        .topics
        .iter()
        .flat_map(|topic| topic.partitions.iter().map(|partition| (topic.name.to_string(), partition)));
    told.map(|(topic, partition)| ((topic, partition.partition_index), partition.clone())).collect()
}

/// `host:port`, an IPv6 host in brackets.
pub fn address(host: &str, port: i32) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_of_the_list_is_sought_there_whatever_clients_are_told() {
        let list = [
            Target { id: Some(1), address: "chronik-1:9092".into() },
            Target { id: None, address: "other:9092".into() },
        ];
        let ways = Ways::of(&list, &Settings::new([""; 0]));
        let registered = |id| message!(DescribeClusterBroker { broker_id: id, host: "localhost".into(), port: 9092 });
        assert_eq!(ways.to(&registered(1)), "chronik-1:9092");
        assert_eq!(ways.to(&registered(2)), "localhost:9092");
    }
}
