use super::*;
use crate::ids::{LogId, Offset, TopicId};
use crate::metadata::record::{
    ConfigRecord, ConfigResource, ConfigResourceKind, FeatureLevelRecord, PartitionRecord, Record, RemoveTopicRecord,
    TopicRecord,
};
use crate::metadata::{CHRONIK_VERSION, Controller, ControllerSettings, Image};
use crate::rule::{Rule, without};

const LOG: LogId = LogId { topic: TopicId([1; 16]), partition: 0 };

fn image_with_table() -> Image {
    let resource = ConfigResource { kind: ConfigResourceKind::Topic, name: "t".into() };
    let head = Head { topic_id: LOG.topic, offsets: vec![7], ..Head::default() };
    applied(
        Image::default(),
        &[
            Record::Topic(TopicRecord { topic_id: LOG.topic, name: "t".into() }),
            Record::Config(ConfigRecord { resource, name: TABLE_CONFIG.into(), value: Some(" append".into()) }),
            Record::Table(TableRecord { name: "t".into(), table: Some(Table { head, ..Table::default() }.into()) }),
        ],
    )
}

fn applied(mut image: Image, records: &[Record]) -> Image {
    records.iter().for_each(|record| image.apply(record));
    image
}

#[test]
fn a_first_copy_of_a_compacted_topic_stops_when_it_is_switched_off() {
    let config = |name: &str, value: &str| {
        let resource = ConfigResource { kind: ConfigResourceKind::Topic, name: "t".into() };
        Record::Config(ConfigRecord { resource, name: name.into(), value: Some(value.into()) })
    };
    for (policy, complete_ms, phase) in
        [("compact", 0, Phase::Stopped), ("compact", 1, Phase::Running), ("delete", 0, Phase::Running)]
    {
        let head = Head { topic_id: LOG.topic, sequence: 1, complete_ms, ..Head::default() };
        let table = TableRecord { name: "t".into(), table: Some(Table { head, ..Table::default() }.into()) };
        let by_default = applied(image_with_table(), &[Record::Table(table)]);
        let by_topic = applied(by_default.clone(), &[config("cleanup.policy", policy)]);
        for (image, default) in [(by_topic, "delete"), (by_default, policy)] {
            let mut settings = ControllerSettings::default();
            settings.configs.insert("log.cleanup.policy".into(), default.into());
            let mut records = vec![config(TABLE_CONFIG, "none")];
            Controller::new(settings, image.clone()).add_stops_of_tables(&mut records);
            let table = applied(image, &records).tables().table("t").cloned().unwrap();
            assert_eq!(table.phase, phase, "{policy} {default} {complete_ms}");
        }
    }
}

#[test]
fn a_table_remembers_each_change_after_which_its_topic_may_lack_the_records_of_its_rows() {
    let policy = |kind, topic: &str, name: &str, value: &str| {
        let resource = ConfigResource { kind, name: topic.into() };
        Record::Config(ConfigRecord { resource, name: name.into(), value: Some(value.into()) })
    };
    let own = |value| policy(ConfigResourceKind::Topic, "t", "cleanup.policy", value);
    let default = |value| policy(ConfigResourceKind::Broker, "", "log.cleanup.policy", value);
    let table = |phase, topic_id, mode| {
        let head = Head {
            topic_id,
            mode,
            offsets: vec![7],
            totals: Totals { rows: 3, ..Totals::default() },
            ..Head::default()
        };
        Record::Table(TableRecord { name: "t".into(), table: Some(Table { phase, head, ..Table::default() }.into()) })
    };
    let running = table(Phase::Running, LOG.topic, Mode::Append);
    let outlives = |level, before: &[Record], mut records: Vec<Record>| {
        let level = Record::FeatureLevel(FeatureLevelRecord { name: CHRONIK_VERSION.into(), level });
        let image = applied(applied(image_with_table(), &[level, running.clone()]), before);
        Controller::new(ControllerSettings::default(), image.clone()).add_stops_of_tables(&mut records);
        applied(image, &records).tables().table("t").unwrap().outlives_records_of(LOG.topic)
    };
    let changes = [
        (table(Phase::Running, TopicId([2; 16]), Mode::Append), running.clone()),
        (table(Phase::Stopped, LOG.topic, Mode::Append), table(Phase::Resuming, LOG.topic, Mode::Append)),
        (own("compact"), own("delete")),
        (own("compact"), running.clone()),
        (default("compact"), default("delete")),
    ];
    for (before, change) in changes {
        let marks = [13, 14].map(|level| outlives(level, core::slice::from_ref(&before), vec![change.clone()]));
        assert_eq!(marks, [false, true], "{before:?}");
    }
    assert!(!outlives(14, &[], vec![running.clone(), own("delete")]));
    assert!(!outlives(14, &[own("compact"), table(Phase::Running, LOG.topic, Mode::Upsert)], vec![own("delete")]));
    assert!(outlives(13, &[table(Phase::Running, TopicId([2; 16]), Mode::Append)], Vec::new()));
}

