//! A segment: whole batches one after another in a file, as they go to consumers, with an index beside it.
//!
//! Nothing here trusts the disk. Before bytes are handed out for the first time (and again after some minutes)
//! the megabyte they lie in is read and every batch in it verified; positions come from checksummed index entries, and each
//! batch must begin where and with the offset the one before it says.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use chronik_state::ids::{OFFSET_MAX, Offset, TimestampMs};
use chronik_state::partition::epochs::LeaderEpochs;
use parking_lot::Mutex;

use super::files::{OpenFiles, Retired, SegmentFiles, Writing};
use super::index::{Index, IndexBuilder, IndexError};
use super::page_cache::{load, prefetch};
use super::read::FileRange;
use crate::batch::{BatchView, HEADER_BYTES, total_bytes};
use crate::chunk::{ChunkPool, ChunkSlice};
use crate::disk::{Disk, FileHandle, cannot_be_opened, is_bad_sector, is_cache_only, is_full};
use crate::errors::ReadError;

/// A segment that begins with so many fillers without a time counts as having none.
const LEADING_FILLERS_MAX: usize = 64;

/// Returns false for a batch without records and time. A segment that rolled by the time of its append would keep the old
/// records of a restore, a mirror or a new replica together with new ones.
pub(super) fn can_date_segment(batch_bytes: usize, max_timestamp: TimestampMs) -> bool {
    batch_bytes != HEADER_BYTES || max_timestamp >= 0
}

/// Bytes are verified in stretches of this size.
const VERIFY_BYTES: u64 = 1 << 20;
/// What was verified this long ago is verified again.
const VERIFIED_FOR_MS: i64 = 5 * 60_000;
/// How many places are remembered where readers will go on.
const HINTS: usize = 4;
/// Headers are read this many bytes at a time.
const WALK_BYTES: usize = 4096;
/// A walk that has read so many windows prefetches, while its batches are smaller than a seek is worth.
const SHORT_WALK_WINDOWS: u32 = 4;
const SEEK_BYTES: u64 = 128 << 10;

/// One segment's files, and what has been learnt about them.
pub(crate) struct Segment {
    pub(crate) base: Offset,
    files: Arc<SegmentFiles>,
    /// Known once it is sealed and its end is known; its index may be built anew later.
    sealed: Mutex<Option<Bounds>>,
    /// When each stretch was verified last; 0 for never.
    verified: Mutex<Vec<i64>>,
    /// A reader was given less than there should be, as what follows is damaged.
    found_damage: AtomicBool,
    /// A truncation has given its files to another `Segment`. Locked while the index is rewritten.
    is_superseded: Mutex<bool>,
    /// A batch without records is among those that this process has written or verified.
    has_empty_batches: AtomicBool,
    hints: Mutex<Hints>,
    /// Its index was synced since it was sealed.
    has_synced_index: AtomicBool,
    /// Its name would survive a power cut.
    is_named: AtomicBool,
    /// Up to this length the file has reserved space for the batches of references; 0 while it takes none.
    space_end: AtomicU64,
    has_had_space: AtomicBool,
}

/// How much of a segment counts. Taken together under the log's lock, as more is written all the time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Bounds {
    pub(crate) length: u64,
    pub(crate) index_length: u64,
    /// One past its last offset.
    pub(crate) end: Offset,
    pub(crate) max_timestamp: TimestampMs,
}

/// A segment as one reader sees it.
pub(crate) struct SegmentView {
    pub(crate) segment: Arc<Segment>,
    pub(crate) bounds: Bounds,
}

/// What reading a segment needs beside it.
#[derive(Clone)]
pub(crate) struct ReadContext {
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) pool: Arc<ChunkPool>,
    pub(crate) epochs: Arc<LeaderEpochs>,
    /// The count of the log's truncations when the read began.
    pub(crate) truncations: u16,
    pub(crate) index_interval_bytes: u64,
    pub(crate) now_ms: TimestampMs,
}

/// Why a segment could not be read.
#[derive(Debug)]
pub(crate) enum SegmentError {
    /// The index is wrong; it can be rebuilt.
    Index,
    /// The records are.
    Read(ReadError),
}

/// A batch's place.
#[derive(Debug, Clone, Copy)]
pub(crate) struct BatchPlace {
    pub(crate) position: u64,
    pub(crate) bytes: u64,
    pub(crate) base_offset: Offset,
    pub(crate) last_offset: Offset,
    pub(crate) max_timestamp: TimestampMs,
}

#[derive(Default)]
struct Hints {
    places: [(Offset, u64); HINTS],
    next: usize,
}

impl Segment {
    pub(crate) fn new(directory: &Path, base: Offset, open_files: &Arc<OpenFiles>) -> Self {
        let path = |suffix: &str| directory.join(format!("{base:020}.{suffix}"));
        Self::of(base, SegmentFiles::new(path("log"), path("index"), open_files))
    }

