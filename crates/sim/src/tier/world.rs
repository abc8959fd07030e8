//! The metadata leader, the faults, and the phases of a run.

use std::collections::BTreeMap;
use std::fmt::Debug;

use chronik_metadata_raft::codec::TierChange;
use chronik_metadata_raft::decision;
use chronik_state::ids::{LeaderEpoch, LogId, Offset, TopicId};
use chronik_state::metadata::record::*;
use chronik_state::metadata::{AlterConfigs, Controller, ControllerSettings, Image, ResourceConfigs};
use chronik_state::tier::{Change, Outcome, STORE_CONFIG, is_enabled};

use super::node::{Node, leadership, tiered};
use super::store::{PARTS, Store};
use crate::bank::Statistics;
use crate::random::Random;

pub(super) const LOG: LogId = LogId { topic: TopicId([7; 16]), partition: 0 };
const TOPIC: &str = "tiered";
const FAULTY_STEPS: usize = 4_000;
const STEPS_PER_CHECK: usize = 20;
const HEALING_STEPS: usize = 2_000;

pub(super) struct World {
    pub(super) random: Random,
    pub(super) controller: Controller,
    /// One for each committed decision.
    pub(super) images: Vec<Image>,
    pub(super) nodes: [Node; 3],
    /// A node may be configured with the wrong one.
    pub(super) stores: [Store; 2],
    /// Changes on their way to the metadata leader, whose senders have given up.
    delayed: Vec<Change>,
    pub(super) acknowledged: BTreeMap<Offset, LeaderEpoch>,
    /// Retention or an operator has deleted the records before this offset.
    pub(super) deleted_until: Offset,
    /// The leader epoch of the last unclean election. A node that does not know it is not in sync, whatever records it has: it may
    /// still truncate them for an earlier leader.
    unclean_epoch: LeaderEpoch,
    /// An offset that a replica has deleted from its disk while the store lacked it.
    pub(super) unchecked_deletion: Option<Offset>,
    pub(super) is_healed: bool,
    pub(super) statistics: Statistics,
    pub(super) trace: Option<Vec<String>>,
}

impl World {
    pub(super) fn new(seed: u64, is_traced: bool) -> Self {
        let settings =
            ControllerSettings { configs: [(STORE_CONFIG.into(), "true".into())].into(), ..Default::default() };
        let mut world = World {
            random: Random::new(seed),
            controller: Controller::new(settings, Image::default()),
            images: Vec::new(),
            nodes: Default::default(),
            stores: Default::default(),
            delayed: Vec::new(),
            acknowledged: BTreeMap::new(),
            deleted_until: 0,
            unclean_epoch: 0,
            unchecked_deletion: None,
            is_healed: false,
            statistics: Statistics::default(),
            trace: is_traced.then(Vec::new),
        };
        world.nodes[2].store = world.random.chance(25).into();
        world.commit(&[Record::of_version(5), Record::Topic(TopicRecord { topic_id: LOG.topic, name: TOPIC.into() })]);
        world.switch_tiering(true);
        world.elect(0);
        world
    }

    pub(super) fn live(&mut self) -> Result<(), String> {
        self.steps(FAULTY_STEPS)?;
        if self.random.chance(20) {
            return self.outlive_recovery();
        }
        self.is_healed = true;
        self.delayed.clear();
        self.nodes.iter_mut().for_each(|node| node.is_cut_off = false);
        let store = self.store_of(self.controller.image());
        self.nodes.iter_mut().for_each(|node| (node.store, node.is_paused, node.upload) = (store, false, None));
        (self.stores[store].is_down, self.stores[store].is_reliable) = (false, true);
        self.switch_tiering(true);
        self.elect(leadership(self.controller.image()).map_or(0, |(leader, _)| leader));
        self.steps(HEALING_STEPS)?;
        self.check_at_rest(store)?;
        self.commit(&[Record::RemoveTopic(RemoveTopicRecord { topic_id: LOG.topic })]);
        self.steps(HEALING_STEPS / 4)?;
        self.check_at_rest(store)
    }

    pub(super) fn note(&mut self, event: &'static str, details: &dyn Debug) {
        *self.statistics.0.entry(event).or_default() += 1;
        self.trace.iter_mut().for_each(|trace| trace.push(format!("{event}: {details:?}")));
    }

    /// Returns the leader, if it knows that it is one.
    pub(super) fn leader(&self) -> Option<usize> {
        leadership(self.controller.image())
            .filter(|(id, epoch)| self.nodes[*id].leads_in == Some(*epoch))
            .map(|(id, _)| id)
    }

    pub(super) fn send(&mut self, change: Change) -> Outcome {
        if !self.is_healed && self.random.chance(20) {
            self.delayed.push(change);
            return Outcome::Unanswered;
        }
        self.decide(&change)
    }

