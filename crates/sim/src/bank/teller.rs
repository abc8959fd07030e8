//! Tellers: exactly-once processors that turn each order into a debit and a credit.
//!
//! The orders are not stored: each partition has one at every offset.

use std::collections::BTreeMap;

use chronik_state::ids::{Offset, PartitionIndex};
use chronik_state::transaction::Producer;

use super::audit::{Fate, Transfer};
use super::broker::Produce;
use super::cluster::Topic;
use super::group_coordinator::{CommitOffset, FetchOffset, STANDALONE, TELLERS};
use super::history::Record;
use super::member::Member;
use super::network::{Error, Request, Validity, call, retry};
use super::transaction_coordinator::{AddPartition, EndTransaction, InitProducer, Transactional};
use super::world::{Phase, Sim};
use super::writers::profile;

const COUNT: usize = 3;
/// Longer than a session and a transaction may last.
const PAUSE_MS: i64 = 1_200;
/// Shorter than a transaction may last.
const LATE_COMMIT_MS: i64 = 300;

pub(super) fn start(world: &Sim) {
    for number in 0..COUNT {
        let id = format!("teller-{number}");
        if world.chance(30) {
            world.transactions.borrow_mut().age(world, &id);
        }
        spawn(world, id);
    }
}

/// Starts a process, and another whenever it has ended without a successor.
fn spawn(world: &Sim, id: String) {
    let world = world.clone();
    world.clone().spawn(async move {
        let transaction = Transactional {
            id: id.clone(),
            producer: Producer::NONE,
            is_version_2: world.chance(60),
            validity: Validity::default(),
        };
        let member = Member::new(&world, &id);
        let mut teller = Teller {
            world: world.clone(),
            transaction,
            member,
            sequences: BTreeMap::new(),
            is_zombie: false,
            is_killed: false,
        };
        let ended = teller.run().await;
        world.note(format_args!("{id} ends: {ended:?}"));
        if !teller.is_killed {
            teller.member.leave(&world).await;
        }
        if !teller.is_zombie && world.phase.get() < Phase::Closing {
            spawn(&world, id);
        }
    });
}

struct Teller {
    world: Sim,
    transaction: Transactional,
    member: Member,
    sequences: BTreeMap<Topic, i32>,
    /// Another process has started with the same transactional id.
    is_zombie: bool,
    is_killed: bool,
}

impl Teller {
    async fn run(&mut self) -> Result<(), Error> {
        self.init(None).await?;
        while self.world.phase.get() < if self.is_zombie { Phase::Healing } else { Phase::Closing } {
            let Some((partition, offset)) = self.next_order().await else {
                self.world.sleep_up_to(40).await;
                continue;
            };
            if self.transfer(partition, offset).await.is_err() {
                self.member.positions.clear();
                self.init(Some(self.transaction.producer)).await?;
            }
        }
        Ok(())
    }

    async fn next_order(&mut self) -> Option<(PartitionIndex, Offset)> {
        let partition = self.member.poll(&self.world).await?;
        let offset = match self.member.positions.get(&partition) {
            Some(position) => *position,
            None => call(&self.world, &FetchOffset { partition }).await.ok()?,
        };
        self.member.positions.insert(partition, offset);
        Some((partition, offset))
    }

    /// Runs one transaction. After an error the producer needs a new epoch.
    async fn transfer(&mut self, partition: PartitionIndex, offset: Offset) -> Result<(), Error> {
        let world = self.world.clone();
        let previous = std::mem::take(&mut self.transaction.validity);
        if !self.transaction.is_version_2 {
            previous.end();
        }
        let key = format!("transfer-{}", world.unique_id());
        let note = |fate| world.books.borrow_mut().insert(key.clone(), Transfer { partition, offset, fate });
        note(Fate::Aborted);
        let written = self.write(&key, partition, offset).await;
        let commit = written.is_ok() && world.chance(80);
        if commit {
            note(Fate::Unknown);
        }
        // Another member takes the partition while its offset is pending, and the transaction may still commit (KIP-447).
        if commit && world.fault("late commits", 3) {
            self.member.leave(&world).await;
            self.member = Member::new(&world, &self.transaction.id);
            world.sleep_up_to(LATE_COMMIT_MS).await;
        }
        let next = self.send(&EndTransaction { transaction: self.transaction.clone(), commit }).await?;
        self.continue_as(next);
        world.count(if commit { "commits" } else { "aborts" });
        if commit {
            note(Fate::Committed);
            self.member.positions.entry(partition).and_modify(|position| *position = offset + 1);
        }
        if self.transaction.is_version_2 { Ok(()) } else { written }
    }

    async fn write(&mut self, key: &str, partition: PartitionIndex, offset: Offset) -> Result<(), Error> {
        let amount = 1 + self.world.below(1_000);
        self.produce(Topic::Debits, vec![(key.to_owned(), Some(-amount))]).await?;
        while self.world.chance(45) {
            self.produce(Topic::Profiles, vec![profile(&self.world), profile(&self.world)]).await?;
        }
        self.produce(Topic::Credits, vec![(key.to_owned(), Some(amount))]).await?;
        self.add(Topic::Offsets).await?;
        let transaction = Some(self.transaction.clone());
        let commit = CommitOffset {
            group: TELLERS,
            member: Some(self.member.identity()),
            partition,
            offset: offset + 1,
            transaction,
        };
        if self.world.chance(30) {
            self.send(&CommitOffset { group: STANDALONE, member: None, partition: 0, ..commit.clone() }).await?;
        }
        self.send(&commit).await
    }

    async fn produce(&mut self, topic: Topic, records: Vec<Record>) -> Result<(), Error> {
        self.add(topic).await?;
        let next = self.sequences.entry(topic).or_default();
        let sequence = std::mem::replace(next, *next + records.len() as i32);
        let (producer, transaction) = (self.transaction.producer, Some(self.transaction.clone()));
        let request = Produce { topic, producer, sequence, transaction, records };
        // With a short `delivery.timeout.ms` the abort races with the batch.
        let sent = if self.world.chance(30) { call(&self.world, &request).await } else { self.send(&request).await };
        sent.map(drop)
    }

    async fn add(&mut self, topic: Topic) -> Result<(), Error> {
        if !self.transaction.is_version_2 {
            self.send(&AddPartition { transaction: self.transaction.clone(), topic, verify_only: false }).await?;
        }
        Ok(())
    }

    async fn init(&mut self, expected: Option<Producer>) -> Result<(), Error> {
        let producer = self.send(&InitProducer { id: self.transaction.id.clone(), expected }).await?;
        self.continue_as(producer);
        Ok(())
    }

    fn continue_as(&mut self, producer: Producer) {
        if std::mem::replace(&mut self.transaction.producer, producer) != producer {
            self.sequences.clear();
            // The new epoch fences late requests, so they stay valid.
            self.transaction.validity = Validity::default();
        }
    }

    /// Sends a request, unless the process is killed first. It may also pause, and be replaced meanwhile.
    async fn send<R: Request>(&mut self, request: &R) -> Result<R::Response, Error> {
        let world = &self.world;
        if world.fault("paused clients", 2) {
            if !self.is_zombie && world.fault("zombies", 40) {
                self.is_zombie = true;
                spawn(world, self.transaction.id.clone());
            }
            world.sleep_up_to(PAUSE_MS).await;
            self.is_killed |= world.fault("killed clients", 15);
        }
        self.is_killed |= world.phase.get() >= Phase::Closing;
        if self.is_killed { Err(Error::Retriable) } else { retry(world, request).await }
    }
}
