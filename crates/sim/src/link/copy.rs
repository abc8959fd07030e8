//! Drives the [`Copier`] of a mirror's leader, and answers its requests as the source's leader.

use chronik_state::ids::{LeaderEpoch, LogId, Offset, TimestampMs};
use chronik_state::link::*;

use super::Checked;
use super::log::{Cleaning, Entry, Log};
use super::site::{Route, leadership};
use super::world::{TOMBSTONES_MS, World};

/// An answer on its way to a mirror's leader.
pub(super) struct Response {
    step: Step,
    source_epoch: LeaderEpoch,
    requested_ms: TimestampMs,
    /// The log of the source's leader when it answered.
    log: Log,
    batches: Vec<SourceBatch>,
}

/// The leader of a mirror partition, as far as it knows.
#[derive(Debug, Clone, Copy)]
pub(super) struct Place {
    pub(super) at: usize,
    pub(super) log: LogId,
    pub(super) node: usize,
    pub(super) source: LogId,
}

impl World {
    /// Sends the next request of a node that copies the partition, or takes the answer to its last one.
    pub(super) fn copy(&mut self, at: usize, log: LogId, node: usize) -> Checked {
        let image = self.sites[at].image_of(node);
        let Some(mirror) = image.links().mirror(log.topic).filter(|mirror| mirror.phase.copies()) else {
            return Ok(());
        };
        let place = Place { at, log, node, source: LogId { topic: mirror.source.topic_id, ..log } };
        let stored = image.links().partition(log).clone();
        let replica = &mut self.sites[at].partition(log).replicas[node];
        let Some(mut copier) = replica.copier.clone() else { return Ok(()) };
        copier.on_high_watermark(replica.log.high_watermark);
        let (local, response) = (replica.log.local(), replica.response.take());
        let (mut next, mut kept) = (None, None);
        match response {
            None => (next, kept) = self.request(place, &mut copier, &stored, local)?,
            Some(_) if !self.is_calm() && self.random.chance(20) => copier.on_disconnect(),
            Some(response) => {
                next = self.receive(place, &mut copier, &stored, local, &response)?;
                kept = (next.is_some() && !response.batches.is_empty() && self.random.chance(40)).then_some(response);
            }
        }
        let leader_epoch = copier.leader_epoch();
        let replica = &mut self.sites[at].partition(log).replicas[node];
        (replica.copier, replica.response) = (Some(copier), kept);
        next.map_or(Ok(()), |partition| self.send_report(at, Report { log, leader_epoch, partition }))
    }

    /// Returns the leader and the epoch that the link's metadata names, which may be old.
    pub(super) fn source_leader(&mut self, from: usize, log: LogId) -> Option<(usize, LeaderEpoch)> {
        let (is_fresh, node) = (self.is_calm(), self.random.below(3) as usize);
        let source = &self.sites[from];
        leadership(if is_fresh { source.image() } else { source.image_of(node) }, log)
    }

    /// Returns the log of a source's node, if it is reached and believes that it leads in this epoch.
    pub(super) fn ask(&self, from: usize, log: LogId, (node, epoch): (usize, LeaderEpoch)) -> Option<&Log> {
        let replica = &self.sites[from].logs[&log].replicas[node];
        (self.sites[1 - from].route == Route::Open && replica.epoch == Some(epoch)).then_some(&replica.log)
    }

    fn request(
        &mut self,
        place: Place,
        copier: &mut Copier,
        stored: &MirrorPartition,
        local: LocalLog,
    ) -> Result<(Option<MirrorPartition>, Option<Response>), String> {
        let from = 1 - place.at;
        let Some(leader @ (_, source_epoch)) = self.source_leader(from, place.source) else { return Ok((None, None)) };
        let step = copier.step(stored, local, source_epoch);
        let log = match (step, self.ask(from, place.source, leader)) {
            (Step::Stop | Step::AwaitSourceLeader, _) => return Ok((None, None)),
            (Step::Diverged(offset), _) => {
                self.check_divergence(place)?;
                return Ok((Some(copier.diverged(stored, offset)), None));
            }
            (_, Some(log)) => log.clone(),
            // ListOffsets names no topic id, so a topic of the same name in another cluster answers too.
            (Step::FindStart, None) if self.sites[place.at].route == Route::OtherCluster => {
                Log { start: local.end_offset + self.random.below(10) as Offset, ..Log::default() }
            }
            (_, None) => return Ok((None, None)),
        };
        let batches = match step {
            Step::Fetch(offset) if (log.start..log.end()).contains(&offset) => {
                let count = if self.is_healed { 50 } else { *self.random.pick(&[1, 2, 5, 50]) };
                read(&log, offset, count, self.sites[from].is_kafka)
            }
            _ => Vec::new(),
        };
        Ok((None, Some(Response { step, source_epoch, requested_ms: self.now_ms, log, batches })))
    }

