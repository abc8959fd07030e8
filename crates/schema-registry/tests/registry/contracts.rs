use serde_json::{Value, json};

use crate::{NO_BODY, Node, avro, with};

fn properties(properties: Value) -> Value {
    json!({ "metadata": { "properties": properties, "tags": null } })
}

#[test]
fn metadata_and_rules_belong_to_the_id_and_are_inherited() {
    let mut node = Node::new();
    let rules = json!({ "domainRules": [{ "name": "r", "kind": "CONDITION", "mode": "WRITE", "type": "CEL", "expr": "true", "disabled": false }] });
    node.register("a", with(avro(0), json!({ "metadata": null, "ruleSet": null, "references": null })));
    assert_eq!(node.register("a", with(properties(json!({ "owner": "x" })), json!({ "ruleSet": rules }))), (2, 2));
    for _ in 0..2 {
        assert_eq!(node.register("a", avro(1)), (3, 3));
    }
    let latest = node.get("/schemas/ids/3");
    assert_eq!((&latest["metadata"], &latest["ruleSet"]), (&json!({ "properties": { "owner": "x" } }), &rules));
    assert_eq!(node.get("/subjects/a/metadata?key=owner&value=x")["version"], 3);
    assert_eq!(node.refused("GET /subjects/a/metadata?key=owner&value=y", NO_BODY), 40403);
    assert_eq!(node.get("/schemas?ruleType=CEL").as_array().unwrap().len(), 2);
    let misplaced = json!({ "ruleSet": { "migrationRules": rules["domainRules"] } });
    assert_eq!(node.refused("POST /subjects/a/versions", with(avro(2), misplaced)), 42210);
}

#[test]
fn the_configuration_supplies_and_overrides_metadata() {
    let mut node = Node::new();
    node.ok("PUT /config", json!({ "defaultMetadata": { "properties": { "a": 1, "b": 1 } }, "overrideMetadata": { "properties": { "c": 3 } } }));
    let body = with(avro(0), properties(json!({ "b": "2", "c": "2" })));
    assert_eq!(
        node.ok("POST /subjects/a/versions", body.clone())["metadata"]["properties"],
        json!({ "a": "1", "b": "2", "c": "3" })
    );
    assert_eq!(node.ok("POST /subjects/a", body)["version"], 1);
}

#[test]
fn only_versions_of_one_compatibility_group_are_compared() {
    let mut node = Node::new();
    node.ok("PUT /config/a", json!({ "compatibilityGroup": "major" }));
    let body = |schema: &str, major: u8| {
        with(json!({ "schema": format!("\"{schema}\"") }), properties(json!({ "major": major })))
    };
    node.register("a", body("int", 1));
    node.register("a", body("string", 2));
    assert_eq!(node.refused("POST /subjects/a/versions", body("bytes", 1)), 409);
    node.register("a", body("long", 1));
}

#[test]
fn a_stated_version_must_be_the_next_one() {
    let mut node = Node::new();
    node.register("a", avro(0));
    assert_eq!(node.refused("POST /subjects/a/versions", with(avro(1), json!({ "version": 3 }))), 42201);
    assert_eq!(node.register("a", with(avro(1), json!({ "version": 2 }))), (2, 2));
    assert_eq!(node.ok("POST /subjects/a", avro(1))["metadata"]["properties"]["confluent:version"], "2");
    for _ in 0..2 {
        assert_eq!(node.register("a", with(avro(0), json!({ "version": -1 }))), (3, 3));
    }
}

#[test]
fn a_reserved_name_stays_reserved_and_unused() {
    let mut node = Node::new();
    node.ok("PUT /config", json!({ "validateFields": true }));
    node.register("a", with(avro(1), properties(json!({ "confluent:reserved": "f1, old" }))));
    assert_eq!(node.refused("POST /subjects/a/versions", avro(2)), 409);
    assert_eq!(
        node.refused("POST /subjects/a/versions", with(avro(0), properties(json!({ "confluent:reserved": "f1" })))),
        409
    );
    node.register("a", avro(0));
}
