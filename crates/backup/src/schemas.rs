//! The part `schemas`: the topic of the schema registry. It is copied like any compacted topic, but never renamed or cut short.

use chronik_client::{Cluster, Topics};
use chronik_state::backup::RESTORE_CONFIG;
use chronik_state::metadata::schemas::{REGISTRY_CONFIG, SCHEMAS_TOPIC};
use chronik_tier::backup::Topic;

use crate::configs;
use crate::error::Error;
use crate::progress::Observer;
use crate::requests::patiently;

/// Returns whether a topic of a backup is that of the registry.
pub(super) fn is_registry(topic: &Topic) -> bool {
    topic.configs.contains_key(REGISTRY_CONFIG)
}

/// Returns the registry's topic, if the cluster has one that the user may describe.
pub(super) async fn find(cluster: &Cluster) -> Result<Option<chronik_client::Topic>, Error> {
    let found = cluster.metadata(Topics::All).await?.topics.remove(SCHEMAS_TOPIC).filter(|topic| topic.is_internal);
    if found.is_some() {
        // A missing right fails here, where the advice names the part.
        configs::describe(cluster, configs::TOPIC, &[SCHEMAS_TOPIC]).await?;
    }
    Ok(found)
}

/// Returns whether the user may not describe the registry's topic. The cluster then does not tell whether it has one.
pub(super) async fn is_hidden(cluster: &Cluster) -> Result<bool, Error> {
    let refused = cluster.metadata(Topics::Named(&[SCHEMAS_TOPIC])).await?.refused;
    Ok(refused.get(SCHEMAS_TOPIC) == Some(&chronik_client::ErrorCode::TopicAuthorizationFailed.code()))
}

/// Returns `saved` as the restore creates it, or `None` if the cluster keeps the registry that it has.
pub(super) async fn plan(
    cluster: &Cluster,
    label: &str,
    mut saved: Topic,
    may_keep: bool,
    observer: &dyn Observer,
) -> Result<Option<Topic>, Error> {
    saved.configs.insert(RESTORE_CONFIG.to_owned(), format!("{SCHEMAS_TOPIC} {label}"));
    let metadata = cluster.metadata(Topics::All).await?;
    if !metadata.topics.contains_key(SCHEMAS_TOPIC) {
        return Ok(Some(saved));
    }
    let described = patiently(cluster, async || configs::describe(cluster, configs::TOPIC, &[SCHEMAS_TOPIC]).await);
    if described.await?.iter().any(|found| found.own.contains_key(RESTORE_CONFIG)) {
        return Ok(Some(saved));
    }
    if may_keep {
        observer.remark("note: the cluster keeps its schema registry, which is only compared with the saved one");
        return Ok(None);
    }
    Err(Error::RegistryExists)
}
