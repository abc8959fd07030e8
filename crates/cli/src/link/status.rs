//! `link status`.

use std::collections::BTreeMap;

use chronik_client::Cluster;
use chronik_client::links::{Cause, Phase, Trouble};
use chronik_operations::links::{LinkStatus, LinksStatus, MirrorStatus, gather, is_mirror, way_out};

use super::arguments::StatusArguments;
use super::loss;
use super::selection::narrow;
use crate::arguments::Output;
use crate::connection::Failure;
use crate::exit::Exit;
use crate::print::{self, Column};
use crate::text::{escaped, listed};

pub(super) async fn run(arguments: &StatusArguments, cluster: &Cluster) -> Result<Exit, Failure> {
    let whole = gather(cluster).await?;
    // Whether a source is still needed depends on all topics of its link.
    let needed = whole.links.iter().filter(|link| whole.is_problem(link));
    let mut troubled: Vec<String> = needed.map(|link| link.name.clone()).collect();
    let mut status = narrow(whole, &arguments.topics, arguments.link.as_deref(), |_| true)?;
    if !arguments.topics.is_empty() {
        status.links.retain(|link| status.topics.iter().any(|mirror| mirror.topic.source.link == link.name));
    }
    troubled.retain(|name| status.links.iter().any(|link| link.name == *name));
    match arguments.output.output {
        Output::Table => print::out(&text(&status, &troubled)),
        output => print::document(&status.to_json(), output),
    }
    let is_healthy = troubled.is_empty() && !status.topics.iter().any(MirrorStatus::is_problem) && is_complete(&status);
    Ok(if is_healthy { Exit::Done } else { Exit::Unhealthy })
}

/// Returns whether each link has read its source and has left out no right or offset, and each running copy has heard from the source.
fn is_complete(status: &LinksStatus) -> bool {
    status.links.iter().all(|link| status.is_retired(&link.name) || (link.state != "STARTING" && link.notes.is_empty()))
        && !status.topics.iter().any(|mirror| is_unexamined(mirror) || mirror.has_group_conflicts())
        && !status.topics.iter().any(|mirror| has_unread_groups(status, mirror))
}

/// Each round for groups leaves remarks on its mirrors, if only empty ones.
fn has_unread_groups(status: &LinksStatus, mirror: &MirrorStatus) -> bool {
    let link = status.links.iter().find(|link| link.name == mirror.topic.source.link);
    link.and_then(|link| link.scope.as_ref()).is_some_and(|scope| scope.has_groups)
        && mirror.topic.phase() == Phase::Copying
        && mirror.trouble.is_none()
        && mirror.topic.remarks.is_none()
}

fn is_unexamined(mirror: &MirrorStatus) -> bool {
    matches!(mirror.topic.phase(), Phase::Copying | Phase::Promoting)
        && mirror.trouble.is_none()
        && mirror.lag_records.is_none()
}

fn text(status: &LinksStatus, troubled: &[String]) -> String {
    let mut parts = Vec::new();
    if !status.links.is_empty() {
        parts.push(links_table(&status.links));
    }
    if !status.topics.is_empty() {
        parts.push(topics_table(&status.topics));
    }
    if parts.is_empty() {
        parts.push(
            "This cluster has no links. [cluster.datacenters.links.NAME] in the nodes' files adds one.\n".to_owned(),
        );
    }
    parts.extend(status.links.iter().map(|link| link_findings(status, link, troubled.contains(&link.name))));
    parts.extend(status.topics.iter().map(|mirror| topic_findings(status, mirror)));
    let silent = status.silent_nodes.iter();
    parts.push(
        silent.map(|id| format!("Node {id} has sent no report: the lag of its partitions is unknown.\n")).collect(),
    );
    parts.retain(|part| !part.is_empty());
    parts.join("\n")
}

fn links_table(links: &[LinkStatus]) -> String {
    let mut columns = Vec::from(["LINK", "STATE", "SOURCE CLUSTER", "BOOTSTRAP"].map(Column::left));
    columns.push(Column::right("COPIED"));
    let row = |link: &LinkStatus| {
        let (source, bootstrap) = (cell(&link.source_cluster_id), cell(&link.bootstrap.join(",")));
        vec![cell(&link.name), link.state.to_owned(), source, bootstrap, print::bytes(link.copied_bytes)]
    };
    print::aligned(&columns, &links.iter().map(row).collect::<Vec<_>>())
}

