//! Elections by log ends, for a partition whose replicas with all committed records have crashed or are away.
//!
//! ```text
//!   record without a leader ──▶ replicas end their roles and report their logs ──▶ the longest log leads
//! ```
//! A disk can return from a crash without its last writes, and the node cannot tell. So a crashed replica is only a
//! *candidate*: it had all committed records, and nothing was committed since. Of two candidates that had synced their
//! records, one still has them all unless both disks failed. Other replicas report as well, because the first nodes that
//! restart leave the in-sync set with complete logs. `docs/adr/0040-elections-by-log-ends.md` has the reasons.
//!
//! A partition with voters elects every leader from the same reports (`voters.rs`).

mod report;
mod voters;

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

pub use report::LogReport;
use report::{continuation, longest};
pub use voters::{Count, ReplicaReport};

use crate::ids::{BrokerId, LogId, TimestampMs};
use crate::metadata::elect::{Edit, Policy};
use crate::metadata::fitness::Conditions;
use crate::metadata::record::NO_LEADER;
use crate::metadata::{Controller, Decision, Image, Partition};
use crate::rule::{Rule, upheld};

/// The reports that the metadata leader has received. It keeps them in memory; replicas repeat them.
#[derive(Debug, Default)]
pub struct Survey {
    reports: BTreeMap<LogId, BTreeMap<BrokerId, Received>>,
    /// Decide among the voters that have all committed records.
    pub conditions: Conditions,
}

/// How long an election waits for replicas that are down, after the last new report.
#[derive(Debug, Clone, Copy)]
pub struct Waits {
    /// The reports are enough unless a disk has lost its end and the other reported logs were behind.
    pub short_ms: i64,
    /// The only report comes from one of several candidates.
    pub long_ms: i64,
}

/// The result of an election by log ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Elected {
    pub log: LogId,
    pub leader: BrokerId,
    /// The leader may lack committed records.
    pub is_unclean: bool,
}

#[derive(Debug)]
struct Received {
    broker_epoch: i64,
    first_ms: TimestampMs,
    report: LogReport,
}

/// The valid reports of one partition's active replicas, in the order of its replicas.
struct Reports<'a> {
    image: &'a Image,
    partition: &'a Partition,
    is_tiered: bool,
    received: Vec<(BrokerId, &'a Received)>,
}

impl Waits {
    /// The times of the server.
    pub const SERVER: Waits = Waits { short_ms: 15_000, long_ms: 60_000 };
}

impl Survey {
    /// Notes the report of one process of a broker.
    pub fn note(&mut self, log: LogId, broker: BrokerId, broker_epoch: i64, report: LogReport, now_ms: TimestampMs) {
        let reports = self.reports.entry(log).or_default();
        let epochs = (report.leader_epoch, broker_epoch);
        let first_ms = match reports.get(&broker).map(|known| ((known.report.leader_epoch, known.broker_epoch), known))
        {
            Some((known, _)) if known > epochs => return,
            Some((known, received)) if known == epochs => received.first_ms,
            _ => now_ms,
        };
        reports.insert(broker, Received { broker_epoch, first_ms, report });
    }

    /// Drops the reports of partitions that have a leader or are gone.
    pub fn forget_settled(&mut self, image: &Image) {
        let is_leaderless = |partition: &Partition| partition.leader == NO_LEADER;
        self.reports.retain(|log, _| image.partition(log.topic, log.partition).is_some_and(is_leaderless));
    }

    /// Returns whether a partition without a leader lacks the report of a replica that runs or is starting.
    pub fn expects_report(&self, image: &Image, log: LogId) -> bool {
        let partition = image.partition(log.topic, log.partition).filter(|partition| partition.leader == NO_LEADER);
        partition.is_some_and(|partition| {
            self.of(image, log, partition).missing().any(|id| image.is_online(partition, id) || is_starting(image, id))
        })
    }

    /// Returns a replica's report of the present leader epoch and broker epoch.
    fn current(&self, image: &Image, log: LogId, partition: &Partition, id: BrokerId) -> Option<&Received> {
        let received = self.reports.get(&log)?.get(&id).filter(|_| !partition.offline.contains(&id))?;
        let epochs = (partition.leader_epoch, image.broker(id)?.epoch);
        let is_current = (received.report.leader_epoch, received.broker_epoch) == epochs;
        (is_current || !upheld(Rule::ReportsAreFenced)).then_some(received)
    }

