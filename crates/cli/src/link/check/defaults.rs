//! Compares the settings of the source's brokers that clients notice, and that a link does not copy.

use chronik_client::{Cluster, Metadata};
use chronik_operations::OperationError;
use chronik_operations::acls::{read_acls, read_enforced_acls};
use chronik_operations::configs::{BROKER, describe};
use chronik_state::metadata::configs::{ConfigMap, broker_config};

use super::Here;
use super::findings::Findings;
use super::findings::Level::{Note, Warning};
use crate::link::source::Source;

/// These decide which requests a broker refuses, what it forgets, and the configs of topics that are created after the move.
const COMPARED: [&str; 13] = [
    "auto.create.topics.enable",
    "group.max.session.timeout.ms",
    "group.min.session.timeout.ms",
    "log.cleanup.policy",
    "log.message.timestamp.type",
    "log.retention.bytes",
    "log.retention.hours",
    "log.retention.ms",
    "message.max.bytes",
    "num.partitions",
    "offset.metadata.max.bytes",
    "offsets.retention.minutes",
    "transaction.max.timeout.ms",
];
/// Kafka 4 has removed this config.
const BEFORE_KAFKA_4: &str = "log.message.format.version";

pub(super) async fn check(source: &Source, metadata: &Metadata, here: Option<&Here>, findings: &mut Findings) {
    if let Some(here) = here.filter(|_| source.link.has_acls)
        && read_enforced_acls(&here.cluster).await.is_ok_and(|acls| acls.is_none())
        && read_acls(&source.cluster).await.is_ok_and(|acls| !acls.is_empty())
    {
        let detail = "not copied: this cluster checks no ACLs, so every client can read the mirrors";
        findings.add(Warning, "ACLs", detail, "set acl.enabled here, or give the link skip = [\"acls\"]");
    }
    let right = "DescribeConfigs on the cluster";
    let Some(theirs) = findings.answer(Note, "broker settings", right, settings(&source.cluster, metadata).await)
    else {
        return;
    };
    let ours = match here {
        Some(here) => settings(&here.cluster, &here.metadata).await.ok(),
        None => None,
    };
    for (name, value) in theirs.iter().filter(|(name, _)| COMPARED.contains(&name.as_str())) {
        let (own, place) = match &ours {
            Some(ours) => (ours.get(name).map(String::as_str), "here"),
            None => (broker_config(name).and_then(|config| config.default), "by default"),
        };
        if own != Some(value.as_str()) {
            let detail = format!("not copied: it is {value} at the source, and {} {place}", own.unwrap_or("not set"));
            findings.add_for(Warning, "broker setting", name, &detail, "set it in [kafka] if clients rely on it");
        }
    }
    if theirs.contains_key(BEFORE_KAFKA_4) {
        let detail = "the source serves clients from before Kafka 2.1, and this server does not, like Kafka 4";
        findings.add(Warning, "old clients", detail, "upgrade such clients before the move");
        let detail = "by default, a topic that is created here refuses timestamps more than an hour ahead, like Kafka 4; \
                      mirrors keep the limits of their source";
        findings.add(Warning, "timestamps", detail, "set message.timestamp.after.max.ms on new topics that need more");
    }
}

async fn settings(cluster: &Cluster, metadata: &Metadata) -> Result<ConfigMap, OperationError> {
    let broker = metadata.brokers.keys().next().map(i32::to_string).unwrap_or_default();
    Ok(describe(cluster, BROKER, &[&broker]).await?.pop().transpose()?.unwrap_or_default().effective)
}
