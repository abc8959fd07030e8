//! Decides the metadata of a new cluster from the data directories that outlived a majority of the voters.
//!
//! The lost nodes may have committed entries that no survivor has seen. So every counter that fences something jumps
//! far ahead, and leaders are chosen by the contents of the logs instead of the in-sync sets.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::cmp::Reverse;

use super::{LEVEL, NO_DIRECTORY, Refusal, raft_id};
use crate::ids::{BrokerId, LeaderEpoch, LogId, Offset};
use crate::metadata::quorum::Quorum;
use crate::metadata::record::{
    BrokerRecord, ClusterRecord, MoveOriginRecord, NO_LEADER, ProducerIdsRecord, RebalanceRecord, Record, Transition,
};
use crate::metadata::{Image, Partition};

/// Added to the index of the metadata log, and with it to the broker epochs.
const INDEX_JUMP: u64 = 1_000_000_000;
/// Added to the Raft term, and to the leader epoch and the partition epoch of each partition.
const EPOCH_JUMP: i32 = 1_000_000;
const PRODUCER_ID_JUMP: i64 = 1_000_000_000;

/// The contents of one surviving data directory.
#[derive(Debug, Clone)]
pub struct Survivor {
    pub id: BrokerId,
    pub directory_id: [u8; 16],
    pub cluster_id: String,
    /// With all entries of its log applied: an entry that it does not know as committed may have been acknowledged.
    pub image: Image,
    /// Term and index of its last metadata entry.
    pub last_entry: (u64, u64),
    /// The Raft ids of the voters that it knows.
    pub voters: Vec<u64>,
    pub logs: BTreeMap<LogId, LogEnd>,
    /// Its disk may have lost records that it had confirmed (ADR 0057).
    pub is_torn: bool,
    /// Term and index of a metadata entry that it has confirmed and lost. It votes for no node without that entry.
    pub lost_entry: Option<(u64, u64)>,
    /// A later metadata leader lacked one of its committed entries. Its node does not start.
    pub is_contradicted: bool,
}

/// The end of a partition's log.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct LogEnd {
    pub last_epoch: Option<LeaderEpoch>,
    pub offset: Offset,
}

/// The copy of a partition on one survivor.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SurvivingCopy {
    pub node: BrokerId,
    pub end: LogEnd,
    /// The newest metadata has it in sync, or as an eligible leader. Of voters, only the leader counts. A torn log does not.
    pub was_in_sync: bool,
}

/// The result for one partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecoveredPartition {
    pub log: LogId,
    pub topic: Arc<str>,
    /// The best one first. Without a copy the partition starts empty.
    pub copies: Vec<SurvivingCopy>,
    pub leader: BrokerId,
}

/// A log that the new metadata does not assign to its node, which deletes it at its next start.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnassignedLog {
    pub node: BrokerId,
    pub log: LogId,
    /// The name of the topic, if any survivor still knows it.
    pub topic: Option<Arc<str>>,
    pub end: LogEnd,
}

/// The first snapshot of the new cluster, and the facts that led to it.
#[derive(Debug, Clone)]
pub struct Recovery {
    pub image: Image,
    pub term: u64,
    pub index: u64,
    /// The survivor with the newest metadata.
    pub source: BrokerId,
    pub level_before: i16,
    pub partitions: Vec<RecoveredPartition>,
    pub unassigned: Vec<UnassignedLog>,
}

impl Partition {
    /// Returns whether a recovery has chosen a leader that has not led yet. Any other partition without a leader knows
    /// its last one.
    pub(crate) fn awaits_recovered_leader(&self) -> bool {
        self.leader == NO_LEADER && self.last_known_leader == NO_LEADER && !self.eligible_leaders.is_empty()
    }
}

/// Returns whether a recovery lies between two indexes of the metadata log.
pub fn is_after_recovery(index: u64, earlier_index: u64) -> bool {
    index.saturating_sub(earlier_index) > INDEX_JUMP / 2
}

