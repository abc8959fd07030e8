//! Faults of nodes and disks. Those of messages are in `network`, those of clients in `teller`.

use chronik_state::partition::compaction::Demand;

use super::cluster::{NODES, Topic};
use super::world::{Sim, World, check};
use crate::disk::{Faults, SimDisk, Stop};
use crate::random::Random;

const FAULTS_MS: i64 = 6_000;
const DOWNTIME_MS: [i64; 3] = [30, 300, 2_500];

/// Causes faults for [`FAULTS_MS`]. Nodes that are down then start later by themselves.
pub(super) async fn inject(world: &Sim) {
    let pause_ms = world.pick(&[200, 600]);
    while world.now_ms() < FAULTS_MS {
        world.sleep_up_to(pause_ms).await;
        let id = world.pick(&NODES);
        if world.cluster.borrow().nodes[id].storage.is_none() {
            continue;
        }
        match world.below(10) {
            0 => crash(world, id, world.pick(&[Stop::Kill, Stop::PowerCut])),
            1 => crash_in_compaction(world, id),
            2 => lose_disk(world, id),
            3..6 => {
                world.cluster.borrow_mut().nodes[id].stalled_until_ms = world.now_ms() + 60;
                world.sleep_up_to(60).await;
                elect_some(world);
            }
            _ => elect_some(world),
        }
    }
}

fn elect_some(world: &World) {
    Topic::ALL
        .into_iter()
        .filter(|_| world.chance(60))
        .for_each(|topic| world.cluster.borrow_mut().elect(world, topic));
}

fn crash(world: &Sim, id: usize, stop: Stop) {
    let mut cluster = world.cluster.borrow_mut();
    // Two nodes are down only briefly, because nothing is written meanwhile.
    let is_first = cluster.nodes.iter().all(|node| node.storage.is_some());
    let (downtime_ms, later) = (if is_first { world.pick(&DOWNTIME_MS) } else { DOWNTIME_MS[0] }, world.clone());
    cluster.crash(world, id, stop);
    world.spawn(async move {
        later.sleep_up_to(downtime_ms).await;
        later.cluster.borrow_mut().start(&later, id);
    });
}

fn crash_in_compaction(world: &Sim, id: usize) {
    let disk = world.cluster.borrow().nodes[id].disk.clone();
    disk.set_faults(Faults { cut_at: Some(disk.operations() + world.below(60) as u64), ..Faults::default() });
    if let Err(error) = world.cluster.borrow().compact(world, id, world.pick(&Topic::COMPACTED), Demand::Now) {
        check!(!disk.is_powered(), "compaction succeeds: node {id}: {error}");
        world.count("crashes in a compaction");
    }
    crash(world, id, Stop::PowerCut);
}

/// The node copies all logs again, compacted as they are by now.
fn lose_disk(world: &Sim, id: usize) {
    if world.cluster.borrow().partitions.iter().all(|partition| partition.in_sync.len() == NODES.len()) {
        crash(world, id, Stop::Kill);
        world.count("lost disks");
        world.note(format_args!("node {id} loses its disk"));
        world.cluster.borrow_mut().nodes[id].disk = SimDisk::new(Random::new(world.unique_id() as u64));
    }
}
