//! Carries out the promotions of a link, on the metadata leader.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use chronik_client::{Cluster, OffsetQuery, To, Topic as SourceTopic, Topics};
use chronik_operations::configs::{self, Described, TOPIC};
use chronik_operations::epochs::{self, Question};
use chronik_operations::{OperationError, check, old_kafka};
use chronik_runtime::clock::{now_ms, steady_ms};
use chronik_state::ids::{LogId, TimestampMs, TopicId};
use chronik_state::link::{
    Closing, Command, Fence, Finding, MIRROR_CONFIG, Mirror, Next, PartitionEnds, Phase, Promotion, READ_ONLY_CONFIG,
    missing_head,
};
use chronik_state::metadata::configs::is_true;
use chronik_state::metadata::topic_name::CONSUMER_OFFSETS;
use chronik_state::metadata::{Controller, Decision};
use chronik_wire::links::{PartitionState, Remarks};
use chronik_wire::messages::IncrementalAlterConfigsRequest;
use chronik_wire::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use chronik_wire::{ApiKey, ErrorCode, Versions, message};
use tokio::time::sleep;

use crate::link::Link;
use crate::observation::{lacks_head, printable};
use crate::offsets::Occasion;
use crate::status::{CopiedAccess, trouble_of};
use crate::{offsets, sync};

const ROUND_EVERY: Duration = Duration::from_millis(250);

/// The promotions, by their topic and the time at which they began.
type Promotions = BTreeMap<(TopicId, TimestampMs), Stages>;
type Obstacles = BTreeMap<TopicId, String>;

/// One promotion.
#[derive(Default)]
struct Stages {
    closing: Closing,
    /// Nothing but the last records is known to keep the mirror from opening.
    may_close: bool,
    /// That of the last attempt to close the source.
    failure: Option<String>,
    promotion: Promotion,
}

/// Runs for as long as the node does.
pub(crate) async fn run(link: Rc<Link>) {
    let (mut images, mut promotions) = (link.links.metadata.subscribe(), Promotions::new());
    let mut promoting_ids = BTreeSet::new();
    loop {
        images.mark_unchanged();
        let image = link.image();
        let promoting = image.mirrors_of(&link.config().name).filter(|(_, mirror)| mirror.phase == Phase::Promoting);
        let mirrors: Vec<(TopicId, &Mirror)> = promoting.map(|(topic, mirror)| (topic.id, mirror)).collect();
        let mut obstacles = Obstacles::new();
        let mut before = std::mem::take(&mut promotions);
        if !mirrors.is_empty() && link.is_metadata_leader() {
            let keys = mirrors.iter().map(|(id, mirror)| (*id, mirror.since_ms));
            promotions = keys.map(|key| (key, before.remove(&key).unwrap_or_default())).collect();
            if let Err(error) = round(&link, &mirrors, &mut promotions, &mut obstacles).await {
                promotions.clear();
                mirrors.iter().for_each(|(id, _)| _ = obstacles.entry(*id).or_insert_with(|| printable(&error)));
            }
        }
        link.progress().closed_ms.lock().retain(|key, _| link.is_metadata_leader() && is_running(&link, *key));
        *link.progress().obstacles.lock() = obstacles;
        let last = std::mem::replace(&mut promoting_ids, BTreeSet::from_iter(mirrors.iter().map(|(id, _)| *id)));
        let is_cancelled = |id| image.links().mirror(id).is_some_and(|mirror| mirror.may_have_closed_source);
        let (is_idle, has_cancelled) = (mirrors.is_empty(), last.into_iter().any(is_cancelled));
        drop(image);
        // The status shows a source that stays closed only after a round, which may be far off.
        if has_cancelled {
            Box::pin(sync::run_round(&link)).await;
        }
        sleep(ROUND_EVERY).await;
        if is_idle {
            let _ = images.changed().await;
        }
    }
}

/// Returns whether the newest metadata still has the promotion of this topic that began at this time.
fn is_running(link: &Link, (id, since_ms): (TopicId, TimestampMs)) -> bool {
    link.image().links().mirror(id).is_some_and(|mirror| mirror.since_ms == since_ms)
}

