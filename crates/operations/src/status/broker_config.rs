//! The figures and failures that a node reports as broker configs, which it returns only by name.

use chronik_client::message;
use chronik_client::messages::DescribeConfigsRequest;
use chronik_client::messages::describe_configs_request::DescribeConfigsResource;

use super::gather::BROKER;
use super::speaker::Speaker;

/// Returns the values of the configs that the node has; none if it does not answer, or denies the request.
pub(super) async fn ask<const N: usize>(
    speaker: &mut Speaker,
    id: i32,
    names: [&'static str; N],
) -> Option<[Option<String>; N]> {
    let (resource_name, configuration_keys) =
        (id.to_string().into(), Some(names.into_iter().map(Into::into).collect()));
    let resources =
        vec![message!(DescribeConfigsResource { resource_type: BROKER, resource_name, configuration_keys })];
    let response = speaker.ask(4, &message!(DescribeConfigsRequest { resources })).await.ok()?;
    let configs = &response.results.first().filter(|result| result.error_code == 0)?.configs;
    Some(
        names.map(|name| {
            configs.iter().find(|config| config.name.as_str() == name)?.value.as_deref().map(str::to_owned)
        }),
    )
}
