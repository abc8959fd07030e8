//! Reads the offsets of all groups, and writes them to another cluster. Unlike a listing, a reading is complete or fails.

use std::collections::{BTreeMap, BTreeSet};

use chronik_client::messages::describe_share_group_offsets_request::DescribeShareGroupOffsetsRequestGroup;
use chronik_client::messages::{
    DescribeClusterRequest, DescribeShareGroupOffsetsRequest, ListGroupsRequest, OffsetFetchRequest,
};
use chronik_client::{ApiKey, Cluster, ErrorCode, QueueFigures, To, Versions, message};
use chronik_state::metadata::topic_name::CONSUMER_OFFSETS;
pub use chronik_tier::backup::{Group, GroupOffset};
use futures_util::{StreamExt, TryStreamExt, stream};

use super::{changes, share};
use crate::old_kafka::serves;
use crate::{OperationError, ask_coordinators, check, if_served, patiently};

const PARALLEL_GROUPS: usize = 8;
/// So many offsets with the longest metadata fit into one batch of the coordinator.
const OFFSETS_PER_REQUEST: usize = 200;
/// The bit of Describe in authorized operations (KIP-430).
const DESCRIBE: i32 = 1 << 8;
/// A name that only an ACL for all groups matches.
const ANY_GROUP: &str = "~any-group";

/// The offsets that [`read`] returns.
#[derive(Clone, Copy)]
pub struct Wanted<'a> {
    /// Chooses the topics.
    pub topic: &'a dyn Fn(&str) -> bool,
    /// Fails while a transaction has an undecided offset for a chosen topic (KIP-447). Kafka 2.4 cannot tell.
    pub is_stable: bool,
}

impl Wanted<'_> {
    /// The last committed offsets of all topics.
    pub const ALL: Wanted<'static> = Wanted { topic: &|_| true, is_stable: false };
}

/// The members of a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Members {
    /// It has never had one. Only tools and consumers that assign their partitions have committed for it.
    Never,
    Gone,
    Present,
}

/// The groups that a cluster lists.
#[derive(Default)]
pub struct Survey {
    /// Those that the client may describe, also without a wanted offset.
    pub groups: Vec<Group>,
    pub members: BTreeMap<String, Members>,
    /// The other groups, with the refusal for each.
    pub denied: BTreeMap<String, OperationError>,
    /// The share groups among these.
    pub denied_shares: BTreeSet<String>,
}

/// Returns all listed groups, also those without a wanted offset. Fails if the client may not describe one.
pub async fn read(cluster: &Cluster, wanted: Wanted<'_>) -> Result<Vec<Group>, OperationError> {
    let Survey { groups, denied, .. } = survey(cluster, wanted).await?;
    denied.into_values().next().map_or(Ok(groups), Err)
}

/// Returns the start offsets of the share groups that the client may describe, and the names of the others.
pub async fn read_shares(cluster: &Cluster) -> Result<(Vec<Group>, BTreeSet<String>), OperationError> {
    let request = message!(ListGroupsRequest { types_filter: vec!["share".into()] });
    let listed = ask_coordinators(cluster, CONSUMER_OFFSETS, async |id| {
        let response = cluster.ask(To::Broker(id), &request, Versions::new(5, 5), |_| 0).await?;
        check("list the groups", response.error_code, None).map(|()| response.groups)
    });
    let groups = stream::iter(listed.await?).map(|listed| async move {
        let name = listed.group_id.to_string();
        let read = start_offsets(cluster, &name).await;
        (name, read)
    });
    let mut groups = std::pin::pin!(groups.buffered(PARALLEL_GROUPS));
    let (mut shares, mut denied) = (Vec::new(), BTreeSet::new());
    while let Some((name, read)) = groups.next().await {
        match read {
            Ok(mut offsets) => {
                offsets.retain(|found| found.offset >= 0);
                shares.push(Group { name, is_share_group: true, offsets });
            }
            Err(error) if is_denied(&error) => _ = denied.insert(name),
            Err(error) => return Err(error),
        }
    }
    Ok((shares, denied))
}

