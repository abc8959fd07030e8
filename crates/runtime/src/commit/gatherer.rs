//! Drives [`Gathering`] with the clock, for the commit threads and the reactors.

use std::time::{Duration, Instant};

use chronik_log::{Commit, Fatal, Storage};
use chronik_state::disk::gathering::{Gathering, Request, WAIT_US_MAX};
use parking_lot::{Condvar, Mutex};

pub(crate) struct Gatherer {
    started: Instant,
    machine: Mutex<Gathering>,
    completed: Condvar,
}

impl Gatherer {
    pub(super) fn new() -> Self {
        Gatherer { started: Instant::now(), machine: Mutex::default(), completed: Condvar::new() }
    }

    /// Returns whether a gathering thread takes over a reactor's request for a commit.
    pub(crate) fn takes_request(&self, storage: &Storage) -> bool {
        let request = self.machine.lock().request(storage.unwritten_bytes(), storage.has_unwritten_small_entry());
        if request == Request::Completes {
            self.completed.notify_one();
        }
        request != Request::Refused
    }

    /// Runs `commit`, and in a stream of brief commits waits for the requests of the next one. Returns whether that is due.
    pub(super) fn commit(
        &self,
        storage: &Storage,
        commit: impl FnOnce() -> Result<Commit, Fatal>,
    ) -> Result<bool, Fatal> {
        let is_stream = storage.disk().scheduler().is_some_and(|scheduler| scheduler.is_streaming_briefly());
        // Short commits go back to the reactors.
        let gathers = is_stream && !storage.is_commit_short() && self.machine.lock().begin(self.now_us());
        let began_lsn = storage.entries_lsn(false);
        let is_done = matches!(commit()?, Commit::Done { .. });
        let mut has_request = false;
        if gathers {
            let mut machine = self.machine.lock();
            let committed_bytes = if is_done { storage.entries_lsn(false) - began_lsn } else { 0 };
            machine.end_commit(committed_bytes, storage.unwritten_bytes(), self.now_us());
            self.completed.wait_while_for(&mut machine, |machine| machine.waits(), Duration::from_micros(WAIT_US_MAX));
            has_request = machine.end(self.now_us());
        }
        // Entries that came meanwhile do not wait until their reactor has been woken and has asked again.
        Ok(has_request || is_done && storage.has_awaited_entries())
    }

    fn now_us(&self) -> u64 {
        self.started.elapsed().as_micros() as u64
    }
}