    fn of(base: Offset, files: Arc<SegmentFiles>) -> Self {
        Segment {
            base,
            files,
            sealed: Mutex::default(),
            verified: Mutex::default(),
            found_damage: AtomicBool::new(false),
            is_superseded: Mutex::new(false),
            has_empty_batches: AtomicBool::new(false),
            hints: Mutex::default(),
            has_synced_index: AtomicBool::new(false),
            is_named: AtomicBool::new(true),
            space_end: AtomicU64::new(0),
            has_had_space: AtomicBool::new(false),
        }
    }

    /// The same segment, with nothing known of it but its files: what was written to them may still wait for a sync.
    pub(crate) fn anew(&self) -> Self {
        let anew = Self::of(self.base, Arc::clone(&self.files));
        anew.is_named.store(self.is_named(), Ordering::Relaxed);
        anew
    }

    /// Keeps readers that still have this segment from rewriting the index of its truncated files.
    pub(super) fn supersede(&self) {
        *self.is_superseded.lock() = true;
    }

    pub(super) fn is_superseded(&self) -> bool {
        *self.is_superseded.lock()
    }

    /// Returns the error after which `retry_replaced` repeats a read.
    pub(super) fn replaced(&self) -> ReadError {
        self.io(io::Error::other(Retired))
    }

    pub(crate) fn is_named(&self) -> bool {
        self.is_named.load(Ordering::Relaxed)
    }

    /// Notes that the directories that name it were synced.
    pub(crate) fn note_named(&self) {
        self.is_named.store(true, Ordering::Relaxed);
    }

    /// Whether it has to be synced before a checkpoint: its records, or the index of a sealed one. It says true rather than
    /// wait for a thread that opens the files.
    pub(crate) fn may_be_unsynced(&self) -> bool {
        let lacks_index = self.sealed.lock().is_some() && !self.has_synced_index.load(Ordering::Relaxed);
        lacks_index || self.files.may_be_unsynced()
    }

    pub(crate) fn space_end(&self) -> u64 {
        self.space_end.load(Ordering::Acquire)
    }

    pub(crate) fn set_space_end(&self, end: u64) {
        self.has_had_space.fetch_or(end > 0, Ordering::SeqCst);
        self.space_end.store(end, Ordering::Release);
    }

    /// Whether references may name it, so that a round may sync it.
    pub(crate) fn has_had_space(&self) -> bool {
        self.has_had_space.load(Ordering::SeqCst)
    }

    /// Makes the files. What a crash left under their names is removed and not just cut: index entries in it would look
    /// right, and might come back after another crash.
    pub(crate) fn create(directory: &Path, base: Offset, open_files: &Arc<OpenFiles>, disk: &dyn Disk) -> io::Result<Self> {
        let segment = Segment::new(directory, base, open_files);
        segment.remove(disk)?;
        segment.files.create(disk)?;
        segment.is_named.store(false, Ordering::Relaxed);
        Ok(segment)
    }

    pub(super) fn files(&self) -> &Arc<SegmentFiles> {
        &self.files
    }

    pub(crate) fn path(&self) -> &Path {
        self.files.path()
    }

    pub(crate) fn data(&self, disk: &dyn Disk) -> io::Result<FileHandle> {
        Ok(self.files.open(disk)?.0)
    }

    pub(crate) fn index(&self, disk: &dyn Disk) -> io::Result<FileHandle> {
        Ok(self.files.open(disk)?.1)
    }

    /// Returns the size of its file.
    pub(crate) fn length(&self, disk: &dyn Disk) -> Result<u64, ReadError> {
        self.data(disk).and_then(|file| file.length()).map_err(|error| self.io(error))
    }

    /// Forgets what was learnt from its file, which has changed.
    pub(super) fn forget(&self) {
        *self.sealed.lock() = None;
        *self.hints.lock() = Hints::default();
        self.forget_verification();
    }

    pub(super) fn forget_verification(&self) {
        self.verified.lock().clear();
    }

