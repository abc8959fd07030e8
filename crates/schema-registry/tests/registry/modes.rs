use serde_json::{Value, json};

use crate::{NO_BODY, Node, avro, referring, with};

fn imported(fields: usize, id: i64, version: i64) -> Value {
    with(avro(fields), json!({ "id": id, "version": version }))
}

#[test]
fn a_read_only_subject_changes_only_its_mode() {
    let mut node = Node::new();
    node.register("a", avro(0));
    assert_eq!(node.get("/mode"), json!({ "mode": "READWRITE" }));
    assert_eq!(node.refused("GET /mode/a", NO_BODY), 40409);
    assert_eq!(node.refused("PUT /mode", json!({ "mode": "OFF" })), 42204);
    node.ok("PUT /mode", json!({ "mode": "readonly" }));
    for (line, body) in [
        ("POST /subjects/a/versions", avro(1)),
        ("DELETE /subjects/a", NO_BODY),
        ("DELETE /subjects/a/versions/1", NO_BODY),
        ("PUT /config/a", json!({})),
    ] {
        assert_eq!(node.refused(line, body), 42205, "{line}");
    }
    assert_eq!(node.register("a", avro(0)), (1, 1));
    node.ok("PUT /mode/a", json!({ "mode": "READWRITE" }));
    assert_eq!(node.register("a", avro(1)), (2, 2));
    node.ok("PUT /mode", json!({ "mode": "READONLY_OVERRIDE" }));
    assert_eq!(node.refused("POST /subjects/a/versions", avro(2)), 42205);
    assert_eq!(node.delete("/mode?recursive=true"), json!({ "mode": "READONLY_OVERRIDE" }));
    assert_eq!(node.refused("DELETE /mode/a", NO_BODY), 40401);
}

#[test]
fn an_import_brings_ids_and_versions_and_skips_the_checks() {
    let mut node = Node::new();
    assert_eq!(node.refused("POST /subjects/a/versions", imported(0, 50, 7)), 42205);
    node.ok("PUT /mode", json!({ "mode": "IMPORT" }));
    let flawed =
        json!({ "schema": r#"{"type":"record","name":"a-b","fields":[{"name":"f","type":"int","default":null}]}"# });
    for _ in 0..2 {
        assert_eq!(node.register("a", imported(0, 50, 7)), (50, 7));
        assert_eq!(node.register("a", with(flawed.clone(), json!({ "id": 20 }))), (20, 8));
        assert_eq!(node.register("b", imported(0, 51, 1)), (51, 1));
        assert_eq!(node.log.len(), 6);
    }
    for body in [avro(1), imported(1, 50, 9), imported(1, 60, 7)] {
        assert_eq!(node.refused("POST /subjects/a/versions", body), 42205);
    }
    node.ok("PUT /mode", json!({ "mode": "READWRITE" }));
    assert_eq!(node.register("a", flawed.clone()), (20, 8));
    assert_eq!(node.refused("POST /subjects/c/versions", flawed.clone()), 42201);
    assert_eq!(node.register("c", avro(3)), (52, 1));
    node.ok("PUT /config/d", json!({ "validateNewSchemas": false }));
    assert_eq!(node.register("d", flawed), (20, 1));
}

#[test]
fn the_mode_import_needs_an_empty_scope_or_force() {
    let mut node = Node::new();
    node.register("a", avro(0));
    assert_eq!(node.refused("PUT /mode", json!({ "mode": "IMPORT" })), 42205);
    node.ok("PUT /mode/ab", json!({ "mode": "IMPORT" }));
    node.ok("PUT /mode/a?force=true", json!({ "mode": "IMPORT" }));
    node.delete("/subjects/a");
    node.ok("PUT /mode", json!({ "mode": "IMPORT" }));
    assert_eq!(node.get("/subjects?deleted=true"), json!([]));
}

#[test]
fn an_import_below_deleted_versions_leaves_them_deleted() {
    let mut node = Node::new();
    node.ok("PUT /mode", json!({ "mode": "IMPORT" }));
    node.register("a", imported(0, 1, 1));
    node.register("a", imported(2, 3, 3));
    node.delete("/subjects/a");
    node.register("a", imported(1, 2, 2));
    assert_eq!(node.get("/subjects/a/versions?deletedAsNegative=true"), json!([-1, 2, -3]));
}

#[test]
fn the_listing_of_one_registry_can_be_imported_into_another_and_again() {
    let (mut source, mut target) = (Node::new(), Node::new());
    source.register("inner", with(avro(0), json!({ "metadata": { "properties": { "owner": "x" } } })));
    source.register("outer", referring("inner", 1));
    source.register(":.c:a", avro(1));
    source.delete("/subjects/outer");
    let mut all = source.get("/schemas?subjectPrefix=:*:&deleted=true");
    // Another registry may print the text differently, and so derive another GUID.
    all[0]["guid"] = json!("00000000-0000-0000-0000-000000000001");
    target.ok("PUT /mode/:.__GLOBAL:", json!({ "mode": "IMPORT" }));
    let lengths = [(); 2].map(|()| {
        for version in all.as_array().unwrap() {
            target.register(version["subject"].as_str().unwrap(), version.clone());
        }
        target.log.len()
    });
    assert_eq!((target.get("/schemas?subjectPrefix=:*:&deleted=true"), lengths[0]), (all, lengths[1]));
}

#[test]
fn the_last_id_and_the_last_version_are_not_followed_by_negative_ones() {
    let mut node = Node::new();
    node.ok("PUT /mode/a", json!({ "mode": "IMPORT" }));
    node.register("a", imported(0, i32::MAX.into(), i32::MAX.into()));
    assert_eq!(node.refused("POST /subjects/a/versions", imported(1, 5, 0)), 42205);
    assert_eq!(node.refused("POST /subjects/b/versions", avro(1)), 42205);
    assert_eq!(node.get("/subjects"), json!(["a"]));
}
