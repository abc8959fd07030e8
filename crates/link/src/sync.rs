//! The rounds of a link on the metadata leader: topics, configs, ACLs and quotas, and beside them the offsets of groups.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use chronik_client::{Cluster, Topics};
use chronik_controller::metadata::SubmitError;
use chronik_operations::OperationError;
use chronik_operations::configs::{self, TOPIC};
use chronik_operations::old_kafka::FETCH_BY_NAME;
use chronik_runtime::clock::now_ms;
use chronik_runtime::ids::random_id;
use chronik_state::ids::TopicId;
use chronik_state::link::{self, Finding, OtherCluster, Phase, Selection, SourceCluster, SourceTopic};
use chronik_state::metadata::Decision;
use chronik_state::metadata::record::Record;
use chronik_wire::links::{Cause, Remarks, Trouble};
use chronik_wire::{ApiKey, ErrorCode};
use tokio::time::sleep;
use tracing::{info, warn};

use crate::access;
use crate::link::{Link, Written, source_trouble};
use crate::observation::{printable, trouble};
use crate::offsets::{self, Occasion};
use crate::replacement;
use crate::status::{Round, trouble_of};

/// A node looks at this interval whether it has become the metadata leader, and repeats a round that has failed.
const RETRY_EVERY: Duration = Duration::from_secs(1);
pub(crate) const NOTES_MAX: usize = 20;
/// The longest cluster id. Kafka's have 22 characters.
const CLUSTER_ID_BYTES_MAX: usize = 255;

/// Runs for as long as the node does.
pub(crate) async fn run(link: Rc<Link>) {
    tokio::join!(sync_topics(&link), sync_groups(&link));
}

/// Copies topics, configs, ACLs and quotas once. Returns `None` unless this node is the metadata leader.
pub(crate) async fn run_round(link: &Link) -> Option<Round> {
    let _alone = link.syncing.lock().await;
    let before = link.progress().round.lock().clone().unwrap_or_default();
    let after = match link.is_metadata_leader() {
        true => round(link).await.unwrap_or_else(|failure| Some(Round { trouble: Some(failure), ..before.clone() })),
        false => None,
    };
    after.iter().for_each(|after| log_changes(&link.config().name, &before, after));
    link.progress().round.lock().clone_from(&after);
    after
}

async fn sync_topics(link: &Link) {
    let interval = link.config().sync_interval;
    loop {
        let round = run_round(link).await;
        if round.is_none() {
            // Another node commits the offsets meanwhile.
            *link.written.lock().await = Written::default();
            link.progress().remarks.lock().clear();
        }
        let is_retried =
            round.is_none_or(|round| round.trouble.is_some_and(|trouble| trouble.cause() == Cause::Unreachable));
        sleep(if is_retried { interval.min(RETRY_EVERY) } else { interval }).await;
    }
}

