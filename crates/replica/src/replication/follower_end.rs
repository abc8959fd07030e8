//! The follower's end of a connection: it appends the leader's records, and sends the requests, acks and echoes of its replicas.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;
use std::sync::Arc;

use chronik_log::batch::ValidBatch;
use chronik_runtime::clock::now_ms;
use chronik_state::ids::LogId;
use chronik_state::partition::acks::{Entry, PartitionAcks, ReceivedEntries};
use chronik_state::partition::lanes::Load;
use chronik_state::partition::stream::{Answer, Frame, Verdict};
use rustc_hash::FxHashMap;

use super::backlog::{Backlog, Queued};
use super::connection::{Connection, Disconnect, End};
use super::echo::Echoes;
use super::frame::{self, Bundle, Message};
use super::held::HeldPartition;
use super::output::Output;
use super::thread::ReplicationThread;
use crate::partition::Partition;
use crate::partition::follow::FollowerMessage;

/// The partitions whose messages share one write.
const ROUND_PARTITIONS_MAX: usize = 4096;

pub(super) struct FollowerEnd {
    pub(super) connection: Connection,
    replicas: RefCell<Replicas>,
    backlog: Rc<Backlog>,
    echoes: Echoes,
    /// The last number of lanes that the leader was asked for on this connection.
    requested_lanes: Cell<Option<u8>>,
}

#[derive(Default)]
struct Replicas {
    /// Those that are ready, or have received records in a bundle.
    active: FxHashMap<LogId, Replica>,
    /// The partitions that may have a message, each once.
    ready: VecDeque<LogId>,
    received: ReceivedEntries,
}

#[derive(Default)]
struct Replica {
    partition: HeldPartition,
    is_ready: bool,
    acks: PartitionAcks,
}

impl FollowerEnd {
    pub(super) fn new(connection: Connection) -> Rc<Self> {
        Rc::new(FollowerEnd {
            backlog: Backlog::new(&connection),
            connection,
            replicas: RefCell::default(),
            echoes: Echoes::default(),
            requested_lanes: Cell::new(None),
        })
    }

    /// Has the partition asked for its messages.
    pub(super) fn note_ready(&self, id: LogId) {
        let Replicas { active, ready, .. } = &mut *self.replicas.borrow_mut();
        if !std::mem::replace(&mut active.entry(id).or_default().is_ready, true) {
            // The writer sleeps only while no partition is ready.
            if ready.is_empty() {
                self.connection.wake_writer();
            }
            ready.push_back(id);
        }
    }

    /// Forgets a replica that this node has closed. Its unanswered entries are skipped.
    pub(super) fn note_closed(&self, id: LogId) {
        self.replicas.borrow_mut().active.remove(&id);
        self.note_ready(id);
    }

    fn on_answer(&self, thread: &Rc<ReplicationThread>, partition: Arc<Partition>, answer: Answer) {
        let leader = self.connection.peer;
        if matches!(answer.verdict, Verdict::Diverged { .. } | Verdict::OutOfRange { .. }) {
            // The leader sends nothing for this partition until the follower has truncated and asked again.
            thread.hand_off(partition, leader, move |partition| partition.on_answer(leader, answer));
        } else {
            thread.on_followed(&partition, leader, partition.on_answer(leader, answer));
        }
    }

    async fn on_bundle(&self, thread: &Rc<ReplicationThread>, mut bundle: Bundle<'_>) -> Result<(), Disconnect> {
        self.replicas.borrow().received.check_next_number(bundle.first_number)?;
        let (mut batches, mut bounds, mut load, mut now_ms) = (Vec::new(), Vec::new(), Load::default(), now_ms());
        while let Some((id, mut frame, bytes)) = bundle.next_entry()? {
            frame.batches = bounds;
            frame::verify(bytes, &mut batches, &mut frame.batches)?;
            if !bytes.is_empty() {
                load.count(bytes.len());
            }
            let partition = self.replicas.borrow_mut().on_entry(thread, id, &frame);
            if let Some(partition) = partition {
                self.append(thread, partition, &frame, (bytes, &batches), &mut now_ms).await;
            }
            bounds = frame.batches;
        }
        thread.count_load(load);
        if self.replicas.borrow().received.is_crowded() {
            self.connection.wake_writer();
        }
        Ok(())
    }

    async fn on_records(
        &self,
        thread: &Rc<ReplicationThread>,
        id: LogId,
        mut frame: Frame,
        bytes: &[u8],
    ) -> Result<(), Disconnect> {
        // Also for an unknown partition: a connection that damages records has to end.
        let mut batches = Vec::new();
        frame::verify(bytes, &mut batches, &mut frame.batches)?;
        thread.count_load(Load { bytes: bytes.len() as u64, entries: u64::from(!bytes.is_empty()) });
        if let Some(partition) = thread.partition(id) {
            self.append(thread, partition, &frame, (bytes, &batches), &mut now_ms()).await;
        }
        Ok(())
    }