#[test]
fn a_table_outlives_its_topic_in_snapshots_and_copies() {
    let with_topic = image_with_table();
    let without = applied(with_topic.clone(), &[Record::RemoveTopic(RemoveTopicRecord { topic_id: LOG.topic })]);
    assert!(without.tables().table("t").is_some() && !without.tables().is_enabled("t"));
    assert!(
        with_topic.command_table("t", Command::Delete).is_err()
            && without.command_table("t", Command::Rebuild).is_err()
    );
    let images = [Image::default(), with_topic, without];
    for to in &images {
        assert_eq!(&applied(Image::default(), &to.to_records()), to);
        images.iter().for_each(|from| assert_eq!(&applied(from.clone(), &from.records_towards(to)), to));
    }
}

#[test]
fn a_rebuild_holds_all_records_and_only_the_writer_reports() {
    let image = image_with_table();
    assert_eq!([LOG, LogId { partition: 1, ..LOG }].map(|log| image.table_offset(log)), [Some(7), Some(0)]);
    assert!(image.report_table("t", 0, 1, Report::Stop(Reason::plain(""))).is_err());
    let records = image.command_table("t", Command::Rebuild).unwrap();
    assert_eq!(applied(image, &records).table_offset(LOG), Some(0));
}

#[test]
fn a_pending_rebuild_never_becomes_a_deletion() {
    let resource = ConfigResource { kind: ConfigResourceKind::Topic, name: "t".into() };
    let set = |value: Option<&str>| {
        Record::Config(ConfigRecord {
            resource: resource.clone(),
            name: TABLE_CONFIG.into(),
            value: value.map(Into::into),
        })
    };
    let decided = |image: Image, mut records: Vec<Record>| {
        Controller::new(ControllerSettings::default(), image.clone()).add_stops_of_tables(&mut records);
        applied(image, &records)
    };
    let phase = |image: &Image| image.tables().table("t").unwrap().phase;
    let (running, removal) = (image_with_table(), Record::RemoveTopic(RemoveTopicRecord { topic_id: LOG.topic }));
    let pending = decided(running.clone(), running.command_table("t", Command::Rebuild).unwrap());
    assert_eq!(phase(&decided(pending.clone(), vec![set(Some("upsert"))])), Phase::Deleting);
    for change in [set(None), set(Some("none")), removal.clone()] {
        assert_eq!(phase(&decided(running.clone(), vec![change.clone()])), Phase::Running);
        let stopped = decided(pending.clone(), vec![change]);
        assert_eq!((phase(&stopped), stopped.tables().troubles().count()), (Phase::Stopped, 1));
        let deleting = decided(stopped.clone(), stopped.command_table("t", Command::Delete).unwrap());
        assert_eq!(phase(&decided(deleting, vec![removal.clone()])), Phase::Deleting);
    }
}

#[test]
fn a_repeated_resume_acknowledges_nothing() {
    let totals = Totals { bad_rows: 1, missed_offsets: 1, ..Totals::default() };
    let head = Head { topic_id: LOG.topic, sequence: 1, totals, ..Head::default() };
    let image =
        applied(image_of(Table { phase: Phase::Resuming, head, ..Table::default() }), &[Record::of_version(13)]);
    assert!(image.command_table("t", Command::Resume).unwrap().is_empty());
}

#[test]
fn an_early_expiry_holds_up_no_rows() {
    let early = Reason::of(Kind::EarlyExpiry, "");
    assert!(with_trouble(Phase::Running, early.as_str()).gets_rows());
    assert!(!with_trouble(Phase::Running, "the store is away").gets_rows());
}

#[test]
fn only_a_further_guess_undoes_an_acknowledgement_of_guessed_rows() {
    let commit = |image: &Image, (sequence, guessed_rows, guessed_sequence)| {
        let flaws = Flaws { guessed_rows, ..Flaws::default() };
        let totals = Totals { rows: 30, has_guessed_order: true, flaws, ..Totals::default() };
        let head = Head { topic_id: LOG.topic, sequence, totals, ..Head::default() };
        applied(image.clone(), &image.report_table("t", 0, 0, Report::Commit { head, guessed_sequence }).unwrap())
    };
    let guessed_rows = |image: Image| image.tables().table("t").unwrap().guessed_rows();
    let partition = PartitionRecord { topic_id: LOG.topic, replicas: vec![0], in_sync: vec![0], ..Default::default() };
    let before =
        commit(&applied(image_with_table(), &[Record::of_version(13), Record::Partition(partition)]), (1, 5, 1));
    let resumed = applied(before.clone(), &before.command_table("t", Command::Resume).unwrap());
    let of_earlier_writer = [(1, 5, 0), (1, 30, 0), (2, 5, 0)];
    assert_eq!(of_earlier_writer.map(|report| guessed_rows(commit(&resumed, report))), [0, 30, 5]);
    let (merge, further_guess) = ((2, 5, 1), (2, 5, 2));
    assert_eq!([merge, further_guess].map(|report| guessed_rows(commit(&resumed, report))), [0, 5]);
    assert_eq!(guessed_rows(commit(&before, merge)), 5);
    assert_eq!(guessed_rows(commit(&commit(&resumed, further_guess), (3, 5, 2))), 5);
}

#[test]
fn each_guess_counts_for_the_next_snapshot() {
    let loaded =
        Progress { sequence: 4, guessed_sequence: 4, mode: Mode::Upsert, is_first_copy: true, ..Progress::default() };
    let stamp = |partition| KeyStamp { partition, timestamp_ms: 1, has_placeholder: false };
    let (mut after_gap, mut after_move) = (loaded.clone(), loaded);
    after_gap.guess_order(u64::MAX);
    after_move.guess_move(stamp(0), stamp(1));
    assert_eq!([after_gap.guessed_sequence, after_move.guessed_sequence], [5, 5]);
}

