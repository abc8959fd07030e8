//! An answer to a scraper: what was counted, and what the node's state says at this moment.

use std::sync::Arc;
use std::time::Instant;

use chronik_replica::partition::Partition;
use chronik_runtime::metrics::histogram::Snapshot;
use chronik_runtime::metrics::{Metrics, Outcome, Rpc};
use chronik_state::health::NodeState;
use chronik_state::ids::LogId;
use chronik_state::metadata::Image;
use chronik_state::partition::leader::Lag;
use chronik_wire::ApiKey;
use tonic::Code;

use super::catalogue::*;
use super::process::{ProcessUsage, process};
use super::text::Text;
use super::{Exporter, exporters, lags, members};
use crate::report;

/// The listener that clients come in by.
const LISTENER: &str = "PLAINTEXT";

/// A node's view of another; the other states are those of a client that asks from outside.
const SEEN_FROM_INSIDE: [NodeState; 8] = [
    NodeState::Up,
    NodeState::Fenced,
    NodeState::Stopping,
    NodeState::DiskHangs,
    NodeState::ThreadHangs,
    NodeState::Unreachable,
    NodeState::Down,
    NodeState::Absent,
];

/// All metrics of the node as text. `restart_required`: the configuration has changed since the node was started.
pub(crate) async fn scrape(exporter: &Exporter, restart_required: bool, usage: Option<&ProcessUsage>) -> String {
    let mut text = Text::new(exporter.live.load().metrics);
    let image = exporter.metadata.image();
    health(&mut text, exporter, &image);
    kafka(&mut text, exporter);
    super::quotas::quotas(&mut text, &exporter.quotas);
    super::disk::write(&mut text, &exporter.stores);
    super::store::write(&mut text, &exporter.config);
    super::acls::write(&mut text, &exporter.metadata, &exporter.authorizer);
    super::shares::shares(&mut text, &exporter.share_partitions, &exporter.share_coordinator);
    replication(&mut text, exporter);
    raft(&mut text, exporter, &image);
    rpcs(&mut text, &exporter.metrics);
    own(&mut text, exporter);
    super::memory::write(&mut text, exporter);
    super::limits::write(&mut text, &exporter.reporter.limits);
    if let Some(usage) = usage {
        process(&mut text, usage);
    }
    text.one(&RESTART_REQUIRED, f64::from(restart_required));
    super::logging::write(&mut text, &exporter.logging());
    super::links::write(&mut text, &exporter.links.report(&|_| true));
    if text.tells(Detail::Topic) {
        topics(&mut text, exporter, &image);
    }
    lags::groups(&mut text, exporter, &image).await;
    let led = text.tells(Detail::Partition).then(|| led(exporter, &image));
    if let Some(led) = &led {
        partitions(&mut text, led);
    }
    super::backup::write(&mut text, exporter.reporter.journal.as_deref());
    super::tier::write(&mut text, &exporter.tier);
    super::search::write(&mut text, &exporter.search);
    super::schemas::write(&mut text, &exporter.schemas);
    super::tables::write(&mut text, &exporter.tables);
    super::transactions::write(&mut text, &exporter.partitions, &image);
    if exporter.live.load().metrics.exporter_names {
        exporters::cluster(&mut text, exporter, &image);
    }
    if let Some(led) = &led {
        // Last, so that the limit of series drops this duplicate first.
        lag_lines(&mut text, &FOLLOWER_LAG, led, |lag, _| Some(lag.records as f64));
    }
    let (series, dropped) = (text.series(), text.dropped());
    text.one(&SERIES, series as f64);
    text.one(&SERIES_DROPPED, dropped as f64);
    text.finish()
}

fn health(text: &mut Text, exporter: &Exporter, image: &Image) {
    let health = report::health(&exporter.reporter, image);
    text.one(&HEALTH_STATUS, f64::from(health.verdict.level()));
    let mut nodes = text.family(&NODES);
    for state in SEEN_FROM_INSIDE {
        let count = health.nodes.iter().filter(|found| found.state == state).count();
        nodes.sample(&[state.as_str()], count as f64);
    }
    text.one(&TOPICS, image.topic_count() as f64);
    text.one(&PARTITIONS, image.partition_count() as f64);
    let assigned = image.topics().flat_map(|topic| topic.partitions.iter());
    text.one(&UNCLEAN_EPOCHS, assigned.map(|(_, partition)| f64::from(partition.unclean_epoch)).fold(0.0, |sum, epoch| sum + epoch));
    text.one(&OFFLINE_PARTITIONS, health.counts.offline as f64);
    text.one(&UNDER_REPLICATED, health.counts.under_replicated as f64);
    text.one(&UNDER_MIN_ISR, health.counts.under_min_in_sync as f64);
    super::nodes::nodes(text, &exporter.transport, &exporter.authenticator);
    members::members(text, &exporter.config, &exporter.partitions, image, &health);
    super::compaction::compaction(text, &exporter.cleaner);
}

