//! What is asked of the metadata leader, and how it decides: by the real controller, upon everything decided so far.

use chronik_metadata_raft::offset_of;
use chronik_state::ids::{BrokerId, LogId, PartitionIndex, TimestampMs};
use chronik_state::metadata::alter_partition::{AlterPartitions, outcome_of};
use chronik_state::metadata::hearing::Hearing;
use chronik_state::metadata::members::{Applicant, Command};
use chronik_state::metadata::offline::ReplicaChange;
use chronik_state::metadata::record::{ConfigResource, ConfigResourceKind, Record};
use chronik_state::metadata::survey::{LogReport, Waits};
use chronik_state::metadata::verify::Verified;
use chronik_state::metadata::{
    BrokerRegistration, CHRONIK_VERSION, ClusterStart, ConfigChange, ConfigOperation, Controller, CreatableTopic, CreateTopics, ElectionType,
    IncrementalAlterConfigs, LastRun, LevelRange, MetadataError, PartitionAssignment, QUORUM_DEFAULT, Reassignment, ResourceChanges, Restart, SupportedFeature,
};
use chronik_state::partition::leader::{Outcome, Proposal};

use super::member_counts::Counted;
use super::places::{Place, log_id, topic_name};
use super::seat::{CLUSTER, Seat, node_of};

/// A broker that is not heard of for so long is fenced.
pub(super) const SESSION_MS: i64 = 1_500;
/// A leader that did not look for so long did not run: what the others said in that time is still to be read.
const STALLED_MS: i64 = 500;

/// Who asks, and hears the answer.
#[derive(Debug, Clone, Copy)]
pub(super) enum Asker {
    /// A process of a node.
    Node(BrokerId, u32),
    /// A client.
    Client,
}

/// What is asked.
#[derive(Debug, Clone)]
pub(super) enum Request {
    Register { incarnation: [u8; 16], directory: [u8; 16], last_run: LastRun, is_torn: bool, rack: Option<String>, defaults_to_quorum: bool },
    /// An empty directory asks for its number.
    Admit(Applicant),
    Command(Command),
    Heartbeat { epoch: i64, applied: u64, report: Option<NodeReport> },
    /// The heartbeat of a node that has drained for its stop.
    ShutDown { epoch: i64 },
    /// It lives, and its disk does not answer.
    DiskHangs { epoch: i64 },
    /// Its requests for replicas whose disk is or was offline.
    ChangeReplicas { epoch: i64, changes: Vec<ReplicaChange> },
    /// Its replicas for whose verification a move waits.
    Verified(Vec<Verified>),
    /// Its logs of partitions without a leader.
    Report { epoch: i64, logs: Vec<(LogId, LogReport)>, waits: Waits },
    Alter { epoch: i64, place: Place, proposal: Proposal },
    CreateTopic { topic: PartitionIndex, assignments: Vec<Vec<BrokerId>>, sync: &'static str, commit: Option<&'static str> },
    /// The preferred replica is to lead again.
    Elect { place: Place },
    /// A config of a partition's topic is to be this.
    Configure { place: Place, name: &'static str, value: &'static str },
    /// The partition is to be there; none calls off what is under way.
    Move { place: Place, replicas: Option<Vec<BrokerId>> },
}

/// A node's report of its links and its disk.
#[derive(Debug, Clone)]
pub(super) struct NodeReport {
    pub(super) hearing: Hearing,
    pub(super) is_full: bool,
    pub(super) connected: Vec<BrokerId>,
}

/// What the asker hears.
#[derive(Debug, Clone)]
pub(super) enum Reply {
    Altered { place: Place, upon: i32, outcome: Option<Outcome> },
    Created { topic: PartitionIndex },
    /// The directory that wants to register is no member.
    NoMember,
    /// The registration of a disk that may have lost writes is committed.
    RegisteredTorn,
    /// A step of the reconciler is committed.
    Stepped(Option<Counted>),
    /// A command is committed or refused.
    Commanded(Counted),
}

/// What is to be agreed on, and what the asker hears then.
pub(super) type Decided = (Vec<Record>, Option<Reply>);

