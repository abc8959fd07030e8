//! Sends the large batches of producers through the write-ahead log while background work uses the rounds' locks (ADR 0109).
//!
//! References count in the order of their entries, so a new one would wait for that work. A whole entry waits for no segment.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

use rustc_hash::FxHashSet;

use super::Shared;
use super::references::Queue;
use crate::disk::{IoClass, as_class};
use crate::errors::UpkeepError;
use crate::mutation::Mutation;
use crate::partition::Segment;
use crate::wal::SyncClass;

/// Counts the detours that are in effect.
#[derive(Default)]
pub(crate) struct Detours {
    /// For the batches that wait for a sync.
    synced: AtomicUsize,
    /// For those of `interval` too.
    all: AtomicUsize,
    /// The end of the last reference of a replica that catches up. It changes only under the lock of the queue.
    pub(super) catch_up_lsn: AtomicU64,
}

/// A detour, which ends when this is dropped.
pub(super) struct Detour<'a>(&'a AtomicUsize);

impl<'a> Detour<'a> {
    fn begin(count: &'a AtomicUsize) -> Self {
        count.fetch_add(1, Ordering::SeqCst);
        Detour(count)
    }
}

impl Drop for Detour<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::SeqCst);
    }
}

impl Queue {
    /// The unwritten batches are either all of producers, or all of replicas that catch up.
    pub(super) fn has_unwritten_of_producers(&self) -> bool {
        self.unwritten.front().is_some_and(|first| !first.batch.catches_up)
    }
}

impl Shared {
    /// Returns whether a batch of `class` gets no reference now. No producer waits for a replica that catches up.
    pub(crate) fn is_detoured(&self, class: SyncClass, catches_up: bool) -> bool {
        let Detours { synced, all, .. } = &self.references.detours;
        let is_on = |count: &AtomicUsize| count.load(Ordering::SeqCst) > 0;
        !catches_up && (is_on(all) || class == SyncClass::Commit && is_on(synced) || self.has_unwritten_catch_up())
    }

    /// Returns whether a replica that catches up gets no reference now. The next batch of a producer that waits for a round would
    /// wait for that reference too. And behind a stalled write, the replica's tail would take the room of the other logs.
    pub(crate) fn is_catch_up_detoured(&self, queue: &Queue) -> bool {
        queue.has_unwritten_of_producers()
            || queue.awaited_lsn > self.wal.segment_marks.synced_lsn()
            || self.set_aside_bytes() > 0
    }

    /// While this holds, producers get no references.
    pub(super) fn has_unwritten_catch_up(&self) -> bool {
        self.references.detours.catch_up_lsn.load(Ordering::SeqCst) > self.wal.segment_marks.written_lsn()
    }

    /// Syncs a segment outside of a round. A file has one sync at a time, so no round that producers wait for may need this one.
    pub(crate) fn sync_beside_rounds(&self, segment: &Segment) -> io::Result<()> {
        let detour = segment.has_had_space().then(|| Detour::begin(&self.references.detours.synced));
        if detour.is_some() && self.is_awaited() && !self.options.lacks(Mutation::CutBeforeSegments) {
            // A failure has stopped the storage, which the caller checks, or lacks a descriptor.
            let _ = self.write_all_referred();
            let _ = self.sync_referred();
        }
        segment.sync(self.disk.as_ref())
    }

    /// As [`Shared::limit_open`], outside of a round. The caller holds the lock of a log's segments, so it cannot complete the
    /// references that exist. Their files are left to the rounds.
    pub(crate) fn limit_open_beside_rounds(&self) -> Result<(), UpkeepError> {
        if !self.open_files.need_syncs() {
            return Ok(());
        }
        let detours = &self.references.detours;
        let _synced = Detour::begin(&detours.synced);
        // A round that producers wait for also syncs the references of `interval` that arrive before it ends.
        let _all = self.is_awaited().then(|| Detour::begin(&detours.all));
        let queue = self.references.queue.lock();
        let pending = queue.unsynced.iter().chain(&queue.unwritten);
        let referred: FxHashSet<_> = pending.map(|pending| Arc::as_ptr(pending.batch.segment.files())).collect();
        drop(queue);
        let closed =
            self.open_files.sync_and_close(self.disk.as_ref(), &|files| referred.contains(&Arc::as_ptr(files)));
        closed.map_err(|(path, error)| self.sync_error(&path, &error))
    }

    /// Does a part of a round on a background thread. If producers wait for that part, it takes no turns at the disk. Otherwise
    /// none comes to wait for it.
    pub(super) fn in_class_of_producers<T>(&self, work: impl FnOnce() -> T) -> T {
        match self.detour_unless_awaited(&self.references.detours.synced) {
            Some(_detour) => work(),
            None => as_class(IoClass::Commit, work),
        }
    }

    /// Begins the detour for a round of replicas that catch up, unless a producer waits for that round already.
    pub(super) fn detour_for_catch_up(&self) -> Option<Detour<'_>> {
        self.detour_unless_awaited(&self.references.detours.all)
    }

    fn detour_unless_awaited<'a>(&self, count: &'a AtomicUsize) -> Option<Detour<'a>> {
        // A reference gets its place under this lock, and looks for a detour there.
        let queue = self.references.queue.lock();
        (queue.awaited_lsn <= self.wal.segment_marks.synced_lsn()).then(|| Detour::begin(count))
    }
}
