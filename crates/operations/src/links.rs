//! The status of the links of a cluster. Each node knows the partitions that it leads, and the metadata leader knows the
//! sources, so all nodes are asked.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use chronik_client::links::{
    self, Cause, LinkCommand, LinkQuery, LinkReply, LinkReport, LinkScope, LinkState, PartitionState, Phase,
    TopicState, Trouble,
};
use chronik_client::messages::{AlterPartitionReassignmentsRequest, DescribeClusterRequest};
use chronik_client::{Cluster, ErrorCode, To, Topics, Versions, message};
use chronik_units::text::escaped;
use futures_util::future::join_all;
use serde_json::{Value as Json, json};

use crate::{OperationError, check, if_served, refusal};

/// The wait for one node.
const WITHIN: Duration = Duration::from_secs(5);

/// All links and their topics, by name.
#[derive(Clone, Debug, Default)]
pub struct LinksStatus {
    pub links: Vec<LinkStatus>,
    pub topics: Vec<MirrorStatus>,
    /// The running nodes that have sent no report.
    pub silent_nodes: Vec<i32>,
}

/// One link, as all nodes see it.
#[derive(Clone, Debug)]
pub struct LinkStatus {
    pub name: String,
    pub bootstrap: Vec<String>,
    /// `UP`, `STARTING`, or the name of a [`Cause`].
    pub state: &'static str,
    pub trouble: Option<Trouble>,
    pub source_cluster_id: String,
    pub copied_bytes: u64,
    pub notes: Vec<String>,
    /// None from nodes of version 0.11.
    pub scope: Option<LinkScope>,
}

/// One topic of a link. The figures are `None` unless it is a mirror and all of its partitions have them.
#[derive(Clone, Debug)]
pub struct MirrorStatus {
    /// With the partitions of all nodes, by index.
    pub topic: TopicState,
    /// The name of the trouble's [`Cause`], or else of the [`Phase`].
    pub state: &'static str,
    /// The worst one of the topic, its partitions and its link.
    pub trouble: Option<Trouble>,
    /// The offsets that the source had in its last answers, and that the copy lacks.
    pub lag_records: Option<i64>,
    /// The copy has every record that the source had so long ago.
    pub behind_ms: Option<u64>,
    /// The longest time since an answer of the source.
    pub silence_ms: Option<u64>,
    pub missed_offsets: i64,
}

/// Asks every running node. Fails if none reports, or if one refuses the caller.
pub async fn gather(cluster: &Cluster) -> Result<LinksStatus, OperationError> {
    let nodes: Vec<i32> = cluster.metadata(Topics::None).await?.brokers.into_keys().collect();
    let cluster = cluster.with_total_timeout(WITHIN.min(cluster.time_left()));
    let answers = join_all(nodes.iter().map(|id| report(&cluster, To::Broker(*id), LinkQuery::default()))).await;
    let (mut reports, mut silent_nodes, mut failure) = (Vec::new(), Vec::new(), None);
    for (id, answer) in nodes.into_iter().zip(answers) {
        match answer {
            Ok(Some(report)) => reports.push(report),
            Err(error) if error.is_denied() => return Err(error),
            answer => {
                silent_nodes.push(id);
                failure = failure.or(answer.err());
            }
        }
    }
    if reports.is_empty() {
        return Err(failure.unwrap_or_else(|| without_links("read the state of the links")));
    }
    Ok(merge(reports, silent_nodes))
}

/// Returns one node's view of the links; `None` from a broker without links.
pub async fn report(cluster: &Cluster, to: To<'_>, query: LinkQuery) -> Result<Option<LinkReport>, OperationError> {
    let request = message!(DescribeClusterRequest { unknown_tagged_fields: links::to_fields(&query) });
    let Some(response) = if_served(cluster.ask(to, &request, Versions::new(0, 2), |_| 0).await)? else {
        return Ok(None);
    };
    check("read the state of the links", response.error_code, response.error_message.as_deref())?;
    Ok(links::from_fields(&response.unknown_tagged_fields))
}

