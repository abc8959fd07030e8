//! Copies tiered records from the store to followers that lack them. If the store fails, they ask their leaders.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use chronik_log::ReadRequest;
use chronik_state::ids::{LeaderEpoch, Offset};
use chronik_state::tier::CatchUp;
use chronik_tier::segment::read_producers;
use tokio::time::{Instant, timeout};
use tracing::{info, warn};

use super::read::Purpose;
use super::thread::{Worker, within};
use super::{Tiered, Unavailable};
use crate::node::now_ms;
use crate::partition::Partition;

/// A follower does not wait longer for one request to the store.
const STORE_TIMEOUT: Duration = Duration::from_secs(5);
const STEP_BYTES: usize = 4 << 20;

pub(super) async fn run(worker: Rc<Worker>) {
    let partitions = &worker.node.partitions;
    loop {
        worker.tier.catch_up_wanted.notified().await;
        let mut has_failed = false;
        // Not by the image, which is published after the roles.
        for partition in partitions.ids().into_iter().filter_map(|id| partitions.partition(id)) {
            let Some(leader_epoch) = partition.awaits_store_in() else { continue };
            // After one failure the other followers do not wait for their own.
            has_failed = has_failed || copy(&worker, &partition, leader_epoch).await.is_err();
            let (start_offset, end_offset) = (partition.log.log_start_offset(), partition.log.log_end_offset());
            match has_failed {
                true => {
                    warn!(partition = %partition.id, "the replica cannot be copied from the store: asking its leader")
                }
                false => info!(partition = %partition.id, start_offset, end_offset, "replica copied from the store"),
            }
            partition.end_copy(leader_epoch, has_failed);
        }
    }
}

/// Returns `Ok` also if the role has changed: a new follower decides for itself.
async fn copy(worker: &Worker, partition: &Arc<Partition>, leader_epoch: LeaderEpoch) -> Result<(), Unavailable> {
    let Some((tiered, settings)) = partition.tiered().zip(partition.settings().tier) else { return Ok(()) };
    let plan = partition.with_local(|local| tiered.log.catch_up(settings.local, local, now_ms()));
    if let Some(CatchUp::RestartAt(offset)) = plan {
        let producers = match tiered.log.segment_before(offset) {
            Some(segment) => within(STORE_TIMEOUT, read_producers(&worker.store, &tiered.directory, segment)).await,
            None => Ok(Default::default()),
        };
        let producers =
            producers.map_err(|error| warn!(partition = %partition.id, "producers cannot be read: {error}"));
        partition.restart_from_store(leader_epoch, offset, producers.map_err(|()| Unavailable)?)?;
    }
    let mut unconfirmed = None;
    while plan.is_some() && partition.awaits_store_in() == Some(leader_epoch) {
        // Also the segments that were uploaded meanwhile.
        let offset = partition.log.log_end_offset();
        let Some(tiered) = partition.tiered().filter(|tiered| offset < tiered.log.end_offset()) else { break };
        let pieces = next_batches(&tiered, offset).await?.pieces;
        let bytes = pieces.iter().map(|piece| piece.length()).sum();
        timeout(STORE_TIMEOUT * 6, worker.node.wait_for_room(bytes)).await.map_err(|_| Unavailable)?;
        let Some((position, end_offset)) = partition.append_from_store(leader_epoch, &pieces)? else { break };
        worker.reactor.show_at(position, partition, end_offset);
        worker.tier.copied_bytes.add(bytes as u64);
        drop(pieces);
        // One step is written while the next is read.
        if let Some(earlier) = unconfirmed.replace(position) {
            worker.reactor.until(earlier).await.map_err(|_| Unavailable)?;
        }
    }
    match unconfirmed {
        Some(position) => worker.reactor.until(position).await.map_err(|_| Unavailable),
        None => Ok(()),
    }
}

async fn next_batches(tiered: &Tiered, offset: Offset) -> Result<chronik_log::ReadOutcome, Unavailable> {
    let request = ReadRequest { offset, max_bytes: STEP_BYTES, end_offset: Offset::MAX, at_least_one: true, now_ms: 0 };
    Ok(tiered.until_cached(Instant::now() + STORE_TIMEOUT, || tiered.read(request, Purpose::Deliver)).await?.0)
}