/// Reads all listed groups, as far as the client may describe them.
pub async fn survey(cluster: &Cluster, wanted: Wanted<'_>) -> Result<Survey, OperationError> {
    let is_stable = wanted.is_stable && serves(cluster, ApiKey::OffsetFetch, Versions::new(7, 7)).await?;
    let wanted = Wanted { is_stable, ..wanted };
    let listed = ask_coordinators(cluster, CONSUMER_OFFSETS, async |id| {
        let response = cluster.ask(To::Broker(id), &message!(ListGroupsRequest {}), Versions::new(0, 5), |_| 0).await?;
        check("list the groups", response.error_code, None).map(|()| response.groups)
    });
    let groups = stream::iter(listed.await?).map(|listed| async move {
        let (name, is_share_group) = (listed.group_id.to_string(), listed.group_type.eq_ignore_ascii_case("share"));
        let members = match listed.group_state.as_str() {
            "Empty" | "Dead" if listed.protocol_type.is_empty() => Members::Never,
            "Empty" | "Dead" => Members::Gone,
            _ => Members::Present,
        };
        let read =
            if is_share_group { start_offsets(cluster, &name).await } else { committed(cluster, &name, wanted).await };
        (name, is_share_group, members, read)
    });
    let (mut groups, mut survey) = (std::pin::pin!(groups.buffered(PARALLEL_GROUPS)), Survey::default());
    while let Some((name, is_share_group, members, read)) = groups.next().await {
        match read {
            Ok(mut offsets) => {
                offsets.retain(|found| found.offset >= 0 && (wanted.topic)(&found.topic));
                survey.members.insert(name.clone(), members);
                survey.groups.push(Group { name, is_share_group, offsets });
            }
            Err(error) if is_denied(&error) => {
                survey.denied_shares.extend(is_share_group.then(|| name.clone()));
                survey.denied.insert(name, error);
            }
            Err(error) => return Err(error),
        }
    }
    Ok(survey)
}

/// Returns the partitions for which a transaction has an undecided offset of one of these groups, each after its group.
pub async fn pending_offsets<'a>(
    cluster: &Cluster,
    groups: impl Iterator<Item = &'a str>,
) -> Result<Vec<(&'a str, String, i32)>, OperationError> {
    let of_group = async |group: &'a str| {
        let request = message!(OffsetFetchRequest { group_id: group.into(), topics: None, require_stable: true });
        let response =
            cluster.ask(To::Coordinator(group), &request, Versions::new(7, 7), |response| response.error_code).await?;
        check(&format!("read the offsets of group `{group}`"), response.error_code, None)?;
        let pending = response.topics.iter().flat_map(|topic| {
            let unstable = topic.partitions.iter().filter(|it| it.error_code == ErrorCode::UnstableOffsetCommit.code());
            unstable.map(move |found| (group, topic.name.to_string(), found.partition_index))
        });
        Ok::<_, OperationError>(Vec::from_iter(pending))
    };
    stream::iter(groups).map(&of_group).buffer_unordered(PARALLEL_GROUPS).try_concat().await
}

/// Returns whether the cluster may have groups that it does not list: the client may describe neither the cluster nor all groups.
pub async fn may_hide_groups(cluster: &Cluster) -> Result<bool, OperationError> {
    let request = message!(DescribeClusterRequest { include_cluster_authorized_operations: true });
    let response = if_served(cluster.ask(To::Any, &request, Versions::new(0, 0), |_| 0).await)?;
    if response.is_some_and(|response| response.cluster_authorized_operations & DESCRIBE != 0) {
        return Ok(false);
    }
    match committed(cluster, ANY_GROUP, Wanted::ALL).await {
        Err(error) if is_denied(&error) => Ok(true),
        read => read.map(|_| false),
    }
}

