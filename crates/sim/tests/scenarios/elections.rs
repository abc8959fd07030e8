//! Elections by log ends, after all nodes of a partition have crashed.

use std::ops::Range;

use chronik_state::ids::{BrokerId, LeaderEpoch, LogId, Offset};
use chronik_state::metadata::members::Command;
use chronik_state::metadata::record::{ConfigRecord, ConfigResource, ConfigResourceKind, NO_LEADER, Record};
use chronik_state::metadata::survey::{LogReport, Survey, Waits};
use chronik_state::metadata::{BrokerRegistration, Controller, ElectionType, Image, MetadataError};
use chronik_state::partition::epochs::LeaderEpochs;
use chronik_state::partition::follower::{Follower, Following};
use chronik_state::partition::stream::Verdict;
use chronik_state::rule::Rule;

use crate::people::{TOPIC, on, partition, registration, send};
use crate::told;

const LOG: LogId = LogId { topic: TOPIC, partition: 0 };
/// The epochs of a log, each with its first offset.
type History<'a> = &'a [(LeaderEpoch, Offset)];
const FIRST: History = &[(0, 0)];

struct Cluster {
    controller: Controller,
    survey: Survey,
    now_ms: i64,
    starts: u8,
}

impl Cluster {
    fn new(replicas: &[BrokerId], min_in_sync_replicas: i32) -> Self {
        let mut controller = on(replicas);
        controller.apply(&Record::of_version(6));
        let before = partition(&controller);
        let mut after = before.clone();
        (after.min_in_sync_replicas, after.partition_epoch) = (min_in_sync_replicas, before.partition_epoch + 1);
        controller.apply(&Record::PartitionChange(before.change_to(&after, TOPIC, 0)));
        Cluster { controller, survey: Survey::default(), now_ms: 0, starts: 10 }
    }

    fn with(mut self, name: &str, value: &str) -> Self {
        let resource = ConfigResource { kind: ConfigResourceKind::Topic, name: "t".into() };
        self.controller.apply(&Record::Config(ConfigRecord { resource, name: name.into(), value: Some(value.into()) }));
        self
    }

    fn apply(&mut self, records: Vec<Record>) {
        records.iter().for_each(|record| self.controller.apply(record));
    }

    fn epoch(&self, id: BrokerId) -> i64 {
        self.controller.image().broker(id).unwrap().epoch
    }

    /// The nodes have crashed. They register in this order, and are unfenced afterwards.
    fn restart(&mut self, ids: &[BrokerId]) {
        for id in ids {
            self.starts += 1;
            let process = BrokerRegistration { incarnation_id: [self.starts; 16], fenced: true, ..registration(*id) };
            self.apply(self.controller.register_broker(&process, self.starts.into()).records);
        }
        for id in ids {
            self.apply(self.controller.unfence_broker(*id, self.epoch(*id)).records);
        }
    }

    fn fence(&mut self, id: BrokerId) {
        self.apply(self.controller.fence_broker(id, self.epoch(id)).records);
    }

    /// Returns the leader after the report.
    fn report(&mut self, id: BrokerId, history: History, offsets: Range<Offset>) -> BrokerId {
        let report = LogReport::of(partition(&self.controller).leader_epoch, offsets, &epochs(history), false);
        self.survey.note(LOG, id, self.epoch(id), report, self.now_ms);
        self.wait(0)
    }

    fn wait(&mut self, ms: i64) -> BrokerId {
        self.now_ms += ms;
        self.apply(self.controller.elect_by_log_ends(&self.survey, &[LOG], Waits::SERVER, self.now_ms).records);
        partition(&self.controller).leader
    }

    fn elect_unclean(&mut self) -> Result<BrokerId, MetadataError> {
        let mut decision =
            self.controller.elect_leaders_by_logs(ElectionType::Unclean, &[("t".into(), 0)], &self.survey);
        self.apply(decision.records);
        decision.reply.remove(0).map(|()| partition(&self.controller).leader)
    }
}

fn epochs(history: History) -> LeaderEpochs {
    let mut epochs = LeaderEpochs::default();
    for (epoch, start_offset) in history {
        epochs.assign(*epoch, *start_offset);
    }
    epochs
}

