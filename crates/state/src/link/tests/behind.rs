//! The time at which a copy had all records of its source.

use crate::ids::{Offset, TimestampMs};
use crate::link::{Copier, Fetched, LocalLog, MirrorPartition, Plan, SourceBatch};
use crate::partition::compaction::Expiry;

/// Passes a response without batches to the copier, commits its report, and returns the time that it claims.
fn answer(
    copier: &mut Copier,
    stored: &mut MirrorPartition,
    (start_offset, end_offset, source_end): (Offset, Offset, Offset),
    now_ms: TimestampMs,
) -> TimestampMs {
    let log = LocalLog { start_offset, end_offset, high_watermark: end_offset, last_epoch: Some(0) };
    let fetched = Fetched {
        offset: end_offset,
        source_epoch: 0,
        requested_ms: now_ms,
        log_start_offset: start_offset,
        last_stable_offset: source_end,
        high_watermark: source_end,
        batches: &[],
        expiry: None,
    };
    if let Plan::Commit(next) = copier.on_fetched(stored, log, fetched, None, now_ms) {
        *stored = next;
    }
    assert!(matches!(copier.on_fetched(stored, log, fetched, None, now_ms), Plan::Append(_)), "one report is enough");
    copier.reached_ms(stored)
}

#[test]
fn a_first_copy_claims_no_time_until_it_has_reached_an_end_of_the_source() {
    let (mut copier, mut stored) = (Copier::new(0), MirrorPartition::default());
    assert_eq!(answer(&mut copier, &mut stored, (0, 0, 100), 1_000), 0);
    assert_eq!(answer(&mut copier, &mut stored, (0, 40, 100), 2_000), 0);
    let mut successor = Copier::new(1);
    assert_eq!(answer(&mut successor, &mut stored, (0, 60, 120), 3_000), 0);
    assert_eq!(answer(&mut successor, &mut stored, (0, 120, 130), 4_000), 3_000);
    assert_eq!(Copier::new(2).reached_ms(&stored), 3_000);
}

#[test]
fn a_copy_that_retention_has_emptied_keeps_its_last_time() {
    let (mut copier, mut stored) = (Copier::new(0), MirrorPartition::default());
    assert_eq!(answer(&mut copier, &mut stored, (0, 50, 50), 1_000), 1_000);
    assert_eq!(answer(&mut copier, &mut stored, (50, 50, 70), 900_000), 1_000);
    assert_eq!((stored.complete_ms, stored.reached_ms()), (900_000, 1_000));
}

#[test]
fn a_time_from_a_clock_that_was_ahead_gives_way_to_the_next() {
    let (mut copier, mut stored) = (Copier::new(0), MirrorPartition::default());
    assert_eq!(answer(&mut copier, &mut stored, (0, 50, 50), 9_000_000), 9_000_000);
    assert_eq!(answer(&mut copier, &mut stored, (0, 50, 60), 8_990_000), 9_000_000, "clocks differ a little");
    for mut copier in [copier, Copier::new(1)] {
        let mut stored = stored.clone();
        assert_eq!(answer(&mut copier, &mut stored, (0, 50, 70), 2_000_000), MirrorPartition::UNKNOWN_MS);
        assert_eq!(answer(&mut copier, &mut stored, (0, 70, 80), 2_001_000), 2_000_000);
        assert_eq!((stored.complete_ms, stored.reached_ms()), (2_000_000, 2_000_000));
    }
}

#[test]
fn a_retention_that_was_set_back_hides_no_missed_tombstone() {
    let log = LocalLog { start_offset: 0, end_offset: 5, high_watermark: 5, last_epoch: Some(0) };
    let batches = [SourceBatch { offsets: 7..8, leader_epoch: 0, is_kept: true, is_thinned: false }];
    assert!(SourceBatch::shows_gaps(&batches, 5) && !SourceBatch::shows_gaps(&batches, 7));
    let is_stale = |seen_ms: i64, expired_end: Option<Offset>| {
        let (mut copier, mut stored) = (Copier::new(0), MirrorPartition::default());
        answer(&mut copier, &mut stored, (0, 5, 5), 1_000);
        let empty = Fetched {
            offset: 5,
            source_epoch: 0,
            requested_ms: 2_000,
            log_start_offset: 0,
            last_stable_offset: 8,
            high_watermark: 8,
            batches: &[],
            expiry: None,
        };
        copier.on_fetched(&stored, log, empty, Some(seen_ms), 2_000);
        let expiry = expired_end.map(|end_offset| Expiry { end_offset, ..Expiry::default() });
        let plan = copier.on_fetched(&stored, log, Fetched { batches: &batches, expiry, ..empty }, Some(60_000), 3_000);
        matches!(plan, Plan::Commit(next) if next.is_stale)
    };
    assert_eq!([is_stale(60_000, Some(6)), is_stale(60_000, Some(5))], [true, false]);
    assert_eq!([is_stale(100, None), is_stale(60_000, None)], [true, false]);
}

