//! Copies the records of a frame for a follower from the segments, without waiting for the disk.

use std::sync::Arc;

use chronik_log::disk::{IoClass, from_cache_only};
use chronik_log::records::trim_filler;
use chronik_log::{ReadError, ReadRequest};
use chronik_runtime::clock::now_ms;
use chronik_state::ids::{BrokerId, Offset};
use tokio::sync::oneshot::{self, error::TryRecvError};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::AbortHandle;

use super::Partition;

/// Bytes of records in one frame, one batch apart.
pub(super) const FRAME_BYTES: usize = 256 << 10;
/// The frames of one follower and kind that are being read from the disk, or wait in memory to be sent.
const LOADS_MAX: usize = 32;

type Copied = Result<(Vec<u8>, Offset), ReadError>;

/// The limits of one connection. Throttled frames wait in memory for long, so they have their own.
pub(crate) struct FrameLoads {
    replication: Arc<Semaphore>,
    moves: Arc<Semaphore>,
    throttled: Arc<Semaphore>,
}

impl FrameLoads {
    /// Returns the share of one of so many lanes.
    pub(crate) fn of_lanes(count: u8) -> Self {
        let limit = || Arc::new(Semaphore::new(LOADS_MAX.div_ceil(count.into())));
        FrameLoads { replication: limit(), moves: limit(), throttled: limit() }
    }

    fn limit(&self, kind: LoadKind) -> Arc<Semaphore> {
        Arc::clone(match kind {
            LoadKind::Replication => &self.replication,
            LoadKind::Move => &self.moves,
            LoadKind::Throttled => &self.throttled,
        })
    }
}

/// Decides the limit and the class of a follower's reads.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum LoadKind {
    Replication,
    /// A reassignment adds the follower, and no producer waits for it yet.
    Move,
    Throttled,
}

impl LoadKind {
    fn class(self) -> IoClass {
        if self == LoadKind::Replication { IoClass::Replication } else { IoClass::Move }
    }
}

/// The next frame of a session, on its way from the disk.
pub(super) struct FrameLoad {
    offset: Offset,
    pub(super) kind: LoadKind,
    result: oneshot::Receiver<(Copied, Option<OwnedSemaphorePermit>)>,
    task: AbortHandle,
}

impl Drop for FrameLoad {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Partition {
    pub(super) fn load_kind(&self, follower: BrokerId, is_throttled: bool) -> LoadKind {
        if is_throttled {
            return LoadKind::Throttled;
        }
        let is_added = self
            .link
            .get()
            .is_some_and(|link| link.moving.load().iter().any(|moving| moving.adding.contains(&follower)));
        if is_added && self.is_out_of_sync(follower) { LoadKind::Move } else { LoadKind::Replication }
    }

    /// Returns the batches from `offset` on, or none while `load` reads them. The partition is ready again after that.
    pub(super) fn read_for_replica(
        self: &Arc<Self>,
        offset: Offset,
        load: &mut Option<FrameLoad>,
        kind: LoadKind,
        loads: &FrameLoads,
    ) -> Result<Vec<u8>, ReadError> {
        let request = ReadRequest {
            offset,
            max_bytes: FRAME_BYTES,
            end_offset: Offset::MAX,
            at_least_one: true,
            now_ms: now_ms(),
        };
        load.take_if(|load| load.offset != offset || offset < self.log.log_start_offset());
        let copied = match load.as_mut().map(|load| load.result.try_recv()) {
            Some(Ok((copied, _permit))) => copied,
            Some(Err(TryRecvError::Empty)) => return Ok(Vec::new()),
            Some(Err(TryRecvError::Closed)) => panic!("a reader thread has panicked"),
            None => match from_cache_only(|| self.copy_local(request)) {
                Err(error) if error.would_block() => {
                    *load = Some(self.load_frame(request, kind, loads));
                    return Ok(Vec::new());
                }
                copied => copied,
            },
        };
        *load = None;
        let (mut bytes, next_offset) = copied?;
        self.note_delivered(kind.class(), offset, next_offset);
        trim_filler(&mut bytes, offset);
        Ok(bytes)
    }

    /// A follower ends its connection at a damaged batch, and then falls behind. Its leader would otherwise trust a recent verification
    /// of that batch, and send it again for minutes.
    pub(super) fn verify_for(&self, follower: BrokerId, offset: Offset, copied: &[u8]) {
        if self.is_out_of_sync(follower) {
            let _ = self.log.verify_copy(copied, offset, now_ms());
        }
    }

    fn load_frame(self: &Arc<Self>, request: ReadRequest, kind: LoadKind, loads: &FrameLoads) -> FrameLoad {
        let (limit, class) = (loads.limit(kind), kind.class());
        let (partition, (sender, result)) = (Arc::clone(self), oneshot::channel());
        let task = tokio::spawn(async move {
            let permit = limit.acquire_owned().await.ok();
            let copied = partition.read_cold(class, request.offset, move |partition| partition.copy_local(request));
            let _ = sender.send((copied.await, permit));
            partition.link.get().into_iter().for_each(|link| partition.is_ready(link));
        });
        FrameLoad { offset: request.offset, kind, result, task: task.abort_handle() }
    }
}
