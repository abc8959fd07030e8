//! Drives the group coordinator on the leader of its partition, as `coordinator/src/runtime` does.

use std::collections::BTreeMap;
use std::sync::Arc;

use chronik_log::records::{BatchBuilder, marker_of};
use chronik_log::{Admission, PartitionLog};
use chronik_state::group::consumer::{ConsumerRecord, Context};
use chronik_state::group::{
    CommitPartition, CommitRequest, Effects, GroupConfig, GroupError, GroupRecord, GroupState, Groups, NO_GENERATION,
    Reply, Ticket,
};
use chronik_state::ids::{Offset, PartitionIndex, TopicId};
use chronik_state::metadata::Image;
use chronik_state::metadata::configs::ConsumerGroupSettings;
use chronik_state::metadata::record::{NO_LEADER, PartitionRecord, Record, TopicRecord};
use chronik_state::partition::producers::Marker;

use super::broker::Leader;
use super::cluster::{Topic, scan};
use super::history::{decode, encode};
use super::network::{Error, Request};
use super::transaction_coordinator::Transactional;
use super::world::{Sim, World, check};

pub(super) const TELLERS: &str = "tellers";
/// A group without members, with commits inside and outside transactions.
pub(super) const STANDALONE: &str = "standalone";
pub(super) const ORDERS: &str = "orders";
pub(super) const ORDERS_ID: TopicId = TopicId([99; 16]);
pub(super) const ORDER_PARTITIONS: [PartitionIndex; 4] = [0, 1, 2, 3];
pub(super) const SESSION_MS: i32 = 400;
const NO_SEQUENCE: i32 = -1;

pub(super) struct GroupCoordinator {
    leader: Option<Leader>,
    machine: Groups,
    context: Context,
    replies: BTreeMap<Ticket, Reply>,
    /// A record in the log holds an index into this list: the real encoding belongs to the broker.
    values: Vec<GroupRecord>,
    tombstones: BTreeMap<String, GroupRecord>,
}

impl Default for GroupCoordinator {
    fn default() -> Self {
        let settings =
            ConsumerGroupSettings { session_timeout_ms: SESSION_MS, assignment_interval_ms: 30, ..Default::default() };
        let context = Context { image: Arc::new(image()), settings, acl_fingerprint: 0 };
        GroupCoordinator {
            leader: None,
            machine: empty_machine(),
            context,
            replies: BTreeMap::new(),
            values: Vec::new(),
            tombstones: BTreeMap::new(),
        }
    }
}

impl GroupCoordinator {
    /// Returns the next order of a partition, and whether an open transaction may change it.
    pub(super) fn position(&self, partition: PartitionIndex) -> (Offset, bool) {
        let fetched = &self.machine.fetch_offsets(TELLERS, &[(ORDERS.into(), vec![partition])])[0].1[0];
        (fetched.offset.max(0), fetched.is_unstable)
    }

    pub(super) fn keep_time(&mut self, world: &World) {
        let Ok(leader) = self.load(world) else { return };
        while self.machine.next_deadline().is_some_and(|deadline| deadline <= world.now_ms()) {
            let effects = self.machine.on_deadline(world.now_ms());
            self.carry_out(world, leader, effects);
        }
    }

    pub(super) fn write_marker(
        &mut self,
        world: &World,
        marker: &Marker,
        append: impl FnOnce() -> Result<Offset, Error>,
    ) -> Result<Offset, Error> {
        self.load(world)?;
        append().inspect(|_| self.machine.on_marker(marker.producer_id, marker.commit, world.now_ms()))
    }

