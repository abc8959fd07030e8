//! One cluster: a real controller, and three nodes that apply its images as late as the seed wants.

use std::collections::{BTreeMap, BTreeSet};

use chronik_state::access::acl::Acl;
use chronik_state::ids::{LeaderEpoch, LogId, Offset, TimestampMs, TopicId};
use chronik_state::link::{Copier, Finding, LEVEL, Mirror, Report};
use chronik_state::metadata::record::*;
use chronik_state::metadata::*;

use super::copy::Response;
use super::log::Log;
use super::rounds::Promoter;

pub(super) const NODES: usize = 3;

#[derive(Default)]
pub(super) struct Replica {
    pub(super) log: Log,
    /// The leader epoch in which it has taken its role.
    pub(super) epoch: Option<LeaderEpoch>,
    /// Only a leader has one.
    pub(super) copier: Option<Copier>,
    pub(super) response: Option<Response>,
}

/// The replicas of a partition, and the facts that only the checks know.
#[derive(Default)]
pub(super) struct Replicated {
    pub(super) replicas: [Replica; NODES],
    pub(super) committed: Log,
    /// The committed offsets whose producers got an answer.
    pub(super) acknowledged: BTreeSet<Offset>,
    /// The highest log start that a leader has had.
    pub(super) deleted_until: Offset,
    /// It may have lost committed records.
    pub(super) was_unclean: bool,
    /// The log start of its source at the first fetch. The records before it are no loss.
    pub(super) first_source_start: Offset,
    /// Its status has shown missed offsets.
    pub(super) was_overtaken: bool,
    /// The committed offset of its consumer group.
    pub(super) group_offset: Option<Offset>,
}

pub(super) struct Site {
    pub(super) name: &'static str,
    /// It has no links and no read-only topics, compacts without fillers, and an election can lower its log start.
    pub(super) is_kafka: bool,
    pub(super) controller: Controller,
    /// One for each committed decision.
    pub(super) images: Vec<Image>,
    /// The index of each node's image.
    pub(super) applied: [usize; NODES],
    pub(super) is_stalled: [bool; NODES],
    /// Those of deleted topics stay, for the nodes that do not know yet.
    pub(super) logs: BTreeMap<LogId, Replicated>,
    pub(super) acknowledged_ms: BTreeMap<TopicId, TimestampMs>,
    /// The ACLs that its operator has created.
    pub(super) own_acls: BTreeSet<Acl>,
    /// From here on: the link from the other site.
    pub(super) reports: Vec<Report>,
    pub(super) promoters: BTreeMap<TopicId, Promoter>,
    pub(super) findings: BTreeMap<String, Finding>,
    pub(super) route: Route,
}

/// The result of connecting to the source.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Route {
    Open,
    Cut,
    Denied,
    OtherCluster,
}

/// Returns the leader of a partition and its epoch.
pub(super) fn leadership(image: &Image, log: LogId) -> Option<(usize, LeaderEpoch)> {
    image.partition(log.topic, log.partition).map(|partition| (partition.leader as usize, partition.leader_epoch))
}

pub(super) fn logs_of(topic: &Topic) -> impl Iterator<Item = LogId> + use<> {
    let id = topic.id;
    (0..topic.partitions.len() as i32).map(move |partition| LogId { topic: id, partition })
}

impl Site {
    pub(super) fn new(name: &'static str, is_kafka: bool) -> Site {
        let settings = ControllerSettings { default_replication_factor: NODES as i16, ..Default::default() };
        let mut controller = Controller::new(settings, Image::default());
        controller.apply(&Record::Cluster(ClusterRecord { cluster_id: name.into() }));
        controller.apply(&Record::of_version(LEVEL));
        for id in 0..NODES as u8 {
            let registration = BrokerRegistration {
                id: id.into(),
                incarnation_id: [id + 1; 16],
                directory_id: [id + 1; 16],
                endpoints: Vec::new(),
                rack: None,
                restart: Restart::Crash,
                confirms_unsynced: false,
                min_in_sync_replicas: 0,
                fenced: false,
            };
            controller
                .register_broker(&registration, id.into())
                .records
                .iter()
                .for_each(|record| controller.apply(record));
        }
        Site {
            name,
            is_kafka,
            images: vec![controller.image().clone()],
            controller,
            applied: [0; NODES],
            is_stalled: [false; NODES],
            logs: BTreeMap::new(),
            acknowledged_ms: BTreeMap::new(),
            own_acls: BTreeSet::new(),
            reports: Vec::new(),
            promoters: BTreeMap::new(),
            findings: BTreeMap::new(),
            route: Route::Open,
        }
    }

    pub(super) fn image(&self) -> &Image {
        self.controller.image()
    }

    pub(super) fn image_of(&self, node: usize) -> &Image {
        &self.images[self.applied[node]]
    }

    pub(super) fn partition(&mut self, log: LogId) -> &mut Replicated {
        self.logs.entry(log).or_default()
    }

    /// Returns the entry of a topic that is a mirror now.
    pub(super) fn closed_mirror(&self, topic: TopicId) -> Option<&Mirror> {
        self.image().links().mirror(topic).map(|mirror| &**mirror).filter(|mirror| !mirror.phase.is_open())
    }

    /// Returns the elected leader and its epoch, if it has taken its role.
    pub(super) fn leader(&self, log: LogId) -> Option<(usize, LeaderEpoch)> {
        leadership(self.image(), log).filter(|(node, epoch)| self.logs[&log].replicas[*node].epoch == Some(*epoch))
    }

