//! Refuses moves whose new replicas would not fit on their nodes.

use chronik_client::Cluster;
use chronik_config::{Code, Problem};
use chronik_operations::moves::{Misfit, Move, MoveSizes, Moves};
use chronik_units::quantity::rounded_bytes;

use super::plan::Plan;
use crate::connection::Failure;
use crate::exit::Exit;
use crate::partitions::{PartitionId, named};

/// Checks the `wanted` replicas beside those of the `running` moves. A node that does not report its space passes.
pub(super) async fn check(cluster: &Cluster, wanted: &Plan, present: &Plan, running: &Moves) -> Result<(), Failure> {
    let is_new = |id: &PartitionId, node: i32| present.get(id).is_some_and(|replicas| !replicas.contains(&node));
    let mut moves = running.clone();
    for (id, target) in wanted {
        let is_added = |node: &i32| is_new(id, *node) || running.get(id).is_some_and(|it| it.adding.contains(node));
        let replicas = present[id].iter().chain(target.iter().filter(|node| is_new(id, **node))).copied().collect();
        let adding = target.iter().copied().filter(is_added).collect();
        moves.insert(id.clone(), Move { replicas, adding, removing: Vec::new() });
    }
    if !wanted.iter().any(|(id, target)| target.iter().any(|node| is_new(id, *node))) {
        return Ok(());
    }
    let misfit = MoveSizes::ask(cluster, &moves).await.misfit(&moves, is_new);
    let Some(Misfit { partition, node, needed_bytes, free_bytes }) = misfit else { return Ok(()) };
    let what = format!("node {node} has no space for {}; nothing was changed", named([&partition]));
    let why = format!(
        "the replica needs {}. No disk of the node has more than {} for it, beside the other moves, `disk_reserve` and two \
         files of the write-ahead log",
        rounded_bytes(needed_bytes),
        rounded_bytes(free_bytes)
    );
    let fix = format!("choose another node, or first free space on node {node} or move replicas away from it");
    Err(Failure::new(Problem::error(Code::Refused, what).why(why).fix(fix), Exit::Refused))
}
