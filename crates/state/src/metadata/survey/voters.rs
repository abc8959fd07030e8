//! The election of a partition that has voters (see [`quorum`](crate::metadata::quorum)).
//!
//! A report is made after the replica has ended its role, so it bounds all that the replica has ever confirmed. The
//! reports of `reports_needed` members, or that of the last leader, therefore bound the committed records. Each voter
//! whose log reaches that bound has them all: the logs of voters differ only after the committed records.
//!
//! A disk can return from a crash without its last writes. So an election that needs a crashed voter takes the longest
//! log, and waits a while for a report more than it needs. It also hears the replicas that are no voters: one of them
//! may have the only whole log.

use alloc::vec::Vec;
use core::cmp::Reverse;

use super::report::{LogReport, continuation, longest};
use crate::ids::{BrokerId, Offset};
use crate::metadata::Partition;
use crate::metadata::fitness::Fitness;
use crate::metadata::quorum::Voters;
use crate::rule::{Rule, upheld};

/// One replica of a partition without a leader, with the log that it has reported to the metadata leader.
#[derive(Debug, Clone, Copy)]
pub struct ReplicaReport<'a> {
    pub id: BrokerId,
    /// Its broker is neither fenced nor shutting down.
    pub may_lead: bool,
    /// How well it could lead.
    pub fitness: Fitness,
    /// Its report of the current leader epoch and broker epoch.
    pub log: Option<&'a LogReport>,
}

/// The result of counting the reports.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Count {
    /// This replica has all committed records.
    Elects(BrokerId),
    /// The same, unless a crashed disk has lost its end.
    ElectsAfterWait { leader: BrokerId, is_alone: bool },
    /// The report of a running replica is on its way.
    AwaitsReport,
    /// The running voters may all lack committed records.
    TooFew,
}

type Log<'a> = (BrokerId, &'a LogReport);

impl Voters {
    /// Counts the reports of a partition's `replicas`, which are given in the order of its assignment.
    pub fn count(&self, partition: &Partition, replicas: &[ReplicaReport<'_>], is_tiered: bool) -> Count {
        let last_leader = partition.last_known_leader;
        let voters = || replicas.iter().filter(|replica| self.includes(replica.id));
        let awaits_report = voters().any(|voter| voter.may_lead && voter.synced_log().is_none());
        let running = || voters().filter(|voter| voter.may_lead).filter_map(ReplicaReport::synced_log);

        let is_intact = |(id, _): &Log| !self.crashed.contains(id) || !upheld(Rule::CrashedVotersAreCompared);
        let reported = voters().filter_map(ReplicaReport::synced_log).filter(is_intact);
        if let Some(bound) = self.committed_bound(reported, last_leader) {
            // The last leader was deposed for a reason.
            let drawbacks = |(id, log): &Log| (log.is_damaged, Reverse(fitness(replicas, *id)), *id == last_leader);
            let fittest = voters().filter(|voter| voter.may_lead).map(|voter| fitness(replicas, voter.id)).max();
            let none = (false, Reverse(fittest.flatten()), false);
            let reaches = |(_, log): &Log| log.offsets.end >= bound || !upheld(Rule::VotersLeadWithTheBound);
            let best = running().filter(is_intact).filter(reaches).min_by_key(drawbacks);
            if let Some((leader, _)) = best.filter(|best| !awaits_report || drawbacks(best) == none) {
                return Count::Elects(leader);
            }
        }
        if awaits_report { Count::AwaitsReport } else { self.count_after_crashes(last_leader, replicas, is_tiered) }
    }

    /// Counts when all running voters have reported, and those that have not crashed are not enough.
    fn count_after_crashes(&self, last_leader: BrokerId, replicas: &[ReplicaReport<'_>], is_tiered: bool) -> Count {
        let running = || replicas.iter().filter(|replica| replica.may_lead);
        let logs = || running().filter_map(ReplicaReport::synced_log);
        let of_voters = || logs().filter(|(id, _)| self.includes(*id));
        let voters = replicas.iter().filter(|replica| self.includes(replica.id)).count();
        // A voter that confirmed before a sync still has its records if only its process has crashed. That is too weak
        // for the last leader to be enough by itself.
        let all_voters_report = of_voters().count() == voters && voters >= self.reports_needed;
        let are_enough = all_voters_report || self.committed_bound(of_voters(), last_leader).is_some();
        let Some(voter) = longest(of_voters()).filter(|_| are_enough) else { return Count::TooFew };
        if logs().count() < running().count() {
            return Count::AwaitsReport;
        }
        let (longest, whole) = continuation(voter, logs(), is_tiered);
        // Leaders of later epochs than that of the voters have committed nothing.
        let is_better = |(id, log): &Log| {
            fitness(replicas, *id) > fitness(replicas, longest) && log.covers(whole, self.leader_epoch)
        };
        let leader = of_voters().find(is_better).map_or(longest, |(id, _)| id);
        let members = logs().filter(|(id, _)| self.members.contains(id)).count();
        if members > self.reports_needed || logs().count() == replicas.len() {
            Count::Elects(leader)
        } else {
            Count::ElectsAfterWait { leader, is_alone: logs().count() == 1 && voters > 1 }
        }
    }

    /// Returns the lowest offset that these logs show to be at or after the end of the committed records.
    fn committed_bound<'a>(&self, logs: impl Iterator<Item = Log<'a>>, last_leader: BrokerId) -> Option<Offset> {
        let members = logs.filter(|(id, _)| self.members.contains(id));
        let mut ends: Vec<(Offset, BrokerId)> = members.map(|(id, log)| (log.offsets.end, id)).collect();
        ends.sort_unstable();
        let needed = self.reports_needed - usize::from(!upheld(Rule::EnoughVotersReport));
        let bound = ends.iter().zip(1..).find(|((_, id), count)| *count >= needed || *id == last_leader);
        bound.map(|((end, _), _)| *end)
    }
}

fn fitness(replicas: &[ReplicaReport<'_>], id: BrokerId) -> Option<Fitness> {
    replicas.iter().find(|replica| replica.id == id && upheld(Rule::FitVotersLead)).map(|replica| replica.fitness)
}

impl<'a> ReplicaReport<'a> {
    fn synced_log(&self) -> Option<Log<'a>> {
        let log = self.log.filter(|log| !log.awaits_sync || !upheld(Rule::VotersReportAfterTheirSync))?;
        Some((self.id, log))
    }
}
