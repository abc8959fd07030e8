//! Columns follow the schemas, in whichever order their records come.

use chronik_iceberg::{Field, Type};
use chronik_schema::Format;
use chronik_table_rows::{Mapping, MappingError, Options, Pushed, Record, RowWriter};
use serde_json::{Value, json};

use crate::{APPEND, Table, avro, values};

/// Sends a record of each version twice, beginning with the older or with the newer.
#[track_caller]
fn check_both_orders(format: Format, schemas: [String; 2], sent: [Value; 2], columns: &str, stored: [Value; 2]) {
    for order in [[0, 1, 0, 1], [1, 0, 1, 0]] {
        let mut table = Table::of(format, &schemas);
        for version in order {
            table.send(version as i32 + 1, sent[version].clone());
            table.commit();
        }
        assert_eq!(table.columns(), columns, "{order:?}");
        assert_eq!(table.values(), json!(order.map(|version| &stored[version])), "{order:?}");
    }
}

#[test]
fn an_older_record_neither_narrows_nor_renames() {
    let decimal = |digits: u32| format!("{{'type':'bytes','logicalType':'decimal','precision':{digits},'scale':1}}");
    check_both_orders(
        Format::Avro,
        [
            avro(&format!("a: 'int'; f: 'float'; d: {}", decimal(5))),
            avro(&format!("b: 'long','aliases':['a']; f: 'double'; d: {}", decimal(25))),
        ],
        [json!({"a": 1, "f": 0.5, "d": -1.5}), json!({"b": 2, "f": 0.1, "d": 2})],
        "b long, f double, d decimal(25,1)",
        [json!({"b": 1, "f": 0.5, "d": "-1.5"}), json!({"b": 2, "f": 0.1, "d": "2.0"})],
    );
}

#[test]
fn a_rename_that_is_rolled_back_or_gets_its_alias_late_is_reported() {
    let splits = |versions: &[&str]| {
        let mut table = Table::of(Format::Avro, &Vec::from_iter(versions.iter().map(|fields| avro(fields))));
        for (id, fields) in (1..).zip(versions) {
            table.send(id, Value::from_iter(fields.split("; ").map(|field| (&field[..1], 1))));
            table.commit();
        }
        table.writer.mapping().split_columns()
    };
    let renamed = "b: 'int','aliases':['a']";
    assert_eq!(splits(&["a: 'int'", renamed, "a: 'int'; c: 'int'"]), 1);
    assert_eq!(splits(&["a: 'int'", "b: 'int'", renamed]), 1);
    let (beside, dropped) = (format!("{renamed}; a: 'int'"), format!("{renamed}; c: 'int'"));
    assert_eq!(splits(&["a: 'int'", renamed, &beside, &dropped]), 0, "another field has had the former name");
}

#[test]
fn an_alias_moves_no_field_of_another_record() {
    let versions =
        [("payments.Event", "amount", ""), ("refunds.Event", "amount", ""), ("refunds.Event", "refunded", "'amount'")];
    let schemas = versions.map(|(record, field, alias)| {
        format!(
            "{{'type':'record','name':'{record}','fields':[{{'name':'{field}','type':'int','aliases':[{alias}]}}]}}"
        )
    });
    for order in [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]] {
        let mut table = Table::of(Format::Avro, &schemas);
        for version in order.repeat(2) {
            table.send(version as i32 + 1, json!({versions[version].1: version}));
            table.commit();
        }
        let values = table.values();
        for (index, version) in order.into_iter().enumerate() {
            assert_eq!(values[index], values[index + 3], "{order:?}");
            assert!(version == 1 || values[index] == json!({versions[version].1: version}), "{order:?}: {values}");
        }
    }
}

#[test]
fn an_alias_moves_no_field_of_another_format() {
    for (format, text) in [
        (Format::Json, "{'type':'object','properties':{'a':{'type':'string'}}}"),
        (Format::Protobuf, "syntax = 'proto3'; message Other { string a = 1; }"),
    ] {
        let mut table = Table::of(format, &[text]);
        ["a: 'string'", "b: 'string','aliases':['a']"]
            .iter()
            .for_each(|fields| table.register(Format::Avro, &avro(fields)));
        for (id, field) in [(1, "a"), (2, "a"), (3, "b"), (1, "a")] {
            table.send(id, json!({field: id.to_string()}));
            table.commit();
        }
        assert_eq!(table.values(), json!([{"a": "1"}, {"a": "2"}, {"b": "3"}, {"a": "1"}]), "{format}");
    }
}

#[test]
fn json_has_no_part_in_the_rename_of_another_format() {
    let protobuf = ["a", "b"].map(|name| format!("syntax = 'proto3'; message M {{ string {name} = 1; }}"));
    for (format, texts) in
        [(Format::Protobuf, protobuf), (Format::Avro, ["a: 'string'", "b: 'string','aliases':['a']"].map(avro))]
    {
        for order in [[1, 2, 3, 1], [2, 1, 3, 1], [2, 3, 1, 1]] {
            let mut table = Table::of(Format::Json, &["{'type':'object','properties':{'a':{'type':'string'}}}"]);
            texts.iter().for_each(|text| table.register(format, text));
            for id in order {
                let field = if id == 3 { "b" } else { "a" };
                table.send(id, json!({field: id.to_string()}));
                table.commit();
            }
            assert_eq!(table.values()[3], json!({"a": "1"}), "{format}, {order:?}");
        }
    }
}

#[test]
fn a_record_that_shares_a_renamed_column_gets_none_of_its_former_names() {
    let other = |fields| avro(fields).replace("'R'", "'Other'");
    let schemas = [avro("a: 'int'"), other("a: 'int'"), avro("b: 'int','aliases':['a']"), other("b: 'int'")];
    let mut table = Table::of(Format::Avro, &schemas);
    for (id, field) in [(1, "a"), (3, "b"), (2, "a"), (4, "b"), (2, "a")] {
        table.send(id, json!({field: id}));
        table.commit();
    }
    assert_eq!(table.values(), json!([{"b": 1}, {"b": 3}, {"a": 2}, {"b": 4}, {"a": 2}]));
}

#[test]
fn a_renamed_record_renames_its_columns() {
    let renamed = avro("b: 'int','aliases':['a']").replace("'R'", "'S','aliases':['R']");
    let (sent, stored) = ([json!({"a": 1}), json!({"b": 2})], [json!({"b": 1}), json!({"b": 2})]);
    check_both_orders(Format::Avro, [avro("a: 'int'"), renamed], sent, "b int", stored);
}

