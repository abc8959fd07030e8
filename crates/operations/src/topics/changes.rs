//! Creates, changes and deletes topics, each with one request. With `is_dry` the broker only validates the change.

use std::collections::BTreeSet;
use std::time::Duration;

use chronik_client::messages::create_partitions_request::CreatePartitionsTopic;
use chronik_client::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use chronik_client::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use chronik_client::messages::{
    CreatePartitionsRequest, CreatePartitionsResponse, CreateTopicsRequest, CreateTopicsResponse, DeleteTopicsRequest,
    DeleteTopicsResponse, IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse,
};
use chronik_client::{Cluster, To, Topics, Versions, message};
use tokio::time::{Instant, sleep};

use crate::OperationError;
use crate::configs::TOPIC;
use crate::requests::{Answers, timeout_ms};

/// Before version 4 a broker does not choose the number of partitions and replicas itself (KIP-464).
const WITH_DEFAULTS: Versions = Versions::new(4, 7);
const EXPLICIT: Versions = Versions::new(2, 7);
const BROKERS_DEFAULT: i16 = -1;
/// Version 6 names topics also by their ids, in another field (KIP-516).
const DELETE: Versions = Versions::new(1, 5);
const ALTER: Versions = Versions::new(0, 1);
const ADD_PARTITIONS: Versions = Versions::new(0, 3);
/// `AlterConfigOp` of Kafka's clients (KIP-339).
const SET: i8 = 0;
const UNSET: i8 = 1;
/// A node removes closed topics every 30 s, and may have begun such a wait just before the request.
const REMOVAL_PATIENCE: Duration = Duration::from_secs(65);
const REMOVAL_POLL: Duration = Duration::from_millis(100);

/// The shape of a topic to create. The broker chooses the numbers that are missing.
pub struct NewTopic {
    pub partitions: Option<i32>,
    pub replicas: Option<i16>,
    /// Names and values.
    pub configs: Vec<(String, String)>,
}

/// Creates topics of one shape. Their partitions may not have leaders yet.
pub async fn create(
    cluster: &Cluster,
    names: &[String],
    new: &NewTopic,
    is_dry: bool,
) -> Result<CreateTopicsResponse, OperationError> {
    let topics = Vec::from_iter(BTreeSet::from_iter(names).into_iter().map(|name| (name.as_str(), new)));
    create_each(cluster, &topics, is_dry).await
}

/// The same for topics that have a shape each.
pub async fn create_each(
    cluster: &Cluster,
    topics: &[(&str, &NewTopic)],
    is_dry: bool,
) -> Result<CreateTopicsResponse, OperationError> {
    let is_explicit = topics.iter().all(|(_, new)| new.partitions.is_some() && new.replicas.is_some());
    let topics = topics.iter().map(|&(name, new)| {
        let configs = new.configs.iter().map(|(name, value)| {
            message!(CreatableTopicConfig { name: name.as_str().into(), value: Some(value.as_str().into()) })
        });
        message!(CreatableTopic {
            name: name.into(),
            num_partitions: new.partitions.unwrap_or(BROKERS_DEFAULT.into()),
            replication_factor: new.replicas.unwrap_or(BROKERS_DEFAULT),
            configs: configs.collect(),
        })
    });
    let request = message!(CreateTopicsRequest {
        topics: topics.collect(),
        timeout_ms: timeout_ms(cluster),
        validate_only: is_dry,
    });
    let versions = if is_explicit { EXPLICIT } else { WITH_DEFAULTS };
    // A broker that is not the controller refuses all topics alike.
    let code = |response: &CreateTopicsResponse| response.topics.first().map_or(0, |topic| topic.error_code);
    Ok(cluster.ask(To::Controller, &request, versions, code).await?)
}

