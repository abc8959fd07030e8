//! ListPartitionReassignments (key 46): which partitions are on the move. Version 0.
//!
//! Null topics ask for all. What is not moving is left out, also where it does not exist. A partition that moves has the replicas of before
//! and after; `adding_replicas` go again if it is called off, `removing_replicas` when it has arrived.
//!
//! KIP-455.

use std::sync::Arc;

use chronik_state::ids::PartitionIndex;
use chronik_state::metadata::{Partition, Topic};
use chronik_wire::messages::list_partition_reassignments_response::{
    OngoingPartitionReassignment, OngoingTopicReassignment,
};
use chronik_wire::messages::{ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse};
use chronik_wire::{ErrorCode, StrBytes, message};

use super::PartitionApis;
use crate::errors::BadRequest;
use crate::reply::Reply;
use crate::request::{Request, serves};

serves!(ListPartitionReassignments, PartitionApis, Cluster(Describe));

async fn handle(request: Request<'_, PartitionApis>) -> Result<Reply, BadRequest> {
    let body: ListPartitionReassignmentsRequest = request.decode()?;
    let image = request.apis.metadata.image();
    let topics = match &body.topics {
        None => image.topics().filter_map(|topic| moving(topic, topic.partitions.iter().map(|(index, _)| *index))).collect(),
        Some(asked) => {
            let known = asked.iter().filter_map(|asked| Some((image.topic(&asked.name)?, &asked.partition_indexes)));
            known.filter_map(|(topic, indexes)| moving(topic, indexes.iter().copied())).collect()
        }
    };
    request.reply(&message!(ListPartitionReassignmentsResponse { error_message: None, topics }))
}

fn denied(request: &Request<'_, PartitionApis>) -> Result<Reply, BadRequest> {
    let error_code = ErrorCode::ClusterAuthorizationFailed.code();
    request.reply(&message!(ListPartitionReassignmentsResponse { error_code, error_message: None }))
}

/// The topic, if any of these partitions moves.
fn moving(topic: &Arc<Topic>, indexes: impl Iterator<Item = PartitionIndex>) -> Option<OngoingTopicReassignment> {
    let moving = |index| Some((index, topic.partitions.get(&index).filter(|partition| partition.moving.is_some())?));
    let partitions: Vec<_> = indexes.filter_map(moving).map(|(index, partition)| ongoing(index, partition)).collect();
    let name = StrBytes::from(&*topic.name);
    (!partitions.is_empty()).then(|| message!(OngoingTopicReassignment { name, partitions }))
}

fn ongoing(partition_index: PartitionIndex, partition: &Partition) -> OngoingPartitionReassignment {
    message!(OngoingPartitionReassignment {
        partition_index,
        replicas: partition.replicas.to_vec(),
        adding_replicas: partition.adding().to_vec(),
        removing_replicas: partition.removing().to_vec(),
    })
}
