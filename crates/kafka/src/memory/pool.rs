//! An amount of memory that connections reserve, and the queue in which they wait for it.
//!
//! The queue is fair by bytes (weighted fair queueing): reservations of one size are granted in their order, a small one
//! passes large ones, and a large one is granted after each other connection has had about as many bytes.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::SeqCst;

use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};
use tokio::time::{Instant, sleep_until};

/// While no connection waits, a reservation takes no lock.
pub(crate) struct Pool {
    limit_bytes: usize,
    held_bytes: AtomicUsize,
    /// The sum over the queue. It changes under the lock.
    wanted_bytes: AtomicUsize,
    queue: Mutex<Queue>,
    /// Signals that a connection has begun to wait.
    shortage: Notify,
}

#[derive(Default)]
struct Queue {
    waiting: BTreeMap<Ticket, (usize, oneshot::Sender<()>)>,
    /// The bytes that a connection would have got by now, if all grants had been divided evenly among the waiting ones.
    served_bytes: u64,
    waits: u64,
    /// The bytes that their holders are about to give up.
    leaving_bytes: usize,
}

/// The value of `served_bytes` at which a reservation is due, and its number.
type Ticket = (u64, u64);

/// The use of a share of the budget.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MemoryUse {
    /// The bytes that connections have reserved.
    pub held_bytes: usize,
    /// The connections that wait now.
    pub waiting: usize,
    /// The waits since the start.
    pub waits: u64,
}

/// The bytes that one connection holds of a pool, until it is dropped.
pub(crate) struct Reservation {
    pool: Arc<Pool>,
    bytes: Cell<usize>,
    /// The bytes count in `leaving_bytes`.
    is_leaving: Cell<bool>,
    is_waiting: Cell<bool>,
}

impl Pool {
    pub(crate) fn new(limit_bytes: usize) -> Arc<Self> {
        let (held_bytes, wanted_bytes, queue, shortage) = Default::default();
        Arc::new(Pool { limit_bytes, held_bytes, wanted_bytes, queue, shortage })
    }

    pub(crate) fn limit_bytes(&self) -> usize {
        self.limit_bytes
    }

    pub(crate) fn free_bytes(&self) -> usize {
        self.limit_bytes.saturating_sub(self.held_bytes.load(SeqCst))
    }

    pub(crate) fn usage(&self) -> MemoryUse {
        let queue = self.queue.lock();
        MemoryUse { held_bytes: self.held_bytes.load(SeqCst), waiting: queue.waiting.len(), waits: queue.waits }
    }

    /// Returns the bytes that a reservation counts as. One that exceeds the pool passes alone, and leaves room for small ones.
    fn counted(&self, bytes: usize) -> usize {
        bytes.min(self.limit_bytes - self.limit_bytes / 8)
    }

    fn take(&self, bytes: usize) -> bool {
        let add = |held: usize| Some(held + bytes).filter(|sum| *sum <= self.limit_bytes);
        self.held_bytes.try_update(SeqCst, SeqCst, add).is_ok()
    }

    fn give_back(&self, bytes: usize) {
        // `enqueue` touches the two counters in the opposite order, so one of the two calls grants.
        self.held_bytes.fetch_sub(bytes, SeqCst);
        if self.wanted_bytes.load(SeqCst) > 0 {
            self.grant(&mut self.queue.lock());
        }
    }

    fn enqueue(&self, bytes: usize, granted: oneshot::Sender<()>) -> Ticket {
        let mut queue = self.queue.lock();
        queue.waits += 1;
        let ticket = (queue.served_bytes + bytes as u64, queue.waits);
        queue.waiting.insert(ticket, (bytes, granted));
        self.wanted_bytes.fetch_add(bytes, SeqCst);
        self.grant(&mut queue);
        drop(queue);
        self.shortage.notify_waiters();
        ticket
    }

