//! Finds the shard of a key, loads it, and handles the deadlines of all shards of one internal topic.
//!
//! The leader of a key's partition coordinates the key. An idle node has no timer: one task sleeps until the earliest
//! deadline of any shard, or until there is one.

mod fresh;
mod machine;
pub(crate) mod shard;

use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use chronik_runtime::clock::now_ms;
use chronik_runtime::task::spawn_local;
use chronik_state::group::Ticket;
use chronik_state::ids::{LogId, TimestampMs};
use chronik_state::partition::leader::Proof;
use chronik_wire::ErrorCode;
use parking_lot::Mutex;
use rustc_hash::FxHashMap;
use tokio::sync::Notify;
use tokio::time::{Duration, Instant};

pub(crate) use self::machine::{LoadError, Machine};
use self::shard::{Answer, NEVER, NotActive};
pub(crate) use self::shard::{Output, Shard};
use crate::kafka::dispatch::Request;
use crate::kafka::net::reactor::Reactor;

/// How long an answer waits for other replicas: the default of Kafka's `offsets.commit.timeout.ms`, and what its clients hear then
/// (`GroupCoordinatorService.handleOperationException`). What was written may be committed yet.
pub(super) const COMMIT_TIMEOUT: Duration = Duration::from_secs(5);

/// The first and the longest pause before a failed load is retried.
const READ_AGAIN: Duration = Duration::from_secs(1);
const READ_AGAIN_MAX: Duration = Duration::from_secs(60);

/// The machines of all partitions of one internal topic that this node leads.
pub(crate) struct Runtime<M: Machine> {
    clock: Clock,
    shards: Mutex<FxHashMap<LogId, Arc<Shard<M>>>>,
    /// The node serves.
    serves: Notify,
    /// The role of this node in a partition of the topic has changed.
    roles_changed: Notify,
    /// The time until which the timer task sleeps.
    alarm: AtomicI64,
    /// Wakes the timer task for an earlier deadline.
    earlier: Notify,
}

impl<M: Machine> Default for Runtime<M> {
    fn default() -> Self {
        Runtime {
            clock: Clock::start(),
            shards: Mutex::default(),
            serves: Notify::new(),
            roles_changed: Notify::new(),
            alarm: AtomicI64::new(NEVER),
            earlier: Notify::new(),
        }
    }
}

impl<M: Machine> Runtime<M> {
    /// Loads shards and handles their deadlines for as long as the node runs.
    pub(crate) async fn run(&self, reactor: &Rc<Reactor>) {
        tokio::join!(self.keep_time(reactor), self.keep_read(reactor));
    }

    /// Returns the time for the events of the machines.
    pub(crate) fn now_ms(&self) -> TimestampMs {
        self.clock.now_ms()
    }

    /// Feeds an event to the machine of `key`, and returns its reply when the log is committed.
    pub(crate) async fn ask(
        &self,
        reactor: &Rc<Reactor>,
        key: &str,
        event: impl FnOnce(&mut M, Ticket, TimestampMs) -> M::Effects,
    ) -> Result<M::Reply, ErrorCode> {
        let shard = self.shard_of(reactor, key).await?;
        let (now, arrival_offset) = (self.clock.now_ms(), shard.log_end_offset());
        let asked = shard.ask(reactor, now, |machine, ticket| event(machine, ticket, now));
        let answer = asked?;
        let mut stopping = reactor.node.shutdown.stopping();
        let Answer { reply, end_offset } = tokio::select! {
            biased;
            answer = answer => answer.map_err(|_| ErrorCode::NotCoordinator)?,
            _ = stopping.wait_for(|stopping| *stopping) => return Err(ErrorCode::NotCoordinator),
        };
        // The weaker proof keeps heartbeats working while a follower is silent, and below `min.insync.replicas`.
        shard.barrier(reactor, arrival_offset, end_offset, Proof::StillFollowed).pass(reactor).await?;
        Ok(reply)
    }

    /// The same for a long wait, such as a rebalance. The wait ends when the client disconnects.
    pub(crate) async fn ask_patiently(
        &self,
        request: &Request<'_>,
        key: &str,
        event: impl FnOnce(&mut M, Ticket, TimestampMs) -> M::Effects,
    ) -> Result<M::Reply, ErrorCode> {
        let gone = request.connection.gone();
        tokio::select! {
            biased;
            reply = self.ask(request.reactor, key, event) => reply,
            () = gone.wait() => Err(ErrorCode::NotCoordinator),
        }
    }

