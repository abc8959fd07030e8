//! OffsetFetch (key 9): how far groups have read. Versions 1 to 10.
//!
//! No list of topics (from v2 on) asks for everything the group has committed. Where nothing is committed the answer is
//! offset −1 and no error, also for groups that do not exist. What is answered is committed: offsets of an append that
//! could still be lost are waited for. With `require_stable` (KIP-447, v7) a partition that has an offset in an open transaction is
//! UNSTABLE_OFFSET_COMMIT.
//!
//! KIP-320 (leader epochs, v5), KIP-709 (several groups, v8), KIP-848 (member id and epoch, v9, of no meaning to
//! classic groups), KIP-516 (topic ids, v10).

use std::collections::BTreeSet;

use chronik_runtime::turn::{STEPS_MAX, Turns};
use chronik_state::group::{FetchedOffset, Groups};
use chronik_state::ids::TopicId;
use chronik_state::metadata::Image;
use chronik_wire::messages::offset_fetch_request::{OffsetFetchRequestGroup, OffsetFetchRequestTopics};
use chronik_wire::messages::offset_fetch_response::{
    OffsetFetchResponseGroup, OffsetFetchResponsePartition, OffsetFetchResponsePartitions, OffsetFetchResponseTopic,
    OffsetFetchResponseTopics,
};
use chronik_wire::messages::{OffsetFetchRequest, OffsetFetchResponse};
use chronik_wire::{ErrorCode, Uuid, message};
use futures_util::StreamExt;
use futures_util::stream::FuturesOrdered;
use rustc_hash::FxHashSet;

use super::GroupApis;
use crate::authorizer::{Access, Operation, Resource};
use crate::errors::{self, BadRequest};
use crate::reply::Reply;
use crate::request::{Request, serves};

serves!(OffsetFetch, GroupApis, InHandler);

/// From here on there is an error for the whole answer.
const TOP_LEVEL_ERROR_VERSION: i16 = 2;
/// From here on several groups are asked for at once.
const GROUPS_VERSION: i16 = 8;
/// From here on topics go by their ids.
const TOPIC_IDS_VERSION: i16 = 10;
/// On a cluster each group waits for a round trip to the followers. The waits of this many overlap.
const GROUPS_AT_A_TIME: usize = 64;

async fn handle(request: Request<'_, GroupApis>) -> Result<Reply, BadRequest> {
    let body: OffsetFetchRequest = request.decode_large().await?;
    let asks_for_all_topics = match request.version() < GROUPS_VERSION {
        true => body.topics.is_none(),
        false => body.groups.iter().any(|group| group.topics.is_none()),
    };
    if asks_for_all_topics {
        request.admit_listing().await;
    }
    let mut turns = Turns::default();
    let response = if request.version() < GROUPS_VERSION {
        one_group(&request, &body, &mut turns).await
    } else {
        let mut groups = Vec::new();
        // Named twice, answered once: nobody means it, and answers are much larger than questions.
        let mut seen = BTreeSet::new();
        let mut running = FuturesOrdered::new();
        let (request, require_stable) = (&request, body.require_stable);
        for group in body.groups.iter().filter(|group| seen.insert(group.group_id.as_str())) {
            running.push_back(async move { fetch_group(request, group, require_stable, &mut Turns::default()).await });
            if running.len() >= GROUPS_AT_A_TIME
                && let Some(fetched) = running.next().await
            {
                keep(&mut groups, fetched, &mut turns).await;
            }
        }
        while let Some(fetched) = running.next().await {
            keep(&mut groups, fetched, &mut turns).await;
        }
        message!(OffsetFetchResponse { groups: groups })
    };
    let mut errors = response.groups.iter().map(|group| group.error_code).chain([response.error_code]);
    if errors.any(|code| code == ErrorCode::NotCoordinator.code()) && is_librdkafka(&request.connection.software) {
        return Err(BadRequest::OffsetFetchElsewhere);
    }
    let of_groups = response.groups.iter().flat_map(|group| &group.topics).map(|topic| topic.partitions.len());
    let partitions = response.topics.iter().map(|topic| topic.partitions.len()).chain(of_groups).sum();
    request.reply_large(response, partitions).await
}

