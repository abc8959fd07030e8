//! Reads that need the disk: they run on reader threads, and a sequential reader gets its next records read ahead.
//!
//! An event loop first reads within `from_cache_only`. If that would block, [`Partition::read_cold`] repeats the read on
//! a reader thread and hands over the result, so a reader advances even if the page cache keeps nothing.

use std::collections::VecDeque;
use std::ops::RangeInclusive;
use std::panic::resume_unwind;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use chronik_log::disk::{IoClass, from_cache_only};
use chronik_log::{PartitionLog, Piece, ReadError, ReadRequest};
use chronik_runtime::clock::now_ms;
use chronik_runtime::readers::on_reader_thread;
use chronik_state::ids::Offset;
use parking_lot::Mutex;
use tokio::sync::{Notify, Semaphore, SemaphorePermit};
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout};

use super::Partition;

/// The bytes that one step reads ahead and verifies.
const STEP_BYTES: u64 = 2 << 20;
/// The finished steps that may lie ahead of one reader.
const STEPS_MAX: usize = 2;
/// A step verifies up to so many bytes beyond its end.
const OVERLAP_BYTES: u64 = 1 << 20;
/// The readers of one partition that are tracked.
const READERS_MAX: usize = 16;
/// A reader that pauses for so long is forgotten, unless it has an undelivered read.
const IDLE_MAX: Duration = Duration::from_secs(5);
/// For so long, a reader with an undelivered read is evicted last. Twice Kafka's default `max.poll.interval.ms`.
const UNDELIVERED_MAX: Duration = Duration::from_secs(600);

/// The readers of the process that get records ahead, up to 9 MiB each. Further readers keep the disk busy without.
static READING_AHEAD: Semaphore = Semaphore::const_new(16);

/// The readers of one partition that have needed the disk, the newest last.
#[derive(Default)]
pub(super) struct ColdReaders(Mutex<Vec<Arc<Reader>>>);

/// A reader is recognised by its class and by the offset at which it continues.
struct Reader {
    class: IoClass,
    /// Held during a read or a step, so that the same bytes are not requested twice.
    reading: Arc<tokio::sync::Mutex<()>>,
    advanced: Notify,
    state: Mutex<ReaderState>,
}

struct ReaderState {
    /// From the start of its last delivery to the end. A share group continues within these.
    offsets: RangeInclusive<Offset>,
    used_at: Instant,
    /// A read is queued or running.
    is_wanted: bool,
    /// The offset of a read that has ended since the last delivery.
    undelivered: Option<Offset>,
    is_sequential: bool,
    reads_ahead: bool,
    /// Reading ahead has reached the end of the files, or damage.
    is_at_end: bool,
    /// The end offsets of the steps that lie ahead.
    steps: VecDeque<Offset>,
}

/// A read on a reader thread. If it is dropped, it still fills the page cache for the reader's next request.
pub struct ColdRead<T> {
    task: JoinHandle<T>,
    /// An earlier read of these records is still queued or running.
    is_duplicate: bool,
    /// An earlier read of these records has ended, and they need the disk again: they were evicted, or are damaged. The
    /// caller has to wait for this read, or its reader might never advance.
    pub is_repeated: bool,
}

impl<T> Future for ColdRead<T> {
    type Output = T;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<T> {
        match ready!(Pin::new(&mut self.task).poll(context)).map_err(|error| error.try_into_panic()) {
            Ok(result) => Poll::Ready(result),
            Err(Ok(panic)) => resume_unwind(panic),
            // The runtime ends, and the caller with it.
            Err(Err(_)) => Poll::Pending,
        }
    }
}

impl<T> Drop for ColdRead<T> {
    fn drop(&mut self) {
        if self.is_duplicate {
            self.task.abort();
        }
    }
}

impl Partition {
    /// Starts `read`, which begins at `offset`, on a reader thread.
    pub fn read_cold<T: Send + 'static>(
        self: &Arc<Self>,
        class: IoClass,
        offset: Offset,
        read: impl FnOnce(&Partition) -> T + Send + 'static,
    ) -> ColdRead<T> {
        let (partition, reader) = (Arc::clone(self), self.used.get_or_init(Box::default).cold.track(class, offset));
        let mut state = reader.state.lock();
        state.is_at_end = false;
        let (is_duplicate, is_repeated) =
            (std::mem::replace(&mut state.is_wanted, true), state.undelivered == Some(offset));
        drop(state);
        let task = tokio::spawn(async move {
            let reading = Arc::clone(&reader.reading).lock_owned().await;
            let read = move || {
                let (_reading, result) = (reading, read(&partition));
                let mut state = reader.state.lock();
                state.is_wanted &= is_duplicate;
                state.undelivered = Some(offset);
                state.used_at = Instant::now();
                result
            };
            on_reader_thread(class, read).await
        });
        ColdRead { task, is_duplicate, is_repeated }
    }

    /// Returns the batches of `request` from the local log, as stored. Uses a reader thread if they need the disk.
    /// The reads are urgent: commits of groups and transactions wait while their coordinator loads.
    pub async fn copy_batches(self: &Arc<Self>, request: ReadRequest) -> Result<Vec<u8>, ReadError> {
        let copy = move |partition: &Partition| partition.copy_local(request);
        let (bytes, next_offset) = match from_cache_only(|| copy(self)) {
            Err(error) if error.would_block() => self.read_cold(IoClass::Replication, request.offset, copy).await,
            copied => copied,
        }?;
        self.note_delivered(IoClass::Replication, request.offset, next_offset);
        Ok(bytes)
    }

    /// Returns the batches of `request`, and the offset after them.
    pub(super) fn copy_local(&self, request: ReadRequest) -> Result<(Vec<u8>, Offset), ReadError> {
        let outcome = self.log.read(request)?;
        let bytes = outcome.to_vec().map_err(|source| ReadError::Io { path: self.log.directory(), source })?;
        Ok((bytes, outcome.next_offset))
    }

    /// Notes that a reader has got the records from `offset` to `next_offset`. Reading ahead begins with the second
    /// delivery in a row after a cold read.
    pub fn note_delivered(&self, class: IoClass, offset: Offset, next_offset: Offset) {
        let Some(used) = self.used.get().filter(|_| next_offset > offset) else { return };
        let mut readers = used.cold.0.lock();
        let Some(index) = find(&readers, class, offset) else { return };
        let reader = Arc::clone(&readers[index]);
        if next_offset >= self.high_watermark() {
            readers.remove(index);
            return;
        }
        drop(readers);
        let mut state = reader.state.lock();
        state.offsets = offset..=next_offset.max(*state.offsets.end());
        (state.used_at, state.undelivered) = (Instant::now(), None);
        state.steps.retain(|end| *end > next_offset);
        if state.reads_ahead {
            reader.advanced.notify_one();
        } else if std::mem::replace(&mut state.is_sequential, true)
            && !state.is_at_end
            && let Ok(permit) = READING_AHEAD.try_acquire()
        {
            state.reads_ahead = true;
            tokio::spawn(Arc::clone(&reader).read_ahead(Arc::clone(&self.log), permit));
        }
    }
}

