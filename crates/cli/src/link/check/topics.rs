//! Checks the topics that a link selects: their configs, the rights on them, and their names here.

use std::collections::{BTreeMap, BTreeSet};

use chronik_client::messages::MetadataRequest;
use chronik_client::{Cluster, ClusterError, Metadata, To, Topic, Versions, message};
use chronik_operations::configs::{BROKER, Described, TOPIC, describe};
use chronik_operations::patterns::is_pattern;
use chronik_state::backup::RESTORE_CONFIG;
use chronik_state::link::{
    ConfigFate, INHERITED_CONFIGS, MIRROR_CONFIG, ORIGIN_CONFIG, config_fate, modernize_configs,
};
use chronik_state::metadata::schemas::VALIDATE_CONFIG;
use chronik_state::metadata::topic_name;

use super::Here;
use super::findings::Findings;
use super::findings::Level::{Blocker, Note, Warning};
use crate::link::source::{Source, is_compacted, is_tiered};
use crate::text::counted;

/// The bit of Read in the authorized operations of a topic (KIP-430).
const READ: i32 = 1 << 3;
/// Kafka's default of `delete.retention.ms`.
const DAY_MS: i64 = 24 * 3600 * 1000;
/// The topic of Confluent's schema registry.
const FOREIGN_SCHEMAS: &str = "_schemas";

/// Returns the topics that the link would copy.
pub(super) async fn check<'a>(
    source: &Source,
    metadata: &'a Metadata,
    here: Option<&Here>,
    findings: &mut Findings,
) -> Vec<&'a Topic> {
    let selection = &source.link.selection;
    for name in selection.topics.iter().filter(|name| !is_pattern(name) && !metadata.topics.contains_key(*name)) {
        let detail = "the source lacks it, or hides it from the link's user";
        findings.add_for(
            Blocker,
            "topic",
            name,
            detail,
            "correct the name, or allow Describe on the topic at the source",
        );
    }
    if metadata.topics.contains_key(FOREIGN_SCHEMAS) {
        let fix = "copy the schemas with their ids: chronik-server schema import URL";
        findings.add_for(Warning, "topic", FOREIGN_SCHEMAS, "the schema registry of this server does not read it", fix);
    }
    let selected: Vec<&Topic> =
        metadata.topics.values().filter(|topic| selection.includes(&topic.name, topic.is_internal)).collect();
    if selected.is_empty() {
        let fix = "check the link's topics and exclude, and allow its user Describe on the topics at the source";
        findings.add(Warning, "topics", "the source shows no topic that the link selects", fix);
    }
    let names: Vec<&str> = selected.iter().map(|topic| topic.name.as_str()).collect();
    let described = describe(&source.cluster, TOPIC, &names).await;
    let described =
        findings.answer(Blocker, "topic configs", "DescribeConfigs on the topics", described).unwrap_or_default();
    let unreadable = findings
        .answer(Warning, "rights", "Describe on the topics", unreadable(&source.cluster).await)
        .unwrap_or_default();
    let (mut copied, mut origins) = (Vec::new(), BTreeMap::new());
    for (topic, described) in selected.into_iter().zip(described) {
        let mut add = |level, detail: &str, fix| findings.add_for(level, "topic", &topic.name, detail, fix);
        if unreadable.contains(&topic.name) {
            add(
                Blocker,
                "the link's user lacks the right Read",
                "allow Read at the source, or add the topic to the link's exclude",
            );
        }
        if topic.id.as_bytes() == &[0; 16] {
            add(
                Note,
                "no topic id: the link compares records to notice a topic that is created again, and reads up to twice as much",
                "do not delete and create the topic again during the move",
            );
        }
        if topic_name::validate(&selection.mirror_name(&topic.name, topic.is_internal)).is_err() {
            add(
                Blocker,
                "the name of its mirror is not valid",
                "shorten the link's prefix, or add the topic to its exclude",
            );
        }
        match described {
            Err(error) if error.is_denied() => {
                add(
                    Blocker,
                    "the link's user lacks the right DescribeConfigs",
                    "allow DescribeConfigs at the source, or add the topic to the link's exclude",
                );
            }
            Err(error) => {
                add(Warning, &format!("not checked: {error}"), "repeat the command");
                findings.is_incomplete = true;
            }
            Ok(described) if [MIRROR_CONFIG, RESTORE_CONFIG].iter().any(|name| described.own.contains_key(*name)) => {
                add(
                    Note,
                    "not copied while it is a mirror, or is being restored",
                    "link to the cluster in which producers write it",
                );
                continue;
            }
            Ok(mut described) => {
                modernize_configs(&mut described.own, &mut described.effective);
                if !selection.has_schemas && described.own.get(VALIDATE_CONFIG).is_some_and(|parts| parts != "false") {
                    let fix = "copy __schemas too, or import the schemas with their ids under the name of the mirror";
                    add(Warning, "it refuses records whose schemas the registry of this cluster lacks", fix);
                }
                origins.extend(described.own.get(ORIGIN_CONFIG).map(|origin| (topic.name.as_str(), origin.clone())));
                configs(&topic.name, &described, findings);
            }
        }
        copied.push(topic);
    }
    let partitions: usize = copied.iter().map(|topic| topic.partitions.len()).sum();
    if partitions > selection.partitions_max {
        let detail = format!("{partitions} are selected, and the link allows {}", selection.partitions_max);
        findings.add(Blocker, "partitions", detail, "raise the link's max_partitions, or select fewer topics");
    }
    if let Some(here) = here {
        names_here(source, &copied, &origins, here, findings);
    }
    replicas(&copied, here, findings).await;
    copied
}

