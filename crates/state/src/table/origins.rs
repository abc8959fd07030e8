//! The earlier topics of a table, so that no restore of one doubles a row or hides a missing one (ADR 0083).
//!
//! Each restore makes a new topic, which has the records of the saved one up to the restored end, and then its own:
//!
//! ```text
//!  saved topic      a b c d e f        the table has read it up to `e`, and has missed `f`
//!  first restore    a b x y            it shares two offsets with the saved topic
//!  second restore   a b c d e f        the table stops for the rows `x` and `y`, and then goes on at `f`
//! ```

use alloc::vec;
use alloc::vec::Vec;
use core::iter::successors;
use core::mem;

use super::{Cause, Head, Position, Progress, Stop, Table, have_reached};
use crate::backup::OpenTransactions;
use crate::ids::{Offset, TopicId};
use crate::rule::{Rule, upheld};

/// Each snapshot has the offsets of all.
const ORIGINS_MAX: usize = 6;

/// A topic of which a table has rows. The offsets are by partition, and 0 for further ones.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Origin {
    pub topic_id: TopicId,
    /// The topic from which it was restored, and whose records it has before `restored_ends`.
    pub saved_id: Option<TopicId>,
    pub restored_ends: Vec<Offset>,
    /// The positions at which the table has left it.
    pub read_ends: Vec<Offset>,
    /// Its [`Progress::passed_ends`] at that time.
    pub passed_ends: Vec<Offset>,
    /// The table has passed restored offsets without records. A transaction that was open in the backup leaves such.
    pub has_holes: bool,
}

/// A topic whose restore is complete.
#[derive(Debug, Clone)]
pub struct Restore {
    pub topic_id: TopicId,
    pub saved_id: TopicId,
    /// The log start offsets.
    pub starts: Vec<Offset>,
    /// The end of the restored records in each restored partition.
    pub ends: Vec<Offset>,
    pub open_transactions: OpenTransactions,
}

impl Origin {
    /// Adds the offsets that the table has read or passed through `other`.
    fn take_over(&mut self, other: &Origin, shared_ends: &[Offset]) {
        self.read_ends = highest(&self.read_ends, &lowest(&other.read_ends, shared_ends));
        self.passed_ends = highest(&self.passed_ends, &lowest(&other.passed_ends, shared_ends));
    }

    /// Returns the restored ends, if one of the two was restored from the other.
    fn shared_with<'a>(&'a self, other: &'a Origin) -> Option<&'a [Offset]> {
        let pair = [(self, other), (other, self)].into_iter().find(|(one, saved)| one.saved_id == Some(saved.topic_id));
        pair.map(|(restored, _)| &restored.restored_ends[..])
    }
}

impl Progress {
    /// Returns whether the table may move to a topic that was restored from `saved_id`. It never returns to a topic that it has
    /// left: that one belongs to a cluster from which another has taken the table.
    pub fn may_follow(&self, topic_id: TopicId, saved_id: TopicId, head: &Head) -> bool {
        let has_left = self.has_origin(topic_id) || (head.topic_id == topic_id && head.sequence < self.sequence);
        let is_earlier = self.has_origin(saved_id) && !has_left && upheld(Rule::TablesKnowEarlierTopics);
        self.topic_id != topic_id && (self.topic_id == saved_id || is_earlier)
    }

    /// Gives the table the positions that it has in the saved topic, from which
    /// [`Found::inherited_by`](super::Found::inherited_by) moves it on.
    pub fn follow(&mut self, restore: &Restore, record: &Table) -> Result<(), Stop> {
        let head = &record.head;
        if !self.may_follow(restore.topic_id, restore.saved_id, head) {
            return Ok(());
        }
        self.leave_topic();
        let shared_ends = self.shared_ends(self.topic_id, restore);
        self.check_shared(&shared_ends, restore, record)?;
        self.check_dropped(restore, record)?;
        let read_ends = self.read_ends(restore);
        self.check_passed(restore, record)?;
        self.count_lacked(head, restore, &shared_ends, &read_ends);
        if self.topic_id != restore.saved_id {
            // An upsert table reads again from where the topics differ, because later records may have replaced its rows.
            self.move_to(&if self.mode.is_upsert() { lowest(&self.offsets(), &shared_ends) } else { read_ends });
            self.topic_id = restore.saved_id;
        }
        self.add_restore(restore);
        Ok(())
    }

