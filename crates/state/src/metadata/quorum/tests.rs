use core::fmt::Debug;

use super::*;
use crate::ids::{LogId, Offset, TopicId};
use crate::metadata::hearing::Hearing;
use crate::metadata::members::{Command, RefusalKind};
use crate::metadata::record::{ConfigRecord, ConfigResource, ConfigResourceKind, Record};
use crate::metadata::survey::{LogReport, Survey, Waits};
use crate::metadata::{
    BrokerRegistration, Controller, CreatableTopic, CreateTopics, ElectionType, PartitionAssignment, Restart,
};
use crate::partition::epochs::LeaderEpochs;
use crate::rule::{Rule, without};

const LOG: LogId = LogId { topic: TopicId([1; 16]), partition: 0 };

mod planned;

/// A partition that node 1 leads, with all replicas as voters.
struct Cluster {
    controller: Controller,
    survey: Survey,
    now_ms: i64,
    starts: u8,
}

impl Cluster {
    fn of(count: BrokerId) -> Self {
        let mut cluster =
            Cluster { controller: Controller::default(), survey: Survey::default(), now_ms: 0, starts: 0 };
        let replicas = Vec::from_iter(1..=count);
        replicas.iter().for_each(|id| _ = cluster.start(*id, Restart::Clean));
        let topic = CreatableTopic {
            name: "t".into(),
            topic_id: LOG.topic,
            partitions: -1,
            replication_factor: -1,
            assignments: [PartitionAssignment { partition: 0, replicas: replicas.clone() }].into(),
            configs: Vec::new(),
        };
        let created = cluster.controller.create_topics(&CreateTopics { topics: [topic].into(), validate_only: false });
        cluster.apply(created.records).apply([Record::of_version(6)].into());
        let reports_needed = replicas.len() / 2 + 1;
        let voters =
            Voters { members: replicas, reports_needed, leader_epoch: 0, crashed: Vec::new(), successor: None };
        let quorum = Quorum { is_wanted: true, is_default: false, voters: Some(Arc::new(voters)) };
        let record = Partition { quorum, ..cluster.partition().clone() }.to_record(LOG.topic, 0);
        cluster.apply([Record::Partition(record)].into());
        cluster
    }

    fn partition(&self) -> &Partition {
        self.controller.image().partition(LOG.topic, 0).unwrap()
    }

    fn apply(&mut self, records: Vec<Record>) -> &mut Self {
        records.iter().for_each(|record| self.controller.apply(record));
        self
    }

    fn set(&mut self, name: &str, value: &str) -> &mut Self {
        let resource = ConfigResource { kind: ConfigResourceKind::Topic, name: "t".into() };
        self.apply([Record::Config(ConfigRecord { resource, name: name.into(), value: Some(value.into()) })].into())
    }

    fn epoch(&self, id: BrokerId) -> i64 {
        self.controller.image().broker(id).unwrap().epoch
    }

    fn start(&mut self, id: BrokerId, restart: Restart) -> &mut Self {
        self.starts += 1;
        let process = BrokerRegistration {
            id,
            incarnation_id: [self.starts; 16],
            directory_id: [id as u8; 16],
            endpoints: Vec::new(),
            rack: None,
            restart,
            confirms_unsynced: false,
            min_in_sync_replicas: 0,
            fenced: true,
        };
        self.apply(self.controller.register_broker(&process, self.starts.into()).records);
        self.apply(self.controller.unfence_broker(id, self.epoch(id)).records)
    }

    fn fence(&mut self, id: BrokerId) -> &mut Self {
        self.apply(self.controller.fence_broker(id, self.epoch(id)).records)
    }

    fn report(&mut self, id: BrokerId, end_offset: Offset) -> &mut Self {
        self.report_with(id, end_offset, |_| {})
    }

    fn report_with(&mut self, id: BrokerId, end_offset: Offset, change: fn(&mut LogReport)) -> &mut Self {
        let mut epochs = LeaderEpochs::default();
        epochs.assign(0, 0);
        let mut report = LogReport::of(self.partition().leader_epoch, 0..end_offset, &epochs, false);
        change(&mut report);
        self.survey.note(LOG, id, self.epoch(id), report, self.now_ms);
        self.wait(0)
    }

    fn wait(&mut self, ms: i64) -> &mut Self {
        self.now_ms += ms;
        self.apply(self.controller.elect_by_log_ends(&self.survey, &[LOG], Waits::SERVER, self.now_ms).records)
    }

    /// The records of the nodes `from` do not reach the nodes `to`, and all others arrive.
    fn cut(&mut self, from: &[BrokerId], to: &[BrokerId]) -> &mut Self {
        for id in self.controller.image().brokers().map(|broker| &broker.id) {
            let unheard = if to.contains(id) { from.to_vec() } else { Vec::new() };
            self.survey.conditions.note(*id, Some(Hearing { unheard, heard: 1 }), false);
        }
        self
    }

