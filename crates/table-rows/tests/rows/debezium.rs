//! Change events, in Avro and in Connect's JSON with and without its schema.

use chronik_schema::Format;
use chronik_table_rows::{Options, Pushed, Record, RowWriter};
use serde_json::json;

use crate::{APPEND, Table, avro};

const UNWRAP: Options = Options { is_upsert: true, unwraps_debezium: true, ..APPEND };

#[test]
fn the_row_is_the_state_after_the_change() {
    let mut table = Table::new(UNWRAP);
    let row = avro("id: ['null','int']; tags: ['null',{'type':'array','items':'int'}]").replace("'R'", "'Value'");
    table.register(Format::Avro, &avro(&format!("before: ['null',{row}]; after: ['null','Value']; op: 'string'")));
    let (old, new) = (json!({"id": 1, "tags": [1]}), json!({"id": 1, "tags": [2]}));
    table.send(1, json!({"before": old, "after": new, "op": "u"}));
    assert_eq!(table.send(1, json!({"before": new, "after": null, "op": "d"})), Pushed::Deleted);
    assert_eq!(table.push(Record { key: Some(b"key"), ..Record::default() }), Pushed::Deleted);
    table.send(1, json!({"before": null, "after": {"id": null, "tags": null}, "op": "c"}));
    assert_eq!(table.values(), json!([new, {}]));
}

