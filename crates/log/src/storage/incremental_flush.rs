//! Upkeep in small steps, between which its thread does its other work and rounds get a log's segments. The disk's scheduler
//! decides how fast the steps follow each other (ADR 0022).

use std::sync::atomic::Ordering;

use chronik_state::ids::TimestampMs;

use super::Storage;
use crate::disk::{IoClass, as_class};
use crate::errors::UpkeepError;
use crate::partition::shared::ease::{Ease, Pass, PassTail};

/// So many times the least that a step writes it writes of zeros to the next file of the write-ahead log.
const ZEROS_FACTOR: u64 = 2;
/// Before a checkpoint, which moves in one go what is left: this part of what is moved at other times.
const DRAINED_SHARE: u64 = 8;

impl Storage {
    /// Writes one small step of the records that are due for their segments. Returns whether another step should follow.
    /// With `drain`, tails are moved however small they are, so that little is left for a
    /// checkpoint ([`Storage::upkeep`]) once it returns false.
    ///
    /// # Errors
    /// As those of [`Storage::upkeep`].
    pub fn flush_step(&self, now_ms: TimestampMs, drain: bool) -> Result<bool, UpkeepError> {
        let done = self.do_step(now_ms, drain);
        if done == Err(UpkeepError::Full) {
            self.shared.found_no_room();
        }
        done
    }

    /// Moves the tails that a roll or retention waits for, while a checkpoint is postponed.
    ///
    /// # Errors
    /// As those of [`Storage::upkeep`].
    pub fn flush_overdue(&self, now_ms: TimestampMs) -> Result<(), UpkeepError> {
        let ripe = self.shared.lists.lock().ripe.clone();
        let (logs, writers) = (self.log_list(ripe), self.shared.options.writer_threads);
        self.shared.write_side_by_side(&logs, writers, &|log| log.materialise_if_overdue(now_ms))
    }

    /// Moves every tail to segments in one step, if together they hold `bytes_min` of memory.
    pub(super) fn materialise(&self, bytes_min: u64, now_ms: TimestampMs) -> Result<(), UpkeepError> {
        if self.shared.tail_memory() < bytes_min {
            return Ok(());
        }
        self.shared.end_pass();
        let mut ease = self.shared.ease.lock();
        self.continue_pass(&mut ease, u64::MAX, now_ms)
    }

    fn do_step(&self, now_ms: TimestampMs, drain: bool) -> Result<bool, UpkeepError> {
        self.check_space();
        let shared = &self.shared;
        // A paused replica causes no checkpoint, which would remove them.
        if shared.is_nearly_full() {
            shared.wal.trim_spares(0)?;
        }
        shared.pool.prepare();
        let zeros = ZEROS_FACTOR * shared.options.step_bytes_min;
        let has_more_zeros = shared.wants_spare(drain) && !shared.wal.prepare_some(zeros, shared.has_space_for_spare())?;
        let mut ease = shared.ease.lock();
        if !drain {
            ease.is_drained = false;
        }
        let more = self.ease_tails(&mut ease, now_ms, drain)?;
        drop(ease);
        // A checkpoint does not wait for it, nor for the space below.
        let has_removed = self.sweep_deleted()? && !drain;
        self.limit_memory(now_ms);
        let has_released = as_class(IoClass::Release, || shared.release_some()) && !drain;
        Ok(more || has_more_zeros || has_removed || has_released)
    }

    fn ease_tails(&self, ease: &mut Ease, now_ms: TimestampMs, drain: bool) -> Result<bool, UpkeepError> {
        let shared = &self.shared;
        let held = shared.tail_memory();
        if ease.pass.is_none() {
            let wanted = if drain { shared.options.materialise_bytes / DRAINED_SHARE } else { shared.pass_bytes() };
            if held < wanted || ease.is_drained {
                ease.is_drained = false;
                return Ok(false);
            }
        }
        self.continue_pass(ease, self.step_bytes(), now_ms)?;
        ease.is_drained = drain && ease.pass.is_none();
        Ok(true)
    }

