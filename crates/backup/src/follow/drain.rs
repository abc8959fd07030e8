//! The exchange between the deletion of topics or records and the writer of the journal (ADR 0089, 0107).

use std::collections::BTreeMap;
use std::time::Duration;

use chronik_client::backup::{DeletedTopic, LogEnd};
use chronik_state::backup::deletion::{Deletion, Deletions, FinalEnd};
use chronik_state::ids::TopicId;
use chronik_units::time::now_ms;
use tokio::time::{Instant, timeout_at};

use super::context::Monitor;
use super::notes::Notebook;
use crate::point::{LogKey, deletion_gap};

/// A deletion asks for another point after this time.
const HURRY_EVERY: Duration = Duration::from_millis(250);
/// The status has the last point of a deleted topic for so long, for the command that has deleted it.
const SHOWN_MS: i64 = 60_000;
const AWAITED_MAX: usize = 1 << 18;

/// The final ends of closed topics, by their IDs.
pub(super) type Wanted = BTreeMap<u128, Vec<Option<FinalEnd>>>;

#[derive(Default)]
pub(super) struct Drains {
    pub(super) wanted: Wanted,
    /// The time of a point with all records of each closed topic, and whether it is inexact.
    points: BTreeMap<u128, (i64, bool)>,
    /// The ends of each topic in the last entry. None if that is unknown, or has no base.
    copied_ends: Option<BTreeMap<u128, Vec<i64>>>,
    /// The last unsaved deletion that a stored entry has named.
    deletion_number: u64,
    /// The last time at which DeleteRecords has begun to wait for each partition.
    awaited_ms: BTreeMap<LogKey, i64>,
}

/// Removes topics from [`Drains::wanted`], also if their deletion is dropped.
struct Withdrawal<'a>(&'a Monitor, Vec<u128>);

impl Drop for Withdrawal<'_> {
    fn drop(&mut self) {
        self.0.drains.send_modify(|drains| self.1.iter().for_each(|id| _ = drains.wanted.remove(id)));
    }
}

impl Drains {
    /// Takes the state of the last stored entry.
    pub(super) fn on_entry(
        &mut self,
        time_ms: i64,
        is_inexact: bool,
        drained: impl Iterator<Item = u128>,
        copied_ends: Option<BTreeMap<u128, Vec<i64>>>,
        deletion_number: u64,
    ) {
        self.points.retain(|_, (point_ms, _)| time_ms.abs_diff(*point_ms) < SHOWN_MS.unsigned_abs());
        self.awaited_ms.retain(|_, awaited_ms| time_ms - *awaited_ms < SHOWN_MS);
        drained.for_each(|id| _ = self.points.entry(id).or_insert((time_ms, is_inexact)));
        (self.copied_ends, self.deletion_number) = (copied_ends, deletion_number);
    }

    /// Returns the gap of a deletion, unless the last entry has arrived in time after all.
    pub(super) fn gap(&self, deletion: &Deletion) -> Option<String> {
        let id = u128::from_be_bytes(deletion.topic_id.0);
        let copied_ends = self.copied_ends.as_ref().map(|ends| ends.get(&id).map_or(&[][..], Vec::as_slice));
        let is_empty = deletion.ends.iter().all(|end| *end == Some(0));
        (!self.points.contains_key(&id) && !is_empty)
            .then(|| format!("{} {}", deletion_gap(&deletion.name), deletion.lacks(copied_ends)))
    }

    /// Returns whether any offsets that the journal skips in this log are a gap, however short the time since its last point is.
    pub(super) fn is_awaited(&self, log: LogKey) -> bool {
        self.awaited_ms.contains_key(&log)
    }

    fn has(&self, (topic_id, index): LogKey, end_offset: i64) -> bool {
        let ends = self.copied_ends.as_ref().and_then(|ends| ends.get(&topic_id));
        ends.and_then(|ends| ends.get(index as usize)).is_some_and(|copied_end| *copied_end >= end_offset)
    }