    fn give_way(&mut self, after_ms: i64) -> &mut Self {
        for ms in [0, after_ms] {
            self.now_ms += ms;
            self.survey.conditions.review(self.controller.image(), 3_000, self.now_ms);
        }
        let conditions = self.survey.conditions.for_replacement().unwrap_or_default();
        self.apply(self.controller.replace_unfit_leaders(&conditions).records)
    }

    fn leader(&self) -> BrokerId {
        self.partition().leader
    }
}

#[track_caller]
fn needs<R: PartialEq + Debug>(rule: Rule, run: impl Fn() -> R, with_it: R, without_it: R) {
    assert_eq!(run(), with_it);
    assert_eq!(without(rule, run), without_it, "the rule is not missed");
}

#[test]
fn the_longer_of_two_voters_follows_a_failed_leader() {
    let failover = || Cluster::of(3).fence(1).report(2, 10).report(3, 20).leader();
    for rule in [Rule::VotersElectByReports, Rule::EnoughVotersReport, Rule::VotersLeadWithTheBound] {
        needs(rule, failover, 3, 2);
    }
    let mut cluster = Cluster::of(3);
    let after = cluster.fence(1).report(2, 20).report(3, 20).partition();
    assert_eq!((after.leader, after.leader_epoch, &*after.in_sync), (2, 2, [2, 3].as_slice()));
    assert_eq!(after.voters().unwrap().members, [1, 2, 3]);
}

#[test]
fn five_voters_elect_without_two() {
    let mut cluster = Cluster::of(5);
    assert_eq!(cluster.fence(1).report(2, 10).report(4, 30).leader(), NO_LEADER);
    assert_eq!(cluster.report(5, 20).leader(), 4);
}

#[test]
fn the_last_leader_is_enough_and_the_last_choice() {
    let returned = || {
        let mut cluster = Cluster::of(3);
        cluster.fence(3).start(1, Restart::Clean).report(1, 20);
        cluster
    };
    assert_eq!(returned().leader(), NO_LEADER, "node 2 runs, and may have as much");
    assert_eq!([20, 19].map(|end| returned().report(2, end).leader()), [2, 1]);
    assert_eq!(returned().fence(2).wait(0).leader(), 1);
}

#[test]
fn a_leader_that_shuts_down_reports_and_waits_for_its_successor() {
    let mut cluster = Cluster::of(3);
    cluster.apply(cluster.controller.shut_down_broker(1, cluster.epoch(1)).records);
    assert!(!cluster.controller.may_stop(1));
    assert_eq!(cluster.report(2, 20).report(1, 20).leader(), 2);
    assert!(cluster.controller.may_stop(1));
}

#[test]
fn a_hung_or_unheard_leader_is_deposed_only_if_the_others_can_elect() {
    let hangs =
        |cluster: &mut Cluster| cluster.apply(cluster.controller.relieve_broker(1, cluster.epoch(1)).records).leader();
    let is_unheard = |cluster: &mut Cluster| cluster.cut(&[1], &[2, 3]).give_way(0).leader();
    assert_eq!([hangs(&mut Cluster::of(3)), is_unheard(&mut Cluster::of(3))], [NO_LEADER; 2]);
    assert_eq!([hangs(Cluster::of(3).fence(3)), is_unheard(Cluster::of(3).fence(3))], [1; 2]);
}

#[test]
fn two_unheard_nodes_of_five_do_not_take_turns() {
    let next = || {
        let mut cluster = Cluster::of(5);
        cluster.cut(&[1, 2], &[3, 4, 5]).give_way(0).report(1, 30).report(2, 30);
        cluster.report(3, 10).report(4, 20).report(5, 20).leader()
    };
    needs(Rule::FitVotersLead, next, 4, 2);
}

#[test]
fn a_leader_that_is_cut_off_after_a_power_cut_gives_way_to_a_voter_with_all_its_records() {
    let next = |(end_offset, restart)| {
        let mut cluster = Cluster::of(3);
        (1..=3).for_each(|id| _ = cluster.start(id, restart));
        assert_eq!(cluster.report(1, 20).report(2, 10).report(3, end_offset).leader(), 1);
        assert_eq!(cluster.cut(&[1], &[2, 3]).give_way(3_000).leader(), NO_LEADER);
        cluster.report(1, 20).report(2, 10).report(3, end_offset).give_way(3_600_000).leader()
    };
    assert_eq!([(20, Restart::Crash), (20, Restart::Torn), (19, Restart::Crash)].map(next), [3, 3, 1]);
}

