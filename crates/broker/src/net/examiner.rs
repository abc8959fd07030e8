//! Looks into large compressed batches on threads apart from the reactors, which serve others meanwhile.
//!
//! A megabyte is decompressed where it was read: a hand-off costs about as much. What is larger, or is to be compressed anew, comes
//! here, one request of a connection at a time, so that its answers keep their order.

use std::any::Any;
use std::collections::VecDeque;
use std::future::pending;
use std::panic::resume_unwind;
use std::sync::Arc;

use tokio::sync::Semaphore;

use super::buffer::Loan;
use crate::api::produce;
use crate::node::Node;
use crate::partition::append::Refused;
use crate::partition::examine::Sound;

/// Requests that are looked into at once. Each may need the window of a codec, which zstd allows to be 128 MiB.
const AT_ONCE: usize = 4;

/// Bounds how much is looked into at once.
pub(crate) struct Examiner(Semaphore);

impl Default for Examiner {
    fn default() -> Self {
        Examiner(Semaphore::new(AT_ONCE))
    }
}

impl Examiner {
    /// Runs `work`, which may take long, on another thread when it is its turn.
    pub(crate) async fn run<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> T {
        let _turn = self.0.acquire().await;
        on_another_thread(work).await
    }
}

/// Runs `work` at once. For what needs no more memory than it was given.
pub(crate) async fn on_another_thread<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    let done = run_blocking(Box::new(move || Box::new(work()))).await;
    *done.downcast().expect("`work` returns this type")
}

/// Has no type parameters, so that tokio's task code is compiled once for all callers.
async fn run_blocking(work: Box<dyn FnOnce() -> Box<dyn Any + Send> + Send>) -> Box<dyn Any + Send> {
    #[cfg(test)]
    crate::testing::HANDED_OVER.set(crate::testing::HANDED_OVER.get() + 1);
    match tokio::task::spawn_blocking(work).await.map_err(tokio::task::JoinError::try_into_panic) {
        Ok(done) => done,
        Err(Ok(panic)) => resume_unwind(panic),
        // The runtime ends, and this task with it.
        Err(Err(_)) => pending().await,
    }
}

/// Looks into the batches of the lent request, from the one behind the first `answered` on. Given up, it ends after the next batch.
pub(crate) async fn examine(node: Arc<Node>, loan: Loan, answered: usize) -> (Loan, VecDeque<Result<Sound, Refused>>) {
    let wanted = Arc::new(());
    let is_wanted = Arc::downgrade(&wanted);
    let work_node = Arc::clone(&node);
    let work = move || {
        let examined = produce::examine_rest(&work_node, loan.frame(), answered, || is_wanted.strong_count() > 0);
        (loan, examined)
    };
    node.examiner.run(work).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn what_may_take_long_runs_on_another_thread() {
        let own = std::thread::current().id();
        let other = Examiner::default().run(|| std::thread::current().id()).await;
        assert_ne!(own, other);
    }
}
