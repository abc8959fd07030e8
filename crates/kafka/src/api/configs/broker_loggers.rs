//! Describes and changes the log levels of this node: the config resource BROKER_LOGGER (KIP-412).
//!
//! The levels are not metadata: a change needs no metadata leader, and ends with the process. The messages are Kafka's.

use chronik_state::metadata::ConfigOperation;
use chronik_wire::messages::describe_configs_request::DescribeConfigsResource;
use chronik_wire::messages::describe_configs_response::DescribeConfigsResourceResult;
use chronik_wire::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use chronik_wire::{ErrorCode, StrBytes, message};
use rustc_hash::FxHashSet;
use tracing::level_filters::LevelFilter;
use tracing::warn;

use super::ConfigApis;
use super::resources::{invalid_request, resource};
use crate::authorizer::{Operation, Resource};
use crate::errors::Failure;
use crate::loggers::{LEVELS, LOGGERS, ROOT};
use crate::request::Request;

/// Kafka's `ConfigSource.DYNAMIC_BROKER_LOGGER_CONFIG`.
const SOURCE: i8 = 6;

/// The new level of a logger's targets. Without one they inherit their level again.
struct LevelChange {
    targets: &'static [&'static str],
    level: Option<LevelFilter>,
}

/// Checks that a DescribeConfigs request names this node.
pub(super) fn check_described_node(own: i32, name: &str) -> Result<(), Failure> {
    match name.parse::<i32>() {
        Ok(id) if id == own => Ok(()),
        Ok(id) => Err(invalid_request(format!("Unexpected broker id, expected {own} but received {id}"))),
        Err(_) if name.is_empty() => Err(invalid_request("Broker id must not be empty".to_owned())),
        Err(_) => Err(invalid_request(format!("Broker id must be an integer, but it is: {name:.255}"))),
    }
}

/// Returns the loggers that `asked` names, or all; none for another type of resource.
pub(super) fn describe(apis: &ConfigApis, asked: &DescribeConfigsResource) -> Vec<DescribeConfigsResourceResult> {
    let Some(levels) = apis.log_levels.get().filter(|_| asked.resource_type == resource::BROKER_LOGGER) else {
        return Vec::new();
    };
    let names = asked.configuration_keys.as_deref().unwrap_or_default();
    let wanted =
        LOGGERS.iter().filter(|(name, _)| names.is_empty() || names.iter().any(|asked| asked.as_str() == *name));
    let described = wanted.map(|&(name, targets)| {
        let current = levels.level(targets[0]);
        let value = LEVELS.into_iter().find(|(_, level)| *level == current).map(|(word, _)| StrBytes::from(word));
        message!(DescribeConfigsResourceResult { name: name.into(), value, config_source: SOURCE })
    });
    described.collect()
}

/// Applies all changes of one resource, or none. `is_repeated`: the request names the resource more than once.
pub(super) fn alter(
    request: &Request<'_, ConfigApis>,
    item: &AlterConfigsResource,
    is_repeated: bool,
    validate_only: bool,
) -> Result<(), Failure> {
    request.check(Operation::AlterConfigs, Resource::Cluster)?;
    if is_repeated {
        return Err(invalid_request("Each resource must appear at most once.".to_owned()));
    }
    let mut names = FxHashSet::default();
    if !item.configs.iter().all(|config| names.insert(config.name.as_str())) {
        return Err(invalid_request("Error due to duplicate config keys".to_owned()));
    }
    check_altered_node(request.apis.config.node_id, &item.resource_name)?;
    let changes = item.configs.iter().map(parse).collect::<Result<Vec<_>, _>>()?;
    let levels = request.apis.log_levels.get().ok_or_else(|| invalid_request("This node writes no log".to_owned()))?;
    if validate_only {
        return Ok(());
    }
    for (config, LevelChange { targets, level }) in item.configs.iter().zip(changes) {
        targets.iter().for_each(|&target| levels.set(target, level));
        let new_level = level.and(config.value.as_deref()).unwrap_or("inherited");
        warn!(logger = config.name.as_str(), new_level, "a client changed a log level");
    }
    Ok(())
}

fn check_altered_node(own: i32, name: &str) -> Result<(), Failure> {
    match name.parse::<i32>() {
        Ok(id) if id == own => Ok(()),
        Ok(id) => Err(invalid_request(format!("Unexpected node id. Expected {own}, but received {id}"))),
        Err(_) => Err(invalid_request(format!("Node id must be an integer, but it is: {name:.255}"))),
    }
}

fn parse(config: &AlterableConfig) -> Result<LevelChange, Failure> {
    let name = config.name.as_str();
    let not_allowed = |what: &str| invalid_request(format!("{what} is not allowed for the BROKER_LOGGER resource"));
    match (ConfigOperation::from_code(config.config_operation), config.value.as_deref()) {
        (Some(ConfigOperation::Delete), _) if name == ROOT => {
            Err(invalid_request(format!("Removing the log level of the {ROOT} logger is not allowed")))
        }
        (Some(ConfigOperation::Delete), _) => Ok(LevelChange { targets: targets_of(name)?, level: None }),
        (_, None) => Err(invalid_request(format!("Null value not supported for : {name:.255}"))),
        (Some(ConfigOperation::Set), Some(value)) => {
            Ok(LevelChange { targets: targets_of(name)?, level: Some(parse_level(name, value)?) })
        }
        (Some(ConfigOperation::Append), _) => Err(not_allowed("APPEND operation")),
        (Some(ConfigOperation::Subtract), _) => Err(not_allowed("SUBTRACT operation")),
        (None, _) => Err(not_allowed(&format!("Unknown operation type {}", config.config_operation))),
    }
}

fn targets_of(logger: &str) -> Result<&'static [&'static str], Failure> {
    let found = LOGGERS.iter().find(|(name, _)| *name == logger).map(|(_, targets)| *targets);
    found.ok_or_else(|| invalid_config(format!("Logger {logger:.255} does not exist!")))
}

fn parse_level(logger: &str, value: &str) -> Result<LevelFilter, Failure> {
    LEVELS.into_iter().find(|(word, _)| *word == value).map(|(_, level)| level).ok_or_else(|| {
        invalid_config(format!(
            "Cannot set the log level of {logger} to {value:.255} as it is not a supported log level. Valid log levels are {}",
            LEVELS.map(|(word, _)| word).join(", ")
        ))
    })
}

fn invalid_config(text: String) -> Failure {
    Failure { code: ErrorCode::InvalidConfig, message: Some(text) }
}