/// After NOT_COORDINATOR, a consumer of that library stays in its group and never reads its new partitions.
/// Confluent's bindings for Go and .NET tell only their own names.
fn is_librdkafka(software: &str) -> bool {
    software.contains("rdkafka") || software.starts_with("confluent-kafka")
}

async fn keep(groups: &mut Vec<OffsetFetchResponseGroup>, group: OffsetFetchResponseGroup, turns: &mut Turns) {
    let partitions = group.topics.iter().map(|topic| topic.partitions.len()).sum();
    groups.push(group);
    turns.steps(partitions).await;
}

/// The older form, where the group stands in the request itself.
async fn one_group(
    request: &Request<'_, GroupApis>,
    body: &OffsetFetchRequest,
    turns: &mut Turns,
) -> OffsetFetchResponse {
    let mut topics = body.topics.as_ref().map(|topics| -> Vec<Named> {
        topics.iter().map(|topic| (topic.name.to_string(), topic.partition_indexes.clone())).collect()
    });
    let mut denied = Vec::new();
    let fetched = async {
        request.check(Operation::Describe, Resource::Group(&body.group_id))?;
        if let Some(topics) = &mut topics {
            denied = request.access().take_denied(Operation::Describe, topics, |(name, _)| name);
        }
        fetch(request, &body.group_id, topics.as_deref(), turns).await
    };
    match fetched.await {
        Ok(found) => {
            let mut response = message!(OffsetFetchResponse {});
            for topic in hide_unstable(found, body.require_stable) {
                let partitions = topic.1.len();
                response.topics.push(topic_response(topic));
                turns.steps(partitions).await;
            }
            response.topics.extend(
                denied.into_iter().map(|topic| failed_topic_response(topic, ErrorCode::TopicAuthorizationFailed)),
            );
            response
        }
        Err(error) if request.version() >= TOP_LEVEL_ERROR_VERSION => {
            message!(OffsetFetchResponse { error_code: error.code() })
        }
        Err(error) => {
            let failed =
                topics.unwrap_or_default().into_iter().chain(denied).map(|topic| failed_topic_response(topic, error));
            message!(OffsetFetchResponse { topics: failed.collect() })
        }
    }
}

async fn fetch_group(
    request: &Request<'_, GroupApis>,
    group: &OffsetFetchRequestGroup,
    require_stable: bool,
    turns: &mut Turns,
) -> OffsetFetchResponseGroup {
    let failed = |error: ErrorCode| {
        message!(OffsetFetchResponseGroup { group_id: group.group_id.clone(), error_code: error.code() })
    };
    if let Err(error) = request.check(Operation::Describe, Resource::Group(&group.group_id)) {
        return failed(error);
    }
    let image = request.apis.metadata.image();
    let by_id = request.version() >= TOPIC_IDS_VERSION;
    let names = group
        .topics
        .as_ref()
        .map(|topics| -> Vec<_> { topics.iter().map(|topic| named(request.access(), &image, topic, by_id)).collect() });
    let known: Option<Vec<Named>> = names.as_ref().map(|names| names.iter().flatten().cloned().collect());
    let fetched = async {
        check_member(request, group).await?;
        fetch(request, &group.group_id, known.as_deref(), turns).await
    };
    let found = match fetched.await {
        Ok(found) => hide_unstable(found, require_stable),
        Err(error) => return failed(error),
    };
    let mut response = message!(OffsetFetchResponseGroup { group_id: group.group_id.clone() });
    let mut found = found.into_iter();
    match group.topics.as_ref().zip(names) {
        None => {
            for topic in found {
                let partitions = topic.1.len();
                response.topics.extend(all_response(&image, topic, by_id));
                turns.steps(partitions).await;
            }
        }
        Some((asked, names)) => {
            for (topic, name) in asked.iter().zip(names) {
                response.topics.push(match name {
                    Ok(_) => topics_response(topic, found.next().map(|(_, offsets)| offsets).unwrap_or_default()),
                    Err(error) => refused_topics_response(topic, error),
                });
                turns.steps(topic.partition_indexes.len()).await;
            }
        }
    }
    response
}

