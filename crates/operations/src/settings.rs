//! Reads and changes the configs of any kind of resource (KIP-133, KIP-339).

use std::collections::BTreeMap;

use chronik_client::messages::IncrementalAlterConfigsRequest;
use chronik_client::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use chronik_client::{Cluster, To, Versions, message};
use chronik_units::text::escaped;

use crate::configs::{BROKER, CLIENT_METRICS, DESCRIBE, GROUP, TEAM, TOPIC, request};
use crate::{OperationError, refusal};

const ALTER: Versions = Versions::new(0, 1);
/// Kafka's `AlterConfigOp`.
const SET: i8 = 0;
const DELETE: i8 = 1;
const APPEND: i8 = 2;

#[derive(Clone, Debug)]
pub enum Resource {
    Topic(String),
    Broker(i32),
    /// The defaults of all brokers.
    Cluster,
    Group(String),
    ClientMetrics(String),
    Team(String),
}

pub struct Config {
    pub name: String,
    /// None for a secret, and for a config without a value.
    pub value: Option<String>,
    pub source: &'static str,
    pub is_read_only: bool,
    pub is_secret: bool,
}

/// A new value, or none for the removal of the present one.
pub struct Change {
    pub name: String,
    pub value: Option<String>,
}

impl Resource {
    /// Returns Kafka's `ConfigResource.Type` and the name.
    fn key(&self) -> (i8, String) {
        match self {
            Resource::Topic(name) => (TOPIC, name.clone()),
            Resource::Broker(id) => (BROKER, id.to_string()),
            Resource::Cluster => (BROKER, String::new()),
            Resource::ClientMetrics(name) => (CLIENT_METRICS, name.clone()),
            Resource::Group(name) => (GROUP, name.clone()),
            Resource::Team(name) => (TEAM, name.clone()),
        }
    }

    /// Only a broker itself knows its configs.
    fn owner(&self) -> To<'static> {
        if let Resource::Broker(id) = self { To::Broker(*id) } else { To::Controller }
    }

    /// Returns the source of the values that are set on this resource itself.
    pub fn source(&self) -> &'static str {
        match self {
            Resource::Topic(_) => "topic",
            Resource::Broker(_) => "broker",
            Resource::Cluster => "cluster",
            Resource::ClientMetrics(_) => "client-metrics",
            Resource::Group(_) => "group",
            Resource::Team(_) => "team",
        }
    }

    /// Names the resource of this kind that a response calls `name`.
    fn text(&self, name: &str) -> String {
        if name.is_empty() { "the cluster".to_owned() } else { format!("{} `{}`", self.source(), escaped(name)) }
    }
}

/// Returns the configs, or only the one of this name, by resource name. The resources are one broker, or of one other kind.
pub async fn describe(
    cluster: &Cluster,
    resources: &[Resource],
    only: Option<&str>,
) -> Result<BTreeMap<String, Vec<Config>>, OperationError> {
    let Some(first) = resources.first() else { return Ok(BTreeMap::new()) };
    let names = resources.iter().map(|resource| resource.key().1);
    let request = request(first.key().0, names, only.as_ref().map(std::slice::from_ref));
    let response = cluster.ask(first.owner(), &request, DESCRIBE, |_| 0).await?;
    let described = response.results.iter().map(|result| {
        if result.error_code != 0 {
            let what = format!("the settings of {} cannot be read", first.text(&result.resource_name));
            return Err(refusal(what, result.error_code, result.error_message.as_deref()));
        }
        let configs = result.configs.iter().map(|config| Config {
            name: config.name.to_string(),
            value: config.value.as_ref().map(ToString::to_string),
            source: source(config.config_source),
            is_read_only: config.read_only,
            is_secret: config.is_sensitive,
        });
        Ok((result.resource_name.to_string(), configs.collect()))
    });
    described.collect()
}

/// Applies all changes of a resource or none. The resources are as for [`describe`]. Returns the first refusal.
pub async fn alter(
    cluster: &Cluster,
    changes: &[(Resource, Vec<Change>)],
    validate_only: bool,
) -> Result<(), OperationError> {
    send_changes(cluster, changes, SET, validate_only).await
}

/// Adds the items of a value to a list. Unlike a read and a write, that keeps the items which another client adds meanwhile.
pub async fn append(cluster: &Cluster, resource: Resource, change: Change) -> Result<(), OperationError> {
    send_changes(cluster, &[(resource, vec![change])], APPEND, false).await
}

/// `operation` applies to the changes that have a value.
async fn send_changes(
    cluster: &Cluster,
    changes: &[(Resource, Vec<Change>)],
    operation: i8,
    validate_only: bool,
) -> Result<(), OperationError> {
    let Some((first, _)) = changes.first() else { return Ok(()) };
    let resources = changes.iter().map(|(resource, changes)| {
        let configs = changes.iter().map(|Change { name, value }| {
            message!(AlterableConfig {
                name: name.as_str().into(),
                config_operation: if value.is_some() { operation } else { DELETE },
                value: value.as_deref().map(Into::into),
            })
        });
        let (resource_type, name) = resource.key();
        message!(AlterConfigsResource { resource_type, resource_name: name.into(), configs: configs.collect() })
    });
    let request = message!(IncrementalAlterConfigsRequest { resources: resources.collect(), validate_only });
    let asked = cluster.ask(first.owner(), &request, ALTER, |response| {
        response.responses.first().map_or(0, |result| result.error_code)
    });
    let response = asked.await?;
    let Some(refused) = response.responses.iter().find(|result| result.error_code != 0) else { return Ok(()) };
    let what = format!("the settings of {} were not changed", first.text(&refused.resource_name));
    Err(refusal(what, refused.error_code, refused.error_message.as_deref()))
}

/// Names Kafka's `ConfigSource`.
fn source(code: i8) -> &'static str {
    match code {
        1 => "topic",
        2 => "broker",
        3 => "cluster",
        4 => "file",
        5 => "default",
        7 => "client-metrics",
        8 => "group",
        _ => "unknown",
    }
}