/// Sends a command to the metadata leader, perhaps twice. Returns `None` from a broker without links.
pub async fn command(cluster: &Cluster, command: &LinkCommand) -> Result<Option<LinkReply>, OperationError> {
    let request = message!(AlterPartitionReassignmentsRequest { unknown_tagged_fields: links::to_fields(command) });
    let response = cluster.ask(To::Any, &request, Versions::new(0, 1), |response| response.error_code).await?;
    check("change the mirrors", response.error_code, response.error_message.as_deref())?;
    Ok(links::from_fields(&response.unknown_tagged_fields))
}

/// Returns the error for a broker that ignores the requests of links. `action` completes "cannot …".
pub fn without_links(action: &str) -> OperationError {
    let message = Some("This cluster has no links: they need Chronik 0.11 or later.");
    refusal(format!("cannot {action}"), ErrorCode::UnsupportedVersion.code(), message)
}

/// Joins the views of the nodes. Where their metadata differs, that of the metadata leader counts, or else the newest.
pub fn merge(mut reports: Vec<LinkReport>, silent_nodes: Vec<i32>) -> LinksStatus {
    reports.sort_by_key(|report| report.node_id);
    let mut link_views: BTreeMap<String, Vec<LinkState>> = BTreeMap::new();
    let mut topic_views: BTreeMap<(String, String), Vec<(bool, TopicState)>> = BTreeMap::new();
    for report in reports {
        let is_leader = report.links.iter().any(|link| link.has_round);
        for link in report.links {
            link_views.entry(link.name.clone()).or_default().push(link);
        }
        for topic in report.topics {
            topic_views.entry((topic.name.clone(), topic.source.link.clone())).or_default().push((is_leader, topic));
        }
    }
    let topics: Vec<TopicState> = topic_views.into_values().filter_map(merge_topic).collect();
    for topic in topics.iter().filter(|topic| is_mirror(topic.phase())) {
        link_views.entry(topic.source.link.clone()).or_default();
    }
    let links: Vec<LinkStatus> = link_views.into_iter().map(|(name, views)| merge_link(name, &views)).collect();
    let topics = topics.into_iter().map(|topic| judge(topic, &links)).collect();
    LinksStatus { links, topics, silent_nodes }
}

fn merge_link(name: String, views: &[LinkState]) -> LinkStatus {
    let leader = views.iter().find(|view| view.has_round);
    let trouble = match views {
        [] => {
            let detail = format!("no node has the link `{name}` in its configuration");
            Some(Trouble { cause: Cause::NotConfigured.into(), detail })
        }
        _ => leader.and_then(|view| view.trouble.clone()),
    };
    let without_trouble = if leader.is_some() { "UP" } else { "STARTING" };
    LinkStatus {
        name,
        bootstrap: leader.or(views.first()).map(|view| view.bootstrap.clone()).unwrap_or_default(),
        state: trouble.as_ref().map_or(without_trouble, |trouble| trouble.cause().name()),
        trouble,
        source_cluster_id: leader.map(|view| view.source_cluster_id.clone()).unwrap_or_default(),
        copied_bytes: views.iter().map(|view| view.copied_bytes).fold(0, u64::saturating_add),
        notes: leader.map(|view| view.notes.clone()).unwrap_or_default(),
        scope: leader.into_iter().chain(views).find_map(|view| view.scope.clone()),
    }
}

fn merge_topic(mut views: Vec<(bool, TopicState)>) -> Option<TopicState> {
    views.sort_by_key(|(is_leader, view)| (*is_leader, view.since_ms));
    let (_, mut topic) = views.pop()?;
    for (_, view) in views {
        if view.topic_id == topic.topic_id && is_mirror(view.phase()) == is_mirror(topic.phase()) {
            topic.partitions.extend(view.partitions);
            topic.trouble = topic.trouble.or(view.trouble);
            topic.successor = topic.successor.or(view.successor);
            if topic.obstacle.is_empty() && view.phase == topic.phase {
                topic.obstacle = view.obstacle;
            }
        }
    }
    // During an election two nodes may report a partition. The later leader has at least the offsets of the earlier one.
    topic.partitions.sort_by_key(|partition| (partition.index, std::cmp::Reverse(partition.high_watermark)));
    topic.partitions.dedup_by_key(|partition| partition.index);
    Some(topic)
}

