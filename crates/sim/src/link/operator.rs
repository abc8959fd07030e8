//! The commands of an operator: at random while the faults last, and the documented ways out after them.

use std::ops::Range;

use chronik_state::ids::{LogId, Offset, TopicId};
use chronik_state::link::*;

use super::Checked;
use super::log::Log;
use super::site::{Route, logs_of};
use super::world::World;

/// A `link reverse` that has compared both sides, and waits for its operator's answer.
pub(super) struct PlannedReversal {
    pub(super) at: usize,
    pub(super) id: TopicId,
    pub(super) reversal: Reversal,
    pub(super) partitions: Vec<ComparedPartition>,
}

pub(super) struct ComparedPartition {
    /// The offsets that the command has listed.
    pub(super) dropped: Range<Offset>,
    /// The log of the opened topic, and the end of the former source's committed records.
    pub(super) opened: Log,
    pub(super) committed_end: Offset,
}

impl World {
    pub(super) fn command(&mut self, at: usize, id: TopicId, command: Command) -> Checked {
        let decided = self.sites[at].controller.change_mirror(id, &command, self.now_ms);
        let Some(records) = decided.ok().filter(|records| !records.is_empty()) else { return Ok(()) };
        let name = match command {
            Command::Pause => "pauses",
            Command::Resume => "resumptions",
            Command::Promote => "begun promotions",
            Command::Open { .. } => "promotions",
            Command::Failover => "failovers",
            Command::Resync { .. } => "resyncs",
            Command::Reverse(_) => "reversals",
        };
        self.note(name, &(at, id));
        if matches!(command, Command::Open { .. } | Command::Failover) {
            self.check_opening(at, id, command != Command::Failover)?;
        }
        self.commit(at, &records);
        Ok(())
    }

    pub(super) fn operate(&mut self, at: usize, id: TopicId) -> Checked {
        let Some(mirror) = self.sites[at].closed_mirror(id) else { return Ok(()) };
        let command = match self.random.below(12) {
            _ if mirror.phase == Phase::Paused => Command::Resume,
            _ if mirror.phase == Phase::Promoting && self.random.chance(70) => return Ok(()),
            0 => Command::Pause,
            1 => Command::Resume,
            2..=4 => Command::Promote,
            5..=7 => Command::Failover,
            8 => Command::Resync { new_id: self.new_id(), successor: None },
            _ => return self.repair(at),
        };
        self.command(at, id, command)
    }

    /// Takes the way out of each trouble that the status shows.
    pub(super) fn repair(&mut self, at: usize) -> Checked {
        let image = self.sites[at].image().clone();
        for (topic, mirror) in image.mirrors_of(self.sites[1 - at].name) {
            let has =
                |is_so: fn(&MirrorPartition) -> bool| logs_of(topic).any(|log| is_so(image.links().partition(log)));
            let command = match self.sites[at].findings.remove(&*topic.name) {
                Some(Finding::SourceGone(successor @ Some(_))) => Command::Resync { new_id: self.new_id(), successor },
                Some(Finding::SourceGone(None)) => Command::Failover,
                _ if has(|stored| stored.diverged_at.is_some()) => {
                    Command::Resync { new_id: self.new_id(), successor: None }
                }
                _ if has(|stored| stored.is_stale || stored.missed_offsets > 0) || mirror.phase == Phase::Paused => {
                    Command::Resume
                }
                _ => continue,
            };
            self.command(at, topic.id, command)?;
        }
        Ok(())
    }