/// Returns `None` if this node cannot commit metadata.
async fn round(link: &Link) -> Result<Option<Round>, Trouble> {
    let (config, level) = (link.config(), link.image().chronik_version());
    if level < link::LEVEL {
        let detail = format!(
            "links need chronik.version {}, and this cluster is at {level}; run chronik-server cluster upgrade",
            link::LEVEL
        );
        return Err(trouble(Cause::Unsupported, detail));
    }
    let (cluster, mut source) = read_source(link).await.map_err(source_trouble)?;
    if !(1..=CLUSTER_ID_BYTES_MAX).contains(&source.cluster_id.len()) {
        return Err(trouble(Cause::Unsupported, "the source has no cluster id"));
    }
    if link.image().mirrors_of(&config.name).any(|(_, mirror)| mirror.source.has_derived_id()) {
        let asked = link.links.metadata.submit(link.appender.reactor(), |controller| Decision {
            records: Vec::new(),
            reply: controller.mirrors_to_compare(&config.name, &source),
        });
        let Some(mirrors) = unless_deposed(asked.await)? else { return Ok(None) };
        source.doubts = replacement::doubts(link, mirrors).await;
    }
    // Denials have to hold before a new mirror shows its records.
    let mut access = access::copy(link, &cluster, &source.cluster_id).await;
    (source.acls, source.acls_missing) = (access.acls.take(), access.acls_missing.clone());
    let reopened = link.image().reopened_sources(&config.name, &source);
    *link.progress().notes.lock() = reopened
        .iter()
        .chain(&access.notes)
        .chain(&*link.group_notes.borrow())
        .take(NOTES_MAX)
        .map(printable)
        .collect();
    let decided = link.links.metadata.submit_at(link.appender.reactor(), |controller, offset| {
        let decide = |selection| {
            controller.sync_topics(&config.name, selection, &source, &mut || TopicId(random_id()), (offset, now_ms()))
        };
        let (nothing_new, mut decision) = (
            Selection { partitions_max: config.selection.partitions_max, ..Selection::default() },
            decide(&config.selection),
        );
        if let Some(why) = &access.acls_missing {
            let refusal = Finding::Refused(format!(
                "the source's ACLs have to be copied first, unless the link has skip = [\"acls\"]: {why}"
            ));
            for record in std::mem::replace(&mut decision.records, decide(&nothing_new).records) {
                if let Record::Topic(topic) = record {
                    decision.reply.insert(topic.name, refusal.clone());
                }
            }
        }
        // The round may have tied the mirrors to a restored source.
        let mut image = controller.image().clone();
        decision
            .records
            .iter()
            .filter(|record| matches!(record, Record::Link(_)))
            .for_each(|record| image.apply(record));
        let findings = decision
            .reply
            .into_iter()
            .map(|(name, finding)| (name.clone(), (image.topic(&name).map(|topic| topic.id), finding)));
        let trouble = image.check_source(&config.name, &source.cluster_id).err().map(|OtherCluster(known)| {
            match known == source.cluster_id {
                true => trouble(Cause::OtherCluster, "the link reaches this cluster itself"),
                false => trouble(
                    Cause::OtherCluster,
                    format_args!(
                        "the link reaches cluster {}, and its mirrors are copies from cluster {known}",
                        source.cluster_id
                    ),
                ),
            }
        });
        let round = Round {
            source_cluster_id: source.cluster_id.clone(),
            trouble,
            findings: findings.collect(),
            access: access.clone(),
        };
        Decision { records: decision.records, reply: round }
    });
    unless_deposed(decided.await)
}

fn unless_deposed<T>(submitted: Result<T, SubmitError>) -> Result<Option<T>, Trouble> {
    match submitted {
        Ok(reply) => Ok(Some(reply)),
        Err(SubmitError::NotController | SubmitError::Lost) => Ok(None),
        Err(error) => Err(trouble(Cause::Refused, error)),
    }
}

/// Reads the topics that the link selects or has a mirror of.
async fn read_source(link: &Link) -> Result<(Cluster, SourceCluster), OperationError> {
    let (image, config) = (link.image(), link.config());
    let (cluster, mut metadata) = link.source_metadata(Topics::All).await?;
    cluster.version(ApiKey::Fetch, FETCH_BY_NAME).await?;
    let mirrored: BTreeSet<&str> =
        image.mirrors_of(&config.name).map(|(_, mirror)| mirror.source.topic.as_str()).collect();
    let named = config.selection.topics.iter().map(String::as_str).filter(|name| !name.contains(['*', '?']));
    let missing: BTreeSet<&str> =
        mirrored.iter().copied().chain(named).filter(|name| !metadata.topics.contains_key(*name)).collect();
    let mut source =
        SourceCluster { cluster_id: metadata.cluster_id.take().unwrap_or_default(), ..SourceCluster::default() };
    if !missing.is_empty() {
        // A listing leaves out the topics that the user may not describe.
        let asked = cluster.metadata(Topics::Named(&Vec::from_iter(missing))).await?;
        let denied = asked.refused.into_iter().filter(|(_, code)| *code == ErrorCode::TopicAuthorizationFailed.code());
        source.denied.extend(denied.map(|(name, _)| name));
        metadata.topics.extend(asked.topics);
    }
    metadata
        .topics
        .retain(|name, topic| mirrored.contains(name.as_str()) || config.selection.includes(name, topic.is_internal));
    let names: Vec<&str> = metadata.topics.keys().map(String::as_str).collect();
    for (topic, described) in metadata.topics.values().zip(configs::describe(&cluster, TOPIC, &names).await?) {
        match described {
            Ok(mut described) => {
                link::modernize_configs(&mut described.own, &mut described.effective);
                described.effective.retain(|name, _| link::INHERITED_CONFIGS.contains(&name.as_str()));
                source.topics.push(SourceTopic {
                    name: topic.name.clone(),
                    id: link::id_or_derived(topic.id.to_bytes(), &source.cluster_id, &topic.name),
                    is_internal: topic.is_internal,
                    partitions: topic.partitions.len() as i32,
                    own: described.own,
                    effective: described.effective,
                });
            }
            Err(error) if error.is_denied() => _ = source.denied.insert(topic.name.clone()),
            Err(error) if error.code() == Some(ErrorCode::UnknownTopicOrPartition) => {}
            Err(error) => return Err(error),
        }
    }
    Ok((cluster, source))
}

