//! Debezium's placeholders for unchanged values, in each of their forms, get the values of the earlier row.

use chronik_schema::Format;
use chronik_table_rows::{Completer, Options, ParquetFile, Pushed, Record, RowPlace, Stub};
use serde_json::{Value, json};

use crate::{APPEND, Table, avro, values};

const UNWRAP: Options = Options { is_upsert: true, unwraps_debezium: true, ..APPEND };
const UPSERT: Options = Options { is_upsert: true, ..APPEND };
const TEXT: &str = "__debezium_unavailable_value";

/// Completes the row that was sent last, which has a file of its own, from a row of the first file.
fn completed_file(table: &mut Table, position: Option<u64>) -> ParquetFile {
    let source = position.map(|position| RowPlace { file: 0, position });
    let unchanged = Vec::from_iter(table.writer.take_unchanged().into_iter().map(|value| (value, source)));
    table.commit();
    let mut completer = Completer::new(table.writer.mapping());
    (0..).zip(&table.files).for_each(|(number, file)| completer.open(number, file.bytes.clone()).unwrap());
    let row = RowPlace { file: table.files.len() as u32 - 1, position: 0 };
    completer.append(&[Stub { row, values: unchanged }]).unwrap();
    completer.finish().unwrap().unwrap()
}

fn completed(table: &mut Table, position: Option<u64>) -> Value {
    let mut row = values(&completed_file(table, position)).remove(0);
    row.as_object_mut().unwrap().remove("_raw");
    row
}

fn envelope(fields: &str) -> String {
    avro(&format!("after: {}; op: 'string'", avro(fields).replace("'R'", "'Value'")))
}

#[test]
fn each_form_keeps_the_earlier_value() {
    let array = |items: &str| format!("{{'type':'array','items':['null',{items}]}}");
    let named =
        |kind: &str, name: &str| array(&format!("{{'type':'{kind}','connect.name':'io.debezium.time.{name}'}}"));
    let variable = "{'type':'record','name':'io.debezium.data.VariableScaleDecimal','fields':[{'name':'scale','type':'int'},{'name':'value','type':'bytes'}]}";
    let (numbers, some) = (json!(TEXT.as_bytes()), json!([1, null, 3]));
    for (kind, old, placeholder) in [
        ("'string'".to_owned(), json!("large"), json!(TEXT)),
        ("'string'".to_owned(), json!("{}"), json!(json!({TEXT: TEXT}).to_string())),
        ("'bytes'".to_owned(), json!("ÿ"), json!(TEXT)),
        ("{'type':'map','values':'string'}".to_owned(), json!({"a": "b", "c": "d"}), json!({TEXT: TEXT})),
        (array("'string'"), json!(["a", null]), json!([TEXT])),
        (array("'string'"), json!([]), json!(["b68a35a7-17ad-35b3-af2a-ae46edb4545a"])),
        (array("'bytes'"), json!(["a"]), json!([TEXT])),
        (array("'int'"), some.clone(), numbers.clone()),
        (array("'float'"), some.clone(), numbers.clone()),
        (array("'double'"), some.clone(), numbers.clone()),
        (array("{'type':'bytes','logicalType':'decimal','precision':30,'scale':4}"), some.clone(), numbers.clone()),
        (
            array(variable),
            json!([{"scale": 1, "value": "a"}]),
            TEXT.chars().map(|it| json!({"scale": 0, "value": it})).collect(),
        ),
        (named("int", "Date"), some.clone(), numbers.clone()),
        (named("long", "NanoTimestamp"), json!([5000]), numbers.clone()),
        (named("long", "MicroTime"), some.clone(), numbers.clone()),
        (named("string", "ZonedTimestamp"), json!(["2026-12-20T10:00:00Z"]), json!([TEXT])),
    ] {
        let mut table = Table::new(UNWRAP);
        table.register(Format::Avro, &envelope(&format!("n: 'int'; a: ['null',{kind}]")));
        for (n, a) in [(0, Value::Null), (1, old), (2, Value::Null)] {
            table.send(1, json!({"after": {"n": n, "a": a}, "op": "c"}));
            assert!(table.writer.take_unchanged().is_empty(), "{kind}");
        }
        let earlier = table.values()[1]["a"].clone();
        table.send(1, json!({"after": {"n": 3, "a": placeholder}, "op": "u"}));
        assert_eq!(completed(&mut table, Some(1)), json!({"n": 3, "a": earlier}), "{kind}");
    }
}

