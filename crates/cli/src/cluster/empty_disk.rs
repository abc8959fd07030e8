//! `cluster empty-disk`: cordons a directory, and moves its replicas to the other directories of its node (KIP-113, KIP-1066).

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

use chronik_client::messages::alter_replica_log_dirs_request::{AlterReplicaLogDir, AlterReplicaLogDirTopic};
use chronik_client::messages::describe_log_dirs_response::DescribeLogDirsResult;
use chronik_client::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use chronik_client::messages::{AlterReplicaLogDirsRequest, DescribeLogDirsRequest, ListOffsetsRequest};
use chronik_client::old_copies::{has_unchecked_copy, old_copies};
use chronik_client::{Cluster, ErrorCode, To, Versions, message};
use chronik_config::{Code, Problem};
use chronik_operations::settings::{self, Change, Resource};
use chronik_units::text::escaped;
use clap::Args;
use tokio::time::Instant;

use crate::arguments::OldFlags;
use crate::broker_error::refusal;
use crate::connection::{ConnectionArguments, Failure};
use crate::exit::Exit;
use crate::follow::until_done;
use crate::partitions::{self, PartitionId};
use crate::print;

/// Only version 5 says whether a directory is cordoned.
const DESCRIBE: Versions = Versions::new(5, 5);
const ALTER: Versions = Versions::new(1, 2);
const LIST_OFFSETS: Versions = Versions::new(1, 7);
/// With this ID and timestamp, a node answers for its own replica, and says whether it is damaged.
const ANY_REPLICA: i32 = -2;
const LATEST: i64 = -1;
/// The command waits so long for a moved replica to open, and for the repair of a damaged one.
const SOUND_WITHIN: Duration = Duration::from_secs(30);
const CORDONED: &str = "cordoned.log.dirs";
/// On each line, a directory, a tab, and a store on its disk. A node before version 0.17 does not have it.
const STORES: &str = "chronik.store.directories";
/// The same with the other directories of `data_dirs` on its disk. Version 0.20.5 does not have it.
const NEIGHBOURS: &str = "chronik.neighbour.directories";
/// After so long without a finished move, the command says what the others wait for.
const EXPLAIN_AFTER: Duration = Duration::from_secs(5);
const TIMEOUT_HELP: &str = "Stop waiting after this time, with exit code 9; the node continues the moves \
                            [default: wait until the directory is empty]";
/// The node gives up a move silently, for example at a restart. The command asks so often for each replica.
const REQUESTS_MAX: u32 = 3;
const EXAMPLES: &str = "Examples:
  chronik-server cluster empty-disk --node 2 /mnt/disk3/chronik";

#[derive(Debug, Args)]
#[command(mut_arg("timeout", |timeout| timeout.help(TIMEOUT_HELP)), after_help = EXAMPLES)]
pub(crate) struct EmptyDiskArguments {
    /// The directory, as in `data_dirs` of the node
    directory: PathBuf,
    /// The node that has the directory
    #[arg(long, value_name = "ID")]
    node: i32,
    #[command(flatten)]
    pub(super) connection: ConnectionArguments,
}

/// The size of each replica.
type Replicas = BTreeMap<PartitionId, i64>;

type Refusals = BTreeSet<(PartitionId, String)>;

/// A directory that takes replicas.
struct Target<'a> {
    directory: &'a DescribeLogDirsResult,
    free_bytes: i64,
    replicas: i64,
    planned: Vec<PartitionId>,
}

/// The changes that one run of the command has made, and the lines that it has printed.
struct Emptying<'a> {
    arguments: &'a EmptyDiskArguments,
    cluster: &'a Cluster,
    name: String,
    has_cordoned: bool,
    /// The node has shown the cordon since the command last set it.
    was_cordoned: bool,
    /// The accepted requests for each replica.
    requests: BTreeMap<PartitionId, u32>,
    /// The directories that have refused a replica, as for lack of space.
    refusals: Refusals,
    /// The replicas that the directory had during this run.
    seen: BTreeSet<PartitionId>,
    shown: usize,
    explain_at: Instant,
    explained: String,
}

