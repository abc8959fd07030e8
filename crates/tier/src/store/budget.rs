//! Bounds the requests that a process has in flight at its store.

use tokio::sync::{Semaphore, SemaphorePermit};

use super::Operation;

pub(super) struct Budget {
    all: Semaphore,
    /// Uploads, listings and deletions leave a quarter of the budget to reads, for which consumers wait.
    background: Semaphore,
}

impl Budget {
    pub(super) fn new(requests_max: usize) -> Budget {
        Budget { all: Semaphore::new(requests_max), background: Semaphore::new(requests_max - requests_max / 4) }
    }

    /// Waits until a request may start. It counts until the result is dropped.
    pub(super) async fn acquire(&self, operation: Operation) -> [Option<SemaphorePermit<'_>>; 2] {
        let background = match operation {
            Operation::Get | Operation::Head => None,
            Operation::Put | Operation::List | Operation::Delete => self.background.acquire().await.ok(),
        };
        [background, self.all.acquire().await.ok()]
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[test]
    fn uploads_leave_room_for_reads_within_one_bound() {
        let budget = Budget::new(8);
        let take = |operation| Vec::from_iter((0..20).filter_map(|_| budget.acquire(operation).now_or_never()));
        let (puts, gets) = (take(Operation::Put), take(Operation::Get));
        assert_eq!((puts.len(), gets.len()), (6, 2));
        drop(puts);
        assert_eq!(take(Operation::Get).len(), 6);
    }
}
