use chronik_schema::SchemaId;
use chronik_schema_registry::{Rights, Subject};
use serde_json::json;

use crate::{NO_BODY, Node, avro, request, with};

#[test]
fn equal_schemas_share_an_id_and_a_repeated_registration_writes_nothing() {
    let mut node = Node::new();
    assert_eq!(node.register("a", avro(0)), (1, 1));
    assert_eq!(node.register("a", avro(1)), (2, 2));
    assert_eq!(node.register("b", avro(1)), (2, 1));
    let records = node.log.len();
    assert_eq!(
        node.register(
            "a",
            json!({ "schema": r#"{"fields": [], "name": "R", "type": "record"}"#, "schemaType": null, "id": -1 })
        ),
        (1, 1)
    );
    assert_eq!(node.log.len(), records);
    assert_eq!(node.get("/subjects"), json!(["a", "b"]));
    assert_eq!(node.get("/subjects/a/versions"), json!([1, 2]));
    assert_eq!(node.get("/schemas/ids/2/subjects"), json!(["a", "b"]));
    assert_eq!(
        node.get("/schemas/ids/2/versions"),
        json!([{ "subject": "a", "version": 2 }, { "subject": "b", "version": 1 }])
    );
    assert_eq!(node.get("/schemas/ids/1?fetchMaxId=true")["maxId"], 2);
}

#[test]
fn a_version_is_found_by_number_id_guid_and_text() {
    let mut node = Node::new();
    node.register("a%2Fb", json!({ "schema": r#"{"type": "string"}"# }));
    // The MD5 of the text.
    let guid = "095d71cf-1255-6b9d-5e33-0ad575b3df5d";
    let expected = json!({
        "subject": "a/b", "version": 1, "id": 1, "guid": guid, "schemaType": "AVRO", "schema": "\"string\"", "ts": 1000, "deleted": false,
    });
    for target in [
        "/subjects/a%2Fb/versions/1",
        "/subjects/a%2Fb/versions/latest",
        "/subjects/a%2Fb/versions/-1/",
        "/schemas/ids/1",
        &format!("/schemas/guids/{guid}"),
    ] {
        assert_eq!(node.get(target), expected, "{target}");
    }
    assert_eq!(node.ok("POST /subjects/a%2Fb", json!({ "schema": "\"string\"" })), expected);
    assert_eq!(node.get("/schemas"), json!([expected]));
    assert_eq!(node.get("/schemas/ids/1/schema"), "string");
    assert_eq!(node.get("/subjects/a%2Fb/versions/1/schema"), "string");
    assert_eq!(node.get(&format!("/schemas/guids/{guid}/ids")), json!([{ "context": ".", "id": 1 }]));
}

#[test]
fn equal_texts_of_two_formats_have_their_own_ids_and_guids() {
    let mut node = Node::new();
    let body = json!({ "schema": r#"{"type":"string","x":1}"# });
    let first = node.ok("POST /subjects/a/versions", body.clone());
    let second = node.ok("POST /subjects/b/versions", with(body, json!({ "schemaType": "JSON" })));
    assert_eq!((&first["id"], &second["id"]), (&json!(1), &json!(2)));
    assert_eq!(node.get(&format!("/schemas/guids/{}", second["guid"].as_str().unwrap()))["schemaType"], "JSON");
}

#[test]
fn each_missing_or_invalid_thing_has_its_code() {
    let mut node = Node::new();
    node.register("a", avro(0));
    for (line, body, code) in [
        ("GET /subjects/b/versions", NO_BODY, 40401),
        ("GET /subjects/b/versions/latest", NO_BODY, 40401),
        ("GET /subjects/a/versions/2", NO_BODY, 40402),
        ("GET /subjects/a/versions/0", NO_BODY, 42202),
        ("GET /subjects/a/versions/2147483648", NO_BODY, 42202),
        ("GET /schemas/ids/2", NO_BODY, 40403),
        ("GET /schemas/guids/nonsense", NO_BODY, 40403),
        ("POST /subjects/b", avro(0), 40401),
        ("POST /subjects/a", avro(1), 40403),
        ("POST /subjects/a/versions", json!({ "schema": "{" }), 42201),
        ("POST /subjects/a/versions", json!({}), 42201),
        ("POST /subjects/a/versions", with(avro(1), json!({ "schemaType": "XML" })), 42201),
        ("POST /subjects/a/versions", json!({ "schema": "?".repeat(2 << 20) }), 42209),
        ("POST /subjects/a%00/versions", avro(0), 42208),
        ("POST /subjects/__GLOBAL/versions", avro(0), 42208),
        ("POST /compatibility/subjects/a/versions/2", avro(0), 40402),
        ("PUT /config", json!({ "compatibility": "SIDEWAYS" }), 42203),
        ("GET /config/a", NO_BODY, 40408),
        ("DELETE /config/a", NO_BODY, 40401),
    ] {
        assert_eq!(node.refused(line, body), code, "{line}");
    }
}

#[test]
fn an_incompatible_schema_is_refused_with_its_reasons() {
    let mut node = Node::new();
    node.register("a", json!({ "schema": "\"long\"" }));
    let int = json!({ "schema": "\"int\"" });
    let messages = [
        "{errorType:'TYPE_MISMATCH', description:'The type int of the new schema cannot read the type long of the old (path '/')', \
         additionalInfo:'reader type: INT not compatible with writer type: LONG'}",
        "{oldSchemaVersion: 1}",
        "{oldSchema: '\"long\"'}",
        "{validateFields: 'false', compatibility: 'BACKWARD'}",
    ];
    assert_eq!(node.ok("POST /compatibility/subjects/a/versions/1", int.clone()), json!({ "is_compatible": false }));
    assert_eq!(
        node.ok("POST /compatibility/subjects/a/versions?verbose=true", int.clone())["messages"],
        json!(messages)
    );
    assert_eq!(
        node.ok("POST /compatibility/subjects/new/versions/latest", int.clone()),
        json!({ "is_compatible": true })
    );
    assert_eq!(
        node.ok("POST /compatibility/subjects/a/versions?verbose=true", json!({ "schema": "x" }))["is_compatible"],
        false
    );
    assert_eq!(node.refused("POST /subjects/a/versions", int.clone()), 409);
    assert!(node.send(Rights::ALL, "POST /subjects/a/versions", &int).body.contains("TYPE_MISMATCH"));
    assert_eq!(node.ok("PUT /config/a", json!({ "compatibility": "forward" })), json!({ "compatibility": "FORWARD" }));
    assert_eq!(node.register("a", int), (2, 2));
}

#[test]
fn only_a_transitive_level_compares_with_older_versions() {
    let mut node = Node::new();
    let field = |field: &str| json!({ "schema": format!(r#"{{"type":"record","name":"R","fields":[{{"name":"f0",{field}}}]}}"#) });
    node.register("a", avro(0));
    node.register("a", avro(1));
    node.ok("PUT /config", json!({ "compatibility": "BACKWARD_TRANSITIVE" }));
    assert_eq!(node.refused("POST /subjects/a/versions", field(r#""type":"int""#)), 409);
    assert_eq!(
        node.ok("POST /compatibility/subjects/a/versions/latest", field(r#""type":"int""#))["is_compatible"],
        true
    );
    assert_eq!(node.delete("/config"), json!({ "compatibilityLevel": "BACKWARD_TRANSITIVE" }));
    assert_eq!(node.register("a", field(r#""type":"int""#)), (3, 3));
}

#[test]
fn a_configuration_is_updated_value_by_value_and_inherits_the_rest() {
    let mut node = Node::new();
    assert_eq!(node.get("/config"), json!({ "compatibilityLevel": "BACKWARD" }));
    node.ok("PUT /config", json!({ "compatibility": "FULL", "validateFields": true }));
    node.ok("PUT /config/a", json!({ "normalize": true, "compatibility": "NONE" }));
    node.ok("PUT /config/a", json!({ "compatibility": null, "compatibilityGroup": "g" }));
    assert_eq!(
        node.get("/config/a"),
        json!({ "compatibilityLevel": "FULL", "normalize": true, "compatibilityGroup": "g" })
    );
    assert_eq!(
        node.get("/config/b?defaultToGlobal=true"),
        json!({ "compatibilityLevel": "FULL", "validateFields": true })
    );
}

#[test]
fn normalization_applies_by_request_or_subject_and_finds_the_plain_form() {
    let mut node = Node::new();
    let schema = |text: &str| json!({ "schemaType": "JSON", "schema": text });
    let (unsorted, sorted) = (schema(r#"{"type":"null","title":"t"}"#), schema(r#"{"title":"t","type":"null"}"#));
    node.register("plain", unsorted.clone());
    assert_eq!(node.refused("POST /subjects/plain", sorted.clone()), 40403);
    assert_eq!(node.ok("POST /subjects/plain/versions?normalize=true", unsorted.clone())["id"], 1);
    assert_eq!(node.ok("POST /subjects/a/versions?normalize=true", unsorted.clone())["schema"], sorted["schema"]);
    node.ok("PUT /config/b", json!({ "normalize": true }));
    assert_eq!(node.register("b", unsorted), (2, 1));
}

#[test]
fn an_avro_schema_with_reordered_properties_is_the_same_version() {
    let mut node = Node::new();
    node.register("a", json!({ "schema": r#"{"type":"int","x":1,"y":2}"# }));
    assert_eq!(node.register("a", json!({ "schema": r#"{"type":"int","y":2,"x":1}"# })), (1, 1));
    assert_eq!(node.register("a", json!({ "schema": r#"{"type":"int","y":1,"x":2}"# })), (2, 2));
}

#[test]
fn a_protobuf_descriptor_finds_the_version_of_its_text() {
    let mut node = Node::new();
    let body = json!({ "schemaType": "PROTOBUF", "schema": "syntax = 'proto3'; message M { int32 n = 1; }" });
    let serialized = node.ok("POST /subjects/a/versions?format=serialized", body)["schema"].clone();
    assert_eq!(node.get("/schemas/ids/1?format=serialized")["schema"], serialized);
    assert_eq!(node.get("/schemas/ids/1")["schema"], "syntax = \"proto3\";\n\nmessage M {\n  int32 n = 1;\n}\n");
    assert_eq!(node.register("a", json!({ "schemaType": "PROTOBUF", "schema": serialized })), (1, 1));
}

#[test]
fn lists_are_filtered_and_paged() {
    let mut node = Node::new();
    for (subject, fields) in [("a", 0), ("ba", 0), ("ba", 1), ("bb", 2), ("c", 0)] {
        node.register(subject, avro(fields));
    }
    assert_eq!(node.get("/subjects?subjectPrefix=b"), json!(["ba", "bb"]));
    assert_eq!(node.get("/subjects?offset=1&limit=2"), json!(["ba", "bb"]));
    assert_eq!(node.get("/subjects/ba/versions?offset=1&limit=-1"), json!([2]));
    let latest = node.get("/schemas?subjectPrefix=b&latestOnly=true");
    assert_eq!(latest.as_array().unwrap().iter().map(|schema| &schema["id"]).collect::<Vec<_>>(), [2, 3]);
    assert_eq!(node.refused("GET /subjects?limit=many", NO_BODY), 400);
}

#[test]
fn an_alias_leads_to_its_subject() {
    let mut node = Node::new();
    node.ok("PUT /config/short", json!({ "alias": "long" }));
    node.register("short", avro(0));
    assert_eq!(node.get("/subjects"), json!(["long"]));
    assert_eq!(node.get("/subjects/short/versions/1")["subject"], "long");
    assert_eq!(node.get("/schemas?aliases=true")[0]["aliases"], json!(["short"]));
}

#[test]
fn only_a_known_id_is_answered_without_the_end_of_the_log() {
    let mut node = Node::new();
    node.register("a", avro(0));
    node.register(":.other:b", avro(1));
    node.register(":.other:b", avro(2));
    let is_answered =
        |target: &str| node.registry.handle_known_id(&request(&format!("GET {target}"), ""), Rights::ALL).is_some();
    assert!(
        is_answered("/schemas/ids/1")
            && is_answered("/schemas/ids/1/schema?subject=a")
            && is_answered("/contexts/other/schemas/ids/2")
    );
    for target in [
        "/schemas/ids/3",
        "/schemas/ids/2",
        "/schemas/ids/1?subject=c",
        "/schemas/ids/1?fetchMaxId=true",
        "/schemas/ids/1/versions",
        "/subjects/a/versions/1",
    ] {
        assert!(!is_answered(target), "{target}");
    }
}

#[test]
fn the_node_gets_the_schemas_and_ids_of_a_subject() {
    let mut node = Node::new();
    for fields in [0, 1] {
        node.register("t-value", avro(fields));
    }
    node.delete("/subjects/t-value/versions/1");
    let subject = Subject::parse("t-value").unwrap();
    let guid = node.get("/schemas/ids/2")["guid"].as_str().unwrap().parse().unwrap();
    assert_eq!(node.registry.ids(&subject), [SchemaId::Id(2), SchemaId::Guid(guid)]);
    let (id, schema) = node.registry.version(&subject, None).unwrap();
    assert_eq!(schema.encode(SchemaId::Id(id), r#"{"f0":1}"#, None).unwrap(), [0, 0, 0, 0, 2, 2]);
    assert_eq!(node.registry.schema(SchemaId::Id(1), &subject, &|_| false).unwrap().text(), avro(0)["schema"]);
    assert_eq!(node.registry.schema(SchemaId::Guid(guid), &subject, &|_| false).unwrap().text(), schema.text());
    assert_eq!(node.registry.schema(SchemaId::Id(3), &subject, &|_| true).unwrap_err().error_code, 40403);
}

#[test]
fn a_normalized_protobuf_text_finds_its_own_version() {
    let mut node = Node::new();
    let body =
        json!({ "schemaType": "PROTOBUF", "schema": "syntax = 'proto3'; message M { M next = 2; int32 n = 1; }" });
    let stored = node.ok("POST /subjects/a/versions?normalize=true", body.clone())["schema"].clone();
    assert_eq!(node.register("a", json!({ "schemaType": "PROTOBUF", "schema": stored })), (1, 1));
    assert_eq!(node.refused("POST /subjects/a", body), 40403);
}

#[test]
fn an_id_resolves_while_it_gains_and_loses_subjects() {
    let mut node = Node::new();
    let subjects = |node: &mut Node| node.get("/schemas/ids/1/subjects?deleted=true");
    for name in ["a", "b"] {
        node.register(name, avro(0));
    }
    assert_eq!(subjects(&mut node), json!(["a", "b"]));
    node.delete("/subjects/a");
    node.delete("/subjects/a?permanent=true");
    assert_eq!(subjects(&mut node), json!(["b"]));
    node.delete("/subjects/b/versions/1");
    assert_eq!(node.get("/schemas/ids/1?subject=b")["deleted"], true);
    node.delete("/subjects/b?permanent=true");
    assert_eq!(node.refused("GET /schemas/ids/1", NO_BODY), 40403);
}
