//! The deletion of a topic that the journal or a table reads (ADR 0089).
//!
//! ```text
//!   close ──leaders report their final ends──▶ drain ──the readers have them, or the time is up──▶ remove
//! ```
//! A closed topic never opens again, so any later metadata leader can finish its deletion.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::RESTORE_CONFIG;
use crate::ids::{Offset, TimestampMs, TopicId};
use crate::metadata::configs::ConfigMap;
use crate::metadata::record::{ConfigRecord, ConfigResource, ConfigResourceKind, Record, RemoveTopicRecord};
use crate::metadata::{Image, MetadataError, Topic, topic_name};
use crate::rule::{Rule, upheld};
use crate::table::TopicEnds;

/// The config of a closed topic. It needs level 13.
pub const DELETING_CONFIG: &str = "chronik.deleting";
/// The metadata keep so many unsaved deletions. The journal counts the others by their numbers.
const KEPT_MAX: usize = 256;
const PARTITIONS_NAMED_MAX: usize = 32;

/// The end of a closed partition. Only markers can follow it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FinalEnd {
    pub offset: Offset,
    /// A commit may have been acknowledged whose marker is still to come.
    pub has_open_transaction: bool,
}

/// The offsets of groups in a closed topic, as one coordinator or a whole point has them. The worst one counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum ClosedOffsets {
    /// No transaction can change them any more.
    #[default]
    Final,
    /// An open transaction has some. It can still commit its records in other topics, and the removal drops these offsets.
    Pending,
    /// The coordinator has not answered, or has not applied the closing and so still takes the offsets of transactions.
    Changing,
}

/// The result of the wait for the readers of some topics.
#[derive(Debug, Default)]
pub struct Drained {
    pub ends: TopicEnds,
    /// The topics of which the journal may lack records.
    pub unsaved: Vec<TopicId>,
}

/// A topic that was removed before the journal had confirmed all its records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Deletion {
    /// Counts these deletions from 1.
    pub number: u64,
    pub time_ms: TimestampMs,
    pub topic_id: TopicId,
    pub name: String,
    /// None for a partition whose leader has not answered.
    pub ends: Vec<Option<Offset>>,
}

/// The last unsaved deletions, by their numbers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Deletions(Arc<BTreeMap<u64, Arc<Deletion>>>);

/// Returns whether a leader refuses a batch. Open transactions can still end.
pub fn refuses_batch(is_closed: bool, is_control: bool) -> bool {
    is_closed && !is_control && upheld(Rule::ClosedTopicsRefuseRecords)
}

impl FinalEnd {
    /// Returns none until the leader has applied the closing. The caller keeps appends out while it reads the arguments.
    pub fn of(is_closed: bool, last_stable: Offset, high_watermark: Offset, log_end: Offset) -> Option<FinalEnd> {
        let offset = if upheld(Rule::FinalEndsHaveUncommittedRecords) { log_end } else { high_watermark };
        (is_closed || !upheld(Rule::FinalEndsAwaitTheClosing))
            .then_some(FinalEnd { offset, has_open_transaction: last_stable < offset })
    }
}

/// Returns whether a point has all records of a closed topic. It was begun after `ends` were known, and has a base.
pub fn is_drained(ends: &[Option<FinalEnd>], copied_ends: &[Offset], is_exact: bool) -> bool {
    let has_markers = is_exact || !upheld(Rule::OpenTransactionsNeedAnExactPoint);
    ends.iter().enumerate().all(|(index, end)| match end {
        Some(end) => copied_ends.get(index) >= Some(&end.offset) && (has_markers || !end.has_open_transaction),
        None => !upheld(Rule::UnknownEndsAreUnsaved),
    })
}

/// Returns whether a transaction may commit after a point that has drained a closed topic, and so only in its other topics.
/// `None` if a later point has to tell.
pub fn is_undecided(ends: &[Option<FinalEnd>], offsets: ClosedOffsets) -> Option<bool> {
    let has_open_records = ends.iter().flatten().any(|end| end.has_open_transaction);
    (offsets != ClosedOffsets::Changing).then_some(has_open_records || offsets == ClosedOffsets::Pending)
}

