//! The tables of topics: their state, their commands, and the catalog for their readers.
//!
//! A table has the name of its topic, and the ACLs of that name. Everything needs Read, since columns and paths reveal data.

pub(super) mod catalog;
mod readers;

use std::time::Duration;

use chronik_iceberg::TableMetadata;
use chronik_node::HttpChange;
use chronik_node::tables::catalog::NAMESPACE;
use chronik_node::tables::{Command, TableError, TableStatus};
use chronik_state::access::acl::{Operation, Resource};
use hyper::StatusCode;
use serde_json::{Value, json};
use tokio::time::timeout;

use self::readers::Readers;
use super::lists::Listing;
use super::{Answer, Problem, Request, Route, response, route};

/// The state must also be shown while the store hangs.
const LOAD_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) const ROUTES: &[Route] = &[
    route!(GET "/api/v1/tables", Reads, list),
    route!(GET "/api/v1/tables/{topic}", Reads, describe),
    route!(POST "/api/v1/tables/{topic}:rebuild", Changes, rebuild),
    route!(POST "/api/v1/tables/{topic}:resume", Changes, resume),
    route!(DELETE "/api/v1/tables/{topic}", Changes, delete),
];

async fn list(request: Request) -> Result<Answer, Problem> {
    let listing = Listing::of(&request, &["topic"])?;
    let mut topics = readable_topics(&request);
    topics.retain(|topic| listing.matches(topic));
    listing.direct(&mut topics);
    let page = listing.page(topics);
    let mut statuses = request.gateway().tables().status(&page.items).await;
    listing.sort(&mut statuses, |status| Some(status.topic.clone()));
    Ok(response::json(&page.with(statuses.iter().map(document))))
}

async fn describe(request: Request) -> Result<Answer, Problem> {
    let topic = request.param("topic");
    request.check(Operation::Read, Resource::Topic(topic))?;
    let status = request.gateway().tables().status(&[topic.to_owned()]).await.pop().ok_or_else(|| no_table(topic))?;
    let keeps_files = timeout(LOAD_TIMEOUT, request.gateway().tables().deletion_keeps_files(topic));
    let (columns, keeps_files) = tokio::join!(columns(&request, topic), keeps_files);
    let mut document = document(&status);
    document["deletion_keeps_files"] = keeps_files.ok().flatten().into();
    document["warnings"] = columns.as_ref().err().iter().map(|why| format!("the columns are unknown: {why}")).collect();
    document["has_earlier_topic"] = status.has_earlier_topic.into();
    document["columns"] = columns.ok().into();
    document["readers"] = Readers::of(&request, topic).to_json();
    Ok(response::json(&document))
}

/// Like a deletion, it removes the rows whose records the topic no longer has.
async fn rebuild(request: Request) -> Result<Answer, Problem> {
    change(&request, Command::Rebuild, "RebuildTable", &[Operation::Delete]).await
}

async fn resume(request: Request) -> Result<Answer, Problem> {
    change(&request, Command::Resume, "ResumeTable", &[]).await
}

async fn delete(request: Request) -> Result<Answer, Problem> {
    change(&request, Command::Delete, "DeleteTable", &[Operation::Delete]).await
}

/// Answers when the metadata has the command. The table's writer then carries it out.
async fn change(request: &Request, command: Command, action: &str, more: &[Operation]) -> Result<Answer, Problem> {
    let (topic, caller) = (request.param("topic"), request.caller());
    for operation in [Operation::Read, Operation::AlterConfigs].iter().chain(more) {
        request.check(*operation, Resource::Topic(topic))?;
    }
    let result = request.gateway().tables().command(topic, command).await.map_err(|error| problem(topic, &error));
    request.gateway().audit(&HttpChange {
        principal: caller.principal.as_str(),
        peer: caller.address,
        action,
        target: ("Topic", topic),
        details: "",
        result: match &result {
            Ok(()) => Some(Ok(())),
            Err(problem) => problem.status().is_client_error().then_some(Err(problem.code())),
        },
    });
    result.map(|()| response::no_content())
}

fn readable_topics(request: &Request) -> Vec<String> {
    let mut topics = request.gateway().tables().names();
    topics.retain(|topic| request.allows(Operation::Read, Resource::Topic(topic)));
    topics
}

/// A table has no columns before its first commit.
async fn columns(request: &Request, topic: &str) -> Result<Vec<Value>, String> {
    let tables = request.gateway().tables();
    if tables.metadata_location(topic).is_none() {
        return Ok(Vec::new());
    }
    let loaded = timeout(LOAD_TIMEOUT, tables.metadata_json(topic)).await;
    let (_, json) = loaded.map_err(|_| "the table was not loaded within 10 s")?.map_err(|error| error.to_string())?;
    let parsed = tokio::task::spawn_blocking(move || TableMetadata::parse(&json)).await;
    let metadata = parsed.map_err(|error| error.to_string())?.map_err(|error| error.to_string())?;
    let fields = metadata.current_schema().fields.iter();
    Ok(fields.map(|field| json!({ "id": field.id, "name": field.name, "type": field.kind.to_string() })).collect())
}

fn document(status: &TableStatus) -> Value {
    json!({
        "table": format!("{NAMESPACE}.{}", status.topic),
        "topic": status.topic,
        "mode": status.mode,
        "state": status.state,
        "reason": status.reason,
        "writer": status.writer,
        "location": status.location,
        "metadata_location": status.metadata_location,
        "rows": status.rows,
        "bad_rows": status.bad_rows,
        "files": status.files,
        "bytes": status.bytes,
        "missed_offsets": status.missed_offsets,
        "stale_rows": status.stale_rows,
        "guessed_rows": status.guessed_rows,
        "behind_offsets": status.behind_offsets,
        "behind_ms": status.behind_ms,
        "committed_ms": status.committed_ms,
        "checked_ms": status.checked_ms,
    })
}

fn problem(topic: &str, error: &TableError) -> Problem {
    match error {
        TableError::Unknown(_) => no_table(topic),
        TableError::Refused(_) => Problem::new(StatusCode::CONFLICT, "CONFLICT", error.to_string())
            .fix("`chronik-server table describe` shows the state of the table"),
        TableError::Unavailable(_) => Problem::unavailable(error.to_string()),
    }
}

fn no_table(topic: &str) -> Problem {
    let fix = match topic.split_once('.') {
        Some((NAMESPACE, _)) => "give the name of the topic, without `topics.`",
        _ => "check the name, or set `chronik.table=append` on the topic",
    };
    Problem::new(StatusCode::NOT_FOUND, "NO_SUCH_TABLE", format!("there is no table of topic `{topic}`")).fix(fix)
}
