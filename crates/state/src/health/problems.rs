//! What is wrong, in words, and what to do about it.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use super::{Condition, Examination, NodeHealth, NodeState, Shortage, hidden, members, network, transactions};
use crate::ids::BrokerId;

/// How much a problem matters.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    /// Worth knowing; nothing is wrong.
    Note,
    /// There is less in reserve than was asked for.
    Degraded,
    /// Something is not served.
    Unavailable,
}

/// Something that is not as it should be.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Problem {
    /// How much it matters.
    pub severity: Severity,
    /// A stable name, for machines.
    pub code: &'static str,
    /// What is wrong, in a sentence.
    pub title: String,
    /// What to do.
    pub fix: String,
    /// Of how many nodes or partitions.
    pub count: usize,
    /// Some of them, by name.
    pub examples: Vec<String>,
}

/// Names that a problem gives.
pub(super) const EXAMPLES_MAX: usize = 5;

/// Every code that a problem may have.
pub const CODES: &[&str] = &[
    "NO_METADATA_LEADER",
    "LEADER_UNREACHABLE",
    "OFFLINE_PARTITIONS",
    "UNDER_MIN_ISR",
    "UNDER_REPLICATED",
    "DISK_FULL",
    "DISK_OFFLINE",
    "CATCH_UP_PAUSED",
    "NODE_CORDONED",
    "OLD_COPIES_KEPT",
    "RECORDS_LOST",
    "NODE_DOWN",
    "NODE_UNREACHABLE",
    "NODE_WAITING",
    "NODE_FENCED",
    "NODE_STOPPING",
    "DISK_HANGS",
    "THREAD_HANGS",
    "NODE_ABSENT",
    "NODE_JOINING",
    "NODE_REPLACING",
    "NODE_LEAVING",
    "NODE_AWAY",
    "NODE_RETURNING",
    "PEERS_DIFFER",
    "OTHER_CLUSTER",
    "WAL_UNREACHABLE",
    "SLOW_FOLLOWER",
    "TOO_FEW_COPIES",
    "SITE_NEEDED_FOR_METADATA",
    "SITE_NEEDED_BY_PARTITIONS",
    "SITE_WITHOUT_NODES",
    "SITE_WITHOUT_LINK",
    "SITE_LISTS_DIFFER",
    "LONG_ROUND_TRIP",
    "LIMIT_REACHED",
    "HIDDEN_TOPICS",
    "NOT_EXAMINED",
    "UNFINISHED_RESTORE",
    "INVALID_SCHEMA_RECORD",
    "INCOMPLETE_TABLES",
    "DEAD_LETTERS_HELD",
    "JOBS_DELETED",
    "NOT_PREFERRED_LEADERS",
    "MOVING_PARTITIONS",
    "DAMAGED_REPLICAS",
    "TIER_SHARED",
    "TIER_STORES_DIFFER",
    "TIER_FAILING",
    "TIER_BEHIND",
    "OPEN_TRANSACTIONS",
];

impl Severity {
    /// As it stands in documents.
    pub fn as_str(self) -> &'static str {
        match self {
            Severity::Note => "NOTE",
            Severity::Degraded => "DEGRADED",
            Severity::Unavailable => "UNAVAILABLE",
        }
    }
}

/// Everything, the worst first.
pub(super) fn all(examination: &Examination) -> Vec<Problem> {
    let mut problems = Vec::new();
    problems.extend(match examination.has_configured_leader {
        true => leader_unreachable(examination),
        false => no_metadata_leader(examination),
    });
    problems.extend(network::problems(examination));
    problems.extend(offline(examination));
    problems.extend(under_min_in_sync(examination));
    // Each of several disks has a problem of its own.
    let whole = examination.nodes.values().filter(|node| !examination.has_full_directory(node.id));
    problems.extend(whole.filter_map(|node| disk_full(node, examination.metadata_leader == Some(node.id))));
    problems.extend(examination.full_followers.problem());
    problems.extend(examination.directories.iter().map(|(_, problem)| problem.clone()));
    // Of other nodes a follower knows only whether it hears its leader, which is a problem of its own.
    let told = |node: &&NodeHealth| !(examination.has_configured_leader && node.state == NodeState::Unreachable);
    let nodes = examination.nodes.values().filter(told).filter(|node| node.has_to_run());
    problems.extend(nodes.filter_map(|node| of_node(node, examination.metadata_leader.is_some())));
    problems.extend(super::limits::problems(examination));
    problems.extend(super::dead_letters::problem(examination));
    problems.extend(super::deleted_jobs::problem(examination));
    problems.extend(damaged(examination));
    problems.extend(under_replicated(examination));
    problems.extend(examination.nodes.values().filter_map(|node| members::stage_note(examination, node)));
    problems.extend(examination.few_copies.note());
    problems.extend(super::sites::problems(examination));
    problems.extend(hidden::problem(examination));
    problems.extend(super::unexamined::problem(examination));
    problems.extend(not_preferred(examination));
    problems.extend(moving(examination));
    problems.extend(super::shrinks::problem(examination));
    problems.extend(members::peers_note(examination));
    problems.extend(super::tier::shared(examination));
    problems.extend(super::tier::stores_differ(examination));
    problems.extend(super::tier::problem(examination));
    problems.extend(super::schemas::problem(examination));
    problems.extend(super::tables::problem(examination));
    problems.extend(transactions::note(examination));
    problems.sort_by_key(|problem| core::cmp::Reverse(problem.severity));
    problems
}