/// Checks the member epoch, if the request names a member.
async fn check_member(request: &Request<'_, GroupApis>, group: &OffsetFetchRequestGroup) -> Result<(), ErrorCode> {
    if group.member_id.is_none() && group.member_epoch < 0 {
        return Ok(());
    }
    let validate =
        |groups: &Groups| groups.validate_fetch(&group.group_id, group.member_id.as_deref(), group.member_epoch);
    look(request, &group.group_id, validate).await?.map_err(errors::group)
}

/// Afterwards `is_unstable` is set only where the response has an error instead of the offset.
fn hide_unstable(mut found: Vec<Found>, require_stable: bool) -> Vec<Found> {
    for fetched in found.iter_mut().flat_map(|(_, offsets)| offsets) {
        fetched.is_unstable &= require_stable;
        if fetched.is_unstable {
            *fetched = FetchedOffset { offset: -1, leader_epoch: -1, metadata: String::new(), ..*fetched };
        }
    }
    found
}

fn error_code(fetched: &FetchedOffset) -> i16 {
    if fetched.is_unstable { ErrorCode::UnstableOffsetCommit.code() } else { ErrorCode::None.code() }
}

type Named = (String, Vec<i32>);
type Found = (String, Vec<FetchedOffset>);

/// Of `topics`, in their order, or of everything.
async fn fetch(
    request: &Request<'_, GroupApis>,
    group_id: &str,
    topics: Option<&[Named]>,
    turns: &mut Turns,
) -> Result<Vec<Found>, ErrorCode> {
    let Some(topics) = topics else {
        let mut all = look(request, group_id, |groups| groups.fetch_all_offsets(group_id)).await?;
        all.retain(|(topic, _)| request.access().sees_topic(topic));
        return Ok(all);
    };
    let mut found: Vec<Found> = topics.iter().map(|(topic, _)| (topic.clone(), Vec::new())).collect();
    for Part { places, topics, partitions } in parts(topics) {
        let offsets = look(request, group_id, |groups| groups.fetch_offsets(group_id, &topics)).await?;
        places.into_iter().zip(offsets).for_each(|(place, (_, offsets))| found[place].1.extend(offsets));
        turns.steps(partitions).await;
    }
    Ok(found)
}

async fn look<T>(
    request: &Request<'_, GroupApis>,
    group_id: &str,
    query: impl FnOnce(&Groups) -> T,
) -> Result<T, ErrorCode> {
    request.apis.group_coordinator.look(request.thread(), group_id, query).await.map_err(|error| match error {
        // It repeats the request after this one, and keeps its connection to a coordinator that is only slow.
        ErrorCode::CoordinatorNotAvailable if is_librdkafka(&request.connection.software) => {
            ErrorCode::CoordinatorLoadInProgress
        }
        // As Kafka does: consumers before 3.9 give up on the other one.
        ErrorCode::CoordinatorNotAvailable => ErrorCode::NotCoordinator,
        error => error,
    })
}

/// Partitions that are looked up together: the group waits meanwhile, and so do the other connections of the thread.
#[derive(Default)]
struct Part {
    topics: Vec<Named>,
    /// Where these topics stand in the request.
    places: Vec<usize>,
    partitions: usize,
}

