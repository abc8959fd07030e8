//! DescribeProducers (key 61): the idempotent producers that a partition remembers. Version 0.
//!
//! By ascending id: epoch, sequence and time of the last batch, each −1 where it is not known. The same holds for the coordinator epoch
//! of the last marker and the first offset of the open transaction. A partition that is not there is UNKNOWN_TOPIC_OR_PARTITION, as is its
//! topic, with a message then; a name that no topic can have is INVALID_TOPIC_EXCEPTION. Followers answer with what they know; a broker
//! without a replica says NOT_LEADER_OR_FOLLOWER.
//!
//! KIP-664.

use chronik_runtime::turn::Turns;
use chronik_state::ids::ProducerId;
use chronik_state::metadata::{Image, MetadataError, topic_name};
use chronik_state::partition::producers;
use chronik_wire::messages::describe_producers_response::{PartitionResponse, ProducerState, TopicResponse};
use chronik_wire::messages::{DescribeProducersRequest, DescribeProducersResponse};
use chronik_wire::{StrBytes, message};
use rustc_hash::FxHashSet;

use super::PartitionApis;
use crate::authorizer::{Operation, Resource};
use crate::errors::{self, BadRequest, Failure};
use crate::reply::Reply;
use crate::request::{Request, serves};

serves!(DescribeProducers, PartitionApis, InHandler);

async fn handle(request: Request<'_, PartitionApis>) -> Result<Reply, BadRequest> {
    let body: DescribeProducersRequest = request.decode()?;
    let image = request.apis.metadata.image();
    // Each is answered once, however often it is named: there may be many producers.
    let mut seen = FxHashSet::default();
    let (mut topics, mut turns) = (Vec::with_capacity(body.topics.len()), Turns::default());
    for topic in &body.topics {
        let mut partitions = Vec::new();
        for index in topic.partition_indexes.iter().filter(|index| seen.insert((topic.name.as_str(), **index))) {
            partitions.push(response(*index, producers_of(&request, &image, &topic.name, *index)));
            turns.step().await;
        }
        topics.push(message!(TopicResponse { name: topic.name.clone(), partitions }));
    }
    request.reply(&message!(DescribeProducersResponse { topics }))
}

fn producers_of(
    request: &Request<'_, PartitionApis>,
    image: &Image,
    topic: &str,
    index: i32,
) -> Result<Vec<ProducerState>, Failure> {
    topic_name::validate(topic)?;
    request.check(Operation::Read, Resource::Topic(topic))?;
    if image.topic(topic).is_none() {
        return Err(MetadataError::unknown_topic().into());
    }
    let partition = request.apis.partitions.find_replica(image, topic, index).map_err(errors::lookup)?;
    Ok(partition.log.with_producers(|producers| producers.iter().map(described).collect()))
}

fn described((producer_id, state): (ProducerId, &producers::ProducerState)) -> ProducerState {
    message!(ProducerState {
        producer_id,
        producer_epoch: state.producer_epoch().into(),
        last_sequence: state.last_sequence(),
        last_timestamp: state.last_timestamp(),
        coordinator_epoch: state.coordinator_epoch(),
        current_txn_start_offset: state.transaction_first_offset().unwrap_or(-1),
    })
}

fn response(partition_index: i32, producers: Result<Vec<ProducerState>, Failure>) -> PartitionResponse {
    match producers {
        Ok(active_producers) => message!(PartitionResponse { partition_index, active_producers }),
        Err(failure) => message!(PartitionResponse {
            partition_index,
            error_code: failure.code.code(),
            error_message: failure.message.map(StrBytes::from),
        }),
    }
}
