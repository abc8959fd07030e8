//! A partition and its coordinator each lose an end, and only committed records get a commit marker.

use chronik_sim::random::Random;
use chronik_state::group::Ticket;
use chronik_state::partition::producers::{
    AbortedRanges, Appended, IntactBatch, LostMarkers, Marker, ProducerBatch, Producers,
};
use chronik_state::rule::{Rule, without};
use chronik_state::transaction::after_loss::{OpenRecords, Outcome, Search};
use chronik_state::transaction::{
    AddRequest, Effects, EndRequest, InitRequest, Producer, Transaction, TransactionConfig, Transactions,
};

/// The real coordinator, with its log.
struct History {
    random: Random,
    machine: Transactions,
    /// The chance that the clock moves between two steps.
    tick_percent: u64,
    now_ms: i64,
    log: Vec<(i64, Transaction)>,
    /// The last marker in partition 0.
    marker_ms: i64,
    /// Each state in which a loss can leave that partition, and whether its records were committed.
    cuts: Vec<(OpenRecords, bool)>,
}

impl History {
    fn draw(seed: u64, tick_percent: u64) -> History {
        let (random, machine) = (Random::new(seed), Transactions::new(TransactionConfig::default()));
        let (log, cuts) = Default::default();
        let mut history = History { random, machine, tick_percent, now_ms: 0, log, marker_ms: i64::MIN, cuts };
        let (mut producer, bumps_epoch) = (history.init(), history.random.chance(40));
        for _ in 0..8 {
            producer = history.transact(producer, bumps_epoch);
        }
        history
    }

    fn transact(&mut self, producer: Producer, bumps_epoch: bool) -> Producer {
        let (commit, added) = (self.random.chance(50), *self.random.pick(&[[0, 1], [1, 0], [1, 1]]));
        for partition in added {
            let partitions = [("t".into(), [partition].into())].into();
            let request = AddRequest { transactional_id: "id".into(), producer, partitions };
            self.apply(self.machine.on_add(Ticket(0), &request, self.now_ms));
        }
        if added.contains(&0) {
            // The offsets of a group have the time of the node, and their partition may have forgotten its markers.
            let (after_ms, written_ms) =
                if self.random.chance(20) { (Some(i64::MIN), self.tick()) } else { (Some(self.marker_ms), i64::MIN) };
            self.cuts.push((OpenRecords { producer, topic: "t".into(), partition: 0, after_ms, written_ms }, commit));
        }
        if !commit && self.random.chance(30) {
            return self.init();
        }
        let request =
            EndRequest { transactional_id: "id".into(), producer, commit, bumps_epoch, unused_producer_id: None };
        self.apply(self.machine.on_end(Ticket(0), &request, self.now_ms)).unwrap()
    }

    fn init(&mut self) -> Producer {
        let request = InitRequest {
            transactional_id: "id".into(),
            timeout_ms: 1000,
            expected: None,
            unused_producer_id: Some(1),
        };
        self.apply(self.machine.on_init(Ticket(0), &request, self.now_ms)).unwrap_or_else(|| self.init())
    }

    fn apply(&mut self, effects: Effects) -> Option<Producer> {
        let (append, now_ms) = (effects.append?, self.tick());
        self.log.push((now_ms, append.value.clone()?));
        let effects = self.machine.on_appended(append, Ok(()), now_ms);
        for markers in effects.markers {
            if markers.partitions["t"].contains(&0) {
                self.marker_ms = self.tick();
            }
            self.apply(self.machine.on_markers_committed(&markers, self.now_ms));
        }
        effects.reply?.1.ok()
    }

    fn tick(&mut self) -> i64 {
        self.now_ms += i64::from(self.random.chance(self.tick_percent));
        self.now_ms
    }

    /// Compaction has removed the records before `first`, and the loss those after `last`.
    fn outcome(&self, open: &OpenRecords, first: usize, last: usize) -> Outcome {
        let (mut search, gap_ms) = (Search::new(open.clone()), (first > 0).then_some(self.log[first].0));
        self.log[first..=last].iter().for_each(|(time_ms, record)| search.observe(record, *time_ms, gap_ms));
        search.finish(&self.log[last].1, false)
    }
}