fn judge(topic: TopicState, links: &[LinkStatus]) -> MirrorStatus {
    let phase = topic.phase();
    let of_link = links.iter().find(|link| link.name == topic.source.link).and_then(|link| link.trouble.as_ref());
    let of_link = of_link.filter(|trouble| match phase {
        Phase::Paused => matches!(trouble.cause(), Cause::NotConfigured | Cause::OtherCluster),
        phase => is_mirror(phase),
    });
    let partitions = if is_mirror(phase) { &topic.partitions[..] } else { &[] };
    let of_partitions = partitions.iter().filter_map(|partition| partition.trouble.as_ref());
    let trouble = topic.trouble.iter().chain(of_link).chain(of_partitions).min_by_key(|trouble| trouble.cause());
    let is_whole = !partitions.is_empty() && partitions.iter().map(|each| each.index).eq(0..topic.partition_count);
    let longest = |time: fn(&PartitionState) -> Option<u64>| {
        partitions.iter().try_fold(0, |longest, partition| Some(time(partition)?.max(longest))).filter(|_| is_whole)
    };
    let lag = partitions.iter().try_fold(0_i64, |sum, partition| {
        Some(sum.saturating_add(partition.source_end_offset?.saturating_sub(partition.high_watermark).max(0)))
    });
    let is_measured = !hides_lag(&topic, of_link);
    MirrorStatus {
        state: trouble.map_or(phase.name(), |trouble| trouble.cause().name()),
        trouble: trouble.cloned(),
        lag_records: lag.filter(|_| is_whole && is_measured),
        behind_ms: longest(|partition| partition.behind_ms).filter(|_| is_measured),
        silence_ms: longest(|partition| partition.silence_ms),
        missed_offsets: topic.partitions.iter().map(|partition| partition.missed_offsets).fold(0, i64::saturating_add),
        topic,
    }
}

/// Returns whether a trouble makes the lag of a mirror unknown: the source may have partitions that the mirror lacks, or its
/// offsets cannot be read or compared.
pub fn hides_lag(topic: &TopicState, of_link: Option<&Trouble>) -> bool {
    let mut of_partitions = topic.partitions.iter().filter_map(|partition| partition.trouble.as_ref());
    // The causes are ordered, the worst first. A partition that cannot store an answer still learns the source's end from it.
    topic.trouble.iter().chain(of_link).any(|trouble| trouble.cause() <= Cause::Refused)
        || of_partitions.any(|trouble| trouble.cause() <= Cause::Denied)
}

/// Returns whether a link writes the topics in this phase, or will when it is resumed.
pub fn is_mirror(phase: Phase) -> bool {
    matches!(phase, Phase::Copying | Phase::Paused | Phase::Promoting)
}

/// Returns whether the topics in this phase were mirrors, and take producers now.
pub fn is_opened(phase: Phase) -> bool {
    matches!(phase, Phase::Promoted | Phase::FailedOver)
}

impl LinksStatus {
    /// Returns whether a link has opened all of its mirrors, so that nothing depends on its source.
    pub fn is_retired(&self, link: &str) -> bool {
        let phases = self.topics.iter().filter(|each| each.topic.source.link == link).map(|each| each.topic.phase());
        let phases: Vec<Phase> = phases.collect();
        phases.iter().copied().any(is_opened) && !phases.into_iter().any(is_mirror)
    }

    /// Returns whether the trouble of a link needs an operator. A source may be switched off after the last promotion.
    pub fn is_problem(&self, link: &LinkStatus) -> bool {
        link.trouble
            .as_ref()
            .is_some_and(|trouble| trouble.cause() != Cause::Unreachable || !self.is_retired(&link.name))
    }

    /// Returns whether no link and no topic needs an operator.
    pub fn is_healthy(&self) -> bool {
        !self.links.iter().any(|link| self.is_problem(link)) && !self.topics.iter().any(MirrorStatus::is_problem)
    }

    /// Returns the names of all topics. Two links may select the same name.
    pub fn topic_names(&self) -> BTreeSet<&str> {
        self.topics.iter().map(|mirror| mirror.topic.name.as_str()).collect()
    }

