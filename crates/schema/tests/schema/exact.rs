//! A record that is decoded and encoded again is the same record.

use chronik_schema::Format::{Avro, Protobuf};
use chronik_schema::{Framed, Schema};

use crate::{decode, encode, parse, quotes};

/// Returns the JSON, with single quotes.
#[track_caller]
fn survives(schema: &Schema, payload: &[u8]) -> String {
    let (record, mut json) = ([&[0, 0, 0, 0, 7], payload].concat(), String::new());
    schema.decode_exactly(&Framed::read(&record, None).unwrap(), &mut json).unwrap();
    assert_eq!(encode(schema, &json).unwrap(), payload, "{json}");
    json.replace('"', "'")
}

fn record(name: &str, field: &str) -> String {
    format!("{{'type':'record','name':'{name}','fields':[{{'name':'{field}','type':'int'}}]}}")
}

#[test]
fn each_branch_of_an_avro_union_survives_beside_each_other() {
    let records = [record("On", "n"), record("Off", "n"), record("Odd", "int")];
    let branches: [(&str, &[u8]); 14] = [
        ("'null'", &[]),
        ("'int'", &[2]),
        ("'long'", &[2]),
        ("'float'", &1f32.to_le_bytes()),
        ("'double'", &f64::INFINITY.to_le_bytes()),
        ("'string'", b"\x02A"),
        ("'bytes'", b"\x02A"),
        ("{'type':'enum','name':'E','symbols':['A']}", &[0]),
        ("{'type':'fixed','name':'F','size':1}", b"A"),
        ("{'type':'fixed','name':'D','size':1,'logicalType':'decimal','precision':2}", &[1]),
        ("{'type':'map','values':['int','string']}", b"\x02\x06int\x00\x02\x00"),
        (&records[0], &[2]),
        (&records[1], &[2]),
        (&records[2], &[2]),
    ];
    for (first, first_bytes) in branches {
        for (second, second_bytes) in branches.into_iter().filter(|(second, _)| *second != first) {
            let schema = parse(Avro, &quotes(&format!("[{first},{second}]")));
            survives(&schema, &[&[0], first_bytes].concat());
            survives(&schema, &[&[2], second_bytes].concat());
        }
    }
}

#[test]
fn a_branch_is_named_only_where_an_earlier_one_fits() {
    let schema = parse(
        Avro,
        &quotes(&format!("[{},{},{},'int','long']", record("On", "n"), record("Off", "n"), record("Other", "m"))),
    );
    let shown = [0, 2, 4, 6, 8].map(|branch| survives(&schema, &[branch, 2]));
    assert_eq!(shown, ["{'n':1}", "{'@type':'Off','n':1}", "{'m':1}", "1", "{'long':1}"]);
    assert_eq!(decode(&schema, &[8, 2]).unwrap(), "1");
    assert!(encode(&schema, &quotes("{'@type':'Other','n':1}")).is_err());
}

#[test]
fn a_protobuf_record_keeps_its_message_and_its_unknown_fields() {
    let schema = parse(
        Protobuf,
        "syntax = 'proto3'; package p; message On { int32 n = 1; } message Off { int32 n = 1; } message Ping {}",
    );
    assert_eq!(survives(&schema, &[2, 2, 8, 1]), "{'@type':'p.Off','n':1}");
    assert_eq!(survives(&schema, &[2, 4]), "{'@type':'p.Ping'}");
    assert_eq!(survives(&schema, &[0, 8, 1, 16, 2]), "{'n':1,'@unknown':'EAI='}");
    for wrong in ["{'@unknown':'CAE='}", "{'@unknown':'EA=='}", "{'@type':'Absent'}"] {
        assert!(encode(&schema, &quotes(wrong)).is_err(), "{wrong}");
    }
}

#[test]
fn an_entry_with_a_list_as_its_value_is_no_map() {
    let entry = "message E { option map_entry = true; int32 key = 1; repeated int32 value = 2; }";
    let schema = parse(Protobuf, &format!("syntax = 'proto3'; message M {{ repeated E e = 1; {entry} }}"));
    assert_eq!(survives(&schema, &[0, 10, 3, 18, 1, 5]), "{'e':[{'key':0,'value':[5]}]}");
}