    /// Checks that a replica with the leader's whole log gives the state of the running coordinator.
    pub(super) fn check_replay(&mut self, world: &World, log: &PartitionLog) {
        if self.load(world).is_err() {
            return;
        }
        // A classic group is stored only when it is stable.
        let is_stable = self.machine.describe(TELLERS).is_some_and(|group| group.state == GroupState::Stable);
        let [replayed, live] = [&self.replay(log), &self.machine].map(|groups| {
            let offsets = [TELLERS, STANDALONE]
                .map(|group| groups.fetch_offsets(group, &[(ORDERS.into(), ORDER_PARTITIONS.into())]));
            let consumer = groups.describe_consumer_group(TELLERS, &self.context.settings).ok();
            (offsets, consumer, groups.describe(TELLERS).filter(|_| is_stable))
        });
        check!(replayed == live, "a replay gives the coordinator's state: {replayed:?}, not {live:?}");
    }

    fn load(&mut self, world: &World) -> Result<Leader, Error> {
        let leader = Leader::of(world, Topic::Offsets)?;
        if self.leader.replace(leader) != Some(leader) {
            self.machine = self.replay(&*leader.log(world)?);
            let effects = self.machine.on_loaded(world.now_ms());
            self.machine.resume_consumer_groups(&|_| SESSION_MS, world.now_ms());
            self.carry_out(world, leader, effects);
        }
        Ok(leader)
    }

    fn replay(&self, log: &PartitionLog) -> Groups {
        let mut machine = empty_machine();
        scan(log, 0..log.log_end_offset(), |batch| {
            if let Some(marker) = marker_of(batch) {
                machine.replay_marker(marker.producer_id, marker.commit);
            }
            for (offset, (key, index)) in decode(batch) {
                let record = index.map_or_else(|| &self.tombstones[&key], |index| &self.values[index as usize]);
                match batch.is_transactional() {
                    true => machine.stage(batch.producer_id(), record, offset),
                    false => machine.replay(record, offset),
                }
            }
        });
        machine
    }

    fn carry_out(&mut self, world: &World, leader: Leader, effects: Effects) {
        self.replies.extend(effects.replies);
        let Some(append) = effects.append else { return };
        let appended = leader.append(world, &self.encode(world, &append.records).build(), Admission::Trusted);
        world.note(format_args!("Offsets {appended:?}: {:?}", append.records));
        let effects =
            self.machine.on_appended(append, appended.map_err(|_| GroupError::CoordinatorNotAvailable), world.now_ms());
        self.carry_out(world, leader, effects);
    }

    fn encode(&mut self, world: &World, records: &[GroupRecord]) -> BatchBuilder {
        let records = records.iter().map(|record| {
            if record.is_tombstone() {
                self.tombstones.insert(key_of(record), record.clone());
                return (key_of(record), None);
            }
            self.values.push(record.clone());
            (key_of(record), Some(self.values.len() as i64 - 1))
        });
        encode(&records.collect::<Vec<_>>(), world.now_ms())
    }
}

/// Feeds a request to the machine, and returns its reply when the log is committed.
pub(super) async fn ask(
    world: &World,
    event: impl FnOnce(&mut Groups, Ticket, &Context) -> Effects,
) -> Result<Reply, Error> {
    let (leader, ticket) = (world.groups.borrow_mut().load(world)?, Ticket(world.unique_id() as u64));
    {
        let coordinator = &mut *world.groups.borrow_mut();
        let effects = event(&mut coordinator.machine, ticket, &coordinator.context);
        coordinator.carry_out(world, leader, effects);
    }
    while !world.groups.borrow().replies.contains_key(&ticket) {
        leader.log(world)?;
        world.sleep(5).await;
    }
    leader.committed(world).await?;
    world.groups.borrow_mut().replies.remove(&ticket).ok_or(Error::Retriable)
}

/// OffsetCommit, or TxnOffsetCommit if it has a transaction.
#[derive(Clone, Debug)]
pub(super) struct CommitOffset {
    pub(super) group: &'static str,
    /// The member's id, and its epoch or generation.
    pub(super) member: Option<(String, i32)>,
    pub(super) partition: PartitionIndex,
    pub(super) offset: Offset,
    pub(super) transaction: Option<Transactional>,
}

