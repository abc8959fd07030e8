//! The problems of links and mirrors.

use std::collections::BTreeMap;

use chronik_client::links::{self, Cause, LinkQuery, LinkReport, LinkState, Trouble};
use chronik_client::message;
use chronik_client::messages::DescribeClusterRequest;
use chronik_state::health::{Health, Problem, Severity, Verdict};

use super::speaker::Speaker;
use crate::links::{LinkStatus, LinksStatus, MirrorStatus, way_out};

const EXAMPLES_MAX: usize = 5;

/// Returns none for a broker without links.
pub(super) async fn ask(speaker: &mut Speaker) -> Result<Option<LinkReport>, chronik_client::ClusterError> {
    let request = message!(DescribeClusterRequest { unknown_tagged_fields: links::to_fields(&LinkQuery::default()) });
    let response = speaker.ask(2, &request).await?;
    Ok(links::from_fields(&response.unknown_tagged_fields).filter(|_| response.error_code == 0))
}

/// Adds the problems that the report of a single node shows.
pub fn add_own_troubles(health: &mut Health, mut report: LinkReport) {
    // Other nodes may have a link that this one lacks. The partitions that it leads report the lack themselves.
    for name in report.topics.iter().map(|topic| &topic.source.link) {
        if report.links.iter().all(|link| link.name != *name) {
            report.links.push(LinkState { name: name.clone(), ..LinkState::default() });
        }
    }
    add_troubles(health, &crate::links::merge(vec![report], Vec::new()));
}

/// Adds one problem for each link in trouble, and one for the topics of a link that have the same state.
pub(super) fn add_troubles(health: &mut Health, status: &LinksStatus) {
    let of_links =
        status.links.iter().flat_map(|link| link_trouble(status, link).into_iter().chain(omissions(status, link)));
    for problem in of_links.chain(topic_troubles(status)) {
        if problem.severity == Severity::Degraded {
            health.verdict = health.verdict.max(Verdict::Degraded);
        }
        let after_worse = health.problems.iter().take_while(|other| other.severity >= problem.severity).count();
        health.problems.insert(after_worse, problem);
    }
}

fn link_trouble(status: &LinksStatus, link: &LinkStatus) -> Option<Problem> {
    let trouble = link.trouble.as_ref()?;
    let (severity, fix) = if status.is_problem(link) {
        (Severity::Degraded, way_out(trouble.cause(), "TOPIC"))
    } else {
        (Severity::Note, "all of its mirrors are opened: remove the link from the file of every node".to_owned())
    };
    Some(Problem {
        severity,
        code: "LINK_TROUBLE",
        title: format!("link {} is {}: {}", link.name, trouble.cause().name(), trouble.detail),
        fix,
        count: 1,
        examples: vec![link.name.clone()],
    })
}

fn omissions(status: &LinksStatus, link: &LinkStatus) -> Option<Problem> {
    let mirrors =
        status.topics.iter().filter(|mirror| mirror.topic.source.link == link.name && mirror.has_group_conflicts());
    let conflicts = mirrors.map(|mirror| format!("topic {}: {}", mirror.topic.name, mirror.group_conflicts()[0]));
    let notes: Vec<String> = link.notes.iter().cloned().chain(conflicts).collect();
    Some(Problem {
        severity: if status.is_retired(&link.name) { Severity::Note } else { Severity::Degraded },
        code: "LINK_INCOMPLETE",
        title: format!("link {} does not copy everything: {}", link.name, notes.first()?),
        fix: "`chronik-server link status` lists all omissions".to_owned(),
        count: notes.len(),
        examples: notes.iter().take(EXAMPLES_MAX).cloned().collect(),
    })
}

/// Leaves out the topics that only share the trouble of their link.
fn topic_troubles(status: &LinksStatus) -> Vec<Problem> {
    let mut alike: BTreeMap<(Cause, &str), (&Trouble, Vec<&str>)> = BTreeMap::new();
    for MirrorStatus { topic, trouble, .. } in &status.topics {
        let Some(trouble) = trouble else { continue };
        let link = status.links.iter().find(|link| link.name == topic.source.link);
        if link.and_then(|link| link.trouble.as_ref()).is_none_or(|shared| shared.cause != trouble.cause) {
            alike.entry((trouble.cause(), &topic.source.link)).or_insert((trouble, Vec::new())).1.push(&topic.name);
        }
    }
    alike.into_iter().map(|((_, link), (trouble, topics))| topic_trouble(link, trouble, &topics)).collect()
}