pub(crate) fn run(arguments: &EmptyDiskArguments, old: &OldFlags) -> Exit {
    arguments.connection.transfer(old, async |session| empty(arguments, &session.cluster).await)
}

async fn empty(arguments: &EmptyDiskArguments, cluster: &Cluster) -> Result<Exit, Failure> {
    let mut emptying = Emptying {
        arguments,
        cluster,
        name: format!("{} of node {}", arguments.directory.display(), arguments.node),
        has_cordoned: false,
        was_cordoned: false,
        requests: BTreeMap::new(),
        refusals: Refusals::new(),
        seen: BTreeSet::new(),
        shown: 0,
        explain_at: Instant::now() + EXPLAIN_AFTER,
        explained: String::new(),
    };
    let (began, timeout) = (Instant::now(), arguments.connection.brokers.timeout);
    let ended = until_done(timeout, async || emptying.step().await).await;
    match ended {
        Ok(Exit::Done) => {
            print::out(&format!("{} is cordoned and has no replicas\n", emptying.name));
            let deadline = Instant::now()
                + timeout.map_or(SOUND_WITHIN, |all| all.saturating_sub(began.elapsed()).min(SOUND_WITHIN));
            let exit = until_done(None, async || emptying.is_sound(Instant::now() < deadline).await).await?;
            if exit == Exit::Done {
                until_done(None, async || Ok(Instant::now() >= deadline || emptying.is_checked().await?)).await?;
                emptying.check_rest().await?;
            }
            return Ok(exit);
        }
        Ok(_) => print::remark(&format!(
            "{} is not empty yet. The requested moves go on: repeat the command to wait for them",
            emptying.name
        )),
        Err(_) if emptying.has_cordoned => print::remark(&format!(
            "note: {} stays cordoned. To undo that, take it out of the node's setting {CORDONED}",
            emptying.name
        )),
        Err(_) => {}
    }
    let has_changed = emptying.has_cordoned || !emptying.requests.is_empty();
    ended.map_err(|failure| match failure.exit {
        Exit::Refused if has_changed => Failure { exit: Exit::Partly, ..failure },
        _ => failure,
    })
}

