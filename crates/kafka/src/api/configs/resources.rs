//! Code that the config APIs share: the layers of configs, and the resolution of a request's resources.

use std::path::Path;

use chronik_controller::metadata::SubmitError;
use chronik_coordinator::pattern::Pattern;
use chronik_runtime::config::tables::TablesConfig;
use chronik_state::backup::LINEAGE_CONFIG;
use chronik_state::metadata::configs::validate_client_match;
use chronik_state::metadata::record::{ConfigResource, ConfigResourceKind};
use chronik_state::metadata::{MetadataError, topic_name};
use chronik_state::share::dead_letter;
use chronik_state::team::TEAM_CONFIG;
use chronik_wire::{ErrorCode, StrBytes};

use super::ConfigApis;
use crate::api::common::matching::on_pattern_thread;
use crate::api::common::tables::{enables_table, schema_topics};
use crate::api::common::without_effect;
use crate::authorizer::{Operation, Resource};
use crate::errors::Failure;
use crate::request::Request;

const CORDONED: &str = "cordoned.log.dirs";

/// Kafka's numbers of resources that carry configs (`ConfigResource.Type`).
pub(crate) mod resource {
    pub(crate) const TOPIC: i8 = 2;
    pub(crate) const BROKER: i8 = 4;
    pub(crate) const BROKER_LOGGER: i8 = 8;
    pub(crate) const CLIENT_METRICS: i8 = 16;
    pub(crate) const GROUP: i8 = 32;
    /// Chronik's own. It is listed only for a client that asks for it.
    pub(crate) const TEAM: i8 = chronik_state::team::RESOURCE_TYPE;
    /// All of Kafka's, in Kafka's order.
    pub(crate) const KINDS: [i8; 5] = [TOPIC, BROKER, BROKER_LOGGER, CLIENT_METRICS, GROUP];
}

/// Returns the resource whose ACLs protect these configs.
pub(crate) fn acl_resource(kind: i8, name: &str) -> Resource<'_> {
    match kind {
        resource::TOPIC => Resource::Topic(name),
        resource::GROUP => Resource::Group(name),
        _ => Resource::Cluster,
    }
}

/// The resource whose configs a request wants to change. `configs` are the names and values in the request.
pub(crate) async fn alterable<'a>(
    request: &Request<'_, ConfigApis>,
    kind: i8,
    name: &str,
    mut configs: impl Iterator<Item = (&'a StrBytes, &'a Option<StrBytes>)>,
) -> Result<ConfigResource, Failure> {
    request.check(Operation::AlterConfigs, acl_resource(kind, name))?;
    let kind = match kind {
        resource::TOPIC => {
            check_topic_name(name)?;
            for (config, value) in configs {
                if config.as_str() == TEAM_CONFIG {
                    check_team(request)?;
                }
                if config.as_str() == LINEAGE_CONFIG {
                    check_lineage(request, name, value.as_deref())?;
                }
                if enables_table(config, value.as_deref()) {
                    check_table(request, name)?;
                }
                schema_topics(config, value.as_deref()).try_for_each(|topic| check_schemas(request, topic))?;
            }
            Ok(ConfigResourceKind::Topic)
        }
        resource::BROKER => check_broker_name(request.apis, name)
            .and_then(|()| check_cordons(request, name, configs))
            .map(|()| ConfigResourceKind::Broker),
        resource::CLIENT_METRICS => {
            let conditions = configs.find(|(name, _)| name.as_str() == "match").and_then(|(_, value)| value.clone());
            check_patterns(conditions.unwrap_or_default()).await.map(|()| ConfigResourceKind::ClientMetrics)
        }
        resource::GROUP => check_dead_letter_topic(request, name, configs).map(|()| ConfigResourceKind::Group),
        resource::TEAM => Ok(ConfigResourceKind::Team),
        other => Err(invalid_request(format!("Unknown resource type {other}"))),
    };
    Ok(ConfigResource { kind: kind?, name: name.to_owned() })
}

/// A new lineage needs the same right as in CreateTopics.
fn check_lineage(request: &Request<'_, ConfigApis>, topic: &str, value: Option<&str>) -> Result<(), Failure> {
    let image = request.apis.metadata.image();
    let stored = image.topic(topic).and_then(|topic| topic.configs.get(LINEAGE_CONFIG)).map(String::as_str);
    if value.is_none() || value == stored || request.access().check(Operation::Describe, Resource::Cluster).is_ok() {
        return Ok(());
    }
    let message = Some(format!("Only a restore sets {LINEAGE_CONFIG}, which needs Describe on the cluster."));
    Err(Failure { code: ErrorCode::TopicAuthorizationFailed, message })
}

/// Says in the log which of the configs that were just set on `resource` change nothing.
pub(crate) fn tell_without_effect<'a>(kind: i8, resource: &str, names: impl Iterator<Item = &'a str>) {
    without_effect::log(kind == resource::TOPIC, resource, names);
}

/// What was refused before anything was decided, and what the decision says of the others, in the order of the request.
pub(crate) fn merge(
    refused: Vec<Option<Failure>>,
    altered: Result<Vec<Result<(), MetadataError>>, SubmitError>,
) -> Vec<Result<(), Failure>> {
    let (mut results, undecided) = match altered {
        Ok(results) => (results.into_iter(), None),
        Err(error) => (Vec::new().into_iter(), Some(Failure::from(error))),
    };
    let mut decided = || match &undecided {
        Some(failure) => Err(failure.clone()),
        None => results.next().expect("one result for each that was not refused").map_err(Failure::from),
    };
    refused.into_iter().map(|refused| refused.map_or_else(&mut decided, Err)).collect()
}

