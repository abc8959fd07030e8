//! Finds the places at which a log may have lost records, so that no placeholder takes its value across one (ADR 0087).
//!
//! New records take the offsets of lost ones, so such a loss leaves no gap. But a new leader epoch follows it:
//!
//! ```text
//!  leader epoch   0 0 0 │ 1 1 │ 3 3 3   4 4        the unclean epoch is 3
//!                       ▲     ▲
//!                       │     the last loss
//!                       perhaps an earlier one: the metadata keep only the last
//! ```
//! The records between two such places are a *run*.

use alloc::vec::Vec;
use core::ops::RangeInclusive;

use super::{Position, Progress};
use crate::backup::Lineage;
use crate::ids::{LeaderEpoch, LogId, Offset};
use crate::link::{self, ORIGIN_CONFIG};
use crate::metadata::succession::EPOCHS_EACH;
use crate::metadata::{Image, Topic};
use crate::rule::{Rule, upheld};

/// A partition at the time when its node found that it runs on a copy of its data, which may be an older one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SetBack {
    pub log: LogId,
    pub leader_epoch: LeaderEpoch,
    /// The recorded offset of its table, or 0. The copy was made later.
    pub table_offset: Offset,
}

/// The origin and the possible losses of one partition's records.
#[derive(Debug, Clone, Default)]
pub struct LogHistory {
    losses: Vec<Loss>,
    leader_epoch: LeaderEpoch,
    /// A link or a restore has written the earlier epochs.
    produced_epoch: LeaderEpoch,
    /// The end of the last offsets that the source of a mirror has deleted before they were copied.
    missed_end: Offset,
}

#[derive(Debug, Clone)]
struct Loss {
    kind: LossKind,
    /// Each of these may have begun with a loss.
    epochs: RangeInclusive<LeaderEpoch>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum LossKind {
    Unclean,
    /// A restored topic, a mirror or a read-only follower has taken the place of its original.
    Switch,
    /// With [`SetBack::table_offset`].
    SetBack(Offset),
}

/// The losses that an upsert table has located in one partition.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Runs {
    /// The leader epoch after the last loss.
    pub last_epoch: LeaderEpoch,
    /// The first offset after that loss.
    pub last_start: Offset,
    /// The first offset after the last loss that the table has passed while reading.
    pub read_start: Offset,
    /// The rows before it may precede a loss in another partition.
    pub moved_start: Offset,
}

impl Image {
    /// Returns the state of all partitions, for a node that runs on a copy of its data.
    pub fn set_backs(&self) -> Vec<SetBack> {
        let mut all = Vec::new();
        for topic in self.topics() {
            let table = self.tables().table(&topic.name).filter(|table| table.head.topic_id == topic.id);
            all.extend(topic.partitions.iter().map(|(index, partition)| SetBack {
                log: LogId { topic: topic.id, partition: *index },
                leader_epoch: partition.leader_epoch,
                table_offset: table.and_then(|table| table.head.offsets.get(*index as usize).copied()).unwrap_or(0),
            }));
        }
        all
    }

    /// Returns the history of each partition of a topic.
    pub fn log_histories(&self, topic: &Topic, set_backs: &[SetBack]) -> Vec<LogHistory> {
        let lineage = Lineage::of(&topic.configs);
        let set_backs = Vec::from_iter(set_backs.iter().filter(|it| it.log.topic == topic.id));
        let has_failed_over = self.links().mirror(topic.id).is_some_and(|it| it.phase == link::Phase::FailedOver);
        let mut histories = Vec::new();
        for (index, partition) in topic.partitions.iter() {
            let mirrored = self.links().partition(LogId { topic: topic.id, partition: *index });
            let restored = lineage.as_ref().and_then(|lineage| lineage.last_epoch(*index as usize));
            let restored = restored.map(|epoch| epoch.saturating_add(1));
            let opened = if topic.mirror_link().is_some() { Some(LeaderEpoch::MAX) } else { mirrored.opened_epoch };
            // Until it opens, a mirror gets lost records from its source again.
            let first = opened.max(restored).unwrap_or(0).saturating_add(1);
            let successors = (1..=partition.leader_epoch / EPOCHS_EACH).map(|count| count * EPOCHS_EACH);
            let switches = successors.chain(restored).filter(|epoch| Some(*epoch) > opened);
            let switches = switches.chain(opened.filter(|_| has_failed_over));
            let mut losses =
                Vec::from_iter(switches.map(|epoch| Loss { kind: LossKind::Switch, epochs: epoch..=epoch }));
            losses.push(Loss { kind: LossKind::Unclean, epochs: first..=partition.unclean_epoch });
            for set_back in set_backs.iter().filter(|it| it.log.partition == *index) {
                losses.push(Loss {
                    kind: LossKind::SetBack(set_back.table_offset),
                    epochs: first..=set_back.leader_epoch,
                });
            }
            losses.retain(|loss| !loss.epochs.is_empty() && *loss.epochs.end() <= partition.leader_epoch);
            let unknown = if topic.configs.contains_key(ORIGIN_CONFIG) { LeaderEpoch::MAX } else { LeaderEpoch::MIN };
            histories.push(LogHistory {
                losses,
                leader_epoch: partition.leader_epoch,
                produced_epoch: opened.max(restored).unwrap_or(unknown),
                missed_end: if mirrored.missed_offsets > 0 { mirrored.missed_until } else { 0 },
            });
        }
        histories
    }
}