    /// Returns the document of `link status` and of the HTTP API.
    pub fn to_json(&self) -> Json {
        json!({
            "links": self.links.iter().map(LinkStatus::to_json).collect::<Json>(),
            "topics": self.topics.iter().map(MirrorStatus::to_json).collect::<Json>(),
            "silent_nodes": self.silent_nodes,
        })
    }
}

impl LinkStatus {
    fn to_json(&self) -> Json {
        json!({
            "name": self.name,
            "bootstrap": self.bootstrap,
            "state": self.state,
            "detail": self.trouble.as_ref().map(|trouble| &trouble.detail),
            "source_cluster_id": unless_empty(&self.source_cluster_id),
            "copied_bytes": self.copied_bytes,
            "notes": self.notes,
        })
    }
}

impl MirrorStatus {
    /// Returns a sentence for each group that may skip or repeat records when it moves here.
    pub fn group_conflicts(&self) -> &[String] {
        self.topic.remarks.as_ref().map_or(&[], |remarks| &remarks.group_conflicts)
    }

    /// Returns whether the topic is still a mirror, and has [`group_conflicts`](Self::group_conflicts).
    pub fn has_group_conflicts(&self) -> bool {
        is_mirror(self.topic.phase()) && !self.group_conflicts().is_empty()
    }

    /// Returns whether the topic has a trouble other than [`Cause::Reversible`].
    pub fn is_problem(&self) -> bool {
        self.trouble.as_ref().is_some_and(|trouble| trouble.cause() != Cause::Reversible)
    }

    fn to_json(&self) -> Json {
        let seconds = |ms: u64| ms as f64 / 1000.0;
        json!({
            "name": self.topic.name,
            "link": self.topic.source.link,
            "source_topic": unless_empty(&self.topic.source.name),
            "state": self.state,
            "phase": self.topic.phase().name(),
            "detail": self.trouble.as_ref().map(|trouble| &trouble.detail),
            "fix": self.trouble.as_ref().map(|trouble| way_out(trouble.cause(), &self.topic.name)),
            "obstacle": unless_empty(&self.topic.obstacle),
            "partitions": self.topic.partition_count,
            "lag_records": self.lag_records,
            "lag_seconds": self.behind_ms.map(seconds),
            "silence_seconds": self.silence_ms.map(seconds),
            "missed_offsets": self.missed_offsets,
            "group_conflicts": self.group_conflicts(),
        })
    }
}

fn unless_empty(text: &str) -> Option<&str> {
    Some(text).filter(|text| !text.is_empty())
}