fn topics_table(topics: &[MirrorStatus]) -> String {
    let mut columns = Vec::from(["TOPIC", "LINK", "STATE"].map(Column::left));
    columns.extend(["PARTITIONS", "LAG", "BEHIND", "LAST ANSWER"].map(Column::right));
    let row = |mirror: &MirrorStatus| {
        let (topic, phase) = (&mirror.topic, mirror.topic.phase());
        let state = match phase {
            Phase::Paused | Phase::Promoting if mirror.trouble.is_some() => {
                format!("{} ({})", mirror.state, phase.name())
            }
            _ => mirror.state.to_owned(),
        };
        let partitions = if phase == Phase::NotCopied { cell("") } else { topic.partition_count.to_string() };
        let figures = [
            mirror.lag_records.map(|lag| lag.to_string()),
            mirror.behind_ms.map(loss::time),
            mirror.silence_ms.map(loss::time),
        ];
        let mut row = vec![cell(&topic.name), cell(&topic.source.link), state, partitions];
        row.extend(figures.map(|figure| figure.unwrap_or_else(|| cell(if is_mirror(phase) { "unknown" } else { "" }))));
        row
    };
    print::aligned(&columns, &topics.iter().map(row).collect::<Vec<_>>())
}

fn cell(text: &str) -> String {
    if text.is_empty() { "-".to_owned() } else { escaped(text) }
}

fn link_findings(status: &LinksStatus, link: &LinkStatus, is_troubled: bool) -> String {
    let mut lines = Vec::new();
    if let Some(trouble) = &link.trouble {
        lines.push(format!("{}: {}", link.state, escaped(&trouble.detail)));
        lines.push(match is_troubled {
            true => format!("fix: {}", way_out(trouble.cause(), "TOPIC")),
            false => "all of its mirrors are open, so the link can be removed from the nodes' files".to_owned(),
        });
    }
    lines.extend((link.state == "STARTING").then(|| "the metadata leader has not read the source yet".to_owned()));
    lines.extend(link.notes.iter().map(|note| format!("note: {}", escaped(note))));
    let of_link = status.topics.iter().filter(|mirror| mirror.topic.source.link == link.name);
    let mirrors: Vec<&MirrorStatus> = of_link.filter(|mirror| is_mirror(mirror.topic.phase())).collect();
    if !mirrors.is_empty() {
        lines.push(format!("a failover now loses {}", loss::of(&mirrors)));
    }
    let mut blocked: BTreeMap<Cause, Vec<&str>> = BTreeMap::new();
    for mirror in &mirrors {
        if let Some(trouble) = &mirror.trouble {
            blocked.entry(trouble.cause()).or_default().push(&mirror.topic.name);
        }
    }
    let blocks = |(cause, names): (&Cause, &Vec<&str>)| {
        format!("{} blocks a promotion of {}", cause.name(), listed("topic", names))
    };
    lines.extend(
        blocked.iter().filter(|(cause, _)| !matches!(cause, Cause::Reversible | Cause::SourceClosed)).map(blocks),
    );
    section("Link", &link.name, &lines)
}

fn topic_findings(status: &LinksStatus, mirror: &MirrorStatus) -> String {
    let topic = &mirror.topic;
    let link = status.links.iter().find(|link| link.name == topic.source.link);
    let of_link = link.and_then(|link| link.trouble.as_ref());
    // The worst trouble may hide one that also blocks a promotion. Each cause is shown once, with its first detail.
    let mut troubles: BTreeMap<Cause, &Trouble> = BTreeMap::new();
    let of_partitions = topic.partitions.iter().filter_map(|partition| partition.trouble.as_ref());
    for trouble in topic.trouble.iter().chain(of_partitions) {
        if of_link.is_none_or(|of_link| of_link.cause != trouble.cause) {
            troubles.entry(trouble.cause()).or_insert(trouble);
        }
    }
    let mut lines = Vec::new();
    for (cause, trouble) in troubles {
        lines.push(format!("{}: {}", cause.name(), escaped(&trouble.detail)));
        lines.push(format!("fix: {}", way_out(cause, &topic.name)));
    }
    if is_unexamined(mirror) {
        lines.push("the lag is unknown: a partition has no leader here that has heard from the source".to_owned());
    }
    if has_unread_groups(status, mirror) {
        lines.push("the offsets of its groups have not been copied yet; the next round copies them".to_owned());
    }
    if let Some(remarks) = &topic.remarks {
        let when = if is_mirror(topic.phase()) { "" } else { " at the opening" };
        for (kind, texts) in
            [("conflict", &remarks.group_conflicts), ("warning", &remarks.omissions), ("note", &remarks.notes)]
        {
            lines.extend(texts.iter().map(|text| format!("{kind}{when}: {}", escaped(text))));
        }
    }
    if !topic.obstacle.is_empty() {
        lines.push(format!("the promotion waits: {}", escaped(&topic.obstacle)));
    }
    section("Topic", &topic.name, &lines)
}

