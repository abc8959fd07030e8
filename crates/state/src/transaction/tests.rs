use proptest::prelude::*;

use super::TransactionError::*;
use super::TransactionState::*;
use super::*;

const TIMEOUT_MS: i32 = 1000;
const V1: bool = false;
const V2: bool = true;

/// A coordinator of the id "t", with its log.
struct Driver {
    shard: Transactions,
    log: Vec<Option<Transaction>>,
    markers: Vec<Markers>,
    log_refuses: bool,
    unused_id: i64,
    now: TimestampMs,
}

fn at(id: i64, epoch: i16) -> Producer {
    Producer { id, epoch }
}

impl Driver {
    /// Producer 1 has an open transaction in `epoch`.
    fn open(epoch: i16) -> Self {
        let shard = Transactions::new(TransactionConfig::default());
        let mut driver =
            Driver { shard, log: Vec::new(), markers: Vec::new(), log_refuses: false, unused_id: 1, now: 0 };
        assert_eq!(driver.init(None), Ok(at(1, 0)));
        driver.add(at(1, 0), 0).unwrap();
        driver.log.push(Some(Transaction { producer: at(1, epoch), ..driver.shard.get("t").unwrap().clone() }));
        driver.reload();
        driver
    }

    fn run(&mut self, mut effects: Effects) -> Option<Reply> {
        if let Some(append) = effects.append.take() {
            let outcome = if self.log_refuses { Err(CoordinatorNotAvailable) } else { Ok(()) };
            self.log.extend(outcome.map(|()| append.value.clone()));
            effects = self.shard.on_appended(append, outcome, self.now);
        }
        self.markers.extend(effects.markers);
        let (_, reply) = effects.reply?;
        self.unused_id += i64::from(reply.is_ok_and(|producer| producer.id == self.unused_id));
        Some(reply)
    }

    fn init(&mut self, expected: Option<Producer>) -> Reply {
        let unused_producer_id = Some(self.unused_id);
        let request =
            InitRequest { transactional_id: "t".into(), timeout_ms: TIMEOUT_MS, expected, unused_producer_id };
        self.run(self.shard.on_init(Ticket(0), &request, self.now)).unwrap()
    }

    fn add(&mut self, producer: Producer, partition: i32) -> Reply {
        let partitions = [("a".into(), [partition].into())].into();
        let request = AddRequest { transactional_id: "t".into(), producer, partitions };
        self.run(self.shard.on_add(Ticket(0), &request, self.now)).unwrap()
    }

    fn end(&mut self, producer: Producer, commit: bool, bumps_epoch: bool) -> Reply {
        let unused_producer_id = Some(self.unused_id);
        let request = EndRequest { transactional_id: "t".into(), producer, commit, bumps_epoch, unused_producer_id };
        self.run(self.shard.on_end(Ticket(0), &request, self.now)).unwrap()
    }

    /// Returns the producer, result and version of the markers.
    fn write_markers(&mut self) -> Option<(Producer, bool, i8)> {
        let markers = self.markers.pop()?;
        self.run(self.shard.on_markers_committed(&markers, self.now));
        Some((markers.producer, markers.commit, markers.transaction_version))
    }

    fn wait(&mut self, ms: i64) {
        self.now += ms;
        while self.shard.next_deadline().is_some_and(|deadline| deadline <= self.now) {
            self.run(self.shard.on_deadline(self.now));
        }
    }

    fn reload(&mut self) {
        self.markers.clear();
        self.shard = Transactions::new(TransactionConfig::default());
        self.log.iter().for_each(|value| self.shard.replay("t", value.clone()));
        let effects = self.shard.on_loaded(self.now);
        self.run(effects);
    }

    fn state(&self) -> Option<TransactionState> {
        self.shard.get("t").map(|known| known.state)
    }
}

#[test]
fn a_delayed_end_of_version_2_cannot_end_the_next_transaction() {
    let mut driver = Driver::open(0);
    assert_eq!(driver.end(at(1, 0), true, V2), Ok(at(1, 1)));
    assert_eq!(driver.add(at(1, 1), 0), Err(ConcurrentTransactions));
    assert_eq!(driver.end(at(1, 1), false, V2), Err(ConcurrentTransactions));
    assert_eq!(driver.write_markers(), Some((at(1, 1), true, 2)));
    assert_eq!(driver.end(at(1, 0), true, V2), Ok(at(1, 1)), "a retry");
    assert_eq!(driver.end(at(1, 0), false, V2), Err(InvalidTxnState));
    assert_eq!(driver.end(at(1, 1), true, V2), Err(InvalidTxnState));
    driver.add(at(1, 1), 0).unwrap();
    assert_eq!(driver.end(at(1, 0), true, V2), Err(ProducerFenced));
    assert_eq!(driver.state(), Some(Ongoing));
}

#[test]
fn version_1_keeps_the_epoch_and_verifies_only_an_open_transaction() {
    let mut driver = Driver::open(0);
    assert!(driver.shard.verify("t", at(1, 0)).unwrap()["a"].contains(&0));
    assert_eq!(driver.end(at(1, 0), false, V1), Ok(at(1, 0)));
    assert_eq!(driver.shard.verify("t", at(1, 0)), Err(ConcurrentTransactions));
    assert_eq!(driver.write_markers(), Some((at(1, 0), false, 0)));
    assert!(driver.shard.verify("t", at(1, 0)).unwrap().is_empty());
    assert_eq!(driver.end(at(1, 0), false, V1), Ok(at(1, 0)));
    assert_eq!(driver.end(at(1, 0), true, V1), Err(InvalidTxnState));
}