    /// Returns the state to commit.
    fn receive(
        &mut self,
        place: Place,
        copier: &mut Copier,
        stored: &MirrorPartition,
        local: LocalLog,
        response: &Response,
    ) -> Result<Option<MirrorPartition>, String> {
        let Response { step, source_epoch, requested_ms, ref log, ref batches } = *response;
        self.note("responses", &(place, local, step, source_epoch, log.local(), batches));
        match step {
            Step::CheckEpoch(epoch) => {
                if let Some(offset) =
                    copier.on_epoch_end(stored, local, source_epoch, log.epoch_end(source_epoch, epoch))
                {
                    self.check_divergence(place)?;
                    return Ok(Some(copier.diverged(stored, offset)));
                }
            }
            Step::Fetch(offset) if (log.start..=log.end()).contains(&offset) => {
                if stored.revision == 0 {
                    let first = &mut self.sites[place.at].partition(place.log).first_source_start;
                    *first = log.start.max(*first);
                }
                let (log_start_offset, high_watermark) = (log.start, log.high_watermark);
                let fetched = Fetched {
                    offset,
                    source_epoch,
                    requested_ms,
                    log_start_offset,
                    last_stable_offset: high_watermark,
                    high_watermark,
                    batches,
                    expiry: None,
                };
                match copier.on_fetched(stored, local, fetched, self.is_compacted.then_some(TOMBSTONES_MS), self.now_ms)
                {
                    Plan::Commit(next) => return Ok(Some(next)),
                    Plan::Append(writes) => self.write(place, copier.leader_epoch(), stored, response, &writes)?,
                    Plan::AwaitCommit => self.note("waits for fewer marks", &place),
                    Plan::Impossible(offset) => return Err(format!("a sound response is refused: offset {offset}")),
                }
                let site = &mut self.sites[place.at];
                let is_elected = site.leader(place.log).is_some_and(|(node, _)| node == place.node);
                if let Some(offset) = Copier::deletion(stored, local, log.start).filter(|_| is_elected) {
                    site.partition(place.log).delete_before(place.node, offset);
                }
            }
            Step::Fetch(_) => copier.on_out_of_range(),
            _ => copier.on_start(log.start),
        }
        Ok(None)
    }

    fn write(
        &mut self,
        place: Place,
        epoch: LeaderEpoch,
        stored: &MirrorPartition,
        response: &Response,
        writes: &[Write],
    ) -> Checked {
        if !writes.is_empty() {
            self.check_history(place, &response.log)?;
        }
        for write in writes {
            let (offsets, is_batch) = match *write {
                Write::Filler(ref offsets) => (offsets.clone(), false),
                Write::Batch { index, start_offset } => (start_offset..response.batches[index].offsets.end, true),
            };
            self.note(if is_batch { "copied batches" } else { "fillers" }, &(place, &offsets));
            for offset in offsets.clone() {
                let original = response.log.at(offset);
                let is_sent = offset >= response.log.start
                    && response.batches.iter().any(|batch| batch.offsets.contains(&offset));
                let entry = Entry {
                    epoch,
                    begins_batch: offset == offsets.start,
                    kind: BatchKind::Plain,
                    message: original.message.filter(|_| is_batch && original.has_record()),
                    cleaning: Cleaning::Dirty,
                    stamp: original.stamp,
                    producer: None,
                    source_epoch: is_sent.then_some(original.epoch),
                };
                self.check_copied(place, stored, &response.log, offset, &entry)?;
                self.sites[place.at].partition(place.log).replicas[place.node].log.entries.push(entry);
            }
        }
        self.check_marks(place.at, place.log)
    }

    /// A report arrives at once, late, twice or never.
    fn send_report(&mut self, at: usize, report: Report) -> Checked {
        let is_prompt = self.is_calm();
        if !self.is_healed && self.random.chance(if is_prompt { 10 } else { 80 }) {
            self.sites[at].reports.push(report.clone());
        }
        if is_prompt { self.decide_report(at, report) } else { Ok(()) }
    }

    pub(super) fn deliver_late_report(&mut self, at: usize) -> Checked {
        let reports = &mut self.sites[at].reports;
        if reports.is_empty() {
            return Ok(());
        }
        let report = reports.swap_remove(self.random.below(reports.len() as u64) as usize);
        self.note("late reports", &report);
        self.decide_report(at, report)
    }

    fn decide_report(&mut self, at: usize, report: Report) -> Checked {
        let log = report.log;
        let decision = self.sites[at].controller.report_mirrors(vec![report]);
        self.commit(at, &decision.records);
        self.check_marks(at, log)
    }
}

/// Answers a `read_committed` fetch with up to `count` batches. Kafka leaves out those that compaction has emptied.
fn read(log: &Log, offset: Offset, count: usize, has_gaps: bool) -> Vec<SourceBatch> {
    let end = log.stable_end(log.high_watermark);
    let is_listed = |first: &Offset| log.is_aborted(*first) && log.marker_of(*first) >= Some(offset);
    let aborted = (0..end).filter(is_listed).filter_map(|first| Some((first, log.at(first).producer?)));
    let (mut filter, mut batches) = (AbortedFilter::new(aborted.collect()), Vec::new());
    let mut start = (0..=offset).rfind(|first| log.at(*first).begins_batch).unwrap_or(0);
    while start.max(offset) < end && batches.len() < count {
        let (first, offsets) = (log.at(start), start..log.batch_end(start));
        let records =
            offsets.clone().filter(|offset| log.at(*offset).has_record() || first.is_marker()).count() as Offset;
        start = offsets.end;
        if records > 0 || !has_gaps || start >= end {
            let is_kept = filter.keeps(first.kind, start - 1) && records > 0;
            batches.push(SourceBatch {
                is_thinned: records < start - offsets.start,
                offsets,
                leader_epoch: first.epoch,
                is_kept,
            });
        }
    }
    batches
}
