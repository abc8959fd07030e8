//! One connection to another node, from hello to end. The node that dialled leads, the other one follows.
//!
//! What is to be sent is not queued: a partition's name stands in line, once, and when the socket takes more, the partition is
//! asked what it has. So a slow peer costs one buffer, and nothing is ever dropped: what it lacks is in the log.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::io;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::{Buf, BytesMut};
use chronik_log::ReadError;
use chronik_state::ids::{BrokerId, LogId};
use chronik_state::partition::lanes::Lane;
use chronik_state::partition::stream::{Ack, Answer, Frame, Replicate, SessionId, Verdict};
use rustc_hash::{FxHashMap, FxHashSet};
use thiserror::Error;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::Notify;
use tokio::sync::oneshot::{self, error::TryRecvError};
use tokio::time::{sleep, timeout};

use super::delay::ConfirmationDelay;
use super::echo::Echoes;
use super::frame::{self, Damaged, Message, Speaker};
use super::round_trip::Pings;
use super::thread::Hub;
use super::window::Window;
use crate::partition::Partition;
use crate::partition::follow::Says;
use crate::partition::lead::{Fed, Shipment};
use crate::partition::load_frame::FrameLoads;

/// What is put together for one write, the last frame apart.
const OUT_BYTES: usize = 256 << 10;
/// A buffer that has grown beyond this is given back.
const BUFFER_BYTES_MAX: usize = 1 << 20;
/// What is read at once.
const READ_BYTES: usize = 64 << 10;
/// Partitions that one peer may ask about.
const FEEDS_MAX: usize = 200_000;
/// Ticks after which a follower may ask again for records that are damaged.
pub(super) const DAMAGED_AGAIN_TICKS: u32 = 30;
/// A shorter delay is not worth the check whether its follower is in sync.
const NOTABLE_DELAY: Duration = Duration::from_millis(5);
/// How long one connection keeps the thread.
const TURN: Duration = Duration::from_millis(1);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Direction {
    /// This node has dialled: it feeds the peer.
    Leads,
    /// The peer has: it feeds this node.
    Follows,
}