impl ColdReaders {
    fn track(&self, class: IoClass, offset: Offset) -> Arc<Reader> {
        let (mut readers, now) = (self.0.lock(), Instant::now());
        readers.retain(|reader| {
            let state = reader.state.lock();
            state.is_wanted || state.undelivered.is_some() || now < state.used_at + IDLE_MAX
        });
        let reader = match find(&readers, class, offset) {
            Some(index) => readers.remove(index),
            None => Arc::new(Reader::new(class, offset)),
        };
        if readers.len() >= READERS_MAX {
            let candidates = readers.iter().enumerate().filter_map(|(index, reader)| {
                let state = reader.state.lock();
                let may_return = state.undelivered.is_some() && now < state.used_at + UNDELIVERED_MAX;
                (!state.is_wanted).then_some((may_return, index))
            });
            let Some((_, oldest)) = candidates.min() else {
                // Its read counts as a duplicate, so that abandoned reads cannot pile up.
                reader.state.lock().is_wanted = true;
                return reader;
            };
            readers.remove(oldest);
        }
        readers.push(Arc::clone(&reader));
        reader
    }
}

fn find(readers: &[Arc<Reader>], class: IoClass, offset: Offset) -> Option<usize> {
    readers.iter().position(|reader| reader.class == class && reader.state.lock().offsets.contains(&offset))
}

impl Reader {
    fn new(class: IoClass, offset: Offset) -> Self {
        let state = ReaderState {
            offsets: offset..=offset,
            used_at: Instant::now(),
            is_wanted: false,
            undelivered: None,
            is_sequential: false,
            reads_ahead: false,
            is_at_end: false,
            steps: VecDeque::new(),
        };
        Reader { class, reading: Arc::default(), advanced: Notify::new(), state: Mutex::new(state) }
    }

    /// Runs until the reader pauses, or the files end, or a read fails.
    async fn read_ahead(self: Arc<Self>, log: Arc<PartitionLog>, _permit: SemaphorePermit<'static>) {
        let is_at_end = loop {
            match self.next_step() {
                Some(offset) if !self.step(&log, offset).await => break true,
                None if timeout(IDLE_MAX, self.advanced.notified()).await.is_err() => break false,
                _ => {}
            }
        };
        let mut state = self.state.lock();
        (state.reads_ahead, state.is_sequential, state.is_at_end) = (false, false, is_at_end);
    }

    fn next_step(&self) -> Option<Offset> {
        let state = self.state.lock();
        (state.steps.len() < STEPS_MAX).then(|| *state.steps.back().unwrap_or(state.offsets.end()))
    }

    /// Verifies the bytes of one step while the disk reads those of the next. Returns whether files have more.
    async fn step(&self, log: &Arc<PartitionLog>, offset: Offset) -> bool {
        let (now_ms, max_bytes) = (now_ms(), STEP_BYTES as usize);
        let request = ReadRequest { offset, max_bytes, end_offset: Offset::MAX, at_least_one: true, now_ms };
        let (verified_log, next_log) = (Arc::clone(log), Arc::clone(log));
        let verify = move || {
            let outcome = verified_log.read(request).ok()?;
            matches!(outcome.pieces.last(), Some(Piece::File(_))).then_some(outcome.next_offset)
        };
        let verify = async {
            let _reading = self.reading.lock().await;
            on_reader_thread(self.class, verify).await
        };
        let next = STEP_BYTES + OVERLAP_BYTES..2 * STEP_BYTES + OVERLAP_BYTES;
        let prefetch = on_reader_thread(self.class, move || next_log.prefetch(offset, next, now_ms));
        let (Some(end), ()) = tokio::join!(verify, prefetch) else { return false };
        let mut state = self.state.lock();
        if end > *state.offsets.end() {
            state.steps.push_back(end);
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_undelivered_read_outlasts_a_pause_and_other_readers() {
        let readers = ColdReaders::default();
        let slow = readers.track(IoClass::ColdRead, 0);
        slow.state.lock().undelivered = Some(0);
        slow.state.lock().used_at -= 2 * IDLE_MAX;
        for offset in 1..=2 * READERS_MAX as Offset {
            readers.track(IoClass::ColdRead, offset);
        }
        assert!(readers.0.lock().len() <= READERS_MAX);
        assert!(Arc::ptr_eq(&slow, &readers.track(IoClass::ColdRead, 0)));
    }
}