#[test]
fn a_renamed_protobuf_field_takes_no_field_of_another_message() {
    let versions = [("Order", "id"), ("Order", "number"), ("User", "id")];
    let schemas =
        versions.map(|(message, field)| format!("syntax = 'proto3'; message {message} {{ int32 {field} = 1; }}"));
    let mut table = Table::of(Format::Protobuf, &schemas);
    for id in [1, 2, 3, 1] {
        table.send(id, json!({versions[id as usize - 1].1: id}));
        table.commit();
    }
    assert_eq!(table.values(), json!([{"number": 1}, {"number": 2}, {"id": 3}, {"number": 1}]));
}

#[test]
fn a_protobuf_field_is_known_by_its_number() {
    check_both_orders(
        Format::Protobuf,
        ["int32 a = 1; int32 b = 2;", "int32 x = 1; int32 b = 2; int32 c = 3;"]
            .map(|fields| format!("syntax = 'proto3'; message M {{ {fields} }}")),
        [json!({"a": 1, "b": 2}), json!({"x": 1, "b": 2, "c": 3})],
        "x int, b int, c int",
        [json!({"x": 1, "b": 2}), json!({"x": 1, "b": 2, "c": 3})],
    );
}

#[test]
fn fields_that_are_numbered_by_position_stay_under_their_names() {
    for (message, versions) in [
        ("M", ["a b c", "a x b c", "a x b y"]),
        ("M", ["a b c", "a c", "a c x"]),
        ("M", ["a b", "b a", "b a"]),
        ("Value", ["a b", "a c", "d c"]),
    ] {
        let row = |names: &str| Value::from_iter(names.split(' ').map(|name| (name, name)));
        let schemas = versions.map(|names| {
            let fields = names.split(' ').zip(1..).map(|(name, number)| format!("string {name} = {number};"));
            format!("syntax = 'proto3'; message {message} {{ {} }}", String::from_iter(fields))
        });
        for order in [[0, 1, 2, 0], [1, 0, 2, 1]] {
            let mut table = Table::of(Format::Protobuf, &schemas);
            for version in order {
                table.send(version as i32 + 1, row(versions[version]));
                table.commit();
            }
            assert_eq!(table.values(), json!(order.map(|version| row(versions[version]))), "{versions:?} {order:?}");
        }
    }
}

#[test]
fn a_column_that_version_0_13_has_renamed_keeps_the_records_of_its_old_name() {
    let mut table = Table::of(
        Format::Protobuf,
        &["a", "b"].map(|name| format!("syntax = 'proto3'; message Value {{ int32 {name} = 1; }}")),
    );
    let property = r#"{"version":1,"fields":{"12":{"name":"b","schema":2,"former":{"a":2},"numbers":{"Value":1}}}}"#;
    let fields = [vec![Field::optional(12, "b", Type::Int)], Mapping::default().fields()].concat();
    table.writer = RowWriter::new(Mapping::load(&fields, 12, Some(property)).unwrap(), APPEND);
    table.send(1, json!({"a": 1}));
    table.send(2, json!({"b": 2}));
    assert_eq!((table.columns().as_str(), table.values()), ("b int", json!([{"b": 1}, {"b": 2}])));
}

#[test]
fn new_columns_follow_the_times_of_their_records_until_the_table_has_caught_up() {
    let options = Options { arranges_columns: true, ..APPEND };
    let schemas = ["a: 'int'; id: 'int'", "ID: 'int'; a: 'string'"].map(avro);
    let sent = [json!({"a": 1, "id": 2}), json!({"ID": 3, "a": "x"})];
    for (order, is_complete, columns) in [
        ([0, 1], false, "a int, id int, ID_2 int, a_string string"),
        ([1, 0], false, "a int, id int, ID_2 int, a_string string"),
        ([1, 0], true, "ID int, a string, a_int int, id_2 int"),
    ] {
        let mut table = Table::new(options);
        schemas.iter().for_each(|schema| table.register(Format::Avro, schema));
        for version in order {
            let (value, partition) = (table.encode(version as i32 + 1, &sent[version]), version as i32);
            table.push(Record { partition, timestamp_ms: partition.into(), value: Some(&value), ..Record::default() });
            table.commit();
            table.writer = RowWriter::new(table.writer.mapping().arranged(is_complete), options);
        }
        assert_eq!(table.columns(), columns);
    }
}

#[test]
fn messages_of_other_types_share_columns_only_by_name() {
    let text = "syntax = 'proto3'; message A { int32 a = 1; int32 id = 2; } message B { int32 id = 1; int32 b = 2; }";
    let mut table = Table::of(Format::Protobuf, &[text]);
    table.send(1, json!({"a": 1, "id": 2}));
    table.send(1, json!({"@type": "B", "id": 3, "b": 4}));
    assert_eq!(table.values(), json!([{"a": 1, "id": 2}, {"id": 3, "b": 4}]));
}

#[test]
fn a_name_that_is_used_again_does_not_get_older_records() {
    let mut table = Table::of(Format::Avro, &["a: 'int'", "b: 'int','aliases':['a']", "b: 'int'; a: 'int'"].map(avro));
    table.send(2, json!({"b": 1}));
    table.send(3, json!({"b": 2, "a": 9}));
    table.send(1, json!({"a": 3}));
    assert_eq!(table.values(), json!([{"b": 1}, {"b": 2, "a": 9}, {"b": 3}]));
}

fn net_and_price() -> Table {
    Table::of(Format::Avro, &["net: 'int'; price: 'int'", "net: 'int'", "price: 'int','aliases':['net']"].map(avro))
}

#[test]
fn an_alias_that_renames_no_column_moves_no_value() {
    let sent = [json!({"net": 100, "price": 119}), json!({"net": 200}), json!({"price": 300})];
    for order in [[0, 1, 2, 0, 1], [2, 0, 2, 0, 2]] {
        let mut table = net_and_price();
        for version in order {
            table.send(version as i32 + 1, sent[version].clone());
            table.commit();
        }
        assert_eq!(table.values(), json!(order.map(|version| &sent[version])), "{order:?}");
    }
}

#[test]
fn an_alias_onto_the_name_of_a_skipped_version_moves_no_value_in_any_order() {
    let sent = [json!({"net": 100, "price": 119}), json!({"net": 200}), json!({"price": 300})];
    for order in [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]] {
        let mut table = net_and_price();
        table.registry.is_one_subject = true;
        for version in order {
            table.send(version as i32 + 1, sent[version].clone());
            table.commit();
        }
        assert_eq!(table.values(), json!(order.map(|version| &sent[version])), "{order:?}");
    }
}