    /// Counts the reports of a partition that has voters.
    fn count(&self, image: &Image, log: LogId, partition: &Partition) -> Option<Count> {
        let voters = partition.voters()?;
        let replica = |&id: &BrokerId| {
            let fitness = self.conditions.of_candidate(image, log, partition, id);
            let log = self.current(image, log, partition, id).map(|received| &received.report);
            ReplicaReport { id, may_lead: image.is_online(partition, id), fitness, log }
        };
        // A directory that an operator has given up never reports.
        let has_directory = |id: BrokerId| image.broker(id).is_some_and(|broker| broker.raft_id().is_some());
        let replicas = partition
            .replicas
            .iter()
            .filter(|id| voters.includes(**id) || has_directory(**id) && !partition.is_offline(**id));
        Some(voters.count(partition, &Vec::from_iter(replicas.map(replica)), is_tiered(image, log)))
    }

    fn of<'a>(&'a self, image: &'a Image, log: LogId, partition: &'a Partition) -> Reports<'a> {
        let valid =
            |id: &BrokerId| Some((*id, self.current(image, log, partition, *id).filter(|_| image.is_active(*id))?));
        let is_tiered = is_tiered(image, log);
        Reports { image, partition, is_tiered, received: partition.replicas.iter().filter_map(valid).collect() }
    }
}

impl Partition {
    /// Returns whether a replica outside the in-sync set had all committed records when it last ran.
    pub fn is_candidate(&self, broker: BrokerId) -> bool {
        self.eligible_leaders.contains(&broker) || self.crashed.contains(&broker)
    }
}

impl Controller {
    /// Elects leaders for those of `logs` that have none, where the reports are enough.
    pub fn elect_by_log_ends(
        &self,
        survey: &Survey,
        logs: &[LogId],
        waits: Waits,
        now_ms: TimestampMs,
    ) -> Decision<Vec<Elected>> {
        let elect = |log: &LogId| {
            let topic = self.image.topic_by_id(log.topic)?;
            let partition = topic.partitions.get(&log.partition).filter(|partition| partition.leader == NO_LEADER)?;
            let mut edit = Edit::of(partition);
            // After the level was lowered, an eligible leader needs no report.
            edit.elect(Policy::Clean, |id| self.image.is_active(id));
            let mut is_unclean = false;
            match survey.count(&self.image, *log, partition) {
                Some(Count::Elects(leader)) => edit.elect_voter(leader),
                Some(Count::ElectsAfterWait { leader, is_alone }) => {
                    let is_long = is_alone && !self.allows_unclean_elections(topic);
                    let wait_ms = if is_long { waits.long_ms } else { waits.short_ms };
                    if survey.of(&self.image, *log, partition).waited_ms(now_ms)? < wait_ms {
                        return None;
                    }
                    edit.elect_voter(leader);
                }
                Some(Count::AwaitsReport) => return None,
                Some(Count::TooFew) | None => {}
            }
            if edit.is_leaderless() && self.compares_logs() && !partition.awaits_recovered_leader() {
                let reports = survey.of(&self.image, *log, partition);
                let wait_ms = reports.wait_ms(self.allows_unclean_elections(topic), waits)?;
                if reports.waited_ms(now_ms)? < wait_ms {
                    return None;
                }
                is_unclean = !reports.have_committed_records();
                reports.elect(&mut edit, is_unclean);
                if is_unclean {
                    edit.declare_loss();
                }
            }
            let elected = Elected { log: *log, leader: edit.leader(), is_unclean };
            Some((edit.into_record(*log).filter(|_| elected.leader != NO_LEADER)?, elected))
        };
        let (records, reply) = logs.iter().filter_map(elect).unzip();
        Decision { records, reply }
    }

    /// Carries out an operator's unclean election. It leaves `edit` without a leader while a report is on its way.
    pub(super) fn elect_on_request(&self, edit: &mut Edit, log: LogId, partition: &Partition, survey: &Survey) {
        let is_active = |id: BrokerId| self.image.is_online(partition, id);
        edit.elect(Policy::Clean, is_active);
        if !edit.is_leaderless() {
            return;
        }
        match survey.count(&self.image, log, partition) {
            Some(Count::Elects(leader) | Count::ElectsAfterWait { leader, .. }) => return edit.elect_voter(leader),
            Some(Count::AwaitsReport) => return,
            Some(Count::TooFew) | None => {}
        }
        let reports = survey.of(&self.image, log, partition);
        let running = partition.replicas.iter().filter(|id| is_active(**id)).count();
        if partition.offline.len() == partition.replicas.len() {
            // No disk has a log. The node of the elected replica starts an empty one.
            if let Some(id) = partition.replicas.iter().find(|id| self.image.is_active(**id)) {
                edit.elect_reported_unclean(*id);
            }
        } else if !reports.missing().any(is_active) {
            reports.elect(edit, true);
        } else if running == 1 || !self.compares_logs() {
            edit.elect(Policy::Unclean, is_active);
        }
        if !edit.is_leaderless() && self.compares_logs() {
            edit.declare_loss();
        }
    }

    /// Returns whether elections use the reports of replicas. Nodes below level 6 send none.
    pub(super) fn compares_logs(&self) -> bool {
        self.image.is_level_6() && self.settings.leads_all.is_none()
    }

