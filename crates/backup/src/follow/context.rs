//! The handles that the tasks of a continuous backup share, and the state that they report.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use chronik_client::Cluster;
use chronik_state::backup::deletion::Deletions;
use chronik_tier::backup::Repository;
use chronik_units::text::harmless;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

use super::drain::Drains;
use super::notes::Notebook;
use crate::chain::Chain;
use crate::error::Error;
use crate::options::FollowOptions;
use crate::point::partition_of_records_gap;
use crate::progress::Observer;

/// The status names a gap for so long.
pub const GAP_SHOWN_MS: i64 = 3_600_000;
const FLUSH_PAUSE: Duration = Duration::from_millis(20);
const GAPS_KEPT_MAX: usize = 256;

/// Lets other threads watch a writer.
#[derive(Default)]
pub struct Monitor {
    pub(super) state: watch::Sender<State>,
    /// Ends the pause before the next point.
    pub(super) hurried: Notify,
    pub(super) buffered_bytes: AtomicUsize,
    /// The process is stopping, which its entries tell the next writer.
    pub(super) is_ending: AtomicBool,
    /// A reload of the node's file may have changed what the writer has read.
    pub(super) is_reloaded: AtomicBool,
    pub(super) drains: watch::Sender<Drains>,
    /// Reads the unsaved deletions of the cluster. Only a node has it.
    pub(super) deletions: Option<Box<dyn Fn() -> Deletions + Send + Sync>>,
    /// Only a node has it.
    pub(super) notebook: Option<Notebook>,
}

#[derive(Clone, Debug, Default)]
pub struct State {
    pub writer_id: Option<u64>,
    /// See [`chronik_state::backup::writer::Writer::covered_ms`].
    pub covered_ms: Option<i64>,
    /// When that time last changed.
    pub(super) covered_at: Option<Instant>,
    /// A time that chooses the last exact point.
    pub point_ms: Option<i64>,
    /// The same for the last point, exact or not. None while the last entry has no base.
    pub newest_ms: Option<i64>,
    /// The time of the oldest base.
    pub oldest_ms: Option<i64>,
    /// The reason why the last round has stored no point.
    pub failure: Option<String>,
    /// That failure lasts until an operator acts.
    pub is_stopped: bool,
    /// The reason why its point is not exact, or cannot be restored yet.
    pub shortfall: Option<String>,
    /// The reason why its mirrors may have a part of a transaction. That is no fault of the writer.
    pub inexact_mirrors: Option<String>,
    /// The topics and groups that ACLs may hide from the writer, in words.
    pub lacks: Vec<String>,
    pub base_failure: Option<String>,
    /// The store's refusal to delete expired objects.
    pub expiry_refusal: Option<String>,
    /// The pin for which the last expiry has kept points.
    pub expiry_hold: Option<String>,
    /// The time at which the chain of the newest point was last found intact.
    pub checked_ms: Option<i64>,
    /// The reason why it cannot be read.
    pub check_failure: Option<String>,
    /// Its damaged object, until a new base has replaced that.
    pub damage: Option<String>,
    /// See [`crate::dispute`].
    pub dispute: Option<String>,
    /// The times and the descriptions of the last gaps, oldest first. Of a partition's skipped records it has only the last gap.
    pub gaps: Vec<(i64, String)>,
    pub gaps_total: u64,
    pub(super) rounds_total: u64,
    /// The last point has a base, and a later one would be no more exact.
    pub is_settled: bool,
}

pub(super) struct Context<'a> {
    pub(super) options: &'a FollowOptions,
    pub(super) cluster: &'a Cluster,
    /// The same client with a short timeout.
    pub(super) quick: Cluster,
    pub(super) cluster_id: String,
    pub(super) repository: &'a Repository,
    pub(super) chain: Chain<'a>,
    pub(super) monitor: &'a Monitor,
    pub(super) observer: &'a dyn Observer,
    pub(super) began: Instant,
}