    /// Notes a restored topic that the table reads from its start. If the table was stopped throughout the saved topic, its
    /// deletion has counted these offsets as missed.
    pub fn begin_with(&mut self, restore: &Restore, head: &Head) {
        if head.topic_id != restore.topic_id {
            let regained = count_between(&restore.starts, &restore.ends).min(self.lacked_offsets);
            self.lacked_offsets -= regained;
            self.missed_offsets = self.missed_offsets.saturating_sub(regained);
        }
        self.add_restore(restore);
    }

    /// Returns whether a table that stops before a restored topic first [shows](Head::showing) its stored version. The record
    /// from a backup would hide the later rows from readers, and from the question of a rebuild.
    pub fn outdates(&self, head: &Head, topic_id: TopicId) -> bool {
        head.topic_id != topic_id && head.sequence < self.sequence
    }

    /// Returns whether the table has come from another topic than the saved one. The time at which it was complete there says
    /// nothing about the age of the restored records that it lacks.
    pub(super) fn has_changed_branch(&self) -> bool {
        matches!(&self.origins[..], [.., left, present] if present.saved_id.is_some_and(|id| id != left.topic_id))
    }

    fn add_restore(&mut self, restore: &Restore) {
        if !self.has_origin(restore.saved_id) {
            self.add_origin(Origin { topic_id: restore.saved_id, ..Origin::default() });
        }
        let (saved_id, restored_ends) = (Some(restore.saved_id), restore.ends.clone());
        self.add_origin(Origin { topic_id: restore.topic_id, saved_id, restored_ends, ..Origin::default() });
    }

    /// Notes that the table lacks records before the log start offset `start`.
    pub fn pass_to_start(&mut self, partition: usize, start: Offset) {
        if start > at(&self.passed_ends, partition) {
            self.passed_ends.resize(self.passed_ends.len().max(partition + 1), 0);
            self.passed_ends[partition] = start;
        }
    }

    /// Notes that compaction has removed records before `end`.
    pub fn pass_compacted(&mut self, partition: usize, end: Offset) {
        self.compacted_ends.resize(self.compacted_ends.len().max(partition + 1), 0);
        self.compacted_ends[partition] = end;
    }

    /// Returns whether [`Progress::close_gaps`] may have something to close.
    pub fn has_open_gaps(&self) -> bool {
        self.mode.is_upsert() && !self.compacted_ends.is_empty()
    }

    /// Takes the last stable offsets from a time after the table has passed its last gap. An upsert table that has reached them has
    /// the records that replaced the removed ones. Those may lie behind the ends from the beginning of its turn.
    pub fn close_gaps(&mut self, stable_ends: &[Offset]) {
        if self.has_open_gaps() && have_reached(&self.positions, stable_ends) {
            self.compacted_ends.clear();
        }
    }

    /// Notes that the table is about to follow a restore, which may have the records that compaction removed. An upsert table needs
    /// them also if the topic `is_compacted` again, because the restore may have dropped their replacements.
    pub fn undo_compaction(&mut self, is_compacted: bool) {
        if !is_compacted || self.mode.is_upsert() {
            self.passed_ends = highest(&self.passed_ends, &mem::take(&mut self.compacted_ends));
        }
    }

    /// See [`Origin::has_holes`].
    pub fn pass_hole(&mut self) {
        let present = self.origins.iter_mut().filter(|origin| origin.topic_id == self.topic_id);
        present.for_each(|origin| origin.has_holes = true);
    }

    /// Notes that the table goes on with a topic that has none of its records. Acknowledged offsets are not counted again.
    pub(super) fn leave_for(&mut self, topic_id: TopicId, record: &Table) {
        let lacked = self.lacked_at_deletion(&record.head).min(record.missed_offsets());
        self.lacked_offsets = self.lacked_offsets.saturating_add(lacked);
        self.missed_offsets = self.missed_offsets.saturating_add(lacked);
        self.leave_topic();
        self.compacted_ends.clear();
        self.add_origin(Origin { topic_id, ..Origin::default() });
    }

    /// Notes the positions in the present topic, before the table moves to another.
    fn leave_topic(&mut self) {
        let (topic_id, read_ends, passed_ends) = (self.topic_id, self.offsets(), mem::take(&mut self.passed_ends));
        let left = Origin { topic_id, read_ends, passed_ends, ..Origin::default() };
        match self.origins.iter_mut().find(|origin| origin.topic_id == topic_id) {
            Some(origin) => origin.take_over(&left, &left.read_ends),
            None => self.origins.push(left),
        }
    }

