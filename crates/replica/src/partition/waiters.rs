//! Requests that wait for a partition to change. Waiting costs nothing until it does.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use parking_lot::Mutex;
use tokio::sync::Notify;

/// One request or fetch session, on however many partitions; or one connection, for however many of its requests.
#[derive(Default)]
pub struct Waiter {
    wake: Notify,
    /// By the number that the waiter gave to each partition: it is in `changed`. Empty for a waiter that does not ask which changed.
    is_noted: Box<[AtomicBool]>,
    changed: Mutex<Vec<usize>>,
}

impl Waiter {
    /// Creates a waiter that records which of its partitions have changed. They have the numbers below `count`.
    pub fn of_partitions(count: usize) -> Self {
        Waiter { is_noted: (0..count).map(|_| AtomicBool::new(false)).collect(), ..Waiter::default() }
    }

    /// Returns after a change, perhaps one of before this call.
    pub async fn notified(&self) {
        self.wake.notified().await;
    }

    /// The partition with this number has changed.
    pub fn note(&self, number: usize) {
        if let Some(is_noted) = self.is_noted.get(number) {
            if is_noted.swap(true, Ordering::AcqRel) {
                return;
            }
            self.changed.lock().push(number);
        }
        self.wake.notify_one();
    }

    /// The partitions that have changed since the last call, each once. A change of one from here on is noted again, so the
    /// caller looks at them afterwards.
    pub fn take_changed(&self) -> Vec<usize> {
        let changed = std::mem::take(&mut *self.changed.lock());
        for number in &changed {
            self.is_noted[*number].swap(false, Ordering::AcqRel);
        }
        changed
    }
}

/// The requests that wait for a change of one partition.
#[derive(Default)]
pub struct Waiters {
    /// So that an append to a partition nobody waits for takes no lock.
    count: AtomicUsize,
    /// Each with the number that it gave to this partition.
    waiting: Mutex<Vec<(Arc<Waiter>, usize)>>,
}

impl Waiters {
    /// Registers `waiter`, which knows this partition by `number`.
    pub fn add(&self, waiter: &Arc<Waiter>, number: usize) {
        let mut waiting = self.waiting.lock();
        waiting.push((Arc::clone(waiter), number));
        self.count.store(waiting.len(), Ordering::SeqCst);
    }

    /// Takes out what was added once.
    pub fn remove(&self, waiter: &Arc<Waiter>, number: usize) {
        let mut waiting = self.waiting.lock();
        // From the end, because fetch sessions stay for long and requests come and go.
        if let Some(index) = waiting.iter().rposition(|(other, its)| *its == number && Arc::ptr_eq(other, waiter)) {
            waiting.swap_remove(index);
        }
        self.count.store(waiting.len(), Ordering::SeqCst);
    }

    /// Wakes everyone and keeps them: each leaves by itself.
    pub fn wake_all(&self) {
        if self.count.load(Ordering::SeqCst) > 0 {
            self.waiting.lock().iter().for_each(|(waiter, number)| waiter.note(*number));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_is_noted_once_until_it_is_taken() {
        let (first, second) = (Waiters::default(), Waiters::default());
        let waiter = Arc::new(Waiter::of_partitions(2));
        first.add(&waiter, 0);
        second.add(&waiter, 1);
        second.wake_all();
        second.wake_all();
        assert_eq!(waiter.take_changed(), [1]);
        assert!(waiter.take_changed().is_empty());
        second.wake_all();
        first.wake_all();
        assert_eq!(waiter.take_changed(), [1, 0]);
        second.remove(&waiter, 1);
        second.wake_all();
        assert!(waiter.take_changed().is_empty());
    }
}
