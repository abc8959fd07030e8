//! The failures that a node reports as broker configs, which it returns only by name.

use chronik_client::message;
use chronik_client::messages::DescribeConfigsRequest;
use chronik_client::messages::describe_configs_request::DescribeConfigsResource;

use super::gather::BROKER;
use super::speaker::Speaker;

/// Returns none also for a node of a version that lacks the config, and for a principal that may not describe its configs.
pub(super) async fn ask(speaker: &mut Speaker, id: i32, name: &'static str) -> Option<String> {
    let (resource_name, configuration_keys) = (id.to_string().into(), Some(vec![name.into()]));
    let resources =
        vec![message!(DescribeConfigsResource { resource_type: BROKER, resource_name, configuration_keys })];
    let response = speaker.ask(4, &message!(DescribeConfigsRequest { resources })).await.ok()?;
    let found = response.results.first()?.configs.iter().find(|config| config.name.as_str() == name)?;
    found.value.as_deref().map(str::to_owned)
}