impl Emptying<'_> {
    /// Looks at the node, and asks for what is missing. Returns true once the directory is cordoned and empty.
    async fn step(&mut self) -> Result<bool, Failure> {
        let (cluster, node) = (self.cluster, self.arguments.node);
        let directories = describe(cluster, node).await?;
        let source = find(&directories, &self.arguments.directory, &self.name)?;
        let others = directories.iter().filter(|other| other.log_dir != source.log_dir && other.error_code == 0);
        let mut targets = Vec::from_iter(others.clone().filter(|other| !other.is_cordoned).map(Target::of));
        let (left, is_awaited) = (replicas(source, false), !replicas(source, true).is_empty());
        self.seen.extend(left.keys().cloned());
        if source.is_cordoned && left.is_empty() && !is_awaited {
            return Ok(true);
        }
        if targets.is_empty() {
            let mut text = format!("no other directory can take the replicas in {}", self.name);
            if let Some(offline) = directories.iter().find(|other| other.error_code != 0) {
                text += &format!(
                    ": {} is offline, and returns by itself if it has only stalled",
                    escaped(&offline.log_dir)
                );
            }
            let problem = Problem::error(Code::Refused, text)
                .fix("add a disk to data_dirs, take one out of cordoned.log.dirs, or use chronik-server cluster move");
            return Err(Failure::new(problem, Exit::Refused));
        }
        if source.is_cordoned {
            self.was_cordoned = true;
            let mut unasked = left.clone();
            others.flat_map(|other| replicas(other, true)).for_each(|(moving, _)| _ = unasked.remove(&moving));
            // The check after the moves reports disks that do not answer.
            let neighbours =
                if unasked.is_empty() { Vec::new() } else { self.on_disk(NEIGHBOURS).await.unwrap_or_default() };
            let is_elsewhere = |target: &Target<'_>| !neighbours.contains(&escaped(&target.directory.log_dir));
            if targets.iter().any(is_elsewhere) {
                targets.retain(is_elsewhere);
            }
            let (targets, unplaced) = plan(targets, unasked, &self.refusals);
            request(cluster, node, targets, (&mut self.requests, &mut self.refusals)).await?;
            if !unplaced.is_empty() {
                let text = format!("no other directory of node {node} takes {}", partitions::named(&unplaced));
                let problem = Problem::error(Code::Disk, text)
                    .fix("free space or inodes on the other disks of the node, or add one");
                return Err(Failure::new(problem, Exit::Refused));
            }
            self.show(&left, directories.iter().find(|other| other.error_code != 0)).await;
        } else if cordon(cluster, node, &source.log_dir).await? {
            if std::mem::take(&mut self.was_cordoned) {
                print::remark(&format!(
                    "note: another client has lifted the cordon of {}, so this command sets it again",
                    self.name
                ));
            }
            self.has_cordoned = true;
        }
        Ok(false)
    }

    /// Returns true if the moved replicas are open, and no replica of the node is damaged. An earlier run may have moved any.
    /// Returns false if that may still come and `may_wait`.
    async fn is_sound(&self, may_wait: bool) -> Result<bool, Failure> {
        let (cluster, node) = (self.cluster, self.arguments.node);
        let directories = describe(cluster, node).await?;
        let all = BTreeSet::from_iter(directories.iter().flat_map(|directory| replicas(directory, false).into_keys()));
        let codes = error_codes(cluster, node, &all).await?;
        let code_of = |id: &PartitionId| codes.get(id).copied().and_then(ErrorCode::from_code);
        let damaged = Vec::from_iter(all.iter().filter(|id| code_of(id) == Some(ErrorCode::CorruptMessage)));
        if !damaged.is_empty() {
            let found = partitions::refresh(cluster, damaged.iter().copied()).await;
            if may_wait && found.is_ok_and(|found| found.values().all(|one| one.replicas.len() > 1)) {
                return Ok(false);
            }
            let text = format!("records of {} are damaged on node {node}", partitions::named(damaged.iter().copied()));
            let problem = Problem::error(Code::Disk, text)
                .why("a move takes damage along, and no other replica has supplied these records")
                .fix("see chronik-server cluster status. The node's log names the files, and the way out");
            return Err(Failure::new(problem, Exit::Unhealthy));
        }
        let mut unknown =
            Vec::from_iter(all.intersection(&self.seen).filter(|id| code_of(id) != Some(ErrorCode::None)));
        // An offline directory lists no replicas. Others may have been deleted, or have left the node.
        if directories.iter().any(|directory| directory.error_code != 0) {
            let unlisted = Vec::from_iter(self.seen.difference(&all));
            let found = partitions::refresh(cluster, unlisted.iter().copied()).await?;
            let is_here =
                |id: &&PartitionId| found.get(*id).is_some_and(|partition| partition.replicas.contains(&node));
            unknown.extend(unlisted.into_iter().filter(is_here));
        }
        let is_denied = unknown.iter().any(|id| code_of(id) == Some(ErrorCode::TopicAuthorizationFailed));
        if unknown.is_empty() || (may_wait && !is_denied) {
            return Ok(unknown.is_empty());
        }
        let text =
            format!("node {node} does not say whether {} arrived intact", partitions::named(unknown.iter().copied()));
        let problem = Problem::error(Code::Disk, text)
            .fix("run chronik-server cluster status, as a user who may describe these topics");
        Err(Failure::new(problem, Exit::Incomplete))
    }

    /// Returns the entries for the directory in [`STORES`] or [`NEIGHBOURS`].
    async fn on_disk(&self, name: &str) -> Result<Vec<String>, Failure> {
        let described = settings::describe(self.cluster, &[Resource::Broker(self.arguments.node)], Some(name)).await?;
        let Some(config) = described.into_values().flatten().find(|config| config.name == name) else {
            return Ok(Vec::new());
        };
        let Some(lines) = config.value else {
            let text = format!("the disks do not answer what stays on that of {}", self.name);
            let problem = Problem::error(Code::Disk, text)
                .fix("check the node's disks and file:// stores, and run the command again");
            return Err(Failure::new(problem, Exit::Incomplete));
        };
        let pairs = lines.lines().filter_map(|line| line.split_once('\t'));
        let own = pairs.filter(|(directory, _)| Path::new(directory) == self.arguments.directory.as_path());
        Ok(own.map(|(_, store)| escaped(store)).collect())
    }

    /// Returns false while the node has an old copy there that it may still delete.
    async fn is_checked(&self) -> Result<bool, Failure> {
        let directories = describe(self.cluster, self.arguments.node).await?;
        Ok(!has_unchecked_copy(&find(&directories, &self.arguments.directory, &self.name)?.unknown_tagged_fields))
    }

    /// Fails if the disk still has stores or old copies of replicas, which no move takes along.
    async fn check_rest(&self) -> Result<(), Failure> {
        let mut rest = self.on_disk(STORES).await?;
        let mut fix =
            "keep the disk, or stop the node and copy these files to another disk that you mount at the same path"
                .to_owned();
        let directories = describe(self.cluster, self.arguments.node).await?;
        let source = find(&directories, &self.arguments.directory, &self.name)?;
        let neighbours = self.on_disk(NEIGHBOURS).await?;
        let used = directories.iter().filter(|other| !other.is_cordoned || !other.topics.is_empty());
        let used = Vec::from_iter(used.map(|other| escaped(&other.log_dir)).filter(|path| neighbours.contains(path)));
        if !used.is_empty() {
            let further = if rest.is_empty() { String::new() } else { format!(". For the rest, {fix}") };
            fix = format!("to free the disk, empty each of its directories{further}");
            rest.push(format!("directories that have or take replicas: {}", used.join(", ")));
        }
        let on_disk = directories.iter().filter(|other| neighbours.contains(&escaped(&other.log_dir))).chain([source]);
        let on_disk = Vec::from_iter(on_disk.map(|directory| &directory.unknown_tagged_fields));
        let copies = on_disk.iter().filter_map(|fields| old_copies(fields));
        if let Some((count, example)) = copies.reduce(|(count, _), (further, example)| (count + further, example)) {
            rest.push(format!(
                "old copies of replicas, which may have records that the present copies lack: {count}, such as {}",
                escaped(&example)
            ));
            fix.push_str(
                ". If chronik-server cluster status reports TIER_FAILING, first mend the object store, and repeat the command. \
                 docs/operate/disks.md says how to get the records of old copies back, or to give them up",
            );
        }
        if on_disk.into_iter().any(has_unchecked_copy) {
            fix = if rest.is_empty() { "repeat the command later".to_owned() } else { fix };
            rest.push(
                "old copies of replicas that wait for a rebuild, or for their check in the object store".to_owned(),
            );
        }
        if rest.is_empty() {
            return Ok(());
        }
        let text = format!("the disk of {} still has {}", self.name, rest.join(", and "));
        let problem = Problem::error(Code::Disk, text).why("the command moves only the present replicas").fix(fix);
        Err(Failure::new(problem, Exit::Partly))
    }

    /// Prints the number of replicas that are left when it changes, and otherwise from time to time why it does not.
    async fn show(&mut self, left: &Replicas, offline: Option<&DescribeLogDirsResult>) {
        if std::mem::replace(&mut self.shown, left.len()) != left.len() {
            print::remark(&format!("replicas left in {}: {}", self.name, left.len()));
        } else if left.is_empty() || Instant::now() < self.explain_at {
            return;
        } else if let Ok(found) = partitions::refresh(self.cluster, left.keys()).await {
            let lagging = found.values().flat_map(|one| one.replicas.iter().filter(move |id| !one.isr.contains(id)));
            let lagging = Vec::from_iter(BTreeSet::from_iter(lagging).into_iter().map(i32::to_string)).join(", ");
            let reason = if let Some(offline) = offline.filter(|_| lagging.is_empty()) {
                format!(
                    "{} is offline. A replica that was moving there waits until that disk answers, or the node restarts",
                    escaped(&offline.log_dir)
                )
            } else if lagging.is_empty() {
                "still copying. If a partition grows faster than replica.alter.log.dirs.io.max.bytes.per.second, \
                 its move never ends, and the node's log names it"
                    .to_owned()
            } else {
                format!(
                    "nodes with replicas out of sync: {lagging}. A move waits until its partition can spare the \
                     replica for a moment: see chronik-server cluster status"
                )
            };
            if self.explained != reason {
                print::remark(&reason);
                self.explained = reason;
            }
        }
        self.explain_at = Instant::now() + EXPLAIN_AFTER;
    }
}

