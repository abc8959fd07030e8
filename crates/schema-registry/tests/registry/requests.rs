use chronik_schema_registry::{Outcome, ROUTES, Request, Response, Rights};
use fastrand::Rng;
use serde_json::{Value, json};

use crate::{NO_BODY, Node, avro, error_code, referring, request, with};

fn answer(request: Request) -> Response {
    let (Outcome::Answer(response) | Outcome::Append { response, .. }) =
        Node::new().registry.handle(&request, Rights::ALL, 0);
    response
}

#[test]
fn an_unknown_path_or_method_is_refused_in_json() {
    let mut node = Node::new();
    assert_eq!(node.refused("GET /associations/resources/-/t", NO_BODY), 404);
    assert_eq!(node.refused("PUT /subjects", NO_BODY), 405);
    assert_eq!(node.refused("GET /subjects/%ff/versions", NO_BODY), 400);
    assert_eq!(node.get("/schemas/types"), json!(["JSON", "PROTOBUF", "AVRO"]));
}

#[test]
fn media_types_are_negotiated() {
    let accepting = |accept| answer(Request { accept, ..request("GET /subjects", "") });
    assert_eq!(accepting(None).content_type, "application/vnd.schemaregistry.v1+json");
    assert_eq!(accepting(Some("text/html, application/json; q=0.9")).content_type, "application/json");
    assert_eq!(accepting(Some("text/html")).status, 406);
    assert_eq!(accepting(Some("application/json; q=0")).status, 406);
    assert_eq!(accepting(Some("*/*; q=.2, application/json")).content_type, "application/json");
    assert_eq!(accepting(Some("*")).status, 200);
    let utf16: Vec<u8> = "\u{feff}{\"compatibility\":\"NONE\"}".encode_utf16().flat_map(u16::to_le_bytes).collect();
    let sending_bytes = |body| answer(Request { body, ..request("PUT /config", "") });
    assert_eq!(sending_bytes(&utf16).body, r#"{"compatibility":"NONE"}"#);
    assert_eq!(sending_bytes(&utf16[..5]).status, 400);
    let sending = |content_type, body| answer(Request { content_type, ..request("PUT /config", body) });
    assert_eq!(sending(Some("application/json; charset=utf-8"), "{}").status, 200);
    assert_eq!(sending(Some("text/plain"), "{}").status, 415);
    assert_eq!(["", "{", "[]"].map(|body| error_code(&sending(None, body))), [Some(422), Some(400), Some(400)]);
}

#[test]
fn the_messages_that_clients_compare_are_those_of_confluent() {
    let mut node = Node::new();
    node.register("a", avro(0));
    node.delete("/subjects/a");
    node.register("b", avro(0));
    node.register("c", referring("b", 1));
    for (line, body, code, end) in [
        ("GET /schemas/ids/x", NO_BODY, 404, "HTTP 404 Not Found"),
        ("GET /subjects/a/versions/0", NO_BODY, 42202, "[1, 2^31-1] and the string \"latest\""),
        ("DELETE /subjects/a", NO_BODY, 40404, "deleted.Set permanent=true to delete permanently"),
        ("DELETE /subjects/b", NO_BODY, 42206, "{magic=1,keytype=SCHEMA,subject=b,version=1}."),
        ("PUT /config", json!({ "compatibility": "x" }), 42203, "forward_transitive, and full_transitive"),
    ] {
        let answer: Value = serde_json::from_str(&node.send(Rights::ALL, line, &body).body).unwrap();
        assert!(answer["error_code"] == code && answer["message"].as_str().unwrap().ends_with(end), "{answer}");
    }
}

#[test]
fn odd_requests_get_an_answer_and_leave_records_that_load() {
    let words = [
        "a",
        "b",
        "1",
        "2",
        "latest",
        "-1",
        "0",
        ":.c:",
        ":.c:a",
        ":.:",
        ":.::.c:a",
        ":*:",
        ":.__GLOBAL:",
        ":.",
        "%",
        "%2F",
        "é",
        "2147483647",
    ];
    let keys = [
        "schema",
        "schemaType",
        "references",
        "id",
        "version",
        "guid",
        "metadata",
        "ruleSet",
        "mode",
        "compatibility",
        "alias",
        "deleted",
    ];
    let flags = [
        "",
        "deleted=true",
        "permanent=true",
        "force=true",
        "normalize=true&verbose=true",
        "format=resolved",
        "subject=:.c:a",
        "subjectPrefix=:.",
        "offset=-5&limit=1",
        "recursive=true",
    ];
    let values = [
        json!(null),
        json!(1),
        json!(-1),
        json!(i32::MAX),
        json!("IMPORT"),
        json!("READWRITE"),
        json!("NONE"),
        json!("a"),
        json!({}),
        json!([]),
        json!(true),
    ];
    let (mut random, mut node) = (Rng::with_seed(1), Node::new());
    for _ in 0..10_000 {
        let route = &ROUTES[random.usize(..ROUTES.len())];
        let mut word = || {
            let count = if random.bool() { 4 } else { words.len() };
            words[random.usize(..count)]
        };
        let segments: Vec<_> =
            route.path.split('/').map(|segment| if segment.starts_with('{') { word() } else { segment }).collect();
        let body = if word() == "a" { referring(word(), 1) } else { avro(random.usize(..4)) };
        let body = with(body, json!({ keys[random.usize(..keys.len())]: values[random.usize(..values.len())] }));
        let line = format!("{} {}?{}", route.method, segments.join("/"), flags[random.usize(..flags.len())]);
        let response = node.send(Rights::ALL, &line, &body);
        assert!(
            response.status < 500 && (response.status == 204 || serde_json::from_str::<Value>(&response.body).is_ok()),
            "{line}"
        );
    }
    assert!(node.log.len() > 100, "{}", node.log.len());
}
