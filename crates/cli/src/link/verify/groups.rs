//! Compares the offsets that groups have in mirrors with those in their sources.

use std::collections::{BTreeMap, BTreeSet};

use chronik_client::links::TopicState;
use chronik_client::messages::ListGroupsRequest;
use chronik_client::{Cluster, To, Versions, message};
use chronik_state::metadata::topic_name::CONSUMER_OFFSETS;
use chronik_transfer::groups::{Wanted, read};
use chronik_transfer::{TransferError, ask_coordinators, check};

use super::{Verdict, is_open};
use crate::connection::Failure;
use crate::link::source::at_source;

/// By topic, then by group and partition.
type Offsets = BTreeMap<String, BTreeMap<(String, i32), i64>>;

/// An offset behind the source's is lag. One ahead of it is a difference: its group would skip records after a failover.
pub(super) async fn compare(
    cluster: &Cluster,
    source: &Cluster,
    verdicts: &mut [(&TopicState, Verdict)],
) -> Result<(), Failure> {
    let mirrors = || verdicts.iter().map(|(topic, _)| *topic).filter(|topic| !is_open(topic));
    if mirrors().next().is_none() {
        return Ok(());
    }
    // This side first, because the offsets at the source move on.
    let ours = offsets(cluster, mirrors().map(|topic| topic.name.as_str()).collect()).await?;
    let theirs =
        offsets(source, mirrors().map(|topic| topic.source.name.as_str()).collect()).await.map_err(at_source)?;
    let active = groups_with_members(cluster).await?;
    for (topic, verdict) in verdicts.iter_mut().filter(|(topic, _)| !is_open(topic)) {
        let mut behind = BTreeSet::new();
        // The link leaves a group with members in this cluster alone.
        for (key, expected) in
            theirs.get(&topic.source.name).into_iter().flatten().filter(|(key, _)| !active.contains(&key.0))
        {
            let (group, partition) = key;
            match ours.get(&topic.name).and_then(|offsets| offsets.get(key)) {
                Some(found) if found == expected => {}
                Some(found) if found > expected => verdict.findings.differ(|| {
                    format!("partition {partition}: group `{group}` is at offset {found} here, and at {expected} in the source")
                }),
                _ => _ = behind.insert(group),
            }
        }
        verdict.groups_behind = behind.len();
    }
    Ok(())
}

async fn offsets(cluster: &Cluster, topics: BTreeSet<&str>) -> Result<Offsets, TransferError> {
    let mut offsets = Offsets::new();
    for group in read(cluster, Wanted { topic: &|name| topics.contains(name), ..Wanted::ALL }).await? {
        for found in group.offsets {
            offsets.entry(found.topic).or_default().insert((group.name.clone(), found.partition), found.offset);
        }
    }
    Ok(offsets)
}

async fn groups_with_members(cluster: &Cluster) -> Result<BTreeSet<String>, TransferError> {
    let listed = ask_coordinators(cluster, CONSUMER_OFFSETS, async |id| {
        let response = cluster.ask(To::Broker(id), &message!(ListGroupsRequest {}), Versions::new(4, 5), |_| 0).await?;
        check("list the groups", response.error_code, None).map(|()| response.groups)
    });
    let active = listed.await?.into_iter().filter(|group| !["Empty", "Dead"].contains(&group.group_state.as_str()));
    Ok(active.map(|group| group.group_id.to_string()).collect())
}
