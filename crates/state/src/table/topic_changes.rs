//! The records that go with the growth or the deletion of a topic that has a table, or with switching that off. They are committed
//! with that change, so they hold for every client (ADR 0087).

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::{
    KEY_SCOPE_CONFIG, KeyScope, Kind, Mode, Phase, Reason, TABLE_CONFIG, Table, TableRecord, TableSettings, Tables,
};
use crate::backup::Lineage;
use crate::ids::{Offset, TopicId};
use crate::metadata::record::{ConfigRecord, ConfigResource, ConfigResourceKind, Record};
use crate::metadata::{Controller, Image, Topic};
use crate::rule::{Rule, upheld};

/// The end of each partition of some topics; `None` if its leader has not answered.
pub type TopicEnds = BTreeMap<TopicId, Vec<Option<Offset>>>;

/// Follows the name of a table in its line of [`Tables::troubles`].
pub const LACKS_DELETED_TOPIC: &str = "lacks records of its deleted topic";

const FIRST_COPY_STOPPED: &str = "the table was switched off during its first copy, and compaction has not waited for it since. It may \
                                  lack records, and keep the rows of deleted keys. `table rebuild` begins again; `table resume` goes on";
const REBUILD_STOPPED: &str = "the table was switched off, or its topic deleted, before its rebuild began. Its files stay as they are, and may \
                               lack later records. Switch it on and run `table rebuild` again, or accept it with `table resume`";

impl Table {
    /// Returns whether the topic was deleted with records that the table lacks, and no operator has acknowledged that.
    pub fn lacks_deleted_topic(&self) -> bool {
        self.has_trouble(Kind::DeletedTopic)
    }

    /// Returns whether the table would go on with this topic, which may be a restored one. It may be switched off.
    pub(crate) fn belongs_to(&self, topic: &Topic) -> bool {
        self.phase != Phase::Deleting
            && !self.has_trouble(Kind::OtherCopy)
            && (self.head.topic_id == topic.id || self.has_original_of(topic))
    }

    /// Returns whether this topic was restored from the one whose records the table has.
    pub fn has_original_of(&self, topic: &Topic) -> bool {
        Lineage::of(&topic.configs).is_some_and(|old| old.topic_id == self.head.topic_id)
    }

    /// As [`Table::after_deletion`] for its own topic. No writer has stopped it at a log that was truncated while it was off.
    fn after_deletion_while_off(&self, ends: &[Option<Offset>]) -> Option<Table> {
        let is_continued = |index: usize, end: Offset| self.head.offsets.get(index).is_none_or(|offset| *offset <= end);
        let known = ends.iter().enumerate().map(|(index, end)| end.filter(|end| is_continued(index, *end)));
        self.after_deletion(self.head.topic_id, &Vec::from_iter(known))
    }

    /// Returns whether a running writer has found no key in several partitions.
    pub(super) fn has_one_partition_per_key(&self) -> bool {
        let totals = &self.head.totals;
        self.phase == Phase::Running && self.trouble.is_none() && totals.has_counted_keys && totals.stale_rows == 0
    }

    /// Returns the number of offsets before the known `ends` that the table has not read.
    pub fn lacked_offsets(&self, topic_id: TopicId, ends: &[Option<Offset>]) -> u64 {
        let offsets = if self.head.topic_id == topic_id { &self.head.offsets[..] } else { &[] };
        let lag = |(partition, end): (usize, &Option<Offset>)| {
            u64::try_from(end.unwrap_or(0) - offsets.get(partition).unwrap_or(&0)).unwrap_or(0)
        };
        ends.iter().enumerate().map(lag).fold(0, u64::saturating_add)
    }

    /// Returns the table after its topic is deleted with these `ends`, unless it has all records.
    pub fn after_deletion(&self, topic_id: TopicId, ends: &[Option<Offset>]) -> Option<Table> {
        let missed = self.lacked_offsets(topic_id, ends);
        let lacked = match (missed, ends.contains(&None)) {
            _ if !upheld(Rule::DeletionsCountMissedOffsets) => return None,
            (0, false) => return None,
            (0, true) => "could not be compared with all partitions, so it may lack records".into(),
            (1, _) => "lacked at least 1 offset".into(),
            _ => format!("lacked at least {missed} offsets"),
        };
        let mut table = self.without_topic(&lacked);
        table.head.totals.missed_offsets = table.head.totals.missed_offsets.saturating_add(missed);
        Some(table)
    }