    /// Another node may write the journal from now on.
    pub(super) fn reset(&mut self) {
        self.copied_ends = None;
    }
}

impl Monitor {
    /// Returns the monitor of a node, whose metadata have the unsaved deletions.
    pub fn of_node(deletions: Box<dyn Fn() -> Deletions + Send + Sync>, notebook: Option<Notebook>) -> Monitor {
        Monitor { deletions: Some(deletions), notebook, ..Monitor::default() }
    }

    /// Waits until a stored point has these closed topics up to their ends. Returns those of which the journal may lack records.
    pub async fn drain(&self, ends: &BTreeMap<TopicId, Vec<Option<FinalEnd>>>, deadline: Instant) -> Vec<TopicId> {
        let key = |id: &TopicId| u128::from_be_bytes(id.0);
        let _withdrawal = Withdrawal(self, ends.keys().map(key).collect());
        let missing =
            |drains: &Drains| Vec::from_iter(ends.keys().filter(|id| !drains.points.contains_key(&key(id))).copied());
        let mut changes = self.drains.subscribe();
        while Instant::now() < deadline && !self.state.borrow().is_stopped {
            // Another deletion of the same topics may have withdrawn them.
            let wanted = ends.iter().map(|(id, ends)| (key(id), ends.clone()));
            self.drains.send_modify(|drains| drains.wanted.extend(wanted));
            self.hurried.notify_one();
            let drained = changes.wait_for(|drains| missing(drains).is_empty());
            if timeout_at(deadline.min(Instant::now() + HURRY_EVERY), drained).await.is_ok() {
                break;
            }
        }
        missing(&self.drains.borrow())
    }

    /// Waits until a stored point has these partitions up to their ends, so that the records can be deleted.
    pub async fn save(&self, ends: &[LogEnd], deadline: Instant) {
        let log = |end: &LogEnd| (u128::from_be_bytes(end.topic_id[..].try_into().unwrap_or_default()), end.index);
        let is_saved = |drains: &Drains| ends.iter().all(|end| drains.has(log(end), end.end_offset));
        let mut changes = self.drains.subscribe();
        if is_saved(&changes.borrow()) {
            return;
        }
        let began_ms = now_ms();
        self.drains.send_modify(|drains| {
            // Only a stored entry empties the map otherwise.
            if drains.awaited_ms.len() > AWAITED_MAX {
                drains.awaited_ms.clear();
            }
            drains.awaited_ms.extend(ends.iter().map(|end| (log(end), began_ms)));
        });
        while Instant::now() < deadline && !self.state.borrow().is_stopped {
            self.hurried.notify_one();
            if timeout_at(deadline.min(Instant::now() + HURRY_EVERY), changes.wait_for(is_saved)).await.is_ok() {
                break;
            }
        }
    }

    /// Returns the last points of the topics that were just deleted, and then the gaps since `since_ms` that no entry has yet.
    pub fn deleted_topics(&self, since_ms: i64) -> Vec<DeletedTopic> {
        let (deletions, drains) = (self.unsaved_deletions(), self.drains.borrow());
        let saved = drains.points.iter().map(|(id, (point_ms, is_inexact))| DeletedTopic {
            id: id.to_be_bytes().to_vec(),
            point_ms: Some(*point_ms),
            is_inexact: *is_inexact,
            gap: None,
        });
        let unsaved = deletions.after(drains.deletion_number).filter(|deletion| deletion.time_ms >= since_ms);
        let gaps = unsaved.filter_map(|deletion| {
            Some(DeletedTopic {
                id: deletion.topic_id.0.to_vec(),
                gap: Some(drains.gap(deletion)?),
                ..DeletedTopic::default()
            })
        });
        saved.chain(gaps).collect()
    }

    pub(super) fn unsaved_deletions(&self) -> Deletions {
        self.deletions.as_ref().map(|read| read()).unwrap_or_default()
    }
}
