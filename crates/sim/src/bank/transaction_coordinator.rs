//! Drives the transaction coordinator on the leader of its partition, as `coordinator/src/transaction` does.

use std::cell::Cell;
use std::rc::Rc;

use chronik_log::{Admission, PartitionLog};
use chronik_state::group::Ticket;
use chronik_state::partition::producers::{Marker, ProducerError};
use chronik_state::transaction::{
    AddRequest, Effects, EndRequest, InitRequest, Markers, Producer, Reply, Transaction, TransactionConfig,
    TransactionError, Transactions,
};

use super::broker::{Leader, WriteMarker};
use super::cluster::{Topic, scan};
use super::history::{decode, encode};
use super::network::{Error, Request, Validity, call};
use super::world::{Sim, World, check};

const TICKET: Ticket = Ticket(0);
const TRANSACTION_TIMEOUT_MS: i32 = 500;
const CONFIG: TransactionConfig = TransactionConfig {
    timeout_ms_max: TRANSACTION_TIMEOUT_MS,
    id_expiration_ms: 1_000,
    expiration_check_interval_ms: 100,
};

/// Identifies a transaction in requests.
#[derive(Clone, Debug)]
pub(super) struct Transactional {
    pub(super) id: String,
    pub(super) producer: Producer,
    pub(super) is_version_2: bool,
    /// Before version 2 it ends when the next transaction begins in the same epoch.
    pub(super) validity: Validity,
}

pub(super) struct TransactionCoordinator {
    leader: Option<Leader>,
    pub(super) machine: Transactions,
    /// A record in the log holds an index into this list: the real encoding belongs to the broker.
    values: Vec<Transaction>,
}

impl Default for TransactionCoordinator {
    fn default() -> Self {
        TransactionCoordinator { leader: None, machine: Transactions::new(CONFIG), values: Vec::new() }
    }
}

impl TransactionCoordinator {
    /// Stores an id whose epochs are almost exhausted. To be called before the first request.
    pub(super) fn age(&mut self, world: &World, id: &str) {
        let init = InitProducer { id: id.to_owned(), expected: None }.decide(world, &self.machine);
        let mut value = init.append.and_then(|append| append.value).expect("the id is new");
        value.producer.epoch = i16::MAX - 1 - world.below(12) as i16;
        let _ =
            Leader::of(world, Topic::TransactionState).and_then(|leader| self.store(world, leader, id, Some(value)));
    }

    pub(super) fn keep_time(&mut self, world: &Sim) {
        let Ok(leader) = self.load(world) else { return };
        while self.machine.next_deadline().is_some_and(|deadline| deadline <= world.now_ms()) {
            world.count("transaction timeouts and expiries");
            self.carry_out(world, leader, self.machine.on_deadline(world.now_ms()));
        }
    }

    /// Checks that a replica with the leader's whole log gives the state of the running coordinator.
    pub(super) fn check_replay(&mut self, world: &Sim, log: &PartitionLog) {
        if self.load(world).is_ok() {
            let (replayed, live) = (self.replay(log), &self.machine);
            check!(
                replayed.iter().eq(live.iter()),
                "a replay gives the coordinator's state: {replayed:?}, not {live:?}"
            );
        }
    }

    /// Checks that the coordinator will end the transaction that a batch may just have opened.
    pub(super) fn check_knows(&mut self, world: &Sim, transaction: &Transactional, topic: Topic) {
        let (Ok(_), Some((log, _))) = (self.load(world), world.cluster.borrow().leader(topic)) else { return };
        let is_open = log.with_producers(|producers| {
            producers
                .iter()
                .any(|(id, state)| id == transaction.producer.id && state.transaction_first_offset().is_some())
        });
        let known = self.machine.get(&transaction.id).filter(|known| known.partitions.contains_key(&topic.name()));
        check!(!is_open || known.is_some(), "no transaction hangs: {transaction:?} is open only in {topic:?}");
    }

    fn load(&mut self, world: &Sim) -> Result<Leader, Error> {
        let leader = Leader::of(world, Topic::TransactionState)?;
        if self.leader.replace(leader) != Some(leader) {
            self.machine = self.replay(&*leader.log(world)?);
            let effects = self.machine.on_loaded(world.now_ms());
            self.carry_out(world, leader, effects);
        }
        Ok(leader)
    }

    fn replay(&self, log: &PartitionLog) -> Transactions {
        let mut machine = Transactions::new(CONFIG);
        scan(log, 0..log.log_end_offset(), |batch| {
            for (_, (id, index)) in decode(batch) {
                machine.replay(&id, index.map(|index| self.values[index as usize].clone()));
            }
        });
        machine
    }

    fn carry_out(&mut self, world: &Sim, leader: Leader, mut effects: Effects) -> Option<Reply> {
        if let Some(append) = effects.append.take() {
            let stored = self.store(world, leader, &append.transactional_id, append.value.clone());
            let outcome = stored.map_err(|_| TransactionError::CoordinatorNotAvailable);
            effects = self.machine.on_appended(append, outcome, world.now_ms());
        }
        for markers in effects.markers {
            let pending = Rc::new(Cell::new(markers.partitions.len()));
            for topic in Topic::ALL.into_iter().filter(|topic| markers.partitions.contains_key(&topic.name())) {
                world.spawn(write_marker(world.clone(), leader, markers.clone(), topic, Rc::clone(&pending)));
            }
            world.spawn(complete(world.clone(), leader, markers, pending));
        }
        effects.reply.map(|(_, reply)| reply)
    }

