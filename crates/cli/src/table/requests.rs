//! The requests that the commands for tables share.

use serde_json::Value as Json;

use crate::connection::Failure;
use crate::exit::Exit;
use crate::http_client::{HttpClient, Method, segment};
use crate::search::pages::{integer, list};

const PATH: &str = "/api/v1/tables";

pub(super) fn path_of(topic: &str) -> String {
    format!("{PATH}/{}", segment(topic))
}

/// Returns the state of each table that has `part` in the name of its topic.
pub(super) async fn statuses(client: &HttpClient, part: &str) -> Result<Vec<Json>, Failure> {
    items(client, &format!("{PATH}?limit=1000&q={}", segment(part))).await
}

/// Returns the number of offsets that a topic has deleted, and of those that it has; `None` unless all leaders answer.
pub(super) async fn offset_counts(client: &HttpClient, topic: &str) -> Option<(u64, u64)> {
    let partitions = items(client, &format!("/api/v1/topics/{}/partitions?limit=1000", segment(topic))).await.ok()?;
    let sum = |key: &str| {
        partitions
            .iter()
            .try_fold(0_u64, |sum, partition| sum.checked_add(u64::try_from(integer(&partition[key])?).ok()?))
    };
    sum("start_offset").zip(sum("records"))
}

/// Returns false too if the user may not see the topic's configs.
pub(super) async fn is_compacted(client: &HttpClient, topic: &str) -> bool {
    let described = read(client, &format!("/api/v1/topics/{}", segment(topic))).await;
    described.is_ok_and(|topic| topic["cleanup_policy"].as_str().is_some_and(|policy| policy.contains("compact")))
}

/// Reads all pages of a list. `path` has a query.
async fn items(client: &HttpClient, path: &str) -> Result<Vec<Json>, Failure> {
    let (mut all, mut cursor) = (Vec::new(), String::new());
    loop {
        let page = read(client, &format!("{path}&cursor={cursor}")).await?;
        all.extend_from_slice(list(&page["items"]));
        match page["next_cursor"].as_str() {
            Some(next) => cursor = segment(next),
            None => return Ok(all),
        }
    }
}

/// Returns the state, the columns and the readers of a table.
pub(super) async fn description(client: &HttpClient, topic: &str) -> Result<Json, Failure> {
    read(client, &path_of(topic)).await
}

async fn read(client: &HttpClient, path: &str) -> Result<Json, Failure> {
    let response = client.send(Method::GET, path, None).await?;
    let is_missing = |body: Json| body["code"] == "NOT_FOUND";
    if response.status == 404 && serde_json::from_slice(&response.body).is_ok_and(is_missing) {
        return Err(Failure::new(
            response.failure().problem.fix("use a node of version 0.13 or later"),
            Exit::NotFound,
        ));
    }
    response.into_json()
}