/// KAFKA-19367 and KAFKA-9666.
#[test]
fn a_new_producer_aborts_with_one_bump_also_after_failed_appends() {
    let mut driver = Driver::open(0);
    driver.log_refuses = true;
    (0..3).for_each(|_| assert_eq!(driver.init(None), Err(CoordinatorNotAvailable)));
    driver.log_refuses = false;
    assert_eq!(driver.init(None), Err(ConcurrentTransactions));
    assert_eq!(driver.write_markers(), Some((at(1, 1), false, 2)));
    assert_eq!(driver.end(at(1, 0), false, V2), Err(ProducerFenced));
    assert_eq!(driver.init(None), Ok(at(1, 2)));
    driver.add(at(1, 2), 0).unwrap();
    assert_eq!(driver.init(Some(at(1, 0))), Err(ProducerFenced));
    assert_eq!(driver.state(), Some(Ongoing), "the zombie has not aborted the transaction of its successor");
}

#[test]
fn a_timeout_counts_from_the_first_partition_and_the_producer_recovers_after_a_failover() {
    let mut driver = Driver::open(0);
    driver.wait(999);
    driver.add(at(1, 0), 1).unwrap();
    driver.wait(1);
    driver.reload();
    assert_eq!(driver.markers[0].partitions["a"], [0, 1].into());
    assert_eq!(driver.write_markers(), Some((at(1, 1), false, 2)));
    assert_eq!(driver.end(at(1, 0), true, V1), Err(ProducerFenced));
    assert_eq!(driver.end(at(1, 0), true, V2), Err(ProducerFenced));
    assert_eq!(driver.init(Some(at(1, 0))), Ok(at(1, 1)));
}

#[test]
fn the_last_epoch_rotates_the_producer_id() {
    let mut driver = Driver::open(32766);
    assert_eq!(driver.end(at(1, 32766), true, V2), Ok(at(2, 0)));
    driver.reload();
    assert_eq!(driver.add(at(2, 0), 0), Err(ConcurrentTransactions));
    assert_eq!(driver.write_markers(), Some((at(1, 32767), true, 2)));
    assert_eq!(driver.end(at(1, 32766), true, V2), Ok(at(2, 0)), "a retry");
    assert_eq!(driver.add(at(2, 0), 0), Ok(at(2, 0)));
}

/// KAFKA-20090.
#[test]
fn a_timeout_in_the_last_epoch_never_gives_a_client_epoch_32767() {
    let mut driver = Driver::open(32766);
    driver.wait(1000);
    driver.write_markers();
    assert_eq!(driver.add(at(1, 32767), 0), Err(ProducerFenced));
    assert_eq!(driver.end(at(1, 32766), false, V2), Ok(at(2, 0)));

    let mut driver = Driver::open(32767);
    driver.wait(1000);
    assert_eq!(driver.write_markers(), Some((at(1, 32767), false, 0)));
    assert_eq!(driver.init(None), Ok(at(2, 0)));
}

#[test]
fn an_id_expires_only_after_its_markers() {
    let eight_days_ms = 8 * 24 * 3_600_000;
    let mut driver = Driver::open(0);
    driver.end(at(1, 0), true, V1).unwrap();
    driver.wait(eight_days_ms);
    driver.log_refuses = true;
    driver.write_markers();
    assert_eq!(driver.state(), Some(PrepareCommit));
    driver.log_refuses = false;
    driver.wait(RETRY_MS);
    assert_eq!(driver.state(), Some(CompleteCommit));
    driver.wait(eight_days_ms);
    assert_eq!(driver.add(at(1, 0), 0), Err(InvalidProducerIdMapping));
    assert_eq!(driver.shard.next_deadline(), None);
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: proptest::test_runner::RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn memory_equals_the_last_record_and_a_decision_never_changes(
        steps in prop::collection::vec((0..7, 0..3_usize, any::<[bool; 2]>()), 0..80),
    ) {
        let mut driver = Driver::open(32763);
        let mut given = vec![at(1, 32763); 3];
        for (step, age, [one, other]) in steps {
            let producer = given[given.len() - 1 - age];
            match step {
                0 => given.extend(driver.init(one.then_some(producer))),
                1 => given.extend(driver.add(producer, one.into())),
                2 => given.extend(driver.end(producer, one, other)),
                3 => _ = driver.write_markers(),
                4 => driver.wait(600),
                5 => driver.reload(),
                _ => driver.log_refuses = one && other,
            }
            prop_assert_eq!(driver.shard.get("t"), driver.log.last().unwrap().as_ref());
            prop_assert_eq!(driver.markers.len() + driver.shard.deadlines.len(), 1);
        }
        prop_assert!(given.iter().all(|producer| producer.epoch < i16::MAX));
        let states: Vec<_> = driver.log.iter().flatten().map(|record| record.state).collect();
        for pair in states.windows(2) {
            match pair[0] {
                Ongoing => prop_assert!(pair[1] == Ongoing || pair[1].is_prepared()),
                PrepareCommit => prop_assert_eq!(pair[1], CompleteCommit),
                PrepareAbort => prop_assert_eq!(pair[1], CompleteAbort),
                _ => {}
            }
        }
    }
}
