//! The task that takes the steps of the [`Reconciler`](chronik_state::metadata::members::Reconciler) and of the Raft group.

use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use chronik_runtime::blocking::on_another_thread;
use chronik_runtime::clock::steady_ms;
use chronik_state::ids::BrokerId;
use chronik_state::metadata::members::{Milestone, QuorumChange, plan};
use chronik_state::metadata::record::RebalanceRecord;
use chronik_state::metadata::{Controller, Decision, Image};
use tracing::{debug, info, warn};

use super::sizes;
use crate::control::Control;
use crate::control::metadata_leader::known_last_copies;
use crate::metadata::SubmitError;

const STEP_EVERY: Duration = Duration::from_millis(100);
/// A step may look at all partitions. Steps take at most about a fifth of the time of the control thread.
const PAUSE_PER_STEP_TIME: u32 = 4;
const PAUSE_MAX: Duration = Duration::from_secs(2);

pub(in crate::control) async fn run(control: Rc<Control>) {
    let (mut members, mut has_noted_peers, mut pause) = (Vec::new(), false, STEP_EVERY);
    loop {
        tokio::time::sleep(pause).await;
        let (began, image) = (Instant::now(), control.cluster.known());
        // Before that, the image may be old.
        if *control.cluster.joined().borrow() {
            control.members.reconciler.borrow_mut().observe(&image, steady_ms());
            log_members(&control, &image, &mut members, &mut has_noted_peers);
        }
        let stepped =
            if control.cluster.leads() { step(&control, image).await } else { Err(SubmitError::NotController) };
        if let Err(error) = stepped {
            control.members.reconciler.borrow_mut().forget_plan();
            control.members.verifications.forget();
            match error {
                SubmitError::TimedOut => warn!("Failed to rebalance partitions: {error}; trying again"),
                SubmitError::NotController => {}
                _ => debug!("a step of a membership change was not committed: {error}"),
            }
        }
        pause = (began.elapsed() * PAUSE_PER_STEP_TIME).clamp(STEP_EVERY, PAUSE_MAX);
    }
}

async fn step(control: &Control, image: Arc<Image>) -> Result<(), SubmitError> {
    let (mut verified, last_copies) = (control.members.verifications.take(), known_last_copies(control));
    verified.retain(|report| !image.move_deletes_last_copy(report.log, last_copies.as_ref()));
    if !verified.is_empty() {
        let end = |controller: &Controller| controller.end_verified_moves(verified.iter().copied());
        control.metadata.submit_planned(&control.reactor, end).await?;
    }
    let reconciler = &control.members.reconciler;
    if reconciler.borrow().needs_plan(&image, steady_ms()) {
        let (answers, image) = (sizes::ask(control, &image).await, Arc::clone(&image));
        let plan = on_another_thread(move || plan(&image, &answers.sizes())).await;
        if !plan.moves.is_empty() {
            info!(partitions = plan.moves.len(), bytes = plan.bytes(), "moves of partitions planned");
        }
        reconciler.borrow_mut().set_plan(plan, steady_ms());
    }
    let gone = reconciler.borrow().gone(steady_ms());
    let change = control.attend(|raft| raft.reconcile_quorum(control.config.voters_max, &gone)).await.flatten();
    change.into_iter().for_each(|change| log_quorum_change(control, change));
    let has_leftovers = image.move_origins().next().is_some() || image.rebalance() != RebalanceRecord::default();
    if !image.has_member_changes()
        && !has_leftovers
        && last_copies.is_none_or(|copies| copies.is_empty())
        && image.brokers().all(|broker| !broker.fenced)
    {
        return Ok(());
    }
    let avoided = control.cluster.sessions.lock().survey.conditions.avoided(&image);
    // A step may remove the replica that a damaged one needs.
    let Ok(damaged) = control.cluster.reported_damage() else { return Ok(()) };
    reconciler.borrow_mut().note_damaged(damaged);
    reconciler.borrow_mut().note_last_copies(control.metadata.last_copies());
    let reports = control.cluster.sessions.lock().survey.conditions.clone();
    let decide = |controller: &Controller, voters: Option<&[u64]>| {
        // On a copy: a step that has to wait for leaders is decided again.
        let mut next = reconciler.borrow().clone();
        next.note_awaiting_checks(reports.awaiting_checks(controller.image()));
        let Decision { records, reply } = next.step(controller, voters, &avoided, steady_ms());
        Decision { records, reply: (next, reply) }
    };
    let (next, milestone) = control.metadata.submit_step(&control.reactor, decide).await?;
    reconciler.replace(next);
    if let Some(milestone) = milestone {
        if matches!(milestone, Milestone::Joined(_) | Milestone::Replaced(_) | Milestone::Removed(_)) {
            // Each begins a rebalance.
            control.members.cancelled_at.set(None);
        }
        log_milestone(&image, milestone);
    }
    Ok(())
}

fn log_quorum_change(control: &Control, change: QuorumChange) {
    let (id, text) = match change {
        QuorumChange::AddLearner(id) => (id, "the node becomes a learner"),
        QuorumChange::Promote(id) => (id, "the node becomes a voter"),
        QuorumChange::Demote(id) => (id, "a voter loses its vote"),
        QuorumChange::RemoveLearner(id) => (id, "a removed data directory leaves the group"),
        QuorumChange::TransferLeadership(id) => (id, "this node is being removed, and transfers its leadership"),
    };
    info!(node = control.cluster.node_of(id), "metadata Raft group: {text}");
}

fn log_milestone(image: &Image, milestone: Milestone) {
    match milestone {
        Milestone::Joined(node) => info!(node, "node has joined: it gets its share of the partitions"),
        Milestone::Replaced(node) => info!(node, "node was replaced: its replicas are in sync again"),
        Milestone::Removed(node) => info!(node, "node was removed"),
        Milestone::Away(node) => {
            warn!(node, "node is down for longer than restore_copies_after: its replicas move to nodes that have room");
        }
        Milestone::Returning(node) => info!(node, "node is back: its replicas return to it"),
        Milestone::Returned(node) => info!(node, "node has its replicas again"),
        Milestone::MoveCancelled(partition, node) => warn!(
            %partition, node,
            "move cancelled: the object store has lost records, and the node may have their last copy. Move the partition \
             again once `cluster status` no longer reports that"
        ),
        Milestone::Rebalanced(topics) => {
            let nodes = image.active_brokers().filter(|broker| broker.takes_replicas()).count();
            topics.iter().for_each(|topic| info!("Rebalanced topic '{topic}' across {nodes} nodes"));
            info!(topics = topics.len(), "rebalance finished");
        }
    }
}

/// Logs each change of the set of nodes, and once that `[[peers]]` differs from it.
fn log_members(control: &Control, image: &Image, known: &mut Vec<BrokerId>, has_noted_peers: &mut bool) {
    if image.brokers().map(|broker| broker.id).eq(known.iter().copied()) {
        return;
    }
    let before = std::mem::replace(known, image.brokers().map(|broker| broker.id).collect());
    if !before.is_empty() {
        info!(nodes = ?known, "Cluster membership changed: {} → {} nodes", before.len(), known.len());
    }
    let listed: Vec<BrokerId> = control.config.peers.iter().map(|peer| peer.id).collect();
    if listed != *known && control.config.discovery.is_none() && !std::mem::replace(has_noted_peers, true) {
        info!(
            "note: [[peers]] lists nodes {listed:?}, and the cluster has nodes {known:?}. The cluster stores its members \
             itself, so no restart is needed; update the list before this node ever starts with an empty data directory"
        );
    }
}
