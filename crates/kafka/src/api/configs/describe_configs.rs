//! DescribeConfigs (key 32): configs of topics, brokers, loggers, groups and client metrics by Kafka's names. Versions 1 to 4.
//!
//! A topic is described with all configs a topic can have; this broker, by its number, with all it knows; all brokers (the
//! empty name) with what was set for all of them while they run. Only the names asked for, if any; a name that does not
//! exist is left out. `chronik.disk.reserve.bytes` and `chronik.wal.disk.free.bytes` of a broker, which `cluster status` needs, are
//! returned only if they are named.
//! Synonyms (KIP-226) say where else a value could have come from; types and documentation from
//! version 3 on (KIP-569).
//!
//! Errors, each for its resource: UNKNOWN_TOPIC_OR_PARTITION, INVALID_TOPIC_EXCEPTION, INVALID_REQUEST (another broker's
//! number, a group or subscription without a name). A kind that does not exist makes the
//! whole request INVALID_REQUEST.

use chronik_log::Storage;
use chronik_runtime::config::Config;
use chronik_runtime::turn::Turns;
use chronik_state::metadata::configs::{
    BrokerLayers, ConfigDescription, ConfigMap, ConfigSource, ConfigSynonym, ConfigType, describe_broker,
    describe_client_metrics, describe_group, describe_listeners,
};
use chronik_state::metadata::{Image, topic_name};
use chronik_wire::messages::describe_configs_request::DescribeConfigsResource;
use chronik_wire::messages::describe_configs_response::{
    DescribeConfigsResourceResult, DescribeConfigsResult, DescribeConfigsSynonym,
};
use chronik_wire::messages::{DescribeConfigsRequest, DescribeConfigsResponse};
use chronik_wire::{ErrorCode, StrBytes, message};
use rustc_hash::FxHashSet;

use super::spelling::{spell_as_kafka, type_code};
use super::{ConfigApis, broker_loggers};
use crate::api::common::topics::topic_configs;
use crate::api::configs::resources::{acl_resource, resource};
use crate::authorizer::Operation;
use crate::errors::{BadRequest, Failure};
use crate::reply::Reply;
use crate::request::{Request, serves};

serves!(DescribeConfigs, ConfigApis, InHandler);

/// The client ids of links, the commands and the console. Up to version 0.11, these recognise a mirror, a closed source and an
/// unfinished restore only by a config that is set on the topic. They copy and compare values, and get them as stored.
const OWN_CLIENTS: [&str; 4] = ["chronik-backup", "chronik-link", "chronik-server", "chronik-http"];

/// The memory for the configs of one topic in a response, without their documentation.
const RESOURCE_BYTES: usize = 16 << 10;