impl LogHistory {
    /// Returns whether a link or a restore has written the batches of this epoch. They copy aborted records as empty batches.
    pub fn is_copied(&self, epoch: LeaderEpoch) -> bool {
        epoch < self.produced_epoch
    }

    /// Returns the first of the offsets `start..=end` of an empty batch that the link has not missed.
    pub fn skip_missed(&self, start: Offset, end: Offset) -> Offset {
        if (start..=end).contains(&self.missed_end) { self.missed_end } else { start }
    }

    fn last_loss(&self) -> Option<&Loss> {
        self.losses.iter().max_by_key(|loss| *loss.epochs.end())
    }
}

impl Progress {
    /// Returns the leader epoch after the last loss of a partition, unless the table knows where that epoch begins.
    pub fn unlocated_loss(&self, partition: usize, history: &LogHistory) -> Option<LeaderEpoch> {
        let epoch = *history.last_loss()?.epochs.end();
        let known = self.runs_of(partition as i32).last_epoch;
        // A higher epoch than the leader's is from before a set-back.
        (self.mode.is_upsert() && (epoch > known || known > history.leader_epoch)).then_some(epoch)
    }

    /// Notes that this epoch begins at `start`. `moving_ends` are the ends of all partitions if keys move, and else empty.
    pub fn locate_loss(&mut self, partition: usize, history: &LogHistory, start: Offset, moving_ends: &[Offset]) {
        let Some(loss) = history.last_loss().filter(|_| upheld(Rule::LossesEndRuns)) else { return };
        let offset = self.positions[partition].offset;
        let read_start = self.run_start(partition as i32, offset);
        let runs = self.runs.entry(partition as i32).or_default();
        *runs = Runs { last_epoch: *loss.epochs.end(), last_start: start, read_start, ..*runs };
        // Each other kind ends the runs of all partitions.
        if moving_ends.len() > 1 && history.losses.iter().any(|loss| loss.kind == LossKind::Unclean) {
            self.doubt_moves(partition, moving_ends);
            // A key may also have come to this partition and gone back.
            self.guess_order(u64::MAX);
        }
    }

    /// Takes the leader epoch of the batch at the table's position, before its records.
    pub fn pass_epoch(&mut self, partition: usize, history: &LogHistory, next: LeaderEpoch) {
        let Position { offset, epoch, .. } = self.positions[partition];
        let lies_here = |loss: &Loss| {
            let is_later = matches!(loss.kind, LossKind::SetBack(earliest) if offset < earliest);
            epoch < *loss.epochs.end() && next >= *loss.epochs.start() && !is_later
        };
        if (0..next).contains(&epoch) && history.losses.iter().any(lies_here) && upheld(Rule::EarlierEpochsEndRuns) {
            self.begin_run(partition, offset, &[]);
        }
    }

    /// Notes that records before `offset` are lost.
    pub fn begin_run(&mut self, partition: usize, offset: Offset, moving_ends: &[Offset]) {
        if self.mode.is_upsert() {
            let runs = self.runs.entry(partition as i32).or_default();
            runs.read_start = runs.read_start.max(offset);
            self.doubt_moves(partition, moving_ends);
        }
    }

    /// Returns the first offset of the run of the record that is being read.
    pub fn run_start(&self, partition: i32, offset: Offset) -> Offset {
        let runs = self.runs_of(partition);
        runs.read_start.max(if offset >= runs.last_start { runs.last_start } else { 0 })
    }

    /// Returns the first offset whose row can give a value to a record of another partition.
    pub(super) fn lending_start(&self, partition: i32) -> Offset {
        let runs = self.runs_of(partition);
        runs.last_start.max(runs.read_start).max(runs.moved_start)
    }

    /// Takes the progress as it was `stored` before the table moved to this one, and returns the partitions whose rows may
    /// be of lost records. The rows of another topic prove no value.
    pub fn leave_history(&mut self, stored: &Progress, topic: &Topic) -> Vec<usize> {
        if stored.topic_id != topic.id {
            let row_ends = (0..).zip(stored.positions.iter().map(|position| position.offset));
            for (partition, end) in row_ends.chain(stored.doubted_ends.clone()) {
                self.doubt_rows(partition, end);
            }
            let is_continued = |from: Lineage| from.topic_id == stored.topic_id || stored.has_origin(from.topic_id);
            if Lineage::of(&topic.configs).is_some_and(is_continued) {
                return Vec::from_iter(0..topic.partitions.len());
            }
        }
        let pairs = self.positions.iter().zip(&stored.positions).enumerate();
        pairs.filter(|(_, (own, earlier))| own.offset < earlier.offset).map(|(index, _)| index).collect()
    }

