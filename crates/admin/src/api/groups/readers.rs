//! The groups that read a topic, and those that have passed a record.

use std::collections::{BTreeMap, BTreeSet};

use chronik_client::{Cluster, Metadata, Topic};
use chronik_operations::OperationError;
use chronik_operations::groups::gather::{Group, Parts, total_lag};
use chronik_operations::groups::lag;
use serde_json::{Value, json};

use super::survey::{Survey, lag_ms};
use crate::api::lists::Listing;
use crate::api::values::Long;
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
        Err(failure) => (Vec::new(), vec![format!("the lags are missing: {}", failure.summary())]),
    };
    lag::measure_in(cluster, metadata, &mut groups).await;
    let mut by_topic: BTreeMap<String, WorstLag> = BTreeMap::new();
    let mut unknown = BTreeSet::new();
    for group in &groups {
        for partitions in group.partitions.chunk_by(|one, other| one.topic == other.topic) {
            let Some(records) = total_lag(partitions) else {
                unknown.insert(&partitions[0].topic);
                continue;
            };
            if by_topic.get(&partitions[0].topic).is_none_or(|worst| worst.records < records) {
                by_topic.insert(partitions[0].topic.clone(), WorstLag { group: group.listed.name.clone(), records });
            }
        }
    }
    // A group that is missing may be the worst.
    by_topic.retain(|topic, _| warnings.is_empty() && !unknown.contains(topic));
    Lags { by_topic, warnings }
}

pub(super) async fn of_topic(request: Request) -> Result<Answer, Problem> {
    let (listing, cluster) = (Listing::of(&request, &["-lag_records", "name"])?, request.kafka().await?);
    let topic = cluster.topic(request.param("topic")).await?;
    let (mut groups, warnings) = readers(&request, &cluster, |name, _| name == topic.name).await?;
    groups.retain(|group| listing.matches(&group.listed.name));
    let metadata = Metadata { topics: BTreeMap::from([(topic.name.clone(), topic)]), ..Metadata::default() };
    lag::measure_in(&cluster, &metadata, &mut groups).await;
    let figures = |group: &Group| [("lag_records", json!(group.lag().map(Long))), ("lag_ms", json!(lag_ms(group)))];
    Ok(answer(&listing, groups, warnings, Group::lag, figures))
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
    let has_passed = |group: &Group| committed(group) > Some(offset);
    let figures = |group: &Group| {
        [("committed_offset", json!(committed(group).map(Long))), ("has_passed", json!(has_passed(group)))]
    };
    Ok(answer(&listing, groups, warnings, |group| Some(has_passed(group)), figures))
}

/// Fails with 404 for an index that the topic lacks.
pub(in crate::api) fn require_partition(topic: &Topic, index: i32) -> Result<(), Problem> {
    if topic.partition(index).is_some() {
        return Ok(());
    }
    let problem = Problem::not_found(format!("topic `{}` has no partition {index}", topic.name));
    Err(problem.fix(format!("its partitions are 0 to {}", topic.partitions.len().saturating_sub(1))))
}

/// Returns a page of groups with their `figures`, sorted by name or by `key`.
fn answer<K: Ord>(
    listing: &Listing,
    mut groups: Vec<Group>,
    warnings: Vec<String>,
    key: impl Fn(&Group) -> Option<K>,
    figures: impl Fn(&Group) -> [(&'static str, Value); 2],
) -> Answer {
    match listing.key {
        "name" => listing.direct(&mut groups),
        _ => listing.sort(&mut groups, key),
    }
    let mut page = listing.page(groups);
    page.warnings = warnings;
    response::json(&page.map(|group| {
        let mut document = json!({ "name": group.listed.name, "type": group.listed.kind, "state": group.listed.state });
        for (name, figure) in figures(group) {
            document[name] = figure;
        }
        document
    }))
}

/// Returns the groups that have offsets in the wanted partitions, with only these, and the warnings of their list.
async fn readers(
    request: &Request,
    cluster: &Cluster,
    is_wanted: impl Fn(&str, i32) -> bool,
) -> Result<(Vec<Group>, Vec<String>), OperationError> {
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