    /// A step takes nine file calls whatever its size, so on a busy disk it fills a piece of the scheduler's window.
    fn step_bytes(&self) -> u64 {
        let busy = self.disk().scheduler().filter(|scheduler| scheduler.is_busy());
        busy.map_or(0, |scheduler| scheduler.usage().window_bytes / 2).max(self.shared.options.step_bytes_min)
    }

    /// Lets each writer move `bytes_min`, or twice what has come in since the last step: the steps keep up with any load.
    fn continue_pass(&self, ease: &mut Ease, bytes_min: u64, now_ms: TimestampMs) -> Result<(), UpkeepError> {
        let (shared, writers) = (&self.shared, self.shared.options.writer_threads);
        let pass = ease.pass.get_or_insert_with(|| self.begin_pass());
        let placed = shared.wal.placed_bytes();
        let bytes = bytes_min.max(2 * (placed - std::mem::replace(&mut pass.stepped, placed)));
        let (mut left, mut step) = (bytes.saturating_mul(writers as u64), Vec::new());
        while let Some(tail) = pass.tails.pop_if(|_| left > 0) {
            left = left.saturating_sub(tail.bytes.min(bytes));
            step.push(tail);
        }
        let written = shared.write_side_by_side(&step, writers, &|tail| {
            // A log that was deleted meanwhile has nothing left to be moved.
            let moved = self.log(tail.log).map(|log| log.materialise_some(tail.until, bytes, now_ms)).transpose()?;
            tail.is_moved.store(moved.is_none_or(|moved| moved.is_done), Ordering::Relaxed);
            Ok(())
        });
        pass.tails.extend(step.into_iter().rev().filter(|tail| !tail.is_moved.load(Ordering::Relaxed)));
        if pass.tails.is_empty() {
            shared.moved_at.fetch_max(pass.placed, Ordering::Relaxed);
            ease.pass = None;
        }
        written
    }

