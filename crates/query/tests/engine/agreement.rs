//! On random topics, the index, the scan and a naive reader agree, also across pages, budgets, nodes and failures.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use chronik_query::{
    Aggregation, Answer, Cursor, HitKey, Order, Partial, Reason, Request, Run, RunOptions, Tally, Value, merge_runs,
};

use crate::support::log::{Log, open};
use crate::support::naive::{Field, Naive};
use crate::support::random::Random;
use crate::support::records::{self, Known, Leaf, NUMBERS};
use crate::support::{answer, first_cursor, for_seeds, partial, request};

#[test]
fn index_scan_and_naive_reader_find_the_same_records() {
    for_seeds(12, |random| {
        let topics = Topics::random(random, false);
        let unindexed: Vec<Log> = topics.logs.iter().map(|log| Log { runs: Vec::new(), ..log.clone() }).collect();
        for _ in 0..40 {
            let naive = Naive::random(random, 0);
            let request =
                Request { limit: 1000, order: random.pick(&[Order::Newest, Order::Oldest]), ..request(&naive.text()) };
            let (indexed, scanned) = (answer(&request, &topics.logs), answer(&request, &unindexed));
            let mut expected = topics.hits(&naive, request.order);
            expected.retain(|key| !topics.is_lost(key, &scanned));
            assert_eq!(keys_of(&scanned), expected, "{}", request.query);
            assert_eq!((&indexed.hits, indexed.count), (&scanned.hits, scanned.count), "{}", request.query);
            assert!(indexed.cursor.is_none() && scanned.cursor.is_none());
            let printed =
                Request { query: crate::support::request(&request.query.to_string()).query, ..request.clone() };
            assert_eq!(answer(&printed, &topics.logs).hits, indexed.hits, "{}", request.query);
        }
    });
}

#[test]
fn pages_have_no_gap_and_no_duplicate_under_budgets_and_failures() {
    for_seeds(16, |random| {
        let mut topics = Topics::random(random, true);
        for _ in 0..4 {
            let naive = if random.one_in(2) {
                Naive::Not(Box::new(Naive::random(random, 2)))
            } else {
                Naive::random(random, 0)
            };
            let mut request = request(&naive.text());
            (request.limit, request.order) =
                (random.pick(&[0, 1, 7, 30]), random.pick(&[Order::Newest, Order::Oldest]));
            if random.one_in(2) {
                request.aggregations = vec![Aggregation::facet("a"), Aggregation::histogram(Some(10))];
            }
            follow_cursors(random, &mut topics, &naive, &request);
        }
    });
}

fn follow_cursors(random: &mut Random, topics: &mut Topics, naive: &Naive, request: &Request) {
    let mut due = topics.hits(naive, request.order);
    let mut found: BTreeSet<HitKey> = due.iter().cloned().collect();
    let mut tallies = vec![Tally::default(); request.aggregations.len()];
    let (mut cursor, mut has_gaps) = (first_cursor(request, &topics.logs), false);
    for _ in 0..5000 {
        let answer = distributed_page(random, request, &cursor, &mut topics.logs);
        has_gaps |= answer.missing.iter().any(|missing| !missing.reason.is_retried());
        due.retain(|key| !topics.is_lost(key, &answer));
        found.retain(|key| !topics.is_lost(key, &answer));
        // The page is the start of the hits that are due, apart from those in the offsets that it names as missing.
        let covered = due.iter().filter(|key| reason_for(key, &answer).is_none());
        let expected: Vec<HitKey> = covered.take(request.limit).cloned().collect();
        assert_eq!(keys_of(&answer), expected, "{}", request.query);
        due.retain(|key| !expected.contains(key));
        for ((all, added), aggregation) in tallies.iter_mut().zip(answer.tallies).zip(&request.aggregations) {
            all.merge(added, aggregation);
        }
        assert!(answer.count <= found.len() as u64 && (!answer.is_count_exact || answer.count == found.len() as u64));
        let Some(next) = answer.cursor else {
            assert!(due.is_empty() || request.limit == 0, "{}: {due:?}", request.query);
            assert_eq!((answer.count, answer.is_count_exact), (found.len() as u64, !has_gaps), "{}", request.query);
            return check_tallies(&tallies, &found, topics);
        };
        cursor = Cursor::decode(&next.encode()).unwrap();
        assert_eq!((&cursor, cursor.check(request)), (&next, Ok(())));
    }
    panic!("the cursors of {} do not end", request.query);
}

