//! A record that does not fit becomes a row with its bytes and the reason, and the next record is written.

use chronik_schema::Format;
use chronik_table_rows::{Pushed, Record};
use serde_json::json;

use crate::{APPEND, Table, avro, latin1};

#[track_caller]
fn check(format: Format, schema: &str, payload: &[u8], reason: &str) {
    let mut table = Table::of(format, &[schema]);
    table.register(Format::Avro, &avro("good: 'int'"));
    let bytes = [&[0, 0, 0, 0, 1], payload].concat();
    assert_eq!(table.send_bytes(&bytes), Pushed::Row { position: 0, is_bad: true }, "{reason}");
    table.send(2, json!({"good": 1}));
    let values = table.values();
    let error = values[0]["_error"].as_str().unwrap();
    assert!(error.contains(reason), "{error}");
    assert!(values == json!([{"_raw": latin1(&bytes), "_error": error}, {"good": 1}]), "{reason}");
}

#[test]
fn a_value_that_its_column_cannot_hold_is_bad() {
    for (kind, payload, reason) in [
        ("'string'", &[2, 255][..], "/a: the string is not UTF-8"),
        ("{'type':'bytes','logicalType':'decimal','precision':2}", &[2, 100], "outside the range"),
        (
            "{'type':'long','logicalType':'timestamp-millis'}",
            &[254, 255, 255, 255, 255, 255, 255, 255, 1],
            "outside the range",
        ),
        ("{'type':'map','values':'int'}", &[4, 0, 1, 0, 2, 0], "a key twice"),
    ] {
        check(Format::Avro, &avro(&format!("a: {kind}")), payload, reason);
    }
    let schema =
        "{'properties':{'a':{'type':'array','items':{'type':'integer'}},'at':{'type':'string','format':'date-time'}}}";
    for (payload, reason) in [
        (r#"{"a":[1,1.5]}"#, "/a/1: expected an integer of at most 64 bits, found 1.5"),
        (r#"{"a":[1],"a":[2]}"#, "/a: the object has this property twice"),
        (r#"{"at":"2026-12-20T10:00:00"}"#, "/at: expected a time with a zone"),
    ] {
        check(Format::Json, schema, payload.as_bytes(), reason);
    }
}

#[test]
fn a_string_that_is_not_utf8_is_bad_in_a_recursive_type() {
    let schema = avro("next: ['null','R']; a: {'type':'map','values':'string'}");
    // The map of the inner record has the byte 255 in its key, and then in its value.
    for payload in [[2, 0, 2, 2, 255, 0, 0, 0], [2, 0, 2, 0, 2, 255, 0, 0]] {
        check(Format::Avro, &schema, &payload, "the string is not UTF-8");
    }
    let schema = "syntax = 'proto3'; message M { M next = 1; string a = 2; }";
    check(Format::Protobuf, schema, &[0, 10, 3, 18, 1, 255], "the string is not UTF-8");
}

#[test]
fn a_header_whose_key_is_not_utf8_makes_the_row_bad_and_keeps_its_value() {
    let mut table = Table::new(APPEND);
    let headers = &[(&b"a\xff"[..], None)];
    let pushed = table.push(Record { value: Some(b"kept"), headers, ..Record::default() });
    assert_eq!(pushed, Pushed::Row { position: 0, is_bad: true });
    let error = "the key of a header is not UTF-8, so `_headers` has U+FFFD in it";
    assert_eq!(table.values(), json!([{"_text": "kept", "_error": error}]));
}

#[test]
fn a_record_beyond_a_limit_is_bad() {
    let object = |count: usize, kind: &str| {
        let properties: Vec<_> = (0..count).map(|index| format!("'p{index}':{kind}")).collect();
        format!("{{'properties':{{{}}}}}", properties.join(","))
    };
    check(Format::Json, &object(992, "{}"), b"{}", "more than 1000 columns");
    check(Format::Json, &(0..25).fold("{}".to_owned(), |inner, _| object(1, &inner)), b"{}", "deeper than 24 levels");
    let sparse = format!("{{'type':'array','items':{}}}", object(500, "{}"));
    check(Format::Json, &sparse, format!("[{}{{}}]", "{},".repeat(10_000)).as_bytes(), "more than 8 MiB");
    let padded = Table::of(Format::Json, &["{}"]).send_bytes(" ".repeat(8 << 20) + "1");
    assert_eq!(padded, Pushed::Row { position: 0, is_bad: true });
    let doubling = (0..40).map(|index| format!("message M{index} {{ M{0} a = 1; M{0} b = 2; }}", index + 1));
    let doubling = format!("syntax = 'proto3'; {} message M40 {{}}", doubling.collect::<Vec<_>>().concat());
    check(Format::Protobuf, &doubling, &[0], "too many fields");
}

#[test]
fn bytes_that_fit_no_schema_add_no_columns() {
    let mut table = Table::of(Format::Avro, &[avro("a: 'int'")]);
    for value in [&b"\0\0\0\0\x01\x02\x02"[..], b"\0\0\0\0\x09", b"{}"] {
        table.send_bytes(value);
    }
    table.writer.push_unreadable(&Record { offset: 3, ..Record::default() }, "the batch is damaged").unwrap();
    let expected = [
        "1 bytes follow the end of the record",
        "the registry has no schema with the ID 9 that this topic may use, or several: see chronik.table.subjects",
        "the value has no schema ID, and the topic's schema is AVRO",
        "the batch is damaged",
    ];
    assert_eq!(table.errors(), expected);
    assert_eq!(table.columns(), "");
}

#[test]
fn a_registry_that_is_down_makes_no_bad_row() {
    let mut table = Table::of(Format::Avro, &[avro("a: 'int'")]);
    table.registry.is_down = true;
    assert_eq!([table.send(1, json!({"a": 1})), table.send_bytes("{}")], [Pushed::Unavailable; 2]);
    table.registry.is_down = false;
    table.send(1, json!({"a": 1}));
    assert_eq!(table.values(), json!([{"a": 1}]));
}

#[test]
fn a_decimal_without_bytes_is_not_zero() {
    let mut table = Table::of(Format::Avro, &[avro("d: {'type':'bytes','logicalType':'decimal','precision':5}")]);
    table.send_bytes([0, 0, 0, 0, 1, 0]);
    assert!(table.errors()[0].contains("the decimal has no bytes"));
}

#[test]
fn a_decimal_without_its_scale_is_no_integer() {
    let parts = json!([{"field": "scale", "type": "int32"}, {"field": "value", "type": "bytes"}]);
    let schema = json!({"type": "struct", "name": "io.debezium.data.VariableScaleDecimal", "fields": parts});
    let mut table = Table::new(APPEND);
    table.send_bytes(format!(r#"{{"schema":{schema},"payload":{{"value":"MDk="}}}}"#));
    assert!(table.errors()[0].contains("lacks its scale"));
}
