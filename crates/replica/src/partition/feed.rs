//! Cuts the next frame for a follower from the leader's log.

use std::collections::VecDeque;
use std::ops::Deref;
use std::sync::Arc;

use chronik_log::batch::batches;
use chronik_log::{ChunkSlice, ReadError};
use chronik_state::ids::{BrokerId, LeaderEpoch, Offset};
use chronik_state::partition::leader::Probe;
use chronik_state::partition::stream::{Frame, SessionId};

use super::Partition;
use super::load_frame::{FRAME_BYTES, FrameLoad, FrameLoads};
use super::role::Role;

/// A follower's session, as the connection that carries it sees it.
pub(crate) struct FollowerSession {
    id: SessionId,
    sent_high_watermark: Offset,
    sent_log_start_offset: Offset,
    /// The end offset and the bytes of each frame that the follower has not confirmed.
    in_flight: VecDeque<(Offset, usize)>,
    in_flight_bytes: usize,
    /// The limit of `in_flight_bytes`.
    window_bytes: usize,
    load: Option<FrameLoad>,
}

/// The present limits that the connection sets for a session.
#[derive(Clone, Copy)]
pub(crate) struct FeedLimits<'a> {
    pub(crate) follower: BrokerId,
    /// The connection's window and the throttle let records pass.
    pub(crate) has_room: bool,
    pub(crate) is_throttled: bool,
    pub(crate) loads: &'a FrameLoads,
}

/// Whole record batches.
pub(crate) enum RecordBytes {
    /// The memory of the log.
    Shared(ChunkSlice),
    Copied(Vec<u8>),
}

/// The next message of a session.
pub(crate) enum Next {
    /// Records, or only new offsets. The frame does not list its batches.
    Frame {
        frame: Frame,
        end_offset: Offset,
        bytes: usize,
    },
    /// A probe needs no room.
    Probe(Probe),
    /// There is nothing to send, or no room for it.
    Nothing,
    SessionEnded,
}

impl FollowerSession {
    pub(crate) fn new(id: SessionId, window_bytes: usize) -> Self {
        FollowerSession {
            id,
            sent_high_watermark: -1,
            sent_log_start_offset: -1,
            in_flight: VecDeque::new(),
            in_flight_bytes: 0,
            window_bytes,
            load: None,
        }
    }

    pub(crate) fn id(&self) -> SessionId {
        self.id
    }

    pub(crate) fn in_flight_bytes(&self) -> usize {
        self.in_flight_bytes
    }

    pub(crate) fn sent_high_watermark(&self) -> Offset {
        self.sent_high_watermark
    }

    pub(crate) fn has_room(&self) -> bool {
        self.in_flight_bytes < self.window_bytes
    }

    /// The follower has written the records before `end_offset`. Returns the bytes that leave the window.
    pub(crate) fn on_written(&mut self, end_offset: Offset) -> usize {
        let before = self.in_flight_bytes;
        while let Some((_, bytes)) = self.in_flight.pop_front_if(|(end, _)| *end <= end_offset) {
            self.in_flight_bytes -= bytes;
        }
        before - self.in_flight_bytes
    }

    fn on_sent(&mut self, frame: Frame, end_offset: Offset, bytes: usize) -> Next {
        (self.sent_high_watermark, self.sent_log_start_offset) = (frame.high_watermark, frame.log_start_offset);
        if bytes > 0 {
            self.in_flight.push_back((end_offset, bytes));
            self.in_flight_bytes += bytes;
        }
        Next::Frame { frame, end_offset, bytes }
    }
}

impl Deref for RecordBytes {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        match self {
            RecordBytes::Shared(bytes) => bytes,
            RecordBytes::Copied(bytes) => bytes,
        }
    }
}

impl Partition {
    /// Returns the next message of a session, and adds the batches of a frame to `records`. The offsets of a frame are of one
    /// moment (KAFKA-7104). Records that need the disk are read on a reader thread, and come in a later frame.
    pub(crate) fn next_message_to(
        self: &Arc<Self>,
        session: &mut FollowerSession,
        limits: FeedLimits<'_>,
        records: &mut Vec<RecordBytes>,
    ) -> Result<Next, ReadError> {
        let kind = || self.load_kind(limits.follower, limits.is_throttled);
        // Also without room: a frame that the throttle holds back must not keep a permit of another kind.
        session.load.take_if(|load| load.kind != kind());
        let mut role = self.role.lock();
        let Role::Leader(leader) = &mut *role else { return Ok(Next::SessionEnded) };
        if let Some(probe) = leader.next_probe(session.id) {
            return Ok(Next::Probe(probe));
        }
        let Some((_, offset)) = leader.next_frame(session.id) else { return Ok(Next::SessionEnded) };
        let (id, high_watermark, log_start_offset) = (session.id, leader.high_watermark(), self.log.log_start_offset());
        let frame = |previous_epoch: Option<LeaderEpoch>| Frame {
            session: id,
            expected_end_offset: offset,
            previous_epoch,
            batches: Vec::new(),
            high_watermark,
            log_start_offset,
        };
        let has_records = offset < self.log.log_end_offset() && limits.has_room && session.has_room();
        let share = |batch| records.push(RecordBytes::Shared(batch));
        if has_records && let Some(read) = self.log.read_memory(offset, FRAME_BYTES, share) {
            leader.on_sent(id, read.next_offset);
            drop(role);
            session.load = None;
            return Ok(session.on_sent(frame(read.previous_epoch), read.next_offset, read.bytes));
        }
        drop(role);

        let has_news = session.sent_high_watermark < high_watermark || session.sent_log_start_offset < log_start_offset;
        let copied = if has_records {
            self.read_for_replica(offset, &mut session.load, kind(), limits.loads)?
        } else {
            Vec::new()
        };
        if copied.is_empty() && !has_news {
            return Ok(Next::Nothing);
        }
        let (frame, bytes) = (frame(self.log.epoch_at(offset - 1)), copied.len());
        let end_offset = batches(&copied).map_while(Result::ok).last().map_or(offset, |last| last.last_offset() + 1);
        // Without the role's lock, the log may have been truncated and continued by another leader.
        let is_current = match &mut *self.role.lock() {
            Role::Leader(leader) => leader.on_sent(id, end_offset),
            _ => false,
        };
        if !is_current {
            return Ok(Next::SessionEnded);
        }
        if bytes > 0 {
            self.verify_for(limits.follower, offset, &copied);
            records.push(RecordBytes::Copied(copied));
        }
        Ok(session.on_sent(frame, end_offset, bytes))
    }
}
