//! The tables that need an operator, for `cluster status`: a broker config that is returned only by name.

use chronik_runtime::config::Config;
use chronik_state::health::TABLE_TROUBLES_CONFIG;
use chronik_state::metadata::Image;
use chronik_state::metadata::configs::{ConfigDescription, ConfigSource, ConfigType};
use chronik_wire::messages::describe_configs_request::DescribeConfigsResource;

use crate::api::configs::resources::resource;

/// A string of the protocol has at most 32 KiB.
const LINES_MAX: usize = 64;

pub(super) fn config(node: &Config, image: &Image, asked: &DescribeConfigsResource) -> Option<ConfigDescription> {
    let is_own = asked.resource_type == resource::BROKER && !asked.resource_name.is_empty();
    asked.configuration_keys.as_deref()?.iter().find(|name| is_own && name.as_str() == TABLE_TROUBLES_CONFIG)?;
    let lines = image.table_troubles_on(node.node_id, |url| node.tables.is_elsewhere(url));
    Some(ConfigDescription {
        name: TABLE_TROUBLES_CONFIG,
        value: Some(Vec::from_iter(lines.into_iter().take(LINES_MAX)).join("\n")),
        source: ConfigSource::StaticBroker,
        synonyms: Vec::new(),
        config_type: ConfigType::String,
        documentation: "The tables that wait, have stopped, have missed offsets or have wrong rows, one on each line.",
        read_only: true,
        sensitive: false,
    })
}