    /// Reads the machine of `key`, and returns the result when it is committed and known to be current.
    pub(crate) async fn look<T>(
        &self,
        reactor: &Rc<Reactor>,
        key: &str,
        query: impl FnOnce(&M) -> T,
    ) -> Result<T, ErrorCode> {
        let shard = self.shard_of(reactor, key).await?;
        let (found, end_offset) = shard.look(query)?;
        shard.barrier(reactor, end_offset, end_offset, Proof::NoSuccessor).pass(reactor).await?;
        Ok(found)
    }

    /// The same for all machines of this node.
    pub(crate) async fn look_everywhere<T>(
        &self,
        reactor: &Rc<Reactor>,
        query: impl Fn(&M) -> T,
    ) -> Result<Vec<T>, ErrorCode> {
        let shards = self.shards_in_use(reactor).await?;
        let (mut found, mut barriers) = (Vec::new(), Vec::new());
        for shard in &shards {
            let (known, end_offset) = shard.look(&query)?;
            // One partition below `min.insync.replicas` must not fail the whole list.
            barriers.push(shard.barrier(reactor, end_offset, end_offset, Proof::StillFollowed));
            found.push(known);
        }
        for barrier in barriers {
            barrier.pass(reactor).await?;
        }
        Ok(found)
    }

    /// Returns the shards that exist now, loaded or not.
    pub(crate) fn shards(&self) -> Vec<Arc<Shard<M>>> {
        self.shards.lock().values().map(Arc::clone).collect()
    }

    async fn keep_time(&self, reactor: &Rc<Reactor>) {
        loop {
            let deadline = self.next_deadline();
            self.alarm.store(deadline, Ordering::SeqCst);
            // An event before the alarm was set has not woken this task.
            if self.next_deadline() < deadline {
                continue;
            }
            if deadline == NEVER {
                self.earlier.notified().await;
            } else if deadline > self.clock.now_ms() {
                tokio::select! {
                    () = self.earlier.notified() => {}
                    () = tokio::time::sleep_until(self.clock.instant(deadline)) => {}
                }
            } else {
                self.carry_out_deadlines(reactor);
                tokio::task::yield_now().await;
            }
        }
    }

    /// Ends the shard of a partition if its leadership has ended, and loads the partitions that this node leads now.
    pub(crate) fn on_role(&self, id: LogId) {
        let is_over = self.shards.lock().get(&id).is_some_and(|shard| shard.check_leads().is_err());
        if is_over {
            self.resign(id);
        }
        self.roles_changed.notify_one();
    }

    /// The node serves clients from now on.
    pub(crate) fn begin(&self) {
        self.serves.notify_one();
    }

    /// Loads every partition that this node leads without waiting for a request: deadlines and metrics need that.
    async fn keep_read(&self, reactor: &Rc<Reactor>) {
        self.serves.notified().await;
        let mut pause = READ_AGAIN;
        loop {
            if self.read_all(reactor).await {
                pause = READ_AGAIN;
                self.roles_changed.notified().await;
            } else {
                tokio::time::sleep(pause).await;
                pause = (2 * pause).min(READ_AGAIN_MAX);
            }
        }
    }

    /// Returns false if a shard is not loaded afterwards.
    pub(crate) async fn read_all(&self, reactor: &Rc<Reactor>) -> bool {
        let mut all = true;
        for shard in self.shards_with_records(reactor) {
            all &= self.load(reactor, &shard).await.is_ok();
        }
        all
    }

    /// The node leads this partition no longer.
    pub(crate) fn resign(&self, id: LogId) {
        let resigned = self.shards.lock().remove(&id);
        if let Some(shard) = resigned {
            shard.resign();
        }
    }

    fn carry_out_deadlines(&self, reactor: &Rc<Reactor>) {
        let now = self.clock.now_ms();
        for shard in self.shards().iter().filter(|shard| shard.next_deadline() <= now) {
            shard.keep_time(reactor, now);
        }
    }

    fn next_deadline(&self) -> TimestampMs {
        self.shards.lock().values().map(|shard| shard.next_deadline()).min().unwrap_or(NEVER)
    }

    pub(super) fn set_alarm(&self, deadline: TimestampMs) {
        if deadline < self.alarm.load(Ordering::SeqCst) {
            self.earlier.notify_one();
        }
    }

    /// Returns the loaded shard of `key`. The first request loads it; others get COORDINATOR_LOAD_IN_PROGRESS meanwhile.
    pub(crate) async fn shard_of(&self, reactor: &Rc<Reactor>, key: &str) -> Result<Arc<Shard<M>>, ErrorCode> {
        let id = M::TOPIC.log_of(&reactor.node.metadata.image(), key);
        let shard = id.and_then(|id| self.shard(reactor, id)).ok_or(ErrorCode::NotCoordinator)?;
        self.load(reactor, &shard).await?;
        Ok(shard)
    }

