//! The status as a table.

use chronik_operations::status::directories::used_percent;
use chronik_state::health::{Affected, Health, NodeHealth, NodeState, RaftRole, Severity, Stage};
use chronik_state::metadata::CHRONIK_VERSION;

use super::advice::Advice;
use super::document::{kafka, own};
use super::examine::lags;
use super::gather::{Found, Own};
use super::{open_ports, sites, versions};
use crate::arguments::StatusOutput;
use crate::print::{Column, aligned, bytes, harmless};

/// Partitions that a table names, unless all are asked for.
const PARTITIONS_SHOWN: usize = 10;

/// The verdict, the nodes, what is not whole, and what to do.
pub(super) fn table(found: &Found, health: &Health, advice: &Advice, output: StatusOutput) -> String {
    let wide = output == StatusOutput::Wide;
    let mut text = headline(found, health);
    text.extend(
        found.backup().map(|status| format!("backup  {}\n", chronik_operations::status::backup::summary(status))),
    );
    text.push('\n');
    text.push_str(&nodes(found, health, wide));
    text.push_str(&sites::section(health));
    if let Some(level) = versions::finalized(found).filter(|_| wide) {
        text.push_str(&format!("{CHRONIK_VERSION} is finalized at {level}\n"));
    }
    if let Some(step) = versions::advice(found) {
        text.push_str(&format!(
            "\nUPGRADE\n · {}\n   -> {}\n",
            harmless(&step.state),
            harmless(&advice.complete(&step.next_step))
        ));
    }
    if !health.affected.is_empty() {
        text.push('\n');
        text.push_str(&partitions(health, wide));
    }
    let (problems, notes): (Vec<_>, Vec<_>) =
        health.problems.iter().partition(|problem| problem.severity > Severity::Note);
    for (heading, mark, listed) in [("PROBLEMS", '!', problems), ("NOTES", '·', notes)] {
        if !listed.is_empty() {
            text.push_str(&format!("\n{heading}\n"));
        }
        for problem in listed {
            text.push_str(&format!(" {mark} {}\n   -> {}\n", harmless(&problem.title), harmless(&problem.fix)));
        }
    }
    text + &open_ports::section(found)
}

fn headline(found: &Found, health: &Health) -> String {
    let nodes = health.nodes.len();
    let away = health.nodes.iter().filter(|node| node.state != NodeState::Up).count();
    let mut parts = vec![many(nodes, "node")];
    if away > 0 {
        parts[0].push_str(&format!(", {away} not up"));
    }
    parts.push(format!("{}, {}", many(health.counts.topics, "topic"), many(health.counts.partitions, "partition")));
    if health.counts.moving > 0 {
        parts[1].push_str(&format!(", {} moving", grouped(health.counts.moving as u64)));
    }
    parts.extend(health.unlinked_sites().map(|sites| format!("NO COPY of {}", harmless(&sites.join(", ")))));
    format!(
        "{}  cluster {}  {}\n",
        health.verdict.as_str(),
        harmless(found.cluster.cluster_id.as_str()),
        parts.join(" · ")
    )
}

fn many(count: usize, noun: &str) -> String {
    let s = if count == 1 { "" } else { "s" };
    format!("{} {noun}{s}", grouped(count as u64))
}

fn nodes(found: &Found, health: &Health, wide: bool) -> String {
    let mut columns = vec![
        Column::right("NODE"),
        Column::left("STATE"),
        Column::left("METADATA"),
        Column::right("LEADERS"),
        Column::right("REPLICAS"),
        Column::right("IN SYNC"),
        Column::right("LAG"),
        Column::right("LOG"),
        Column::right("DISK"),
    ];
    let shows_stage = health.nodes.iter().any(|node| node.stage != Stage::Member);
    columns.extend(shows_stage.then(|| Column::left("STAGE")));
    if wide {
        columns.extend([
            Column::right("PREFERRED"),
            Column::right("METADATA LAG"),
            Column::left("RACK"),
            Column::right("MEMORY"),
            Column::left("KAFKA"),
            Column::left("VERSION"),
        ]);
    }
    let lags = lags(found);
    let row = |node: &NodeHealth| {
        let own = own(found, node.id);
        let member = found.quorum.as_ref().and_then(|quorum| quorum.members.get(&node.id));
        let state = match node.state {
            NodeState::Up => "up".to_owned(),
            other => other.as_str().to_uppercase(),
        };
        let follower = found.quorum.as_ref().and_then(|quorum| quorum.follower.as_ref());
        let role = match (node.raft_role, member) {
            _ if follower.is_some_and(|follower| follower.id == node.id) => "follower",
            _ if health.metadata_leader == Some(node.id) => "leader",
            (Some(RaftRole::Absent), _) | (None, None) => "-",
            (Some(role), _) => role.as_str(),
            (None, Some(member)) if member.votes => "voter",
            (None, Some(_)) => "observer",
        };
        let mut row = vec![
            node.id.to_string(),
            state,
            role.to_owned(),
            grouped(node.leaders as u64),
            grouped(node.replicas as u64),
            grouped(node.in_sync as u64),
            lags.get(&node.id).map_or_else(unknown, |lag| grouped(*lag)),
            own.map_or_else(unknown, |own| bytes(own.log_bytes)),
            own.and_then(disk).unwrap_or_else(unknown),
        ];
        row.extend(shows_stage.then(|| node.stage.as_str().to_owned()));
        if wide {
            let broker = found.cluster.brokers.iter().find(|broker| broker.broker_id == node.id);
            let rack = broker.and_then(|broker| broker.rack.as_ref()).map_or("-", |rack| rack.as_str());
            row.extend([
                grouped(node.preferred as u64),
                member.map_or_else(unknown, |member| grouped(u64::try_from(member.lag_entries).unwrap_or(0))),
                rack.to_owned(),
                own.and_then(memory).unwrap_or_else(unknown),
                kafka(found, node.id).unwrap_or_else(unknown),
                own.and_then(|own| own.version.as_ref()).map_or_else(unknown, |version| version.program.clone()),
            ]);
        }
        row
    };
    aligned(&columns, &health.nodes.iter().map(row).collect::<Vec<_>>())
}