fn no_metadata_leader(examination: &Examination) -> Option<Problem> {
    if examination.metadata_leader.is_some() {
        return None;
    }
    let voters = || examination.nodes.values().filter(|node| node.votes()).map(|node| node.id);
    let away: BTreeSet<BrokerId> = voters().filter(|id| !examination.serves(*id)).collect();
    let count = voters().count();
    let (majority, here) = (count / 2 + 1, count - away.len());
    let noun = if count == examination.nodes.len() { "nodes" } else { "voters" };
    // A node that has just been admitted knows no voters yet.
    let fix = match here < majority && count > 0 {
        true => format!(
            "{}; {majority} of {count} {noun} must be up. Only if the disks of a majority are lost: chronik-server cluster recover",
            bring_up(examination, &away)
        ),
        false => "an election takes a second or two: check again. If there is still no metadata leader, the nodes \
                  cannot reach each other's `raft` addresses: check their logs"
            .to_string(),
    };
    // In the first seconds it is not known yet who is gone.
    let known = if away.is_empty() { String::new() } else { format!(", {here} of {count} {noun} available") };
    let age = examination.leaderless_ms.map(|ms| format!(" (for {})", time_text(ms))).unwrap_or_default();
    Some(Problem {
        severity: Severity::Unavailable,
        code: "NO_METADATA_LEADER",
        title: format!(
            "no metadata leader{age}{known}: topics cannot be changed, and partition leaders cannot be elected"
        ),
        fix,
        count: away.len(),
        examples: away.iter().take(EXAMPLES_MAX).map(|id| format!("node {id}")).collect(),
    })
}

/// A read-only follower has lost the node that it copies.
fn leader_unreachable(examination: &Examination) -> Option<Problem> {
    if examination.metadata_leader.is_some() {
        return None;
    }
    let age = examination.leaderless_ms.map(|ms| format!(" for {}", time_text(ms))).unwrap_or_default();
    Some(Problem {
        severity: Severity::Unavailable,
        code: "LEADER_UNREACHABLE",
        title: format!(
            "no contact with the leader{age}: this read-only follower serves the records that it has; writes and consumer groups fail"
        ),
        fix: "start the leader; if it is running, check the network from it to the `receiver` address of this node, and the log of \
              this node. If the leader is lost, make a follower the leader: restart it without `receiver`"
            .to_string(),
        count: 1,
        examples: Vec::new(),
    })
}

fn offline(examination: &Examination) -> Option<Problem> {
    let partitions = first_of(examination, Condition::Offline, examination.counts.offline)?;
    let mut missing = away_among(examination, Condition::Offline);
    missing.retain(|id| !examination.nodes.get(id).is_some_and(NodeHealth::lacks_directory));
    let mut behind = examination.behind.of.get(&Condition::Offline).into_iter().flatten();
    let awaits_disk = behind.any(|id| examination.has_directory_fault(*id));
    let fix = match missing.is_empty() {
        true if awaits_disk => "bring back each offline disk: it may have the last copy of the newest records. If one is lost, docs/operate/disks.md says how to give up its records".to_string(),
        true => "wait until the nodes with these replicas are unfenced. An unclean election makes the partitions available sooner, \
                 but loses records: chronik-server cluster elect --unclean --all"
            .to_string(),
        false if awaits_disk => format!("{}, and bring back each offline disk, to make the partitions available again", bring_up(examination, &missing)),
        false => format!("{}, to make the partitions available again", bring_up(examination, &missing)),
    };
    Some(Problem {
        severity: Severity::Unavailable,
        code: "OFFLINE_PARTITIONS",
        title: format!("{partitions}: no leader, so clients cannot use {}", them(examination.counts.offline)),
        fix,
        count: examination.counts.offline,
        examples: examples(examination, Condition::Offline),
    })
}