#[test]
fn a_gap_after_a_pause_is_stale_unless_the_source_tells_its_expiries() {
    let log = LocalLog { start_offset: 0, end_offset: 5, high_watermark: 5, last_epoch: Some(0) };
    let is_stale = |first_offset: Offset, tombstones_ms: Option<i64>, expiry: Option<Expiry>, now_ms: TimestampMs| {
        let mut stored = MirrorPartition::default();
        answer(&mut Copier::new(0), &mut stored, (0, 5, 5), 1_000);
        let batches = [SourceBatch { offsets: first_offset..8, leader_epoch: 0, is_kept: true, is_thinned: false }];
        let fetched = Fetched {
            offset: 5,
            source_epoch: 0,
            requested_ms: now_ms,
            log_start_offset: 0,
            last_stable_offset: 8,
            high_watermark: 8,
            batches: &batches,
            expiry,
        };
        let plan = Copier::new(1).on_fetched(&stored, log, fetched, tombstones_ms, now_ms);
        matches!(plan, Plan::Commit(next) if next.is_stale)
    };
    for tombstones_ms in [Some(86_400_000), None] {
        assert!(is_stale(7, tombstones_ms, None, 60_000));
        assert!(!is_stale(7, tombstones_ms, None, 5_000), "the pause is short");
        assert!(!is_stale(5, tombstones_ms, None, 60_000), "nothing was compacted");
        assert!(!is_stale(7, tombstones_ms, Some(Expiry::default()), 60_000), "nothing has expired");
    }
}

#[test]
fn so_is_a_gap_after_a_clock_was_ahead() {
    let log = LocalLog { start_offset: 0, end_offset: 5, high_watermark: 5, last_epoch: Some(0) };
    let mut stored = MirrorPartition::default();
    answer(&mut Copier::new(0), &mut stored, (0, 5, 5), 900_000);
    let batches = [SourceBatch { offsets: 7..8, leader_epoch: 0, is_kept: true, is_thinned: false }];
    let fetched = Fetched {
        offset: 5,
        source_epoch: 0,
        requested_ms: 60_000,
        log_start_offset: 0,
        last_stable_offset: 8,
        high_watermark: 8,
        batches: &batches,
        expiry: None,
    };
    let plan = Copier::new(1).on_fetched(&stored, log, fetched, None, 60_000);
    assert!(matches!(plan, Plan::Commit(next) if next.is_stale));
}

#[test]
fn a_first_copy_goes_on_after_a_pause_within_the_retention() {
    let log = LocalLog { start_offset: 0, end_offset: 5, high_watermark: 5, last_epoch: Some(0) };
    let batches = [SourceBatch { offsets: 7..8, leader_epoch: 0, is_kept: true, is_thinned: false }];
    let fetched = Fetched {
        offset: 5,
        source_epoch: 0,
        requested_ms: 60_000,
        log_start_offset: 0,
        last_stable_offset: 100,
        high_watermark: 100,
        batches: &batches,
        expiry: None,
    };
    let mut stored = MirrorPartition::default();
    answer(&mut Copier::new(0), &mut stored, (0, 0, 100), 1_000);
    let is_stale = |tombstones_ms: i64| {
        let plan = Copier::new(1).on_fetched(&stored, log, fetched, Some(tombstones_ms), 60_000);
        matches!(plan, Plan::Commit(next) if next.is_stale)
    };
    assert_eq!([86_400_000, 30_000].map(is_stale), [false, true]);
}
