//! The lag of many groups in records and in time, with one question to each leader.

use std::collections::{BTreeMap, BTreeSet};

use chronik_client::{ActivityQuery, Cluster, Metadata, Topics};

use super::gather::Group;
use crate::OperationError;
use crate::activity::{self, Probe};

/// From this number of topics on the metadata of all topics is asked for.
const NAMED_MAX: usize = 1000;

/// Sets the end of each partition of these groups, and its lag in records and in time, as far as its leader answers.
pub async fn measure(cluster: &Cluster, groups: &mut [Group]) -> Result<(), OperationError> {
    let topics = groups.iter().flat_map(|group| &group.partitions).map(|partition| partition.topic.as_str());
    let names = Vec::from_iter(topics.collect::<BTreeSet<&str>>());
    if names.is_empty() {
        return Ok(());
    }
    let metadata = cluster.metadata(if names.len() < NAMED_MAX { Topics::Named(&names) } else { Topics::All }).await?;
    measure_in(cluster, &metadata, groups).await;
    Ok(())
}

/// The same for the partitions of the topics in `metadata`.
pub async fn measure_in(cluster: &Cluster, metadata: &Metadata, groups: &mut [Group]) {
    let (mut probes, mut readers) = (Vec::new(), Vec::new());
    // The position of each partition's probe.
    let mut probed: BTreeMap<&str, BTreeMap<i32, usize>> = BTreeMap::new();
    for group in groups.iter_mut() {
        for partitions in group.partitions.chunk_by_mut(|one, other| one.topic == other.topic) {
            let Some(topic) = metadata.topics.get(&partitions[0].topic) else { continue };
            let probed = probed.entry(topic.name.as_str()).or_default();
            for partition in partitions {
                let index = partition.index;
                let position = *probed.entry(index).or_insert_with(|| {
                    let leader = topic.partition(index).and_then(|found| found.leader);
                    let query = Some(ActivityQuery::default());
                    probes.push(Probe { topic: &topic.name, index, leader, query });
                    probes.len() - 1
                });
                let age_position = probes[position].query.as_mut().zip(partition.committed).map(|(query, offset)| {
                    query.offsets.push(offset);
                    query.offsets.len() - 1
                });
                readers.push((partition, position, age_position));
            }
        }
    }
    let reports = activity::ask(cluster, &probes).await;
    for (partition, position, age_position) in readers {
        let Some(report) = &reports[position] else { continue };
        partition.end = Some(report.end_offset);
        let Some((at, activity)) = age_position.zip(report.activity.as_ref()) else { continue };
        match activity.lags.get(at) {
            // The leader could not read its log. The end would stand for a lag.
            Some(None) => partition.end = None,
            lag => {
                partition.reported_lag = partition.reported_lag.or(lag.copied().flatten());
                partition.lag_ms = activity.ages_ms.get(at).copied();
            }
        }
    }
}
