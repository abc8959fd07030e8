//! The failure of a node to delete the tiered segments of deleted topics.

use chronik_client::message;
use chronik_client::messages::DescribeConfigsRequest;
use chronik_client::messages::describe_configs_request::DescribeConfigsResource;
use chronik_state::tier::FAILURE_CONFIG;

use super::gather::BROKER;
use super::speaker::Speaker;

/// Returns none also for a node before version 0.8, and for a principal that may not describe its configs.
pub(super) async fn ask(speaker: &mut Speaker, id: i32) -> Option<String> {
    let (resource_name, configuration_keys) = (id.to_string().into(), Some(vec![FAILURE_CONFIG.into()]));
    let resources =
        vec![message!(DescribeConfigsResource { resource_type: BROKER, resource_name, configuration_keys })];
    let response = speaker.ask(4, &message!(DescribeConfigsRequest { resources })).await.ok()?;
    let found = response.results.first()?.configs.iter().find(|config| config.name.as_str() == FAILURE_CONFIG)?;
    found.value.as_deref().map(str::to_owned)
}