/// Returns the topics that the user may describe, but not read.
async fn unreadable(cluster: &Cluster) -> Result<BTreeSet<String>, ClusterError> {
    let request = message!(MetadataRequest { topics: None, include_topic_authorized_operations: true });
    let topics = cluster.ask(To::Any, &request, Versions::new(8, 12), |_| 0).await?.topics;
    // A negative number means that the broker does not tell.
    let denied = topics
        .iter()
        .filter(|topic| topic.topic_authorized_operations >= 0 && topic.topic_authorized_operations & READ == 0);
    Ok(denied.filter_map(|topic| Some(topic.name.as_ref()?.to_string())).collect())
}

fn configs(topic: &str, Described { own, effective }: &Described, findings: &mut Findings) {
    let mut add = |level, detail: &str, fix| findings.add_for(level, "topic", topic, detail, fix);
    let inherited =
        effective.iter().filter(|(name, _)| INHERITED_CONFIGS.contains(&name.as_str()) && !own.contains_key(*name));
    for (name, value) in own.iter().chain(inherited).filter(|(name, _)| *name != ORIGIN_CONFIG) {
        match config_fate(name, value) {
            ConfigFate::Copied => {}
            ConfigFate::WithoutEffect if !own.contains_key(name) => {}
            ConfigFate::WithoutEffect => {
                add(Note, &format!("{name} is copied, and has no effect here"), "check that nothing relies on it")
            }
            ConfigFate::Local => {
                let fix = "set it on the mirror if it is needed: chronik-server topic set";
                add(Note, &format!("{name}={value} is not copied: each cluster sets it for itself"), fix);
            }
            ConfigFate::Unsupported => {
                let detail =
                    format!("{name}={value} is not copied: this server lacks the config, or refuses the value");
                add(Warning, &detail, "check that nothing relies on it");
            }
        }
    }
    let is_old = |version: &&String| ["0.8", "0.9", "0.10"].iter().any(|old| version.starts_with(old));
    if let Some(version) = effective.get("message.format.version").filter(is_old) {
        let detail =
            format!("message.format.version is {version}: the link converts the records, and keeps their offsets");
        add(Note, &detail, "check that its consumers are from Kafka 2.1 or later");
        if effective.get("retention.bytes").is_some_and(|bytes| !bytes.starts_with('-')) {
            let detail = "a converted record grows by about 40 bytes, so retention.bytes keeps fewer records here";
            add(Warning, detail, "raise retention.bytes at the source before the move");
        }
    }
    if is_tiered(effective) {
        let fix = "provide disks for all its records, or set remote.storage.enable=true on the mirror";
        add(Warning, "tiered at the source: the link copies the remote records too, and the mirror is not tiered", fix);
    }
    let tombstone_ms = effective.get("delete.retention.ms").and_then(|value| value.parse::<i64>().ok());
    if let Some(ms) = tombstone_ms.filter(|ms| *ms < DAY_MS && is_compacted(effective)) {
        let detail = format!(
            "delete.retention.ms is {ms}: a copy that is further behind may miss tombstones, and becomes STALE"
        );
        add(Warning, &detail, "raise it at the source above the time of the first copy, and of the longest outage");
    }
}

/// `origins` has the cluster from which each opened topic of the source was copied.
fn names_here(
    source: &Source,
    topics: &[&Topic],
    origins: &BTreeMap<&str, String>,
    here: &Here,
    findings: &mut Findings,
) {
    let mirrored: BTreeSet<&[u8]> = here.status.topics.iter().map(|status| &status.topic.source.topic_id[..]).collect();
    for topic in topics.iter().filter(|topic| !source.is_among(topic, &mirrored)) {
        let name = source.link.selection.mirror_name(&topic.name, topic.is_internal);
        if origins.get(topic.name.as_str()).is_some_and(|origin| Some(origin) == here.metadata.cluster_id.as_ref()) {
            let fix = "make this cluster's topic its mirror: chronik-server link reverse";
            findings.add_for(Note, "topic", &topic.name, "the source has opened it from a topic of this cluster", fix);
        } else if here.metadata.topics.contains_key(&name) {
            let fix = match topic.is_internal {
                true => "give the link skip = [\"schemas\"], and copy the schemas with chronik-server schema import",
                false => "give the link a prefix, add the topic to its exclude, or delete the topic here",
            };
            let detail = if topic.is_internal {
                "the name is taken by the schema registry of this cluster"
            } else {
                "the name is taken in this cluster"
            };
            findings.add_for(Blocker, "topic", &name, detail, fix);
        }
    }
}

async fn replicas(topics: &[&Topic], here: Option<&Here>, findings: &mut Findings) {
    let default = match here {
        Some(here) => default_replicas(here).await,
        None => None,
    };
    for topic in topics {
        let factor = topic.partitions.first().map_or(0, |partition| partition.replicas.len());
        let (level, ours) = match default {
            Some(default) if default < factor => (Warning, default.to_string()),
            None if factor > 1 => (Note, "this cluster's default".to_owned()),
            _ => continue,
        };
        let detail = format!(
            "the replication factor is not copied: the source has {}, and a mirror gets {ours}",
            counted(factor, "replica")
        );
        findings.add_for(
            level,
            "topic",
            &topic.name,
            &detail,
            "check the nodes and replication_factor of this cluster before the link starts",
        );
    }
}

async fn default_replicas(here: &Here) -> Option<usize> {
    let broker = here.metadata.brokers.keys().next()?.to_string();
    let described = describe(&here.cluster, BROKER, &[&broker]).await.ok()?.pop()?.ok()?;
    described.effective.get("default.replication.factor")?.parse().ok().filter(|factor| *factor > 0)
}