fn under_min_in_sync(examination: &Examination) -> Option<Problem> {
    let partitions = first_of(examination, Condition::UnderMinInSync, examination.counts.under_min_in_sync)?;
    let minimum = if examination.behind.lacks_majority { "the majority that quorum commit needs" } else { "min.insync.replicas" };
    Some(Problem {
        severity: Severity::Unavailable,
        code: "UNDER_MIN_ISR",
        title: format!(
            "{partitions}: fewer in-sync replicas than {minimum}; writes with acks=all fail"
        ),
        fix: bring_back(examination, Condition::UnderMinInSync),
        count: examination.counts.under_min_in_sync,
        examples: examples(examination, Condition::UnderMinInSync),
    })
}

fn under_replicated(examination: &Examination) -> Option<Problem> {
    let affected =
        examination.affected.iter().filter(|affected| affected.condition == Condition::UnderReplicated).count();
    let partitions = first_of(examination, Condition::UnderReplicated, affected)?;
    let behind = &examination.behind;
    let copies = match behind.copies.iter().next() {
        Some((in_sync, replicas)) if behind.copies.len() == 1 => format!("{in_sync} of {replicas} replicas in sync"),
        _ => "fewer in-sync replicas than assigned".to_string(),
    };
    let minimum = match behind.minima.iter().next() {
        Some(minimum) if behind.minima.len() == 1 => format!(" (min.insync.replicas={minimum})"),
        _ => String::new(),
    };
    let writes = match behind.stalled {
        0 if behind.lacks_minimum => "min.insync.replicas could not be read, so writes with acks=all may fail".to_string(),
        0 => format!("writes continue{minimum}"),
        stalled => format!("writes with acks=all wait or fail in {stalled} of them, because of the other problems"),
    };
    Some(Problem {
        severity: Severity::Degraded,
        code: "UNDER_REPLICATED",
        title: format!("{partitions}: {copies}; {writes}"),
        fix: bring_back(examination, Condition::UnderReplicated),
        count: affected,
        examples: examples(examination, Condition::UnderReplicated),
    })
}

fn damaged(examination: &Examination) -> Option<Problem> {
    let (partitions, nodes) = (some_partitions(examination.damaged.len())?, examination.damaged.values().flatten().copied().collect());
    let (first, nodes) = (examination.damaged.keys().next()?, nodes_text(&nodes));
    let more = if examination.damaged.len() > 1 { ", …" } else { "" };
    Some(Problem {
        severity: Severity::Degraded,
        code: "DAMAGED_REPLICAS",
        title: format!("{partitions} ({first}{more}): records are damaged on the disk of {nodes}"),
        fix: format!(
            "other replicas supply the damaged records: start those that are down. A partition with one replica, or without \
             an intact one, needs you: the log of {nodes} names the file to put back, and the command that gives its \
             records up. All other records stay available. Check the disk there before it damages more records"
        ),
        count: examination.damaged.len(),
        examples: examination.damaged.keys().take(EXAMPLES_MAX).cloned().collect(),
    })
}

fn not_preferred(examination: &Examination) -> Option<Problem> {
    let partitions = some_partitions(examination.counts.not_preferred)?;
    let them = them(examination.counts.not_preferred);
    Some(Problem {
        severity: Severity::Note,
        code: "NOT_PREFERRED_LEADERS",
        count: examination.counts.not_preferred,
        examples: Vec::new(),
        title: format!("{partitions}: the leader is not the preferred replica"),
        fix: format!(
            "no action needed: the preferred replicas lead {them} again within five minutes. To do it now: \
             chronik-server cluster elect --preferred --all"
        ),
    })
}