    fn begin_pass(&self) -> Pass {
        let (placed, mut tails) = (self.shared.wal.placed_bytes(), Vec::new());
        for log in self.log_list(self.shared.take_ripe()) {
            // In this order: the lock waits for an append that has its place already.
            let (bytes, until) = (log.tail_bytes(), log.log_end_offset());
            tails.push(PassTail { log: log.id(), until, bytes, is_moved: false.into() });
        }
        // The largest go first, so that the writers end together.
        tails.sort_unstable_by_key(|tail| tail.bytes);
        Pass { tails, placed, stepped: placed }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use chronik_state::ids::{LogId, TopicId};

    use super::*;
    use crate::disk::{RealDisk, ScheduledDisk};
    use crate::records::BatchBuilder;
    use crate::{Append, LogConfig, StorageOptions, SyncClass};

    #[test]
    fn a_log_is_listed_once_however_often_a_checkpoint_has_emptied_its_tail() {
        let directory = tempfile::tempdir().unwrap();
        let (storage, _) = Storage::open(Arc::new(RealDisk), StorageOptions::new(directory.path()), 0).unwrap();
        let log = storage.create(LogId { topic: TopicId([7; 16]), partition: 0 }, LogConfig::default()).unwrap();
        for now_ms in 0..5 {
            let mut builder = BatchBuilder::new();
            builder.record(1, None, Some(b"a"), &[]);
            log.append(builder.build().as_valid(), Append { leader_epoch: 1, now_ms, sync: SyncClass::Commit, privileged: false }).unwrap();
            storage.upkeep(now_ms, true).unwrap();
            assert_eq!(storage.shared.lists.lock().ripe, [log.id()]);
        }
    }

    #[test]
    fn the_next_file_gets_its_zeros_when_a_load_has_ended() {
        let directory = tempfile::tempdir().unwrap();
        let options = StorageOptions { wal_file_bytes: 4 << 20, ..StorageOptions::new(directory.path()) };
        let (storage, _) = Storage::open(Arc::new(ScheduledDisk::new(Arc::new(RealDisk))), options, 0).unwrap();
        let log = storage.create(LogId { topic: TopicId([7; 16]), partition: 0 }, LogConfig::default()).unwrap();
        for _ in 0..3 {
            let mut builder = BatchBuilder::new();
            builder.record(1, None, Some(&vec![7; 90_000]), &[]);
            let append = Append { leader_epoch: 1, now_ms: 0, sync: SyncClass::Commit, privileged: false };
            log.append(builder.build().as_valid(), append).unwrap();
            storage.commit().unwrap();
        }
        let scheduler = storage.disk().scheduler().unwrap();
        while !scheduler.is_busy() {
            std::thread::sleep(Duration::from_millis(100));
            scheduler.on_round(8 << 20, 0);
        }
        std::thread::sleep(Duration::from_millis(250));
        assert!(storage.wants_prewritten_wal_file() && storage.pressure().due);
        let steps = (1..100).find(|_| !storage.flush_step(0, false).unwrap());
        assert_eq!(steps, Some(8), "4 MiB of zeros, in steps of 512 KiB");
        assert!(!storage.wants_prewritten_wal_file() && !storage.shared.wal.needs_spare());
    }

    #[test]
    fn a_step_fills_a_piece_of_the_window_only_on_a_busy_disk() {
        let directory = tempfile::tempdir().unwrap();
        let disk = Arc::new(ScheduledDisk::new(Arc::new(RealDisk)));
        let (storage, _) = Storage::open(disk, StorageOptions::new(directory.path()), 0).unwrap();
        let scheduler = storage.disk().scheduler().unwrap();
        scheduler.hurry();
        let piece_bytes = scheduler.usage().window_bytes / 2;
        assert!(storage.step_bytes() == 256 << 10 && piece_bytes >= 512 << 10);
        while !scheduler.is_busy() {
            std::thread::sleep(Duration::from_millis(100));
            scheduler.on_round(8 << 20, 0);
        }
        assert_eq!(storage.step_bytes(), piece_bytes);
    }

    #[test]
    fn upkeep_gives_back_what_a_stall_has_taken() {
        let directory = tempfile::tempdir().unwrap();
        let options = StorageOptions { chunk_bytes: 64 << 10, ..StorageOptions::new(directory.path()) };
        let (storage, _) = Storage::open(Arc::new(RealDisk), options, 0).unwrap();
        let pool = &storage.shared.pool;
        for (in_steps, minute) in [(true, 1), (false, 2)] {
            let keep_house = |second: TimestampMs| {
                let now_ms = (minute * 60 + second) * 1_000;
                if in_steps { storage.flush_step(now_ms, false).map(drop) } else { storage.upkeep(now_ms, false) }.unwrap();
            };
            keep_house(0);
            drop((0..20).map(|_| pool.take(1)).collect::<Vec<_>>());
            keep_house(20);
            assert!(pool.free_chunks() >= 20);
            keep_house(40);
            assert!(pool.free_chunks() < 5, "{} are left", pool.free_chunks());
        }
    }

    #[test]
    fn nobody_waits_for_what_a_start_has_found() {
        let directory = tempfile::tempdir().unwrap();
        let open = || {
            let options = StorageOptions { materialise_bytes: 20_000, pass_bytes_max: 20_000, tail_bytes_max: 100_000, ..StorageOptions::new(directory.path()) };
            Storage::open(Arc::new(RealDisk), options, 0).unwrap().0
        };
        let fill = |storage: &Storage| {
            let log = storage.create(LogId { topic: TopicId([7; 16]), partition: 0 }, LogConfig::default()).unwrap();
            let mut builder = BatchBuilder::new();
            builder.record(1, None, Some(&[7; 90_000]), &[]);
            log.append(builder.build().as_valid(), Append { leader_epoch: 1, now_ms: 0, sync: SyncClass::Commit, privileged: false }).unwrap();
        };
        let storage = open();
        (0..2).for_each(|_| fill(&storage));
        storage.commit().unwrap();
        assert!(!storage.has_room(1) && storage.pressure().urgent);
        drop(storage);
        let storage = open();
        let pressure = storage.pressure();
        assert!(storage.has_room(1) && pressure.due && !pressure.urgent, "{pressure:?}");
        (0..2).for_each(|_| fill(&storage));
        assert!(!storage.has_room(1) && storage.pressure().urgent);
        while storage.flush_step(1, false).unwrap() {}
        assert!(storage.has_room(1) && !storage.pressure().due);
    }
}
