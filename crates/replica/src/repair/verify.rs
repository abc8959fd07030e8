//! Reads the logs of one store that a move keeps, and reports those that are intact (`chronik_state::metadata::verify`).
//!
//! Damage that this finds is repaired as any other, from the replicas that the move has not removed yet.

use std::collections::BTreeMap;
use std::time::Instant;

use chronik_log::{Checked, Lsn, PartitionLog, Place, ReadError};
use chronik_runtime::clock::now_ms;
use chronik_state::ids::{LogId, Offset};
use chronik_state::metadata::verify::Verified;
use tracing::{info, warn};

use super::{RepairHandles, STEP_BYTES, TURN};
use crate::partition::display_name;
use crate::partition::verifications::Ticket;

/// The verifications under way.
#[derive(Default)]
pub(super) struct Verifier {
    readings: BTreeMap<LogId, Reading>,
    /// The last write to the disk has failed, and the log says so.
    has_warned: bool,
}

struct Reading {
    ticket: Ticket,
    /// With `interval`, the last records of the log may not be synced yet.
    last_lsn: Lsn,
    /// The segments that are left, the next one last. `None` until they are listed.
    places: Option<Vec<Place>>,
    has_warned: bool,
}

impl Verifier {
    pub(super) fn is_idle(&self) -> bool {
        self.readings.is_empty()
    }

    /// Reads for a short while, and renews the reports. Returns whether there is more to read at once.
    pub(super) fn step(&mut self, handles: &RepairHandles) -> bool {
        self.take_wanted(handles);
        let (image, began, mut continues) = (handles.metadata.image(), Instant::now(), false);
        let mut reports = Vec::new();
        for (id, reading) in &mut self.readings {
            let held = image.partition(id.topic, id.partition).zip(handles.storage.log(*id));
            let report = held.and_then(|(partition, log)| {
                let is_intact = !image.move_deletes_log(partition) || {
                    let is_read = reading.read(handles, &log, began);
                    continues |= is_read == Some(false);
                    // Also damage that no replica could mend: the others may have the intact batches behind it.
                    is_read == Some(true) && !log.has_damage() && log.is_durable_at(reading.last_lsn)
                };
                let (broker, partition_epoch) = (handles.config.node_id, partition.partition_epoch);
                (is_intact && partition.awaits_verification()).then_some(Verified { log: *id, broker, partition_epoch })
            });
            reports.push((*id, reading.ticket, report));
        }
        self.publish(handles, &reports);
        continues
    }

    fn take_wanted(&mut self, handles: &RepairHandles) {
        let mut wanted = handles.partitions.verifications.wanted();
        wanted.retain(|id, _| handles.partitions.partition(*id).is_some_and(|held| held.store == handles.store));
        self.readings.retain(|id, reading| wanted.get(id) == Some(&reading.ticket));
        for (id, ticket) in wanted {
            if let Some(log) = handles.storage.log(id) {
                let begin = || Reading { ticket, last_lsn: log.last_lsn(), places: None, has_warned: false };
                self.readings.entry(id).or_insert_with(begin);
            }
        }
    }

    /// The page cache answers reads also after the disk has failed, so a write precedes the reports. None holds while that write hangs.
    fn publish(&mut self, handles: &RepairHandles, reports: &[(LogId, Ticket, Option<Verified>)]) {
        let verifications = &handles.partitions.verifications;
        reports.iter().for_each(|(id, ticket, _)| verifications.report(*id, *ticket, None));
        if reports.iter().all(|(_, _, report)| report.is_none()) {
            return;
        }
        let written = handles.stores.probe(handles.store);
        match &written {
            Ok(()) => {
                reports.iter().for_each(|(id, ticket, report)| verifications.report(*id, *ticket, *report));
                handles.metadata.hurry_heartbeat();
            }
            Err(error) if !self.has_warned => {
                warn!("moves wait to remove other replicas, because a test write has failed: {error}")
            }
            Err(_) => {}
        }
        self.has_warned = written.is_err();
    }
}

impl Reading {
    /// Reads until the turn that `began` ends. Returns whether all is read; `None` while the log cannot be read.
    fn read(&mut self, handles: &RepairHandles, log: &PartitionLog, began: Instant) -> Option<bool> {
        let partition = || display_name(&handles.metadata.image(), log.id());
        while self.places.as_ref().is_none_or(|places| !places.is_empty()) {
            if began.elapsed() >= TURN {
                return Some(false);
            }
            if self.places.is_none() && !self.has_warned && log.size_bytes() > STEP_BYTES {
                info!(
                    partition = partition(),
                    bytes = log.size_bytes(),
                    "verifying the records before other replicas are removed"
                );
            }
            if let Err(error) = read_next(&mut self.places, handles, log) {
                if !std::mem::replace(&mut self.has_warned, true) {
                    warn!(partition = partition(), "the move waits, because this replica cannot be verified: {error}");
                }
                return None;
            }
        }
        Some(true)
    }
}

/// Verifies the next piece of a log, and notes its damage. `left` has the segments that are left, or `None` before they are listed.
pub(super) fn read_next(
    left: &mut Option<Vec<Place>>,
    handles: &RepairHandles,
    log: &PartitionLog,
) -> Result<(), ReadError> {
    let Some(places) = left else {
        log.inspect_files(now_ms())?;
        let bases: Vec<Offset> = log.segments(now_ms())?;
        *left = Some(bases.into_iter().rev().map(Place::start_of).collect());
        return Ok(());
    };
    let Some(place) = places.last().copied() else { return Ok(()) };
    let checked = log.check(place, STEP_BYTES, now_ms())?;
    places.pop();
    match checked {
        Checked::Until(next) => places.push(next),
        Checked::Whole => {}
        // The repair reads the rest of the segment.
        Checked::Damaged(_) => handles.storage.note_damaged(log.id(), place.base),
    }
    Ok(())
}