impl Request for CommitOffset {
    type Response = ();

    async fn serve(&self, world: &Sim) -> Result<(), Error> {
        let (member_id, generation_id) = self.member.clone().unwrap_or((String::new(), NO_GENERATION));
        let partition =
            CommitPartition { partition: self.partition, offset: self.offset, leader_epoch: -1, metadata: None };
        let request = CommitRequest {
            group_id: self.group.into(),
            generation_id,
            member_id,
            group_instance_id: None,
            retention_time_ms: None,
            knows_group_id_not_found: false,
            topics: vec![(ORDERS.into(), vec![partition])],
            topic_ids: vec![ORDERS_ID],
            is_transactional: self.transaction.is_some(),
        };
        let Some(transaction) = &self.transaction else {
            return ask(world, |groups, ticket, _| groups.on_commit(ticket, &request, world.now_ms())).await.map(drop);
        };
        let leader = world.groups.borrow_mut().load(world)?;
        let guard = leader.verify(world, transaction, NO_SEQUENCE).await?;
        {
            let (mut coordinator, producer) = (world.groups.borrow_mut(), transaction.producer);
            let (records, _) = coordinator.machine.decide_commit(&request, world.now_ms()).map_err(Error::Group)?;
            let batch = coordinator.encode(world, &records).producer(producer.id, producer.epoch, NO_SEQUENCE);
            let offset = leader.append(world, &batch.transactional().build(), Admission::Guarded(guard))?;
            coordinator.machine.stage(producer.id, &records[0], offset);
        }
        world.transactions.borrow_mut().check_knows(world, transaction, Topic::Offsets);
        leader.committed(world).await
    }
}

/// OffsetFetch with `require_stable`.
#[derive(Clone, Debug)]
pub(super) struct FetchOffset {
    pub(super) partition: PartitionIndex,
}

impl Request for FetchOffset {
    type Response = Offset;

    async fn serve(&self, world: &Sim) -> Result<Offset, Error> {
        let leader = world.groups.borrow_mut().load(world)?;
        let (offset, is_unstable) = world.groups.borrow().position(self.partition);
        leader.committed(world).await?;
        if is_unstable { Err(Error::Retriable) } else { Ok(offset) }
    }
}

/// Has the same parts as the record's key in Kafka's format.
fn key_of(record: &GroupRecord) -> String {
    match record {
        GroupRecord::Group { group_id, .. } => group_id.clone(),
        GroupRecord::Offset { group_id, partition, .. } => format!("{group_id} {partition}"),
        GroupRecord::Consumer { record: ConsumerRecord::Epoch(_), .. } => "epoch".into(),
        GroupRecord::Consumer { record: ConsumerRecord::TargetEpoch(_), .. } => "target epoch".into(),
        GroupRecord::Consumer { record: ConsumerRecord::Member(id, _), .. } => format!("member {id}"),
        GroupRecord::Consumer { record: ConsumerRecord::Target(id, _), .. } => format!("target {id}"),
        GroupRecord::Consumer { record: ConsumerRecord::Current(id, _), .. } => format!("current {id}"),
        other => unreachable!("no client causes {other:?}"),
    }
}

fn empty_machine() -> Groups {
    Groups::new(GroupConfig {
        session_timeout_ms_min: SESSION_MS,
        initial_rebalance_delay_ms: 0,
        ..GroupConfig::default()
    })
}

fn image() -> Image {
    let mut image = Image::default();
    image.apply(&Record::Topic(TopicRecord { topic_id: ORDERS_ID, name: ORDERS.into() }));
    for partition in ORDER_PARTITIONS {
        image.apply(&Record::Partition(PartitionRecord {
            topic_id: ORDERS_ID,
            partition,
            replicas: vec![1],
            in_sync: vec![1],
            leader: 1,
            leader_epoch: 0,
            partition_epoch: 0,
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
        }));
    }
    image
}
