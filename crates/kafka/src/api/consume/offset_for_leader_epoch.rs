//! OffsetForLeaderEpoch (key 23): where a leader epoch ends in the log, by which a reader finds out that its log and the
//! leader's part ways. Versions 2 to 4.
//!
//! The answer is the largest epoch that is not above the one asked for, and one past its last offset; −1 and −1 where that is
//! undefined. A partition that is not there is UNKNOWN_TOPIC_OR_PARTITION; a current epoch that is not this leader's is
//! FENCED_LEADER_EPOCH or UNKNOWN_LEADER_EPOCH.
//!
//! KIP-101, KIP-279, KIP-320.

use chronik_replica::partition::registry::PartitionRegistry;
use chronik_runtime::turn::Turns;
use chronik_state::metadata::Image;
use chronik_wire::messages::offset_for_leader_epoch_request::OffsetForLeaderPartition;
use chronik_wire::messages::offset_for_leader_epoch_response::{EpochEndOffset, OffsetForLeaderTopicResult};
use chronik_wire::messages::{OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse};
use chronik_wire::{ErrorCode, message};

use super::ConsumeApis;
use crate::authorizer::{Operation, Resource};
use crate::errors::{self, BadRequest};
use crate::reply::Reply;
use crate::request::{Request, serves};

serves!(OffsetForLeaderEpoch, ConsumeApis, InHandler);

async fn handle(request: Request<'_, ConsumeApis>) -> Result<Reply, BadRequest> {
    let body: OffsetForLeaderEpochRequest = request.decode()?;
    let image = request.apis.metadata.image();
    let (mut topics, mut turns) = (Vec::with_capacity(body.topics.len()), Turns::default());
    for topic in &body.topics {
        let mut partitions = Vec::with_capacity(topic.partitions.len());
        let resource = Resource::Topic(&topic.topic);
        let allowed = request.access().check_unless_on_cluster(Operation::ClusterAction, Operation::Describe, resource);
        for asked in &topic.partitions {
            partitions.push(response(
                asked,
                allowed.and_then(|()| end(&request.apis.partitions, &image, &topic.topic, asked)),
            ));
            turns.step().await;
        }
        topics.push(message!(OffsetForLeaderTopicResult { topic: topic.topic.clone(), partitions }));
    }
    request.reply(&message!(OffsetForLeaderEpochResponse { topics }))
}

/// Epoch and end offset; none where it is undefined.
fn end(
    partitions: &PartitionRegistry,
    image: &Image,
    topic: &str,
    asked: &OffsetForLeaderPartition,
) -> Result<Option<(i32, i64)>, ErrorCode> {
    let partition = partitions.find_readable(image, topic, asked.partition).map_err(errors::lookup)?;
    partition.check_epoch(asked.current_leader_epoch).map_err(|error| errors::fetch(&error))?;
    if let Some(end) = partition.epoch_end_offset(asked.leader_epoch) {
        return Ok(Some((end.epoch, end.end_offset)));
    }
    // Who follows knows only epochs with records. One of which it has heard, and in which nothing was written, ends where the log does: else
    // a consumer would take its position for one that is gone.
    let has_begun = partition.leader().is_some_and(|(_, epoch)| (0..=epoch).contains(&asked.leader_epoch));
    Ok(has_begun.then(|| (partition.log.last_epoch().unwrap_or(asked.leader_epoch), partition.log.log_end_offset())))
}

fn response(asked: &OffsetForLeaderPartition, end: Result<Option<(i32, i64)>, ErrorCode>) -> EpochEndOffset {
    let mut response = message!(EpochEndOffset { partition: asked.partition });
    match end {
        Ok(Some((leader_epoch, end_offset))) => {
            response.leader_epoch = leader_epoch;
            response.end_offset = end_offset;
        }
        Ok(None) => {}
        Err(error) => response.error_code = error.code(),
    }
    response
}