    /// Both files, for who writes to the segment.
    pub(crate) fn write(&self, disk: &dyn Disk) -> io::Result<Writing<'_>> {
        self.files.write(disk)
    }

    /// Returns the newest time of its first batch that [can date it](can_date_segment), if it has one.
    pub(crate) fn first_timestamp(&self, disk: &dyn Disk) -> io::Result<Option<TimestampMs>> {
        let mut headers = [0; LEADING_FILLERS_MAX * HEADER_BYTES];
        let read = self.data(disk)?.read_at(&mut headers, 0)?;
        let (headers, _) = headers[..read].as_chunks::<HEADER_BYTES>();
        if headers.is_empty() {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        let dated = headers.iter().find_map(|header| {
            let bytes = 12 + u32::from_be_bytes(header[8..12].try_into().expect("4 bytes")) as usize;
            let max_timestamp = i64::from_be_bytes(header[35..43].try_into().expect("8 bytes"));
            can_date_segment(bytes, max_timestamp).then_some(max_timestamp)
        });
        Ok(dated.or((headers.len() == LEADING_FILLERS_MAX).then_some(-1)))
    }

    /// When its newest record was written: by the producer's time, or by the file's if no record has one.
    pub(crate) fn newest_ms(&self, bounds: Bounds, disk: &dyn Disk) -> TimestampMs {
        match bounds.max_timestamp {
            // A file that does not say is kept.
            ..0 => self.data(disk).and_then(|file| file.modified_ms()).ok().flatten().unwrap_or(-1),
            newest => newest,
        }
    }

    /// Makes what was written durable. The index of a segment that is still written is not worth a sync: should it
    /// be lost, it is rebuilt.
    pub(crate) fn sync(&self, disk: &dyn Disk) -> io::Result<()> {
        let is_sealed = self.sealed.lock().is_some();
        self.files.sync(disk, is_sealed)?;
        self.has_synced_index.store(is_sealed, Ordering::Relaxed);
        Ok(())
    }

    /// Makes the records durable. It opens no file, so the segment may be removed meanwhile.
    pub(crate) fn sync_records(&self, disk: &dyn Disk) -> io::Result<()> {
        self.files.sync(disk, false)
    }

    /// Gives the disk the records that are in the page cache only, if they are `bytes_min` at least.
    pub(crate) fn start_writeback(&self, bytes_min: u64) {
        if let Some(file) = self.open_data().filter(|file| file.dirty_bytes() >= bytes_min) {
            file.start_writeback(u64::MAX);
        }
    }

    /// Returns the file of the records if it is open, as it is while a write has not been synced.
    pub(crate) fn open_data(&self) -> Option<FileHandle> {
        self.files.open_data()
    }

    /// Removes both files.
    pub(crate) fn remove(&self, disk: &dyn Disk) -> io::Result<()> {
        self.files.remove(disk)
    }

    /// Notes that nothing more will be written.
    pub(crate) fn seal(&self, bounds: Bounds) {
        *self.sealed.lock() = Some(bounds);
    }

    /// Notes that this process has just written the bytes from `start` to `end`.
    pub(crate) fn note_written(&self, start: u64, end: u64, now_ms: TimestampMs) {
        let mut verified = self.verified.lock();
        for stretch in stretches(start, end) {
            if verified.len() <= stretch {
                verified.resize(stretch + 1, 0);
                if stretch as u64 * VERIFY_BYTES >= start {
                    verified[stretch] = now_ms.max(1);
                }
            }
        }
    }

    /// Must be called before the bytes of the batch count as verified.
    pub(crate) fn note_empty_batch(&self) {
        self.has_empty_batches.store(true, Ordering::Release);
    }

    /// Whether a reader has found damage since this was last asked.
    pub(crate) fn take_found_damage(&self) -> bool {
        self.found_damage.load(Ordering::Relaxed) && self.found_damage.swap(false, Ordering::Relaxed) && !self.files.is_retired()
    }

    /// What it was sealed with, if that is known.
    pub(crate) fn known_bounds(&self) -> Option<Bounds> {
        *self.sealed.lock()
    }

    /// How much of a sealed segment counts: what its seal says, or, without one, what a look at every batch says.
    /// It must end at `next_base`, where the next segment begins.
    pub(crate) fn sealed_bounds(&self, next_base: Offset, context: &ReadContext) -> Result<Bounds, ReadError> {
        if let Some(known) = self.known_bounds().filter(|known| known.end == next_base) {
            return Ok(known);
        }
        let mut bounds = self.load_bounds(context)?;
        if bounds.end != next_base {
            // An index is never believed against its segment, not even its seal.
            bounds = self.index_anew(bounds.length, true, context)?;
        }
        if bounds.end != next_base {
            let what = format!("it ends at offset {} but the next segment begins at {next_base}", bounds.end);
            return Err(self.corrupt(bounds.length, what));
        }
        self.seal(bounds);
        Ok(bounds)
    }

    /// Returns bounds within which the intact batches of a damaged sealed segment can be read, without verifying it.
    pub(super) fn bounds_despite_damage(&self, next_base: Offset, context: &ReadContext) -> Result<Bounds, ReadError> {
        let disk = context.disk.as_ref();
        let length = self.length(disk)?;
        if let Some(known) = self.known_bounds().filter(|known| known.end == next_base && known.length == length) {
            return Ok(known);
        }
        let file = self.index(disk).map_err(|error| self.io(error))?;
        let index_length = file.length().map_err(|error| self.io(error))?;
        let index = Index { file: file.as_ref(), base: self.base, length: index_length, segment_length: u64::MAX };
        let seal = index.seal().ok().flatten().filter(|seal| seal.offset == next_base);
        let index_length = index.before(length).ok().flatten().map_or(0, |(_, index_length)| index_length);
        Ok(Bounds { length, index_length, end: next_base, max_timestamp: seal.map_or(-1, |seal| seal.max_timestamp_before) })
    }

    /// Builds the index of the bytes that count anew, verifying every batch. They must end where `expected` says: what the segment
    /// itself says of its end is no more to be believed than its index.
    pub(crate) fn rebuild_index(&self, expected: Bounds, seal: bool, context: &ReadContext) -> Result<Bounds, ReadError> {
        let bounds = self.index_anew(expected.length, seal, context)?;
        if bounds.end != expected.end {
            let what = format!("it ends at offset {} and should end at {}", bounds.end, expected.end);
            return Err(self.corrupt(bounds.length, what));
        }
        Ok(bounds)
    }

    /// Whether it can be cut to end at byte `length` and offset `end`: what is left there can be read.
    pub(crate) fn check_cut(&self, length: u64, end: Offset, context: &ReadContext) -> Result<(), ReadError> {
        self.bounds_after_cut(length, end, context).map(drop)
    }

    /// Returns the bounds that it has after such a cut, and changes no file. They have no index if that has to be built anew.
    pub(super) fn bounds_after_cut(&self, length: u64, end: Offset, context: &ReadContext) -> Result<Bounds, ReadError> {
        if let Some(bounds) = self.index_before(length, end, context)? {
            return Ok(bounds);
        }
        let mut max_timestamp: TimestampMs = -1;
        let newest = |place: BatchPlace| max_timestamp = max_timestamp.max(place.max_timestamp);
        let found = self.verify(0, length, length, context, self.base, newest)?;
        if found != end {
            return Err(self.corrupt(length, format!("expected offset {end}, found {found}")));
        }
        Ok(Bounds { length, index_length: 0, end, max_timestamp })
    }

    /// Returns position and offset of the last batch before `position` that has an entry in the index.
    pub(super) fn indexed_before(&self, position: u64, segment_length: u64, context: &ReadContext) -> Option<(u64, Offset)> {
        let file = self.index(context.disk.as_ref()).ok()?;
        let index = Index { file: file.as_ref(), base: self.base, length: file.length().ok()?, segment_length };
        index.before(position).ok()?.map(|(entry, _)| (entry.position, entry.offset))
    }

    /// Cuts the index with the segment. One that does not lead to the new end is built anew.
    pub(crate) fn cut_index(&self, expected: Bounds, context: &ReadContext) -> Result<Bounds, ReadError> {
        let Some(bounds) = self.index_before(expected.length, expected.end, context)? else {
            return self.rebuild_index(expected, false, context);
        };
        let cut = self.index(context.disk.as_ref()).and_then(|index| index.set_length(bounds.index_length));
        cut.map_err(|error| self.io(error))?;
        Ok(bounds)
    }

    /// The bounds of a segment that ends there, if its index leads to that end. Only what follows the last entry before it is looked at:
    /// a cut must not take as long as reading a gigabyte does, and what is damaged elsewhere is found when it is read.
    fn index_before(&self, length: u64, end: Offset, context: &ReadContext) -> Result<Option<Bounds>, ReadError> {
        let disk = context.disk.as_ref();
        let segment_length = self.data(disk).and_then(|file| file.length()).map_err(|error| self.io(error))?;
        let file = self.index(disk).map_err(|error| self.io(error))?;
        let index_length = file.length().map_err(|error| self.io(error))?;
        let index = Index { file: file.as_ref(), base: self.base, length: index_length, segment_length };
        let (entry, index_length) = match index.before(length) {
            Ok(Some(found)) => found,
            Ok(None) | Err(IndexError::Damaged) => return Ok(None),
            Err(IndexError::Io(error)) => return Err(self.io(error)),
        };
        let mut max_timestamp = entry.max_timestamp_before;
        let newest = |place: BatchPlace| max_timestamp = max_timestamp.max(place.max_timestamp);
        let found = self.verify(entry.position, length, length, context, entry.offset, newest);
        Ok(found.is_ok_and(|found| found == end).then_some(Bounds { length, index_length, end, max_timestamp }))
    }

    fn index_anew(&self, length: u64, seal: bool, context: &ReadContext) -> Result<Bounds, ReadError> {
        let mut builder = IndexBuilder::new(self.base, context.index_interval_bytes, -1);
        let mut entries = Vec::new();
        let end = self.verify(0, length, length, context, self.base, |place| {
            builder.batch(place.base_offset, place.position, place.bytes, place.max_timestamp, &mut entries);
        })?;
        let max_timestamp = builder.max_timestamp();
        if seal {
            let entry = super::index::IndexEntry { offset: end, position: length, max_timestamp_before: max_timestamp, seal };
            entries.extend_from_slice(&entry.encode(self.base));
        }
        let index = self.index(context.disk.as_ref()).map_err(|error| self.io(error))?;
        let written = match *self.is_superseded.lock() {
            true => return Err(self.replaced()),
            false => index.set_length(0).and_then(|()| index.write_at(&[io::IoSlice::new(&entries)], 0)),
        };
        let index_length = match written {
            Ok(()) => entries.len() as u64,
            // Without an index, searches begin at the segment's start.
            Err(error) if is_full(&error) => 0,
            Err(error) => return Err(self.io(error)),
        };
        let bounds = Bounds { length, index_length, end, max_timestamp };
        if seal {
            self.seal(bounds);
        }
        Ok(bounds)
    }

    pub(crate) fn corrupt(&self, position: u64, what: impl Into<String>) -> ReadError {
        ReadError::Corrupt { path: self.path().to_owned(), position, what: what.into() }
    }

    pub(crate) fn io(&self, source: io::Error) -> ReadError {
        match source.kind() {
            io::ErrorKind::NotFound => self.corrupt(0, "the file is missing"),
            _ if cannot_be_opened(&source) => self.corrupt(0, format!("the file cannot be opened: {source}")),
            _ => ReadError::Io { path: self.path().to_owned(), source },
        }
    }

    fn load_bounds(&self, context: &ReadContext) -> Result<Bounds, ReadError> {
        let disk = context.disk.as_ref();
        let length = self.data(disk).and_then(|file| file.length()).map_err(|error| self.io(error))?;
        let index = self.index(disk).map_err(|error| self.io(error))?;
        let index_length = index.length().map_err(|error| self.io(error))?;
        let seal = Index { file: index.as_ref(), base: self.base, length: index_length, segment_length: length }.seal();
        match seal {
            Ok(Some(seal)) if seal.position == length => {
                Ok(Bounds { length, index_length, end: seal.offset, max_timestamp: seal.max_timestamp_before })
            }
            Err(IndexError::Io(error)) => Err(self.io(error)),
            _ => self.index_anew(length, true, context),
        }
    }

    /// Verifies every batch that begins in `start..stop`, the first of which has offset `offset`, in a segment of which
    /// `length` bytes count. Returns the offset after the last.
    pub(super) fn verify(
        &self,
        start: u64,
        stop: u64,
        length: u64,
        context: &ReadContext,
        mut offset: Offset,
        mut each: impl FnMut(BatchPlace),
    ) -> Result<Offset, ReadError> {
        let mut reader = Buffered { segment: self, length, stop, window: None };
        let mut position = start;
        while position < stop {
            let bytes = reader.batch(position, context)?;
            let batch = self.check(position, &bytes, offset, context)?;
            each(BatchPlace {
                position,
                bytes: bytes.len() as u64,
                base_offset: batch.base_offset(),
                last_offset: batch.last_offset(),
                max_timestamp: batch.max_timestamp(),
            });
            offset = batch.last_offset() + 1;
            position += bytes.len() as u64;
        }
        Ok(offset)
    }

    pub(super) fn check<'a>(&self, position: u64, bytes: &'a [u8], offset: Offset, context: &ReadContext) -> Result<BatchView<'a>, ReadError> {
        let view = BatchView::parse(bytes).map_err(|error| self.corrupt(position, error.to_string()))?;
        let batch = view.verify().map_err(|error| self.corrupt(position, error.to_string()))?;
        if batch.base_offset() != offset {
            return Err(self.corrupt(position, format!("expected offset {offset}, found {}", batch.base_offset())));
        }
        if batch.last_offset() >= OFFSET_MAX {
            return Err(self.corrupt(position, "its last offset leaves no valid offset for the next record"));
        }
        if batch.record_count() == 0 {
            self.note_empty_batch();
        }
        match context.epochs.epoch_at(offset) {
            Some(epoch) if epoch != batch.leader_epoch() => {
                Err(self.corrupt(position, format!("expected leader epoch {epoch}, found {}", batch.leader_epoch())))
            }
            _ => Ok(view),
        }
    }
}

