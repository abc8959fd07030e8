//! One shard: the machine of one partition of an internal topic, its log, and the requests that wait for it.
//!
//! An event is decided, appended and applied under one lock. Its reply is sent when the high watermark of the partition
//! has reached the offset at which the log ended at that moment.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use chronik_log::ReadRequest;
use chronik_log::batch::{self, ValidBatch};
use chronik_replica::partition::append::{AppendInfo, ProduceError};
use chronik_replica::partition::{Partition, PartitionWatch};
use chronik_runtime::clock::now_ms;
use chronik_state::group::Ticket;
use chronik_state::ids::{LeaderEpoch, Offset, TimestampMs};
use chronik_state::metadata::Image;
use chronik_wire::ErrorCode;
use parking_lot::Mutex;
use tokio::sync::oneshot;

use super::timer::NEVER;
use super::{LoadError, Machine, Shared};
use crate::error::CoordinatorError;
use crate::thread::ThreadContext;

/// Bytes of log that are replayed before the thread serves other tasks.
const LOAD_BYTES: usize = 256 << 10;

/// The machine of one partition, for one leadership of this node.
pub struct Shard<M: Machine> {
    pub partition: Arc<Partition>,
    /// The coordinator epoch.
    pub leader_epoch: LeaderEpoch,
    pub(super) shared: Arc<Shared<M>>,
    state: Mutex<State<M>>,
    /// A copy of the machine's deadline that needs no lock. It is sequentially consistent with the alarm of the timer
    /// task: either an event sees the alarm, or the task sees the deadline before it sleeps.
    next_deadline: AtomicI64,
}

enum State<M: Machine> {
    Active(Box<Active<M>>),
    Not(NotActive),
}

struct Active<M: Machine> {
    machine: M,
    requests: Requests<M::Reply>,
}

/// The requests that wait for a reply.
struct Requests<R> {
    waiting: BTreeMap<Ticket, oneshot::Sender<Answer<R>>>,
    next_ticket: u64,
    /// The end of the log.
    end_offset: Offset,
}

/// A reply, and how far the log must be committed before it is sent.
pub struct Answer<R> {
    pub reply: R,
    pub(super) end_offset: Offset,
}

/// The reason why a shard accepts no request.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum NotActive {
    Unloaded,
    Loading,
    Resigned,
}

impl From<NotActive> for ErrorCode {
    fn from(not_active: NotActive) -> Self {
        match not_active {
            NotActive::Unloaded | NotActive::Loading => ErrorCode::CoordinatorLoadInProgress,
            NotActive::Resigned => ErrorCode::NotCoordinator,
        }
    }
}

impl From<NotActive> for CoordinatorError {
    fn from(not_active: NotActive) -> Self {
        CoordinatorError::Code(not_active.into())
    }
}

/// Takes the records and replies of an event, under the lock of the shard.
pub struct Output<'a, M: Machine> {
    pub thread: &'a ThreadContext,
    pub(crate) shard: &'a Arc<Shard<M>>,
    /// The time of the event, by the clock of the runtime.
    pub now: TimestampMs,
    requests: &'a mut Requests<M::Reply>,
}

impl<M: Machine> Output<'_, M> {
    /// Appends a batch and returns its base offset. After an error the log holds nothing of it. A `privileged` batch is
    /// also accepted while the disk is full.
    pub fn append(&mut self, batch: ValidBatch<'_>, privileged: bool) -> Result<Offset, ProduceError> {
        let taken = self.shard.partition.append_internal(batch, now_ms(), privileged, self.shard.leader_epoch)?;
        Ok(self.appended(taken))
    }

    /// Starts the commit of a batch that the caller has appended. Returns its base offset.
    pub(crate) fn appended(&mut self, taken: AppendInfo) -> Offset {
        self.thread.confirm_at(taken.position, &self.shard.partition, taken.end_offset);
        self.requests.end_offset = self.requests.end_offset.max(taken.end_offset);
        taken.base_offset
    }

    /// Sends the replies when all records appended so far are committed.
    pub fn reply(&mut self, replies: impl IntoIterator<Item = (Ticket, M::Reply)>) {
        self.requests.send(replies);
    }
}