impl Seat {
    /// Decides, if it is this node's to decide; nothing comes back where it is not.
    pub(super) fn decide(&mut self, from: Option<BrokerId>, request: Request, now_ms: TimestampMs) -> Option<Decided> {
        let next_offset = offset_of(self.raft.next_index());
        let controller = self.raft.decider()?;
        match (request, from) {
            (Request::Admit(applicant), _) => Some((controller.admit_directory(&applicant).records, None)),
            (Request::Command(command), _) => self.decide_command(&command, now_ms),
            (Request::Register { incarnation, directory, last_run, is_torn, rack, defaults_to_quorum }, Some(id)) => {
                if self.members.is_some() && !controller.image().is_member(id, directory) {
                    return Some((Vec::new(), Some(Reply::NoMember)));
                }
                let restart = if is_torn { Restart::Torn } else { Restart::Crash };
                let registration = BrokerRegistration { rack, restart, ..registration(id, incarnation, directory) };
                let admitted = controller.admit_broker(&cluster_start(defaults_to_quorum), &registration, last_run, next_offset);
                let epoch = admitted.reply.ok()?;
                self.heard.insert(id, (epoch, now_ms));
                Some((admitted.records, is_torn.then_some(Reply::RegisteredTorn)))
            }
            (Request::Heartbeat { epoch, applied, report }, Some(id)) => {
                controller.image().broker(id).filter(|broker| broker.epoch == epoch)?;
                if let Some(NodeReport { hearing, is_full, connected }) = report {
                    self.survey.conditions.note(id, Some(hearing), is_full);
                    self.connectivity.note(id, Some(connected));
                }
                let is_let_in = controller.may_be_let_in(id, epoch, offset_of(applied));
                let records = match is_let_in {
                    true => controller.unfence_broker(id, epoch).records,
                    // Its disk had not answered, and does again: nobody stops here and says so before.
                    false => controller.restore_broker(id, epoch).records,
                };
                self.heard.insert(id, (epoch, now_ms));
                Some((records, None))
            }
            (Request::ShutDown { epoch }, Some(id)) => {
                let decision = controller.shut_down_broker(id, epoch);
                decision.reply.ok()?;
                self.heard.insert(id, (epoch, now_ms));
                Some((decision.records, None))
            }
            (Request::ChangeReplicas { epoch, changes }, from) => Some((controller.change_replicas(from?, epoch, &changes).records, None)),
            (Request::Verified(reports), _) => Some((controller.end_verified_moves(reports).records, None)),
            (Request::DiskHangs { epoch }, Some(id)) => {
                let relieved = controller.relieve_broker(id, epoch);
                relieved.reply.ok()?;
                self.heard.insert(id, (epoch, now_ms));
                Some((relieved.records, None))
            }
            (Request::Report { epoch, logs, waits }, Some(id)) => {
                let ids: Vec<LogId> = logs.iter().map(|(log, _)| *log).collect();
                logs.into_iter().for_each(|(log, report)| self.survey.note(log, id, epoch, report, now_ms));
                Some((controller.elect_by_log_ends(&self.survey, &ids, waits, now_ms).records, None))
            }
            (Request::Alter { epoch, place, proposal }, Some(id)) => Some(alter(controller, id, epoch, place, proposal)),
            (Request::CreateTopic { topic, assignments, sync, commit }, _) => Some(create_topic(controller, topic, assignments, sync, commit)),
            (Request::Elect { place }, _) => {
                let partitions = [(topic_name(place).into(), log_id(place).partition)];
                Some((controller.elect_leaders(ElectionType::Preferred, &partitions).records, None))
            }
            (Request::Configure { place, name, value }, _) => {
                let resource = ConfigResource { kind: ConfigResourceKind::Topic, name: topic_name(place) };
                let changes = vec![ConfigChange { name: name.into(), operation: ConfigOperation::Set, value: Some(value.into()) }];
                let command = IncrementalAlterConfigs { resources: vec![ResourceChanges { resource, changes }], validate_only: false };
                Some((controller.incremental_alter_configs(&command, next_offset).records, None))
            }
            (Request::Move { place, replicas }, _) => {
                let wanted = Reassignment { topic: topic_name(place).into(), partition: log_id(place).partition, replicas, may_change_count: true };
                Some((controller.reassign_partitions(&[wanted]).records, None))
            }
            (Request::Register { .. } | Request::Heartbeat { .. } | Request::ShutDown { .. } | Request::DiskHangs { .. } | Request::Report { .. } | Request::Alter { .. }, None) => None,
        }
    }

