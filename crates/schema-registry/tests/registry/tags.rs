use serde_json::{Value, json};

use crate::{Node, avro, with};

fn tags(kind: &str, path: &str, tags: &[&str]) -> Value {
    json!({ "schemaEntity": { "entityPath": path, "entityType": format!("sr_{kind}") }, "tags": tags })
}

/// Returns the latest schema after `changes` were added. Removing them again must give the first one.
fn tagged(format: &str, schema: &str, changes: Value, found: Value) -> String {
    let mut node = Node::new();
    node.register("a", json!({ "schemaType": format, "schema": schema }));
    assert_eq!(node.ok("POST /subjects/a/versions/1/tags", json!({ "tagsToAdd": changes }))["version"], 2);
    let latest = node.get("/subjects/a/versions/latest?findTags=*");
    assert_eq!(latest["schemaTags"], found);
    assert_eq!(
        node.ok("POST /subjects/a/versions/2/tags", json!({ "tagsToRemove": found }))["schema"],
        node.get("/schemas/ids/1")["schema"]
    );
    let absent = json!({ "tagsToAdd": [tags("field", "absent.field", &["PII"])] });
    assert_eq!(node.refused("POST /subjects/a/versions/latest/tags", absent), 42201);
    latest["schema"].as_str().unwrap().to_owned()
}

#[test]
fn avro_records_and_fields_get_tags() {
    let schema = r#"{"type":"record","name":"shop.Order","fields":[{"name":"lines","type":["null",
        {"type":"array","items":{"type":"record","name":"Line","fields":[{"name":"item","type":"string"}]}}]}]}"#;
    let changes = json!([tags("field", "Line.item", &["PII", "B", "PII"]), tags("record", ".shop.Order", &["A"])]);
    let found = json!([tags("record", "shop.Order", &["A"]), tags("field", "shop.Line.item", &["PII", "B"])]);
    let text = tagged("AVRO", schema, changes, found);
    assert!(text.contains(r#"{"name":"item","type":"string","confluent:tags":["PII","B"]}"#), "{text}");
}

#[test]
fn json_objects_and_properties_get_tags() {
    let line = json!({ "type": "object", "properties": { "a.b": { "type": "string" } } });
    let lines = json!({ "oneOf": [{ "type": "null" }, { "type": "array", "items": line }] });
    let schema = json!({ "type": "object", "properties": { "lines": lines }, "definitions": { "Line": line } });
    let changes = json!([
        tags("record", "object", &["A"]),
        tags("field", "object.lines.oneof.0.array.object.a.b", &["PII"]),
        tags("field", "object.definitions.Line.object.a.b", &["B"]),
    ]);
    let text = tagged("JSON", &schema.to_string(), changes.clone(), changes);
    let tagged: Value = serde_json::from_str(&text).unwrap();
    assert_eq!(
        tagged["properties"]["lines"]["oneOf"][1]["items"]["properties"]["a.b"]["confluent:tags"],
        json!(["PII"])
    );
}

#[test]
fn protobuf_messages_and_fields_get_tags() {
    let schema = r#"syntax = "proto3"; package shop; import "confluent/meta.proto";
        message Order { map<string, int32> m = 1 [(other) = 1];
          message Line { oneof o { string item = 1 [(confluent.field_meta).doc = "kept"]; } } }"#;
    let changes = json!([tags("field", ".Order.Line.o.item", &["PII"]), tags("record", "Order", &["A"])]);
    let found = json!([tags("record", "Order", &["A"]), tags("field", "Order.Line.item", &["PII"])]);
    let text = tagged("PROTOBUF", schema, changes, found.clone());
    assert!(
        ["(confluent.message_meta)", "doc: \"kept\"", "[(other) = 1]"].iter().all(|part| text.contains(part)),
        "{text}"
    );

    let mut node = Node::new();
    let body = json!({ "schemaType": "PROTOBUF", "schema": "message Order {}", "schemaTagsToAdd": [found[0]] });
    let text = node.ok("POST /subjects/a/versions", body)["schema"].to_string();
    assert!(text.contains("import \\\"confluent/meta.proto\\\"") && text.contains("\\\"A\\\""), "{text}");
}

#[test]
fn a_registration_adds_removes_and_propagates_tags() {
    let mut node = Node::new();
    let edits = json!({ "schemaTagsToAdd": [tags("field", "R.f0", &["PII", "B"])], "schemaTagsToRemove": [tags("field", "R.f0", &["B"])] });
    for _ in 0..2 {
        assert_eq!(node.register("a", with(avro(1), edits.clone())), (1, 1));
    }
    for _ in 0..2 {
        assert_eq!(node.register("a", with(avro(2), json!({ "propagateSchemaTags": true }))), (2, 2));
    }
    assert_eq!(
        node.get("/schemas/ids/2?findTags=B&findTags=PII")["schemaTags"],
        json!([tags("field", "R.f0", &["PII"])])
    );
    assert_eq!(node.get("/schemas/ids/2?findTags=B")["schemaTags"], Value::Null);
}

#[test]
fn the_tags_endpoint_changes_metadata_and_rules() {
    let mut node = Node::new();
    let rules = |names: &[&str]| {
        let rules = names.iter().map(|name| json!({ "name": name, "type": "CEL", "disabled": false }));
        json!({ "domainRules": rules.collect::<Vec<_>>() })
    };
    node.register("a", with(avro(1), json!({ "ruleSet": rules(&["x", "y"]) })));
    let line = "POST /subjects/a/versions/latest/tags";
    let changed = node.ok(line, json!({ "newVersion": 2, "rulesToMerge": rules(&["z"]), "rulesToRemove": ["x"] }));
    assert_eq!(
        (&changed["ruleSet"], &changed["metadata"]["properties"]["confluent:version"]),
        (&rules(&["y", "z"]), &json!("2"))
    );
    let changed = node.ok(line, json!({ "tagsToAdd": [tags("record", "R", &["A"])] }));
    assert_eq!((&changed["version"], &changed["ruleSet"]), (&json!(3), &rules(&["y", "z"])));
    assert_eq!(
        node.ok(line, json!({ "metadata": { "properties": { "k": "v" } } }))["metadata"]["properties"]["k"],
        "v"
    );
    assert_eq!(node.refused(line, json!({ "newVersion": 9 })), 42201);
    assert_eq!(node.refused(line, json!({ "ruleSet": rules(&[]), "rulesToRemove": [] })), 42210);
    assert_eq!(node.refused("POST /subjects/a/versions/9/tags", json!({})), 40402);
}