/// Commits the offsets, which are ordered by topic within a group. Fails for a group with members.
pub async fn restore(cluster: &Cluster, groups: &[Group]) -> Result<(), OperationError> {
    let requests = groups.iter().flat_map(|group| {
        let topics = group.offsets.chunk_by(|a, b| a.topic == b.topic);
        topics.flat_map(|offsets| offsets.chunks(OFFSETS_PER_REQUEST)).map(move |offsets| (group, offsets))
    });
    let results = stream::iter(requests)
        .map(|(group, offsets)| patiently(cluster, async move || write(cluster, group, offsets).await));
    results.buffer_unordered(PARALLEL_GROUPS).try_collect().await
}

async fn committed(cluster: &Cluster, group: &str, wanted: Wanted<'_>) -> Result<Vec<GroupOffset>, OperationError> {
    let request =
        message!(OffsetFetchRequest { group_id: group.into(), topics: None, require_stable: wanted.is_stable });
    let response =
        cluster.ask(To::Coordinator(group), &request, Versions::new(2, 7), |response| response.error_code).await?;
    let (action, mut offsets) = (format!("read the offsets of group `{group}`"), Vec::new());
    check(&action, response.error_code, None)?;
    for topic in response.topics.into_iter().filter(|topic| (wanted.topic)(&topic.name)) {
        for found in topic.partitions {
            check(&action, found.error_code, None)?;
            let (topic, metadata) = (topic.name.to_string(), found.metadata.as_deref().unwrap_or_default().to_owned());
            offsets.push(GroupOffset {
                topic,
                partition: found.partition_index,
                offset: found.committed_offset,
                metadata,
                lost_records: None,
            });
        }
    }
    Ok(offsets)
}

async fn start_offsets(cluster: &Cluster, group: &str) -> Result<Vec<GroupOffset>, OperationError> {
    // Without its offset, the copy of the group would apply `share.auto.offset.reset` to an added or idle partition.
    let groups = vec![message!(DescribeShareGroupOffsetsRequestGroup {
        group_id: group.into(),
        topics: None,
        unknown_tagged_fields: QueueFigures::stored_question()
    })];
    let request = message!(DescribeShareGroupOffsetsRequest { groups });
    let asked = cluster.ask(To::Coordinator(group), &request, Versions::new(0, 0), |response| {
        response.groups.first().map_or(-1, |group| group.error_code)
    });
    let (action, mut offsets) = (format!("read the offsets of share group `{group}`"), Vec::new());
    for described in asked.await?.groups {
        check(&action, described.error_code, None)?;
        for (topic, found) in
            described.topics.iter().flat_map(|topic| topic.partitions.iter().map(move |found| (topic, found)))
        {
            check(&action, found.error_code, None)?;
            offsets.push(GroupOffset {
                topic: topic.topic_name.to_string(),
                partition: found.partition_index,
                offset: found.start_offset,
                metadata: String::new(),
                lost_records: QueueFigures::from_fields(&found.unknown_tagged_fields).map(|figures| figures.deleted),
            });
        }
    }
    Ok(offsets)
}

/// All `offsets` belong to one topic.
async fn write(cluster: &Cluster, group: &Group, offsets: &[GroupOffset]) -> Result<(), OperationError> {
    let name = &group.name;
    let refused = match group.is_share_group {
        true => share::alter_offsets(cluster, name, offsets).await?,
        false => changes::commit_offsets(cluster, name, offsets).await?,
    };
    let code = refused.into_values().next().unwrap_or_default();
    if let Some(ErrorCode::UnknownMemberId | ErrorCode::NonEmptyGroup) = ErrorCode::from_code(code) {
        return Err(OperationError::HasMembers(name.clone()));
    }
    check(&format!("restore the offsets of group `{name}`"), code, None)
}

fn is_denied(error: &OperationError) -> bool {
    error.code() == Some(ErrorCode::GroupAuthorizationFailed)
}
