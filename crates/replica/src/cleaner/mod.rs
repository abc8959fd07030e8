//! The log cleaner: it compacts the replicas of topics with `cleanup.policy=compact` (ADR 0028).
//!
//! The upkeep thread starts one *round* at a time, on a thread that ends with the round. A node without compacted topics has no
//! thread, timer or memory for it.

mod pace;
mod replicas;
mod reports;
mod round;

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use chronik_state::ids::LogId;
use chronik_state::metadata::Image;
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tracing::warn;

use crate::node::Node;
use crate::replica::compact::TopicsCompacted;
use crate::replica::partition::Partition;

pub(crate) use replicas::{ANY_REPLICA, CLEAN_OFFSET};
pub(crate) use reports::Reports;

/// A shorter `log.cleaner.backoff.ms` would keep a core busy.
const BACKOFF_MIN: Duration = Duration::from_millis(10);

/// The state that the cleaner shares with metrics and commands.
#[derive(Default)]
pub(crate) struct Cleaner {
    pub(crate) status: Mutex<Status>,
    pub(crate) reports: Reports,
    /// `compact` commands that wait for the next round.
    commands: Mutex<Vec<oneshot::Sender<TopicsCompacted>>>,
    is_running: AtomicBool,
    /// The partitions of the node or their settings have changed.
    has_changed: AtomicBool,
}

/// The totals since the start, and the result of the last round.
#[derive(Default)]
pub(crate) struct Status {
    pub(crate) passes: u64,
    pub(crate) removed_bytes: u64,
    pub(crate) busy: Duration,
    pub(crate) partitions: BTreeMap<LogId, PartitionStatus>,
}

#[derive(Clone, Copy, Default)]
pub(crate) struct PartitionStatus {
    pub(crate) dirty_bytes: u64,
    pub(crate) clean_bytes: u64,
    /// When its last pass failed, if it did.
    pub(crate) failed_at: Option<Instant>,
}

/// Wakes upkeep after partitions or their settings have changed.
pub(crate) fn on_change(node: &Node) {
    node.cleaner.has_changed.store(true, Ordering::Release);
    node.upkeep.wake();
}

/// Compacts all partitions now. The receiver gets the result, unless the node stops first.
pub(crate) fn compact_now(node: &Node) -> oneshot::Receiver<TopicsCompacted> {
    let (sender, receiver) = oneshot::channel();
    node.cleaner.commands.lock().push(sender);
    node.upkeep.wake();
    receiver
}

/// Starts the rounds. Dropping it waits for the current one, which ends early when the node stops.
#[derive(Default)]
pub(crate) struct Rounds {
    thread: Option<JoinHandle<()>>,
    next_at: Option<Instant>,
}

impl Rounds {
    /// Starts a round if one is due. Returns when to call again, apart from after commands and changes of the metadata.
    pub(crate) fn poll(&mut self, node: &Arc<Node>) -> Option<Instant> {
        if node.cleaner.is_running.load(Ordering::Acquire) {
            return None;
        }
        let now = Instant::now();
        let has_ended = self.thread.take().map(JoinHandle::join).is_some();
        let has_changed = node.cleaner.has_changed.swap(false, Ordering::AcqRel);
        let backoff = Duration::from_millis(node.dynamic.load().cleaner_backoff_ms);
        let after_backoff = now.checked_add(backoff.max(BACKOFF_MIN));
        let after_backoff = after_backoff.filter(|_| node.settings.cleaner_enabled);
        if has_ended || has_changed {
            // The backoff may have been shortened.
            self.next_at = self.next_at.into_iter().chain(after_backoff).min();
        }
        let commands = std::mem::take(&mut *node.cleaner.commands.lock());
        if commands.is_empty() && self.next_at.is_none_or(|next_at| now < next_at) {
            return self.next_at;
        }
        let partitions = compacted_partitions(node, &node.metadata.image());
        self.next_at = None;
        if partitions.is_empty() && commands.is_empty() {
            node.cleaner.status.lock().partitions.clear();
        } else if let Err(error) = self.start(Arc::clone(node), partitions, commands) {
            warn!("compaction is delayed, because its thread cannot be started: {error}");
            node.cleaner.is_running.store(false, Ordering::Release);
            self.next_at = after_backoff;
        }
        self.next_at
    }

    fn start(
        &mut self,
        node: Arc<Node>,
        partitions: Vec<Arc<Partition>>,
        commands: Vec<oneshot::Sender<TopicsCompacted>>,
    ) -> std::io::Result<()> {
        node.cleaner.is_running.store(true, Ordering::Release);
        self.thread = Some(std::thread::Builder::new().name("cleaner".to_owned()).spawn(move || {
            match catch_unwind(AssertUnwindSafe(|| round::run(&node, partitions, !commands.is_empty()))) {
                Ok(done) => commands.into_iter().for_each(|command| _ = command.send(done)),
                // It may have been in the middle of a swap, which the next start completes.
                Err(_) => {
                    node.shutdown.fail(&"the log cleaner panicked; this is a bug, and the lines above show where")
                }
            }
            node.cleaner.is_running.store(false, Ordering::Release);
            node.upkeep.wake();
        })?);
        Ok(())
    }
}

impl Drop for Rounds {
    fn drop(&mut self) {
        self.thread.take().filter(|_| !std::thread::panicking()).map(JoinHandle::join);
    }
}

fn compacted_partitions(node: &Node, image: &Image) -> Vec<Arc<Partition>> {
    let ids = if image.allows_compaction() { node.partitions.ids() } else { Vec::new() };
    ids.into_iter()
        .filter_map(|id| node.partitions.partition(id))
        .filter(|partition| partition.settings().compact)
        .collect()
}
