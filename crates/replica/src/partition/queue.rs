//! The work that partitions with several replicas hand to the replication thread and to the metadata leader.

use std::num::NonZeroU32;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use chronik_runtime::metrics::Histogram;
use chronik_state::ids::LogId;
use chronik_state::partition::leader::{Proposal, drain_timeout_ms};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::sync::mpsc::{self, UnboundedReceiver, UnboundedSender};

use super::Partition;

/// The changes of in-sync sets that the leaders on this node propose.
pub(crate) type Proposals = UnboundedReceiver<(LogId, Proposal)>;

/// The partitions that have something to send to other replicas, and their proposals. Any thread adds to it.
pub struct ReplicationQueue {
    /// `replica_lag_max_ms`
    pub(crate) lag_max_ms: i64,
    /// `replica_lag_max_entries`
    pub(crate) lag_max_records: Option<NonZeroU32>,
    /// The time from an election until an in-sync follower replicates from the new leader.
    pub(crate) discovery: Histogram,
    /// Wakes the replication thread.
    pub(crate) wake: Notify,
    /// See [`ReplicationQueue::drain_for_stop`].
    pub(super) is_stopping: AtomicBool,
    ready: Mutex<Vec<Arc<Partition>>>,
    proposals: UnboundedSender<(LogId, Proposal)>,
}

impl ReplicationQueue {
    /// Creates the queue, and the receiver of its proposals.
    pub fn new(lag_max_ms: i64, lag_max_records: Option<NonZeroU32>) -> (Arc<Self>, Proposals) {
        let (proposals, receiver) = mpsc::unbounded_channel();
        let (discovery, wake) = (Histogram::default(), Notify::new());
        (
            Arc::new(ReplicationQueue {
                lag_max_ms,
                lag_max_records,
                discovery,
                wake,
                is_stopping: AtomicBool::new(false),
                ready: Mutex::default(),
                proposals,
            }),
            receiver,
        )
    }

    /// Lets acks=1 wait for the followers from now on, also in partitions that this node leads only later. Returns the longest
    /// wait for the drain in milliseconds.
    pub fn drain_for_stop(&self) -> u64 {
        self.is_stopping.store(true, Ordering::SeqCst);
        drain_timeout_ms(self.lag_max_ms.unsigned_abs())
    }

    /// Removes and returns the partitions that have something to send.
    pub(crate) fn take_ready(&self) -> Vec<Arc<Partition>> {
        std::mem::take(&mut *self.ready.lock())
    }

    pub(super) fn note_ready(&self, partition: Arc<Partition>) {
        self.ready.lock().push(partition);
        self.wake.notify_one();
    }

    pub(super) fn propose(&self, id: LogId, proposal: Proposal) {
        // The receiver is gone when the node stops.
        let _ = self.proposals.send((id, proposal));
    }
}
