//! Schemas that come from another registry or from an earlier level, and requests that Confluent's clients rely on.

use chronik_schema::{Format, Framed, MessageIndexes, Schema, Validation};
use chronik_schema_registry::Subject;
use serde_json::{Value, json};

use crate::{Node, avro, with};

const MAP: &str = "map<int32, int32> tags = 1;";
const ENTRY: &str =
    "repeated .M.TagsEntry tags = 1; message TagsEntry { option map_entry = true; int32 key = 1; int32 value = 2; }";

fn protobuf(declarations: &str) -> Value {
    json!({ "schemaType": "PROTOBUF", "schema": format!("syntax = 'proto3'; {declarations}") })
}

fn events(map: &str) -> Value {
    protobuf(&format!("message M {{ {map} message A {{ int32 a = 1; }} message B {{ int32 b = 1; }} }}"))
}

/// Returns the request with the descriptor that `protoc` makes.
fn described(body: &Value) -> Value {
    let schema = Schema::parse(Format::Protobuf, body["schema"].as_str().unwrap(), &[], Validation::Strict).unwrap();
    with(body.clone(), json!({ "schema": schema.with_message_indexes(MessageIndexes::Descriptor).serialized() }))
}

/// Returns a node whose subject `s` has these versions, with ids from 1.
fn imported(versions: &[Value]) -> Node {
    let mut node = Node::new();
    node.ok("PUT /mode", json!({ "mode": "IMPORT" }));
    for (id, body) in (1..).zip(versions) {
        node.register("s", with(body.clone(), json!({ "id": id })));
        assert_eq!(node.get(&format!("/schemas/ids/{id}"))["schema"], body["schema"]);
    }
    node.ok("PUT /mode", json!({ "mode": null }));
    node
}

/// Returns the message that the indexes [0, 1] name: for the node, and for a client that counts blocks in the served text.
fn second_nested(node: &mut Node, id: i64) -> [String; 2] {
    let (record, mut json) = ([0, 0, 0, 0, id as u8, 4, 0, 2], String::new());
    let framed = Framed::read(&record, None).unwrap();
    node.registry
        .schema(framed.id, &Subject::parse("s").unwrap(), &|_| true)
        .unwrap()
        .decode(&framed, &mut json)
        .unwrap();
    let served = node.get(&format!("/schemas/ids/{id}"));
    [json[2..3].to_uppercase(), served["schema"].as_str().unwrap().split("message ").nth(3).unwrap()[..1].to_owned()]
}

#[test]
fn each_producer_gets_a_version_in_which_its_indexes_hold() {
    let producers = [
        (events(MAP), false, "B"),
        (events(MAP), true, "B"),
        (events(ENTRY), false, "A"),
        (events(ENTRY), true, "B"),
        (described(&events(MAP)), false, "A"),
        (described(&events(MAP)), true, "A"),
    ];
    for first in &producers {
        for second in &producers {
            let mut node = Node::new();
            for (body, normalize, meant) in [first, second] {
                let id =
                    node.ok(&format!("POST /subjects/s/versions?normalize={normalize}"), body.clone())["id"].clone();
                assert_eq!(second_nested(&mut node, id.as_i64().unwrap()), [*meant; 2], "{first:?} {second:?}");
                assert_eq!(node.ok(&format!("POST /subjects/s?normalize={normalize}"), body.clone())["id"], id);
            }
        }
    }
}

#[test]
fn an_import_keeps_the_text_and_the_indexes() {
    let mut node = imported(&[events(ENTRY), events(MAP)]);
    assert_eq!([second_nested(&mut node, 1), second_nested(&mut node, 2)], [["A", "A"], ["B", "B"]]);
    assert_eq!(node.register("s", described(&events(MAP))), (1, 1));
    let served = node.get("/schemas/ids/2?format=serialized")["schema"].clone();
    assert_eq!(node.register("s", json!({ "schemaType": "PROTOBUF", "schema": served })), (2, 2));
    assert_eq!(node.register("other", events(MAP)), (2, 1));
}

#[test]
fn a_version_of_level_9_keeps_its_id_and_its_meaning() {
    let mut node = Node { is_below_level_10: true, ..Node::new() };
    node.register("s", events(ENTRY));
    assert_eq!(node.refused("POST /subjects/t/versions", protobuf("message M { bool a = 1; bool _a = 2; }")), 42205);
    node.ok("PUT /mode/t", json!({ "mode": "IMPORT" }));
    for map in [MAP, ENTRY] {
        assert_eq!(node.refused("POST /subjects/t/versions", with(events(map), json!({ "id": 9 }))), 42205);
    }
    node.is_below_level_10 = false;
    for body in [events(MAP), events(ENTRY), described(&events(MAP))] {
        assert_eq!(node.register("s", body), (1, 1));
    }
    assert_eq!(second_nested(&mut node, 1)[0], "A");
    assert_eq!(second_nested(&mut imported(&[node.get("/schemas/ids/1")]), 1)[0], "A");
}

#[test]
fn a_schema_that_level_9_would_misread_or_refuse_is_named() {
    for needy in [events(MAP), protobuf("option (confluent.file_meta).tags = ['a'];")] {
        assert_eq!(imported(&[avro(0), events(ENTRY), needy]).registry.id_that_needs_level_10(), Some(3));
    }
    assert_eq!(imported(&[events("")]).registry.id_that_needs_level_10(), None);
}

