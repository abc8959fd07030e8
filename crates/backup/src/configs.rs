//! Reads and writes the dynamic configs of topics, brokers, groups, client metrics and teams.

use std::collections::BTreeSet;
use std::time::Duration;

use chronik_client::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use chronik_client::messages::{IncrementalAlterConfigsRequest, ListConfigResourcesRequest};
use chronik_client::{ApiKey, Cluster, ErrorCode, Metadata, To, Topics, Versions, message};
use chronik_state::backup::deletion::DELETING_CONFIG;
use chronik_state::backup::{LINEAGE_CONFIG, Lineage, OPEN_TRANSACTIONS_CONFIG, OpenTransactions};
use chronik_state::link::{
    INHERITED_CONFIGS, MIRROR_CONFIG, ORIGIN_CONFIG, READ_ONLY_CONFIG, id_or_derived, modernize_configs,
};
use chronik_state::metadata::configs::TOPIC_CONFIGS;
use chronik_tier::backup::{Configs, Settings, Topic};
use chronik_units::text::{harmless, listed};

use crate::error::Error;
use crate::progress::Observer;
pub(super) use chronik_operations::configs::TOPIC;
use chronik_operations::configs::{self, BROKER, CLIENT_METRICS, GROUP, TEAM};
use chronik_operations::moves::{self, Moves};
use chronik_operations::old_kafka::serves;
use chronik_operations::{ErrorKind, if_served};

use super::requests::{check, patiently};

const MOVES_PATIENCE: Duration = Duration::from_secs(2);

/// With other values of these, a restored topic would keep other records than the original.
pub(super) const RETENTION: [&str; 7] = [
    "cleanup.policy",
    "delete.retention.ms",
    "max.compaction.lag.ms",
    "message.timestamp.type",
    "min.compaction.lag.ms",
    "retention.bytes",
    "retention.ms",
];

/// New values of a resource's configs. `None` deletes one.
pub(super) type Change<'a> = (&'a str, Vec<(&'a str, Option<&'a str>)>);

/// The configs of a resource that a backup keeps.
pub(super) struct Described {
    /// The configs that are set on the resource itself.
    pub(super) own: Configs,
    /// Those of them that links set. `own` lacks them.
    pub(super) link_configs: Configs,
    /// The values of [`INHERITED_CONFIGS`] that are in effect.
    pub(super) effective: Configs,
    /// Those of them that a backup saves: [`RETENTION`], and all for another broker, whose defaults and files differ from ours.
    pub(super) saved: Configs,
    /// Of a restored topic.
    pub(super) lineage: Option<Lineage>,
    pub(super) open_transactions: OpenTransactions,
}

impl Described {
    /// Returns a topic with these configs as a backup saves it, without its partitions.
    pub(super) fn into_topic(self, topic: &chronik_client::Topic, cluster_id: &str, moves: &Moves) -> Topic {
        // A partition that is being moved has additional replicas.
        let factors = topic.partitions.iter().map(|partition| {
            let moving = moves.get(&(topic.name.clone(), partition.index));
            moving.map_or(partition.replicas.len(), |moving| moving.origin().len()) as i16
        });
        let id = id_or_derived(topic.id.to_bytes(), cluster_id, &topic.name);
        Topic {
            name: topic.name.clone(),
            id: id.to_string(),
            origin_id: Some(self.lineage.map_or_else(|| id.to_string(), |lineage| lineage.topic_id.to_string())),
            replication_factor: factors.max().unwrap_or(1),
            configs: self.own,
            retention: self.saved,
            link_configs: self.link_configs,
            partitions: Vec::new(),
        }
    }
}

/// Returns the moves, if a partition may have one: an added replica is not in sync. A refusal fails no backup.
pub(super) async fn moves_of<'a>(
    cluster: &Cluster,
    mut topics: impl Iterator<Item = &'a chronik_client::Topic>,
) -> Moves {
    match topics.any(|topic| topic.partitions.iter().any(|partition| partition.isr.len() < partition.replicas.len())) {
        true => moves::list(&cluster.with_total_timeout(MOVES_PATIENCE)).await.unwrap_or_default(),
        false => Moves::new(),
    }
}

