//! The runs of one replica, in memory and in their files.

use std::fmt::Display;
use std::io;
use std::ops::Range;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use chronik_log::run_files::RunFiles;
use chronik_query::{Run, RunError, RunFile, RunOwner};
use chronik_replica::partition::Partition;
use chronik_state::ids::{LeaderEpoch, LogId, Offset};
use chronik_state::partition::epochs::LeaderEpochs;
use parking_lot::Mutex;
use tracing::warn;

use super::{IndexLag, covered_offsets};

/// Only the indexer calls the methods that touch files.
pub(super) struct PartitionIndex {
    id: LogId,
    /// A replica that was removed and added again has another log, to which the runs do not belong.
    partition: Weak<Partition>,
    files: RunFiles,
    state: Mutex<State>,
}

struct State {
    /// In order, and without overlaps.
    runs: Vec<Arc<Run>>,
    /// Runs that are out of use. Each keeps its file until the searches that have it have ended.
    retired: Vec<Arc<Run>>,
    caught_up: Instant,
}

impl PartitionIndex {
    /// Opens the stored runs, and deletes those that are damaged, foreign or left over from a merge.
    pub(super) fn load(partition: &Arc<Partition>, files: &RunFiles, decoder_version: u32) -> Self {
        let id = partition.id;
        let owner = RunOwner { topic_id: id.topic.0, partition: id.partition, decoder_version };
        let (mut stored, mut runs) = (files.list(id), Vec::<Arc<Run>>::new());
        stored.sort_by_key(|offsets| (offsets.start, std::cmp::Reverse(offsets.end)));
        for offsets in stored {
            let is_new = runs.last().is_none_or(|last| last.info().offsets.end <= offsets.start);
            let run = is_new.then(|| open(files, id, &offsets).inspect_err(|error| report(id, &offsets, error)).ok());
            match run.flatten().filter(|run| run.info().owner == owner && run.info().offsets == offsets) {
                Some(run) => runs.push(Arc::new(run)),
                None => _ = files.remove(id, &offsets),
            }
        }
        let state = Mutex::new(State { runs, retired: Vec::new(), caught_up: Instant::now() });
        PartitionIndex { id, partition: Arc::downgrade(partition), files: files.clone(), state }
    }

    pub(super) fn belongs_to(&self, partition: &Partition) -> bool {
        std::ptr::eq(self.partition.as_ptr(), partition)
    }

    /// Returns the runs that describe records of the log as it is.
    pub(super) fn confirmed_runs(&self, partition: &Partition) -> Vec<Arc<Run>> {
        let (is_confirmed, mut runs) = (confirmation(partition), self.state.lock().runs.clone());
        runs.retain(|run| is_confirmed(run));
        runs
    }

    pub(super) fn discard(&self, run: &Run, why: &dyn Display) {
        if self.retire(|other| std::ptr::eq(other, run)) {
            report(self.id, &run.info().offsets, why);
        }
    }

    /// Takes the selected runs out of use. Returns whether there were any.
    pub(super) fn retire(&self, is_selected: impl Fn(&Run) -> bool) -> bool {
        let State { runs, retired, .. } = &mut *self.state.lock();
        let before = retired.len();
        retired.extend(runs.extract_if(.., |run| is_selected(run)));
        retired.len() > before
    }

    /// Retires the runs of deleted and truncated records, and removes the files that no search uses.
    pub(super) fn prune(&self, partition: &Partition) {
        let is_confirmed = confirmation(partition);
        self.retire(|run| !is_confirmed(run));
        let unused: Vec<_> = self.state.lock().retired.extract_if(.., |run| Arc::strong_count(run) == 1).collect();
        for run in unused {
            // The next load deletes a file that stays.
            let _ = self.files.remove(self.id, &run.info().offsets);
        }
    }

    /// Stores a run, and puts it in the place of those that it overlaps.
    pub(super) fn store(&self, offsets: &Range<Offset>, bytes: &[u8]) -> Result<(), RunError> {
        self.files.write(self.id, offsets, bytes)?;
        // A retired run with these offsets must not take the new file with it.
        self.state.lock().retired.retain(|run| run.info().offsets != *offsets);
        let run = Arc::new(open(&self.files, self.id, offsets)?);
        let State { runs, retired, .. } = &mut *self.state.lock();
        let overlaps =
            |run: &mut Arc<Run>| run.info().offsets.start < offsets.end && offsets.start < run.info().offsets.end;
        retired.extend(runs.extract_if(.., overlaps));
        runs.insert(runs.partition_point(|run| run.info().offsets.start < offsets.start), run);
        Ok(())
    }

    /// Notes that the runs cover all offsets that were stable at `time`.
    pub(super) fn note_caught_up(&self, time: Instant) {
        self.state.lock().caught_up = time;
    }

    pub(super) fn lag(&self) -> Option<IndexLag> {
        let partition = self.partition.upgrade()?;
        let stable = partition.start_offset()..partition.last_stable_offset();
        let covered = covered_offsets(&self.confirmed_runs(&partition), &stable);
        let offsets = (stable.end - stable.start).max(0).unsigned_abs() - covered;
        let time = if offsets == 0 { Duration::ZERO } else { self.state.lock().caught_up.elapsed() };
        Some(IndexLag { log: self.id, offsets, time })
    }
}

/// Returns the leader epoch that a run stores if it ends at `end`. Two logs with the same epoch at an offset have the same
/// records up to it.
pub(super) fn last_epoch(epochs: &LeaderEpochs, end: Offset) -> LeaderEpoch {
    epochs.epoch_at(end - 1).unwrap_or(-1)
}

fn confirmation(partition: &Partition) -> impl Fn(&Run) -> bool + use<> {
    let (start, end, epochs) = (partition.start_offset(), partition.log.log_end_offset(), partition.epochs());
    move |run| {
        let info = run.info();
        start < info.offsets.end && info.offsets.end <= end && last_epoch(&epochs, info.offsets.end) == info.last_epoch
    }
}

fn open(files: &RunFiles, id: LogId, offsets: &Range<Offset>) -> Result<Run, RunError> {
    let size_bytes = files.size_bytes(id, offsets)?;
    Run::open(Box::new(StoredRun { files: files.clone(), id, offsets: offsets.clone(), size_bytes }))
}

fn report(id: LogId, offsets: &Range<Offset>, why: &dyn Display) {
    warn!(partition = %id, ?offsets, "a file of the search index is built again: {why}");
}

struct StoredRun {
    files: RunFiles,
    id: LogId,
    offsets: Range<Offset>,
    size_bytes: u64,
}

impl RunFile for StoredRun {
    fn size_bytes(&self) -> u64 {
        self.size_bytes
    }

    fn read_at(&self, position: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.files.read(self.id, &self.offsets, position, buffer)
    }
}
