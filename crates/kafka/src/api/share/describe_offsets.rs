//! DescribeShareGroupOffsets (key 90): the start offsets of share groups. Versions 0 and 1.
//!
//! An unknown group, topic or partition has the start offset −1 and no error. So has a partition in which the group has
//! never had a record to process.
//!
//! KIP-1226 (lag, v1): −1 while the leader of the partition is unavailable.
//!
//! A client that asks for them in a tagged field also gets the [`QueueFigures`] of each partition, and the added partitions
//! that the group has not read yet.

use std::collections::{BTreeMap, BTreeSet};

use chronik_coordinator::share::coordinator::{Entries, Query};
use chronik_runtime::turn::Turns;
use chronik_state::ids::{LogId, TopicId};
use chronik_wire::messages::describe_share_group_offsets_request::DescribeShareGroupOffsetsRequestGroup as AskedGroup;
use chronik_wire::messages::describe_share_group_offsets_response::{
    DescribeShareGroupOffsetsResponseGroup as Group, DescribeShareGroupOffsetsResponsePartition as Partition,
    DescribeShareGroupOffsetsResponseTopic as Topic,
};
use chronik_wire::messages::{DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsResponse};
use chronik_wire::{QueueFigures, Uuid, message};

use super::{ShareApis, by_topic, check_enabled, error_fields, log_id};
use crate::authorizer::{Operation, Resource};
use crate::errors::{BadRequest, Failure};
use crate::reply::Reply;
use crate::request::{Request, serves};

serves!(DescribeShareGroupOffsets, ShareApis, InHandler);

const UNKNOWN: i64 = -1;

async fn handle(request: Request<'_, ShareApis>) -> Result<Reply, BadRequest> {
    let body: DescribeShareGroupOffsetsRequest = request.decode_large().await?;
    let (mut groups, mut seen, mut turns) = (Vec::new(), BTreeSet::new(), Turns::default());
    for asked in body.groups.iter().filter(|asked| seen.insert(asked.group_id.as_str())) {
        let topics = describe(&request, asked).await;
        let (error_code, error_message) = error_fields(&request, topics.as_ref().err());
        groups.push(message!(Group {
            group_id: asked.group_id.clone(),
            topics: topics.unwrap_or_default(),
            error_code,
            error_message
        }));
        turns.step().await;
    }
    let partitions: usize = groups.iter().flat_map(|group| &group.topics).map(|topic| topic.partitions.len()).sum();
    request.reply_large(message!(DescribeShareGroupOffsetsResponse { groups }), seen.len() + partitions).await
}

async fn describe(request: &Request<'_, ShareApis>, asked: &AskedGroup) -> Result<Vec<Topic>, Failure> {
    check_enabled(request)?;
    request.check(Operation::Describe, Resource::Group(&asked.group_id))?;
    let (apis, group_id) = (request.apis, asked.group_id.as_str());
    let exists =
        apis.group_coordinator.look(request.thread(), group_id, |groups| groups.share_group(group_id).is_ok()).await?;
    let entries = if exists {
        request.apis.share_coordinator.ask(request.thread(), group_id, &Query::List).await?
    } else {
        Entries::new()
    };
    let lists_unread = QueueFigures::unread_are_asked_for(&asked.unknown_tagged_fields);
    let entries = if lists_unread { apis.share_coordinator.with_unread(entries) } else { entries };
    let lags = apis.share_partitions.lags(&entries).await;
    let lists_idle = QueueFigures::stored_are_asked_for(&asked.unknown_tagged_fields);
    let figures = match QueueFigures::are_asked_for(&asked.unknown_tagged_fields) {
        true => apis.share_partitions.figures(group_id, &entries).await,
        false if lists_idle => losses(&entries),
        false => BTreeMap::new(),
    };
    let partition = |id: LogId| {
        let lag = lags.get(&id).copied();
        let entry = entries.get(&id).filter(|entry| lists_idle || !entry.is_initial || lag != Some(0));
        message!(Partition {
            partition_index: id.partition,
            start_offset: entry.map_or(UNKNOWN, |entry| entry.progress.start_offset()),
            leader_epoch: entry.map_or(0, |entry| entry.epochs.leader),
            lag: entry.and(lag).filter(|_| request.version() >= 1).unwrap_or(UNKNOWN),
            unknown_tagged_fields: figures.get(&id).map(QueueFigures::to_fields).unwrap_or_default(),
        })
    };
    let image = apis.metadata.image();
    let Some(topics) = &asked.topics else {
        let topics = by_topic(entries.keys().map(|id| (*id, partition(*id)))).filter_map(|(topic_id, partitions)| {
            let topic = image.topic_by_id(TopicId(topic_id.to_bytes()))?;
            Some(message!(Topic { topic_name: (*topic.name).into(), topic_id, partitions }))
        });
        return Ok(topics.filter(|topic| request.access().sees_topic(&topic.topic_name)).collect());
    };
    let topics = topics.iter().map(|topic| {
        if let Err(error) = request.check(Operation::Describe, Resource::Topic(&topic.topic_name)) {
            let denied = |&partition_index| {
                message!(Partition { partition_index, start_offset: UNKNOWN, error_code: error.code() })
            };
            let partitions = topic.partitions.iter().map(denied).collect();
            return message!(Topic { topic_name: topic.topic_name.clone(), partitions });
        }
        let topic_id = Uuid::from_bytes(image.topic(&topic.topic_name).map_or(TopicId::ZERO, |found| found.id).0);
        let partitions = topic.partitions.iter().map(|index| partition(log_id(topic_id, *index))).collect();
        message!(Topic { topic_name: topic.topic_name.clone(), topic_id, partitions })
    });
    Ok(topics.collect())
}

/// Returns the only figure that a backup keeps, for the partitions that have it.
fn losses(entries: &Entries) -> BTreeMap<LogId, QueueFigures> {
    let counts = entries.iter().map(|(id, entry)| (*id, entry.progress.loss().unaccepted()));
    let lost = counts.filter(|(_, deleted)| *deleted > 0);
    lost.map(|(id, deleted)| (id, QueueFigures { deleted, ..QueueFigures::default() })).collect()
}