/// Refuses a cordon on a path that this node does not have. One that is set already may outlast its directory.
fn check_cordons<'a>(
    request: &Request<'_, ConfigApis>,
    name: &str,
    mut configs: impl Iterator<Item = (&'a StrBytes, &'a Option<StrBytes>)>,
) -> Result<(), Failure> {
    let wanted = configs.find(|(config, _)| config.as_str() == CORDONED).and_then(|(_, value)| value.as_deref());
    let Some(wanted) = wanted.filter(|_| name.parse::<i32>() == Ok(request.apis.config.node_id)) else { return Ok(()) };
    let directories = Vec::from_iter(request.thread().stores().states().into_iter().map(|state| state.name));
    let image = request.apis.metadata.image();
    let set = image.broker_configs(name).get(CORDONED).into_iter().flat_map(|value| value.split(',')).map(str::trim);
    let known = Vec::from_iter(directories.iter().map(String::as_str).chain(set).chain(["", "*"]).map(Path::new));
    match wanted.split(',').map(str::trim).find(|path| !known.contains(&Path::new(path))) {
        None => Ok(()),
        Some(path) => Err(invalid_request(format!(
            "{CORDONED} has {path:?}, which is no directory of node {name}. Fix: choose among {}",
            directories.join(", ")
        ))),
    }
}

fn check_team(request: &Request<'_, ConfigApis>) -> Result<(), Failure> {
    let message = Some(format!("Changing {TEAM_CONFIG} needs the right AlterConfigs on the cluster."));
    request.check(Operation::AlterConfigs, Resource::Cluster).map_err(|code| Failure { code, message })
}

fn check_table(request: &Request<'_, ConfigApis>, topic: &str) -> Result<(), Failure> {
    let message = Some("Switching on a table needs the right Read on the topic.".to_owned());
    request.check(Operation::Read, Resource::Topic(topic)).map_err(|code| Failure { code, message })?;
    if request.apis.config.tables.store.is_none() && !request.apis.metadata.image().tables().is_enabled(topic) {
        return Err(MetadataError::InvalidConfig(format!("The {}.", TablesConfig::NO_STORE)).into());
    }
    Ok(())
}

/// The node writes dead letters by its own right. So the client that sends them somewhere needs the right to write there.
fn check_dead_letter_topic<'a>(
    request: &Request<'_, ConfigApis>,
    group_id: &str,
    configs: impl Iterator<Item = (&'a StrBytes, &'a Option<StrBytes>)>,
) -> Result<(), Failure> {
    let (mut named, mut starts_copying) = (None, false);
    for (name, value) in configs {
        let value = value.as_deref().unwrap_or_default().trim();
        match name.as_str() {
            dead_letter::TOPIC_CONFIG => named = Some(value),
            dead_letter::COPY_CONFIG => starts_copying = value.eq_ignore_ascii_case("true"),
            _ => {}
        }
    }
    let image = request.apis.metadata.image();
    let present = image.group_configs(group_id).get(dead_letter::TOPIC_CONFIG).filter(|_| starts_copying);
    let Some(topic) = named.or(present.map(|topic| topic.trim())).filter(|topic| !topic.is_empty()) else {
        return Ok(());
    };
    let message = Some("Sending dead letters to a topic needs the right Write on that topic.".to_owned());
    request.check(Operation::Write, Resource::Topic(topic)).map_err(|code| Failure { code, message })
}

fn check_schemas(request: &Request<'_, ConfigApis>, topic: &str) -> Result<(), Failure> {
    let message = Some("chronik.table.subjects needs the right Read on the topic of each subject.".to_owned());
    request.check(Operation::Read, Resource::Topic(topic)).map_err(|code| Failure { code, message })
}

async fn check_patterns(conditions: StrBytes) -> Result<(), Failure> {
    let check = move |_| validate_client_match(&conditions, |pattern| Pattern::compile(pattern).is_ok());
    Ok(on_pattern_thread(check).await?)
}

fn check_topic_name(name: &str) -> Result<(), Failure> {
    match name {
        "" => Err(invalid_request("Default topic resources are not allowed.".to_owned())),
        _ => Ok(topic_name::validate(name)?),
    }
}

/// Empty for all brokers, else the number of one. Clients ask the one they mean, which passes it on to whoever leads the metadata.
fn check_broker_name(apis: &ConfigApis, name: &str) -> Result<(), Failure> {
    let own = apis.config.node_id;
    match name.parse::<i32>() {
        _ if name.is_empty() => Ok(()),
        Ok(id) if id == own || apis.metadata.image().broker(id).is_some() => Ok(()),
        Ok(_) => Err(invalid_request(format!("Unexpected broker id, expected {own}, but received {name}"))),
        Err(_) => Err(invalid_request(format!("Node id must be an integer, but it is: {name}"))),
    }
}

pub(super) fn invalid_request(text: String) -> Failure {
    Failure { code: ErrorCode::InvalidRequest, message: Some(text) }
}
