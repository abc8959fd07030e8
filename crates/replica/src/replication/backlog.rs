//! Keeps the messages of a partition in order behind a step that syncs files, while the connection serves the other partitions.
//!
//! A save of the source or the purged offset, and a reset for a spanning batch, have to be durable before the next records of their
//! log. The session goes on meanwhile: a new one could bring a later purged offset, and with it the next save (ADR 0117).
//! The frames of a log that a stalled call has left without room wait here too (ADR 0123).

use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;
use std::sync::Arc;

use chronik_log::batch::ValidBatch;
use chronik_runtime::clock::now_ms;
use chronik_runtime::task::spawn_local;
use chronik_state::ids::{BrokerId, LogId, Offset};
use chronik_state::partition::stream::{Frame, SessionId};
use rustc_hash::FxHashMap;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::connection::Connection;
use super::frame::{self, HEADER_BYTES};
use super::thread::ReplicationThread;
use crate::partition::Partition;

/// A backlog has room for the windows of so many partitions.
const WINDOWS_MAX: usize = 4;
/// A partition has room for a purged offset and a frame also in a full backlog, so that each session stores records.
const MESSAGES_MIN: usize = 2;

/// The part of the memory budget that all backlogs of a node share.
#[derive(Clone)]
pub(super) struct BacklogMemory {
    free_bytes: Arc<Semaphore>,
    bytes_max: usize,
}

/// The waiting messages of one connection from a leader.
pub(super) struct Backlog {
    leader: BrokerId,
    queues: RefCell<Queues>,
}

/// A message of the leader that waits for its turn.
pub(super) enum Queued {
    /// The bytes are verified. The permit is their part of [`BacklogMemory`].
    Records(Frame, Vec<u8>, OwnedSemaphorePermit),
    Purged(SessionId, Offset),
    SessionEnded(SessionId),
}

#[derive(Default)]
struct Queues {
    /// A partition has an entry as long as its task runs, also while that applies the last message.
    messages: FxHashMap<LogId, VecDeque<Queued>>,
    bytes: usize,
    bytes_max: usize,
}

impl BacklogMemory {
    pub(super) fn new(bytes_max: usize) -> Self {
        let bytes_max = bytes_max.min(u32::MAX as usize);
        BacklogMemory { free_bytes: Arc::new(Semaphore::new(bytes_max)), bytes_max }
    }

    /// Copies a frame as soon as there is memory for it. A frame that exceeds the whole part waits until it is alone.
    ///
    /// The connection waits with it. A refusal would only make the follower ask again at once.
    pub(super) async fn copy(&self, frame: &Frame, bytes: &[u8]) -> Queued {
        let needed_bytes = size_of::<Queued>() + size_of_val(frame.batches.as_slice()) + bytes.len();
        let permit = Arc::clone(&self.free_bytes).acquire_many_owned(needed_bytes.min(self.bytes_max) as u32).await;
        Queued::Records(frame.clone(), bytes.to_vec(), permit.expect("the semaphore is never closed"))
    }
}

impl Backlog {
    pub(super) fn new(connection: &Connection) -> Rc<Self> {
        let bytes_max = WINDOWS_MAX.saturating_mul(connection.window.partition_bytes);
        Rc::new(Backlog { leader: connection.peer, queues: RefCell::new(Queues { bytes_max, ..Queues::default() }) })
    }

    /// Returns whether the partition's next message has to wait behind earlier ones.
    pub(super) fn contains(&self, id: LogId) -> bool {
        self.queues.borrow().messages.contains_key(&id)
    }

    /// Has a task apply `message` after the earlier ones of its partition.
    pub(super) fn push(self: &Rc<Self>, thread: &Rc<ReplicationThread>, id: LogId, message: Queued) {
        if !self.contains(id) {
            spawn_local(Rc::clone(self).drain(Rc::clone(thread), id));
        }
        self.queues.borrow_mut().push(id, message);
    }

    /// Drops the messages of a connection that has ended, like those in its socket.
    pub(super) fn clear(&self) {
        let mut queues = self.queues.borrow_mut();
        queues.messages.values_mut().for_each(VecDeque::clear);
        queues.bytes = 0;
    }

    async fn drain(self: Rc<Self>, thread: Rc<ReplicationThread>, id: LogId) {
        let leader = self.leader;
        while let Some(message) = self.pop(id) {
            let Some(partition) = thread.partition(id) else { continue };
            match message {
                Queued::Records(frame, bytes, permit) => {
                    self.append(&thread, partition, frame, bytes).await;
                    drop(permit);
                }
                Queued::Purged(session, offset) => {
                    let adopt = move |partition: &Arc<Partition>| partition.on_purged_offset(leader, session, offset);
                    let _ = thread.hand_off(partition, leader, adopt).await;
                }
                Queued::SessionEnded(session) => partition.on_session_ended(leader, session),
            }
        }
    }

    fn pop(&self, id: LogId) -> Option<Queued> {
        self.queues.borrow_mut().pop(id)
    }