#[test]
fn only_the_check_of_the_files_ends_a_damage() {
    let report = |image: Image, report| {
        let records = image.report_table("t", 0, 0, report).unwrap();
        applied(image, &records)
    };
    let table = |image: &Image| Table::clone(image.tables().table("t").unwrap());
    let partition = PartitionRecord { topic_id: LOG.topic, replicas: vec![0], in_sync: vec![0], ..Default::default() };
    let image = applied(image_with_table(), &[Record::Partition(partition)]);
    let image =
        report(report(image, Report::Wait(Reason::of(Kind::DamagedFile, ""))), Report::Wait(Reason::plain("down")));
    let deleted = table(&image).after_deletion(LOG.topic, &[Some(9)]).unwrap();
    assert!(deleted.has_damaged_file() && deleted.lacks_deleted_topic());
    let image = report(image, Report::Stop(Reason::plain("truncated")));
    assert_eq!(table(&image).trouble.as_deref(), Some("truncated. Also, the table has the damaged file"));
    let records = image.command_table("t", Command::Resume).unwrap();
    let image = report(applied(image, &records), Report::Run { is_complete: true });
    assert_eq!(
        (table(&image).phase, table(&image).trouble.as_deref()),
        (Phase::Running, Some(Kind::DamagedFile.words()))
    );
    assert_eq!(table(&report(image, Report::Run { is_complete: false })).trouble, None);
}

#[test]
fn a_hold_ends_after_a_day_or_on_a_filling_disk() {
    let mut hold = Hold::default();
    assert_eq!(hold.limit(5, 5, false, 0), 5);
    assert_eq!(hold.limit(0, 9, false, 3 * HOLD_MS), 0, "idle days do not count");
    assert_eq!(hold.limit(5, 20, true, 3 * HOLD_MS), Offset::MAX);
    assert_eq!(hold.limit(8, 20, false, 4 * HOLD_MS - 1), 8);
    assert_eq!(hold.limit(8, 20, false, 4 * HOLD_MS), Offset::MAX);
    assert_eq!(hold.limit(9, 20, false, 4 * HOLD_MS), 9);
}

#[test]
fn a_gap_is_counted_or_stops_an_upsert_table() {
    let [compacted, in_copy] =
        [false, true].map(|is_copy| Gap::Compacted { count: 3, delete_retention_ms: 100, is_copy });
    for (mode, initial_end, gap, now_ms, missed) in [
        (Mode::Append, 0, Gap::Deleted(2), 0, Some(2)),
        (Mode::Append, 0, compacted, 0, Some(3)),
        (Mode::Append, 9, compacted, 0, Some(0)),
        (Mode::Upsert, 0, Gap::Deleted(2), 0, None),
        (Mode::Upsert, 0, compacted, 0, None),
        (Mode::Upsert, 0, in_copy, 99, Some(0)),
        (Mode::Upsert, 0, in_copy, 100, None),
        (Mode::Upsert, 0, in_copy, -1_000, Some(0)),
        (Mode::Upsert, 0, in_copy, -HOLD_MS, None),
        (Mode::Upsert, 9, compacted, 100, Some(0)),
        (Mode::Upsert, 9, compacted, HOLD_MS, None),
    ] {
        let mut progress = Progress { mode, positions: vec![Position::first(1, initial_end)], ..Progress::default() };
        let passed = progress.pass_gap(0, gap, Reading { accepted: Accepted::NONE, now_ms });
        assert_eq!(passed.ok().map(|()| progress.missed_offsets), missed, "{mode:?} {gap:?} at {now_ms}");
        assert_eq!(progress.pass_gap(0, gap, Reading { accepted: Accepted::ALL, now_ms }), Ok(()));
    }
}

#[test]
fn a_file_has_an_age_only_if_each_record_has_a_timestamp() {
    assert_eq!(FileFacts::newest_of(Some((0, 7)), Some(0)), Some(7));
    for (bounds_ms, nulls) in [(Some((0, 7)), Some(1)), (Some((0, 7)), None), (Some((-2, 7)), Some(0)), (None, Some(0))]
    {
        assert_eq!(FileFacts::newest_of(bounds_ms, nulls), None, "{bounds_ms:?} {nulls:?}");
    }
}

#[test]
fn merges_leave_few_small_files_and_rewrite_each_byte_a_few_times() {
    let policy = FilePolicy { file_bytes: 64 << 20, retention_ms: None };
    for bytes in [3_000, 20_000, 500_000, 10_000_000] {
        let (mut files, mut rewritten) = (Vec::new(), 0);
        for _ in 0..3_000 {
            files.push(FileFacts { bytes, rows: 1, ..FileFacts::default() });
            while let merged @ [_, ..] = &policy.next_merge(&files)[..] {
                let bytes = merged.iter().rev().map(|index| files.remove(*index).bytes).sum();
                files.push(FileFacts { bytes, rows: 1, ..FileFacts::default() });
                rewritten += bytes;
                assert!(bytes <= policy.file_bytes);
            }
            files.retain(|file| policy.size_class(file.bytes).is_some());
            assert!(files.len() <= 36);
        }
        assert!(rewritten <= 4 * 3_000 * bytes);
    }
}