    /// A recovered cluster marks the store, and this one goes on running.
    fn outlive_recovery(&mut self) -> Result<(), String> {
        let successor = self.controller.image().clone();
        self.stores[self.store_of(&successor)].owner.iter_mut().for_each(|owner| owner.epoch += 1);
        self.note("recoveries", &());
        self.steps(HEALING_STEPS)?;
        self.read_tier(&successor).map(drop)
    }

    fn steps(&mut self, count: usize) -> Result<(), String> {
        for step in 1..=count {
            let id = self.random.below(3) as usize;
            match self.random.below(100) {
                0..=2 if !self.is_healed => self.fault(id),
                0..=6 => self.stores[id % 2].catch_up(&mut self.random),
                _ => self.step_node(id),
            }
            self.acknowledge();
            if step.is_multiple_of(STEPS_PER_CHECK) {
                self.check()?;
            }
        }
        Ok(())
    }

    fn fault(&mut self, id: usize) {
        match self.random.below(14) {
            0 => self.elect(id),
            12 | 13 => _ = self.lose_object(),
            10 | 11 => self.nodes[id].is_cut_off = self.random.chance(40),
            1 => self.nodes[id].upload = None,
            2 => self.stores[id % 2].is_down = self.random.chance(25),
            3 | 4 => self.nodes[id].is_paused = self.random.chance(25),
            5 | 6 if self.random.chance(8) => self.switch_tiering(false),
            5 | 6 => self.switch_tiering(true),
            _ if self.delayed.is_empty() || self.random.chance(50) => {}
            _ => {
                let change = self.delayed.swap_remove(self.random.below(self.delayed.len() as u64) as usize);
                self.decide(&change);
            }
        }
    }

    fn lose_object(&mut self) -> Option<()> {
        let image = self.controller.image();
        let (log, store) = (tiered(image), self.store_of(image));
        let segment = log.segments_from(log.end_offset() - 1 - self.random.below(16) as Offset).next()?;
        let directory = (image.tier().generation(LOG.topic)?, segment.id);
        self.stores[store].lose(directory, self.random.below(PARTS as u64) as usize);
        self.note("lost objects", &directory);
        Some(())
    }

    fn elect(&mut self, id: usize) {
        let tiered_end = tiered(self.controller.image()).end_offset();
        let leader_epoch = leadership(self.controller.image()).map_or(0, |(_, epoch)| epoch + 1);
        let Node { image, replica, .. } = &self.nodes[id];
        let known_epoch = leadership(image).map_or(0, |(_, epoch)| epoch);
        let lacks_records =
            self.acknowledged.last_key_value().is_some_and(|(at, epoch)| replica.records.get(at) != Some(epoch));
        if lacks_records || known_epoch < self.unclean_epoch {
            // An unclean election may lose the records that are not tiered.
            self.acknowledged.retain(|offset, _| *offset < tiered_end);
            self.unclean_epoch = leader_epoch;
            self.note(
                "unclean elections",
                &format_args!("node {id}, which knows epoch {known_epoch}, lacks records: {lacks_records}"),
            );
        }
        self.note("elections", &(id, leader_epoch));
        self.commit(&[Record::Partition(PartitionRecord {
            topic_id: LOG.topic,
            partition: LOG.partition,
            replicas: vec![0, 1, 2],
            in_sync: vec![id as i32],
            leader: id as i32,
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
        })]);
    }

    fn switch_tiering(&mut self, is_on: bool) {
        if !is_on && self.controller.image().topics().any(|topic| is_enabled(&topic.configs)) {
            self.deleted_until = self.deleted_until.max(tiered(self.controller.image()).end_offset());
            self.note("switches", &());
        }
        let configs = [("remote.storage.enable", is_on), ("remote.log.delete.on.disable", true)];
        let configs = configs.map(|(name, value)| (name.into(), Some(value.to_string()))).into();
        let resource = ConfigResource { kind: ConfigResourceKind::Topic, name: TOPIC.into() };
        let command = AlterConfigs { resources: vec![ResourceConfigs { resource, configs }], validate_only: false };
        self.commit(&self.controller.alter_configs(&command, 0).records);
    }

    fn decide(&mut self, change: &Change) -> Outcome {
        let received = TierChange::from(change).try_into().expect("an encoded change can be decoded");
        let decision = self.controller.alter_tier(&received, self.images.len() as Offset);
        self.note(if decision.reply == Outcome::Committed { "commits" } else { "refusals" }, change);
        if let (Outcome::Committed, chronik_state::tier::Action::DeleteBefore(offset)) =
            (decision.reply, &change.action)
        {
            self.deleted_until = self.deleted_until.max(*offset);
        }
        self.commit(&decision.records);
        decision.reply
    }

    /// The nodes get each image through a snapshot.
    fn commit(&mut self, records: &[Record]) {
        if !records.is_empty() {
            records.iter().for_each(|record| self.controller.apply(record));
            let snapshot = decision::encode(&self.controller.image().to_records());
            self.images.push(decision::image(&snapshot).expect("an encoded image can be decoded"));
        }
    }
}