/// At least one part, so that also a request without partitions hears whether this node coordinates the group. A partition that is named
/// twice is looked up once, as metadata makes answers much larger than questions.
fn parts(topics: &[Named]) -> Vec<Part> {
    let mut parts = vec![Part::default()];
    let mut seen = FxHashSet::default();
    for (place, (topic, partitions)) in topics.iter().enumerate() {
        for together in partitions.chunks(STEPS_MAX) {
            if parts.last().is_none_or(|part| part.partitions >= STEPS_MAX) {
                parts.push(Part::default());
            }
            let part = parts.last_mut().expect("one was just looked at");
            let first = together.iter().copied().filter(|partition| seen.insert((topic.as_str(), *partition)));
            part.topics.push((topic.clone(), first.collect()));
            part.places.push(place);
            part.partitions += together.len();
        }
    }
    parts
}

/// Fails for an unknown topic id, and for a topic that the client may not describe.
fn named(access: Access<'_>, image: &Image, topic: &OffsetFetchRequestTopics, by_id: bool) -> Result<Named, ErrorCode> {
    let name = match by_id {
        true => {
            image.topic_by_id(TopicId(*topic.topic_id.as_bytes())).ok_or(ErrorCode::UnknownTopicId)?.name.to_string()
        }
        false => topic.name.to_string(),
    };
    access.check(Operation::Describe, Resource::Topic(&name))?;
    Ok((name, topic.partition_indexes.clone()))
}

fn topics_response(asked: &OffsetFetchRequestTopics, offsets: Vec<FetchedOffset>) -> OffsetFetchResponseTopics {
    message!(OffsetFetchResponseTopics {
        name: asked.name.clone(),
        topic_id: asked.topic_id,
        partitions: offsets.into_iter().map(partitions_response).collect(),
    })
}

fn refused_topics_response(asked: &OffsetFetchRequestTopics, error: ErrorCode) -> OffsetFetchResponseTopics {
    let refused = |partition: &i32| {
        message!(OffsetFetchResponsePartitions {
            partition_index: *partition,
            committed_offset: -1,
            committed_leader_epoch: -1,
            metadata: Some("".into()),
            error_code: error.code(),
        })
    };
    message!(OffsetFetchResponseTopics {
        name: asked.name.clone(),
        topic_id: asked.topic_id,
        partitions: asked.partition_indexes.iter().map(refused).collect(),
    })
}

/// Where topics go by their ids, one that is gone has none to be told by.
fn all_response(image: &Image, (name, offsets): Found, by_id: bool) -> Option<OffsetFetchResponseTopics> {
    let topic_id = if by_id { Uuid::from_bytes(image.topic(&name)?.id.0) } else { Uuid::default() };
    let partitions = offsets.into_iter().map(partitions_response).collect();
    Some(message!(OffsetFetchResponseTopics { name: name.into(), topic_id: topic_id, partitions: partitions }))
}

fn partitions_response(fetched: FetchedOffset) -> OffsetFetchResponsePartitions {
    message!(OffsetFetchResponsePartitions {
        partition_index: fetched.partition,
        error_code: error_code(&fetched),
        committed_offset: fetched.offset,
        committed_leader_epoch: fetched.leader_epoch,
        metadata: Some(fetched.metadata.into()),
    })
}

fn topic_response((name, offsets): Found) -> OffsetFetchResponseTopic {
    let partition = |fetched: FetchedOffset| {
        message!(OffsetFetchResponsePartition {
            partition_index: fetched.partition,
            error_code: error_code(&fetched),
            committed_offset: fetched.offset,
            committed_leader_epoch: fetched.leader_epoch,
            metadata: Some(fetched.metadata.into()),
        })
    };
    message!(OffsetFetchResponseTopic { name: name.into(), partitions: offsets.into_iter().map(partition).collect() })
}

fn failed_topic_response((name, partitions): Named, error: ErrorCode) -> OffsetFetchResponseTopic {
    let failed = |partition: i32| {
        message!(OffsetFetchResponsePartition {
            partition_index: partition,
            committed_offset: -1,
            committed_leader_epoch: -1,
            metadata: Some("".into()),
            error_code: error.code(),
        })
    };
    message!(OffsetFetchResponseTopic { name: name.into(), partitions: partitions.into_iter().map(failed).collect() })
}
