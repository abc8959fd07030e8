//! Deletes the objects that the metadata no longer refers to. The leader of a partition sweeps its directory, and the
//! metadata leader removes the directories of topics.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Instant;

use chronik_state::ids::LogId;
use chronik_state::metadata::Image;
use chronik_state::tier::collect::{is_dead_segment, is_dead_topic};
use chronik_tier::segment::{TierError, claim, names};

use super::status::Work;
use super::thread::Worker;
use super::{random, replicas};
use crate::node::Node;

/// After this many retention checks all directories are listed again, for objects that arrived or were listed late.
const CHECKS_PER_SWEEP: u32 = 12;
/// Stands for the directory of the cluster.
const ROOT: LogId = LogId::METADATA;

pub(super) async fn run(worker: Rc<Worker>) {
    let interval = worker.node.settings.retention_check_interval.saturating_mul(CHECKS_PER_SWEEP);
    let (mut swept, mut last_full_sweep, mut failures) = (BTreeMap::new(), Instant::now(), 0);
    loop {
        worker.pause(0).await;
        if last_full_sweep.elapsed() >= interval {
            (swept, last_full_sweep) = (BTreeMap::new(), Instant::now());
        }
        let before = std::mem::take(&mut swept);
        for (log, version) in duties(&worker.node) {
            if before.get(&log) != Some(&version) {
                let result = sweep(&worker, &worker.node.metadata.image(), log).await;
                worker.tier.board.note(log, Work::Delete, result.as_ref().err());
                failures = if result.is_ok() { 0 } else { failures + 1 };
                if failures > 0 {
                    worker.pause(failures).await;
                    continue;
                }
            }
            swept.insert(log, version);
        }
    }
}

/// Returns the directories that this node sweeps, each with numbers that change when it may have new garbage.
fn duties(node: &Node) -> Vec<(LogId, (i64, i64))> {
    let image = node.metadata.image();
    let Some(root) = image.tier().root() else { return Vec::new() };
    let led = replicas(node).into_iter().filter_map(|partition| {
        let agreed = image.partition(partition.id.topic, partition.id.partition)?;
        let start_offset = image.tier().log(partition.id).map_or(-1, |tiered| tiered.start_offset());
        partition.leads_in().map(|_| (partition.id, (agreed.leader_epoch.into(), start_offset)))
    });
    let leads_metadata = node.cluster.as_ref().map_or(!node.config.follows(), |cluster| cluster.leads());
    let topics = (ROOT, (root.last_generation as i64, image.tier().topic_count() as i64));
    leads_metadata.then_some(topics).into_iter().chain(led).collect()
}

async fn sweep(worker: &Worker, image: &Image, log: LogId) -> Result<(), TierError> {
    let parent = if log == ROOT { names::root(image.tier()) } else { names::partition(image.tier(), log) };
    let Some(parent) = parent else { return Ok(()) };
    claim(&worker.store, image.tier(), random()).await?;
    for name in worker.store.directories(&parent).await? {
        let dead = if log == ROOT {
            let found =
                names::parse_topic(&name).filter(|(topic, generation)| is_dead_topic(image, *topic, *generation));
            found.map(|(topic, generation)| (names::topic(&parent, topic, generation), 2))
        } else {
            let found = names::parse_segment(&name).filter(|id| is_dead_segment(image, log, *id));
            found.map(|id| (names::segment(&parent, id), 0))
        };
        if let Some((directory, depth)) = dead {
            delete(worker, &directory, depth).await?;
            tracing::debug!(directory, "unreferenced objects deleted");
        }
    }
    Ok(())
}

/// Deletes segment by segment, `depth` levels down, so that no listing has all objects of a topic.
async fn delete(worker: &Worker, directory: &str, depth: u32) -> Result<(), TierError> {
    if depth > 0 {
        for name in worker.store.directories(directory).await? {
            Box::pin(delete(worker, &format!("{directory}/{name}"), depth - 1)).await?;
        }
    }
    Ok(worker.store.delete_directory(directory).await?)
}
