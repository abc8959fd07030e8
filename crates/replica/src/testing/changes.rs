//! Changes of the metadata that a single node would not decide, for the tests of replicas that fall behind.

use std::time::Duration;

use chronik_state::ids::{BrokerId, LeaderEpoch, LogId};
use chronik_state::metadata::record::{NO_LEADER, PartitionRecord, Record};

use super::ReplicaFixture;

impl ReplicaFixture {
    /// Runs `test` beside the task that serves the replicas that are behind.
    pub(crate) async fn beside_catch_up(&self, test: impl Future<Output = ()>) {
        let on_role = |_: LogId| {};
        tokio::select! {
            biased;
            () = self.replicas.keep_catching_up(&self.metadata, &on_role) => unreachable!("it never returns"),
            () = test => {}
        }
    }

    /// Publishes `record` without a commit.
    pub(crate) async fn publish(&self, record: Record) {
        let _no_change = self.metadata.lock_raft().await;
        let mut image = (*self.metadata.image()).clone();
        image.apply(&record);
        self.metadata.publish(image, &[record]).await;
    }

    /// Publishes these replicas, all in sync, and this leader. Returns the new leader epoch.
    pub(crate) async fn reassign(&self, id: LogId, replicas: &[BrokerId], leader: BrokerId) -> LeaderEpoch {
        let known = self.metadata.image().partition(id.topic, id.partition).cloned().expect("the partition exists");
        let leader_epoch = known.leader_epoch + 1;
        let record = PartitionRecord {
            topic_id: id.topic,
            partition: id.partition,
            replicas: replicas.to_vec(),
            in_sync: replicas.to_vec(),
            leader,
            leader_epoch,
            partition_epoch: known.partition_epoch + 1,
            eligible_leaders: Vec::new(),
            last_known_leader: NO_LEADER,
            recovering: false,
            crashed: Vec::new(),
            offline: Vec::new(),
            unclean_epoch: 0,
            quorum: Default::default(),
            min_in_sync_replicas: 1,
            adding: Vec::new(),
            removing: Vec::new(),
        };
        self.publish(Record::Partition(record)).await;
        leader_epoch
    }

    /// Returns once the replica follows the metadata.
    pub(crate) async fn until_caught_up(&self, id: LogId) {
        for _ in 0..60_000 {
            let no_change = self.metadata.lock_raft().await;
            if !self.replicas.is_behind(id) {
                return;
            }
            drop(no_change);
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        panic!("the replica stays behind");
    }
}