/// Divides the partitions among up to three nodes. Each has its own budget, and may fail at once or while it reads.
fn distributed_page(random: &mut Random, request: &Request, cursor: &Cursor, logs: &mut [Log]) -> Answer {
    for log in logs.iter_mut() {
        log.fails_at = random.one_in(8).then(|| random.below(80) as i64);
    }
    let (nodes, mut all) = (1 + random.below(3), Partial::empty(request));
    for share in cursor.split(|_| random.below(nodes)).values() {
        if !random.one_in(10) {
            let result = partial(request, share, logs, random.pick(&[0, 1, 4, u64::MAX, u64::MAX]));
            all.merge(Partial::decode(&result.encode()).unwrap(), request).unwrap();
        }
    }
    all.finish(request, cursor)
}

fn check_tallies(tallies: &[Tally], found: &BTreeSet<HitKey>, topics: &Topics) {
    let [facet, histogram] = tallies else { return };
    let (mut values, mut bars) = (BTreeMap::new(), BTreeMap::new());
    for key in found {
        *bars.entry(Value::Time(key.timestamp.div_euclid(10) * 10)).or_default() += 1;
        let value = |leaf| match leaf {
            Leaf::Text(text) => Some(Value::Text(text)),
            Leaf::Number(number) => Some(Value::Number(NUMBERS[number][0].to_owned())),
            Leaf::Bool(value) => Some(Value::Bool(value)),
            Leaf::Null => None,
        };
        let known = &topics.records[key];
        let distinct: BTreeSet<Value> =
            Field::Path("a".to_owned()).leaves(known).into_iter().filter_map(value).collect();
        distinct.into_iter().filter(|_| !known.lacks_schema).for_each(|value| *values.entry(value).or_default() += 1);
    }
    let counts = |tally: &Tally| tally.counts().map(|(value, hits)| (value.clone(), hits)).collect::<BTreeMap<_, _>>();
    assert_eq!((counts(facet), counts(histogram)), (values, bars));
    assert_eq!(facet.left_out(), found.iter().filter(|key| topics.records[key].lacks_schema).count() as u64);
}

fn keys_of(answer: &Answer) -> Vec<HitKey> {
    answer.hits.iter().map(|hit| hit.place.clone()).collect()
}

fn reason_for(key: &HitKey, answer: &Answer) -> Option<Reason> {
    let missing = answer
        .missing
        .iter()
        .find(|missing| missing.partition == key.partition && missing.offsets.contains(&key.offset));
    missing.map(|missing| missing.reason)
}

struct Topics {
    logs: Vec<Log>,
    /// The records that a `read_committed` consumer gets.
    records: BTreeMap<HitKey, Known>,
}

impl Topics {
    fn random(random: &mut Random, has_large_records: bool) -> Self {
        let mut topics = Self { logs: Vec::new(), records: BTreeMap::new() };
        for (topic, partition) in
            [("orders", 0), ("logs", 1), ("orders", 2), ("logs", 0)].into_iter().take(1 + random.below(4))
        {
            topics.add_partition(random, Log::new(topic, partition), has_large_records);
        }
        topics
    }