#[test]
fn old_rows_are_not_merged_with_new_ones_and_sparse_files_are_rewritten_alone() {
    let policy = FilePolicy { file_bytes: 64 << 20, retention_ms: Some(400) };
    let file = |ms| FileFacts { bytes: 10, rows: 9, dead_rows: 2, newest_ms: Some(ms) };
    let mut files: Vec<_> = (95..105).map(file).collect();
    assert!(policy.next_merge(&files).is_empty());
    files[4].dead_rows = 3;
    assert_eq!(policy.next_merge(&files), [4]);
    assert_eq!(
        [None, Some(-1), Some(99), Some(100)].map(|ms| policy.has_expired(ms, 500)),
        [false, false, true, false]
    );
}

#[test]
fn a_snapshot_expires_after_its_replacement_unless_it_has_a_tag() {
    let snapshots = [1, 2, 3, 4, 5].map(|id| SnapshotFacts { id, created_ms: 10 * id, is_referenced: id == 2 });
    assert_eq!(expired_snapshots(&snapshots, 35, 9), [1]);
    assert_eq!(expired_snapshots(&snapshots, 999, 9), [1, 3, 4]);
    assert_eq!(expired_snapshots(&snapshots, 0, 2), [1, 3]);
}

#[test]
fn retained_snapshots_do_not_push_out_others() {
    let snapshots = [1, 2, 3, 4, 5].map(|id| SnapshotFacts { id, created_ms: 10 * id, is_referenced: id > 3 });
    assert_eq!(expired_snapshots(&snapshots, 0, 2), [1]);
}

#[test]
fn a_table_owes_the_offsets_since_its_creation_and_all_of_an_added_partition() {
    let (mut progress, created) = (Progress::default(), Head { offsets: vec![4], ..Head::default() });
    progress.add_partitions(2, &created);
    let positions = Vec::from_iter(progress.positions.iter().map(|position| position.with_end(9)));
    assert_eq!(positions, [Position::first(4, 9), Position::first(0, 0)]);
    let mut resumed = Progress::default();
    resumed.add_partitions(1, &Head { sequence: 1, ..created });
    assert_eq!(resumed.positions, [Position::UNKNOWN]);
}

#[test]
fn a_stop_or_missed_offsets_outlast_the_topic_and_the_switch() {
    let whole = Table::clone(image_with_table().tables().table("t").unwrap());
    let trouble = Some(alloc::format!("{}", Stop::GivenUp { partition: 0 }));
    let stopped = Table { phase: Phase::Stopped, trouble, ..whole.clone() };
    let mut missing = whole;
    missing.head.totals.missed_offsets = 3;
    for table in [stopped, missing] {
        let record = Record::Table(TableRecord { name: "t".into(), table: Some(table.into()) });
        let image = applied(image_with_table(), &[record]);
        let mut deletion = vec![Record::RemoveTopic(RemoveTopicRecord { topic_id: LOG.topic })];
        image.add_deletion_of_tables(&mut deletion, &[(LOG.topic, vec![Some(7)])].into());
        let deleted = applied(image.clone(), &deletion);
        assert!(deleted.tables().table("t").unwrap().lacks_deleted_topic());
        let resource = ConfigResource { kind: ConfigResourceKind::Topic, name: "t".into() };
        let off = applied(image, &[Record::Config(ConfigRecord { resource, name: TABLE_CONFIG.into(), value: None })]);
        for image in [deleted, off] {
            assert_eq!(image.tables().troubles().count(), 1);
            let records = image.command_table("t", Command::Resume).unwrap();
            assert_eq!(applied(image, &records).tables().troubles().count(), 0);
        }
    }
}

#[test]
fn a_table_that_is_switched_off_counts_what_it_lacks_of_a_deleted_topic() {
    let resource = ConfigResource { kind: ConfigResourceKind::Topic, name: "t".into() };
    let partition = PartitionRecord { topic_id: LOG.topic, replicas: vec![0], in_sync: vec![0], ..Default::default() };
    let switch = ConfigRecord { resource, name: TABLE_CONFIG.into(), value: None };
    let off = applied(image_with_table(), &[Record::Partition(partition), Record::Config(switch)]);
    assert!(off.has_readers(off.topic("t").unwrap(), false));
    let missed = |ends: TopicEnds| {
        let mut deletion = vec![Record::RemoveTopic(RemoveTopicRecord { topic_id: LOG.topic })];
        off.add_deletion_of_tables(&mut deletion, &ends);
        let table = Table::clone(applied(off.clone(), &deletion).tables().table("t").unwrap());
        table.lacks_deleted_topic().then_some(table.missed_offsets())
    };
    let ends = |end| TopicEnds::from([(LOG.topic, vec![Some(end)])]);
    assert_eq!([missed(ends(7)), missed(ends(9)), missed(TopicEnds::new())], [None, Some(2), None]);
    assert_eq!(missed(ends(6)), Some(0), "the log was truncated, and may have other records");
}