async fn round(
    link: &Link,
    mirrors: &[(TopicId, &Mirror)],
    promotions: &mut Promotions,
    obstacles: &mut Obstacles,
) -> Result<(), OperationError> {
    let names: Vec<&str> = mirrors.iter().map(|(_, mirror)| mirror.source.topic.as_str()).collect();
    let (source, metadata) = link.source_metadata(Topics::Named(&names)).await?;
    let mut found = Vec::new();
    for (id, mirror) in mirrors {
        let topic =
            metadata.topics.get(&mirror.source.topic).filter(|topic| mirror.source.accepts_id(topic.id.to_bytes()));
        match topic.filter(|_| metadata.cluster_id.as_ref() == Some(&mirror.source.cluster_id)) {
            Some(topic) => found.push((*id, *mirror, topic)),
            None => _ = obstacles.insert(*id, "the source does not list the topic".to_owned()),
        }
    }
    let topics: Vec<&SourceTopic> = found.iter().map(|(.., topic)| *topic).collect();
    let fences = fences(&source, &topics).await?;
    for ((id, mirror, _), fence) in found.iter().zip(&fences) {
        let (key, mut closed_ms) = ((*id, mirror.since_ms), link.progress().closed_ms.lock());
        match fence {
            Ok(Some(Fence::Confirmed | Fence::Pending)) => _ = closed_ms.entry(key).or_insert_with(steady_ms),
            Ok(_) => _ = closed_ms.remove(&key),
            Err(_) => {}
        }
    }
    // A partition that was added before the fence has to be copied too.
    let now = source.metadata(Topics::Named(&names)).await?.topics;
    let questions = topics.iter().flat_map(|topic| {
        topic.partitions.iter().map(|partition| Question {
            topic: &topic.name,
            partition,
            epoch: partition.leader_epoch,
        })
    });
    let mut ends = log_ends(&source, &questions.collect::<Vec<_>>()).await?.into_iter();
    let (view, image, now_ms) = (offsets::leaders_view(link).await?, link.image(), steady_ms());
    let (mut caught_up, mut complete, mut ready) = (BTreeMap::new(), BTreeMap::new(), Vec::new());
    for ((id, mirror, topic), fence) in found.into_iter().zip(fences) {
        let count = now
            .get(&topic.name)
            .map_or(0, |topic| topic.partitions.len())
            .max(image.topic_by_id(id).map_or(0, |topic| topic.partitions.len()));
        let source_ends =
            topic.partitions.iter().zip(&mut ends).map(|(partition, end)| Some((partition.leader_epoch, end?)));
        let mut source_ends: Vec<_> = source_ends.collect();
        source_ends.resize(count.max(source_ends.len()), None);
        let partitions = (0..).zip(source_ends).map(|(partition, source)| {
            let log = LogId { topic: id, partition };
            let copy = view.get(&log).map(|state| (state.high_watermark, state.checked_epoch));
            PartitionEnds { source, copy, stored: image.links().partition(log) }
        });
        let partitions = Vec::from_iter(partitions);
        let Stages { closing, may_close, failure, promotion } = promotions.entry((id, mirror.since_ms)).or_default();
        let fence = match fence.transpose() {
            Some(fence) => fence,
            None => {
                let lag = closing.on_ends(&partitions, now_ms).err();
                match lag.map(|it| it.to_string()).or_else(|| trouble(&view, id)) {
                    // The operator may have cancelled the promotion during a slow reading.
                    None if !is_running(link, (id, mirror.since_ms)) => continue,
                    None if *may_close => {
                        let fence = make_read_only(&source, &topic.name).await;
                        // The next attempt needs new checks, unless it cannot close the source either.
                        *may_close = matches!(fence, Ok(Fence::Unavailable));
                        *failure = fence.as_ref().err().map(failure_to_close);
                        fence
                    }
                    None => {
                        caught_up.insert(id, topic.clone());
                        obstacles.extend(failure.clone().map(|failure| (id, failure)));
                        continue;
                    }
                    Some(obstacle) => {
                        (*may_close, *promotion) = Default::default();
                        obstacles.insert(id, stays_open(&obstacle));
                        continue;
                    }
                }
            }
        };
        match fence.map(|fence| promotion.on_ends(fence, &partitions, now_ms)) {
            Err(error) => _ = obstacles.insert(id, failure_to_close(&error)),
            Ok(Next::Wait(obstacle)) => _ = obstacles.insert(id, obstacle.to_string()),
            Ok(Next::CopyOffsets) => _ = complete.insert(id, topic.clone()),
            Ok(Next::Open) => ready.push((id, mirror.since_ms)),
        }
    }
    open(link, &ready).await?;
    if !caught_up.is_empty() {
        // A failure must not hold up the topics whose sources are closed.
        let found = Box::pin(obstacles_to_closing(link, &source, &caught_up, promotions)).await;
        let found = found.unwrap_or_else(|error| caught_up.keys().map(|id| (*id, printable(&error))).collect());
        for ((id, _), stages) in promotions.iter_mut().filter(|((id, _), _)| caught_up.contains_key(id)) {
            stages.may_close = !found.contains_key(id);
        }
        obstacles.extend(found.into_iter().map(|(id, obstacle)| (id, stays_open(&obstacle))));
    }
    if !complete.is_empty() {
        obstacles.extend(shortened(link, &source, &complete).await?);
    }
    let whole: BTreeSet<TopicId> = complete.into_keys().filter(|id| !obstacles.contains_key(id)).collect();
    if !whole.is_empty() {
        let copied = copy_the_rest(link, &source, whole, obstacles).await?;
        let finished = promotions.iter_mut().filter(|((id, _), _)| copied.contains(id));
        finished.for_each(|(_, stages)| stages.promotion.on_offsets_copied());
    }
    Ok(())
}