impl<M: Machine> Shard<M> {
    pub(super) fn new(shared: Arc<Shared<M>>, partition: Arc<Partition>, leader_epoch: LeaderEpoch) -> Arc<Self> {
        let state = Mutex::new(State::Not(NotActive::Unloaded));
        Arc::new(Shard { partition, leader_epoch, shared, state, next_deadline: AtomicI64::new(NEVER) })
    }

    /// Returns the handles of the machine.
    pub fn context(&self) -> &M::Context {
        &self.shared.context
    }

    /// Returns the time for the events of the machine.
    pub fn now_ms(&self) -> TimestampMs {
        self.shared.timer.clock.now_ms()
    }

    /// Feeds the event of a request to the machine. The receiver gets the reply.
    pub fn ask(
        self: &Arc<Self>,
        thread: &ThreadContext,
        now: TimestampMs,
        event: impl FnOnce(&mut M, Ticket) -> M::Effects,
    ) -> Result<oneshot::Receiver<Answer<M::Reply>>, NotActive> {
        let (sender, receiver) = oneshot::channel();
        self.change(thread, now, |machine, output| {
            let ticket = Ticket(output.requests.next_ticket);
            output.requests.next_ticket += 1;
            output.requests.waiting.insert(ticket, sender);
            let effects = event(machine, ticket);
            machine.carry_out(effects, output);
        })?;
        Ok(receiver)
    }

    /// Feeds an event without a request to the machine.
    pub(crate) fn tell(
        self: &Arc<Self>,
        thread: &ThreadContext,
        now: TimestampMs,
        event: impl FnOnce(&mut M) -> M::Effects,
    ) -> Result<(), NotActive> {
        self.change(thread, now, |machine, output| {
            let effects = event(machine);
            machine.carry_out(effects, output);
        })?;
        Ok(())
    }