/// Node 1 has lost half of its log.
fn after_a_power_cut(order: &[BrokerId], min_in_sync_replicas: i32) -> BrokerId {
    let mut cluster = Cluster::new(&[1, 2, 3], min_in_sync_replicas);
    cluster.restart(order);
    [(1, 50), (2, 100), (3, 100)].map(|(id, end)| cluster.report(id, FIRST, 0..end))[2]
}

#[test]
fn a_short_disk_does_not_lead_in_any_order_of_starts() {
    for order in [[1, 2, 3], [1, 3, 2], [2, 1, 3], [2, 3, 1], [3, 1, 2], [3, 2, 1]] {
        for minimum in 1..=3 {
            assert!([2, 3].contains(&after_a_power_cut(&order, minimum)), "{order:?}, minimum {minimum}");
        }
    }
    told(Rule::CrashedLogsAreCompared, || after_a_power_cut(&[3, 1, 2], 2), 2, 1);
    told(Rule::OneReportIsNotEnough, || after_a_power_cut(&[3, 1, 2], 2), 2, 1);
    told(Rule::ContinuationsWin, || after_a_power_cut(&[3, 2, 1], 1), 2, 1);
}

#[test]
fn a_replica_that_ran_through_leads_without_reports() {
    let mut cluster = Cluster::new(&[1, 2], 2);
    cluster.fence(2);
    cluster.restart(&[1]);
    assert_eq!(cluster.wait(0), NO_LEADER);
    cluster.apply(cluster.controller.unfence_broker(2, cluster.epoch(2)).records);
    assert_eq!(partition(&cluster.controller).leader, 2);
}

/// Node 2 led in epoch 1 and wrote alone. Node 1 led after it, and committed its own records of epoch 0.
#[test]
fn uncommitted_records_of_a_later_epoch_do_not_win() {
    let day = || {
        let mut cluster = Cluster::new(&[1, 2], 1);
        cluster.restart(&[2, 1]);
        cluster.report(1, FIRST, 0..10);
        cluster.report(2, &[(0, 0), (1, 9)], 0..12)
    };
    told(Rule::OnlyContinuationsWin, day, 1, 2);
}

#[test]
fn a_continuation_may_have_later_epochs_or_begin_after_the_short_log() {
    for (history, offsets) in [(&[(0, 0), (1, 10)][..], 0..12), (&[(1, 30)][..], 30..40)] {
        let mut cluster = Cluster::new(&[1, 2], 1);
        cluster.restart(&[2, 1]);
        cluster.report(1, FIRST, 0..10);
        assert_eq!(cluster.report(2, history, offsets), 2);
    }
}

#[test]
fn a_log_that_missed_a_deletion_wins_only_in_a_tiered_topic() {
    for (is_tiered, leader) in [("false", 1), ("true", 2)] {
        for offsets in [50..50, 40..50] {
            let mut cluster = Cluster::new(&[1, 2], 1).with("remote.storage.enable", is_tiered);
            cluster.restart(&[2, 1]);
            cluster.report(1, &[(0, offsets.start)], offsets);
            assert_eq!(cluster.report(2, FIRST, 0..100), leader);
        }
    }
}

/// With a minimum of 1, node 1 is the only candidate.
#[test]
fn a_disk_that_has_lost_only_a_deletion_does_not_lead() {
    for (minimum, start) in [(1, 15), (1, 20), (2, 15), (2, 20)] {
        let day = || {
            let mut cluster = Cluster::new(&[1, 2], minimum);
            cluster.restart(&[2, 1]);
            cluster.report(1, FIRST, 0..20);
            cluster.report(2, &[(0, start)], start..20)
        };
        told(Rule::HighestLogStartBreaksTies, day, 2, 1);
    }
}

#[test]
fn a_report_from_before_a_crash_does_not_count() {
    let day = || {
        let mut cluster = Cluster::new(&[1, 2], 2);
        cluster.restart(&[1, 2]);
        cluster.report(1, FIRST, 0..100);
        cluster.restart(&[1]);
        cluster.report(2, FIRST, 0..100);
        cluster.report(1, FIRST, 0..50)
    };
    told(Rule::ReportsAreFenced, day, 2, 1);
}

