//! Protobuf fields whose number does not lead to their column.

use super::*;

fn versions(message: &str, fields: &[&str]) -> Table {
    let schemas =
        Vec::from_iter(fields.iter().map(|fields| format!("syntax = 'proto3'; message {message} {{ {fields} }}")));
    let mut table = Table::of(Format::Protobuf, &schemas);
    table.registry.is_one_subject = true;
    table
}

/// Returns the number of reported fields after an empty record of each version.
fn splits(message: &str, fields: &[&str]) -> usize {
    let mut table = versions(message, fields);
    for id in 1..=fields.len() {
        table.send(id as i32, json!({}));
        table.commit();
    }
    table.writer.mapping().split_columns()
}

#[test]
fn a_rename_is_reported_where_numbers_identify_no_field() {
    let [id, mail, email] = ["", "string mail = 2;", "string email = 2;"].map(|field| format!("int32 id = 1; {field}"));
    assert_eq!(splits("Value", &[&mail, &email]), 1);
    assert_eq!(splits("Value", &[&mail, &id, &email]), 0, "a version between them has dropped the number");
    assert_eq!(splits("Value", &[&mail, "int32 id = 1; bool paid = 2;"]), 0, "the new field has another type");
    assert_eq!(splits("User", &["int32 id = 3; string mail = 2;", &mail, &email]), 1);
}

#[test]
fn a_field_that_only_another_version_declares_is_reported() {
    for is_column_first in [true, false] {
        let mut table = versions("User", &["int32 id = 1;", "int32 id = 1; string mail = 2;"]);
        let newer = table.encode(2, &json!({"id": 1, "mail": "a"}));
        let mut with_older_id = newer.clone();
        with_older_id[4] = 1;
        let [first, second] = if is_column_first { [newer, with_older_id] } else { [with_older_id, newer] };
        table.send_bytes(first);
        table.commit();
        assert_eq!(table.writer.mapping().split_columns(), 0);
        table.send_bytes(second);
        assert_eq!(table.writer.mapping().split_columns(), 1, "{is_column_first}");
    }
}

#[test]
fn the_number_of_another_message_is_no_column_of_an_unknown_field() {
    let messages = ["Order { int32 id = 1; }", "Refund { int32 id = 1; string reason = 2; }"];
    let mut table =
        Table::of(Format::Protobuf, &messages.map(|message| format!("syntax = 'proto3'; message {message}")));
    let refund = table.encode(2, &json!({"id": 1, "reason": "a"}));
    let mut order = refund.clone();
    order[4] = 1;
    for value in [&order, &refund, &order] {
        table.send_bytes(value);
        table.commit();
    }
    assert_eq!(table.writer.mapping().split_columns(), 0);
}

#[test]
fn an_unknown_field_is_reported_when_it_joins_the_column_of_another_message() {
    let messages =
        ["Order { int32 id = 1; }", "Refund { int32 cents = 2; }", "Order { int32 id = 1; int32 cents = 2; }"];
    let mut table =
        Table::of(Format::Protobuf, &messages.map(|message| format!("syntax = 'proto3'; message {message}")));
    let order = table.encode(3, &json!({"id": 1, "cents": 5}));
    table.send_bytes([&[0, 0, 0, 0, 1], &order[5..]].concat());
    table.send(2, json!({"cents": 1}));
    assert_eq!(table.writer.mapping().split_columns(), 0);
    table.send_bytes(order);
    assert_eq!(table.writer.mapping().split_columns(), 1);
}
