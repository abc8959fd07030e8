//! Metrics of consumer lag.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use chronik_controller::messages::{CommittedOffsets, OffsetLag};
use chronik_coordinator::groups::GroupStats;
use chronik_state::ids::{BrokerId, LogId, Offset, PartitionIndex};
use chronik_state::metadata::record::NO_LEADER;
use chronik_state::metadata::{Image, Topic};
use chronik_state::share::store::Entry;
use tokio::time::{Instant, timeout_at};

use super::Exporter;
use super::catalogue::*;
use super::text::Text;

/// How long a scrape waits for the leaders of other partitions. What they have not answered by then is left out.
const ANSWERED_WITHIN: Duration = Duration::from_secs(1);

/// A committed offset of a group that this node coordinates.
struct Behind {
    group: Arc<str>,
    topic: Arc<Topic>,
    index: PartitionIndex,
    /// The same as a label.
    partition: String,
    committed: Offset,
    /// Records after the start offset of a share group that it has finished.
    complete: u64,
    lag: OffsetLag,
}

/// What a metric says of it.
type Told = (&'static Metric, fn(&Behind) -> f64);

pub(super) async fn groups(text: &mut Text, exporter: &Exporter, image: &Image) {
    let groups = exporter.group_coordinator.stats(text.tells(Detail::Partition));
    let mut kinds: Vec<_> = groups.iter().map(|group| group.type_and_state).collect();
    kinds.sort_unstable();
    let mut counts = text.family(&GROUPS);
    kinds.chunk_by(PartialEq::eq).for_each(|same| counts.sample(&same[0], same.len() as f64));
    let mut members = text.family(&GROUP_MEMBERS);
    groups.iter().for_each(|group| members.sample(&[&group.group_id], group.members as f64));
    let mut rebalances = text.family(&GROUP_REBALANCES);
    groups.iter().for_each(|group| rebalances.sample(&[&group.group_id], f64::from(group.generation_id)));
    if !text.tells(Detail::Partition) {
        return;
    }
    let mut behind: Vec<Behind> = groups.iter().flat_map(|group| behind(image, group)).collect();
    behind.extend(of_share_groups(exporter, image));
    for behind in &mut behind {
        let log = LogId { topic: behind.topic.id, partition: behind.index };
        behind.lag = exporter.partitions.group_lag_as_leader(log, behind.committed).await;
    }
    ask_leaders(exporter, &mut behind, text.series_max()).await;
    unknown(text, exporter, &behind);
    use_own_replicas(exporter, &mut behind).await;
    let values: [Told; 3] = [(&GROUP_LAG, records), (&GROUP_LAG_SECONDS, seconds), (&GROUP_LAG_BYTES, |behind| behind.lag.bytes as f64)];
    lines(text, &values, &behind);
    if exporter.live.load().metrics.exporter_names {
        of_exporters(text, &behind);
    }
}

/// All that a group has committed.
fn behind(image: &Image, group: &GroupStats) -> Vec<Behind> {
    let name: Arc<str> = group.group_id.as_str().into();
    let mut all = Vec::new();
    for (topic, committed) in &group.committed {
        let Some(topic) = image.topic(topic) else { continue };
        all.extend(committed.iter().map(|committed| {
            Behind {
                group: Arc::clone(&name),
                topic: Arc::clone(topic),
                index: committed.partition,
                partition: committed.partition.to_string(),
                committed: committed.offset,
                complete: 0,
                lag: OffsetLag::default(),
            }
        }));
    }
    all
}

/// The same for the start offsets of the share groups whose share coordinator is this node.
fn of_share_groups(exporter: &Exporter, image: &Image) -> Vec<Behind> {
    let behind = |(group, id, entry): (&str, LogId, &Entry)| {
        let committed = entry.progress.start_offset();
        Some(Behind {
            group: group.into(),
            topic: Arc::clone(image.topic_by_id(id.topic)?),
            index: id.partition,
            partition: id.partition.to_string(),
            committed,
            complete: entry.progress.complete_count().unsigned_abs().into(),
            lag: OffsetLag::default(),
        })
    };
    exporter.share_coordinator.filter_map_entries(behind)
}

/// Asks the other leaders for the unknown lags. `offsets_max`: more lines than that are not shown.
async fn ask_leaders(exporter: &Exporter, behind: &mut [Behind], offsets_max: usize) {
    let Some(cluster) = &exporter.cluster else { return };
    let own = exporter.config.node_id;
    let mut by_leader: BTreeMap<BrokerId, Vec<usize>> = BTreeMap::new();
    for (place, behind) in behind.iter().enumerate().filter(|(_, behind)| !behind.lag.is_known).take(offsets_max) {
        let leader = behind.topic.partitions.get(&behind.index).map_or(NO_LEADER, |partition| partition.leader);
        if leader != NO_LEADER && leader != own {
            by_leader.entry(leader).or_default().push(place);
        }
    }
    let deadline = Instant::now() + ANSWERED_WITHIN;
    let ask = |(leader, places): (BrokerId, Vec<usize>)| (cluster.ask_group_lags(leader, committed_offsets(behind, &places)), places);
    let asked: Vec<_> = by_leader.into_iter().map(ask).collect();
    for (answer, places) in asked {
        if let Ok(Ok(answer)) = timeout_at(deadline, answer).await {
            places.into_iter().zip(answer.lags).for_each(|(place, lag)| behind[place].lag = lag);
        }
    }
}

/// Counts the lags that no leader has confirmed. An isolated node may have lost its groups and partitions to other nodes.
fn unknown(text: &mut Text, exporter: &Exporter, behind: &[Behind]) {
    let is_isolated = exporter.cluster.as_ref().is_some_and(|cluster| cluster.is_isolated.load(Ordering::Relaxed));
    let mut counts: BTreeMap<&str, u32> = BTreeMap::new();
    for behind in behind {
        *counts.entry(&behind.group).or_default() += u32::from(is_isolated || !behind.lag.is_known);
    }
    let mut family = text.family(&GROUP_LAG_UNKNOWN);
    counts.into_iter().for_each(|(group, count)| family.sample(&[group], f64::from(count)));
}

/// Takes a lower bound from an in-sync follower on this node where the leader has not answered.
async fn use_own_replicas(exporter: &Exporter, behind: &mut [Behind]) {
    let own = exporter.config.node_id;
    for behind in behind.iter_mut().filter(|behind| !behind.lag.is_known) {
        let is_in_sync = behind.topic.partitions.get(&behind.index).is_some_and(|partition| partition.in_sync.contains(&own));
        let held = exporter.partitions.partition(LogId { topic: behind.topic.id, partition: behind.index });
        if let Some(held) = held.filter(|held| is_in_sync && held.epoch_as_leader().is_none()) {
            behind.lag = held.group_lag(behind.committed).await;
        }
    }
}

fn committed_offsets(behind: &[Behind], places: &[usize]) -> Vec<CommittedOffsets> {
    let mut topics: Vec<CommittedOffsets> = Vec::new();
    for behind in places.iter().map(|place| &behind[*place]) {
        if topics.last().is_none_or(|last| last.topic_id != behind.topic.id.0) {
            topics.push(CommittedOffsets { topic_id: behind.topic.id.0.to_vec(), ..CommittedOffsets::default() });
        }
        let topic = topics.last_mut().expect("pushed above");
        topic.partitions.push(behind.index);
        topic.offsets.push(behind.committed);
    }
    topics
}

fn records(behind: &Behind) -> f64 {
    behind.lag.records.saturating_sub(behind.complete) as f64
}

fn seconds(behind: &Behind) -> f64 {
    behind.lag.age_ms as f64 / 1e3
}

fn lines(text: &mut Text, values: &[Told], behind: &[Behind]) {
    for &(metric, value) in values {
        let mut family = text.family(metric);
        let known = behind.iter().filter(|behind| behind.lag.is_known);
        known.for_each(|behind| family.sample(&[&behind.group, &behind.topic.name, &behind.partition], value(behind)));
    }
}

fn of_exporters(text: &mut Text, behind: &[Behind]) {
    let values: [Told; 4] = [
        (&EXPORTED_COMMITTED, |behind| behind.committed as f64),
        (&EXPORTED_LAG, records),
        (&EXPORTED_GROUP_LAG, records),
        (&EXPORTED_GROUP_LAG_SECONDS, seconds),
    ];
    lines(text, &values, behind);
    let worst: [Told; 2] = [(&EXPORTED_MAX_LAG, records), (&EXPORTED_MAX_LAG_SECONDS, seconds)];
    for (metric, value) in worst {
        let mut family = text.family(metric);
        let groups = behind.chunk_by(|one, other| one.group == other.group);
        for group in groups.filter(|group| group.iter().all(|behind| behind.lag.is_known)) {
            family.sample(&[&group[0].group], group.iter().map(value).fold(0.0, f64::max));
        }
    }
}
