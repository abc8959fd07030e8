use alloc::vec::Vec;

use proptest::prelude::*;

use super::super::{ProducerBatch, Verdict};
use super::*;

fn batch(producer_id: ProducerId, producer_epoch: ProducerEpoch, sequence: i32) -> ProducerBatch {
    ProducerBatch {
        producer_id,
        producer_epoch,
        first_sequence: sequence,
        last_sequence: sequence,
        is_transactional: true,
    }
}

fn abort(producer_epoch: ProducerEpoch, transaction_version: i8) -> Marker {
    Marker { producer_id: 1, producer_epoch, coordinator_epoch: 5, commit: false, transaction_version }
}

fn at(offset: Offset) -> Appended {
    Appended { base_offset: offset, last_offset: offset, timestamp: 100 + offset }
}

/// Producer 1 has a transaction of epoch 0 open at offset 0.
fn open() -> Producers {
    let mut producers = Producers::default();
    producers.apply(&batch(1, 0, 0), at(0), 0);
    producers
}

fn ended_by(marker: Marker) -> Producers {
    let mut producers = open();
    producers.check_marker(&marker).unwrap();
    producers.apply_marker(&marker, at(1), 0);
    producers
}

#[test]
fn a_repeated_marker_is_accepted_until_the_next_transaction_opens() {
    let mut producers = ended_by(abort(1, 2));
    assert_eq!(producers.check_marker(&abort(1, 2)), Ok(()), "KAFKA-19999");
    producers.apply(&batch(1, 1, 0), at(2), 0);
    assert!(
        matches!(producers.check_marker(&abort(1, 2)), Err(ProducerError::InvalidProducerEpoch { .. })),
        "KIP-1228"
    );
    assert_eq!(producers.check_marker(&abort(1, 1)), Ok(()));
    producers.apply(&batch(1, ProducerEpoch::MAX, 0), at(3), 0);
    assert_eq!(producers.check_marker(&abort(ProducerEpoch::MAX, 2)), Ok(()), "KAFKA-20090");
}

#[test]
fn a_marker_fences_older_producers_and_coordinators() {
    let producers = ended_by(abort(1, 0));
    for sequence in [-1, 0, 1] {
        assert!(matches!(producers.check(&batch(1, 0, sequence)), Err(ProducerError::InvalidProducerEpoch { .. })));
    }
    assert!(matches!(producers.check_marker(&abort(0, 0)), Err(ProducerError::InvalidProducerEpoch { .. })));
    let outdated = Marker { coordinator_epoch: 4, ..abort(1, 0) };
    assert!(matches!(producers.check_marker(&outdated), Err(ProducerError::CoordinatorFenced { .. })));
}

/// Redpanda #5026.
#[test]
fn a_reused_sequence_is_no_duplicate_of_an_aborted_batch() {
    assert_eq!(ended_by(abort(1, 2)).check(&batch(1, 1, 0)), Ok(Verdict::Append));
    let same_epoch = ended_by(abort(0, 0));
    assert!(matches!(same_epoch.check(&batch(1, 0, 0)), Err(ProducerError::OutOfOrderSequence { .. })));
    assert_eq!(same_epoch.check(&batch(1, 0, 1)), Ok(Verdict::Append));
}

#[test]
fn a_marker_between_verification_and_append_invalidates_the_guard() {
    let (mut producers, first) = (Producers::default(), batch(1, 0, 0));
    let refused = |producer_id| Err(ProducerError::NotInTransaction { producer_id });
    let guard = producers.begin_verification(&first, false).unwrap();
    assert_eq!(producers.check_guard(&first, guard), Ok(()));
    assert_eq!(producers.check_guard(&first, None), refused(1));
    assert_eq!(producers.check_guard(&batch(2, 0, 0), guard), refused(2));
    producers.apply_marker(&abort(0, 0), at(0), 0);
    assert_eq!(producers.check_guard(&first, guard), refused(1));
    assert_eq!(open().begin_verification(&batch(1, 0, 1), false), Ok(None));
}

#[test]
fn with_version_2_only_the_marker_of_its_own_transaction_invalidates_a_guard() {
    let (mut producers, next) = (open(), batch(1, 1, 0));
    let guard = producers.begin_verification(&next, true).unwrap();
    producers.apply_marker(&abort(1, 2), at(1), 0);
    assert_eq!(producers.check_guard(&next, guard), Ok(()));
    producers.apply_marker(&abort(2, 2), at(2), 0);
    assert!(matches!(producers.check_guard(&next, guard), Err(ProducerError::InvalidProducerEpoch { .. })));
    let unknown = Producers::default().check_guard(&batch(1, 1, 3), guard);
    assert!(matches!(unknown, Err(ProducerError::NewEpochNotAtZero { .. })));
}

