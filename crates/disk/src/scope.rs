//! The purpose of a thread's reads and writes. It is set for a scope, so the code in between need not pass it on.

use std::cell::Cell;

use chronik_state::disk::schedule::IoClass;

/// The way in which a [`ScheduledDisk`](super::ScheduledDisk) treats the calls of a thread.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Scope {
    Unscheduled,
    Class(IoClass),
    CacheOnly,
}

thread_local! {
    static SCOPE: Cell<Scope> = const { Cell::new(Scope::Unscheduled) };
}

impl Scope {
    pub(super) fn current() -> Scope {
        SCOPE.get()
    }

    pub(super) fn run<T>(self, work: impl FnOnce() -> T) -> T {
        struct Restore(Scope);
        impl Drop for Restore {
            fn drop(&mut self) {
                SCOPE.set(self.0);
            }
        }
        let _restore = Restore(SCOPE.replace(self));
        work()
    }

    /// Returns the class, unless its calls never wait for a turn.
    pub(super) fn background_class(self) -> Option<IoClass> {
        match self {
            Scope::Class(IoClass::Commit) | Scope::Unscheduled | Scope::CacheOnly => None,
            Scope::Class(class) => Some(class),
        }
    }
}

/// Runs `work` as a part of `class`: its reads, writes and syncs wait for their turn. It should hold no lock that an append needs.
pub fn as_class<T>(class: IoClass, work: impl FnOnce() -> T) -> T {
    Scope::Class(class).run(work)
}

/// Runs `work` outside the caller's class, because it holds a lock that appends need.
pub fn unscheduled<T>(work: impl FnOnce() -> T) -> T {
    Scope::Unscheduled.run(work)
}

/// As [`as_class`], unless the caller works for producers that wait.
pub fn as_class_unless_commit<T>(class: IoClass, work: impl FnOnce() -> T) -> T {
    if Scope::current() == Scope::Class(IoClass::Commit) { work() } else { as_class(class, work) }
}

/// Runs `work` on a thread that must not wait for the disk. Opening a file, listing a directory and reading bytes that are
/// not in the page cache fail with [`std::io::ErrorKind::WouldBlock`].
pub fn from_cache_only<T>(work: impl FnOnce() -> T) -> T {
    Scope::CacheOnly.run(work)
}

/// Returns whether this thread is within [`from_cache_only`].
pub fn is_cache_only() -> bool {
    Scope::current() == Scope::CacheOnly
}
