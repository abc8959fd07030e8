//! The reading part of Iceberg's REST catalog API. It hands out no credentials: readers need their own for the store.

use chronik_node::tables::catalog::NAMESPACE;
use chronik_state::access::acl::{Operation, Resource};
use hyper::{Method, StatusCode};
use serde_json::{Value, json};

use super::{no_table, problem, readable_topics};
use crate::api::{Answer, Problem, Request, Route, response, route};

pub(in crate::api) const ROUTES: &[Route] = &[
    route!(GET "/iceberg/v1/config", Reads, config),
    route!(GET "/iceberg/v1/namespaces", Reads, list_namespaces),
    route!(GET "/iceberg/v1/namespaces/{namespace}", Reads, load_namespace),
    route!(GET "/iceberg/v1/namespaces/{namespace}/tables", Reads, list_tables),
    route!(GET "/iceberg/v1/namespaces/{namespace}/tables/{table}", Reads, load_table),
    route!(GET "/iceberg/v1/{*rest}", Reads, refuse),
    route!(POST "/iceberg/v1/{*rest}", Reads, refuse),
    route!(DELETE "/iceberg/v1/{*rest}", Reads, refuse),
];

/// With this list, clients neither look for views nor report their metrics.
const ENDPOINTS: [&str; 4] = [
    "GET /v1/{prefix}/namespaces",
    "GET /v1/{prefix}/namespaces/{namespace}",
    "GET /v1/{prefix}/namespaces/{namespace}/tables",
    "GET /v1/{prefix}/namespaces/{namespace}/tables/{table}",
];

async fn config(_: Request) -> Result<Answer, Problem> {
    Ok(response::json(&json!({ "defaults": {}, "overrides": {}, "endpoints": ENDPOINTS })))
}

async fn list_namespaces(request: Request) -> Result<Answer, Problem> {
    let namespaces = match request.query("parent").filter(|parent| !parent.is_empty()) {
        Some(parent) => check_namespace(parent).map(|()| json!([]))?,
        None => json!([[NAMESPACE]]),
    };
    Ok(response::json(&json!({ "namespaces": namespaces })))
}

async fn load_namespace(request: Request) -> Result<Answer, Problem> {
    check_namespace(request.param("namespace"))?;
    if request.method() == Method::HEAD {
        return Ok(response::no_content());
    }
    Ok(response::json(&json!({ "namespace": [NAMESPACE], "properties": {} })))
}

/// Lists only tables that the caller can load, since engines load all of them to show a schema.
async fn list_tables(request: Request) -> Result<Answer, Problem> {
    check_namespace(request.param("namespace"))?;
    let mut topics = readable_topics(&request);
    topics.retain(|topic| request.gateway().tables().metadata_location(topic).is_some());
    let identifiers: Value = topics.iter().map(|topic| json!({ "namespace": [NAMESPACE], "name": topic })).collect();
    Ok(response::json(&json!({ "identifiers": identifiers })))
}

async fn load_table(request: Request) -> Result<Answer, Problem> {
    let (namespace, topic, tables) = (request.param("namespace"), request.param("table"), request.gateway().tables());
    if namespace != NAMESPACE {
        // Java's client first asks for `topics.orders.snapshots` as a table, and goes on only after this error.
        return Err(outside_namespace("NO_SUCH_TABLE", namespace));
    }
    request.check(Operation::Read, Resource::Topic(topic))?;
    if tables.metadata_location(topic).is_none() {
        let fix = match tables.is_enabled(topic) {
            true => "the new or rebuilt table has no commit yet: `chronik-server table describe` shows the reason",
            false => {
                "set `chronik.table=append` on the topic, and wait until `chronik-server table list` shows it running"
            }
        };
        return Err(no_table(topic).fix(fix));
    }
    if request.method() == Method::HEAD {
        return Ok(response::no_content());
    }
    tables.check_undamaged(topic).map_err(|error| problem(topic, &error))?;
    let (location, metadata) = tables.metadata_json(topic).await.map_err(|error| problem(topic, &error))?;
    let start = format!(r#"{{"metadata-location":{},"config":{{}},"metadata":"#, json!(location));
    Ok(response::with(StatusCode::OK, "application/json", [start.as_bytes(), &metadata[..], b"}"].concat()))
}

async fn refuse(request: Request) -> Result<Answer, Problem> {
    Err(match request.method().is_safe() {
        true => Problem::not_found("this catalog has no such path").fix("see the endpoints in /iceberg/v1/config"),
        false => {
            Problem::forbidden("this catalog is read-only").fix("produce to the topic, or use `chronik-server table`")
        }
    })
}

fn check_namespace(name: &str) -> Result<(), Problem> {
    if name == NAMESPACE { Ok(()) } else { Err(outside_namespace("NO_SUCH_NAMESPACE", name)) }
}

fn outside_namespace(code: &'static str, name: &str) -> Problem {
    Problem::new(StatusCode::NOT_FOUND, code, format!("there is no namespace `{}`", name.replace('\u{1f}', ".")))
        .fix("all tables are in `topics`; quote the name of a topic that has dots")
}
