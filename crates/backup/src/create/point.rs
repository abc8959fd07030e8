//! Reads everything but the records: a manifest without chunks.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::time::Duration;

use chronik_client::messages::describe_quorum_request::{PartitionData, TopicData};
use chronik_client::messages::{DescribeQuorumRequest, ListTransactionsRequest};
use chronik_client::{ApiKey, Cluster, ErrorCode, OffsetQuery, Retry, To, Topics, Versions, leader_silence, message};
use chronik_operations::groups::{self, Survey, Wanted};
use chronik_operations::old_kafka::{hides_group_configs, predates};
use chronik_operations::patterns::Patterns;
use chronik_operations::quotas::read_quotas;
use chronik_operations::topics::named::select;
use chronik_operations::{ask_coordinators, check, if_served, offsets};
use chronik_state::backup::RESTORE_CONFIG;
use chronik_state::backup::hold::{HOLD_MS, HOLD_MS_MAX};
use chronik_state::metadata::schemas::SCHEMAS_TOPIC;
use chronik_state::metadata::topic_name::{METADATA_TOPIC, TRANSACTION_STATE};
use chronik_state::table::TABLE_CONFIG;
use chronik_tier::backup::{Contents, Manifest, Partition, ServerState, Summary, Topic};
use chronik_units::time::now_ms;

use crate::catalogue::{id_at, lacks_unfinished};
use crate::error::Error;
use crate::options::{CreateOptions, Part, TransferOptions};
use crate::point::{self, Point, parse_id};
use crate::progress::Observer;
use crate::requests::{not_yet, patiently};
use crate::{access, configs, schemas, server_state};

/// The time in which a backup tries again for an exact point.
const EXACT_PATIENCE: Duration = Duration::from_secs(5);
const MAY_BE_FOLLOWER: &str = "warning: the only broker may be a read-only follower, which may lack acknowledged records. The \
                               check of that needs Describe on the cluster";

/// An exact point, or the reason why the backup has none.
type Exact = Result<Point, String>;

/// Also returns the point of the manifest if it is exact.
pub(super) async fn take(
    create: &CreateOptions,
    cluster: &Cluster,
    observer: &dyn Observer,
) -> Result<(Manifest, Option<Point>), Error> {
    let options = &create.transfer;
    if is_read_only_follower(cluster, observer).await? {
        return Err(Error::ReadOnlyFollower);
    }
    if let Some((_, error)) = select(cluster, &options.topics).await?.missing.pop() {
        return Err(error.into());
    }
    let point_ms = now_ms();
    // A topic that is deleted meanwhile makes this start again.
    let (contents, lacks, exact) = patiently(cluster, async || contents(create, cluster).await).await?;
    if !options.skip.contains(&Part::Settings) {
        for id in configs::stopped_nodes(&patiently(cluster, async || Ok(cluster.metadata(Topics::All).await?)).await?)
        {
            observer.remark(&format!(
                "warning: node {id} is down, so the backup lacks any dynamic configs that were set for it alone"
            ));
        }
    }
    let mut skipped = BTreeSet::from_iter(options.skip.iter().map(|part| part.name().to_owned()));
    let lacks_registry = !options.skip.contains(&Part::Schemas) && !contents.topics.iter().any(schemas::is_registry);
    if lacks_registry && patiently(cluster, async || schemas::is_hidden(cluster).await).await? {
        observer.remark(&format!(
            "warning: the backup skips the schemas, if the cluster has any, because the user may not describe {SCHEMAS_TOPIC}. \
             Give it Read and DescribeConfigs on that topic, or add --skip schemas"
        ));
        skipped.insert(Part::Schemas.name().to_owned());
    }
    let sorted = |names: BTreeSet<String>| Vec::from_iter(names);
    let summary = Summary {
        version: Summary::VERSION,
        id: id_at(point_ms),
        diverges_from: Vec::new(),
        given_up: Vec::new(),
        point_ms,
        cluster_id: cluster.metadata(Topics::None).await?.cluster_id.unwrap_or_default(),
        selection: sorted(options.topics.iter().cloned().collect()),
        skipped: sorted(skipped),
        lacks,
        inexact: exact.as_ref().err().cloned(),
        journal_number: create.journal_number,
        journal_id: create.journal_id,
        journal_running_ms: create.journal_running_ms,
        topics: 0,
        size_bytes: 0,
    };
    Ok((Manifest { summary, contents }, exact.ok()))
}

/// Returns a line for each wanted part that an older Kafka may have, and has no API to list.
async fn unlisted_parts(options: &TransferOptions, cluster: &Cluster) -> Result<Vec<String>, Error> {
    let mut lines = Vec::new();
    for (part, noun, since, is_unlisted) in [
        (Part::Quotas, "quotas", "2.6", predates(cluster, ApiKey::DescribeClientQuotas).await?),
        (Part::Users, "SCRAM users", "2.7", predates(cluster, ApiKey::DescribeUserScramCredentials).await?),
        (Part::Settings, "group configs", "4.1", hides_group_configs(cluster).await?),
    ] {
        if is_unlisted && !options.skip.contains(&part) {
            lines.push(format!(
                "any {noun}, which Kafka lists only from {since} on: note those that kafka-configs.sh shows, and create the \
                 backup with --skip {}",
                part.name()
            ));
        }
    }
    Ok(lines)
}

