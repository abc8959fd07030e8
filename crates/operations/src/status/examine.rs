//! From what the nodes said to facts, and from those to the verdict.

use std::collections::BTreeMap;

use chronik_client::members::{self, MemberNode, MemberReport};
use chronik_state::health::{
    Examination, Health, HiddenTopics, NodeFacts, NodeState, PartitionFacts, RaftRole, Shortage, Stage,
};
use chronik_state::metadata::sites::Site;

use super::gather::{Found, Own};
use super::speaker::Silence;

/// The verdict upon what was found.
pub fn examine(found: &Found) -> Health {
    let leader = found.quorum.as_ref().and_then(|quorum| quorum.leader);
    let mut examination = Examination::new(leader, nodes(found)).with_listed_peers(found.listed_peers.iter().copied());
    if let Some(follower) = found.quorum.as_ref().and_then(|quorum| quorum.follower.as_ref()) {
        examination =
            examination.leaderless_for(Some(follower.leader_silent_ms).filter(|ms| *ms > 0)).with_configured_leader();
    }
    for member in MemberReport::from_fields(&found.cluster.unknown_tagged_fields).unwrap_or_default().nodes {
        if let Some(local) = member.site {
            examination.site(member.id, Site { local, remotes: member.remote_sites.into_iter().collect() });
        }
    }
    for (id, own) in &found.own {
        let replicas = own.iter().flat_map(|own| &own.replicas_without_space);
        replicas.for_each(|(topic, index, shortage)| examination.replica_lacks_space(topic, *index, *id, *shortage));
        let hanging = own.iter().flat_map(|own| &own.hanging_replicas);
        hanging.for_each(|(topic, index)| examination.replica_hangs(topic, *index, *id));
    }
    for topic in &found.metadata.topics {
        let Some(name) = topic.name.as_ref().map(|name| name.as_str()).filter(|_| topic.error_code == 0) else {
            continue;
        };
        for partition in &topic.partitions {
            let moves = found.moves.get(&(name.to_owned(), partition.partition_index));
            examination.partition(&PartitionFacts {
                topic: name,
                partition: partition.partition_index,
                leader: (partition.leader_id >= 0).then_some(partition.leader_id),
                replicas: &partition.replica_nodes,
                in_sync: &partition.isr_nodes,
                adding: moves.map_or(&[], |moves| &moves.adding),
                removing: moves.map_or(&[], |moves| &moves.removing),
                min_in_sync: found.minima.get(name).map(|minimum| minimum.min_in_sync),
                commits_by_quorum: found.minima.get(name).is_some_and(|minimum| minimum.commits_by_quorum),
            });
        }
    }
    for (id, own) in found.own.iter().filter_map(|(id, own)| Some((*id, own.as_ref().ok()?))) {
        own.damaged.iter().for_each(|(topic, partition)| examination.damaged(topic, *partition, id));
        own.tiered.iter().for_each(|((topic, partition), status)| examination.tiered(topic, *partition, status));
        own.directory_faults.iter().for_each(|(path, fault)| examination.directory(id, path, fault));
        if own.is_cordoned {
            examination.cordoned(id);
        }
        examination.limits_reached(id, &own.reached_limits);
        own.schema_failure.iter().for_each(|cause| examination.invalid_schema_record(id, cause));
        own.held_dead_letters.lines().for_each(|line| examination.held_dead_letters(line));
        own.deleted_jobs.lines().for_each(|line| examination.deleted_jobs(line));
        own.table_troubles.lines().for_each(|line| examination.table_trouble(line));
        own.tier_failure.iter().for_each(|error| examination.tier_deletion_fails(error));
        for ((topic, partition), age_ms) in &own.transaction_ages_ms {
            examination.open_transaction(topic, *partition, *age_ms);
        }
        add_observations(&mut examination, id, &own.report);
    }
    for (id, own) in &found.own {
        match own {
            Ok(own) if !own.unexamined.is_empty() => {
                examination.unexamined(*id, &Vec::from_iter(own.unexamined.iter().copied()).join(", "));
            }
            Err(Silence::Declined(declined)) => examination.unexamined(*id, declined.reason),
            // A silent node is a problem of its own.
            _ => {}
        }
    }
    for (address, cluster_id) in &found.other_clusters {
        examination.other_cluster_answers(cluster_id, address);
    }
    if let Some(hidden) =
        MemberReport::from_fields(&found.cluster.unknown_tagged_fields).and_then(|report| report.hidden)
    {
        examination.hidden(HiddenTopics {
            topics: hidden.topics as usize,
            unavailable_partitions: hidden.unavailable_partitions as usize,
            under_replicated_partitions: hidden.under_replicated_partitions as usize,
        });
    }
    let mut health = examination.finish();
    health
        .note_unfinished_restores(found.own.values().flatten().flat_map(|own| own.restoring_topics.clone()).collect());
    found.backup().into_iter().for_each(|status| super::backup::add_troubles(&mut health, status));
    let votes =
        |id: &i32| found.quorum.as_ref().and_then(|quorum| quorum.members.get(id)).is_some_and(|member| member.votes);
    let journals = found.own.iter().filter_map(|(id, own)| {
        let own = own.as_ref().ok().filter(|own| !own.unexamined.contains("backup"))?;
        // Only a voter can become the writer.
        (own.backup.is_some() || votes(id)).then_some((*id, own.backup.as_ref()))
    });
    super::backup::add_differing_urls(&mut health, journals);
    for outcome in found.own.values().flatten().filter_map(|own| own.restore.as_ref()) {
        super::backup::add_restore(&mut health, outcome);
    }
    let reports = found.own.values().filter_map(|own| own.as_ref().ok()?.links.clone());
    // A silent node is a problem of its own.
    super::links::add_troubles(&mut health, &crate::links::merge(reports.collect(), Vec::new()));
    health
        .note_unlinked_sites(found.own.values().flatten().flat_map(|own| own.report.unlinked_sites.clone()).collect());
    health
}

