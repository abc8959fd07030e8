//! Creates the topics that a request needs, and describes the result.

use chronik_controller::client::ClusterClient;
use chronik_runtime::config::Config;
use chronik_runtime::live::LiveConfig;
use chronik_runtime::reactor::Reactor;
use chronik_state::backup::{AUTOMATIC, LINEAGE_CONFIG, RESTORE_CONFIG};
use chronik_state::metadata::configs::{ConfigDescription, ConfigMap, describe_topic};
use chronik_state::metadata::schemas::REGISTRY_CONFIG;
use chronik_state::metadata::{CreateTopics, Image, topic_name};
use chronik_wire::ErrorCode;

use super::tables::{enables_table, schema_topics};
use crate::authorizer::{Access, Operation, Resource};
use crate::errors::Failure;

/// Returns whether the client may give this config to a new topic. Each API that takes such configs from a client must ask.
///
/// The records of a restore choose the ids and the settings of the whole schema registry. The label of an automatic restore
/// keeps every node closed at its next start. A lineage makes the links of other clusters follow this one; a restore sets it only
/// if it may describe the cluster.
pub(crate) fn may_begin_with(access: Access<'_>, topic: &str, name: &str, value: Option<&str>) -> bool {
    let may = |operation| access.check(operation, Resource::Topic(topic)).is_ok();
    let closes_nodes = name == RESTORE_CONFIG && value.is_some_and(|label| label.ends_with(AUTOMATIC));
    let affects_cluster = closes_nodes || name == REGISTRY_CONFIG;
    schema_topics(name, value).all(|other| access.check(Operation::Read, Resource::Topic(other)).is_ok())
        && (!enables_table(name, value) || (may(Operation::Read) && may(Operation::AlterConfigs)))
        && (name != LINEAGE_CONFIG || access.check(Operation::Describe, Resource::Cluster).is_ok())
        && (!affects_cluster || access.check(Operation::AlterConfigs, Resource::Cluster).is_ok())
}

/// Creates topics that a request needs, on the metadata leader. The caller has checked the client's rights.
pub(crate) async fn create_missing(
    cluster_client: &ClusterClient,
    reactor: &Reactor,
    command: &CreateTopics,
) -> Result<Vec<Result<(), Failure>>, Failure> {
    let results = cluster_client.create_topics(reactor, command).await?;
    Ok(results.into_iter().map(|result| result.map_err(Failure::from)).collect())
}

/// Removes the name of a colliding topic from the message if the client may not describe that topic.
pub(crate) fn hide_collision(access: Access<'_>, name: &str, mut failure: Failure) -> Failure {
    let collision = failure.message.as_deref().and_then(|message| message.split_once(topic_name::COLLIDES_WITH));
    if failure.code == ErrorCode::InvalidTopicException && collision.is_some_and(|(_, other)| !access.sees_topic(other))
    {
        failure.message = Some(format!("The topic name '{name:.255}' is not available. Choose another name."));
    }
    failure
}

/// All configs of a topic that itself has `configs`, and so many `copies` of its first partition.
pub(crate) fn topic_configs(
    config: &Config,
    live: &LiveConfig,
    image: &Image,
    configs: &ConfigMap,
    copies: usize,
) -> Vec<ConfigDescription> {
    let name = config.node_id.to_string();
    let mut described = describe_topic(configs, live.load().layers(image, &name));
    image.describe_default_commit(&mut described, configs, copies);
    image.describe_default_minimum(&mut described);
    described
}