fn section(kind: &str, name: &str, lines: &[String]) -> String {
    match lines {
        [] => String::new(),
        _ => format!("{kind} `{}`\n  {}\n", escaped(name), lines.join("\n  ")),
    }
}

#[cfg(test)]
mod tests {
    use chronik_client::links::{LinkReport, LinkScope, LinkState, PartitionState, Remarks, SourceTopic, TopicState};
    use chronik_operations::links::merge;

    use super::*;

    #[test]
    fn a_link_that_has_not_seen_or_copied_everything_is_not_well() {
        let is_well = |has_round, notes: &[&str], source_end_offset| {
            let notes = notes.iter().map(|&note| note.to_owned()).collect();
            let links = vec![LinkState { has_round, notes, ..LinkState::default() }];
            let partitions = vec![PartitionState { source_end_offset, ..PartitionState::default() }];
            let topic =
                TopicState { phase: Phase::Copying.into(), partition_count: 1, partitions, ..TopicState::default() };
            is_complete(&merge(vec![LinkReport { links, topics: vec![topic], ..LinkReport::default() }], vec![]))
        };
        assert!(is_well(true, &[], Some(7)));
        assert!(!is_well(false, &[], Some(7)) && !is_well(true, &["no quotas"], Some(7)) && !is_well(true, &[], None));
    }

    #[test]
    fn a_mirror_is_not_well_before_its_groups_were_read() {
        let is_well = |has_groups, remarks| {
            let scope = Some(LinkScope { has_groups, ..LinkScope::default() });
            let links = vec![LinkState { has_round: true, scope, ..LinkState::default() }];
            let partitions = vec![PartitionState { source_end_offset: Some(7), ..PartitionState::default() }];
            let phase = Phase::Copying.into();
            let topic = TopicState { phase, partition_count: 1, partitions, remarks, ..TopicState::default() };
            is_complete(&merge(vec![LinkReport { links, topics: vec![topic], ..LinkReport::default() }], vec![]))
        };
        assert!(!is_well(true, None));
        assert!(is_well(true, Some(Remarks::default())) && is_well(false, None));
    }

    #[test]
    fn a_trouble_behind_that_of_the_link_is_shown_with_its_way_out_and_escaped() {
        let trouble = |cause: Cause, detail: &str| Some(Trouble { cause: cause.into(), detail: detail.into() });
        let link = LinkState {
            name: "east".into(),
            has_round: true,
            trouble: trouble(Cause::Unreachable, "no answer\u{1b}[2J"),
            ..LinkState::default()
        };
        let topic = TopicState {
            name: "orders".into(),
            source: SourceTopic { link: "east".into(), ..SourceTopic::default() },
            phase: Phase::Promoting.into(),
            partition_count: 1,
            partitions: vec![PartitionState {
                trouble: trouble(Cause::Overtaken, "a gap"),
                ..PartitionState::default()
            }],
            obstacle: "partition 0 is incomplete".into(),
            ..TopicState::default()
        };
        let report = LinkReport { links: vec![link], topics: vec![topic], ..LinkReport::default() };
        let text = text(&merge(vec![report], vec![3]), &["east".to_owned()]);
        for part in [
            "UNREACHABLE (PROMOTING)",
            "UNREACHABLE: no answer\\u{1b}[2J",
            "a failover now loses an unknown number of records",
            "UNREACHABLE blocks a promotion of topic `orders`",
            "OVERTAKEN: a gap\n  fix: `chronik-server link resume orders`",
            "the promotion waits: partition 0 is incomplete",
            "Node 3 has sent no report",
        ] {
            assert!(text.contains(part), "{part} is not in:\n{text}");
        }
    }
}