    /// Brokers that have been silent for too long leave every in-sync set: one at a time. Those never heard begin their session now.
    pub(super) fn fence_silent(&mut self, own: BrokerId, now_ms: TimestampMs) -> Option<Vec<Record>> {
        let term = self.raft.standing().term;
        let stalled = now_ms - std::mem::replace(&mut self.looked_ms, now_ms) > STALLED_MS;
        if std::mem::replace(&mut self.heard_in_term, term) != term || stalled {
            self.heard.clear();
            (self.survey.conditions, self.connectivity) = Default::default();
        }
        let controller = self.raft.decider()?;
        for broker in controller.image().brokers().filter(|broker| !broker.fenced && broker.id != own) {
            let session = self.heard.entry(broker.id).or_insert((broker.epoch, now_ms));
            if session.0 != broker.epoch {
                *session = (broker.epoch, now_ms);
            }
            if now_ms - session.1 > SESSION_MS {
                return Some(controller.fence_broker(broker.id, broker.epoch).records);
            }
        }
        None
    }

    /// Replaces the leaders that cannot commit, and gives way to a better connected voter.
    pub(super) fn give_way(&mut self, own: BrokerId, now_ms: TimestampMs) -> Option<Vec<Record>> {
        let controller = self.raft.decider()?;
        let (image, conditions) = (self.raft.applied(), &mut self.survey.conditions);
        conditions.review(image, SESSION_MS, now_ms);
        let records = conditions.for_replacement().map(|conditions| controller.replace_unfit_leaders(&conditions).records);
        let voters = Vec::from_iter(self.raft.member.membership().voters.into_iter().map(node_of));
        let successor = self.connectivity.successor(image, own, &voters, SESSION_MS, now_ms);
        if let Some(raft_id) = successor.and_then(|id| image.broker(id)?.raft_id()) {
            self.raft.member.transfer_leadership(raft_id);
        }
        records.filter(|records| !records.is_empty())
    }
}

fn cluster_start(defaults_to_quorum: bool) -> ClusterStart {
    let mut features = SupportedFeature::levels_at_birth();
    // All of its nodes are of one version.
    features.insert(CHRONIK_VERSION.into(), LevelRange::OURS.max);
    features.extend(defaults_to_quorum.then(|| (QUORUM_DEFAULT.into(), 1)));
    ClusterStart { cluster_id: CLUSTER.into(), features }
}

fn registration(id: BrokerId, incarnation_id: [u8; 16], directory_id: [u8; 16]) -> BrokerRegistration {
    BrokerRegistration {
        id,
        incarnation_id,
        directory_id,
        endpoints: Vec::new(),
        rack: None,
        restart: Restart::Crash,
        confirms_unsynced: false,
        min_in_sync_replicas: 0,
        fenced: true,
    }
}

fn alter(controller: &Controller, id: BrokerId, epoch: i64, place: Place, proposal: Proposal) -> Decided {
    let upon = proposal.partition_epoch;
    let at = log_id(place);
    let command = AlterPartitions { broker_id: id, broker_epoch: epoch, proposals: vec![(at.topic, at.partition, proposal)] };
    let decision = controller.alter_partitions(&command);
    let outcome = decision.reply.ok().and_then(|replies| outcome_of(&replies[0]));
    (decision.records, Some(Reply::Altered { place, upon, outcome }))
}

fn create_topic(controller: &Controller, topic: PartitionIndex, assignments: Vec<Vec<BrokerId>>, sync: &str, commit: Option<&str>) -> Decided {
    let configs = [("min.insync.replicas", "2"), ("chronik.sync", sync)].into_iter().chain(commit.map(|commit| ("chronik.commit", commit)));
    let assignments = assignments.into_iter().zip(0..);
    let place = super::places::place(topic, 0);
    let topic_wanted = CreatableTopic {
        name: topic_name(place),
        topic_id: log_id(place).topic,
        partitions: -1,
        replication_factor: -1,
        assignments: assignments.map(|(replicas, partition)| PartitionAssignment { partition, replicas }).collect(),
        configs: configs.map(|(name, value)| (name.into(), Some(value.into()))).collect(),
    };
    let decision = controller.create_topics(&CreateTopics { topics: vec![topic_wanted], validate_only: false });
    // One that is there already was created by an earlier request of the same client, which heard no answer.
    let is_there = matches!(decision.reply[0], Ok(_) | Err(MetadataError::TopicAlreadyExists(_)));
    (decision.records, is_there.then_some(Reply::Created { topic }))
}