impl SegmentView {
    /// The batches from the one that holds `offset` on: up to `max_bytes` of them, all before `end_offset`.
    pub(crate) fn read(
        &self,
        offset: Offset,
        end_offset: Offset,
        max_bytes: u64,
        at_least_one: bool,
        context: &ReadContext,
    ) -> Result<Option<(FileRange, Offset)>, SegmentError> {
        let Some(first) = self.locate(offset, context)? else { return Ok(None) };
        let whole = self.end_of_range(&first, end_offset, max_bytes, at_least_one, context).and_then(|range| {
            range.map_or(Ok(()), |(end, _)| self.verify_range(first.position, end, context)).map(|()| range)
        });
        let range = match whole {
            Err(SegmentError::Read(error)) if !is_cache_only() => self.before_damage(&first, end_offset, max_bytes, at_least_one, context).ok_or(SegmentError::Read(error))?,
            other => other?,
        };
        self.range(&first, range, context)
    }

    /// The same, where the index cannot be relied on, as it leads to a batch that is damaged. None if none of them can be read.
    pub(crate) fn read_near_damage(
        &self,
        offset: Offset,
        end_offset: Offset,
        max_bytes: u64,
        at_least_one: bool,
        context: &ReadContext,
    ) -> Option<Option<(FileRange, Offset)>> {
        let first = self.locate(offset, context).ok()??;
        let range = self.before_damage(&first, end_offset, max_bytes, at_least_one, context)?;
        self.range(&first, range, context).ok()
    }

