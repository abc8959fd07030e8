use serde_json::json;

use crate::{NO_BODY, Node, avro};

fn node_with_three_versions() -> Node {
    let mut node = Node::new();
    for fields in 0..3 {
        node.register("a", avro(fields));
    }
    node
}

#[test]
fn a_soft_deleted_version_is_hidden_and_its_id_resolves() {
    let mut node = node_with_three_versions();
    assert_eq!(node.delete("/subjects/a/versions/latest"), 3);
    assert_eq!(node.get("/subjects/a/versions/latest")["version"], 2);
    assert_eq!(node.get("/subjects/a/versions?deletedOnly=true"), json!([3]));
    assert_eq!(node.get("/subjects/a/versions?deletedAsNegative=true"), json!([1, 2, -3]));
    assert_eq!(node.get("/subjects/a/versions/3?deleted=true")["deleted"], true);
    assert_eq!(node.get("/schemas/ids/3")["schema"], avro(2)["schema"]);
    assert_eq!(node.get("/schemas/ids/3/versions"), json!([]));
    assert_eq!(node.ok("POST /subjects/a?deleted=true", avro(2))["version"], 3);
    assert_eq!(node.refused("POST /subjects/a", avro(2)), 40403);
    assert_eq!(node.refused("GET /subjects/a/versions/3", NO_BODY), 40402);
    assert_eq!(node.refused("DELETE /subjects/a/versions/3", NO_BODY), 40406);
    assert_eq!(node.register("a", avro(2)), (3, 4));
    assert_eq!(node.get("/subjects/a/versions?deleted=true"), json!([1, 2, 4]));
}

#[test]
fn a_permanent_deletion_follows_a_soft_one_and_frees_no_id() {
    let mut node = node_with_three_versions();
    assert_eq!(node.refused("DELETE /subjects/a/versions/3?permanent=true", NO_BODY), 40407);
    node.delete("/subjects/a/versions/3");
    assert_eq!(node.delete("/subjects/a/versions/3?permanent=true"), 3);
    assert_eq!(node.refused("GET /schemas/ids/3", NO_BODY), 40403);
    assert_eq!(node.register("a", avro(2)), (4, 3));
}

#[test]
fn a_subject_is_deleted_in_two_steps() {
    let mut node = node_with_three_versions();
    node.ok("PUT /config/a", json!({ "compatibility": "FULL" }));
    node.delete("/subjects/a/versions/1");
    assert_eq!(node.refused("DELETE /subjects/a?permanent=true", NO_BODY), 40405);
    assert_eq!(node.delete("/subjects/a"), json!([2, 3]));
    assert_eq!((node.get("/subjects"), node.get("/subjects?deleted=true")), (json!([]), json!(["a"])));
    assert_eq!(node.refused("GET /subjects/a/versions/latest", NO_BODY), 40401);
    assert_eq!(node.refused("DELETE /subjects/a", NO_BODY), 40404);
    assert_eq!(node.delete("/subjects/a?permanent=true"), json!([1, 2, 3]));
    assert_eq!(node.refused("DELETE /subjects/a?permanent=true", NO_BODY), 40401);
    assert_eq!(node.refused("GET /config/a", NO_BODY), 40408);
    assert_eq!(node.register("a", avro(0)), (4, 1));
    assert_eq!(node.get("/subjects/a/versions"), json!([1]));
}

#[test]
fn a_version_after_the_deletion_of_its_subject_is_live_and_not_compared() {
    let mut node = node_with_three_versions();
    node.delete("/subjects/a");
    node.delete("/subjects/a/versions/3?permanent=true");
    assert_eq!(node.register("a", json!({ "schema": "\"int\"" })), (4, 3));
    assert_eq!(node.get("/subjects/a/versions?deletedAsNegative=true"), json!([-1, -2, 3]));
}

/// Stored topics depend on these bytes.
#[test]
fn the_records_have_confluents_keys_and_a_tombstone_repeats_them() {
    let mut node = Node::new();
    node.ok("PUT /mode", json!({ "mode": "READWRITE" }));
    node.ok("PUT /config/:.c:a", json!({ "compatibility": "NONE" }));
    let guid = node.ok("POST /subjects/:.c:a/versions", json!({ "schema": "\"int\"" }))["guid"].clone();
    node.delete("/subjects/:.c:a");
    node.delete("/subjects/:.c:a?permanent=true");
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).replace(&guid.to_string(), "G").replace('"', "'");
    let log: Vec<_> = node
        .log
        .iter()
        .map(|record| format!("{} {}", text(&record.key), text(record.value.as_deref().unwrap_or(b"-"))))
        .collect();
    assert_eq!(
        log,
        [
            "{'keytype':'MODE','subject':null,'magic':0} {'mode':'READWRITE'}",
            "{'keytype':'CONFIG','subject':':.c:a','magic':0} {'compatibilityLevel':'NONE'}",
            "{'keytype':'CONTEXT','tenant':'default','context':'.c','magic':0} {'context':'.c','tenant':'default'}",
            "{'keytype':'HIGHEST_ID','context':'.c','magic':0} {'id':1}",
            "{'keytype':'SCHEMA','subject':':.c:a','version':1,'magic':1} \
             {'subject':':.c:a','version':1,'id':1,'guid':G,'schemaType':'AVRO','schema':'\\'int\\'','ts':1000,'deleted':false}",
            "{'keytype':'DELETE_SUBJECT','subject':':.c:a','magic':0} {'subject':':.c:a','version':1}",
            "{'keytype':'SCHEMA','subject':':.c:a','version':1,'magic':1} -",
            "{'keytype':'DELETE_SUBJECT','subject':':.c:a','magic':0} -",
            "{'keytype':'CONFIG','subject':':.c:a','magic':0} -",
        ]
    );
}

#[test]
fn an_unknown_key_is_passed_and_a_damaged_record_stops_the_registry() {
    let mut node = Node::new();
    node.registry.apply(0, br#"{"keytype":"LATER","x":1}"#, Some(b"?")).unwrap();
    let error = node
        .registry
        .apply(1, br#"{"keytype":"SCHEMA","subject":"a","version":1,"magic":1}"#, Some(b"{}"))
        .unwrap_err();
    assert_eq!((error.offset, node.registry.end_offset()), (1, 1));
}