#[test]
fn an_unheard_leader_that_commits_stays_unless_a_fit_voter_is_certain_to_win() {
    let mut cluster = Cluster::of(3);
    cluster.start(4, Restart::Clean).start(5, Restart::Clean);
    assert_eq!(cluster.cut(&[1, 2], &[3, 4, 5]).give_way(3_000).leader(), 1);
    assert_eq!(cluster.cut(&[1], &[3, 4, 5]).give_way(0).leader(), NO_LEADER);
}

/// Nodes 1 and 2 have committed 20 records.
#[test]
fn a_torn_log_is_no_evidence_and_torn_logs_of_all_voters_elect() {
    let torn = || {
        let mut cluster = Cluster::of(3);
        cluster.fence(1).start(2, Restart::Torn).start(3, Restart::Crash).report(2, 10).report(3, 10).wait(3_600_000);
        cluster
    };
    needs(Rule::TornLogsAreNoEvidence, || torn().leader(), NO_LEADER, 2);
    assert_eq!(torn().start(3, Restart::Torn).report(3, 10).start(1, Restart::Torn).report(1, 20).leader(), 1);
}

#[test]
fn a_report_counts_when_its_log_is_synced_and_a_whole_log_is_preferred() {
    let unsynced = || Cluster::of(3).fence(1).report(2, 10).report_with(3, 10, |log| log.awaits_sync = true).leader();
    needs(Rule::VotersReportAfterTheirSync, unsynced, NO_LEADER, 2);
    assert_eq!(Cluster::of(3).fence(1).report_with(2, 10, |log| log.is_damaged = true).report(3, 10).leader(), 3);
}

/// Nodes 1 and 2 have committed 20 records, and node 2 returns without them.
#[test]
fn a_lost_log_does_not_count() {
    let lost = || Cluster::of(3).fence(1).start(2, Restart::Damage).report(2, 0).report(3, 10).wait(3_600_000).leader();
    needs(Rule::LostLogsLeaveTheVoters, lost, NO_LEADER, 3);
    needs(Rule::ReportsNeededStay, lost, NO_LEADER, 3);
    let mut cluster = Cluster::of(3);
    cluster.fence(1).start(2, Restart::Damage).report(3, 10).start(1, Restart::Crash);
    assert_eq!(cluster.report(1, 20).report(2, 0).leader(), 1);
}

#[test]
fn crashed_voters_wait_for_one_more_report() {
    let short = || {
        let mut cluster = Cluster::of(3);
        cluster.fence(1).start(2, Restart::Crash).report(2, 5).report(3, 10);
        cluster
    };
    needs(Rule::CrashedVotersAreCompared, || short().leader(), NO_LEADER, 3);
    assert_eq!(short().start(1, Restart::Crash).report(1, 20).leader(), 1);
    assert_eq!([-1, 0].map(|ms| short().wait(Waits::SERVER.short_ms + ms).leader()), [NO_LEADER, 3]);
}

#[test]
fn voters_that_confirm_before_a_sync_all_report_after_crashes() {
    let mut cluster = Cluster::of(3);
    cluster.set("chronik.sync", "interval").fence(1).start(2, Restart::Crash).start(3, Restart::Crash);
    assert_eq!(cluster.report(2, 10).report(3, 20).wait(3_600_000).leader(), NO_LEADER);
    assert_eq!(cluster.start(1, Restart::Crash).report(1, 15).leader(), 3);
}

/// Node 1 has lost its power with 20 committed records, of which 5 were synced. The others have left the voters.
#[test]
fn a_last_leader_that_confirmed_before_a_sync_is_not_enough() {
    let mut cluster = Cluster::of(3);
    cluster.set("chronik.sync", "interval").start(2, Restart::Damage).start(3, Restart::Damage);
    cluster.start(1, Restart::Crash).report(1, 5).report(2, 20).report(3, 0);
    assert_eq!(cluster.wait(3_600_000).leader(), NO_LEADER);
    let after = cluster.set("unclean.leader.election.enable", "true").wait(0).partition();
    assert_eq!((after.leader, after.unclean_epoch), (2, after.leader_epoch));
}

#[test]
fn crashed_voters_give_way_to_a_longer_log_of_another_replica() {
    for sync in ["commit", "interval"] {
        let crashed = || {
            let mut cluster = Cluster::of(3);
            cluster.set("chronik.sync", sync).start(3, Restart::Damage).start(1, Restart::Crash);
            cluster.start(2, Restart::Crash).report(1, 5).report(2, 10);
            cluster
        };
        assert_eq!(crashed().wait(3_600_000).leader(), NO_LEADER, "node 3 runs, and has not reported");
        needs(Rule::ContinuationsWin, || crashed().report(3, 20).leader(), 3, 2);
        assert_eq!(crashed().report_with(3, 20, |log| log.epochs[0].epoch = 1).leader(), 2, "another history");
        let without_node_3 = |ms| crashed().fence(3).wait(Waits::SERVER.short_ms + ms).leader();
        assert_eq!([-1, 0].map(without_node_3), [NO_LEADER, 2]);
    }
}

