//! Who lives in these days: three nodes, a partition, a controller, a leader.

use chronik_state::ids::{BrokerId, Offset, TopicId};
use chronik_state::metadata::alter_partition::AlterPartitions;
use chronik_state::metadata::record::Record;
use chronik_state::metadata::{BrokerRegistration, Controller, CreatableTopic, CreateTopics, Partition, PartitionAssignment, Reassignment, Restart};
use chronik_state::partition::epochs::LeaderEpochs;
use chronik_state::partition::leader::{AgreedPartition, Confirmation, Effects, Election, Leader, Proposal, Rules};
use chronik_state::partition::stream::{Replicate, SessionId};

pub(crate) const TOPIC: TopicId = TopicId([1; 16]);

pub(crate) fn registration(id: BrokerId) -> BrokerRegistration {
    BrokerRegistration {
        id,
        incarnation_id: [id as u8; 16],
        directory_id: [id as u8; 16],
        endpoints: Vec::new(),
        rack: None,
        restart: Restart::Crash,
        confirms_unsynced: false,
        min_in_sync_replicas: 0,
        fenced: false,
    }
}

/// A partition on nodes 1 and 2, of three, and who decides upon it.
pub(crate) fn two_of_three() -> Controller {
    on(&[1, 2])
}

/// A partition on these nodes, of three.
pub(crate) fn on(replicas: &[BrokerId]) -> Controller {
    let mut controller = Controller::default();
    for id in 1..=3 {
        let records = controller.register_broker(&registration(id), Offset::from(id)).records;
        carry_out(&mut controller, records);
    }
    let topic = CreatableTopic {
        name: "t".into(),
        topic_id: TOPIC,
        partitions: -1,
        replication_factor: -1,
        assignments: vec![PartitionAssignment { partition: 0, replicas: replicas.to_vec() }],
        configs: Vec::new(),
    };
    let records = controller.create_topics(&CreateTopics { topics: vec![topic], validate_only: false }).records;
    carry_out(&mut controller, records);
    controller
}

pub(crate) fn carry_out(controller: &mut Controller, records: Vec<Record>) {
    assert!(!records.is_empty(), "something is decided");
    records.iter().for_each(|record| controller.apply(record));
}

pub(crate) fn partition(controller: &Controller) -> Partition {
    controller.image().partition(TOPIC, 0).expect("it was created").clone()
}

pub(crate) fn send(controller: &mut Controller, replicas: &[BrokerId]) {
    let wanted = Reassignment { topic: "t".into(), partition: 0, replicas: Some(replicas.to_vec()), may_change_count: true };
    let records = controller.reassign_partitions(&[wanted]).records;
    carry_out(controller, records);
}

/// Node `by` asks for this in-sync set. Nothing changes where it is refused.
pub(crate) fn ask_for_in_sync(controller: &mut Controller, by: BrokerId, members: &[BrokerId]) {
    let partition = partition(controller);
    let in_sync = members.iter().map(|id| (*id, i64::from(*id))).collect();
    let proposal = Proposal { leader_epoch: partition.leader_epoch, partition_epoch: partition.partition_epoch, in_sync, voters: Default::default() };
    let command = AlterPartitions { broker_id: by, broker_epoch: by.into(), proposals: vec![(TOPIC, 0, proposal)] };
    let records = controller.alter_partitions(&command).records;
    records.iter().for_each(|record| controller.apply(record));
}

/// Node `id` is not heard of any more.
pub(crate) fn fence(controller: &mut Controller, id: BrokerId) {
    let records = controller.fence_broker(id, id.into()).records;
    carry_out(controller, records);
}

/// Node 1 is elected, with ten records.
pub(crate) fn leader_of(agreed: AgreedPartition, min_in_sync_replicas: usize, high_watermark: Offset) -> (Leader, Effects) {
    Leader::elect(election_of(agreed, min_in_sync_replicas, high_watermark))
}

/// Returns the election of [`leader_of`].
pub(crate) fn election_of(agreed: AgreedPartition, min_in_sync_replicas: usize, high_watermark: Offset) -> Election {
    Election {
        broker_id: 1,
        broker_epoch: 1,
        leader_epoch: agreed.leader_epoch,
        partition_epoch: agreed.partition_epoch,
        replicas: agreed.replicas,
        in_sync: agreed.in_sync,
        copies: agreed.copies,
        min_in_sync_replicas,
        quorum: agreed.quorum,
        log_start_offset: 0,
        log_end_offset: 10,
        durable_end_offset: 10,
        high_watermark,
        rules: Rules { confirmation: Confirmation::Durable, lag_max_ms: 1000, lag_max_records: None },
        now_ms: 0,
    }
}

/// Node 2 has so many records, and asks for more: its session.
pub(crate) fn asks(leader: &mut Leader, log_end_offset: Offset) -> SessionId {
    let _ = effects_of_asking(leader, log_end_offset);
    leader.session_of(2).expect("it is fed")
}

/// The same; what its leader does then.
pub(crate) fn effects_of_asking(leader: &mut Leader, log_end_offset: Offset) -> Effects {
    let asks = Replicate {
        ask: 1,
        broker_id: 2,
        broker_epoch: 2,
        leader_epoch: 0,
        log_end_offset,
        durable_end_offset: log_end_offset,
        last_epoch: Some(0),
    };
    let mut epochs = LeaderEpochs::default();
    epochs.assign(0, 0);
    leader.on_replicate(&asks, &epochs, 0).1
}