fn moving(examination: &Examination) -> Option<Problem> {
    let count = examination.counts.moving;
    let (partitions, moving) = (some_partitions(count)?, &examination.moving);
    Some(Problem {
        severity: Severity::Note,
        code: "MOVING_PARTITIONS",
        title: format!("{partitions} ({}{}) moving to {}", moving.examples[0], if count > 1 { ", …" } else { "" }, nodes_text(&moving.to)),
        fix: copy_obstacle(examination, &moving.to).or_else(|| source_obstacle(examination)).unwrap_or_else(|| {
            "no action needed: a move ends when the new replicas have all records; LAG shows how far they are behind. To list \
             the moves: chronik-server cluster move --list. For the progress of a rebalance: chronik-server cluster list-nodes"
                .to_string()
        }),
        count,
        examples: moving.examples.clone(),
    })
}

/// Returns the advice for a move whose records no leader can send.
fn source_obstacle(examination: &Examination) -> Option<String> {
    examination.moving.leaders.iter().find_map(|(name, leader)| match leader {
        None => Some(format!("give {name} a leader: its move waits until then")),
        Some(id) if examination.damaged.get(name)?.contains(id) => {
            Some(format!("mend the damaged records of {name} on node {id}: its move cannot copy them"))
        }
        Some(_) => None,
    })
}

/// Returns the advice for nodes that are to copy replicas, if one of them cannot.
pub(super) fn copy_obstacle(examination: &Examination, ids: &BTreeSet<BrokerId>) -> Option<String> {
    let away: BTreeSet<BrokerId> = ids.iter().copied().filter(|id| !examination.serves(*id)).collect();
    if !away.is_empty() {
        return Some(format!("{}: no records are copied there until then", bring_up(examination, &away)));
    }
    let full = ids.iter().find(|id| examination.nodes.get(id).is_some_and(|node| node.shortage.is_some()));
    let full = full.map(|id| format!("free space on the disk of node {id}: no records are copied there until then"));
    full.or_else(|| examination.wal_obstacle(ids)).or_else(|| {
        let id = ids.iter().find(|id| examination.has_full_directory(**id))?;
        Some(format!("free space on the full disk of node {id}: the replicas on that disk wait until then"))
    }).or_else(|| examination.disk_obstacle(ids))
}

/// Producers are refused by each leader on the node, followers there fall behind.
fn disk_full(node: &NodeHealth, leads_metadata: bool) -> Option<Problem> {
    let Shortage { free_bytes, reserve_bytes, is_wal_disk } = node.shortage?;
    let directory = if is_wal_disk { "`wal_dir`" } else { "data directory" };
    let id = node.id;
    let is_reserved = free_bytes < reserve_bytes;
    let space = match is_reserved {
        true => format!(
            "the disk of its {directory} has {} free, less than `disk_reserve` ({})",
            bytes_text(free_bytes),
            bytes_text(reserve_bytes)
        ),
        false => format!("the disk of its {directory} is full"),
    };
    let shrink = if is_wal_disk { " or enlarge it" } else { ", delete topics or shorten their retention" };
    let lower = if is_reserved { ", or restart the node with a lower `disk_reserve` in [storage]" } else { "" };
    let refuses_topics = leads_metadata && node.shortage.is_some_and(Shortage::is_scarce);
    Some(Problem {
        severity: if node.leaders > 0 || refuses_topics { Severity::Unavailable } else { Severity::Degraded },
        code: "DISK_FULL",
        title: match node.leaders {
            0 if refuses_topics => format!("node {id} accepts no records, and no topic can be created: {space}"),
            0 => format!("node {id} accepts no records: {space}"),
            leaders => format!("node {id} rejects produce requests for {}: {space}", some_partitions(leaders).unwrap_or_default()),
        },
        fix: format!(
            "free space on that disk{shrink}{lower}; node {id} recovers by itself once there is enough space"
        ),
        count: 1,
        examples: Vec::from([format!("node {id}")]),
    })
}

