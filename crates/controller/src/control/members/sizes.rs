//! The metadata leader asks the nodes for the sizes of their replicas, to plan moves and to report their progress.

use std::collections::BTreeMap;
use std::time::Duration;

use chronik_runtime::task::spawn_local;
use chronik_runtime::turn::Turns;
use chronik_state::ids::{BrokerId, LogId, TopicId};
use chronik_state::metadata::Image;
use chronik_state::metadata::members::{LogEnds, Sizes, lack_of_space};
use tokio::time::timeout;

use crate::control::Control;
use crate::messages::{ReplicaSizesRequest, ReplicaSizesResponse, TopicSizes, VERSION};

const ANSWER_WITHIN: Duration = Duration::from_secs(2);
/// A plan leaves this share of a disk free, beside `disk_reserve`: partitions grow while they move.
const FREE_SHARE_DIVISOR: u64 = 50;

/// The answers of the nodes that run.
#[derive(Default)]
pub(super) struct Answers(Vec<(BrokerId, ReplicaSizesResponse)>);

/// Returns the sizes on this node.
pub(in crate::control) async fn answer(control: &Control) -> ReplicaSizesResponse {
    let (mut topics, mut turns) = (BTreeMap::<TopicId, TopicSizes>::new(), Turns::default());
    let mut paused_replicas = 0;
    for log in control.replicas.ids() {
        if let Some(size) = control.replicas.size(log) {
            let new = || TopicSizes { topic_id: log.topic.0.to_vec(), ..TopicSizes::default() };
            let topic = topics.entry(log.topic).or_insert_with(new);
            topic.partitions.push(log.partition);
            paused_replicas += u64::from(size.is_paused);
            topic.bytes.push(size.bytes);
            topic.last_epochs.push(size.last_epoch);
            topic.end_offsets.push(size.end_offset);
        }
        turns.step().await;
    }
    let (reserve_bytes, spaces) =
        (control.node_config.reserve_for_moves_bytes(), control.reactor.stores().uncordoned_spaces());
    let disk_free_bytes =
        Vec::from_iter(spaces.map(|space| bytes_for_plan(space.total_bytes, space.usable_bytes, reserve_bytes)));
    let free_bytes = disk_free_bytes.iter().copied().reduce(u64::saturating_add);
    let replica_bytes_max = disk_free_bytes.iter().copied().max();
    let unreachable = control.replicas.unreachable(&control.metadata.image());
    ReplicaSizesResponse {
        topics: topics.into_values().collect(),
        free_bytes,
        unreachable,
        replica_bytes_max,
        disk_free_bytes,
        paused_replicas,
    }
}

/// Returns the bytes that one plan may move to a disk. The margin is at most half of the free space, because a large
/// file system that other programs fill may have less than its share free, and still room for many replicas.
fn bytes_for_plan(total_bytes: u64, usable_bytes: u64, reserve_bytes: u64) -> u64 {
    let free_bytes = usable_bytes.saturating_sub(reserve_bytes);
    free_bytes - (total_bytes / FREE_SHARE_DIVISOR).min(free_bytes / 2)
}

/// An earlier version reports only the sum and the emptiest disk, so the rest counts as disks of at most that size.
fn of_disks(answer: &ReplicaSizesResponse) -> Vec<u64> {
    let Some(sum_bytes) = answer.free_bytes.filter(|_| answer.disk_free_bytes.is_empty()) else {
        return answer.disk_free_bytes.clone();
    };
    let disk_bytes = answer.replica_bytes_max.unwrap_or(sum_bytes);
    let rest = |left_bytes: &u64| left_bytes.checked_sub(disk_bytes).filter(|bytes| *bytes > 0);
    let disks = std::iter::successors(Some(sum_bytes), rest).take(usize::from(u8::MAX));
    disks.map(|left_bytes| left_bytes.min(disk_bytes)).collect()
}

/// Asks all running nodes at once. A node that does not answer is left out.
pub(super) async fn ask(control: &Control, image: &Image) -> Answers {
    let peers = image.active_brokers().filter_map(|broker| Some((broker.id, control.peer(broker.id)?)));
    let mut calls = Vec::new();
    for (id, mut peer) in peers {
        calls.push(spawn_local(async move {
            let answer = timeout(ANSWER_WITHIN, peer.replica_sizes(ReplicaSizesRequest { version: VERSION })).await;
            Some((id, answer.ok()?.ok()?.into_inner()))
        }));
    }
    let mut answers = vec![(control.node_config.node_id, answer(control).await)];
    for call in calls {
        answers.extend(call.await.ok().flatten());
    }
    Answers(answers)
}

