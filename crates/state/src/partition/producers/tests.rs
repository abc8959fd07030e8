use alloc::vec::Vec;

use super::*;
use proptest::prelude::*;

fn batch(producer_id: ProducerId, producer_epoch: ProducerEpoch, first_sequence: i32, count: i32) -> ProducerBatch {
    let last_sequence = last_sequence(first_sequence, count);
    ProducerBatch { producer_id, producer_epoch, first_sequence, last_sequence, is_transactional: false }
}

fn at(base_offset: Offset, count: i32) -> Appended {
    Appended { base_offset, last_offset: base_offset + Offset::from(count) - 1, timestamp: 1000 + base_offset }
}

/// A log of batches as a leader would write it, with the retries and slips of clients between.
#[derive(Default)]
struct Leader {
    producers: Producers,
    log: Vec<(ProducerBatch, Appended, TimestampMs)>,
    log_end: Offset,
}

impl Leader {
    fn produce(&mut self, batch: ProducerBatch, now_ms: TimestampMs) -> Result<Verdict, ProducerError> {
        let verdict = self.producers.check(&batch)?;
        if verdict == Verdict::Append {
            let count = batch.last_sequence.wrapping_sub(batch.first_sequence) & i32::MAX;
            let appended = at(self.log_end, count + 1);
            self.log_end = appended.last_offset + 1;
            self.producers.apply(&batch, appended, now_ms);
            self.log.push((batch, appended, now_ms));
        }
        Ok(verdict)
    }
}

#[test]
fn sequences_wrap_after_the_largest() {
    let mut leader = Leader::default();
    assert_eq!(leader.produce(batch(1, 0, i32::MAX - 1, 2), 0), Ok(Verdict::Append));
    assert_eq!(leader.produce(batch(1, 0, 0, 1), 0), Ok(Verdict::Append));
    assert_eq!(last_sequence(i32::MAX - 1, 4), 1);
    assert_eq!(leader.produce(batch(1, 0, 1, 1), 0), Ok(Verdict::Append));
}

#[test]
fn a_batch_across_the_wrap_is_recognised() {
    let mut leader = Leader::default();
    let across = batch(1, 0, i32::MAX - 1, 4);
    assert_eq!(leader.produce(across, 0), Ok(Verdict::Append));
    assert_eq!(leader.produce(across, 0), Ok(Verdict::Duplicate(at(0, 4))));
    assert_eq!(leader.produce(batch(1, 0, 2, 1), 0), Ok(Verdict::Append));
}

/// A Java client had the first batch on its way to a leader that died when it sent the second to the leader after it.
#[test]
fn the_second_batch_does_not_come_before_the_first() {
    let (mut leader, mut late) = (Leader::default(), LateBeginnings::default());
    let mut send = |batch: ProducerBatch| {
        late.check(&batch, leader.producers.knows(batch.producer_id))?;
        leader.produce(batch, 0)
    };
    let (first, second) = (batch(7, 0, 0, 647), batch(7, 0, 647, 6));
    assert_eq!(send(second), Err(ProducerError::BeginsLate { producer_id: 7, found: 647 }));
    assert_eq!((send(first), send(second)), (Ok(Verdict::Append), Ok(Verdict::Append)));
    // One that was forgotten has nothing to send first.
    let goes_on = batch(8, 0, 12, 1);
    assert_eq!((send(goes_on).is_err(), send(goes_on)), (true, Ok(Verdict::Append)));
}

#[test]
fn a_producer_that_was_idle_for_too_long_goes_on_at_once() {
    let (mut leader, mut late) = (Leader::default(), LateBeginnings::default());
    leader.produce(batch(7, 0, 0, 3), 0).unwrap();
    late.expire(leader.producers.idle(999, 1000));
    assert_eq!(leader.producers.expire(999, 1000), 0);
    late.expire(leader.producers.idle(1000, 1000));
    assert_eq!(leader.producers.expire(1000, 1000), 1);
    let goes_on = batch(7, 0, 3, 1);
    let mut next_leader = late.clone();
    assert_eq!(late.check(&goes_on, leader.producers.knows(7)), Ok(()));
    assert_eq!(leader.produce(goes_on, 1000), Ok(Verdict::Append));
    // An earlier batch may be on its way from the leader before.
    next_leader.clear();
    assert_eq!(next_leader.check(&goes_on, false), Err(ProducerError::BeginsLate { producer_id: 7, found: 3 }));
}

