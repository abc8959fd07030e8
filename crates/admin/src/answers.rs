//! What is answered, as documents: keys and codes do not change within a major version.

use chronik_node::{ClusterReport, NodeReport, Reason, health};
use serde::Serialize;
use serde_json::{Value, json};

pub(crate) fn alive() -> Value {
    json!({ "status": "alive" })
}

pub(crate) fn silent(threads: &[String]) -> Value {
    json!({ "status": "stuck", "silent_threads": threads })
}

pub(crate) fn ready(is_read_only: bool, warnings: &[Reason]) -> Value {
    let mut answer = json!({ "status": "ready", "reasons": [] });
    if is_read_only {
        answer["read_only"] = json!(true);
    }
    if !warnings.is_empty() {
        answer["warnings"] = listed(warnings);
    }
    answer
}

pub(crate) fn unready(reasons: &[Reason]) -> Value {
    json!({ "status": "not_ready", "reasons": listed(reasons) })
}

fn listed(reasons: &[Reason]) -> Value {
    reasons.iter().map(|reason| json!({ "code": reason.code, "detail": reason.detail })).collect()
}

pub(crate) fn version() -> Value {
    json!({ "name": "chronik-server", "version": VERSION })
}

const VERSION: &str = env!("CARGO_PKG_VERSION");

pub(crate) fn is_unavailable(report: &ClusterReport) -> bool {
    report.health.verdict.level() == 2
}

/// The cluster as one of its nodes sees it: the verdict first, as it is also read by people.
#[derive(Serialize)]
pub(crate) struct Cluster<'a> {
    verdict: &'static str,
    /// `cluster` if the verdict covers every part, else `node`.
    verdict_scope: &'static str,
    not_examined: &'a [&'static str],
    problems: Vec<ProblemOf<'a>>,
    cluster_id: &'a str,
    answered_by: i32,
    version: &'static str,
    chronik_version: i16,
    metadata: Metadata,
    topics: usize,
    partitions: usize,
    offline_partitions: usize,
    under_min_isr_partitions: usize,
    under_replicated_partitions: usize,
    not_preferred_partitions: usize,
    moving_partitions: usize,
    nodes: Vec<Node<'a>>,
    sites: Vec<Site<'a>>,
    affected_partitions: Vec<Affected<'a>>,
}

#[derive(Serialize)]
struct Metadata {
    leader: Option<i32>,
    term: i32,
    /// How old what is said here is, while no leader confirms it.
    leaderless_ms: Option<u64>,
}

#[derive(Serialize)]
struct ProblemOf<'a> {
    severity: &'static str,
    code: &'static str,
    title: &'a str,
    fix: &'a str,
    count: usize,
    examples: &'a [String],
}

#[derive(Serialize)]
struct Node<'a> {
    id: i32,
    state: &'static str,
    stage: &'static str,
    raft_role: Option<&'static str>,
    leads_metadata: bool,
    leaders: usize,
    preferred: usize,
    replicas: usize,
    out_of_sync: usize,
    lag_records: Option<i64>,
    heard_ms_ago: Option<u64>,
    rack: Option<&'a str>,
    kafka: Option<&'a str>,
    wal: Option<&'a str>,
    raft: Option<&'a str>,
    uptime_ms: Option<u64>,
    version: Option<&'a str>,
    disk_total_bytes: Option<u64>,
    disk_free_bytes: Option<u64>,
}

#[derive(Serialize)]
struct Site<'a> {
    name: &'a str,
    nodes: &'a [i32],
    voters: usize,
    leaders: usize,
    round_trips_us: &'a std::collections::BTreeMap<String, u64>,
    needed_for_metadata: bool,
    needed_by_partitions: usize,
}

#[derive(Serialize)]
struct Affected<'a> {
    topic: &'a str,
    partition: i32,
    condition: &'static str,
    leader: Option<i32>,
    replicas: &'a [i32],
    in_sync: &'a [i32],
    min_insync_replicas: Option<i32>,
}

/// Partitions that one answer names; the counts are of all.
const AFFECTED_MAX: usize = 1000;

impl<'a> Cluster<'a> {
    pub(crate) fn of(report: &'a ClusterReport) -> Self {
        let health = &report.health;
        let counts = &health.counts;
        Cluster {
            verdict: health.verdict.as_str(),
            verdict_scope: if report.not_examined.is_empty() { "cluster" } else { "node" },
            not_examined: &report.not_examined,
            problems: health.problems.iter().map(ProblemOf::of).collect(),
            cluster_id: &report.cluster_id,
            answered_by: report.answered_by,
            version: VERSION,
            chronik_version: report.chronik_version,
            metadata: Metadata {
                leader: health.metadata_leader,
                term: report.term,
                leaderless_ms: report.leaderless_ms,
            },
            topics: counts.topics,
            partitions: counts.partitions,
            offline_partitions: counts.offline,
            under_min_isr_partitions: counts.under_min_in_sync,
            under_replicated_partitions: counts.under_replicated,
            not_preferred_partitions: counts.not_preferred,
            moving_partitions: counts.moving,
            nodes: report.nodes.iter().map(|node| Node::of(node, health.metadata_leader)).collect(),
            sites: health.sites.iter().map(Site::of).collect(),
            affected_partitions: health.affected.iter().take(AFFECTED_MAX).map(Affected::of).collect(),
        }
    }
}

impl<'a> ProblemOf<'a> {
    fn of(problem: &'a health::Problem) -> Self {
        let health::Problem { severity, code, title, fix, count, examples } = problem;
        ProblemOf { severity: severity.as_str(), code, title, fix, count: *count, examples }
    }
}

impl<'a> Node<'a> {
    fn of(node: &'a NodeReport, metadata_leader: Option<i32>) -> Self {
        let NodeReport { health, rack, version, kafka, wal, raft, lag_records, own } = node;
        let disk = own.and_then(|own| own.disk);
        Node {
            id: health.id,
            state: health.state.as_str(),
            stage: health.stage.as_str(),
            raft_role: health.raft_role.map(health::RaftRole::as_str),
            leads_metadata: metadata_leader == Some(health.id),
            leaders: health.leaders,
            preferred: health.preferred,
            replicas: health.replicas,
            out_of_sync: health.replicas - health.in_sync,
            lag_records: *lag_records,
            heard_ms_ago: health.silent_ms,
            rack: rack.as_deref(),
            kafka: kafka.as_deref(),
            wal: wal.as_deref(),
            raft: raft.as_deref(),
            uptime_ms: own.map(|own| own.uptime_ms),
            version: version.as_deref(),
            disk_total_bytes: disk.map(|(total, _)| total),
            disk_free_bytes: disk.map(|(_, free)| free),
        }
    }
}

impl<'a> Site<'a> {
    fn of(site: &'a health::SiteHealth) -> Self {
        Site {
            name: &site.name,
            nodes: &site.nodes,
            voters: site.voters,
            leaders: site.leaders,
            round_trips_us: &site.round_trips_us,
            needed_for_metadata: site.is_needed_for_metadata,
            needed_by_partitions: site.needed_by_partitions,
        }
    }
}

impl<'a> Affected<'a> {
    fn of(affected: &'a health::Affected) -> Self {
        let health::Affected { topic, partition, condition, leader, replicas, in_sync, min_in_sync } = affected;
        Affected {
            topic,
            partition: *partition,
            condition: condition.as_str(),
            leader: *leader,
            replicas,
            in_sync,
            min_insync_replicas: *min_in_sync,
        }
    }
}