/// Makes the survivors the only members of a cluster with the new id `cluster_id`.
///
/// # Errors
/// The directories are not distinct members of one cluster, or they need no recovery.
pub fn recover(survivors: &[Survivor], cluster_id: &str) -> Result<Recovery, Refusal> {
    let newest = check(survivors)?;
    let index = survivors.iter().map(|survivor| survivor.last_entry.1).max().unwrap_or(0) + INDEX_JUMP;
    let before = &newest.image;
    let mut image = before.clone();
    image.apply(&Record::Cluster(ClusterRecord { cluster_id: cluster_id.into() }));
    image.apply(&Record::of_version(before.chronik_version().max(LEVEL)));
    let next = before.next_producer_id().saturating_add(PRODUCER_ID_JUMP);
    image.apply(&Record::ProducerIds(ProducerIdsRecord { broker_id: -1, next }));
    image.apply(&Record::Rebalance(RebalanceRecord::default()));
    before.tier().next_owner().iter().for_each(|record| image.apply(record));
    for (log, _) in before.move_origins() {
        image.apply(&Record::MoveOrigin(MoveOriginRecord { log, replicas: Vec::new() }));
    }
    for broker in before.brokers() {
        // The epoch is the offset of the snapshot's last entry, as if the node had registered there.
        image.apply(&Record::Broker(recover_broker(broker, survives(survivors, broker.id), index as i64 - 2)));
    }
    let mut partitions = Vec::new();
    for topic in before.topics() {
        for (number, partition) in topic.partitions.iter() {
            let log = LogId { topic: topic.id, partition: *number };
            let copies = ranked_copies(survivors, log, partition);
            let leader = copies.first().map_or(survivors[partitions.len() % survivors.len()].id, |best| best.node);
            let mut after = recover_partition(partition, &copies, leader, survivors);
            if before.is_level_6() {
                after.unclean_epoch = after.leader_epoch;
            }
            image.apply(&Record::Partition(after.to_record(topic.id, *number)));
            partitions.push(RecoveredPartition { log, topic: Arc::clone(&topic.name), copies, leader });
        }
    }
    let unassigned = unassigned_logs(survivors, &image);
    let term = newest.last_entry.0 + EPOCH_JUMP as u64;
    Ok(Recovery {
        image,
        term,
        index,
        source: newest.id,
        level_before: before.chronik_version(),
        partitions,
        unassigned,
    })
}

fn survives(survivors: &[Survivor], id: BrokerId) -> bool {
    survivors.iter().any(|survivor| survivor.id == id)
}

/// Returns the survivor that would win a Raft election: it has every committed entry that any of them has.
fn check(survivors: &[Survivor]) -> Result<&Survivor, Refusal> {
    let refuse =
        |why: String, fix: &str| Err(Refusal::new("no cluster can be recovered from these directories", why, fix));
    let newest = survivors.iter().max_by_key(|survivor| survivor.last_entry);
    let Some(newest) = newest.filter(|newest| newest.image.cluster_id().is_some()) else {
        return refuse("none of them has received the metadata".into(), "add the directory of another node");
    };
    for (at, Survivor { id, directory_id, cluster_id, .. }) in survivors.iter().enumerate() {
        if *cluster_id != newest.cluster_id {
            let why = format!(
                "they belong to different clusters: node {id} to {cluster_id}, node {} to {}",
                newest.id, newest.cluster_id
            );
            return refuse(why, "give only directories with the same cluster.id in node.properties");
        }
        if survives(&survivors[..at], *id) {
            return refuse(
                format!("two of them belong to node {id}"),
                "give only the one with which the node last ran",
            );
        }
        if !newest.image.is_member(*id, *directory_id) {
            return refuse(
                format!("the directory of node {id} was removed or replaced, or has not joined"),
                "leave it out",
            );
        }
    }
    let is_overruled = |survivor: &&Survivor| survivor.is_contradicted && survivor.last_entry.0 < newest.last_entry.0;
    if let Some(Survivor { id, .. }) = survivors.iter().find(is_overruled).filter(|_| !newest.is_contradicted) {
        return refuse(
            format!("node {id} has committed metadata that node {} may lack, although it is newer", newest.id),
            "give only the directories whose topics and records you want to keep",
        );
    }
    let can_vote = |survivor: &&Survivor| {
        newest.voters.contains(&raft_id(survivor.directory_id))
            && !survivor.is_contradicted
            && survivor.lost_entry <= Some(newest.last_entry)
    };
    let held = survivors.iter().filter(can_vote).count();
    if 2 * held > newest.voters.len() {
        return Err(Refusal::new(
            "these directories need no recovery",
            format!("they hold {held} of {} voters, which is a majority", newest.voters.len()),
            "start their nodes, then for each lost node: chronik-server cluster replace-node ID. If a recovery of \
             only these directories was interrupted, first delete their files metadata/recovers",
        ));
    }
    Ok(newest)
}

