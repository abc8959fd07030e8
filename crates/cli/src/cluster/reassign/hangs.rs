//! Refuses moves that would delete a replica, and keep one whose disk hangs.

use chronik_client::Cluster;
use chronik_config::{Code, Problem};
use chronik_operations::moves::{Move, MoveSizes, Moves};

use super::plan::Plan;
use crate::connection::Failure;
use crate::exit::Exit;
use crate::partitions::named;

/// An idle replica stays in sync until its disk goes offline, so the cluster would end such a move at once.
pub(super) async fn check(cluster: &Cluster, wanted: &Plan, present: &Plan) -> Result<(), Failure> {
    let shrinking = wanted.iter().filter(|(id, target)| present[*id].iter().any(|node| !target.contains(node)));
    let kept = Moves::from_iter(shrinking.map(|(id, target)| {
        let replicas = target.iter().copied().filter(|node| present[id].contains(node)).collect();
        (id.clone(), Move { replicas, adding: Vec::new(), removing: Vec::new() })
    }));
    let sizes = MoveSizes::ask(cluster, &kept).await;
    let mut replicas = kept.iter().flat_map(|(id, kept)| kept.replicas.iter().map(move |node| (id, *node)));
    let Some((id, node)) = replicas.find(|(id, node)| sizes.hangs(id, *node)) else { return Ok(()) };
    let what = format!("the disk of {} on node {node} does not answer; nothing was changed", named([id]));
    let problem = Problem::error(Code::Refused, what)
        .why("the change would keep that replica, and delete one on a disk that may work")
        .fix("choose other nodes, or repeat the command when the disk answers or is offline");
    Err(Failure::new(problem, Exit::Refused))
}