#[test]
fn an_election_waits_a_limited_time_for_nodes_that_are_down() {
    let mut alone = Cluster::new(&[1, 2], 2);
    alone.restart(&[1]);
    alone.fence(2);
    alone.report(1, FIRST, 0..10);
    assert_eq!([alone.wait(Waits::SERVER.long_ms - 1), alone.wait(1)], [NO_LEADER, 1]);
    assert_eq!(partition(&alone.controller).unclean_epoch, 0);

    let mut two = Cluster::new(&[1, 2, 3], 2);
    two.restart(&[2]);
    two.fence(1);
    two.fence(3);
    two.report(2, FIRST, 0..10);
    assert_eq!(two.wait(i64::from(i32::MAX)), NO_LEADER, "node 2 may lack committed records");
    two.restart(&[3]);
    two.report(3, FIRST, 0..10);
    assert_eq!([two.wait(Waits::SERVER.short_ms - 1), two.wait(1)], [NO_LEADER, 3]);
}

#[test]
fn a_shorter_candidate_does_not_lead_when_the_winner_fails() {
    let mut cluster = Cluster::new(&[1, 2], 2);
    cluster.restart(&[1, 2]);
    cluster.report(1, FIRST, 0..50);
    assert_eq!(cluster.report(2, FIRST, 0..100), 2);
    cluster.fence(2);
    cluster.report(1, FIRST, 0..50);
    assert_eq!(cluster.wait(i64::from(i32::MAX)), NO_LEADER);
}

#[test]
fn unsynced_replicas_return_when_all_candidates_have_reported() {
    let day = || {
        let mut cluster = Cluster::new(&[1, 2], 2).with("chronik.sync", "interval");
        cluster.restart(&[1]);
        cluster.fence(2);
        cluster.report(1, FIRST, 0..50);
        cluster.wait(i64::from(i32::MAX));
        if partition(&cluster.controller).leader == NO_LEADER {
            cluster.restart(&[2]);
            cluster.report(2, FIRST, 0..100);
        }
        (partition(&cluster.controller).leader, partition(&cluster.controller).recovering)
    };
    told(Rule::UnsyncedCandidatesAllReport, day, (2, false), (1, false));
}

/// Node 3 has all records and stays away.
fn behind(cluster: &mut Cluster) {
    [1, 2, 3].into_iter().for_each(|id| cluster.fence(id));
    cluster.restart(&[1, 2]);
}

#[test]
fn every_unclean_election_takes_the_longest_log() {
    let day = || {
        let mut allowed = Cluster::new(&[1, 2, 3], 1).with("unclean.leader.election.enable", "true");
        behind(&mut allowed);
        assert_eq!(allowed.report(1, FIRST, 0..1), NO_LEADER);
        (allowed.report(2, FIRST, 0..99), partition(&allowed.controller).recovering)
    };
    told(Rule::LongestLogLeads, day, (2, true), (1, true));

    let mut asked = Cluster::new(&[1, 2, 3], 1);
    behind(&mut asked);
    asked.report(1, FIRST, 0..99);
    assert_eq!(asked.elect_unclean(), Err(MetadataError::EligibleLeadersNotAvailable), "node 2 has not reported");
    assert_eq!(asked.report(2, &[(0, 0), (1, 20)], 0..30), NO_LEADER);
    assert_eq!(asked.elect_unclean(), Ok(2), "the later epoch counts before the offset");
}

#[test]
fn an_unclean_election_waits_for_a_node_that_is_about_to_register() {
    let mut cluster = Cluster::new(&[1, 2, 3], 1).with("unclean.leader.election.enable", "true");
    [1, 2, 3].into_iter().for_each(|id| cluster.fence(id));
    cluster.restart(&[1]);
    assert_eq!([cluster.report(1, FIRST, 0..1), cluster.wait(2_999)], [NO_LEADER; 2]);
    cluster.restart(&[2]);
    assert_eq!(cluster.report(2, FIRST, 0..99), 2);
}

/// A follower with 100 committed records of epoch 0 gets this answer. Returns the records that it refuses to remove.
fn kept(verdict: Verdict, unclean_epoch: LeaderEpoch) -> Option<Range<Offset>> {
    let mut follower = Follower::follow(Following {
        broker_id: 3,
        broker_epoch: 3,
        leader_epoch: 5,
        log_start_offset: 0,
        log_end_offset: 110,
        durable_end_offset: 110,
        high_watermark: 100,
    });
    let asked = follower.on_connected(&epochs(FIRST)).ask.unwrap();
    let kept = follower.keep_committed(asked.answer(verdict), &epochs(FIRST), unclean_epoch);
    assert_eq!(follower.waits(), kept.is_some());
    kept
}