    /// All shards that hold anything, loaded.
    async fn shards_in_use(&self, reactor: &Rc<Reactor>) -> Result<Vec<Arc<Shard<M>>>, ErrorCode> {
        let shards = self.shards_with_records(reactor);
        for shard in &shards {
            self.load(reactor, shard).await?;
        }
        Ok(shards)
    }

    fn shards_with_records(&self, reactor: &Rc<Reactor>) -> Vec<Arc<Shard<M>>> {
        let image = reactor.node.metadata.image();
        let Some(topic) = image.topic(M::TOPIC.name) else { return Vec::new() };
        let ids = (0..topic.partitions.len() as i32).map(|partition| LogId { topic: topic.id, partition });
        let mut shards: Vec<Arc<Shard<M>>> = ids.filter_map(|id| self.shard(reactor, id)).collect();
        shards.retain(|shard| shard.partition.log.log_end_offset() > shard.partition.log.log_start_offset());
        shards
    }

    /// The shard of a partition that this node leads. Led anew, in another epoch, it is another shard: what the old
    /// one knew may have been decided otherwise in between.
    pub(crate) fn shard(&self, reactor: &Rc<Reactor>, id: LogId) -> Option<Arc<Shard<M>>> {
        let partition = reactor.node.partitions.partition(id)?;
        let Some(leader_epoch) = partition.leads_in() else {
            self.resign(id);
            return None;
        };
        let mut shards = self.shards.lock();
        let is_current = |shard: &&Arc<Shard<M>>| {
            Arc::ptr_eq(&shard.partition, &partition) && partition.leads_since(shard.leader_epoch)
        };
        if let Some(shard) = shards.get(&id).filter(is_current) {
            return Some(Arc::clone(shard));
        }
        let shard = Shard::new(partition, leader_epoch);
        if let Some(former) = shards.insert(id, Arc::clone(&shard)) {
            former.resign();
        }
        Some(shard)
    }

    pub(crate) async fn load(&self, reactor: &Rc<Reactor>, shard: &Arc<Shard<M>>) -> Result<(), ErrorCode> {
        match shard.look(|_| ()) {
            Ok(_) => return Ok(()),
            Err(NotActive::Unloaded) => {}
            Err(not_active) => return Err(not_active.into()),
        }
        let (reactor, shard) = (Rc::clone(reactor), Arc::clone(shard));
        // A task of its own, so that the load goes on if the client disconnects.
        let loading = spawn_local(async move { M::runtime(&reactor.node).read(&reactor, &shard).await });
        loading.await.unwrap_or(Err(ErrorCode::CoordinatorNotAvailable))
    }

    async fn read(&self, reactor: &Rc<Reactor>, shard: &Arc<Shard<M>>) -> Result<(), ErrorCode> {
        let loaded = shard.load(reactor, || self.clock.now_ms()).await;
        match loaded {
            Ok(()) => {
                M::activated(reactor, shard);
                Ok(())
            }
            Err(LoadError::Busy) => Err(ErrorCode::CoordinatorLoadInProgress),
            Err(error) => {
                tracing::error!(partition = %shard.partition.id, "{} cannot be loaded: {error}", M::TOPIC.content);
                Err(ErrorCode::CoordinatorNotAvailable)
            }
        }
    }

    /// Waits for a limited time until the log of `shard` is committed up to `end_offset`.
    pub(crate) async fn committed(
        &self,
        reactor: &Rc<Reactor>,
        shard: &Shard<M>,
        end_offset: i64,
    ) -> Result<(), ErrorCode> {
        tokio::select! {
            biased;
            committed = shard.committed(end_offset) => Ok(committed?),
            () = tokio::time::sleep(COMMIT_TIMEOUT), if shard.partition.is_replicated() => Err(ErrorCode::CoordinatorNotAvailable),
            // Nothing will be committed any more.
            () = reactor.node.shutdown.failed() => Err(ErrorCode::NotCoordinator),
        }
    }
}

/// The wall clock as it stood when the node started, moving steadily since: a clock that is set forward must not end
/// every member's session at once, nor one set back keep dead members for hours.
struct Clock {
    started_at: Instant,
    started_at_ms: TimestampMs,
}

impl Clock {
    fn start() -> Self {
        Clock { started_at: Instant::now(), started_at_ms: now_ms() }
    }

    fn now_ms(&self) -> TimestampMs {
        self.started_at_ms + self.started_at.elapsed().as_millis() as i64
    }

    fn instant(&self, timestamp_ms: TimestampMs) -> Instant {
        self.started_at + Duration::from_millis(timestamp_ms.saturating_sub(self.started_at_ms).max(0).unsigned_abs())
    }
}
