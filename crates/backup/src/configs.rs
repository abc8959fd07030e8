//! Reads and writes the dynamic configs of topics, brokers, groups and client metrics.

use chronik_client::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use chronik_client::messages::{IncrementalAlterConfigsRequest, ListConfigResourcesRequest};
use chronik_client::{Cluster, To, Topics, Versions, message};
use chronik_state::link::{MIRROR_CONFIG, ORIGIN_CONFIG, READ_ONLY_CONFIG};
use chronik_state::metadata::configs::TOPIC_CONFIGS;
use chronik_tier::backup::{Configs, Settings};

use crate::error::Error;
use crate::progress::Observer;
pub(super) use chronik_operations::configs::TOPIC;
use chronik_operations::configs::{self, BROKER, CLIENT_METRICS, GROUP};

use super::requests::{check, patiently};

/// With other values of these, a restored topic would delete records that the original kept.
const RETENTION: [&str; 3] = ["cleanup.policy", "retention.bytes", "retention.ms"];

/// New values of a resource's configs. `None` deletes one.
pub(super) type Change<'a> = (&'a str, Vec<(&'a str, Option<&'a str>)>);

/// The configs of a resource that a backup keeps.
pub(super) struct Described {
    /// The configs that are set on the resource itself.
    pub(super) own: Configs,
    /// The values of [`RETENTION`] that are in effect.
    pub(super) retention: Configs,
}

/// Describes resources in the order of `names`. A broker has to be described alone.
pub(super) async fn describe(cluster: &Cluster, resource_type: i8, names: &[&str]) -> Result<Vec<Described>, Error> {
    let kept = |described: Result<configs::Described, _>| {
        let configs::Described { mut own, mut effective } = described?;
        // A restored mirror is an ordinary topic.
        own.retain(|name, _| ![MIRROR_CONFIG, ORIGIN_CONFIG, READ_ONLY_CONFIG].contains(&name.as_str()));
        effective.retain(|name, _| RETENTION.contains(&name.as_str()));
        Ok::<_, Error>(Described { own, retention: effective })
    };
    configs::describe(cluster, resource_type, names).await?.into_iter().map(kept).collect()
}

/// Makes all changes in one request, which the cluster commits as a whole.
pub(super) async fn alter(cluster: &Cluster, resource_type: i8, changes: &[Change<'_>]) -> Result<(), Error> {
    let resources = changes.iter().filter(|(_, configs)| !configs.is_empty()).map(|(name, configs)| {
        let configs = configs.iter().map(|(name, value)| {
            message!(AlterableConfig {
                name: (*name).into(),
                config_operation: value.is_none().into(),
                value: value.map(Into::into)
            })
        });
        message!(AlterConfigsResource { resource_type, resource_name: (*name).into(), configs: configs.collect() })
    });
    let request = message!(IncrementalAlterConfigsRequest { resources: resources.collect() });
    let Some(first) = request.resources.first() else { return Ok(()) };
    let to = first.resource_name.parse().ok().filter(|_| resource_type == BROKER).map_or(To::Any, To::Broker);
    patiently(cluster, async || {
        cluster.ask(to, &request, Versions::new(0, 1), |_| 0).await?.responses.iter().try_for_each(|result| {
            let action = format!("change the configs of `{}`", result.resource_name.as_str());
            check(&action, result.error_code, result.error_message.as_deref())
        })
    })
    .await
}

/// Returns all dynamic configs except those of topics.
pub(super) async fn read_settings(cluster: &Cluster) -> Result<Vec<Settings>, Error> {
    let request = message!(ListConfigResourcesRequest { resource_types: vec![BROKER, CLIENT_METRICS, GROUP] });
    let listed = cluster.ask(To::Any, &request, Versions::new(1, 1), |_| 0).await?;
    check("list the resources that have configs", listed.error_code, None)?;
    // A leader lists its read-only followers, but does not advertise them.
    let brokers = cluster.metadata(Topics::None).await?.brokers;
    let resources = listed.config_resources.iter().map(|found| (found.resource_type, found.resource_name.as_str()));
    let resources =
        resources.filter(|(kind, name)| *kind != BROKER || name.parse().is_ok_and(|id| brokers.contains_key(&id)));
    let mut settings = Vec::new();
    for (resource_type, name) in [(BROKER, "")].into_iter().chain(resources) {
        let described =
            describe(cluster, resource_type, &[name]).await?.into_iter().filter(|found| !found.own.is_empty());
        settings.extend(described.map(|found| Settings { resource_type, name: name.to_owned(), configs: found.own }));
    }
    Ok(settings)
}

/// Removes the broker configs that are the defaults of [`RETENTION`]. They would delete records of existing topics.
pub(super) fn leave_out_retention(settings: &mut [Settings], observer: &dyn Observer) {
    let configs = TOPIC_CONFIGS.iter().filter(|config| RETENTION.contains(&config.name));
    for name in configs.flat_map(|config| config.broker_names).map(|synonym| synonym.name) {
        let brokers = settings.iter_mut().filter(|saved| saved.resource_type == BROKER);
        if brokers.filter_map(|saved| saved.configs.remove(name)).count() > 0 {
            observer.remark(&format!(
                "warning: the broker config {name} is left out, because it would apply to other topics of the cluster"
            ));
        }
    }
}

/// Sets those of the configs that are not set in the cluster.
pub(super) async fn restore_settings(
    cluster: &Cluster,
    saved: &[Settings],
    observer: &dyn Observer,
) -> Result<(), Error> {
    let brokers = cluster.metadata(Topics::None).await?.brokers;
    let existing = patiently(cluster, async || read_settings(cluster).await).await?;
    for Settings { resource_type, name, configs } in saved {
        if *resource_type == BROKER && name.parse().is_ok_and(|id| !brokers.contains_key(&id)) {
            observer
                .remark(&format!("note: the configs of broker {name} are left out, because no such broker is running"));
            continue;
        }
        let existing = existing.iter().find(|found| found.resource_type == *resource_type && found.name == *name);
        let missing = configs.iter().filter(|(key, _)| !existing.is_some_and(|found| found.configs.contains_key(*key)));
        alter(cluster, *resource_type, &[(name, missing.map(|(key, value)| (&**key, Some(&**value))).collect())])
            .await?;
    }
    Ok(())
}