/// Returns what an operator can do about a trouble, without a full stop. `topic` is a name or a pattern.
pub fn way_out(cause: Cause, topic: &str) -> String {
    let is_plain = topic.chars().all(|letter| letter.is_ascii_alphanumeric() || "._-".contains(letter));
    // The name of a topic without a mirror comes from the source, and the operator may paste the command into a shell.
    let topic = if is_plain { topic.to_owned() } else { format!("'{}'", escaped(topic).replace('\'', "?")) };
    let run = |verb: &str| format!("`chronik-server link {verb} {topic}`");
    let (resume, resync, failover) = (run("resume"), run("resync"), run("failover"));
    match cause {
        Cause::Unknown => "a newer server has reported this state: use the chronik-server of that version".to_owned(),
        Cause::OtherCluster => format!(
            "correct `bootstrap` of the link and restart the nodes. If the source was rebuilt, {failover} keeps and opens \
             the copy, and {resync} replaces it by a copy of the new topic"
        ),
        Cause::Unsupported => "the source needs Kafka 2.4 or later, and this cluster needs chronik.version 9: \
                               `chronik-server cluster upgrade`"
            .to_owned(),
        Cause::SourceGone => format!(
            "the copy is kept. {failover} opens it, {resync} replaces it if the source has a new topic of that name, and \
             `chronik-server topic delete {topic}` removes it"
        ),
        Cause::Diverged => format!("{resync} drops the copy and copies the topic again; {failover} keeps and opens it"),
        Cause::Denied => {
            "correct the login in `client_config` of the link and restart the nodes, or grant the missing \
                          right at the source (a topic needs Describe, DescribeConfigs and Read); `chronik-server link \
                          check` lists what is missing"
                .to_owned()
        }
        Cause::Unreadable => format!(
            "repair the batch at the source, or delete the source's records up to and including that offset; then {resume} \
             accepts the gap"
        ),
        Cause::NotConfigured => {
            format!("add the link to the file of every node and restart them, or open the copy with {failover}")
        }
        Cause::Refused => {
            "remove the reason in this cluster, or add the topic to `exclude` of the link; the link tries \
                           again by itself"
                .to_owned()
        }
        Cause::NameTaken => {
            "set `prefix` of the link, add the topic to its `exclude`, or delete this cluster's topic of that name. \
             For `__schemas`, add `skip = [\"schemas\"]` instead: this cluster's registry gives the same IDs to other schemas"
                .to_owned()
        }
        Cause::Unreachable => format!(
            "check the source, the network and `bootstrap` of the link; the copy continues by itself. If the source is \
             lost, run {failover}"
        ),
        Cause::Stale => {
            format!(
                "`chronik-server link verify` finds any keys that the source has deleted. {resync} copies the topic again; \
                 {resume} accepts the copy as it is"
            )
        }
        Cause::Overtaken => format!(
            "{resume} accepts the gap, and {resync} copies the topic again; a longer retention at the source prevents it"
        ),
        Cause::Shortened => {
            format!("{resync} copies the topic again. If the records are not needed, delete them at the source")
        }
        Cause::OpenTransaction => {
            "commit or abort the transaction at the source; `chronik-server transaction list` finds \
                                   it there"
                .to_owned()
        }
        Cause::SourceClosed => format!(
            "{} completes the move, and shows what it waits for. To stay at the source, cancel a running promotion with \
             {resume}, and then open the source's topic by `topic set --unset chronik.read.only`, with the source's address",
            run("promote")
        ),
        Cause::Reversible => format!("{} makes this topic a mirror of the opened one", run("reverse")),
    }
}

#[cfg(test)]
mod tests {
    use chronik_client::links::SourceTopic;

    use super::*;

    fn trouble(cause: Cause) -> Option<Trouble> {
        Some(Trouble { cause: cause.into(), detail: cause.name().to_lowercase() })
    }

    fn link(has_round: bool, trouble: Option<Trouble>) -> Vec<LinkState> {
        vec![LinkState { name: "east".into(), copied_bytes: 10, has_round, trouble, ..LinkState::default() }]
    }

    fn partition(index: i32, high_watermark: i64, behind_ms: u64) -> PartitionState {
        let (source_end_offset, behind_ms) = (Some(100), Some(behind_ms));
        PartitionState {
            index,
            high_watermark,
            source_end_offset,
            behind_ms,
            silence_ms: Some(5),
            ..Default::default()
        }
    }

    fn topic(name: &str, phase: Phase, partitions: Vec<PartitionState>) -> TopicState {
        let source = SourceTopic { link: "east".into(), name: name.into(), ..SourceTopic::default() };
        let (name, phase) = (name.into(), phase.into());
        TopicState { name, topic_id: vec![1; 16], source, phase, partition_count: 2, partitions, ..Default::default() }
    }

    fn node(node_id: i32, links: Vec<LinkState>, topics: Vec<TopicState>) -> LinkReport {
        LinkReport { node_id, links, topics, ..LinkReport::default() }
    }

    fn states(status: &LinksStatus) -> Vec<&str> {
        status.topics.iter().map(|mirror| mirror.state).collect()
    }

    #[test]
    fn lags_add_up_and_a_partition_of_two_leaders_counts_once() {
        let first = topic("a", Phase::Copying, vec![partition(1, 70, 1500), partition(0, 10, 9000)]);
        let second = topic("a", Phase::Copying, vec![partition(0, 95, 200)]);
        let status =
            merge(vec![node(1, link(true, None), vec![first]), node(2, link(false, None), vec![second])], vec![]);
        assert_eq!((status.links[0].state, status.links[0].copied_bytes), ("UP", 20));
        let json = &status.to_json()["topics"][0];
        assert_eq!((&json["lag_records"], &json["lag_seconds"]), (&json!(35), &json!(1.5)));
        assert!(status.is_healthy());
    }

