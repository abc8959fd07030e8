//! The groups that read a topic, and those that have passed a record.

use std::collections::{BTreeMap, BTreeSet};

use chronik_client::{Cluster, Metadata, Topic};
use chronik_command::connection::Failure;
use chronik_operations::groups::gather::{Group, Parts};
use chronik_operations::groups::lag;
use serde_json::json;

use super::survey::{Survey, lag_ms};
use crate::api::lists::Listing;
use crate::api::values::{Long, sum};
use crate::api::{Answer, Problem, Request, response};

/// The group with the greatest lag in each topic that has readers.
#[derive(Default)]
pub(in crate::api) struct Lags {
    pub(in crate::api) by_topic: BTreeMap<String, WorstLag>,
    pub(in crate::api) warnings: Vec<String>,
}

pub(in crate::api) struct WorstLag {
    pub(in crate::api) group: String,
    pub(in crate::api) records: i64,
}

/// Returns the worst lags in these topics of `metadata`. A failure becomes a warning: the topics are shown all the same.
pub(in crate::api) async fn worst_lags(
    request: &Request,
    cluster: &Cluster,
    metadata: &Metadata,
    topics: &BTreeSet<&str>,
) -> Lags {
    if topics.is_empty() {
        return Lags::default();
    }
    let (mut groups, warnings) = match readers(request, cluster, |topic, _| topics.contains(topic)).await {
        Ok(found) => found,
        Err(failure) => (Vec::new(), vec![format!("the lags are missing: {}", failure.problem.what)]),
    };
    lag::measure_in(cluster, metadata, &mut groups).await;
    let mut by_topic: BTreeMap<String, WorstLag> = BTreeMap::new();
    for group in &groups {
        for partitions in group.partitions.chunk_by(|one, other| one.topic == other.topic) {
            let Some(records) = sum(partitions.iter().map(|partition| partition.lag())) else { continue };
            if by_topic.get(&partitions[0].topic).is_none_or(|worst| worst.records < records) {
                by_topic.insert(partitions[0].topic.clone(), WorstLag { group: group.listed.name.clone(), records });
            }
        }
    }
    Lags { by_topic, warnings }
}

pub(super) async fn of_topic(request: Request) -> Result<Answer, Problem> {
    let (listing, cluster) = (Listing::of(&request, &["-lag_records", "name"])?, request.kafka().await?);
    let topic = cluster.topic(request.param("topic")).await?;
    let (mut groups, warnings) = readers(&request, &cluster, |name, _| name == topic.name).await?;
    groups.retain(|group| listing.matches(&group.listed.name));
    let metadata = Metadata { topics: BTreeMap::from([(topic.name.clone(), topic)]), ..Metadata::default() };
    lag::measure_in(&cluster, &metadata, &mut groups).await;
    match listing.key {
        "name" => listing.direct(&mut groups),
        _ => listing.sort(&mut groups, Group::lag),
    }
    let mut page = listing.page(groups);
    page.warnings = warnings;
    Ok(response::json(&page.map(|group| {
        json!({
            "name": group.listed.name,
            "type": group.listed.kind,
            "state": group.listed.state,
            "lag_records": group.lag().map(Long),
            "lag_ms": lag_ms(group),
        })
    })))
}

/// A group has passed a record if its committed offset, or the start offset of a share group, is greater than the record's.
pub(super) async fn of_record(request: Request) -> Result<Answer, Problem> {
    let listing = Listing::of(&request, &["-has_passed", "name"])?;
    let (index, offset): (i32, i64) = (number(&request, "partition")?, number(&request, "offset")?);
    let cluster = request.kafka().await?;
    let topic = cluster.topic(request.param("topic")).await?;
    require_partition(&topic, index)?;
    let (mut groups, warnings) = readers(&request, &cluster, |name, at| at == index && name == topic.name).await?;
    groups.retain(|group| listing.matches(&group.listed.name));
    let committed = |group: &Group| group.partitions[0].committed;
    match listing.key {
        "name" => listing.direct(&mut groups),
        _ => listing.sort(&mut groups, |group| Some(committed(group) > Some(offset))),
    }
    let mut page = listing.page(groups);
    page.warnings = warnings;
    Ok(response::json(&page.map(|group| {
        json!({
            "name": group.listed.name,
            "type": group.listed.kind,
            "state": group.listed.state,
            "committed_offset": committed(group).map(Long),
            "has_passed": committed(group) > Some(offset),
        })
    })))
}

/// Fails with 404 for an index that the topic lacks.
pub(in crate::api) fn require_partition(topic: &Topic, index: i32) -> Result<(), Problem> {
    if topic.partition(index).is_some() {
        return Ok(());
    }
    let problem = Problem::not_found(format!("topic `{}` has no partition {index}", topic.name));
    Err(problem.fix(format!("its partitions are 0 to {}", topic.partitions.len().saturating_sub(1))))
}

/// Returns the groups that have offsets in the wanted partitions, with only these, and the warnings of their list.
async fn readers(
    request: &Request,
    cluster: &Cluster,
    is_wanted: impl Fn(&str, i32) -> bool,
) -> Result<(Vec<Group>, Vec<String>), Failure> {
    let survey = Survey::of(request, cluster);
    let (listed, warnings) = survey.list().await?;
    let mut groups = survey.describe(listed, Parts::Offsets).await?;
    groups.retain_mut(|group| {
        group.partitions.retain(|partition| is_wanted(&partition.topic, partition.index));
        !group.partitions.is_empty()
    });
    Ok((groups, warnings))
}

fn number<T: TryFrom<u64>>(request: &Request, name: &str) -> Result<T, Problem> {
    let text = request.param(name);
    let number = text.parse::<u64>().ok().and_then(|number| number.try_into().ok());
    number.ok_or_else(|| Problem::bad_request(format!("the {name} `{text}` is not a number from 0 on")))
}