/// Why a connection ended.
#[derive(Debug, Error)]
pub(super) enum Ended {
    #[error("the other node closed the connection")]
    ByPeer,
    #[error("{0}")]
    Closed(&'static str),
    #[error("{0}")]
    Io(#[from] io::Error),
    #[error("nothing received for {0:?}")]
    Silence(Duration),
    #[error("the other node read nothing for {0:?}")]
    NotReading(Duration),
    #[error("{0}")]
    Damaged(#[from] Damaged),
    #[error("unexpected message: {0}")]
    OutOfPlace(&'static str),
    #[error("a request for more than {FEEDS_MAX} partitions")]
    TooMany,
}

impl Ended {
    /// True for what happens when a node stops.
    pub(super) fn is_expected(&self) -> bool {
        matches!(self, Ended::ByPeer | Ended::Closed(_) | Ended::Io(_))
    }
}

pub(super) struct Channel {
    pub(super) peer: BrokerId,
    pub(super) peer_epoch: i64,
    pub(super) direction: Direction,
    pub(super) lane: Lane,
    pub(super) window: Window,
    pub(super) pings: RefCell<Pings>,
    ready: RefCell<Line>,
    /// What a leader knows of each partition that its peer has asked about.
    feeds: RefCell<FxHashMap<LogId, Feed>>,
    bytes_on_the_way: Cell<usize>,
    /// For which there was no room.
    starved: RefCell<FxHashSet<LogId>>,
    /// Sessions that ended as their records could not be read this time.
    broken_off: RefCell<Vec<BrokenOff>>,
    loads: FrameLoads,
    echoes: Echoes,
    pub(super) delay: RefCell<ConfirmationDelay>,
    /// Something stands in line.
    wake: Notify,
    /// Since when nothing has come, though this side listens.
    pub(super) listens_since: Cell<Option<Instant>>,
    closed: Cell<Option<&'static str>>,
    closing: Notify,
}

/// Who waits to be asked, first come first, each once.
#[derive(Default)]
struct Line {
    waiting: VecDeque<LogId>,
    names: FxHashSet<LogId>,
}

impl Line {
    fn push(&mut self, id: LogId) {
        if self.names.insert(id) {
            self.waiting.push_back(id);
        }
    }

    fn pop(&mut self) -> Option<LogId> {
        let id = self.waiting.pop_front()?;
        self.names.remove(&id);
        Some(id)
    }
}

/// A follower whose records could not be read.
struct BrokenOff {
    id: LogId,
    session: SessionId,
    /// When it is told to ask again.
    again: Instant,
}

#[derive(Default)]
struct Feed {
    answer: Option<Answer>,
    /// The answer waits while the purged offset, which follows it, is read from the disk.
    purged_load: Option<oneshot::Receiver<()>>,
    over: Option<SessionId>,
    fed: Option<Fed>,
}

impl Feed {
    fn is_empty(&self) -> bool {
        self.answer.is_none() && self.over.is_none() && self.fed.is_none()
    }
}

impl Channel {
    pub(super) fn new(peer: BrokerId, peer_epoch: i64, direction: Direction, lane: Lane, window: Window) -> Rc<Self> {
        Rc::new(Channel {
            peer,
            peer_epoch,
            direction,
            lane,
            window,
            pings: RefCell::default(),
            ready: RefCell::default(),
            feeds: RefCell::default(),
            bytes_on_the_way: Cell::new(0),
            starved: RefCell::default(),
            broken_off: RefCell::default(),
            loads: FrameLoads::of_lanes(lane.count),
            echoes: Echoes::default(),
            delay: RefCell::default(),
            wake: Notify::new(),
            listens_since: Cell::new(None),
            closed: Cell::new(None),
            closing: Notify::new(),
        })
    }

    pub(super) fn leads(&self) -> bool {
        self.direction == Direction::Leads
    }

    /// A partition has something for the peer, or may have.
    pub(super) fn note_ready(&self, id: LogId) {
        let mut ready = self.ready.borrow_mut();
        // The writer sleeps only on an empty line.
        if ready.waiting.is_empty() {
            self.wake.notify_one();
        }
        ready.push(id);
    }

    /// Whether the peer has asked about a partition. It may be a replica no more by now, or this node no leader: what is on its way then is
    /// never confirmed, and takes room until this channel looks.
    pub(super) fn feeds(&self, id: LogId) -> bool {
        self.feeds.borrow().contains_key(&id)
    }

    /// Ends it.
    pub(super) fn close(&self, why: &'static str) {
        self.closed.set(Some(why));
        self.closing.notify_one();
    }

    /// Who was fed here is not fed any more.
    pub(super) fn lose_sessions(&self, hub: &Hub) {
        for (id, feed) in self.feeds.take() {
            if let Some((partition, fed)) = hub.partition(id).zip(feed.fed) {
                partition.on_session_lost(fed.session());
            }
        }
    }

    /// Serves the connection to its end.
    pub(super) async fn serve(&self, hub: &Rc<Hub>, stream: impl AsyncRead + AsyncWrite) -> Ended {
        let (reading, writing) = tokio::io::split(stream);
        tokio::select! {
            biased;
            why = self.is_closed() => Ended::Closed(why),
            Err(ended) = self.read(hub, reading) => ended,
            Err(ended) = self.write(hub, writing) => ended,
        }
    }

    async fn is_closed(&self) -> &'static str {
        loop {
            if let Some(why) = self.closed.get() {
                return why;
            }
            self.closing.notified().await;
        }
    }

    async fn read(&self, hub: &Rc<Hub>, mut stream: impl AsyncRead + Unpin) -> Result<std::convert::Infallible, Ended> {
        let mut buffer = BytesMut::new();
        let mut turn_began = Instant::now();
        let silence_max = hub.times.silence_max;
        // One timer that is put off costs less than a new one for each read.
        let mut silence = pin!(sleep(silence_max));
        // A frame holds one batch at least, and a batch came as one request.
        let records_bytes_max = hub.settings.request_bytes_max.max(BUFFER_BYTES_MAX) + READ_BYTES;
        loop {
            while let Some(length) =
                frame::frame_bytes(&buffer, records_bytes_max)?.filter(|length| buffer.len() >= *length)
            {
                self.take(hub, &buffer[..length]).await?;
                buffer.advance(length);
                if turn_began.elapsed() >= TURN {
                    tokio::task::yield_now().await;
                    turn_began = Instant::now();
                }
            }
            if buffer.is_empty() && buffer.capacity() > BUFFER_BYTES_MAX {
                buffer = BytesMut::new();
            }
            // Grows with what has come, not with what was announced.
            buffer.reserve(READ_BYTES);
            let now = Instant::now();
            self.listens_since.set(Some(now));
            silence.as_mut().reset((now + silence_max).into());
            let mut has_waited = false;
            let silent = async {
                has_waited = true;
                silence.as_mut().await;
            };
            let count = tokio::select! {
                biased;
                count = stream.read_buf(&mut buffer) => count?,
                () = silent => return Err(Ended::Silence(silence_max)),
            };
            if has_waited {
                // A yield after the first frame would give it a commit of its own.
                turn_began = Instant::now();
            }
            self.listens_since.set(None);
            if count == 0 {
                return Err(Ended::ByPeer);
            }
        }
    }

    async fn take(&self, hub: &Rc<Hub>, frame: &[u8]) -> Result<(), Ended> {
        let speaker = Speaker { broker_id: self.peer, broker_epoch: self.peer_epoch };
        match (frame::decode(frame, speaker)?, self.direction) {
            (Message::Heartbeat | Message::Later(_), _) => Ok(()),
            (Message::Ping, Direction::Leads) => {
                self.pings.borrow_mut().on_answer();
                Ok(())
            }
            (Message::Ping, Direction::Follows) => {
                self.ping();
                Ok(())
            }
            (Message::Replicate(id, asked), Direction::Leads) => self.on_replicate(hub, id, &asked),
            (Message::Ack(id, ack), Direction::Leads) => {
                self.on_ack(hub, id, ack);
                Ok(())
            }
            (Message::Echo(id, session, number), Direction::Leads) => {
                hub.partition(id).into_iter().for_each(|partition| partition.on_echo(session, number));
                Ok(())
            }
            (Message::Probe(id, session, probe), Direction::Follows) => {
                if hub.partition(id).is_some() {
                    self.echoes.on_probe(id, session, probe);
                    self.note_ready(id);
                }
                Ok(())
            }
            (Message::Answer(id, answer), Direction::Follows) => {
                let (Some(partition), peer) = (hub.partition(id), self.peer) else { return Ok(()) };
                if matches!(answer.verdict, Verdict::Diverged { .. } | Verdict::OutOfRange { .. }) {
                    // The leader sends nothing for this partition until the follower has truncated and asked again.
                    hub.hand_off(partition, peer, move |partition| partition.on_answer(peer, answer));
                    return Ok(());
                }
                hub.on_followed(&partition, peer, partition.on_answer(peer, answer));
                Ok(())
            }
            (Message::Purged(id, session, offset), Direction::Follows) => {
                let (Some(partition), peer) = (hub.partition(id), self.peer) else { return Ok(()) };
                // The next frames wait: their records must not reach the disk before this offset.
                let _ = hub.hand_off(partition, peer, move |partition| partition.on_purged_offset(peer, session, offset)).await;
                Ok(())
            }
            (Message::Records(id, frame, bytes), Direction::Follows) => self.on_records(hub, id, frame, bytes).await,
            (Message::Over(id, session), Direction::Follows) => {
                hub.partition(id).into_iter().for_each(|partition| partition.on_session_over(self.peer, session));
                Ok(())
            }
            (Message::Hello(_) | Message::Stripe(..) | Message::Requests(_), _) => Err(Ended::OutOfPlace("a second hello")),
            (Message::Guide(_), _) => Err(Ended::OutOfPlace("metadata on a connection for records")),
            (_, Direction::Leads) => Err(Ended::OutOfPlace("a message from a leader, sent to the leader")),
            (_, Direction::Follows) => Err(Ended::OutOfPlace("a message from a follower, sent to the follower")),
        }
    }

    fn on_replicate(&self, hub: &Hub, id: LogId, asked: &Replicate) -> Result<(), Ended> {
        if !self.lane.carries(id) {
            return Err(Ended::OutOfPlace("a request for a partition of another lane"));
        }
        // Of a partition that this node has not heard of yet, no more is known than of a leadership.
        let unknown = || asked.answer(Verdict::UnknownEpoch);
        let may_probe = hub.metadata.image().is_level_6();
        let answer = hub.partition(id).map_or_else(unknown, |partition| partition.on_replicate(asked, may_probe));
        let mut feeds = self.feeds.borrow_mut();
        let feed = feeds.entry(id).or_default();
        if let Verdict::Stream(session) = answer.verdict {
            if feed.purged_load.is_none() && hub.metadata.image().allows_compaction() {
                feed.purged_load = hub.partition(id).and_then(|partition| partition.load_purged_offset(session));
            }
            let earlier = feed.fed.replace(Fed::by(session, self.window.partition_bytes));
            feed.over = None;
            self.make_room(earlier.map_or(0, |fed| fed.bytes_on_the_way()));
        }
        feed.answer = Some(answer);
        let count = feeds.len();
        drop(feeds);
        self.note_ready(id);
        if count <= FEEDS_MAX { Ok(()) } else { Err(Ended::TooMany) }
    }

    fn on_ack(&self, hub: &Hub, id: LogId, ack: Ack) {
        hub.partition(id).into_iter().for_each(|partition| partition.on_ack(ack));
        self.measure(hub, id, ack);
        let mut feeds = self.feeds.borrow_mut();
        let Some(fed) =
            feeds.get_mut(&id).and_then(|feed| feed.fed.as_mut()).filter(|fed| fed.session() == ack.session)
        else {
            return;
        };
        let before = fed.bytes_on_the_way();
        let has_room = fed.has_come(ack.written_end_offset);
        let come = before - fed.bytes_on_the_way();
        drop(feeds);
        if has_room {
            self.note_ready(id);
        }
        self.make_room(come);
    }

    /// A follower that catches up delays no producer.
    fn measure(&self, hub: &Hub, id: LogId, ack: Ack) {
        let mut delay = self.delay.borrow_mut();
        let Some(took) = delay.on_confirmed(id, ack.written_end_offset) else { return };
        let is_in_sync = |partition: Arc<Partition>| partition.in_sync_followers_at(0).iter().any(|(holder, _)| *holder == self.peer);
        if took < NOTABLE_DELAY || hub.partition(id).is_some_and(is_in_sync) {
            delay.record(took);
        }
    }

    /// So many bytes are not on their way any more.
    fn make_room(&self, bytes: usize) {
        self.bytes_on_the_way.set(self.bytes_on_the_way.get() - bytes);
        if self.has_room() {
            self.starved.take().into_iter().for_each(|id| self.note_ready(id));
        }
    }

    async fn on_records(&self, hub: &Rc<Hub>, id: LogId, frame: Frame, bytes: &[u8]) -> Result<(), Ended> {
        // Whatever becomes of it: a connection that damages what it carries is not to be trusted with the next frame.
        let batches = frame::verified(bytes)?;
        let (Some(partition), peer) = (hub.partition(id), self.peer) else { return Ok(()) };
        // Nothing is dropped: the peer waits.
        hub.stores.at(partition.store).wait_for_room(frame::HEADER_BYTES + bytes.len()).await;
        if !partition.syncs_before_append(&frame, &batches) {
            hub.on_followed(&partition, peer, partition.on_frame(peer, &frame, &batches));
            return Ok(());
        }
        let bytes = bytes.to_vec();
        let append = move |partition: &Arc<Partition>| {
            partition.on_frame(peer, &frame, &frame::verified(&bytes).expect("these bytes were verified"))
        };
        // The next frames wait, because they follow these records.
        let _ = hub.hand_off(partition, peer, append).await;
        Ok(())
    }

    async fn write(&self, hub: &Hub, mut stream: impl AsyncWrite + Unpin) -> Result<std::convert::Infallible, Ended> {
        let mut out = BytesMut::new();
        let mut heartbeat = pin!(sleep(hub.times.heartbeat));
        loop {
            self.fill(hub, &mut out);
            if out.is_empty() {
                // However often there is something to look at: only what is sent is heard.
                tokio::select! {
                    biased;
                    () = &mut heartbeat => frame::encode(&Message::Heartbeat, &mut out),
                    () = self.wake.notified() => continue,
                }
            }
            let patience = hub.times.silence_max;
            while !out.is_empty() {
                timeout(patience, stream.write_buf(&mut out)).await.map_err(|_| Ended::NotReading(patience))??;
            }
            timeout(patience, stream.flush()).await.map_err(|_| Ended::NotReading(patience))??;
            heartbeat.as_mut().reset(tokio::time::Instant::now() + hub.times.heartbeat);
            if out.capacity() > BUFFER_BYTES_MAX {
                out = BytesMut::new();
            }
        }
    }

    /// What stands in line, as far as one write takes it.
    fn fill(&self, hub: &Hub, out: &mut BytesMut) {
        if self.pings.borrow_mut().take_due(self.leads()) {
            frame::encode(&Message::Ping, out);
        }
        while out.len() < OUT_BYTES {
            let Some(id) = self.ready.borrow_mut().pop() else { return };
            let has_more = match self.direction {
                Direction::Leads => self.feed(hub, id, out),
                Direction::Follows => self.say(hub, id, out),
            };
            if has_more {
                // There may be more; but others first.
                self.ready.borrow_mut().push(id);
            }
        }
    }

    fn say(&self, hub: &Hub, id: LogId, out: &mut BytesMut) -> bool {
        if hub.defer(id) {
            return false;
        }
        let message = match hub.partition(id).and_then(|partition| partition.says_to(self.peer)) {
            Some(Says::Ask(ask)) => Some(Message::Replicate(id, ask)),
            Some(Says::Ack(ack)) => Some(Message::Ack(id, ack)),
            None => self.echoes.next(hub, self.peer, id),
        };
        let Some(message) = message else { return false };
        frame::encode(&message, out);
        true
    }

    /// The next thing that the peer is to hear of a partition. Returns whether more may follow.
    fn feed(&self, hub: &Hub, id: LogId, out: &mut BytesMut) -> bool {
        let mut feeds = self.feeds.borrow_mut();
        let Some(feed) = feeds.get_mut(&id) else { return false };
        feed.purged_load.take_if(|load| load.try_recv() != Err(TryRecvError::Empty));
        if feed.purged_load.is_some() {
            return false;
        }
        if let Some(answer) = feed.answer.take() {
            frame::encode(&Message::Answer(id, answer), out);
            if let Verdict::Stream(session) = answer.verdict
                && hub.metadata.image().allows_compaction()
                && let Some(offset) = hub.partition(id).and_then(|partition| partition.purged_offset_for(session))
            {
                frame::encode(&Message::Purged(id, session, offset), out);
            }
        } else if let Some(session) = feed.over.take() {
            frame::encode(&Message::Over(id, session), out);
        } else if !self.ship(hub, id, feed, out) && feed.over.is_none() {
            if feed.is_empty() {
                feeds.remove(&id);
            }
            return false;
        }
        true
    }

    /// The next frame of a session. Returns whether more may follow.
    fn ship(&self, hub: &Hub, id: LogId, feed: &mut Feed, out: &mut BytesMut) -> bool {
        let Some(fed) = &mut feed.fed else { return false };
        let Some(partition) = hub.partition(id) else {
            self.end(feed);
            return false;
        };
        let is_throttled = partition.is_throttled(hub.config.node_id, self.peer);
        let held_back = is_throttled && !hub.may_catch_up(self.peer, id);
        let room = self.has_room() && !held_back;
        let before = fed.bytes_on_the_way();
        match partition.next_shipment(fed, room, partition.load_kind(self.peer, is_throttled), &self.loads) {
            Ok(Shipment::Frame(frame, bytes)) => {
                if is_throttled && !bytes.is_empty() {
                    hub.replication.throttle.lock().spend(hub.index, bytes.len(), tokio::time::Instant::now());
                }
                self.bytes_on_the_way.set(self.bytes_on_the_way.get() + fed.bytes_on_the_way() - before);
                let end_offset = frame.batches.last().map_or(frame.expected_end_offset, |last| last.last_offset + 1);
                if !bytes.is_empty() {
                    self.delay.borrow_mut().on_sent(id, end_offset);
                }
                frame::encode(&Message::Records(id, frame, &bytes), out);
                // Any later event makes the partition ready again.
                return end_offset < partition.log.log_end_offset();
            }
            Ok(Shipment::Probe(probe)) => {
                frame::encode(&Message::Probe(id, fed.session(), probe), out);
                return true;
            }
            Ok(Shipment::Nothing) => {
                if !room && !held_back {
                    self.starved.borrow_mut().insert(id);
                }
            }
            Ok(Shipment::Over) => feed.over = self.end(feed),
            Err(ReadError::OffsetOutOfRange { .. } | ReadError::Deleted) => {
                // What it lacks is gone from the log: it has to begin anew.
                partition.on_session_lost(fed.session());
                feed.over = self.end(feed);
            }
            Err(error) => {
                // It gets nothing: what is damaged here must not be there too. It leaves the in-sync set in time.
                tracing::error!(partition = %id, node = self.peer, "records cannot be read for a follower: {error}");
                partition.on_session_lost(fed.session());
                let may_pass = matches!(error, ReadError::Io { .. }) || partition.log.is_damaged();
                let again = Instant::now() + if may_pass { Duration::ZERO } else { hub.times.tick * DAMAGED_AGAIN_TICKS };
                // That may pass, or be put right: it is told then, and asks again.
                let session = self.end(feed);
                self.broken_off.borrow_mut().extend(session.map(|session| BrokenOff { id, session, again }));
            }
        }
        false
    }

    /// Has those ask again whose records could not be read.
    pub(super) fn on_tick(&self) {
        if self.window.is_remote && self.lane.index == 0 {
            self.ping();
        }
        let now = Instant::now();
        let due: Vec<_> = self.broken_off.borrow_mut().extract_if(.., |broken_off| broken_off.again <= now).collect();
        for BrokenOff { id, session, .. } in due {
            let mut feeds = self.feeds.borrow_mut();
            let feed = feeds.entry(id).or_default();
            if feed.fed.is_none() {
                feed.over = Some(session);
            }
            drop(feeds);
            self.note_ready(id);
        }
    }

    fn ping(&self) {
        self.pings.borrow_mut().request();
        self.wake.notify_one();
    }

    fn end(&self, feed: &mut Feed) -> Option<SessionId> {
        let fed = feed.fed.take()?;
        self.make_room(fed.bytes_on_the_way());
        Some(fed.session())
    }

    fn has_room(&self) -> bool {
        self.bytes_on_the_way.get() < self.window.connection_bytes()
    }
}
