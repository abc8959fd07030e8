//! Commits offsets from outside of a group, and deletes offsets and groups (KIP-496, KIP-932).

use std::collections::BTreeMap;

use chronik_client::messages::delete_share_group_offsets_request::DeleteShareGroupOffsetsRequestTopic;
use chronik_client::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use chronik_client::messages::offset_delete_request::{OffsetDeleteRequestPartition, OffsetDeleteRequestTopic};
use chronik_client::messages::{
    DeleteGroupsRequest, DeleteGroupsResponse, DeleteShareGroupOffsetsRequest, OffsetCommitRequest,
    OffsetCommitResponse, OffsetDeleteRequest,
};
use chronik_client::{Cluster, To, Versions, message};
use chronik_tier::backup::GroupOffset;

use super::catalogue::Listed;
use super::committed::Offsets;
use super::plan::Step;
use super::share;
use crate::OperationError;
use crate::partitions::{self, PartitionId};
use crate::requests::Answers;

const DELETE: Versions = Versions::new(0, 2);
const DELETE_OFFSETS: Versions = Versions::new(0, 0);
/// From version 10 on topics go by their ids.
const COMMIT: Versions = Versions::new(2, 9);
/// Of a commit from outside of the group.
const NO_GENERATION: i32 = -1;
const NO_RETENTION_OF_ITS_OWN: i64 = -1;

/// The error code of each partition.
pub type Codes = BTreeMap<PartitionId, i16>;

/// Commits the new offsets. Returns the error codes of partitions that were refused.
pub async fn commit(
    cluster: &Cluster,
    group: &str,
    steps: &[Step],
) -> Result<BTreeMap<(String, i32), i16>, OperationError> {
    commit_offsets(cluster, group, &Vec::from_iter(steps.iter().map(Step::offset))).await
}

pub(super) async fn commit_offsets(
    cluster: &Cluster,
    group: &str,
    offsets: &[GroupOffset],
) -> Result<Codes, OperationError> {
    let mut topics: BTreeMap<&str, Vec<OffsetCommitRequestPartition>> = BTreeMap::new();
    for new in offsets {
        topics.entry(&new.topic).or_default().push(message!(OffsetCommitRequestPartition {
            partition_index: new.partition,
            committed_offset: new.offset,
            // The epoch of another cluster would make consumers suspect a truncation.
            committed_leader_epoch: -1,
            committed_metadata: Some(new.metadata.as_str().into()),
        }));
    }
    let topics = topics
        .into_iter()
        .map(|(name, partitions)| message!(OffsetCommitRequestTopic { name: name.into(), partitions }));
    let request = message!(OffsetCommitRequest {
        group_id: group.into(),
        generation_id_or_member_epoch: NO_GENERATION,
        retention_time_ms: NO_RETENTION_OF_ITS_OWN,
        topics: topics.collect(),
    });
    let first = |response: &OffsetCommitResponse| {
        let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
        partitions.map(|partition| partition.error_code).find(|code| *code != 0).unwrap_or_default()
    };
    let response = cluster.ask(To::Coordinator(group), &request, COMMIT, first).await?;
    let partitions = response.topics.iter().flat_map(|topic| {
        topic
            .partitions
            .iter()
            .map(|partition| ((topic.name.to_string(), partition.partition_index), partition.error_code))
    });
    Ok(partitions.filter(|(_, code)| *code != 0).collect())
}

/// Deletes groups, with one request to each coordinator.
pub async fn delete(cluster: &Cluster, groups: &[Listed]) -> Result<Answers, OperationError> {
    let mut by_coordinator: BTreeMap<i32, Vec<&Listed>> = BTreeMap::new();
    for group in groups {
        by_coordinator.entry(group.coordinator).or_default().push(group);
    }
    let mut answers = Answers::new();
    for (coordinator, groups) in by_coordinator {
        let groups_names = groups.iter().map(|group| group.name.as_str().into()).collect();
        let request = message!(DeleteGroupsRequest { groups_names });
        let code = |response: &DeleteGroupsResponse| response.results.first().map_or(0, |group| group.error_code);
        let response = cluster.ask(To::Broker(coordinator), &request, DELETE, code).await?;
        answers.extend(response.results.iter().map(|result| {
            (result.group_id.to_string(), (result.error_code, result.error_message.as_deref().map(str::to_owned)))
        }));
    }
    Ok(answers)
}

/// Deletes the offsets of a group in these partitions. A share group loses those of the whole topics.
pub async fn delete_offsets(cluster: &Cluster, group: &Listed, offsets: &Offsets) -> Result<Codes, OperationError> {
    match group.kind == share::KIND {
        true => delete_start_offsets(cluster, &group.name, offsets).await,
        false => delete_committed(cluster, &group.name, offsets).await,
    }
}

async fn delete_committed(cluster: &Cluster, group: &str, offsets: &Offsets) -> Result<Codes, OperationError> {
    let partition = |partition_index: i32| message!(OffsetDeleteRequestPartition { partition_index });
    let topics = partitions::by_topic(offsets.keys()).into_iter().map(|(name, indexes)| {
        message!(OffsetDeleteRequestTopic {
            name: name.into(),
            partitions: indexes.into_iter().map(partition).collect()
        })
    });
    let request = message!(OffsetDeleteRequest { group_id: group.into(), topics: topics.collect() });
    let response =
        cluster.ask(To::Coordinator(group), &request, DELETE_OFFSETS, |response| response.error_code).await?;
    if response.error_code != 0 {
        return Ok(offsets.keys().map(|id| (id.clone(), response.error_code)).collect());
    }
    let codes = response.topics.iter().flat_map(|topic| {
        topic.partitions.iter().map(|answer| ((topic.name.to_string(), answer.partition_index), answer.error_code))
    });
    Ok(codes.collect())
}

async fn delete_start_offsets(cluster: &Cluster, group: &str, offsets: &Offsets) -> Result<Codes, OperationError> {
    let topics = partitions::by_topic(offsets.keys()).into_iter();
    let topics = topics.map(|(name, _)| message!(DeleteShareGroupOffsetsRequestTopic { topic_name: name.into() }));
    let request = message!(DeleteShareGroupOffsetsRequest { group_id: group.into(), topics: topics.collect() });
    let response =
        cluster.ask(To::Coordinator(group), &request, DELETE_OFFSETS, |response| response.error_code).await?;
    let code = |topic: &str| match response.error_code {
        0 => {
            response.responses.iter().find(|answer| answer.topic_name.as_str() == topic).map(|answer| answer.error_code)
        }
        code => Some(code),
    };
    Ok(offsets.keys().filter_map(|id| Some((id.clone(), code(&id.0)?))).collect())
}
