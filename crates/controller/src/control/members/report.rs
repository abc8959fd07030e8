//! Describes the members and their progress in the messages for clients.

use chronik_consensus::Membership;
use chronik_state::ids::{BrokerId, LogId};
use chronik_state::metadata::Image;
use chronik_state::metadata::members::{Plan, Refusal, RefusalKind, progress};
use chronik_state::metadata::record::{BrokerRecord, Transition};
use chronik_wire::members::{
    Address, Addresses, Cause, MemberMove, MemberNode, MemberRefusal, MemberReport, RaftRole, Stage,
};
use rustc_hash::FxHashMap;

use super::sizes::Answers;
use crate::endpoints::ENDPOINTS;

/// Moves or partitions that one report lists.
const LISTED_MAX: usize = 10_000;

/// Returns the part of a node in the Raft group.
pub fn raft_role(broker: &BrokerRecord, quorum: &Membership, voters_max: usize) -> RaftRole {
    match broker.raft_id() {
        None => RaftRole::Absent,
        Some(id) if quorum.voters.contains(&id) => RaftRole::Voter,
        Some(_) if quorum.voters.len() < voters_max && !broker.is_leaving() => RaftRole::Learner,
        Some(_) => RaftRole::Observer,
    }
}

/// Describes the members of the cluster for a membership report.
pub fn nodes(image: &Image, quorum: &Membership, voters_max: usize) -> Vec<MemberNode> {
    let voters_max = image.voters_across_sites(voters_max, &[]).unwrap_or(voters_max);
    let mut counts: FxHashMap<BrokerId, (u64, u64)> = FxHashMap::default();
    for (_, partition) in image.partitions() {
        partition.replicas.iter().for_each(|id| counts.entry(*id).or_default().0 += 1);
        counts.entry(partition.leader).or_default().1 += 1;
    }
    let node = |broker: &BrokerRecord| {
        let [kafka, wal, raft] = ENDPOINTS.map(|name| {
            let endpoint = broker.endpoints.iter().find(|endpoint| endpoint.name == name);
            endpoint.map(|found| Address { host: found.host.clone(), port: found.port.into() }).unwrap_or_default()
        });
        let stage = match broker.transition {
            None => Stage::Member,
            Some(Transition::Joining) => Stage::Joining,
            Some(Transition::Replacing) => Stage::Replacing,
            Some(Transition::Leaving { .. }) => Stage::Leaving,
            Some(Transition::Away) => Stage::Away,
            Some(Transition::Returning) => Stage::Returning,
        };
        let (replicas, leaders) = counts.get(&broker.id).copied().unwrap_or_default();
        MemberNode {
            id: broker.id,
            addresses: Addresses { kafka, wal, raft },
            rack: broker.rack.clone(),
            site: broker.site_name().map(str::to_owned),
            remote_sites: broker.site.iter().flat_map(|site| site.remotes.iter().cloned()).collect(),
            stage: stage.into(),
            raft_role: raft_role(broker, quorum, voters_max).into(),
            is_up: !broker.fenced,
            replicas,
            leaders,
        }
    };
    image.brokers().map(|broker| node(broker)).collect()
}

pub(super) fn add_progress(report: &mut MemberReport, image: &Image, plan: Option<&Plan>, answers: &Answers) {
    let sizes: FxHashMap<(LogId, BrokerId), u64> = answers.replicas().collect();
    let progress = progress(image, plan, &|log, id| sizes.get(&(log, id)).copied().unwrap_or(0));
    report.cluster_id = image.cluster_id().unwrap_or_default().to_owned();
    report.is_rebalancing = image.rebalance().is_active;
    report.partitions_done = progress.partitions_done as u64;
    report.partitions_left = progress.partitions_left as u64;
    report.bytes_left = progress.bytes_left;
    report.obstacles.extend(progress.obstacles);
    report.obstacles.extend(answers.unreachable());
    report.obstacles.extend(answers.paused().filter(|_| progress.partitions_left > 0));
}

pub(super) fn add_moves(report: &mut MemberReport, image: &Image, plan: &Plan) {
    let mut sent_bytes: FxHashMap<BrokerId, u64> = FxHashMap::default();
    for planned in &plan.moves {
        let log = planned.log;
        let Some(held) = image.partition(log.topic, log.partition) else { continue };
        // A move that is redirected may go to a node that still has its replica.
        let copied_bytes = planned.bytes * planned.added().filter(|id| !held.in_sync.contains(id)).count() as u64;
        *sent_bytes.entry(held.leader).or_default() += copied_bytes;
        if report.moves.len() < LISTED_MAX {
            let (topic, from, to) = (topic_name(image, log).to_owned(), planned.from.clone(), planned.to.clone());
            report.moves.push(MemberMove { topic, partition: log.partition, from, to, copied_bytes });
        }
    }
    let most_bytes = sent_bytes.into_values().max().unwrap_or(0);
    report.estimate_ms = most_bytes.saturating_mul(1000) / report.throttle_bytes_per_second.max(1);
}

pub(super) fn refusal(image: &Image, Refusal { kind, what, why, fix, partitions }: Refusal) -> MemberRefusal {
    let cause = match kind {
        RefusalKind::UnknownNode => Cause::UnknownNode,
        RefusalKind::Unsafe => Cause::Unsafe,
        RefusalKind::DataLoss => Cause::DataLoss,
    };
    let names =
        partitions.into_iter().take(LISTED_MAX).map(|log| format!("{}-{}", topic_name(image, log), log.partition));
    MemberRefusal { cause: cause.into(), what, why, fix, partitions: names.collect() }
}

fn topic_name(image: &Image, log: LogId) -> &str {
    image.topic_by_id(log.topic).map_or("", |topic| &topic.name)
}