fn partitions(health: &Health, wide: bool) -> String {
    let columns = [
        Column::left("TOPIC"),
        Column::right("PARTITION"),
        Column::left("CONDITION"),
        Column::right("LEADER"),
        Column::left("REPLICAS"),
        Column::left("IN SYNC"),
        Column::right("MIN"),
    ];
    // The worst first.
    let mut affected: Vec<&Affected> = health.affected.iter().collect();
    // What users made comes first: the topics of groups have many partitions.
    affected.sort_by_key(|affected| (std::cmp::Reverse(affected.condition), affected.topic.starts_with("__")));
    let shown = if wide { affected.len() } else { PARTITIONS_SHOWN };
    let row = |affected: &&Affected| {
        vec![
            affected.topic.clone(),
            affected.partition.to_string(),
            affected.condition.as_str().replace('_', " "),
            affected.leader.map_or_else(|| "-".to_owned(), |leader| leader.to_string()),
            listed(&affected.replicas),
            listed(&affected.in_sync),
            affected.min_in_sync.map_or_else(unknown, |minimum| minimum.to_string()),
        ]
    };
    let mut text = aligned(&columns, &affected.iter().take(shown).map(row).collect::<Vec<_>>());
    if affected.len() > shown {
        text.push_str(&format!("… and {} more: -o wide\n", grouped((affected.len() - shown) as u64)));
    }
    text
}

fn disk(own: &Own) -> Option<String> {
    let (total, free) = (own.disk_total_bytes?, own.disk_free_bytes?);
    let fullest = own.fullest_disk.as_ref().and_then(|disk| used_percent(disk.total_bytes, disk.free_bytes));
    let fullest = fullest.map(|percent| format!(", fullest {percent} %")).unwrap_or_default();
    Some(format!("{} % of {}{fullest}", used_percent(total, free)?, bytes(total)))
}

fn memory(own: &Own) -> Option<String> {
    Some(format!("{} of {}", bytes(own.memory_used_bytes?), bytes(own.memory_budget_bytes?)))
}

fn listed(ids: &[i32]) -> String {
    if ids.is_empty() { "-".to_owned() } else { ids.iter().map(ToString::to_string).collect::<Vec<_>>().join(",") }
}

fn unknown() -> String {
    "?".to_owned()
}

/// Digits in threes.
fn grouped(number: u64) -> String {
    let digits = number.to_string();
    let first = digits.len() % 3;
    let (head, tail) = digits.split_at(first);
    let groups = tail.as_bytes().chunks(3).map(|group| String::from_utf8_lossy(group).into_owned());
    let groups: Vec<String> = (!head.is_empty()).then(|| head.to_owned()).into_iter().chain(groups).collect();
    groups.join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_others_say_moves_no_cursor() {
        let table = aligned(&[Column::left("TOPIC")], &[vec!["a\u{1b}[2Jb\nc".to_owned()]]);
        assert_eq!(table, "TOPIC\na\u{fffd}[2Jb\u{fffd}c\n");
    }

    #[test]
    fn numbers_and_sizes_are_read_at_a_glance() {
        assert_eq!([0, 12, 123, 1_842, 1_234_567].map(grouped), ["0", "12", "123", "1 842", "1 234 567"]);
        assert_eq!([0, 1023, 1536, 61 << 30, 2 << 40].map(bytes), ["0 B", "1023 B", "1.5 KiB", "61 GiB", "2.0 TiB"]);
    }
}