    /// Returns whether the table has a stop or missed offsets that no operator has acknowledged. Neither ends when the table is
    /// switched off, or its topic deleted. The table of another copy of the cluster lacks nothing.
    pub fn has_open_loss(&self) -> bool {
        match self.phase {
            Phase::Stopped => !self.has_trouble(Kind::OtherCopy),
            Phase::Running | Phase::Resuming => self.missed_offsets() > 0,
            Phase::Deleting => false,
        }
    }

    /// Returns the table with the trouble of a deleted topic. It keeps the cause of a stop, whose other remedies need the topic.
    fn without_topic(&self, lacked: &str) -> Table {
        let stop = self.reason().filter(|_| self.phase == Phase::Stopped).and_then(|reason| reason.split(". ").next());
        let cause = stop.map(|cause| format!(". The cause of its stop: {cause}")).unwrap_or_default();
        // The cause is part of a reason, and so is escaped already.
        let start = String::from(Reason::of(Kind::DeletedTopic, &format!(" {lacked}")));
        let trouble =
            Some(self.with_damage(Reason::stored(format!("{start}{cause}. `table resume` acknowledges that"))));
        Table { phase: Phase::Running, trouble, ..self.clone() }
    }
}

impl Controller {
    /// Stops the tables that `records` switch off, if they could not simply go on later. Marks those that get older rows.
    pub fn add_stops_of_tables(&self, records: &mut Vec<Record>) {
        let mut stops = self.image().stops_of_rebuilds(records);
        let switched_off = records.iter().filter_map(switched_off_by);
        stops.extend(switched_off.filter_map(|name| self.stop_of_first_copy(name).or_else(|| self.mark_as_off(name))));
        records.extend(stops);
        self.mark_older_rows(records);
    }

    /// Without this mark, the writer takes the gaps of this cluster's compaction for those of a link or a restore.
    fn mark_as_off(&self, name: &str) -> Option<Record> {
        let tables = self.image().tables();
        let table = tables.table(name).filter(|table| table.head.complete_ms > 0)?;
        (tables.is_enabled(name) && table.phase != Phase::Deleting && !table.was_off).then(|| {
            let table = Table { was_off: true, ..Table::clone(table) };
            Record::Table(TableRecord { name: name.into(), table: Some(table.into()) })
        })
    }

    /// A first copy takes each gap for one from before its beginning, which holds only while compaction waits for it.
    fn stop_of_first_copy(&self, name: &str) -> Option<Record> {
        let (topic, tables) = (self.image().topic(name)?, self.image().tables());
        let table = tables.table(name).filter(|table| table.head.sequence > 0 && table.head.complete_ms == 0)?;
        let is_copying = tables.is_enabled(name) && matches!(table.phase, Phase::Running | Phase::Resuming);
        (is_copying && self.topic_settings(&topic.configs).compact).then(|| stopped(name, table, FIRST_COPY_STOPPED))
    }
}

impl Image {
    /// Adds the missed offsets of the tables whose topics `records` delete. `ends` are final from level 13 on.
    pub fn add_deletion_of_tables(&self, records: &mut Vec<Record>, ends: &TopicEnds) {
        let change = |record: &Record| {
            let Record::RemoveTopic(removed) = record else { return None };
            let topic = self.topic_by_id(removed.topic_id)?;
            let table = self.tables().table(&topic.name).filter(|table| table.phase != Phase::Deleting)?;
            let has_ends = ends.contains_key(&topic.id);
            let mut ends = ends.get(&topic.id).cloned().unwrap_or_default();
            ends.resize(topic.partitions.len(), None);
            let lacked = if table.phase == Phase::Stopped { "was stopped" } else { "had missed offsets" };
            let earlier = || table.has_open_loss().then(|| table.without_topic(lacked));
            let lacking = if self.tables().is_enabled(&topic.name) {
                table.after_deletion(topic.id, &ends).or_else(earlier)
            } else {
                // It may have been behind when it was switched off, and a client may have done that by mistake.
                table.after_deletion_while_off(&ends).filter(|_| has_ends && table.belongs_to(topic))
            };
            let mut kept = lacking.unwrap_or_else(|| Table::clone(table));
            // The key scope ends with its topic, and the rows that it has accepted stay so.
            if table.head.topic_id == topic.id {
                kept.head.totals.stale_rows = table.stale_rows(KeyScope::of(&topic.configs));
            }
            (kept != **table)
                .then(|| Record::Table(TableRecord { name: topic.name[..].into(), table: Some(kept.into()) }))
        };
        let changes = Vec::from_iter(records.iter().filter_map(change));
        records.extend(changes);
    }

