use chronik_schema::Format::{Avro, Json, Protobuf};
use chronik_schema::{Framed, Guid, Schema, SchemaId};

use crate::{decode, encode, parse, quotes};

fn avro(fields: &str) -> Schema {
    parse(Avro, &quotes(&format!("{{'type':'record','name':'R','fields':[{fields}]}}")))
}

#[track_caller]
fn round_trip(schema: &Schema, json: &str, payload: &[u8]) {
    assert_eq!(encode(schema, &quotes(json)).as_deref(), Ok(payload));
    assert_eq!(decode(schema, payload), Ok(quotes(json)));
}

#[test]
fn the_id_is_read_from_the_prefix_or_the_header() {
    let id = |data: &[u8], header: Option<&[u8]>| Framed::read(data, header).map(|framed| framed.id);
    let guid: Guid = "00010203-0405-0607-0809-0a0b0c0d0e0f".parse().unwrap();
    let header = [&[1], &guid.0[..]].concat();
    assert_eq!(id(&[0, 0, 0, 1, 2, 9], None), Some(SchemaId::Id(258)));
    assert_eq!(id(&[0, 0, 0, 1, 2], Some(&header)), Some(SchemaId::Guid(guid)));
    assert_eq!(guid.to_string(), "00010203-0405-0607-0809-0a0b0c0d0e0f");
    for data in [&b""[..], &[0, 0, 0, 1], b"{\"a\": 1}", &header[..16]] {
        assert_eq!(id(data, None), None);
    }
}

#[test]
fn with_a_header_the_value_is_the_payload_alone() {
    let schema = parse(Protobuf, "syntax = 'proto3'; message A {} message B { int32 n = 1; }");
    let (header, mut json) = ([&[1][..], &[7; 16], &[2, 2]].concat(), String::new());
    schema.decode(&Framed::read(&[8, 5], Some(&header)).unwrap(), &mut json).unwrap();
    assert_eq!(json, quotes("{'n':5}"));
}

#[test]
fn an_avro_record_has_bare_unions_and_readable_logical_types() {
    let schema = avro(
        "{'name':'note','type':['null','string']},{'name':'list','type':{'type':'array','items':'long'}},
         {'name':'price','type':{'type':'fixed','name':'D','size':2,'logicalType':'decimal','precision':4,'scale':2}},
         {'name':'time','type':{'type':'long','logicalType':'timestamp-millis'}}",
    );
    let json = "{'note':'hi','list':[-1,64],'price':-0.05,'time':'1970-01-01T00:00:00.001Z'}";
    let payload = [2, 4, b'h', b'i', 4, 1, 0x80, 1, 0, 0xff, 0xfb, 2];
    round_trip(&schema, json, &payload);
    assert_eq!(
        encode(&schema, &quotes("{'time':1,'price':'-5e-2','list':[-1,64],'note':{'string':'hi'}}")).unwrap(),
        payload
    );
    let in_sized_blocks = [2, 4, b'h', b'i', 1, 2, 1, 1, 4, 0x80, 1, 0, 0xff, 0xfb, 2];
    assert_eq!(decode(&schema, &in_sized_blocks), Ok(quotes(json)));
    round_trip(&parse(Avro, "\"bytes\""), "'a\u{ff}'", &[b'a', 0xff]);
}

#[test]
fn a_missing_avro_field_gets_its_default() {
    let schema = avro("{'name':'d','type':{'type':'bytes','logicalType':'decimal','precision':4},'default':'1'}");
    assert_eq!(decode(&schema, &encode(&schema, "{}").unwrap()), Ok(quotes("{'d':49}")));
}

#[test]
fn json_that_does_not_fit_is_refused_with_its_path() {
    let schema = avro(
        "{'name':'next','type':['null','R'],'default':null},{'name':'n','type':'int'},
         {'name':'d','type':{'type':'bytes','logicalType':'decimal','precision':3,'scale':1},'default':''}",
    );
    for (json, expected) in [
        ("{'n':1,'next':{'n':2147483648}}", "/next/n: expected int, found 2147483648"),
        ("{'n':1,'next':true}", "/next: expected null or R, found true"),
        ("{}", "/n: the field is missing, and has no default"),
        ("{'n':1,'m':1}", "/m: the schema has no such field"),
        ("{'n':1,'d':0.25}", "/d: expected a decimal of at most 3 digits, 1 of them after the point, found 0.25"),
        ("{'n':", "line 1, column 6: expected a JSON value, found the end of the text"),
    ] {
        assert_eq!(encode(&schema, &quotes(json)).unwrap_err(), expected);
    }
    assert_eq!(decode(&schema, &[4]).unwrap_err(), "/next: the union has no index 2");
    assert_eq!(decode(&schema, &[0, 2, 8, 1]).unwrap_err(), "/d: the record ends in the middle of a value");
    assert_eq!(decode(&schema, &[0, 2, 0, 9]).unwrap_err(), "1 bytes follow the end of the record");
}

