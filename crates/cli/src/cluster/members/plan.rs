//! Shows the result of a dry run.

use chronik_client::members::{Action, MemberCommand, MemberMove, MemberReport};
use serde_json::{Value as Json, json};

use super::progress::time_text;
use crate::print::{self, Column};
use crate::text::{counted, escaped};

pub(super) fn table(command: &MemberCommand, report: &MemberReport) -> String {
    let mut text = if report.moves.is_empty() { String::new() } else { moves(report) + "\n" };
    let id = command.node_id;
    text += &match command.action() {
        Action::AddNode => format!("node {id} can be added; its share is planned when it has joined\n"),
        Action::ReplaceNode => format!("node {id} can be replaced; it would copy its replicas from their leaders\n"),
        Action::CancelRebalance if report.is_rebalancing => "the rebalance would be cancelled\n".to_owned(),
        _ if report.partitions_left == 0 => "no partition would move\n".to_owned(),
        _ => format!(
            "{} would move, {} to copy, about {} at {}/s per sending node\n",
            counted(report.partitions_left as usize, "partition"),
            print::bytes(report.bytes_left),
            time_text(report.estimate_ms.div_ceil(1000)),
            print::bytes(report.throttle_bytes_per_second),
        ),
    };
    text.extend(report.obstacles.iter().map(|obstacle| format!("would wait: {}\n", escaped(obstacle))));
    text + "dry run: nothing was changed\n"
}

fn moves(report: &MemberReport) -> String {
    let mut columns = vec![Column::left("TOPIC"), Column::right("PARTITION")];
    columns.extend([Column::left("FROM"), Column::left("TO"), Column::right("COPY")]);
    let ids = |ids: &[i32]| ids.iter().map(i32::to_string).collect::<Vec<_>>().join(",");
    let row = |MemberMove { topic, partition, from, to, copied_bytes }: &MemberMove| {
        vec![topic.clone(), partition.to_string(), ids(from), ids(to), print::bytes(*copied_bytes)]
    };
    print::aligned(&columns, &report.moves.iter().map(row).collect::<Vec<_>>())
}

pub(super) fn add_to(document: &mut Json, report: &MemberReport) {
    let entry = |planned: &MemberMove| {
        let MemberMove { topic, partition, from, to, copied_bytes } = planned;
        json!({ "topic": topic, "partition": partition, "from": from, "to": to, "copied_bytes": copied_bytes })
    };
    document["moves"] = report.moves.iter().map(entry).collect();
    document["estimate_ms"] = report.estimate_ms.into();
}