fn recover_broker(before: &BrokerRecord, survives: bool, epoch: i64) -> BrokerRecord {
    let blank = BrokerRecord::unregistered(before.id, NO_DIRECTORY, before.endpoints.clone(), before.rack.clone());
    let blank = BrokerRecord { site: before.site.clone(), ..blank };
    if survives {
        let BrokerRecord { directory_id, min_in_sync_replicas, .. } = *before;
        return BrokerRecord { epoch, let_in_epoch: epoch, directory_id, min_in_sync_replicas, ..blank };
    }
    let joining = before.transition.filter(|transition| *transition == Transition::Joining);
    BrokerRecord { epoch, transition: joining.or(Some(Transition::Replacing)), ..blank }
}

/// Returns the copies by last epoch and end offset (KIP-966), equal ones in the order of the assignment.
fn ranked_copies(survivors: &[Survivor], log: LogId, partition: &Partition) -> Vec<SurvivingCopy> {
    let copy = |survivor: &Survivor| {
        let node = survivor.id;
        // A replica without records may have no log on the disk.
        let end = survivor.logs.get(&log).copied().or(partition.replicas.contains(&node).then(LogEnd::default))?;
        let was_in_sync = match partition.voters() {
            Some(voters) => partition.latest_leader() == node && voters.members.contains(&node),
            None => partition.in_sync.contains(&node) || partition.eligible_leaders.contains(&node),
        };
        Some(SurvivingCopy { node, end, was_in_sync })
    };
    let mut copies: Vec<SurvivingCopy> = survivors.iter().filter_map(copy).collect();
    // A log that was reset to its leader's start knows no epoch. All records before its end were deleted, so it is
    // better than a shorter log, unless only that one was in sync: an unclean election may lie between them.
    let none_was_in_sync = copies.iter().all(|copy| !copy.was_in_sync);
    let newest_epoch = copies.iter().filter_map(|copy| copy.end.last_epoch).max();
    copies.sort_by_key(|copy| {
        let position = partition.original().position(|id| id == copy.node).unwrap_or(usize::MAX);
        (
            Reverse((
                copy.end.last_epoch.or(newest_epoch.filter(|_| copy.was_in_sync || none_was_in_sync)),
                copy.end.offset,
            )),
            position,
        )
    });
    for copy in &mut copies {
        copy.was_in_sync &= !survivors.iter().any(|survivor| survivor.id == copy.node && survivor.is_torn);
    }
    copies
}

/// Cancels a move, and makes `leader` the only replica that can be elected.
fn recover_partition(
    before: &Partition,
    copies: &[SurvivingCopy],
    leader: BrokerId,
    survivors: &[Survivor],
) -> Partition {
    let mut replicas: Vec<BrokerId> = before.original().collect();
    if !replicas.contains(&leader) {
        match replicas.iter_mut().find(|id| !survives(survivors, **id)) {
            Some(lost) => *lost = leader,
            None => replicas.push(leader),
        }
    }
    let epoch = copies.iter().filter_map(|copy| copy.end.last_epoch).fold(before.leader_epoch, LeaderEpoch::max);
    let copies = replicas.len();
    Partition {
        replicas: replicas.into(),
        in_sync: Arc::default(),
        leader: NO_LEADER,
        leader_epoch: epoch + EPOCH_JUMP,
        partition_epoch: before.partition_epoch + EPOCH_JUMP,
        eligible_leaders: Arc::from([leader]),
        last_known_leader: NO_LEADER,
        recovering: false,
        crashed: Default::default(),
        offline: Default::default(),
        unclean_epoch: 0,
        quorum: Quorum { voters: None, ..before.quorum }.with_copies(copies),
        min_in_sync_replicas: before.min_in_sync_replicas,
        moving: None,
    }
}

fn unassigned_logs(survivors: &[Survivor], image: &Image) -> Vec<UnassignedLog> {
    let mut unassigned = Vec::new();
    for survivor in survivors {
        for (log, end) in &survivor.logs {
            if image.partition(log.topic, log.partition).is_none_or(|held| !held.replicas.contains(&survivor.id)) {
                let topic = survivors.iter().find_map(|other| other.image.topic_by_id(log.topic));
                let topic = topic.map(|topic| Arc::clone(&topic.name));
                unassigned.push(UnassignedLog { node: survivor.id, log: *log, topic, end: *end });
            }
        }
    }
    unassigned
}