/// Sets configs of each topic. A config without a value returns to its default.
pub async fn alter_configs(
    cluster: &Cluster,
    topics: &[&str],
    configs: &[(&str, Option<&str>)],
    is_dry: bool,
) -> Result<Answers, OperationError> {
    let configs = configs.iter().map(|(name, value)| {
        message!(AlterableConfig {
            name: (*name).into(),
            config_operation: if value.is_some() { SET } else { UNSET },
            value: value.map(Into::into),
        })
    });
    let configs: Vec<AlterableConfig> = configs.collect();
    let resources = topics.iter().map(|topic| {
        message!(AlterConfigsResource {
            resource_type: TOPIC,
            resource_name: (*topic).into(),
            configs: configs.clone(),
        })
    });
    let request = message!(IncrementalAlterConfigsRequest { resources: resources.collect(), validate_only: is_dry });
    let code =
        |response: &IncrementalAlterConfigsResponse| response.responses.first().map_or(0, |topic| topic.error_code);
    let response = cluster.ask(To::Controller, &request, ALTER, code).await?;
    let answers = response.responses.into_iter().map(|answer| {
        (answer.resource_name.to_string(), (answer.error_code, answer.error_message.map(|message| message.to_string())))
    });
    Ok(answers.collect())
}

/// Raises the number of partitions of each topic to `count`.
pub async fn add_partitions(
    cluster: &Cluster,
    topics: &[&str],
    count: i32,
    is_dry: bool,
) -> Result<Answers, OperationError> {
    let wanted =
        topics.iter().map(|topic| message!(CreatePartitionsTopic { name: (*topic).into(), count, assignments: None }));
    let request = message!(CreatePartitionsRequest {
        topics: wanted.collect(),
        timeout_ms: timeout_ms(cluster),
        validate_only: is_dry,
    });
    let code = |response: &CreatePartitionsResponse| response.results.first().map_or(0, |topic| topic.error_code);
    let response = cluster.ask(To::Controller, &request, ADD_PARTITIONS, code).await?;
    let answers = response.results.into_iter().map(|answer| {
        (answer.name.to_string(), (answer.error_code, answer.error_message.map(|message| message.to_string())))
    });
    Ok(answers.collect())
}

/// Deletes topics by name, and waits for those that stay closed until their tables have caught up.
pub async fn delete(cluster: &Cluster, topics: &[&str]) -> Result<Answers, OperationError> {
    let topic_names = topics.iter().map(|topic| (*topic).into()).collect();
    let request = message!(DeleteTopicsRequest { topic_names, timeout_ms: timeout_ms(cluster) });
    let code = |response: &DeleteTopicsResponse| response.responses.first().map_or(0, |topic| topic.error_code);
    let response = cluster.ask(To::Controller, &request, DELETE, code).await?;
    let closed = response.responses.iter().filter(|answer| answer.error_code == 0);
    let closed = closed.filter(|answer| answer.error_message.as_deref().is_some_and(|text| !text.is_empty()));
    let closed = Vec::from_iter(closed.filter_map(|answer| answer.name.as_deref()));
    if !closed.is_empty() {
        Box::pin(until_removed(cluster, &closed)).await;
    }
    let answers = response.responses.iter().filter_map(|answer| {
        Some((
            answer.name.as_ref()?.to_string(),
            (answer.error_code, answer.error_message.as_deref().map(str::to_owned)),
        ))
    });
    Ok(answers.collect())
}

/// Returns when these topics are gone or new ones have their names, or when none has gone for a while.
async fn until_removed(cluster: &Cluster, names: &[&str]) {
    let (mut left, mut changed_at) = (None::<Vec<_>>, Instant::now());
    while left.as_ref().is_none_or(|left| !left.is_empty()) && changed_at.elapsed() < REMOVAL_PATIENCE {
        sleep(REMOVAL_POLL).await;
        cluster.restart_deadline();
        let Ok(metadata) = cluster.metadata(Topics::Named(names)).await else { return };
        let present = Vec::from_iter(metadata.topics.values().map(|topic| topic.id));
        let left = left.get_or_insert_with(|| present.clone());
        if left.extract_if(.., |id| !present.contains(id)).count() > 0 {
            changed_at = Instant::now();
        }
    }
}
