//! The reader threads: they wait for the disk in the place of an event loop.
//!
//! A thread starts when a read needs it, and ends after ten idle seconds. Reads that no commit waits for have
//! threads with a lower priority, so that a reactor or a commit does not wait for a core behind them.

use std::cell::{Cell, RefCell};
use std::io;
use std::sync::Arc;

use chronik_log::disk::{IoClass, as_class};
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::sync::Semaphore;

use crate::blocking::on_a_thread_of;

/// Reads of one class that one event loop runs at once. No class waits for the threads of another.
const AT_ONCE: usize = 8;
/// A background reader gets about a tenth of a core that it shares with a busy reactor.
const BACKGROUND_NICENESS: i32 = 10;

thread_local! {
    static LIMITS: RefCell<Vec<(IoClass, Arc<Semaphore>)>> = const { RefCell::new(Vec::new()) };
    static BACKGROUND: RefCell<Option<Handle>> = const { RefCell::new(None) };
    static IS_BACKGROUND_READER: Cell<bool> = const { Cell::new(false) };
}

/// Gives the current thread's event loop its background readers. Dropping the result waits for their reads.
pub(crate) fn start_background_readers() -> io::Result<Runtime> {
    let lower_priority = || {
        IS_BACKGROUND_READER.set(true);
        chronik_platform::platform().lower_thread_priority(BACKGROUND_NICENESS);
    };
    let pool = Builder::new_current_thread().thread_name("reader").on_thread_start(lower_priority).build()?;
    BACKGROUND.set(Some(pool.handle().clone()));
    Ok(pool)
}

/// Returns whether this thread has a lower priority, which a thread that it starts would inherit.
pub fn is_background_reader() -> bool {
    IS_BACKGROUND_READER.get()
}

/// Runs `read` on a reader thread, with its I/O scheduled as `class`. A read that has begun is finished also if the
/// future is dropped.
pub async fn on_reader_thread<T: Send + 'static>(class: IoClass, read: impl FnOnce() -> T + Send + 'static) -> T {
    let permit = limit(class).acquire_owned().await;
    let is_urgent = matches!(class, IoClass::Commit | IoClass::Replication);
    let pool = BACKGROUND.with_borrow(Clone::clone).filter(|_| !is_urgent).unwrap_or_else(Handle::current);
    on_a_thread_of(pool, move || {
        let _permit = permit;
        as_class(class, read)
    })
    .await
}

/// Stops counting this thread's present reads. Those of a disk that hangs would keep their places for ever.
pub(crate) fn renew_limits() {
    LIMITS.take().into_iter().for_each(|(_, limit)| limit.close());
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

#[cfg(test)]
mod tests {
    use rustix::process::getpriority_process;

    use super::*;
    use crate::thread::event_loop;

    #[test]
    #[cfg_attr(not(target_os = "linux"), ignore = "only Linux has a niceness for each thread")]
    fn only_reads_that_no_commit_waits_for_have_a_lower_priority() {
        let _readers = start_background_readers().unwrap();
        let niceness = || getpriority_process(None).unwrap();
        let (own, event_loop) = (niceness(), event_loop().unwrap());
        let of = |class| event_loop.block_on(on_reader_thread(class, niceness));
        assert_eq!(of(IoClass::ColdRead), (own + BACKGROUND_NICENESS).min(19));
        assert_eq!([of(IoClass::Commit), of(IoClass::Replication)], [own, own]);
        assert!(event_loop.block_on(on_reader_thread(IoClass::Move, is_background_reader)) && !is_background_reader());
    }
}