#[test]
fn a_follower_keeps_committed_records() {
    told(Rule::CommittedRecordsStay, || kept(Verdict::Diverged { epoch: 0, end_offset: 50 }, 0), Some(50..100), None);
    assert_eq!(kept(Verdict::OutOfRange { log_start_offset: 40 }, 0), Some(40..100));
    assert_eq!(kept(Verdict::Diverged { epoch: 0, end_offset: 100 }, 0), None, "these were not committed");
    assert_eq!(kept(Verdict::OutOfRange { log_start_offset: 200 }, 0), None, "these were deleted");
}

#[test]
fn an_unclean_election_lets_followers_truncate() {
    let day = || {
        let mut cluster = Cluster::new(&[1, 2, 3], 1);
        behind(&mut cluster);
        cluster.report(1, FIRST, 0..50);
        cluster.report(2, FIRST, 0..50);
        cluster.elect_unclean().unwrap();
        kept(Verdict::Diverged { epoch: 0, end_offset: 50 }, partition(&cluster.controller).unclean_epoch)
    };
    told(Rule::LossIsDeclared, day, None, Some(50..100));
}

#[test]
fn an_unclean_election_below_level_6_counts_as_declared() {
    let mut cluster = Cluster::new(&[1, 2, 3], 1).with("unclean.leader.election.enable", "true");
    cluster.apply(vec![Record::of_version(5)]);
    behind(&mut cluster);
    cluster.apply(vec![Record::of_version(6)]);
    assert_eq!(
        kept(Verdict::Diverged { epoch: 0, end_offset: 50 }, partition(&cluster.controller).unclean_epoch),
        None
    );
}

#[test]
fn a_move_that_ends_in_an_unclean_election_declares_it() {
    let mut cluster = moving_without_leader();
    assert_eq!(cluster.report(1, FIRST, 0..10), 1);
    let unclean_epoch = partition(&cluster.controller).unclean_epoch;
    assert_eq!(kept(Verdict::Diverged { epoch: 0, end_offset: 10 }, unclean_epoch), None);
}

#[test]
fn only_an_operator_elects_an_empty_replica_of_a_move() {
    let mut cluster = moving_without_leader();
    assert_eq!([cluster.report(1, &[], 0..0), cluster.wait(3_600_000)], [NO_LEADER; 2]);
    assert_eq!(cluster.elect_unclean(), Ok(1));
    assert_eq!(kept(Verdict::Diverged { epoch: 0, end_offset: 0 }, partition(&cluster.controller).unclean_epoch), None);
}

/// The only replica, 3, is fenced, and a move adds replica 1.
fn moving_without_leader() -> Cluster {
    let mut cluster = Cluster::new(&[3], 1).with("unclean.leader.election.enable", "true");
    cluster.fence(3);
    send(&mut cluster.controller, &[1, 3]);
    cluster
}

#[test]
fn only_the_directory_of_a_candidate_needs_consent_to_be_replaced() {
    let mut cluster = Cluster::new(&[1, 2, 3], 2).with("chronik.sync", "interval");
    cluster.fence(3);
    cluster.restart(&[1, 2]);
    cluster.fence(2);
    let replace =
        |id| cluster.controller.change_members(&Command::ReplaceNode { id, accept_data_loss: false }, None, &[]);
    assert_eq!([3, 2].map(|id| replace(id).reply.is_ok()), [true, false]);
}

#[test]
fn a_downgrade_during_an_election_leaves_a_state_of_level_5() {
    let mut cluster = Cluster::new(&[1, 2], 2);
    cluster.restart(&[1, 2]);
    let mut restored = Image::default();
    cluster.controller.image().to_records().iter().for_each(|record| restored.apply(record));
    assert_eq!(restored, *cluster.controller.image());
    cluster.apply(vec![Record::of_version(5)]);
    assert!(partition(&cluster.controller).crashed.is_empty());
    assert_eq!(cluster.wait(0), 1);
    assert_eq!(cluster.controller.image().leaderless().count(), 0);
}