/// Such a node advertises itself as the only broker and the leader of all partitions, however far it is behind.
pub(crate) async fn is_read_only_follower(cluster: &Cluster, observer: &dyn Observer) -> Result<bool, Error> {
    if cluster.metadata(Topics::None).await?.brokers.len() > 1 {
        return Ok(false);
    }
    let partitions = vec![message!(PartitionData { partition_index: 0 })];
    let topics = vec![message!(TopicData { topic_name: METADATA_TOPIC.into(), partitions })];
    let request = message!(DescribeQuorumRequest { topics });
    let response = if_served(cluster.ask(To::Any, &request, Versions::new(0, 2), |_| 0).await)?;
    if response.as_ref().is_some_and(|response| response.error_code == ErrorCode::ClusterAuthorizationFailed.code()) {
        observer.remark(MAY_BE_FOLLOWER);
    }
    let mut partitions = response.iter().flat_map(|response| &response.topics).flat_map(|topic| &topic.partitions);
    Ok(partitions.any(|partition| leader_silence(&partition.unknown_tagged_fields).is_some()))
}

/// Reads the offsets of groups before the ends of the logs, so that the backup has the output of every consumed record.
/// Also returns [`Summary::lacks`].
async fn contents(create: &CreateOptions, cluster: &Cluster) -> Result<(Contents, Vec<String>, Exact), Error> {
    let (options, mut contents, mut registry) = (&create.transfer, Contents::default(), None);
    let (mut survey, mut lacks) = (Survey::default(), Vec::new());
    wait_for_commits(cluster).await?;
    for part in Part::ALL.iter().filter(|part| !options.skip.contains(part)) {
        let result = match part {
            Part::Groups => groups::survey(cluster, Wanted::ALL).await.map(|found| survey = found).map_err(Error::from),
            Part::Settings => {
                configs::read_settings(cluster, Some(&mut lacks)).await.map(|settings| contents.settings = settings)
            }
            Part::Users => access::read_users(cluster).await.map(|users| contents.users = users),
            Part::Acls => Box::pin(crate::protection::save(cluster, &mut contents, None)).await,
            Part::Quotas => read_quotas(cluster).await.map(|quotas| contents.quotas = quotas).map_err(Error::from),
            Part::Schemas => schemas::find(cluster).await.map(|topic| registry = topic),
            // They follow the ends of the logs.
            Part::Links | Part::Tables => Ok(()),
        };
        result.map_err(|error| Error::InPart(*part, Box::new(error)))?;
    }
    contents.groups = survey.groups;
    wait_for_commits(cluster).await?;
    let exact = Box::pin(exact_point(create, cluster)).await?;
    let mut chosen = select(cluster, &options.topics).await?.topics;
    chosen.retain(|topic| !(topic.is_internal && topic.name == SCHEMAS_TOPIC));
    chosen.extend(registry);
    contents.topics = topics(cluster, &chosen).await?;
    if let Ok(point) = &exact {
        move_to(point, &mut contents, options);
    }
    contents
        .topics
        .iter_mut()
        .filter(|_| options.skip.contains(&Part::Links))
        .for_each(|topic| topic.link_configs.clear());
    contents.state = Box::pin(read_state(options, cluster, &contents.topics, exact.as_ref().ok())).await?;
    let names: BTreeSet<_> = contents.topics.iter().map(|topic| &topic.name).collect();
    contents.groups.iter_mut().for_each(|group| group.offsets.retain(|offset| names.contains(&offset.topic)));
    contents.groups.retain(|group| !group.offsets.is_empty());
    let unfinished = chosen.iter().filter(|topic| !names.contains(&topic.name));
    lacks.extend(unfinished.map(|topic| lacks_unfinished(&topic.name)));
    // An exact point has the offsets of all groups but share groups.
    let denied = survey.denied.keys().filter(|name| exact.is_err() || survey.denied_shares.contains(*name));
    lacks.extend(point::denied_offsets(denied));
    lacks.extend(crate::hidden::find(options, cluster).await?);
    lacks.extend(unlisted_parts(options, cluster).await?);
    Ok((contents, lacks, exact))
}

