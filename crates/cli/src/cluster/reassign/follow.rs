//! Waits for moves, and shows their progress. The cluster does the work whether or not a command follows it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use chronik_client::members::MemberReport;
use chronik_client::{Cluster, Topics};
use chronik_operations::moves::MoveSizes;
use chronik_state::metadata::members::{lack_of_disk, lack_of_space};
use tokio::time::Instant;

use super::plan::Plan;
use super::requests;
use crate::cluster::members::progress::Progress;
use crate::connection::Failure;
use crate::exit::Exit;
use crate::follow::until_done;
use crate::partitions::{self, PartitionId};

/// A node's metadata may be this much behind the list of moves, which comes from the metadata leader.
const METADATA_LAG_MAX: Duration = Duration::from_secs(3);
/// Moves that copy nothing for so long wait for something, although no obstacle is known.
const STANDSTILL: Duration = Duration::from_secs(15);

/// How the move of a partition has ended.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum End {
    Arrived,
    /// Another command has cancelled or replaced the move, or deleted the topic.
    Overruled,
}

/// Returns why the wait has ended, and the moves that have ended by then.
pub(super) async fn follow(
    cluster: &Cluster,
    plan: &Plan,
    timeout: Option<Duration>,
) -> Result<(Exit, BTreeMap<PartitionId, End>), Failure> {
    let mut ended = BTreeMap::<PartitionId, End>::new();
    let (mut progress, mut differs_since) = (Progress::new(), BTreeMap::new());
    let (mut last_copied, mut copied_at) = (None, Instant::now());
    let is_done = async || {
        let open: Vec<&PartitionId> = plan.keys().filter(|id| !ended.contains_key(*id)).collect();
        let now = partitions::refresh(cluster, open.iter().copied()).await?;
        let mut moves = requests::list(cluster).await?;
        for id in open {
            let has_target = now.get(id).is_some_and(|partition| partition.replicas == plan[id]);
            match moves.get(id) {
                Some(moving) if moving.target() == plan[id] => drop(differs_since.remove(id)),
                None if has_target => drop(ended.insert(id.clone(), End::Arrived)),
                _ if differs_since.entry(id).or_insert_with(Instant::now).elapsed() < METADATA_LAG_MAX => {}
                _ => drop(ended.insert(id.clone(), End::Overruled)),
            }
        }
        if ended.len() == plan.len() {
            return Ok(true);
        }
        moves.retain(|id, _| plan.contains_key(id));
        let running = cluster.metadata(Topics::None).await?.brokers;
        let targets = moves.values().flat_map(|moving| moving.target());
        let down: BTreeSet<i32> = targets.filter(|id| !running.contains_key(id)).collect();
        let sizes = MoveSizes::ask(cluster, &moves).await;
        let paused = sizes.paused_nodes(&moves).into_iter().map(lack_of_space);
        let lacks_disk = |id: &PartitionId, node: &i32| {
            running.contains_key(node) && now.get(id).is_some_and(|it| it.offline.contains(node))
        };
        let diskless =
            moves.iter().flat_map(|(id, moving)| moving.target().into_iter().filter(move |node| lacks_disk(id, node)));
        let diskless = BTreeSet::from_iter(diskless).into_iter().map(lack_of_disk);
        let leaderless = Vec::from_iter(moves.keys().filter(|id| now.get(*id).is_some_and(|it| it.leader.is_none())));
        let leaderless = (!leaderless.is_empty()).then(|| {
            format!("no leader can copy {}: see chronik-server cluster status", partitions::named(leaderless))
        });
        let mut report = MemberReport {
            partitions_done: ended.len() as u64,
            partitions_left: (plan.len() - ended.len()) as u64,
            bytes_left: moves.iter().map(|(id, moving)| sizes.progress(id, moving).left_bytes).sum(),
            obstacles: down
                .iter()
                .map(|id| format!("node {id} is down"))
                .chain(paused)
                .chain(diskless)
                .chain(leaderless)
                .collect(),
            ..MemberReport::default()
        };
        let is_verifying = |(id, moving): (&PartitionId, &requests::Move)| {
            let is_kept =
                |node: &i32| !moving.adding.contains(node) && now.get(id).is_some_and(|it| it.isr.contains(node));
            moving.target().iter().all(is_kept)
        };
        let are_verifying = !moves.is_empty() && moves.iter().all(is_verifying);
        let copied = (ended.len(), sizes.copied_bytes(&moves));
        let has_no_work = report.bytes_left == 0 && !are_verifying;
        if last_copied.replace(copied) != Some(copied) || has_no_work || !report.obstacles.is_empty() {
            copied_at = Instant::now();
        } else if are_verifying && copied_at.elapsed() >= STANDSTILL {
            report
                .obstacles
                .push("a large log takes time, and damage needs its repair: see chronik-server cluster status".into());
        } else if copied_at.elapsed() >= STANDSTILL {
            let names = partitions::named(moves.keys());
            report.obstacles.push(format!(
                "the new replicas of {names} do not grow: check any throttle, and chronik-server cluster status"
            ));
        }
        progress.show(if are_verifying { "verifying the replicas that stay" } else { "moving" }, &report);
        Ok(false)
    };
    Ok((until_done(timeout, is_done).await?, ended))
}