fn commits_aborted_records(seed: u64) -> bool {
    let mut history = History::draw(seed, seed % 101);
    let last = history.random.below(history.log.len() as u64);
    let first = if history.random.chance(50) { 0 } else { history.random.below(last + 1) };
    let mut aborted = history.cuts.iter().filter(|(_, commit)| !commit);
    aborted.any(|(open, _)| history.outcome(open, first as usize, last as usize) == Outcome::Committed)
}

#[test]
fn no_aborted_record_is_committed_and_each_rule_is_needed() {
    assert_eq!((0..5000).find(|seed| commits_aborted_records(*seed)), None);
    for rule in [Rule::OutcomesFollowTheLastMarker, Rule::OutcomesNeedWholeHistory] {
        assert!(without(rule, || (0..5000).any(commits_aborted_records)), "{rule:?}");
    }
}

#[test]
fn a_whole_coordinator_has_every_outcome() {
    for seed in 0..500 {
        let history = History::draw(seed, 100);
        for (open, commit) in &history.cuts {
            let wanted = if *commit { Outcome::Committed } else { Outcome::Aborted };
            assert_eq!(history.outcome(open, 0, history.log.len() - 1), wanted, "seed {seed}");
        }
    }
}

#[test]
fn a_new_epoch_continues_no_transaction_that_has_lost_its_marker() {
    let continues = || {
        let old = ProducerBatch {
            producer_id: 1,
            producer_epoch: 0,
            first_sequence: 0,
            last_sequence: 0,
            is_transactional: true,
        };
        let (mut producers, new) = (Producers::default(), ProducerBatch { producer_epoch: 1, ..old });
        producers.apply(&old, Appended { base_offset: 0, last_offset: 0, timestamp: 0 }, 0);
        producers.check_guard(&new, producers.begin_verification(&new, true).unwrap()).is_ok()
    };
    assert!(!continues() && without(Rule::NewEpochsJoinNoTransaction, continues));
}

/// Returns the state after these batches, as a rebuild finds it in a log that begins at `start_offset`.
fn replay(log: &[IntactBatch], start_offset: i64) -> Producers {
    let mut producers = Producers::default();
    for &IntactBatch { producer_id, producer_epoch, offset, commit, .. } in log {
        let at = Appended { base_offset: offset, last_offset: offset, timestamp: 0 };
        let batch =
            ProducerBatch { producer_id, producer_epoch, first_sequence: 0, last_sequence: 0, is_transactional: true };
        match commit {
            Some(commit) => {
                let marker =
                    Marker { producer_id, producer_epoch, coordinator_epoch: 0, commit, transaction_version: 0 };
                producers.apply_marker(&marker, at, 0);
                if !commit {
                    producers.widen_first_abort(start_offset);
                }
            }
            None => producers.apply(&batch, at, 0),
        }
    }
    producers
}

/// Returns the state after these batches, and the outcome of each of the `asked` ones.
fn outcomes(log: &[IntactBatch], asked: &[IntactBatch]) -> (Producers, Vec<Option<bool>>) {
    let producers = replay(log, 0);
    let aborted = AbortedRanges::new(producers.aborted(0, i64::MAX).collect());
    let outcome = |batch: &IntactBatch| {
        let first_open = producers.iter().find(|(id, _)| *id == batch.producer_id)?.1.transaction_first_offset();
        first_open.is_none_or(|first| batch.offset < first).then(|| !aborted.contains(batch.producer_id, batch.offset))
    };
    let found = asked.iter().filter(|batch| batch.commit.is_none()).map(outcome).collect();
    (producers, found)
}