impl Deletion {
    /// Returns what a restore lacks, in words. `copied_ends` are those of the topic's last point, if that is known.
    pub fn lacks(&self, copied_ends: Option<&[Offset]>) -> String {
        let (mut count, mut parts) = (0_i64, Vec::new());
        for (index, end) in self.ends.iter().enumerate() {
            let copied = copied_ends.map_or(0, |ends| ends.get(index).copied().unwrap_or(0));
            match *end {
                None => parts.push(format!("any from {copied} on of partition {index}, whose leader did not answer")),
                Some(end) if end > copied => {
                    count = count.saturating_add(end - copied);
                    parts.push(format!("{copied} to {} of partition {index}", end - 1));
                }
                Some(_) => {}
            }
        }
        let more = parts.len().saturating_sub(PARTITIONS_NAMED_MAX);
        parts.truncate(PARTITIONS_NAMED_MAX);
        parts.extend((more > 0).then(|| format!("and some of {more} more partitions")));
        let (list, offsets) = (parts.join(", "), if count == 1 { "offset" } else { "offsets" });
        match (copied_ends, self.ends.contains(&None)) {
            _ if parts.is_empty() => "any transaction or offset of a group that was committed just before".into(),
            (None, _) => format!("the offsets since its last point, among {list}"),
            (_, true) if count == 0 => format!("an unknown number of offsets: {list}"),
            (_, true) => format!("at least {count} {offsets}: {list}"),
            (_, false) => format!("{count} {offsets}: {list}"),
        }
    }
}

impl Deletions {
    /// Returns those after `number`, oldest first.
    pub fn after(&self, number: u64) -> impl Iterator<Item = &Arc<Deletion>> {
        self.0.range(number.saturating_add(1)..).map(|(_, deletion)| deletion)
    }

    /// Returns 0 if there is none.
    pub fn last_number(&self) -> u64 {
        self.0.keys().next_back().copied().unwrap_or(0)
    }

    pub(crate) fn apply(&mut self, record: &Record) {
        match record {
            Record::Deletion(deletion) => {
                let kept = Arc::make_mut(&mut self.0);
                kept.insert(deletion.number, Arc::clone(deletion));
                if kept.len() > KEPT_MAX {
                    kept.pop_first();
                }
            }
            _ if record.finalizes().is_some_and(|level| level < 13) => *self = Deletions::default(),
            _ => {}
        }
    }

    pub(crate) fn records_towards(&self, after: &Deletions, records: &mut Vec<Record>) {
        let changed = after.0.values().filter(|deletion| self.0.get(&deletion.number) != Some(*deletion));
        records.extend(changed.cloned().map(Record::Deletion));
    }
}

impl Topic {
    /// Returns whether its deletion has begun.
    pub fn is_closed(&self) -> bool {
        self.configs.contains_key(DELETING_CONFIG)
    }
}

impl Image {
    /// Returns whether the deletion of a topic has to wait for the journal or a table. One that is switched off only needs its ends.
    pub fn has_readers(&self, topic: &Topic, has_journal: bool) -> bool {
        let has_table = self.tables().table(&topic.name).is_some_and(|table| table.belongs_to(topic));
        let is_read = has_journal || has_table || self.tables().is_enabled(&topic.name);
        is_read && !topic_name::is_internal(&topic.name) && !topic.configs.contains_key(RESTORE_CONFIG)
    }

    /// Replaces the removal of each topic with readers by its closing. Below level 13 it changes nothing.
    pub fn close_before_removal(&self, records: &mut [Record], has_journal: bool) {
        for record in records.iter_mut().filter(|_| self.is_level_13()) {
            if let Record::RemoveTopic(removed) = record
                && let Some(topic) = self.topic_by_id(removed.topic_id)
                && self.has_readers(topic, has_journal)
            {
                let resource = ConfigResource { kind: ConfigResourceKind::Topic, name: topic.name[..].into() };
                *record =
                    Record::Config(ConfigRecord { resource, name: DELETING_CONFIG.into(), value: Some("true".into()) });
            }
        }
    }

