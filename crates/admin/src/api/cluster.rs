//! The status of the whole cluster, its partitions, moves and open transactions.

use std::cmp::Reverse;

use chronik_client::{Partition, Topics};
use chronik_operations::moves;
use chronik_operations::status::Target;
use chronik_operations::status::{document, examine, gather};
use chronik_operations::transactions::{self, Catalogue, Transaction};
use chronik_state::access::acl::{Operation, Resource};
use chronik_state::metadata::Image;
use chronik_units::time::now_ms;
use chronik_units::time::rfc3339;
use serde_json::json;

use super::lists::{Listing, choice};
use super::topics::{is_under_replicated, liveness};
use super::values::Long;
use super::{Answer, Problem, Request, Route, response, route};

pub(super) const ROUTES: &[Route] = &[
    route!(GET "/api/v1/cluster/status", Reads, status),
    route!(GET "/api/v1/partitions", Reads, list_partitions),
    route!(GET "/api/v1/moves", Reads, list_moves),
    route!(GET "/api/v1/transactions", Reads, list_transactions),
];

/// Partitions that the status names, the worst first. Its counts are of all.
const AFFECTED_MAX: usize = 1000;
/// The worst first.
const CONDITIONS: [&str; 4] = ["offline", "under_replicated", "not_preferred", "healthy"];
/// The states of a transaction whose markers are not all written.
const OPEN_STATES: [&str; 4] = ["Ongoing", "PrepareCommit", "PrepareAbort", "PrepareEpochFence"];

/// Asks all nodes, as `cluster status` does.
async fn status(request: Request) -> Result<Answer, Problem> {
    request.check(Operation::Describe, Resource::Cluster)?;
    let cluster = request.kafka().await?;
    let brokers = cluster.metadata(Topics::None).await?.brokers;
    let targets = Vec::from_iter(brokers.values().map(|broker| Target { id: None, address: broker.address() }));
    let found = Box::pin(gather::gather(&targets, cluster.settings())).await.map_err(|silent| {
        let reasons = silent.iter().map(|(target, silence)| format!("{} {silence}", target.address));
        Problem::unavailable(format!("no node answers: {}", Vec::from_iter(reasons).join("; ")))
    })?;
    let mut health = examine::examine(&found);
    health.affected.sort_by_key(|affected| Reverse(affected.condition));
    health.affected.truncate(AFFECTED_MAX);
    Ok(response::json(&document::json(&found, &health, &str::to_owned)))
}

async fn list_partitions(request: Request) -> Result<Answer, Problem> {
    let (listing, wanted) =
        (Listing::of(&request, &["condition", "topic"])?, choice(&request, "condition", &CONDITIONS)?);
    let (node, shows_internal) = (request.query_as::<i32>("node")?, request.query_as("internal")? == Some(true));
    let mut metadata = request.kafka().await?.metadata(Topics::All).await?;
    let outdated = liveness::correct(&request, metadata.topics.values_mut());
    let (topics, image) = (metadata.topics.values(), request.gateway().image());
    let topics = topics.filter(|topic| (shows_internal || !topic.is_internal) && listing.matches(&topic.name));
    let rows = topics.flat_map(|topic| topic.partitions.iter().map(|partition| (&topic.name, partition)));
    let mut rows = Vec::from_iter(rows.filter(|(topic, partition)| {
        node.is_none_or(|node| partition.replicas.contains(&node))
            && wanted.is_none_or(|wanted| wanted == CONDITIONS[condition(&image, topic, partition)])
    }));
    match listing.key {
        "topic" => listing.direct(&mut rows),
        _ => listing.sort(&mut rows, |(topic, partition)| Some(condition(&image, topic, partition))),
    }
    let mut page = listing.page(rows);
    page.warnings.extend(outdated);
    Ok(response::json(&page.map(|(topic, partition)| {
        json!({
            "topic": topic,
            "partition": partition.index,
            "leader": partition.leader,
            "replicas": partition.replicas,
            "in_sync": partition.isr,
            "condition": CONDITIONS[condition(&image, topic, partition)],
        })
    })))
}

async fn list_moves(request: Request) -> Result<Answer, Problem> {
    let (listing, cluster) = (Listing::of(&request, &["topic", "left_bytes"])?, request.kafka().await?);
    let mut moves = moves::list(&cluster).await?;
    moves.retain(|(topic, _), _| listing.matches(topic));
    let progress = moves::progress(&cluster, &moves).await;
    let mut rows = Vec::from_iter(moves.iter().map(|(id, moving)| (id, moving, progress[id])));
    match listing.key {
        "topic" => listing.direct(&mut rows),
        _ => listing.sort(&mut rows, |(.., progress)| Some(progress.left_bytes)),
    }
    let mut document = json!(listing.page(rows).map(|((topic, partition), moving, progress)| {
        json!({
            "topic": topic,
            "partition": partition,
            "from": moving.origin(),
            "to": moving.target(),
            "adding": moving.adding,
            "removing": moving.removing,
            "total_bytes": progress.total_bytes,
            "left_bytes": progress.left_bytes,
        })
    }));
    document["total_bytes"] = progress.values().map(|progress| progress.total_bytes).sum::<u64>().into();
    document["left_bytes"] = progress.values().map(|progress| progress.left_bytes).sum::<u64>().into();
    Ok(response::json(&document))
}

async fn list_transactions(request: Request) -> Result<Answer, Problem> {
    let (listing, cluster) = (Listing::of(&request, &["-age_ms", "transactional_id"])?, request.kafka().await?);
    let Catalogue { transactions: listed, gap } = Catalogue::load(&cluster).await?;
    let is_open = |transaction: &Transaction| OPEN_STATES.contains(&transaction.state.as_str());
    let listed = Vec::from_iter(listed.into_values().filter(|found| is_open(found) && listing.matches(&found.id)));
    let mut open = transactions::describe(&cluster, &listed).await?;
    open.retain(is_open);
    let now_ms = now_ms();
    let age_ms =
        |transaction: &Transaction| (transaction.start_ms >= 0).then(|| (now_ms - transaction.start_ms).max(0));
    match listing.key {
        "transactional_id" => listing.direct(&mut open),
        _ => listing.sort(&mut open, age_ms),
    }
    let mut page = listing.page(open);
    page.warnings.extend(gap.map(|gap| format!("transactions may be missing: {}", gap.summary())));
    Ok(response::json(&page.map(|transaction| {
        let partitions =
            transaction.partitions.iter().map(|(topic, index)| json!({ "topic": topic, "partition": index }));
        json!({
            "transactional_id": transaction.id,
            "producer_id": Long(transaction.producer_id),
            "producer_epoch": transaction.producer_epoch,
            "state": transaction.state,
            "coordinator": transaction.coordinator,
            "start_time": age_ms(transaction).map(|_| rfc3339(transaction.start_ms)),
            "age_ms": age_ms(transaction),
            "timeout_ms": transaction.timeout_ms,
            "partitions": Vec::from_iter(partitions),
        })
    })))
}

/// Returns a position in [`CONDITIONS`].
fn condition(image: &Image, topic: &str, partition: &Partition) -> usize {
    match partition.leader {
        None => 0,
        Some(_) if is_under_replicated(image, topic, partition) => 1,
        leader if leader != partition.replicas.first().copied() => 2,
        Some(_) => 3,
    }
}