#[test]
fn a_truncated_marker_leaves_no_trace_unless_it_was_settled() {
    let mut producers = ended_by(abort(1, 2));
    let mut settled = producers.clone();
    producers.truncate_to(1);
    assert_eq!(producers, open());
    settled.settle(2);
    settled.truncate_to(1);
    assert!(settled.needs_rebuild());
    assert_eq!(settled.last_stable_offset(1), 0);
    settled.finish_rebuild(open());
    assert_eq!(settled, open());
}

#[test]
fn a_rebuild_keeps_the_sequence_of_deleted_batches() {
    let (mut producers, mut rebuilt) = (ended_by(abort(0, 0)), Producers::default());
    rebuilt.apply_marker(&abort(0, 0), at(1), 0);
    producers.finish_rebuild(rebuilt);
    assert_eq!(producers.check(&batch(1, 0, 1)), Ok(Verdict::Append));
}

/// Each offset has a producer, and a record (`None`) or a marker (whether it commits).
type Entry = (ProducerId, Option<bool>);

/// The last stable offset and the aborted transactions of a committed log.
fn scan(log: &[Entry]) -> (Offset, Vec<AbortedTransaction>) {
    let (mut open, mut aborted) = (alloc::collections::BTreeMap::new(), Vec::new());
    for (last_offset, (producer_id, marker)) in (0..).zip(log.iter().copied()) {
        let first_offset = *open.entry(producer_id).or_insert(last_offset);
        if marker == Some(false) && first_offset < last_offset {
            aborted.push(AbortedTransaction { producer_id, first_offset, last_offset });
        }
        open.retain(|id, _| *id != producer_id || marker.is_none());
    }
    (open.into_values().min().unwrap_or(log.len() as Offset), aborted)
}

proptest! {
    #[test]
    fn stored_changes_give_the_same_state(steps in prop::collection::vec((0..14u8, 0..9i64, any::<usize>()), 0..120)) {
        let (mut producers, mut end) = (Producers::default(), 0);
        let (mut snapshot, mut changes) = (producers.snapshot(), Vec::new());
        for (now_ms, (kind, producer_id, choice)) in (0..).zip(steps) {
            end += 1;
            match kind {
                0..5 => producers.apply(&ProducerBatch { is_transactional: kind == 0, ..batch(producer_id, 0, 0) }, at(end), now_ms),
                5..7 => producers.apply_marker(&Marker { producer_id, commit: kind == 5, ..abort(0, 0) }, at(end), now_ms),
                7 => _ = producers.expire(now_ms, 15),
                8 => producers.truncate_to((end - producer_id).max(0)),
                9 => producers.settle(end),
                _ => {
                    match producers.changes() {
                        Some(bytes) => changes.push(bytes),
                        None => (snapshot, changes) = (producers.snapshot(), Vec::new()),
                    }
                    producers.mark_stored();
                    prop_assert_eq!(&Producers::restore_with_changes(&snapshot, &changes).unwrap(), &producers);
                    if let Some(mut damaged) = changes.last().cloned() {
                        let place = choice % damaged.len();
                        prop_assert!(Producers::restore_with_changes(&snapshot, &[damaged[..place].to_vec()]).is_err());
                        damaged[place] ^= (choice >> 16) as u8;
                        let _ = Producers::restore_with_changes(&snapshot, &[damaged]);
                    }
                }
            }
        }
    }

    #[test]
    fn the_state_agrees_with_a_scan_of_the_log(steps in prop::collection::vec((0..9u8, 0..4i64, 0..50usize), 0..80)) {
        let (mut producers, mut log, mut committed) = (Producers::default(), Vec::<Entry>::new(), 0);
        for (kind, producer_id, choice) in steps {
            let (end, uncommitted) = (at(log.len() as Offset), committed + choice % (log.len() - committed + 1));
            match kind {
                0..4 => {
                    producers.apply(&batch(producer_id, 0, 0), end, 0);
                    log.push((producer_id, None));
                }
                4..7 => {
                    producers.apply_marker(&Marker { producer_id, commit: kind == 4, ..abort(0, 0) }, end, 0);
                    log.push((producer_id, Some(kind == 4)));
                }
                7 => {
                    committed = uncommitted;
                    producers.settle(committed as Offset);
                }
                _ => {
                    log.truncate(uncommitted);
                    producers.truncate_to(uncommitted as Offset);
                }
            }
            prop_assert_eq!(&Producers::restore(&producers.snapshot()).unwrap(), &producers);
            prop_assert_eq!(producers.last_stable_offset(committed as Offset), scan(&log[..committed]).0);
            let (offset, mut expected) = (choice as Offset, scan(&log).1);
            expected.retain(|aborted| (aborted.first_offset..=aborted.last_offset).contains(&offset));
            prop_assert_eq!(producers.aborted(offset, offset + 1).collect::<Vec<_>>(), expected);
        }
    }
}