/// Repairs a gap in a log whose first `tiered` batches are only in the store. Returns whether it has said that it is in doubt,
/// and the offsets of the intact records with another outcome.
fn repair(seed: u64, tiered: usize, heeds_store: bool) -> (bool, Vec<i64>) {
    let mut random = Random::new(seed);
    let log = Vec::from_iter((0..30).map(|offset| {
        let (producer_id, commit) = (random.below(4) as i64, random.chance(40).then(|| random.chance(60)));
        IntactBatch { producer_id, producer_epoch: 0, offset, timestamp_ms: 0, commit }
    }));
    let (start, count) = (tiered + random.below(24 - tiered as u64) as usize, 1 + random.below(6) as usize);
    let (before, after) = (&log[..start], &log[start + count..]);
    let intact = Vec::from_iter([before, after].concat().into_iter().filter(|batch| batch.commit.is_none()));
    let (mut producers, wanted) = outcomes(&log, &intact);
    let has_expired = tiered > 0 && random.chance(30) && producers.expire(1, 0) > 0;
    // An earlier repair or a damaged index. Only stable records are tiered.
    if producers.last_stable_offset(30) >= tiered as i64 && random.chance(50) {
        producers.finish_rebuild(replay(&log[tiered..], tiered as i64));
    }
    let mut lost = LostMarkers::new(&producers, producers.aborted(tiered as i64, i64::MAX).collect());
    if heeds_store {
        lost.assume_open_before(tiered as i64);
    }
    before[tiered..].iter().for_each(|batch| lost.pass(*batch));
    let markers = lost.fill(start as i64..(start + count) as i64, |has_room, visit| {
        _ = (has_room && seed.is_multiple_of(2)) || after.iter().copied().all(visit)
    });
    let written = Vec::from_iter(markers.into_iter().map(|(offset, (marker, _))| IntactBatch {
        producer_id: marker.producer_id,
        offset,
        commit: Some(marker.commit),
        ..log[0]
    }));
    let found = outcomes(&[before, &written, after].concat(), &intact).1;
    // An upload leaves out the producers that have expired, so their last transactions need no marker.
    let is_left_out = |index: usize| has_expired && found[index].is_none() && intact[index].offset < tiered as i64;
    let changed = (0..intact.len()).filter(|index| found[*index] != wanted[*index] && !is_left_out(*index));
    (lost.is_doubtful, changed.map(|index| intact[index].offset).collect())
}

#[test]
fn a_repair_changes_the_outcome_of_no_intact_record() {
    for seed in 0..5000 {
        assert_eq!(repair(seed, 0, false).1, [0_i64; 0], "seed {seed}");
    }
}

#[test]
fn a_repair_keeps_the_outcome_of_tiered_records_or_says_that_it_cannot() {
    let is_wrong = |seed: u64, heeds_store: bool| {
        let (is_doubtful, changed) = repair(seed, 15, heeds_store);
        changed.iter().any(|offset| !is_doubtful || *offset >= 15)
    };
    assert_eq!((0..20_000).find(|seed| is_wrong(*seed, true)), None);
    assert!((0..5000).any(|seed| is_wrong(seed, false)));
    assert!(without(Rule::RebuildsKeepEarlierAborts, || (0..5000).any(|seed| is_wrong(seed, true))));
}

#[test]
fn an_abort_that_is_in_no_index_leaves_the_outcome_of_tiered_records_in_doubt() {
    let records = IntactBatch { producer_id: 1, producer_epoch: 0, offset: 90, timestamp_ms: 0, commit: None };
    let abort = IntactBatch { offset: 110, commit: Some(false), ..records };
    let is_doubtful = |producers: &Producers, aborted| {
        let mut lost = LostMarkers::new(producers, aborted);
        lost.assume_open_before(100);
        lost.fill(105..106, |_, visit| _ = visit(abort));
        lost.is_doubtful
    };
    let producers = outcomes(&[records, abort], &[]).0;
    assert!(!is_doubtful(&producers, producers.aborted(100, i64::MAX).collect()));
    assert!(is_doubtful(&producers, Vec::new()) && is_doubtful(&Producers::default(), Vec::new()));
}

#[test]
fn a_repair_trusts_no_index_from_which_a_truncation_has_taken_a_settled_abort() {
    let records = IntactBatch { producer_id: 1, producer_epoch: 0, offset: 10, timestamp_ms: 0, commit: None };
    let mut producers = replay(&[records, IntactBatch { offset: 50, commit: Some(false), ..records }], 0);
    producers.settle(51);
    producers.request_rebuild_for_discard();
    assert!(producers.has_outcomes());
    producers.truncate_to(40);
    producers.request_rebuild_for_discard();
    assert!(!producers.has_outcomes());
}
