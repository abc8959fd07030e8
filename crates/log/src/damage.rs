//! Segments with bytes on the disk that are not what was written: found by whoever reads them, and kept in mind until they are mended.
//!
//! The list survives a restart in `metadata/damaged`, see `docs/format.md`. The file is a hint: without it the damage is found again.
//! Two more files have the offsets that no replica has, and those that an operator has given up.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, IoSlice};
use std::ops::Range;
use std::path::Path;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use chronik_state::ids::{LogId, Offset, TopicId};
use parking_lot::Mutex;

use crate::disk::{Disk, OpenMode};

const DIRECTORY: &str = "metadata";
/// Each entry has the base offset of a segment.
const SEGMENTS: ListFile<1> = ListFile { name: "damaged", magic: *b"CHKDAMGD" };
/// Each entry has the base offset of a segment, and the start and the end of offsets in it.
const LOST_OFFSETS: ListFile<3> = ListFile { name: "damaged-everywhere", magic: *b"CHKDMGEV" };
/// Each entry has the start and the end of offsets.
const GIVEN_UP: ListFile<2> = ListFile { name: GIVEN_UP_FILE, magic: *b"CHKGIVUP" };
pub(crate) const GIVEN_UP_FILE: &str = "given-up";
/// The file does not grow beyond this many segments: a disk with more is to be replaced.
const ENTRIES_MAX: usize = 10_000;

/// A segment with damaged bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DamagedSegment {
    /// The log that it belongs to.
    pub log: LogId,
    /// Its first offset.
    pub base: Offset,
    /// Every other replica was asked, and none has the damaged records.
    pub is_lost: bool,
    /// An eligible leader never got the damaged records, and no other replica has supplied them.
    pub is_unreplicated: bool,
}

impl DamagedSegment {
    fn found(log: LogId, base: Offset) -> Self {
        DamagedSegment { log, base, is_lost: false, is_unreplicated: false }
    }
}

type LostOffsets = BTreeMap<(LogId, Offset), Vec<Range<Offset>>>;

/// All damaged segments of a node.
#[derive(Default)]
pub(crate) struct Damages {
    /// How many there are: nothing is looked up while there are none.
    count: AtomicUsize,
    segments: Mutex<BTreeMap<(LogId, Offset), DamagedSegment>>,
    /// The damaged offsets of some of these segments, after all other replicas have lacked them too.
    lost_offsets: Mutex<LostOffsets>,
    /// The start and the end of the offsets that an operator has given up.
    given_up: Mutex<BTreeSet<(LogId, [Offset; 2])>>,
    /// The file does not say what is known.
    is_unsaved: AtomicBool,
    /// Called after a segment is added.
    waker: OnceLock<Box<dyn Fn() + Send + Sync>>,
}

impl Damages {
    /// Reads the file that the last run left. One that cannot be read says nothing.
    pub(crate) fn load(&self, disk: &dyn Disk, data_directory: &Path) {
        let directory = data_directory.join(DIRECTORY);
        let found = SEGMENTS.read(disk, &directory).unwrap_or_default();
        let lost = LOST_OFFSETS.read(disk, &directory).unwrap_or_default();
        self.given_up.lock().extend(GIVEN_UP.read(disk, &directory).unwrap_or_default());
        let mut segments = self.segments.lock();
        segments.extend(found.into_iter().map(|(log, [base])| ((log, base), DamagedSegment::found(log, base))));
        self.count.store(segments.len(), Ordering::Release);
        for (log, [base, start, end]) in
            lost.into_iter().filter(|(log, [base, ..])| segments.contains_key(&(*log, *base)))
        {
            self.lost_offsets.lock().entry((log, base)).or_default().push(start..end);
        }
    }

    /// Sets the function that [`Damages::note`] calls for each new segment. Only the first call has an effect.
    pub(crate) fn wake_with(&self, wake: impl Fn() + Send + Sync + 'static) {
        self.waker.get_or_init(|| Box::new(wake));
    }

    /// Notes a damaged segment. True if that is news.
    pub(crate) fn note(&self, log: LogId, base: Offset) -> bool {
        // The metadata log is mended by its Raft group: a node that cannot read its own copy does not start.
        if log == LogId::METADATA {
            return false;
        }
        let mut segments = self.segments.lock();
        if segments.len() >= ENTRIES_MAX || segments.contains_key(&(log, base)) {
            return false;
        }
        segments.insert((log, base), DamagedSegment::found(log, base));
        self.changed(segments.len());
        drop(segments);
        if let Some(wake) = self.waker.get() {
            wake();
        }
        true
    }

    /// Forgets a segment that is mended or gone.
    pub(crate) fn forget(&self, log: LogId, base: Offset) {
        let mut segments = self.segments.lock();
        if segments.remove(&(log, base)).is_some() {
            self.lost_offsets.lock().remove(&(log, base));
            self.changed(segments.len());
        }
    }

