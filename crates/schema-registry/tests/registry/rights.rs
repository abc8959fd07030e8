use chronik_schema::SchemaId;
use chronik_schema_registry::Operation::{self, AlterConfigs, Delete, Read, Write};
use chronik_schema_registry::Resource::{self, Cluster, Topic};
use chronik_schema_registry::{ROUTES, Response, Rights, Subject};
use serde_json::{Value, json};

use crate::{NO_BODY, Node, avro, error_code, referring, with};

type Grant = (Operation, Resource<'static>);

fn send(node: &mut Node, grants: &[Grant], line: &str, body: Value) -> Response {
    node.send(Rights(&|operation, resource| grants.contains(&(operation, resource))), line, &body)
}

/// Returns the grants of which a route needs one; none for an open route.
fn needed(line: &str) -> Vec<Grant> {
    let on_topic = |operations: &[Operation]| operations.iter().map(|&operation| (operation, Topic("t"))).collect();
    match line {
        "GET /" | "POST /" | "GET /v1/metadata/id" | "GET /v1/metadata/version" | "GET /schemas/types" => vec![],
        "GET /v1/metadata/deployment" => vec![],
        "GET /schemas" | "GET /subjects" | "GET /contexts" | "GET /config" | "GET /mode" => vec![],
        "PUT /config" | "DELETE /config" | "PUT /mode" | "DELETE /mode" | "DELETE /contexts/{context}" => {
            vec![(AlterConfigs, Cluster)]
        }
        "GET /config/{subject}" | "GET /mode/{subject}" => on_topic(&[Read, Write, AlterConfigs]),
        "PUT /config/{subject}" | "DELETE /config/{subject}" | "PUT /mode/{subject}" | "DELETE /mode/{subject}" => {
            on_topic(&[AlterConfigs])
        }
        "POST /subjects/{subject}/versions" | "POST /subjects/{subject}/versions/{version}/tags" => on_topic(&[Write]),
        "DELETE /subjects/{subject}" | "DELETE /subjects/{subject}/versions/{version}" => on_topic(&[Delete]),
        "POST /subjects/{subject}" => on_topic(&[Read, Write]),
        _ if ["GET /schemas/", "GET /subjects/", "POST /compatibility/"]
            .iter()
            .any(|start| line.starts_with(start)) =>
        {
            on_topic(&[Read, Write])
        }
        _ => panic!("{line} has no entry"),
    }
}

#[test]
fn each_route_allows_exactly_its_rights() {
    let grants = [Read, Write, Delete, AlterConfigs]
        .map(|operation| [Topic("t"), Topic("other"), Cluster].map(|resource| (operation, resource)));
    for (route, grant) in ROUTES.iter().flat_map(|route| grants.as_flattened().iter().map(move |&grant| (route, grant)))
    {
        let mut node = Node::new();
        let guid = node.ok("POST /subjects/t-value/versions", avro(0))["guid"].as_str().unwrap().to_owned();
        let pattern = format!("{} {}", route.method, route.path);
        let values =
            [("{subject}", "t-value"), ("{version}", "1"), ("{id}", "1"), ("{guid}", &guid), ("{context}", "c")];
        let line = values.iter().fold(pattern.clone(), |line, (name, value)| line.replace(name, value));
        let response = send(&mut node, &[grant], &line, with(avro(0), json!({ "mode": "READONLY" })));
        let needed = needed(&pattern);
        assert_eq!(
            response.status != 403,
            needed.is_empty() || needed.contains(&grant),
            "{line} {grant:?}: {}",
            response.body
        );
    }
}

#[test]
fn a_subject_has_the_rights_of_its_topic() {
    for (subject, topic) in
        [("t-key", "t"), (":.c:t-value", "t"), ("t-key-value", "t-key"), ("com.Order", "com.Order"), ("-key", "-key")]
    {
        assert_eq!(Subject::parse(subject).unwrap().topic(), topic);
    }
}

#[test]
fn answers_show_only_readable_subjects() {
    let mut node = Node::new();
    for subject in ["secret", "t-value", ":.hidden:secret"] {
        node.register(subject, avro(0));
    }
    node.register("secret2", referring("t-value", 1));
    for target in [
        "/subjects",
        "/schemas?subjectPrefix=:*:",
        "/schemas/ids/1",
        "/schemas/ids/1?subject=secret",
        "/schemas/ids/1/versions",
        "/schemas/ids/1/subjects",
        "/contexts",
    ] {
        let response = send(&mut node, &[(Read, Topic("t"))], &format!("GET {target}"), NO_BODY);
        assert!(
            response.status == 200 && !response.body.contains("secret") && !response.body.contains("hidden"),
            "{target}: {}",
            response.body
        );
    }
    assert_eq!(
        send(&mut node, &[(Read, Topic("t"))], "GET /subjects/t-value/versions/1/referencedby", NO_BODY).body,
        "[]"
    );
    for subject in ["secret", "missing"] {
        assert_eq!(
            error_code(&send(&mut node, &[], &format!("GET /subjects/{subject}/versions"), NO_BODY)),
            Some(40301)
        );
    }
}

#[test]
fn references_aliases_and_imports_do_not_widen_a_right() {
    let mut node = Node::new();
    node.register("secret", avro(0));
    node.register("t-key", referring("secret", 1));
    node.ok("PUT /config/t", json!({ "alias": "secret" }));
    node.ok("PUT /mode/:.c:t-value", json!({ "mode": "IMPORT" }));
    node.register(":.d:t-value", avro(0));
    node.delete("/subjects/:.d:t-value");
    for (line, body) in [
        ("POST /subjects/t-value/versions", referring("secret", 1)),
        ("POST /compatibility/subjects/t-value/versions", referring("missing", 1)),
        (
            "POST /subjects/t-value/versions",
            with(avro(0), json!({ "references": [{ "name": "L", "subject": "t-key", "version": 1 }] })),
        ),
        ("GET /subjects/t-key/versions/1?format=resolved", NO_BODY),
        ("GET /subjects/t/versions/1", NO_BODY),
        ("POST /subjects/:.c:t-value/versions", with(avro(1), json!({ "id": i32::MAX }))),
        ("PUT /mode/:.d:t-value", json!({ "mode": "IMPORT" })),
    ] {
        assert_eq!(
            send(&mut node, &[(Write, Topic("t")), (AlterConfigs, Topic("t"))], line, body).status,
            403,
            "{line}"
        );
    }
}

#[test]
fn a_record_is_decoded_only_by_a_schema_of_its_topic_or_a_readable_one() {
    let mut node = Node::new();
    node.register("secret", avro(1));
    node.register("shared", referring("secret", 1));
    let guid = node.get("/schemas/ids/1")["guid"].as_str().unwrap().parse().unwrap();
    let ids = [SchemaId::Id(1), SchemaId::Guid(guid), SchemaId::Id(2)];
    let found = |node: &Node, topics: &[&str]| {
        let subject = Subject::parse("t-value").unwrap();
        ids.map(|id| node.registry.schema(id, &subject, &|topic| topics.contains(&topic)).is_ok())
    };
    assert_eq!(found(&node, &["t"]), [false; 3]);
    assert_eq!(found(&node, &["shared"]), [false; 3]);
    assert_eq!(found(&node, &["secret"]), [true, true, false]);
    assert_eq!(found(&node, &["secret", "shared"]), [true; 3]);
    node.register("t-key", referring("secret", 1));
    assert_eq!(found(&node, &[]), [false, false, true]);
}

#[test]
fn a_guid_of_two_contexts_is_decoded_with_the_references_of_its_own_topic() {
    let mut node = Node::new();
    for (context, subject, fields) in [("a", "other-value", 1), ("b", "t-value", 2)] {
        node.register(&format!(":.{context}:common"), avro(fields));
        node.register(&format!(":.{context}:{subject}"), referring("common", 1));
    }
    let guid = node.get("/subjects/:.b:t-value/versions/1")["guid"].clone();
    assert_eq!(node.get("/subjects/:.a:other-value/versions/1")["guid"], guid);
    let (id, subject) = (SchemaId::Guid(guid.as_str().unwrap().parse().unwrap()), Subject::parse("t-value").unwrap());
    for may_read in [false, true] {
        let schema = node.registry.schema(id, &subject, &|_| may_read).unwrap();
        assert_eq!(schema.encode(SchemaId::Id(1), r#"[{"f0":1,"f1":2}]"#, None).unwrap()[5..], [2, 2, 4, 0]);
    }
}

#[test]
fn a_forced_registration_is_not_compared_and_needs_the_right_to_configure() {
    let mut node = Node::new();
    node.register("t-value", avro(0));
    let (line, other) = ("POST /subjects/t-value/versions?force=true", json!({ "schema": "\"int\"" }));
    assert_eq!(node.refused("POST /subjects/t-value/versions", other.clone()), 409);
    assert_eq!(send(&mut node, &[(Write, Topic("t"))], line, other.clone()).status, 403);
    assert_eq!(send(&mut node, &[(Write, Topic("t")), (AlterConfigs, Topic("t"))], line, other).status, 200);
}