    /// Appends the records of one partition, or leaves them to the backlog. `time_ms` is read again after a wait.
    async fn append(
        &self,
        thread: &Rc<ReplicationThread>,
        partition: Arc<Partition>,
        frame: &Frame,
        (bytes, batches): (&[u8], &[ValidBatch<'_>]),
        time_ms: &mut i64,
    ) {
        let (leader, store, needed_bytes) =
            (self.connection.peer, thread.stores.at(partition.store), frame::HEADER_BYTES + bytes.len());
        let mut waits_alone = false;
        if store.lacks_room(partition.id, needed_bytes) {
            // No record is dropped: the leader waits.
            store.wait_for_room_or_stall(partition.id, needed_bytes).await;
            waits_alone = store.lacks_room(partition.id, needed_bytes);
            *time_ms = now_ms();
        }
        if waits_alone || self.backlog.contains(partition.id) || partition.syncs_before_append(frame, batches) {
            let records = thread.backlog_memory.copy(frame, bytes).await;
            *time_ms = now_ms();
            return self.backlog.push(thread, partition.id, records);
        }
        thread.on_followed(&partition, leader, partition.on_frame(leader, frame, batches, *time_ms));
    }

    /// Takes the messages of the next ready partition. Those that the cumulative ack does not stand for go to `messages`.
    fn take_turn(
        &self,
        thread: &ReplicationThread,
        replicas: &mut Replicas,
        id: LogId,
        messages: &mut Vec<Message<'static>>,
    ) {
        let Some(replica) = replicas.active.get_mut(&id) else { return };
        replica.is_ready = false;
        if !thread.defer(id) {
            if let Some(partition) = replica.partition.current(thread, id) {
                while let Some(message) = partition.next_message_for(self.connection.peer) {
                    match message {
                        FollowerMessage::Replicate(request) => messages.push(Message::Replicate(id, request)),
                        FollowerMessage::Ack(ack) if replicas.received.include(ack, &mut replica.acks) => {}
                        FollowerMessage::Ack(ack) => messages.push(Message::Ack(id, ack)),
                    }
                }
            }
            messages.extend(self.echoes.next(thread, self.connection.peer, id));
        }
        if !replica.acks.has_entries() {
            replicas.active.remove(&id);
        }
    }

    fn request_lanes(&self, thread: &ReplicationThread, output: &mut Output) {
        if self.connection.lane.index == 0 && thread.peers().is_level_13 {
            let count = thread.lanes_needed();
            if self.requested_lanes.replace(Some(count)) != Some(count) {
                output.push(&Message::LanesNeeded(count));
            }
        }
    }
}

impl Replicas {
    /// Counts an entry if it has records, and returns its partition.
    fn on_entry(&mut self, thread: &ReplicationThread, log: LogId, frame: &Frame) -> Option<Arc<Partition>> {
        let Some(last) = frame.batches.last() else {
            return match self.active.get_mut(&log) {
                Some(replica) => replica.partition.current(thread, log).cloned(),
                None => thread.partition(log),
            };
        };
        let replica = self.active.entry(log).or_default();
        let partition = replica.partition.current(thread, log).cloned();
        let entry = Entry { log, session: frame.session, end_offset: last.last_offset + 1 };
        self.received.push(entry, partition.is_some().then_some(&mut replica.acks));
        if partition.is_none() && !replica.is_ready {
            self.active.remove(&log);
        }
        partition
    }
}

impl End for FollowerEnd {
    fn connection(&self) -> &Connection {
        &self.connection
    }

    async fn on_message(&self, thread: &Rc<ReplicationThread>, message: Message<'_>) -> Result<(), Disconnect> {
        let leader = self.connection.peer;
        match message {
            Message::Bundle(bundle) => self.on_bundle(thread, bundle).await?,
            Message::Records(id, frame, bytes) => self.on_records(thread, id, frame, bytes).await?,
            Message::Answer(id, answer) => {
                thread.partition(id).into_iter().for_each(|partition| self.on_answer(thread, partition, answer));
            }
            Message::Purged(id, session, offset) => {
                if thread.partition(id).is_some() {
                    // The next records of this log must not reach the disk before this offset.
                    self.backlog.push(thread, id, Queued::Purged(session, offset));
                }
            }
            Message::SessionEnded(id, session) if self.backlog.contains(id) => {
                self.backlog.push(thread, id, Queued::SessionEnded(session));
            }
            Message::SessionEnded(id, session) => {
                thread.partition(id).into_iter().for_each(|partition| partition.on_session_ended(leader, session));
            }
            Message::Probe(id, session, probe) => {
                if thread.partition(id).is_some() {
                    self.echoes.on_probe(id, session, probe);
                    self.note_ready(id);
                }
            }
            Message::Ping => self.connection.ping(),
            _ => return Err(Disconnect::Unexpected("a message from a follower, sent to the follower")),
        }
        Ok(())
    }

    fn fill(&self, thread: &ReplicationThread, output: &mut Output) {
        self.request_lanes(thread, output);
        let (replicas, mut messages) = (&mut *self.replicas.borrow_mut(), Vec::new());
        for _ in 0..ROUND_PARTITIONS_MAX {
            let Some(id) = replicas.ready.pop_front() else { break };
            self.take_turn(thread, replicas, id, &mut messages);
        }
        // First, because the other messages of a partition were taken after the ack that this one includes.
        if let Some(ack) = replicas.received.end_round() {
            output.push(&Message::CumulativeAck(ack));
        }
        messages.iter().for_each(|message| output.push(message));
        if !replicas.ready.is_empty() {
            self.connection.wake_writer();
        }
    }

    fn on_disconnected(self: &Rc<Self>, thread: &ReplicationThread) {
        self.backlog.clear();
        thread.remove_follower_end(self);
    }
}