async fn handle(request: Request<'_, ConfigApis>) -> Result<Reply, BadRequest> {
    let body: DescribeConfigsRequest = request.decode()?;
    request.reserve_response(body.resources.len() * RESOURCE_BYTES * (1 + usize::from(body.include_documentation))).await;
    let image = request.apis.metadata.image();
    if let Err(failure) = check_kinds(&body.resources) {
        let results = body.resources.iter().map(|resource| refused(resource, failure.clone())).collect();
        return request.reply(&message!(DescribeConfigsResponse { results }));
    }
    // Each is answered once, however often it is named: the answer is a thousand times as long.
    let mut seen = FxHashSet::default();
    let (mut results, mut turns) = (Vec::new(), Turns::default());
    for resource in &body.resources {
        if seen.insert((resource.resource_type, resource.resource_name.as_str())) {
            let protected = acl_resource(resource.resource_type, &resource.resource_name);
            let is_status = asks_only_for_health(resource) && request.access().allows(Operation::Describe, protected);
            let operation = if is_status { Operation::Describe } else { Operation::DescribeConfigs };
            let allowed = request.check(operation, protected).map_err(Failure::from);
            let found = allowed.and_then(|()| match resource.resource_type {
                resource::TEAM => Ok(super::describe_team::configs(&request, &image, resource)),
                _ => configs(request.apis, &image, resource),
            });
            results.push(match found {
                Ok(mut configs) => {
                    if !OWN_CLIENTS.contains(&request.client_id()) {
                        configs.iter_mut().for_each(ConfigDescription::hide_state_from_tools);
                        // Kafka describes the defaults of all brokers as they were given.
                        if !resource.resource_name.is_empty() {
                            configs.iter_mut().for_each(spell_as_kafka);
                        }
                    }
                    configs.extend(disk_reserve(&request.apis.config, resource));
                    configs.extend(wal_disk_free(&request.apis.storage, resource));
                    configs.extend(memory(&request.apis.config, resource));
                    configs.extend(super::describe_dead_letters::configs(request.apis, resource));
                    configs.extend(super::describe_limits::config(request.apis, resource));
                    let stores = super::describe_store_directories::config(&request.apis.config, (&image, request.thread().stores()), resource).await;
                    configs.extend(stores);
                    configs.extend(super::describe_table_troubles::config(&request.apis.config, &image, resource));
                    configs.extend(super::describe_open_ports::configs(request.apis, resource));
                    configs.extend(super::describe_tier_failure::config(&request.apis.tier, resource));
                    configs.extend(super::describe_schema_failure::config(&*request.apis.schema_failure, resource));
                    let mut result = described(&body, request.version(), resource, configs);
                    result.configs.extend(configs_of_listeners(&body, request.version(), &image, resource));
                    result.configs.extend(broker_loggers::describe(request.apis, resource));
                    result
                }
                Err(failure) => refused(resource, failure),
            });
            turns.step().await;
        }
    }
    request.reply(&message!(DescribeConfigsResponse { results }))
}

/// The verdict of `cluster status` depends on these values. They need only its right, as `/clusterz` does.
fn asks_only_for_health(asked: &DescribeConfigsResource) -> bool {
    let health = [chronik_state::health::HELD_DEAD_LETTERS_CONFIG, chronik_state::health::DELETED_JOBS_CONFIG, DISK_RESERVE, WAL_DISK_FREE, chronik_state::tier::FAILURE_CONFIG, chronik_state::health::TABLE_TROUBLES_CONFIG, super::describe_schema_failure::NAME];
    let names = asked.configuration_keys.as_deref().unwrap_or_default();
    let is_of_limits = |name: &str| MEMORY.contains(&name) || name == chronik_state::health::REACHED_LIMITS_CONFIG;
    asked.resource_type == resource::BROKER && !names.is_empty() && names.iter().all(|name| health.contains(&name.as_str()) || is_of_limits(name))
}

/// With a kind that does not exist nothing of the request can be believed.
fn check_kinds(resources: &[DescribeConfigsResource]) -> Result<(), Failure> {
    match resources.iter().find(|resource| !resource::KINDS.contains(&resource.resource_type) && resource.resource_type != resource::TEAM) {
        Some(asked) => refuse(format!(
            "Unexpected resource type {} for resource {}",
            asked.resource_type, asked.resource_name
        )),
        None => Ok(()),
    }
}

fn configs(apis: &ConfigApis, image: &Image, asked: &DescribeConfigsResource) -> Result<Vec<ConfigDescription>, Failure> {
    match asked.resource_type {
        resource::TOPIC => configs_of_topic(apis, image, &asked.resource_name),
        resource::BROKER if asked.resource_name.is_empty() => Ok(configs_of_all_brokers(image)),
        resource::BROKER => configs_of_broker(apis, image, &asked.resource_name),
        resource::BROKER_LOGGER => {
            broker_loggers::check_described_node(apis.config.node_id, &asked.resource_name).map(|()| Vec::new())
        }
        resource::CLIENT_METRICS if asked.resource_name.is_empty() => {
            refuse("Client metrics subscription name must not be empty".to_owned())
        }
        resource::CLIENT_METRICS => Ok(describe_client_metrics(image.client_metrics_configs(&asked.resource_name))),
        resource::GROUP if asked.resource_name.is_empty() => refuse("Group name must not be empty".to_owned()),
        resource::GROUP => Ok(apis.group_configs.with_group_configs(&asked.resource_name, describe_group)),
        other => unreachable!("kind {other} was refused"),
    }
}