fn of_node(node: &NodeHealth, metadata_is_led: bool) -> Option<Problem> {
    let id = node.id;
    let silent = node.silent_ms.map(|ms| format!(", no contact for {}", time_text(ms))).unwrap_or_default();
    let (code, title, fix) = match node.state {
        NodeState::Up | NodeState::Absent => return None,
        NodeState::Unreachable if node.runs == Some(true) => (
            if metadata_is_led { "NODE_UNREACHABLE" } else { "NODE_DOWN" },
            format!("node {id} accepts connections but does not answer{silent}"),
            format!("its process hangs, or waits for its disk or for other nodes: check the log of node {id}"),
        ),
        NodeState::Down => ("NODE_DOWN", format!("node {id} is down{silent}"), members::fix_for_down(node)),
        NodeState::Unreachable if !metadata_is_led => (
            "NODE_DOWN",
            format!("node {id} does not answer{silent}"),
            format!("start node {id}; if it is running, check the network between the nodes"),
        ),
        NodeState::Unreachable => (
            "NODE_UNREACHABLE",
            format!("node {id} does not answer here, but the cluster has not fenced it"),
            format!(
                "check again; if the problem persists, check the network between here and the `kafka` address of node {id}"
            ),
        ),
        NodeState::Waiting => (
            "NODE_WAITING",
            format!("node {id} accepts connections but does not answer"),
            format!("it waits for other nodes, has a data directory that the cluster does not know, or hangs: check the log of node {id}"),
        ),
        NodeState::Fenced => (
            "NODE_FENCED",
            format!("node {id} answers, but is fenced"),
            format!("it is catching up with the metadata; if the problem persists, check the log of node {id}"),
        ),
        NodeState::Stopping => (
            "NODE_STOPPING",
            format!("node {id} is stopping: other replicas take over its partitions"),
            format!("start node {id} again once it has stopped"),
        ),
        NodeState::DiskHangs => return Some(disk_hangs(node)),
        NodeState::ThreadHangs => return Some(thread_hangs(node)),
    };
    Some(Problem {
        severity: Severity::Degraded,
        code,
        title,
        fix,
        count: 1,
        examples: Vec::from([format!("node {id}")]),
    })
}

fn disk_hangs(node: &NodeHealth) -> Problem {
    let id = node.id;
    let since = node.silent_ms.map(|ms| format!(" for {}", time_text(ms))).unwrap_or_default();
    // What it still leads no other node can.
    let (severity, rest) = match node.leaders {
        0 => (Severity::Degraded, "other nodes lead its partitions".to_string()),
        kept => (Severity::Unavailable, format!("no other node can lead {kept} of its partitions: writes to them wait")),
    };
    let remedy = match node.leaders {
        0 => format!("replace the disk, and run chronik-server cluster replace-node {id}"),
        _ => "and repair or copy the disk: it may have the last copy of records".to_string(),
    };
    Problem {
        severity,
        code: "DISK_HANGS",
        title: format!("the disk of node {id} has not answered{since}; {rest}"),
        fix: format!(
            "find out what the disk waits for: the system log (dmesg) on node {id} shows a failing device or a lost \
             network volume. The node recovers by itself when the disk answers; if it does not, stop the node, \
             {remedy}"
        ),
        count: 1,
        examples: Vec::from([format!("node {id}")]),
    }
}

fn thread_hangs(node: &NodeHealth) -> Problem {
    let id = node.id;
    let since = node.silent_ms.map(|ms| format!(" for {}", time_text(ms))).unwrap_or_default();
    let rest = match node.leaders {
        0 => "other nodes lead its partitions".to_string(),
        kept => format!("no other node can lead {kept} of its partitions: requests for them may wait"),
    };
    Problem {
        code: "THREAD_HANGS",
        title: format!("a thread of node {id} has made no progress{since}; {rest}"),
        fix: format!(
            "the log of node {id} names the thread. The node recovers by itself when the thread goes on; if it does \
             not, restart the node"
        ),
        ..disk_hangs(node)
    }
}

/// What to do about replicas that are not in sync.
fn bring_back(examination: &Examination, condition: Condition) -> String {
    let is_removed = |id: &BrokerId| examination.nodes.get(id).is_some_and(NodeHealth::is_removed_by_force);
    let (removed, away): (BTreeSet<_>, BTreeSet<_>) = away_among(examination, condition).into_iter().partition(is_removed);
    if !away.is_empty() {
        return bring_up(examination, &away);
    }
    if !removed.is_empty() {
        return format!("wait until the replicas of {} are restored on other nodes: chronik-server cluster list-nodes", nodes_text(&removed));
    }
    let behind = examination.behind.of.get(&condition).cloned().unwrap_or_default();
    if let Some(obstacle) = examination.wal_obstacle(&behind) {
        return obstacle;
    }
    let is_full = |id: &BrokerId| examination.nodes.get(id).is_some_and(|node| node.shortage.is_some()) || examination.has_full_directory(*id);
    let (full, slow): (BTreeSet<_>, BTreeSet<_>) = behind.into_iter().partition(is_full);
    match (full.is_empty(), slow.is_empty()) {
        (true, _) => examination.disk_obstacle(&slow).unwrap_or_else(|| format!("{} catching up; if the problem persists, check disk and network there", are(&slow))),
        (false, true) => format!("free space on the disk of {}, which cannot catch up until then", nodes_text(&full)),
        (false, false) => {
            format!("free space on the disk of {}, which cannot catch up until then; {} catching up", nodes_text(&full), are(&slow))
        }
    }
}

