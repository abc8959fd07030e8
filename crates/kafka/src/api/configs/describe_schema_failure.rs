//! An invalid record of the schema registry, for `cluster status`: a broker config that is returned only by name.

use chronik_state::metadata::configs::{ConfigDescription, ConfigSource, ConfigType};
use chronik_wire::messages::describe_configs_request::DescribeConfigsResource;

use crate::api::configs::resources::resource;

pub(super) const NAME: &str = "chronik.schema.registry.failure";

pub(super) fn config(
    failure: &dyn Fn() -> Option<String>,
    asked: &DescribeConfigsResource,
) -> Option<ConfigDescription> {
    let is_own = asked.resource_type == resource::BROKER && !asked.resource_name.is_empty();
    asked.configuration_keys.as_deref()?.iter().find(|name| is_own && name.as_str() == NAME)?;
    Some(ConfigDescription {
        name: NAME,
        value: Some(failure()?),
        source: ConfigSource::StaticBroker,
        synonyms: Vec::new(),
        config_type: ConfigType::String,
        documentation: "The invalid record of __schemas at which this node has stopped reading.",
        read_only: true,
        sensitive: false,
    })
}