#[test]
fn a_deleted_topic_is_a_trouble_of_a_table_that_is_behind_until_it_is_acknowledged() {
    let table = Table::clone(image_with_table().tables().table("t").unwrap());
    let missed = |ends: &[_]| table.after_deletion(LOG.topic, ends).map(|after| after.head.totals.missed_offsets);
    assert_eq!([missed(&[Some(7)]), missed(&[Some(9), Some(3)]), missed(&[None])], [None, Some(5), Some(0)]);

    let table = table.after_deletion(LOG.topic, &[Some(9)]).map(Into::into);
    let records = [
        Record::RemoveTopic(RemoveTopicRecord { topic_id: LOG.topic }),
        Record::Table(TableRecord { name: "t".into(), table }),
    ];
    let image = applied(image_with_table(), &records);
    assert_eq!(Vec::from_iter(image.tables().troubles()), ["t lacks records of its deleted topic"]);
    let records = image.command_table("t", Command::Resume).unwrap();
    let image = applied(image, &records);
    assert_eq!((image.tables().troubles().count(), image.tables().table("t").unwrap().missed_offsets()), (0, 0));
}

#[test]
fn a_second_schema_of_keys_stops_a_table_once() {
    let mut progress = Progress::default();
    let passed =
        [(1, false), (1, false), (2, false), (2, true), (1, false), (2, false)].map(|(schema, is_resuming)| {
            let accepted = if is_resuming { Accepted::ALL } else { Accepted::NONE };
            let key = KeySchema { fingerprint: schema, ..KeySchema::default() };
            progress.pass_key_schema(key, Reading { accepted, now_ms: 0 }).is_ok()
        });
    assert_eq!(passed, [true, true, false, true, true, true]);
}

/// Reads keys of Debezium as partition and schema, and catches up after each turn. Returns the numbers of those that stop it.
fn key_stops(turns: &[&[(usize, u32)]]) -> Vec<usize> {
    let mut progress = Progress { mode: Mode::Debezium, positions: vec![Position::UNKNOWN; 2], ..Progress::default() };
    let (mut stops, mut numbers) = (Vec::new(), 0..);
    for turn in turns {
        for (&(partition, fingerprint), number) in turn.iter().zip(&mut numbers) {
            let key = KeySchema { fingerprint, partition, ..KeySchema::default() };
            if progress.pass_key_schema(key, Reading { accepted: Accepted::NONE, now_ms: 0 }).is_err() {
                stops.push(number);
                progress.pass_key_schema(key, Reading { accepted: Accepted::ALL, now_ms: 0 }).unwrap();
            }
        }
        progress.end_turn(Some(&[0, 0]));
    }
    stops
}

#[test]
fn each_schema_of_debeziums_keys_stops_a_table_at_its_first_return() {
    let alternating = [7, 8, 8, 7, 7, 8, 7, 8].map(|schema| (0, schema));
    assert_eq!(key_stops(&[&alternating]), [1, 3, 5]);
    assert_eq!(without(Rule::ReturningKeySchemasStopTables, || key_stops(&[&alternating])), [1]);
}

#[test]
fn an_old_key_is_a_return_once_its_partition_has_had_a_new_one_or_the_table_has_caught_up() {
    assert_eq!(key_stops(&[&[(0, 7), (0, 8), (1, 7), (1, 8), (1, 7)]]), [1, 4]);
    assert_eq!(key_stops(&[&[(0, 7), (0, 8), (1, 7)], &[(0, 8), (1, 7)]]), [1, 4]);
}

#[test]
fn a_first_copy_orders_the_schemas_whichever_partition_it_reads_first() {
    for keys in [[(0, 5, 8), (1, 2, 7), (1, 6, 8)], [(1, 2, 7), (0, 5, 8), (1, 3, 7)]] {
        let positions = vec![Position::UNKNOWN; 2];
        let mut progress = Progress { mode: Mode::Debezium, is_first_copy: true, positions, ..Progress::default() };
        for (partition, timestamp_ms, fingerprint) in keys {
            let key = KeySchema { fingerprint, partition, timestamp_ms, ..KeySchema::default() };
            progress.pass_key_schema(key, Reading { accepted: Accepted::ALL, now_ms: 0 }).unwrap();
            progress.positions[partition].batch_ms = timestamp_ms;
        }
        assert_eq!(progress.key_schemas, [7, 8]);
    }
}

#[test]
fn schemas_that_alternate_hide_no_new_one() {
    let twice = Vec::from_iter((1..=8).chain(1..=8).map(|schema| (0, schema)));
    assert_eq!(key_stops(&[&twice, &[(0, 9)]]).last(), Some(&16));
}

#[test]
fn only_a_count_shows_that_each_key_has_one_partition() {
    let table = |has_counted_keys, stale_rows, phase| {
        let head = Head { totals: Totals { has_counted_keys, stale_rows, ..Totals::default() }, ..Head::default() };
        Table { phase, head, ..Table::default() }.has_one_partition_per_key()
    };
    assert!(table(true, 0, Phase::Running));
    assert!(!table(false, 0, Phase::Running) && !table(true, 1, Phase::Running) && !table(true, 0, Phase::Deleting));
}

#[test]
fn a_record_that_a_row_with_a_placeholder_has_overtaken_is_told_apart() {
    let stamp = |partition, timestamp_ms, has_placeholder| KeyStamp { partition, timestamp_ms, has_placeholder };
    let mut recent = RecentKeys::new(false);
    recent.note("whole", stamp(3, 20, false));
    recent.note("partial", stamp(3, 20, true));
    let orders =
        [("whole", 10), ("partial", 10), ("partial", 30)].map(|(key, ms)| recent.order(&key, stamp(0, ms, false)));
    assert_eq!(orders, [KeyOrder::Earlier, KeyOrder::Overtaken, KeyOrder::Later]);
}