#[test]
fn a_file_finds_the_print_of_another_registry() {
    let json_schema = |text: &str| json!({ "schemaType": "JSON", "schema": text });
    let custom =
        "import 'google/protobuf/descriptor.proto'; extend google.protobuf.FieldOptions { double rate = 7000; }";
    let rated = |options: &str| protobuf(&format!("{custom} message M {{ bool b = 1 {options}; }}"));
    for (file, normalize, stored) in [
        (protobuf("message M { M b = 2; M a = 1; }"), true, protobuf("message M { .M a = 1; .M b = 2; }")),
        (
            protobuf(&format!("message M {{ message A {{}} {MAP} }}")),
            false,
            protobuf(&format!("message M {{ {MAP} message A {{}} }}")),
        ),
        (protobuf("enum E { Z = 0; N = -1; }"), true, protobuf("enum E { N = -1; Z = 0; }")),
        (protobuf("option (x) = { b: 1.50 a: 'c' };"), true, protobuf("option (x) = { a: \"c\", b: 1.5 };")),
        (rated("[(rate) = 0.12345]"), true, rated("[(rate) = 0.123]")),
        (described(&rated("[(rate) = 1]")), false, rated("")),
        (described(&events(MAP)), true, events(MAP)),
        (json_schema(r#"{"minimum":2.5e-07}"#), false, json_schema(r#"{"minimum":2.5E-7}"#)),
        (json_schema(r#"{"type":"number","maximum":1e-3}"#), true, json_schema(r#"{"maximum":0.001,"type":"number"}"#)),
        (
            json!({ "schema": r#"{"type":"map","values":"int"}"# }),
            false,
            json!({ "schema": r#"{"values": {"type": "int"}, "type": "map"}"# }),
        ),
    ] {
        assert_eq!(imported(&[stored]).ok(&format!("POST /subjects/s?normalize={normalize}"), file)["id"], 1);
    }
    for other in ["", "[(rate) = 0.1234]", "[(rate) = 0.123, deprecated = true]"] {
        assert_eq!(imported(&[rated("[(rate) = 0.123]")]).refused("POST /subjects/s", rated(other)), 40403);
    }
    let mut node = imported(&[protobuf("message M { M m = 1; }"), protobuf("message M { .M m = 1; }")]);
    assert_eq!(node.register("s", protobuf("message M {\n M m = 1; // Why.\n}")), (1, 1));
}

#[test]
fn a_forced_import_serves_a_text_that_cannot_be_parsed() {
    let (mut node, body) = (Node::new(), protobuf("message M { Unknown u = 1; }"));
    node.ok("PUT /mode/s", json!({ "mode": "IMPORT" }));
    assert_eq!(node.refused("POST /subjects/s/versions", with(body.clone(), json!({ "id": 5 }))), 42201);
    node.ok("POST /subjects/s/versions?force=true", with(body.clone(), json!({ "id": 5 })));
    node.delete("/mode/s");
    assert_eq!(node.register("s", body.clone()), (5, 1));
    assert_eq!(node.ok("POST /subjects/s", body.clone())["schema"], body["schema"]);
    assert_eq!(node.refused("POST /subjects/s/versions", protobuf("message M {}")), 409);
    assert_eq!(node.refused("POST /subjects/t/versions?force=true", body), 42201);
}

#[test]
fn the_number_in_the_metadata_follows_the_version() {
    let numbered = |fields, number: &str| {
        with(avro(fields), json!({ "metadata": { "properties": { "confluent:version": number } } }))
    };
    let mut node = Node::new();
    node.register("s", avro(1));
    node.register("s", with(avro(1), json!({ "version": 2 })));
    for (body, version) in [(avro(1), 1), (numbered(1, "1"), 1), (numbered(1, "2"), 2)] {
        assert_eq!(node.ok("POST /subjects/s", body)["version"], version);
    }
    assert_eq!(node.ok("POST /subjects/s/versions", numbered(2, "2"))["metadata"], numbered(2, "3")["metadata"]);
    let tags = json!([{ "schemaEntity": { "entityPath": "R.f0", "entityType": "sr_field" }, "tags": ["T"] }]);
    for (subject, path, key) in [("a", "", "schemaTagsToAdd"), ("b", "/1/tags", "tagsToAdd")] {
        node.register(subject, avro(1));
        let tagged = node.ok(&format!("POST /subjects/{subject}/versions{path}"), json!({ key: tags }));
        assert_eq!(tagged["metadata"], numbered(1, "2")["metadata"]);
    }
}

#[test]
fn the_prefix_of_an_alias_lists_its_subject() {
    let mut node = Node::new();
    node.register("long", avro(0));
    node.ok("PUT /config/short", json!({ "alias": "long" }));
    assert_eq!(node.get("/schemas?subjectPrefix=sh&aliases=true")[0]["subject"], "long");
    assert_eq!(node.get("/schemas?subjectPrefix=sh"), json!([]));
    assert_eq!(node.get("/schemas?subjectPrefix=x&aliases=true"), json!([]));
}