    fn grant(&self, queue: &mut Queue) {
        while let Some(first) = queue.waiting.first_entry().filter(|first| self.take(first.get().0)) {
            let (bytes, granted) = first.remove();
            self.wanted_bytes.fetch_sub(bytes, SeqCst);
            queue.served_bytes += bytes.div_ceil(queue.waiting.len() + 1) as u64;
            // A cancelled wait finds its ticket gone, and so knows of the grant.
            let _ = granted.send(());
        }
    }
}

impl Reservation {
    pub(crate) fn none(pool: &Arc<Pool>) -> Self {
        let (bytes, is_leaving, is_waiting) = Default::default();
        Reservation { pool: Arc::clone(pool), bytes, is_leaving, is_waiting }
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes.get()
    }

    pub(crate) fn is_waiting(&self) -> bool {
        self.is_waiting.get()
    }

    /// Changes the size. Returns false, and changes nothing, if it would have to wait.
    pub(crate) fn try_resize(&self, bytes: usize) -> bool {
        let (pool, bytes) = (&self.pool, self.pool.counted(bytes));
        if bytes <= self.bytes() {
            self.set(bytes);
            return true;
        }
        let is_taken = pool.wanted_bytes.load(SeqCst) == 0 && pool.take(bytes - self.bytes());
        if is_taken {
            self.stop_leaving(self.bytes.replace(bytes));
        }
        is_taken
    }

    /// Changes the size. It holds nothing while it waits, so two connections never wait for each other.
    pub(crate) async fn resize(&self, bytes: usize) {
        if self.try_resize(bytes) {
            return;
        }
        self.release();
        let (bytes, (grant, granted)) = (self.pool.counted(bytes), oneshot::channel());
        let _wait = Wait { reservation: self, ticket: self.pool.enqueue(bytes, grant), bytes };
        self.is_waiting.set(true);
        let _ = granted.await;
    }

    /// Counts memory that is in use already, also beyond the limit. Further reservations then wait.
    pub(crate) fn set(&self, bytes: usize) {
        let bytes = self.pool.counted(bytes);
        let before = self.bytes.replace(bytes);
        if bytes > before {
            self.pool.held_bytes.fetch_add(bytes - before, SeqCst);
        } else if bytes < before {
            self.pool.give_back(before - bytes);
        }
        self.stop_leaving(before);
    }

    pub(crate) fn release(&self) {
        self.set(0);
    }

    /// Returns when waiting connections need these bytes, but not before `earliest`. The caller then has to release them.
    pub(crate) async fn until_needed(&self, earliest: Instant) {
        if self.bytes() == 0 {
            return std::future::pending().await;
        }
        // Boxed, so that its timer does not enlarge each idle connection.
        Box::pin(async {
            sleep_until(earliest).await;
            loop {
                let shortage = self.pool.shortage.notified();
                if self.begin_leaving() {
                    return;
                }
                shortage.await;
            }
        })
        .await
    }

    /// Returns false if the free bytes and those of other leaving holders are enough for all waiting connections.
    fn begin_leaving(&self) -> bool {
        let (pool, mut queue) = (&self.pool, self.pool.queue.lock());
        let (held, wanted) = (pool.held_bytes.load(SeqCst), pool.wanted_bytes.load(SeqCst));
        if wanted > 0 && held + wanted > pool.limit_bytes + queue.leaving_bytes && !self.is_leaving.replace(true) {
            queue.leaving_bytes += self.bytes();
        }
        self.is_leaving.get()
    }

    fn stop_leaving(&self, bytes: usize) {
        if self.is_leaving.take() {
            self.pool.queue.lock().leaving_bytes -= bytes;
            // Other holders have stayed because of these bytes.
            self.pool.shortage.notify_waiters();
        }
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.release();
    }
}

/// A place in the queue. Dropping it leaves the queue, or hands the granted bytes to the reservation.
struct Wait<'a> {
    reservation: &'a Reservation,
    ticket: Ticket,
    bytes: usize,
}