    /// Returns whether an unclean election of this partition needs reports.
    pub(super) fn awaits_reports(&self, partition: &Partition) -> bool {
        self.compares_logs() && partition.replicas.len() > 1
    }
}

impl Reports<'_> {
    /// Returns how long the election waits after the last new report, or `None` if no time is enough.
    fn wait_ms(&self, allows_unclean: bool, waits: Waits) -> Option<i64> {
        if self.missing().any(|id| self.image.is_online(self.partition, id)) && upheld(Rule::OneReportIsNotEnough) {
            return None;
        }
        if !self.have_committed_records() {
            return (allows_unclean && self.have_copy()).then(|| self.unclean_wait_ms(waits));
        }
        if self.missing().next().is_none() || self.synced_candidates() > 1 || !upheld(Rule::OneReportIsNotEnough) {
            return Some(0);
        }
        let is_alone = self.received.len() == 1 && !self.have_all_candidates();
        Some(if is_alone && !allows_unclean { waits.long_ms } else { waits.short_ms })
    }

    /// Returns whether a report comes from more than an empty replica that a move has added. Electing that one would let the
    /// move delete all records, so only an operator may.
    fn have_copy(&self) -> bool {
        self.logs().any(|(id, log)| !self.partition.adding().contains(&id) || !log.offsets.is_empty())
    }

    fn unclean_wait_ms(&self, waits: Waits) -> i64 {
        if self.missing().any(|id| is_starting(self.image, id)) {
            return waits.short_ms;
        }
        // A node that restores the metadata majority causes the election, and registers only after it has begun.
        if self.missing().any(|id| !self.partition.is_candidate(id)) { waits.short_ms / 5 } else { 0 }
    }

    fn waited_ms(&self, now_ms: TimestampMs) -> Option<i64> {
        self.received.iter().map(|(_, received)| (now_ms - received.first_ms).max(0)).min()
    }

    /// Returns whether a reported log has all committed records, as far as any disk has kept them.
    fn have_committed_records(&self) -> bool {
        let has_one = || self.candidates().next().is_some() && !upheld(Rule::UnsyncedCandidatesAllReport);
        self.synced_candidates() > 0 || self.have_all_candidates() || has_one()
    }

    fn have_all_candidates(&self) -> bool {
        self.candidates().next().is_some() && !self.missing().any(|id| self.partition.is_candidate(id))
    }

    fn synced_candidates(&self) -> usize {
        self.received.iter().filter(|(id, _)| self.partition.eligible_leaders.contains(id)).count()
    }

    fn elect(&self, edit: &mut Edit, is_unclean: bool) {
        let Some((leader, best)) = self.best() else { return };
        if is_unclean {
            return edit.elect_reported_unclean(leader);
        }
        let is_shorter = |report: &LogReport| report.offsets.end < best.offsets.end;
        let shorter: Vec<BrokerId> = self.candidates().filter(|(_, log)| is_shorter(log)).map(|(id, _)| id).collect();
        edit.elect_reported(leader, &shorter);
    }

    /// Returns the longest log of a candidate, or a log that continues it. Without a candidate, the longest of all.
    fn best(&self) -> Option<(BrokerId, &LogReport)> {
        let candidate = longest(self.candidates()).filter(|_| upheld(Rule::OnlyContinuationsWin));
        candidate.map(|candidate| continuation(candidate, self.logs(), self.is_tiered)).or_else(|| longest(self.logs()))
    }

    fn logs(&self) -> impl Iterator<Item = (BrokerId, &LogReport)> + Clone {
        self.received.iter().map(|(id, received)| (*id, &received.report))
    }

    fn candidates(&self) -> impl Iterator<Item = (BrokerId, &LogReport)> + Clone {
        self.logs().filter(|(id, _)| self.partition.is_candidate(*id))
    }

    fn missing(&self) -> impl Iterator<Item = BrokerId> {
        // A directory that an operator has given up never reports.
        let is_given_up = |id: BrokerId| {
            self.partition.is_offline(id)
                || self.image.broker(id).is_some_and(|node| node.fenced && node.raft_id().is_none())
        };
        let awaited =
            self.partition.replicas.iter().filter(move |id| self.partition.is_candidate(**id) || !is_given_up(**id));
        awaited.copied().filter(|id| self.received.iter().all(|(other, _)| other != id))
    }
}

fn is_tiered(image: &Image, log: LogId) -> bool {
    image.topic_by_id(log.topic).is_some_and(|topic| crate::tier::is_enabled(&topic.configs))
}

/// Returns whether a process of the broker has registered and has not been unfenced yet.
fn is_starting(image: &Image, id: BrokerId) -> bool {
    let Some(broker) = image.broker(id) else { return false };
    broker.fenced && broker.incarnation_id != [0; 16] && broker.let_in_epoch != broker.epoch
}
