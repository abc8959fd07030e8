//! Change events, in Avro and in Connect's JSON with and without its schema.

use chronik_schema::Format;
use chronik_table_rows::{Options, Pushed, Record};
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
        json!({"price": 1.5, "at": "infinity"}),
    ] {
        table.send_bytes(format!(r#"{{"schema":{schema},"payload":{payload}}}"#));
    }
    assert_eq!(table.columns(), "price decimal(38,2), any string, day date, at timestamptz");
    assert_eq!(
        table.values(),
        json!([{"price": "-0.01", "any": "0.097", "day": 3}, {"price": "1.50", "at": i64::MAX}])
    );
}