    /// Returns the records that remove those of the closed topics `ids` that still exist, and count what their readers lack.
    pub fn remove_closed(&self, ids: &[TopicId], drained: &Drained, now_ms: TimestampMs) -> Vec<Record> {
        let closed = |id: &TopicId| self.topic_by_id(*id).filter(|topic| topic.is_closed());
        let removal = |topic: &Arc<Topic>| Record::RemoveTopic(RemoveTopicRecord { topic_id: topic.id });
        let mut records = Vec::from_iter(ids.iter().filter_map(closed).map(removal));
        self.add_deletion_of_tables(&mut records, &drained.ends);
        let unsaved = drained.unsaved.iter().filter_map(closed).filter(|_| upheld(Rule::UnsavedDeletionsAreKept));
        for (topic, number) in unsaved.zip(self.deletions().last_number() + 1..) {
            let mut ends = drained.ends.get(&topic.id).cloned().unwrap_or_default();
            ends.resize(topic.partitions.len(), None);
            let deletion = Deletion { number, time_ms: now_ms, topic_id: topic.id, name: topic.name[..].into(), ends };
            records.push(Record::Deletion(Arc::new(deletion)));
        }
        records
    }
}

/// Checks [`DELETING_CONFIG`] among the new configs of a topic. A client that could set it would need no right to delete.
pub(super) fn check_config(image: &Image, topic: &str, configs: &ConfigMap) -> Result<(), MetadataError> {
    match image.topic(topic).and_then(|topic| topic.configs.get(DELETING_CONFIG)) == configs.get(DELETING_CONFIG) {
        true => Ok(()),
        false => Err(MetadataError::InvalidConfig(format!("Only the deletion of a topic changes {DELETING_CONFIG}."))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn deletion(number: u64, ends: &[Option<Offset>]) -> Deletion {
        Deletion { number, time_ms: 0, topic_id: TopicId([1; 16]), name: "t".into(), ends: ends.to_vec() }
    }

    #[test]
    fn the_missing_offsets_are_named_and_counted() {
        let known = deletion(1, &[Some(522), Some(7), Some(1)]);
        assert_eq!(known.lacks(Some(&[501, 9])), "22 offsets: 501 to 521 of partition 0, 0 to 0 of partition 2");
        assert_eq!(
            known.lacks(Some(&[522, 7, 1])),
            "any transaction or offset of a group that was committed just before"
        );
        assert!(known.lacks(None).starts_with("the offsets since its last point, among 0 to 521 of partition 0"));
        assert_eq!(
            deletion(1, &[None]).lacks(Some(&[4])),
            "an unknown number of offsets: any from 4 on of partition 0, whose leader did not answer"
        );
        assert!(deletion(1, &[None, Some(2)]).lacks(Some(&[4])).starts_with("at least 2 offsets: any from 4 on"));
        assert!(deletion(1, &[Some(1); 40]).lacks(Some(&[])).ends_with("and some of 8 more partitions"));
    }

    #[test]
    fn open_records_or_pending_offsets_leave_a_deletion_undecided() {
        let ends = |has_open_transaction| [Some(FinalEnd { offset: 1, has_open_transaction })];
        assert_eq!(is_undecided(&ends(false), ClosedOffsets::Final), Some(false));
        assert_eq!(is_undecided(&ends(true), ClosedOffsets::Final), Some(true));
        assert_eq!(is_undecided(&ends(false), ClosedOffsets::Pending), Some(true));
        assert_eq!(is_undecided(&ends(false), ClosedOffsets::Pending.max(ClosedOffsets::Changing)), None);
    }

    #[test]
    fn the_last_deletions_survive_a_snapshot_and_no_downgrade() {
        let mut image = Image::default();
        image.apply(&Record::of_version(13));
        (1..=300).for_each(|number| image.apply(&Record::Deletion(Arc::new(deletion(number, &[Some(1)])))));
        let mut loaded = Image::default();
        image.to_records().iter().for_each(|record| loaded.apply(record));
        assert_eq!(loaded, image);
        assert_eq!((image.deletions().after(0).count(), image.deletions().last_number()), (KEPT_MAX, 300));
        image.apply(&Record::of_version(12));
        assert_eq!(image.deletions().last_number(), 0);
    }
}
