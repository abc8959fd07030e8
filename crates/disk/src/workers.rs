//! Threads that wait for the disk side by side, so that a file system can put many syncs into one commit of its journal.
//!
//! They start on demand and end when idle. Starting them for each call would cost as much processor time as a round of
//! large batches does.

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::Duration;

use parking_lot::{Condvar, Mutex};

/// The threads of one call, its caller included.
const THREADS_MAX: usize = 32;
const IDLE_MAX: Duration = Duration::from_secs(5);

type Step<'a> = &'a (dyn Fn(usize) -> io::Result<()> + Sync);

/// The idle threads, the most recently used last.
static IDLE: Mutex<Vec<Arc<Worker>>> = Mutex::new(Vec::new());

#[derive(Default)]
struct Worker {
    job: Mutex<Option<Arc<Job>>>,
    assigned: Condvar,
}

/// The steps of one call.
struct Job {
    count: usize,
    next: AtomicUsize,
    progress: Mutex<Progress>,
    left: Condvar,
}

struct Progress {
    /// None once the caller has returned.
    step: Option<Step<'static>>,
    /// The workers that hold `step`.
    workers: usize,
    failed: Option<(usize, io::Error)>,
}

/// See [`Disk::for_each`](super::Disk::for_each).
pub(super) fn for_each(count: usize, step: Step<'_>) -> Result<(), (usize, io::Error)> {
    if count <= 1 {
        return (0..count).try_for_each(|index| step(index).map_err(|error| (index, error)));
    }
    // SAFETY: a worker takes the reference from `Progress::step` and counts itself under one lock. `Closing` removes the
    // reference and waits until that count is zero, before this function returns or unwinds.
    let shared = unsafe { std::mem::transmute::<Step<'_>, Step<'static>>(step) };
    let progress = Mutex::new(Progress { step: Some(shared), workers: 0, failed: None });
    let job = Arc::new(Job { count, next: AtomicUsize::new(0), progress, left: Condvar::new() });
    let closing = Closing(&job);
    for _ in 1..count.min(THREADS_MAX) {
        if job.next.load(Ordering::Relaxed) < count {
            assign(&job);
        }
    }
    job.work(step);
    drop(closing);
    job.progress.lock().failed.take().map_or(Ok(()), Err)
}

struct Closing<'a>(&'a Job);

impl Drop for Closing<'_> {
    fn drop(&mut self) {
        let mut progress = self.0.progress.lock();
        progress.step = None;
        self.0.left.wait_while(&mut progress, |progress| progress.workers > 0);
    }
}

fn assign(job: &Arc<Job>) {
    let idle = IDLE.lock().pop();
    if let Some(worker) = idle {
        *worker.job.lock() = Some(Arc::clone(job));
        worker.assigned.notify_one();
        return;
    }
    let worker = Arc::new(Worker { job: Mutex::new(Some(Arc::clone(job))), assigned: Condvar::new() });
    // If the system has no thread to give, the others do more steps.
    let _ = thread::Builder::new().name("sync".to_owned()).spawn(move || worker.run());
}

impl Worker {
    fn run(self: Arc<Self>) {
        while let Some(job) = self.next_job() {
            let mut progress = job.progress.lock();
            progress.workers += 1;
            let step = progress.step;
            drop(progress);
            step.into_iter().for_each(|step| job.work(step));
            // Before the caller goes on, so that its next call finds this thread.
            IDLE.lock().push(Arc::clone(&self));
            let mut progress = job.progress.lock();
            progress.workers -= 1;
            if progress.workers == 0 {
                job.left.notify_one();
            }
        }
    }

    /// Returns none after a long idle time, when no caller can find this thread any more.
    fn next_job(self: &Arc<Self>) -> Option<Arc<Job>> {
        let mut job = self.job.lock();
        while job.is_none() {
            if self.assigned.wait_for(&mut job, IDLE_MAX).timed_out() {
                let mut idle = IDLE.lock();
                if let Some(index) = idle.iter().position(|worker| Arc::ptr_eq(worker, self)) {
                    idle.remove(index);
                    return None;
                }
            }
        }
        job.take()
    }
}

impl Job {
    fn work(&self, step: Step<'_>) {
        loop {
            let index = self.next.fetch_add(1, Ordering::Relaxed);
            if index >= self.count {
                return;
            }
            let done = catch_unwind(AssertUnwindSafe(|| step(index)));
            if let Err(error) = done.unwrap_or_else(|_| Err(io::Error::other("the call panicked; this is a bug"))) {
                self.next.store(self.count, Ordering::Relaxed);
                self.progress.lock().failed.get_or_insert((index, error));
            }
        }
    }
}
