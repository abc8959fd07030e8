//! The lag of many groups in records and in time, with one question to each leader.

use std::collections::{BTreeMap, BTreeSet};

use chronik_client::{ActivityQuery, Cluster, Metadata, Topics};

use super::gather::Group;
use crate::activity::{self, Probe};
use crate::connection::Failure;

/// From this number of topics on the metadata of all topics is asked for.
const NAMED_MAX: usize = 1000;

/// Sets the end and the lag in time of each partition of these groups, as far as its leader answers.
pub async fn measure(cluster: &Cluster, groups: &mut [Group]) -> Result<(), Failure> {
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
    let mut wanted: BTreeMap<&str, BTreeMap<i32, Wanted>> = BTreeMap::new();
    for (group_position, group) in groups.iter().enumerate() {
        for (position, partition) in group.partitions.iter().enumerate() {
            let Some(topic) = metadata.topics.get(&partition.topic) else { continue };
            let leader = topic.partition(partition.index).and_then(|found| found.leader);
            let of_partition = wanted.entry(topic.name.as_str()).or_default().entry(partition.index).or_default();
            of_partition.leader = leader;
            of_partition.readers.push((group_position, position));
            of_partition.offsets.extend(partition.committed);
        }
    }
    let (mut probes, mut readers) = (Vec::new(), Vec::new());
    for (topic, partitions) in wanted {
        for (index, Wanted { leader, offsets, readers: of_partition }) in partitions {
            probes.push(Probe { topic, index, leader, query: ActivityQuery { window_ms: 0, offsets } });
            readers.push(of_partition);
        }
    }
    for (report, readers) in activity::ask(cluster, &probes).await.into_iter().zip(readers) {
        let Some(report) = report else { continue };
        let mut ages_ms = report.activity.into_iter().flat_map(|activity| activity.ages_ms);
        for (group, position) in readers {
            let partition = &mut groups[group].partitions[position];
            partition.end = Some(report.end_offset);
            partition.lag_ms = partition.committed.and_then(|_| ages_ms.next());
        }
    }
}

/// The groups that read one partition.
#[derive(Default)]
struct Wanted {
    leader: Option<i32>,
    /// The position of each group, and of the partition within it.
    readers: Vec<(usize, usize)>,
    /// The committed offsets of those that have one, in the same order.
    offsets: Vec<i64>,
}
