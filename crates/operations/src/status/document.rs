//! The status as a JSON document.

use chronik_state::health::{Affected, Health, NodeHealth, RaftRole, SiteHealth};
use serde_json::{Value as Json, json};

use super::examine::lags;
use super::gather::{Found, Own, address};
use super::open_ports::OpenPorts;
use super::versions;

/// One document, with the keys of `/api/v1/cluster`; what is not known is null.
/// `complete` may add options to the command of the next step of an upgrade.
pub fn json(found: &Found, health: &Health, complete: &dyn Fn(&str) -> String) -> Json {
    let (counts, lags) = (&health.counts, lags(found));
    let problems = health.problems.iter().map(|problem| {
        json!({
            "code": problem.code,
            "severity": problem.severity.as_str(),
            "count": problem.count,
            "title": problem.title,
            "fix": problem.fix,
            "examples": problem.examples,
        })
    });
    let silent =
        found.silent.iter().map(|(target, silence)| json!({ "address": target.address, "why": silence.to_string() }));
    json!({
        "verdict": health.verdict.as_str(),
        "cluster_id": found.cluster.cluster_id.as_str(),
        "answered_by": found.answered_by,
        "chronik_version": versions::finalized(found),
        "upgrade": versions::advice(found).map(|step| json!({ "state": step.state, "next_step": complete(&step.next_step) })),
        "metadata": {
            "leader": health.metadata_leader,
            "term": found.quorum.as_ref().map(|quorum| quorum.term),
        },
        "nodes": health.nodes.iter().map(|node| node_json(found, health, node, lags.get(&node.id))).collect::<Vec<_>>(),
        "sites": health.sites.iter().map(site_json).collect::<Vec<_>>(),
        "backup": found.backup().map(super::backup::json),
        "topics": counts.topics,
        "partitions": counts.partitions,
        "offline_partitions": counts.offline,
        "under_min_isr_partitions": counts.under_min_in_sync,
        "under_replicated_partitions": counts.under_replicated,
        "not_preferred_partitions": counts.not_preferred,
        "moving_partitions": counts.moving,
        "affected_partitions": health.affected.iter().map(affected_json).collect::<Vec<_>>(),
        "problems": problems.collect::<Vec<_>>(),
        "not_reached": silent.collect::<Vec<_>>(),
    })
}

fn node_json(found: &Found, health: &Health, node: &NodeHealth, lag_records: Option<&u64>) -> Json {
    let broker = found.cluster.brokers.iter().find(|broker| broker.broker_id == node.id);
    let own = own(found, node.id);
    let member = found.quorum.as_ref().and_then(|quorum| quorum.members.get(&node.id));
    json!({
        "id": node.id,
        "state": node.state.as_str(),
        "stage": node.stage.as_str(),
        "raft_role": node.raft_role.map(RaftRole::as_str),
        "kafka": kafka(found, node.id),
        "version": own.and_then(|own| own.version.as_ref()).map(|version| version.program.as_str()),
        "open_ports": own.and_then(|own| own.open_ports.as_ref()).map(OpenPorts::json),
        "security_warnings": own.and_then(|own| own.open_ports.as_ref()).map(|open| &open.warnings),
        "rack": broker.and_then(|broker| broker.rack.as_ref()).map(|rack| rack.as_str()),
        "leads_metadata": health.metadata_leader == Some(node.id),
        "metadata_lag_entries": member.map(|member| member.lag_entries),
        "heard_ms_ago": node.silent_ms,
        "leaders": node.leaders,
        "preferred": node.preferred,
        "replicas": node.replicas,
        "out_of_sync": node.replicas - node.in_sync,
        "lag_records": lag_records,
        "log_bytes": own.map(|own| own.log_bytes),
        "disk_total_bytes": own.and_then(|own| own.disk_total_bytes),
        "disk_free_bytes": own.and_then(|own| own.disk_free_bytes),
        "fullest_disk": own.and_then(|own| own.fullest_disk.as_ref()).map(|disk| {
            json!({"directory": disk.directory, "total_bytes": disk.total_bytes, "free_bytes": disk.free_bytes})
        }),
        "memory_budget_bytes": own.and_then(|own| own.memory_budget_bytes),
        "memory_used_bytes": own.and_then(|own| own.memory_used_bytes),
    })
}

fn affected_json(affected: &Affected) -> Json {
    json!({
        "topic": affected.topic,
        "partition": affected.partition,
        "condition": affected.condition.as_str(),
        "leader": affected.leader,
        "replicas": affected.replicas,
        "in_sync": affected.in_sync,
        "min_insync_replicas": affected.min_in_sync,
    })
}

fn site_json(site: &SiteHealth) -> Json {
    json!({
        "name": site.name,
        "nodes": site.nodes,
        "voters": site.voters,
        "leaders": site.leaders,
        "round_trips_us": site.round_trips_us,
        "needed_for_metadata": site.is_needed_for_metadata,
        "needed_by_partitions": site.needed_by_partitions,
    })
}

/// Returns the answers of a node about itself.
pub fn own(found: &Found, id: i32) -> Option<&Own> {
    found.own.get(&id)?.as_ref().ok()
}

/// Returns the address that a node advertises to clients.
pub fn kafka(found: &Found, id: i32) -> Option<String> {
    let broker = found.cluster.brokers.iter().find(|broker| broker.broker_id == id);
    broker.map(|broker| address(&broker.host, broker.port))
}
