//! The partitions that wait for one kind of work, of which a bounded number run at a time.

use std::collections::{BTreeSet, VecDeque};

use chronik_state::ids::LogId;
use futures_util::StreamExt;
use futures_util::future::LocalBoxFuture;
use futures_util::stream::FuturesUnordered;

/// The result of one step of work on a partition.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Ended {
    Advanced,
    Idle,
    Failed,
}

/// A partition is in the queue at most once, waiting or running.
pub(super) struct WorkQueue<'a, T> {
    running_max: usize,
    known: BTreeSet<LogId>,
    waiting: VecDeque<LogId>,
    running: FuturesUnordered<LocalBoxFuture<'a, (LogId, T)>>,
}

impl<'a, T: 'a> WorkQueue<'a, T> {
    pub(super) fn new(running_max: usize) -> Self {
        WorkQueue { running_max, known: BTreeSet::new(), waiting: VecDeque::new(), running: FuturesUnordered::new() }
    }

    pub(super) fn add(&mut self, log: LogId) {
        if self.known.insert(log) {
            self.waiting.push_back(log);
        }
    }

    /// Removes the partitions whose work has not begun.
    pub(super) fn take_waiting(&mut self) -> VecDeque<LogId> {
        self.waiting.iter().for_each(|log| _ = self.known.remove(log));
        std::mem::take(&mut self.waiting)
    }

    /// Starts `work` for waiting partitions, and returns the next result; `None` if the queue is empty. Cancel safe.
    pub(super) async fn next(&mut self, work: impl Fn(LogId) -> LocalBoxFuture<'a, T>) -> Option<(LogId, T)> {
        while self.running.len() < self.running_max
            && let Some(log) = self.waiting.pop_front()
        {
            let work = work(log);
            self.running.push(Box::pin(async move { (log, work.await) }));
        }
        self.running.next().await.inspect(|(log, _)| _ = self.known.remove(log))
    }
}