    fn range(&self, first: &BatchPlace, range: Option<(u64, Offset)>, context: &ReadContext) -> Result<Option<(FileRange, Offset)>, SegmentError> {
        let Some((end, next)) = range else { return Ok(None) };
        self.segment.hints.lock().remember(next, end);
        let file = self.segment.data(context.disk.as_ref()).map_err(|error| self.io(error))?;
        let may_have_empty_batches = self.segment.has_empty_batches.load(Ordering::Acquire);
        let range = FileRange { file, position: first.position, length: (end - first.position) as usize, may_have_empty_batches };
        Ok(Some((range, next)))
    }

    /// Something in or near a range is damaged: the batches before it, of those that were to be given. None if the first is damaged itself.
    fn before_damage(
        &self,
        first: &BatchPlace,
        end_offset: Offset,
        max_bytes: u64,
        at_least_one: bool,
        context: &ReadContext,
    ) -> Option<Option<(u64, Offset)>> {
        // No batch of the segment reaches beyond its end, whatever the file says.
        if first.last_offset >= self.bounds.end {
            return None;
        }
        if first.last_offset >= end_offset || (first.bytes > max_bytes && !at_least_one) {
            return Some(None);
        }
        let mut range = None;
        let stop = first.position.saturating_add(max_bytes).clamp(first.position + 1, self.bounds.length);
        let _ = self.segment.verify(first.position, stop, self.bounds.length, context, first.base_offset, |place| {
            let end = place.position + place.bytes;
            if range.is_none() || (end <= stop && place.last_offset < end_offset.min(self.bounds.end)) {
                range = Some((end, place.last_offset + 1));
            }
        });
        self.segment.found_damage.store(true, Ordering::Relaxed);
        range.map(Some)
    }

