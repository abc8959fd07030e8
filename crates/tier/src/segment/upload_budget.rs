//! The memory and the rate that the parallel uploads of a node share.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Mutex, OwnedSemaphorePermit, Semaphore, SemaphorePermit};
use tokio::time::{Instant, sleep_until};

use super::upload::PART_BYTES;

/// Two large uploads keep the buffers in use. More would only make each of them finish later.
const LARGE_UPLOADS_MAX: usize = 2;
const LARGE_BYTES: u64 = 4 * PART_BYTES as u64;
const KIB: usize = 1 << 10;

/// See the module.
pub struct UploadBudget {
    memory_kib: usize,
    free_kib: Arc<Semaphore>,
    /// As much again for parts whose request has failed.
    stalled_kib: Arc<Semaphore>,
    large_uploads: Semaphore,
    bytes_per_second: Box<dyn Fn() -> u64 + Send + Sync>,
    /// The time until which the bytes so far use up the rate.
    paced_until: Mutex<Instant>,
}

impl UploadBudget {
    /// `bytes_per_second` returns the present limit, which may change during an upload.
    pub fn new(memory_bytes: usize, bytes_per_second: Box<dyn Fn() -> u64 + Send + Sync>) -> UploadBudget {
        UploadBudget {
            memory_kib: memory_bytes / KIB,
            free_kib: Arc::new(Semaphore::new(memory_bytes / KIB)),
            stalled_kib: Arc::new(Semaphore::new(memory_bytes / KIB)),
            large_uploads: Semaphore::new(LARGE_UPLOADS_MAX),
            bytes_per_second,
            paced_until: Mutex::new(Instant::now()),
        }
    }

    /// Waits until a segment of this size may begin.
    pub(super) async fn turn(&self, segment_bytes: u64) -> Option<SemaphorePermit<'_>> {
        if segment_bytes > LARGE_BYTES { self.large_uploads.acquire().await.ok() } else { None }
    }

    /// Waits for the memory of a part. A part that is larger than the budget takes all of it.
    pub(super) async fn reserve(&self, bytes: usize) -> Option<OwnedSemaphorePermit> {
        let kib = bytes.div_ceil(KIB).min(self.memory_kib);
        Arc::clone(&self.free_kib).acquire_many_owned(kib as u32).await.ok()
    }

    /// Counts the memory of a part that waits for a retry apart, if there is room. A store can throttle one prefix for
    /// minutes, and other partitions must go on.
    pub(super) fn stall(&self, memory: &mut Option<OwnedSemaphorePermit>) {
        if let Some(permit) = memory.as_mut().filter(|permit| Arc::ptr_eq(permit.semaphore(), &self.free_kib))
            && let Ok(stalled) = Arc::clone(&self.stalled_kib).try_acquire_many_owned(permit.num_permits() as u32)
        {
            *permit = stalled;
        }
    }

    /// Waits until the rate allows the `bytes` that an upload has read since `began`.
    pub(super) async fn pace(&self, began: Instant, bytes: usize) {
        // Lets the requests in flight proceed.
        tokio::task::yield_now().await;
        let mut paced_until = self.paced_until.lock().await;
        let from = began.max(*paced_until);
        let due = || from + Duration::from_secs_f64(bytes as f64 / (self.bytes_per_second)().max(1) as f64);
        while Instant::now() < due() {
            sleep_until(due().min(Instant::now() + Duration::from_secs(1))).await;
        }
        *paced_until = due().min(Instant::now());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn parallel_uploads_share_one_rate() {
        let budget = UploadBudget::new(PART_BYTES, Box::new(|| 1000));
        let began = Instant::now();
        tokio::join!(budget.pace(began, 10), budget.pace(began, 10), budget.pace(began, 10));
        assert_eq!(*budget.paced_until.lock().await, began + Duration::from_millis(30));
    }
}