    /// Forgets the damage and the given-up offsets of a deleted log. A move may bring it back at once, without damage.
    pub(crate) fn forget_log(&self, log: LogId) {
        let of_log = (log, Offset::MIN)..=(log, Offset::MAX);
        let bases = Vec::from_iter(self.segments.lock().range(of_log).map(|((_, base), _)| *base));
        bases.into_iter().for_each(|base| self.forget(log, base));
        let of_log = (log, [Offset::MIN; 2])..=(log, [Offset::MAX; 2]);
        let had_given_up = self.given_up.lock().extract_if(of_log, |_| true).count() > 0;
        self.is_unsaved.fetch_or(had_given_up, Ordering::AcqRel);
    }

    /// Notes whether the damaged records of a segment are lost.
    pub(crate) fn set_lost(&self, log: LogId, base: Offset, is_lost: bool) {
        if let Some(known) = self.segments.lock().get_mut(&(log, base)) {
            known.is_lost = is_lost;
        }
    }

    pub(crate) fn set_lost_offsets(&self, log: LogId, base: Offset, offsets: Vec<Range<Offset>>) {
        let mut lost = self.lost_offsets.lock();
        if lost.get(&(log, base)).map_or(&[][..], Vec::as_slice) != offsets {
            lost.insert((log, base), offsets);
            self.is_unsaved.store(true, Ordering::Release);
        }
    }

    pub(crate) fn lost_offsets(&self, log: LogId, base: Offset) -> Vec<Range<Offset>> {
        self.lost_offsets.lock().get(&(log, base)).cloned().unwrap_or_default()
    }

    pub(crate) fn set_given_up(&self, log: LogId, offsets: Range<Offset>, is_given_up: bool) {
        let (mut all, entry) = (self.given_up.lock(), (log, [offsets.start, offsets.end]));
        let has_changed = if is_given_up { all.len() < ENTRIES_MAX && all.insert(entry) } else { all.remove(&entry) };
        self.is_unsaved.fetch_or(has_changed, Ordering::AcqRel);
    }

    pub(crate) fn given_up(&self) -> Vec<(LogId, Range<Offset>)> {
        self.given_up.lock().iter().map(|(log, [start, end])| (*log, *start..*end)).collect()
    }

    pub(crate) fn set_unreplicated(&self, log: LogId, base: Offset, is_unreplicated: bool) {
        if let Some(known) = self.segments.lock().get_mut(&(log, base)) {
            known.is_unreplicated = is_unreplicated;
        }
    }

    /// All of them.
    pub(crate) fn all(&self) -> Vec<DamagedSegment> {
        if self.count.load(Ordering::Acquire) == 0 {
            return Vec::new();
        }
        self.segments.lock().values().copied().collect()
    }

    /// Whether a log has damaged records that another replica may have.
    pub(crate) fn is_damaged(&self, log: LogId) -> bool {
        self.count.load(Ordering::Acquire) > 0
            && self.segments.lock().range((log, Offset::MIN)..=(log, Offset::MAX)).any(|(_, known)| !known.is_lost)
    }

    /// Whether a log has damaged records.
    pub(crate) fn has(&self, log: LogId) -> bool {
        self.count.load(Ordering::Acquire) > 0
            && self.segments.lock().range((log, Offset::MIN)..=(log, Offset::MAX)).next().is_some()
    }

    /// Whether a segment has damaged records, as far as is known.
    pub(crate) fn knows(&self, log: LogId, base: Offset) -> bool {
        self.count.load(Ordering::Acquire) > 0 && self.segments.lock().contains_key(&(log, base))
    }

    /// Writes the file, if it does not say what is known.
    pub(crate) fn save(&self, disk: &dyn Disk, data_directory: &Path) -> io::Result<()> {
        if !self.is_unsaved.swap(false, Ordering::AcqRel) {
            return Ok(());
        }
        let keys: Vec<_> = self.segments.lock().keys().map(|(log, base)| (*log, [*base])).collect();
        let mut lost = Vec::new();
        for ((log, base), ranges) in &*self.lost_offsets.lock() {
            lost.extend(ranges.iter().map(|offsets| (*log, [*base, offsets.start, offsets.end])));
        }
        lost.truncate(ENTRIES_MAX);
        let directory = data_directory.join(DIRECTORY);
        let given_up = Vec::from_iter(self.given_up.lock().iter().copied());
        let written = GIVEN_UP
            .write(disk, &directory, &given_up)
            .and_then(|()| LOST_OFFSETS.write(disk, &directory, &lost))
            .and_then(|()| SEGMENTS.write(disk, &directory, &keys));
        if written.is_err() {
            self.is_unsaved.store(true, Ordering::Release);
        }
        written
    }

    fn changed(&self, count: usize) {
        self.count.store(count, Ordering::Release);
        self.is_unsaved.store(true, Ordering::Release);
    }
}

/// A file whose entries each have a log and `N` offsets.
struct ListFile<const N: usize> {
    name: &'static str,
    magic: [u8; 8],
}

impl<const N: usize> ListFile<N> {
    /// Topic id, partition, offsets.
    const ENTRY_BYTES: usize = 16 + 4 + 8 * N;