    #[test]
    fn a_partition_that_no_node_reports_makes_the_lag_unknown() {
        let mirror = topic("a", Phase::Copying, vec![partition(0, 100, 0)]);
        let status = merge(vec![node(1, link(true, None), vec![mirror])], vec![2]);
        let mirror = &status.topics[0];
        assert_eq!((mirror.lag_records, mirror.behind_ms, mirror.silence_ms), (None, None, None));
        assert_eq!(status.to_json()["silent_nodes"], json!([2]));
    }

    #[test]
    fn a_topic_that_does_not_follow_its_source_has_no_known_lag() {
        let figures = |of_topic, of_link| {
            let partitions = vec![partition(0, 100, 0), partition(1, 100, 0)];
            let mirror = TopicState { trouble: of_topic, ..topic("a", Phase::Copying, partitions) };
            let status = merge(vec![node(1, link(true, of_link), vec![mirror])], vec![]);
            (status.topics[0].lag_records, status.topics[0].behind_ms)
        };
        for cause in [Cause::Refused, Cause::Denied, Cause::SourceGone, Cause::Diverged] {
            assert_eq!(figures(trouble(cause), None), (None, None));
        }
        assert_eq!(figures(None, trouble(Cause::Denied)), (None, None));
        assert_eq!(figures(None, trouble(Cause::Unreachable)), (Some(0), Some(0)));
    }

    #[test]
    fn partitions_of_a_replaced_topic_are_left_out() {
        let old = TopicState { topic_id: vec![2; 16], ..topic("a", Phase::Copying, vec![partition(1, 100, 0)]) };
        let new = topic("a", Phase::Copying, vec![partition(0, 0, 0)]);
        let status = merge(vec![node(1, link(true, None), vec![new]), node(2, link(false, None), vec![old])], vec![]);
        assert_eq!((&status.topics[0].topic.topic_id, status.topics[0].lag_records), (&vec![1; 16], None));
    }

    #[test]
    fn a_mirror_whose_link_no_node_has_is_not_configured() {
        let topics = vec![topic("a", Phase::Copying, vec![]), topic("b", Phase::Promoted, vec![])];
        let status = merge(vec![node(1, vec![], topics)], vec![]);
        assert_eq!((status.links[0].state, states(&status)), ("NOT_CONFIGURED", vec!["NOT_CONFIGURED", "PROMOTED"]));
        assert!(!status.is_healthy());
    }

    #[test]
    fn the_trouble_of_a_link_shows_on_its_copying_topics_unless_they_have_a_worse_one() {
        let diverged = PartitionState { trouble: trouble(Cause::Diverged), ..partition(0, 1, 0) };
        let topics = vec![
            topic("a", Phase::Copying, vec![]),
            topic("b", Phase::Copying, vec![diverged]),
            topic("c", Phase::Paused, vec![]),
            topic("d", Phase::FailedOver, vec![]),
        ];
        let status = merge(vec![node(1, link(true, trouble(Cause::Unreachable)), topics)], vec![]);
        assert_eq!(states(&status), ["UNREACHABLE", "DIVERGED", "PAUSED", "FAILED_OVER"]);
        assert!(status.is_problem(&status.links[0]));
    }

    #[test]
    fn an_unreachable_link_whose_mirrors_are_all_opened_is_no_problem() {
        let is_healthy =
            |topics| merge(vec![node(1, link(true, trouble(Cause::Unreachable)), topics)], vec![]).is_healthy();
        assert!(is_healthy(vec![topic("a", Phase::Promoted, vec![]), topic("b", Phase::FailedOver, vec![])]));
        assert!(!is_healthy(vec![topic("a", Phase::Promoted, vec![]), topic("b", Phase::Paused, vec![])]));
        assert!(!is_healthy(vec![]));
    }

    #[test]
    fn a_name_from_the_source_is_quoted_in_a_command() {
        assert!(way_out(Cause::Reversible, "a'; b\n").starts_with("`chronik-server link reverse 'a?; b\\n'`"));
    }
}
