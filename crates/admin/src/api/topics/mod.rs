//! Topics with their figures, partitions and configs.

mod changes;
mod figures;
pub(super) mod liveness;

use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use chronik_client::{Cluster, Metadata, Partition, Topic, Topics};
use chronik_operations::topics::configs;
use chronik_state::access::acl::{Operation, Resource, ResourceType};
use chronik_state::metadata::Image;
use serde_json::{Value, json};

use super::groups::readers::{self, WorstLag};
use super::lists::Listing;
use super::values::Long;
use super::{Answer, Problem, Request, Route, response, route};
use figures::{Figures, Parts};

pub(super) const ROUTES: &[Route] = &[
    route!(GET "/api/v1/topics", Reads, list),
    route!(POST "/api/v1/topics", Changes, changes::create),
    route!(GET "/api/v1/topics/{topic}", Reads, describe),
    route!(PATCH "/api/v1/topics/{topic}", Changes, changes::change),
    route!(DELETE "/api/v1/topics/{topic}", Changes, changes::delete),
    route!(GET "/api/v1/topics/{topic}/partitions", Reads, list_partitions),
    route!(GET "/api/v1/topics/{topic}/configs", Reads, list_configs),
];

const TOPIC_KEYS: &[&str] = &[
    "name",
    "partitions",
    "records",
    "records_per_second",
    "disk_bytes",
    "store_bytes",
    "lag_records",
    "last_record_age_ms",
];
const PARTITION_KEYS: &[&str] = &["partition", "leader", "records", "records_per_second", "disk_bytes"];
const CLEANUP_POLICY: &str = "cleanup.policy";

struct Row<'a> {
    topic: &'a Topic,
    figures: Figures,
}

/// Only the figure that sorts the list is gathered for all topics. The page is measured again: the rates of many partitions are
/// estimates.
async fn list(request: Request) -> Result<Answer, Problem> {
    let (listing, shows_internal) = (Listing::of(&request, TOPIC_KEYS)?, request.query_as("internal")? == Some(true));
    let (has_figures, cluster) = (request.query_as("figures")? != Some(false), request.kafka().await?);
    let mut metadata = cluster.metadata(Topics::All).await?;
    let outdated = liveness::correct(&request, metadata.topics.values_mut());
    let is_wanted = |topic: &&Topic| (shows_internal || !topic.is_internal) && listing.matches(&topic.name);
    let mut rows: Vec<Row> =
        metadata.topics.values().filter(is_wanted).map(|topic| Row { topic, figures: Figures::default() }).collect();
    let mut lags = None;
    measure(&request, &cluster, &mut rows, Parts::for_key(listing.key)).await;
    match listing.key {
        "name" => listing.direct(&mut rows),
        "partitions" => listing.sort(&mut rows, |row| Some(row.topic.partitions.len())),
        "lag_records" => {
            let found = lags.insert(worst_lags(&request, &cluster, &metadata, &rows).await);
            listing.sort(&mut rows, |row| Some(found.by_topic.get(&row.topic.name)?.records));
        }
        key => listing.sort(&mut rows, |row| row.figures.by_key(key)),
    }
    let (mut page, image) = (listing.page(rows), request.gateway().image());
    page.warnings.extend(outdated);
    if !has_figures {
        return Ok(response::json(&page.map(|row| document(&image, row, &BTreeMap::new(), &BTreeMap::new()))));
    }
    measure(&request, &cluster, &mut page.items, Parts::ALL).await;
    // The sort is stable, so a key that is no figure keeps its order.
    listing.sort(&mut page.items, |row| row.figures.by_key(listing.key));
    let lags = match lags {
        Some(lags) => lags,
        None => worst_lags(&request, &cluster, &metadata, &page.items).await,
    };
    let policies = cleanup_policies(&request, &cluster, &page.items).await;
    let unknown = page.items.iter().filter(|row| !row.figures.has_records()).map(|row| row.topic.name.as_str());
    let unknown = Vec::from_iter(unknown);
    if !unknown.is_empty() {
        let topics = chronik_units::text::listed("topic", &unknown);
        page.warnings
            .push(format!("the figures of {topics} are unknown: not all partitions have a leader that answers"));
    }
    page.warnings.extend(lags.warnings);
    Ok(response::json(&page.map(|row| document(&image, row, &policies, &lags.by_topic))))
}

async fn describe(request: Request) -> Result<Answer, Problem> {
    let cluster = request.kafka().await?;
    let mut topic = cluster.topic(request.param("topic")).await?;
    liveness::correct(&request, [&mut topic]);
    let metadata = Metadata { topics: BTreeMap::from([(topic.name.clone(), topic.clone())]), ..Metadata::default() };
    let mut rows = [Row { topic: &topic, figures: Figures::default() }];
    measure(&request, &cluster, &mut rows, Parts::ALL).await;
    let lags = worst_lags(&request, &cluster, &metadata, &rows).await;
    let policies = cleanup_policies(&request, &cluster, &rows).await;
    let mut document = document(&request.gateway().image(), &rows[0], &policies, &lags.by_topic);
    let operations = ResourceType::Topic.operations().iter();
    let allowed = operations.filter(|operation| request.allows(**operation, Resource::Topic(&topic.name)));
    document["id"] = URL_SAFE_NO_PAD.encode(topic.id.as_bytes()).into();
    document["operations"] = allowed.map(ToString::to_string).collect();
    Ok(response::json(&document))
}