const SHOP: &str = "syntax = 'proto3'; package shop; import 'google/protobuf/timestamp.proto';
    message Order {
      sint32 item_count = 1; repeated uint64 ids = 2; map<int32, Line> lines = 3; google.protobuf.Timestamp time = 4;
      oneof payer { string person = 5; Line company = 6; }
      message Line { bool a = 1; bool b = 2; }
    }";

#[test]
fn a_protobuf_record_shows_defaults_and_well_known_types() {
    let schema = parse(Protobuf, SHOP);
    round_trip(&schema, "{'item_count':0,'ids':[],'lines':{}}", &[0]);
    let json =
        "{'item_count':-1,'ids':[1,300],'lines':{'7':{'a':true,'b':false}},'time':'1970-01-01T00:00:02Z','person':''}";
    round_trip(&schema, json, &[0, 8, 1, 18, 3, 1, 0xac, 2, 26, 6, 8, 7, 18, 2, 8, 1, 34, 2, 8, 2, 42, 0]);
    assert_eq!(encode(&schema, &quotes("{'itemCount':'-1','time':null}")).unwrap(), [0, 8, 1]);
    assert_eq!(
        encode(&schema, &quotes("{'person':'','company':{}}")).unwrap_err(),
        "/company: another field of the same oneof is set"
    );
    assert_eq!(encode(&schema, &quotes("{'ids':[1,-1]}")).unwrap_err(), "/ids/1: expected uint64, found -1");
}

#[test]
fn repeated_parts_of_a_protobuf_record_are_merged() {
    let parts: [&[u8]; 9] =
        [&[0, 16, 1], &[50, 2, 8, 1], &[42, 0], &[8, 2], &[50, 2, 16, 1], &[18, 1, 2], &[120, 9], &[8, 4], &[50, 0]];
    let expected = "{'item_count':2,'ids':[1,2],'lines':{},'company':{'a':false,'b':true}}";
    assert_eq!(decode(&parse(Protobuf, SHOP), &parts.concat()), Ok(quotes(expected)));
}

#[test]
fn message_indexes_choose_a_nested_message() {
    let schema = parse(Protobuf, SHOP);
    let record = schema.encode(SchemaId::Id(1), &quotes("{'b':true}"), Some("Order.Line")).unwrap();
    assert_eq!(record, [0, 0, 0, 0, 1, 4, 0, 0, 16, 1]);
    for counted_with_and_without_the_map in [[4, 0, 2, 16, 1], [4, 0, 0, 16, 1]] {
        assert_eq!(decode(&schema, &counted_with_and_without_the_map), Ok(quotes("{'a':false,'b':true}")));
    }
    assert_eq!(decode(&schema, &[2, 2]).unwrap_err(), "the schema has no message at index 1");
    assert_eq!(
        schema.encode(SchemaId::Id(1), "{}", Some("Line")).unwrap_err().cause,
        "the schema declares no message Line"
    );
}

#[test]
fn a_json_record_is_checked_when_it_is_written() {
    let schema = parse(
        Json,
        &quotes("{'properties':{'a':{'type':'array','items':{'pattern':'^x','maxLength':3}}},'required':['a']}"),
    );
    round_trip(&schema, "{'a':['x y']}", br#"{"a":["x y"]}"#);
    assert_eq!(decode(&schema, b"{ \"a \\\\\" :\n[\"\\\" \"] }").unwrap(), r#"{"a \\":["\" "]}"#);
    assert!(decode(&schema, b"{").unwrap_err().starts_with("the record is not JSON"));
    assert_eq!(encode(&schema, "{}").unwrap_err(), "/a: the required property is missing");
    assert_eq!(encode(&schema, &quotes("{'a':['x','y']}")).unwrap_err(), "/a/1: \"y\" does not match ^x");
    assert_eq!(encode(&schema, &quotes("{'a':['xxxx']}")).unwrap_err(), "/a/0: maxLength is 3, found 4");
}

#[test]
fn a_list_is_packed_as_its_option_says() {
    let fields = "repeated int32 a = 1 [packed = false]; repeated int32 b = 2 [deprecated = true];";
    round_trip(
        &parse(Protobuf, &format!("syntax = 'proto3'; message M {{ {fields} }}")),
        "{'a':[1],'b':[2]}",
        &[0, 8, 1, 18, 1, 2],
    );
    round_trip(&parse(Protobuf, "message M { repeated int32 a = 1 [packed = true]; }"), "{'a':[1]}", &[0, 10, 1, 1]);
}
