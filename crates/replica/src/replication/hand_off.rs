//! Runs the steps of a follower that sync files on other threads, so that the replication thread serves on (ADR 0005).

use std::rc::Rc;
use std::sync::Arc;

use chronik_log::disk::IoClass;
use chronik_runtime::readers::on_reader_thread;
use chronik_runtime::stores::FIRST_STORE;
use chronik_runtime::task::spawn_local;
use chronik_state::ids::{BrokerId, LogId};
use tokio::task::JoinHandle;

use super::thread::ReplicationThread;
use crate::partition::Partition;
use crate::partition::follow::{FollowError, Followed};

impl ReplicationThread {
    /// Runs `step` on another thread, and applies its result here, also if the connection has ended by then.
    ///
    /// A change of the partition's role waits for the step, so it does not wait for a turn of the disk's scheduler. The task ends
    /// without it when its store goes offline.
    pub(super) fn hand_off(
        self: &Rc<Self>,
        partition: Arc<Partition>,
        leader: BrokerId,
        step: impl FnOnce(&Arc<Partition>) -> Result<Followed, FollowError> + Send + 'static,
    ) -> JoinHandle<()> {
        let (thread, shared) = (Rc::clone(self), Arc::clone(&partition));
        let may_fail_alone = partition.store != FIRST_STORE;
        if may_fail_alone {
            self.handed_off.borrow_mut().entry(partition.id).or_default();
        }
        spawn_local(async move {
            tokio::select! {
                biased;
                () = thread.stores.at(partition.store).until_offline(), if may_fail_alone => {}
                followed = on_reader_thread(IoClass::Commit, move || step(&shared)) => {
                    thread.on_followed(&partition, leader, followed);
                }
            }
            let is_deferred = thread.handed_off.borrow_mut().remove(&partition.id) == Some(true);
            if is_deferred && let Some(current) = thread.partition(partition.id) {
                thread.dispatch(&current);
            }
        })
    }

    /// Returns whether a step may hold the partition's role while its disk hangs. The partition is dispatched after that step.
    pub(super) fn defer(&self, id: LogId) -> bool {
        self.handed_off.borrow_mut().get_mut(&id).map(|is_deferred| *is_deferred = true).is_some()
    }

    /// Applies the result of a follower's step. An error ends the partition's store, and the connection serves the others on.
    pub(super) fn on_followed(
        &self,
        partition: &Arc<Partition>,
        leader: BrokerId,
        followed: Result<Followed, FollowError>,
    ) {
        let followed = match followed {
            Ok(followed) => followed,
            Err(error) => return self.stores.at(partition.store).shutdown.fail(&error),
        };
        if let Some((position, end_offset)) = followed.appended {
            self.appender.confirm_at(position, partition, end_offset);
        }
        if let Some(misfit) = followed.misfit {
            tracing::warn!(partition = %partition.id, node = leader, "restarting replication from the leader: {misfit}");
        }
        if followed.retries_late {
            self.retry_late(partition);
        }
        if followed.is_paused {
            self.retry_with_space(partition);
        }
        if followed.retries {
            self.retry(partition);
        }
    }
}
