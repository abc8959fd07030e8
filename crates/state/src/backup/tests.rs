#![cfg(test)]

use super::*;
use crate::access::users::{Credential, Key, UserChange};
use crate::metadata::Controller;
use crate::metadata::record::{FeatureLevelRecord, Record};

#[test]
fn restored_batches_continue_the_log_or_are_refused() {
    let batches = [10..12, 12..20];
    let present = [9, 10, 11, 12, 19, 20, 99].map(|end| batches_present(&batches, end));
    assert_eq!(present, [None, Some(0), None, Some(1), None, Some(2), Some(2)]);
    for wrong in [&[0..1, 2..3][..], &[0..2, 1..3], &[i64::MIN..0, 0..1], &[0..1, 1..REQUEST_OFFSETS_MAX + 1], &[]] {
        assert_eq!(batches_present(wrong, 0), None, "{wrong:?}");
    }
}

#[test]
fn reused_chunks_leave_no_hole() {
    let chunks = [10..20, 20..30, 30..40, 50..60];
    assert_eq!(reusable_chunks(&chunks, &(10..99), false), 0..3);
    assert_eq!(reusable_chunks(&chunks, &(25..39), false), 1..2);
    for offsets in [9..99, 40..99, 60..99] {
        assert!(reusable_chunks(&chunks, &offsets, false).is_empty(), "{offsets:?}");
    }
}

#[test]
fn a_compacted_partition_is_read_again_and_to_its_current_end() {
    assert!(reusable_chunks(&[0..5, 5..9], &(0..9), true).is_empty());
    assert_eq!([end_of_backup(9, 12, true), end_of_backup(9, 7, true), end_of_backup(9, 12, false)], [12, 9, 9]);
}

#[test]
fn the_next_marker_of_the_producer_decides() {
    let mut markers = Markers::default();
    for (producer, offset, is_commit) in [(1, 5, false), (2, 3, true), (1, 9, true), (2, 20, true)] {
        markers.insert(producer, offset, is_commit);
    }
    let committed = [(0, 99), (6, 10), (6, 9), (10, 99)].map(|(offset, end)| markers.is_committed(1, offset, end));
    assert_eq!(committed, [false, true, false, false]);
}

#[test]
fn a_transaction_is_open_unless_it_is_known_to_end_without_effect_or_before_the_end() {
    let mut markers = Markers::default();
    for (producer, offset, is_commit) in [(1, 5, true), (2, 5, false)] {
        markers.insert(producer, offset, is_commit);
    }
    assert_eq!(
        [1, 2, 3].map(|producer| [5, 6].map(|end| markers.is_open(producer, 0, end))),
        [[true, false], [false; 2], [true; 2]]
    );
    markers.on_restore(4);
    assert_eq!(
        [3, 4, 9].map(|end| [1, 2].map(|producer| markers.is_open(producer, 0, end))),
        [[true; 2], [false; 2], [false; 2]]
    );
}

#[test]
fn each_series_keeps_its_newest_backup() {
    let backups = [("lost", 1), ("lost", 2), ("new", 3), ("new", 4), ("new", 5)];
    let backups = backups.map(|(job, time_ms)| (Series { job, is_complete: true }, time_ms));
    assert_eq!(expired_backups(&backups, 0, 99), [0, 2, 3]);
    assert_eq!(expired_backups(&backups, 2, 99), [2]);
    assert_eq!(expired_backups(&backups, 1, 4), [0, 2]);
}

#[test]
fn only_complete_backups_replace_a_complete_one() {
    let backups = [true, false, true, false, false].map(|is_complete| (Series { job: (), is_complete }, 1));
    assert_eq!(expired_backups(&backups, 1, 99), [0, 1, 3]);
    assert_eq!(expired_backups(&backups, 2, 99), [1]);
    assert_eq!(expired_backups(&backups[1..3], 1, 99), [0]);
}

#[test]
fn a_restore_waits_for_level_5() {
    let configs = ConfigMap::from([(RESTORE_CONFIG.into(), "a".into())]);
    let refusal = |topic| check_restore_config(&Image::default(), topic, &configs).unwrap_err().to_string();
    assert!(refusal("orders").contains("chronik.version 5"));
    assert!(refusal(topic_name::CONSUMER_OFFSETS).contains("Only a restore"));
}