async fn describe(cluster: &Cluster, node: i32) -> Result<Vec<DescribeLogDirsResult>, Failure> {
    let request = message!(DescribeLogDirsRequest { topics: None });
    let response = cluster.ask(To::Broker(node), &request, DESCRIBE, |_| 0).await?;
    match response.error_code {
        0 => Ok(response.results),
        code => Err(refusal(format!("the directories of node {node} cannot be listed"), code, None)),
    }
}

/// Returns the error code with which the node answers for each of these replicas.
async fn error_codes(
    cluster: &Cluster,
    node: i32,
    ids: &BTreeSet<PartitionId>,
) -> Result<BTreeMap<PartitionId, i16>, Failure> {
    let topics = partitions::by_topic(ids.iter()).into_iter().map(|(name, indexes)| {
        let partitions = indexes.into_iter().map(|partition_index| {
            message!(ListOffsetsPartition { partition_index, current_leader_epoch: -1, timestamp: LATEST })
        });
        message!(ListOffsetsTopic { name: name.into(), partitions: partitions.collect() })
    });
    let request = message!(ListOffsetsRequest { replica_id: ANY_REPLICA, topics: topics.collect() });
    let mut codes = BTreeMap::new();
    for topic in cluster.ask(To::Broker(node), &request, LIST_OFFSETS, |_| 0).await?.topics {
        for answer in &topic.partitions {
            codes.insert((topic.name.to_string(), answer.partition_index), answer.error_code);
        }
    }
    Ok(codes)
}

