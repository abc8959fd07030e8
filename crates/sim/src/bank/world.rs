//! The shared state of a run, and the executor that runs its tasks in the order of a virtual clock.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

use super::audit::Books;
use super::cluster::Cluster;
use super::group_coordinator::GroupCoordinator;
use super::member::Owners;
use super::transaction_coordinator::TransactionCoordinator;
use super::{Outcome, Statistics};
use crate::random::Random;

/// Ends the run unless the condition holds. Unlike a panic it prints nothing: runs without a rule are meant to fail.
macro_rules! check {
    ($condition:expr, $($message:tt)+) => {
        if !$condition {
            std::panic::resume_unwind(Box::new(format!($($message)+)));
        }
    };
}
pub(super) use check;

pub(super) type Sim = Rc<World>;
type Task = Pin<Box<dyn Future<Output = ()>>>;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Phase {
    Faults,
    /// No new faults; the clients go on.
    Healing,
    /// Writing clients end, also in the middle of a transaction.
    Closing,
    Done,
}

pub(super) struct World {
    pub(super) phase: Cell<Phase>,
    pub(super) cluster: RefCell<Cluster>,
    pub(super) transactions: RefCell<TransactionCoordinator>,
    pub(super) groups: RefCell<GroupCoordinator>,
    pub(super) books: RefCell<Books>,
    pub(super) owners: RefCell<Owners>,
    /// The share of messages that are delayed, and of those that are repeated. Half as many are lost.
    pub(super) network_fault_percent: u64,
    /// The share of tellers that use the classic group protocol.
    pub(super) classic_percent: u64,
    random: RefCell<Random>,
    now_ms: Cell<i64>,
    /// When the running task wants to continue.
    wake_ms: Cell<i64>,
    tasks: RefCell<BTreeMap<(i64, i64), Task>>,
    last_id: Cell<i64>,
    statistics: RefCell<Statistics>,
    trace: Option<RefCell<Vec<String>>>,
}

impl World {
    pub(super) fn new(seed: u64, is_traced: bool) -> Sim {
        let mut random = Random::new(seed);
        Rc::new(World {
            phase: Cell::new(Phase::Faults),
            cluster: RefCell::new(Cluster::new(&mut random)),
            transactions: RefCell::default(),
            groups: RefCell::default(),
            books: RefCell::default(),
            owners: RefCell::default(),
            network_fault_percent: *random.pick(&[1, 3, 8]),
            classic_percent: *random.pick(&[0, 0, 40, 80]),
            random: RefCell::new(random),
            now_ms: Cell::new(0),
            wake_ms: Cell::new(0),
            tasks: RefCell::default(),
            last_id: Cell::new(0),
            statistics: RefCell::default(),
            trace: is_traced.then(RefCell::default),
        })
    }

    /// Runs `main` and the tasks that it spawns until [`Phase::Done`]. Tasks wait only in [`World::sleep`].
    pub(super) fn run(&self, main: impl Future<Output = ()> + 'static) {
        self.spawn(main);
        while self.phase.get() < Phase::Done {
            let ((at_ms, _), mut task) = self.tasks.borrow_mut().pop_first().expect("the main task is waiting");
            self.now_ms.set(at_ms);
            if task.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending() {
                self.tasks.borrow_mut().insert((self.wake_ms.get(), self.unique_id()), task);
            }
        }
    }

    pub(super) fn finish(&self, failure: Option<String>) -> Outcome {
        // The tasks own references to the world.
        self.tasks.take();
        Outcome {
            failure,
            statistics: self.statistics.take(),
            trace: self.trace.iter().flat_map(RefCell::take).collect(),
        }
    }

    pub(super) fn spawn(&self, task: impl Future<Output = ()> + 'static) {
        self.tasks.borrow_mut().insert((self.now_ms(), self.unique_id()), Box::pin(task));
    }

    pub(super) async fn sleep(&self, duration_ms: i64) {
        let wake_ms = self.now_ms() + duration_ms;
        self.wake_ms.set(wake_ms);
        std::future::poll_fn(|_| if self.now_ms() < wake_ms { Poll::Pending } else { Poll::Ready(()) }).await;
    }

    pub(super) async fn sleep_up_to(&self, duration_ms: i64) {
        self.sleep(1 + self.below(duration_ms)).await;
    }

    pub(super) fn now_ms(&self) -> i64 {
        self.now_ms.get()
    }

    pub(super) fn unique_id(&self) -> i64 {
        self.last_id.update(|id| id + 1);
        self.last_id.get()
    }

    pub(super) fn below(&self, end: i64) -> i64 {
        self.random.borrow_mut().below(end as u64) as i64
    }

    pub(super) fn pick<T: Copy>(&self, choices: &[T]) -> T {
        *self.random.borrow_mut().pick(choices)
    }

    pub(super) fn chance(&self, percent: u64) -> bool {
        self.random.borrow_mut().chance(percent)
    }

    /// Decides whether a fault happens now, and counts it.
    pub(super) fn fault(&self, name: &'static str, percent: u64) -> bool {
        let happens = self.phase.get() == Phase::Faults && self.chance(percent);
        if happens {
            self.count(name);
        }
        happens
    }

    pub(super) fn count(&self, name: &'static str) {
        *self.statistics.borrow_mut().0.entry(name).or_default() += 1;
    }

    pub(super) fn note(&self, event: std::fmt::Arguments<'_>) {
        if let Some(trace) = &self.trace {
            trace.borrow_mut().push(format!("{:6} {event}", self.now_ms()));
        }
    }
}