fn configs_of_topic(apis: &ConfigApis, image: &Image, name: &str) -> Result<Vec<ConfigDescription>, Failure> {
    topic_name::validate(name)?;
    let topic = image.topic(name).ok_or(ErrorCode::UnknownTopicOrPartition)?;
    let copies = topic.partitions.get(&0).map_or(0, |partition| partition.copies());
    Ok(topic_configs(&apis.config, &apis.live, image, &topic.configs, copies))
}

fn configs_of_broker(apis: &ConfigApis, image: &Image, name: &str) -> Result<Vec<ConfigDescription>, Failure> {
    let own = apis.config.node_id;
    match name.parse::<i32>() {
        Ok(id) if id == own => {
            let mut described = describe_broker(apis.live.load().layers(image, &own.to_string()));
            image.describe_default_commit(&mut described, &ConfigMap::new(), image.brokers().count());
            image.describe_default_minimum(&mut described);
            Ok(described)
        }
        Ok(_) => refuse(format!("Unexpected broker id, expected {own} or empty string, but received {name}")),
        Err(_) => refuse(format!("Broker id must be an integer, but it is: {name}")),
    }
}

/// Describes the configs of a broker, or of all brokers, whose names begin with `listener.name.`.
fn configs_of_listeners(
    body: &DescribeConfigsRequest,
    version: i16,
    image: &Image,
    asked: &DescribeConfigsResource,
) -> Vec<DescribeConfigsResourceResult> {
    if asked.resource_type != resource::BROKER {
        return Vec::new();
    }
    let none = ConfigMap::new();
    let broker = if asked.resource_name.is_empty() { &none } else { image.broker_configs(&asked.resource_name) };
    let names = asked.configuration_keys.as_deref().filter(|names| !names.is_empty());
    let mut configs = describe_listeners(BrokerLayers { broker, cluster: image.broker_configs(""), node: &none });
    configs.retain(|(name, _)| names.is_none_or(|names| names.iter().any(|asked| asked.as_str() == name)));
    let describe = |(name, config): (String, ConfigDescription)| {
        let mut result = described_config(body, version, config);
        result.name = name.into();
        // The default has the name without the prefix.
        let dynamic = result.synonyms.iter_mut().filter(|synonym| synonym.source != ConfigSource::Default.code());
        dynamic.for_each(|synonym| synonym.name = result.name.clone());
        result
    };
    configs.into_iter().map(describe).collect()
}

const WAL_DISK_FREE: &str = "chronik.wal.disk.free.bytes";
const DISK_RESERVE: &str = "chronik.disk.reserve.bytes";

/// The `disk_reserve` of the node's file, described only where a client asks for it by name: it is no config of Kafka's, and cannot be set as one.
fn disk_reserve(config: &Config, asked: &DescribeConfigsResource) -> Option<ConfigDescription> {
    let documentation = "Minimum free space on the disk of the data directory. With less, the node rejects produce requests.";
    bytes_by_name(asked, DISK_RESERVE, documentation, || Some(config.disk_reserve_bytes))
}

/// The free space of `wal_dir`, which is no log directory in the sense of DescribeLogDirs.
fn wal_disk_free(storage: &Storage, asked: &DescribeConfigsResource) -> Option<ConfigDescription> {
    let documentation = "Free space on the disk of the write-ahead log, if the node has a wal_dir.";
    bytes_by_name(asked, WAL_DISK_FREE, documentation, || Some(storage.wal_disk_space()?.usable_bytes))
}

const MEMORY: [&str; 2] = ["chronik.memory.budget.bytes", "chronik.memory.resident.bytes"];

