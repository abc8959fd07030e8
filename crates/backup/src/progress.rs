//! Counts the bytes of a task, and reports them to its caller.

use std::cell::Cell;
use std::time::{Duration, Instant};

use futures_util::future::LocalBoxFuture;

/// The caller's side of a running task.
pub trait Observer {
    /// Receives a line for the operator, such as a note or a warning.
    fn remark(&self, text: &str);

    /// Returns the time between two calls of [`progress`](Observer::progress).
    fn progress_interval(&self) -> Duration;

    /// Receives the state of a copy, for the last time when the copy ends or fails.
    fn progress(&self, reading: Reading, is_last: bool);

    /// Completes when the task has to stop. The task then releases its lease on the store.
    fn interrupted(&self) -> LocalBoxFuture<'_, ()>;

    /// Receives the parts that the point of a restore lacks. The restore opens its topics when this completes.
    fn before_opening(&self, _lacks: &[String]) -> LocalBoxFuture<'_, ()> {
        Box::pin(std::future::ready(()))
    }
}

/// The state of a copy.
#[derive(Clone, Copy, Debug)]
pub struct Reading {
    pub done_bytes: u64,
    /// An estimate, which `done_bytes` may exceed.
    pub total_bytes: u64,
    pub elapsed: Duration,
}

#[derive(Default)]
pub(super) struct Progress {
    total_bytes: Cell<u64>,
    done_bytes: Cell<u64>,
}

impl Progress {
    /// Replaces a part of the expected total.
    pub(super) fn revise(&self, old_bytes: u64, new_bytes: u64) {
        self.total_bytes.update(|total| (total + new_bytes).saturating_sub(old_bytes));
    }

    pub(super) fn done_bytes(&self) -> u64 {
        self.done_bytes.get()
    }

    pub(super) fn advance(&self, bytes: u64) {
        self.done_bytes.update(|done| done + bytes);
    }

    /// Reports the progress until `work` ends.
    pub(super) async fn during<T>(&self, observer: &dyn Observer, mut work: LocalBoxFuture<'_, T>) -> T {
        let began = Instant::now();
        loop {
            let result = tokio::time::timeout(observer.progress_interval(), &mut work).await;
            let (done_bytes, total_bytes) = (self.done_bytes.get(), self.total_bytes.get());
            observer.progress(Reading { done_bytes, total_bytes, elapsed: began.elapsed() }, result.is_ok());
            if let Ok(result) = result {
                return result;
            }
        }
    }
}
