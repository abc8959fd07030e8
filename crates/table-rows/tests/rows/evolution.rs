//! Columns follow the schemas, in whichever order their records come.

use chronik_iceberg::{Field, Type};
use chronik_schema::Format;
use chronik_table_rows::{Mapping, MappingError, RowWriter};
use serde_json::{Value, json};

use crate::{APPEND, Table, avro};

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
fn a_protobuf_field_is_known_by_its_number() {
    check_both_orders(
        Format::Protobuf,
        ["int32 a = 1; int32 b = 2;", "int32 b = 1; int32 c = 2; int32 a = 3;"]
            .map(|fields| format!("syntax = 'proto3'; message M {{ {fields} }}")),
        [json!({"a": 1, "b": 2}), json!({"b": 1, "c": 2, "a": 3})],
        "b int, c int, a int",
        [json!({"b": 1, "c": 2}), json!({"b": 1, "c": 2, "a": 3})],
    );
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
    assert_eq!(property, r#"{"version":1,"fields":{"12":{"name":"a","schema":1},"13":{"name":"b","schema":1}}}"#);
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