fn kafka(text: &mut Text, exporter: &Exporter) {
    let metrics = &exporter.metrics;
    let mut requests = text.family(&REQUEST_DURATION);
    for api in ApiKey::ALL {
        for outcome in Outcome::ALL {
            if let Some(counted) = metrics.requests(*api, outcome) {
                requests.histogram(&[api.name(), outcome.as_str()], &counted);
            }
        }
    }
    let mut bytes = text.family(&NODE_BYTES);
    bytes.sample(&["in"], metrics.sum(|thread| &thread.bytes_in) as f64);
    bytes.sample(&["out"], metrics.sum(|thread| &thread.bytes_out) as f64);
    text.one(&NODE_RECORDS, metrics.sum(|thread| &thread.records_in) as f64);
    super::security::security(text, &exporter.config, &exporter.listeners);
    text.family(&DANGLING_CLIENTS).sample(&[LISTENER], exporter.socket_server.dangling_clients() as f64);
    text.family(&FSYNC_DURATION).histogram(&[], &metrics.wal_sync.snapshot());
}

fn replication(text: &mut Text, exporter: &Exporter) {
    let metrics = &exporter.metrics;
    text.one(&ISR_SHRINKS, metrics.isr_shrinks.value() as f64);
    text.one(&ISR_EXPANDS, metrics.isr_expands.value() as f64);
    text.one(&LEADER_CHANGES, metrics.leader_changes.value() as f64);
    let discovery = exporter.replication.leader_discovery_times().snapshot();
    text.family(&DISCOVERY_DURATION).histogram(&[], &discovery);
    text.family(&DISCOVERY_TIME).quantiles(&[], &discovery, 1.0);
}

fn raft(text: &mut Text, exporter: &Exporter, image: &Image) {
    let (mut leads, mut follows) = (0, 0);
    for id in exporter.partitions.ids() {
        match image.partition(id.topic, id.partition) {
            Some(partition) if partition.leader == exporter.config.node_id => leads += 1,
            Some(partition) if partition.leader >= 0 => follows += 1,
            _ => {}
        }
    }
    let node_id = exporter.config.node_id.to_string();
    text.family(&LEADER_COUNT).sample(&[&node_id], f64::from(leads));
    text.family(&FOLLOWER_COUNT).sample(&[&node_id], f64::from(follows));
    text.one(&PARTITIONS_LED, f64::from(leads));
    text.one(&PARTITIONS_FOLLOWED, f64::from(follows));
    text.one(&LEADER_ID, f64::from(report::metadata_leader(&exporter.reporter).unwrap_or(-1)));
    text.one(&TERM, f64::from(exporter.metadata.log_progress().term));
    text.one(&APPLIED_INDEX, exporter.metadata.applied_index() as f64);
    let (elections, without) = match &exporter.cluster {
        Some(cluster) => (cluster.elections.leaders.value(), cluster.elections.without.snapshot()),
        None => (0, Snapshot::default()),
    };
    text.one(&ELECTIONS, elections as f64);
    text.family(&ELECTION_DURATION).histogram(&[], &without);
    text.family(&ELECTION_LATENCY).quantiles(&[], &without, 1e3);
    let committed = exporter.metrics.metadata_commit.snapshot();
    text.family(&COMMIT_DURATION).histogram(&[], &committed);
    text.family(&COMMIT_LATENCY).quantiles(&[], &committed, 1e3);
    let snapshots = &exporter.metrics.snapshots;
    let mut count = text.family(&SNAPSHOT_COUNT);
    count.sample(&["own"], snapshots.taken.value() as f64);
    count.sample(&["leader"], snapshots.installed.value() as f64);
    let mut total = text.family(&SNAPSHOTS);
    total.sample(&["own"], snapshots.taken.value() as f64);
    total.sample(&["leader"], snapshots.installed.value() as f64);
    text.one(&SNAPSHOT_SIZE, snapshots.last_bytes.load(std::sync::atomic::Ordering::Relaxed) as f64);
    let applied = snapshots.apply.snapshot();
    text.family(&SNAPSHOT_APPLY_DURATION).histogram(&[], &applied);
    text.family(&SNAPSHOT_APPLY_LATENCY).quantiles(&[], &applied, 1e3);
}