/// Advice that brings these nodes back. One that runs and does not answer is not to be started a second time.
fn bring_up(examination: &Examination, ids: &BTreeSet<BrokerId>) -> String {
    let runs = |id: &BrokerId| examination.nodes.get(id).is_some_and(|node| node.runs == Some(true));
    let (running, ended): (BTreeSet<BrokerId>, BTreeSet<BrokerId>) = ids.iter().copied().partition(runs);
    let look = match running.len() {
        1 => format!("check the log of {}, which is running but does not answer", nodes_text(&running)),
        _ => format!("check the logs of {}, which are running but do not answer", nodes_text(&running)),
    };
    match (ended.is_empty(), running.is_empty()) {
        (_, true) => format!("start {}", nodes_text(&ended)),
        (true, false) => look,
        (false, false) => format!("start {}, and {look}", nodes_text(&ended)),
    }
}

/// Nodes that do not serve, among those whose replicas are missing.
fn away_among(examination: &Examination, condition: Condition) -> BTreeSet<BrokerId> {
    let missing = examination.behind.of.get(&condition).cloned().unwrap_or_default();
    missing.into_iter().filter(|id| !examination.serves(*id)).collect()
}

fn examples(examination: &Examination, condition: Condition) -> Vec<String> {
    let of_it = examination.affected.iter().filter(|affected| affected.condition == condition);
    of_it.take(EXAMPLES_MAX).map(|affected| format!("{}-{}", affected.topic, affected.partition)).collect()
}

/// How many partitions, and the first of them by name.
fn first_of(examination: &Examination, condition: Condition, count: usize) -> Option<String> {
    let first = examination.affected.iter().find(|affected| affected.condition == condition);
    let many = some_partitions(count)?;
    Some(match first {
        Some(first) => format!("{many} ({}-{}{})", first.topic, first.partition, if count > 1 { ", …" } else { "" }),
        None => many,
    })
}

pub(super) fn some_partitions(count: usize) -> Option<String> {
    match count {
        0 => None,
        1 => Some("1 partition".to_string()),
        _ => Some(format!("{count} partitions")),
    }
}

fn them(count: usize) -> &'static str {
    if count == 1 { "it" } else { "them" }
}

pub(super) fn nodes_text(ids: &BTreeSet<BrokerId>) -> String {
    let listed: Vec<String> = ids.iter().map(ToString::to_string).collect();
    match listed.len() {
        1 => format!("node {}", listed[0]),
        _ => format!("nodes {}", listed.join(", ")),
    }
}

fn are(ids: &BTreeSet<BrokerId>) -> String {
    let verb = if ids.len() == 1 { "is" } else { "are" };
    format!("{} {verb}", nodes_text(ids))
}

/// A size in the unit that suits it.
pub(crate) fn bytes_text(bytes: u64) -> String {
    const UNITS: [&str; 5] = ["KiB", "MiB", "GiB", "TiB", "PiB"];
    let (mut tenths, mut unit) = (bytes.saturating_mul(10) / 1024, 0);
    while tenths >= 10_240 && unit + 1 < UNITS.len() {
        (tenths, unit) = (tenths / 1024, unit + 1);
    }
    match tenths {
        0..100 => format!("{}.{} {}", tenths / 10, tenths % 10, UNITS[unit]),
        _ => format!("{} {}", tenths / 10, UNITS[unit]),
    }
}

/// A time in the unit that suits it.
pub(super) fn time_text(ms: u64) -> String {
    match ms {
        0..10_000 => format!("{}.{} s", ms / 1000, ms % 1000 / 100),
        10_000..120_000 => format!("{} s", ms / 1000),
        120_000..7_200_000 => format!("{} min", ms / 60_000),
        7_200_000..172_800_000 => format!("{} h", ms / 3_600_000),
        _ => format!("{} d", ms / 86_400_000),
    }
}
