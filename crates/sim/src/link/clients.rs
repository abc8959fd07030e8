//! The users of a cluster, and its own retention and compaction.

use chronik_state::access::acl::{Acl, Operation, PatternType, Permission, ResourceType};
use chronik_state::ids::{LogId, ProducerId, TopicId};
use chronik_state::link::{BatchKind, Phase, QUIET_MS, READ_ONLY_CONFIG};
use chronik_state::metadata::record::{Record, RemoveTopicRecord};
use chronik_state::metadata::{CreatableTopic, CreatePartitions, CreateTopics, TopicPartitions};

use super::log::{Cleaning, Entry, Message};
use super::world::{TOMBSTONES_MS, World};

const PRODUCERS: u64 = 2;
const KEYS: u64 = 4;
/// Producers that nothing refuses stop for good after a pause of this length in a promotion.
const PAUSE_MS: i64 = QUIET_MS - 1_000;

pub(super) fn acl(site: &str, topic: &str) -> Acl {
    Acl {
        principal: format!("User:{site}"),
        resource_type: ResourceType::Topic,
        pattern_type: PatternType::Literal,
        name: topic.into(),
        host: "*".into(),
        operation: Operation::Read,
        permission: Permission::Allow,
    }
}

impl World {
    /// Returns whether the other site is promoting a mirror of this topic, or has done so since the topic last opened.
    pub(super) fn is_retiring(&self, at: usize, topic: TopicId, phases: &[Phase]) -> bool {
        let opened_ms = self.sites[at].image().links().mirror(topic).map_or(0, |own| own.since_ms);
        let mut mirrors = self.sites[1 - at].image().links().mirrors().map(|(_, mirror)| mirror);
        mirrors.any(|mirror| {
            mirror.source.topic_id == topic && phases.contains(&mirror.phase) && mirror.since_ms >= opened_ms
        })
    }

    pub(super) fn produce(&mut self, at: usize, log: LogId, is_transactional: bool) {
        let node = self.some_leader(at, log);
        let site = &self.sites[at];
        let Some(topic) = site.image_of(node).topic_by_id(log.topic) else { return };
        let has_stopped = site.is_kafka
            && self.is_retiring(at, log.topic, &[Phase::Promoting, Phase::Promoted])
            && site.acknowledged_ms.get(&log.topic).is_none_or(|time_ms| self.now_ms - time_ms > PAUSE_MS);
        let is_closed = topic.mirror_link().is_some() || topic.configs.contains_key(READ_ONLY_CONFIG);
        let producer = is_transactional.then(|| self.random.below(PRODUCERS) as ProducerId);
        if let Some(producer) = producer.filter(|_| self.random.chance(55)) {
            return self.end_transaction(at, log, node, producer);
        }
        if !is_closed && !has_stopped {
            for index in 0..*self.random.pick(&[1, 1, 1, 3]) {
                let message = Message { key: self.random.below(KEYS) as u8, is_tombstone: self.random.chance(35) };
                let kind = producer.map_or(BatchKind::Plain, BatchKind::Transactional);
                self.append((at, log, node), index == 0, kind, Some(message), producer);
            }
        }
    }

    pub(super) fn end_transactions(&mut self, at: usize, log: LogId) {
        let node = self.some_leader(at, log);
        (0..PRODUCERS).for_each(|producer| self.end_transaction(at, log, node, producer as ProducerId));
    }

    fn end_transaction(&mut self, at: usize, log: LogId, node: usize, producer: ProducerId) {
        let entries = &self.sites[at].logs[&log].replicas[node].log.entries;
        let is_open =
            entries.iter().rfind(|entry| entry.producer == Some(producer)).is_some_and(|last| !last.is_marker());
        if is_open
            && self.sites[at].image_of(node).topic_by_id(log.topic).is_some_and(|topic| topic.mirror_link().is_none())
        {
            let kind = if self.random.chance(40) { BatchKind::Abort(producer) } else { BatchKind::Control };
            self.append((at, log, node), true, kind, None, Some(producer));
        }
    }

    fn append(
        &mut self,
        (at, log, node): (usize, LogId, usize),
        begins_batch: bool,
        kind: BatchKind,
        message: Option<Message>,
        producer: Option<ProducerId>,
    ) {
        let stamp = self.new_number();
        let replica = &mut self.sites[at].partition(log).replicas[node];
        let Some(epoch) = replica.copier.as_ref().and(replica.epoch) else { return };
        let (cleaning, offset) = (Cleaning::Dirty, replica.log.end());
        replica.log.entries.push(Entry {
            epoch,
            begins_batch,
            kind,
            message,
            cleaning,
            stamp,
            producer,
            source_epoch: None,
        });
        self.note("produced offsets", &(at, log, node, epoch, offset, kind, message));
    }

