//! The checks of replicas against each other, of healing, and of the bank's books at the end.

use std::collections::BTreeMap;

use chronik_log::PartitionLog;
use chronik_state::ids::{Offset, PartitionIndex};
use chronik_state::partition::compaction::Demand;
use chronik_state::partition::producers::ProducerState;

use super::cluster::{DELETE_RETENTION_MS, NODES, Topic};
use super::group_coordinator::ORDER_PARTITIONS;
use super::reader::Reader;
use super::world::{Phase, Sim, World, check};

const HEALING_MS: i64 = 10_000;

/// Every transaction that a teller has begun, by the key of its records.
pub(super) type Books = BTreeMap<String, Transfer>;

#[derive(Debug)]
pub(super) struct Transfer {
    pub(super) partition: PartitionIndex,
    pub(super) offset: Offset,
    pub(super) fate: Fate,
}

/// The outcome of a transaction as its client knows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fate {
    /// The client has not asked for a commit.
    Aborted,
    Unknown,
    Committed,
}

pub(super) async fn heal_and_audit(world: &Sim) {
    world.phase.set(Phase::Healing);
    let offsets = || ORDER_PARTITIONS.map(|partition| world.groups.borrow().position(partition).0);
    let before = offsets();
    wait_until(world, "every partition is processed again", || {
        offsets().iter().zip(before).all(|(now, before)| *now > before)
    })
    .await;
    world.phase.set(Phase::Closing);
    wait_until(world, "no transaction hangs", || is_quiet(world)).await;
    NODES.into_iter().for_each(|node| check_books(world, node));
    // The first passes remove the old values, the second ones make the horizons of the tombstones final, the third remove them.
    for pause_ms in [0, 0, DELETE_RETENTION_MS] {
        world.sleep(pause_ms).await;
        for (node, topic) in NODES.into_iter().flat_map(|node| Topic::COMPACTED.map(|topic| (node, topic))) {
            world.cluster.borrow().compact(world, node, topic, Demand::Now).expect("compaction succeeds");
            Reader::new(world, topic).read(world, node);
        }
        compare_replicas(world);
    }
    for node in NODES {
        let Reader { records, table, .. } = read_all(world, node, Topic::Profiles);
        check!(
            records == table.len(),
            "compaction leaves one record per key: node {node} has {records} for {}",
            table.len()
        );
    }
    world.phase.set(Phase::Done);
}

/// Compares each replica that has the leader's whole log with the leader, and its replay with the running coordinator.
pub(super) fn compare_replicas(world: &Sim) {
    let cluster = world.cluster.borrow();
    for (node, topic) in NODES.into_iter().flat_map(|node| Topic::ALL.map(|topic| (node, topic))) {
        let (Some(log), Some((leader, _))) = (cluster.log(node, topic), cluster.leader(topic)) else { continue };
        let end = |log: &PartitionLog| (log.log_end_offset(), log.epoch_at(log.log_end_offset() - 1));
        if end(&log) != end(&leader) {
            continue;
        }
        let (own, leaders) = (producers(&log), producers(&leader));
        check!(
            covers(&own, &leaders) && covers(&leaders, &own),
            "replicas agree on producers: {topic:?} on node {node}: {own:?}, not {leaders:?}"
        );
        let mut offset = 0;
        for run in cluster.partition(topic).history.epochs.chunk_by(PartialEq::eq) {
            check!(
                log.epoch_at(offset) == Some(run[0]),
                "replicas agree on leader epochs: {topic:?} on node {node} at {offset}"
            );
            offset += run.len() as Offset;
        }
        match topic {
            Topic::Offsets => world.groups.borrow_mut().check_replay(world, &log),
            Topic::TransactionState => world.transactions.borrow_mut().check_replay(world, &log),
            _ => continue,
        }
        world.count("compared replays");
    }
}

/// The epoch, last sequence and open transaction of each producer.
type ProducerFacts = BTreeMap<i64, (i16, i32, Option<Offset>)>;

fn producers(log: &PartitionLog) -> ProducerFacts {
    let facts = |state: &ProducerState| {
        (state.producer_epoch(), state.last_sequence().max(-1), state.transaction_first_offset())
    };
    log.with_producers(|producers| producers.iter().map(|(id, state)| (id, facts(state))).collect())
}

/// A truncation keeps the epoch of the batches that it removes, so a replica may be ahead by an epoch without batches.
fn covers(one: &ProducerFacts, other: &ProducerFacts) -> bool {
    other.iter().all(|(id, facts @ (epoch, sequence, open))| match one.get(id) {
        Some(known) if known.0 == *epoch => known == facts,
        Some(known) if known.0 > *epoch => open.is_none(),
        _ => *sequence < 0 && open.is_none(),
    })
}

async fn wait_until(world: &World, promise: &str, holds: impl Fn() -> bool) {
    let deadline_ms = world.now_ms() + HEALING_MS;
    while !holds() {
        check!(world.now_ms() < deadline_ms, "{promise}: not within {HEALING_MS} ms");
        world.sleep(20).await;
    }
}

/// Whether all transactional ids have expired, and every record is stable on every node.
fn is_quiet(world: &World) -> bool {
    let cluster = world.cluster.borrow();
    let is_stable = |topic| {
        let end_offset = cluster.leader(topic).map(|(log, _)| log.log_end_offset());
        let stable_offset = |node| cluster.log(node, topic).map(|log| log.last_stable_offset(log.high_watermark()));
        end_offset.is_some() && NODES.map(stable_offset) == [end_offset; 3]
    };
    world.transactions.borrow().machine.iter().next().is_none() && Topic::ALL.into_iter().all(is_stable)
}

fn read_all(world: &World, node: usize, topic: Topic) -> Reader {
    let mut reader = Reader::new(world, topic);
    reader.read(world, node);
    let end_offset = world.cluster.borrow().partition(topic).history.end_offset();
    check!(reader.position == end_offset, "no transaction hangs: {topic:?} on node {node} at {}", reader.position);
    reader
}

fn check_books(world: &World, node: usize) {
    let [debits, credits] = [Topic::Debits, Topic::Credits].map(|topic| read_all(world, node, topic));
    let sum: i64 = debits.table.values().chain(credits.table.values()).sum();
    let is_once = debits.records == debits.table.len() && credits.records == credits.table.len();
    check!(
        sum == 0 && is_once,
        "money keeps its sum: {sum} in {} debits and {} credits",
        debits.records,
        credits.records
    );
    let books = world.books.borrow();
    for (key, transfer) in books.iter().filter(|(_, transfer)| transfer.fate != Fate::Unknown) {
        let is_visible = debits.table.contains_key(key);
        check!(
            is_visible == (transfer.fate == Fate::Committed),
            "a transaction ends as its client was told: {key}: {transfer:?}"
        );
    }
    for partition in ORDER_PARTITIONS {
        let transfers = debits.table.keys().map(|key| &books[key]).filter(|transfer| transfer.partition == partition);
        let mut orders: Vec<Offset> = transfers.map(|transfer| transfer.offset).collect();
        orders.sort_unstable();
        let (position, is_unstable) = world.groups.borrow().position(partition);
        check!(!is_unstable, "no transaction hangs: partition {partition} has a pending offset");
        check!(
            orders.iter().copied().eq(0..position),
            "each order is booked once: partition {partition} at {position}: {orders:?}"
        );
    }
}
