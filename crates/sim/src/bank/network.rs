//! Requests and responses that are lost, delayed and repeated.

use std::cell::{Cell, RefCell};
use std::fmt::Debug;
use std::rc::Rc;

use chronik_state::group::GroupError;
use chronik_state::partition::producers::ProducerError;
use chronik_state::transaction::TransactionError;

use super::world::{Sim, World};

const REQUEST_TIMEOUT_MS: i64 = 60;
const DELAY_MS: [i64; 3] = [40, 150, 600];
const ATTEMPTS: usize = 12;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Error {
    /// No response, no leader, or too few replicas. The request may have taken effect.
    Retriable,
    Partition(ProducerError),
    Transaction(TransactionError),
    Group(GroupError),
}

/// A request and the broker's handler for it.
pub(super) trait Request: Clone + Debug + 'static {
    type Response: Debug;

    async fn serve(&self, world: &Sim) -> Result<Self::Response, Error>;
}

/// Limits how late a request may arrive, where Kafka's protocol cannot tell it from a newer one.
#[derive(Clone, Debug, Default)]
pub(super) struct Validity(Rc<Cell<bool>>);

impl Validity {
    pub(super) fn end(&self) {
        self.0.set(true);
    }

    pub(super) fn check(&self) -> Result<(), Error> {
        if self.0.get() { Err(Error::Retriable) } else { Ok(()) }
    }
}

/// Sends a request until it succeeds or is refused, and gives up after some attempts.
pub(super) async fn retry<R: Request>(world: &Sim, request: &R) -> Result<R::Response, Error> {
    for _ in 0..ATTEMPTS {
        match call(world, request).await {
            Err(Error::Retriable) => world.sleep_up_to(10).await,
            result => return result,
        }
    }
    Err(Error::Retriable)
}

/// Sends a request once.
pub(super) async fn call<R: Request>(world: &Sim, request: &R) -> Result<R::Response, Error> {
    call_within(world, request, REQUEST_TIMEOUT_MS).await
}

pub(super) async fn call_within<R: Request>(world: &Sim, request: &R, timeout_ms: i64) -> Result<R::Response, Error> {
    let (inbox, deadline_ms) = (Rc::new(RefCell::new(None)), world.now_ms() + timeout_ms);
    world.spawn(deliver(world.clone(), request.clone(), 0, Rc::clone(&inbox)));
    if world.fault("repeated requests", world.network_fault_percent) {
        world.spawn(deliver(world.clone(), request.clone(), world.below(world.pick(&DELAY_MS)), Rc::default()));
    }
    while inbox.borrow().is_none() && world.now_ms() < deadline_ms {
        world.sleep(3).await;
    }
    inbox.take().unwrap_or(Err(Error::Retriable))
}

type Inbox<T> = Rc<RefCell<Option<Result<T, Error>>>>;

async fn deliver<R: Request>(world: Sim, request: R, delay_ms: i64, inbox: Inbox<R::Response>) {
    world.sleep(delay_ms).await;
    if arrives(&world).await {
        world.count("requests");
        let arrived_ms = world.now_ms();
        let response = request.serve(&world).await;
        world.note(format_args!("{request:?} from {arrived_ms}: {response:?}"));
        if arrives(&world).await {
            inbox.replace(Some(response));
        }
    }
}

async fn arrives(world: &World) -> bool {
    let is_delayed = world.fault("delayed messages", world.network_fault_percent);
    world.sleep_up_to(if is_delayed { world.pick(&DELAY_MS) } else { 1 }).await;
    !world.fault("lost messages", world.network_fault_percent.div_ceil(2))
}