fn add_observations(examination: &mut Examination, id: i32, report: &MemberReport) {
    for peer in &report.unreachable {
        examination.wal_unreachable(id, peer.id, &peer.address, &peer.reason);
    }
    let round_trips: Vec<_> = report.round_trips.iter().map(|trip| (trip.id, trip.duration_us)).collect();
    examination.round_trips(id, &round_trips, report.election_timeout_ms);
    let delays: Vec<_> = report.delays.iter().map(|delay| (delay.id, delay.delay_ms)).collect();
    examination.follower_delays(id, &delays);
    for foreign in &report.foreign {
        examination.other_cluster_calls(&foreign.cluster_id, foreign.id, &foreign.host);
    }
}

/// Returns the nodes that the metadata names.
fn nodes(found: &Found) -> Vec<NodeFacts> {
    let heard = |id| found.quorum.as_ref().and_then(|quorum| quorum.members.get(&id)?.heard_ms_ago);
    // Metadata without a controller lists the registered brokers, because none is active.
    let lists_active = found.metadata.controller_id >= 0;
    let serves = |id| lists_active && found.metadata.brokers.iter().any(|broker| broker.node_id == id);
    let registered = found.cluster.brokers.iter().map(|broker| {
        let id = broker.broker_id;
        if let Some(silent_ms) = found.quorum.as_ref().and_then(|quorum| quorum.members.get(&id)?.disk_silent_ms) {
            return (id, NodeFacts { silent_ms: Some(silent_ms), ..NodeFacts::new(id, NodeState::DiskHangs) });
        }
        if let Some(silent_ms) = found.quorum.as_ref().and_then(|quorum| quorum.members.get(&id)?.thread_silent_ms) {
            return (id, NodeFacts { silent_ms: Some(silent_ms), ..NodeFacts::new(id, NodeState::ThreadHangs) });
        }
        let own = found.own.get(&id);
        let answers = matches!(own, Some(Ok(_) | Err(Silence::Declined(_))));
        let runs = (answers || matches!(own, Some(Err(Silence::NoAnswer)))).then_some(true);
        let state = match (answers, broker.is_fenced) {
            (false, true) if runs.is_some() => NodeState::Waiting,
            (false, true) => NodeState::Down,
            (false, false) => NodeState::Unreachable,
            (true, true) => NodeState::Fenced,
            (true, false) if !serves(id) => NodeState::Stopping,
            (true, false) => NodeState::Up,
        };
        let shortage = own.and_then(|own| own.as_ref().ok()).and_then(shortage);
        (id, NodeFacts { silent_ms: heard(id), runs, shortage, ..NodeFacts::new(id, state) })
    });
    let mut nodes: BTreeMap<i32, NodeFacts> = registered.collect();
    for member in MemberReport::from_fields(&found.cluster.unknown_tagged_fields).unwrap_or_default().nodes {
        if let Some(facts) = nodes.get_mut(&member.id) {
            (facts.stage, facts.raft_role) = (stage(&member), Some(raft_role(&member)));
        }
    }
    nodes.into_values().collect()
}

pub fn stage(member: &MemberNode) -> Stage {
    match member.stage() {
        members::Stage::Member => Stage::Member,
        members::Stage::Joining => Stage::Joining,
        members::Stage::Replacing => Stage::Replacing,
        members::Stage::Leaving => Stage::Leaving,
        members::Stage::Away => Stage::Away,
        members::Stage::Returning => Stage::Returning,
    }
}

pub fn raft_role(member: &MemberNode) -> RaftRole {
    match member.raft_role() {
        members::RaftRole::Absent => RaftRole::Absent,
        members::RaftRole::Voter => RaftRole::Voter,
        members::RaftRole::Learner => RaftRole::Learner,
        members::RaftRole::Observer => RaftRole::Observer,
    }
}

/// Returns whether followers on this node may take no records.
pub(super) fn lacks_space(own: &Own) -> bool {
    !own.replicas_without_space.is_empty() || shortage(own).is_some_and(Shortage::is_scarce)
}

/// As the node itself judges: it takes no records below its reserve.
fn shortage(own: &Own) -> Option<Shortage> {
    let shortage = Shortage::of_fuller_disk(own.disk_free_bytes?, own.wal_disk_free_bytes, own.disk_reserve_bytes?);
    (shortage.free_bytes < shortage.reserve_bytes).then_some(shortage)
}

/// Records that each node's replicas lack, for the nodes that have told all their ends, as have their leaders.
pub fn lags(found: &Found) -> BTreeMap<i32, u64> {
    let mut lags: BTreeMap<i32, u64> = BTreeMap::new();
    for id in found.own.iter().filter(|(_, own)| own.is_ok()).map(|(id, _)| *id) {
        lags.insert(id, 0);
    }
    for topic in &found.metadata.topics {
        let Some(name) = topic.name.as_ref() else { continue };
        for partition in &topic.partitions {
            let key = (name.to_string(), partition.partition_index);
            let end = |id: i32| found.own.get(&id)?.as_ref().ok()?.ends.get(&key).copied();
            let leader_end = end(partition.leader_id);
            for id in partition.replica_nodes.iter().filter(|id| **id != partition.leader_id) {
                if let (Some(leader_end), Some(end), Some(lag)) = (leader_end, end(*id), lags.get_mut(id)) {
                    *lag = lag.saturating_add(u64::try_from(leader_end.saturating_sub(end)).unwrap_or(0));
                } else {
                    lags.remove(id);
                }
            }
        }
    }
    lags
}