    /// Runs `work` on the machine, and returns its result with the end of the log. The machine is taken out meanwhile:
    /// after a panic the shard is unloaded, and the next request replays the log.
    pub fn change<T>(
        self: &Arc<Self>,
        thread: &ThreadContext,
        now: TimestampMs,
        work: impl FnOnce(&mut M, &mut Output<'_, M>) -> T,
    ) -> Result<(T, Offset), NotActive> {
        let mut state = self.state.lock();
        let mut active = self.take(&mut state)?;
        let result =
            work(&mut active.machine, &mut Output { thread, shard: self, now, requests: &mut active.requests });
        let end_offset = active.requests.end_offset;
        self.activate(&mut state, active);
        Ok((result, end_offset))
    }

    /// Reads the machine, from any thread. A client may get the result when the log is committed up to the returned offset.
    pub fn look<T>(&self, query: impl FnOnce(&M) -> T) -> Result<(T, Offset), NotActive> {
        match &*self.state.lock() {
            State::Active(active) => Ok((query(&active.machine), active.requests.end_offset)),
            State::Not(why) => Err(*why),
        }
    }

    /// Returns the next deadline of the machine, or [`NEVER`].
    pub(crate) fn next_deadline(&self) -> TimestampMs {
        self.next_deadline.load(Ordering::SeqCst)
    }

    /// Handles the deadlines that have passed.
    pub(super) fn keep_time(self: &Arc<Self>, thread: &ThreadContext, now: TimestampMs) {
        // A shard that is not active has no deadlines.
        let _ = self.change(thread, now, |machine, output| {
            while machine.deadline().is_some_and(|deadline| deadline <= now) {
                let effects = machine.deadline_passed(now);
                machine.carry_out(effects, output);
            }
        });
    }

    /// Replays the log to its end, not only to the high watermark: the records in between will be committed too.
    pub async fn load(
        self: &Arc<Self>,
        thread: &ThreadContext,
        clock: impl Fn() -> TimestampMs,
    ) -> Result<(), LoadError> {
        let Some(_loading) = Loading::begin(self) else { return Err(LoadError::Busy) };
        let mut machine = M::create(self.context());
        let end_offset = self.partition.log.log_end_offset();
        let mut offset = self.partition.log.log_start_offset();
        while offset < end_offset {
            let request =
                ReadRequest { offset, max_bytes: LOAD_BYTES, end_offset, at_least_one: true, now_ms: now_ms() };
            let bytes = self.partition.copy_batches(request).await?;
            offset = Self::replay(offset, &bytes, &self.shared.metadata.image(), &mut machine)?;
            tokio::task::yield_now().await;
        }
        let mut state = self.state.lock();
        // The shard may have resigned meanwhile.
        if matches!(*state, State::Not(NotActive::Loading)) {
            let mut requests = Requests { waiting: BTreeMap::new(), next_ticket: 0, end_offset };
            let now = clock();
            let effects = machine.loaded(now);
            machine.carry_out(effects, &mut Output { thread, shard: self, now, requests: &mut requests });
            self.activate(&mut state, Box::new(Active { machine, requests }));
        }
        Ok(())
    }

    /// Ends the shard. Waiting clients have to find the coordinator again.
    pub(crate) fn resign(&self) {
        let before = std::mem::replace(&mut *self.state.lock(), State::Not(NotActive::Resigned));
        let State::Active(mut active) = before else { return };
        self.next_deadline.store(NEVER, Ordering::SeqCst);
        // These replies depend on no record.
        active.requests.end_offset = 0;
        active.requests.send(active.machine.resigned());
    }

    /// Returns when the log is committed up to `end_offset`, or an error if this leadership ends first.
    pub async fn committed(&self, end_offset: Offset) -> Result<(), NotActive> {
        if end_offset == 0 {
            return Ok(());
        }
        if self.partition.high_watermark() < end_offset {
            let waiting = PartitionWatch::begin(&self.partition);
            while self.partition.high_watermark() < end_offset {
                self.check_leads()?;
                waiting.changed().await;
            }
        }
        // After the high watermark was read: under another leader it would cover other records.
        self.check_leads()
    }

    /// Fails if the leadership of this shard has ended.
    pub(crate) fn check_leads(&self) -> Result<(), NotActive> {
        if self.partition.leads_since(self.leader_epoch) { Ok(()) } else { Err(NotActive::Resigned) }
    }

    fn take(&self, state: &mut State<M>) -> Result<Box<Active<M>>, NotActive> {
        self.next_deadline.store(NEVER, Ordering::SeqCst);
        match std::mem::replace(state, State::Not(NotActive::Unloaded)) {
            State::Active(active) => Ok(active),
            State::Not(why) => {
                *state = State::Not(why);
                Err(why)
            }
        }
    }

    fn activate(&self, state: &mut State<M>, active: Box<Active<M>>) {
        let deadline = active.machine.deadline().unwrap_or(NEVER);
        *state = State::Active(active);
        self.next_deadline.store(deadline, Ordering::SeqCst);
        self.shared.timer.set_alarm(deadline);
    }

    /// Replays `bytes`, the batches from `offset` on. Returns the offset after them.
    fn replay(offset: Offset, bytes: &[u8], image: &Image, machine: &mut M) -> Result<Offset, LoadError> {
        let mut next = offset;
        for batch in batch::batches(bytes) {
            let view = batch.map_err(|error| LoadError::content(next, error))?;
            machine.replay_batch(&view, image)?;
            next = view.last_offset() + 1;
        }
        match next > offset {
            true => Ok(next),
            false => Err(LoadError::content(offset, "the log has no records here, but continues")),
        }
    }
}

impl<R> Requests<R> {
    fn send(&mut self, replies: impl IntoIterator<Item = (Ticket, R)>) {
        for (ticket, reply) in replies {
            if let Some(sender) = self.waiting.remove(&ticket) {
                // The connection may have ended meanwhile.
                let _ = sender.send(Answer { reply, end_offset: self.end_offset });
            }
        }
    }
}

/// Marks a shard as unloaded again if its loading fails or is cancelled.
struct Loading<'a, M: Machine> {
    shard: &'a Shard<M>,
}

impl<'a, M: Machine> Loading<'a, M> {
    fn begin(shard: &'a Shard<M>) -> Option<Self> {
        let mut state = shard.state.lock();
        matches!(*state, State::Not(NotActive::Unloaded)).then(|| {
            *state = State::Not(NotActive::Loading);
            Loading { shard }
        })
    }
}

impl<M: Machine> Drop for Loading<'_, M> {
    fn drop(&mut self) {
        if let State::Not(why @ NotActive::Loading) = &mut *self.shard.state.lock() {
            *why = NotActive::Unloaded;
        }
    }
}