#[test]
fn a_restore_gives_an_existing_user_no_old_password() {
    let mut controller = Controller::default();
    controller.apply(&Record::FeatureLevel(FeatureLevelRecord { name: "chronik.version".into(), level: 5 }));
    let mut restore = |users: &[(&str, i8, usize)]| {
        let changes = users.iter().map(|&(name, mechanism, bytes)| {
            let key = || Key(vec![0; bytes]);
            let credential = Some(Credential { salt: vec![1], iterations: 4096, stored_key: key(), server_key: key() });
            UserChange { name: name.into(), mechanism, credential }
        });
        let decision = controller.restore_users(&changes.collect::<Vec<_>>(), &Key::default());
        decision.records.iter().for_each(|record| controller.apply(record));
        (decision.reply.is_ok(), decision.records.len())
    };
    assert_eq!(restore(&[("a", 1, 32)]), (true, 1));
    assert_eq!(restore(&[("a", 2, 64), ("b", 1, 32), ("b", 2, 64)]), (true, 2));
    assert_eq!(restore(&[("c", 1, 32), ("d", 1, 0)]), (false, 0));
    assert_eq!(restore(&[("c", 1, 32), ("d", 9, 64)]), (false, 0));
}

#[test]
fn a_run_of_markers_with_one_result_needs_only_its_last() {
    for results in 0..1 << 6 {
        let (mut all, mut runs) = (Markers::default(), Markers::default());
        for number in (0..6).chain(0..3) {
            all.insert(1, 2 * number + 1, results >> number & 1 == 1);
            runs.push(1, 2 * number + 1, results >> number & 1 == 1);
        }
        assert!((0..13).all(|offset| all.is_committed(1, offset, 12) == runs.is_committed(1, offset, 12)));
        assert!(results != 0b111_111 || runs.iter().count() == 1);
    }
}

#[test]
fn a_commit_waits_only_for_the_holds_before_it() {
    let mut gate = hold::MarkerGate::default();
    gate.hold(1, 100, 0);
    let arrival = gate.arrive(false);
    gate.hold(2, i64::MAX, 50);
    assert!(gate.grant(1) && gate.grant(2));
    assert_eq!([gate.start(arrival, 99), gate.start(arrival, 100)], [Err(100), Ok(())]);
    assert_eq!(gate.acknowledge(gate.place(), 100), Err(50 + hold::HOLD_MS_MAX));
    assert!(!gate.release(1) && !gate.release(2) && !gate.release(3));
}

#[test]
fn a_producer_of_the_restored_cluster_ends_no_transaction_of_the_lost_one() {
    let mut markers = Markers::default();
    markers.push(7, 2, true);
    markers.on_restore(5);
    markers.push(7, 8, true);
    markers.push(7, 9, true);
    assert_eq!([1, 3, 5].map(|offset| markers.is_committed(7, offset, 10)), [true, false, true]);
    assert_eq!(markers.iter().count(), 2);
}

#[test]
fn repartition_topics_are_known_by_their_names() {
    let purged = [
        "app-counts-repartition",
        "app-orders-subscription-response-topic",
        "app-KTABLE-FK-JOIN-SUBSCRIPTION-REGISTRATION-0000000006-topic",
    ];
    assert_eq!(purged.map(super::copy::is_repartition_topic), [true; 3]);
    let others = ["app-counts-changelog", "orders-topic", "news-subscription-events"];
    assert_eq!(others.map(super::copy::is_repartition_topic), [false; 3]);
}

#[test]
fn another_backup_covers_only_its_own_offsets() {
    let offsets = [0..4, 6..9];
    assert_eq!(super::uncovered(&offsets, &(2..7)), [0..2, 7..9]);
    assert_eq!(super::uncovered(&offsets, &(1..2)), [0..1, 2..4, 6..9]);
    assert_eq!(super::uncovered(&offsets, &(0..9)), []);
    for covered in [2..2, 4..6, 9..20] {
        assert_eq!(super::uncovered(&offsets, &covered), offsets);
    }
}

#[test]
fn retention_explains_a_deletion_unless_it_surely_keeps_the_records() {
    let (hour, ages) = (Some(3_600_000), [Some(0), Some(3_590_000), None]);
    let keeps = |time_ms, size_bytes| ages.map(|age_ms| super::copy::Retention { time_ms, size_bytes }.keeps(age_ms));
    assert_eq!(
        [keeps(None, None), keeps(hour, None), keeps(None, Some(1))],
        [[true; 3], [true, false, false], [false; 3]]
    );
}

#[test]
fn a_purge_is_known_by_the_leader_or_by_a_record_that_retention_keeps() {
    use super::copy::{Retention, Shortening};
    let hour = Some(Retention { time_ms: Some(3_600_000), size_bytes: None });
    for (at_point, start_offset, deleted_end_offset, witness, retention, is_purge) in [
        (5..9, 7, Some(6), None, None, true),
        (5..9, 7, Some(5), None, None, false),
        (5..9, 5, Some(6), None, None, false),
        (5..5, 7, Some(7), None, None, false),
        (5..9, 7, None, Some((6, 0)), hour, true),
        (5..9, 7, None, Some((7, 0)), hour, false),
        (5..9, 7, None, Some((6, 0)), None, false),
    ] {
        let shortening = Shortening { at_point, start_offset, deleted_end_offset, witness };
        assert_eq!(shortening.is_purge(retention), is_purge, "{shortening:?}");
    }
}