/// Describes the first trouble that the leaders of a mirror report.
fn trouble(view: &BTreeMap<LogId, PartitionState>, topic: TopicId) -> Option<String> {
    let mut states = view.range(LogId { topic, partition: 0 }..=LogId { topic, partition: i32::MAX });
    states.find_map(|(log, state)| {
        Some(format!("partition {} is {}", log.partition, state.trouble.as_ref()?.cause().name()))
    })
}

fn stays_open(obstacle: &str) -> String {
    format!("the source stays open: {obstacle}")
}

fn failure_to_close(error: &OperationError) -> String {
    if !error.is_denied() {
        return printable(error);
    }
    printable(format_args!(
        "{error}; the link's user needs AlterConfigs there, or set {READ_ONLY_CONFIG}=true on the source's topic"
    ))
}

/// Returns the obstacles that these promotions would meet once their sources are closed.
async fn obstacles_to_closing(
    link: &Link,
    source: &Cluster,
    topics: &BTreeMap<TopicId, SourceTopic>,
    promotions: &mut Promotions,
) -> Result<Obstacles, OperationError> {
    let local = link.local.cluster().await?;
    for (cluster, place) in
        [(source, "at the source"), (&local, "here")].into_iter().filter(|_| link.config().has_groups)
    {
        let found = cluster.metadata(Topics::Named(&[CONSUMER_OFFSETS])).await?.topics;
        if found.values().flat_map(|topic| &topic.partitions).any(|partition| partition.leader.is_none()) {
            return Err(OperationError::NotYet(format!("a partition of {CONSUMER_OFFSETS} has no leader {place}")));
        }
    }
    let mut obstacles = shortened(link, source, topics).await?;
    let mut topics = BTreeSet::from_iter(topics.keys().copied());
    copy_settings(link, &mut topics, &mut obstacles).await?;
    let mut written = link.written.lock().await;
    let mut copied = offsets::copy(link, source, &topics, &mut written, Occasion::BeforeClosing).await?;
    for ((id, _), stages) in promotions.iter_mut().filter(|((id, _), _)| topics.contains(id)) {
        if let Some(group) = stages.closing.on_pending_offsets(copied.pending.remove(id).unwrap_or_default()) {
            let text = format_args!("group `{group}` has offsets in an open transaction at the source; end that there");
            obstacles.insert(*id, printable(text));
        }
    }
    obstacles.extend(copied.incomplete);
    Ok(obstacles)
}