/// `trouble` is that of the first topic.
fn topic_trouble(link: &str, trouble: &Trouble, topics: &[&str]) -> Problem {
    let (cause, detail) = (trouble.cause(), &trouble.detail);
    let examples: Vec<String> = topics.iter().take(EXAMPLES_MAX).map(|&name| name.to_owned()).collect();
    let (title, fix) = match topics {
        [topic] => (format!("topic {topic} of link {link} is {}: {detail}", cause.name()), way_out(cause, topic)),
        _ => {
            let (count, more) = (topics.len(), if topics.len() > EXAMPLES_MAX { ", …" } else { "" });
            let (state, names) = (cause.name(), examples.join(", "));
            let title = format!("{count} topics of link {link} are {state} ({names}{more}). The first: {detail}");
            (title, way_out(cause, "TOPIC"))
        }
    };
    let severity = if cause == Cause::Reversible { Severity::Note } else { Severity::Degraded };
    Problem { severity, code: "MIRROR_TROUBLE", title, fix, count: topics.len(), examples }
}

#[cfg(test)]
mod tests {
    use chronik_client::links::{Phase, SourceTopic, TopicState};
    use chronik_state::health::{Examination, NodeFacts, NodeState};

    use super::*;

    fn trouble(cause: Cause) -> Trouble {
        Trouble { cause: cause.into(), detail: "the reason".to_owned() }
    }

    fn examined(of_link: Option<Cause>, of_topics: &[(&str, Option<Cause>)]) -> Health {
        let link =
            LinkState { name: "east".into(), has_round: true, trouble: of_link.map(trouble), ..LinkState::default() };
        let topics = of_topics.iter().map(|&(name, cause)| TopicState {
            name: name.into(),
            source: SourceTopic { link: "east".into(), ..SourceTopic::default() },
            phase: Phase::Copying.into(),
            trouble: cause.map(trouble),
            ..TopicState::default()
        });
        let report = LinkReport { node_id: 1, links: vec![link], topics: topics.collect(), ..LinkReport::default() };
        let mut health = Examination::new(Some(1), vec![NodeFacts::new(1, NodeState::Up)]).finish();
        add_troubles(&mut health, &crate::links::merge(vec![report], Vec::new()));
        health
    }

    fn lines(health: &Health) -> Vec<(&str, usize)> {
        health.problems.iter().map(|problem| (problem.code, problem.count)).collect()
    }

    #[test]
    fn topics_with_the_same_state_share_a_line() {
        let (diverged, stale) = (Some(Cause::Diverged), Some(Cause::Stale));
        let health = examined(None, &[("a", diverged), ("b", stale), ("c", diverged), ("d", None)]);
        assert_eq!(lines(&health), [("MIRROR_TROUBLE", 2), ("MIRROR_TROUBLE", 1)]);
        assert_eq!(health.verdict, Verdict::Degraded);
        assert_eq!(health.problems[1].title, "topic b of link east is STALE: the reason");
        assert_eq!(health.problems[1].fix, way_out(Cause::Stale, "b"));
    }

    #[test]
    fn the_trouble_of_a_link_is_not_repeated_for_its_topics() {
        let unreachable = Some(Cause::Unreachable);
        let health = examined(unreachable, &[("a", unreachable), ("b", Some(Cause::Diverged))]);
        assert_eq!(lines(&health), [("LINK_TROUBLE", 1), ("MIRROR_TROUBLE", 1)]);
    }

    #[test]
    fn a_reversible_topic_leaves_the_cluster_healthy() {
        let health = examined(None, &[("a", Some(Cause::Reversible))]);
        assert_eq!((health.verdict, lines(&health)), (Verdict::Healthy, vec![("MIRROR_TROUBLE", 1)]));
    }
}
