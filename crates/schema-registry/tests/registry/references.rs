use chronik_schema_registry::{REFERENCES_MAX, Subject};
use serde_json::json;

use crate::{NO_BODY, Node, avro, referring, with};

#[test]
fn references_belong_to_the_id_and_are_returned_with_it() {
    let mut node = Node::new();
    node.register("inner", avro(0));
    assert_eq!(node.register("outer", referring("inner", -1)), (2, 1));
    node.register("inner", avro(1));
    assert_eq!(node.register("outer", referring("inner", 2)), (4, 2));
    assert_eq!(node.get("/schemas/ids/2")["references"], referring("inner", 1)["references"]);
    assert_eq!(node.get("/subjects/inner/versions/latest/referencedby"), json!([4]));
}

#[test]
fn a_referenced_version_cannot_be_deleted() {
    let mut node = Node::new();
    node.register("inner", avro(0));
    node.register("outer", referring("inner", 1));
    assert_eq!(node.refused("DELETE /subjects/inner/versions/1", NO_BODY), 42206);
    assert_eq!(node.refused("DELETE /subjects/inner", NO_BODY), 42206);
    node.delete("/subjects/outer");
    assert_eq!(node.get("/subjects/inner/versions/1/referencedby"), json!([]));
    node.delete("/subjects/inner");
    assert_eq!(node.refused("POST /subjects/new/versions", referring("inner", 1)), 42201);
    assert_eq!(node.refused("DELETE /subjects/inner?permanent=true", NO_BODY), 42206);
    node.delete("/subjects/outer?permanent=true");
    node.delete("/subjects/inner?permanent=true");
}

#[test]
fn a_reference_must_exist_and_have_the_same_format() {
    let mut node = Node::new();
    node.register("json", json!({ "schemaType": "JSON", "schema": "{}" }));
    node.register("inner", avro(0));
    let too_many = vec![referring("inner", 1)["references"][0].clone(); REFERENCES_MAX + 1];
    for body in [
        referring("none", 1),
        referring("inner", 2),
        referring("json", 1),
        with(avro(0), json!({ "references": too_many })),
    ] {
        assert_eq!(node.refused("POST /subjects/outer/versions", body), 42201);
    }
}

#[test]
fn an_avro_schema_with_its_references_written_out_finds_the_version() {
    let mut node = Node::new();
    node.register("inner", avro(1));
    node.register("outer", referring("inner", 1));
    let resolved = node.get("/subjects/outer/versions/1?format=resolved")["schema"].clone();
    assert_eq!(resolved, format!(r#"{{"type":"array","items":{}}}"#, avro(1)["schema"].as_str().unwrap()));
    assert_eq!(node.ok("POST /subjects/outer", json!({ "schema": resolved }))["id"], 2);
}

#[test]
fn references_of_references_are_resolved_and_compared() {
    let mut node = Node::new();
    node.ok("PUT /config", json!({ "compatibility": "NONE" }));
    node.ok("PUT /config/top", json!({ "compatibility": "BACKWARD" }));
    let proto = |text: &str, import: Option<(&str, i64)>| {
        let references: Vec<_> =
            import.iter().map(|(name, version)| json!({ "name": name, "subject": name, "version": version })).collect();
        json!({ "schemaType": "PROTOBUF", "schema": format!("syntax = 'proto3'; {text}"), "references": references })
    };
    for (version, kind) in [(1, "int32"), (2, "string")] {
        node.register("low", proto(&format!("message Low {{ {kind} n = 1; }}"), None));
        node.register("middle", proto("import 'low'; message Middle { Low low = 1; }", Some(("low", version))));
    }
    let top = |version| proto("import 'middle'; message Top { Middle middle = 1; }", Some(("middle", version)));
    node.register("top", top(1));
    assert_eq!(node.refused("POST /subjects/top/versions", top(2)), 409);
}

#[test]
fn a_parsed_schema_does_not_outlive_its_version() {
    let mut node = Node::new();
    for fields in [1, 2] {
        node.register("a", avro(fields));
        let (_, schema) = node.registry.version(&Subject::parse("a").unwrap(), Some(1)).unwrap();
        assert_eq!(schema.text(), avro(fields)["schema"]);
        node.delete("/subjects/a");
        node.delete("/subjects/a?permanent=true");
    }
}
