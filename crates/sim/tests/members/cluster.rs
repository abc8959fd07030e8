//! The metadata of a cluster with at most one partition. Every decision is committed at once.

use chronik_state::ids::{BrokerId, TopicId};
use chronik_state::metadata::members::{Applicant, Command, LEVEL, Reconciler, Sizes, Timeouts, plan};
use chronik_state::metadata::record::Record;
use chronik_state::metadata::{
    BrokerRegistration, Controller, CreatableTopic, CreateTopics, Decision, LevelRange, Partition, PartitionAssignment,
    Reassignment, Restart,
};

const TOPIC: TopicId = TopicId([7; 16]);

pub(crate) struct Cluster {
    pub(crate) controller: Controller,
    reconciler: Reconciler,
}

impl Cluster {
    /// Returns running nodes from 1 on. The Raft id of each is its number.
    pub(crate) fn of(nodes: BrokerId) -> Cluster {
        let mut cluster = Cluster { controller: Controller::default(), reconciler: reconciler() };
        cluster.controller.apply(&Record::of_version(LEVEL));
        (1..=nodes).for_each(|id| cluster.register(id, directory(id as u64)));
        cluster
    }

    pub(crate) fn with_partition(mut self, replicas: &[BrokerId], min_in_sync: usize) -> Cluster {
        let topic = CreatableTopic {
            name: "t".into(),
            topic_id: TOPIC,
            partitions: -1,
            replication_factor: -1,
            assignments: vec![PartitionAssignment { partition: 0, replicas: replicas.to_vec() }],
            configs: [("min.insync.replicas".into(), Some(min_in_sync.to_string()))].into(),
        };
        self.commit(self.controller.create_topics(&CreateTopics { topics: vec![topic], validate_only: false }));
        self
    }

    pub(crate) fn partition(&self) -> &Partition {
        self.controller.image().partition(TOPIC, 0).unwrap()
    }

    pub(crate) fn fence(&mut self, ids: &[BrokerId]) {
        for id in ids {
            self.commit(self.controller.fence_broker(*id, self.controller.image().broker(*id).unwrap().epoch));
        }
    }

    /// Starts a node with an empty directory.
    pub(crate) fn start_empty(&mut self, id: BrokerId, raft_id: u64) {
        let applicant = Applicant { id, directory_id: directory(raft_id), endpoints: vec![], levels: LevelRange::OURS };
        self.commit(self.controller.admit_directory(&applicant));
        self.start(id, raft_id);
    }

    pub(crate) fn start(&mut self, id: BrokerId, raft_id: u64) {
        if self.controller.image().is_member(id, directory(raft_id)) {
            self.register(id, directory(raft_id));
        }
    }

    pub(crate) fn command(&mut self, command: Command) {
        self.commit(self.controller.change_members(&command, None, &[]));
    }

    pub(crate) fn remove(&mut self, id: BrokerId) {
        self.command(Command::RemoveNode { id, force: false, fewer_copies: false, accept_data_loss: false });
    }

    pub(crate) fn replace(&mut self, id: BrokerId) {
        self.command(Command::ReplaceNode { id, accept_data_loss: false });
    }

    pub(crate) fn reassign(&mut self, replicas: &[BrokerId]) {
        let replicas = Some(replicas.to_vec());
        let wanted = Reassignment { topic: "t".into(), partition: 0, replicas, may_change_count: true };
        self.commit(self.controller.reassign_partitions(&[wanted]));
    }

    pub(crate) fn plan(&mut self) {
        self.reconciler.set_plan(plan(self.controller.image(), &Sizes::default()), 0);
    }

    /// Takes all steps that need no replica to catch up. Only node 1 votes.
    pub(crate) fn reconcile(&mut self) {
        for _ in 0..10 {
            let step = self.reconciler.step(&self.controller, Some(&[1]), &[], 0);
            self.commit(step);
        }
    }

    fn register(&mut self, id: BrokerId, directory_id: [u8; 16]) {
        let epoch = self.controller.image().broker(id).map_or(1, |node| node.epoch + 2);
        let registration = BrokerRegistration {
            id,
            incarnation_id: [epoch as u8; 16],
            directory_id,
            endpoints: Vec::new(),
            rack: None,
            restart: Restart::Crash,
            confirms_unsynced: false,
            min_in_sync_replicas: 0,
            fenced: false,
        };
        self.commit(self.controller.register_broker(&registration, epoch));
    }

    fn commit<R>(&mut self, decision: Decision<R>) {
        decision.records.iter().for_each(|record| self.controller.apply(record));
    }
}

pub(crate) fn reconciler() -> Reconciler {
    Reconciler::new(Timeouts { replace_voter_ms: 30_000, restore_copies_ms: None })
}

fn directory(raft_id: u64) -> [u8; 16] {
    (u128::from(raft_id) << 64).to_be_bytes()
}