fn find<'a>(all: &'a [DescribeLogDirsResult], path: &Path, name: &str) -> Result<&'a DescribeLogDirsResult, Failure> {
    let Some(found) = all.iter().find(|directory| Path::new(directory.log_dir.as_str()) == path) else {
        let known = Vec::from_iter(all.iter().map(|directory| escaped(&directory.log_dir))).join(", ");
        let problem = Problem::error(Code::Argument, format!("there is no directory {name}"));
        return Err(Failure::new(problem.fix(format!("give one of {known}")), Exit::NotFound));
    };
    if found.error_code != 0 {
        let problem = Problem::error(Code::Disk, format!("{name} is offline, so its replicas cannot be read"))
            .fix("see chronik-server cluster status, and docs/operate/disks.md");
        return Err(Failure::new(problem, Exit::Unhealthy));
    }
    Ok(found)
}

/// Returns the present replicas of a directory, or else those that are moving there.
fn replicas(directory: &DescribeLogDirsResult, are_future: bool) -> Replicas {
    let mut found = Replicas::new();
    for topic in &directory.topics {
        for partition in topic.partitions.iter().filter(|partition| partition.is_future_key == are_future) {
            found.insert((topic.name.to_string(), partition.partition_index), partition.partition_size);
        }
    }
    found
}

/// Adds the directory to those that are cordoned on its node. Returns false if the setting has it, and the node has yet to apply that.
async fn cordon(cluster: &Cluster, node: i32, path: &str) -> Result<bool, Failure> {
    if path.contains(',') {
        let problem = Problem::error(Code::Argument, format!("{CORDONED} cannot name a directory that has a comma"));
        return Err(Failure::new(problem.fix("mount the disk at another path"), Exit::Refused));
    }
    let described = settings::describe(cluster, &[Resource::Broker(node)], Some(CORDONED)).await?;
    let before = described.into_values().flatten().find_map(|config| config.value).filter(|value| !value.is_empty());
    if before.iter().flat_map(|before| before.split(',')).any(|listed| [path, "*"].contains(&listed.trim())) {
        return Ok(false);
    }
    // The node's own setting replaces the list of the cluster or the file.
    let value = Some(before.map_or_else(|| path.to_owned(), |before| format!("{before},{path}")));
    settings::append(cluster, Resource::Broker(node), Change { name: CORDONED.to_owned(), value }).await?;
    Ok(true)
}