#[test]
fn a_record_of_unknown_order_hides_no_later_one_of_its_key() {
    let stamp = |partition, timestamp_ms| KeyStamp { partition, timestamp_ms, has_placeholder: false };
    let mut recent = RecentKeys::new(true);
    recent.end_turn(&[], &[1]);
    recent.note("key", stamp(2, 110));
    assert_eq!(recent.order(&"key", stamp(3, 87)), KeyOrder::Unknown);
    recent.note("key", stamp(3, 87));
    recent.end_turn(&[Position::first(1, 1)], &[2]);
    assert_eq!(recent.order(&"key", stamp(1, 103)), KeyOrder::Earlier);
}

#[test]
fn wrong_rows_are_a_trouble_from_level_13_on_until_they_are_gone_or_acknowledged() {
    let with_totals = |image: Image, sequence, totals| {
        let mut table = Table::clone(image.tables().table("t").unwrap());
        (table.head.sequence, table.head.totals) = (sequence, totals);
        applied(image, &[Record::Table(TableRecord { name: "t".into(), table: Some(table.into()) })])
    };
    let bad =
        |bad_sequence| Totals { bad_rows: 1, flaws: Flaws { bad_sequence, ..Flaws::default() }, ..Totals::default() };
    let image = with_totals(applied(image_with_table(), &[Record::of_version(12)]), 3, bad(0));
    assert!(image.table_troubles().is_empty() && image.command_table("t", Command::Resume).is_err());
    let image = applied(image, &[Record::of_version(13)]);
    assert_eq!(image.table_troubles(), ["t has bad rows (1)"]);
    let records = image.command_table("t", Command::Resume).unwrap();
    assert_eq!(records[0].level(), 13);
    let image = applied(image, &records);
    assert!(with_totals(image.clone(), 4, bad(3)).table_troubles().is_empty());
    assert!(with_totals(image.clone(), 4, Totals { bad_rows: 0, ..bad(4) }).table_troubles().is_empty());
    let replaced = with_totals(image, 4, bad(4));
    assert_eq!(replaced.table_troubles(), ["t has bad rows (1)"], "another bad row has taken the place of the first");
    assert!(crate::rule::without(crate::rule::Rule::NewFlawsAreReported, || replaced.table_troubles().is_empty()));
    assert_eq!(Vec::from_iter(replaced.drop_table_flaws().iter().map(Record::level)), [LEVEL]);
}

#[test]
fn an_acknowledgement_covers_no_stale_rows_that_the_key_scope_has_hidden() {
    let flaws = Flaws { stale_sequence: 2, ..Flaws::default() };
    let head = Head { sequence: 3, totals: Totals { stale_rows: 1, flaws, ..Totals::default() }, ..Head::default() };
    let mut table = Table { head, ..Table::default() };
    let scopes = [KeyScope::Partition, KeyScope::Partition, KeyScope::Auto, KeyScope::Partition];
    let reported = scopes.map(|scope| {
        table.acknowledge_rows(scope);
        table.open_flaws(KeyScope::Topic).stale_rows
    });
    assert_eq!(reported, [1, 1, 0, 0]);
}

#[test]
fn lost_times_make_no_row_of_a_single_partition_stale() {
    let counted = |partitions: usize| {
        let positions = vec![Position::first(0, 0); partitions];
        let mut progress = Progress { positions, lacks_recent_times: true, ..Progress::default() };
        let mut doubted = DoubtedRows::default();
        doubted.note('k', KeyStamp { partition: 0, timestamp_ms: 1, has_placeholder: false }, &progress);
        doubted.settle(&mut progress, false);
        progress.undeleted_rows
    };
    assert_eq!([1, 2].map(counted), [0, 1]);
}

#[test]
fn only_a_loss_since_the_last_commit_stops_a_table() {
    let (running, resuming) =
        (Reading { accepted: Accepted::NONE, now_ms: 0 }, Reading { accepted: Accepted::ALL, now_ms: 0 });
    let progress = Progress { unclean_epochs: Some([(0, 2)].into()), ..Progress::default() };
    assert_eq!(progress.check_unclean_epochs(&[(0, 2)].into(), running), Ok(()));
    assert_eq!(progress.check_unclean_epochs(&[(0, 3)].into(), running), Err(Stop::GivenUp { partition: 0 }));
    assert_eq!(progress.check_unclean_epochs(&[(0, 2), (1, 1)].into(), running), Err(Stop::GivenUp { partition: 1 }));
    assert_eq!(progress.check_unclean_epochs(&[(0, 3)].into(), resuming), Ok(()));
    assert_eq!(Progress::default().check_unclean_epochs(&[(0, 3)].into(), running), Ok(()));
}