    fn write(&self, disk: &dyn Disk, directory: &Path, entries: &[(LogId, [Offset; N])]) -> io::Result<()> {
        let path = directory.join(self.name);
        if entries.is_empty() {
            return match disk.remove(&path) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
                _ => disk.sync_directory(directory),
            };
        }
        let mut bytes = self.magic.to_vec();
        for (log, offsets) in entries {
            bytes.extend_from_slice(&log.topic.0);
            bytes.extend_from_slice(&log.partition.to_be_bytes());
            bytes.extend(offsets.iter().flat_map(|offset| offset.to_be_bytes()));
        }
        let checksum = crc32c::crc32c(&bytes);
        bytes.extend_from_slice(&checksum.to_be_bytes());
        let temporary = directory.join(format!("{}.tmp", self.name));
        let file = disk.open(&temporary, OpenMode::Write)?;
        file.set_length(0)?;
        file.write_at(&[IoSlice::new(&bytes)], 0)?;
        file.sync()?;
        disk.rename(&temporary, &path)?;
        disk.sync_directory(directory)
    }

    fn read(&self, disk: &dyn Disk, directory: &Path) -> Option<Vec<(LogId, [Offset; N])>> {
        self.read_at(disk, &directory.join(self.name))
    }

    fn read_at(&self, disk: &dyn Disk, path: &Path) -> Option<Vec<(LogId, [Offset; N])>> {
        let file = disk.open(path, OpenMode::Read).ok()?;
        let length = usize::try_from(file.length().ok()?)
            .ok()
            .filter(|length| *length <= self.magic.len() + ENTRIES_MAX * Self::ENTRY_BYTES + 4)?;
        let mut bytes = vec![0; length];
        if file.read_at(&mut bytes, 0).ok()? != length {
            return None;
        }
        let (content, checksum) = bytes.split_last_chunk::<4>()?;
        let entries = content.strip_prefix(&self.magic)?;
        if u32::from_be_bytes(*checksum) != crc32c::crc32c(content) || !entries.len().is_multiple_of(Self::ENTRY_BYTES)
        {
            return None;
        }
        let entry = |bytes: &[u8]| {
            let topic = TopicId(*bytes.first_chunk().expect("an entry"));
            let partition = i32::from_be_bytes(bytes[16..20].try_into().expect("4 bytes"));
            let offset = |index: usize| i64::from_be_bytes(*bytes[20 + 8 * index..].first_chunk().expect("8 bytes"));
            (LogId { topic, partition }, std::array::from_fn(offset))
        };
        Some(entries.chunks(Self::ENTRY_BYTES).map(entry).collect())
    }
}

/// Returns whether a file is a whole list of given-up offsets.
pub(crate) fn is_given_up_list(disk: &dyn Disk, path: &Path) -> bool {
    GIVEN_UP.read_at(disk, path).is_some()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::RealDisk;

    const LOG: LogId = LogId { topic: TopicId([7; 16]), partition: 3 };

    #[test]
    fn only_new_damage_calls_the_waker() {
        let (damages, (wake, woken)) = (Damages::default(), std::sync::mpsc::channel());
        damages.wake_with(move || wake.send(()).unwrap());
        for (base, calls) in [(5, 1), (5, 0), (9, 1)] {
            damages.note(LOG, base);
            assert_eq!(woken.try_iter().count(), calls, "segment {base}");
        }
    }

    #[test]
    fn the_list_outlives_the_process_and_a_damaged_list_is_empty() {
        let directory = tempfile::tempdir().unwrap();
        std::fs::create_dir(directory.path().join(DIRECTORY)).unwrap();
        let load = || {
            let damages = Damages::default();
            damages.load(&RealDisk, directory.path());
            damages
        };
        let damages = load();
        assert!(damages.note(LOG, 5) && damages.note(LOG, 9) && !damages.note(LOG, 5));
        damages.set_lost_offsets(LOG, 9, vec![9..11, 14..15]);
        damages.save(&RealDisk, directory.path()).unwrap();
        let again = load();
        assert_eq!([5, 9].map(|base| again.lost_offsets(LOG, base)), [vec![], vec![9..11, 14..15]]);
        assert_eq!(again.all(), damages.all());
        assert!(again.is_damaged(LOG) && !again.is_damaged(LogId { partition: 2, ..LOG }));

        let path = directory.path().join(DIRECTORY).join(SEGMENTS.name);
        let good = std::fs::read(&path).unwrap();
        for at in 0..good.len() {
            let mut bad = good.clone();
            bad[at] ^= 1;
            std::fs::write(&path, bad).unwrap();
            assert!(load().all().is_empty(), "byte {at}");
        }

        again.forget(LOG, 5);
        again.set_lost(LOG, 9, true);
        assert!(!again.is_damaged(LOG), "what is lost is no reason to wait for another replica");
        again.forget(LOG, 9);
        again.save(&RealDisk, directory.path()).unwrap();
        assert!(!path.exists() && !path.with_file_name(LOST_OFFSETS.name).exists());
    }
}