#[test]
fn nobody_fills_the_memory_with_producers_that_do_not_exist() {
    let mut late = LateBeginnings::default();
    let refused = (0..10_000).filter(|id| late.check(&batch(*id, 0, 1, 1), false).is_err()).count();
    assert_eq!(refused, 256);
}

#[test]
fn an_open_transaction_keeps_its_producer() {
    let mut producers = Producers::default();
    let open = ProducerBatch { is_transactional: true, ..batch(1, 0, 0, 1) };
    producers.apply(&open, at(7, 1), 0);
    producers.apply(&batch(2, 0, 0, 1), at(8, 1), 0);
    assert_eq!(producers.expire(DEFAULT_EXPIRATION_MS, DEFAULT_EXPIRATION_MS), 1);
    assert_eq!(producers.check(&batch(1, 0, 1, 1)), Err(ProducerError::TransactionOpen { producer_id: 1 }));
    producers.advance_log_start(9);
    assert_eq!(producers.iter().next().unwrap().1.transaction_first_offset(), Some(7));
}

#[test]
fn a_producer_all_of_whose_batches_were_cut_goes_on_where_it_was() {
    let mut leader = Leader::default();
    for sequence in 0..9 {
        leader.produce(batch(1, 0, sequence, 1), 0).unwrap();
    }
    leader.producers.truncate_to(4);
    assert_eq!(leader.producers.check(&batch(1, 0, 4, 1)), Ok(Verdict::Append));
    assert_eq!(leader.producers.check(&batch(1, 0, 5, 1)), Err(ProducerError::OutOfOrderSequence { producer_id: 1, found: 5, last: 3 }));
    let mut restored = Producers::restore(&leader.producers.snapshot()).unwrap();
    assert_eq!(restored, leader.producers);
    restored.apply(&batch(1, 0, 4, 1), at(4, 1), 0);
    assert_eq!(restored.check(&batch(1, 0, 4, 1)), Ok(Verdict::Duplicate(at(4, 1))));
    restored.truncate_to(0);
    assert_eq!(restored, leader.producers, "cut again, it is where it was");
}

#[derive(Debug, Clone)]
enum Step {
    Next { producer_id: ProducerId, count: i32 },
    Retry { back: usize },
    NewEpoch { producer_id: ProducerId },
    Stray { batch: ProducerBatch },
    Expire,
}

fn step() -> impl Strategy<Value = Step> {
    let producer_id = 0..4i64;
    prop_oneof![
        5 => (producer_id.clone(), 1..5i32).prop_map(|(producer_id, count)| Step::Next { producer_id, count }),
        3 => (0..12usize).prop_map(|back| Step::Retry { back }),
        1 => producer_id.clone().prop_map(|producer_id| Step::NewEpoch { producer_id }),
        1 => (producer_id, 0..3i16, 0..20i32, 1..4i32)
            .prop_map(|(id, epoch, first, count)| Step::Stray { batch: batch(id, epoch, first, count) }),
        1 => Just(Step::Expire),
    ]
}

fn next_batch(producers: &Producers, producer_id: ProducerId, count: i32) -> ProducerBatch {
    match producers.iter().find(|(id, _)| *id == producer_id) {
        Some((_, state)) => batch(producer_id, state.producer_epoch(), advance(state.last_sequence(), 1), count),
        None => batch(producer_id, 0, 0, count),
    }
}