    /// The first batch with a record at or after `timestamp`, among those that end at or after `offset`.
    pub(crate) fn first_at_or_after(
        &self,
        timestamp: TimestampMs,
        offset: Offset,
        context: &ReadContext,
    ) -> Result<Option<BatchPlace>, SegmentError> {
        let start = self.ask_index(context, |index| index.by_timestamp(timestamp))?;
        let mut walker = self.walk_from(start.map_or((0, self.segment.base), |entry| (entry.position, entry.offset)));
        while let Some(place) = walker.next(context)? {
            if place.max_timestamp >= timestamp && place.last_offset >= offset {
                return Ok(Some(place));
            }
        }
        Ok(None)
    }

    /// The newest timestamp of the batches between two offsets.
    pub(crate) fn newest(&self, from: Offset, end: Offset, context: &ReadContext) -> Result<TimestampMs, ReadError> {
        if from <= self.segment.base && end >= self.bounds.end {
            return Ok(self.bounds.max_timestamp);
        }
        let mut newest = -1;
        let mut walker = self.walk_from((0, self.segment.base));
        while let Some(place) = walker.next(context).map_err(|error| error.into_read(self))? {
            if place.last_offset >= from && place.last_offset < end {
                newest = newest.max(place.max_timestamp);
            }
        }
        Ok(newest)
    }

    /// Returns a time that no batch with offsets before `end` exceeds. It reads only the index.
    pub(crate) fn timestamp_bound(&self, end: Offset, context: &ReadContext) -> TimestampMs {
        let entry = (end < self.bounds.end).then(|| self.ask_index(context, |index| index.first_from(end)).ok()?);
        entry.flatten().filter(|entry| entry.offset >= end).map_or(self.bounds.max_timestamp, |entry| entry.max_timestamp_before)
    }

    /// All bytes of one batch, verified.
    pub(crate) fn batch(&self, place: &BatchPlace, context: &ReadContext) -> Result<ChunkSlice, SegmentError> {
        let stop = place.position + place.bytes;
        let mut reader = Buffered { segment: &self.segment, length: self.bounds.length, stop, window: None };
        let bytes = reader.batch(place.position, context).map_err(SegmentError::Read)?;
        self.segment.check(place.position, &bytes, place.base_offset, context).map_err(SegmentError::Read)?;
        Ok(bytes)
    }

    /// The batch that holds `offset`; `None` if the segment ends before it.
    pub(crate) fn locate(&self, offset: Offset, context: &ReadContext) -> Result<Option<BatchPlace>, SegmentError> {
        if offset >= self.bounds.end {
            return Ok(None);
        }
        let hint = self.segment.hints.lock().find(offset, self.bounds.length);
        let start = match hint {
            Some(position) => (position, offset),
            None if offset <= self.segment.base => (0, self.segment.base),
            None => {
                let entry = self.ask_index(context, |index| index.by_offset(offset))?;
                entry.map_or((0, self.segment.base), |entry| (entry.position, entry.offset))
            }
        };
        let mut walker = self.walk_from(start);
        while let Some(place) = walker.next(context)? {
            if place.last_offset >= offset {
                return Ok(Some(place));
            }
        }
        Err(self.bounds_lie())
    }

    /// Where the range that begins with `first` ends, and the offset after it; `None` if not even `first` may be given.
    fn end_of_range(
        &self,
        first: &BatchPlace,
        end_offset: Offset,
        max_bytes: u64,
        at_least_one: bool,
        context: &ReadContext,
    ) -> Result<Option<(u64, Offset)>, SegmentError> {
        if first.last_offset >= end_offset || (first.bytes > max_bytes && !at_least_one) {
            return Ok(None);
        }
        let limit = first.position.saturating_add(max_bytes);
        if self.bounds.length <= limit && self.bounds.end <= end_offset {
            return Ok(Some((self.bounds.length, self.bounds.end)));
        }
        let mut end = (first.position + first.bytes, first.last_offset + 1);
        let entry = self.ask_index(context, |index| index.by_position(limit, end_offset))?;
        if let Some(entry) = entry.filter(|entry| entry.position > end.0) {
            end = (entry.position, entry.offset);
        }
        let mut walker = self.walk_from(end);
        while let Some(place) = walker.next(context)? {
            if place.position + place.bytes > limit || place.last_offset >= end_offset {
                break;
            }
            end = (place.position + place.bytes, place.last_offset + 1);
        }
        Ok(Some(end))
    }

