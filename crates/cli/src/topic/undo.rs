//! The command that brings deleted topics back from the continuous backup.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use chronik_client::backup::{DeletedTopic, JournalStatus};
use chronik_client::{Cluster, OffsetQuery, Topic};
use chronik_operations::backup_query::journal_status;
use chronik_units::text::{harmless, listed};
use chronik_units::time::rfc3339;

use crate::connection::ConnectionArguments;
use crate::connection::shell::{options_of, quoted};
use crate::print;

/// The deletion waits for the backup for so long beyond one interval.
const PATIENCE: Duration = Duration::from_secs(10);
const POLL_EVERY: Duration = Duration::from_millis(50);
const ENDS_TIMEOUT: Duration = Duration::from_secs(2);

/// The point that has the topics before their deletion.
pub(crate) struct Undo {
    status: JournalStatus,
    /// The topics that have grown during the wait for it.
    growing: BTreeSet<String>,
}

impl Undo {
    /// Prints one command for each last point, and the records that the backup lacks.
    pub(crate) async fn print(&self, cluster: &Cluster, topics: &[&Topic], connection: &ConnectionArguments) {
        let status = journal_status(&cluster.with_total_timeout(ENDS_TIMEOUT)).await.unwrap_or_default();
        cluster.restart_deadline();
        let known = BTreeMap::from_iter(status.deletions.iter().map(|deleted| (&deleted.id[..], deleted)));
        let (mut by_point, mut deleted) = (BTreeMap::<(i64, bool), Vec<&str>>::new(), Vec::new());
        for topic in topics {
            let found = known.get(&topic.id.to_bytes()[..]).copied();
            match found.and_then(|found| Some((found.point_ms?, found.is_inexact))) {
                Some(point) => by_point.entry(point).or_default().push(&topic.name),
                None => deleted.push(topic.name.as_str()),
            }
            match found {
                Some(DeletedTopic { gap: Some(gap), .. }) => print::remark(&harmless(&format!("warning: {gap}"))),
                None if self.status.drains_deletions && !topic.is_internal => print::remark(&harmless(&format!(
                    "warning: the backup has not confirmed the last records of topic `{}`; see chronik-server cluster status",
                    topic.name
                ))),
                _ => {}
            }
        }
        if topics.iter().any(|topic| known.get(&topic.id.to_bytes()[..]).is_some_and(|found| found.gap.is_some())) {
            print::remark(
                "note: an upload that is under way may still save some of these. Restore first, and send only what that lacks",
            );
        }
        for ((time_ms, is_inexact), names) in by_point {
            let (point_ms, newest_ms) = ((!is_inexact).then_some(time_ms), Some(time_ms));
            let drained = JournalStatus { url: status.url.clone(), point_ms, newest_ms, ..JournalStatus::default() };
            print_command(&drained, &names, connection);
        }
        let growing = Vec::from_iter(deleted.iter().copied().filter(|name| self.growing.contains(*name)));
        if !growing.is_empty() {
            print::remark(&format!(
                "warning: {}: producers were still writing, and the backup may lack the records after its last point",
                listed("topic", &growing)
            ));
        }
        print_command(&self.status, &deleted, connection);
        if connection.config.is_none() && !self.status.url.starts_with("file:") && !topics.is_empty() {
            print::remark(
                "note: a restore needs the endpoint and the credentials of the store: add -c with a node's file",
            );
        }
    }
}

/// Waits until the backup has all records up to now, unless the deletion does. Returns none without a backup, or without the right to see it.
pub(crate) async fn wait_for_point(cluster: &Cluster, topics: &[Topic]) -> Option<Undo> {
    let status = journal_status(&cluster.with_total_timeout(PATIENCE.min(cluster.time_left()))).await;
    cluster.restart_deadline();
    // The cluster then waits by itself, for a shorter time.
    let status = status?;
    if status.drains_deletions && status.trouble.is_none() {
        return Some(Undo { status, growing: BTreeSet::new() });
    }
    let before = end_offsets(cluster, topics).await;
    let status = wait_for_status(cluster).await?;
    let after = end_offsets(cluster, topics).await;
    let grown = after.into_iter().filter(|(partition, end)| before.get(partition).is_some_and(|known| known < end));
    Some(Undo { status, growing: grown.map(|((topic, _), _)| topic).collect() })
}

/// Leaves out the partitions whose leader does not answer.
async fn end_offsets(cluster: &Cluster, topics: &[Topic]) -> BTreeMap<(String, i32), i64> {
    let queries = topics.iter().flat_map(|topic| {
        let led = topic.partitions.iter().filter(|partition| partition.leader.is_some());
        led.map(move |partition| ((topic.name.clone(), partition.index), OffsetQuery::LATEST))
    });
    let quick = cluster.with_total_timeout(ENDS_TIMEOUT);
    let found = quick.offsets(queries.collect()).await;
    cluster.restart_deadline();
    found.into_iter().filter_map(|(partition, found)| Some((partition, found.ok()?.offset?))).collect()
}

/// The status has `newest_ms` only if no exact point has these records.
async fn wait_for_status(cluster: &Cluster) -> Option<JournalStatus> {
    let began = Instant::now();
    loop {
        let waited = began.elapsed();
        let status = journal_status(&cluster.with_total_timeout(PATIENCE.min(cluster.time_left()))).await;
        cluster.restart_deadline();
        let status = status?;
        if status.lag_ms.is_some_and(|lag_ms| lag_ms < waited.as_millis() as i64) {
            return Some(JournalStatus { newest_ms: None, ..status });
        }
        if status.is_stopped || waited > PATIENCE + Duration::from_millis(status.interval_ms.unsigned_abs()) {
            let why = status.trouble.as_deref().unwrap_or("see chronik-server cluster status");
            print::remark(&harmless(&format!(
                "warning: the continuous backup has no exact point with the newest records: {why}"
            )));
            return Some(status);
        }
        tokio::time::sleep(POLL_EVERY).await;
    }
}

fn print_command(status: &JournalStatus, names: &[&str], connection: &ConnectionArguments) {
    let Some(point_ms) = status.point_ms.max(status.newest_ms).filter(|_| !names.is_empty()) else { return };
    let newest = if status.newest_ms > status.point_ms { " --newest" } else { "" };
    // Such a status is from before the deletion, which may have waited for a later point.
    let until = if status.drains_deletions { String::new() } else { format!("--until {}{newest} ", rfc3339(point_ms)) };
    let options = format!("{until}--store {}{}", quoted(&status.url), options_of(connection));
    let topics = Vec::from_iter(names.iter().map(|name| quoted(name))).join(" ");
    let words = if names.iter().any(|name| name.starts_with('-')) {
        format!("{options} -- {topics}")
    } else {
        format!("{topics} {options}")
    };
    print::remark(&harmless(&format!("to undo this: chronik-server backup restore {words}")));
}
