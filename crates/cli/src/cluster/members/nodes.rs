//! Shows the nodes of a report, as a table and as JSON.

use chronik_client::members::{Address, Addresses, MemberNode, MemberReport};
use serde_json::{Value as Json, json};

use crate::cluster::examine;
use crate::print::{self, Column};

pub(super) fn find(report: &MemberReport, id: i32) -> Option<&MemberNode> {
    report.nodes.iter().find(|node| node.id == id)
}

/// Returns `host:port`, with an IPv6 host in brackets.
pub(super) fn address_text(Address { host, port }: &Address) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

pub(super) fn table(report: &MemberReport) -> String {
    let mut columns = vec![Column::right("NODE")];
    columns.extend(["STATE", "STAGE", "METADATA"].map(Column::left));
    columns.extend(["LEADERS", "REPLICAS"].map(Column::right));
    columns.extend(["RACK", "KAFKA", "WAL", "RAFT"].map(Column::left));
    let row = |node: &MemberNode| {
        let Addresses { kafka, wal, raft } = &node.addresses;
        let role = if node.id == report.metadata_leader { "leader" } else { raft_role(node) };
        let mut row = vec![node.id.to_string()];
        row.extend([if node.is_up { "up" } else { "DOWN" }, stage(node), role].map(str::to_owned));
        row.extend([node.leaders.to_string(), node.replicas.to_string()]);
        row.push(node.rack.as_deref().unwrap_or("-").to_owned());
        row.extend([kafka, wal, raft].map(address_text));
        row
    };
    print::aligned(&columns, &report.nodes.iter().map(row).collect::<Vec<_>>())
}

/// Returns the document of `list-nodes`, to which the other commands add keys.
pub(super) fn json(report: &MemberReport) -> Json {
    let node = |node: &MemberNode| {
        json!({
            "id": node.id,
            "state": if node.is_up { "up" } else { "down" },
            "stage": stage(node),
            "raft_role": raft_role(node),
            "leaders": node.leaders,
            "replicas": node.replicas,
            "rack": node.rack,
            "kafka": address_text(&node.addresses.kafka),
            "wal": address_text(&node.addresses.wal),
            "raft": address_text(&node.addresses.raft),
        })
    };
    json!({
        "cluster_id": report.cluster_id,
        "metadata_leader": report.metadata_leader,
        "nodes": report.nodes.iter().map(node).collect::<Json>(),
        "rebalancing": report.is_rebalancing,
        "partitions_done": report.partitions_done,
        "partitions_left": report.partitions_left,
        "remaining_bytes": report.bytes_left,
        "throttle_bytes_per_second": report.throttle_bytes_per_second,
        "obstacles": report.obstacles,
    })
}

pub(super) fn stage(node: &MemberNode) -> &'static str {
    examine::stage(node).as_str()
}

fn raft_role(node: &MemberNode) -> &'static str {
    examine::raft_role(node).as_str()
}