    /// Verifies the stretches that `start..end` touches, unless that was done a short while ago, and brings these bytes into
    /// the page cache.
    fn verify_range(&self, start: u64, end: u64, context: &ReadContext) -> Result<(), SegmentError> {
        let (data, mut is_prefetched) = (self.segment.data(context.disk.as_ref()).map_err(|error| self.io(error))?, false);
        for stretch in stretches(start, end) {
            let done = self.segment.verified.lock().get(stretch).copied().unwrap_or(0);
            if done != 0 && (context.now_ms - done).abs() < VERIFIED_FOR_MS {
                continue;
            }
            if is_cache_only() {
                return Err(SegmentError::Read(ReadError::needs_disk()));
            }
            if !std::mem::replace(&mut is_prefetched, true) {
                let stop = end.next_multiple_of(VERIFY_BYTES).min(self.bounds.length);
                prefetch(data.as_ref(), start.min(stretch as u64 * VERIFY_BYTES)..stop);
            }
            self.verify_stretch(stretch as u64 * VERIFY_BYTES, context)?;
            let mut verified = self.segment.verified.lock();
            if verified.len() <= stretch {
                verified.resize(stretch + 1, 0);
            }
            verified[stretch] = context.now_ms.max(1);
        }
        load(data.as_ref(), start..end).map_err(|error| self.io(error))
    }

    fn verify_stretch(&self, start: u64, context: &ReadContext) -> Result<(), SegmentError> {
        let entry = self.ask_index(context, |index| index.by_position(start, Offset::MAX))?;
        let (position, offset) = entry.map_or((0, self.segment.base), |entry| (entry.position, entry.offset));
        self.walk_from((position, offset)).next(context)?;
        let stop = (start + VERIFY_BYTES).min(self.bounds.length);
        let verified = self.segment.verify(position, stop, self.bounds.length, context, offset, |_| {});
        let end = verified.map_err(SegmentError::Read)?;
        if stop == self.bounds.length && end != self.bounds.end {
            return Err(self.bounds_lie());
        }
        Ok(())
    }

    fn ask_index<T>(&self, context: &ReadContext, ask: impl FnOnce(Index<'_>) -> Result<T, IndexError>) -> Result<T, SegmentError> {
        let file = self.segment.index(context.disk.as_ref()).map_err(|error| self.io(error))?;
        let Bounds { length: segment_length, index_length: length, .. } = self.bounds;
        let index = Index { file: file.as_ref(), base: self.segment.base, length, segment_length };
        ask(index).map_err(|error| match error {
            IndexError::Damaged => SegmentError::Index,
            IndexError::Io(error) => self.io(error),
        })
    }

    fn walk_from(&self, (position, offset): (u64, Offset)) -> Walker<'_> {
        Walker { view: self, start: position, position, offset, window: [0; WALK_BYTES], window_start: 0, window_bytes: 0, windows: 0, prefetched_end: 0 }
    }

    fn bounds_lie(&self) -> SegmentError {
        SegmentError::Read(self.segment.corrupt(self.bounds.length, format!("it should end at offset {}", self.bounds.end)))
    }

    fn io(&self, error: io::Error) -> SegmentError {
        SegmentError::Read(self.segment.io(error))
    }
}

/// Goes from header to header without reading the records between them.
struct Walker<'a> {
    view: &'a SegmentView,
    /// Where it began.
    start: u64,
    position: u64,
    offset: Offset,
    window: [u8; WALK_BYTES],
    window_start: u64,
    window_bytes: usize,
    /// The windows that it has read.
    windows: u32,
    prefetched_end: u64,
}