async fn sync_groups(link: &Link) {
    loop {
        sleep(link.config().sync_interval).await;
        let Some(topics) = sound_mirrors(link) else { continue };
        let mut written = link.written.lock().await;
        let copied =
            async { offsets::copy(link, &link.source.cluster().await?, &topics, &mut written, Occasion::Round).await };
        match copied.await {
            Ok(offsets::Copied { remarks, failures, .. }) => {
                publish(link, remarks);
                link.group_notes.replace(failures.iter().map(ToString::to_string).collect());
            }
            Err(error) => _ = link.group_notes.replace(vec![format!("the offsets of groups are not copied: {error}")]),
        }
    }
}

/// Replaces the remarks of the last round. Those of promotions stay.
fn publish(link: &Link, remarks: BTreeMap<TopicId, Remarks>) {
    let (image, mut published) = (link.image(), link.progress().remarks.lock());
    let phase = |id: &TopicId| image.links().mirror(*id).map(|mirror| mirror.phase);
    published.retain(|id, _| matches!(phase(id), Some(Phase::Promoting | Phase::Promoted)));
    published.extend(remarks.into_iter().filter(|(id, _)| phase(id) == Some(Phase::Copying)));
}

/// Returns the mirrors whose source the last round has found; `None` if it has failed, or this node runs none.
fn sound_mirrors(link: &Link) -> Option<BTreeSet<TopicId>> {
    let (image, round) = (link.image(), link.progress().round.lock());
    let round = round.as_ref().filter(|round| round.trouble.is_none())?;
    let mirrors = image.mirrors_of(&link.config().name).filter(|(topic, mirror)| {
        let finding = round.findings.get(&*topic.name).map(|(_, finding)| finding);
        let may_be_replaced = mirror.source.has_derived_id() && image.has_diverged(topic.id);
        mirror.phase != Phase::Paused
            && !may_be_replaced
            && !matches!(finding, Some(Finding::SourceGone(_) | Finding::Denied))
    });
    Some(mirrors.map(|(topic, _)| topic.id).collect())
}

fn log_changes(link: &str, before: &Round, after: &Round) {
    match (before.trouble.as_ref().map(Trouble::cause), &after.trouble) {
        (cause, Some(now)) if cause != Some(now.cause()) => {
            warn!(link, state = now.cause().name(), "the link copies nothing: {}", now.detail)
        }
        (cause, None) if cause.is_some() || before.source_cluster_id != after.source_cluster_id => {
            info!(link, cluster_id = printable(&after.source_cluster_id), "the link has reached its source");
        }
        _ => {}
    }
    let new = after.findings.iter().filter(|(name, found)| before.findings.get(*name) != Some(found));
    for (name, (_, finding)) in new.take(NOTES_MAX) {
        let found = trouble_of(finding);
        let effect = if *finding == Finding::SourceClosed { "has not moved" } else { "is not copied" };
        warn!(link, topic = printable(name), state = found.cause().name(), "the topic {effect}: {}", found.detail);
    }
}