fn rpcs(text: &mut Text, metrics: &Metrics) {
    let used = || Rpc::ALL.into_iter().filter_map(|rpc| Some((rpc, metrics.rpcs[rpc as usize].get()?)));
    let mut durations = text.family(&RPC_DURATION);
    used().for_each(|(rpc, counted)| durations.histogram(&[rpc.as_str()], &counted.answered.snapshot()));
    let mut latencies = text.family(&RPC_LATENCY);
    used().for_each(|(rpc, counted)| latencies.quantiles(&[rpc.as_str()], &counted.answered.snapshot(), 1e3));
    let mut errors = text.family(&RPC_ERRORS);
    for (rpc, counted) in used() {
        for (code, failed) in counted.failed.iter().enumerate().filter(|(_, failed)| failed.value() > 0) {
            // Debug is the only way to a code's name; tonic's own tests rely on it, too.
            let error = format!("{:?}", Code::from_i32(code as i32));
            errors.sample(&[rpc.as_str(), &error], failed.value() as f64);
        }
    }
}

fn own(text: &mut Text, exporter: &Exporter) {
    // A file system that does not tell is no reason to tell nothing else.
    if let Ok(space) = exporter.stores.first().storage.disk_space() {
        text.one(&DISK_FREE, space.usable_bytes as f64);
        text.one(&DISK_TOTAL, space.total_bytes as f64);
    }
    let wal_space = exporter.stores.first().storage.wal_disk_space();
    let disks = exporter.stores.states().into_iter().filter_map(|state| Some((&state.store.ok()?.trend, state.space?)));
    let times_s = disks.chain(wal_space.map(|space| (&exporter.metrics.wal_disk, space))).map(|(trend, space)| {
        trend.full_in_s(Instant::now(), space.usable_bytes.saturating_sub(exporter.config.disk_reserve_bytes))
    });
    // A disk without inodes is full with any free space.
    let full = exporter.stores.online().any(|store| store.storage.is_full()).then_some(0.0);
    times_s.chain(full).reduce(f64::min).into_iter().for_each(|time_s| text.one(&DISK_FULL_ETA, time_s));
    for (metric, bytes) in [
        (&WAL_DISK_FREE, wal_space.map(|space| space.usable_bytes)),
        (&WAL_DISK_TOTAL, wal_space.map(|space| space.total_bytes)),
    ] {
        let mut family = text.family(metric);
        bytes.into_iter().for_each(|bytes| family.sample(&[], bytes as f64));
    }
    text.one(&DAMAGED_SEGMENTS, exporter.stores.damaged_segments().len() as f64);
    text.family(&BUILD_INFO).sample(&[env!("CARGO_PKG_VERSION")], 1.0);
    text.one(&UPTIME, exporter.metrics.began.elapsed().as_secs_f64());
}

fn topics(text: &mut Text, exporter: &Exporter, image: &Image) {
    let (mut rows, mut sizes) = (Vec::new(), Vec::new());
    for topic in image.topics() {
        let held = topic.partitions.iter().filter_map(|(index, _)| exporter.partitions.partition(LogId { topic: topic.id, partition: *index }));
        let held: Vec<_> = held.collect();
        if !held.is_empty() {
            sizes.push((Arc::clone(&topic.name), held.iter().map(|partition| partition.log.size_bytes()).sum::<u64>()));
        }
        let sums = held.iter().fold([0, 0, 0], |[bytes_in, bytes_out, records], partition| match partition.traffic_if_used() {
            None => [bytes_in, bytes_out, records],
            Some(traffic) => [
                bytes_in + traffic.bytes_in.value(),
                bytes_out + traffic.bytes_out.value(),
                records + traffic.records_in.value(),
            ],
        });
        if sums != [0, 0, 0] {
            rows.push((Arc::clone(&topic.name), sums));
        }
    }
    let mut bytes = text.family(&TOPIC_BYTES);
    for (topic, [bytes_in, bytes_out, _]) in &rows {
        bytes.sample(&["in", topic], *bytes_in as f64);
        bytes.sample(&["out", topic], *bytes_out as f64);
    }
    let mut records = text.family(&TOPIC_RECORDS);
    rows.iter().for_each(|(topic, [_, _, count])| records.sample(&[topic], *count as f64));
    let mut bytes = text.family(&TOPIC_SIZE);
    sizes.iter().for_each(|(topic, size)| bytes.sample(&[topic], *size as f64));
}

