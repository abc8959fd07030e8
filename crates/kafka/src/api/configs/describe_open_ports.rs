//! The open ports and security warnings of a node, for `cluster status`: broker configs that DescribeConfigs returns only by name.

use chronik_state::metadata::configs::{ConfigDescription, ConfigSource, ConfigType};
use chronik_wire::messages::describe_configs_request::DescribeConfigsResource;

use super::ConfigApis;
use crate::api::configs::resources::resource;

pub(super) fn configs(apis: &ConfigApis, asked: &DescribeConfigsResource) -> Vec<ConfigDescription> {
    let is_own = asked.resource_type == resource::BROKER && !asked.resource_name.is_empty();
    let Some(names) = asked.configuration_keys.as_deref().filter(|_| is_own) else { return Vec::new() };
    let config = &apis.config;
    let ports: Vec<_> = config.open_ports().iter().map(|port| format!("{}={}", port.name, port.address)).collect();
    let all = [
        ("chronik.open.ports", ports.join(","), ConfigType::List, "Ports beyond loopback without authentication."),
        (
            "chronik.insecure",
            config.security.is_insecure.to_string(),
            ConfigType::Boolean,
            "The open ports are acknowledged.",
        ),
        (
            "chronik.security.warnings",
            apis.protections.warnings().join("\n"),
            ConfigType::String,
            "Protections that have ended or have no effect, one a line.",
        ),
    ];
    let named = all.into_iter().filter(|(name, ..)| names.iter().any(|asked| asked.as_str() == *name));
    let describe = |(name, value, config_type, documentation)| ConfigDescription {
        name,
        value: Some(value),
        source: ConfigSource::StaticBroker,
        synonyms: Vec::new(),
        config_type,
        documentation,
        read_only: true,
        sensitive: false,
    };
    named.map(describe).collect()
}