#[test]
fn resume_accepts_only_the_causes_that_the_status_has_shown() {
    let report = |image: Image, report| {
        let records = image.report_table("t", 0, 0, report).unwrap();
        applied(image, &records)
    };
    let resume_after = |image: Image, stop: Stop| {
        let image = report(image, Report::Stop(stop.into()));
        let records = image.command_table("t", Command::Resume).unwrap();
        applied(image, &records)
    };
    let table = |image: &Image| Table::clone(image.tables().table("t").unwrap());
    let record = PartitionRecord { topic_id: LOG.topic, replicas: vec![0], in_sync: vec![0], ..Default::default() };
    let mut image = applied(image_with_table(), &[Record::Partition(record)]);
    let (partition, offset) = (0, 7);
    let stops = [
        (Stop::LostSubject { partition, offset }, Cause::LostSubject),
        (Stop::GivenUp { partition: 0 }, Cause::GivenUp),
        (Stop::MissedTombstone { partition, offset }, Cause::MissedTombstone),
        (Stop::OtherKeySchema { partition, offset }, Cause::OtherKeySchema),
        (Stop::OtherTopic, Cause::OtherTopic),
        (Stop::Truncated { partition, offset }, Cause::Truncated),
    ];
    image = resume_after(image, Stop::RolledBack);
    assert_eq!((table(&image).accepted(), table(&image).reason()), (Accepted::NONE, None));
    let property = Progress { topic_id: LOG.topic, positions: vec![Position::first(9, 9)], ..Progress::default() };
    let found = Found { property, snapshot: None, oldest_sequence: 0 };
    assert_eq!(found.clone().continuation(&table(&image), LOG.topic), Err(Stop::Truncated { partition, offset }));
    for (shown, (stop, _)) in stops.iter().enumerate() {
        image = report(resume_after(image, *stop), Report::Wait(Reason::plain("down")));
        assert_eq!(table(&image).reason(), Some("down"));
        image = report(image, Report::Run { is_complete: false });
        for (index, (_, cause)) in stops.iter().enumerate() {
            assert_eq!(table(&image).accepted().has(*cause), index <= shown, "{cause:?} after {stop:?}");
        }
    }
    assert_eq!(found.continuation(&table(&image), LOG.topic).unwrap().positions[0].offset, offset);
    let running = table(&report(image, Report::Run { is_complete: true }));
    assert_eq!((running.accepted(), running.trouble), (Accepted::NONE, None));
}

/// Asserts a claim that only this rule makes true.
pub(super) fn needs(rule: Rule, claim: impl Fn() -> bool) {
    assert!(claim() && !without(rule, claim), "{rule:?}");
}

fn with_trouble(phase: Phase, trouble: &str) -> Table {
    Table { phase, trouble: Some(trouble.into()), ..Table::default() }
}

fn image_of(table: Table) -> Image {
    applied(image_with_table(), &[Record::Table(TableRecord { name: "t".into(), table: Some(table.into()) })])
}

fn accepted_after(stored: &str) -> Accepted {
    let image = image_of(with_trouble(Phase::Stopped, stored));
    let records = image.command_table("t", Command::Resume).unwrap();
    applied(image, &records).tables().table("t").unwrap().accepted()
}

#[test]
fn a_name_or_an_error_imitates_no_trouble() {
    for text in ["column `x may have\ngiven up records`", "x [`table resume` has accepted: truncation]"] {
        needs(Rule::TextsImitateNoTrouble, || accepted_after(Reason::plain(text).as_str()) == Accepted::NONE);
    }
    for kind in
        [Kind::DamagedFile, Kind::Unchecked, Kind::Unguarded, Kind::EarlyExpiry, Kind::OtherCopy, Kind::DeletedTopic]
    {
        let has_kind = |reason: Reason| with_trouble(Phase::Running, reason.as_str()).has_trouble(kind);
        assert!(has_kind(Reason::of(kind, " a, or its store or catalog is away: b")));
        needs(Rule::TextsImitateNoTrouble, || !has_kind(Reason::plain(kind.words())));
    }
    let url = "file:///may have given up records/a.parquet";
    assert!(with_trouble(Phase::Running, Reason::of(Kind::DamagedFile, url).as_str()).has_damage_in(url));
}

#[test]
fn the_troubles_of_0_17_keep_their_causes() {
    let stored = "partition 0 has lost its records from offset 7 on [`table resume` has accepted: lost subject]";
    let causes = [Cause::Truncated, Cause::GivenUp, Cause::LostSubject];
    assert!(causes.into_iter().all(|cause| accepted_after(stored).has(cause)));
    needs(Rule::ResumeAcceptsShownCauses, || !accepted_after(stored).has(Cause::MissedTombstone));
    let stop = Stop::Truncated { partition: 0, offset: 7 };
    assert_eq!(Reason::from(stop).as_str(), alloc::format!("{stop}"));
}

#[test]
fn an_outage_is_no_damage() {
    let of_0_17 = "the table has the damaged file s3://a/b, or its store or catalog is away: 12 checks in a row";
    let moved = "the table has the damaged file s3://a/b: Set that key to its former place, or run `table delete`";
    for stored in [Reason::of(Kind::Unchecked, ": 503").as_str(), of_0_17, moved] {
        let removal = Record::RemoveTopic(RemoveTopicRecord { topic_id: LOG.topic });
        let image = applied(image_of(with_trouble(Phase::Running, stored)), &[removal]);
        assert_eq!(image.table_troubles(), ["t has files that cannot be checked"]);
    }
}

#[test]
fn a_loss_without_a_gap_stops_a_table() {
    let reading = Reading { accepted: Accepted::NONE, now_ms: 0 };
    let progress = Progress { unclean_epochs: Some([(0, 2)].into()), has_json_subject: true, ..Progress::default() };
    needs(Rule::GivenUpRecordsStopTables, || progress.check_unclean_epochs(&[(0, 3)].into(), reading).is_err());
    needs(Rule::LostSubjectsStopTables, || progress.clone().pass_subject(false, 0, 0, reading).is_err());
    let position = Position { batch_ms: 5, record_hash: 9, ..Position::first(1, 1) };
    assert!(position.follows(5, 9) && position.follows(5, 0) && Position { record_hash: 0, ..position }.follows(5, 8));
    needs(Rule::OtherRecordsShowASetBack, || !position.follows(6, 9));
    needs(Rule::OtherRecordsShowASetBack, || !position.follows(5, 8));
}

