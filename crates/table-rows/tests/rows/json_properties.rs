//! JSON without a schema ID, whose properties change their names, types and shapes.

use super::evolution::json_object;
use super::*;

/// Returns the table that replaces `old`, with these versions.
fn rebuilt(old: &mut Table, versions: &[String]) -> Table {
    old.commit();
    let mut table = Table::of(Format::Json, versions);
    table.writer = RowWriter::new(old.writer.mapping().successor(), APPEND);
    table
}

fn splits(table: &Table) -> usize {
    table.writer.mapping().split_columns()
}

#[test]
fn a_name_in_another_case_is_reported_as_a_second_column() {
    let versions = ["userid", "userId"].map(|name| json_object(&[(name, "integer")]));
    let mut table = Table::of(Format::Json, &versions[..1]);
    table.send_bytes(r#"{"userid":1}"#);
    let mut next = rebuilt(&mut table, &versions);
    table.register(Format::Json, &versions[1]);
    for table in [&mut table, &mut next] {
        table.send_bytes(r#"{"userId":2}"#);
        assert_eq!(splits(table), 1, "{}", table.columns());
    }
    for _ in 0..2 {
        table = rebuilt(&mut table, &versions);
        table.send_bytes(r#"{"userId":2}"#);
        assert_eq!(splits(&table), 1, "a rebuild keeps both columns");
    }
    let mut late = Table::of(Format::Json, &versions);
    late.send_bytes(r#"{"userId":2}"#);
    late.send_bytes(r#"{"userid":1}"#);
    assert_eq!(splits(&late), 1);
    let mut twins = Table::of(Format::Json, &[json_object(&[("t", "integer"), ("T", "integer")])]);
    twins.send_bytes("{}");
    assert_eq!(splits(&twins), 0);
}

#[test]
fn a_rebuild_puts_no_quoted_strings_under_the_name_of_plain_ones() {
    let list = |items: &str| format!("{{'type':'array','items':{items}}}");
    let version = |kind: &str| [json_object(&[("city", kind), ("tags", &list(kind))])];
    let (plain, any) = (version("{'type':'string'}"), version("{}"));
    let value = json!({"city": "Bonn", "tags": ["a"]});
    let quoted = json!({"city_json": "\"Bonn\"", "tags_list_json": ["\"a\""]});
    let mut table = Table::of(Format::Json, &plain);
    table.send_bytes(value.to_string());
    for (versions, expected) in [(&any, &quoted), (&any, &quoted), (&plain, &value)] {
        table = rebuilt(&mut table, versions);
        table.send_bytes(value.to_string());
        assert_eq!(table.values(), json!([expected]));
    }
}

#[test]
fn a_rebuild_puts_no_json_text_under_the_name_of_a_date_or_a_union() {
    for old in ["{'type':'string','format':'date'}", "{'type':['string','integer']}"] {
        let (value, mut table) = (r#"{"p":"2026-01-01"}"#, Table::of(Format::Json, &[json_object(&[("p", old)])]));
        table.send_bytes(value);
        let mut next = rebuilt(&mut table, &[json_object(&[("p", "{}")])]);
        next.send_bytes(value);
        assert_eq!(next.columns(), "p_json string");
    }
}

#[test]
fn another_shape_of_the_whole_value_is_reported() {
    let object = json_object(&[("id", "integer")]);
    let union = format!("{{'oneOf':[{object},{{'type':'array','items':{object}}}]}}");
    for other in [union.as_str(), "{'type':'object'}", "{'type':'object','additionalProperties':{'type':'integer'}}"] {
        for [first, second] in [[object.as_str(), other], [other, object.as_str()]] {
            let mut table = Table::of(Format::Json, &[first]);
            table.send_bytes(r#"{"id":1}"#);
            table.register(Format::Json, second);
            table.commit();
            table.send_bytes(r#"{"id":2}"#);
            assert!(splits(&table) > 0, "{first} to {second}");
        }
    }
}

#[test]
fn a_rebuild_reports_a_lost_property_whatever_shape_its_object_had() {
    let (both, one) = (json_object(&[("a", "integer"), ("b", "integer")]), json_object(&[("a", "integer")]));
    let union = |object: &str| format!("{{'oneOf':[{object},{{'type':'string'}}]}}");
    let map = |values: &str| format!("{{'type':'object','additionalProperties':{values}}}");
    let flat = r#"{"u":{"a":1,"b":2}}"#;
    for (old, new, value, expected) in [
        (both.clone(), union(&one), flat, 1),
        (union(&both), one.clone(), flat, 1),
        (map("{'type':'integer'}"), one.clone(), flat, 1),
        ("object".to_owned(), one.clone(), flat, 1),
        ("{'type':['object','string']}".to_owned(), one.clone(), flat, 1),
        (union(&one), one.clone(), flat, 0),
        (map(&one), map(&one), r#"{"u":{"key":{"a":1,"b":2}}}"#, 0),
    ] {
        let mut table = Table::of(Format::Json, &[json_object(&[("u", &old)])]);
        table.send_bytes(value);
        let mut next = rebuilt(&mut table, &[json_object(&[("u", &new)])]);
        next.send_bytes(value);
        assert_eq!(splits(&next), expected, "{old} to {new}");
    }
}

#[test]
fn a_property_does_not_share_the_column_of_values_without_a_schema() {
    let mut table = Table::new(APPEND);
    table.send_bytes("one");
    table.register(Format::Json, &json_object(&[("_text", "string")]));
    for value in [r#"{"_text":"two"}"#, r#"{"_text":"three"}"#] {
        table.commit();
        table.send_bytes(value);
    }
    assert_eq!(table.values(), json!([{"_text": "one"}, {"_text_2": "two"}, {"_text_2": "three"}]));
    assert_eq!(splits(&table), 1);
}

#[test]
fn dropped_properties_give_way_at_the_limit_of_columns() {
    let version = |first: usize| {
        let names = Vec::from_iter((first..first + 990).map(|number| format!("p{number}")));
        json_object(&Vec::from_iter(names.iter().map(|name| (name.as_str(), "integer"))))
    };
    let mut table = Table::of(Format::Json, &[version(0)]);
    table.send_bytes(r#"{"p0":1}"#);
    let mut next = rebuilt(&mut table, &[version(0), version(150)]);
    next.send_bytes(r#"{"p500":2}"#);
    assert_eq!((next.values(), splits(&next)), (json!([{"p500": 2}]), 0));
    next.send_bytes(r#"{"p0":1,"p500":3}"#);
    assert_eq!(splits(&next), 1);
    let mut fresh = Table::of(Format::Json, &[version(0), version(150)]);
    fresh.send_bytes(Value::from_iter((0..20).chain([500]).map(|number| (format!("p{number}"), 1))).to_string());
    assert_eq!(splits(&fresh), 20);
}

#[test]
fn a_rebuild_reports_a_property_that_the_column_of_the_whole_value_had() {
    let [one, with_value] = [&[("a", "integer")][..], &[("a", "integer"), ("value", "{}")]].map(json_object);
    for (old, new, expected) in
        [("{'type':'object'}", &one, 1), ("{'type':'object'}", &with_value, 1), (&with_value, &one, 0)]
    {
        let (value, mut table) = (r#"{"a":1,"b":2}"#, Table::of(Format::Json, &[old]));
        table.send_bytes(value);
        let mut next = rebuilt(&mut table, std::slice::from_ref(new));
        next.send_bytes(value);
        assert_eq!(splits(&next), expected, "{old}");
    }
}

#[test]
fn other_undeclared_names_of_a_row_hide_no_property() {
    let items = format!("{{'type':'array','items':{}}}", json_object(&[("n", "integer")]));
    let versions = [json_object(&[("items", &items), ("amount", "integer")]), json_object(&[("items", &items)])];
    let names = |count: usize| Vec::from_iter((0..count).map(|number| json!({format!("note{number}"): 1})));
    for (items, is_filled) in [(vec![json!({"note": 1}); 5000], true), (names(100), true), (names(5000), false)] {
        let mut table = Table::of(Format::Json, &versions);
        table.send_bytes(format!(r#"{{"items":{},"amount":5}}"#, json!(items)));
        assert_eq!((table.columns().contains("amount"), splits(&table)), (is_filled, usize::from(!is_filled)));
    }
}

#[test]
fn an_alias_of_an_undeclared_property_is_reported() {
    let mut table = Table::of(Format::Json, &[json_object(&[("id", "integer")])]);
    table.send_bytes(r#"{"id":1,"amount":5}"#);
    table.register(Format::Avro, &avro("total: 'long','aliases':['amount']"));
    table.send(2, json!({"total": 6}));
    assert_eq!(splits(&table), 1);
}

#[test]
fn a_property_that_has_got_another_unit_scale_or_encoding_is_reported() {
    let time = |name: &str| format!("{{'type':'integer','title':'io.debezium.time.{name}','connect.type':'int64'}}");
    let decimal = |scale: u8| {
        format!(
            "{{'type':'number','title':'org.apache.kafka.connect.data.Decimal','connect.type':'bytes','connect.parameters':{{'scale':'{scale}'}}}}"
        )
    };
    let (text, bytes) = ("{'type':'string'}".to_owned(), "{'type':'string','connect.type':'bytes'}".to_owned());
    for (kinds, value, mixed) in [
        ([time("Timestamp"), time("MicroTimestamp")], "1700000000000", 1),
        ([decimal(2), decimal(4)], "\"BNI=\"", 1),
        ([text, bytes], "\"BNI=\"", 1),
        (["{'type':'integer'}".to_owned(), time("Timestamp")], "1700000000000", 0),
        ([decimal(2), decimal(2)], "\"BNI=\"", 0),
    ] {
        let mut table = Table::of(
            Format::Json,
            &kinds.clone().map(|kind| format!("{{'type':'object','properties':{{'p':{kind}}}}}")),
        );
        table.send_bytes(format!("{{\"p\":{value}}}"));
        assert_eq!((table.errors(), table.writer.mapping().mixed_columns()), (vec![String::new()], mixed), "{kinds:?}");
    }
}

#[test]
fn a_rebuild_keeps_the_report_of_a_name_that_a_dotted_one_has_taken() {
    let versions = [json_object(&[("a.b", "integer")]), json_object(&[("a.b", "integer"), ("a_b", "integer")])];
    let mut table = Table::of(Format::Json, &versions);
    table.send(1, json!({"a.b": 1}));
    table.send(2, json!({"a.b": 2, "a_b": 20}));
    let mut next = rebuilt(&mut table, &versions);
    next.send(2, json!({"a.b": 2, "a_b": 20}));
    assert_eq!((splits(&table), splits(&next)), (1, 1));
}
