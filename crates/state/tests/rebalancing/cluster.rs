//! A controller and its reconciler, without a Raft group.

use chronik_state::ids::{BrokerId, LogId, TopicId};
use chronik_state::metadata::elect::Edit;
use chronik_state::metadata::members::{Applicant, Command, Plan, Reconciler, Refusal, Sizes, Timeouts, plan};
use chronik_state::metadata::record::Record;
use chronik_state::metadata::sites::Site;
use chronik_state::metadata::survey::{LogReport, Survey, Waits};
use chronik_state::metadata::{
    BrokerRegistration, Controller, CreatableTopic, CreateTopics, Decision, Image, LevelRange, Restart,
};
use chronik_state::partition::epochs::LeaderEpochs;

pub(crate) const RESTORE_COPIES_MS: i64 = 1_000_000;

pub(crate) struct Cluster {
    pub(crate) controller: Controller,
    pub(crate) sizes: Sizes,
    pub(crate) now_ms: i64,
    /// Replicas that have caught up since this was last set to 0.
    pub(crate) copied: usize,
    pub reconciler: Reconciler,
    /// A letter for the site of each node, from node 1 on.
    pub(crate) sites: &'static str,
    racks: i32,
    entries: i64,
}

impl Cluster {
    /// Nodes 1 to `nodes`, in turn in `racks` racks; 0 for none.
    pub(crate) fn new(nodes: i32, racks: i32) -> Self {
        let reconciler =
            Reconciler::new(Timeouts { replace_voter_ms: 1000, restore_copies_ms: Some(RESTORE_COPIES_MS) });
        let (controller, sizes) = Default::default();
        let mut cluster = Cluster { controller, sizes, now_ms: 0, copied: 0, reconciler, sites: "", racks, entries: 1 };
        cluster.controller.apply(&Record::of_version(LevelRange::OURS.max));
        (1..=nodes).for_each(|id| cluster.add(id));
        cluster.settle();
        cluster
    }

    pub(crate) fn image(&self) -> &Image {
        self.controller.image()
    }

    pub(crate) fn decide<R>(&mut self, decide: impl FnOnce(&Controller) -> Decision<R>) -> R {
        let decision = decide(&self.controller);
        decision.records.iter().for_each(|record| self.controller.apply(record));
        self.entries += 1;
        decision.reply
    }

    pub(crate) fn command(&mut self, command: Command) -> Result<Plan, Refusal> {
        let plan = self.controller.preflight(&command, &[], &self.sizes)?;
        self.decide(|controller| controller.change_members(&command, None, &[])).map(|()| plan)
    }

    pub(crate) fn add(&mut self, id: BrokerId) {
        self.command(Command::AddNode { id, endpoints: Vec::new(), rack: None }).unwrap();
        self.start(id);
    }

    /// Starts a process, with a new directory if the node waits for one.
    pub(crate) fn start(&mut self, id: BrokerId) {
        let (known, fresh) = (self.image().broker(id).unwrap(), i128::from(self.entries).to_le_bytes());
        let directory_id = known.raft_id().map_or(fresh, |_| known.directory_id);
        let applicant = Applicant { id, directory_id, endpoints: Vec::new(), levels: LevelRange::OURS };
        self.decide(|controller| controller.admit_directory(&applicant)).unwrap();
        let registration = BrokerRegistration {
            id,
            incarnation_id: fresh,
            directory_id,
            endpoints: Vec::new(),
            rack: (self.racks > 0).then(|| (id % self.racks).to_string()),
            restart: Restart::Crash,
            confirms_unsynced: false,
            min_in_sync_replicas: 0,
            fenced: true,
        };
        let offset = self.entries;
        let epoch = self.decide(|controller| controller.register_broker(&registration, offset));
        let site = self.sites.chars().nth(id as usize - 1).map(|local| site(local, self.sites));
        self.decide(|controller| controller.set_site(id, epoch, site.as_ref()));
        self.decide(|controller| controller.unfence_broker(id, epoch)).unwrap();
    }

    /// The nodes report these ends for each partition without a leader, and the wait for other nodes passes.
    pub(crate) fn report_logs(&mut self, ends: &[(BrokerId, i64)]) {
        let (mut survey, mut epochs) = (Survey::default(), LeaderEpochs::default());
        epochs.assign(0, 0);
        for (log, partition) in self.image().leaderless() {
            for (id, end) in ends {
                let report = LogReport::of(partition.leader_epoch, 0..*end, &epochs, false);
                survey.note(log, *id, self.image().broker(*id).unwrap().epoch, report, 0);
            }
        }
        let logs: Vec<LogId> = self.image().leaderless().map(|(log, _)| log).collect();
        self.decide(|controller| controller.elect_by_log_ends(&survey, &logs, Waits::SERVER, Waits::SERVER.short_ms));
    }