async fn list_partitions(request: Request) -> Result<Answer, Problem> {
    let (listing, cluster) = (Listing::of(&request, PARTITION_KEYS)?, request.kafka().await?);
    let mut topic = cluster.topic(request.param("topic")).await?;
    let outdated = liveness::correct(&request, [&mut topic]);
    let mut rows: Vec<(&Partition, Figures)> =
        topic.partitions.iter().map(|partition| (partition, Figures::default())).collect();
    let measure = async |rows: &mut [(&Partition, Figures)], parts| {
        let partitions: Vec<_> = rows.iter().map(|(partition, _)| (topic.name.as_str(), *partition)).collect();
        let found = figures::gather(&request, &cluster, &partitions, parts).await;
        rows.iter_mut().zip(found).for_each(|((_, figures), found)| *figures = found);
    };
    measure(&mut rows, Parts::for_key(listing.key)).await;
    match listing.key {
        "partition" => listing.direct(&mut rows),
        "leader" => listing.sort(&mut rows, |(partition, _)| partition.leader),
        key => listing.sort(&mut rows, |(_, figures)| figures.by_key(key)),
    }
    let mut page = listing.page(rows);
    page.warnings.extend(outdated);
    measure(&mut page.items, Parts::ALL).await;
    listing.sort(&mut page.items, |(_, figures)| figures.by_key(listing.key));
    Ok(response::json(&page.map(|(partition, figures)| partition_document(partition, figures))))
}

async fn list_configs(request: Request) -> Result<Answer, Problem> {
    let configs = configs::explain(&request.kafka().await?, request.param("topic")).await?;
    let items = configs.iter().map(|config| {
        json!({
            "name": config.name,
            "value": config.value,
            "source": config.source.name(),
            "default": config.default,
            "is_read_only": config.is_read_only,
            "documentation": config.documentation,
        })
    });
    Ok(response::json(&json!({ "items": Vec::from_iter(items) })))
}

/// Sets the sums over the partitions of each topic.
async fn measure(request: &Request, cluster: &Cluster, rows: &mut [Row<'_>], parts: Parts) {
    let topics = rows.iter().map(|row| row.topic);
    let partitions: Vec<_> =
        topics.flat_map(|topic| topic.partitions.iter().map(|partition| (topic.name.as_str(), partition))).collect();
    let mut found = figures::gather(request, cluster, &partitions, parts).await.into_iter();
    for row in rows {
        row.figures = Figures::total(&Vec::from_iter(found.by_ref().take(row.topic.partitions.len())));
    }
}

async fn worst_lags(request: &Request, cluster: &Cluster, metadata: &Metadata, rows: &[Row<'_>]) -> readers::Lags {
    readers::worst_lags(request, cluster, metadata, &rows.iter().map(|row| row.topic.name.as_str()).collect()).await
}

/// Leaves out the topics whose configs the caller may not read, so that a list logs no denials.
async fn cleanup_policies(request: &Request, cluster: &Cluster, rows: &[Row<'_>]) -> BTreeMap<String, String> {
    let names = rows.iter().map(|row| row.topic.name.as_str());
    let readable = names.filter(|name| request.allows(Operation::DescribeConfigs, Resource::Topic(name)));
    let described = configs::describe(cluster, readable, Some(&[CLEANUP_POLICY.to_owned()])).await;
    described.into_iter().flatten().filter_map(|(name, mut configs)| Some((name, configs.pop()?.value?))).collect()
}

/// Tells whether a replica is out of sync. Like the status, it leaves out the replicas that a move is adding.
pub(super) fn is_under_replicated(image: &Image, topic: &str, partition: &Partition) -> bool {
    let stored = || image.partition(image.topic(topic)?.id, partition.index);
    let mut missing = partition.replicas.iter().filter(|node| !partition.isr.contains(node));
    partition.leader.is_some() && missing.any(|node| stored().is_none_or(|stored| !stored.adding().contains(node)))
}

fn document(image: &Image, row: &Row, policies: &BTreeMap<String, String>, lags: &BTreeMap<String, WorstLag>) -> Value {
    let (Topic { name, is_internal, partitions, .. }, lag) = (row.topic, lags.get(&row.topic.name));
    let is_short = |partition: &&Partition| is_under_replicated(image, name, partition);
    row.figures.added_to(json!({
        "name": name,
        "is_internal": is_internal,
        "partitions": partitions.len(),
        // A partition that moves has more replicas for a while.
        "replication_factor": partitions.iter().map(|partition| partition.replicas.len()).min().unwrap_or_default(),
        "offline_partitions": partitions.iter().filter(|partition| partition.leader.is_none()).count(),
        "under_replicated_partitions": partitions.iter().filter(is_short).count(),
        "cleanup_policy": policies.get(name),
        "lag_records": lag.map(|lag| Long(lag.records)),
        "lag_group": lag.map(|lag| &lag.group),
    }))
}

fn partition_document(partition: &Partition, figures: &Figures) -> Value {
    let replicas = partition.replicas.iter().enumerate().map(|(position, node)| {
        json!({
            "node": node,
            "is_in_sync": partition.isr.contains(node),
            "is_offline": partition.offline.contains(node),
            "disk_bytes": figures.replica_bytes.get(position),
        })
    });
    figures.added_to(json!({
        "partition": partition.index,
        "leader": partition.leader,
        "leader_epoch": partition.leader_epoch,
        "replicas": Vec::from_iter(replicas),
        "start_offset": figures.start_offset.map(Long),
        "end_offset": figures.end_offset.map(Long),
    }))
}