impl<'a> Target<'a> {
    fn of(directory: &'a DescribeLogDirsResult) -> Self {
        let replicas = directory.topics.iter().map(|topic| topic.partitions.len() as i64).sum();
        Target { directory, free_bytes: directory.usable_bytes, replicas, planned: Vec::new() }
    }
}

/// Gives each replica, the largest first, to the directory with the most free space for each of its replicas. Also returns the
/// replicas that all targets have refused.
fn plan<'a>(mut targets: Vec<Target<'a>>, left: Replicas, refusals: &Refusals) -> (Vec<Target<'a>>, Vec<PartitionId>) {
    let (mut left, mut unplaced) = (Vec::from_iter(left), Vec::new());
    left.sort_by_key(|(_, bytes)| std::cmp::Reverse(*bytes));
    for (id, bytes) in left {
        let room = |target: &Target<'_>| target.free_bytes.saturating_sub(bytes) / (target.replicas + 1);
        let is_willing =
            |target: &&mut Target<'_>| !refusals.contains(&(id.clone(), target.directory.log_dir.to_string()));
        if let Some(target) = targets.iter_mut().filter(is_willing).max_by_key(|target| room(target)) {
            (target.free_bytes, target.replicas) = (target.free_bytes.saturating_sub(bytes), target.replicas + 1);
            target.planned.push(id);
        } else {
            unplaced.push(id);
        }
    }
    (targets, unplaced)
}

/// Asks for the planned moves, and notes the node's answers.
async fn request(
    cluster: &Cluster,
    node: i32,
    targets: Vec<Target<'_>>,
    (requests, refusals): (&mut BTreeMap<PartitionId, u32>, &mut Refusals),
) -> Result<(), Failure> {
    let mut planned = targets.iter().flat_map(|target| &target.planned);
    if let Some(id) = planned.find(|id| requests.get(*id).is_some_and(|count| *count >= REQUESTS_MAX)) {
        let problem =
            Problem::error(Code::Disk, format!("node {node} has given up moving {}", partitions::named([id])))
                .fix("find the reason in the node's log, behind `the replica stays in`, and run the command again");
        return Err(Failure::new(problem, Exit::Partly));
    }
    let dirs = targets.iter().filter(|target| !target.planned.is_empty()).map(|target| {
        let topics = partitions::by_topic(target.planned.iter()).into_iter();
        let topics =
            topics.map(|(name, partitions)| message!(AlterReplicaLogDirTopic { name: name.into(), partitions }));
        message!(AlterReplicaLogDir { path: target.directory.log_dir.clone(), topics: topics.collect() })
    });
    let request = message!(AlterReplicaLogDirsRequest { dirs: dirs.collect() });
    if request.dirs.is_empty() {
        return Ok(());
    }
    for topic in cluster.ask(To::Broker(node), &request, ALTER, |_| 0).await?.results {
        for result in &topic.partitions {
            let id = (topic.topic_name.to_string(), result.partition_index);
            let fix = match ErrorCode::from_code(result.error_code) {
                Some(ErrorCode::None) => {
                    *requests.entry(id).or_default() += 1;
                    continue;
                }
                Some(ErrorCode::ReplicaNotAvailable | ErrorCode::UnknownTopicOrPartition) => continue,
                Some(ErrorCode::KafkaStorageError) => {
                    let refusing = targets.iter().filter(|target| target.planned.contains(&id));
                    refusals.extend(refusing.map(|target| (id.clone(), target.directory.log_dir.to_string())));
                    continue;
                }
                Some(ErrorCode::PolicyViolation) => Some(
                    "run chronik-server cluster upgrade. A node with or among read-only followers moves no replicas",
                ),
                _ => None,
            };
            let mut failure = refusal(format!("{} cannot move", partitions::named([&id])), result.error_code, None);
            if let Some(fix) = fix {
                (failure.problem.fix, failure.exit) = (fix.to_owned(), Exit::Refused);
            }
            return Err(failure);
        }
    }
    Ok(())
}
