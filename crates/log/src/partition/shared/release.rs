//! The space of removed segments goes back bit by bit. A file system that tells the disk of every block it no longer needs has it stand still for
//! a tenth of a second and more when a gigabyte goes at once, and the write-ahead log with it (`docs/adr/0023-incremental-space-release.md`).

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;

use super::Shared;
use crate::disk::FileHandle;
use crate::partition::Segment;

/// So many times the least that a step writes it gives back.
const RELEASE_FACTOR: u64 = 16;
/// Each file that waits holds a descriptor. With so many of them the space of others goes back at once.
const FILES_MAX: usize = 64;

/// Segments that have no name any more, and still their space.
#[derive(Default)]
pub(crate) struct Removed {
    files: Mutex<Vec<FileHandle>>,
    /// There are some; for those who take no lock.
    any: AtomicBool,
}

impl Removed {
    fn change<R>(&self, change: impl FnOnce(&mut Vec<FileHandle>) -> R) -> R {
        let mut files = self.files.lock();
        let changed = change(&mut files);
        self.any.store(!files.is_empty(), Ordering::Relaxed);
        changed
    }

    pub(crate) fn any(&self) -> bool {
        self.any.load(Ordering::Relaxed)
    }

    /// Gives back everything: there is no time for steps.
    pub(crate) fn release_all(&self) {
        drop(self.change(std::mem::take));
    }
}

impl Shared {
    /// Whether a log of this size may have segments whose space should go back in steps.
    pub(crate) fn is_large(&self, bytes: u64) -> bool {
        bytes > self.release_bytes()
    }

    /// Before the files of segments are removed: large ones, for [`Shared::release`].
    pub(crate) fn hold<'a>(&self, segments: impl Iterator<Item = &'a Arc<Segment>>) -> Vec<FileHandle> {
        let hold = |segment: &Arc<Segment>| {
            let file = segment.data(self.disk.as_ref()).ok()?;
            (file.length().ok()? > self.release_bytes()).then_some(file)
        };
        // Each that is looked at is open until it is removed.
        segments.take(FILES_MAX).filter_map(hold).collect()
    }

    /// After their names are gone for good: a power cut must not bring back half a file.
    pub(crate) fn release(&self, held: Vec<FileHandle>) {
        let too_many = self.removed.change(|files| {
            files.extend(held);
            files.split_off(files.len().min(FILES_MAX))
        });
        drop(too_many);
    }

    /// Gives back a little; true if there may be more.
    pub(crate) fn release_some(&self) -> bool {
        let Some(file) = self.removed.change(Vec::pop) else { return false };
        // Where somebody still reads it, the last who does gives it back, all at once. And what is linked elsewhere stays.
        let is_used = Arc::strong_count(&file) > 1 || file.has_name().unwrap_or(true);
        let length = file.length().unwrap_or(0).saturating_sub(self.release_bytes());
        // The sync has the file system tell the disk now, and not later of much at once. After an error there are no more steps.
        if !is_used && length > 0 && file.set_length(length).and_then(|()| file.sync()).is_ok() {
            self.removed.change(|files| files.push(file));
        }
        true
    }

    fn release_bytes(&self) -> u64 {
        RELEASE_FACTOR * self.options.step_bytes_min
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use chronik_state::ids::{LogId, TopicId};

    use crate::disk::RealDisk;
    use crate::records::BatchBuilder;
    use crate::{Append, LogConfig, Storage, StorageOptions, SyncClass};

    #[test]
    fn the_space_of_a_removed_segment_goes_back_in_steps_unless_it_is_used() {
        let directory = tempfile::tempdir().unwrap();
        let options = StorageOptions { step_bytes_min: 1_000, ..StorageOptions::new(directory.path()) };
        let (storage, _) = Storage::open(Arc::new(RealDisk), options, 0).unwrap();
        for used_by in ["nobody", "a reader", "a link"] {
            let log = storage.create(LogId { topic: TopicId([7; 16]), partition: 0 }, LogConfig::default()).unwrap();
            let mut builder = BatchBuilder::new();
            builder.record(1, None, Some(&[7; 90_000]), &[]);
            log.append(builder.build().as_valid(), Append { leader_epoch: 1, now_ms: 0, sync: SyncClass::Commit, privileged: false }).unwrap();
            storage.upkeep(0, true).unwrap();
            let (segment, copy) = (storage.shared.directory_of(log.id()).join(format!("{:020}.log", 0)), directory.path().join("copy"));
            if used_by == "a link" {
                std::fs::hard_link(&segment, &copy).unwrap();
            }
            storage.delete(log.id()).unwrap();
            storage.retention(0, |_| true).unwrap();
            let held = storage.shared.removed.files.lock().clone();
            assert_eq!((held.len(), storage.pressure().due), (1, true));
            let length = held[0].length().unwrap();
            let _reader = (used_by == "a reader").then_some(held);
            let mut steps = 0;
            while storage.flush_step(0, false).unwrap() {
                steps += 1;
            }
            let wanted = if used_by == "nobody" { length.div_ceil(16_000) } else { 1 };
            assert_eq!((steps, storage.pressure().due), (wanted, false), "{used_by}");
            assert!(used_by != "a link" || std::fs::metadata(&copy).unwrap().len() == length);
        }
    }
}
