//! Version 1 of the type mapping. Tables depend on these results: a change needs a new version.

use chronik_schema::{Format, VALUE_HEADER};
use chronik_table_rows::Record;
use serde_json::json;

use crate::{APPEND, Table, avro, latin1, rows};

#[test]
fn avro_types() {
    let decimal = |digits: u32| format!("{{'type':'bytes','logicalType':'decimal','precision':{digits},'scale':2}}");
    let logical = |kind: &str, name: &str| format!("{{'type':'{kind}','logicalType':'{name}'}}");
    let uuid = "00112233-4455-6677-8899-aabbccddeeff";
    let nines = format!("-{}.99", "9".repeat(36));
    for (kind, sent, column, stored) in [
        ("'float'", json!(0.5), "float", json!(0.5)),
        ("{'type':'fixed','name':'F','size':2}", json!("ÿ\0"), "binary", json!("ÿ\0")),
        ("{'type':'fixed','name':'F','size':16,'logicalType':'uuid'}", json!(uuid), "string", json!(uuid)),
        ("{'type':'enum','name':'E','symbols':['A','B']}", json!("B"), "string", json!("B")),
        (&decimal(9), json!(-1.25), "decimal(9,2)", json!("-1.25")),
        (&decimal(38), json!(nines), "decimal(38,2)", json!(nines)),
        (&decimal(39), json!(1.5), "string", json!("1.50")),
        (&logical("int", "date"), json!("1969-12-31"), "date", json!(-1)),
        (&logical("int", "time-millis"), json!("00:00:01"), "string", json!("00:00:01.000000")),
        (&logical("int", "time-millis"), json!(-90_000_001), "string", json!("-25:00:00.001000")),
        (&logical("long", "timestamp-nanos"), json!(-1000), "timestamptz", json!(-1)),
        (&logical("long", "local-timestamp-millis"), json!(2), "timestamp", json!(2000)),
        ("{'type':'long','connect.name':'io.debezium.time.MicroTimestamp'}", json!(2), "timestamp", json!(2)),
        ("['null','R']", json!({"a": {"a": null}}), "string", json!(r#"{"a":{"a":null}}"#)),
        (
            "['int',{'type':'record','name':'x.Empty','fields':[]}]",
            json!({}),
            "(int int, Empty string)",
            json!({"Empty": "{}"}),
        ),
    ] {
        let mut table = Table::of(Format::Avro, &[avro(&format!("a: {kind}"))]);
        table.send(1, json!({ "a": sent }));
        assert_eq!((table.columns(), table.values()), (format!("a {column}"), json!([{ "a": stored }])), "{kind}");
    }
}

#[test]
fn protobuf_types() {
    let files = "google/protobuf/timestamp google/protobuf/duration google/protobuf/wrappers google/protobuf/struct \
                 google/type/date google/type/timeofday confluent/type/decimal confluent/meta";
    let imports = files.split(' ').map(|file| format!("import '{file}.proto';")).collect::<Vec<_>>().concat();
    let declared = "confluent.type.Decimal a = 1 [(confluent.field_meta) = { params: [{key:'precision' value:'5'}, {key:'scale' value:'2'}] }]";
    for (field, sent, column, stored) in [
        ("uint32 a = 1", json!(u32::MAX), "long", json!(u32::MAX)),
        ("uint64 a = 1", json!(u64::MAX), "decimal(20,0)", json!(u64::MAX.to_string())),
        ("repeated E a = 1", json!(["ZERO", 7]), "[string]", json!(["ZERO", "7"])),
        ("map<int32, bytes> a = 1", json!({"-1": "YQ=="}), "<int binary>", json!({"-1": "a"})),
        ("google.protobuf.Int64Value a = 1", json!(0), "long", json!(0)),
        ("google.protobuf.Timestamp a = 1", json!("1969-12-31T23:59:59.5Z"), "timestamptz", json!(-500_000)),
        ("google.protobuf.Duration a = 1", json!("2s"), "(seconds long, nanos int)", json!({"seconds": 2, "nanos": 0})),
        ("google.protobuf.Struct a = 1", json!({"b": [true]}), "string", json!(r#"{"b":[true]}"#)),
        (
            "repeated google.type.Date a = 1",
            json!([{"year": 1970, "month": 2, "day": 1}, {}, {"year": 1, "month": 1, "day": 1}]),
            "[date]",
            json!([31, null, -719_162]),
        ),
        ("google.type.TimeOfDay a = 1", json!({"minutes": 1}), "string", json!("00:01:00.000000")),
        ("confluent.type.Decimal a = 1", json!({"value": "YQ==", "scale": 1}), "string", json!("9.7")),
        (declared, json!({"value": "YQ==", "scale": 1}), "decimal(5,2)", json!("9.70")),
        ("repeated M a = 1", json!([{}]), "[string]", json!([r#"{"a":[]}"#])),
    ] {
        let text = format!("syntax = 'proto3'; {imports} message M {{ {field}; }} enum E {{ ZERO = 0; }}");
        let mut table = Table::of(Format::Protobuf, &[text]);
        table.send(1, json!({ "a": sent }));
        assert_eq!((table.columns(), table.values()), (format!("a {column}"), json!([{ "a": stored }])), "{field}");
    }
}

#[test]
fn plain_json_has_the_types_of_its_subject() {
    let objects = "[{'properties':{'b':{'type':'integer'}}},{'properties':{'b':{'type':'number'},'c':{'const':true}}}]";
    for (kind, sent, column, stored) in [
        ("{'type':'integer'}", "1.0e2", "long", json!(100)),
        ("{'type':'integer','connect.type':'int16'}", "1", "int", json!(1)),
        ("{'enum':['x',null]}", r#""y""#, "string", json!("y")),
        (
            "{'type':['string','null'],'format':'date-time'}",
            r#""1970-01-01 01:00:01+01:00""#,
            "timestamptz",
            json!(1_000_000),
        ),
        ("{'type':'string','format':'date'}", r#""1970-01-03""#, "date", json!(2)),
        ("{'anyOf':[{'type':'string','format':'date'},{'const':'never'}]}", r#""never""#, "string", json!("never")),
        ("{'type':'object'}", r#"{"b": 1.10}"#, "string", json!(r#"{"b": 1.10}"#)),
        ("{'type':'array','items':[{'type':'integer'}]}", "[1,[]]", "string", json!("[1,[]]")),
        ("{'type':'array','items':{'$ref':'#'}}", "[{}]", "[string]", json!(["{}"])),
        ("{'allOf':[{'$ref':'#/properties/a'}]}", "1", "string", json!("1")),
        (
            &format!("{{'oneOf':{objects}}}"),
            r#"{"c":true,"b":1}"#,
            "(b double, c boolean)",
            json!({"b": 1.0, "c": true}),
        ),
        (&format!("{{'allOf':{objects}}}"), r#"{"b":1}"#, "(b long, c boolean)", json!({"b": 1})),
    ] {
        let mut table = Table::of(Format::Json, &[format!("{{'type':'object','properties':{{'a':{kind}}}}}")]);
        table.send_bytes(format!(r#"{{"a": {sent}}}"#));
        assert_eq!((table.columns(), table.values()), (format!("a {column}"), json!([{ "a": stored }])), "{kind}");
    }
}

#[test]
fn a_value_with_undeclared_properties_is_also_kept_whole() {
    let mut table = Table::of(Format::Json, &["{'properties':{'a':{'type':'integer'}}}"]);
    table.send_bytes(r#"{"b":2,"a":1}"#);
    assert_eq!(table.values(), json!([{"a": 1, "_raw": r#"{"b":2,"a":1}"#}]));
}

#[test]
fn a_value_whose_digits_a_column_lacks_is_also_kept_whole() {
    let (number, time) = ("{'type':'number'}", "{'type':'string','format':'date-time'}");
    for (kind, sent, stored, is_whole) in [
        (number, "0.1", json!(0.1), true),
        (number, "-0.0015000000000000000e3", json!(-1.5), true),
        (number, "0.30000000000000004", json!(0.1 + 0.2), true),
        (number, "18014398509481985", json!(2f64.powi(54)), false),
        (number, "0.50000000000000000001", json!(0.5), false),
        (number, "1e-999", json!(0.0), false),
        ("{'type':'number','connect.type':'float32'}", "16777217", json!(16_777_216.0), false),
        (time, r#""1970-01-01T00:00:00.000001000000Z""#, json!(1), true),
        (time, r#""1970-01-01T00:00:00.0000019Z""#, json!(1), false),
        (time, r#""1970-01-01t00:00:00.0000010000001z""#, json!(1), false),
        (time, r#""1969-12-31T15:59:60.5-08:00""#, json!(-1), false),
    ] {
        let (mut table, value) =
            (Table::of(Format::Json, &[format!("{{'properties':{{'a':{kind}}}}}")]), format!(r#"{{"a":{sent}}}"#));
        table.send_bytes(&value);
        let row = if is_whole { json!({"a": stored}) } else { json!({"a": stored, "_raw": value}) };
        assert_eq!(table.values(), json!([row]), "{sent}");
    }
    let mut table = Table::of(Format::Avro, &[avro("a: {'type':'long','logicalType':'timestamp-nanos'}")]);
    let value = table.encode(1, &json!({"a": -1}));
    table.send_bytes(&value);
    assert_eq!(table.values(), json!([{"a": -1, "_raw": latin1(&value)}]));
}

#[test]
fn a_value_without_a_schema_is_text_or_bytes() {
    let mut table = Table::new(APPEND);
    table.send_bytes(b"\xff");
    table.send_bytes(r#"{"schema":"v1","payload":1}"#);
    table.send_bytes("");
    table.push(Record::default());
    assert_eq!(table.values(), json!([{"_raw": "ÿ"}, {"_text": r#"{"schema":"v1","payload":1}"#}, {"_text": ""}, {}]));
}

#[test]
fn a_row_has_all_parts_of_its_record() {
    let mut table = Table::of(Format::Avro, &["'int'"]);
    let headers = &[(&b"a"[..], None), (VALUE_HEADER.as_bytes(), Some(&b"\0\0\0\0\x01"[..]))];
    table.push(Record { partition: 3, offset: 0, timestamp_ms: 5, key: Some(b"k"), value: Some(&[14]), headers });
    table.push(Record { timestamp_ms: i64::MAX, ..Record::default() });
    let headers = json!([{"key": "a"}, {"key": VALUE_HEADER, "value": "\0\0\0\0\u{1}"}]);
    let full = json!({"value": 7, "_partition_id": 3, "_offset": 0, "_timestamp": 5000, "_key": "k", "_headers": headers, "_schema_id": 1});
    let error = "the record's timestamp, 9223372036854775807 ms, is outside the range of `_timestamp`";
    assert_eq!(
        rows(&table.merged()),
        [full, json!({"_partition_id": 0, "_offset": 1, "_headers": [], "_error": error})]
    );
}

#[test]
fn values_that_would_have_equal_columns_differ_in_raw() {
    let fields = "string id = 1; oneof nick { google.protobuf.NullValue clear = 2; } google.protobuf.Value any = 3;";
    let messages = format!("message A {{ {fields} }} message B {{ {fields} }} message C {{ {fields} bool more = 4; }}");
    let mut table =
        Table::of(Format::Protobuf, &[format!("syntax = 'proto3'; import 'google/protobuf/struct.proto'; {messages}")]);
    for rest in ["\0", "\x02\x02", "\x02\x04", "\0\x10\0", "\0\x1a\x02\x08\0"] {
        table.send_bytes(format!("\0\0\0\0\x01{rest}"));
    }
    let values = table.values();
    let have_raw = Vec::from_iter(values.as_array().unwrap().iter().map(|row| row.get("_raw").is_some()));
    assert_eq!(have_raw, [false, true, false, true, true], "{values}");
    assert!(table.errors().iter().all(String::is_empty));
}

#[test]
fn a_binary_number_is_in_raw_also_if_it_is_utf_8() {
    let mut table = Table::new(APPEND);
    table.send_bytes(5_i64.to_be_bytes());
    assert_eq!(table.values()[0]["_raw"], "\0\0\0\0\0\0\0\x05");
}

#[test]
fn a_subject_types_the_payload_beside_a_null_schema_unless_it_describes_both() {
    let value = r#"{"schema":null,"payload":{"a":1}}"#;
    let inner = "{'properties':{'a':{'type':'integer'}}}";
    let outer = format!("{{'properties':{{'schema':{{'type':'null'}},'payload':{inner}}}}}");
    for (schema, row) in [(inner, json!({"a": 1})), (&outer, json!({"payload": {"a": 1}}))] {
        let mut table = Table::of(Format::Json, &[schema]);
        table.send_bytes(value);
        assert_eq!(table.values(), json!([row]));
    }
}

#[test]
fn the_features_of_an_edition_decide_whether_a_field_can_be_unset() {
    let (implicit, explicit) = ("features.field_presence = IMPLICIT", "features.field_presence = EXPLICIT");
    let rest = "oneof o { int32 c = 3; } N d = 4; } message N { int32 n = 1; }";
    for text in [
        format!("edition = '2023'; option {implicit}; message M {{ int32 a = 1; int32 b = 2 [{explicit}]; {rest}"),
        format!("edition = '2024'; message M {{ int32 a = 1 [{implicit}]; int32 b = 2; {rest}"),
    ] {
        let mut table = Table::of(Format::Protobuf, std::slice::from_ref(&text));
        table.send_bytes([0, 0, 0, 0, 1, 0]);
        let row = &table.values()[0];
        assert_eq!(json!([row["a"], row["b"], row["c"], row["d"]]), json!([0, null, null, null]), "{text}");
    }
}

#[test]
fn a_null_in_the_place_of_an_object_is_kept() {
    let mut table = Table::of(Format::Json, &["{'type':'object','properties':{'a':{'type':'string'}}}".to_owned()]);
    table.send_bytes("null");
    table.send_bytes("{}");
    let rows = table.values();
    assert_eq!(json!([rows[0]["_raw"], rows[1]["_raw"]]), json!(["null", null]));
}
