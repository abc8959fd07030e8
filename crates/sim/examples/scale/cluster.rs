//! Builds the metadata of a large cluster.

use chronik_sim::random::Random;
use chronik_state::ids::{BrokerId, TopicId};
use chronik_state::metadata::members::{LEVEL, Sizes};
use chronik_state::metadata::record::{BrokerRecord, NO_LEADER, PartitionRecord, Record, TopicRecord};
use chronik_state::metadata::{Controller, Image};

const RACKS: BrokerId = 10;
const COPIES: i32 = 3;

/// Returns the record of a running node.
pub(crate) fn node(id: BrokerId) -> Record {
    let (directory_id, rack) = ((id as u128 + 1).to_le_bytes(), format!("rack-{}", id % RACKS));
    let unregistered = BrokerRecord::unregistered(id, directory_id, Vec::new(), Some(rack));
    Record::Broker(BrokerRecord { epoch: 1, fenced: false, ..unregistered })
}

/// Returns a cluster with equal numbers of replicas on all nodes, those of each partition in different racks.
pub(crate) fn even(nodes: i32, partitions: i32, per_topic: i32) -> Controller {
    let mut controller = Controller::default();
    controller.apply(&Record::of_version(LEVEL));
    (0..nodes).for_each(|id| controller.apply(&node(id)));
    for at in 0..partitions {
        let (topic, partition) = (at / per_topic, at % per_topic);
        let topic_id = TopicId((topic as u128 + 2).to_le_bytes());
        if partition == 0 {
            controller.apply(&Record::Topic(TopicRecord { topic_id, name: format!("topic-{topic}") }));
        }
        let replicas: Vec<BrokerId> = (0..COPIES).map(|copy| (at * COPIES + copy) % nodes).collect();
        controller.apply(&Record::Partition(PartitionRecord {
            topic_id,
            partition,
            leader: replicas[0],
            in_sync: replicas.clone(),
            replicas,
            leader_epoch: 0,
            partition_epoch: 0,
            eligible_leaders: Vec::new(),
            last_known_leader: NO_LEADER,
            recovering: false,
            crashed: Default::default(),
            offline: Default::default(),
            unclean_epoch: 0,
            quorum: Default::default(),
            min_in_sync_replicas: 2,
            adding: Vec::new(),
            removing: Vec::new(),
        }));
    }
    controller
}

/// Draws sizes between 1 MiB and 8 GiB, each power of two as likely as another. Partitions that the first `hot_nodes`
/// lead are four times as large.
pub(crate) fn sizes(image: &Image, hot_nodes: BrokerId) -> Sizes {
    let mut random = Random::new(1);
    let bytes = image.partitions().map(|(log, partition)| {
        let bytes = ((1 << 20) + random.below(1 << 20)) << random.below(13);
        (log, if partition.leader < hot_nodes { 4 * bytes } else { bytes })
    });
    Sizes { partition_bytes: bytes.collect(), ..Sizes::default() }
}