impl State {
    pub(super) fn add_gap(&mut self, time_ms: i64, gap: String) {
        self.show_gap(time_ms, gap);
        self.gaps_total += 1;
    }

    /// Does not count the gap, which an earlier writer has done.
    pub(super) fn show_gap(&mut self, time_ms: i64, gap: String) {
        if let Some(position) = self.earlier_gap(&gap).or((self.gaps.len() == GAPS_KEPT_MAX).then_some(0)) {
            self.gaps.remove(position);
        }
        self.gaps.push((time_ms, gap));
    }

    /// Returns whether `gap` is of skipped records, and the status still names earlier ones of its partition.
    pub(super) fn repeats_gap(&self, time_ms: i64, gap: &str) -> bool {
        self.earlier_gap(gap).is_some_and(|position| time_ms - self.gaps[position].0 < GAP_SHOWN_MS)
    }

    fn earlier_gap(&self, gap: &str) -> Option<usize> {
        let partition = partition_of_records_gap(gap)?;
        self.gaps.iter().position(|(_, earlier)| partition_of_records_gap(earlier) == Some(partition))
    }

    /// Returns the age of the last point that is known to restore. A clock that goes back does not lower it.
    pub fn lag_ms(&self, now_ms: i64) -> Option<i64> {
        Some((now_ms - self.covered_ms?).max(self.covered_at?.elapsed().as_millis() as i64))
    }
}

impl Monitor {
    pub fn state(&self) -> State {
        self.state.borrow().clone()
    }

    /// Lets the next point read the settings and the access again.
    pub fn note_reload(&self) {
        self.is_reloaded.store(true, Ordering::Release);
    }

    pub fn notebook(&self) -> Option<&Notebook> {
        self.notebook.as_ref()
    }

    /// Forgets the state of a writer that has ended, except for its count of gaps.
    pub fn reset(&self) {
        self.drains.send_modify(Drains::reset);
        self.state.send_modify(|state| {
            *state = State { gaps_total: state.gaps_total, rounds_total: state.rounds_total, ..State::default() }
        });
    }

    /// Returns the size of the parts that are being filled or uploaded.
    pub fn memory_bytes(&self) -> usize {
        self.buffered_bytes.load(Ordering::Relaxed)
    }

    /// Returns the reason when the writer has stopped.
    pub async fn stopped(&self) -> String {
        let _ = self.state.subscribe().wait_for(|state| state.is_stopped).await;
        self.state().failure.unwrap_or_default()
    }

    /// Returns when a last point, from after this call, is stored, or with the reason why none is. The caller limits the time.
    pub async fn flush(&self) -> Result<(), String> {
        self.is_ending.store(true, Ordering::Relaxed);
        self.next_point().await
    }

    /// The same for a writer that goes on.
    pub async fn next_point(&self) -> Result<(), String> {
        // The next round to end may have begun already.
        let wanted = self.state().rounds_total + 2;
        loop {
            let state = self.state();
            match state.failure {
                Some(failure) if state.is_stopped || state.rounds_total >= wanted => return Err(failure),
                None if state.is_settled && state.rounds_total >= wanted => return Ok(()),
                _ => self.hurried.notify_one(),
            }
            tokio::time::sleep(FLUSH_PAUSE).await;
        }
    }
}

impl Context<'_> {
    pub(super) fn monotonic_ms(&self) -> i64 {
        self.began.elapsed().as_millis() as i64
    }

    /// Remarks only on the first of a series of failures.
    pub(super) fn report_failure(&self, error: &Error, is_stopped: bool) {
        let (before, failure) = (self.monitor.state(), harmless(error.in_journal().trim_end_matches('.')));
        if before.failure.is_none() || before.is_stopped != is_stopped {
            let next = if let Error::Journal { fix, .. } = error { fix } else { "The writer tries again" };
            self.observer.remark(&format!("warning: the continuous backup stores nothing: {failure}. {next}"));
        }
        self.monitor.state.send_modify(|state| {
            (state.failure, state.is_stopped) = (Some(failure), is_stopped);
            state.rounds_total += 1;
        });
    }
}
