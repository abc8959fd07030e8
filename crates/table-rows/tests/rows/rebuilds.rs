//! The registry has lost or reordered versions, and the columns stay as they were.

use chronik_schema::Format;
use chronik_table_rows::RowWriter;
use serde_json::{Value, json};

use crate::{APPEND, Table, avro};

fn protobuf(messages: &[&str]) -> Table {
    Table::of(
        Format::Protobuf,
        &Vec::from_iter(messages.iter().map(|message| format!("syntax = 'proto3'; message {message}"))),
    )
}

/// Sends the `sent` records in this `order`, and returns their rows in the order of `sent`.
fn read(table: &mut Table, sent: &[(i32, Value)], order: &[usize]) -> Vec<Value> {
    for (id, value) in order.iter().map(|index| &sent[*index]) {
        table.send(*id, value.clone());
        table.commit();
    }
    let rows = table.values();
    (0..order.len()).map(|index| rows[order.iter().position(|other| *other == index).unwrap()].clone()).collect()
}

fn rebuild(table: &mut Table) {
    table.writer = RowWriter::new(table.writer.mapping().successor(), APPEND);
    table.files.clear();
}

fn reports(table: &Table) -> usize {
    table.writer.mapping().split_columns() + table.writer.mapping().mixed_columns()
}

#[test]
fn a_number_renames_on_either_side_of_a_break_and_not_across_it() {
    let sent = [(1, json!({"a": 1})), (4, json!({"d": 4})), (3, json!({"c": 3}))];
    for order in [[0, 1, 2], [1, 0, 2], [2, 1, 0]] {
        let mut table =
            protobuf(&["M { int32 a = 1; }", "M { int32 b = 1; }", "M { int32 c = 1; }", "M { int32 d = 1; }"]);
        (table.registry.is_one_subject, table.registry.breaks) = (true, vec![3]);
        let rows = read(&mut table, &sent, &order);
        assert!([json!({"a": 1}), json!({"b": 1})].contains(&rows[0]), "{order:?}: {rows:?}");
        assert_eq!(rows[1..], [json!({"d": 4}), json!({"d": 3})], "{order:?}");
        assert!(reports(&table) > 0, "{order:?}");
    }
}

#[test]
fn a_rebuild_joins_no_fields_that_have_had_one_number() {
    let sent = [(1, json!({"ssn": 1})), (3, json!({"nick": 3}))];
    for order in [[0, 1], [1, 0]] {
        let mut table = protobuf(&["M { int32 ssn = 2; }", "M { int32 id = 1; }", "M { int32 nick = 2; }"]);
        table.registry.is_one_subject = true;
        let before = read(&mut table, &sent, &[0, 1]);
        assert_eq!(before, sent.clone().map(|(_, row)| row));
        // The subject was deleted for good, and has begun anew.
        table.registry.order = Some(vec![1, 3]);
        rebuild(&mut table);
        assert_eq!(read(&mut table, &sent, &order), before, "{order:?}");
    }
}

#[test]
fn a_rebuild_leaves_each_message_its_column() {
    let sent = [(1, json!({"sum": 1})), (2, json!({"amount": 2})), (3, json!({"amount": 3}))];
    for order in [[0, 1, 2], [0, 2, 1], [1, 2, 0], [2, 0, 1], [2, 1, 0]] {
        let mut table =
            protobuf(&["Order { int32 sum = 1; }", "Refund { int32 amount = 1; }", "Order { int32 amount = 1; }"]);
        table.registry.is_one_subject = true;
        let before = read(&mut table, &sent, &[0, 1, 2]);
        assert_eq!(before, [json!({"amount_2": 1}), json!({"amount": 2}), json!({"amount_2": 3})]);
        rebuild(&mut table);
        assert_eq!((read(&mut table, &sent, &order), reports(&table)), (before, 0), "{order:?}");
    }
}

#[test]
fn a_schema_that_is_registered_again_keeps_its_place_in_a_rebuild_and_is_reported_in_a_new_table() {
    let schemas = ["name: 'int'", "login: 'int','aliases':['name']", "login: 'int'; name: 'int'"].map(avro);
    let sent = [(1, json!({"name": 1})), (3, json!({"login": 2, "name": 3}))];
    for order in [[0, 1], [1, 0]] {
        let (mut table, mut new) = (Table::of(Format::Avro, &schemas), Table::of(Format::Avro, &schemas));
        table.registry.is_one_subject = true;
        let before = read(&mut table, &sent, &[0, 1]);
        for table in [&mut table, &mut new] {
            (table.registry.order, table.registry.breaks) = (Some(vec![2, 3, 1]), vec![1]);
        }
        rebuild(&mut table);
        assert_eq!((read(&mut table, &sent, &order), reports(&table)), (before, 0), "{order:?}");
        read(&mut new, &sent, &order);
        assert!(new.writer.mapping().mixed_columns() > 0, "{order:?}");
    }
}

#[test]
fn a_rebuild_leaves_a_renamed_field_its_name_or_reports_that_it_cannot() {
    let sent = [(1, json!({"sum": 1})), (2, json!({"amount": 2})), (3, json!({"sum": 3}))];
    for (first, second, is_kept) in
        [([0, 1, 2], [0, 2, 1], true), ([0, 1, 2], [2, 0, 1], true), ([0, 2, 1], [0, 1, 2], false)]
    {
        let mut table =
            protobuf(&["Order { int32 sum = 1; }", "Order { int32 amount = 1; }", "Refund { int32 sum = 1; }"]);
        table.registry.is_one_subject = true;
        let before = read(&mut table, &sent, &first);
        rebuild(&mut table);
        let after = read(&mut table, &sent, &second);
        assert_eq!(
            (after == before, reports(&table) == 0),
            (is_kept, is_kept),
            "{first:?} {second:?}: {before:?}, {after:?}"
        );
    }
}

#[test]
fn a_rebuild_that_is_to_undo_a_false_rename_inherits_none_of_its_names() {
    let sent = [(1, json!({"email": 1})), (2, json!({"nick": 2})), (3, json!({"email": 3}))];
    let mut table = protobuf(&["M { int32 email = 1; }", "M { int32 nick = 1; }", "N { int32 email = 1; }"]);
    assert_eq!(read(&mut table, &sent, &[0, 1, 2])[0], json!({"nick": 1}));
    let mut next = table.writer.mapping().successor();
    next.forget_inherited_renames();
    (table.writer, table.files, table.registry.uncompared) = (RowWriter::new(next, APPEND), Vec::new(), vec![1]);
    assert_eq!(read(&mut table, &sent, &[0, 1, 2]), sent.map(|(_, row)| row));
}

#[test]
fn a_rebuild_keeps_the_report_of_a_name_in_another_case_in_any_order() {
    let sent = [(1, json!({"ID": 1})), (2, json!({"ID": 2, "id": 20}))];
    for order in [[0, 1], [1, 0]] {
        let mut table = Table::of(Format::Avro, &["ID: 'int'", "ID: 'int'; id: 'int'"].map(avro));
        let before = read(&mut table, &sent, &[0, 1]);
        assert_eq!(reports(&table), 1);
        rebuild(&mut table);
        assert_eq!((read(&mut table, &sent, &order), reports(&table)), (before, 1), "{order:?}");
    }
}
