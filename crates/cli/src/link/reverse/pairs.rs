//! Finds the topics of this cluster whose mirrors the other cluster has opened.

use std::collections::BTreeMap;

use chronik_client::links::{Cause, LinkQuery, PartitionState, SourceTopic, TopicState};
use chronik_client::{Cluster, To, Topics};
use chronik_config::{Code, Problem};
use chronik_operations::links::{LinkStatus, LinksStatus, is_opened};
use chronik_operations::patterns::Patterns;

use crate::connection::Failure;
use crate::exit::Exit;
use crate::link::source::{Source, at_source, no_link, several_links};
use crate::text::{escaped, listed};

/// A topic of this cluster, and the topic that was opened from it.
pub(super) struct Pair {
    pub(super) name: String,
    pub(super) topic_id: Vec<u8>,
    /// The opened topic, as the source of the future mirror.
    pub(super) source: SourceTopic,
    pub(super) opened_ms: i64,
    /// Those that the opened topic had when it opened, by index.
    pub(super) partitions: BTreeMap<i32, PartitionState>,
    /// The topic is the mirror of the opened one already.
    pub(super) is_reversed: bool,
}

/// Returns the pairs that `given` chooses. Fails if an argument chooses none.
pub(super) async fn find(
    cluster: &Cluster,
    source: &Source,
    status: &LinksStatus,
    given: &[String],
) -> Result<Vec<Pair>, Failure> {
    let metadata = cluster.metadata(Topics::All).await?;
    let own_id = metadata.cluster_id.clone().unwrap_or_default();
    if own_id == source.id {
        let problem = Problem::error(Code::SafetyCheck, "the source is this cluster").fix(
            "name the former source with --bootstrap-server, and the cluster with the opened topics with --source",
        );
        return Err(Failure::new(problem, Exit::Refused));
    }
    let link = link_to(source, &status.links)?;
    let report =
        chronik_operations::links::report(&source.cluster, To::Any, LinkQuery::default()).await.map_err(at_source)?;
    let states: BTreeMap<&str, &TopicState> =
        status.topics.iter().map(|status| (&*status.topic.name, &status.topic)).collect();
    let (mut pairs, mut newer) = (BTreeMap::new(), Vec::new());
    for opened in report.into_iter().flat_map(|report| report.topics) {
        let is_ours = is_open(&opened) && opened.source.cluster_id == own_id;
        let Some(topic) = metadata.topics.get(&opened.source.name).filter(|_| is_ours) else { continue };
        let follower = states.get(&*topic.name).filter(|state| state.source.topic_id == opened.topic_id);
        // After a way there and back, each topic was opened from the other. The one that opened last has the new records.
        if follower.is_some_and(|state| is_open(state) && state.since_ms >= opened.since_ms) {
            newer.push(topic.name.as_str());
            continue;
        }
        let (topic_id, is_reversed) = (topic.id.as_bytes().to_vec(), follower.is_some_and(|state| !is_open(state)));
        if is_reversed || topic_id == opened.source.topic_id {
            let (link, cluster_id) = (link.to_owned(), source.id.clone());
            let pair = Pair {
                name: topic.name.clone(),
                topic_id,
                source: SourceTopic { link, cluster_id, name: opened.name, topic_id: opened.topic_id, partitions: 0 },
                opened_ms: opened.since_ms,
                partitions: opened.partitions.into_iter().map(|partition| (partition.index, partition)).collect(),
                is_reversed,
            };
            pairs.insert(topic.name.clone(), pair);
        }
    }
    let chosen = Patterns::new(given).choose(pairs.keys().cloned(), |_| false);
    let Some(argument) = chosen.without_match.first() else {
        return Ok(chosen.names.iter().filter_map(|name| pairs.remove(name)).collect());
    };
    let newer = Patterns::new(&[(*argument).to_owned()]).choose(newer.into_iter().map(str::to_owned), |_| false).names;
    let what = format!("`{}` names no topic that can be reversed; nothing was changed", escaped(argument));
    if !newer.is_empty() {
        let newer: Vec<&str> = newer.iter().map(String::as_str).collect();
        let problem = Problem::error(Code::SafetyCheck, what)
            .why(format!(
                "this cluster has opened {} after the other cluster, and has the new records",
                listed("topic", &newer)
            ))
            .fix("run chronik-server link reverse against the other cluster");
        return Err(Failure::new(problem, Exit::Refused));
    }
    let problem = Problem::error(Code::NoTopic, what)
        .why(format!("cluster {} shows no opened mirror of such a topic of this cluster", escaped(&source.id)))
        .fix(
            "run chronik-server link promote or link failover there first, and link reverse against the former source",
        );
    Err(Failure::new(problem, Exit::NotFound))
}

fn is_open(topic: &TopicState) -> bool {
    is_opened(topic.phase())
}

/// Returns the name of the link that will copy from the source.
fn link_to<'a>(source: &Source, links: &'a [LinkStatus]) -> Result<&'a str, Failure> {
    let links: Vec<&LinkStatus> = links.iter().filter(|link| link.state != Cause::NotConfigured.name()).collect();
    let names: Vec<&str> = links.iter().map(|link| link.name.as_str()).collect();
    let link = *match (source.link.name.as_str(), &links[..]) {
        ("", []) => {
            let problem = Problem::error(Code::Missing, "this cluster has no link")
                .why("a reversed topic is copied by a link from the other cluster")
                .fix("add one to [cluster.datacenters.links] of every node, and restart the nodes");
            return Err(Failure::new(problem, Exit::NotFound));
        }
        ("", [only]) => only,
        ("", _) => {
            links.iter().find(|link| link.source_cluster_id == source.id).ok_or_else(|| several_links(&names))?
        }
        (name, _) => links.iter().find(|link| link.name == name).ok_or_else(|| no_link(name, &names))?,
    };
    if link.source_cluster_id.is_empty() || link.source_cluster_id == source.id {
        return Ok(&link.name);
    }
    let [name, reached, given] = [&link.name, &link.source_cluster_id, &source.id].map(|text| escaped(text));
    let problem =
        Problem::error(Code::SafetyCheck, format!("link `{name}` reaches cluster {reached}, not cluster {given}"))
            .why("it could not copy the reversed topics")
            .fix("correct --link or --source, or the bootstrap of the link");
    Err(Failure::new(problem, Exit::Refused))
}
