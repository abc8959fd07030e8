//! The output of `cluster recover`, as text and as a document.

use chronik_node::PreparedRecovery;
use chronik_state::metadata::members::recover::{RecoveredPartition, SurvivingCopy, UnassignedLog};
use serde_json::{Value as Json, json};

use crate::print::{self, Column};
use crate::text::counted;

/// Returns the facts that the operator confirms.
pub(super) fn findings(recovery: &PreparedRecovery) -> String {
    let members = format!("Surviving nodes: {:?}. Lost nodes: {:?}.", nodes(recovery, true), nodes(recovery, false));
    let Some(decision) = &recovery.decision else {
        return format!("{members} An interrupted recovery of these directories has to be completed.\n");
    };
    let mut text = partition_table(&decision.partitions);
    if !decision.unassigned.is_empty() {
        text += "\nThese logs are of deleted topics or moved replicas. Their node deletes them at its next start:\n";
        text += &unassigned_table(&decision.unassigned);
    }
    let count = |wanted| decision.partitions.iter().filter(|partition| state(partition) == wanted).count();
    text += &format!(
        "\n{members} Node {} has the newest metadata.\n\
         {}: {} with a copy that was in sync, {} only with copies that were not, {} without a copy.\n\
         Records that the lost nodes accepted after their last contact with these nodes are lost in any case.\n",
        decision.source,
        counted(decision.partitions.len(), "partition"),
        count(IN_SYNC),
        count(NOT_IN_SYNC),
        count(NO_COPY),
    );
    let (before, after) = (decision.level_before, recovery.image.chronik_version());
    if before != after {
        text +=
            &format!("chronik.version rises from {before} to {after}: all nodes need this version of the program.\n");
    }
    text
}

pub(super) fn next_steps(recovery: &PreparedRecovery) -> String {
    format!(
        "\nRecovered. The new cluster id is {}.\n\
         1. Start nodes {:?} with these directories.\n\
         2. Start nodes {:?} with empty directories, or drop them: chronik-server cluster remove-node ID --no-wait\n   \
         Their [[peers]] must list the nodes of step 1, or they create another cluster.\n\
         3. Check the offsets of the consumer groups, and restart the clients (docs/operate/recover.md).\n",
        recovery.image.cluster_id().unwrap_or_default(),
        nodes(recovery, true),
        nodes(recovery, false),
    )
}

pub(super) fn json(recovery: &PreparedRecovery, is_written: bool) -> Json {
    let decision = recovery.decision.as_ref();
    let copy = |copy: &SurvivingCopy| {
        json!({
            "node_id": copy.node,
            "end_offset": copy.end.offset,
            "last_epoch": copy.end.last_epoch,
            "was_in_sync": copy.was_in_sync,
        })
    };
    let partitions = decision.iter().flat_map(|decision| &decision.partitions).map(|partition| {
        json!({
            "topic": *partition.topic,
            "partition": partition.log.partition,
            "state": state(partition),
            "leader": partition.leader,
            "copies": partition.copies.iter().map(copy).collect::<Json>(),
        })
    });
    let unassigned = decision.iter().flat_map(|decision| &decision.unassigned).map(|log| {
        json!({
            "topic": log.topic.as_deref(),
            "partition": log.log.partition,
            "node_id": log.node,
            "end_offset": log.end.offset,
            "path": path(log),
        })
    });
    json!({
        "is_dry_run": !is_written,
        "was_interrupted": decision.is_none(),
        "cluster_id": recovery.image.cluster_id().filter(|_| is_written),
        "chronik_version": recovery.image.chronik_version(),
        "surviving_nodes": nodes(recovery, true),
        "lost_nodes": nodes(recovery, false),
        "metadata_node_id": decision.map(|decision| decision.source),
        "partitions": partitions.collect::<Json>(),
        "unassigned_logs": unassigned.collect::<Json>(),
    })
}

const IN_SYNC: &str = "in_sync";
const NOT_IN_SYNC: &str = "not_in_sync";
const NO_COPY: &str = "no_copy";

fn state(partition: &RecoveredPartition) -> &'static str {
    match &partition.copies[..] {
        [] => NO_COPY,
        copies if copies.iter().any(|copy| copy.was_in_sync) => IN_SYNC,
        _ => NOT_IN_SYNC,
    }
}

fn nodes(recovery: &PreparedRecovery, survive: bool) -> Vec<i32> {
    recovery.image.brokers().filter(|broker| broker.raft_id().is_some() == survive).map(|broker| broker.id).collect()
}

fn path(log: &UnassignedLog) -> String {
    format!("topics/{}", log.log)
}

fn table(further: impl IntoIterator<Item = Column>, rows: &[Vec<String>]) -> String {
    let first = [Column::left("TOPIC"), Column::right("PARTITION"), Column::right("NODE"), Column::right("END OFFSET")];
    print::aligned(&first.into_iter().chain(further).collect::<Vec<_>>(), rows)
}

fn partition_table(partitions: &[RecoveredPartition]) -> String {
    let mut rows = Vec::new();
    for RecoveredPartition { log, topic, copies, leader } in partitions {
        let mut row = |node: i32, cells: [&str; 4]| {
            let first = [topic.to_string(), log.partition.to_string(), node.to_string()];
            rows.push(first.into_iter().chain(cells.map(str::to_owned)).collect());
        };
        if copies.is_empty() {
            row(*leader, ["-", "-", "-", "NO COPY: starts empty"]);
        }
        for SurvivingCopy { node, end, was_in_sync } in copies {
            let epoch = end.last_epoch.map_or("-".to_owned(), |epoch| epoch.to_string());
            let result = if node == leader { "leads".to_owned() } else { format!("yields to node {leader}") };
            row(*node, [&end.offset.to_string(), &epoch, if *was_in_sync { "yes" } else { "NO" }, &result]);
        }
    }
    table([Column::right("LAST EPOCH"), Column::left("WAS IN SYNC"), Column::left("RESULT")], &rows)
}

fn unassigned_table(logs: &[UnassignedLog]) -> String {
    let row = |log: &UnassignedLog| {
        let topic = log.topic.as_deref().unwrap_or("?").to_owned();
        vec![topic, log.log.partition.to_string(), log.node.to_string(), log.end.offset.to_string(), path(log)]
    };
    table([Column::left("PATH")], &logs.iter().map(row).collect::<Vec<_>>())
}