    /// Consumers stop when a promotion begins.
    pub(super) fn consume(&mut self, at: usize, log: LogId) {
        let has_stopped = self.is_retiring(at, log.topic, &[Phase::Promoting, Phase::Promoted]);
        if !has_stopped && self.sites[at].closed_mirror(log.topic).is_none() {
            let partition = self.sites[at].partition(log);
            partition.group_offset = Some(partition.committed.end());
        }
    }

    pub(super) fn delete_records(&mut self, at: usize, log: LogId) {
        let site = &mut self.sites[at];
        let Some((node, _)) = site.leader(log).filter(|_| site.closed_mirror(log.topic).is_none()) else { return };
        let own = &site.logs[&log].replicas[node].log;
        let offset = own.stable_end(own.high_watermark) - self.random.pick(&[0, 1, 3, 10, 30]);
        site.partition(log).delete_before(node, offset);
        self.note("deletions of records", &(at, log, offset));
    }

    /// Compacts the records that all replicas know as committed.
    pub(super) fn compact(&mut self, at: usize, log: LogId) {
        let partition = self.sites[at].partition(log);
        let logs = partition.replicas.iter().map(|replica| &replica.log);
        let end = logs.map(|own| own.high_watermark.min(own.shared_end(&partition.committed))).min().unwrap_or(0);
        let end = partition.committed.stable_end(end);
        for own in partition.replicas.iter_mut().map(|replica| &mut replica.log).chain([&mut partition.committed]) {
            own.compact(end, self.now_ms - TOMBSTONES_MS, self.now_ms);
        }
        self.note("compactions", &(at, log, end));
    }

    pub(super) fn create_topic(&mut self, at: usize, name: &str) {
        let compacted =
            [("cleanup.policy", "compact,delete".into()), ("delete.retention.ms", TOMBSTONES_MS.to_string())];
        let configs = compacted
            .into_iter()
            .filter(|_| self.is_compacted)
            .map(|(name, value)| (name.into(), Some(value)))
            .collect();
        let topic = CreatableTopic {
            name: name.into(),
            topic_id: self.new_id(),
            partitions: *self.random.pick(&[1, 1, 1, 2]),
            replication_factor: -1,
            assignments: Vec::new(),
            configs,
        };
        let decision =
            self.sites[at].controller.create_topics(&CreateTopics { topics: vec![topic], validate_only: false });
        self.commit(at, &decision.records);
    }

    pub(super) fn delete_topic(&mut self, at: usize, topic_id: TopicId) {
        self.note("deleted topics", &(at, topic_id));
        self.commit(at, &[Record::RemoveTopic(RemoveTopicRecord { topic_id })]);
    }

    /// The operator leaves the topics alone during `link reverse`, and their partitions during a promotion.
    pub(super) fn change_topic(&mut self, at: usize, id: TopicId) {
        let site = &self.sites[at];
        let Some(topic) = site.image().topic_by_id(id).filter(|_| self.reversal.is_none()).cloned() else { return };
        let name = topic.name.to_string();
        match self.random.below(6) {
            0 if topic.partitions.len() < 3 && !self.is_retiring(at, id, &[Phase::Promoting, Phase::Promoted]) => {
                let topics =
                    vec![TopicPartitions { name, count: topic.partitions.len() as i32 + 1, assignments: None }];
                let decision = site.controller.create_partitions(&CreatePartitions { topics, validate_only: false });
                self.commit(at, &decision.records);
            }
            1 => {
                self.create_topic(at, "b");
                if self.random.chance(50) {
                    self.create_topic(1 - at, "b");
                }
            }
            2 | 3 => {
                self.delete_topic(at, id);
                if topic.mirror_link().is_none() && self.random.chance(80) {
                    self.create_topic(at, &name);
                }
            }
            _ => {
                let records = site.config_change(&name, "retention.ms", &self.now_ms.to_string());
                self.commit(at, &records);
            }
        }
    }

    pub(super) fn change_acl(&mut self, at: usize) {
        let acl = acl(self.sites[at].name, self.random.pick::<&str>(&["a", "b"]));
        let own = &mut self.sites[at].own_acls;
        let record =
            if own.insert(acl.clone()) { Record::Acl(acl) } else { Record::RemoveAcl(own.take(&acl).unwrap_or(acl)) };
        self.note("changed ACLs", &at);
        self.commit(at, &[record]);
    }
}