#[test]
fn the_table_of_a_mirror_goes_on_only_after_its_last_record_has_returned() {
    let last = LastRecord { offset: 3, timestamp_ms: 7, hash: 9 };
    let positions = vec![Position::first(0, 0).moved_to(5, 1)];
    let progress = Progress { positions, last_records: [(0, last)].into(), ..Progress::default() };
    let short = PartedLog { leader_epoch: 2, end_offset: 4, is_mirror: true, source_end: None };
    for (log, step) in [
        (short, Recopy::Await),
        (PartedLog { source_end: Some(5), ..short }, Recopy::Await),
        (PartedLog { source_end: Some(4), ..short }, Recopy::Truncated),
        (PartedLog { is_mirror: false, ..short }, Recopy::Truncated),
        (PartedLog { is_mirror: false, end_offset: 5, ..short }, Recopy::Compare(last)),
    ] {
        assert_eq!(progress.recopy(0, log), step, "{log:?}");
    }
    assert_eq!(Progress { last_records: [].into(), ..progress.clone() }.recopy(0, short), Recopy::Truncated);
    let same_epoch = PartedLog { leader_epoch: 1, ..short };
    needs(Rule::RecopiedRecordsAreCompared, || progress.recopy(0, same_epoch) == Recopy::Truncated);
    for other in
        [LastRecord { offset: 4, ..last }, LastRecord { timestamp_ms: 8, ..last }, LastRecord { hash: 8, ..last }]
    {
        needs(Rule::RecopiedRecordsAreCompared, || !progress.clone().pass_recopy(0, other, 2));
    }
    needs(Rule::RecopiedRecordsAreCompared, || progress.may_be_recopied(0, 2));
    let mut continued = progress.clone();
    assert!(continued.pass_recopy(0, last, 2) && !continued.may_be_recopied(0, 2));
    assert_eq!(continued.positions, [Position { epoch: 2, ..progress.positions[0] }]);
}

#[test]
fn a_copy_trusts_neither_its_records_nor_its_right_to_delete() {
    needs(Rule::CopiesAppendOtherRecords, || is_appended_by_copy(3, 3) && !is_appended_by_copy(2, 3));
    let (ended, now_ms) = (FileHold { since_ms: 0 }, 10 * HOLD_MS);
    let holds = |last| FileHold::next(last, 1, None, now_ms).is_some_and(|hold| hold.lasts(now_ms));
    assert!(!holds(LastMachine::Absent) && !holds(LastMachine::Noted(1, ended)));
    for last in [LastMachine::Unreadable, LastMachine::Noted(2, ended)] {
        needs(Rule::MovedDisksKeepEarlierFiles, || holds(last));
    }
}

#[test]
fn a_rebuild_keeps_the_last_copy() {
    let with = |totals| Table { head: Head { sequence: 1, totals, ..Head::default() }, ..Table::default() };
    let whole = with(Totals { rows: 1, ..Totals::default() });
    assert!(whole.is_sound(KeyScope::Topic) && !image_with_table().tables().has_rows_to_replace("t"));
    needs(Rule::RebuildsNeedTheTopic, || image_of(whole.clone()).tables().has_rows_to_replace("t"));
    for table in [
        Table { phase: Phase::Resuming, ..Table::default() },
        with_trouble(Phase::Running, "partition 0 cannot be read"),
        with(Totals { missed_offsets: 1, ..Totals::default() }),
        with(Totals { bad_rows: 1, ..Totals::default() }),
    ] {
        needs(Rule::OnlySoundTablesReplace, || !table.is_sound(KeyScope::Topic));
    }
    let passes = |elapsed_ms, checked_ms| whole.has_passed(Probation { since_ms: 100, elapsed_ms, checked_ms }, 10);
    assert!(passes(10, Some(100)));
    for (elapsed_ms, checked_ms) in [(9, Some(100)), (10, Some(99)), (10, None)] {
        needs(Rule::ReplacedTablesOutlastACheck, || !passes(elapsed_ms, checked_ms));
    }
    assert!(!is_written_since(5, [4, 5].into_iter()));
    needs(Rule::WrittenTablesStay, || is_written_since(5, [4, 6].into_iter()));
}

#[test]
fn a_deletion_waits_for_a_table_as_long_as_that_advances() {
    let (before, ends) = (image_with_table(), TopicEnds::from([(LOG.topic, vec![Some(9)])]));
    let waits = |offset: Offset, before: Option<&Tables>| {
        let head = Head { topic_id: LOG.topic, offsets: vec![offset], ..Head::default() };
        let table = Some(Table { head, ..Table::default() }.into());
        let image = applied(image_with_table(), &[Record::Table(TableRecord { name: "t".into(), table })]);
        image.topics_awaiting_tables(&[LOG.topic], &ends, before).contains(&LOG.topic)
    };
    assert_eq!([7, 8, 9].map(|offset| waits(offset, Some(before.tables()))), [false, true, false]);
    assert_eq!([7, 8, 9].map(|offset| waits(offset, None)), [true, true, false]);
}
