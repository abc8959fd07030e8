//! Runs the steps of a follower that sync files on other threads, so that the replication thread serves on (ADR 0005).

use std::rc::Rc;
use std::sync::Arc;

use chronik_log::disk::IoClass;
use chronik_runtime::readers::on_reader_thread;
use chronik_runtime::task::spawn_local;
use chronik_state::ids::BrokerId;
use tokio::task::JoinHandle;

use super::thread::Hub;
use crate::partition::Partition;
use crate::partition::follow::{FollowError, Followed};

impl Hub {
    /// Runs `step` on another thread, and applies its result here, also if the connection has ended by then.
    ///
    /// The step holds the partition's role, so it does not wait for a turn of the disk's scheduler.
    pub(super) fn hand_off(
        self: &Rc<Self>,
        partition: Arc<Partition>,
        leader: BrokerId,
        step: impl FnOnce(&Arc<Partition>) -> Result<Followed, FollowError> + Send + 'static,
    ) -> JoinHandle<()> {
        let (hub, shared) = (Rc::clone(self), Arc::clone(&partition));
        spawn_local(async move {
            let followed = on_reader_thread(IoClass::Commit, move || step(&shared)).await;
            hub.on_followed(&partition, leader, followed);
        })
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
        if followed.rests {
            self.rests(partition);
        }
        if followed.waits {
            self.waits(partition);
        }
    }
}