    /// Doubts the rows of the `lost` partitions, and if keys move those of all. `earlier` are the positions before the loss.
    /// A row shows only its offset, so the doubt reaches to the higher of that position and the present end.
    pub fn doubt_lost<E: Clone>(
        &mut self,
        lost: &[usize],
        earlier: &[Position],
        ends: &[Result<Offset, E>],
        keys_move: bool,
    ) -> Result<(), E> {
        if lost.is_empty() || !self.mode.is_upsert() {
            return Ok(());
        }
        for (index, end) in ends.iter().enumerate().filter(|(index, _)| keys_move || lost.contains(index)) {
            let read = earlier.get(index).map_or(0, |position| position.offset);
            self.doubt_rows(index as i32, end.clone()?.max(read));
        }
        Ok(())
    }

    fn doubt_rows(&mut self, partition: i32, end: Offset) {
        let known = self.doubted_ends.get(&partition).copied().unwrap_or(0);
        if end > known && self.mode.is_upsert() && upheld(Rule::OtherHistoriesProveNoValue) {
            self.doubted_ends.insert(partition, end);
        }
    }

    fn doubt_moves(&mut self, lost: usize, ends: &[Offset]) {
        for (other, end) in
            ends.iter().enumerate().filter(|(other, _)| *other != lost && upheld(Rule::LossesDoubtMovedKeys))
        {
            let runs = self.runs.entry(other as i32).or_default();
            runs.moved_start = runs.moved_start.max(*end);
        }
    }

    fn runs_of(&self, partition: i32) -> Runs {
        self.runs.get(&partition).copied().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::*;
    use crate::table::tests::needs;
    use crate::table::{Borrowed, Mode};

    const EPOCHS: [LeaderEpoch; 7] = [0, 0, 1, 1, 3, 3, 4];

    /// Returns a new table that has located a loss before epoch 3 of partition 0.
    fn located(kind: LossKind, first: LeaderEpoch) -> (Progress, LogHistory) {
        let history =
            LogHistory { losses: vec![Loss { kind, epochs: first..=3 }], leader_epoch: 4, ..LogHistory::default() };
        let positions = vec![Position::first(0, 7); 2];
        let mut progress = Progress { mode: Mode::Upsert, positions, is_first_copy: true, ..Progress::default() };
        assert_eq!(progress.unlocated_loss(0, &history), Some(3));
        progress.locate_loss(0, &history, 4, &[7, 9]);
        (progress, history)
    }

    fn run_starts(kind: LossKind, first: LeaderEpoch) -> Vec<Offset> {
        let (mut progress, history) = located(kind, first);
        Vec::from_iter((0..).zip(EPOCHS).map(|(offset, epoch): (Offset, LeaderEpoch)| {
            progress.pass_epoch(0, &history, epoch);
            progress.positions[0] = progress.positions[0].moved_to(offset + 1, epoch);
            progress.run_start(0, offset)
        }))
    }

    #[test]
    fn a_run_ends_only_where_a_loss_may_lie() {
        needs(Rule::EarlierEpochsEndRuns, || run_starts(LossKind::Unclean, 1) == [0, 0, 2, 2, 4, 4, 4]);
        assert_eq!(run_starts(LossKind::Switch, 3), [0, 0, 0, 0, 4, 4, 4]);
        assert_eq!(run_starts(LossKind::SetBack(3), 1), [0, 0, 0, 0, 4, 4, 4]);
        needs(Rule::LossesEndRuns, || located(LossKind::Switch, 3).0.run_start(0, 7) == 4);
    }

    #[test]
    fn a_key_takes_no_value_into_or_out_of_a_partition_with_a_loss() {
        let proves = |from: i32, offset: Offset, to: i32| {
            Borrowed { run: (to, 0), ..Borrowed::default() }.is_proven_by(
                from,
                offset,
                &located(LossKind::Unclean, 1).0,
            )
        };
        assert!(!proves(0, 3, 1) && proves(0, 4, 1) && proves(1, 9, 0) && proves(1, 8, 1));
        needs(Rule::LossesDoubtMovedKeys, || !proves(1, 8, 0));
        assert!(located(LossKind::Unclean, 1).0.has_guessed_order && !located(LossKind::Switch, 3).0.has_guessed_order);
    }

    #[test]
    fn the_rows_of_lost_records_prove_no_value() {
        let doubted = |keys_move: bool| {
            let mut progress = Progress { mode: Mode::Upsert, ..Progress::default() };
            let result = progress.doubt_lost(&[0], &[Position::first(8, 8)], &[Ok(5), Err("offline")], keys_move);
            result.map(|()| Vec::from_iter(progress.doubted_ends))
        };
        needs(Rule::OtherHistoriesProveNoValue, || doubted(false) == Ok(vec![(0, 8)]));
        assert_eq!(doubted(true), Err("offline"));
    }

    #[test]
    fn only_the_empty_batch_with_the_missed_end_is_skipped() {
        let history = LogHistory { missed_end: 9, ..LogHistory::default() };
        assert_eq!(
            [(2, 3), (5, 9), (5, 12), (10, 12)].map(|(start, end)| history.skip_missed(start, end)),
            [2, 9, 9, 10]
        );
    }
}