#[test]
fn only_a_deletion_deletes() {
    let mut table = Table::new(UNWRAP);
    for value in
        [r#"{"after":{"id":1},"op":"c","ts_ms":1}"#, r#"{"id":1}"#, r#"{"after":null,"op":"u"}"#, r#"{"op":"t"}"#]
    {
        table.send_bytes(value);
    }
    table.push(Record::default());
    assert_eq!(table.values()[0], json!({"_text": r#"{"id":1}"#}));
    let errors = table.errors();
    for (index, reason) in (1..).zip(["no change event", "no change event", "truncated", "no key"]) {
        assert!(errors[index].contains(reason), "{errors:?}");
    }
}

#[test]
fn connect_json_is_typed_by_the_schema_in_it() {
    let schema = json!({"type": "struct", "fields": [
        {"field": "price", "type": "bytes", "name": "org.apache.kafka.connect.data.Decimal", "parameters": {"scale": "2"}},
        {"field": "any", "type": "struct", "name": "io.debezium.data.VariableScaleDecimal",
         "fields": [{"field": "scale", "type": "int32"}, {"field": "value", "type": "bytes"}]},
        {"field": "day", "type": "int32", "name": "io.debezium.time.Date"},
        {"field": "at", "type": "string", "name": "io.debezium.time.ZonedTimestamp"},
    ]});
    let mut table = Table::new(APPEND);
    for payload in [
        json!({"price": "/w==", "any": {"scale": 3, "value": "YQ=="}, "day": 3}),
        json!({"price": 1.5, "at": "1970-01-01T00:00:01Z"}),
    ] {
        table.send_bytes(format!(r#"{{"schema":{schema},"payload":{payload}}}"#));
    }
    assert_eq!(table.columns(), "price decimal(38,2), any string, day date, at timestamptz");
    assert_eq!(
        table.values(),
        json!([{"price": "-0.01", "any": "0.097", "day": 3}, {"price": "1.50", "at": 1_000_000}])
    );
}

#[test]
fn an_infinity_is_the_last_or_first_day_and_is_kept_whole() {
    let (last, first) = (253_402_214_400_000_000_i64, -62_135_510_400_000_000_i64);
    let mut cases = vec![
        ("string", "ZonedTimestamp", json!("infinity"), last),
        ("string", "ZonedTimestamp", json!("-infinity"), first),
        ("int64", "Timestamp", json!(9_223_372_036_825_200_i64), last),
        ("int64", "Timestamp", json!(-9_223_372_036_832_400_i64), first),
        ("int32", "Date", json!(2_146_033_979), 2_932_896),
        ("int32", "Date", json!(-2_147_472_692), 2_932_896),
        ("int32", "Date", json!(-622_191_234), 2_932_896),
        ("int32", "Date", json!(-2_147_472_691), -719_161),
        ("int32", "Date", json!(-625_821_272), -719_161),
    ];
    for name in ["Timestamp", "MicroTimestamp", "NanoTimestamp"] {
        cases.extend([9_223_372_036_825_200_000, i64::MAX].map(|sent| ("int64", name, json!(sent), last)));
        cases.extend([-9_223_372_036_832_400_000, i64::MIN].map(|sent| ("int64", name, json!(sent), first)));
    }
    for (kind, name, sent, stored) in cases {
        let field = json!({"field": "a", "type": kind, "name": format!("io.debezium.time.{name}")});
        let schema = json!({"type": "struct", "fields": [field]});
        let value = format!(r#"{{"schema":{schema},"payload":{{"a":{sent}}}}}"#);
        let mut table = Table::new(APPEND);
        table.send_bytes(&value);
        assert_eq!(table.values(), json!([{"a": stored, "_raw": value}]), "{name} {sent}");
    }
}

#[test]
fn connect_json_has_any_order_and_its_null_is_a_tombstone() {
    let schema = r#"{"type":"struct","optional":true,"fields":[{"field":"id","type":"int32"}]}"#;
    let mut table = Table::new(Options { is_upsert: true, ..APPEND });
    for id in [1, 2] {
        table.send_bytes(format!(r#"{{"payload": {{"id":{id}}}, "schema": {schema}}}"#));
    }
    for schema in [schema, "null", r#"{"type":"string","optional":true}"#] {
        assert_eq!(table.send_bytes(format!(r#"{{"schema":{schema},"payload":null}}"#)), Pushed::Deleted);
        assert_eq!(table.send_bytes(format!(r#"{{"payload":null,"schema":{schema}}}"#)), Pushed::Deleted);
    }
    assert_eq!(table.values(), json!([{"id": 1}, {"id": 2}]));
    for schema in [r#"{"type":"string"}"#, r#"{"type":"string","optional":true,"default":"a"}"#] {
        let pushed = table.send_bytes(format!(r#"{{"schema":{schema},"payload":null}}"#));
        assert!(matches!(pushed, Pushed::Row { is_bad: true, .. }), "{schema}");
    }
    table.send_bytes(r#"{"payload":1,"schema":"v2"}"#);
    assert!(table.columns().contains("_text"), "other JSON stays text");
}

#[test]
fn only_the_parts_that_a_table_keeps_have_to_fit() {
    let row = r#""type":"struct","optional":true,"fields":[{"field":"x","type":"int32"}]"#;
    let fields = format!(r#"[{{"field":"before",{row}}},{{"field":"after",{row}}},{{"field":"op","type":"string"}}]"#);
    let event = |payload: &str| format!(r#"{{"schema":{{"type":"struct","fields":{fields}}},"payload":{payload}}}"#);
    let mut table = Table::new(UNWRAP);
    let pushed = table.send_bytes(event(r#"{"after":{"x":"\ud83d"},"op":"c"}"#));
    assert!(matches!(pushed, Pushed::Row { is_bad: true, .. }) && table.columns().starts_with('x'));
    let pushed = table.send_bytes(event(r#"{"before":{"x":1.5},"after":{"x":2},"op":"u"}"#));
    assert!(matches!(pushed, Pushed::Row { is_bad: false, .. }));
    assert_eq!(table.send_bytes(event(r#"{"before":{"x":1.5},"op":"d"}"#)), Pushed::Deleted);
}

#[test]
fn a_change_event_may_have_a_null_schema() {
    let mut table = Table::new(UNWRAP);
    table.send_bytes(r#"{"schema":null,"payload":{"after":{"x":1},"op":"c"}}"#);
    assert_eq!(table.send_bytes(r#"{"payload":{"after":null,"op":"d"},"schema":null}"#), Pushed::Deleted);
    assert_eq!(table.values(), json!([{"_text": r#"{"x":1}"#}]));
}

#[test]
fn a_lost_or_gained_schema_and_a_renamed_column_are_counted_as_splits() {
    let event = |names: &[&str]| {
        let fields =
            Vec::from_iter(names.iter().map(|name| json!({"field": name, "type": "string", "optional": true})));
        let envelope =
            json!([{"field": "after", "type": "struct", "fields": fields}, {"field": "op", "type": "string"}]);
        let schema = if names.is_empty() { json!(null) } else { json!({"type": "struct", "fields": envelope}) };
        format!(r#"{{"schema":{schema},"payload":{{"after":{{"id":"1"}},"op":"c"}}}}"#)
    };
    let (none, id, mail, email) = (&[][..], &["id"][..], &["id", "mail"][..], &["id", "email"][..]);
    for (versions, splits) in [([id, none], 1), ([none, id], 1), ([mail, email], 1), ([id, mail], 0), ([mail, id], 0)] {
        let mut table = Table::new(Options { is_upsert: true, unwraps_debezium: true, ..APPEND });
        for names in versions {
            table.send_bytes(event(names));
            table.commit();
        }
        assert_eq!(table.writer.mapping().split_columns(), splits, "{versions:?}");
    }
}

#[test]
fn connect_json_keeps_its_own_schema_once_the_topic_has_a_subject() {
    let mut table = Table::of(Format::Json, &["{'type':'object','properties':{'id':{'type':'integer'}}}"]);
    for payload in ["null", r#"{"id":1}"#] {
        table.send_bytes(format!(
            r#"{{"schema":{{"type":"struct","fields":[{{"field":"id","type":"int64"}}]}},"payload":{payload}}}"#
        ));
    }
    table.send_bytes(r#"{"id":2}"#);
    let rows = table.values();
    assert!(rows[0]["_error"].is_string(), "{rows}");
    assert_eq!([&rows[1], &rows[2]], [&json!({"id": 1}), &json!({"id": 2})]);
}

#[test]
fn an_own_property_named_payload_does_not_describe_the_envelope() {
    let mut table = Table::of(Format::Json, &["{'properties':{'id':{'type':'integer'},'payload':{'type':'string'}}}"]);
    table.send_bytes(r#"{"schema":null,"payload":{"id":1,"payload":"a"}}"#);
    table.send_bytes(r#"{"id":2,"payload":"b"}"#);
    assert_eq!(table.values(), json!([{"id": 1, "payload": "a"}, {"id": 2, "payload": "b"}]));
}

#[test]
fn only_the_latest_version_describes_the_envelope() {
    let inner = "{'properties':{'id':{'type':'integer'}}}";
    let mut table = Table::of(Format::Json, &[format!("{{'properties':{{'schema':{{}},'payload':{inner}}}}}")]);
    table.registry.is_one_subject = true;
    table.send_bytes(r#"{"schema":null,"payload":{"id":1}}"#);
    table.commit();
    table.register(Format::Json, inner);
    table.writer = RowWriter::new(table.writer.mapping().clone(), table.options);
    table.send_bytes(r#"{"schema":null,"payload":{"id":2}}"#);
    let rows = table.values();
    assert_eq!([&rows[0]["payload"]["id"], &rows[1]["id"]], [1, 2], "{rows}");
}
