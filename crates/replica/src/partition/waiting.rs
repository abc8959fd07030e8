//! Waits for changes of one partition.

use std::sync::Arc;

use super::{Partition, Waiter};

/// A waiter that is registered with the partition until this is dropped.
pub(crate) struct Waiting<'a> {
    partition: &'a Partition,
    waiter: Arc<Waiter>,
}

impl<'a> Waiting<'a> {
    pub(crate) fn begin(partition: &'a Partition) -> Self {
        let waiter = Arc::default();
        partition.wait(&waiter, 0);
        Waiting { partition, waiter }
    }

    pub(crate) async fn changed(&self) {
        self.waiter.notified().await;
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.partition.stop_waiting(&self.waiter, 0);
    }
}
