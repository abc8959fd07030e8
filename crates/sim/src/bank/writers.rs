//! Clients without transactions that write the same keys as the tellers.

use chronik_state::transaction::Producer;

use super::broker::Produce;
use super::cluster::Topic;
use super::group_coordinator::{CommitOffset, STANDALONE};
use super::history::Record;
use super::network::{Error, call};
use super::world::{Phase, Sim, World, check};

pub(super) fn start(world: &Sim) {
    world.spawn(write_profiles(world.clone()));
    world.spawn(commit_offsets(world.clone()));
}

/// Returns a new value or a tombstone. A few keys change often, the others rarely.
pub(super) fn profile(world: &World) -> Record {
    (format!("account-{}", world.below(world.pick(&[3, 30]))), world.chance(70).then(|| world.unique_id()))
}

async fn write_profiles(world: Sim) {
    let (producer, mut sequence) = (Producer { id: world.unique_id(), epoch: 0 }, 0);
    while world.phase.get() < Phase::Closing {
        let records = (0..=world.below(3)).map(|_| profile(&world)).collect();
        let request = Produce { topic: Topic::Profiles, producer, sequence, transaction: None, records };
        let base_offset = loop {
            match call(&world, &request).await {
                Ok(base_offset) => break base_offset,
                Err(error) => check!(error == Error::Retriable, "an idempotent producer continues: {error:?}"),
            }
            world.sleep_up_to(20).await;
        };
        let stored = world.cluster.borrow().partition(Topic::Profiles).history.visible.get(&base_offset).cloned();
        check!(stored.as_ref() == request.records.first(), "committed records are kept: {request:?} at {base_offset}");
        sequence += request.records.len() as i32;
        world.sleep_up_to(world.pick(&[20, 20, 400])).await;
    }
}

async fn commit_offsets(world: Sim) {
    while world.phase.get() < Phase::Closing {
        let offset = world.unique_id();
        let _ =
            call(&world, &CommitOffset { group: STANDALONE, member: None, partition: 0, offset, transaction: None })
                .await;
        world.sleep_up_to(400).await;
    }
}