impl Walker<'_> {
    fn next(&mut self, context: &ReadContext) -> Result<Option<BatchPlace>, SegmentError> {
        if self.position >= self.view.bounds.length {
            return Ok(None);
        }
        let (position, offset) = (self.position, self.offset);
        // Where an index entry leads there must be a batch. If there is none, the entry may be one of an earlier life, as
        // the index of a segment that is written is never synced: it is built anew, which finds out what is wrong.
        let by_index = position == self.start && (position, offset) != (0, self.view.segment.base);
        let broken = |what: &str| match by_index {
            true => SegmentError::Index,
            false => SegmentError::Read(self.view.segment.corrupt(position, what)),
        };
        let (base, last_delta, bytes, max_timestamp) = {
            let header = self.header(context)?;
            let bytes = total_bytes(header).map_err(|error| broken(&error.to_string()))? as u64;
            let i64_at = |at: usize| i64::from_be_bytes(header[at..at + 8].try_into().expect("8 bytes"));
            let delta = i32::from_be_bytes(header[23..27].try_into().expect("4 bytes"));
            (i64_at(0), delta, bytes, i64_at(35))
        };
        if base != offset || last_delta < 0 || position + bytes > self.view.bounds.length {
            return Err(broken(&format!("no batch with offset {offset} lies here")));
        }
        let Some(next_offset) = base.checked_add(i64::from(last_delta) + 1) else {
            return Err(broken("its last offset leaves no valid offset for the next record"));
        };
        if next_offset > self.view.bounds.end {
            return Err(broken(&format!("it should end at offset {}", self.view.bounds.end)));
        }
        let last_offset = next_offset - 1;
        self.position += bytes;
        self.offset = next_offset;
        Ok(Some(BatchPlace { position, bytes, base_offset: base, last_offset, max_timestamp }))
    }

    fn header(&mut self, context: &ReadContext) -> Result<&[u8; HEADER_BYTES], SegmentError> {
        let end = self.position + HEADER_BYTES as u64;
        if self.position < self.window_start || end > self.window_start + self.window_bytes as u64 {
            let data = self.view.segment.data(context.disk.as_ref()).map_err(|error| self.view.io(error))?;
            self.windows = self.windows.saturating_add(1);
            let is_dense = self.windows > SHORT_WALK_WINDOWS && self.position < self.window_start + SEEK_BYTES;
            if is_dense && end > self.prefetched_end {
                self.prefetched_end = (self.position + VERIFY_BYTES).min(self.view.bounds.length);
                prefetch(data.as_ref(), self.position..self.prefetched_end);
            }
            let read = match data.read_at(&mut self.window, self.position) {
                Err(error) if is_bad_sector(&error) => data.read_at(&mut self.window[..HEADER_BYTES], self.position),
                read => read,
            };
            self.window_bytes = read.map_err(|error| self.view.io(error))?;
            self.window_start = self.position;
        }
        let at = (self.position - self.window_start) as usize;
        let header = self.window[..self.window_bytes].get(at..at + HEADER_BYTES);
        header.and_then(|header| header.try_into().ok()).ok_or_else(|| {
            SegmentError::Read(self.view.segment.corrupt(self.position, "the file is too short"))
        })
    }
}

/// Reads whole batches in large pieces.
struct Buffered<'a> {
    segment: &'a Segment,
    length: u64,
    /// Reading ahead ends with the header at this position.
    stop: u64,
    window: Option<(u64, ChunkSlice)>,
}

impl Buffered<'_> {
    fn batch(&mut self, position: u64, context: &ReadContext) -> Result<ChunkSlice, ReadError> {
        let header = self.bytes(position, HEADER_BYTES, context)?;
        let bytes = total_bytes(&header).map_err(|error| self.segment.corrupt(position, error.to_string()))?;
        self.bytes(position, bytes, context)
    }

    fn bytes(&mut self, position: u64, length: usize, context: &ReadContext) -> Result<ChunkSlice, ReadError> {
        if let Some((start, window)) = &self.window
            && position >= *start
            && position + length as u64 <= start + window.len() as u64
        {
            let at = (position - start) as usize;
            return Ok(window.slice(at..at + length));
        }
        if position + length as u64 > self.length {
            return Err(self.segment.corrupt(position, "a batch extends beyond the end of the file"));
        }
        let wanted_end = (self.stop + HEADER_BYTES as u64).clamp(position, self.length);
        let size = length.max((wanted_end - position).min(VERIFY_BYTES) as usize);
        let mut range = context.pool.take(size).take(size);
        range.fill_zero();
        let data = self.segment.data(context.disk.as_ref()).map_err(|error| self.segment.io(error))?;
        let count = match data.read_at(range.bytes_mut(), position) {
            // The sector may belong to a later batch. From here on, each read takes only the bytes that are needed.
            Err(error) if is_bad_sector(&error) && size > length => {
                self.stop = 0;
                data.read_at(&mut range.bytes_mut()[..length], position)
            }
            read => read,
        };
        let count = count.map_err(|error| self.segment.io(error))?;
        let window = range.freeze().slice(0..count);
        if count < length {
            return Err(self.segment.corrupt(position, "the file is too short"));
        }
        self.window = Some((position, window.clone()));
        Ok(window.slice(0..length))
    }
}

impl Hints {
    fn remember(&mut self, offset: Offset, position: u64) {
        self.places[self.next % HINTS] = (offset, position);
        self.next += 1;
    }

    /// Position 0 needs no hint, so it marks an empty one.
    fn find(&self, offset: Offset, length: u64) -> Option<u64> {
        let place = self.places.iter().find(|place| place.0 == offset && place.1 != 0)?;
        (place.1 < length).then_some(place.1)
    }
}

/// The numbers of the stretches that hold the bytes `start..end`.
fn stretches(start: u64, end: u64) -> std::ops::Range<usize> {
    (start / VERIFY_BYTES) as usize..end.div_ceil(VERIFY_BYTES) as usize
}