/// Describes resources in the order of `names`. A broker has to be described alone.
pub(super) async fn describe(cluster: &Cluster, resource_type: i8, names: &[&str]) -> Result<Vec<Described>, Error> {
    let kept = |described: Result<configs::Described, _>| {
        let described: configs::Described = described?;
        let is_foreign = !described.is_of_chronik();
        let configs::Described { mut own, mut effective } = described;
        modernize_configs(&mut own, &mut effective);
        let (lineage, open_transactions) = (Lineage::of(&own), OpenTransactions::of(&own));
        // The next restore sets its own.
        own.remove(LINEAGE_CONFIG);
        own.remove(OPEN_TRANSACTIONS_CONFIG);
        own.remove(DELETING_CONFIG);
        let link_configs = [MIRROR_CONFIG, ORIGIN_CONFIG, READ_ONLY_CONFIG]
            .iter()
            .filter_map(|name| own.remove_entry(*name))
            .collect();
        effective.retain(|name, _| INHERITED_CONFIGS.contains(&name.as_str()));
        let mut saved = effective.clone();
        saved.retain(|name, _| is_foreign || RETENTION.contains(&name.as_str()));
        Ok::<_, Error>(Described { own, link_configs, effective, saved, lineage, open_transactions })
    };
    configs::describe(cluster, resource_type, names).await?.into_iter().map(kept).collect()
}