/// A backup of all topics also has the tables of deleted ones.
async fn read_state(
    options: &TransferOptions,
    cluster: &Cluster,
    topics: &[Topic],
    point: Option<&Point>,
) -> Result<ServerState, Error> {
    let has_state = |topic: &Topic| !topic.link_configs.is_empty() || topic.configs.contains_key(TABLE_CONFIG);
    if !options.topics.is_empty() && !topics.iter().any(has_state) {
        return Ok(ServerState::default());
    }
    let names: BTreeSet<&str> = topics.iter().map(|topic| topic.name.as_str()).collect();
    let saved = server_state::ask(cluster, 0, point.map_or(&[], |point| &point.metadata_indexes)).await?;
    Ok(server_state::stored(saved.unwrap_or_default(), &options.skip, &|name| {
        options.topics.is_empty() || names.contains(name)
    }))
}

async fn exact_point(options: &CreateOptions, cluster: &Cluster) -> Result<Exact, Error> {
    if options.transfer.dry_run {
        return Ok(Err("a dry run holds no transactions".to_owned()));
    }
    let (mut retry, mut hold_ms) = (Retry::within(EXACT_PATIENCE), HOLD_MS);
    let patterns = Patterns::new(&options.transfer.topics);
    let wanted = |topic: &chronik_client::Topic| {
        !topic.is_internal && !patterns.choose([topic.name.clone()].into_iter(), |_| false).names.is_empty()
    };
    loop {
        let point = match point::take(cluster, options.hold_ms.unwrap_or(hold_ms), &wanted).await? {
            Ok(point) => point,
            Err(reason) => return Ok(Err(reason.to_owned())),
        };
        match &point.inexact {
            None => return Ok(Ok(point)),
            Some(reason) if retry.is_over() => return Ok(Err(reason.clone())),
            // The command may run far from the cluster.
            Some(_) if !point.is_hold_unbroken => hold_ms = (4 * hold_ms).min(HOLD_MS_MAX),
            Some(_) => {}
        }
        retry.pause().await;
    }
}

/// Replaces the bounds of the logs and the offsets of groups. A partition that is younger than the point is empty.
fn move_to(point: &Point, contents: &mut Contents, options: &TransferOptions) {
    for topic in &mut contents.topics {
        for (index, partition) in (0..).zip(&mut topic.partitions) {
            let end = point.ends.get(&(parse_id(&topic.id), index));
            (partition.start_offset, partition.end_offset) =
                end.map_or((0, 0), |end| (end.start_offset, end.end_offset));
        }
    }
    if !options.skip.contains(&Part::Groups) {
        contents.groups.retain(|group| group.is_share_group);
        contents.groups.extend(point.groups.iter().cloned());
    }
}

async fn topics(cluster: &Cluster, chosen: &[chronik_client::Topic]) -> Result<Vec<Topic>, Error> {
    let names: Vec<&str> = chosen.iter().map(|topic| topic.name.as_str()).collect();
    let starts = offsets(cluster, chosen, OffsetQuery::EARLIEST).await?;
    let ends = offsets(cluster, chosen, OffsetQuery::LATEST).await?;
    let cluster_id = cluster.metadata(Topics::None).await?.cluster_id.unwrap_or_default();
    let (moves, mut topics) = (Box::pin(configs::moves_of(cluster, chosen.iter())).await, Vec::new());
    for (topic, configs) in chosen.iter().zip(configs::describe(cluster, configs::TOPIC, &names).await?) {
        let name = topic.name.clone();
        if topic.is_internal && name != SCHEMAS_TOPIC {
            return Err(Error::InternalTopic(name));
        }
        if configs.own.contains_key(RESTORE_CONFIG) {
            continue;
        }
        let partitions = topic.partitions.iter().map(|partition| {
            let key = (name.clone(), partition.index);
            Partition { start_offset: starts[&key].min(ends[&key]), end_offset: ends[&key], chunks: Vec::new() }
        });
        topics.push(Topic { partitions: partitions.collect(), ..configs.into_topic(topic, &cluster_id, &moves) });
    }
    Ok(topics)
}

/// Waits for the markers of the transactions that are committed now. A producer gets its response before they are written.
async fn wait_for_commits(cluster: &Cluster) -> Result<(), Error> {
    let request = message!(ListTransactionsRequest { state_filters: vec!["PrepareCommit".into()] });
    let waiting: RefCell<Option<BTreeSet<String>>> = RefCell::default();
    patiently(cluster, async || {
        let listed = ask_coordinators(cluster, TRANSACTION_STATE, async |id| {
            let response = cluster.ask(To::Broker(id), &request, Versions::new(0, 0), |_| 0).await;
            let response = if_served(response)?.unwrap_or_default();
            check("list the transactions", response.error_code, None).map(|()| response.transaction_states)
        });
        let now: BTreeSet<_> = listed.await?.iter().map(|found| found.transactional_id.to_string()).collect();
        let mut waiting = waiting.borrow_mut();
        let waiting = waiting.get_or_insert_with(|| now.clone());
        waiting.retain(|id| now.contains(id));
        waiting
            .first()
            .map_or(Ok(()), |id| Err(not_yet(&format!("the commit of transaction `{id}` does not complete"))))
    })
    .await
}
