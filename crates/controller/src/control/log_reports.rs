//! Nodes report their logs of partitions without a leader with their heartbeats, and the metadata leader elects by
//! these reports (`chronik_state::metadata::survey`).

use std::cell::Cell;
use std::sync::Arc;
use std::time::{Duration, Instant};

use chronik_runtime::clock::steady_ms;
use chronik_runtime::reactor::Reactor;
use chronik_state::ids::{BrokerId, LogId, PartitionIndex};
use chronik_state::metadata::survey::{LogReport, Waits};
use chronik_state::metadata::{ElectionType, Image, MetadataError};
use tracing::{debug, info, warn};

use crate::cluster::Cluster;
use crate::messages::{HeartbeatRequest, ReportedLog};
use crate::metadata::{Metadata, SubmitError};

/// The number of reports in one heartbeat, which keeps it below 2 MiB.
const PAGE: usize = 5_000;

/// Sends the reports of one node page by page, and then again: a new metadata leader has none.
#[derive(Default)]
pub(super) struct Reporter {
    /// The last partition of the previous page, if that was full.
    after: Cell<Option<LogId>>,
    /// Whether the previous heartbeat had reports.
    has_reported: Cell<bool>,
}

fn leaderless_replicas(image: &Image, own: BrokerId) -> impl Iterator<Item = LogId> {
    image.leaderless().filter(move |(_, partition)| partition.replicas.contains(&own)).map(|(log, _)| log)
}

impl Reporter {
    /// Returns whether an election waits for node `own`, whose previous heartbeat had no reports.
    pub(super) fn is_awaited(&self, image: &Image, own: BrokerId) -> bool {
        !self.has_reported.get() && leaderless_replicas(image, own).next().is_some()
    }

    /// Returns the reports for the next heartbeat of node `own`.
    pub(super) fn next_page(
        &self,
        image: &Image,
        own: BrokerId,
        report: impl Fn(LogId) -> Option<LogReport>,
    ) -> Vec<ReportedLog> {
        let after = self.after.take();
        let logs: Vec<LogId> = leaderless_replicas(image, own).filter(|log| Some(*log) > after).take(PAGE).collect();
        self.has_reported.set(!logs.is_empty());
        self.after.set(logs.get(PAGE - 1).copied());
        logs.into_iter().filter_map(|log| Some(ReportedLog::of(log, report(log)?))).collect()
    }
}

/// On the metadata leader: notes the reports of a heartbeat, and elects where they complete the survey.
pub(super) async fn elect(cluster: &Cluster, metadata: &Metadata, reactor: &Reactor, heartbeat: &HeartbeatRequest) {
    let mut logs = Vec::new();
    {
        let survey = &mut cluster.sessions.lock().survey;
        survey.forget_settled(&cluster.known());
        for (log, report) in heartbeat.logs.iter().filter_map(ReportedLog::parse) {
            survey.note(log, heartbeat.node_id, heartbeat.broker_epoch, report, steady_ms());
            logs.push(log);
        }
    }
    if logs.is_empty() {
        return;
    }
    logs.sort_unstable();
    logs.dedup();
    let decided = metadata.submit(reactor, |controller| {
        controller.elect_by_log_ends(&cluster.sessions.lock().survey, &logs, Waits::SERVER, steady_ms())
    });
    // The next heartbeat brings the same reports.
    let Ok(elected) = decided.await.inspect_err(|error| debug!("an election by log ends failed: {error}")) else {
        return;
    };
    let unclean = elected.iter().filter(|elected| elected.is_unclean).count();
    if elected.len() > unclean {
        info!(partitions = elected.len() - unclean, "the replicas have reported their logs: the longest ones lead");
    }
    if unclean > 0 {
        warn!(partitions = unclean, "unclean election: the longest reported logs lead, and may lack committed records");
    }
}

/// Carries out an operator's unclean election, after the running replicas have reported or at `deadline`.
pub(crate) async fn elect_unclean(
    cluster: &Cluster,
    metadata: &Metadata,
    reactor: &Reactor,
    partitions: &[(Arc<str>, PartitionIndex)],
    deadline: Instant,
) -> Result<Vec<Result<(), MetadataError>>, SubmitError> {
    let expects_report = || {
        let (image, sessions) = (cluster.known(), cluster.sessions.lock());
        let log = |(name, index): &(Arc<str>, _)| Some(LogId { topic: image.topic(name)?.id, partition: *index });
        partitions.iter().filter_map(log).any(|log| sessions.survey.expects_report(&image, log))
    };
    while cluster.leads() && Instant::now() < deadline && expects_report() {
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    let decided = metadata.submit(reactor, |controller| {
        controller.elect_leaders_by_logs(ElectionType::Unclean, partitions, &cluster.sessions.lock().survey)
    });
    decided.await
}

#[cfg(test)]
mod tests {
    use chronik_state::ids::TopicId;
    use chronik_state::metadata::record::{NO_LEADER, PartitionRecord, Record, TopicRecord};
    use chronik_state::partition::epochs::EpochStart;

    use super::*;

    #[test]
    fn pages_cover_every_leaderless_replica_and_begin_again() {
        let (mut image, topic_id) = (Image::default(), TopicId([1; 16]));
        image.apply(&Record::Topic(TopicRecord { topic_id, name: "t".into() }));
        for partition in 0..PAGE as i32 + 4 {
            image.apply(&Record::Partition(PartitionRecord {
                topic_id,
                partition,
                replicas: vec![if partition == 0 { 2 } else { 1 }],
                in_sync: Vec::new(),
                leader: if partition == 1 { 1 } else { NO_LEADER },
                leader_epoch: 3,
                partition_epoch: 3,
                eligible_leaders: Vec::new(),
                last_known_leader: 1,
                recovering: false,
                crashed: Vec::new(),
                offline: Vec::new(),
                unclean_epoch: 0,
                quorum: Default::default(),
                min_in_sync_replicas: 1,
                adding: Vec::new(),
                removing: Vec::new(),
            }));
        }
        let epochs = vec![EpochStart { epoch: 0, start_offset: 2 }, EpochStart { epoch: 2, start_offset: 7 }];
        let report = LogReport { leader_epoch: 3, offsets: 2..9, epochs, is_damaged: true, awaits_sync: true };
        let reporter = Reporter::default();
        assert!(reporter.is_awaited(&image, 1) && !reporter.is_awaited(&image, 3));
        let pages = [(); 3].map(|()| reporter.next_page(&image, 1, |_| Some(report.clone())));
        assert!(!reporter.is_awaited(&image, 1));
        assert_eq!(pages.each_ref().map(Vec::len), [PAGE, 2, PAGE]);
        assert_eq!(pages[0][0].parse(), Some((LogId { topic: topic_id, partition: 2 }, report)));
    }
}
