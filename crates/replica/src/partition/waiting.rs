//! Waits for changes of one partition.

use std::sync::Arc;

use super::{Partition, Waiter};

/// A waiter that is registered with the partition until this is dropped.
pub struct PartitionWatch<'a> {
    partition: &'a Partition,
    waiter: Arc<Waiter>,
}

impl<'a> PartitionWatch<'a> {
    /// Starts to watch `partition`.
    pub fn begin(partition: &'a Partition) -> Self {
        let waiter = Arc::default();
        partition.wait(&waiter, 0);
        PartitionWatch { partition, waiter }
    }

    /// Waits for a change of the partition.
    pub async fn changed(&self) {
        self.waiter.notified().await;
    }
}

impl Drop for PartitionWatch<'_> {
    fn drop(&mut self) {
        self.partition.stop_waiting(&self.waiter, 0);
    }
}