    fn add_origin(&mut self, next: Origin) {
        let kept = [Some(next.topic_id), next.saved_id];
        self.origins.retain(|origin| origin.topic_id != next.topic_id);
        self.origins.push(next);
        // The oldest topic that connects no others makes room, and its neighbour keeps what the table has read through it.
        let neighbours = |one: &Origin| self.origins.iter().filter(|other| one.shared_with(other).is_some()).count();
        let oldest = self.origins.iter().position(|one| !kept.contains(&Some(one.topic_id)) && neighbours(one) < 2);
        let Some(oldest) = oldest.filter(|_| self.origins.len() > ORIGINS_MAX) else { return };
        let oldest = self.origins.remove(oldest);
        for other in &mut self.origins {
            let shared_ends = oldest.shared_with(other).unwrap_or_default().to_vec();
            other.take_over(&oldest, &shared_ends);
        }
    }

    pub(super) fn has_origin(&self, topic_id: TopicId) -> bool {
        self.origin(topic_id).is_some()
    }

    /// Returns whether the offsets of this topic say nothing about the positions, because the present one continues another.
    pub(super) fn has_passed_over(&self, topic_id: TopicId) -> bool {
        let saved_id = self.origin(self.topic_id).and_then(|present| present.saved_id);
        topic_id != self.topic_id && saved_id.is_some_and(|saved_id| saved_id != topic_id)
    }

    fn origin(&self, topic_id: TopicId) -> Option<&Origin> {
        self.origins.iter().find(|origin| origin.topic_id == topic_id)
    }

    /// Returns, for the restored partitions, the offsets before which a topic has the records of the saved one.
    fn shared_ends(&self, topic_id: TopicId, restore: &Restore) -> Vec<Offset> {
        let nearest = self.ancestors(topic_id, restore).find_map(|(own_id, own_ends)| {
            self.ancestors(restore.saved_id, restore)
                .find(|(id, _)| *id == own_id)
                .map(|(_, ends)| lowest(&own_ends, &ends))
        });
        nearest.unwrap_or_default()
    }

    /// Returns a topic and those from which it descends, each with the ends of the records that it has from there.
    fn ancestors(&self, topic_id: TopicId, restore: &Restore) -> impl Iterator<Item = (TopicId, Vec<Offset>)> {
        let all = successors(Some((topic_id, vec![Offset::MAX; restore.ends.len()])), |(topic_id, ends)| {
            let origin = self.origin(*topic_id)?;
            Some((origin.saved_id?, lowest(ends, &origin.restored_ends)))
        });
        all.take(self.origins.len() + 1)
    }

    /// Returns the offsets before which the table has the records of the saved topic, from whichever topic.
    fn read_ends(&self, restore: &Restore) -> Vec<Offset> {
        let all =
            self.origins.iter().map(|origin| lowest(&origin.read_ends, &self.shared_ends(origin.topic_id, restore)));
        all.fold(Vec::new(), |known, ends| highest(&known, &ends))
    }

    /// Stops a table with rows that the saved topic never had, or of a partition that the restore lacks. A fetch finds those
    /// beyond the restored end.
    fn check_shared(&self, shared_ends: &[Offset], restore: &Restore, record: &Table) -> Result<(), Stop> {
        let differs = |partition: &usize| self.positions[*partition].offset > at(shared_ends, *partition);
        match (0..self.positions.len()).find(differs) {
            Some(partition)
                if !record.accepted().has(Cause::Truncated) && upheld(Rule::RowsOfOtherRestoresStopTables) =>
            {
                Err(Stop::Truncated { partition, offset: at(shared_ends, partition).min(at(&restore.ends, partition)) })
            }
            _ => Ok(()),
        }
    }

    /// Stops a table that has read past the start of a transaction which the restore has dropped. It may have rows of that one,
    /// unless it has read those offsets from another restore that dropped it too.
    fn check_dropped(&self, restore: &Restore, record: &Table) -> Result<(), Stop> {
        let is_sibling_with_holes = |origin: &Origin| origin.has_holes && origin.saved_id == Some(restore.saved_id);
        for origin in &self.origins {
            let read_ends = lowest(&origin.read_ends, &self.shared_ends(origin.topic_id, restore));
            for (partition, read_end) in read_ends.into_iter().enumerate() {
                let is_no_later = at(&origin.restored_ends, partition) <= at(&restore.ends, partition);
                if let Some(offset) = restore.open_transactions.first_offset(partition)
                    && offset < read_end
                    && !(is_sibling_with_holes(origin) && is_no_later)
                    && !record.accepted().has(Cause::Truncated)
                {
                    return Err(Stop::Truncated { partition, offset });
                }
            }
        }
        Ok(())
    }