    pub(super) fn leader_log(&self, log: LogId) -> Option<&Log> {
        self.leader(log).map(|(node, _)| &self.logs[&log].replicas[node].log)
    }

    pub(super) fn commit(&mut self, records: &[Record]) {
        records.iter().for_each(|record| self.controller.apply(record));
        self.images.push(self.image().clone());
        for log in self.controller.image().topics().flat_map(|topic| logs_of(topic)) {
            self.logs.entry(log).or_default().was_overtaken |=
                self.controller.image().links().partition(log).missed_offsets > 0;
        }
    }

    /// Gives a node the image with this index, and the roles in it.
    pub(super) fn apply(&mut self, node: usize, index: usize) {
        if index <= self.applied[node] {
            return;
        }
        self.applied[node] = index;
        let image = &self.images[index];
        for (log, partition) in &mut self.logs {
            let (replica, role) = (&mut partition.replicas[node], leadership(image, *log));
            if replica.epoch == role.map(|(_, epoch)| epoch) {
                continue;
            }
            let own = &mut replica.log;
            let cut = image.links().partition(*log).cut;
            if let Some(end) = cut.and_then(|cut| cut.truncation(own.start..own.end(), |offset| own.epoch_at(offset))) {
                own.truncate(end);
            }
            replica.copier = role.filter(|(leader, _)| *leader == node).map(|(_, epoch)| Copier::new(epoch));
            replica.copier.iter_mut().for_each(|copier| copier.on_level(LevelRange::OURS.max));
            (replica.epoch, replica.response) = (role.map(|(_, epoch)| epoch), None);
            if replica.copier.is_some() && !self.is_kafka && !partition.was_unclean {
                own.start = own.start.max(partition.deleted_until.min(own.shared_end(&partition.committed)));
                own.high_watermark = own.high_watermark.max(own.start);
            }
        }
    }

    /// Elects a node. Returns the record, and whether the node lacks committed records.
    pub(super) fn election(&mut self, log: LogId, node: usize, may_lose: bool) -> Option<(Record, bool)> {
        let leader_epoch = leadership(self.image(), log)?.1 + 1;
        let partition = self.partition(log);
        let shared_end = partition.committed.shared_end(&partition.replicas[node].log);
        let is_unclean = shared_end < partition.committed.end();
        if is_unclean && !may_lose {
            return None;
        }
        partition.was_unclean |= is_unclean;
        partition.forget_from(shared_end);
        let record = PartitionRecord {
            topic_id: log.topic,
            partition: log.partition,
            replicas: vec![0, 1, 2],
            in_sync: vec![node as i32],
            leader: node as i32,
            leader_epoch,
            partition_epoch: leader_epoch,
            eligible_leaders: Vec::new(),
            last_known_leader: NO_LEADER,
            recovering: false,
            crashed: Default::default(),
            offline: Default::default(),
            unclean_epoch: 0,
            quorum: Default::default(),
            min_in_sync_replicas: 1,
            adding: Vec::new(),
            removing: Vec::new(),
        };
        Some((Record::Partition(record), is_unclean))
    }

    /// Sends up to `batches` to a follower, whose confirmation commits them. Returns whether a producer gets an answer.
    pub(super) fn replicate(&mut self, log: LogId, node: usize, batches: u64) -> bool {
        let Some((leader, epoch)) = self.leader(log) else { return false };
        let is_written = self.closed_mirror(log.topic).is_none();
        let Replicated { replicas, committed, acknowledged, .. } = self.partition(log);
        let Ok([leader, follower]) = replicas.get_disjoint_mut([leader, node]) else { return false };
        if follower.epoch != Some(epoch) {
            return false;
        }
        let (from, to) = (&mut leader.log, &mut follower.log);
        let end = (0..batches).fold(from.shared_end(to), |end, _| from.batch_end(end));
        to.entries.clear();
        to.entries.extend_from_slice(&from.entries[..end as usize]);
        (to.start, to.high_watermark) = (from.start.min(end), from.high_watermark.min(end));
        from.high_watermark = from.high_watermark.max(end);
        let count = acknowledged.len();
        for offset in committed.end()..from.high_watermark {
            committed.entries.push(*from.at(offset));
            acknowledged.extend((is_written && from.at(offset).epoch == epoch).then_some(offset));
        }
        acknowledged.len() > count
    }

    /// Returns the records that set one config of a topic.
    pub(super) fn config_change(&self, topic: &str, name: &str, value: &str) -> Vec<Record> {
        let resource = ConfigResource { kind: ConfigResourceKind::Topic, name: topic.into() };
        let changes =
            vec![ConfigChange { name: name.into(), operation: ConfigOperation::Set, value: Some(value.into()) }];
        let command =
            IncrementalAlterConfigs { resources: vec![ResourceChanges { resource, changes }], validate_only: false };
        self.controller.incremental_alter_configs(&command, 0).records
    }
}

impl Replicated {
    /// An unclean election or a reversal has given up the committed records from `offset` on.
    pub(super) fn forget_from(&mut self, offset: Offset) {
        self.committed.truncate(offset);
        self.acknowledged.split_off(&offset);
    }

    pub(super) fn delete_before(&mut self, node: usize, offset: Offset) {
        self.replicas[node].log.start = self.replicas[node].log.start.max(offset);
        self.deleted_until = self.deleted_until.max(offset);
    }
}