#[test]
fn protobuf_and_the_json_of_connect_have_the_same_forms() {
    let bytes = "X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ==";
    let old = json!({"after": {"a": "large", "b": [7], "c": "/w=="}, "op": "c"});
    let new = json!({"after": {"a": TEXT, "b": TEXT.as_bytes(), "c": bytes}, "op": "u"});
    let row = json!({"a": "large", "b": [7], "c": "ÿ"});

    let mut table = Table::new(UNWRAP);
    let value = "message Value { string a = 1; repeated int64 b = 2; bytes c = 3; }";
    table.register(
        Format::Protobuf,
        &format!("syntax = 'proto3'; message E {{ Value after = 1; string op = 2; }} {value}"),
    );
    table.send(1, old.clone());
    table.commit();
    table.send(1, new.clone());
    assert_eq!(completed(&mut table, Some(0)), row);

    let numbers = json!({"field": "b", "type": "array", "items": {"type": "int64"}});
    let fields = json!([{"field": "a", "type": "string"}, numbers, {"field": "c", "type": "bytes"}]);
    let fields = json!([{"field": "after", "type": "struct", "fields": fields}, {"field": "op", "type": "string"}]);
    let event = |payload| format!(r#"{{"schema":{{"type":"struct","fields":{fields}}},"payload":{payload}}}"#);
    let mut table = Table::new(UNWRAP);
    table.send_bytes(event(old));
    table.commit();
    table.send_bytes(event(new));
    assert_eq!(completed(&mut table, Some(0)), row);
}

#[test]
fn a_value_that_no_row_has_is_null_and_makes_the_row_bad() {
    for position in [None, Some(0)] {
        let mut table = Table::new(UNWRAP);
        ["n: 'int'", "n: 'long'; a: 'string'"]
            .iter()
            .for_each(|fields| table.register(Format::Avro, &envelope(fields)));
        table.send(1, json!({"after": {"n": 1}, "op": "c"}));
        table.send(2, json!({"after": {"n": 2, "a": TEXT}, "op": "u"}));
        let error = "Debezium has left out the unchanged value of a, and no earlier row of the key has it";
        assert_eq!(completed(&mut table, position), json!({"n": 2, "_error": error}));
    }
}

#[test]
fn json_without_a_schema_keeps_its_properties() {
    let (numbers, bytes) = (json!(TEXT.as_bytes()), "X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ==");
    for (options, head, tail) in [(UNWRAP, r#"{"op":"u","after":"#, "}"), (UPSERT, "", "")] {
        let mut table = Table::new(options);
        table.send_bytes(format!(r#"{head}{{"a":"large","b":[1.10],"c":"/w==","n":1}}{tail}"#));
        table.commit();
        table.send_bytes(format!(r#"{head}{{"n": 2.50, "c": "{bytes}", "b": {numbers}, "a": "{TEXT}"}}{tail}"#));
        assert_eq!(
            completed(&mut table, Some(0)),
            json!({"_text": r#"{"n": 2.50, "c": "/w==", "b": [1.10], "a": "large"}"#})
        );
    }
}

#[test]
fn a_field_of_nested_structs_keeps_the_earlier_value() {
    let row =
        avro("n: 'int'; a: ['null','string']; b: {'type':'array','items':'int'}; c: 'bytes'").replace("'R'", "'Value'");
    let proto = "syntax = 'proto3'; message E { Value after = 1; } \
                 message Value { int32 n = 1; string a = 2; repeated int32 b = 3; bytes c = 4; }";
    for (format, schema, old_bytes, new_bytes) in [
        (Format::Avro, avro(&format!("after: ['null',{row}]")), "ÿ", TEXT),
        (Format::Protobuf, proto.to_owned(), "/w==", "X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ=="),
    ] {
        let error = "Debezium has left out the unchanged value of after.a, after.b, after.c, and no earlier row of the key has it";
        for (position, expected) in [
            (Some(0), json!({"after": {"n": 2, "a": "large", "b": [7], "c": "ÿ"}})),
            (None, json!({"after": {"n": 2}, "_error": error})),
        ] {
            let mut table = Table::new(UPSERT);
            table.register(format, &schema);
            table.send(1, json!({"after": {"n": 1, "a": "large", "b": [7], "c": old_bytes}}));
            table.commit();
            table.send(1, json!({"after": {"n": 2, "a": TEXT, "b": TEXT.as_bytes(), "c": new_bytes}}));
            assert_eq!(completed(&mut table, position), expected, "{format}");
        }
    }
}

#[test]
fn json_keeps_its_values_at_any_depth_except_in_before() {
    let error = "Debezium has left out the unchanged value of before.a, and no earlier row of the key has it";
    for (old, new, expected) in [
        ("large", "@", json!({"_text": "large"})),
        (
            r#"{"x":{"y":{"a":[1]}}}"#,
            r#" {"x":{"n":2,"y":{"a":"@"}}}"#,
            json!({"_text": r#" {"x":{"n":2,"y":{"a":[1]}}}"#}),
        ),
        (
            r#"{"before":{"a":0},"after":{"a":1}}"#,
            r#"{"before":{"a":"@"},"after":{"a":"@"}}"#,
            json!({"_text": r#"{"before":{"a":null},"after":{"a":1}}"#, "_error": error}),
        ),
    ] {
        let mut table = Table::new(UPSERT);
        table.send_bytes(old);
        table.commit();
        table.send_bytes(new.replace('@', TEXT));
        assert_eq!(completed(&mut table, Some(0)), expected);
    }
}

#[test]
fn an_object_from_a_bad_row_keeps_the_error_of_its_null() {
    let earlier = r#"{"a":{"n":1,"x":null},"b":{"x":null},"c":null}"#;
    let error = |names: &str| {
        format!("Debezium has left out the unchanged value of {names}, and no earlier row of the key has it")
    };
    for (new, expected) in [
        ("@", json!({"_text": earlier, "_error": error("a.x, c")})),
        (r#"{"a":"@"}"#, json!({"_text": r#"{"a":{"n":1,"x":null}}"#, "_error": error("a.x")})),
        (r#"{"a":{"n":"@"},"b":"@"}"#, json!({"_text": r#"{"a":{"n":1},"b":{"x":null}}"#})),
    ] {
        let mut table = Table::new(UPSERT);
        table.send_bytes(r#"{"a":{"n":1,"x":"@"},"b":{"x":null},"c":"@"}"#.replace('@', TEXT));
        table.files = vec![completed_file(&mut table, None)];
        table.send_bytes(new.replace('@', TEXT));
        assert_eq!(completed(&mut table, Some(0)), expected);
    }
}

#[test]
fn the_error_of_a_null_outlasts_a_rename_and_any_name_of_its_property() {
    for name in ["x", "x, y"] {
        let mut table = Table::new(UPSERT);
        for column in ["old", "new"] {
            table.register(Format::Protobuf, &format!("syntax = 'proto3'; message M {{ string {column} = 1; }}"));
        }
        table.send(1, json!({"old": json!({"n": 1, name: TEXT}).to_string()}));
        table.files = vec![completed_file(&mut table, None)];
        table.send(2, json!({"new": TEXT}));
        let error =
            format!("Debezium has left out the unchanged value of new.{name}, and no earlier row of the key has it");
        assert_eq!(
            completed(&mut table, Some(0)),
            json!({"new": json!({"n": 1, name: null}).to_string(), "_error": error})
        );
    }
}

#[test]
fn a_placeholder_in_an_item_makes_the_record_bad() {
    let objects =
        |kind: &str| format!("{{'type':'array','items':{{'properties':{{'n':{{'type':'integer'}},'v':{kind}}}}}}}");
    for (kind, value) in [
        ("{'type':'array','items':{'type':'string'}}".to_owned(), json!([TEXT, "x"])),
        ("{'type':'object','additionalProperties':{'type':'string'}}".to_owned(), json!({"k": TEXT})),
        (objects("{'type':'string'}"), json!([{"n": 1, "v": TEXT}])),
        (objects("{'type':'array','items':{'type':'integer'}}"), json!([{"n": 1, "v": TEXT.as_bytes()}])),
    ] {
        for is_typed in [true, false] {
            let mut table = Table::new(UPSERT);
            // Without a schema, a map is an object, whose properties have their counterparts.
            if is_typed || value.is_object() {
                table.register(Format::Json, &format!("{{'properties':{{'a':{kind}}}}}"));
            }
            table.send_bytes(json!({"a": value}).to_string());
            assert!(table.errors()[0].contains("such as an item of a list or map"), "{value} {is_typed}");
        }
    }
}

#[test]
fn a_complete_row_keeps_the_error_of_its_timestamp() {
    let mut table = Table::new(UPSERT);
    table.send_bytes("large");
    table.commit();
    table.push(Record { timestamp_ms: 1 << 62, key: Some(b"key"), value: Some(TEXT.as_bytes()), ..Record::default() });
    let error = "the record's timestamp, 4611686018427387904 ms, is outside the range of `_timestamp`";
    assert_eq!(completed(&mut table, Some(0)), json!({"_text": "large", "_error": error}));
}

#[test]
fn similar_values_and_those_of_a_snapshot_are_values() {
    let mut table = Table::new(UNWRAP);
    table.register(Format::Avro, &envelope("a: {'type':'array','items':'string'}; b: {'type':'array','items':'int'}"));
    let shifted = Vec::from_iter(TEXT.bytes().map(|byte| byte + 1));
    for (a, b, operation) in [
        (json!([TEXT[1..]]), json!(TEXT.as_bytes()[1..]), "u"),
        (json!([format!("{TEXT}!")]), json!(shifted), "u"),
        (json!([TEXT]), json!(TEXT.as_bytes()), "r"),
    ] {
        let pushed = table.send(1, json!({"after": {"a": a, "b": b}, "op": operation}));
        assert!(matches!(pushed, Pushed::Row { is_bad: false, .. }), "{a} {b}");
        assert_eq!(table.writer.take_unchanged(), [], "{a} {b}");
    }
}

#[test]
fn a_rounded_value_brings_its_raw_record_along() {
    let (mut table, exact) = (Table::new(UPSERT), r#"{"a":[9007199254740993]}"#);
    table.register(Format::Json, "{'properties':{'a':{'type':'array','items':{'type':'number'}}}}");
    table.send_bytes(exact);
    table.commit();
    table.send_bytes(json!({"a": TEXT.as_bytes()}).to_string());
    assert_eq!(values(&completed_file(&mut table, Some(0)))[0]["_raw"], exact);
}

#[test]
fn a_rewritten_delete_event_has_no_values() {
    let error = "Debezium has left out the unchanged value of a, and no earlier row of the key has it";
    for (kind, [no, yes]) in [("string", [json!("false"), json!("true")]), ("boolean", [json!(false), json!(true)])] {
        for (is_typed, position) in [(true, 0), (true, 1), (false, 0), (false, 1)] {
            let mut table = Table::new(UPSERT);
            if is_typed {
                let schema = format!("{{'properties':{{'a':{{'type':'string'}},'__deleted':{{'type':'{kind}'}}}}}}");
                table.register(Format::Json, &schema);
            }
            table.send_bytes(json!({"a": "large", "__deleted": no}).to_string());
            table.send_bytes(json!({"a": "", "__deleted": yes}).to_string());
            table.commit();
            table.send_bytes(json!({"a": TEXT, "__deleted": no}).to_string());
            let row = completed(&mut table, Some(position));
            let fields = row["_text"].as_str().map_or(row.clone(), |text| serde_json::from_str(text).unwrap());
            let expected = if position == 0 { [json!("large"), Value::Null] } else { [Value::Null, json!(error)] };
            assert_eq!([fields["a"].clone(), row["_error"].clone()], expected, "{kind} {is_typed}");
        }
    }
}

#[test]
fn a_deleted_row_in_an_envelope_lends_no_value() {
    let mut table = Table::new(UPSERT);
    let event =
        |a: &str, is_deleted: bool| json!({"schema": null, "payload": {"a": a, "__deleted": is_deleted}}).to_string();
    table.send_bytes(event("", true));
    table.commit();
    table.send_bytes(event(TEXT, false));
    assert!(completed(&mut table, Some(0))["_error"].is_string());
}

#[test]
fn a_deleted_row_lends_no_value_if_its_schema_lacks_the_mark() {
    for (is_deleted, header) in [(true, &[][..]), (true, &[0, 0, 0, 0, 1]), (false, &[])] {
        let mut table = Table::new(UPSERT);
        table.register(Format::Json, "{'properties':{'a':{'type':'string'}}}");
        table.send_bytes([header, json!({"a": "", "__deleted": is_deleted}).to_string().as_bytes()].concat());
        table.commit();
        table.send_bytes(json!({"a": TEXT, "__deleted": is_deleted}).to_string());
        assert_eq!(table.writer.marks_deletion(), is_deleted);
        assert_eq!(completed(&mut table, Some(0))["_error"].is_string(), is_deleted, "{header:?}");
    }
}

#[test]
fn a_deleted_row_lends_no_value_if_the_mark_has_changed_its_type() {
    let mut table = Table::new(UPSERT);
    table.register(Format::Avro, &avro("a: 'string'; __deleted: 'string'"));
    table.register(Format::Avro, &avro("a: 'string'; __deleted: 'boolean'"));
    table.send(1, json!({"a": "large", "__deleted": "false"}));
    table.commit();
    table.send(2, json!({"a": "", "__deleted": true}));
    table.commit();
    table.files.remove(0);
    table.send(2, json!({"a": TEXT, "__deleted": false}));
    assert!(completed(&mut table, Some(0))["_error"].is_string());
}

#[test]
fn a_placeholder_with_escapes_is_one() {
    for escaped in [r"X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ\u003d\u003d", r"\u005f_debezium_unavailable_value"] {
        let mut table = Table::new(UPSERT);
        table.send_bytes(r#"{"a":"large"}"#);
        table.commit();
        table.send_bytes(format!(r#"{{"a":"{escaped}"}}"#));
        assert_eq!(completed(&mut table, Some(0))["_text"], r#"{"a":"large"}"#);
    }
}