/// Returns the log end offset for each question about a current epoch; `None` if the leader does not answer.
async fn log_ends(source: &Cluster, questions: &[Question<'_>]) -> Result<Vec<Option<i64>>, OperationError> {
    let may_lack_epochs = old_kafka::serves(source, ApiKey::Fetch, old_kafka::FETCH_BEFORE_KAFKA_4).await?;
    let mut ends = Vec::new();
    for (question, answer) in questions.iter().zip(epochs::ask(source, questions).await) {
        ends.push(match answer {
            Ok(Some(end)) => Some(end.end_offset),
            Ok(None) if may_lack_epochs => old_kafka::log_end(source, question.topic, question.partition).await.ok(),
            _ => None,
        });
    }
    Ok(ends)
}

/// Returns an obstacle for each mirror that starts later than its source.
async fn shortened(
    link: &Link,
    source: &Cluster,
    topics: &BTreeMap<TopicId, SourceTopic>,
) -> Result<Obstacles, OperationError> {
    let (image, local) = (link.image(), link.local.cluster().await?);
    let names: Vec<&str> = topics.keys().filter_map(|id| Some(&*image.topic_by_id(*id)?.name)).collect();
    let mirrors = Vec::from_iter(local.metadata(Topics::Named(&names)).await?.topics.into_values());
    let ours = chronik_operations::offsets(&local, &mirrors, OffsetQuery::EARLIEST).await?;
    let theirs =
        chronik_operations::offsets(source, &Vec::from_iter(topics.values().cloned()), OffsetQuery::EARLIEST).await?;
    let obstacle = |((name, index), start): ((String, i32), i64)| {
        let id = image.topic(&name)?.id;
        let missing = missing_head(start, *theirs.get(&(topics.get(&id)?.name.clone(), index))?)?;
        Some((id, format!("partition {index}: {}", lacks_head(&missing))))
    };
    Ok(ours.into_iter().filter_map(obstacle).collect())
}

/// Copies the configs, ACLs, quotas and group offsets for the last time. Returns the topics that have no obstacle.
async fn copy_the_rest(
    link: &Link,
    source: &Cluster,
    mut topics: BTreeSet<TopicId>,
    obstacles: &mut Obstacles,
) -> Result<BTreeSet<TopicId>, OperationError> {
    let access = copy_settings(link, &mut topics, obstacles).await?;
    let mut written = link.written.lock().await;
    let copied = offsets::copy(link, source, &topics, &mut written, Occasion::BeforeOpening).await?;
    obstacles.extend(copied.incomplete.into_iter().filter(|(id, _)| topics.remove(id)));
    for (id, remarks) in copied.remarks.into_iter().filter(|(id, _)| topics.contains(id)) {
        publish(link, id, remarks, &access);
    }
    Ok(topics)
}

/// Copies the configs, ACLs and quotas, and moves the topics that this finds blocked to the `obstacles`.
async fn copy_settings(
    link: &Link,
    topics: &mut BTreeSet<TopicId>,
    obstacles: &mut Obstacles,
) -> Result<CopiedAccess, OperationError> {
    let round = sync::run_round(link).await;
    let round = round.ok_or_else(|| OperationError::NotYet("the metadata leader is changing".to_owned()))?;
    let acls_missing = round
        .access
        .acls_missing
        .as_ref()
        .map(|why| format!("the source's ACLs have to be copied, unless the link has skip = [\"acls\"]: {why}"));
    if let Some(why) = round.trouble.map(|trouble| trouble.detail).or(acls_missing) {
        return Err(OperationError::NotYet(why));
    }
    // These two concern another topic of the source, whose mirror would have the same name.
    for (id, finding) in
        round.findings.values().filter(|(_, found)| !matches!(found, Finding::NameTaken | Finding::Reversible))
    {
        obstacles.extend(id.filter(|id| topics.remove(id)).map(|id| (id, trouble_of(finding).detail)));
    }
    Ok(round.access)
}

/// Logs the remarks on a topic, and keeps them for `link promote`.
fn publish(link: &Link, id: TopicId, mut remarks: Remarks, access: &CopiedAccess) {
    let (image, config) = (link.image(), link.config());
    let Some(topic) = image.topic_by_id(id) else { return };
    remarks.omissions.extend(access.notes.iter().take(sync::NOTES_MAX).map(printable));
    let fence = |acl| printable(format_args!("the ACL `{acl}` closes only the source, and is not copied"));
    remarks.notes.extend(access.fences.iter().take(sync::NOTES_MAX).map(fence));
    remarks.notes.extend(access.withdrawals.iter().map(printable));
    if link.live.checks_acls() && !topic.is_internal() && !image.has_writer(&topic.name) {
        let text = "no ACL allows a producer here; to allow one, run chronik-server acl add --producer".to_owned();
        if !access.withdrawals.is_empty() {
            remarks.omissions.push(text);
        } else if !image.acls().is_empty() {
            remarks.notes.push(text);
        }
    }
    for text in remarks.group_conflicts.iter().chain(&remarks.omissions) {
        tracing::warn!(link = config.name, topic = &*topic.name, "promoting: {text}");
    }
    link.progress().remarks.lock().insert(id, remarks);
}

/// Returns for each topic how far its source refuses producers; `None` if it is still to be made read-only.
async fn fences(
    source: &Cluster,
    topics: &[&SourceTopic],
) -> Result<Vec<Result<Option<Fence>, OperationError>>, OperationError> {
    let names: Vec<&str> = topics.iter().map(|topic| topic.name.as_str()).collect();
    let is_read_only = |described: &Described| is_true(&described.own, READ_ONLY_CONFIG);
    let mut fences = Vec::new();
    for described in configs::describe(source, TOPIC, &names).await? {
        fences.push(described.map(|found| match !found.is_of_chronik() || found.own.contains_key(MIRROR_CONFIG) {
            true => Some(Fence::Unavailable),
            false => is_read_only(&found).then_some(Fence::Confirmed),
        }));
    }
    let leaders = topics.iter().zip(&fences).filter(|(_, fence)| matches!(fence, Ok(Some(Fence::Confirmed))));
    let leaders: BTreeSet<i32> =
        leaders.flat_map(|(topic, _)| &topic.partitions).filter_map(|partition| partition.leader).collect();
    for leader in leaders {
        for (fence, described) in
            fences.iter_mut().zip(configs::describe_at(source, To::Broker(leader), TOPIC, &names).await?)
        {
            if matches!(fence, Ok(Some(Fence::Confirmed))) && !described.is_ok_and(|found| is_read_only(&found)) {
                *fence = Ok(Some(Fence::Pending));
            }
        }
    }
    Ok(fences)
}

async fn make_read_only(source: &Cluster, name: &str) -> Result<Fence, OperationError> {
    let configs = vec![message!(AlterableConfig { name: READ_ONLY_CONFIG.into(), value: Some("true".into()) })];
    let resources = vec![message!(AlterConfigsResource { resource_type: TOPIC, resource_name: name.into(), configs })];
    let response = source
        .ask(To::Any, &message!(IncrementalAlterConfigsRequest { resources }), Versions::new(0, 1), |_| 0)
        .await?;
    let result = response.responses.first();
    result.map_or(Ok(Fence::Pending), |result| fence_after(result.error_code, result.error_message.as_deref()))
}

/// Only a source below the level of links cannot be closed. A source also refuses the change for another config of the topic.
fn fence_after(code: i16, message: Option<&str>) -> Result<Fence, OperationError> {
    if code == ErrorCode::InvalidConfig.code() && message.is_some_and(|text| text.contains(READ_ONLY_CONFIG)) {
        return Ok(Fence::Unavailable);
    }
    check("make the source read-only", code, message).map(|()| Fence::Pending)
}

async fn open(link: &Link, ready: &[(TopicId, TimestampMs)]) -> Result<(), OperationError> {
    if ready.is_empty() {
        return Ok(());
    }
    let decide = |controller: &Controller| {
        let opened = ready.iter().filter_map(|&(id, promoting_since_ms)| {
            controller.change_mirror(id, &Command::Open { promoting_since_ms }, now_ms()).ok()
        });
        let records: Vec<_> = opened.filter(|records| !records.is_empty()).collect();
        Decision { reply: records.len(), records: records.concat() }
    };
    let topics = link
        .links
        .metadata
        .submit(link.appender.reactor(), decide)
        .await
        .map_err(|error| OperationError::NotYet(error.to_string()))?;
    tracing::info!(link = link.config().name, topics, "mirrors promoted: they accept producers");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_source_that_refuses_another_config_is_not_left_open() {
        let refused = |text| fence_after(ErrorCode::InvalidConfig.code(), Some(text));
        assert!(matches!(refused("Unknown topic config name: chronik.read.only"), Ok(Fence::Unavailable)));
        assert!(refused("local.retention.ms must not exceed retention.ms").is_err());
    }
}
