//! The places from which a repair takes batches: another replica, an old copy on this node, or the object store.

use std::time::Duration;

use bytes::Bytes;
use chronik_log::batch::batches;
use chronik_log::{PartitionLog, ReadRequest};
use chronik_runtime::clock::now_ms;
use chronik_state::ids::{BrokerId, Offset};
use tokio::sync::oneshot;
use tokio::time::Instant;
use tracing::debug;

use super::RepairHandles;
use super::peer::{self, Answer, Records, Route};
use crate::partition::old_copies::held_copy;
use crate::tier_cache::read::ReadPurpose;

/// A load that takes longer goes on, and the next attempt finds its batches in the cache.
const STORE_PATIENCE: Duration = Duration::from_secs(5);
/// The first batch comes whole, however large it is.
const READ_BYTES: usize = 1 << 20;

pub(super) enum Source {
    Replica(Route),
    /// See [`read_old_copy`].
    OldCopy,
    Store,
}

impl Source {
    /// Asks for the batches from `offset` on.
    pub(super) async fn fetch(&self, handles: &RepairHandles, log: &PartitionLog, offset: Offset) -> Answer {
        match self {
            Source::Replica(route) => peer::fetch(handles, route, log.id(), offset).await.unwrap_or(Answer::Later),
            Source::OldCopy => read_old_copy(handles, log, offset).await.map_or(Answer::None, Answer::Records),
            Source::Store => read_tiered(handles, log, offset).await,
        }
    }
}

/// Returns the answer of a replica, and the route that has reached it; `None` if none has. This node answers from its old copies.
pub(super) async fn ask_replica(
    handles: &RepairHandles,
    id: BrokerId,
    log: &PartitionLog,
    offset: Offset,
) -> Option<(Answer, Source)> {
    if id == handles.config.node_id {
        return Some((Source::OldCopy.fetch(handles, log, offset).await, Source::OldCopy));
    }
    let image = handles.metadata.image();
    for route in peer::routes(handles, image.broker(id)?).await {
        match peer::fetch(handles, &route, log.id(), offset).await {
            Ok(answer) => return Some((answer, Source::Replica(route))),
            Err(error) => debug!(node = id, "records to replace damaged ones could not be fetched: {error}"),
        }
    }
    None
}

/// Reads the copy that a move or a rebuild has left on another disk, for the present one.
async fn read_old_copy(handles: &RepairHandles, log: &PartitionLog, offset: Offset) -> Option<Records> {
    let (id, image, stores) = (log.id(), handles.metadata.image(), &handles.stores);
    let is_present = stores.directories.keeps(handles.store, id) && is_uncompacted(log, offset);
    let partition = image.partition(id.topic, id.partition).filter(|_| is_present)?;
    let present = held_copy(stores.at(handles.store), id, partition);
    for store in stores.online().filter(|store| store.index != handles.store && !store.hangs()) {
        let Some((old, end_offset)) =
            store.storage.log(id).zip(held_copy(store, id, partition).shared_end(&present, offset))
        else {
            continue;
        };
        let (sender, receiver) = oneshot::channel();
        let request = ReadRequest { offset, max_bytes: READ_BYTES, end_offset, at_least_one: true, now_ms: now_ms() };
        // No stop waits for this thread, because that disk may hang.
        std::thread::Builder::new()
            .name("old-copy".to_owned())
            .spawn(move || sender.send(read_unchanged(&old, request)))
            .ok()?;
        tokio::select! {
            () = store.until_offline() => {}
            read = receiver => if let Ok(Some(bytes)) = read {
                return Some(Records { bytes, high_watermark: log.high_watermark() });
            }
        }
    }
    None
}

/// Returns the batches before the first that a compaction or a repair has changed. That one would replace intact records.
fn read_unchanged(old: &PartitionLog, request: ReadRequest) -> Option<Bytes> {
    let bytes = Bytes::from(old.read(request).ok().filter(|_| is_uncompacted(old, request.offset))?.to_vec().ok()?);
    let unchanged = batches(&bytes).map_while(Result::ok).take_while(|batch| !batch.is_compacted());
    Some(bytes.slice(..unchanged.map(|batch| batch.bytes().len()).sum::<usize>())).filter(|bytes| !bytes.is_empty())
}

/// Below a compaction, the records of an old copy could bring deleted keys back.
fn is_uncompacted(log: &PartitionLog, offset: Offset) -> bool {
    [log.compacted_end_offset(), log.purged_offset()].into_iter().all(|end| end.is_ok_and(|end| end <= offset))
}

async fn read_tiered(handles: &RepairHandles, log: &PartitionLog, offset: Offset) -> Answer {
    let (high_watermark, partition) = (log.high_watermark(), handles.partitions.partition(log.id()));
    let Some(tiered) = partition.and_then(|partition| partition.tiered()) else { return Answer::Behind };
    let end_offset = tiered.log.end_offset();
    if !(tiered.log.start_offset()..end_offset).contains(&offset) {
        return Answer::Behind;
    }
    let request = ReadRequest { offset, max_bytes: READ_BYTES, end_offset, at_least_one: true, now_ms: now_ms() };
    let read = tiered.until_cached(Instant::now() + STORE_PATIENCE, || tiered.read(request, ReadPurpose::Search)).await;
    let is_lost = || {
        let held = tiered.cache.as_ref().zip(tiered.log.segments_from(offset).next());
        held.is_some_and(|(cache, segment)| cache.is_lost(log.id(), segment.id))
    };
    match read.ok().and_then(|(outcome, _)| outcome.to_vec().ok()).filter(|bytes| !bytes.is_empty()) {
        Some(bytes) => Answer::Records(Records { bytes: Bytes::from(bytes), high_watermark }),
        None if is_lost() => Answer::None,
        // The status names the cause.
        None => Answer::Later,
    }
}
