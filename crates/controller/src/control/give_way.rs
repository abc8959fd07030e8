//! The metadata leader replaces the leaders of partitions that cannot commit, and gives way itself to a voter with
//! better links or free space. The rules are in `chronik_state::metadata::{fitness, connectivity}`.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use chronik_runtime::clock::steady_ms;
use chronik_state::metadata::hearing::Hearing;
use tracing::{debug, warn};

use crate::control::Control;
use crate::messages::{ConnectedPeers, DamagedReplica, HearingReport, HeartbeatRequest, StoredReplica};

/// How often all partitions are examined while a node reports a fault.
const REPLACE_EVERY: Duration = Duration::from_secs(1);

/// Returns this node's report of its connections for the metadata.
pub(super) fn connected_peers(control: &Control) -> ConnectedPeers {
    let (cluster, away) = (&control.cluster, control.away());
    let image = cluster.known();
    // A voter without a leader asks all voters for votes. Other nodes send nothing.
    let quorum = cluster.quorum();
    let is_heard =
        |raft_id| !quorum.voters.contains(&raft_id) || cluster.has_heard(raft_id, 2 * control.session_timeout());
    let others = image.brokers().filter(|node| node.id != control.node_config.node_id && !away.contains(&node.id));
    let connected = others.filter(|node| !node.fenced || node.raft_id().is_some_and(is_heard));
    ConnectedPeers { node_ids: connected.map(|node| node.id).collect() }
}

/// Notes the reports of links and disk in a heartbeat.
pub(super) fn note_reports(control: &Control, heartbeat: &HeartbeatRequest) {
    let hearing =
        heartbeat.hearing.clone().map(|HearingReport { unheard, heard }| Hearing { unheard, heard: heard as usize });
    // The heartbeats of the thread that watches a slow disk have no reports. The node's earlier ones still hold.
    if hearing.is_none() && heartbeat.levels.is_some() {
        return;
    }
    let id = heartbeat.node_id;
    let damaged = BTreeSet::from_iter(heartbeat.damaged.iter().filter_map(DamagedReplica::log));
    control.members.verifications.note(&control.cluster.known(), id, heartbeat.verified.as_ref(), &damaged);
    let mut sessions = control.cluster.sessions.lock();
    sessions.survey.conditions.note(heartbeat.node_id, hearing, heartbeat.shortage.is_some());
    let full_replicas = heartbeat.full_replicas.iter().filter_map(StoredReplica::log).collect();
    sessions.survey.conditions.note_full_replicas(heartbeat.node_id, full_replicas);
    sessions.survey.conditions.note_reserve(heartbeat.node_id, heartbeat.has_follower_space);
    sessions.survey.conditions.note_damaged(id, damaged.into_iter());
    sessions.survey.conditions.note_last_copies(id, heartbeat.last_copies.iter().filter_map(StoredReplica::last_copy));
    sessions.survey.conditions.note_awaited_checks(id, heartbeat.awaits_checks);
    sessions.survey.conditions.note_old_copies(id, heartbeat.old_copies.iter().filter_map(StoredReplica::log));
    sessions.connectivity.note(heartbeat.node_id, heartbeat.connected.clone().map(|peers| peers.node_ids));
    sessions.connectivity.note_space(heartbeat.node_id, heartbeat.has_metadata_space);
}

pub(super) async fn replace_unfit_leaders(control: &Control, replaced_at: &mut Instant) {
    let conditions = {
        let conditions = &mut control.cluster.sessions.lock().survey.conditions;
        conditions.review(&control.cluster.known(), patience_ms(control), steady_ms());
        (replaced_at.elapsed() >= REPLACE_EVERY).then(|| conditions.for_replacement()).flatten()
    };
    let Some(conditions) = conditions else { return };
    *replaced_at = Instant::now();
    match control.metadata.submit(&control.reactor, |controller| controller.replace_unfit_leaders(&conditions)).await {
        Ok(0) => {}
        Ok(partitions) => warn!(
            partitions,
            full_disks = ?Vec::from_iter(conditions.full()),
            cut_links = Vec::from_iter(conditions.cuts().map(|(from, to)| format!("{from} to {to}"))).join(", "),
            "leaders have a full disk, or other nodes do not receive records from them: replicas that can commit \
             become leaders. Free space on these nodes, or check the network to the `wal` addresses"
        ),
        // Tried again at a later look.
        Err(error) => debug!("leaders that cannot commit could not be replaced: {error}"),
    }
}

pub(super) async fn transfer_to_better_voter(control: &Control) {
    let (cluster, own) = (&control.cluster, control.node_config.node_id);
    let image = cluster.known();
    let voters = Vec::from_iter(cluster.quorum().voters.iter().filter_map(|id| cluster.node_of(*id)));
    let successor =
        cluster.sessions.lock().connectivity.successor(&image, own, &voters, patience_ms(control), steady_ms());
    if let Some(raft_id) = successor.and_then(|id| image.broker(id)?.raft_id()) {
        let lacks_space = cluster.sessions.lock().connectivity.lacks_space(own);
        if lacks_space {
            warn!(
                node = successor,
                "the disk of `data_dir` is full: another voter becomes the metadata leader. Free space"
            );
        } else {
            warn!(
                node = successor,
                "another voter is connected to nodes that this one does not reach: it becomes the metadata leader. Check \
                 the network between the `raft` addresses"
            );
        }
        control.attend(|raft| raft.member.transfer_leadership(raft_id)).await;
    }
}

fn patience_ms(control: &Control) -> i64 {
    i64::try_from(control.config.session_timeout_ms).unwrap_or(i32::MAX.into())
}