    pub(crate) fn kill(&mut self, id: BrokerId) {
        self.decide(|controller| controller.fence_broker(id, controller.image().broker(id).unwrap().epoch)).unwrap();
    }

    pub(crate) fn create(&mut self, partitions: i32, replication_factor: i16, bytes: impl Fn(i32) -> u64) {
        let (name, topic) = (format!("t{:05}", self.entries), TopicId(i128::from(self.entries).to_le_bytes()));
        let (assignments, configs) = Default::default();
        let topics =
            vec![CreatableTopic { name, topic_id: topic, partitions, replication_factor, assignments, configs }];
        self.decide(|controller| controller.create_topics(&CreateTopics { topics, validate_only: false }))
            .remove(0)
            .unwrap();
        self.sizes
            .partition_bytes
            .extend((0..partitions).map(|partition| (LogId { topic, partition }, bytes(partition))));
    }

    pub(crate) fn step(&mut self) {
        self.now_ms += 1000;
        self.reconciler.observe(self.controller.image(), self.now_ms);
        if self.reconciler.needs_plan(self.image(), self.now_ms) {
            self.reconciler.set_plan(plan(self.image(), &self.sizes), self.now_ms);
        }
        let step = self.reconciler.step(&self.controller, Some(&[]), &[], self.now_ms);
        self.decide(|_| step);
    }

    pub(crate) fn catch_up(&mut self) {
        let image = self.image().clone();
        for (log, partition) in image.partitions().filter(|(_, partition)| image.is_active(partition.leader)) {
            let running: Vec<BrokerId> = partition.replicas.iter().copied().filter(|id| image.is_active(*id)).collect();
            if running.len() > partition.in_sync.len() {
                self.copied += running.len() - partition.in_sync.len();
                let mut edit = Edit::of(partition);
                edit.set_in_sync(&running);
                let change = partition.change_to(&edit.finish().unwrap(), log.topic, log.partition);
                self.controller.apply(&Record::PartitionChange(change));
            }
        }
        let ended = self.controller.end_verified_moves(self.image().awaited_verifications());
        ended.records.iter().for_each(|record| self.controller.apply(record));
    }

    /// Takes steps until ten in a row change nothing.
    pub(crate) fn settle(&mut self) {
        for _ in 0..100 {
            let before = self.image().clone();
            for _ in 0..10 {
                self.step();
                self.catch_up();
            }
            if *self.image() == before {
                return;
            }
        }
        panic!("the changes do not end");
    }

    /// Returns whether no record of a change is left, so that the level could be lowered.
    pub(crate) fn is_at_rest(&self) -> bool {
        self.image().to_records().iter().all(|record| record.level() == 0)
    }

    pub(crate) fn assignment(&self) -> Vec<(BrokerId, Vec<BrokerId>)> {
        self.image().partitions().map(|(_, partition)| (partition.leader, partition.replicas.to_vec())).collect()
    }

    pub(crate) fn replicas(&self) -> Vec<u64> {
        self.weigh(|_| 1)
    }

    pub(crate) fn weigh(&self, weight: impl Fn(LogId) -> u64) -> Vec<u64> {
        let held = |id| self.image().partitions().filter(move |(_, partition)| partition.replicas.contains(&id));
        self.image().brokers().map(|broker| held(broker.id).map(|(log, _)| weight(log)).sum()).collect()
    }

    pub(crate) fn leaders(&self) -> Vec<u64> {
        let led = |id| self.image().partitions().filter(|(_, partition)| partition.leader == id).count() as u64;
        self.image().brokers().map(|broker| led(broker.id)).collect()
    }
}

pub(crate) fn site(local: char, sites: &str) -> Site {
    Site { local: local.into(), remotes: sites.chars().filter(|other| *other != local).map(String::from).collect() }
}

pub(crate) fn remove(id: BrokerId) -> Command {
    Command::RemoveNode { id, force: false, fewer_copies: false, accept_data_loss: false }
}

pub(crate) fn spread(values: &[u64]) -> u64 {
    values.iter().max().unwrap() - values.iter().min().unwrap()
}
