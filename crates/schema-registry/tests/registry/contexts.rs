use chronik_schema_registry::Rights;
use serde_json::json;

use crate::{NO_BODY, Node, avro, referring};

#[test]
fn each_context_has_its_own_subjects_and_ids() {
    let mut node = Node::new();
    node.register("a", avro(0));
    assert_eq!(node.register(":.x:b", avro(1)), (1, 1));
    assert_eq!(node.ok("POST /contexts/.x/subjects/b/versions", avro(0))["id"], 2);
    assert_eq!(node.get("/contexts"), json!([".", ".x"]));
    assert_eq!(node.get("/subjects"), json!(["a", ":.x:b"]));
    assert_eq!(node.get("/subjects?subjectPrefix="), json!(["a"]));
    assert_eq!(node.get("/contexts/x/subjects"), json!([":.x:b"]));
    assert_eq!(node.get("/subjects/:.:a/versions"), json!([1]));
    let guid = node.get("/schemas/ids/1")["guid"].as_str().unwrap().to_owned();
    assert_eq!(
        node.get(&format!("/schemas/guids/{guid}/ids")),
        json!([{ "context": ".", "id": 1 }, { "context": ".x", "id": 2 }])
    );
}

#[test]
fn a_client_without_a_context_finds_the_schemas_of_others() {
    let mut node = Node::new();
    node.register("a", avro(0));
    node.register(":.x:b", avro(1));
    node.register(":.x:b", avro(2));
    for (target, fields) in [
        ("/schemas/ids/1", 0),
        ("/schemas/ids/1?subject=b", 1),
        ("/schemas/ids/1?subject=:.x:", 1),
        ("/schemas/ids/2", 2),
        ("/subjects/b/versions/1", 1),
    ] {
        assert_eq!(node.get(target)["schema"], avro(fields)["schema"], "{target}");
    }
    assert_eq!(node.refused("GET /schemas/ids/1?subject=:.y:a", NO_BODY), 40403);
    assert_eq!(node.refused("GET /contexts/./schemas/ids/2", NO_BODY), 40403);
}

#[test]
fn a_reference_is_in_the_context_of_its_schema() {
    let mut node = Node::new();
    node.register("inner", avro(0));
    assert_eq!(node.refused("POST /subjects/:.x:outer/versions", referring("inner", 1)), 42201);
    node.register(":.x:inner", avro(1));
    node.register(":.x:outer", referring("inner", 1));
    assert_eq!(
        node.get("/subjects/:.x:outer/versions/1?referenceFormat=qualified")["references"][0]["subject"],
        ":.x:inner"
    );
    assert_eq!(node.refused("DELETE /subjects/:.x:inner", NO_BODY), 42206);
    node.delete("/subjects/inner");
}

#[test]
fn settings_come_from_the_subject_its_context_or_the_global_context() {
    let mut node = Node::new();
    for (target, level) in [("/config", "NONE"), ("/contexts/x/config", "FULL"), ("/config/:.__GLOBAL:", "FORWARD")] {
        node.ok(&format!("PUT {target}"), json!({ "compatibility": level }));
    }
    for (subject, level) in [("a", "NONE"), (":.x:a", "FULL"), (":.y:a", "FORWARD")] {
        assert_eq!(node.get(&format!("/config/{subject}?defaultToGlobal=true"))["compatibilityLevel"], level);
    }
}

#[test]
fn only_an_empty_context_is_deleted_and_its_ids_stay_used() {
    let mut node = Node::new();
    node.register(":.x:a", avro(0));
    node.delete("/subjects/:.x:a");
    assert_eq!(node.refused("DELETE /contexts/.x", NO_BODY), 42211);
    node.delete("/subjects/:.x:a?permanent=true");
    assert_eq!(node.send(Rights::ALL, "DELETE /contexts/.x", &NO_BODY).status, 204);
    assert_eq!(node.get("/contexts"), json!(["."]));
    assert_eq!(node.register(":.x:a", avro(1)), (2, 1));
}
