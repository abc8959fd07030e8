//! Asks the leaders of many partitions for their ends and their activity. A partition whose leader does not answer at once
//! is left out, so that one failed node delays no page for long.

use std::collections::BTreeMap;
use std::time::Duration;

use chronik_client::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use chronik_client::messages::{ListOffsetsRequest, ListOffsetsResponse};
use chronik_client::{Activity, ActivityQuery, Cluster, OffsetQuery, To, Versions, message};
use futures_util::future::join_all;
use futures_util::{StreamExt, stream};

use crate::requests::IN_FLIGHT_MAX;

/// Version 6 brought tagged fields.
const LIST_OFFSETS: Versions = Versions::new(6, 7);
const WITHIN: Duration = Duration::from_secs(3);
/// Partitions of one request.
const PARTITIONS_MAX: usize = 2500;

/// A question about one partition.
pub struct Probe<'a> {
    pub topic: &'a str,
    pub index: i32,
    pub leader: Option<i32>,
    /// None asks only for the end, which costs much less.
    pub query: Option<ActivityQuery>,
}

/// The answer of a leader.
#[derive(Clone, Debug)]
pub struct Report {
    pub end_offset: i64,
    /// None without a query, and from a broker that does not know the field.
    pub activity: Option<Activity>,
}

/// Returns the answers in the order of the questions. Each partition may be named once.
pub async fn ask(cluster: &Cluster, probes: &[Probe<'_>]) -> Vec<Option<Report>> {
    let mut by_leader: BTreeMap<i32, Vec<usize>> = BTreeMap::new();
    for (position, probe) in probes.iter().enumerate() {
        if let Some(leader) = probe.leader {
            by_leader.entry(leader).or_default().push(position);
        }
    }
    let cluster = cluster.with_total_timeout(WITHIN);
    let asked = by_leader.iter().map(|(leader, positions)| ask_leader(&cluster, *leader, probes, positions));
    let mut reports = vec![None; probes.len()];
    for (position, report) in join_all(asked).await.into_iter().flatten() {
        reports[position] = Some(report);
    }
    reports
}

async fn ask_leader(cluster: &Cluster, leader: i32, probes: &[Probe<'_>], positions: &[usize]) -> Vec<(usize, Report)> {
    let parts = positions.chunks(PARTITIONS_MAX).map(|positions| ask_once(cluster, leader, probes, positions));
    let (mut parts, mut reports) = (stream::iter(parts).buffered(IN_FLIGHT_MAX), Vec::with_capacity(positions.len()));
    while let Some(Some(part)) = parts.next().await {
        reports.extend(part);
    }
    reports
}

async fn ask_once(
    cluster: &Cluster,
    leader: i32,
    probes: &[Probe<'_>],
    positions: &[usize],
) -> Option<Vec<(usize, Report)>> {
    let response = cluster.ask(To::Broker(leader), &request(probes, positions), LIST_OFFSETS, |_| 0).await.ok()?;
    Some(read(&response, probes, positions))
}

fn request(probes: &[Probe<'_>], positions: &[usize]) -> ListOffsetsRequest {
    let partition = |position: &usize| {
        message!(ListOffsetsPartition {
            partition_index: probes[*position].index,
            current_leader_epoch: -1,
            timestamp: OffsetQuery::LATEST.0,
            unknown_tagged_fields: probes[*position].query.as_ref().map(ActivityQuery::to_fields).unwrap_or_default(),
        })
    };
    let topics = positions.chunk_by(|one, other| probes[*one].topic == probes[*other].topic).map(|positions| {
        let partitions = positions.iter().map(partition).collect();
        message!(ListOffsetsTopic { name: probes[positions[0]].topic.into(), partitions })
    });
    message!(ListOffsetsRequest { replica_id: -1, topics: topics.collect() })
}

/// A node answers in the order of the request.
fn read(response: &ListOffsetsResponse, probes: &[Probe<'_>], positions: &[usize]) -> Vec<(usize, Report)> {
    let answers =
        response.topics.iter().flat_map(|topic| topic.partitions.iter().map(|answer| (topic.name.as_str(), answer)));
    let mut reports = Vec::with_capacity(positions.len());
    for ((topic, answer), position) in answers.zip(positions) {
        let is_asked = (topic, answer.partition_index) == (probes[*position].topic, probes[*position].index);
        if is_asked && answer.error_code == 0 && answer.offset >= 0 {
            let activity = Activity::from_fields(&answer.unknown_tagged_fields);
            reports.push((*position, Report { end_offset: answer.offset, activity }));
        }
    }
    reports
}
