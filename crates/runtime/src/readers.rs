//! The reader threads: they wait for the disk in the place of an event loop.
//!
//! A thread starts when a read needs it, and ends after ten idle seconds.

use std::cell::RefCell;
use std::sync::Arc;

use chronik_log::disk::{IoClass, as_class};
use tokio::sync::Semaphore;

use crate::blocking::on_another_thread;

/// Reads of one class that one event loop runs at once. No class waits for the threads of another.
const AT_ONCE: usize = 8;

thread_local! {
    static LIMITS: RefCell<Vec<(IoClass, Arc<Semaphore>)>> = const { RefCell::new(Vec::new()) };
}

/// Runs `read` on a reader thread, with its I/O scheduled as `class`. A read that has begun is finished also if the
/// future is dropped.
pub async fn on_reader_thread<T: Send + 'static>(class: IoClass, read: impl FnOnce() -> T + Send + 'static) -> T {
    let permit = limit(class).acquire_owned().await;
    on_another_thread(move || {
        let _permit = permit;
        as_class(class, read)
    })
    .await
}

fn limit(class: IoClass) -> Arc<Semaphore> {
    LIMITS.with_borrow_mut(|limits| {
        let index = limits.iter().position(|(known, _)| *known == class).unwrap_or_else(|| {
            limits.push((class, Arc::new(Semaphore::new(AT_ONCE))));
            limits.len() - 1
        });
        Arc::clone(&limits[index].1)
    })
}