/// A partition that this node leads.
#[derive(Clone)]
struct Led {
    topic: Arc<str>,
    partition: String,
    in_sync: usize,
    /// `None` for the in-sync commit.
    voters: Option<usize>,
    elections: i32,
    unclean_epoch: i32,
    followers: Vec<(String, Lag, u64)>,
}

fn partitions(text: &mut Text, led: &[Led]) {
    let mut sizes = text.family(&ISR_SIZE);
    led.iter().for_each(|led| sizes.sample(&[&led.topic, &led.partition], led.in_sync as f64));
    for metric in [&ELECTION_COUNT, &LEADER_EPOCH] {
        let mut elections = text.family(metric);
        led.iter().for_each(|led| elections.sample(&[&led.topic, &led.partition], f64::from(led.elections)));
    }
    let mut unclean = text.family(&UNCLEAN_EPOCH);
    for led in led.iter().filter(|led| led.unclean_epoch > 0) {
        unclean.sample(&[&led.topic, &led.partition], f64::from(led.unclean_epoch));
    }
    let behind_ms = |lag: &Lag, _| lag.behind_ms.map(|ms| ms as f64);
    lag_lines(text, &REPLICA_LAG, led, |lag, _| Some(behind_ms(lag, 0)? / 1e3));
    lag_lines(text, &REPLICA_LAG_BYTES, led, |_, bytes| Some(bytes as f64));
    lag_lines(text, &FOLLOWER_LAG_ENTRIES, led, |lag, _| Some(lag.records as f64));
    lag_lines(text, &FOLLOWER_LAG_MS, led, behind_ms);
    let mut voters = text.family(&VOTERS);
    for (led, count) in led.iter().filter_map(|led| Some((led, led.voters?))) {
        voters.sample(&[&led.topic, &led.partition], count as f64);
    }
    let by_quorum = Vec::from_iter(led.iter().filter(|led| led.voters.is_some()).cloned());
    lag_lines(text, &REPLICA_LAG_COMMITTED, &by_quorum, |lag, _| Some(lag.committed_records as f64));
}

fn lag_lines(text: &mut Text, metric: &'static Metric, led: &[Led], value: impl Fn(&Lag, u64) -> Option<f64>) {
    let mut family = text.family(metric);
    for led in led {
        for (follower, lag, bytes) in &led.followers {
            if let Some(value) = value(lag, *bytes) {
                family.sample(&[&led.topic, &led.partition, follower], value);
            }
        }
    }
}

fn led(exporter: &Exporter, image: &Image) -> Vec<Led> {
    let mut led = Vec::new();
    for topic in image.topics() {
        for (index, agreed) in topic.partitions.iter().filter(|(_, agreed)| agreed.leader == exporter.config.node_id) {
            let held = exporter.partitions.partition(LogId { topic: topic.id, partition: *index });
            led.push(Led {
                topic: Arc::clone(&topic.name),
                partition: index.to_string(),
                in_sync: agreed.in_sync.len(),
                voters: agreed.voters().map(|voters| voters.members.len()).or(agreed.quorum.is_wanted.then_some(0)),
                elections: agreed.leader_epoch,
                unclean_epoch: agreed.unclean_epoch,
                followers: held.as_deref().map(followers).unwrap_or_default(),
            });
        }
    }
    led
}

/// Each with how far it is behind, and the bytes of that.
fn followers(partition: &Partition) -> Vec<(String, Lag, u64)> {
    let lags = partition.lags().into_iter();
    let bytes = |lag: &Lag| match lag.records {
        0 => 0,
        records => partition.log.behind(partition.log.log_end_offset() - records).bytes,
    };
    lags.map(|(id, lag)| (id.to_string(), lag, bytes(&lag))).collect()
}