    async fn append(
        &self,
        thread: &Rc<ReplicationThread>,
        partition: Arc<Partition>,
        mut frame: Frame,
        bytes: Vec<u8>,
    ) {
        let (leader, store, needed_bytes) =
            (self.leader, thread.stores.at(partition.store), HEADER_BYTES + bytes.len());
        if store.lacks_room(partition.id, needed_bytes) {
            store.wait_for_room(partition.id, needed_bytes).await;
        }
        let batches = batches_of(&bytes, &mut frame);
        if !partition.syncs_before_append(&frame, &batches) {
            return thread.on_followed(&partition, leader, partition.on_frame(leader, &frame, &batches, now_ms()));
        }
        drop(batches);
        let append = move |partition: &Arc<Partition>| {
            let batches = batches_of(&bytes, &mut frame);
            partition.on_frame(leader, &frame, &batches, now_ms())
        };
        let _ = thread.hand_off(partition, leader, append).await;
    }
}

impl Queues {
    /// Without room, the end of the session takes the place of `message`. The follower then asks for the rest again.
    fn push(&mut self, id: LogId, mut message: Queued) {
        let queue = self.messages.entry(id).or_default();
        if self.bytes >= self.bytes_max && queue.len() >= MESSAGES_MIN {
            let session = message.session();
            if matches!(queue.back(), Some(Queued::SessionEnded(ended)) if *ended == session) {
                return;
            }
            message = Queued::SessionEnded(session);
        }
        self.bytes += message.bytes();
        queue.push_back(message);
    }

    /// Returns the partition's oldest message, or else removes its entry.
    fn pop(&mut self, id: LogId) -> Option<Queued> {
        let message = self.messages.get_mut(&id)?.pop_front();
        match &message {
            Some(message) => self.bytes -= message.bytes(),
            None => _ = self.messages.remove(&id),
        }
        message
    }
}

impl Queued {
    fn session(&self) -> SessionId {
        match self {
            Queued::Records(frame, ..) => frame.session,
            Queued::Purged(session, _) | Queued::SessionEnded(session) => *session,
        }
    }

    fn bytes(&self) -> usize {
        size_of::<Self>() + if let Queued::Records(_, bytes, _) = self { bytes.len() } else { 0 }
    }
}

fn batches_of<'a>(bytes: &'a [u8], frame: &mut Frame) -> Vec<ValidBatch<'a>> {
    let mut batches = Vec::new();
    frame::verify(bytes, &mut batches, &mut frame.batches).expect("these bytes were verified");
    batches
}

#[cfg(test)]
mod tests {
    use chronik_state::ids::TopicId;
    use futures_util::FutureExt;

    use super::*;

    const LOG: LogId = LogId { topic: TopicId([7; 16]), partition: 0 };
    const SESSION: SessionId = SessionId { leader_epoch: 0, number: 1 };

    /// Returns none if the records have to wait for memory.
    fn records(memory: &BacklogMemory, offset: Offset, bytes: usize) -> Option<Queued> {
        let frame = Frame {
            session: SESSION,
            expected_end_offset: offset,
            previous_epoch: None,
            batches: Vec::new(),
            high_watermark: 0,
            log_start_offset: 0,
        };
        memory.copy(&frame, &vec![0; bytes]).now_or_never()
    }

    #[test]
    fn the_backlogs_of_all_threads_share_their_memory() {
        let memory = BacklogMemory::new(25_000);
        let (other_thread, mut queues) = (memory.clone(), Queues::default());
        queues.push(LOG, records(&memory, 0, 10_000).unwrap());
        let second = records(&other_thread, 0, 10_000).unwrap();
        assert!(records(&memory, 1, 10_000).is_none());
        drop(queues.pop(LOG));
        assert!(records(&other_thread, 1, 10_000).is_some());

        assert!(records(&memory, 1, 100_000).is_none());
        drop(second);
        assert!(records(&memory, 1, 100_000).is_some(), "a large frame would wait for ever");
    }

    #[test]
    fn a_full_backlog_ends_each_session_after_its_first_records() {
        let (mut queues, other) = (Queues { bytes_max: 1000, ..Queues::default() }, LogId { partition: 1, ..LOG });
        let memory = BacklogMemory::new(10_000);
        for id in [LOG, other] {
            queues.push(id, Queued::Purged(SESSION, 8));
            (0..100).for_each(|offset| queues.push(id, records(&memory, offset, 1000).unwrap()));
        }
        for id in [LOG, other] {
            let messages: Vec<_> = std::iter::from_fn(|| queues.pop(id)).collect();
            assert!(matches!(
                messages.as_slice(),
                [Queued::Purged(SESSION, 8), Queued::Records(first, ..), Queued::SessionEnded(SESSION)] if first.expected_end_offset == 0
            ));
        }
        assert_eq!((queues.bytes, queues.messages.len()), (0, 0));
    }
}