impl Answers {
    /// Returns the size of each replica.
    pub(super) fn replicas(&self) -> impl Iterator<Item = ((LogId, BrokerId), u64)> {
        let topics = self.0.iter().flat_map(|(id, answer)| answer.topics.iter().map(|sizes| (*id, sizes)));
        topics.flat_map(|(id, sizes)| {
            let topic = TopicId(sizes.topic_id.as_slice().try_into().unwrap_or_default());
            let logs = sizes.partitions.iter().map(move |partition| (LogId { topic, partition: *partition }, id));
            logs.zip(sizes.bytes.iter().copied())
        })
    }

    /// Returns the ends of the replicas of partitions that have no leader.
    pub(super) fn leaderless_ends(&self, image: &Image) -> LogEnds {
        let topics = self.0.iter().flat_map(|(_, answer)| &answer.topics);
        let ends = topics.flat_map(|topic| topic.last_epochs.iter().copied().zip(topic.end_offsets.iter().copied()));
        let is_led =
            |log: &LogId| image.partition(log.topic, log.partition).is_none_or(|held| image.is_active(held.leader));
        self.replicas().map(|(replica, _)| replica).zip(ends).filter(|((log, _), _)| !is_led(log)).collect()
    }

    /// Returns an obstacle for each node whose `wal` address another node cannot reach.
    pub(super) fn unreachable(&self) -> Vec<String> {
        let reports = self.0.iter().flat_map(|(_, answer)| &answer.unreachable);
        let addresses: BTreeMap<_, _> = reports.map(|node| (node.id, &node.address)).collect();
        let obstacle = |(id, address)| {
            format!(
                "other nodes cannot connect to the `wal` address {address} of node {id}: open that port, and check `wal` in \
                 [node.addresses] of node {id}"
            )
        };
        addresses.into_iter().map(obstacle).collect()
    }

    /// Returns an obstacle for each node with replicas that lack the space to catch up.
    pub(super) fn paused(&self) -> impl Iterator<Item = String> {
        self.0.iter().filter(|(_, answer)| answer.paused_replicas > 0).map(|(id, _)| lack_of_space(*id))
    }

    /// Returns a running node that has not answered.
    pub(super) fn missing(&self, image: &Image) -> Option<BrokerId> {
        image.active_brokers().map(|broker| broker.id).find(|id| self.0.iter().all(|(answered, _)| answered != id))
    }

    /// Returns the input of a plan.
    pub(super) fn sizes(&self) -> Sizes {
        let free_bytes = self.0.iter().map(|(id, answer)| (*id, of_disks(answer))).collect();
        let mut sizes = Sizes { partition_bytes: BTreeMap::new(), free_bytes };
        for ((log, _), bytes) in self.replicas() {
            let largest = sizes.partition_bytes.entry(log).or_default();
            *largest = bytes.max(*largest);
        }
        sizes
    }
}

#[cfg(test)]
mod tests {
    use super::{ReplicaSizesResponse, bytes_for_plan, of_disks};

    const GIB: u64 = 1 << 30;

    #[test]
    fn a_plan_leaves_a_share_of_the_disk_free() {
        assert_eq!(bytes_for_plan(1000 * GIB, 501 * GIB, GIB), 480 * GIB);
    }

    #[test]
    fn a_large_disk_that_is_nearly_full_takes_half_of_its_free_space() {
        assert_eq!(bytes_for_plan(1000 * GIB, 11 * GIB, GIB), 5 * GIB);
    }

    #[test]
    fn the_disks_of_an_earlier_version_are_not_added_up() {
        let answer =
            |replica_bytes_max| ReplicaSizesResponse { free_bytes: Some(130), replica_bytes_max, ..Default::default() };
        assert_eq!([Some(60), None].map(|bytes| of_disks(&answer(bytes))), [vec![60, 60, 10], vec![130]]);
    }

    #[test]
    fn a_disk_within_its_reserve_takes_nothing() {
        assert_eq!(bytes_for_plan(1000 * GIB, GIB / 2, GIB), 0);
    }
}