    /// Stops a table that may lack restored records before its positions. It cannot go back for them.
    fn check_passed(&mut self, restore: &Restore, record: &Table) -> Result<(), Stop> {
        for index in 0..self.origins.len() {
            let origin = &self.origins[index];
            let restored_ends = lowest(&self.shared_ends(origin.topic_id, restore), &restore.ends);
            // Only a later state of the saved topic can fill the holes of a restore.
            let fills_holes = origin.has_holes
                && restored_ends.iter().any(|end| *end > 0)
                && count_between(&origin.restored_ends, &restore.ends) > 0
                && self.ancestors(restore.saved_id, restore).all(|(id, _)| id != origin.topic_id);
            let passed_ends = lowest(if fills_holes { &origin.read_ends } else { &origin.passed_ends }, &restored_ends);
            let lacked =
                passed_ends.into_iter().enumerate().find(|(partition, end)| *end > at(&restore.starts, *partition));
            if let Some((partition, offset)) = lacked
                && !record.accepted().has(Cause::PassedRecords)
                && upheld(Rule::PassedRecordsStopTables)
            {
                return Err(Stop::PassedRecords { partition, offset });
            }
            // An operator has accepted the lack of the restored records, so a later restore of them stops no table.
            let origin = &mut self.origins[index];
            origin.has_holes &= !fills_holes;
            for (partition, end) in origin.passed_ends.iter_mut().enumerate() {
                if *end <= at(&restored_ends, partition) {
                    *end = at(&restore.starts, partition).min(*end);
                }
            }
        }
        Ok(())
    }

    /// Counts the offsets that the table lacked at the last deletion as missed, without all that the restore brings back.
    fn count_lacked(&mut self, head: &Head, restore: &Restore, shared_ends: &[Offset], read_ends: &[Offset]) {
        let otherwise_missed = self.missed_offsets.saturating_sub(self.lacked_offsets);
        self.lacked_offsets = if head.topic_id == restore.topic_id {
            // An earlier turn has reported this count, and has not committed it.
            head.totals.missed_offsets.saturating_sub(otherwise_missed)
        } else {
            let of_last_topic = count_between(read_ends, &lowest(shared_ends, &restore.ends));
            let of_earlier_topics = count_between(&highest(read_ends, shared_ends), &restore.ends);
            let earlier = self.lacked_offsets.saturating_sub(of_earlier_topics);
            earlier.saturating_add(self.lacked_at_deletion(head).saturating_sub(of_last_topic))
        };
        self.missed_offsets = otherwise_missed.saturating_add(self.lacked_offsets);
    }

    /// A deletion counts the offsets that the table lacks in its record only. A last commit may have come after that.
    fn lacked_at_deletion(&self, head: &Head) -> u64 {
        let is_ahead = head.sequence < self.sequence;
        // The record is from a backup, and the table has counted its offsets since.
        if is_ahead && head.topic_id != self.topic_id {
            return 0;
        }
        let read_since = if is_ahead { count_between(&head.offsets, &self.offsets()) } else { 0 };
        let lacked = head.totals.missed_offsets.saturating_sub(self.missed_offsets).saturating_sub(read_since);
        if upheld(Rule::RestoresKeepMissedOffsets) { lacked } else { 0 }
    }

    fn move_to(&mut self, offsets: &[Offset]) {
        self.positions.resize(self.positions.len().max(offsets.len()), Position::first(0, 0));
        for (partition, position) in self.positions.iter_mut().enumerate() {
            *position = position.moved_to(at(offsets, partition), -1);
        }
    }

    fn offsets(&self) -> Vec<Offset> {
        self.positions.iter().map(|position| position.offset).collect()
    }
}

fn at(offsets: &[Offset], partition: usize) -> Offset {
    offsets.get(partition).copied().unwrap_or(0)
}

fn lowest(some: &[Offset], others: &[Offset]) -> Vec<Offset> {
    some.iter().zip(others).map(|(one, other)| *one.min(other)).collect()
}

fn highest(some: &[Offset], others: &[Offset]) -> Vec<Offset> {
    (0..some.len().max(others.len())).map(|partition| at(some, partition).max(at(others, partition))).collect()
}

fn count_between(starts: &[Offset], ends: &[Offset]) -> u64 {
    let counts = ends.iter().enumerate().map(|(partition, end)| end.saturating_sub(at(starts, partition)));
    counts.map(|count| u64::try_from(count).unwrap_or(0)).fold(0, u64::saturating_add)
}