/// The memory budget and its use, for `cluster status`.
fn memory(config: &Config, asked: &DescribeConfigsResource) -> impl Iterator<Item = ConfigDescription> {
    let budget = bytes_by_name(asked, MEMORY[0], "The memory budget of the node.", || Some(config.memory.total_bytes as u64));
    let resident = bytes_by_name(asked, MEMORY[1], "The memory that the node uses.", chronik_platform::resident_memory_bytes);
    budget.into_iter().chain(resident)
}

fn bytes_by_name(
    asked: &DescribeConfigsResource,
    name: &'static str,
    documentation: &'static str,
    bytes: impl FnOnce() -> Option<u64>,
) -> Option<ConfigDescription> {
    let names = asked.configuration_keys.as_deref()?;
    let is_asked = asked.resource_type == resource::BROKER && !asked.resource_name.is_empty() && names.iter().any(|asked| **asked == *name);
    is_asked.then(bytes).flatten().map(|bytes| ConfigDescription {
        name,
        value: Some(bytes.to_string()),
        source: ConfigSource::StaticBroker,
        synonyms: Vec::new(),
        config_type: ConfigType::Long,
        documentation,
        read_only: true,
        sensitive: false,
    })
}

/// Only what was set for all of them: where nothing was, there is nothing.
fn configs_of_all_brokers(image: &Image) -> Vec<ConfigDescription> {
    static NONE: ConfigMap = ConfigMap::new();
    let layers = BrokerLayers { broker: &NONE, cluster: image.broker_configs(""), node: &NONE };
    let mut configs = describe_broker(layers);
    configs.retain(|config| config.source == ConfigSource::DynamicDefaultBroker);
    for config in &mut configs {
        config.synonyms.retain(|synonym| synonym.source == ConfigSource::DynamicDefaultBroker);
    }
    configs
}

fn refuse<T>(text: String) -> Result<T, Failure> {
    Err(Failure { code: ErrorCode::InvalidRequest, message: Some(text) })
}

fn described(
    body: &DescribeConfigsRequest,
    version: i16,
    asked: &DescribeConfigsResource,
    configs: Vec<ConfigDescription>,
) -> DescribeConfigsResult {
    // No names at all means all of them, like null.
    let names = asked.configuration_keys.as_deref().filter(|names| !names.is_empty());
    let wanted = |config: &ConfigDescription| names.is_none_or(|names| names.iter().any(|name| **name == *config.name));
    message!(DescribeConfigsResult {
        // Kafka sends no text here, not null.
        error_message: Some(StrBytes::default()),
        resource_type: asked.resource_type,
        resource_name: asked.resource_name.clone(),
        configs: configs.into_iter().filter(wanted).map(|config| described_config(body, version, config)).collect(),
    })
}

fn described_config(
    body: &DescribeConfigsRequest,
    version: i16,
    config: ConfigDescription,
) -> DescribeConfigsResourceResult {
    let mut result = message!(DescribeConfigsResourceResult {
        name: config.name.into(),
        value: config.value.filter(|_| !config.sensitive).map(StrBytes::from),
        read_only: config.read_only,
        config_source: config.source.code(),
        is_sensitive: config.sensitive,
    });
    if body.include_synonyms {
        result.synonyms = config.synonyms.into_iter().map(synonym).collect();
    }
    if version >= 3 {
        result.config_type = type_code(config.name, config.config_type);
        result.documentation = body.include_documentation.then(|| config.documentation.into());
    }
    result
}

fn synonym(synonym: ConfigSynonym) -> DescribeConfigsSynonym {
    message!(DescribeConfigsSynonym {
        name: synonym.name.into(),
        value: Some(synonym.value.into()),
        source: synonym.source.code(),
    })
}

fn refused(asked: &DescribeConfigsResource, failure: Failure) -> DescribeConfigsResult {
    message!(DescribeConfigsResult {
        error_code: failure.code.code(),
        error_message: Some(failure.message.unwrap_or_default().into()),
        resource_type: asked.resource_type,
        resource_name: asked.resource_name.clone(),
    })
}