impl Drop for Wait<'_> {
    fn drop(&mut self) {
        let Reservation { pool, bytes, is_waiting, .. } = self.reservation;
        is_waiting.set(false);
        let mut queue = pool.queue.lock();
        if queue.waiting.remove(&self.ticket).is_some() {
            pool.wanted_bytes.fetch_sub(self.bytes, SeqCst);
            pool.grant(&mut queue);
        } else {
            bytes.set(bytes.get() + self.bytes);
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use futures_util::future::LocalBoxFuture;

    use super::*;

    fn reservations<const N: usize>(pool: &Arc<Pool>) -> [Reservation; N] {
        std::array::from_fn(|_| Reservation::none(pool))
    }

    fn is_granted(wait: &mut LocalBoxFuture<'_, ()>) -> bool {
        wait.now_or_never().is_some()
    }

    #[track_caller]
    fn queued(reservation: &Reservation, bytes: usize) -> LocalBoxFuture<'_, ()> {
        let mut wait = reservation.resize(bytes).boxed_local();
        assert!(!is_granted(&mut wait));
        wait
    }

    #[test]
    fn equal_reservations_keep_their_order_and_a_small_one_passes() {
        let pool = Pool::new(100);
        let [holder, first, second, small] = reservations(&pool);
        assert!(holder.try_resize(usize::MAX));
        let (mut first_wait, mut second_wait) = (queued(&first, 60), queued(&second, 60));
        assert!(small.resize(10).now_or_never().is_some());
        holder.release();
        assert_eq!((is_granted(&mut second_wait), is_granted(&mut first_wait)), (false, true));
        first.release();
        assert!(is_granted(&mut second_wait));
        assert_eq!(pool.usage(), MemoryUse { held_bytes: 70, waiting: 0, waits: 3 });
    }

    #[test]
    fn small_reservations_do_not_starve_a_large_one() {
        let pool = Pool::new(100);
        let [large, small @ ..] = reservations::<3>(&pool);
        small[1].set(30);
        let mut wait = queued(&large, 80);
        // The small ones overlap, so that the pool would never have 80 bytes free.
        assert!((0..10).any(|turn| {
            small[turn % 2].resize(30).now_or_never();
            small[1 - turn % 2].release();
            is_granted(&mut wait)
        }));
    }

    #[test]
    fn a_cancelled_wait_loses_no_memory() {
        for is_granted_before in [false, true] {
            let pool = Pool::new(100);
            let [holder, other] = reservations(&pool);
            holder.set(80);
            let wait = queued(&other, 50);
            holder.set(if is_granted_before { 0 } else { 70 });
            drop(wait);
            drop((holder, other));
            assert_eq!((pool.usage().held_bytes, pool.wanted_bytes.load(SeqCst)), (0, 0));
        }
    }

    #[test]
    fn no_more_holders_leave_than_are_needed() {
        let pool = Pool::new(100);
        let [first, second, holders @ ..] = reservations::<12>(&pool);
        holders.iter().for_each(|holder| holder.set(10));
        let leaving = || holders.iter().filter(|holder| holder.begin_leaving()).count();
        assert_eq!(leaving(), 0);
        let mut waits = [queued(&first, 10), queued(&second, 15)];
        assert_eq!(leaving(), 3);
        holders[..3].iter().for_each(Reservation::release);
        assert!(waits.iter_mut().all(is_granted));
        assert_eq!((leaving(), pool.queue.lock().leaving_bytes), (0, 0));
    }

    #[test]
    fn threads_keep_to_the_limit_and_all_finish() {
        let (pool, used) = (&Pool::new(100), &AtomicUsize::new(0));
        let work = move |seed: usize| async move {
            let reservation = Reservation::none(pool);
            for bytes in (0..500).map(|step| step * seed % 80) {
                reservation.resize(bytes).await;
                assert!(used.fetch_add(bytes, SeqCst) + bytes <= 100);
                tokio::task::yield_now().await;
                used.fetch_sub(bytes, SeqCst);
            }
        };
        std::thread::scope(|scope| {
            for seed in [7, 11, 13, 17] {
                scope.spawn(move || chronik_runtime::thread::event_loop().unwrap().block_on(work(seed)));
            }
        });
        assert_eq!(pool.usage().held_bytes, 0);
    }
}