    /// Compares a former source with the topic that was opened from it, or sends the command of the last comparison.
    pub(super) fn reverse(&mut self, at: usize, id: TopicId) -> Checked {
        let Some(planned) = self.reversal.take() else {
            self.reversal = self.compare(at, id);
            return Ok(());
        };
        let PlannedReversal { at, id, ref reversal, .. } = planned;
        let decided = self.sites[at].controller.change_mirror(id, &Command::Reverse(reversal.clone()), self.now_ms);
        let Ok(records) = decided else { return Ok(()) };
        self.note(
            if reversal.kept.is_some() { "reversals by truncation" } else { "reversals by a new copy" },
            &(at, id, reversal),
        );
        self.check_reversal(&planned)?;
        for (partition, kept) in (0..).zip(reversal.kept.iter().flatten()) {
            let partition = self.sites[at].partition(LogId { topic: id, partition });
            // Retention may have passed the cut since the comparison. The empty log then ends beyond it, and diverges.
            partition.was_unclean |= partition.deleted_until > kept.offset;
            partition.forget_from(kept.offset);
            partition.group_offset = None;
        }
        self.commit(at, &records);
        Ok(())
    }

    fn compare(&mut self, at: usize, id: TopicId) -> Option<PlannedReversal> {
        let (site, other) = (&self.sites[at], self.sites[1 - at].image().clone());
        let topic = site.image().topic_by_id(id)?.clone();
        let (opened_id, opened) =
            other.links().mirrors().find(|(_, mirror)| mirror.source.topic_id == id && mirror.phase.is_open())?;
        let is_former =
            topic.mirror_link().is_none() && self.is_retiring(at, id, &[Phase::Promoted, Phase::FailedOver]);
        if site.is_kafka || site.route != Route::Open || !is_former {
            return None;
        }
        self.commit(at, &site.config_change(&topic.name, READ_ONLY_CONFIG, "true"));
        let (mut partitions, mut kept, mut leader_epochs) = (Vec::new(), Vec::new(), Vec::new());
        for log in logs_of(&topic) {
            let (node, leader_epoch) =
                self.sites[at].leader(log).filter(|(node, _)| self.shows_read_only(at, *node, id))?;
            let (opened, opened_log) = self.read_opened(1 - at, LogId { topic: opened_id, ..log })?;
            let partition = &self.sites[at].logs[&log];
            let own = &partition.replicas[node].log;
            let tail = opened.map_or(0, |opened| opened.copied.end_offset)..own.end();
            let former = FormerPartition {
                leader_epoch,
                offsets: own.start..own.end(),
                marked: opened.and_then(|opened| own.epoch_end(leader_epoch, opened.mark?.source_epoch)),
                is_rewritten: self.is_compacted,
                has_transactions_in_tail: own.stable_end(own.end()) < own.end()
                    || tail.into_iter().any(|offset| own.at(offset).is_marker()),
                first_dropped_offset: None,
            };
            let plan = plan_reversal(opened, &former);
            let committed_end = partition.committed.end();
            self.note("comparisons", &(log, opened, former, &plan));
            partitions.push(ComparedPartition { dropped: plan.dropped, opened: opened_log, committed_end });
            kept.push(plan.kept);
            leader_epochs.push(leader_epoch);
        }
        let (source, link) = (other.topic_by_id(opened_id)?, self.sites[1 - at].name);
        let reversal = Reversal {
            source: Source {
                link: link.into(),
                cluster_id: link.into(),
                topic: source.name.to_string(),
                topic_id: opened_id,
            },
            source_partitions: source.partitions.len() as i32,
            opened_ms: opened.since_ms,
            leader_epochs: Some(leader_epochs),
            kept: kept.into_iter().collect(),
            new_id: self.new_id(),
        };
        Some(PlannedReversal { at, id, reversal, partitions })
    }

    /// Returns `None` until the partition has a leader that has committed the copied records.
    fn read_opened(&self, at: usize, log: LogId) -> Option<(Option<OpenedPartition>, Log)> {
        let (site, stored) = (&self.sites[at], self.sites[at].image().links().partition(log));
        let Some(opened_epoch) = stored.opened_epoch else { return Some((None, Log::default())) };
        let ((_, leader_epoch), own) = (site.leader(log)?, site.leader_log(log)?);
        let copied =
            own.epoch_end(leader_epoch, opened_epoch - 1).filter(|copied| copied.end_offset <= own.high_watermark)?;
        let mark = stored.last_mark(copied.end_offset, Some(copied.epoch));
        Some((Some(OpenedPartition { start_offset: own.start, copied, mark }), own.clone()))
    }
}