    /// Returns those of the closed topics that stay for a further wait, because their tables lack records before `ends`.
    ///
    /// `before` has the tables at the start of a wait that was long enough for a turn. Tables take turns, so all get more time
    /// as long as one of them advances.
    pub fn topics_awaiting_tables(
        &self,
        closed: &[TopicId],
        ends: &TopicEnds,
        before: Option<&Tables>,
    ) -> BTreeSet<TopicId> {
        let lacking = BTreeSet::from_iter(closed.iter().copied().filter(|id| self.table_needs_time(*id, ends)));
        let has_advanced = |id: &TopicId| {
            let offsets = |tables: &Tables| Some(tables.table(&self.topic_by_id(*id)?.name)?.head.offsets.clone());
            !lacking.contains(id) || before.is_none_or(|before| offsets(before) != offsets(self.tables()))
        };
        if closed.iter().any(has_advanced) { lacking } else { BTreeSet::new() }
    }

    /// Returns whether the table of a topic has no trouble, and lacks records before these `ends`.
    fn table_needs_time(&self, topic_id: TopicId, ends: &TopicEnds) -> bool {
        let topic = self.topic_by_id(topic_id).filter(|topic| self.tables().is_enabled(&topic.name));
        let table = topic.and_then(|topic| self.tables().table(&topic.name));
        let known_ends = Vec::from_iter(ends.get(&topic_id).into_iter().flatten().map(|end| end.or(Some(0))));
        table.is_some_and(|table| table.reason().is_none() && table.after_deletion(topic_id, &known_ends).is_some())
    }

    /// Stops the tables that `records` switch off while their rebuild is pending. Their writer would take it for `table delete`.
    fn stops_of_rebuilds(&self, records: &[Record]) -> Vec<Record> {
        let switched_off = records.iter().filter_map(|record| match record {
            Record::RemoveTopic(removed) => Some(&*self.topic_by_id(removed.topic_id)?.name),
            _ => switched_off_by(record),
        });
        let stop = |name: &str| {
            let table = self.tables().table(name).filter(|table| table.phase == Phase::Deleting)?;
            Some(stopped(name, table, REBUILD_STOPPED))
        };
        switched_off.filter(|name| self.tables().is_enabled(name)).filter_map(stop).collect()
    }

    /// Adds the key scope `topic` for the upsert tables whose topics get partitions by `records`: their keys will move.
    pub fn add_growth_of_tables(&self, records: &mut Vec<Record>) {
        let grown = BTreeSet::from_iter(records.iter().filter_map(|record| match record {
            Record::Partition(partition) => Some(partition.topic_id),
            _ => None,
        }));
        for topic in grown.into_iter().filter_map(|id| self.topic_by_id(id)).filter(|topic| self.keys_move(topic)) {
            let resource = ConfigResource { kind: ConfigResourceKind::Topic, name: topic.name[..].into() };
            let (name, value) = (KEY_SCOPE_CONFIG.into(), Some("topic".into()));
            records.push(Record::Config(ConfigRecord { resource, name, value }));
        }
    }

    /// Keys that are in several partitions already may be so on purpose, and then must keep their rows.
    fn keys_move(&self, topic: &Topic) -> bool {
        let table = self.tables().table(&topic.name).filter(|table| table.head.topic_id == topic.id);
        let configured = TableSettings::of(&topic.configs).map(|settings| settings.mode);
        let mode = configured.or(table.map(|table| table.head.mode));
        let is_measured = configured.is_some() && table.is_some_and(|table| table.has_one_partition_per_key());
        self.is_level_12()
            && mode.is_some_and(|mode| mode.is_upsert())
            && KeyScope::of(&topic.configs) == KeyScope::Auto
            && (topic.partitions.len() == 1 || is_measured)
    }
}

/// Returns the topic whose table this config switches off.
fn switched_off_by(record: &Record) -> Option<&str> {
    let Record::Config(ConfigRecord { resource, name, value }) = record else { return None };
    let is_mode = name == TABLE_CONFIG && resource.kind == ConfigResourceKind::Topic;
    (is_mode && value.as_deref().and_then(Mode::of_config).is_none()).then_some(resource.name.as_str())
}

fn stopped(name: &str, table: &Table, reason: &'static str) -> Record {
    let stopped = Table { phase: Phase::Stopped, trouble: Some(Reason::plain(reason).into()), ..table.clone() };
    Record::Table(TableRecord { name: name.into(), table: Some(stopped.into()) })
}