#[test]
fn an_alias_that_version_0_16_has_noted_moves_no_more_values() {
    let mut table = net_and_price();
    let property = r#"{"version":1,"fields":{"12":{"name":"net","schema":2},
        "13":{"name":"price","schema":3,"former":{"net":3}},"14":{"name":"price","schema":1}}}"#;
    let own = [(12, "net"), (13, "price"), (14, "price_2")].map(|(id, name)| Field::optional(id, name, Type::Int));
    let fields = [own.to_vec(), Mapping::default().fields()].concat();
    table.writer = RowWriter::new(Mapping::load(&fields, 14, Some(property)).unwrap(), APPEND);
    table.send(2, json!({"net": 200}));
    table.send(1, json!({"net": 100, "price": 119}));
    assert_eq!(table.values(), json!([{"net": 200}, {"net": 100, "price": 119}]));
    assert_eq!(table.columns(), "net int, price int, price_2 int");
}

#[test]
fn a_renamed_protobuf_field_keeps_its_column_when_its_name_is_used_again_or_numbers_shift() {
    for third in ["int32 b = 1; int32 k = 2; int32 a = 3;", "int32 k = 1; int32 b = 2;"] {
        let schemas = ["int32 a = 1; int32 k = 2;", "int32 b = 1; int32 k = 2;", third]
            .map(|fields| format!("syntax = 'proto3'; message M {{ {fields} }}"));
        for order in [[1, 2, 3, 1], [2, 1, 3, 1]] {
            let mut table = Table::of(Format::Protobuf, &schemas);
            for id in order {
                table.send(id, if id == 1 { json!({"a": 7, "k": 8}) } else { json!({}) });
                table.commit();
            }
            assert_eq!(table.values()[3], json!({"b": 7, "k": 8}), "{third} {order:?}");
        }
    }
}

#[test]
fn another_type_gets_a_second_column() {
    let kinds = ["{'type':'integer'}", "{'type':'string'}", "{}", "{'type':'array','items':{'type':'boolean'}}"];
    let mut table = Table::of(Format::Json, &kinds.map(|kind| format!("{{'properties':{{'a':{kind}}}}}")));
    for _ in 0..3 {
        for (id, value) in (1..).zip([json!(1), json!("x"), json!("x"), json!([])]) {
            table.send(id, json!({ "a": value }));
        }
    }
    assert_eq!(table.columns(), "a long, a_string string, a_json string, a_list_boolean [boolean]");
    assert_eq!(table.files.len(), 3, "only a new column ends a file");
}

#[test]
fn names_that_collide_get_a_suffix() {
    let mut table = Table::of(
        Format::Json,
        &["{'properties':{'id':{},'ID':{},'_Offset':{},'_deleted':{},'a_b':{},'a.b':{},'':{}}}"],
    );
    table.send(1, json!({"ID": 1, "a.b": 2}));
    assert_eq!(table.columns().replace(" string", ""), "id, ID_2, _Offset_2, _deleted_2, a_b, a_b_2, _");
    assert_eq!(table.values(), json!([{"ID_2": "1", "a_b_2": "2"}]));
}