    /// Indexes the records, and then removes some as compaction, retention and damage do.
    fn add_partition(&mut self, random: &mut Random, mut log: Log, has_large_records: bool) {
        (log.has_decoder, log.has_time_index) = (random.one_in(3), random.one_in(2));
        let (mut uncompacted, disorder, is_compacted) = (log.clone(), random.pick(&[1, 1, 5, 80]), random.one_in(3));
        let mut kept = Vec::new();
        for _ in 0..random.below(22) {
            // A marker or an aborted batch takes offsets, and the source leaves it out.
            log.offsets.end += random.pick(&[0, 0, 0, 1, 4]);
            uncompacted.offsets.end = log.offsets.end;
            let (first, count) = (log.offsets.end, random.pick(&[1, 2, 5, 9]));
            let record = |offset: i64| {
                let timestamp = offset / 2 + random.below(disorder) as i64 - 1;
                let mut known = records::known(random, timestamp, log.has_decoder);
                // The budget is also asked within a batch, after this many bytes.
                if has_large_records && random.one_in(25) {
                    known.record.headers.push(("\0".repeat(66_000), Some(Vec::new())));
                }
                known
            };
            let batch: Vec<Known> = (first..first + count).map(record).collect();
            uncompacted.append(&batch.iter().map(|known| known.record.clone()).collect::<Vec<_>>());
            let remaining: Vec<Option<&Known>> =
                batch.iter().map(|known| (!(is_compacted && random.one_in(3))).then_some(known)).collect();
            log.append_with_gaps(&remaining.iter().map(|known| known.map(|known| &known.record)).collect::<Vec<_>>());
            if random.one_in(40) {
                log.batches.last_mut().unwrap().failure = Some(Reason::Damaged);
                uncompacted.batches.last_mut().unwrap().failure = random.one_in(2).then_some(Reason::Damaged);
            } else {
                kept.extend((first..).zip(remaining).filter_map(|(offset, known)| Some((offset, known?.clone()))));
            }
        }
        log.runs = random_runs(random, &uncompacted);
        log.offsets.start = log.offsets.end.min(random.pick(&[0, 0, 3, 17]));
        log.offsets.end = log.offsets.start.max(log.offsets.end - random.pick(&[0, 0, 2]));
        for (offset, known) in kept.into_iter().filter(|(offset, _)| log.offsets.contains(offset)) {
            self.records.insert(HitKey { timestamp: known.record.timestamp, partition: log.id.clone(), offset }, known);
        }
        self.logs.push(log);
    }

    fn hits(&self, naive: &Naive, order: Order) -> Vec<HitKey> {
        let hits = self.records.iter().filter(|(key, known)| naive.holds(key.partition.partition, key.offset, known));
        let hits = hits.map(|(key, _)| key.clone());
        if order == Order::Newest { hits.rev().collect() } else { hits.collect() }
    }

    /// Whether the answer gives up on a record. Only a record without its schema may be such.
    fn is_lost(&self, key: &HitKey, answer: &Answer) -> bool {
        let is_lost = reason_for(key, answer).is_some_and(|reason| !reason.is_retried());
        assert!(!is_lost || self.records[key].lacks_schema, "{key:?} is readable");
        is_lost
    }
}

/// Returns runs with gaps, overlaps, short hashes, merges and damage.
fn random_runs(random: &mut Random, log: &Log) -> Vec<Arc<Run>> {
    let (mut runs, mut start) = (Vec::<Arc<Run>>::new(), 0);
    for end in log.batches.iter().map(|batch| batch.offsets.end) {
        if !random.one_in(4) {
            continue;
        }
        let options =
            RunOptions { block_bytes: random.pick(&[1, 1, 300, 2000]), hash_bits: random.pick(&[8, 13, 32, 32, 32]) };
        let mut file = log.run_file(std::mem::replace(&mut start, end)..end, options);
        if random.one_in(8) {
            let position = random.below(file.len());
            file[position] ^= 1 << random.below(8);
        }
        let Some(run) = Run::open(Box::new(file)).ok().filter(|_| !random.one_in(10)) else { continue };
        runs.push(Arc::new(run));
        let first = runs.len().saturating_sub(random.pick(&[1, 2, 2, 3]));
        if let Ok(merged) = merge_runs(&runs[first..].iter().map(Arc::as_ref).collect::<Vec<_>>(), options) {
            runs.truncate(if random.one_in(4) { runs.len() } else { first });
            runs.push(open(merged));
        }
    }
    runs
}
