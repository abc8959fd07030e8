//! A node learns that `cluster recover` has replaced its cluster, and stops.
//!
//! The new cluster id already keeps it out of the recovered cluster. But a majority of old nodes would elect a leader,
//! and accept records from clients that still have their addresses.

use std::sync::Arc;

use chronik_state::metadata::members::raft_id;
use chronik_state::metadata::members::recover::is_after_recovery;

use crate::cluster::bootstrap::ask_at;
use crate::cluster::control::Control;
use crate::cluster::messages::{IntroduceRequest, IntroduceResponse};
use crate::task::spawn_local;

/// Members that are asked in one turn.
const ASKED_MAX: usize = 8;

/// Asks the fenced members for their cluster, in the background; without a metadata leader, all members.
pub(super) fn ask_absent_members(control: &Control, request: &IntroduceRequest, turn: usize) {
    let cluster = control.cluster();
    // A learner never forgets its leader.
    let leader = *cluster.leader.borrow();
    let has_leader = leader.is_some_and(|id| id == cluster.raft_id || cluster.has_heard(id, control.session_timeout()));
    let (image, members) = (cluster.known(), cluster.members.read());
    let others = members.iter().filter(|(id, _)| **id != cluster.raft_id);
    let absent: Vec<_> = others.filter(|(_, member)| !has_leader || !image.is_active(member.node_id)).collect();
    let group = turn % absent.len().div_ceil(ASKED_MAX).max(1);
    for (id, member) in absent.into_iter().skip(group * ASKED_MAX).take(ASKED_MAX) {
        let (id, address, request, node) = (*id, member.raft.clone(), request.clone(), Arc::clone(control.node()));
        spawn_local(async move {
            let answer = ask_at(&node.transport, &address, &request).await;
            let Some(IntroduceResponse { from: Some(from), cluster_id, applied_index, .. }) = answer else { return };
            // Only a recovery takes a directory to another cluster. The index tells which of the two is the old one.
            let is_member = from.directory_id.as_slice().try_into().is_ok_and(|directory| raft_id(directory) == id);
            let is_newer = is_after_recovery(applied_index, node.metadata.applied_index());
            if is_member && is_newer && cluster_id != node.cluster_id && !node.has_failed() {
                node.fail(&format_args!(
                    "the cluster was recovered without this data directory\n\n\
                     `cluster recover` has made node {} a member of cluster {cluster_id}. This directory still belongs \
                     to cluster {}, and may hold records that the recovery has given up.\n\n\
                     Fix: if the recovery was a mistake or a rehearsal, stop that node and start this one again. If it \
                     rewrote a copy of this directory, start this node with that copy. Otherwise \
                     move {} away, and start this node with an empty data directory",
                    from.node_id,
                    node.cluster_id,
                    node.config.data_dir.display()
                ));
            }
        });
    }
}
