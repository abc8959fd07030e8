//! Whether the disk still answers one thread: the writes and syncs that it waits for, one at a time.

use std::sync::atomic::{AtomicU64, Ordering};

/// Counts the beginning and the end of each call: odd while one is open. Another thread reads it without waiting for the disk.
#[derive(Debug, Default)]
pub struct DiskCalls(AtomicU64);

impl DiskCalls {
    /// Runs `call`, which waits for the disk. Callers take turns.
    pub fn during<R>(&self, call: impl FnOnce() -> R) -> R {
        self.0.fetch_add(1, Ordering::Relaxed);
        let done = call();
        self.0.fetch_add(1, Ordering::Relaxed);
        done
    }

    /// Notes that the disk has answered a part of the open call, which gets a new number.
    pub fn note_progress(&self) {
        self.0.fetch_add(2, Ordering::Relaxed);
    }

    /// The number of the open call; none if the disk has answered all of them.
    pub fn open(&self) -> Option<u64> {
        let count = self.0.load(Ordering::Relaxed);
        (count % 2 == 1).then_some(count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_open_call_has_a_number_of_its_own() {
        let calls = DiskCalls::default();
        assert_eq!(calls.open(), None);
        let (first, second) = (calls.during(|| calls.open()), calls.during(|| calls.open()));
        assert!(first.is_some() && second.is_some() && first != second, "{first:?}, {second:?}");
        assert_eq!(calls.open(), None);
    }
}
