//! `read_committed` consumers that fetch from any replica, and compare every response with the history.

use std::collections::{BTreeMap, BTreeSet};

use chronik_log::batch::batches;
use chronik_log::records::marker_of;
use chronik_log::{PartitionLog, ReadRequest};
use chronik_state::ids::Offset;

use super::cluster::{DELETE_RETENTION_MS, NODES, Topic};
use super::history::{Record, Table, apply, decode};
use super::world::{Sim, World, check};

pub(super) fn start(world: &Sim) {
    for (topic, pause_ms) in [(Topic::Debits, 40), (Topic::Credits, 200), (Topic::Profiles, 40), (Topic::Profiles, 400)]
    {
        world.spawn(follow(world.clone(), topic, pause_ms));
    }
}

async fn follow(world: Sim, topic: Topic, pause_ms: i64) {
    let mut reader = Reader::new(&world, topic);
    loop {
        world.sleep_up_to(pause_ms).await;
        // Tombstones are promised only to a consumer that reaches the end within `delete.retention.ms`.
        let is_late = reader.caught_up_ms.is_none_or(|at_ms| world.now_ms() - at_ms >= DELETE_RETENTION_MS);
        if (is_late && Topic::COMPACTED.contains(&topic)) || world.chance(1) {
            reader = Reader::new(&world, topic);
        }
        reader.read(&world, world.pick(&NODES));
    }
}

pub(super) struct Reader {
    topic: Topic,
    fetch_bytes: usize,
    pub(super) position: Offset,
    pub(super) table: Table,
    pub(super) records: usize,
    /// When it last had all stable records.
    caught_up_ms: Option<i64>,
}

impl Reader {
    pub(super) fn new(world: &World, topic: Topic) -> Reader {
        Reader {
            topic,
            fetch_bytes: world.pick(&[1, 300, 5_000]),
            position: 0,
            table: Table::new(),
            records: 0,
            caught_up_ms: None,
        }
    }

    /// Reads one replica up to its last stable offset.
    pub(super) fn read(&mut self, world: &World, node: usize) {
        let (cluster, topic) = (world.cluster.borrow(), self.topic);
        let Some(log) = cluster.log(node, topic) else { return };
        let history = &cluster.partition(topic).history;
        let (from, stable_offset) = (self.position, log.last_stable_offset(log.high_watermark()));
        check!(
            stable_offset <= history.stable_offset(),
            "only decided records are stable: {topic:?} on node {node} at {stable_offset}"
        );
        let mut records = BTreeMap::new();
        while self.position < stable_offset {
            world.count("fetches");
            self.fetch(&log, stable_offset, &mut records);
        }
        for (offset, record) in &records {
            check!(
                history.visible.get(offset) == Some(record),
                "a reader gets only committed records: {topic:?} on node {node} at {offset}"
            );
            apply(&mut self.table, record);
        }
        for (offset, (key, value)) in history.visible.range(from..self.position) {
            let is_obsolete = Topic::COMPACTED.contains(&topic) && (value.is_none() || history.newest[key] > *offset);
            check!(
                records.contains_key(offset) || is_obsolete,
                "a reader gets every committed record: {topic:?} on node {node} at {offset}"
            );
        }
        self.records += records.len();
        if self.position == history.stable_offset() {
            self.caught_up_ms = Some(world.now_ms());
            check!(
                self.position == from || self.table == history.stable_table(),
                "a reader ends with the newest values: {topic:?} on node {node} from {from}: {:?}, not {:?}",
                self.table,
                history.stable_table()
            );
        }
    }

    /// Skips aborted transactions as Kafka's clients do: from their first offset to the producer's next abort marker.
    fn fetch(&mut self, log: &PartitionLog, end_offset: Offset, records: &mut BTreeMap<Offset, Record>) {
        let offset = self.position;
        let request = ReadRequest { offset, max_bytes: self.fetch_bytes, end_offset, at_least_one: true, now_ms: 0 };
        let (read, mut aborted) = log.read_with_aborted(request).expect("the log is readable");
        let mut skipped = BTreeSet::new();
        for batch in batches(&read.to_vec().expect("the disk works")) {
            let batch = batch.expect("a whole batch");
            let begun = aborted.extract_if(.., |aborted| aborted.first_offset <= batch.last_offset());
            skipped.extend(begun.map(|aborted| aborted.producer_id));
            if marker_of(&batch).is_some_and(|marker| !marker.commit) {
                skipped.remove(&batch.producer_id());
            } else if !(batch.is_transactional() && skipped.contains(&batch.producer_id())) {
                records.extend(decode(&batch).into_iter().filter(|(at, _)| *at >= offset));
            }
            self.position = batch.last_offset() + 1;
        }
        check!(self.position > offset, "a reader advances: {:?} from {offset} to {end_offset}", self.topic);
    }
}
