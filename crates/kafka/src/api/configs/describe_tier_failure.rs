//! The failure of tiering that belongs to no partition, for `cluster status`: a broker config that is returned only by name.

use chronik_replica::tier::TierManager;
use chronik_state::metadata::configs::{ConfigDescription, ConfigSource, ConfigType};
use chronik_state::tier::FAILURE_CONFIG;
use chronik_wire::messages::describe_configs_request::DescribeConfigsResource;

use crate::api::configs::resources::resource;

pub(super) fn config(tier: &TierManager, asked: &DescribeConfigsResource) -> Option<ConfigDescription> {
    let is_own = asked.resource_type == resource::BROKER && !asked.resource_name.is_empty();
    asked.configuration_keys.as_deref()?.iter().find(|name| is_own && name.as_str() == FAILURE_CONFIG)?;
    Some(ConfigDescription {
        name: FAILURE_CONFIG,
        value: Some(tier.topic_deletion_failure()?),
        source: ConfigSource::StaticBroker,
        synonyms: Vec::new(),
        config_type: ConfigType::String,
        documentation: "The last failure to delete the tiered segments of deleted topics.",
        read_only: true,
        sensitive: false,
    })
}
