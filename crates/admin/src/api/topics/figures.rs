//! The rate, sizes and offsets of partitions, from their leaders and replicas.

use std::collections::BTreeMap;

use chronik_client::{ActivityQuery, Cluster, Partition};
use chronik_operations::activity::{self, Probe};
use chronik_operations::sizes::Sizes;
use chronik_state::access::acl::{Operation, Resource};
use chronik_units::time::now_ms;
use chronik_units::time::rfc3339;
use futures_util::future::join_all;
use serde_json::{Value, json};

use crate::api::Request;
use crate::api::values::{Long, sum};

/// A rate is the mean of this period.
const RATE_WINDOW_MS: i64 = 60_000;

/// The figures of a partition, or their sums over a topic. None stands for unknown.
#[derive(Clone, Default)]
pub(super) struct Figures {
    pub(super) start_offset: Option<i64>,
    pub(super) end_offset: Option<i64>,
    records: Option<i64>,
    recent_records: Option<i64>,
    store_bytes: Option<i64>,
    last_append_ms: Option<i64>,
    disk_bytes: Option<i64>,
    /// In the order of the replicas of a partition.
    pub(super) replica_bytes: Vec<Option<i64>>,
}

/// The two requests that yield figures.
#[derive(Clone, Copy)]
pub(super) struct Parts {
    activity: bool,
    disk: bool,
}

impl Parts {
    pub(super) const ALL: Parts = Parts { activity: true, disk: true };

    /// Returns the part that has the figure of this sort key, if any does.
    pub(super) fn for_key(key: &str) -> Parts {
        let activity = matches!(key, "records" | "records_per_second" | "store_bytes" | "last_record_age_ms");
        Parts { activity, disk: key == "disk_bytes" }
    }
}

impl Figures {
    /// Returns the figures of a topic. One that is unknown for a partition is unknown for the topic.
    pub(super) fn total(partitions: &[Figures]) -> Figures {
        let total = |figure: fn(&Figures) -> Option<i64>| sum(partitions.iter().map(figure));
        let records = total(|figures| figures.records);
        Figures {
            records,
            recent_records: total(|figures| figures.recent_records),
            store_bytes: total(|figures| figures.store_bytes),
            last_append_ms: records.and_then(|_| partitions.iter().filter_map(|figures| figures.last_append_ms).max()),
            disk_bytes: total(|figures| figures.disk_bytes),
            ..Figures::default()
        }
    }

    /// Returns whether every leader has answered.
    pub(super) fn has_records(&self) -> bool {
        self.records.is_some()
    }

    /// Returns a number that sorts as the figure of this key does; none for any other key.
    pub(super) fn by_key(&self, key: &str) -> Option<i64> {
        match key {
            "records" => self.records,
            "records_per_second" => self.recent_records,
            "store_bytes" => self.store_bytes,
            "last_record_age_ms" => self.last_append_ms.map(|ms| -ms),
            "disk_bytes" => self.disk_bytes,
            _ => None,
        }
    }

    /// Returns the object with the keys that topics and partitions share.
    pub(super) fn added_to(&self, mut document: Value) -> Value {
        let rate = |records: i64| (records as f64 * 1e6 / RATE_WINDOW_MS as f64).round() / 1e3;
        document["records"] = json!(self.records.map(Long));
        document["records_per_second"] = json!(self.recent_records.map(rate));
        document["disk_bytes"] = json!(self.disk_bytes);
        document["store_bytes"] = json!(self.store_bytes);
        document["last_record_time"] = json!(self.last_append_ms.map(rfc3339));
        document["last_record_age_ms"] = json!(self.last_append_ms.map(|ms| (now_ms() - ms).max(0)));
        document
    }
}

/// Returns the figures of these partitions, in their order; nothing if no part is wanted.
pub(super) async fn gather(
    request: &Request,
    cluster: &Cluster,
    partitions: &[(&str, &Partition)],
    parts: Parts,
) -> Vec<Figures> {
    // Asking without the right would log a denial for each page.
    let asks_disks = parts.disk && request.allows(Operation::Describe, Resource::Cluster);
    if !parts.activity && !asks_disks {
        return Vec::new();
    }
    let (mut figures, sizes) = tokio::join!(
        ask_leaders(cluster, if parts.activity { partitions } else { &[] }),
        ask_replicas(cluster, if asks_disks { partitions } else { &[] }),
    );
    figures.resize(partitions.len(), Figures::default());
    for (figures, (topic, partition)) in figures.iter_mut().zip(partitions).filter(|_| asks_disks) {
        let size = |node| i64::try_from(sizes.get(node)?.of(topic, partition.index)?).ok();
        figures.replica_bytes = partition.replicas.iter().map(size).collect();
        figures.disk_bytes = sum(figures.replica_bytes.iter().copied());
    }
    figures
}

async fn ask_leaders(cluster: &Cluster, partitions: &[(&str, &Partition)]) -> Vec<Figures> {
    let query = ActivityQuery { window_ms: RATE_WINDOW_MS, offsets: Vec::new() };
    let probes = partitions.iter().map(|(topic, partition)| Probe {
        topic,
        index: partition.index,
        leader: partition.leader,
        query: Some(query.clone()),
    });
    let reports = activity::ask(cluster, &Vec::from_iter(probes)).await;
    reports.into_iter().map(|report| report.map(figures_of).unwrap_or_default()).collect()
}

fn figures_of(activity::Report { end_offset, activity }: activity::Report) -> Figures {
    let known = Figures { end_offset: Some(end_offset), ..Figures::default() };
    let Some(activity) = activity else { return known };
    Figures {
        start_offset: Some(activity.start_offset),
        records: Some(end_offset.saturating_sub(activity.start_offset).max(0)),
        recent_records: activity.recent_records,
        store_bytes: activity.store_bytes,
        last_append_ms: activity.last_append_ms,
        ..known
    }
}

/// Returns the sizes on each node that runs and answers.
async fn ask_replicas(cluster: &Cluster, partitions: &[(&str, &Partition)]) -> BTreeMap<i32, Sizes> {
    let mut by_node: BTreeMap<i32, BTreeMap<&str, Vec<i32>>> = BTreeMap::new();
    for (topic, partition) in partitions {
        for node in partition.replicas.iter().filter(|node| !partition.offline.contains(node)) {
            by_node.entry(*node).or_default().entry(topic).or_default().push(partition.index);
        }
    }
    let asked = by_node.into_iter().map(async |(node, held)| Some((node, Sizes::on_node(cluster, node, held).await?)));
    join_all(asked).await.into_iter().flatten().collect()
}