#[test]
fn another_program_may_rename_add_and_drop_columns() {
    let mut table = Table::of(Format::Avro, &[avro("a: 'int'; b: 'int'")]);
    table.send(1, json!({"a": 1, "b": 2}));
    table.commit();
    let (mut fields, property) = (table.writer.mapping().fields(), table.writer.mapping().property());
    let earlier = r#"{"version":1,"fields":{"12":{"name":"a","schema":1},"13":{"name":"b","schema":1}}}"#;
    let with_records = earlier.replace(":1}", r#":1,"records":[1466425173]}"#);
    assert_eq!(
        property,
        with_records.replace("}}}", r#"}},"schemas":{"1":3548710384},"read":[[1,0]],"ranks":{"1":1}}"#)
    );
    assert_eq!(Mapping::load(&fields, 13, Some(earlier)).unwrap().property(), earlier);
    fields[0].name = "renamed".to_owned();
    fields[1] = Field::optional(14, "added", Type::Uuid);
    table.writer = RowWriter::new(Mapping::load(&fields, 20, Some(&property)).unwrap(), APPEND);
    table.send(1, json!({"a": 3, "b": 4}));
    assert_eq!(table.values(), json!([{"renamed": 1}, {"renamed": 3, "b": 4}]));
    assert_eq!(table.writer.mapping().fields()[2].id, 21);

    assert_eq!(Mapping::load(&fields, 20, None), Err(MappingError::Property));
    assert_eq!(Mapping::load(&fields, 20, Some(r#"{"version":2,"fields":[]}"#)), Err(MappingError::Version(2)));
    assert!(matches!(Mapping::load(&fields[..5], 20, Some(&property)), Err(MappingError::Changed { .. })));
    fields[1].required = true;
    assert!(matches!(Mapping::load(&fields, 20, Some(&property)), Err(MappingError::Changed { .. })));
}

#[test]
fn a_later_field_with_a_former_name_is_another_field() {
    for order in [[1, 2, 3], [1, 3, 2], [2, 3, 1], [3, 2, 1]] {
        let mut table = Table::of(Format::Avro, &["a: 'int'", "b: 'int','aliases':['a']", "a: 'int'"].map(avro));
        for id in order.into_iter().chain([2, 3]) {
            table.send(id, if id == 2 { json!({"b": id}) } else { json!({"a": id}) });
            table.commit();
        }
        assert_eq!(table.values().as_array().unwrap()[3..], [json!({"b": 2}), json!({"a": 3})], "{order:?}");
    }
}

#[test]
fn a_protobuf_number_that_was_dropped_renames_no_column() {
    let schemas = ["string email = 2;", "", "string city = 2;"]
        .map(|field| format!("syntax = 'proto3'; message M {{ optional int32 id = 1; {field} }}"));
    let sent = [json!({"email": "a@b"}), json!({}), json!({"city": "Oslo"})];
    for order in [[0, 1, 2, 0], [2, 1, 0, 2], [1, 0, 2, 0], [1, 2, 0, 2]] {
        let mut table = Table::of(Format::Protobuf, &schemas);
        table.registry.is_one_subject = order[0] == 1;
        for version in order {
            table.send(version as i32 + 1, sent[version].clone());
            table.commit();
        }
        assert_eq!(table.values(), json!(order.map(|version| &sent[version])), "{order:?}");
    }
}

#[test]
fn an_unknown_protobuf_field_keeps_the_raw_value_at_any_depth() {
    let schema = "syntax = 'proto3'; import 'google/protobuf/wrappers.proto';
        message M { M child = 1; E empty = 2; google.protobuf.StringValue text = 3; map<string, string> map = 4; } message E {}";
    for number in 1..=4 {
        let mut table = Table::of(Format::Protobuf, &[schema]);
        for inner in [&[0][..], &[2, 9 << 3, 5]] {
            table.send_bytes([&[0, 0, 0, 0, 1, 0, number << 3 | 2][..], inner].concat());
        }
        assert_eq!([0, 1].map(|row| table.values()[row]["_raw"].is_string()), [false, true], "field {number}");
        assert_eq!(table.errors(), ["", ""]);
    }
}

#[test]
fn a_version_without_records_still_decides_the_columns() {
    let message = |field: &str| format!("syntax = 'proto3'; message M {{ optional int32 id = 1; {field} }}");
    let renamed = |third| ["a: 'int'", "b: 'int','aliases':['a']", third].map(avro);
    for (format, schemas, last, first_column) in [
        (Format::Avro, renamed("b: 'int'"), json!({"b": 3}), "b"),
        (Format::Avro, renamed("b: 'int'; a: 'int'"), json!({"b": 3, "a": 4}), "b"),
        (Format::Avro, renamed("a: 'int'"), json!({"a": 3}), "a"),
        (Format::Protobuf, ["int32 a = 2;", "", "int32 b = 2;"].map(message), json!({"b": 3}), "a"),
        (Format::Protobuf, ["int32 a = 2;", "string x = 2;", "int32 b = 2;"].map(message), json!({"b": 3}), "a"),
    ] {
        for order in [[1, 3], [3, 1]] {
            let mut table = Table::of(format, &schemas);
            table.registry.is_one_subject = true;
            let row = |id, column: &str| if id == 1 { json!({column: 1}) } else { last.clone() };
            for id in order {
                table.send(id, row(id, "a"));
                table.commit();
            }
            assert_eq!(table.values(), json!(order.map(|id| row(id, first_column))), "{schemas:?} {order:?}");
        }
    }
}

#[test]
fn a_version_without_records_leaves_no_column_and_takes_no_name() {
    let schemas = ["a: 'int'; x: 'int'; y: 'int'", "b: 'int','aliases':['a']; x: 'string'"].map(avro);
    let mut table = Table::of(Format::Avro, &schemas);
    table.registry.is_one_subject = true;
    table.send(2, json!({"b": 1, "x": ""}));
    table.commit();
    assert_eq!(table.columns(), "b int, x string");
}

#[test]
fn a_number_is_also_dropped_with_the_last_field_of_its_message() {
    let schemas = ["string email = 2;", "", "string phone = 2;"]
        .map(|field| format!("syntax = 'proto3'; message M {{ N n = 1; }} message N {{ {field} }}"));
    let (mut table, sent) = (
        Table::of(Format::Protobuf, &schemas),
        [json!({"n": {"email": "a"}}), json!({}), json!({"n": {"phone": "5"}})],
    );
    (1..).zip(&sent).for_each(|(id, value)| _ = table.send(id, value.clone()));
    assert_eq!(table.values(), json!(sent));
}

#[test]
fn a_former_name_counts_only_and_always_for_the_record_that_has_declared_it() {
    let other = avro("b: 'int','aliases':['a']").replace("'R'", "'Other'");
    let mut table = Table::of(Format::Avro, &[avro("b: 'int'"), avro("a: 'int'"), other]);
    for (id, field) in [(1, "b"), (3, "b"), (2, "a")] {
        table.send(id, json!({field: id}));
    }
    assert_eq!(table.values()[2], json!({"a": 2}));

    let mut table = Table::of(Format::Avro, &["a: 'int'", "b: 'int','aliases':['a']"].map(avro));
    table.register(Format::Protobuf, "syntax = 'proto3'; message M { int32 b = 1; }");
    for (id, field) in [(1, "a"), (2, "b"), (3, "b"), (1, "a")] {
        table.send(id, json!({field: id}));
        table.commit();
    }
    assert_eq!(table.values()[3], json!({"b": 1}));
}

#[test]
fn a_rename_that_was_withdrawn_without_records_moves_no_value_at_any_depth() {
    let inner = |fields| avro(&format!("n: ['null',{}]", avro(fields).replace("'R'", "'N'")));
    let renamed = "b: 'int','aliases':['a']";
    let mut table = Table::of(Format::Avro, &["a: 'int'", renamed, renamed, "a: 'int'; c: ['null','int']"].map(inner));
    table.registry.is_one_subject = true;
    let sent = [(1, json!({"n": {"a": 1}})), (4, json!({"n": {"a": 2, "c": 5}})), (1, json!({"n": {"a": 3}}))];
    sent.iter().for_each(|(id, value)| _ = table.send(*id, value.clone()));
    assert_eq!(table.values(), json!(sent.map(|(_, value)| value)));
}

#[test]
fn two_withdrawn_renames_of_one_name_move_no_value() {
    let schemas =
        ["c: 'int','aliases':['b']; d: 'int','aliases':['b']", "b: 'int'", "b: 'int'; d: 'int','aliases':['b']"];
    let mut table = Table::of(Format::Avro, &schemas.map(avro));
    table.registry.is_one_subject = true;
    let sent = [(2, json!({"b": 1})), (3, json!({"b": 2, "d": 3})), (2, json!({"b": 4}))];
    for (id, value) in &sent {
        table.send(*id, value.clone());
        table.commit();
    }
    assert_eq!(table.values(), json!(sent.map(|(_, value)| value)));
}

#[test]
fn a_withdrawn_rename_counts_for_no_field_with_that_alias() {
    let (double, int) = ("c: 'double','aliases':['b']", "d: 'int','aliases':['b']");
    for renamed in [format!("{double}; {int}"), format!("{int}; {double}")] {
        let mut table = Table::of(Format::Avro, &["b: 'int'", &renamed, "b: 'int','default':0"].map(avro));
        table.registry.is_one_subject = true;
        for id in [1, 3] {
            table.send(id, json!({"b": id}));
            table.commit();
        }
        assert_eq!(values(&table.merged()), [json!({"b": 1}), json!({"b": 3})], "{renamed}");
    }
}

#[test]
fn a_branch_and_a_field_share_no_column() {
    let object = "{'type':'object','properties':{'number':{'type':'integer'}}}";
    let schemas = [object.to_owned(), format!("{{'oneOf':[{object},{{'type':'integer'}}]}}")];
    for order in [[1, 2], [2, 1]] {
        let mut table =
            Table::of(Format::Json, &schemas.clone().map(|kind| format!("{{'properties':{{'to':{kind}}}}}")));
        for id in order {
            table.send(id, if id == 1 { json!({"to": {"number": 7}}) } else { json!({"to": 7}) });
            table.commit();
        }
        assert_eq!(table.values(), json!([{"to": {"number": 7}}, {"to": {"number_2": 7}}]), "{order:?}");
    }
}

#[test]
fn a_rebuilt_table_keeps_the_names_of_two_columns_for_one_field() {
    let schemas = ["price: 'int'", "price: 'string'", "price: 'long'"].map(avro);
    let send =
        |table: &mut Table, id| table.send(id, if id == 2 { json!({"price": "x"}) } else { json!({"price": 1}) });
    let mut old = Table::of(Format::Avro, &schemas);
    [1, 2, 3].into_iter().for_each(|id| _ = send(&mut old, id));
    for arranges_columns in [false, true] {
        let mut table = Table::of(Format::Avro, &schemas);
        table.options.arranges_columns = arranges_columns;
        table.writer = RowWriter::new(old.writer.mapping().successor(), table.options);
        for id in [2, 1] {
            table.commit();
            send(&mut table, id);
        }
        table.commit();
        table.writer = RowWriter::new(table.writer.mapping().arranged(true), table.options);
        assert_eq!(table.values(), json!([{"price_string": "x"}, {"price": 1}]));
    }
}

#[test]
fn a_protobuf_name_that_was_corrected_without_records_moves_no_value() {
    let schemas =
        ["string email = 2;", "string phone = 2;", "string phone = 2;", "string email = 2; string phone = 3;"];
    let mut table =
        Table::of(Format::Protobuf, &schemas.map(|fields| format!("syntax = 'proto3'; message M {{ {fields} }}")));
    table.registry.is_one_subject = true;
    let sent = [(1, json!({"email": "a"})), (4, json!({"email": "b", "phone": "5"}))];
    sent.iter().for_each(|(id, value)| _ = table.send(*id, value.clone()));
    assert_eq!(table.values(), json!(sent.map(|(_, value)| value)));
}

#[test]
fn an_inherited_name_goes_by_the_struct_and_the_scale() {
    let decimal = |scale| format!("{{'type':'bytes','logicalType':'decimal','precision':9,'scale':{scale}}}");
    let nested = avro(&format!("price: {}", decimal(4))).replace("'R'", "'N'");
    let schemas = [format!("price: {}", decimal(2)), format!("price: {}; n: ['null',{nested}]", decimal(4))];
    let mut table = Table::of(Format::Avro, &schemas.map(|fields| avro(&fields)));
    table.send(1, json!({"price": 1}));
    table.send(2, json!({"price": 1, "n": null}));
    table.writer = RowWriter::new(table.writer.mapping().successor(), APPEND);
    table.send(2, json!({"price": 1, "n": null}));
    assert_eq!(table.columns(), "price_decimal decimal(9,4), n (price decimal(9,4))");
}

#[test]
fn a_number_that_returns_to_its_first_name_keeps_the_field_in_between_apart() {
    let schemas = ["string email = 2;", "", "string phone = 2;", "string email = 2;"];
    let mut table = Table::of(
        Format::Protobuf,
        &schemas.map(|field| format!("syntax = 'proto3'; message M {{ optional int32 id = 1; {field} }}")),
    );
    table.registry.is_one_subject = true;
    let sent = [(1, json!({"email": "a"})), (4, json!({"email": "b"})), (3, json!({"phone": "5"}))];
    sent.iter().for_each(|(id, value)| _ = table.send(*id, value.clone()));
    assert_eq!(table.values(), json!(sent.map(|(_, value)| value)));
}

#[test]
fn the_numbers_of_a_new_topic_rename_no_column() {
    let schemas = ["sku", "customer"].map(|name| format!("syntax = 'proto3'; message M {{ string {name} = 1; }}"));
    for order in [[1, 2], [2, 1]] {
        let mut table = Table::of(Format::Protobuf, &schemas);
        let value = |id| if id == 1 { json!({"sku": "s"}) } else { json!({"customer": "c"}) };
        for id in order {
            table.send(id, value(id));
            table.commit();
            let mut mapping = table.writer.mapping().clone();
            mapping.end_numbers();
            table.writer = RowWriter::new(mapping, APPEND);
        }
        assert_eq!(table.values(), json!(order.map(value)));
    }
}

#[test]
fn inherited_names_outlast_a_renamed_struct_and_a_rebuild_without_records() {
    let outer = |name: &str, kind: &str, aliases: &str| {
        avro(&format!("{name}: {},'aliases':[{aliases}]", avro(&format!("n: '{kind}'")).replace("'R'", "'N'")))
    };
    let schemas = [outer("pay", "int", ""), outer("pay", "string", ""), outer("payment", "int", "'pay'")];
    let sent = [json!({"pay": {"n": 1}}), json!({"pay": {"n": "x"}}), json!({"payment": {"n": 3}})];
    let mut table = Table::of(Format::Avro, &schemas);
    (1..).zip(&sent).for_each(|(id, value)| _ = table.send(id, value.clone()));
    table.writer = RowWriter::new(table.writer.mapping().successor().successor(), APPEND);
    (1..).zip(&sent).skip(1).for_each(|(id, value)| _ = table.send(id, value.clone()));
    assert_eq!(table.columns(), "payment (n_string string, n int)");
}

#[test]
fn a_dotted_name_leaves_its_replacement_to_the_field_that_has_it() {
    let schema = "{'type':'object','properties':{'user.id':{'type':'integer'},'user_id':{'type':'integer'}}}";
    let mut table = Table::of(Format::Json, &[schema]);
    table.send(1, json!({"user.id": 1, "user_id": 2}));
    assert_eq!(table.values(), json!([{"user_id_2": 1, "user_id": 2}]));
}

#[test]
fn a_protobuf_name_that_may_have_passed_to_another_field_is_noted() {
    let may_mix = |message: &str, versions: [&str; 2], order: &[i32]| {
        let schemas = versions.map(|fields| format!("syntax = 'proto3'; message {message} {{ {fields} }}"));
        let mut table = Table::of(Format::Protobuf, &schemas);
        table.registry.is_one_subject = true;
        for id in order {
            table.send(*id, json!({"id": 7}));
            table.commit();
        }
        table.writer.mapping().mixed_columns() > 0
    };
    let (first, reused) = ("int64 id = 1; int64 price = 2;", "int64 id = 1; int64 price_cents = 2; int64 price = 3;");
    // A schema that another subject has registered keeps its lower ID.
    for versions in [[first, reused], [reused, first]] {
        let found = [&[1, 2][..], &[2, 1], &[2]].map(|order| may_mix("Order", versions, order));
        assert_eq!(found, [true, true, false], "{versions:?}");
    }
    assert!(!may_mix("Value", [first, reused], &[1, 2]), "Connect numbers this message by position");
    assert!(
        may_mix("Order", [first, "int64 price = 1; int64 id = 2;"], &[1, 2]),
        "two fields have exchanged their names"
    );
    let shifted = "int64 shop = 1; int64 id = 2; int64 price = 3;";
    assert!(!may_mix("Order", [first, shifted], &[1, 2]), "all numbers have shifted");
}

#[test]
fn an_avro_name_that_one_version_renames_and_uses_again_is_noted() {
    let sent = [json!({"price": 100}), json!({"net": 200, "price": 238})];
    for (order, may_mix) in [(&[1, 2][..], true), (&[2, 1], true), (&[2], false)] {
        let mut table =
            Table::of(Format::Avro, &["price: 'int'", "net: 'int','aliases':['price']; price: 'int'"].map(avro));
        table.registry.is_one_subject = true;
        for id in order {
            table.send(*id, sent[*id as usize - 1].clone());
            table.commit();
        }
        assert_eq!(table.writer.mapping().mixed_columns() > 0, may_mix, "{order:?}");
    }
}

#[test]
fn a_rebuild_notes_a_rename_that_it_does_not_find_again() {
    let schemas = ["price: 'int'", "cents: 'int','aliases':['price']", "cents: 'int'; price: 'int'"].map(avro);
    let sent = [json!({"price": 100}), json!({"cents": 200}), json!({"cents": 300, "price": 3})];
    let mut old = Table::of(Format::Avro, &schemas);
    (1..).zip(&sent).for_each(|(id, value)| _ = old.send(id, value.clone()));
    old.commit();
    for (lists_versions, order, may_mix) in [
        (false, [1, 3], true),
        (false, [3, 1], true),
        (true, [1, 3], false),
        (true, [3, 1], false),
        (false, [1, 2], false),
        (false, [3, 3], false),
    ] {
        let mut table = Table::of(Format::Avro, &schemas);
        (table.registry.is_one_subject, table.writer) =
            (lists_versions, RowWriter::new(old.writer.mapping().successor(), APPEND));
        for id in order {
            table.send(id, sent[id as usize - 1].clone());
            table.commit();
        }
        assert_eq!(table.writer.mapping().mixed_columns() > 0, may_mix, "{lists_versions}, {order:?}");
    }
}

#[test]
fn a_rebuild_misses_no_rename_onto_the_former_name_of_another_field() {
    let schemas = ["a: 'int'; b: 'int'", "a: 'int'; c: 'int','aliases':['b']", "b: 'int','aliases':['a']; c: 'int'"];
    let write = |mapping: Mapping, order: [i32; 2]| {
        let mut table = Table::of(Format::Avro, &schemas.map(avro));
        (table.registry.is_one_subject, table.writer) = (true, RowWriter::new(mapping, APPEND));
        for id in order {
            table.send(id, if id == 1 { json!({"a": 1, "b": 2}) } else { json!({"b": 1, "c": 2}) });
            table.commit();
        }
        assert_eq!(table.values(), json!([{"b": 1, "c": 2}, {"b": 1, "c": 2}]), "{order:?}");
        table.writer.mapping().clone()
    };
    let old = write(Mapping::default(), [1, 3]);
    assert_eq!([[1, 3], [3, 1]].map(|order| write(old.successor(), order).mixed_columns()), [0, 0]);
}

#[test]
fn a_missed_rename_counts_in_a_renamed_struct_and_after_a_second_rebuild() {
    let inner = |fields: &str| format!("{{'type':'record','name':'Inner','fields':[{fields}]}}");
    let (price, cents) = ("{'name':'price','type':'int'}", "{'name':'cents','type':'int','aliases':['price']}");
    let schemas = [
        format!("x: {}", inner(price)),
        format!("x: {}", inner(cents)),
        format!("y: {},'aliases':['x']", inner(&format!("{{'name':'cents','type':'int'}},{price}"))),
    ];
    let sent = [json!({"x": {"price": 100}}), json!({"x": {"cents": 200}}), json!({"y": {"cents": 300, "price": 3}})];
    let mut table = Table::of(Format::Avro, &schemas.map(|fields| avro(&fields)));
    for (ids, may_mix) in [(&[1, 2, 3][..], false), (&[1, 3], true), (&[1, 3], true)] {
        table.writer = RowWriter::new(table.writer.mapping().successor(), APPEND);
        for id in ids {
            table.send(*id, sent[*id as usize - 1].clone());
            table.commit();
        }
        assert_eq!(table.writer.mapping().mixed_columns() > 0, may_mix, "{ids:?}");
    }
}

#[test]
fn a_table_from_before_the_ranks_goes_by_the_ids() {
    let schemas = ["cents: 'int','aliases':['price']", "price: 'int'"].map(avro);
    for (has_ranks, columns) in [(true, "cents int"), (false, "price int, cents int")] {
        let mut table = Table::of(Format::Avro, &schemas);
        table.registry.order = Some(vec![2, 1]);
        table.send(2, json!({"price": 1}));
        table.commit();
        let mapping = table.writer.mapping();
        let mut property: Value = serde_json::from_str(&mapping.property()).unwrap();
        property.as_object_mut().unwrap().retain(|key, _| has_ranks || key != "ranks");
        let property = property.to_string();
        table.writer = RowWriter::new(
            Mapping::load(&mapping.fields(), mapping.last_column_id(), Some(&property)).unwrap(),
            APPEND,
        );
        table.send(1, json!({"cents": 2}));
        assert_eq!(table.columns(), columns);
        assert!(table.writer.mapping().schema_ids().contains(&1));
    }
}

#[test]
fn a_number_renames_only_between_versions_that_the_registry_has_compared() {
    let schemas = ["", "string email = 2;", "string phone = 2;"]
        .map(|field| format!("syntax = 'proto3'; message User {{ string id = 1; {field} }}"));
    let records = [(2, json!({"id": "1", "email": "a"})), (3, json!({"id": "2", "phone": "5"}))];
    for (uncompared, is_one_subject, order) in
        [(2, true, [0, 1]), (2, true, [1, 0]), (3, false, [0, 1]), (3, false, [1, 0])]
    {
        let mut table = Table::of(Format::Protobuf, &schemas);
        (table.registry.is_one_subject, table.registry.uncompared) = (is_one_subject, vec![uncompared]);
        for index in order {
            table.send(records[index].0, records[index].1.clone());
            table.commit();
        }
        assert_eq!(table.values(), json!(order.map(|index| &records[index].1)), "{uncompared}, {order:?}");
        assert_eq!(table.writer.mapping().split_columns(), 1, "{uncompared}, {order:?}");
    }
}

#[test]
fn a_field_with_two_columns_is_counted() {
    let splits = |versions: &[String], values: &[Value], first_id: i32| {
        let mut table = Table::of(Format::Avro, versions);
        table.registry.is_one_subject = true;
        for (id, value) in (first_id..).zip(values) {
            table.send(id, value.clone());
            table.commit();
        }
        table.writer.mapping().split_columns()
    };
    let [int, long, double, other] = ["a: 'int'", "a: 'long'", "a: 'double'", "b: 'double'"].map(avro);
    let ones = [json!({"a": 1}), json!({"a": 1})];
    assert_eq!(splits(&[int.clone(), double.clone()], &ones, 1), 1);
    assert_eq!(splits(&[int.clone(), double], &ones[..1], 2), 0, "no record has the first type");
    assert_eq!(splits(&[int.clone(), long], &ones, 1), 0);
    assert_eq!(splits(&[int.clone(), other], &[json!({"a": 1}), json!({"b": 1})], 1), 0);
    let moved =
        [int, avro("a: 'int'").replace("'R'", "'n.R'"), avro("b: 'int','aliases':['a']").replace("'R'", "'n.R'")];
    assert_eq!(splits(&moved, &[json!({"a": 1}), json!({"a": 2}), json!({"b": 3})], 1), 1);
}

#[test]
fn a_new_table_names_json_properties_that_differ_in_case_as_an_old_one_has() {
    let version = |name: &str| format!("{{'type':'object','properties':{{'{name}':{{'type':'integer'}}}}}}");
    let mut old = Table::of(Format::Json, &[version("userID")]);
    old.send_bytes(r#"{"userID":1}"#);
    old.register(Format::Json, &version("userId"));
    old.commit();
    old.send_bytes(r#"{"userId":2}"#);
    let mut new = Table::of(Format::Json, &[version("userID"), version("userId")]);
    new.writer = RowWriter::new(Mapping::default(), Options { arranges_columns: true, ..APPEND });
    new.send_bytes(r#"{"userID":1}"#);
    new.send_bytes(r#"{"userId":2}"#);
    new.commit();
    new.writer = RowWriter::new(new.writer.mapping().arranged(true), APPEND);
    let expected = json!([{"userID": 1}, {"userId_2": 2}]);
    assert_eq!([old.values(), new.values()], [expected.clone(), expected]);
}

#[test]
fn a_json_property_that_a_version_has_dropped_keeps_filling_its_column() {
    let object = |properties: &str| format!("{{'type':'object','properties':{{{properties}}}}}");
    let version = |extra: &str| {
        let inner = object(&format!("'n':{{'type':'integer'}}{extra}"));
        object(&format!("'items':{{'type':'array','items':{inner}}}{extra}"))
    };
    let value = json!({"items": [{"n": 1, "coupon": "A"}], "coupon": "B"});
    let mut table = Table::of(Format::Json, &[version(",'coupon':{'type':'string'}")]);
    table.send_bytes(value.to_string());
    table.register(Format::Json, &version(""));
    for _ in 0..2 {
        table.commit();
        table.send_bytes(value.to_string());
    }
    assert_eq!(table.values(), json!([value, value, value]));
    for (mapping, is_kept) in [(table.writer.mapping().successor(), true), (Mapping::default(), false)] {
        let mut next = Table::of(Format::Json, &[version(",'coupon':{'type':'string'}"), version("")]);
        next.writer = RowWriter::new(mapping, APPEND);
        let all = "items [(n long, coupon string)], coupon string";
        next.send_bytes(r#"{"items":[{"n":1}],"other":2}"#);
        assert_eq!(next.columns(), if is_kept { all } else { "items [(n long)]" });
        next.send_bytes(value.to_string());
        assert_eq!((next.columns().as_str(), next.writer.mapping().split_columns()), (all, 0));
        assert_eq!(next.values()[1], value);
    }
    let mut rebuilt = Table::of(Format::Json, &[version("")]);
    rebuilt.writer = RowWriter::new(table.writer.mapping().successor(), APPEND);
    rebuilt.send_bytes(r#"{"items":[],"other":1}"#);
    assert_eq!(rebuilt.writer.mapping().split_columns(), 0);
    rebuilt.send_bytes(r#"{"items":[],"coupon":"B"}"#);
    assert_eq!(rebuilt.writer.mapping().split_columns(), 1, "the version with the column is deleted");
    let mut new = Table::of(Format::Json, &[version(",'coupon':{'type':'string'}"), version("")]);
    assert!(matches!(new.send_bytes(r#"{"items":[{"n":1}],"coupon":5}"#), Pushed::Row { is_bad: false, .. }));
    assert_eq!((new.columns().as_str(), new.writer.mapping().split_columns()), ("items [(n long)]", 1));
}

pub(super) fn json_object(properties: &[(&str, &str)]) -> String {
    let kind = |kind: &str| if kind.starts_with('{') { kind.to_owned() } else { format!("{{'type':'{kind}'}}") };
    let properties = Vec::from_iter(properties.iter().map(|(name, it)| format!("'{name}':{}", kind(it))));
    format!("{{'type':'object','properties':{{{}}}}}", properties.join(","))
}

#[test]
fn a_json_property_that_misses_its_column_is_reported_and_spoils_no_row() {
    let in_union = |properties| format!("{{'oneOf':[{},{{'type':'string'}}]}}", json_object(properties));
    let (both, one) = (in_union(&[("x", "integer"), ("y", "integer")]), in_union(&[("x", "integer")]));
    for (later, splits) in [(r#"{"a":{"y":2}}"#, 1), (r#"{"a":{"x":1},"p":5}"#, 1), (r#"{"a":{"p":1},"y":2}"#, 0)] {
        let mut table = Table::of(Format::Json, &[json_object(&[("a", &both), ("p", "string")])]);
        table.send_bytes(r#"{"a":{"y":1},"p":"one"}"#);
        table.register(Format::Json, &json_object(&[("a", &one)]));
        table.commit();
        assert!(matches!(table.send_bytes(later), Pushed::Row { is_bad: false, .. }), "{later}");
        table.commit();
        assert_eq!(table.writer.mapping().split_columns(), splits, "{later}");
    }
}

#[test]
fn each_rebuild_reports_a_lost_json_column_by_its_path() {
    let version = |inner: &[(&str, &str)]| json_object(&[("name", "string"), ("customer", &json_object(inner))]);
    let mut table = Table::of(Format::Json, &[version(&[("id", "integer"), ("name", "string")])]);
    for splits in [0, 1, 1] {
        table.send_bytes(r#"{"name":"a","customer":{"name":"b"}}"#);
        assert_eq!(table.writer.mapping().split_columns(), splits);
        let successor = table.writer.mapping().successor();
        table = Table::of(Format::Json, &[version(&[("id", "integer")])]);
        table.writer = RowWriter::new(successor, APPEND);
    }
}

#[test]
fn a_rebuild_gives_no_new_json_property_the_name_of_a_filled_column() {
    for (old, new, expected) in [("user.id", "user_id", json!([{"user_id": 1}])), ("id", "ID", json!([{"id": 1}]))] {
        let versions = [json_object(&[(old, "integer")]), json_object(&[(new, "integer"), (old, "integer")])];
        let (mut table, mut rebuilt) = (Table::of(Format::Json, &versions[..1]), Table::of(Format::Json, &versions));
        table.send_bytes(json!({old: 1}).to_string());
        rebuilt.writer = RowWriter::new(table.writer.mapping().successor(), APPEND);
        rebuilt.send_bytes(json!({old: 1}).to_string());
        assert_eq!(rebuilt.values(), expected);
    }
}

#[test]
fn a_property_that_earlier_rows_have_only_as_text_is_counted() {
    let schema = |names: &[&str]| {
        let properties = Vec::from_iter(names.iter().map(|name| format!("'{name}':{{'type':'integer'}}")));
        format!("{{'type':'object','properties':{{{}}}}}", properties.join(","))
    };
    for (first, second, splits) in [(&["a"][..], &["a", "b"][..], 1), (&["a"], &["a", "c"], 0), (&[], &["a", "b"], 2)] {
        let mut table = Table::of(Format::Json, &Vec::from_iter((!first.is_empty()).then(|| schema(first))));
        table.send_bytes(r#"{"a":1,"b":2}"#);
        table.register(Format::Json, &schema(second));
        table.commit();
        table.send_bytes(r#"{"a":1}"#);
        assert_eq!(table.writer.mapping().split_columns(), splits, "{first:?}, {second:?}");
    }
}

#[test]
fn a_split_is_counted_in_any_order_of_the_records() {
    let record = |namespace: &str| {
        format!("{{'type':'record','name':'{namespace}.Paid','fields':[{{'name':'n','type':'int'}}]}}")
    };
    let message = |field: &str| format!("syntax = 'proto3'; message M {{ {field} = 1; }}");
    let paid = |namespace: &str| avro(&format!("e: ['string',{}]", record(namespace)));
    for (format, versions, values) in [
        (Format::Avro, [avro("a: 'int'"), avro("b: 'double','aliases':['a']")], [json!({"a": 1}), json!({"b": 1})]),
        (
            Format::Avro,
            [avro("a: ['int','string']"), avro("a: ['long','string']")],
            [json!({"a": {"int": 1}}), json!({"a": {"long": 1}})],
        ),
        (
            Format::Avro,
            [paid("x"), paid("y")],
            [json!({"e": {"x.Paid": {"n": 1}}}), json!({"e": {"y.Paid": {"n": 1}}})],
        ),
        (
            Format::Protobuf,
            [message("int32 cents"), message("uint64 amount")],
            [json!({"cents": 1}), json!({"amount": 1})],
        ),
    ] {
        for order in [[0, 1], [1, 0]] {
            let mut table = Table::of(format, &versions);
            table.registry.is_one_subject = true;
            for index in order {
                table.send(index as i32 + 1, values[index].clone());
                table.commit();
            }
            assert_eq!(table.writer.mapping().split_columns(), 1, "{versions:?}, {order:?}");
        }
    }
}

#[test]
fn a_deleted_version_between_two_compared_ones_keeps_their_rename() {
    let schemas = ["string email = 1;", "string email = 1; string city = 2;", "string mail = 1;"]
        .map(|fields| format!("syntax = 'proto3'; message User {{ {fields} }}"));
    let mut table = Table::of(Format::Protobuf, &schemas);
    (table.registry.is_one_subject, table.registry.uncompared) = (true, vec![2]);
    for (id, value) in [(1, json!({"email": "a"})), (2, json!({"email": "b"})), (3, json!({"mail": "c"}))] {
        table.send(id, value);
        table.commit();
    }
    assert_eq!((table.columns(), table.writer.mapping().split_columns()), ("mail string, city string".to_owned(), 0));
}

#[test]
fn an_undeclared_name_counts_only_for_its_own_object() {
    let object =
        |properties: &str| format!("{{'type':'object','properties':{{'n':{{'type':'integer'}}{properties}}}}}");
    let version =
        |outer: &str, inner: &str| object(&format!(",'items':{{'type':'array','items':{}}}{outer}", object(inner)));
    let id = ",'id':{'type':'integer'}";
    for (outer, inner, splits) in [(id, "", 0), ("", id, 1)] {
        let mut table = Table::of(Format::Json, &[version("", "")]);
        table.send_bytes(r#"{"items":[{"n":1,"id":2}]}"#);
        table.register(Format::Json, &version(outer, inner));
        table.commit();
        table.send_bytes(r#"{"n":1}"#);
        assert_eq!(table.writer.mapping().split_columns(), splits, "{outer}, {inner}");
    }
}

#[test]
fn a_rebuild_leaves_a_name_to_its_property_whatever_its_type() {
    let rebuilt = |schemas: &[&str], sent: &[serde_json::Value], latest: &str, value: &str| {
        let mut old = Table::of(Format::Json, schemas);
        (1..).zip(sent).for_each(|(id, value)| _ = old.send(id, value.clone()));
        old.commit();
        let mut table = Table::of(Format::Json, &[latest]);
        table.options.arranges_columns = true;
        table.writer = RowWriter::new(old.writer.mapping().successor(), table.options);
        table.send_bytes(value);
        table.commit();
        table.writer = RowWriter::new(table.writer.mapping().arranged(true), table.options);
        table.values()
    };
    let twins = "{'properties':{'t':{'type':'integer'},'T':{'type':'integer'}}}";
    let retyped = "{'properties':{'T':{'type':'string'},'t':{'type':'string'}}}";
    let rows = rebuilt(&[twins], &[json!({"t": 1, "T": 2})], retyped, r#"{"t":"small","T":"large"}"#);
    assert_eq!(rows, json!([{"t": "small", "T_2": "large"}]));

    let split = ["{'properties':{'p':{'type':'integer'}}}", "{'properties':{'p':{'type':'string'}}}"];
    let added = "{'properties':{'p':{'type':'boolean'},'p_string':{'type':'string'}}}";
    let rows = rebuilt(&split, &[json!({"p": 1}), json!({"p": "x"})], added, r#"{"p_string":"other"}"#);
    assert_eq!(rows, json!([{"p_string_2": "other"}]));
}

#[test]
fn a_record_that_joins_a_union_of_events_is_reported() {
    let record = |name: &str, field: &str| avro(&format!("{field}: 'int'")).replace("'R'", &format!("'shop.{name}'"));
    let union = format!("[{},{}]", record("Order", "n"), record("Refund", "cents"));
    let renamed = avro("count: 'int','aliases':['n']").replace("'R'", "'shop.Order'");
    for (plain, splits) in [(record("Order", "n"), 1), (renamed, 1), (record("Visit", "pages"), 0)] {
        for order in [[1, 2], [2, 1]] {
            let mut table = Table::of(Format::Avro, &[&plain, &union]);
            for id in order {
                // The first branch, and the number 1.
                table.send_bytes([&[0, 0, 0, 0, id][..], if id == 1 { &[2] } else { &[0, 2] }].concat());
                table.commit();
            }
            assert_eq!(table.writer.mapping().split_columns(), splits, "{plain}, {order:?}");
        }
    }
}
