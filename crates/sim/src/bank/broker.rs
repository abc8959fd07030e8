//! The background tasks of the nodes, and the requests that a partition leader serves.

use std::sync::Arc;

use chronik_log::records::{OwnedBatch, marker_batch};
use chronik_log::{Admission, Append, AppendError, PartitionLog, SyncClass};
use chronik_state::ids::{LeaderEpoch, Offset};
use chronik_state::partition::compaction::Demand;
use chronik_state::partition::producers::{Guard, Marker, ProducerBatch};
use chronik_state::transaction::Producer;

use super::audit;
use super::cluster::{IN_SYNC_MIN, NODES, Topic};
use super::history::{Record, encode};
use super::network::{Error, Request, Validity, call_within};
use super::transaction_coordinator::{AddPartition, Transactional};
use super::world::{Sim, World, check};

const VERIFICATION_TIMEOUT_MS: i64 = 400;

pub(super) fn start(world: &Sim) {
    for id in NODES {
        world.cluster.borrow_mut().start(world, id);
        world.spawn(replicate(world.clone(), id));
        world.spawn(maintain(world.clone(), id));
    }
    Topic::ALL.into_iter().for_each(|topic| world.cluster.borrow_mut().elect(world, topic));
    world.spawn(coordinate(world.clone()));
}

async fn replicate(world: Sim, id: usize) {
    loop {
        world.sleep_up_to(8).await;
        world.cluster.borrow_mut().replicate(&world, id);
    }
}

async fn maintain(world: Sim, id: usize) {
    let pause_ms = world.pick(&[150, 500]);
    loop {
        world.sleep_up_to(pause_ms).await;
        let cluster = world.cluster.borrow();
        let Some(storage) = &cluster.nodes[id].storage else { continue };
        storage.upkeep(world.now_ms(), false).expect("the disk works");
        let compacted =
            cluster.compact(&world, id, world.pick(&Topic::COMPACTED), world.pick(&[Demand::Normal, Demand::Now]));
        check!(compacted.is_ok(), "compaction succeeds: node {id}: {compacted:?}");
    }
}

async fn coordinate(world: Sim) {
    loop {
        world.sleep_up_to(20).await;
        for topic in Topic::ALL.into_iter().filter(|topic| Leader::of(&world, *topic).is_err()) {
            world.cluster.borrow_mut().elect(&world, topic);
        }
        world.transactions.borrow_mut().keep_time(&world);
        world.groups.borrow_mut().keep_time(&world);
        if world.chance(10) {
            audit::compare_replicas(&world);
        }
    }
}

/// One leadership of a partition.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Leader {
    topic: Topic,
    pub(super) epoch: LeaderEpoch,
}

impl Leader {
    pub(super) fn of(world: &World, topic: Topic) -> Result<Leader, Error> {
        world.cluster.borrow().leader(topic).map(|(_, epoch)| Leader { topic, epoch }).ok_or(Error::Retriable)
    }

    /// Returns the log while the leadership lasts.
    pub(super) fn log(self, world: &World) -> Result<Arc<PartitionLog>, Error> {
        let leader = world.cluster.borrow().leader(self.topic);
        leader.filter(|(_, epoch)| *epoch == self.epoch).map(|(log, _)| log).ok_or(Error::Retriable)
    }

    /// Appends as for `acks=all`, and returns the base offset.
    pub(super) fn append(self, world: &World, batch: &OwnedBatch, admission: Admission) -> Result<Offset, Error> {
        let (log, now_ms) = (self.log(world)?, world.now_ms());
        if world.cluster.borrow().partition(self.topic).in_sync.len() < IN_SYNC_MIN || world.fault("refused appends", 1)
        {
            return Err(Error::Retriable);
        }
        let append = Append { leader_epoch: self.epoch, now_ms, sync: SyncClass::Commit, privileged: true };
        match log.append_checked(batch.as_valid(), now_ms, append, admission) {
            Ok(appended) => Ok(appended.base_offset),
            Err(AppendError::Producer(error)) => Err(Error::Partition(error)),
            Err(error) => panic!("an append failed: {error}"),
        }
    }

    /// Waits until the high watermark reaches the present end of the log.
    pub(super) async fn committed(self, world: &World) -> Result<(), Error> {
        let end_offset = self.log(world)?.log_end_offset();
        while self.log(world)?.high_watermark() < end_offset {
            world.sleep(2).await;
        }
        Ok(())
    }

    /// Asks the transaction coordinator before the first batch of a transaction (KIP-890).
    pub(super) async fn verify(
        self,
        world: &Sim,
        transaction: &Transactional,
        sequence: i32,
    ) -> Result<Option<Guard>, Error> {
        let Producer { id: producer_id, epoch: producer_epoch } = transaction.producer;
        let batch = ProducerBatch {
            producer_id,
            producer_epoch,
            first_sequence: sequence,
            last_sequence: sequence,
            is_transactional: true,
        };
        let guard = self.log(world)?.begin_verification(&batch, transaction.is_version_2).map_err(Error::Partition)?;
        if guard.is_some() {
            let request = AddPartition {
                transaction: transaction.clone(),
                topic: self.topic,
                verify_only: !transaction.is_version_2,
            };
            call_within(world, &request, VERIFICATION_TIMEOUT_MS).await?;
        }
        transaction.validity.check().map(|()| guard)
    }
}

#[derive(Clone, Debug)]
pub(super) struct Produce {
    pub(super) topic: Topic,
    pub(super) producer: Producer,
    pub(super) sequence: i32,
    pub(super) transaction: Option<Transactional>,
    pub(super) records: Vec<Record>,
}

impl Request for Produce {
    type Response = Offset;

    async fn serve(&self, world: &Sim) -> Result<Offset, Error> {
        let leader = Leader::of(world, self.topic)?;
        let batch =
            encode(&self.records, world.now_ms()).producer(self.producer.id, self.producer.epoch, self.sequence);
        let (batch, guard) = match &self.transaction {
            Some(transaction) => (batch.transactional(), leader.verify(world, transaction, self.sequence).await?),
            None => (batch, None),
        };
        let base_offset = leader.append(world, &batch.build(), Admission::Guarded(guard))?;
        if let Some(transaction) = self.transaction.as_ref().filter(|_| guard.is_some()) {
            world.transactions.borrow_mut().check_knows(world, transaction, self.topic);
        }
        leader.committed(world).await.map(|()| base_offset)
    }
}

#[derive(Clone, Debug)]
pub(super) struct WriteMarker {
    pub(super) topic: Topic,
    pub(super) marker: Marker,
    pub(super) validity: Validity,
}

impl Request for WriteMarker {
    type Response = Offset;

    async fn serve(&self, world: &Sim) -> Result<Offset, Error> {
        self.validity.check()?;
        let leader = Leader::of(world, self.topic)?;
        let append =
            || leader.append(world, &marker_batch(&self.marker, world.now_ms()), Admission::Marker(self.marker));
        let offset = match self.topic {
            Topic::Offsets => world.groups.borrow_mut().write_marker(world, &self.marker, append)?,
            _ => append()?,
        };
        leader.committed(world).await.map(|()| offset)
    }
}
