//! Measures the processor time and the heap memory of one operation.

use std::alloc::{GlobalAlloc, Layout, System};
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::{Duration, Instant};

static LIVE_BYTES: AtomicUsize = AtomicUsize::new(0);
static PEAK_BYTES: AtomicUsize = AtomicUsize::new(0);

struct Counting;

#[global_allocator]
static ALLOCATOR: Counting = Counting;

/// The program has one thread, so loads and stores are enough.
fn count(freed_bytes: usize, taken_bytes: usize) {
    let live_bytes = LIVE_BYTES.load(Relaxed) + taken_bytes - freed_bytes;
    LIVE_BYTES.store(live_bytes, Relaxed);
    PEAK_BYTES.store(PEAK_BYTES.load(Relaxed).max(live_bytes), Relaxed);
}

// SAFETY: every call goes to the system's allocator unchanged.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        count(0, layout.size());
        // SAFETY: the caller keeps the same contract.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        count(layout.size(), 0);
        // SAFETY: the caller keeps the same contract.
        unsafe { System.dealloc(block, layout) }
    }

    unsafe fn realloc(&self, block: *mut u8, layout: Layout, bytes: usize) -> *mut u8 {
        count(layout.size(), bytes);
        // SAFETY: the caller keeps the same contract.
        unsafe { System.realloc(block, layout, bytes) }
    }
}

/// Runs an operation and prints its row of the table. Without Linux's `schedstat` the time is that of the clock.
pub(crate) fn measure<R>(name: &str, operation: impl FnOnce() -> R, describe: impl FnOnce(&R) -> String) -> R {
    let (used, began, before_bytes) = (processor_time(), Instant::now(), LIVE_BYTES.load(Relaxed));
    PEAK_BYTES.store(before_bytes, Relaxed);
    let result = operation();
    let peak = mebibytes(PEAK_BYTES.load(Relaxed) - before_bytes);
    let time = processor_time().zip(used).map_or(began.elapsed(), |(now, before)| now - before);
    println!("| {name} | {:.1} ms | {peak} | {} |", time.as_secs_f64() * 1e3, describe(&result));
    result
}

pub(crate) fn mebibytes(bytes: usize) -> String {
    format!("{:.1} MiB", bytes as f64 / f64::from(1 << 20))
}

fn processor_time() -> Option<Duration> {
    // Makes the scheduler update the counter.
    std::thread::yield_now();
    let counters = std::fs::read_to_string("/proc/thread-self/schedstat").ok()?;
    counters.split(' ').next()?.parse().ok().map(Duration::from_nanos)
}
