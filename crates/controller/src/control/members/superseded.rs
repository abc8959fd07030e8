//! Calls absent members, and finds out whether `cluster recover` has taken one of them to another cluster.
//!
//! That may be the successor of this cluster, or a rehearsal with a copy. A node whose cluster still elects a metadata leader
//! keeps running and warns. A node that finds no leader is left over from the old cluster, and stops (ADR 0042).

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use chronik_runtime::task::spawn_local;
use chronik_state::ids::BrokerId;
use chronik_state::metadata::members::raft_id;
use chronik_state::metadata::members::recover::is_after_recovery;
use tracing::warn;

use crate::bootstrap::ask_at;
use crate::bootstrap::callers::CALL_EVERY;
use crate::control::Control;
use crate::messages::{IntroduceRequest, IntroduceResponse};

/// Members that are asked in one turn.
const ASKED_MAX: usize = 8;
/// A recovered node that has not answered for so long was stopped.
const FORGET_AFTER: Duration = Duration::from_secs(5);
/// The cluster has so many election timeouts to show that it has a majority, and at least the time below.
const ELECTIONS_AWAITED: u32 = 10;
const LEADER_AWAITED_MIN: Duration = Duration::from_secs(10);

/// A member whose data directory belongs to a recovered cluster now.
struct Recovered {
    node_id: BrokerId,
    cluster_id: String,
    first_seen: Instant,
    last_seen: Instant,
    /// This node has had a metadata leader since `first_seen`. A later loss of it is an ordinary failure.
    is_outlived: bool,
}

type Found = Rc<RefCell<Option<Recovered>>>;

pub(super) async fn watch(control: &Control, request: &IntroduceRequest) {
    let election_timeout = Duration::from_millis(control.config.election_timeout_ms);
    let (found, patience) = (Found::default(), LEADER_AWAITED_MIN.max(election_timeout * ELECTIONS_AWAITED));
    for turn in 0.. {
        ask_absent_members(control, request, turn, &found);
        tokio::time::sleep(CALL_EVERY).await;
        let mut found = found.borrow_mut();
        found.take_if(|recovered| recovered.last_seen.elapsed() > FORGET_AFTER);
        let Some(recovered) = found.as_mut().filter(|recovered| !recovered.is_outlived) else { continue };
        if control.has_live_leader() {
            recovered.is_outlived = true;
            warn_of_two_clusters(control, recovered);
        } else if recovered.first_seen.elapsed() >= patience {
            return stop(control, recovered);
        }
    }
}

/// Asks the fenced members for their cluster, in the background; without a metadata leader, all members.
fn ask_absent_members(control: &Control, request: &IntroduceRequest, turn: usize, found: &Found) {
    let (cluster, has_leader) = (&control.cluster, control.has_live_leader());
    let (image, members) = (cluster.known(), cluster.members.read());
    let others = members.iter().filter(|(id, _)| **id != cluster.raft_id);
    let absent: Vec<_> = others.filter(|(_, member)| !has_leader || !image.is_active(member.node_id)).collect();
    let group = turn % absent.len().div_ceil(ASKED_MAX).max(1);
    let asked = absent.into_iter().skip(group * ASKED_MAX).take(ASKED_MAX);
    let places =
        asked.flat_map(|(id, member)| [&member.raft].into_iter().chain(&member.also).map(|at| (*id, at.clone())));
    for (id, address) in places {
        let (request, found, own_cluster_id) = (request.clone(), Rc::clone(found), cluster.cluster_id.clone());
        let (transport, metadata) = (Arc::clone(&control.transport), Arc::clone(&control.metadata));
        spawn_local(async move {
            let answer = ask_at(&transport, &address, &request).await;
            let Some(IntroduceResponse { from: Some(from), cluster_id, applied_index, .. }) = answer else { return };
            // Only a recovery takes a directory to another cluster. The index tells which of the two is the old one.
            let is_member = from.directory_id.as_slice().try_into().is_ok_and(|directory| raft_id(directory) == id);
            let is_newer = is_after_recovery(applied_index, metadata.applied_index());
            if is_member && is_newer && cluster_id != own_cluster_id {
                let (node_id, now) = (from.node_id, Instant::now());
                let new = Recovered { node_id, cluster_id, first_seen: now, last_seen: now, is_outlived: false };
                found.borrow_mut().get_or_insert(new).last_seen = now;
            }
        });
    }
}

fn warn_of_two_clusters(control: &Control, Recovered { node_id, cluster_id, .. }: &Recovered) {
    warn!(
        "two clusters run: `cluster recover` has made node {node_id} a member of cluster {cluster_id}, but cluster {} still \
         has a majority and keeps serving. Clients that connect to node {node_id} use the other cluster. If the recovery was \
         a mistake or a rehearsal, stop node {node_id}, start it with an empty data directory, and run: chronik-server \
         cluster replace-node {node_id}. If the recovered cluster is to replace this one, stop the nodes of this one",
        control.cluster.cluster_id
    );
}

fn stop(control: &Control, Recovered { node_id, cluster_id, .. }: &Recovered) {
    if control.shutdown.has_failed() {
        return;
    }
    control.shutdown.fail(&format_args!(
        "the cluster was recovered without this data directory\n\n\
         `cluster recover` has made node {node_id} a member of cluster {cluster_id}. This directory still belongs to cluster \
         {}, which has no metadata leader, and may hold records that the recovery has given up.\n\n\
         Fix: if the recovery was a mistake or a rehearsal, stop that node and start this one again. If it \
         rewrote a copy of this directory, start this node with that copy. Otherwise \
         move {} away, and start this node with an empty data directory",
        control.cluster.cluster_id,
        control.node_config.data_dir.display()
    ));
}