proptest! {
    #[test]
    fn replay_and_restore_give_the_live_state(steps in proptest::collection::vec(step(), 1..80)) {
        let mut leader = Leader::default();
        let mut replayed = Producers::default();
        for (now_ms, step) in steps.into_iter().enumerate() {
            let (now_ms, before) = (now_ms as TimestampMs, leader.log.len());
            match step {
                Step::Next { producer_id, count } => {
                    let next = next_batch(&leader.producers, producer_id, count);
                    prop_assert_eq!(leader.produce(next, now_ms), Ok(Verdict::Append));
                }
                Step::Retry { back } if back < before => {
                    let again = leader.log[before - 1 - back].0;
                    let newest = leader.log.iter().rfind(|(batch, ..)| *batch == again).unwrap().1;
                    if let Ok(Verdict::Duplicate(original)) = leader.produce(again, now_ms) {
                        prop_assert_eq!(original, newest);
                    }
                }
                Step::Retry { .. } => {}
                Step::NewEpoch { producer_id } => {
                    let current = next_batch(&leader.producers, producer_id, 1).producer_epoch;
                    leader.produce(batch(producer_id, current + 1, 0, 1), now_ms).unwrap();
                }
                Step::Stray { batch } => { let _ = leader.produce(batch, now_ms); }
                Step::Expire => {
                    leader.producers.expire(now_ms, 10);
                    replayed.expire(now_ms, 10);
                }
            }
            for (batch, appended, seen_ms) in &leader.log[before..] {
                replayed.apply(batch, *appended, *seen_ms);
            }
            prop_assert_eq!(&replayed, &leader.producers);
        }
        prop_assert_eq!(Producers::restore(&leader.producers.snapshot()), Ok(leader.producers));
    }

    /// Within one epoch and without expiry, no sequence number is in the log twice and none is left out.
    #[test]
    fn every_sequence_once(batches in proptest::collection::vec((0..30i32, 1..6i32), 1..200)) {
        let mut leader = Leader::default();
        leader.produce(batch(1, 0, 0, 1), 0).unwrap();
        for (first, count) in batches {
            let _ = leader.produce(batch(1, 0, first, count), 0);
        }
        let mut expected = 0;
        for (batch, _, _) in &leader.log {
            prop_assert_eq!(batch.first_sequence, expected);
            expected = batch.last_sequence + 1;
        }
    }

    /// Whatever a producer may still have in flight when its leader dies: what the cut left is known again, what it took is taken in order.
    #[test]
    fn after_a_cut_nothing_in_flight_is_doubled_or_left_out(counts in proptest::collection::vec((0..2i64, 1..4i32), 1..24), cut in 0..8usize) {
        let mut leader = Leader::default();
        for (producer_id, count) in counts {
            let next = next_batch(&leader.producers, producer_id, count);
            leader.produce(next, 0).unwrap();
        }
        let kept = leader.log.len().saturating_sub(cut);
        let end_offset = leader.log.get(kept).map_or(leader.log_end, |(_, appended, _)| appended.base_offset);
        let mut producers = leader.producers.clone();
        producers.truncate_to(end_offset);
        for producer_id in 0..2 {
            let own = leader.log.iter().filter(|(batch, ..)| batch.producer_id == producer_id);
            let in_flight: Vec<_> = own.rev().take(BATCHES_REMEMBERED).collect();
            for (batch, appended, _) in in_flight.into_iter().rev() {
                let verdict = producers.check(batch);
                if appended.last_offset < end_offset {
                    prop_assert_eq!(verdict, Ok(Verdict::Duplicate(*appended)));
                } else {
                    prop_assert_eq!(verdict, Ok(Verdict::Append));
                    producers.apply(batch, *appended, 0);
                }
            }
        }
    }

    #[test]
    fn any_bytes_are_restored_or_refused(bytes: Vec<u8>) {
        let _ = Producers::restore(&bytes);
    }

    #[test]
    fn a_damaged_snapshot_is_restored_or_refused(at: proptest::sample::Index, flip in 1u8..) {
        let mut leader = Leader::default();
        (0..9).for_each(|sequence| { leader.produce(batch(sequence % 3, 0, sequence as i32 / 3, 1), 5).unwrap(); });
        let mut bytes = leader.producers.snapshot();
        let index = at.index(bytes.len());
        bytes[index] ^= flip;
        let _ = Producers::restore(&bytes);
        bytes.truncate(index);
        prop_assert!(Producers::restore(&bytes).is_err());
    }
}
