//! Finds the topics of the source that the link selects, and has no copy of.

use std::collections::BTreeSet;

use chronik_client::links::{Phase, SourceTopic, TopicState};
use chronik_client::{Cluster, Topic, Topics};
use chronik_operations::configs::{Described, TOPIC, describe};
use chronik_operations::links::LinksStatus;
use chronik_state::link::{MIRROR_CONFIG, ORIGIN_CONFIG};

use crate::connection::Failure;
use crate::link::source::{Source, at_source, cluster_id};

/// Returns them with [`Phase::NotCopied`], under the names of their mirrors. A name may occur twice.
pub(super) async fn topics(
    cluster: &Cluster,
    source: &Source,
    status: &LinksStatus,
) -> Result<Vec<TopicState>, Failure> {
    let is_of_source =
        |name: &str| status.links.iter().any(|link| link.name == name && link.source_cluster_id == source.id);
    let troubled = status.topics.iter().filter(|found| found.is_problem()).map(|found| &found.topic);
    let mut missing: Vec<TopicState> = troubled
        .filter(|topic| topic.phase() == Phase::NotCopied && is_of_source(&topic.source.link))
        .cloned()
        .collect();
    if !source.knows_scope {
        return Ok(missing);
    }
    // The link may not have seen a topic yet, or may lack the right to see it.
    let (selection, own_id) = (&source.link.selection, cluster_id(cluster).await?);
    let copied: BTreeSet<&[u8]> = status.topics.iter().map(|found| &found.topic.source.topic_id[..]).collect();
    let is_missing =
        |topic: &Topic| selection.includes(&topic.name, topic.is_internal) && !source.is_among(topic, &copied);
    let listed = source.cluster.metadata(Topics::All).await.map_err(at_source)?.topics;
    let topics: Vec<Topic> = listed.into_values().filter(is_missing).collect();
    let names: Vec<&str> = topics.iter().map(|topic| topic.name.as_str()).collect();
    let is_copy =
        |found: Described| found.own.contains_key(MIRROR_CONFIG) || found.own.get(ORIGIN_CONFIG) == Some(&own_id);
    for (topic, described) in topics.iter().zip(describe(&source.cluster, TOPIC, &names).await.map_err(at_source)?) {
        if !described.is_ok_and(is_copy) {
            missing.push(TopicState {
                name: selection.mirror_name(&topic.name, topic.is_internal),
                source: SourceTopic { name: topic.name.clone(), ..SourceTopic::default() },
                ..TopicState::default()
            });
        }
    }
    Ok(missing)
}