/// Makes all changes in one request, which the cluster commits as a whole.
pub(super) async fn alter(cluster: &Cluster, resource_type: i8, changes: &[Change<'_>]) -> Result<(), Error> {
    send(cluster, resource_type, changes, false).await
}

/// Fails as [`alter`] would, and changes nothing.
pub(super) async fn validate(cluster: &Cluster, resource_type: i8, changes: &[Change<'_>]) -> Result<(), Error> {
    send(cluster, resource_type, changes, true).await
}

async fn send(cluster: &Cluster, resource_type: i8, changes: &[Change<'_>], validate_only: bool) -> Result<(), Error> {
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
    let request = message!(IncrementalAlterConfigsRequest { resources: resources.collect(), validate_only });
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

/// Returns all dynamic configs except those of topics. With `lacks`, denied groups are a line there instead of an error.
pub(super) async fn read_settings(cluster: &Cluster, lacks: Option<&mut Vec<String>>) -> Result<Vec<Settings>, Error> {
    // Kafka 3.7 to 4.0 list only the subscriptions to client metrics, and earlier versions have none.
    let lists_all = serves(cluster, ApiKey::ListConfigResources, Versions::new(1, 1)).await?;
    let resource_types = if lists_all { vec![CLIENT_METRICS, GROUP] } else { Vec::new() };
    let (request, version) = (message!(ListConfigResourcesRequest { resource_types }), i16::from(lists_all));
    let response = cluster.ask(To::Any, &request, Versions::new(version, version), |_| 0).await;
    let response = if_served(response)?.unwrap_or_default();
    check("list the resources that have configs", response.error_code, None)?;
    let brokers: Vec<String> = cluster.metadata(Topics::None).await?.brokers.keys().map(i32::to_string).collect();
    let others = response.config_resources.iter().map(|found| (found.resource_type, found.resource_name.as_str()));
    let teams = configs::list(cluster, TEAM).await?.unwrap_or_default();
    let others = others.chain(teams.iter().map(|name| (TEAM, name.as_str())));
    let resources = brokers.iter().map(|id| (BROKER, id.as_str())).chain(others);
    let (mut settings, mut denied) = (Vec::new(), Vec::new());
    for (resource_type, name) in [(BROKER, "")].into_iter().chain(resources) {
        let described = match describe(cluster, resource_type, &[name]).await {
            Err(Error::Cluster(error))
                if lacks.is_some() && error.code() == Some(ErrorCode::GroupAuthorizationFailed) =>
            {
                denied.push(name);
                continue;
            }
            described => described?.into_iter().filter(|found| !found.own.is_empty()),
        };
        settings.extend(described.map(|found| Settings { resource_type, name: name.to_owned(), configs: found.own }));
    }
    if let Some(lacks) = lacks.filter(|_| !denied.is_empty()) {
        denied.sort_unstable();
        lacks.push(format!("the configs of {}, which the user may not describe", listed("group", &denied)));
    }
    Ok(settings)
}

/// Returns the nodes that have replicas and are down. Only a node itself describes its own dynamic configs.
pub(super) fn stopped_nodes(metadata: &Metadata) -> BTreeSet<i32> {
    let replicas =
        metadata.topics.values().flat_map(|topic| &topic.partitions).flat_map(|partition| &partition.replicas);
    replicas.copied().filter(|id| !metadata.brokers.contains_key(id)).collect()
}

/// Keeps the `stored` configs of the nodes that are down.
pub(super) fn keep_stopped_nodes(settings: &mut Vec<Settings>, stored: &[Settings], metadata: &Metadata) {
    for name in stopped_nodes(metadata).iter().map(i32::to_string) {
        let is_its = |saved: &&Settings| saved.resource_type == BROKER && saved.name == name;
        if !settings.iter().any(|read| is_its(&read)) {
            settings.extend(stored.iter().find(is_its).cloned());
        }
    }
}

/// Completes the topics of a backup before version 0.18, which has some of [`RETENTION`] only as dynamic configs of all brokers.
pub(super) fn inherit_retention(topics: &mut [Topic], settings: &[Settings]) {
    let Some(defaults) = settings.iter().find(|saved| saved.resource_type == BROKER && saved.name.is_empty()) else {
        return;
    };
    for config in TOPIC_CONFIGS.iter().filter(|config| RETENTION.contains(&config.name)) {
        // The first synonym has the unit of the topic's config.
        let Some(default) = config.broker_names.first().and_then(|synonym| defaults.configs.get(synonym.name)) else {
            continue;
        };
        for topic in topics.iter_mut() {
            let value = topic.configs.get(config.name).unwrap_or(default);
            topic.retention.entry(config.name.to_owned()).or_insert_with(|| value.clone());
        }
    }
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

/// Names the broker configs that are the defaults of topics, for a cluster that has other topics.
pub(super) fn warn_of_topic_defaults(settings: &[Settings], observer: &dyn Observer) {
    let is_saved =
        |name: &&str| settings.iter().any(|saved| saved.resource_type == BROKER && saved.configs.contains_key(*name));
    for name in TOPIC_CONFIGS.iter().flat_map(|config| config.broker_names).map(|synonym| synonym.name).filter(is_saved)
    {
        observer.remark(&format!(
            "warning: the broker config {name} also applies to the other topics of the cluster; --skip settings leaves it out"
        ));
    }
}

/// Sets those of the configs that are not set in the cluster.
pub(super) async fn restore_settings(
    cluster: &Cluster,
    saved: &[Settings],
    observer: &dyn Observer,
) -> Result<(), Error> {
    for missing in missing_settings(cluster, saved, &|text| observer.remark(text)).await? {
        alter(cluster, missing.resource_type, &[change_to(&missing)]).await?;
    }
    Ok(())
}

/// Fails if the cluster would refuse [`restore_settings`].
pub(super) async fn check_settings(cluster: &Cluster, saved: &[Settings]) -> Result<(), Error> {
    let missing = missing_settings(cluster, saved, &|_| ()).await?;
    for settings in &missing {
        match send(cluster, settings.resource_type, &[change_to(settings)], true).await {
            Err(Error::Cluster(error))
                if error.kind() == ErrorKind::Rejected && awaits_defaults(settings, &missing) => {}
            checked => checked?,
        }
    }
    Ok(())
}

/// Returns whether the cluster judges these `settings` by configs of all brokers that are still `missing`.
fn awaits_defaults(settings: &Settings, missing: &[Settings]) -> bool {
    let defaults = missing.iter().filter(|other| other.resource_type == BROKER && other.name.is_empty());
    defaults.flat_map(|defaults| defaults.configs.keys()).any(|key| match settings.resource_type {
        GROUP => key.starts_with("group.") || key.starts_with("errors.deadletterqueue."),
        BROKER => !settings.name.is_empty() && key.starts_with("max.connections.per.ip"),
        _ => false,
    })
}

fn change_to(settings: &Settings) -> Change<'_> {
    (settings.name.as_str(), settings.configs.iter().map(|(key, value)| (key.as_str(), Some(value.as_str()))).collect())
}

pub(super) async fn missing_settings(
    cluster: &Cluster,
    saved: &[Settings],
    remark: &dyn Fn(&str),
) -> Result<Vec<Settings>, Error> {
    let brokers = cluster.metadata(Topics::None).await?.brokers;
    let existing = patiently(cluster, async || read_settings(cluster, None).await).await?;
    let mut missing = saved.to_vec();
    missing.retain_mut(|Settings { resource_type, name, configs }| {
        if *resource_type == BROKER && name.parse().is_ok_and(|id| !brokers.contains_key(&id)) {
            remark(&format!("note: the configs of broker {name} are left out, because no such broker is running"));
            return false;
        }
        let existing = existing.iter().find(|found| found.resource_type == *resource_type && found.name == *name);
        let kept = |key: &String| existing.and_then(|found| found.configs.get(key));
        let changed = configs.iter().filter(|&(key, value)| kept(key).is_some_and(|kept| kept != value));
        let changed = Vec::from_iter(changed.map(|(key, _)| key.as_str()));
        if !changed.is_empty() {
            let (keys, owner) =
                (listed("config", &changed), if name.is_empty() { "all brokers" } else { name.as_str() });
            remark(&harmless(&format!(
                "warning: the cluster keeps another value than the saved one for {keys} of {owner}"
            )));
        }
        configs.retain(|key, _| kept(key).is_none());
        true
    });
    Ok(missing)
}