#[test]
fn a_move_is_not_cancelled_while_an_added_replica_leads_the_voters() {
    let before = Cluster::of(3).partition().clone();
    let (replicas, moving) = (Arc::<[BrokerId]>::from([1, 2, 3, 4]), crate::metadata::Move::of(&[4], &[]));
    let led_by_added = Partition { leader: 4, in_sync: replicas.clone(), replicas, moving, ..before };
    let mut edit = crate::metadata::elect::Edit::of(&led_by_added);
    assert!(!edit.call_off_move());
}

#[test]
fn a_leader_that_has_continued_crashed_voters_is_not_given_up_silently() {
    let mut cluster = Cluster::of(3);
    cluster.start(3, Restart::Damage).start(1, Restart::Crash).start(2, Restart::Crash);
    assert_eq!(cluster.report(1, 5).report(2, 10).report(3, 20).leader(), 3);
    assert!(!cluster.partition().voters_can_lose(3));
    assert!(cluster.partition().voters_can_lose(1));
}

#[test]
fn too_few_voters_elect_only_if_the_loss_is_accepted() {
    let stuck = || {
        let mut cluster = Cluster::of(3);
        cluster.fence(1).start(2, Restart::Damage).report(2, 0).report(3, 10);
        cluster
    };
    let is_declared = |cluster: &mut Cluster| {
        let after = cluster.partition();
        (after.leader, &*after.in_sync, after.voters(), after.unclean_epoch) == (3, &[3], None, after.leader_epoch)
    };
    assert!(is_declared(stuck().set("unclean.leader.election.enable", "true").wait(Waits::SERVER.short_ms)));

    let mut cluster = stuck();
    let elected = cluster.controller.elect_leaders_by_logs(ElectionType::Unclean, &[("t".into(), 0)], &cluster.survey);
    assert!(is_declared(cluster.apply(elected.records)));

    let mut cluster = stuck();
    let replace = |cluster: &Cluster, accept_data_loss| {
        cluster.controller.change_members(&Command::ReplaceNode { id: 1, accept_data_loss }, None, &[])
    };
    assert_eq!(replace(&cluster, false).reply.unwrap_err().kind, RefusalKind::DataLoss);
    assert!(is_declared(cluster.apply(replace(&cluster, true).records)));
    assert_eq!(replace(Cluster::of(3).fence(1), false).reply, Ok(()), "the two others can elect");
}

#[test]
fn no_election_waits_for_a_directory_that_was_given_up() {
    let leader = |has_voters: bool, is_given_up: bool| {
        let mut cluster = Cluster::of(3);
        cluster.start(3, Restart::Damage).fence(3).start(1, Restart::Crash).start(2, Restart::Crash);
        if !has_voters {
            let candidates = Arc::<[BrokerId]>::from([1]);
            let (eligible_leaders, crashed, quorum) = (candidates.clone(), candidates, Quorum::default());
            let before = Partition { min_in_sync_replicas: 2, in_sync: Arc::default(), ..cluster.partition().clone() };
            let after = Partition { eligible_leaders, crashed, quorum, ..before };
            cluster.apply([Record::Partition(after.to_record(LOG.topic, 0))].into());
        }
        if is_given_up {
            let replace = Command::ReplaceNode { id: 3, accept_data_loss: false };
            let replaced = cluster.controller.change_members(&replace, None, &[]);
            assert_eq!(replaced.reply, Ok(()));
            cluster.apply(replaced.records);
        }
        cluster.report(1, 10).report(2, 5).leader()
    };
    for has_voters in [true, false] {
        assert_eq!([leader(has_voters, false), leader(has_voters, true)], [NO_LEADER, 1], "voters: {has_voters}");
    }
}

#[test]
fn a_preferred_election_names_the_successor() {
    let mut cluster = Cluster::of(3);
    cluster.start(1, Restart::Clean);
    let prefer = |cluster: &Cluster| cluster.controller.elect_leaders(ElectionType::Preferred, &[("t".into(), 0)]);
    assert!(prefer(&cluster).reply[0].is_err(), "there is no leader that could hand over");
    let mut after = cluster.report(2, 5).report(3, 5).partition().clone();
    after.in_sync = after.replicas.clone();
    cluster.apply([Record::Partition(after.to_record(LOG.topic, 0))].into());
    for records in [1, 0] {
        let decision = prefer(&cluster);
        assert_eq!((decision.records.len(), &decision.reply[0]), (records, &Ok(())));
        cluster.apply(decision.records);
    }
    assert_eq!((cluster.leader(), cluster.partition().voters().unwrap().successor), (2, Some(1)));
}
