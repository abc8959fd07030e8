//! Creates, changes and deletes a topic.

use std::collections::BTreeMap;
use std::time::Duration;

use chronik_client::Cluster;
use chronik_operations::topics::changes::{self, NewTopic};
use chronik_operations::topics::ready;
use chronik_state::access::acl::{Operation, Resource};
use hyper::StatusCode;
use serde::Deserialize;
use serde_json::json;

use crate::api::values::accepted;
use crate::api::{Answer, Problem, Request, response};

/// The longest wait for the leaders of a new topic. The topic exists also if they come later.
const LEADERS_WITHIN: Duration = Duration::from_secs(10);

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Creation {
    name: String,
    partitions: Option<i32>,
    replication_factor: Option<i16>,
    #[serde(default)]
    configs: BTreeMap<String, String>,
    #[serde(default)]
    dry_run: bool,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Change {
    /// Null returns a config to its default.
    #[serde(default)]
    configs: BTreeMap<String, Option<String>>,
    partitions: Option<i32>,
    #[serde(default)]
    dry_run: bool,
}

pub(super) async fn create(request: Request) -> Result<Answer, Problem> {
    let Creation { name, partitions, replication_factor, configs, dry_run } = request.json()?;
    let new = NewTopic { partitions, replicas: replication_factor, configs: configs.into_iter().collect() };
    let (cluster, names) = (request.kafka().await?, std::slice::from_ref(&name));
    let created = changes::create(&cluster, names, &new, dry_run).await?.topics.pop().unwrap_or_default();
    accepted(Some((created.error_code, created.error_message.as_deref().map(str::to_owned))))?;
    if !dry_run && request.allows(Operation::Describe, Resource::Topic(&name)) {
        let _ = ready::wait(&cluster.with_total_timeout(LEADERS_WITHIN), names).await;
    }
    // The broker leaves the numbers out for a client that may not read the configs of the topic.
    let known = |number: i32| (number > 0).then_some(number);
    let document = json!({
        "name": name,
        "partitions": known(created.num_partitions),
        "replication_factor": known(created.replication_factor.into()),
        "is_dry_run": dry_run,
    });
    Ok(response::json_with(if dry_run { StatusCode::OK } else { StatusCode::CREATED }, &document))
}

pub(super) async fn change(request: Request) -> Result<Answer, Problem> {
    let change: Change = request.json()?;
    if change.configs.is_empty() && change.partitions.is_none() {
        return Err(Problem::bad_request("the request names no change").fix("send `configs`, `partitions` or both"));
    }
    let (cluster, topic) = (request.kafka().await?, request.param("topic"));
    // Of two requests, the second must not be refused after the first has taken effect.
    if !change.dry_run && !change.configs.is_empty() && change.partitions.is_some() {
        apply(&cluster, topic, &change, true).await?;
    }
    apply(&cluster, topic, &change, change.dry_run).await?;
    Ok(response::no_content())
}

pub(super) async fn delete(request: Request) -> Result<Answer, Problem> {
    let topic = request.param("topic");
    accepted(changes::delete(&request.kafka().await?, &[topic]).await?.remove(topic))?;
    Ok(response::no_content())
}

async fn apply(cluster: &Cluster, topic: &str, change: &Change, is_dry: bool) -> Result<(), Problem> {
    let configs: Vec<_> = change.configs.iter().map(|(name, value)| (name.as_str(), value.as_deref())).collect();
    if !configs.is_empty() {
        accepted(changes::alter_configs(cluster, &[topic], &configs, is_dry).await?.remove(topic))?;
    }
    match change.partitions {
        Some(count) => accepted(changes::add_partitions(cluster, &[topic], count, is_dry).await?.remove(topic)),
        None => Ok(()),
    }
}