    fn store(&mut self, world: &World, leader: Leader, id: &str, value: Option<Transaction>) -> Result<(), Error> {
        let record = (id.to_owned(), value.as_ref().map(|_| self.values.len() as i64));
        let offset = leader.append(world, &encode(&[record], world.now_ms()).build(), Admission::Trusted)?;
        world.note(format_args!("TransactionState {offset}: {id} = {value:?}"));
        self.values.extend(value);
        Ok(())
    }
}

/// Repeats one marker. A deposed coordinator goes on for a while, until it learns of its successor.
async fn write_marker(world: Sim, leader: Leader, markers: Markers, topic: Topic, pending: Rc<Cell<usize>>) {
    let Markers { producer, commit, transaction_version, .. } = markers;
    let marker = Marker {
        producer_id: producer.id,
        producer_epoch: producer.epoch,
        coordinator_epoch: leader.epoch,
        commit,
        transaction_version,
    };
    let request = WriteMarker { topic, marker, validity: Validity::default() };
    if leader.committed(&world).await.is_err() {
        return;
    }
    while !matches!(
        call(&world, &request).await,
        Ok(_) | Err(Error::Partition(ProducerError::InvalidProducerEpoch { .. }))
    ) {
        let is_deposed = leader.log(&world).is_err();
        if is_deposed && !world.fault("markers of deposed coordinators", 80) {
            return;
        }
        world.sleep_up_to(if is_deposed { 200 } else { 20 }).await;
    }
    // Before version 2, a late copy from the same coordinator would end the next transaction (KIP-1228).
    if transaction_version < 2 {
        request.validity.end();
    }
    pending.update(|count| count - 1);
}

async fn complete(world: Sim, leader: Leader, markers: Markers, pending: Rc<Cell<usize>>) {
    while pending.get() > 0 && leader.log(&world).is_ok() {
        world.sleep(3).await;
    }
    if leader.log(&world).is_ok() {
        let mut coordinator = world.transactions.borrow_mut();
        let effects = coordinator.machine.on_markers_committed(&markers, world.now_ms());
        coordinator.carry_out(&world, leader, effects);
    }
}

/// Carries out a decision, and returns its reply when the log is committed.
async fn ask(world: &Sim, decide: impl FnOnce(&Transactions) -> Effects) -> Result<Producer, Error> {
    let leader = world.transactions.borrow_mut().load(world)?;
    let effects = decide(&world.transactions.borrow().machine);
    let reply = world.transactions.borrow_mut().carry_out(world, leader, effects).expect("a request gets a reply");
    leader.committed(world).await?;
    reply.map_err(|error| match error {
        TransactionError::ConcurrentTransactions | TransactionError::CoordinatorNotAvailable => Error::Retriable,
        error => Error::Transaction(error),
    })
}

#[derive(Clone, Debug)]
pub(super) struct InitProducer {
    pub(super) id: String,
    pub(super) expected: Option<Producer>,
}

impl InitProducer {
    fn decide(&self, world: &World, machine: &Transactions) -> Effects {
        let request = InitRequest {
            transactional_id: self.id.clone(),
            timeout_ms: TRANSACTION_TIMEOUT_MS,
            expected: self.expected,
            unused_producer_id: Some(world.unique_id()),
        };
        machine.on_init(TICKET, &request, world.now_ms())
    }
}

impl Request for InitProducer {
    type Response = Producer;

    async fn serve(&self, world: &Sim) -> Result<Producer, Error> {
        ask(world, |machine| self.decide(world, machine)).await
    }
}

#[derive(Clone, Debug)]
pub(super) struct AddPartition {
    pub(super) transaction: Transactional,
    pub(super) topic: Topic,
    pub(super) verify_only: bool,
}

impl Request for AddPartition {
    type Response = Producer;

    async fn serve(&self, world: &Sim) -> Result<Producer, Error> {
        let (transactional_id, producer, topic) =
            (self.transaction.id.clone(), self.transaction.producer, self.topic.name());
        if !self.verify_only {
            let request = AddRequest { transactional_id, producer, partitions: [(topic, [0].into())].into() };
            return ask(world, |machine| machine.on_add(TICKET, &request, world.now_ms())).await;
        }
        let verify = |machine: &Transactions| match machine.verify(&transactional_id, producer)?.contains_key(&topic) {
            true => Ok(producer),
            false => Err(TransactionError::InvalidTxnState),
        };
        ask(world, |machine| Effects { reply: Some((TICKET, verify(machine))), ..Effects::default() }).await
    }
}

#[derive(Clone, Debug)]
pub(super) struct EndTransaction {
    pub(super) transaction: Transactional,
    pub(super) commit: bool,
}

impl Request for EndTransaction {
    type Response = Producer;

    async fn serve(&self, world: &Sim) -> Result<Producer, Error> {
        self.transaction.validity.check()?;
        let request = EndRequest {
            transactional_id: self.transaction.id.clone(),
            producer: self.transaction.producer,
            commit: self.commit,
            bumps_epoch: self.transaction.is_version_2,
            unused_producer_id: Some(world.unique_id()),
        };
        ask(world, |machine| machine.on_end(TICKET, &request, world.now_ms())).await
    }
}
