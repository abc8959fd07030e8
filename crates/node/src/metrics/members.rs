//! Metrics of membership changes and of the moves that follow from them.

use chronik_replica::partition::registry::PartitionRegistry;
use chronik_runtime::config::Config;
use chronik_state::health::{Health, RaftRole, Stage};
use chronik_state::ids::BrokerId;
use chronik_state::metadata::Image;

use super::catalogue::{MOVE_BYTES_REMAINING, MOVING_PARTITIONS, NODES_BY_STAGE, RAFT_NODES};
use super::text::Text;

pub(super) fn members(
    text: &mut Text,
    config: &Config,
    partitions: &PartitionRegistry,
    image: &Image,
    health: &Health,
) {
    let in_stage = |stage| health.nodes.iter().filter(move |found| found.stage == stage);
    let mut stages = text.family(&NODES_BY_STAGE);
    for stage in Stage::ALL {
        stages.sample(&[stage.as_str()], in_stage(stage).count() as f64);
    }
    let mut roles = text.family(&RAFT_NODES);
    for role in RaftRole::ALL {
        let count = health.nodes.iter().filter(|found| found.raft_role == Some(role)).count();
        roles.sample(&[role.as_str()], count as f64);
    }
    text.one(&MOVING_PARTITIONS, health.counts.moving as f64);
    let replaced: Vec<BrokerId> = in_stage(Stage::Replacing).map(|found| found.id).collect();
    let is_copying = health.counts.moving > 0 || !replaced.is_empty();
    text.one(
        &MOVE_BYTES_REMAINING,
        if is_copying { bytes_remaining(config, partitions, image, &replaced) as f64 } else { 0.0 },
    );
}

/// Returns the bytes that new replicas lack of the partitions that this node leads.
fn bytes_remaining(config: &Config, partitions: &PartitionRegistry, image: &Image, replaced: &[BrokerId]) -> u64 {
    let mut bytes = 0;
    for (log, agreed) in image.partitions().filter(|(_, agreed)| agreed.leader == config.node_id) {
        let is_new = |id: &BrokerId| agreed.adding().contains(id) || replaced.contains(id);
        for id in agreed.replicas.iter().filter(|id| is_new(id) && !agreed.in_sync.contains(id)) {
            let Some(held) = partitions.partition(log) else { continue };
            bytes += match held.lags().iter().find(|(follower, _)| follower == id) {
                Some((_, lag)) => held.log.behind(held.log.log_end_offset() - lag.records).bytes,
                // It has confirmed nothing to this leader.
                None => held.log.size_bytes(),
            };
        }
    }
    bytes
}
