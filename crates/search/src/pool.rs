//! The threads that search. They start on demand, have a low priority, and end after ten idle seconds.

use std::num::NonZero;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use chronik_log::disk::{IoClass, as_class};
use chronik_query::limits::{BATCH_BYTES_MAX, PAGE_BYTES_MAX};
use parking_lot::Mutex;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tracing::error;

/// The searches that run or wait for a thread.
const SEARCHES_MAX: usize = 18;
/// The most memory of a running job: a decompressed batch, its page, and as much again for reads and aggregations.
const JOB_BYTES: usize = BATCH_BYTES_MAX + 2 * PAGE_BYTES_MAX;
/// As for the reader threads: about a tenth of a core that is shared with a busy reactor.
const NICENESS: i32 = 10;
/// How long a stopping node waits for searches to notice the stop.
const STOP_TIMEOUT: Duration = Duration::from_secs(1);

pub(crate) struct Pool {
    threads: Mutex<Option<(Runtime, usize)>>,
    places: Arc<Semaphore>,
    memory_bytes_max: usize,
    /// Each running job holds a clone.
    running: Arc<()>,
}

/// The place of one search. Its jobs stop when this is dropped.
pub(crate) struct Admission(Arc<Place>);

/// Lives until the last job of a search has ended.
pub(crate) struct Place {
    is_cancelled: AtomicBool,
    _permit: OwnedSemaphorePermit,
}

impl Pool {
    pub(crate) fn new(memory_bytes_max: usize) -> Self {
        let places = Arc::new(Semaphore::new(SEARCHES_MAX));
        Pool { threads: Mutex::new(None), places, memory_bytes_max, running: Arc::default() }
    }

    /// Returns the memory that is set aside for the running jobs.
    pub(crate) fn memory_bytes(&self) -> usize {
        ((Arc::strong_count(&self.running) - 1) * JOB_BYTES).min(self.memory_bytes_max)
    }

    /// Returns `None` if too many searches wait.
    pub(crate) fn admit(&self) -> Option<Admission> {
        let _permit = Arc::clone(&self.places).try_acquire_owned().ok()?;
        Some(Admission(Arc::new(Place { is_cancelled: AtomicBool::new(false), _permit })))
    }

    /// Returns the number of jobs into which one search is divided.
    pub(crate) fn width(&self) -> usize {
        self.with_threads(|_, width| width).unwrap_or(1)
    }

    /// Starts `job` when a thread is free. The future returns `None` if the job has panicked or could not start.
    pub(crate) fn run<T: Send + 'static, F: FnOnce(&Place) -> T + Send + 'static>(
        &self,
        admission: &Admission,
        job: F,
    ) -> impl Future<Output = Option<T>> + use<T, F> {
        let (place, count) = (Arc::clone(&admission.0), Arc::downgrade(&self.running));
        let job = move || {
            let _counted = count.upgrade();
            (!place.is_cancelled()).then(|| as_class(IoClass::ColdRead, || job(&place)))
        };
        let running = self.with_threads(|threads, _| threads.spawn_blocking(job));
        async { running?.await.inspect_err(|error| error!("a search has failed: {error}")).ok()? }
    }

    /// Waits a short time for the running jobs. Call it outside an event loop.
    pub(crate) fn stop(&self) {
        self.places.close();
        let threads = self.threads.lock().take();
        if let Some((threads, _)) = threads {
            threads.shutdown_timeout(STOP_TIMEOUT);
        }
    }

    fn with_threads<T>(&self, work: impl FnOnce(&Runtime, usize) -> T) -> Option<T> {
        let mut threads = self.threads.lock();
        if threads.is_none() {
            let width = width(std::thread::available_parallelism().map_or(1, NonZero::get), self.memory_bytes_max);
            let mut builder = Builder::new_current_thread();
            // One more, so that a short search does not wait for a long one.
            builder.max_blocking_threads(width + 1).thread_name("search").on_thread_start(lower_priority);
            *threads = Some((builder.build().ok()?, width));
        }
        threads.as_ref().map(|(threads, width)| work(threads, *width))
    }
}

impl Drop for Pool {
    fn drop(&mut self) {
        // A runtime that is dropped in an event loop would panic.
        if let Some((threads, _)) = self.threads.get_mut().take() {
            threads.shutdown_background();
        }
    }
}

impl Place {
    /// Returns whether the client has gone.
    pub(crate) fn is_cancelled(&self) -> bool {
        self.is_cancelled.load(Ordering::Relaxed)
    }
}

impl Drop for Admission {
    fn drop(&mut self) {
        self.0.is_cancelled.store(true, Ordering::Relaxed);
    }
}

/// Returns half of the cores, or fewer if the memory does not hold so many jobs and one more.
fn width(cores: usize, memory_bytes: usize) -> usize {
    (cores / 2).min((memory_bytes / JOB_BYTES).saturating_sub(1)).max(1)
}

/// Lowers the priority of the calling thread.
pub(crate) fn lower_priority() {
    chronik_platform::platform().lower_thread_priority(NICENESS);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_memory_limits_the_threads() {
        assert_eq!([0, 5, 100].map(|jobs| width(64, jobs * JOB_BYTES)), [1, 4, 32]);
    }
}
